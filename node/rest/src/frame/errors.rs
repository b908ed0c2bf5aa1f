//! Converts errors to responses. Each API has its own format for handler errors. Routing errors and
//! unreadable requests are problem documents in every API, because agents rely on that to distinguish
//! an outdated server from a rejection.

use crate::frame::context::{self, RequestContext};
use crate::frame::harbor::while_busy;
use crate::frame::refusals::OverLimit;
use crate::limits::{BODY_IDLE_TIMEOUT, RETRY_AFTER_S};
use axum::http::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use kedge_api::error::ProblemDocument;
use kedge_app::error::{AppError, BEHIND};

#[derive(Debug)]
pub(crate) enum Failure {
    App(AppError),
    UnknownRoute,
    /// The path exists, but not with this method.
    UnknownMethod,
    /// The operation is deliberately unsupported, for this reason.
    LeftOut(&'static str),
    /// The concurrency limit named `limit` is reached.
    Overloaded {
        limit: &'static str,
    },
    Timeout,
    /// The client stopped sending the body.
    BodyStalled,
    Panicked,
}

impl Failure {
    pub(crate) fn malformed(text: String) -> Self {
        Self::App(AppError::Malformed(text))
    }
}

impl From<AppError> for Failure {
    fn from(error: AppError) -> Self {
        Self::App(error)
    }
}

/// Renders a handler error in the format of one API.
pub(crate) type ErrorBody = fn(&AppError) -> Response;

pub(crate) fn status(code: u16) -> StatusCode {
    StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

fn with_retry(mut response: Response, seconds: Option<u32>) -> Response {
    if let Some(seconds) = seconds {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

fn problem(document: ProblemDocument) -> Response {
    let id = RequestContext::current().request_id;
    let document = if id.is_empty() { document } else { document.with_request_id(id) };
    let document = if context::is_contract() { document.for_contract() } else { document };
    let mut response = (status(document.status), axum::Json(document)).into_response();
    let media = HeaderValue::from_static("application/problem+json");
    response.headers_mut().insert(CONTENT_TYPE, media);
    response
}

fn over_limit(document: ProblemDocument) -> Response {
    let mut response = with_retry(problem(document), Some(RETRY_AFTER_S));
    response.extensions_mut().insert(OverLimit);
    response
}

fn titled(code: u16, detail: impl Into<String>) -> ProblemDocument {
    let title = status(code).canonical_reason().unwrap_or("Error");
    let mut document = ProblemDocument::new(code, title, detail);
    document.message = Some(document.detail.clone());
    document
}

/// The contract's response to missing or wrong credentials, for every method.
fn unauthorized() -> Response {
    let mut response = (StatusCode::UNAUTHORIZED, "Unauthorized").into_response();
    let challenge = HeaderValue::from_static("basic realm=\"Authentication required\"");
    response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    response
}

pub(crate) fn problem_body(error: &AppError) -> Response {
    let mut document = titled(error.status(), error.to_string()).with_code(error.code());
    let hint = |name: &str| Some(error.detail().get(name)?.as_str()?.to_owned());
    (document.leader, document.leader_url) = (hint("leader"), hint("leader_url"));
    problem(document)
}

/// Renders a handler error with `body`, unless all APIs share a format for that error.
pub(crate) fn app_failure(error: &AppError, body: ErrorBody) -> Response {
    if let AppError::Unauthenticated = error {
        // An API may have its own 401 response.
        let own = body(error);
        let is_whole = own.headers().contains_key(WWW_AUTHENTICATE);
        return if is_whole { own } else { unauthorized() };
    }
    if error.is_unreadable_request() {
        return problem_body(error);
    }
    error.log_cause();
    let mut response = with_retry(body(error), error.retry_after_s());

    // A new connection may reach a node that is up to date.
    if error.code() == BEHIND {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let is_busy = matches!(
            self,
            Self::Overloaded { .. } | Self::App(AppError::AccountOverloaded { .. }) | Self::Timeout
        );
        if let (true, Some(later)) = (is_busy, while_busy()) {
            return later;
        }
        match self {
            Self::App(error @ AppError::AccountOverloaded { .. }) => {
                over_limit(titled(error.status(), error.to_string()).with_code(error.code()))
            }
            Self::App(error) => app_failure(&error, context::error_body()),
            Self::UnknownRoute => problem(ProblemDocument::unknown_route()),
            Self::UnknownMethod => problem(ProblemDocument::unknown_method()),
            Self::LeftOut(reason) => {
                let text = format!("kedge does not support this operation: {reason}");
                problem(titled(501, text).with_code("not_implemented").for_contract())
            }
            Self::Overloaded { limit } => {
                let text = format!("too many concurrent requests ({limit})");
                let document = titled(503, text).with_code("overloaded");
                over_limit(document)
            }
            Self::Timeout => with_retry(
                problem(titled(503, "the request timed out").with_code("timeout")),
                Some(RETRY_AFTER_S),
            ),
            Self::BodyStalled => {
                let seconds = BODY_IDLE_TIMEOUT.as_secs();
                let text = format!(
                    "no request body data was received for {seconds} s; send the request again"
                );
                problem(titled(408, text).with_code("timeout"))
            }
            Self::Panicked => problem(titled(500, "internal error").with_code("internal")),
        }
    }
}
