//! Identity providers and single sign-on (SSO).

use crate::anchore::users::Secret;
use crate::operation::Raw;
use crate::query::flag;
use crate::routes::Access::{InSystem, Open};
use crate::routes::{ApiFamily, ConcurrencyLimit, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List identity providers, without secrets
    ListIdentityProviders: GET "/kedge/v1/identity-providers", InSystem(Permission::GetSystemConfig)
        => IdentityProviderList;

    /// Get an identity provider, without its secret
    GetIdentityProvider: GET "/kedge/v1/identity-providers/{provider}",
        InSystem(Permission::GetSystemConfig),
        path(provider: String) => IdentityProvider;

    /// Create or update an identity provider
    PutIdentityProvider: PUT "/kedge/v1/identity-providers/{provider}",
        InSystem(Permission::UpdateSystemConfig),
        path(provider: String), query: ValidateQuery, body: IdentityProviderRequest
        => IdentityProvider,
        .read_only(&[
            "name", "has_secret", "redirect_url", "warnings", "created_at", "last_updated",
        ]);

    /// Delete an identity provider and all its users
    DeleteIdentityProvider: DELETE "/kedge/v1/identity-providers/{provider}",
        InSystem(Permission::UpdateSystemConfig),
        path(provider: String),
        .status(204);

    /// Get kedge's SAML service provider metadata (XML)
    GetIdentityProviderMetadata: GET "/kedge/v1/sign-on/{provider}/metadata", Open,
        path(provider: String) => Raw,
        .produces("application/samlmetadata+xml");

    /// List the identity providers available for browser login
    ListSignOn: GET "/kedge/v1/sign-on", Open => SignOnList;

    /// Start a login through an identity provider
    BeginSignOn: POST "/kedge/v1/sign-on/{provider}", Open,
        path(provider: String) => SignOnBegun,
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent).unaudited();

    /// Complete a login with the identity provider's response and set a session cookie
    FinishSignOn: POST "/kedge/v1/sign-on/{provider}/session", Open,
        path(provider: String), body: SignOnReturned => super::sessions::Session,
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent);
}

/// Query of `PUT /kedge/v1/identity-providers/{provider}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ValidateQuery {
    /// Test the connection to the provider before saving (default: `true`).
    #[serde(default, deserialize_with = "flag")]
    pub validate: Option<bool>,
}

/// Settings of an OpenID Connect provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OpenIdSettings {
    /// Issuer URL, exactly as the provider reports it.
    pub issuer: String,
    /// kedge's client ID at the provider.
    pub client_id: String,
    /// Public URL of the console, such as `https://kedge.example.com`.
    pub console_url: String,
    /// Scopes to request in addition to `openid`.
    #[serde(default = "scopes")]
    pub scopes: Vec<String>,
    /// Claim that contains the username. For Google with `domains`, the default selects `email`.
    #[serde(default = "user_claim")]
    pub user_claim: String,
    /// Claim that contains the groups. Dots select a nested claim, as in `realm_access.roles`.
    #[serde(default = "groups_claim")]
    pub groups_claim: String,
}

fn scopes() -> Vec<String> {
    vec!["profile".to_owned(), "email".to_owned()]
}

fn user_claim() -> String {
    "preferred_username".to_owned()
}

fn groups_claim() -> String {
    "groups".to_owned()
}

/// Settings of an LDAP server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LdapSettings {
    /// `ldaps://host[:port]`, or `ldap://host[:port]` with StartTLS.
    pub url: String,
    /// DN to bind as for searches. Empty for an anonymous bind.
    #[serde(default)]
    pub bind_dn: String,
    /// Base DN for user searches.
    pub base: String,
    /// LDAP filter that selects the users who may log in.
    #[serde(default = "filter")]
    pub filter: String,
    /// Attribute that contains the username.
    #[serde(default = "user_attribute")]
    pub user_attribute: String,
    /// User attribute that lists the user's groups. May be empty.
    #[serde(default = "groups_attribute")]
    pub groups_attribute: String,
    /// Base DN for group searches, for groups that list their members. May be empty.
    #[serde(default)]
    pub group_base: String,
}

fn filter() -> String {
    "(objectClass=person)".to_owned()
}

fn user_attribute() -> String {
    "uid".to_owned()
}

fn groups_attribute() -> String {
    "memberOf".to_owned()
}

/// Settings of a SAML 2.0 provider. Either `metadata` or `metadata_url` is required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SamlSettings {
    /// URL of the provider's metadata. Refreshed periodically to pick up key changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_url: Option<String>,
    /// The provider's metadata (XML).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<String>,
    /// Public URL of the console, such as `https://kedge.example.com`.
    pub console_url: String,
    /// kedge's entity ID at the provider (default: the URL of kedge's metadata).
    #[serde(default)]
    pub entity_id: String,
    /// Attribute that contains the username (default: the subject).
    #[serde(default)]
    pub user_attribute: String,
    /// Attribute that contains the groups. May be empty.
    #[serde(default = "groups_claim")]
    pub groups_attribute: String,
}

/// Maps a provider's group to a user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ProviderGroup {
    /// Name or ID of the user group.
    pub group: String,
    /// Group name at the provider. For LDAP, the full DN.
    pub provider_group: String,
}

/// Body of `PUT /kedge/v1/identity-providers/{provider}`. Exactly one protocol is required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct IdentityProviderRequest {
    /// Label of the login button (default: the provider name).
    #[serde(default)]
    pub label: String,
    /// OpenID Connect settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_id: Option<OpenIdSettings>,
    /// LDAP settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ldap: Option<LdapSettings>,
    /// SAML settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saml: Option<SamlSettings>,
    /// Client secret or LDAP bind password. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub secret: Option<Secret>,
    /// Additional trusted CA certificates (PEM).
    #[serde(default)]
    pub certificates: String,
    /// Account for users created at their first login. If omitted, only existing users can log in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_users: Option<String>,
    /// Mappings from provider groups to user groups.
    #[serde(default)]
    pub groups: Vec<ProviderGroup>,
    /// Domains whose users may log in through OpenID Connect: the Google Workspace domain, or the
    /// domain of a verified email address. Unchanged if omitted. An empty list allows all users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domains: Option<Vec<String>>,
    /// For SAML: whether the assertion must be signed. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_signed_assertions: Option<bool>,
    /// For SAML: whether the response must be signed. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_signed_response: Option<bool>,
}

/// An identity provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IdentityProvider {
    pub name: String,
    /// Label of the login button.
    pub label: String,
    /// OpenID Connect settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_id: Option<OpenIdSettings>,
    /// LDAP settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ldap: Option<LdapSettings>,
    /// SAML settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saml: Option<SamlSettings>,
    /// Whether a secret is stored.
    pub has_secret: bool,
    /// URL to register at the provider as the redirect URI or, for SAML, the assertion consumer
    /// service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redirect_url: Option<String>,
    /// Additional trusted CA certificates (PEM).
    pub certificates: String,
    /// Account for users created at their first login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_users: Option<String>,
    /// Mappings from provider groups to user groups.
    pub groups: Vec<ProviderGroup>,
    /// Domains whose users may log in. Omitted if all users may log in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<String>,
    /// For SAML: whether the assertion must be signed. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_signed_assertions: bool,
    /// For SAML: whether the response must be signed. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_signed_response: bool,
    /// Problems in the settings that do not prevent logins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Response of `GET /kedge/v1/identity-providers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IdentityProviderList {
    /// Providers, sorted by name.
    pub providers: Vec<IdentityProvider>,
}

/// An identity provider available for login.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SignOn {
    pub name: String,
    /// Label of the login button.
    pub label: String,
    /// URL that starts the login.
    pub url: String,
}

/// Response of `GET /kedge/v1/sign-on`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SignOnList {
    /// Providers, sorted by name.
    pub providers: Vec<SignOn>,
}

/// Response of `POST /kedge/v1/sign-on/{provider}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SignOnBegun {
    /// URL to redirect the browser to.
    pub url: String,
    /// Console URL that the provider redirects back to.
    pub console_url: String,
    /// Login state that the browser must present on return. Valid for ten minutes.
    #[cfg_attr(test, schema(value_type = String))]
    pub pending: Secret,
    /// Whether the browser returns with a form POST (SAML). Browsers send only `SameSite=None`
    /// cookies with such a request.
    #[serde(default)]
    pub returns_with_form: bool,
}

/// Body of `POST /kedge/v1/sign-on/{provider}/session`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignOnReturned {
    /// `pending` from the response that started the login.
    #[cfg_attr(test, schema(value_type = String))]
    pub pending: Secret,
    /// `state` parameter of the callback URL.
    #[serde(default)]
    pub state: String,
    /// `code` parameter of the callback URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub code: Option<Secret>,
    /// `iss` parameter of the callback URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// `error_description` or `error` parameter of the callback URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// `SAMLResponse` field of the form posted by a SAML provider. If present, the callback
    /// parameters are ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub saml_response: Option<Secret>,
}
