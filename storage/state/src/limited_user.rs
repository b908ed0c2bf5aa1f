//! Users who are created without a role.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::user;
use kedge_model::limited_user::{Answer, Change, LimitedUser};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::ADMINISTRATOR_LEVEL;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    LimitedUser => LimitedUsers, 1, "limited user", [];
}

fn key(name: &str) -> Key {
    Key::new(Keyspace::LimitedUsers).text(name)
}

pub(crate) fn is_limited(view: &dyn View, name: &str) -> std::result::Result<bool, StateError> {
    Ok(row::get::<LimitedUser>(view, key(name))?.is_some())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let (Change::Create { name } | Change::CreateIn { name, .. }) = change;
    if crate::account::get(&work.txn, change.account())?.is_none() {
        return reject(RejectionCode::AccountNotFound, message::account_not_found());
    }
    if user::user(&work.txn, name)?.is_some() {
        return reject(RejectionCode::UserExists, message::user_exists());
    }
    if !work.knows(ADMINISTRATOR_LEVEL) {
        row::put(&mut work.txn, key(name), &LimitedUser { name: name.clone() })?;
    }
    Ok(Answer::Created(Box::new(user::write_bare(work, change.account(), name)?)))
}

pub(crate) fn forget_user(work: &mut Work<'_, '_>, name: &str) -> Result<()> {
    if is_limited(&work.txn, name)? {
        row::delete(&mut work.txn, key(name))?;
    }
    Ok(())
}
