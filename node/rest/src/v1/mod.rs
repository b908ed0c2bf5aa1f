//! The Anchore Engine API (v1), as a translation to and from v2. A request has the limits, permissions
//! and audit records of its v2 counterpart.

mod check;
mod policy;
mod table;
mod words;

use crate::frame::errors::Failure;
use crate::frame::handler::read_body;
use crate::limits::{REQUEST_TIMEOUT, TRANSLATED_BYTES_MAX};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, RETRY_AFTER};
use axum::http::{Extensions, HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use kedge_app::error::AppError;
use kedge_app::limits::POLICY_BODY_BYTES_MAX;
use kedge_task::spawn_blocking;
use serde_json::Value;
use table::{Answer, Row, Sent};
use tokio::time::{Instant, timeout};
use tower::ServiceExt as _;

/// Adds the v1 routes to the router.
pub(crate) fn beside(router: Router) -> Router {
    let inner = router.clone();
    let answer = move |request: Request| {
        let inner = inner.clone();
        async move { translate(inner, request).await.unwrap_or_else(IntoResponse::into_response) }
    };
    router.route("/v1", get(|| async { axum::Json("v1") })).route("/v1/{*path}", any(answer))
}

async fn translate(inner: Router, request: Request) -> Result<Response, Failure> {
    let path = request.uri().path().strip_prefix("/v1").unwrap_or_default().to_owned();
    let (row, values) = table::find(request.method(), &path)?;
    let began = Instant::now();
    let query = words::query(request.uri().query().unwrap_or_default(), row);
    let login = login(request.headers());
    let is_read = !matches!(row.sent, Sent::Same);
    if is_read && let Some(refused) = refused(&inner, &login).await {
        // Reject the caller before reading any of the body.
        return Ok(refused);
    }
    let place = row.place(&values);
    let sent = sent(request, row, &place, &query);
    let request = timeout(REQUEST_TIMEOUT, sent).await.map_err(|_| Failure::Timeout)??;
    let response = ask(&inner, request).await;
    if !response.status().is_success() {
        return Ok(response);
    }
    let (mut parts, body) = response.into_parts();
    let bytes = to_bytes(body, TRANSLATED_BYTES_MAX).await;
    let bytes = bytes.map_err(|_| AppError::TooLarge {
        limit: TRANSLATED_BYTES_MAX,
        name: "v1 API responses",
    })?;
    parts.headers.remove(CONTENT_LENGTH);
    let read = move || (serde_json::from_slice::<Value>(&bytes), bytes);
    let (answer, bytes) = spawn_blocking(read).await.map_err(|_| Failure::Panicked)?;
    let Ok(answer) = answer else {
        // The v2 response has no body.
        if let Answer::Done(word) = row.answer {
            return Ok((StatusCode::OK, axum::Json(word)).into_response());
        }
        return Ok(Response::from_parts(parts, Body::from(bytes)));
    };
    let more = match more(&inner, login, row, &answer).await {
        Ok(more) => more,
        Err(busy) => return Ok(busy),
    };
    let reshape = move || serde_json::to_vec(&row.answer.reshape(answer, more, began.elapsed()));
    let bytes = spawn_blocking(reshape).await.map_err(|_| Failure::Panicked)?;
    Ok(Response::from_parts(parts, Body::from(bytes.map_err(|_| Failure::Panicked)?)))
}

/// Returns the error response if the caller fails authentication.
async fn refused(inner: &Router, login: &HeaderMap) -> Option<Response> {
    let mut request = Request::new(Body::empty());
    *request.headers_mut() = login.clone();
    *request.uri_mut() = Uri::from_static("/v2/user");
    let response = ask(inner, request).await;
    (response.status() == StatusCode::UNAUTHORIZED).then_some(response)
}

async fn ask(inner: &Router, request: Request) -> Response {
    // The router's error type is `!`.
    inner.clone().oneshot(request).await.unwrap_or_else(|never| match never {})
}

/// Translates the request to v2.
async fn sent(request: Request, row: &Row, path: &str, query: &str) -> Result<Request, Failure> {
    let uri = if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") };
    let uri: Uri =
        uri.parse().map_err(|_| Failure::malformed("invalid request path".to_owned()))?;
    let (mut parts, body) = request.into_parts();
    parts.uri = uri;
    // Routers store path parameters in the extensions. The inner router must not see this one's.
    parts.extensions = Extensions::new();
    if let Sent::Same = row.sent {
        return Ok(Request::from_parts(parts, body));
    }
    let request = Request::from_parts(parts.clone(), body);
    let bytes = read_body(request, POLICY_BODY_BYTES_MAX, "policies and other documents").await?;
    parts.headers.remove(CONTENT_LENGTH);
    // Invalid JSON is passed on, and the v2 handler rejects it.
    let body = match serde_json::from_slice::<Value>(&bytes) {
        Ok(document) => Body::from(row.sent.reshape(document).to_string()),
        Err(_) => Body::from(bytes),
    };
    Ok(Request::from_parts(parts, body))
}

/// Copies the headers that authenticate the caller, for an additional request.
fn login(headers: &HeaderMap) -> HeaderMap {
    let is_wanted = |name: &str| {
        [AUTHORIZATION.as_str(), COOKIE.as_str(), "x-anchore-account", "x-kedge-account"]
            .contains(&name)
    };
    let kept = headers.iter().filter(|(name, _)| is_wanted(name.as_str()));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Fetches data that v1 includes in a response but v2 serves separately, or returns a retry error.
async fn more(
    inner: &Router,
    login: HeaderMap,
    row: &Row,
    answer: &Value,
) -> Result<Value, Response> {
    let path = if let Answer::Check = row.answer {
        format!("/v2/images/{}", answer["image_digest"].as_str().unwrap_or_default())
    } else if let Answer::Synced = row.answer {
        "/v2/system/feeds".to_owned()
    } else {
        return Ok(Value::Null);
    };
    let mut request = Request::new(Body::empty());
    *request.method_mut() = Method::GET;
    *request.headers_mut() = login;
    let Ok(uri) = path.parse() else { return Ok(Value::Null) };
    *request.uri_mut() = uri;
    let response = ask(inner, request).await;
    // A check can be retried, and must not report a wrong image ID. A sync has already happened.
    if matches!(row.answer, Answer::Check) && response.headers().contains_key(RETRY_AFTER) {
        return Err(response);
    }
    let is_json = response.headers().get(CONTENT_TYPE).is_some_and(|it| it == "application/json");
    if !response.status().is_success() || !is_json {
        return Ok(Value::Null);
    }
    let bytes = to_bytes(response.into_body(), TRANSLATED_BYTES_MAX).await.unwrap_or_default();
    Ok(serde_json::from_slice(&bytes).unwrap_or_default())
}
