//! The role `administrator`, which has every permission in every account.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError};
use crate::{group, limited_user, own_role, role, team_role, trust, user, version};
use kedge_model::account::{Grant, Role, User};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::{ADMINISTRATOR_LEVEL, RoleMember};
use kedge_model::tokens::AccountName;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// Returns true if the user has the role, directly or through a group.
pub fn is_administrator(view: &dyn View, user: &User) -> Read<bool> {
    if !user.account.is_admin() {
        return Ok(false);
    }
    if version::level(view)? < ADMINISTRATOR_LEVEL {
        return Ok(!limited_user::is_limited(view, &user.name)?);
    }

    let held = role::held(view, user, &user.account)?;
    Ok(held.iter().any(|held| held.member.role == Role::Administrator.into()))
}

/// Rejects a grant of the role that would have no effect, or whose expiry could not be enforced.
pub(crate) fn check_grant(work: &Work<'_, '_>, user: &User, member: &RoleMember) -> Result<()> {
    if !(member.account.is_admin() && user.account.is_admin()) {
        return reject(RejectionCode::Invalid, message::administrator_outside_admin());
    }
    if member.expires_at.is_some() {
        return reject(RejectionCode::Invalid, message::administrator_cannot_expire());
    }
    if trust::get(&work.txn, &user.name)?.is_some() {
        let cause = "a pipeline cannot be an administrator; choose another role";
        return reject(RejectionCode::Invalid, message::trust_rule_invalid(&cause));
    }
    Ok(())
}

/// Rejects a change that takes the role from the last user who has it directly. Groups do not count,
/// because an identity provider can empty them.
pub(crate) fn check_not_last(work: &Work<'_, '_>, leaving: &User) -> Result<()> {
    let has_role = |user: &User| {
        role::direct_end(work, user, AccountName::admin(), Role::Administrator)
            .map(|end| end.is_some())
    };
    if !has_role(leaving)? {
        return Ok(());
    }

    for other in user::users(&work.txn, AccountName::admin())? {
        if other.name != leaving.name && has_role(&other)? {
            return Ok(());
        }
    }
    reject(RejectionCode::Invalid, message::last_administrator(&leaving.name))
}

/// Grants the role to the users who were administrators without it.
pub(crate) fn migrate(work: &mut Work<'_, '_>) -> Result<()> {
    // The holders of a custom role with this name must not become administrators.
    let name = Role::Administrator.as_str();
    if let Some(new_name) = own_role::rename(work, name)? {
        group::rename_role(work, name, &new_name)?;
        team_role::rename_role(work, name, &new_name)?;
    }

    for mut user in user::users(&work.txn, AccountName::admin())? {
        if limited_user::is_limited(&work.txn, &user.name)? {
            limited_user::forget_user(work, &user.name)?;
            continue;
        }

        let account = user.account.clone();
        user.roles.push(Grant { role: Role::Administrator, account, granted_at: user.created_at });
        row::put(&mut work.txn, row::at::user(&user.name), &user)?;
    }
    Ok(())
}
