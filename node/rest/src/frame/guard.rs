//! The checks that precede every handler: concurrency limit, state freshness, authentication,
//! authorization and media type. They follow from the route, so no handler can omit one.

use crate::frame::concurrency::{Limiter, Permits};
use crate::frame::context::{self, RequestContext, set_route, source};
use crate::frame::errors::{ErrorBody, Failure};
use crate::frame::{Server, handler, repeat, stale};
use crate::limits::{HARBOR_TIMEOUT, TRANSFER_TIMEOUT, WAIT_MARGIN};
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kedge_api::kedge::sessions::CSRF_HEADER;
use kedge_api::routes::{Access, Body, ConcurrencyLimit, Method, Route, Timeout};
use kedge_app::access::audit;
use kedge_app::access::audit::on_behalf_of;
use kedge_app::access::authentication;
use kedge_app::access::credentials::{LoginAttempt, login, refused_login};
use kedge_app::access::logins;
use kedge_app::access::logins::{Credentials, KEY_USER};
use kedge_app::access::sessions::is_csrf_token;
use kedge_app::access::team_limits::team_permission;
use kedge_app::error::AppError;
use kedge_app::handler::Handler;
use kedge_app::identity::{Identity, Need};
use kedge_app::limits::AUTHORIZATION_BYTES_MAX;
use kedge_model::audit::Origin;
use kedge_model::tokens::AccountName;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The headers that select the account in which a request acts.
const ACCOUNT_HEADERS: [HeaderName; 2] =
    [HeaderName::from_static("x-anchore-account"), HeaderName::from_static("x-kedge-account")];

/// A route with its handler and limits.
pub(crate) struct Endpoint {
    pub(crate) server: Server,
    route: &'static Route,
    handler: Handler,
    error_body: ErrorBody,
    limiter: Option<Limiter>,
    timeout: Duration,
}

impl Endpoint {
    pub(crate) fn new(
        server: Server,
        route: &'static Route,
        handler: Handler,
        error_body: ErrorBody,
    ) -> Self {
        let (limiter, timeout) = (server.limits.of(route), timeout(&server, route));
        Self { server, route, handler, error_body, limiter, timeout }
    }

    pub(crate) fn handle(&self, request: Request) -> BoxFuture<'_, Response> {
        let response = handler::call(&self.handler, &self.server.app, request);
        Box::pin(response.map(|result| result.unwrap_or_else(Failure::into_response)))
    }
}

fn timeout(server: &Server, route: &Route) -> Duration {
    let configured = Duration::from_secs(server.options.request_timeout_s);
    match route.timeout {
        Timeout::Request => configured,
        Timeout::FeedSync => {
            let wait = u64::from(server.app.options().feed_sync_wait_s);
            configured.max(Duration::from_secs(wait) + WAIT_MARGIN)
        }
        Timeout::Transfer => configured.max(TRANSFER_TIMEOUT),
        Timeout::ScanReport => configured.min(HARBOR_TIMEOUT),
    }
}

/// Runs the checks and then the handler, and audits a rejection.
pub(crate) async fn guard(endpoint: Arc<Endpoint>, request: Request) -> Response {
    set_route(endpoint.route, endpoint.error_body);
    let path = request.uri().path().to_owned();
    let response = match answer(&endpoint, request).await {
        Ok(response) => response,
        Err(failure) => failure.into_response(),
    };
    let status = response.status();
    let code = if status == StatusCode::FORBIDDEN { "forbidden" } else { "unauthenticated" };
    let is_refusal = matches!(
        status,
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::BAD_REQUEST
    );
    let (app, origin) = (&endpoint.server.app, || origin(endpoint.route, path));
    match (status, context::login()) {
        (_, LoginAttempt::Refused) if is_refusal => {
            audit::record_rejected_request(app, None, origin(), code)
        }
        (_, LoginAttempt::RefusedUser(name)) if is_refusal => {
            audit::record_failed_login(app, &name, origin(), code)
        }
        // Forbidden reads are not audited, because the console and agents cause them routinely.
        (StatusCode::FORBIDDEN, LoginAttempt::Known(user, account))
            if endpoint.route.method != Method::Get =>
        {
            audit::record_rejected_request(app, Some((user, account)), origin(), code);
        }
        // Includes requests without credentials, which clients send before they authenticate.
        _ => {}
    }
    response
}

/// Describes the current request for the audit log.
fn origin(route: &Route, path: String) -> Origin {
    Origin {
        address: source().map(|address| address.to_string()).unwrap_or_default(),
        request_id: RequestContext::current().request_id,
        operation: route.operation_id.to_owned(),
        path,
    }
}

async fn answer(endpoint: &Endpoint, request: Request) -> Result<Response, Failure> {
    let deadline = Instant::now() + endpoint.timeout;
    let route = endpoint.route;

    // Limits come first, because authentication is the most expensive check.
    let shared = request.extensions().get::<Permits>();
    let permits =
        shared.filter(|_| route.limit == ConcurrencyLimit::Reads).cloned().unwrap_or_default();
    let login = match route.access {
        Access::Open => None,
        Access::AnyUser
        | Access::InAccount(_)
        | Access::InPathAccount(_)
        | Access::InNamedAccount(_)
        | Access::InSystem(_) => Some(endpoint.server.login_hash(request.headers())),
    };
    let share = match &endpoint.limiter {
        Some(limiter) => permits.enter(limiter, login)?,
        None => None,
    };

    let origin = route.is_audited.then(|| origin(route, request.uri().path().to_owned()));
    if route.access == Access::Open {
        if route.request == Body::Json {
            check_media_type(route, request.headers())?;
        }
        return with_deadline(deadline, origin, None, endpoint.handle(request).map(Ok)).await;
    }
    let admitted = timeout_at(deadline, admit(endpoint, request, &permits)).await;
    let (request, repeated) = admitted.map_err(|_| Failure::Timeout)??;
    // Wait only after the confirmation, so that concurrent reads share one confirmation.
    let _turn = match &share {
        Some(share) if route.limit == ConcurrencyLimit::Reads => share.turn().await,
        Some(_) | None => None,
    };
    let key_hash = request.extensions().get::<Identity>().and_then(|caller| caller.key_hash);
    match repeated {
        None => with_deadline(deadline, origin, key_hash, endpoint.handle(request).map(Ok)).await,
        Some((caller, key)) => {
            // Boxed to keep the future small for requests without a key.
            let response = repeat::run(endpoint, &caller, &key, request);
            Box::pin(with_deadline(deadline, origin, key_hash, response)).await
        }
    }
}

/// Applies the deadline. With an `origin`, the request's commands are audited.
async fn with_deadline(
    deadline: Instant,
    origin: Option<Origin>,
    key_hash: Option<[u8; 32]>,
    response: impl Future<Output = Result<Response, Failure>> + Send,
) -> Result<Response, Failure> {
    let answer = match origin {
        None => timeout_at(deadline, response).await,
        Some(origin) => {
            Box::pin(timeout_at(deadline, on_behalf_of(origin, key_hash, response))).await
        }
    };
    answer.map_err(|_| Failure::Timeout)?
}

/// An admitted request, and its idempotency key and owner.
type Admitted = (Request, Option<(Identity, String)>);

async fn admit(
    endpoint: &Endpoint,
    request: Request,
    permits: &Permits,
) -> Result<Admitted, Failure> {
    let Endpoint { server, route, limiter, .. } = endpoint;
    let (mut parts, body) = request.into_parts();
    // Reject a request without credentials before any expensive work.
    let login = login(&parts.headers, context::client()).or_else(|| key_of(route, &parts.headers));
    if login.is_none() && !route.allows_anonymous {
        return Err(Failure::App(AppError::Unauthenticated));
    }
    context::set_login(login.as_ref().map_or(LoginAttempt::Refused, refused_login));
    if let Some(Credentials::Session(cookie)) = &login
        && route.method != Method::Get
    {
        check_csrf_token(cookie, &parts.headers)?;
    }
    let key = repeat::key(route, &parts.headers)?;
    let may_be_stale = stale::take(route, &mut parts)?;
    // This makes all later reads linearizable: the caller, its permissions and the handler's data.
    if stale::must_confirm(route, may_be_stale, key.is_some()) {
        server.app.confirm().await?;
    }
    let caller = identify(server, route, login, &parts).await?;
    let caller = Identity { team_route: team_permission(route), ..caller };
    context::set_login(LoginAttempt::Known(caller.user.clone(), caller.account.clone()));
    // The user's own account is charged, even if the request acts in another account.
    if let Some(limiter) = limiter {
        permits.enter_account(limiter, &caller.home)?;
    }
    let need = need(route, &caller, &mut parts).await?;
    server.app.authorize(&caller, &need)?;
    check_media_type(route, &parts.headers)?;
    tracing::Span::current().record("account", caller.account.0.as_str());
    tracing::Span::current().record("user", caller.user.as_str());
    let repeated = key.map(|key| (caller.clone(), key));
    parts.extensions.insert(caller);
    Ok((Request::from_parts(parts, body), repeated))
}

async fn identify(
    server: &Server,
    route: &Route,
    login: Option<Credentials>,
    parts: &Parts,
) -> Result<Identity, Failure> {
    let known = match &login {
        Some(login) if route.allows_anonymous => {
            authentication::guest_with_key(&server.app, login)?
        }
        Some(_) | None => None,
    };
    let caller = match (known, login) {
        (Some(guest), _) => guest,
        (None, Some(login)) => logins::log_in(&server.app, &login, source()).await?,
        (None, None) => authentication::guest(&server.app)?,
    };
    match account_header(&parts.headers)? {
        Some(account) => Ok(authentication::switch_account(&server.app, caller, account)?),
        None => Ok(caller),
    }
}

/// Reads an API key from the route's alternative header.
fn key_of(route: &Route, headers: &HeaderMap) -> Option<Credentials> {
    let value = headers.get(route.key_header?)?.to_str().ok()?;
    (value.len() <= AUTHORIZATION_BYTES_MAX)
        .then(|| Credentials::Basic(KEY_USER.to_owned(), value.trim().to_owned()))
}

/// Rejects a write that another site may have made the browser send.
fn check_csrf_token(cookie: &str, headers: &HeaderMap) -> Result<(), Failure> {
    let given = headers.get(CSRF_HEADER).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match is_csrf_token(cookie, given) {
        true => Ok(()),
        false => Err(Failure::App(AppError::csrf())),
    }
}

fn account_header(headers: &HeaderMap) -> Result<Option<&str>, Failure> {
    let Some(value) = ACCOUNT_HEADERS.iter().find_map(|name| headers.get(name)) else {
        return Ok(None);
    };
    match value.to_str() {
        Ok("") => Ok(None),
        Ok(account) => Ok(Some(account)),
        Err(_) => Err(Failure::malformed("x-anchore-account must be ASCII text".to_owned())),
    }
}

async fn need(route: &Route, caller: &Identity, parts: &mut Parts) -> Result<Need, Failure> {
    match route.access {
        // The only writes that every user may make change their own credentials.
        Access::AnyUser if route.method != Method::Get => Ok(Need::Own),
        Access::Open | Access::AnyUser | Access::InNamedAccount(_) => Ok(Need::Any),
        Access::InAccount(permission) if caller.team_route.is_some() => {
            Ok(Need::InTeam(permission))
        }
        Access::InAccount(permission) => Ok(Need::In(caller.account.clone(), permission)),
        Access::InSystem(permission) => Ok(Need::System(permission)),
        Access::InPathAccount(permission) => {
            let malformed = || Failure::malformed("path: account_name is missing".to_owned());
            let params =
                RawPathParams::from_request_parts(parts, &()).await.map_err(|_| malformed())?;
            let named = params.iter().find(|(name, _)| *name == "account_name");
            let (_, account) = named.ok_or_else(malformed)?;
            Ok(Need::In(AccountName(account.to_owned()), permission))
        }
    }
}

fn check_media_type(route: &Route, headers: &HeaderMap) -> Result<(), Failure> {
    let expected = match route.request {
        Body::Json | Body::JsonObject => "application/json",
        Body::Form => "application/x-www-form-urlencoded",
        Body::Upload | Body::Parts => "multipart/form-data",
        Body::Bytes(media) => media,
        Body::Document(media) => {
            let usual = media.first().copied().unwrap_or_default();
            let given = media_type(headers);
            let known = media.iter().find(|known| given.eq_ignore_ascii_case(known));
            known.copied().unwrap_or(usual)
        }
        Body::Empty => return Ok(()),
    };
    if media_type(headers).eq_ignore_ascii_case(expected) {
        return Ok(());
    }
    Err(AppError::MediaType { expected }.into())
}

/// Returns the request's media type without parameters.
fn media_type(headers: &HeaderMap) -> &str {
    let given = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("");
    given.split(';').next().unwrap_or("").trim()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn media_types() {
        let route = kedge_api::routes::by_operation("add_image").unwrap();
        let check = |text: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            if let Some(text) = text {
                headers.insert(CONTENT_TYPE, HeaderValue::from_static(text));
            }
            check_media_type(route, &headers).is_ok()
        };
        assert!(check(Some("application/json")));
        assert!(check(Some("Application/JSON; charset=utf-8")));
        for bad in ["text/plain", "application/x-www-form-urlencoded", "application/jsonp", ""] {
            assert!(!check(Some(bad)), "{bad}");
        }
        assert!(!check(None), "a browser sends such a request to any site without asking");
    }
}
