//! Authenticates a password or a guest, and selects the account in which a request acts.

use crate::Context;
use crate::access::logins::{Credentials, KEY_USER};
use crate::access::sign_on;
use crate::access::throttle::network;
use crate::callers::Login;
use crate::error::AppError;
use crate::identity::{Identity, forbidden, out_of_scope};
use crate::limits::NAME_BYTES_MAX;
use kedge_model::account::AccountState;
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::{account, administrator, provider, role, team_role, user};
use std::net::IpAddr;
use std::sync::Arc;

/// Authenticates a user name and password. `source` is the client's address, if known. It keeps a
/// brute-force attack from throttling other clients.
///
/// # Errors
/// Returns [`AppError::Unauthenticated`] for both an unknown user and a wrong password. The 403
/// error for a disabled account is returned only if the password is correct.
pub(crate) async fn authenticate(
    cx: &Context,
    user: &str,
    password: &str,
    source: Option<IpAddr>,
) -> Result<Identity, AppError> {
    // A longer name cannot exist. Truncating it bounds the time and memory that it costs.
    let end = user.char_indices().nth(NAME_BYTES_MAX + 1).map_or(user.len(), |(at, _)| at);
    let name = user[..end].to_owned();
    let found = login(cx, &name)?;
    if found.as_ref().is_none_or(|login| login.external.is_some()) {
        let provider = found.as_ref().and_then(|login| login.external.as_ref());
        let directories =
            sign_on::ldap_directories(cx, provider.map(|external| external.provider.as_str()))?;
        if !directories.is_empty() {
            // Boxed, so that this rare branch does not enlarge the future of every login.
            return Box::pin(sign_on::authenticate_ldap(cx, directories, &name, password, source))
                .await;
        }
    }
    let stored = found.as_ref().map(|login| login.user.password_hash.as_str());
    cx.access.passwords.check(&name, password, stored, source.map(network)).await?;
    let login = found.ok_or(AppError::Unauthenticated)?;
    login.identity()
}

/// Returns the guest identity for a request without credentials, on a route that allows guests.
///
/// # Errors
/// Returns [`AppError::Unauthenticated`] if there is no guest user, or a guest key is required.
pub fn guest(cx: &Context) -> Result<Identity, AppError> {
    match cx.options().harbor.guest_key {
        Some(_) => Err(AppError::Unauthenticated),
        None => guest_user(cx),
    }
}

/// Returns the guest identity if the credentials are the configured guest key, and `None` if not.
///
/// # Errors
/// Returns [`AppError::Unauthenticated`] if the key matches but there is no guest user.
pub fn guest_with_key(
    cx: &Context,
    credentials: &Credentials,
) -> Result<Option<Identity>, AppError> {
    let value = match credentials {
        Credentials::Bearer(value) => value,
        Credentials::Basic(user, value) if user == KEY_USER => value,
        Credentials::Basic(..) | Credentials::Session(_) => return Ok(None),
    };
    cx.options().harbor.is_guest_key(value).then(|| guest_user(cx)).transpose()
}

fn guest_user(cx: &Context) -> Result<Identity, AppError> {
    let name = &cx.options().harbor.guest;
    let login = if name.is_empty() { None } else { login(cx, name)? };
    login.ok_or(AppError::Unauthenticated)?.identity()
}

/// Looks up a user's login record, through the cache. Verifies no credentials.
pub(crate) fn login(cx: &Context, name: &str) -> Result<Option<Arc<Login>>, AppError> {
    let (callers, changes) = (&cx.callers, cx.handle().caller_changes());
    if let Some(cached) = callers.login(changes, name) {
        return Ok(Some(cached));
    }
    let Some(user) = cx.handle().read(|view| user::user(view, name))? else {
        return Ok(None);
    };
    let account = cx.handle().read(|view| account::get(view, &user.account))?;
    let is_enabled = account.is_some_and(|account| account.state == AccountState::Enabled);
    let external = cx.handle().read(|view| provider::of_user(view, name))?;
    let is_administrator = cx.handle().read(|view| administrator::is_administrator(view, &user))?;
    let login = Arc::new(Login { user, is_enabled, is_administrator, external });
    callers.insert_login(changes, &login);
    Ok(Some(login))
}

/// Returns the same user acting in another account (`x-anchore-account`). Administrators
/// may act in any account, and other users only in accounts where they have a role.
///
/// # Errors
/// Only administrators get a 404 error for an unknown account. Other users get a 403 error, which
/// does not reveal whether the account exists.
pub fn switch_account(
    cx: &Context,
    identity: Identity,
    account: &str,
) -> Result<Identity, AppError> {
    let account = AccountName(account.to_owned());
    if identity.only_account.as_ref().is_some_and(|only| *only != account) {
        let truncated: String = account.0.chars().take(NAME_BYTES_MAX).collect();
        return Err(out_of_scope(identity.scope, &truncated, Permission::GetAccount));
    }
    if account == identity.home {
        return Ok(Identity { account, ..identity });
    }
    if identity.is_administrator {
        let exists = cx.handle().read(|view| account::get(view, &account))?;
        if exists.is_none() {
            return Err(AppError::not_found("account_not_found", "User account not found"));
        }
        return Ok(Identity { account, ..identity });
    }
    let now = cx.now();
    let roles = cx.handle().read(|view| match user::user(view, &identity.user)? {
        Some(user) => role::of_user(view, &user, Some(&account), now),
        None => Ok(Vec::new()),
    })?;
    let in_teams = cx.handle().read(|view| team_role::held(view, &identity.user, &account, now))?;
    if roles.is_empty() && in_teams.is_empty() {
        let truncated: String = account.0.chars().take(NAME_BYTES_MAX).collect();
        return Err(forbidden(&truncated, Permission::GetAccount));
    }
    Ok(Identity { account, ..identity })
}
