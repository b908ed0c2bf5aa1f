//! Parses a node's error responses, in either of its two formats.

use kedge_api::error::{ApiError, ProblemDocument};
use std::fmt;
use std::time::Duration;

/// Error codes for which a retry may succeed, at this node or another. The status alone is not
/// enough: a node also returns 503 for a busy registry, and that error is not retried.
const TRANSIENT: [&str; 10] = [
    "no_leader",
    "no_quorum",
    "behind",
    "outcome_unknown",
    "overloaded",
    "account_overloaded",
    "busy",
    "stopping",
    "timeout",
    "unavailable",
];

/// An error response from a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// HTTP status.
    pub status: u16,
    /// The user-facing message.
    pub message: String,
    /// Individual validation errors.
    pub details: Vec<String>,
    /// The stable error code from the API contract.
    pub code: Option<String>,
    /// kedge's more specific code, such as `no_quorum`.
    pub kedge_code: Option<String>,
    /// The ID that the node assigned to the request.
    pub request_id: Option<String>,
    /// The `Retry-After` delay.
    pub retry_after: Option<Duration>,
    /// Whether the request had credentials.
    pub logged_in: bool,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Refusal {
    /// Parses an error body. The message is empty if the body is in neither of kedge's formats.
    pub(crate) fn read(status: u16, bytes: &[u8]) -> Self {
        let mut refusal = Self {
            status,
            message: String::new(),
            details: Vec::new(),
            code: None,
            kedge_code: None,
            request_id: None,
            retry_after: None,
            logged_in: false,
        };
        if let Ok(error) = serde_json::from_slice::<ApiError>(bytes) {
            let more = &error.detail.more;
            refusal.kedge_code = more.get("code").and_then(|code| code.as_str()).map(str::to_owned);
            let details = more.get("validation_details").and_then(|all| all.as_array());
            refusal.details = details
                .into_iter()
                .flatten()
                .map(|detail| detail.as_str().map_or_else(|| detail.to_string(), str::to_owned))
                .collect();
            refusal.message = error.message;
            refusal.code = error.detail.error_codes.into_iter().next().or(Some(error.error_type));
            refusal.request_id = error.anchore_request_id;
        } else if let Ok(problem) = serde_json::from_slice::<ProblemDocument>(bytes) {
            refusal.code = problem.stable_code().map(str::to_owned);
            refusal.kedge_code.clone_from(&refusal.code);
            refusal.message = problem.detail;
            refusal.request_id = problem.request_id;
        } else if let Ok(other) = serde_json::from_slice::<serde_json::Value>(bytes) {
            // In the contract, every field of an error is optional.
            other["message"].as_str().unwrap_or_default().clone_into(&mut refusal.message);
        }
        refusal
    }

    /// Returns true if a retry may succeed, at this node or another.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        let code = self.kedge_code.as_deref();
        matches!(self.status, 503 | 429) && code.is_none_or(|code| TRANSIENT.contains(&code))
    }
}

#[cfg(test)]
mod tests {
    use super::Refusal;

    #[test]
    fn an_error_needs_only_a_message() {
        assert_eq!(Refusal::read(500, br#"{"message":"disk full"}"#).message, "disk full");
    }

    #[test]
    fn both_error_bodies_are_read() {
        let api = br#"{"message":"no such image","httpcode":404,"code":404,"error_type":"NotFound",
            "detail":{"error_codes":["REGISTRY_IMAGE_NOT_FOUND"],"validation_details":["a",1]},
            "anchore_request_id":"r1"}"#;
        let refusal = Refusal::read(404, api);
        assert_eq!(refusal.message, "no such image");
        assert_eq!(refusal.details, ["a", "1"]);
        assert_eq!(refusal.code.as_deref(), Some("REGISTRY_IMAGE_NOT_FOUND"));
        assert_eq!(refusal.kedge_code, None);
        assert_eq!(refusal.request_id.as_deref(), Some("r1"));
        let problem =
            br#"{"type":"about:blank","title":"x","status":400,"detail":"bad page","code":"c"}"#;
        let refusal = Refusal::read(400, problem);
        assert_eq!((refusal.message.as_str(), refusal.code.as_deref()), ("bad page", Some("c")));
        assert_eq!(refusal.kedge_code.as_deref(), Some("c"));
        assert_eq!(Refusal::read(502, b"<html>").message, "");
    }

    #[test]
    fn only_transient_errors_are_retried() {
        let check = |status: u16, code: Option<&str>, expect: bool| {
            let mut refusal = Refusal::read(status, b"");
            refusal.kedge_code = code.map(str::to_owned);
            assert_eq!(refusal.is_transient(), expect, "{status} {code:?}");
        };
        check(503, Some("no_quorum"), true);
        check(503, None, true);
        check(429, Some("account_overloaded"), true);
        check(429, Some("throttled"), false);
        check(503, Some("rate_limited"), false);
        check(507, Some("disk_full"), false);
        check(502, None, false);
        check(500, Some("internal"), false);
    }
}
