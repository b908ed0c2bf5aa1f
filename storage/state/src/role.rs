//! Role membership.
//!
//! A user's initial role is stored in the user's row. Every query here combines it with the other
//! grants.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, rows};
use crate::{access, administrator, group, own_role, provider, team_role, trust, user};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, Grant, Role, User};
use kedge_model::limits::ROLE_MEMBERS_MAX;
use kedge_model::message;
use kedge_model::own_role::AnyRole;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::{
    ADMINISTRATOR_LEVEL, Answer, Change, FOREVER, HeldRole, Profile, RoleMember,
};
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::{KeyReader, Keyspace};
use kedge_storage::kv::View;

rows! {
    RoleMember => RoleMembers, 1, "role member", [];
}

/// Returns the roles stored in the user's row.
fn first(user: &User) -> impl Iterator<Item = HeldRole> {
    let member = |grant: &Grant| RoleMember {
        user: user.name.clone(),
        account: grant.account.clone(),
        role: grant.role,
        granted_at: grant.granted_at,
        granted_by: String::new(),
        expires_at: None,
    };
    user.roles.iter().map(member).map(HeldRole::from)
}

/// Returns a user's roles in an account, including expired grants.
pub(crate) fn held(
    view: &dyn View,
    user: &User,
    account: &AccountName,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut held: Vec<_> = first(user).filter(|held| held.member.account == *account).collect();
    let granted = row::all::<RoleMember>(view, &at::roles_in(account, &user.name))?;
    held.extend(granted.into_iter().map(HeldRole::from));
    held.extend(own_role::held(view, &user.name, Some(account))?);
    held.extend(group::held(view, &user.name, Some(account))?);
    Ok(held)
}

/// Returns a user's roles that are valid at `now`, in one account or in all accounts.
pub fn of_user(
    view: &dyn View,
    user: &User,
    account: Option<&AccountName>,
    now: Timestamp,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut found = match account {
        Some(account) => held(view, user, account)?,
        None => {
            let mut found: Vec<_> = first(user).collect();
            for (account, role) in elsewhere(view, &user.name)? {
                let place = at::role_member(&account, &user.name, role);
                found.extend(row::get::<RoleMember>(view, place)?.map(HeldRole::from));
            }
            found.extend(own_role::held(view, &user.name, None)?);
            found.extend(group::held(view, &user.name, None)?);
            found
        }
    };
    found.retain(|held| now < held.member.end());
    Ok(found)
}

/// Returns the users' profiles with the roles that are valid at `now`, in one account or in all
/// accounts.
pub fn show(
    view: &dyn View,
    users: Vec<User>,
    account: Option<&AccountName>,
    now: Timestamp,
) -> std::result::Result<Vec<Profile>, StateError> {
    let accounts = match account {
        Some(account) => vec![account.clone()],
        None => crate::account::list(view)?.into_iter().map(|row| row.name).collect(),
    };

    let profile = |user: User| {
        let mut team_roles = Vec::new();
        for account in &accounts {
            let grants = team_role::held(view, &user.name, account, now)?;
            team_roles.extend(grants.into_iter().map(|grant| grant.of));
        }

        let held = of_user(view, &user, account, now)?;
        let provider = provider::of_user(view, &user.name)?.map(|external| external.provider);
        let is_administrator = administrator::is_administrator(view, &user)?;
        let has_trust_rule = trust::get(view, &user.name)?.is_some();
        Ok(Profile { user, held, team_roles, provider, is_administrator, has_trust_rule })
    };
    users.into_iter().map(profile).collect()
}

/// Returns an account's role members that are valid at `now`, sorted by name.
pub fn of_account(
    view: &dyn View,
    account: &AccountName,
    now: Timestamp,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let users = user::users(view, account)?;
    let mut found: Vec<_> =
        users.iter().flat_map(first).filter(|held| held.member.account == *account).collect();
    let granted = row::all::<RoleMember>(view, &at::role_members(account))?;
    found.extend(granted.into_iter().map(HeldRole::from));
    found.extend(own_role::of_account(view, account)?);
    found.extend(group::of_account(view, account)?);
    found.retain(|held| now < held.member.end());
    found.sort_by_cached_key(|held| {
        (held.member.user.clone(), held.member.role.as_str().to_owned())
    });
    Ok(found)
}

/// Returns a user's role grants, as accounts and roles, that are stored outside the user's row.
fn elsewhere(
    view: &dyn View,
    user: &str,
) -> std::result::Result<Vec<(AccountName, Role)>, StateError> {
    let keys = row::keys(view, &at::roles_of(user), usize::MAX)?;
    let read = |key: &Vec<u8>| {
        let mut reader = KeyReader::new(Keyspace::RolesByUser, key)?;
        reader.text()?;
        Some((AccountName(reader.text()?), Role::named(&reader.text()?)?))
    };
    Ok(keys.iter().filter_map(read).collect())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Grant { user, account, role, expires_at } => {
            let member = RoleMember {
                user: user.clone(),
                account: account.clone(),
                role: *role,
                granted_at: work.at(),
                granted_by: match &work.entry.caller {
                    Caller::User { user, .. } => user.clone(),
                    Caller::Node(node) => node.to_string(),
                },
                expires_at: *expires_at,
            };
            grant(work, member)
        }
        Change::Revoke { user, account, role } => revoke(work, user, account, *role),
    }
}

fn existing(work: &Work<'_, '_>, name: &str) -> Result<User> {
    match row::get::<User>(&work.txn, at::user(name))? {
        Some(user) => Ok(user),
        None => reject(RejectionCode::UserNotFound, message::user_not_found()),
    }
}

fn grant(work: &mut Work<'_, '_>, member: RoleMember) -> Result<Answer> {
    let RoleMember { account, role, .. } = &member;
    if row::get::<Account>(&work.txn, at::account(account))?.is_none() {
        return reject(RejectionCode::AccountNotFound, message::account_not_found());
    }
    let mut user = existing(work, &member.user)?;
    if member.end() <= work.at() {
        return reject(RejectionCode::Invalid, message::grant_expiry_in_past());
    }
    covered(work, account, &(*role).into(), member.end())?;
    if *role == Role::Administrator {
        administrator::check_grant(work, &user, &member)?;
    }
    // A new grant replaces the existing grant. An earlier expiry therefore revokes the role for the
    // remaining time.
    if let Some(end) = direct_end(work, &user, account, *role)? {
        may_revoke(work, account, &(*role).into(), end)?;
    }
    let known =
        row::page::<RoleMember>(&work.txn, at::role_members(account), None, ROLE_MEMBERS_MAX)?;
    if known.len() == ROLE_MEMBERS_MAX {
        let now = work.guarded_at()?;
        let ended: Vec<_> = known.into_iter().filter(|(_, row)| row.end() <= now).collect();
        if ended.is_empty() {
            return reject(RejectionCode::Limit, message::too_many_role_members(&ROLE_MEMBERS_MAX));
        }
        for (_, row) in ended {
            remove(work, &row.user, &row.account, row.role)?;
        }
    }
    // The new row supersedes the grant in the user's row.
    if take_first(&mut user, account, *role) {
        user.last_updated = work.at();
        row::put(&mut work.txn, at::user(&user.name), &user)?;
    }
    row::put(&mut work.txn, at::role_member(account, &user.name, *role), &member)?;
    row::mark(&mut work.txn, at::role_of(&user.name, account, *role))?;
    Ok(Answer::Granted(member))
}

/// Prevents a caller from granting or acquiring permissions that the caller does not have.
pub(crate) fn covered(
    work: &Work<'_, '_>,
    account: &AccountName,
    role: &AnyRole,
    until: Timestamp,
) -> Result<()> {
    for permission in role.permissions() {
        let caller = &work.entry.caller;
        let end = access::check(&work.txn, caller, account, permission, work.at())?;
        if end.is_ok_and(|end| until <= end) {
            continue;
        }
        let role = role.as_str();
        return reject(
            RejectionCode::Forbidden,
            message::role_exceeds_caller(&role, &permission, &account),
        );
    }
    Ok(())
}

/// Refuses to revoke a grant that lasts until `end` unless the caller could grant it again. Otherwise
/// a temporary administrator could demote the owner and then pass [`outranks`].
pub(crate) fn may_revoke(
    work: &Work<'_, '_>,
    account: &AccountName,
    role: &AnyRole,
    end: Timestamp,
) -> Result<()> {
    let until = if work.knows(access::STRICT_LEVEL) { end } else { work.at() };
    covered(work, account, role, until)
}

/// Returns the expiry of a role that was granted to the user directly, not through a group.
pub(crate) fn direct_end(
    work: &Work<'_, '_>,
    user: &User,
    account: &AccountName,
    role: Role,
) -> Result<Option<Timestamp>> {
    if user.roles.iter().any(|grant| grant.account == *account && grant.role == role) {
        return Ok(Some(FOREVER));
    }
    let member = row::get::<RoleMember>(&work.txn, at::role_member(account, &user.name, role))?;
    Ok(member.map(|member| member.end()))
}

/// Rejects a caller with fewer permissions than `user` has in that user's own account.
pub(crate) fn outranks(work: &Work<'_, '_>, user: &User) -> Result<()> {
    for HeldRole { member, .. } in of_user(&work.txn, user, Some(&user.account), work.at())? {
        covered(work, &user.account, &member.role, member.end())?;
    }
    team_role::covers_user(work, &user.name, &user.account)
}

/// Rejects a caller who would gain a permission, in any account, from the credentials of `user`.
pub(crate) fn may_impersonate(work: &Work<'_, '_>, user: &User) -> Result<()> {
    outranks(work, user)?;
    if !work.knows(ADMINISTRATOR_LEVEL) {
        return Ok(());
    }

    for HeldRole { member, .. } in of_user(&work.txn, user, None, work.at())? {
        covered(work, &member.account, &member.role, member.end())?;
    }
    for account in crate::account::list(&work.txn)? {
        team_role::covers_user(work, &user.name, &account.name)?;
    }
    Ok(())
}

fn take_first(user: &mut User, account: &AccountName, role: Role) -> bool {
    let before = user.roles.len();
    user.roles.retain(|grant| grant.account != *account || grant.role != role);
    user.roles.len() < before
}

fn revoke(
    work: &mut Work<'_, '_>,
    name: &str,
    account: &AccountName,
    role: Role,
) -> Result<Answer> {
    let mut user = existing(work, name)?;
    let Some(end) = direct_end(work, &user, account, role)? else {
        return reject(
            RejectionCode::RoleMemberNotFound,
            message::grant_not_found(&name, &role.as_str(), &account),
        );
    };

    // Users who give up their own role need it for this check.
    let is_checked_first = work.knows(ADMINISTRATOR_LEVEL);
    if is_checked_first {
        may_revoke(work, account, &role.into(), end)?;
    }
    if role == Role::Administrator {
        administrator::check_not_last(work, &user)?;
    }
    if take_first(&mut user, account, role) {
        user.last_updated = work.at();
        row::put(&mut work.txn, at::user(name), &user)?;
    }
    if !is_checked_first {
        may_revoke(work, account, &role.into(), end)?;
    }
    remove(work, name, account, role)?;
    Ok(Answer::Revoked)
}

fn remove(work: &mut Work<'_, '_>, user: &str, account: &AccountName, role: Role) -> Result<()> {
    row::delete(&mut work.txn, at::role_member(account, user, role))?;
    row::delete(&mut work.txn, at::role_of(user, account, role))?;
    Ok(())
}

/// Removes all roles of a deleted user.
pub(crate) fn forget_user(work: &mut Work<'_, '_>, user: &str) -> Result<()> {
    for (account, role) in elsewhere(&work.txn, user)? {
        remove(work, user, &account, role)?;
    }
    Ok(())
}

/// Removes up to `limit` role grants in a deleted account. Returns the count.
pub(crate) fn forget_account(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    limit: usize,
) -> Result<u64> {
    let members = row::page::<RoleMember>(&work.txn, at::role_members(account), None, limit)?;
    for (_, member) in &members {
        remove(work, &member.user, account, member.role)?;
    }
    Ok(members.len() as u64)
}
