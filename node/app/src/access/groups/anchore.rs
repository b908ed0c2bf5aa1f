//! User groups.

use crate::Context;
use crate::access::groups;
use crate::access::groups::{GroupFilter, group_text};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::groups::{
    AddUserGroupRoles, AddUserGroupUsers, CreateUserGroup, DeleteUserGroup, DeleteUserGroupRole,
    DeleteUserGroupUsers, GetUserGroup, GroupRole, ListMyUserGroups, ListUserGroupRoles,
    ListUserGroupUsers, ListUserGroups, MemberName, Operations, RoleName, UpdateUserGroup,
    UserGroup, UserGroupPatch, UserGroupPost, UserGroupRole, UserGroupRolePost, UserGroupRoles,
    UserGroupRolesQuery, UserGroupUser, UserGroupUsers, UserGroupUsersPost, UserGroupUsersQuery,
    UserGroupsQuery,
};
use kedge_model::group::Group;
use kedge_model::tokens::AccountName;
use std::collections::BTreeMap;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_my_user_groups)
        .add(list_user_groups)
        .add(create_user_group)
        .add(get_user_group)
        .add(update_user_group)
        .add(delete_user_group)
        .add(list_user_group_roles)
        .add(add_user_group_roles)
        .add(delete_user_group_role)
        .add(list_user_group_users)
        .add(add_user_group_users)
        .add(delete_user_group_users)
}

fn roles(group: &Group) -> UserGroupRoles {
    let mut of: BTreeMap<&str, Vec<GroupRole>> = BTreeMap::new();
    for role in &group.roles {
        of.entry(&role.account.0).or_default().push(GroupRole {
            role: role.role.clone(),
            created_at: role.granted_at,
            membership_id: role.id.to_string(),
        });
    }
    let item = |(account, roles): (&str, _)| UserGroupRole {
        for_account: account.to_owned(),
        domain_name: account.to_owned(),
        roles,
    };
    UserGroupRoles { items: of.into_iter().map(item).collect() }
}

fn shown(group: Group) -> UserGroup {
    UserGroup {
        account_roles: roles(&group),
        name: group.name,
        description: group.description,
        group_uuid: group_text(&group.id),
        created_at: group.created_at,
        last_updated: group.last_updated,
    }
}

async fn list_my_user_groups(
    cx: &Context,
    caller: &Identity,
    _: ListMyUserGroups,
) -> Result<Vec<UserGroup>, AppError> {
    let groups = groups::own_groups(cx, caller).await?;
    Ok(groups.into_iter().map(shown).collect())
}

async fn list_user_groups(
    cx: &Context,
    caller: &Identity,
    ListUserGroups { query }: ListUserGroups,
) -> Result<Vec<UserGroup>, AppError> {
    let UserGroupsQuery { contains_user, user_group_name, contains_account } = query;
    let filter =
        GroupFilter { name: user_group_name, user: contains_user, account: contains_account };
    let groups = groups::list_groups(cx, caller, filter).await?;
    Ok(groups.into_iter().map(shown).collect())
}

async fn create_user_group(
    cx: &Context,
    caller: &Identity,
    CreateUserGroup { body }: CreateUserGroup,
) -> Result<UserGroup, AppError> {
    let UserGroupPost { name, description } = body;
    let group = groups::create_group(cx, caller, name, description).await?;
    Ok(shown(group))
}

async fn get_user_group(
    cx: &Context,
    caller: &Identity,
    GetUserGroup { group_uuid: id }: GetUserGroup,
) -> Result<UserGroup, AppError> {
    Ok(shown(groups::get_group(cx, caller, &id).await?))
}

async fn update_user_group(
    cx: &Context,
    caller: &Identity,
    UpdateUserGroup { group_uuid: id, body }: UpdateUserGroup,
) -> Result<UserGroup, AppError> {
    let UserGroupPatch { description } = body;
    Ok(shown(groups::describe_group(cx, caller, &id, description).await?))
}

async fn delete_user_group(
    cx: &Context,
    caller: &Identity,
    DeleteUserGroup { group_uuid: id }: DeleteUserGroup,
) -> Result<(), AppError> {
    groups::delete_group(cx, caller, &id).await?;
    Ok(())
}

async fn list_user_group_roles(
    cx: &Context,
    caller: &Identity,
    ListUserGroupRoles { group_uuid: id }: ListUserGroupRoles,
) -> Result<UserGroupRoles, AppError> {
    Ok(roles(&groups::get_group(cx, caller, &id).await?))
}

async fn add_user_group_roles(
    cx: &Context,
    caller: &Identity,
    AddUserGroupRoles { group_uuid: id, body }: AddUserGroupRoles,
) -> Result<UserGroupRoles, AppError> {
    let UserGroupRolePost { for_account, domain_name, roles: names } = body;
    let missing = || AppError::Malformed("'domain_name' is a required property".to_owned());
    let account = domain_name.or(for_account).ok_or_else(missing)?;
    let wanted = names.into_iter().map(|RoleName { role }| role).collect();
    let group = groups::add_group_roles(cx, caller, &id, AccountName(account), wanted).await?;
    Ok(roles(&group))
}

async fn delete_user_group_role(
    cx: &Context,
    caller: &Identity,
    DeleteUserGroupRole { group_uuid: id, query }: DeleteUserGroupRole,
) -> Result<(), AppError> {
    let UserGroupRolesQuery { membership_id, all_roles_for_account } = query;
    let wrong =
        |_| AppError::Malformed("membership_id is not a valid role membership ID".to_owned());
    let ids = membership_id.iter().map(|id| id.parse::<u64>());
    let ids = ids.collect::<Result<Vec<_>, _>>().map_err(wrong)?;
    let accounts = all_roles_for_account.into_iter().map(AccountName).collect();
    groups::remove_group_roles(cx, caller, &id, ids, accounts).await?;
    Ok(())
}

async fn members(
    cx: &Context,
    caller: &crate::identity::Identity,
    id: &str,
) -> Result<UserGroupUsers, AppError> {
    let found = groups::group_users(cx, caller, id).await?;
    let member = |(username, since, _): (String, kedge_artifact::time::Timestamp, bool)| {
        UserGroupUser { username, added_on: since }
    };
    Ok(UserGroupUsers { items: found.into_iter().map(member).collect() })
}

async fn list_user_group_users(
    cx: &Context,
    caller: &Identity,
    ListUserGroupUsers { group_uuid: id }: ListUserGroupUsers,
) -> Result<UserGroupUsers, AppError> {
    members(cx, caller, &id).await
}

async fn add_user_group_users(
    cx: &Context,
    caller: &Identity,
    AddUserGroupUsers { group_uuid: id, body }: AddUserGroupUsers,
) -> Result<UserGroupUsers, AppError> {
    let UserGroupUsersPost { usernames } = body;
    let names = usernames.into_iter().map(|MemberName { username }| username).collect();
    groups::add_group_users(cx, caller, &id, names).await?;
    members(cx, caller, &id).await
}

async fn delete_user_group_users(
    cx: &Context,
    caller: &Identity,
    DeleteUserGroupUsers { group_uuid: id, query }: DeleteUserGroupUsers,
) -> Result<(), AppError> {
    let UserGroupUsersQuery { username } = query;
    groups::remove_group_users(cx, caller, &id, username).await?;
    Ok(())
}
