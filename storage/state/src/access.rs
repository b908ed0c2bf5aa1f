//! Permission checks for the roles of the API contract. They run in `app` for a helpful error, and
//! again when a command is applied so that no interface can skip them.

use crate::apply::{self, Work};
use crate::row::{self, StateError, at};
use crate::{administrator, provider, role, version};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{Account, AccountState, User};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::role::FOREVER;
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;
use std::cell::RefCell;

/// The first cluster version with stricter checks in `apply`. A temporary administrator cannot
/// revoke roles that last longer than their own. A user who only has a role in the account `admin`,
/// but is not a member of it, cannot change settings that affect all accounts.
pub(crate) const STRICT_LEVEL: u32 = 10;

/// Refuses a change that affects all accounts unless the caller has a system permission. A role in
/// the account `admin` is not enough.
pub(crate) fn allow_global(work: &Work<'_, '_>) -> apply::Result<()> {
    if !work.knows(STRICT_LEVEL) {
        return Ok(());
    }
    work.allow(AccountName::admin(), Permission::UpdateSystemConfig)
}

/// Returns true if the row can affect permissions. [`check`] reads no other rows.
#[must_use]
pub fn is_of_callers(key: &[u8]) -> bool {
    let keyspaces = [
        Keyspace::Users,
        Keyspace::Accounts,
        Keyspace::RoleMembers,
        Keyspace::ApiKeys,
        Keyspace::UserGroups,
        Keyspace::Memberships,
        Keyspace::ExternalUsers,
        Keyspace::OwnRoles,
        Keyspace::OwnGrants,
        Keyspace::LimitedUsers,
    ];
    let keyspaces = keyspaces.map(|keyspace| keyspace as u8);
    key.first().is_some_and(|first| keyspaces.contains(first))
}

/// Cache of the permissions that [`check`] granted, each with its expiry. Consecutive entries often
/// repeat the same checks. The cache is valid until a user or account changes.
#[derive(Debug, Default)]
pub(crate) struct Allowed(RefCell<Vec<(Caller, AccountName, Permission, Timestamp)>>);

/// Maximum number of cached results. A full cache is cleared.
const ALLOWED_MAX: usize = 32;

impl Allowed {
    /// Clears the cache. Must be called after a change to a row for which [`is_of_callers`] is
    /// true.
    pub(crate) fn forget(&mut self) {
        self.0.get_mut().clear();
    }

    /// Cached version of [`check`].
    pub(crate) fn check(
        &self,
        view: &dyn View,
        caller: &Caller,
        account: &AccountName,
        permission: Permission,
        now: Timestamp,
    ) -> Result<Result<Timestamp, Rejection>, StateError> {
        let mut known = self.0.borrow_mut();
        let is_match = |it: &(Caller, AccountName, Permission, Timestamp)| {
            (&it.0, &it.1, it.2) == (caller, account, permission) && now < it.3
        };
        if let Some((.., end)) = known.iter().find(|it| is_match(it)) {
            return Ok(Ok(*end));
        }
        let answer = check(view, caller, account, permission, now)?;
        if let Ok(end) = answer {
            if known.len() == ALLOWED_MAX {
                known.clear();
            }
            known.push((caller.clone(), account.clone(), permission, end));
        }
        Ok(answer)
    }
}

fn forbidden(account: &AccountName, permission: Permission) -> Rejection {
    let domain = if permission.is_system_wide() { "system" } else { account.0.as_str() };
    // The contract fixes the start of this text; clients match on it.
    Rejection::of(RejectionCode::Forbidden, message::permission_required(&domain, &permission))
}

fn not_enabled(account: &AccountName) -> Rejection {
    Rejection::of(RejectionCode::AccountNotEnabled, message::caller_account_not_enabled(&account))
}

/// Checks that the account accepts operations that need `permission`. While an account is disabled
/// or being deleted, not even administrators can change anything in it.
///
/// The outer error is a store failure; the inner result is the outcome of the check.
pub fn check_open(
    view: &dyn View,
    caller: &Caller,
    account: &AccountName,
    permission: Permission,
) -> Result<Result<(), Rejection>, StateError> {
    let is_free = matches!(caller, Caller::Node(_)) || account.is_admin() || permission.is_read();
    if is_free {
        return Ok(Ok(()));
    }
    match row::get::<Account>(view, at::account(account))? {
        Some(account) if account.state != AccountState::Enabled => {
            Ok(Err(not_enabled(&account.name)))
        }
        // The command itself reports a missing account.
        Some(_) | None => Ok(Ok(())),
    }
}

/// Returns a user who exists and is not locked out.
pub fn enabled_user(view: &dyn View, name: &str) -> Result<Result<User, Rejection>, StateError> {
    let Some(user) = row::get::<User>(view, at::user(name))? else {
        return Ok(Err(Rejection::of(RejectionCode::UserNotFound, message::caller_not_found())));
    };
    let own = row::get::<Account>(view, at::account(&user.account))?;
    if own.is_none_or(|own| own.state != AccountState::Enabled) {
        return Ok(Err(not_enabled(&user.account)));
    }
    if provider::of_user(view, &user.name)?.is_some_and(|external| external.gone_at.is_some()) {
        return Ok(Err(Rejection::of(RejectionCode::Forbidden, message::unknown_to_provider())));
    }
    Ok(Ok(user))
}

/// Before approving became a permission, editing included it. Custom roles get the new permission
/// only when the cluster version is raised.
pub(crate) fn effective(view: &dyn View, permission: Permission) -> Result<Permission, StateError> {
    let is_implied = permission == Permission::ApproveVulnAnnotation
        && version::level(view)? < kedge_model::approval::LEVEL;
    Ok(if is_implied { Permission::UpdateVulnAnnotation } else { permission })
}

/// Checks that `caller` has `permission` in `account` at `now`, and returns its expiry ([`FOREVER`]
/// if there is none).
///
/// The outer error is a store failure; the inner result is the outcome of the check.
pub fn check(
    view: &dyn View,
    caller: &Caller,
    account: &AccountName,
    permission: Permission,
    now: Timestamp,
) -> Result<Result<Timestamp, Rejection>, StateError> {
    let user = match caller {
        // Only the binary itself creates node callers; an external request cannot.
        Caller::Node(_) => return Ok(Ok(FOREVER)),
        Caller::User { user, .. } => user,
    };
    let user = match enabled_user(view, user)? {
        Ok(user) => user,
        Err(rejection) => return Ok(Err(rejection)),
    };
    if administrator::is_administrator(view, &user)? {
        return Ok(Ok(FOREVER));
    }
    let permission = effective(view, permission)?;
    // Users of the `admin` account can be administrators, so only administrators may manage them.
    let is_for_members =
        permission.is_system_wide() || (account.is_admin() && permission.is_user_management());
    let held = if is_for_members { Vec::new() } else { role::held(view, &user, account)? };
    let held = held.iter().map(|held| &held.member);
    let ends = held.filter(|held| held.role.permits(permission)).map(|held| held.end());
    let Some(end) = ends.max().filter(|end| now < *end) else {
        return Ok(Err(forbidden(account, permission)));
    };
    match row::get::<Account>(view, at::account(account))? {
        Some(acting) if acting.state == AccountState::Enabled => Ok(Ok(end)),
        _ => Ok(Err(not_enabled(account))),
    }
}
