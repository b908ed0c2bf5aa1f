//! Sessions of browsers: an opaque cookie, and a row that every node has.

pub(crate) mod kedge;

use crate::Context;
use crate::access::authentication;
use crate::access::keys::{fresh_secret, hash};
use crate::access::users;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::limits::SESSION_USE_TOLD;
use kedge_artifact::time::Timestamp;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::limits::SESSIONS_USED_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::session::{self, Session};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::session as state;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt::Write as _;
use std::net::IpAddr;

/// Bytes of a session's hash that name it: enough to tell a user's sessions apart, and nothing that
/// lets in.
const ID_BYTES: usize = 8;

/// How a session is named in lists.
pub(crate) fn session_id(session: &Session) -> String {
    session.hash[..ID_BYTES].iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// What a page must send with every change: other sites can make a browser send the cookie, but cannot
/// know this.
#[must_use]
pub fn csrf_token(cookie: &str) -> String {
    let bytes = hash(&format!("csrf\0{cookie}"));
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Whether a page that sends `token` knows the session's cookie. Takes as long for every wrong one.
#[must_use]
pub fn is_csrf_token(cookie: &str, token: &str) -> bool {
    hash(token) == hash(&csrf_token(cookie))
}

fn session_not_found() -> AppError {
    Rejection::new(RejectionCode::SessionNotFound, "session not found").into()
}

/// Sessions that were used and whose rows do not say so yet.
#[derive(Debug, Default)]
pub(crate) struct SessionUses(Mutex<HashMap<[u8; 32], Timestamp>>);

/// Begins a session with user name and password; answers it, the user's account and the
/// cookie's value.
///
/// # Errors
/// As [`Context::log_in`].
pub(crate) async fn begin_session(
    cx: &Context,
    user: &str,
    password: &str,
    source: Option<IpAddr>,
    agent: &str,
) -> Result<(Session, String, String), AppError> {
    let identity = authentication::authenticate(cx, user, password, source).await?;
    begin_session_of(cx, identity, source, agent).await
}

/// The same for somebody who was let in already.
pub(crate) async fn begin_session_of(
    cx: &Context,
    identity: Identity,
    source: Option<IpAddr>,
    agent: &str,
) -> Result<(Session, String, String), AppError> {
    let login = authentication::login(cx, &identity.user)?.ok_or(AppError::Unauthenticated)?;
    let cookie = fresh_secret("")?;
    let change = session::Change::Begin {
        hash: hash(&cookie),
        password: login.password_tag(),
        address: source.map(|address| address.to_string()).unwrap_or_default(),
        agent: agent.to_owned(),
    };
    let command = Command::Entity(Box::new(Change::Session(change)));
    let response = cx.propose(identity.caller(), command).await?;
    if let Response::Entity(answer) = response
        && let Answer::Session(session::Answer::Session(session)) = *answer
    {
        return Ok((session, identity.home.0, cookie));
    }
    Err(AppError::unexpected("a session"))
}

/// Who has this cookie.
///
/// # Errors
/// [`AppError::Unauthenticated`] when there is no such session, it ended, or the password was changed
/// since.
pub(crate) fn authenticate_session(cx: &Context, cookie: &str) -> Result<Identity, AppError> {
    let session = session(cx, cookie)?.ok_or(AppError::Unauthenticated)?;
    let login = authentication::login(cx, &session.user)?.ok_or(AppError::Unauthenticated)?;
    if login.password_tag() != session.password {
        return Err(AppError::Unauthenticated);
    }
    let now = cx.now();
    let told_ms = i64::try_from(SESSION_USE_TOLD.as_millis()).unwrap_or(i64::MAX);
    if session.used_at.plus_ms(told_ms) < now {
        cx.access.session_uses.0.lock().insert(session.hash, now);
    }
    Ok(Identity::of_user(login.enabled_user()?))
}

/// The open session of a cookie.
///
/// # Errors
/// When the state cannot be read.
pub(crate) fn session(cx: &Context, cookie: &str) -> Result<Option<Session>, AppError> {
    let found = cx.handle().read(|view| state::get(view, &hash(cookie)))?;
    Ok(found.filter(|session| state::is_open(session, cx.now())))
}

/// Open sessions of a user: one's own, or those of a user of an account.
///
/// # Errors
/// 403, 404.
pub(crate) async fn list_sessions(
    cx: &Context,
    caller: &Identity,
    user: Option<&str>,
) -> Result<Vec<Session>, AppError> {
    let name = match user.filter(|user| *user != caller.user) {
        None => caller.user.clone(),
        Some(user) => {
            let account = caller.account.clone();
            cx.authorize(caller, &Need::In(account.clone(), Permission::GetUser))?;
            users::user_in(cx, &account, user).await?.name
        }
    };
    let now = cx.now();
    let mut sessions = cx.handle().read(|view| state::of_user(view, &name))?;
    sessions.retain(|session| state::is_open(session, now));
    Ok(sessions)
}

/// Ends a session: one's own, or one of a user of an account.
///
/// # Errors
/// 403, 404.
pub(crate) async fn end_session(
    cx: &Context,
    caller: &Identity,
    user: Option<&str>,
    id: &str,
) -> Result<(), AppError> {
    if user.is_some_and(|user| user != caller.user) {
        let account: AccountName = caller.account.clone();
        cx.authorize(caller, &Need::In(account, Permission::UpdateUser))?;
    }
    let sessions = list_sessions(cx, caller, user).await?;
    let found = sessions.iter().find(|session| session_id(session) == id);
    let hash = found.ok_or_else(session_not_found)?.hash;
    end(cx, caller, hash).await
}

/// Ends the session of a cookie.
///
/// # Errors
/// 404 when there is none.
pub(crate) async fn end_own_session(
    cx: &Context,
    caller: &Identity,
    cookie: &str,
) -> Result<(), AppError> {
    end(cx, caller, hash(cookie)).await
}

async fn end(cx: &Context, caller: &Identity, hash: [u8; 32]) -> Result<(), AppError> {
    let change = Change::Session(session::Change::End { hash });
    cx.propose(caller.caller(), Command::Entity(Box::new(change))).await?;
    Ok(())
}

pub(crate) async fn tell_session_uses(cx: &Context) {
    let used: Vec<_> = {
        let mut known = cx.access.session_uses.0.lock();
        let some: Vec<_> = known.keys().take(SESSIONS_USED_MAX).copied().collect();
        some.into_iter().filter_map(|hash| known.remove_entry(&hash)).collect()
    };
    if used.is_empty() {
        return;
    }
    let command = Command::Entity(Box::new(Change::Session(session::Change::Used(used))));
    // Told again with the next use when it fails.
    if let Err(error) = cx.handle().propose(Caller::Node(cx.system().node()), command).await {
        tracing::debug!(%error, "failed to store session usage times");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_knows_the_cookie_knows_the_token() {
        let token = csrf_token("a cookie");
        assert_eq!(token.len(), 64);
        assert!(is_csrf_token("a cookie", &token));
        for wrong in ["", "a cookie", &token[1..], &csrf_token("another")] {
            assert!(!is_csrf_token("a cookie", wrong), "{wrong}");
        }
    }
}
