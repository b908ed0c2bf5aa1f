//! `/api/v1` as Harbor's pluggable scanner specification has it.

mod report;
mod scans;

use crate::frame::context;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::status;
use axum::http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kedge_api::harbor::Operations;
use kedge_api::harbor::scans::{ERROR, ScannerError, ScannerErrorMessage};
use kedge_app::error::AppError;

/// The handlers of every route of this face.
pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().join(scans::handlers())
}

/// How the path of a report ends.
const REPORT: &str = "/report";
/// Tells Harbor when to come back.
const REFRESH_AFTER: HeaderName = HeaderName::from_static("refresh-after");
/// Seconds until a node is up, or has a leader again.
const OUTAGE_S: u32 = 3;

/// The report is not ready: Harbor asks again after so many seconds.
fn later(seconds: u32) -> Response {
    (StatusCode::FOUND, [(REFRESH_AFTER, HeaderValue::from(seconds))]).into_response()
}

/// The answer of a node that is starting. To a question for a report every other one than "not ready" ends
/// the scan; and without metadata Harbor leaves out the images that are pushed meanwhile, and tells nobody.
pub(crate) fn while_starting(path: &str) -> Option<Response> {
    if path == "/api/v1/metadata" {
        return Some(axum::Json(scans::metadata(None)).into_response());
    }
    (path.starts_with("/api/v1/scan/") && path.ends_with(REPORT)).then(|| later(OUTAGE_S))
}

/// The answer in place of a refusal that is over soon, to a question for a report.
pub(crate) fn while_busy() -> Option<Response> {
    let route = context::route();
    (route.starts_with("/api/v1/scan/") && route.ends_with(REPORT)).then(|| later(OUTAGE_S))
}

/// An error in Harbor's form, which it shows to whoever looks at the scan.
fn refusal(code: u16, message: String) -> Response {
    let body = ScannerError { error: ScannerErrorMessage { message } };
    let mut response = (status(code), axum::Json(body)).into_response();
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(ERROR));
    response
}

/// An error of a use case.
pub(crate) fn error_body(error: &AppError) -> Response {
    if let AppError::Unauthenticated = error {
        let text = "user name, password or API key is missing or wrong".to_owned();
        let mut response = refusal(401, text);
        let challenge = HeaderValue::from_static("basic realm=\"Authentication required\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        return response;
    }
    if error.status() == 503
        && let Some(later) = while_busy()
    {
        return later;
    }
    refusal(error.status(), error.to_string())
}
