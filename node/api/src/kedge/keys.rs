//! API keys with the fields that the contract lacks: a restricted scope and the time of last use.

use crate::anchore::keys::ApiKeyStatus;
use crate::anchore::users::Secret;
use crate::routes::Access::AnyUser;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

// Managing another user's keys requires `listApiKeys` or `createApiKey` in that user's account. The
// handler checks this.
operations! {
    ApiFamily::Kedge;

    /// List a user's API keys with their scope and last use
    ListKeys: GET "/kedge/v1/api-keys", AnyUser,
        query: KeysQuery => KeyList;

    /// Create an API key with an optional scope; its value is returned only in this response
    CreateKey: POST "/kedge/v1/api-keys", AnyUser,
        body: KeyRequest => Key,
        .status(201);
}

/// Query of `GET /kedge/v1/api-keys`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct KeysQuery {
    /// Key owner (default: the caller).
    pub username: Option<String>,
    /// The owner's account (default: the current account). Has no effect if the owner is the
    /// caller.
    pub account: Option<String>,
}

/// An API key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = ApiKeyReport))]
pub struct Key {
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Key owner.
    pub username: String,
    pub status: ApiKeyStatus,
    /// Role that the key is restricted to. Omitted if the key has all of its user's permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Whether the key is valid in only one account.
    #[serde(default)]
    pub account_only: bool,
    /// The only account in which the key is valid, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_in: Option<String>,
    pub created_at: Timestamp,
    /// Expiration time.
    pub expires_at: Timestamp,
    /// Time of last use, accurate to a few minutes. Omitted if the key was never used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Timestamp>,
    /// The secret value. Returned only when the key is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub value: Option<Secret>,
}

/// Response of `GET /kedge/v1/api-keys`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = ApiKeyReportList))]
pub struct KeyList {
    /// Keys, sorted by name.
    pub keys: Vec<Key>,
}

/// Body of `POST /kedge/v1/api-keys`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, schema(as = ApiKeyRequest))]
pub struct KeyRequest {
    pub name: String,
    /// Expiration time.
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Role to restrict the key to. The key has only the permissions that both its user and this
    /// role have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Makes the key valid only in its user's own account, even for a member of `admin`. Requires
    /// `scope` and cluster version 10.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub account_only: bool,
    /// Makes the key act in this account, and in no other. Such a key cannot manage users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_in: Option<String>,
    /// Key owner (default: the caller).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The owner's account (default: the current account). Has no effect if the owner is the
    /// caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
}
