//! User creation with an explicit role and a password strength check.

use crate::anchore::users::{Secret, User};
use crate::routes::Access::InPathAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Create a user with one role; short and common passwords are rejected
    CreateUserWithRole: POST "/kedge/v1/accounts/{account_name}/users",
        InPathAccount(Permission::CreateUser),
        path(account_name: String), body: NewUserRequest => User,
        .status(201);
}

/// Body of `POST /kedge/v1/accounts/{account_name}/users`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewUserRequest {
    /// Name of the new user.
    pub username: String,
    /// 12 to 128 characters. Required unless `idp_name` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password, min_length = 12, max_length = 128))]
    pub password: Option<Secret>,
    /// The identity provider that the user logs in through.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_name: Option<String>,
    /// The user's only role in the account (default: none).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}
