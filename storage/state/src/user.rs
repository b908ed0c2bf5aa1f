//! Users and their passwords.

use crate::apply::{Refusal, Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::{account, provider, role};
use kedge_model::account::{Account, Grant, NO_PASSWORD, Role, User};
use kedge_model::command::Response;
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::{ADMINISTRATOR_LEVEL, FOREVER};
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// Writes a new user. The user gets full control of the account only if the caller also has full
/// control. A caller that may only manage users must not gain privileges by creating a user.
pub(crate) fn write_new(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
    password_hash: &str,
) -> Result<User> {
    let granted_at = work.at();
    let grant = |role| Grant { role, account: account.clone(), granted_at };
    let mut roles = match role::covered(work, account, &Role::FullControl.into(), FOREVER) {
        Ok(()) => vec![grant(Role::FullControl)],
        Err(Refusal::Rejected(_)) => Vec::new(),
        Err(broken @ Refusal::Broken(_)) => return Err(broken),
    };

    // In Anchore's API, a user of `admin` is an administrator. Only administrators can create one.
    if account.is_admin() && work.knows(ADMINISTRATOR_LEVEL) {
        roles.push(grant(Role::Administrator));
    }

    let user = User { password_hash: password_hash.to_owned(), ..fresh(work, account, name) };
    put_new(work, User { roles, ..user })
}

/// Builds a user with no password and no roles.
fn fresh(work: &Work<'_, '_>, account: &AccountName, name: &str) -> User {
    User {
        name: name.to_owned(),
        account: account.clone(),
        password_hash: NO_PASSWORD.to_owned(),
        roles: Vec::new(),
        created_at: work.at(),
        last_updated: work.at(),
        password_updated_at: work.at(),
    }
}

fn put_new(work: &mut Work<'_, '_>, user: User) -> Result<User> {
    row::put(&mut work.txn, at::user(&user.name), &user)?;
    row::mark(&mut work.txn, at::users_of(&user.account).text(&user.name))?;
    Ok(user)
}

/// Writes a user with no password and no direct roles.
pub(crate) fn write_bare(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
) -> Result<User> {
    let user = fresh(work, account, name);
    put_new(work, user)
}

pub(crate) fn create(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
    password_hash: &str,
) -> Result<Response> {
    if row::get::<Account>(&work.txn, at::account(account))?.is_none() {
        return reject(RejectionCode::AccountNotFound, message::account_not_found());
    }
    if row::get::<User>(&work.txn, at::user(name))?.is_some() {
        return reject(RejectionCode::UserExists, message::user_exists());
    }
    Ok(Response::User(Box::new(write_new(work, account, name, password_hash)?)))
}

fn existing(work: &Work<'_, '_>, name: &str) -> Result<User> {
    match row::get::<User>(&work.txn, at::user(name))? {
        Some(user) => Ok(user),
        None => reject(RejectionCode::UserNotFound, message::user_not_found()),
    }
}

pub(crate) fn set_password(
    work: &mut Work<'_, '_>,
    name: &str,
    password_hash: &str,
) -> Result<Response> {
    let mut user = existing(work, name)?;
    let own = matches!(&work.entry.caller, Caller::User { user, .. } if user == name);
    if !own {
        work.allow(&user.account, Permission::UpdateUser)?;
        // A password gives access to all of the user's permissions.
        role::may_impersonate(work, &user)?;
    }
    if password_hash != NO_PASSWORD && provider::of_user(&work.txn, name)?.is_some() {
        return reject(RejectionCode::Invalid, message::external_user_has_no_password(&name));
    }
    crate::trust::check_may_have_secret(work, name)?;

    password_hash.clone_into(&mut user.password_hash);
    user.password_updated_at = work.at();
    user.last_updated = work.at();
    row::put(&mut work.txn, at::user(name), &user)?;
    Ok(Response::User(Box::new(user)))
}

pub(crate) fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
) -> Result<Response> {
    let user = existing(work, name)?;
    if user.account != *account {
        return reject(RejectionCode::UserNotFound, message::user_not_found());
    }
    if matches!(&work.entry.caller, Caller::User { user, .. } if user == name) {
        return reject(RejectionCode::UserSelf, message::cannot_delete_self());
    }
    role::outranks(work, &user)?;
    account::remove_user(work, &user)?;
    Ok(Response::Done)
}

pub fn user(view: &dyn View, name: &str) -> Read<Option<User>> {
    row::get(view, at::user(name))
}

/// Returns all users, sorted by name.
pub fn all_users(view: &dyn View) -> Read<Vec<User>> {
    row::all(view, &Key::new(Keyspace::Users))
}

/// Returns an account's users, sorted by name.
pub fn users(view: &dyn View, account: &AccountName) -> Read<Vec<User>> {
    let mut users = Vec::new();
    for key in row::keys(view, &at::users_of(account), usize::MAX)? {
        let mut reader = KeyReader::new(Keyspace::UsersByAccount, &key);
        let name = reader.as_mut().and_then(|r| r.text().and_then(|_| r.text()));
        if let Some(name) = name
            && let Some(found) = user(view, &name)?
        {
            users.push(found);
        }
    }
    Ok(users)
}
