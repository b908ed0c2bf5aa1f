//! Sessions. A browser's cookie and the token of `kedgectl login` are opaque secrets,
//! and the replicated state stores their hashes.

use crate::Context;
use crate::access::credentials::LoginAttempt;
use crate::access::keys::{generate_secret, hash};
use crate::access::{authentication, cookie, credentials, keys, users};
use crate::error::AppError;
use crate::handler::{Client, Handlers, Request, Response};
use crate::identity::{Identity, Need};
use crate::limits::SESSION_USAGE_REPORT_INTERVAL;
use http::header::{SET_COOKIE, USER_AGENT};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::sessions::{
    BeginCliSession, BeginSession, CLI_TOKEN_PREFIX, CliSession, EndOneSession, EndSession,
    GetSession, ListSessions, Operations, Session, SessionList, SessionReport, SessionRequest,
    SessionsQuery,
};
use kedge_artifact::time::Timestamp;
use kedge_model::limits::SESSIONS_USED_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::session as row;
use kedge_model::tokens::Caller;
use kedge_state::session as state;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt::Write as _;

/// The number of hash bytes in a session ID: enough to distinguish a user's sessions, and useless
/// for authentication.
const ID_BYTES: usize = 8;

/// Last-use times that are not in the replicated state yet, by session hash.
#[derive(Debug, Default)]
pub(super) struct SessionUsage(Mutex<HashMap<[u8; 32], Timestamp>>);

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(begin_session)
        .add_http(begin_cli_session)
        .add_http(get_session)
        .add_http(end_session)
        .add_http(list_sessions)
        .add(end_one_session)
}

async fn begin_session(
    cx: &Context,
    mut request: Request,
    BeginSession { body }: BeginSession,
) -> Result<Response, AppError> {
    let identity = authenticate(cx, &mut request, body).await?;
    start_session(cx, request, identity).await
}

async fn begin_cli_session(
    cx: &Context,
    mut request: Request,
    BeginCliSession { body }: BeginCliSession,
) -> Result<CliSession, AppError> {
    let identity = authenticate(cx, &mut request, body).await?;
    let token = generate_secret(CLI_TOKEN_PREFIX)?;

    // An administrator must be able to log in and finalize an upgrade.
    let is_lasting = cx.handle().read(kedge_state::version::level)? >= row::CLI_LEVEL;
    let session = store_session(cx, &mut request, &identity, &token, is_lasting).await?;

    Ok(CliSession {
        username: identity.user,
        account: identity.home.0,
        token: Secret::new(token),
        expires_at: session.expires_at,
    })
}

async fn authenticate(
    cx: &Context,
    request: &mut Request,
    body: SessionRequest,
) -> Result<Identity, AppError> {
    let SessionRequest { username, password } = body;

    // The route needs no login, so the server has not confirmed that this node has the newest password.
    cx.confirm().await?;

    (request.record_login)(LoginAttempt::RefusedUser(username.clone()));
    authentication::authenticate(cx, &username, password.expose(), request.client.address).await
}

/// Returns the cookie or token of the request's session.
fn secret(request: &Request) -> Option<String> {
    let credentials = credentials::parse_authorization(&request.headers);
    let token = credentials.and_then(|it| it.cli_token().map(str::to_owned));
    token.or_else(|| cookie::read(&request.headers, request.client))
}

async fn get_session(
    cx: &Context,
    mut request: Request,
    _: GetSession,
) -> Result<Session, AppError> {
    let caller = request.take_caller()?;
    let value = secret(&request).ok_or_else(no_session_cookie)?;
    let session = session(cx, &value)?.filter(|session| session.user == caller.user);
    Ok(to_api(&session.ok_or_else(no_session_cookie)?, caller.home.0, &value))
}

async fn end_session(
    cx: &Context,
    mut request: Request,
    _: EndSession,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let value = secret(&request).ok_or_else(no_session_cookie)?;
    cx.propose(caller.caller(), row::Change::End { hash: hash(&value) }.into()).await?;
    Ok(with_cookie(Response::empty(204), "", request.client))
}

async fn list_sessions(
    cx: &Context,
    mut request: Request,
    ListSessions { query }: ListSessions,
) -> Result<SessionList, AppError> {
    let SessionsQuery { username } = query;
    let caller = &request.take_caller()?;
    let current = secret(&request).map(|value| session(cx, &value)).transpose()?;
    let current = current.flatten().map(|session| session.hash);
    let report = |session: row::Session| SessionReport {
        id: session_id(&session),
        is_current: current == Some(session.hash),
        created_at: session.created_at,
        last_used_at: session.used_at,
        expires_at: session.expires_at,
        address: session.address,
        user_agent: session.agent,
    };
    let found = active_sessions(cx, caller, username.as_deref())?;
    Ok(SessionList { sessions: found.into_iter().map(report).collect() })
}

async fn end_one_session(
    cx: &Context,
    caller: &Identity,
    EndOneSession { session_id: id, query }: EndOneSession,
) -> Result<(), AppError> {
    let SessionsQuery { username } = query;
    let user = username.as_deref();
    if user.is_some_and(|user| user != caller.user) {
        let account = caller.account.clone();
        cx.authorize(caller, &Need::In(account, Permission::UpdateUser))?;
    }
    let sessions = active_sessions(cx, caller, user)?;
    let found = sessions.iter().find(|session| session_id(session) == id);
    let hash = found.ok_or_else(session_not_found)?.hash;
    cx.propose(caller.caller(), row::Change::End { hash }.into()).await?;
    Ok(())
}

/// Creates a session for an authenticated user, and returns the response that sets its cookie.
pub(super) async fn start_session(
    cx: &Context,
    mut request: Request,
    identity: Identity,
) -> Result<Response, AppError> {
    let cookie = generate_secret("")?;
    let session = store_session(cx, &mut request, &identity, &cookie, false).await?;

    let response = Response::json(&to_api(&session, identity.home.0, &cookie))?;
    Ok(with_cookie(response, &cookie, request.client))
}

/// Also clears the failed login attempt that the handler recorded in advance.
async fn store_session(
    cx: &Context,
    request: &mut Request,
    identity: &Identity,
    secret: &str,
    is_lasting: bool,
) -> Result<row::Session, AppError> {
    let login = authentication::login(cx, &identity.user)?.ok_or(AppError::Unauthenticated)?;
    let hash = hash(secret);
    let password = login.password_tag();
    let address = request.client.address.map(|address| address.to_string()).unwrap_or_default();
    let agent = request.header(USER_AGENT).unwrap_or_default().to_owned();

    let change = if is_lasting {
        row::Change::BeginCli { hash, password, address, agent }
    } else {
        row::Change::Begin { hash, password, address, agent }
    };
    let row::Answer::Session(session) = cx.change(identity.caller(), change).await? else {
        return Err(AppError::unexpected("a session"));
    };

    (request.record_login)(LoginAttempt::None);
    keys::record_login(cx, &identity.user);
    Ok(session)
}

/// Authenticates a session cookie. A password change invalidates the user's sessions.
pub(super) fn authenticate_session(cx: &Context, cookie: &str) -> Result<Identity, AppError> {
    let session = session(cx, cookie)?.ok_or(AppError::Unauthenticated)?;
    let login = authentication::login(cx, &session.user)?.ok_or(AppError::Unauthenticated)?;
    if login.password_tag() != session.password {
        return Err(AppError::Unauthenticated);
    }
    let now = cx.now();
    let interval_ms = i64::try_from(SESSION_USAGE_REPORT_INTERVAL.as_millis()).unwrap_or(i64::MAX);
    if session.used_at.plus_ms(interval_ms) < now {
        cx.access.session_usage.0.lock().insert(session.hash, now);
    }
    login.identity()
}

/// Returns the cookie's session, if it is still active.
pub(crate) fn session(cx: &Context, cookie: &str) -> Result<Option<row::Session>, AppError> {
    let found = cx.handle().read(|view| state::get(view, &hash(cookie)))?;
    Ok(found.filter(|session| state::is_open(session, cx.now())))
}

/// Returns the active sessions of the caller, or of another user of the current account.
fn active_sessions(
    cx: &Context,
    caller: &Identity,
    user: Option<&str>,
) -> Result<Vec<row::Session>, AppError> {
    let name = match user.filter(|user| *user != caller.user) {
        None => caller.user.clone(),
        Some(user) => {
            let account = caller.account.clone();
            cx.authorize(caller, &Need::In(account.clone(), Permission::GetUser))?;
            users::find_user(cx, &account, user)?.name
        }
    };
    let now = cx.now();
    let mut sessions = cx.handle().read(|view| state::of_user(view, &name))?;
    sessions.retain(|session| state::is_open(session, now));
    Ok(sessions)
}

/// Writes a batch of last-use times to the replicated state.
pub(super) async fn flush_usage(cx: &Context) {
    let used: Vec<_> = {
        let mut pending = cx.access.session_usage.0.lock();
        let batch: Vec<_> = pending.keys().take(SESSIONS_USED_MAX).copied().collect();
        batch.into_iter().filter_map(|hash| pending.remove_entry(&hash)).collect()
    };
    if used.is_empty() {
        return;
    }
    let command = row::Change::Used(used).into();
    // After a failure, the session's next use queues the time again.
    if let Err(error) = cx.handle().propose(Caller::Node(cx.system().node()), command).await {
        tracing::debug!(%error, "failed to store session usage times");
    }
}

/// Returns the token that a page must send with every write request. Another site can make a
/// browser send the cookie, but cannot compute this token.
#[must_use]
pub fn csrf_token(cookie: &str) -> String {
    let bytes = hash(&format!("csrf\0{cookie}"));
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Returns true if `token` is the cookie's CSRF token. Compares hashes, so that the time reveals
/// nothing about the token.
#[must_use]
pub fn is_csrf_token(cookie: &str, token: &str) -> bool {
    hash(token) == hash(&csrf_token(cookie))
}

fn session_id(session: &row::Session) -> String {
    session.hash[..ID_BYTES].iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

fn to_api(session: &row::Session, account: String, cookie: &str) -> Session {
    Session {
        username: session.user.clone(),
        account,
        csrf_token: Secret::new(csrf_token(cookie)),
        expires_at: session.expires_at,
    }
}

fn with_cookie(response: Response, value: &str, client: Client) -> Response {
    match cookie::write(value, client) {
        Some(header) => response.with_header(SET_COOKIE, header),
        None => response,
    }
}

fn no_session_cookie() -> AppError {
    let text = "no session: the request was not authenticated with a cookie";
    Rejection::new(RejectionCode::SessionNotFound, text).into()
}

fn session_not_found() -> AppError {
    Rejection::new(RejectionCode::SessionNotFound, "session not found").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_csrf_token_is_valid_only_for_its_cookie() {
        let token = csrf_token("a cookie");
        assert_eq!(token.len(), 64);
        assert!(is_csrf_token("a cookie", &token));
        for wrong in ["", "a cookie", &token[1..], &csrf_token("another")] {
            assert!(!is_csrf_token("a cookie", wrong), "{wrong}");
        }
    }
}
