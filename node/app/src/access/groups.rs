//! User groups: roles for many users at once. Only members of the account `admin` deal with them.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::text::check_user_name;
use kedge_artifact::time::Timestamp;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::group::{self, Group, GroupId, InGroup, Membership};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::group as state;

/// Which user groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct GroupFilter {
    /// Only the one of this name.
    pub name: Option<String>,
    /// Only those that this user is in.
    pub user: Option<String>,
    /// Only those with roles in this account.
    pub account: Option<String>,
}

/// A group as text: a UUID.
pub(crate) fn group_text(id: &GroupId) -> String {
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

/// Since when a user is in a group.
fn since(inside: &InGroup) -> Timestamp {
    inside.named_at.or(inside.provided_at).unwrap_or_default()
}

/// A group by its id or its name.
///
/// # Errors
/// 404.
pub(crate) fn find_group(cx: &Context, text: &str) -> Result<Group, AppError> {
    let groups = cx.handle().read(state::list)?;
    let found = groups.into_iter().find(|it| it.name == text || group_text(&it.id) == text);
    found.ok_or_else(group_not_found)
}

/// User groups, by name.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn list_groups(
    cx: &Context,
    caller: &Identity,
    filter: GroupFilter,
) -> Result<Vec<Group>, AppError> {
    cx.allow_system(caller, Permission::ListUserGroups)?;
    let user = filter.user.as_deref();
    let inside = user.map(|user| cx.handle().read(|view| state::of_user(view, user)));
    let inside = inside.transpose()?;
    let mut groups = cx.handle().read(state::list)?;
    groups.retain(|group| {
        let is_in = |it: &Membership| it.groups.iter().any(|it| it.group == group.id);
        filter.name.as_ref().is_none_or(|name| *name == group.name)
            && inside.as_ref().is_none_or(is_in)
            && filter
                .account
                .as_ref()
                .is_none_or(|account| group.roles.iter().any(|role| role.account.0 == *account))
    });
    Ok(groups)
}

/// The groups that the caller is in.
///
/// # Errors
/// When the state cannot be read.
pub(crate) async fn own_groups(cx: &Context, caller: &Identity) -> Result<Vec<Group>, AppError> {
    let user = caller.user.clone();
    Ok(cx.handle().read(|view| {
        let inside = state::of_user(view, &user)?.groups;
        let groups = inside.iter().map(|inside| state::get(view, &inside.group));
        groups.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()
    })?)
}

/// One group.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_group(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Group, AppError> {
    cx.allow_system(caller, Permission::GetUserGroup)?;
    find_group(cx, id)
}

/// Makes a group, without members and roles.
///
/// # Errors
/// 400 for a bad name, 403, 409 when there is one of that name.
pub(crate) async fn create_group(
    cx: &Context,
    caller: &Identity,
    name: String,
    description: String,
) -> Result<Group, AppError> {
    cx.allow_system(caller, Permission::CreateUserGroup)?;
    // The contract has one pattern for both.
    check_user_name(&name)?;
    let id = new_id()?;
    group(cx, caller, group::Change::Create { id, name, description }).await
}

/// Changes a group's description.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn describe_group(
    cx: &Context,
    caller: &Identity,
    id: &str,
    description: String,
) -> Result<Group, AppError> {
    cx.allow_system(caller, Permission::UpdateUserGroup)?;
    let id = find_group(cx, id)?.id;
    group(cx, caller, group::Change::Describe { id, description }).await
}

/// Removes a group: its members lose what they could do through it.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_group(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::DeleteUserGroup)?;
    let id = find_group(cx, id)?.id;
    change_group(cx, caller, group::Change::Delete { id }).await.map(drop)
}

/// Gives all members of a group roles in an account.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn add_group_roles(
    cx: &Context,
    caller: &Identity,
    id: &str,
    account: AccountName,
    roles: Vec<String>,
) -> Result<Group, AppError> {
    cx.allow_system(caller, Permission::AddUserGroupRole)?;
    let id = find_group(cx, id)?.id;
    group(cx, caller, group::Change::AddRoles { id, account, roles }).await
}

/// Takes roles from all members of a group: single ones, or all in some accounts.
///
/// # Errors
/// 400 when none is named, 403, 404.
pub(crate) async fn remove_group_roles(
    cx: &Context,
    caller: &Identity,
    id: &str,
    roles: Vec<u64>,
    accounts: Vec<AccountName>,
) -> Result<Group, AppError> {
    cx.allow_system(caller, Permission::DeleteUserGroupRole)?;
    if roles.is_empty() && accounts.is_empty() {
        return Err(AppError::invalid("membership_id or all_roles_for_account is required"));
    }
    let id = find_group(cx, id)?.id;
    group(cx, caller, group::Change::RemoveRoles { id, roles, accounts }).await
}

/// Members of a group by name, each since when, and whether the identity provider put them there.
///
/// # Errors
/// 403, 404.
pub(crate) async fn group_users(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Vec<(String, Timestamp, bool)>, AppError> {
    cx.allow_system(caller, Permission::GetUserGroupUsers)?;
    let id = find_group(cx, id)?.id;
    let all = cx.read_blocking(|handle| handle.read(state::memberships)).await?;
    let member = |Membership { user, groups }: Membership| {
        let inside = groups.into_iter().find(|inside| inside.group == id)?;
        Some((user, since(&inside), inside.named_at.is_none()))
    };
    Ok(all.into_iter().filter_map(member).collect())
}

/// Adds users to a group.
///
/// # Errors
/// 400 when it would be too many, 403, 404 also for an unknown user.
pub(crate) async fn add_group_users(
    cx: &Context,
    caller: &Identity,
    id: &str,
    users: Vec<String>,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::AddUserGroupUser)?;
    let id = find_group(cx, id)?.id;
    change_group(cx, caller, group::Change::AddUsers { id, users }).await.map(drop)
}

/// Removes users from a group.
///
/// # Errors
/// 403, 404 also for a user who is not in it or only by the identity provider's word.
pub(crate) async fn remove_group_users(
    cx: &Context,
    caller: &Identity,
    id: &str,
    users: Vec<String>,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::DeleteUserGroupUser)?;
    let id = find_group(cx, id)?.id;
    change_group(cx, caller, group::Change::RemoveUsers { id, users }).await.map(drop)
}

async fn group(cx: &Context, caller: &Identity, change: group::Change) -> Result<Group, AppError> {
    match change_group(cx, caller, change).await? {
        group::Answer::Group(group) => Ok(group),
        group::Answer::Done => Err(AppError::unexpected("a user group")),
    }
}

async fn change_group(
    cx: &Context,
    caller: &Identity,
    change: group::Change,
) -> Result<group::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Group(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Group(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a user group"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_random_uuids() {
        let text = group_text(&new_id().unwrap());
        assert_eq!((text.len(), &text[14..15]), (36, "4"));
        assert_eq!(group_text(&[0xab; 16]), "abababab-abab-abab-abab-abababababab");
    }
}
