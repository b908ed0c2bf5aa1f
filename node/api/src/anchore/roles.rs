//! Roles and role memberships. The contract calls an account a *domain*.

use crate::anchore::accounts::Account;
use crate::routes::Access::{AnyUser, InAccount, InNamedAccount};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List the current user's roles
    MyRoles: GET "/v2/rbac-manager/my-roles", AnyUser => Vec<AccountRole>;

    /// List roles
    ListRoles: GET "/v2/rbac-manager/roles", InAccount(Permission::ListRoles) => Vec<RoleSummary>;

    /// Get a role and its permissions
    GetRole: GET "/v2/rbac-manager/roles/{role_name}", InAccount(Permission::GetRole),
        path(role_name: String) => Role;

    /// List a role's members in all accounts visible to the caller
    ListRoleMembers: GET "/v2/rbac-manager/roles/{role_name}/members",
        InNamedAccount(Permission::ListRoleMembers),
        path(role_name: String), query: DomainQuery => Vec<RoleMember>;

    /// Grant a user a role in an account
    AddRoleUser: POST "/v2/rbac-manager/roles/{role_name}/members",
        InNamedAccount(Permission::CreateRoleMember),
        path(role_name: String), body: RoleMember => RoleMember;

    /// Revoke a role from a user
    DeleteRoleUser: DELETE "/v2/rbac-manager/roles/{role_name}/members",
        InNamedAccount(Permission::DeleteRoleMember),
        path(role_name: String), query: DeleteMemberQuery,
        .status(204);

    /// List a user's roles in all accounts visible to the caller
    ListUserRoles: GET "/v2/rbac-manager/users/{username}/roles", AnyUser,
        path(username: String), query: UserRolesQuery => Vec<RoleMembership>;
}

/// A permission granted by a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = RbacManagerPermission))]
pub struct RolePermission {
    /// Permission name, such as `getImage`.
    pub action: String,
    /// Always `*`.
    pub target: String,
}

/// A role with its permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = RbacManagerRole))]
pub struct Role {
    pub name: String,
    pub description: String,
    pub permissions: Vec<RolePermission>,
    /// Always `true`.
    pub immutable: bool,
}

/// Summary of a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = RbacManagerRoleSummary))]
pub struct RoleSummary {
    pub name: String,
    pub description: String,
}

/// One of the caller's roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = RbacManagerAccountRole))]
pub struct AccountRole {
    /// Same as `domain_name`.
    pub for_account: String,
    /// Account in which the role applies.
    pub domain_name: String,
    pub roles: Role,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<Account>,
}

/// A user with a role in an account. Either `domain_name` or `for_account` is required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = RbacManagerRoleMember))]
pub struct RoleMember {
    pub username: String,
    /// Same as `domain_name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_account: Option<String>,
    /// Account in which the role applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain_name: Option<String>,
    /// Time at which the role was granted. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
}

/// One of a user's roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = RbacManagerRoleMembership))]
pub struct RoleMembership {
    /// Name of the role.
    pub role: String,
    /// Same as `domain_name`.
    pub for_account: String,
    /// Account in which the role applies.
    pub domain_name: String,
    /// Time at which the role was granted.
    pub created_at: Timestamp,
    /// Time at which a temporary role expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_expires_at: Option<Timestamp>,
}

/// Query of `GET /v2/rbac-manager/roles/{role_name}/members`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DomainQuery {
    /// Same as `domain_name`.
    pub for_account: Option<String>,
    /// Filter by account.
    pub domain_name: Option<String>,
}

/// Query of `DELETE /v2/rbac-manager/roles/{role_name}/members`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteMemberQuery {
    /// User to revoke the role from.
    pub username: String,
    /// Same as `domain_name`.
    pub for_account: Option<String>,
    /// Account in which to revoke the role. Either `domain_name` or `for_account` is required.
    pub domain_name: Option<String>,
}

/// Query of `GET /v2/rbac-manager/users/{username}/roles`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct UserRolesQuery {
    /// Same as `domain_name`.
    pub for_account: Option<String>,
    /// Filter by account.
    pub domain_name: Option<String>,
    /// Filter by role.
    pub role: Option<String>,
}
