//! Sessions of browsers and of `kedgectl login`.

use crate::apply::{Result, Work, cut, reject};
use crate::row::{self, StateError, at, people, rows};
use kedge_artifact::time::Timestamp;
use kedge_model::account::User;
use kedge_model::limits::{
    CLI_SESSION_MS, CLI_SESSIONS_MAX, SESSION_IDLE_MS, SESSION_MS_MAX, SESSION_TEXT_BYTES_MAX,
    SESSIONS_MAX, SESSIONS_USED_MAX,
};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::session::{Answer, Change, Session};
use kedge_model::tokens::Caller;
use kedge_storage::keyspaces::{KeyReader, Keyspace};
use kedge_storage::kv::View;

rows! {
    Session => Sessions, 1, "session", [];
}

/// Returns true if a session is valid at `now`.
#[must_use]
pub fn is_open(session: &Session, now: Timestamp) -> bool {
    let is_idle = now >= session.used_at.plus_ms(SESSION_IDLE_MS) && !session.is_of_cli();
    now < session.expires_at && !is_idle
}

/// Returns the session with this hash, even if it has expired.
pub fn get(view: &dyn View, hash: &[u8; 32]) -> std::result::Result<Option<Session>, StateError> {
    row::get(view, people::session(hash))
}

/// Returns a user's sessions, newest first, including expired sessions.
pub fn of_user(view: &dyn View, user: &str) -> std::result::Result<Vec<Session>, StateError> {
    let mut found = Vec::new();
    for key in row::keys(view, &people::sessions_of(user), usize::MAX)? {
        let mut reader = KeyReader::new(Keyspace::SessionsByUser, &key);
        let hash = reader.as_mut().and_then(|reader| reader.text().and_then(|_| reader.fixed()));
        if let Some(hash) = hash {
            found.extend(get(view, &hash)?);
        }
    }
    found.sort_by_key(|session| std::cmp::Reverse((session.created_at, session.hash)));
    Ok(found)
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Begin { hash, password, address, agent }
        | Change::BeginCli { hash, password, address, agent } => {
            let Caller::User { user, .. } = &work.entry.caller else {
                return reject(RejectionCode::Forbidden, message::nodes_have_no_sessions());
            };
            let is_of_cli = matches!(change, Change::BeginCli { .. });
            let lifetime_ms = if is_of_cli { CLI_SESSION_MS } else { SESSION_MS_MAX };

            let session = Session {
                hash: *hash,
                user: user.clone(),
                password: *password,
                created_at: work.at(),
                used_at: work.at(),
                expires_at: work.at().plus_ms(lifetime_ms),
                address: cut(address, SESSION_TEXT_BYTES_MAX),
                agent: cut(agent, SESSION_TEXT_BYTES_MAX),
            };
            begin(work, session)
        }
        Change::End { hash } => end(work, hash),
        Change::Used(used) => note_use(work, used),
    }
}

fn begin(work: &mut Work<'_, '_>, session: Session) -> Result<Answer> {
    if row::get::<User>(&work.txn, at::user(&session.user))?.is_none() {
        return reject(RejectionCode::UserNotFound, message::user_not_found());
    }
    // This is the only place where expired sessions are cleaned up. Repeated logins evict the
    // oldest sessions.
    let mut known = of_user(&work.txn, &session.user)?;
    known.retain(|known| known.is_of_cli() == session.is_of_cli());
    let count_max = if session.is_of_cli() { CLI_SESSIONS_MAX } else { SESSIONS_MAX };
    for (index, known) in known.iter().enumerate() {
        if !is_open(known, work.at()) || index + 1 >= count_max {
            remove(work, known)?;
        }
    }
    row::put(&mut work.txn, people::session(&session.hash), &session)?;
    row::mark(&mut work.txn, people::sessions_of(&session.user).fixed(&session.hash))?;
    Ok(Answer::Session(session))
}

fn end(work: &mut Work<'_, '_>, hash: &[u8; 32]) -> Result<Answer> {
    let missing = || reject(RejectionCode::SessionNotFound, message::session_not_found());
    let Some(session) = get(&work.txn, hash)? else { return missing() };
    let is_own = matches!(&work.entry.caller, Caller::User { user, .. } if *user == session.user);
    if !is_own {
        let user: Option<User> = row::get(&work.txn, at::user(&session.user))?;
        let Some(user) = user else { return missing() };
        work.allow(&user.account, Permission::UpdateUser)?;
    }
    remove(work, &session)?;
    Ok(Answer::Done)
}

fn remove(work: &mut Work<'_, '_>, session: &Session) -> Result<()> {
    row::delete(&mut work.txn, people::session(&session.hash))?;
    row::delete(&mut work.txn, people::sessions_of(&session.user).fixed(&session.hash))?;
    Ok(())
}

/// Ends all sessions of a deleted user.
pub(crate) fn forget_user(work: &mut Work<'_, '_>, user: &str) -> Result<()> {
    for session in of_user(&work.txn, user)? {
        remove(work, &session)?;
    }
    Ok(())
}

fn note_use(work: &mut Work<'_, '_>, used: &[([u8; 32], Timestamp)]) -> Result<Answer> {
    if used.len() > SESSIONS_USED_MAX {
        return reject(RejectionCode::Limit, message::session_batch_too_large(&SESSIONS_USED_MAX));
    }
    for (hash, time) in used {
        // A session that has since expired must not be revived.
        let known = get(&work.txn, hash)?.filter(|session| is_open(session, *time));
        if let Some(mut session) = known.filter(|session| session.used_at < *time) {
            session.used_at = *time;
            row::put(&mut work.txn, people::session(hash), &session)?;
        }
    }
    Ok(Answer::Done)
}
