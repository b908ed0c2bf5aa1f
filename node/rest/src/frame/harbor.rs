//! Errors of Harbor's scanner adapter API, and its responses while a node cannot serve requests.

use crate::frame::context;
use crate::frame::handler::respond;
use axum::http::HeaderValue;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::{IntoResponse, Response};
use kedge_app::error::AppError;
use kedge_app::runtime::harbor::adapter::{later, metadata, refusal};

/// How the path of a report ends.
const REPORT: &str = "/report";
/// Seconds until a node is up, or has a leader again.
const OUTAGE_S: u32 = 3;

/// The answer of a node that is starting. To a question for a report every other one than "not ready" ends
/// the scan; and without metadata Harbor leaves out the images that are pushed meanwhile, and tells nobody.
pub(crate) fn while_starting(path: &str) -> Option<Response> {
    if path == "/api/v1/metadata" {
        return Some(axum::Json(metadata(None)).into_response());
    }
    (path.starts_with("/api/v1/scan/") && path.ends_with(REPORT)).then(|| respond(later(OUTAGE_S)))
}

/// The answer in place of a refusal that is over soon, to a question for a report.
pub(crate) fn while_busy() -> Option<Response> {
    let route = context::route();
    (route.starts_with("/api/v1/scan/") && route.ends_with(REPORT))
        .then(|| respond(later(OUTAGE_S)))
}

/// An error of a use case.
pub(crate) fn error_body(error: &AppError) -> Response {
    if let AppError::Unauthenticated = error {
        let text = "user name, password or API key is missing or wrong".to_owned();
        let mut response = respond(refusal(401, text));
        let challenge = HeaderValue::from_static("basic realm=\"Authentication required\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        return response;
    }
    if error.status() == 503
        && let Some(later) = while_busy()
    {
        return later;
    }
    respond(refusal(error.status(), error.to_string()))
}
