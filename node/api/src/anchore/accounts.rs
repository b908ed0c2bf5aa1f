//! Accounts.

use crate::routes::Access::{InAccount, InPathAccount, InSystem};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Get the current account
    GetUsersAccount: GET "/v2/account", InAccount(Permission::GetAccount) => Account;

    /// List accounts
    ListAccounts: GET "/v2/accounts", InSystem(Permission::ListAccounts),
        query: ListAccountsQuery => Vec<Account>;

    /// Create an account
    CreateAccount: POST "/v2/accounts", InSystem(Permission::CreateAccount),
        body: AccountCreationRequest => Account;

    /// Get an account
    GetAccount: GET "/v2/accounts/{account_name}", InPathAccount(Permission::GetAccount),
        path(account_name: String) => Account;

    /// Update an account's email address
    UpdateAccount: PUT "/v2/accounts/{account_name}", InSystem(Permission::UpdateAccount),
        path(account_name: String), body: AccountInfo => Account;

    /// Delete a disabled account and all its data
    DeleteAccount: DELETE "/v2/accounts/{account_name}", InSystem(Permission::DeleteAccount),
        path(account_name: String),
        .status(204);

    /// Enable or disable an account
    UpdateAccountState: PUT "/v2/accounts/{account_name}/state",
        InSystem(Permission::UpdateAccount),
        path(account_name: String), body: AccountStatus => AccountStatus;
}

/// A tenant that owns images, policies and credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Account {
    /// Account name. Cannot be changed.
    pub name: String,
    /// Account type.
    #[serde(rename = "type")]
    pub kind: AccountKind,
    pub state: AccountState,
    /// Contact email address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Account type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum AccountKind {
    /// A regular account.
    User,
    /// The `admin` account.
    Admin,
    /// An internal system account.
    Service,
}

/// Lifecycle state of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum AccountState {
    Enabled,
    /// Logins and requests in the account are rejected.
    Disabled,
    /// The account's data is being deleted.
    Deleting,
}

/// Query of `GET /v2/accounts`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ListAccountsQuery {
    /// Filter by state.
    #[cfg_attr(test, param(inline))]
    pub state: Option<AccountState>,
}

/// Body of `POST /v2/accounts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccountCreationRequest {
    #[cfg_attr(
        test,
        schema(pattern = r"^[a-zA-Z0-9][ a-zA-Z0-9@.!$+=^_`~;-]{1,126}[a-zA-Z0-9_]$")
    )]
    pub name: String,
    /// Contact email address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// Body of `PUT /v2/accounts/{account_name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccountInfo {
    /// New contact email address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// Request and response body of `PUT /v2/accounts/{account_name}/state`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AccountStatus {
    /// Requested or resulting state. `deleting` is rejected; use `DELETE` instead.
    pub state: AccountState,
}
