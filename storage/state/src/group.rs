//! User groups and their members.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, people, rows};
use crate::{own_role, team_role, trust};
use kedge_model::account::{Account, Role, User};
use kedge_model::group::{Answer, Change, Group, GroupId, GroupRole, InGroup, LEVEL, Membership};
use kedge_model::limits::{
    GROUP_NAME_BYTES_MAX, GROUP_ROLES_MAX, GROUPS_MAX, GROUPS_OF_USER_MAX, POLICY_TEXT_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::{HeldRole, Member, RoleOrigin};
use kedge_model::team_role::Holder;
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;

rows! {
    Group => UserGroups, 1, "user group", [];
    Membership => Memberships, 1, "membership", [];
}

pub fn get(view: &dyn View, id: &GroupId) -> std::result::Result<Option<Group>, StateError> {
    row::get(view, people::user_group(id))
}

/// Returns all groups, sorted by name.
pub fn list(view: &dyn View) -> std::result::Result<Vec<Group>, StateError> {
    let mut groups = row::all::<Group>(view, &people::user_groups())?;
    groups.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(groups)
}

pub fn memberships(view: &dyn View) -> std::result::Result<Vec<Membership>, StateError> {
    row::all(view, &people::memberships())
}

pub fn of_user(view: &dyn View, user: &str) -> std::result::Result<Membership, StateError> {
    let nowhere = || Membership { user: user.to_owned(), groups: Vec::new() };
    Ok(row::get(view, people::membership(user))?.unwrap_or_else(nowhere))
}

/// Returns the roles that a user holds through groups, in one account or in all accounts.
pub(crate) fn held(
    view: &dyn View,
    user: &str,
    account: Option<&AccountName>,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut found = Vec::new();
    for inside in of_user(view, user)?.groups {
        if let Some(group) = get(view, &inside.group)? {
            found.extend(through(view, &group, &inside, user, account)?);
        }
    }
    Ok(found)
}

/// Returns the roles that a user holds through one group.
fn through(
    view: &dyn View,
    group: &Group,
    inside: &InGroup,
    user: &str,
    account: Option<&AccountName>,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let is_provided = inside.named_at.is_none();
    let since = inside.named_at.or(inside.provided_at).unwrap_or_default();
    let mut found = Vec::new();
    for given in &group.roles {
        if account.is_some_and(|account| *account != given.account) {
            continue;
        }
        let Some(role) = own_role::named(view, &given.role)? else { continue };
        if role == Role::Administrator.into() && !may_administer(view, user)? {
            continue;
        }

        let member = Member {
            user: user.to_owned(),
            account: given.account.clone(),
            role,
            granted_at: given.granted_at.max(since),
            granted_by: group.name.clone(),
            expires_at: None,
        };
        found.push(HeldRole { member, through: RoleOrigin::Group { is_provided } });
    }
    Ok(found)
}

/// Returns true for a person in the account `admin`. Another account's administrators could take over
/// its users.
fn may_administer(view: &dyn View, name: &str) -> std::result::Result<bool, StateError> {
    let is_of_admin = crate::user::user(view, name)?.is_some_and(|user| user.account.is_admin());
    Ok(is_of_admin && trust::get(view, name)?.is_none())
}

/// Returns the roles that all group members hold in an account through their groups.
pub(crate) fn of_account(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut groups = list(view)?;
    groups.retain(|group| group.roles.iter().any(|role| role.account == *account));
    if groups.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    for Membership { user, groups: inside } in memberships(view)? {
        for inside in inside {
            if let Some(group) = groups.iter().find(|group| group.id == inside.group) {
                found.extend(through(view, group, &inside, &user, Some(account))?);
            }
        }
    }
    Ok(found)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Create { id, name, description } => create(work, *id, name, description),
        Change::Describe { id, description } => {
            let group = Group { description: description.clone(), ..existing(work, id)? };
            put(work, group)
        }
        Change::Delete { id } => delete(work, id),
        Change::AddRoles { id, account, roles } => add_roles(work, id, account, roles),
        Change::RemoveRoles { id, roles, accounts } => {
            let mut group = existing(work, id)?;
            let goes =
                |role: &GroupRole| roles.contains(&role.id) || accounts.contains(&role.account);
            let before = group.roles.len();
            group.roles.retain(|role| !goes(role));
            if group.roles.len() == before {
                return reject(RejectionCode::RoleMemberNotFound, message::group_role_not_found());
            }
            put(work, group)
        }
        Change::AddUsers { id, users } => {
            existing(work, id)?;
            for user in users {
                add_user(work, id, user)?;
            }
            Ok(Answer::Done)
        }
        Change::RemoveUsers { id, users } => {
            existing(work, id)?;
            for user in users {
                remove_user(work, id, user)?;
            }
            Ok(Answer::Done)
        }
    }
}

fn existing(work: &Work<'_, '_>, id: &GroupId) -> Result<Group> {
    match get(&work.txn, id)? {
        Some(group) => Ok(group),
        None => reject(RejectionCode::GroupNotFound, message::group_not_found()),
    }
}

fn put(work: &mut Work<'_, '_>, mut group: Group) -> Result<Answer> {
    if group.description.len() > POLICY_TEXT_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::group_description_too_long(&POLICY_TEXT_BYTES_MAX),
        );
    }
    group.last_updated = work.at();
    row::put(&mut work.txn, people::user_group(&group.id), &group)?;
    Ok(Answer::Group(group))
}

fn create(work: &mut Work<'_, '_>, id: GroupId, name: &str, description: &str) -> Result<Answer> {
    if !(1..=GROUP_NAME_BYTES_MAX).contains(&name.len()) {
        return reject(RejectionCode::Limit, message::group_name_length(&GROUP_NAME_BYTES_MAX));
    }
    let known = list(&work.txn)?;
    if known.iter().any(|group| group.name == name || group.id == id) {
        return reject(RejectionCode::GroupExists, message::group_exists(&name));
    }
    if known.len() >= GROUPS_MAX {
        return reject(RejectionCode::Limit, message::too_many_groups(&GROUPS_MAX));
    }
    let group = Group {
        id,
        name: name.to_owned(),
        description: description.to_owned(),
        created_at: work.at(),
        last_updated: work.at(),
        roles: Vec::new(),
    };
    put(work, group)
}

fn delete(work: &mut Work<'_, '_>, id: &GroupId) -> Result<Answer> {
    existing(work, id)?;
    for mut membership in memberships(&work.txn)? {
        let before = membership.groups.len();
        membership.groups.retain(|inside| inside.group != *id);
        if membership.groups.len() < before {
            put_membership(work, &membership)?;
        }
    }
    team_role::forget_holder(work, &Holder::Group(*id))?;
    row::delete(&mut work.txn, people::user_group(id))?;
    Ok(Answer::Done)
}

fn add_roles(
    work: &mut Work<'_, '_>,
    id: &GroupId,
    account: &AccountName,
    roles: &[String],
) -> Result<Answer> {
    let mut group = existing(work, id)?;
    if row::get::<Account>(&work.txn, at::account(account))?.is_none() {
        return reject(RejectionCode::AccountNotFound, message::account_not_found());
    }
    for role in roles {
        let Some(found) = own_role::named(&work.txn, role)? else {
            return reject(RejectionCode::RoleNotFound, message::role_for_group_not_found(&role));
        };
        if found == Role::Administrator.into() && !account.is_admin() {
            return reject(RejectionCode::Invalid, message::administrator_outside_admin());
        }

        let is_known = |known: &GroupRole| known.account == *account && known.role == *role;
        if group.roles.iter().any(is_known) {
            continue;
        }
        let (id, account, granted_at) = (work.fresh(), account.clone(), work.at());
        group.roles.push(GroupRole { id, account, role: role.clone(), granted_at });
    }
    if group.roles.len() > GROUP_ROLES_MAX {
        return reject(RejectionCode::Limit, message::too_many_group_roles(&GROUP_ROLES_MAX));
    }
    put(work, group)
}

fn put_membership(work: &mut Work<'_, '_>, membership: &Membership) -> Result<()> {
    let place = people::membership(&membership.user);
    if membership.groups.is_empty() {
        row::delete(&mut work.txn, place)?;
        return Ok(());
    }
    if membership.groups.len() > GROUPS_OF_USER_MAX {
        return reject(
            RejectionCode::Limit,
            message::user_in_too_many_groups(&membership.user, &GROUPS_OF_USER_MAX),
        );
    }
    row::put(&mut work.txn, place, membership)?;
    Ok(())
}

fn add_user(work: &mut Work<'_, '_>, id: &GroupId, user: &str) -> Result<()> {
    if row::get::<User>(&work.txn, at::user(user))?.is_none() {
        return reject(RejectionCode::UserNotFound, message::named_user_not_found(&user));
    }
    let mut membership = of_user(&work.txn, user)?;
    let now = work.at();
    match membership.groups.iter_mut().find(|inside| inside.group == *id) {
        Some(inside) => inside.named_at = inside.named_at.or(Some(now)),
        None => {
            let inside = InGroup { group: *id, named_at: Some(now), provided_at: None };
            membership.groups.push(inside);
        }
    }
    put_membership(work, &membership)
}

fn remove_user(work: &mut Work<'_, '_>, id: &GroupId, user: &str) -> Result<()> {
    let mut membership = of_user(&work.txn, user)?;
    let is_named = |inside: &InGroup| inside.group == *id && inside.named_at.is_some();
    let Some(inside) = membership.groups.iter_mut().find(|inside| is_named(inside)) else {
        return reject(RejectionCode::UserNotFound, message::not_a_direct_group_member(&user));
    };
    inside.named_at = None;
    membership.groups.retain(|inside| inside.named_at.or(inside.provided_at).is_some());
    put_membership(work, &membership)
}

/// Replaces the user's provider-assigned memberships with `groups`. Direct memberships remain.
pub(crate) fn provide(work: &mut Work<'_, '_>, user: &str, groups: &[GroupId]) -> Result<()> {
    let mut membership = of_user(&work.txn, user)?;
    let before = membership.clone();
    let now = work.at();
    for inside in &mut membership.groups {
        let is_provided = groups.contains(&inside.group);
        inside.provided_at = inside.provided_at.or(Some(now)).filter(|_| is_provided);
    }
    membership.groups.retain(|inside| inside.named_at.or(inside.provided_at).is_some());
    for id in groups {
        let is_in = membership.groups.iter().any(|inside| inside.group == *id);
        // Skip groups that have since been deleted.
        if !is_in && get(&work.txn, id)?.is_some() {
            let inside = InGroup { group: *id, named_at: None, provided_at: Some(now) };
            membership.groups.push(inside);
        }
    }
    if membership == before { Ok(()) } else { put_membership(work, &membership) }
}

/// Removes a deleted user from all groups.
pub(crate) fn forget_user(work: &mut Work<'_, '_>, user: &str) -> Result<()> {
    if work.knows(LEVEL) {
        row::delete(&mut work.txn, people::membership(user))?;
    }
    Ok(())
}

/// Removes the roles in a deleted account from all groups. Returns the number of groups changed.
pub(crate) fn forget_account(work: &mut Work<'_, '_>, account: &AccountName) -> Result<u64> {
    let mut count = 0;
    for mut group in list(&work.txn)? {
        let before = group.roles.len();
        group.roles.retain(|role| role.account != *account);
        if group.roles.len() < before {
            put(work, group)?;
            count += 1;
        }
    }
    Ok(count)
}

pub(crate) fn rename_role(work: &mut Work<'_, '_>, name: &str, new_name: &str) -> Result<()> {
    for mut group in list(&work.txn)? {
        for given in group.roles.iter_mut().filter(|given| given.role == name) {
            new_name.clone_into(&mut given.role);
        }
        row::put(&mut work.txn, people::user_group(&group.id), &group)?;
    }
    Ok(())
}

/// Removes a deleted role from all groups.
pub(crate) fn forget_role(work: &mut Work<'_, '_>, name: &str) -> Result<()> {
    for mut group in list(&work.txn)? {
        let before = group.roles.len();
        group.roles.retain(|role| role.role != name);
        if group.roles.len() < before {
            put(work, group)?;
        }
    }
    Ok(())
}
