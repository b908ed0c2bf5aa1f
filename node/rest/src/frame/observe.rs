//! Wraps every request, including those for unknown routes: request ID, span, metrics, panic handling
//! and common response headers.

use crate::Interface;
use crate::frame::context::{RequestContext, is_request_id, new_request_id};
use crate::frame::errors::Failure;
use crate::frame::refusals::OverLimit;
use axum::extract::Request;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, REFERRER_POLICY,
    STRICT_TRANSPORT_SECURITY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use kedge_app::runtime::admission::WEBHOOK_KEY_PREFIX;
use std::borrow::Cow;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::time::Instant;
use tower::Service as _;
use tracing::Instrument as _;

const REQUEST_ID: HeaderName = HeaderName::from_static("anchore-request-id");

/// Maps a method to a fixed set of metric labels, because clients can send any method.
fn method_word(method: &Method) -> &'static str {
    match method.as_str() {
        "GET" => "GET",
        "HEAD" => "HEAD",
        "POST" => "POST",
        "PUT" => "PUT",
        "PATCH" => "PATCH",
        "DELETE" => "DELETE",
        "OPTIONS" => "OPTIONS",
        _ => "other",
    }
}

/// Redacts keys in a path. Some callers cannot send a key anywhere else.
fn without_keys(path: &str) -> Cow<'_, str> {
    if !path.contains(WEBHOOK_KEY_PREFIX) {
        return Cow::Borrowed(path);
    }
    let hide = |part| if str::contains(part, WEBHOOK_KEY_PREFIX) { "…" } else { part };
    Cow::Owned(path.split('/').map(hide).collect::<Vec<_>>().join("/"))
}

pub(crate) async fn observe(interface: Interface, request: Request) -> Response {
    let Interface { server, mut router, source } = interface;
    let begun = Instant::now();
    let source = server.proxies.client(source, request.headers());
    let given = request.headers().get(&REQUEST_ID).and_then(|value| value.to_str().ok());
    let request_id =
        given.filter(|id| is_request_id(id)).map_or_else(new_request_id, str::to_owned);
    let method = method_word(request.method());
    // The query is omitted, because a client may have put a token in it.
    let span = tracing::info_span!(
        "request",
        request_id,
        method,
        path = without_keys(request.uri().path()).as_ref(),
        account = tracing::field::Empty,
        user = tracing::field::Empty,
    );
    let context = RequestContext { request_id: request_id.clone() };
    let work = async {
        // Routing must see the normalized path.
        match AssertUnwindSafe(router.call(tolerate_slashes(request))).catch_unwind().await {
            Ok(Ok(response)) => response,
            Err(_) => {
                tracing::error!("request handler panicked");
                Failure::Panicked.into_response()
            }
        }
    };
    let answering = context.scope(source, work);
    let (mut response, route) = match span.is_disabled() {
        true => answering.await,
        false => answering.instrument(span.clone()).await,
    };
    let (status, elapsed) = (response.status().as_u16(), begun.elapsed());
    server.metrics.answered(route, method, status, elapsed);
    let duration_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
    let is_refusal = response.extensions().get::<OverLimit>().is_some();
    if !is_refusal || server.refusals.may_log(begun + elapsed) {
        span.in_scope(|| tracing::info!(route, status, duration_ms, "request answered"));
    }
    let delay = if is_refusal { server.refusals.delay(begun + elapsed) } else { Duration::ZERO };
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    add_headers(&mut response, request_id);
    if source.is_secure {
        // Browsers will not use plain HTTP for this host for one year.
        let value = HeaderValue::from_static("max-age=31536000");
        response.headers_mut().insert(STRICT_TRANSPORT_SECURITY, value);
    }
    response
}

/// See [`add_headers`].
const HEADERS_ADDED: usize = 6;

fn add_headers(response: &mut Response, request_id: String) {
    let is_empty = response.status() == StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.reserve(if is_empty { 1 } else { HEADERS_ADDED });
    if let Ok(mut id) = HeaderValue::try_from(request_id) {
        // Each value is unique. Indexing it would evict useful entries from the HTTP/2 header table.
        id.set_sensitive(true);
        headers.insert(REQUEST_ID, id);
    }
    if is_empty {
        // Only writes get this status, so a browser has nothing to display, cache or misinterpret. The
        // response must not have a length (RFC 9110, section 8.6).
        headers.remove(CONTENT_LENGTH);
        return;
    }
    for (name, value) in [
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "DENY"),
        (CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"),
        (REFERRER_POLICY, "no-referrer"),
        (CACHE_CONTROL, "no-store"),
    ] {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
}

/// Collapses leading slashes, because agents append `/version` to a URL that ends in a slash. Removes
/// a trailing slash, because base URLs are written both ways.
fn tolerate_slashes(mut request: Request) -> Request {
    let uri = request.uri();
    let is_clean = |path: &str| !path.starts_with("//") && (path == "/" || !path.ends_with('/'));
    if is_clean(uri.path()) {
        return request;
    }
    let path = format!("/{}", uri.path().trim_matches('/'));
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    if let Ok(clean) = format!("{path}{query}").parse::<Uri>() {
        *request.uri_mut() = clean;
    }
    request
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;

    #[test]
    fn slashes_at_the_start() {
        for (uri, expect) in [
            ("//version", "/version"),
            ("///v2/images?a=//b", "/v2/images?a=//b"),
            ("/v2//images", "/v2//images"),
            ("/v2/", "/v2"),
            ("/v2/images/?a=b/", "/v2/images?a=b/"),
            ("/", "/"),
            ("//", "/"),
        ] {
            let mut request = Request::new(Body::empty());
            *request.uri_mut() = Uri::builder().path_and_query(uri).build().unwrap();
            assert_eq!(tolerate_slashes(request).uri().to_string(), expect);
        }
    }
}
