//! Sessions of browsers.

use crate::frame::context::{self, Login, source};
use crate::frame::cookie;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::take_caller;
use axum::Json;
use axum::extract::Request;
use axum::http::header::{SET_COOKIE, USER_AGENT};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::sessions::{
    BeginSession, EndOneSession, EndSession, GetSession, ListSessions, Operations, Session,
    SessionList, SessionReport, SessionRequest, SessionsQuery,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::sessions::{csrf_token, session_id};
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

fn not_found() -> Failure {
    let text = "no session: the request was not authenticated with a cookie";
    Failure::App(Rejection::new(RejectionCode::SessionNotFound, text).into())
}

pub(super) fn with_cookie(response: impl IntoResponse, value: &str) -> Response {
    let mut response = response.into_response();
    if let Some(header) = cookie::write(value) {
        response.headers_mut().insert(SET_COOKIE, header);
    }
    response
}

async fn begin_session(
    app: &App,
    request: Request,
    BeginSession { body }: BeginSession,
) -> Result<Response, Failure> {
    let SessionRequest { username, password } = body;
    let headers = request.headers();
    let agent = headers.get(USER_AGENT).map(HeaderValue::to_str);
    let agent = agent.and_then(Result::ok).unwrap_or_default();
    let password = password.expose();
    context::set_login(Login::RefusedUser(username.clone()));
    let begun = app.begin_session(&username, password, source(), agent);
    let (session, account, value) = begun.await?;
    context::set_login(Login::None);
    Ok(with_cookie(Json(own(&session, account, &value)), &value))
}

pub(super) fn own(session: &row::Session, account: String, cookie: &str) -> Session {
    Session {
        username: session.user.clone(),
        account,
        csrf_token: Secret::new(csrf_token(cookie)),
        expires_at: session.expires_at,
    }
}

async fn get_session(app: &App, mut request: Request, _: GetSession) -> Result<Session, Failure> {
    let caller = take_caller(&mut request)?;
    let headers = request.headers();
    let value = cookie::read(headers).ok_or_else(not_found)?;
    let session = app.session(&value)?.filter(|session| session.user == caller.user);
    Ok(own(&session.ok_or_else(not_found)?, caller.home.0, &value))
}

async fn end_session(app: &App, mut request: Request, _: EndSession) -> Result<Response, Failure> {
    let caller = &take_caller(&mut request)?;
    let headers = request.headers();
    let value = cookie::read(headers).ok_or_else(not_found)?;
    app.end_own_session(caller, &value).await?;
    Ok(with_cookie(StatusCode::NO_CONTENT, ""))
}

async fn list_sessions(
    app: &App,
    mut request: Request,
    ListSessions { query }: ListSessions,
) -> Result<SessionList, Failure> {
    let SessionsQuery { username } = query;
    let caller = &take_caller(&mut request)?;
    let headers = request.headers();
    let own = cookie::read(headers).map(|value| app.session(&value)).transpose()?;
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
    let found = app.list_sessions(caller, username.as_deref()).await?;
    Ok(SessionList { sessions: found.into_iter().map(report).collect() })
}

async fn end_one_session(
    app: &App,
    caller: &Identity,
    EndOneSession { session_id: id, query }: EndOneSession,
) -> Result<(), Failure> {
    let SessionsQuery { username } = query;
    app.end_session(caller, username.as_deref(), &id).await?;
    Ok(())
}
