//! Creates and deletes users, and sets their passwords.

use super::{Refusal, Result, Work, account, reject};
use crate::row::{self, at};
use crate::{provider, role};
use kedge_model::account::{Account, Grant, NO_PASSWORD, Role, User};
use kedge_model::message;

use kedge_model::command::Response;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::FOREVER;
use kedge_model::tokens::{AccountName, Caller};

/// Writes a new user. The user gets full control of the account only if the caller also has full
/// control. A caller that may only manage users must not gain privileges by creating a user.
pub(super) fn write_new(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
    password_hash: &str,
) -> Result<User> {
    let granted_at = work.at();
    let roles = match role::covered(work, account, &Role::FullControl.into(), FOREVER) {
        Ok(()) => vec![Grant { role: Role::FullControl, account: account.clone(), granted_at }],
        Err(Refusal::Rejected(_)) => Vec::new(),
        Err(broken @ Refusal::Broken(_)) => return Err(broken),
    };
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

/// Writes a user from an identity provider, with no password and no direct roles.
pub(crate) fn write_external(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
) -> Result<User> {
    let user = fresh(work, account, name);
    put_new(work, user)
}

pub(super) fn create(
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

pub(super) fn set_password(
    work: &mut Work<'_, '_>,
    name: &str,
    password_hash: &str,
) -> Result<Response> {
    let mut user = existing(work, name)?;
    let own = matches!(&work.entry.caller, Caller::User { user, .. } if user == name);
    if !own {
        work.allow(&user.account, Permission::UpdateUser)?;
        // A password gives access to all of the user's permissions.
        role::outranks(work, &user)?;
    }
    if password_hash != NO_PASSWORD && provider::of_user(&work.txn, name)?.is_some() {
        return reject(RejectionCode::Invalid, message::external_user_has_no_password(&name));
    }
    password_hash.clone_into(&mut user.password_hash);
    user.password_updated_at = work.at();
    user.last_updated = work.at();
    row::put(&mut work.txn, at::user(name), &user)?;
    Ok(Response::User(Box::new(user)))
}

pub(super) fn delete(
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
