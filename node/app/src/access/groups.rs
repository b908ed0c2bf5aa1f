//! User groups, which grant roles to many users at once. Only users of the account `admin` can
//! manage them.

use crate::Context;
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
use kedge_api::names::check_user_name;
use kedge_model::group::{Answer, Change, Group, GroupId, Membership};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::group as state;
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

async fn list_my_user_groups(
    cx: &Context,
    caller: &Identity,
    _: ListMyUserGroups,
) -> Result<Vec<UserGroup>, AppError> {
    let groups = cx.handle().read(|view| {
        let memberships = state::of_user(view, &caller.user)?.groups;
        let groups = memberships.iter().map(|entry| state::get(view, &entry.group));
        groups.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()
    })?;
    Ok(groups.into_iter().map(to_api).collect())
}

async fn list_user_groups(
    cx: &Context,
    _: &Identity,
    ListUserGroups { query }: ListUserGroups,
) -> Result<Vec<UserGroup>, AppError> {
    let UserGroupsQuery { contains_user, user_group_name, contains_account } = query;
    let membership = contains_user.map(|user| cx.handle().read(|view| state::of_user(view, &user)));
    let membership = membership.transpose()?;
    let mut groups = cx.handle().read(state::list)?;
    groups.retain(|group| {
        let is_member = |user: &Membership| user.groups.iter().any(|entry| entry.group == group.id);
        let has_role_in =
            |account: &String| group.roles.iter().any(|role| role.account.0 == *account);
        user_group_name.as_ref().is_none_or(|name| *name == group.name)
            && membership.as_ref().is_none_or(is_member)
            && contains_account.as_ref().is_none_or(has_role_in)
    });
    Ok(groups.into_iter().map(to_api).collect())
}

async fn create_user_group(
    cx: &Context,
    caller: &Identity,
    CreateUserGroup { body }: CreateUserGroup,
) -> Result<UserGroup, AppError> {
    let UserGroupPost { name, description } = body;
    // The API contract has the same pattern for group names and user names.
    check_user_name(&name).map_err(AppError::invalid)?;
    let id = new_id()?;
    change_group(cx, caller, Change::Create { id, name, description }).await.map(to_api)
}

async fn get_user_group(
    cx: &Context,
    caller: &Identity,
    GetUserGroup { group_uuid: id }: GetUserGroup,
) -> Result<UserGroup, AppError> {
    read_group(cx, caller, &id).map(to_api)
}

async fn update_user_group(
    cx: &Context,
    caller: &Identity,
    UpdateUserGroup { group_uuid: id, body }: UpdateUserGroup,
) -> Result<UserGroup, AppError> {
    let UserGroupPatch { description } = body;
    let id = find_group(cx, &id)?.id;
    change_group(cx, caller, Change::Describe { id, description }).await.map(to_api)
}

async fn delete_user_group(
    cx: &Context,
    caller: &Identity,
    DeleteUserGroup { group_uuid: id }: DeleteUserGroup,
) -> Result<(), AppError> {
    let id = find_group(cx, &id)?.id;
    cx.change(caller.caller(), Change::Delete { id }).await?;
    Ok(())
}

async fn list_user_group_roles(
    cx: &Context,
    caller: &Identity,
    ListUserGroupRoles { group_uuid: id }: ListUserGroupRoles,
) -> Result<UserGroupRoles, AppError> {
    Ok(roles_to_api(&read_group(cx, caller, &id)?))
}

async fn add_user_group_roles(
    cx: &Context,
    caller: &Identity,
    AddUserGroupRoles { group_uuid: id, body }: AddUserGroupRoles,
) -> Result<UserGroupRoles, AppError> {
    let UserGroupRolePost { for_account, domain_name, roles: names } = body;
    let missing = || AppError::Malformed("'domain_name' is a required property".to_owned());
    let account = AccountName(domain_name.or(for_account).ok_or_else(missing)?);
    let roles = names.into_iter().map(|RoleName { role }| role).collect();
    let id = find_group(cx, &id)?.id;
    let group = change_group(cx, caller, Change::AddRoles { id, account, roles }).await?;
    Ok(roles_to_api(&group))
}

async fn delete_user_group_role(
    cx: &Context,
    caller: &Identity,
    DeleteUserGroupRole { group_uuid: id, query }: DeleteUserGroupRole,
) -> Result<(), AppError> {
    let UserGroupRolesQuery { membership_id, all_roles_for_account } = query;
    let invalid =
        |_| AppError::Malformed("membership_id is not a valid role membership ID".to_owned());
    let ids = membership_id.iter().map(|id| id.parse::<u64>());
    let roles = ids.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
    let accounts: Vec<_> = all_roles_for_account.into_iter().map(AccountName).collect();
    if roles.is_empty() && accounts.is_empty() {
        return Err(AppError::invalid("membership_id or all_roles_for_account is required"));
    }
    let id = find_group(cx, &id)?.id;
    change_group(cx, caller, Change::RemoveRoles { id, roles, accounts }).await?;
    Ok(())
}

async fn list_user_group_users(
    cx: &Context,
    caller: &Identity,
    ListUserGroupUsers { group_uuid: id }: ListUserGroupUsers,
) -> Result<UserGroupUsers, AppError> {
    list_members(cx, caller, &id).await
}

async fn add_user_group_users(
    cx: &Context,
    caller: &Identity,
    AddUserGroupUsers { group_uuid: id, body }: AddUserGroupUsers,
) -> Result<UserGroupUsers, AppError> {
    let UserGroupUsersPost { usernames } = body;
    let users = usernames.into_iter().map(|MemberName { username }| username).collect();
    let change = Change::AddUsers { id: find_group(cx, &id)?.id, users };
    cx.change(caller.caller(), change).await?;
    list_members(cx, caller, &id).await
}

/// Fails with 404 for a user whose membership comes only from an identity provider.
async fn delete_user_group_users(
    cx: &Context,
    caller: &Identity,
    DeleteUserGroupUsers { group_uuid: id, query }: DeleteUserGroupUsers,
) -> Result<(), AppError> {
    let UserGroupUsersQuery { username } = query;
    let id = find_group(cx, &id)?.id;
    cx.change(caller.caller(), Change::RemoveUsers { id, users: username }).await?;
    Ok(())
}

fn read_group(cx: &Context, caller: &Identity, id: &str) -> Result<Group, AppError> {
    cx.allow_system(caller, Permission::GetUserGroup)?;
    find_group(cx, id)
}

async fn list_members(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<UserGroupUsers, AppError> {
    cx.allow_system(caller, Permission::GetUserGroupUsers)?;
    let id = find_group(cx, id)?.id;
    let all = cx.read_blocking(|handle| handle.read(state::memberships)).await?;
    let member = |Membership { user, groups }: Membership| {
        let entry = groups.into_iter().find(|entry| entry.group == id)?;
        let added_on = entry.named_at.or(entry.provided_at).unwrap_or_default();
        Some(UserGroupUser { username: user, added_on })
    };
    Ok(UserGroupUsers { items: all.into_iter().filter_map(member).collect() })
}

/// Finds a group by its UUID or name. Checks no permission.
pub(super) fn find_group(cx: &Context, text: &str) -> Result<Group, AppError> {
    let groups = cx.handle().read(state::list)?;
    let found =
        groups.into_iter().find(|group| group.name == text || group_uuid(&group.id) == text);
    found.ok_or_else(group_not_found)
}

async fn change_group(cx: &Context, caller: &Identity, change: Change) -> Result<Group, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Group(group) => Ok(group),
        Answer::Done => Err(AppError::unexpected("a user group")),
    }
}

pub(super) fn group_uuid(id: &GroupId) -> String {
    let hex: String = id.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

fn new_id() -> Result<GroupId, AppError> {
    let mut id = [0; 16];
    getrandom::fill(&mut id)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    // RFC 9562: version 4, variant 10.
    id[6] = (id[6] & 0x0f) | 0x40;
    id[8] = (id[8] & 0x3f) | 0x80;
    Ok(id)
}

fn group_not_found() -> AppError {
    Rejection::new(RejectionCode::GroupNotFound, "User group not found").into()
}

fn roles_to_api(group: &Group) -> UserGroupRoles {
    let mut by_account: BTreeMap<&str, Vec<GroupRole>> = BTreeMap::new();
    for role in &group.roles {
        by_account.entry(&role.account.0).or_default().push(GroupRole {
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
    UserGroupRoles { items: by_account.into_iter().map(item).collect() }
}

fn to_api(group: Group) -> UserGroup {
    UserGroup {
        account_roles: roles_to_api(&group),
        name: group.name,
        description: group.description,
        group_uuid: group_uuid(&group.id),
        created_at: group.created_at,
        last_updated: group.last_updated,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_random_uuids() {
        let text = group_uuid(&new_id().unwrap());
        assert_eq!((text.len(), &text[14..15]), (36, "4"));
        assert_eq!(group_uuid(&[0xab; 16]), "abababab-abab-abab-abab-abababababab");
    }
}
