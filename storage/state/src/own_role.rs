//! Custom roles and their grants.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at, people, rows};
use crate::{group, role, team_role, version};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, Role, User};
use kedge_model::limits::{
    OWN_GRANTS_MAX, OWN_ROLE_NAME_BYTES_MAX, OWN_ROLES_MAX, POLICY_TEXT_BYTES_MAX,
};
use kedge_model::message;
use kedge_model::own_role::{
    Answer, AnyRole, Change, CustomGrant, CustomGrants, CustomRole, LEVEL,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::{ADMINISTRATOR_LEVEL, FOREVER, HeldRole, Member, RoleOrigin};
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::kv::View;

rows! {
    CustomRole => OwnRoles, 1, "own role", [];
    CustomGrants => OwnGrants, 1, "own grants", [];
}

/// Returns the built-in role of this name, if the cluster version has it.
fn built_in(view: &dyn View, name: &str) -> std::result::Result<Option<Role>, StateError> {
    let role = Role::named(name);
    let is_too_new =
        role == Some(Role::Administrator) && version::level(view)? < ADMINISTRATOR_LEVEL;
    Ok(role.filter(|_| !is_too_new))
}

/// Looks up a built-in or custom role by name.
pub fn named(view: &dyn View, name: &str) -> std::result::Result<Option<AnyRole>, StateError> {
    if let Some(role) = built_in(view, name)? {
        return Ok(Some(role.into()));
    }
    Ok(row::get::<CustomRole>(view, people::own_role(name))?.map(AnyRole::Custom))
}

/// Returns all custom roles, sorted by name.
pub fn list(view: &dyn View) -> std::result::Result<Vec<CustomRole>, StateError> {
    row::all(view, &people::own_roles())
}

fn grants_of(view: &dyn View, user: &str) -> std::result::Result<CustomGrants, StateError> {
    let none = || CustomGrants { user: user.to_owned(), grants: Vec::new() };
    Ok(row::get(view, people::own_grants(user))?.unwrap_or_else(none))
}

fn shown(view: &dyn View, of: &CustomGrants) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut found = Vec::with_capacity(of.grants.len());
    for grant in &of.grants {
        let Some(role) = named(view, &grant.role)? else { continue };
        let member = Member {
            user: of.user.clone(),
            account: grant.account.clone(),
            role,
            granted_at: grant.granted_at,
            granted_by: grant.granted_by.clone(),
            expires_at: grant.expires_at,
        };
        found.push(HeldRole { member, through: RoleOrigin::Grant });
    }
    Ok(found)
}

/// Returns a user's custom roles in one account or in all accounts, including expired grants.
pub(crate) fn held(
    view: &dyn View,
    user: &str,
    account: Option<&AccountName>,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut found = shown(view, &grants_of(view, user)?)?;
    found.retain(|held| account.is_none_or(|account| *account == held.member.account));
    Ok(found)
}

/// Returns all grants of custom roles in an account.
pub(crate) fn of_account(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<HeldRole>, StateError> {
    let mut found = Vec::new();
    for mut grants in row::all::<CustomGrants>(view, &people::all_own_grants())? {
        grants.grants.retain(|grant| grant.account == *account);
        found.extend(shown(view, &grants)?);
    }
    Ok(found)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { name, description, permissions } => put(work, name, description, permissions),
        Change::Delete { name } => delete(work, name),
        Change::Grant { user, account, role, expires_at } => {
            let grant = CustomGrant {
                account: account.clone(),
                role: role.clone(),
                granted_at: work.at(),
                granted_by: match &work.entry.caller {
                    Caller::User { user, .. } => user.clone(),
                    Caller::Node(node) => node.to_string(),
                },
                expires_at: *expires_at,
            };
            give(work, user, grant)
        }
        Change::Revoke { user, account, role } => revoke(work, user, account, role),
    }
}

fn existing(work: &Work<'_, '_>, name: &str) -> Result<AnyRole> {
    match named(&work.txn, name)? {
        Some(role) => Ok(role),
        None => reject(RejectionCode::RoleNotFound, message::role_not_found(&name)),
    }
}

fn put(
    work: &mut Work<'_, '_>,
    name: &str,
    description: &str,
    permissions: &[String],
) -> Result<Answer> {
    let is_long = name.len() > OWN_ROLE_NAME_BYTES_MAX || description.len() > POLICY_TEXT_BYTES_MAX;
    if name.is_empty() || is_long || built_in(&work.txn, name)?.is_some() {
        return reject(
            RejectionCode::Invalid,
            message::custom_role_invalid(&OWN_ROLE_NAME_BYTES_MAX, &POLICY_TEXT_BYTES_MAX),
        );
    }
    for action in permissions {
        // A role with a system permission could be used to obtain every other permission.
        if Permission::named(action).is_none_or(Permission::is_system_wide) {
            return reject(RejectionCode::Invalid, message::permission_not_grantable(&action));
        }
    }
    let known: Option<CustomRole> = row::get(&work.txn, people::own_role(name))?;
    if known.is_none() && list(&work.txn)?.len() >= OWN_ROLES_MAX {
        return reject(RejectionCode::Limit, message::too_many_custom_roles(&OWN_ROLES_MAX));
    }
    let mut permissions = permissions.to_vec();
    permissions.sort_unstable();
    permissions.dedup();
    let role = CustomRole {
        name: name.to_owned(),
        description: description.to_owned(),
        permissions,
        created_at: known.map_or(work.at(), |known| known.created_at),
        last_updated: work.at(),
    };
    row::put(&mut work.txn, people::own_role(name), &role)?;
    Ok(Answer::Role(role))
}

/// Lets the custom roles that could approve decisions keep doing so.
pub(crate) fn add_approval(work: &mut Work<'_, '_>) -> Result<()> {
    for mut role in list(&work.txn)? {
        if role.permissions.iter().any(|it| it == Permission::UpdateVulnAnnotation.as_str()) {
            role.permissions.push(Permission::ApproveVulnAnnotation.as_str().to_owned());
            role.permissions.sort_unstable();
            row::put(&mut work.txn, people::own_role(&role.name), &role)?;
        }
    }
    Ok(())
}

/// Moves a custom role and its direct grants to an unused name, which is returned.
pub(crate) fn rename(work: &mut Work<'_, '_>, name: &str) -> Result<Option<String>> {
    let roles = list(&work.txn)?;
    let Some(role) = roles.iter().find(|role| role.name == name) else { return Ok(None) };

    let mut new_name = name.to_owned();
    while roles.iter().any(|role| role.name == new_name) {
        new_name.push_str("-custom");
    }
    let renamed = CustomRole { name: new_name.clone(), ..role.clone() };
    row::delete(&mut work.txn, people::own_role(name))?;
    row::put(&mut work.txn, people::own_role(&new_name), &renamed)?;

    for mut grants in row::all::<CustomGrants>(&work.txn, &people::all_own_grants())? {
        for grant in grants.grants.iter_mut().filter(|grant| grant.role == name) {
            grant.role.clone_from(&new_name);
        }
        store(work, &grants)?;
    }
    Ok(Some(new_name))
}

/// Deletes a role and its grants, so that its holders do not get a later role with the same name.
fn delete(work: &mut Work<'_, '_>, name: &str) -> Result<Answer> {
    let AnyRole::Custom(_) = existing(work, name)? else {
        return reject(RejectionCode::Invalid, message::role_not_deletable(&name));
    };
    retain(work, |grant| grant.role != name)?;
    group::forget_role(work, name)?;
    team_role::forget_role(work, name)?;
    row::delete(&mut work.txn, people::own_role(name))?;
    Ok(Answer::Done)
}

fn give(work: &mut Work<'_, '_>, user: &str, grant: CustomGrant) -> Result<Answer> {
    if row::get::<Account>(&work.txn, at::account(&grant.account))?.is_none() {
        return reject(RejectionCode::AccountNotFound, message::account_not_found());
    }
    if row::get::<User>(&work.txn, at::user(user))?.is_none() {
        return reject(RejectionCode::UserNotFound, message::user_not_found());
    }
    let end = grant.expires_at.unwrap_or(FOREVER);
    if end <= work.at() {
        return reject(RejectionCode::Invalid, message::grant_expiry_in_past());
    }
    let role = existing(work, &grant.role)?;
    if role == Role::Administrator.into() {
        return reject(RejectionCode::Invalid, message::administrator_outside_admin());
    }
    role::covered(work, &grant.account, &role, end)?;
    let mut known = grants_of(&work.txn, user)?;
    // A new grant replaces the existing grant. An earlier expiry therefore revokes the role for the
    // remaining time.
    if let Some(end) = end_of(&known, &grant.account, &grant.role) {
        role::may_revoke(work, &grant.account, &role, end)?;
    }
    let now = work.guarded_at()?;
    known.grants.retain(|other| {
        let is_same = other.account == grant.account && other.role == grant.role;
        !is_same && now < other.expires_at.unwrap_or(FOREVER)
    });
    if known.grants.len() >= OWN_GRANTS_MAX {
        return reject(
            RejectionCode::Limit,
            message::too_many_custom_grants(&user, &OWN_GRANTS_MAX),
        );
    }
    known.grants.push(grant.clone());
    row::put(&mut work.txn, people::own_grants(user), &known)?;
    Ok(Answer::Granted(grant))
}

fn revoke(
    work: &mut Work<'_, '_>,
    user: &str,
    account: &AccountName,
    name: &str,
) -> Result<Answer> {
    let role = existing(work, name)?;
    let mut known = grants_of(&work.txn, user)?;
    let Some(end) = end_of(&known, account, name) else {
        return reject(
            RejectionCode::RoleMemberNotFound,
            message::custom_grant_not_found(&user, &name, &account),
        );
    };
    role::may_revoke(work, account, &role, end)?;
    known.grants.retain(|grant| grant.account != *account || grant.role != name);
    store(work, &known)?;
    Ok(Answer::Done)
}

/// Returns the expiry of a grant, or `None` if there is no such grant.
fn end_of(grants: &CustomGrants, account: &AccountName, role: &str) -> Option<Timestamp> {
    let found = grants.grants.iter().find(|grant| grant.account == *account && grant.role == role);
    found.map(|grant| grant.expires_at.unwrap_or(FOREVER))
}

fn store(work: &mut Work<'_, '_>, grants: &CustomGrants) -> Result<()> {
    let place = people::own_grants(&grants.user);
    match grants.grants.is_empty() {
        true => row::delete(&mut work.txn, place)?,
        false => row::put(&mut work.txn, place, grants)?,
    }
    Ok(())
}

/// Removes the grants that fail `is_kept`. Returns the number of users affected.
fn retain(work: &mut Work<'_, '_>, is_kept: impl Fn(&CustomGrant) -> bool) -> Result<u64> {
    let mut count = 0;
    for mut grants in row::all::<CustomGrants>(&work.txn, &people::all_own_grants())? {
        let before = grants.grants.len();
        grants.grants.retain(&is_kept);
        if grants.grants.len() < before {
            store(work, &grants)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Removes all custom role grants of a deleted user.
pub(crate) fn forget_user(work: &mut Work<'_, '_>, user: &str) -> Result<()> {
    if work.knows(LEVEL) {
        row::delete(&mut work.txn, people::own_grants(user))?;
    }
    Ok(())
}

/// Removes all custom role grants in a deleted account. Returns the number of users affected.
pub(crate) fn forget_account(work: &mut Work<'_, '_>, account: &AccountName) -> Result<u64> {
    retain(work, |grant| grant.account != *account)
}
