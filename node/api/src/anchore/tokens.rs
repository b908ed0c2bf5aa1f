//! Access tokens, for clients that send a password or API key only once.

use crate::anchore::users::Secret;
use crate::routes::Access::Open;
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Repeat};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// Exchange a password, API key or refresh token for an access token
    GetOauthToken: POST "/v2/oauth/token", Open,
        raw_body(Body::Form, TokenRequest) => TokenResponse,
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent);

    /// Get an access token (v1 API)
    GetOauthTokenV1: POST "/v1/oauth/token", Open,
        raw_body(Body::Form, TokenRequest) => TokenResponseV1,
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent);

    /// Revoke a refresh token
    RevokeOauthToken: POST "/v2/oauth/revoke", Open,
        raw_body(Body::Form, RevokeTokenRequest),
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent);
}

/// Form body of `POST /v2/oauth/revoke` (RFC 7009).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RevokeTokenRequest {
    /// The refresh token to revoke.
    #[cfg_attr(test, schema(value_type = String))]
    pub token: Secret,
    /// Has no effect. The type is determined from the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_type_hint: Option<String>,
}

/// Form body of `POST /v2/oauth/token`. The username and password may instead be sent with HTTP
/// Basic authentication.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = OauthTokenRequest))]
pub struct TokenRequest {
    /// `password` (default) or `refresh_token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant_type: Option<String>,
    /// Username, or `_api_key` for an API key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Password or API key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub password: Option<Secret>,
    /// Has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The `refresh_token` from an earlier response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub refresh_token: Option<Secret>,
}

/// Response of `POST /v2/oauth/token`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TokenResponse {
    /// Send as `Authorization: Bearer …`.
    #[cfg_attr(test, schema(value_type = String))]
    pub access_token: Secret,
    /// Lifetime of the access token, in seconds.
    pub expires_in: u64,
    /// Always `Bearer`.
    pub token_type: String,
    /// Token to exchange for the next access token.
    #[cfg_attr(test, schema(value_type = String))]
    pub refresh_token: Secret,
}

/// Response of `POST /v1/oauth/token`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = TokenResponseV1))]
pub struct TokenResponseV1 {
    /// Send as `Authorization: Bearer …`.
    #[cfg_attr(test, schema(value_type = String))]
    pub token: Secret,
}
