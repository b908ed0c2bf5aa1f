//! Trust rules, with which pipelines and agents log in without a stored key.

use crate::anchore::users::Secret;
use crate::routes::Access::{InSystem, Open};
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List the trust rules of all accounts
    ListTrustRules: GET "/kedge/v1/trust-rules", InSystem(Permission::GetSystemConfig)
        => TrustRuleList;

    /// Add or replace a trust rule, together with the user that its tokens act as
    PutTrustRule: PUT "/kedge/v1/trust-rules/{name}", InSystem(Permission::UpdateSystemConfig),
        path(name: String), body: TrustRuleRequest => TrustRule;

    /// Delete a trust rule and its user; its access tokens become invalid at once
    DeleteTrustRule: DELETE "/kedge/v1/trust-rules/{name}", InSystem(Permission::UpdateSystemConfig),
        path(name: String),
        .status(204);

    /// Exchange the OpenID token of a pipeline or pod for a short-lived access token
    ExchangeToken: POST "/kedge/v1/token-exchange", Open,
        body: TokenExchangeRequest => ExchangedToken,
        .repeat(Repeat::Idempotent);
}

/// Body of `PUT /kedge/v1/trust-rules/{name}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TrustRuleRequest {
    /// The `iss` claim of the tokens.
    pub issuer: String,
    /// The `aud` claim of the tokens, usually this cluster's URL.
    pub audience: String,
    /// Each claim must match one of its patterns, in which `*` matches any text. One claim must name
    /// the owner.
    pub claims: BTreeMap<String, Vec<String>>,
    pub role: String,
    /// Limits the role to this team's assets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team: Option<String>,
    /// The account in which the role applies (default: the current account).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// Additional CA certificates (PEM) for requests to the issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<String>,
    /// The issuer's JSON Web Key Set, if the nodes cannot fetch it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<String>,
}

/// Selects tokens of an OpenID issuer. Their bearer acts as the user with the rule's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TrustRule {
    pub name: String,
    pub account: String,
    pub issuer: String,
    pub audience: String,
    pub claims: BTreeMap<String, Vec<String>>,
    /// The user's roles, as `ROLE@ACCOUNT` or `ROLE@ACCOUNT/TEAM`.
    pub roles: Vec<String>,
    /// Whether the rule has the issuer's keys, so that they are not fetched.
    pub has_keys: bool,
    /// The ID of the GitHub owner in the first token. Later tokens must have the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_id: Option<String>,
    pub last_updated: Timestamp,
    /// Accurate to ten minutes. Omitted if the rule was never used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Timestamp>,
}

/// Response of `GET /kedge/v1/trust-rules`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TrustRuleList {
    /// Sorted by name.
    pub rules: Vec<TrustRule>,
}

/// Body of `POST /kedge/v1/token-exchange`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TokenExchangeRequest {
    /// The OpenID token (JWT).
    #[cfg_attr(test, schema(value_type = String, format = Password))]
    pub token: Secret,
    /// The trust rule to use (default: the matching rule that restricts the most claims).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
}

/// Response of `POST /kedge/v1/token-exchange`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ExchangedToken {
    /// Send as a bearer token.
    #[cfg_attr(test, schema(value_type = String))]
    pub access_token: Secret,
    /// Lifetime in seconds.
    pub expires_in: u64,
    /// The name of the rule and of its user.
    pub rule: String,
    pub account: String,
}
