//! Sessions of browsers.

use crate::Context;
use crate::access::cookie;
use crate::access::credentials::LoginAttempt;
use crate::access::sessions;
use crate::access::sessions::{csrf_token, session_id};
use crate::error::AppError;
use crate::handler::Client;
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use http::header::{SET_COOKIE, USER_AGENT};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::sessions::{
    BeginSession, EndOneSession, EndSession, GetSession, ListSessions, Operations, Session,
    SessionList, SessionReport, SessionRequest, SessionsQuery,
};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::session as row;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(begin_session)
        .add_http(get_session)
        .add_http(end_session)
        .add_http(list_sessions)
        .add(end_one_session)
}

fn not_found() -> AppError {
    let text = "no session: the request was not authenticated with a cookie";
    Rejection::new(RejectionCode::SessionNotFound, text).into()
}

pub(crate) fn with_cookie(response: Response, value: &str, client: Client) -> Response {
    match cookie::write(value, client) {
        Some(header) => response.with_header(SET_COOKIE, header),
        None => response,
    }
}

async fn begin_session(
    cx: &Context,
    request: Request,
    BeginSession { body }: BeginSession,
) -> Result<Response, AppError> {
    let SessionRequest { username, password } = body;
    let agent = request.header(USER_AGENT).unwrap_or_default();
    let password = password.expose();
    (request.record_login)(LoginAttempt::RefusedUser(username.clone()));
    let begun = sessions::begin_session(cx, &username, password, request.client.address, agent);
    let (session, account, value) = begun.await?;
    (request.record_login)(LoginAttempt::None);
    Ok(with_cookie(Response::json(&own(&session, account, &value))?, &value, request.client))
}

pub(crate) fn own(session: &row::Session, account: String, cookie: &str) -> Session {
    Session {
        username: session.user.clone(),
        account,
        csrf_token: Secret::new(csrf_token(cookie)),
        expires_at: session.expires_at,
    }
}

async fn get_session(
    cx: &Context,
    mut request: Request,
    _: GetSession,
) -> Result<Session, AppError> {
    let caller = request.take_caller()?;
    let value = cookie::read(&request.headers, request.client).ok_or_else(not_found)?;
    let session = sessions::session(cx, &value)?.filter(|session| session.user == caller.user);
    Ok(own(&session.ok_or_else(not_found)?, caller.home.0, &value))
}

async fn end_session(
    cx: &Context,
    mut request: Request,
    _: EndSession,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let value = cookie::read(&request.headers, request.client).ok_or_else(not_found)?;
    sessions::end_own_session(cx, caller, &value).await?;
    Ok(with_cookie(Response::empty(204), "", request.client))
}

async fn list_sessions(
    cx: &Context,
    mut request: Request,
    ListSessions { query }: ListSessions,
) -> Result<SessionList, AppError> {
    let SessionsQuery { username } = query;
    let caller = &request.take_caller()?;
    let own = cookie::read(&request.headers, request.client)
        .map(|value| sessions::session(cx, &value))
        .transpose()?;
    let own = own.flatten().map(|session| session.hash);
    let report = |session: row::Session| SessionReport {
        id: session_id(&session),
        is_current: own == Some(session.hash),
        created_at: session.created_at,
        last_used_at: session.used_at,
        expires_at: session.expires_at,
        address: session.address,
        user_agent: session.agent,
    };
    let found = sessions::list_sessions(cx, caller, username.as_deref()).await?;
    Ok(SessionList { sessions: found.into_iter().map(report).collect() })
}

async fn end_one_session(
    cx: &Context,
    caller: &Identity,
    EndOneSession { session_id: id, query }: EndOneSession,
) -> Result<(), AppError> {
    let SessionsQuery { username } = query;
    sessions::end_session(cx, caller, username.as_deref(), &id).await?;
    Ok(())
}
