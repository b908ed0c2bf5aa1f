//! Tells the administrators from the limited users of the account `admin`.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::user;
use kedge_model::account::User;
use kedge_model::limited_user::{Answer, Change, LimitedUser};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    LimitedUser => LimitedUsers, 1, "limited user", [];
}

fn key(name: &str) -> Key {
    Key::new(Keyspace::LimitedUsers).text(name)
}

/// Returns true if the user has every permission in every account.
pub fn is_administrator(view: &dyn View, user: &User) -> std::result::Result<bool, StateError> {
    Ok(user.account.is_admin() && row::get::<LimitedUser>(view, key(&user.name))?.is_none())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let Change::Create { name } = change;
    if user::user(&work.txn, name)?.is_some() {
        return reject(RejectionCode::UserExists, message::user_exists());
    }
    row::put(&mut work.txn, key(name), &LimitedUser { name: name.clone() })?;
    Ok(Answer::Created(Box::new(user::write_bare(work, AccountName::admin(), name)?)))
}

pub(crate) fn forget_user(work: &mut Work<'_, '_>, name: &str) -> Result<()> {
    if row::get::<LimitedUser>(&work.txn, key(name))?.is_some() {
        row::delete(&mut work.txn, key(name))?;
    }
    Ok(())
}
