//! Handles the `Idempotency-Key` header, which lets a client retry a write safely.

use crate::frame::errors::Failure;
use crate::frame::guard::Endpoint;
use crate::frame::handler::read_body;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;
use kedge_api::query::IDEMPOTENCY_KEY_CHARS_MAX;
use kedge_api::routes::{Method, Repeat, Route};
use kedge_app::identity::Identity;
use kedge_app::limits::POLICY_BODY_BYTES_MAX;
use kedge_app::repeat::Content;

const HEADER: HeaderName = HeaderName::from_static("idempotency-key");
/// Marks the response to a retry.
const REPLAYED: HeaderName = HeaderName::from_static("idempotency-replayed");

/// Returns the key of a write, if the client sent one. Reads ignore the header.
pub(crate) fn key(route: &Route, headers: &HeaderMap) -> Result<Option<String>, Failure> {
    let Some(value) = headers.get(HEADER) else { return Ok(None) };
    if route.method == Method::Get {
        return Ok(None);
    }
    if route.repeat == Repeat::Never {
        let text = "Idempotency-Key is not supported for uploads; send the request without it";
        return Err(Failure::malformed(text.to_owned()));
    }
    let key = value.to_str().unwrap_or_default();
    let is_visible = key.bytes().all(|byte| byte.is_ascii_graphic());
    if !(1..=IDEMPOTENCY_KEY_CHARS_MAX).contains(&key.len()) || !is_visible {
        let text = format!(
            "Idempotency-Key: must be 1 to {IDEMPOTENCY_KEY_CHARS_MAX} visible ASCII characters"
        );
        return Err(Failure::malformed(text));
    }
    // An idempotent operation needs no key, so its body need not be buffered.
    Ok((route.repeat == Repeat::WithKey).then(|| key.to_owned()))
}

/// Runs the handler so that a retry has no further effect.
pub(crate) async fn run(
    endpoint: &Endpoint,
    caller: &Identity,
    key: &str,
    request: Request,
) -> Result<Response, Failure> {
    let (parts, body) = request.into_parts();
    let target = format!("{} {}", parts.method, parts.uri);
    let read = Request::from_parts(parts.clone(), body);
    let body = read_body(read, POLICY_BODY_BYTES_MAX, "policies and other documents").await?;
    let repeat = kedge_app::repeat::repeat(
        &endpoint.server.app,
        caller,
        key,
        &Content { target: &target, body: &body },
    )?;
    let is_repeated = repeat.is_repeated();
    let request = Request::from_parts(parts, Body::from(body));
    let mut response = repeat.scope(endpoint.handle(request)).await;
    if is_repeated {
        response.headers_mut().insert(REPLAYED, HeaderValue::from_static("true"));
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_api::routes::by_operation;

    #[test]
    fn keys() {
        let check = |operation: &str, text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(HEADER, HeaderValue::from_bytes(text.as_bytes()).unwrap());
            key(by_operation(operation).unwrap(), &headers)
        };
        assert_eq!(check("add_image", "a-1").unwrap().as_deref(), Some("a-1"));
        assert_eq!(check("list_images", "a b").unwrap(), None);
        for bad in ["", "a b", "\u{e4}", &"x".repeat(IDEMPOTENCY_KEY_CHARS_MAX + 1)] {
            assert!(check("add_image", bad).is_err(), "{bad}");
        }
        assert!(check("import_feeds", "a").is_err());
        // Using the key would require buffering a document of up to hundreds of megabytes.
        assert_eq!(check("add_vex_document", "a").unwrap(), None);
        assert_eq!(key(by_operation("add_image").unwrap(), &HeaderMap::new()).unwrap(), None);
    }
}
