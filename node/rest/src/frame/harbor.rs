//! Errors of Harbor's scanner adapter API, and its responses while a node cannot serve requests.

use crate::frame::context;
use crate::frame::handler::respond;
use axum::http::HeaderValue;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::{IntoResponse, Response};
use kedge_app::error::AppError;
use kedge_app::runtime::harbor::adapter::{harbor_error_response, metadata, retry_later_response};

const REPORT: &str = "/report";
/// Seconds until a node has probably started or has a leader again.
const OUTAGE_S: u32 = 3;

/// Responds while the node starts. Any response to a report request other than "not ready" fails the
/// scan, and without metadata Harbor silently skips the images that are pushed in the meantime.
pub(crate) fn while_starting(path: &str) -> Option<Response> {
    if path == "/api/v1/metadata" {
        return Some(axum::Json(metadata(None)).into_response());
    }
    (path.starts_with("/api/v1/scan/") && path.ends_with(REPORT))
        .then(|| respond(retry_later_response(OUTAGE_S)))
}

/// Returns "not ready" in place of a transient error, if the request is for a report.
pub(crate) fn while_busy() -> Option<Response> {
    let route = context::route();
    (route.starts_with("/api/v1/scan/") && route.ends_with(REPORT))
        .then(|| respond(retry_later_response(OUTAGE_S)))
}

pub(crate) fn error_body(error: &AppError) -> Response {
    if let AppError::Unauthenticated = error {
        let text = "user name, password or API key is missing or wrong".to_owned();
        let mut response = respond(harbor_error_response(401, text));
        let challenge = HeaderValue::from_static("basic realm=\"Authentication required\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        return response;
    }
    if error.status() == 503
        && let Some(retry_later_response) = while_busy()
    {
        return retry_later_response;
    }
    respond(harbor_error_response(error.status(), error.to_string()))
}
