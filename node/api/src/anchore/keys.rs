//! Users' API keys. A key's value is returned only once, when the key is created.

use crate::anchore::users::Secret;
use crate::routes::Access::{AnyUser, InPathAccount};
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// List the current user's API keys
    ListApiKeys: GET "/v2/user/api-keys", AnyUser => ApiKeyList;

    /// Create an API key; its value is returned only in this response
    CreateApiKey: POST "/v2/user/api-keys", AnyUser,
        body: ApiKey => ApiKey,
        .status(201);

    /// Get one of the current user's API keys
    GetApiKey: GET "/v2/user/api-keys/{key_name}", AnyUser,
        path(key_name: String) => ApiKey;

    /// Update or revoke an API key
    PatchApiKey: PATCH "/v2/user/api-keys/{key_name}", AnyUser,
        path(key_name: String), body: ApiKeyPatch => ApiKey;

    /// Delete an API key, effective immediately
    DeleteApiKey: DELETE "/v2/user/api-keys/{key_name}", AnyUser,
        path(key_name: String),
        .status(204);

    /// List a user's API keys
    ListUserApiKeys: GET "/v2/accounts/{account_name}/users/{username}/api-keys",
        InPathAccount(Permission::ListApiKeys),
        path(account_name: String, username: String) => ApiKeyList;

    /// Create an API key for a user; its value is returned only in this response
    CreateUserApiKey: POST "/v2/accounts/{account_name}/users/{username}/api-keys",
        InPathAccount(Permission::CreateApiKey),
        path(account_name: String, username: String), body: ApiKey => ApiKey,
        .status(201);

    /// Get a user's API key
    GetUserApiKey: GET "/v2/accounts/{account_name}/users/{username}/api-keys/{key_name}",
        InPathAccount(Permission::GetApiKey),
        path(account_name: String, username: String, key_name: String) => ApiKey;

    /// Update or revoke a user's API key
    PatchUserApiKey: PATCH "/v2/accounts/{account_name}/users/{username}/api-keys/{key_name}",
        InPathAccount(Permission::UpdateApiKey),
        path(account_name: String, username: String, key_name: String), body: ApiKeyPatch => ApiKey;

    /// Delete a user's API key, effective immediately
    DeleteUserApiKey: DELETE "/v2/accounts/{account_name}/users/{username}/api-keys/{key_name}",
        InPathAccount(Permission::DeleteApiKey),
        path(account_name: String, username: String, key_name: String),
        .status(204);
}

/// Status of an API key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ApiKeyStatus {
    Active,
    Expired,
    Revoked,
}

/// An API key. Requests require `name` and `expires_at`; server-managed fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = UserApiKey))]
pub struct ApiKey {
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Expiration time.
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: String,
    /// Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
    /// Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub updated_at: Option<String>,
    /// Version of the key format. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The secret value. Returned only when the key is created. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub value: Option<Secret>,
    /// Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ApiKeyStatus>,
}

/// A list of API keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApiKeyList {
    pub items: Vec<ApiKey>,
}

/// Body of `PATCH …/api-keys/{key_name}`. Exactly one field must be set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = UserApiKeyPatch))]
pub struct ApiKeyPatch {
    /// A new name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A new description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Set to `revoked` to revoke the key immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ApiKeyStatus>,
}
