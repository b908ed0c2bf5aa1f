//! Responses during startup: the node is live, and reports why it is not ready.
//!
//! Without a response, load balancers and clients would wait for their timeouts.

use crate::frame::anchore_errors::error_body;
use crate::frame::errors::app_failure;
use crate::frame::harbor::while_starting;
use axum::extract::Request;
use axum::http::header::{ACCEPT, REFRESH, RETRY_AFTER};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use kedge_api::routes::{Probe, all};
use kedge_app::error::{AppError, Outage};
use parking_lot::Mutex;
use std::sync::Arc;

/// Serves requests while the node has no state yet. Clones share the status text.
#[derive(Debug, Clone, Default)]
pub struct Starting(Arc<Mutex<String>>);

impl Starting {
    /// Sets the text that describes the current startup step.
    pub fn say(&self, what: impl Into<String>) {
        *self.0.lock() = what.into();
    }

    pub fn answer<B>(&self, request: &Request<B>) -> Response {
        let what = self.0.lock().clone();
        let path = request.uri().path();
        let route = all().find(|route| route.path == path || route.alias == Some(path));
        match route.and_then(|route| route.probe) {
            Some(Probe::Liveness) => "ok".into_response(),
            Some(Probe::Readiness) => {
                let text = format!("[-] starting {what}\nnot ready\n");
                (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
            }
            // Includes `/health`, because a script that waits for it sends requests next.
            None => {
                if let Some(later) = while_starting(path) {
                    return later;
                }
                let message = format!("the node is starting: {what}");
                if is_page(request) {
                    let headers = [(REFRESH, "2"), (RETRY_AFTER, "1")];
                    return (StatusCode::SERVICE_UNAVAILABLE, headers, message).into_response();
                }

                let outage = Outage {
                    status: StatusCode::SERVICE_UNAVAILABLE.as_u16(),
                    code: "starting",
                    message,
                    retry_after_s: 1,
                    leader: None,
                    leader_url: None,
                };
                app_failure(&AppError::Outage(Box::new(outage)), error_body)
            }
        }
    }
}

/// Returns true for a browser's request for a page, which can reload itself.
fn is_page<B>(request: &Request<B>) -> bool {
    let accepted = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
    let is_console = request.uri().path() == "/" || request.uri().path().starts_with("/console");

    is_console
        && request.method() == Method::GET
        && accepted.is_some_and(|types| types.contains("text/html"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_starting_node_lives_and_is_not_ready() {
        let starting = Starting::default();
        starting.say("waiting for its disk");
        let status = |path: &str| {
            let request = Request::get(path).body(()).unwrap();
            starting.answer(&request).status().as_u16()
        };
        assert_eq!(["/livez", "/healthz"].map(status), [200, 200]);
        for path in ["/readyz", "/readyz/write", "/health", "/v2/images"] {
            assert_eq!(status(path), 503, "{path}");
        }
        assert_eq!(status("/api/v1/scan/x/report"), 302, "any other answer ends the scan");
        assert_eq!(status("/api/v1/metadata"), 200, "else Harbor leaves out what is pushed");
        let refused = starting.answer(&Request::get("/v2/images").body(()).unwrap());
        assert_eq!(refused.headers()["retry-after"], "1");
    }

    #[test]
    fn a_browser_gets_text_that_reloads() {
        let request = Request::get("/console/").header(ACCEPT, "text/html").body(()).unwrap();
        let response = Starting::default().answer(&request);

        assert_eq!(response.headers()["content-type"], "text/plain; charset=utf-8");
        assert_eq!(response.headers()["refresh"], "2");
    }
}
