//! Users and their passwords. Passwords are write-only: no response type contains one.

use crate::routes::Access::{AnyUser, InPathAccount, InSystem};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::fmt;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Get the current user
    GetUser: GET "/v2/user", AnyUser => User;

    /// List the current user's credentials, masked
    GetCredentials: GET "/v2/user/credentials", AnyUser => Vec<AccessCredential>;

    /// Change the current user's password
    AddCredential: POST "/v2/user/credentials", AnyUser,
        body: CredentialRequest => CredentialResponse;

    /// List the users of all accounts
    ListAllSystemUsers: GET "/v2/accounts/users", InSystem(Permission::ListAllUsers) => Users;

    /// List an account's users
    ListUsers: GET "/v2/accounts/{account_name}/users", InPathAccount(Permission::ListUsers),
        path(account_name: String) => Vec<User>;

    /// Create a user
    CreateUser: POST "/v2/accounts/{account_name}/users", InPathAccount(Permission::CreateUser),
        path(account_name: String), body: UserCreationRequest => User;

    /// List the users who have roles in an account
    ListUsersWithRoles: GET "/v2/accounts/{account_name}/users-with-roles",
        InPathAccount(Permission::ListAccountUsersWithRoles),
        path(account_name: String) => Users;

    /// Get a user
    GetAccountUser: GET "/v2/accounts/{account_name}/users/{username}",
        InPathAccount(Permission::GetUser),
        path(account_name: String, username: String) => User;

    /// Delete a user
    DeleteUser: DELETE "/v2/accounts/{account_name}/users/{username}",
        InPathAccount(Permission::DeleteUser),
        path(account_name: String, username: String),
        .status(204);

    /// List a user's credentials, masked
    ListUserCredentials: GET "/v2/accounts/{account_name}/users/{username}/credentials",
        InPathAccount(Permission::GetUser),
        path(account_name: String, username: String) => Vec<AccessCredential>;

    /// Set a user's password
    CreateUserCredential: POST "/v2/accounts/{account_name}/users/{username}/credentials",
        InPathAccount(Permission::UpdateUser),
        path(account_name: String, username: String), body: CredentialRequest => CredentialResponse;

    /// Remove a user's password
    DeleteUserCredential: DELETE "/v2/accounts/{account_name}/users/{username}/credentials",
        InPathAccount(Permission::UpdateUser),
        path(account_name: String, username: String), query: DeleteCredentialQuery,
        .status(204);
}

/// A secret value. Redacted in debug output.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the secret text, which callers must not log.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    #[must_use]
    pub fn into_text(self) -> String {
        self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// Source of a user's identity.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum UserKind {
    /// A username and password stored in kedge.
    #[default]
    Native,
    /// An external identity provider.
    Saml,
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct User {
    /// Username, unique across all accounts.
    pub username: String,
    /// The account the user belongs to.
    pub account_name: String,
    /// Source of the user's identity.
    #[serde(rename = "type")]
    pub kind: UserKind,
    /// Entity ID of the identity provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// Name of the identity provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_last_updated: Option<Timestamp>,
    #[serde(default)]
    pub unified_roles: Vec<UnifiedRole>,
    /// True for a user of the account `admin` who is not an administrator. Otherwise omitted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kedge_limited: bool,
    /// True for the user of a trust rule. Otherwise omitted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kedge_trust_rule: bool,
    /// The roles that are limited to a team's assets. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kedge_team_roles: Vec<UserTeamRole>,
}

/// A role that a user holds in a team, directly or through a user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserTeamRole {
    pub role: String,
    pub team: String,
    pub account: String,
}

/// A role that a user holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = UnifiedRoles))]
pub struct UnifiedRole {
    /// Role name, such as `full-control`.
    pub role_name: String,
    /// Account name, or `system`.
    pub domain_name: String,
    /// The group that granted the role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub granter: Option<String>,
    pub grant_type: GrantType,
    pub granted_at: Timestamp,
}

/// How a role was granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum GrantType {
    /// Granted directly to the user.
    Direct,
    /// Granted through a user group.
    GroupMembership,
    /// Granted through an identity provider's group.
    SsoGroupMembership,
}

/// A list of users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Users {
    pub items: Vec<User>,
    /// Total number of users.
    pub total_rows: u64,
}

/// Body of `POST /v2/accounts/{account_name}/users`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserCreationRequest {
    #[cfg_attr(
        test,
        schema(pattern = r"^[a-zA-Z0-9][ a-zA-Z0-9@.!#$+=^_`~;:-]{1,126}[a-zA-Z0-9_]$")
    )]
    pub username: String,
    /// Password of 6 to 128 characters. Required for native users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password, min_length = 6, max_length = 128))]
    pub password: Option<Secret>,
    /// Source of the user's identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_type: Option<UserKind>,
    /// Name of the identity provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_name: Option<String>,
}

/// Credential type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum CredentialKind {
    Password,
}

/// A credential in a response. `value` is always [`MASKED`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccessCredential {
    #[serde(rename = "type")]
    pub kind: CredentialKind,
    /// Always [`MASKED`].
    pub value: String,
    /// Creation time (RFC 3339).
    pub created_at: Timestamp,
}

/// Response of `POST …/credentials`. It has the credential, as the contract specifies. It also has
/// the fields of the credential's user, because the first kedge release returned them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CredentialResponse {
    /// Type of the credential, not of the user.
    #[serde(rename = "type")]
    pub kind: CredentialKind,
    /// Always masked.
    pub value: String,
    /// Time at which the password was set.
    pub created_at: Timestamp,
    pub username: String,
    /// The account that the user belongs to.
    pub account_name: String,
    /// Time at which the user was last updated.
    pub last_updated: Timestamp,
    /// Time at which the password was set.
    pub password_last_updated: Timestamp,
    pub unified_roles: Vec<UnifiedRole>,
}

/// Placeholder for a secret in responses.
pub const MASKED: &str = "********";

/// Body of `POST …/credentials`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CredentialRequest {
    #[serde(rename = "type")]
    pub kind: CredentialKind,
    /// The new password.
    #[cfg_attr(test, schema(value_type = String, format = Password, min_length = 6, max_length = 128))]
    pub value: Secret,
    /// Has no effect. Accepted because clients send back the object that they retrieved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
}

/// Query of `DELETE …/credentials`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteCredentialQuery {
    /// Type of the credential to delete.
    #[cfg_attr(test, param(inline))]
    pub credential_type: CredentialKind,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_not_in_debug_output() {
        let request: UserCreationRequest =
            serde_json::from_str(r#"{"username":"bob","password":"canary-7"}"#).unwrap();
        assert_eq!(request.password.as_ref().unwrap().expose(), "canary-7");
        assert!(!format!("{request:?}").contains("canary-7"));
    }
}
