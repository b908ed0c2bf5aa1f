//! Roles that are limited to a team's assets. [`access::check`] does not know them.

use crate::apply::{Refusal, Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::{access, account, group, image, own_role, role, team, triage, user};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{AccountState, Role};
use kedge_model::job::Priority;
use kedge_model::limits::TEAM_GRANTS_MAX;
use kedge_model::message;
use kedge_model::own_role::AnyRole;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::team::is_team_name;
use kedge_model::team_role::{
    Answer, Change, Holder, TEAM_PERMISSIONS, TeamGrant, TeamRole, team_permissions,
};
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet};

rows! {
    TeamGrant => TeamGrants, 1, "team grant", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn grants_in(account: &AccountName) -> Key {
    Key::new(Keyspace::TeamGrants).text(&account.0)
}

fn grants_of(account: &AccountName, holder: &Holder) -> Key {
    match holder {
        Holder::User(name) => grants_in(account).text("user").text(name),
        Holder::Group(id) => grants_in(account).text("group").fixed(id),
    }
}

fn key(of: &TeamRole) -> Key {
    grants_of(&of.account, &of.holder).text(&of.team).text(&of.role)
}

/// Returns an account's grants, including expired ones.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<TeamGrant>> {
    row::all(view, &grants_in(account))
}

/// Returns the grants of a user and of the user's groups that are valid at `now`.
pub fn held(
    view: &dyn View,
    user: &str,
    account: &AccountName,
    now: Timestamp,
) -> Read<Vec<TeamGrant>> {
    let groups = group::of_user(view, user)?.groups.into_iter().map(|it| Holder::Group(it.group));
    let mut found = Vec::new();
    for holder in groups.chain([Holder::User(user.to_owned())]) {
        found.extend(row::all::<TeamGrant>(view, &grants_of(account, &holder))?);
    }
    found.retain(|grant| now < grant.end());
    Ok(found)
}

/// Returns the teams in which a grant gives the user `permission`, sorted. A user who is locked out
/// has none.
pub fn teams(
    view: &dyn View,
    user: &str,
    account: &AccountName,
    permission: Permission,
    now: Timestamp,
) -> Read<Vec<String>> {
    let is_open = account::get(view, account)?.is_some_and(|it| it.state == AccountState::Enabled);
    if !(is_open && TEAM_PERMISSIONS.contains(&permission))
        || access::enabled_user(view, user)?.is_err()
    {
        return Ok(Vec::new());
    }
    let permission = access::effective(view, permission)?;
    let mut teams = BTreeSet::new();
    for TeamGrant { of, .. } in held(view, user, account, now)? {
        if own_role::named(view, &of.role)?.is_some_and(|role| role.permits(permission)) {
            teams.insert(of.team);
        }
    }
    Ok(teams.into_iter().collect())
}

/// Requires `permission` in the account or in a team. Returns the teams that the caller is limited
/// to, or `None` for the whole account.
pub(crate) fn allow(
    work: &Work<'_, '_>,
    account: &AccountName,
    permission: Permission,
) -> Result<Option<Vec<String>>> {
    match (work.allow(account, permission), &work.entry.caller) {
        (Err(Refusal::Rejected(rejection)), Caller::User { user, .. }) => {
            let teams = teams(&work.txn, user, account, permission, work.at())?;
            if teams.is_empty() { Err(rejection.into()) } else { Ok(Some(teams)) }
        }
        (allowed, _) => allowed.map(|()| None),
    }
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Grant { of, expires_at } => {
            let (granted_at, granted_by) = (work.at(), triage::author(work));
            give(
                work,
                TeamGrant { of: of.clone(), granted_at, granted_by, expires_at: *expires_at },
            )
        }
        Change::Revoke { of } => {
            let Some(known) = row::get::<TeamGrant>(&work.txn, key(of))? else {
                return reject(RejectionCode::RoleMemberNotFound, message::team_grant_not_found());
            };
            covers(work, &of.account, &[known])?;
            row::delete(&mut work.txn, key(of))?;
            Ok(Answer::Revoked)
        }
        Change::AddImage(command) => {
            allow(work, &command.account, Permission::CreateImage)?;
            let image = image::add_with_analysis(work, command, Priority::Interactive)?;
            Ok(Answer::Image(Box::new(image)))
        }
    }
}

fn existing_role(work: &Work<'_, '_>, name: &str) -> Result<AnyRole> {
    match own_role::named(&work.txn, name)? {
        Some(role) => Ok(role),
        None => reject(RejectionCode::RoleNotFound, message::role_not_found(&name)),
    }
}

fn give(work: &mut Work<'_, '_>, grant: TeamGrant) -> Result<Answer> {
    let TeamRole { account, team, holder, role } = &grant.of;
    triage::check_account(work, account)?;
    if !is_team_name(team) {
        return reject(RejectionCode::Invalid, team::invalid_name(team));
    }
    match holder {
        Holder::User(name) if user::user(&work.txn, name)?.is_none() => {
            return reject(RejectionCode::UserNotFound, message::user_not_found());
        }
        Holder::Group(id) if group::get(&work.txn, id)?.is_none() => {
            return reject(RejectionCode::GroupNotFound, message::group_not_found());
        }
        Holder::User(_) | Holder::Group(_) => {}
    }
    if grant.end() <= work.at() {
        return reject(RejectionCode::Invalid, message::grant_expiry_in_past());
    }
    if existing_role(work, role)? == Role::Administrator.into() {
        return reject(RejectionCode::Invalid, message::administrator_outside_admin());
    }
    if !existing_role(work, role)?
        .permissions()
        .any(|it| team_permissions(work.level).contains(&it))
    {
        return reject(RejectionCode::Invalid, message::role_not_for_teams(role));
    }
    // A new grant replaces the existing grant. An earlier expiry therefore revokes the role for the
    // remaining time.
    let known = row::get::<TeamGrant>(&work.txn, key(&grant.of))?;
    if known.is_none() {
        make_room(work, account)?;
    }
    covers(work, account, &known.into_iter().chain([grant.clone()]).collect::<Vec<_>>())?;
    row::put(&mut work.txn, key(&grant.of), &grant)?;
    Ok(Answer::Granted(grant))
}

/// If the account is full, removes its expired grants.
fn make_room(work: &mut Work<'_, '_>, account: &AccountName) -> Result<()> {
    if row::keys(&work.txn, &grants_in(account), TEAM_GRANTS_MAX)?.len() < TEAM_GRANTS_MAX {
        return Ok(());
    }
    let now = work.guarded_at()?;
    match remove(work, &grants_in(account), |grant| grant.end() <= now)? {
        0 => reject(RejectionCode::Limit, message::too_many_team_grants(&TEAM_GRANTS_MAX)),
        _ => Ok(()),
    }
}

/// Rejects a caller who could not make all of these grants.
fn covers(work: &Work<'_, '_>, account: &AccountName, grants: &[TeamGrant]) -> Result<()> {
    let mut ends: BTreeMap<&str, Timestamp> = BTreeMap::new();
    for grant in grants.iter().filter(|grant| work.at() < grant.end()) {
        let end = ends.entry(&grant.of.role).or_insert(grant.end());
        *end = grant.end().max(*end);
    }
    for (name, end) in ends {
        role::covered(work, account, &existing_role(work, name)?, end)?;
    }
    Ok(())
}

/// Rejects a caller who could not make all grants in the account. A change to the team rules can
/// extend each grant to any asset.
pub(crate) fn covers_account(work: &Work<'_, '_>, account: &AccountName) -> Result<()> {
    covers(work, account, &list(&work.txn, account)?)
}

/// Rejects a caller who could not make the grants that `user` has in the account.
pub(crate) fn covers_user(work: &Work<'_, '_>, user: &str, account: &AccountName) -> Result<()> {
    covers(work, account, &held(&work.txn, user, account, work.at())?)
}

/// Deletes only rows that exist, so it writes nothing in a cluster that is too old to have grants.
fn remove(
    work: &mut Work<'_, '_>,
    prefix: &Key,
    is_removed: impl Fn(&TeamGrant) -> bool,
) -> Result<usize> {
    let mut grants = row::all::<TeamGrant>(&work.txn, prefix)?;
    grants.retain(is_removed);
    for grant in &grants {
        row::delete(&mut work.txn, key(&grant.of))?;
    }
    Ok(grants.len())
}

/// Removes the grants of a deleted user or group in all accounts.
pub(crate) fn forget_holder(work: &mut Work<'_, '_>, holder: &Holder) -> Result<()> {
    remove(work, &Key::new(Keyspace::TeamGrants), |grant| grant.of.holder == *holder).map(drop)
}

/// Removes the grants of a deleted custom role in all accounts.
pub(crate) fn forget_role(work: &mut Work<'_, '_>, name: &str) -> Result<()> {
    remove(work, &Key::new(Keyspace::TeamGrants), |grant| grant.of.role == name).map(drop)
}

pub(crate) fn rename_role(work: &mut Work<'_, '_>, name: &str, new_name: &str) -> Result<()> {
    let mut grants = row::all::<TeamGrant>(&work.txn, &Key::new(Keyspace::TeamGrants))?;
    grants.retain(|grant| grant.of.role == name);

    for mut grant in grants {
        row::delete(&mut work.txn, key(&grant.of))?;
        new_name.clone_into(&mut grant.of.role);
        row::put(&mut work.txn, key(&grant.of), &grant)?;
    }
    Ok(())
}

/// Revokes the grants in a team, if the caller may revoke each. Returns their number.
pub(crate) fn revoke_team(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    team: &str,
) -> Result<usize> {
    let mut grants = list(&work.txn, account)?;
    grants.retain(|grant| grant.of.team == team);
    if !grants.is_empty() {
        work.allow(account, Permission::DeleteRoleMember)?;
    }
    covers(work, account, &grants)?;
    remove(work, &grants_in(account), |grant| grant.of.team == team)
}
