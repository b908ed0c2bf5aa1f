//! The error format of the Anchore API: the union of the fields that its clients read.

use crate::frame::context::RequestContext;
use crate::frame::errors::status;
use axum::response::{IntoResponse, Response};
use kedge_api::error::{ApiError, ErrorDetail};
use kedge_app::error::AppError;

/// Returns the error class for an HTTP status.
fn error_type(status: u16) -> &'static str {
    match status {
        400 => "BadRequest",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "NotFound",
        406 => "NotAcceptable",
        409 => "Conflict",
        412 => "PreconditionFailed",
        413 => "PayloadTooLarge",
        422 => "UnprocessableEntity",
        429 => "TooManyRequests",
        501 => "NotImplemented",
        502 => "BadGateway",
        503 => "ServiceUnavailable",
        504 => "GatewayTimeout",
        507 => "InsufficientStorage",
        _ => "InternalServerError",
    }
}

pub(crate) fn error_body(error: &AppError) -> Response {
    let code = error.status();
    let mut detail = ErrorDetail { error_codes: Vec::new(), more: error.detail() };
    detail.error_codes = error.error_codes().into_iter().map(str::to_owned).collect();
    detail.more.entry("code").or_insert_with(|| error.code().into());
    let mut body = ApiError::new(code, error_type(code), error.to_string());
    body.detail = detail;
    let request_id = RequestContext::current().request_id;
    if !request_id.is_empty() {
        body = body.with_request_id(request_id);
    }
    (status(code), axum::Json(body)).into_response()
}
