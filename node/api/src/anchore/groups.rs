//! User groups, which grant roles to all their members.

use crate::query::list;
use crate::routes::Access::{AnyUser, InSystem};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List the current user's groups
    ListMyUserGroups: GET "/v2/my-user-groups", AnyUser => Vec<UserGroup>;

    /// List user groups
    ListUserGroups: GET "/v2/system/user-groups", InSystem(Permission::ListUserGroups),
        query: UserGroupsQuery => Vec<UserGroup>;

    /// Create a user group
    CreateUserGroup: POST "/v2/system/user-groups", InSystem(Permission::CreateUserGroup),
        body: UserGroupPost => UserGroup,
        .status(201);

    /// Get a user group by ID or name
    GetUserGroup: GET "/v2/system/user-groups/{group_uuid}", InSystem(Permission::GetUserGroup),
        path(group_uuid: String) => UserGroup;

    /// Update a user group's description
    UpdateUserGroup: PATCH "/v2/system/user-groups/{group_uuid}",
        InSystem(Permission::UpdateUserGroup),
        path(group_uuid: String), body: UserGroupPatch => UserGroup;

    /// Delete a user group; its members lose the group's roles
    DeleteUserGroup: DELETE "/v2/system/user-groups/{group_uuid}",
        InSystem(Permission::DeleteUserGroup),
        path(group_uuid: String),
        .status(204);

    /// List a user group's roles
    ListUserGroupRoles: GET "/v2/system/user-groups/{group_uuid}/roles",
        InSystem(Permission::GetUserGroupRoles),
        path(group_uuid: String) => UserGroupRoles;

    /// Grant a user group roles in an account
    AddUserGroupRoles: POST "/v2/system/user-groups/{group_uuid}/roles",
        InSystem(Permission::AddUserGroupRole),
        path(group_uuid: String), body: UserGroupRolePost => UserGroupRoles,
        .status(201);

    /// Revoke roles from a user group
    DeleteUserGroupRole: DELETE "/v2/system/user-groups/{group_uuid}/roles",
        InSystem(Permission::DeleteUserGroupRole),
        path(group_uuid: String), query: UserGroupRolesQuery,
        .status(204);

    /// List a user group's members
    ListUserGroupUsers: GET "/v2/system/user-groups/{group_uuid}/users",
        InSystem(Permission::GetUserGroupUsers),
        path(group_uuid: String) => UserGroupUsers;

    /// Add users to a user group
    AddUserGroupUsers: POST "/v2/system/user-groups/{group_uuid}/users",
        InSystem(Permission::AddUserGroupUser),
        path(group_uuid: String), body: UserGroupUsersPost => UserGroupUsers,
        .status(201);

    /// Remove users from a user group
    DeleteUserGroupUsers: DELETE "/v2/system/user-groups/{group_uuid}/users",
        InSystem(Permission::DeleteUserGroupUser),
        path(group_uuid: String), query: UserGroupUsersQuery,
        .status(204);
}

/// A user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroup {
    pub name: String,
    pub description: String,
    pub group_uuid: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// The group's roles, by account.
    pub account_roles: UserGroupRoles,
}

/// Roles of a user group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupRoles {
    /// One item per account.
    pub items: Vec<UserGroupRole>,
}

/// Roles of a user group in an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupRole {
    /// Same as `domain_name`.
    pub for_account: String,
    /// Account in which the roles apply.
    pub domain_name: String,
    pub roles: Vec<GroupRole>,
}

/// A role of a user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = UserGroupRoleMembership))]
pub struct GroupRole {
    /// Role name.
    pub role: String,
    /// Time at which the role was granted.
    pub created_at: Timestamp,
    /// ID used to revoke the role.
    pub membership_id: String,
}

/// Body of `POST /v2/system/user-groups`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupPost {
    /// Group name. Must be unique.
    pub name: String,
    #[serde(default)]
    pub description: String,
}

/// Body of `PATCH /v2/system/user-groups/{group_uuid}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupPatch {
    pub description: String,
}

/// Roles to grant. Either `domain_name` or `for_account` is required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupRolePost {
    /// Same as `domain_name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_account: Option<String>,
    /// Account in which the roles apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain_name: Option<String>,
    pub roles: Vec<RoleName>,
}

/// The name of a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = UserGroupRoleName))]
pub struct RoleName {
    /// Role name, such as `read-only`.
    pub role: String,
}

/// Members of a user group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupUsers {
    /// Members, sorted by name.
    pub items: Vec<UserGroupUser>,
}

/// A member of a user group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupUser {
    pub username: String,
    /// Time at which the user was added.
    pub added_on: Timestamp,
}

/// Body of `POST /v2/system/user-groups/{group_uuid}/users`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct UserGroupUsersPost {
    /// Users to add.
    pub usernames: Vec<MemberName>,
}

/// The name of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = UserGroupMemberName))]
pub struct MemberName {
    pub username: String,
}

/// Query of `GET /v2/system/user-groups`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct UserGroupsQuery {
    /// Return only groups that contain this user.
    pub contains_user: Option<String>,
    /// Filter by group name.
    pub user_group_name: Option<String>,
    /// Return only groups with roles in this account.
    pub contains_account: Option<String>,
}

/// Query of `DELETE /v2/system/user-groups/{group_uuid}/roles`. One of the two parameters is
/// required.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct UserGroupRolesQuery {
    /// Membership IDs of the roles to revoke.
    #[serde(default, deserialize_with = "list")]
    pub membership_id: Vec<String>,
    /// Revoke all roles in these accounts.
    #[serde(default, deserialize_with = "list")]
    pub all_roles_for_account: Vec<String>,
}

/// Query of `DELETE /v2/system/user-groups/{group_uuid}/users`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct UserGroupUsersQuery {
    /// Users to remove.
    #[serde(deserialize_with = "list")]
    pub username: Vec<String>,
}
