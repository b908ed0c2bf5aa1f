//! The error type of all handlers. Each API renders it in its own format.

use kedge_actors::runtime::fault::Fault;
use kedge_cluster::{ProposeError, Unavailable};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::row::StateError;
use serde_json::{Map, Value};
use std::time::Duration;

/// `Display` is the message for the client, and contains no secrets. The cause of an internal error
/// is only logged.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    /// The credentials are missing or wrong. The error does not reveal which part is wrong.
    #[error("Unauthorized")]
    Unauthenticated,
    #[error("too many failed logins; try again in {retry_after_s} s")]
    Throttled { retry_after_s: u32 },
    #[error("too many pending logins; try again in {retry_after_s} s")]
    Busy { retry_after_s: u32 },
    /// A path, query, header or body cannot be parsed.
    #[error("{0}")]
    Malformed(String),
    /// The body has the wrong media type.
    #[error("Content-Type must be {expected}")]
    MediaType { expected: &'static str },
    /// The body exceeds `limit` bytes. `name` is the kind of body, in the plural.
    #[error("the request body exceeds the limit of {limit} bytes for {name}")]
    TooLarge { limit: usize, name: &'static str },
    /// The account's requests have exhausted the resource `limit`.
    #[error("too many concurrent requests from this account ({limit})")]
    AccountOverloaded { limit: &'static str },
    /// The handler rejected the request.
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// The state machine rejected the command.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The cluster cannot accept a command or confirm a read.
    #[error("{0}")]
    Outage(Box<Outage>),
    /// An actor, a registry or the storage failed.
    #[error("{}", fault_text(.0))]
    Fault(#[from] Fault),
}

/// See [`AppError::Refused`].
#[derive(Debug, Clone, PartialEq)]
pub struct Refusal {
    pub status: u16,
    /// Stable code in snake case.
    pub code: &'static str,
    /// The contract fixes many of these messages.
    pub message: String,
    /// Codes from the contract's list of error codes.
    pub error_codes: Vec<&'static str>,
    pub detail: Map<String, Value>,
}

/// The code of a node that lacks entries of its cluster's log.
pub const BEHIND: &str = "behind";

/// See [`AppError::Outage`]. The client may retry the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// 503, or 507 if the disk is full.
    pub status: u16,
    /// Stable code in snake case.
    pub code: &'static str,
    pub message: String,
    pub retry_after_s: u32,
    /// The last known leader.
    pub leader: Option<String>,
    /// The leader's API URL.
    pub leader_url: Option<String>,
}

impl std::fmt::Display for Outage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl Outage {
    fn new(reason: &Unavailable, message: String, retry_after: Duration) -> Self {
        let (status, code) = match reason {
            Unavailable::NoLeader | Unavailable::NotLeader { .. } => (503, "no_leader"),
            Unavailable::NoQuorum => (503, "no_quorum"),
            Unavailable::LeaderChanged | Unavailable::Timeout => (503, "outcome_unknown"),
            Unavailable::Overloaded => (503, "overloaded"),
            Unavailable::Behind => (503, BEHIND),
            Unavailable::OtherCluster { .. } => (503, "other_cluster"),
            Unavailable::DiskFull { .. } | Unavailable::PeerDiskFull { .. } => (507, "disk_full"),
        };
        let (leader, leader_url) = (None, None);
        Self { status, code, message, retry_after_s: seconds(retry_after), leader, leader_url }
    }

    pub(crate) fn isolated() -> Self {
        let message = "this node is isolated from its cluster and may have an outdated policy; send the \
             request to another node";
        Self::new(&Unavailable::Behind, message.to_owned(), Duration::from_secs(1))
    }

    /// No quorum confirmed in time that this node's state is current.
    pub(crate) fn no_quorum() -> Self {
        let message = "no quorum: a majority of the voters is unreachable; use stale=ok to read this \
             node's local state";
        let reason = Unavailable::NoQuorum;
        Self::new(&reason, message.to_owned(), Duration::from_secs(1))
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

const INTERNAL: u16 = 500;

fn fault_text(fault: &Fault) -> &str {
    // An internal error may contain paths and keys, so only the log gets its message.
    match (fault.status, fault.code.as_str()) {
        (INTERNAL, "document_unreadable") => {
            "a stored document is missing or corrupt; an administrator can find and repair it with \
             'kedgectl system repair'"
        }
        (INTERNAL, _) => "internal error",
        _ => &fault.message,
    }
}

impl AppError {
    pub(crate) fn refused(status: u16, code: &'static str, message: impl Into<String>) -> Self {
        let message = message.into();
        let (error_codes, detail) = (Vec::new(), Map::new());
        Self::Refused(Box::new(Refusal { status, code, message, error_codes, detail }))
    }

    /// The client tried to exchange a SAML assertion for a token.
    #[must_use]
    pub fn no_saml_tokens() -> Self {
        let text = "SAML assertions cannot be exchanged for tokens; log in through the console, or use \
             an API key";
        Self::refused(501, "not_implemented", text)
    }

    #[must_use]
    pub fn no_such_provider() -> Self {
        crate::access::providers::provider_not_found()
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::refused(400, "invalid", message)
    }

    /// A write request has a session cookie but no valid CSRF token.
    #[must_use]
    pub fn csrf() -> Self {
        let text = "X-CSRF-Token is missing or invalid; send the session's csrf_token with every write \
             request";
        Self::refused(403, "csrf_token", text)
    }

    #[must_use]
    pub fn not_found(code: &'static str, message: impl Into<String>) -> Self {
        Self::refused(404, code, message)
    }

    pub(crate) fn internal(message: impl Into<String>) -> Self {
        Self::Fault(Fault::permanent("internal", INTERNAL, message))
    }

    /// A command returned the wrong kind of response. The message omits the response, which may
    /// contain hashes and encrypted secrets.
    pub(crate) fn unexpected(expected: &str) -> Self {
        Self::internal(format!("unexpected command response: expected {expected}"))
    }

    pub(crate) fn with_codes(mut self, codes: &[&'static str]) -> Self {
        if let Self::Refused(refusal) = &mut self {
            refusal.error_codes = codes.to_vec();
        }
        self
    }

    pub(crate) fn with_detail(mut self, name: &str, value: Value) -> Self {
        if let Self::Refused(refusal) = &mut self {
            refusal.detail.insert(name.to_owned(), value);
        }
        self
    }

    /// Returns true if the request could not be read. Every API reports this as a problem document.
    #[must_use]
    pub const fn is_unreadable_request(&self) -> bool {
        matches!(self, Self::Malformed(_) | Self::MediaType { .. } | Self::TooLarge { .. })
    }

    /// Logs the cause of an internal error, which the response omits.
    pub fn log_cause(&self) {
        if let Some(cause) = self.internal_cause() {
            tracing::error!(error = cause, code = self.code(), "request failed");
        }
    }

    #[must_use]
    pub fn status(&self) -> u16 {
        match self {
            Self::Unauthenticated => 401,
            Self::Throttled { .. } => 429,
            Self::Busy { .. } => 503,
            Self::Malformed(_) => 400,
            Self::AccountOverloaded { .. } => 429,
            Self::MediaType { .. } => 415,
            Self::TooLarge { .. } => 413,
            Self::Refused(refusal) => refusal.status,
            Self::Rejected(rejection) => rejection.code.status(),
            Self::Outage(outage) => outage.status,
            // A 401 from a registry must not look like a rejection of the caller's own credentials.
            Self::Fault(fault) if fault.status == 401 => 400,
            Self::Fault(fault) => fault.status,
        }
    }

    /// Stable code in snake case.
    #[must_use]
    pub fn code(&self) -> &str {
        match self {
            Self::Unauthenticated => "unauthenticated",
            Self::Throttled { .. } => "throttled",
            Self::Busy { .. } => "busy",
            Self::AccountOverloaded { .. } => "account_overloaded",
            Self::Malformed(_) => "malformed_request",
            Self::MediaType { .. } => "unsupported_media_type",
            Self::TooLarge { .. } => "limit",
            Self::Refused(refusal) => refusal.code,
            Self::Rejected(rejection) => rejection.code.as_str(),
            Self::Outage(outage) => outage.code,
            Self::Fault(fault) => &fault.code,
        }
    }

    /// Returns the codes from the contract's list (`GET /v2/system/error-codes`).
    #[must_use]
    pub fn error_codes(&self) -> Vec<&'static str> {
        match self {
            Self::Unauthenticated | Self::Throttled { .. } | Self::Busy { .. } => Vec::new(),
            Self::Refused(refusal) => refusal.error_codes.clone(),
            Self::Rejected(rejection) if rejection.code == RejectionCode::FeedSyncRunning => {
                vec!["FEED_SYNC_ALREADY_IN_PROGRESS"]
            }
            Self::Rejected(_)
            | Self::Outage(_)
            | Self::Malformed(_)
            | Self::MediaType { .. }
            | Self::TooLarge { .. }
            | Self::AccountOverloaded { .. } => Vec::new(),
            Self::Fault(fault) => contract_code(&fault.code).into_iter().collect(),
        }
    }

    /// Returns additional fields for the error body.
    #[must_use]
    pub fn detail(&self) -> Map<String, Value> {
        match self {
            Self::Refused(refusal) => refusal.detail.clone(),
            Self::Outage(outage) => {
                let leader =
                    outage.leader.clone().map(|leader| ("leader".to_owned(), leader.into()));
                let url =
                    outage.leader_url.clone().map(|url| ("leader_url".to_owned(), url.into()));
                leader.into_iter().chain(url).collect()
            }
            Self::Unauthenticated
            | Self::Throttled { .. }
            | Self::Busy { .. }
            | Self::Rejected(_)
            | Self::Fault(_)
            | Self::Malformed(_)
            | Self::MediaType { .. }
            | Self::TooLarge { .. }
            | Self::AccountOverloaded { .. } => Map::new(),
        }
    }

    /// Returns the value for `Retry-After`.
    #[must_use]
    pub fn retry_after_s(&self) -> Option<u32> {
        match self {
            Self::Throttled { retry_after_s } | Self::Busy { retry_after_s } => {
                Some(*retry_after_s)
            }
            Self::Outage(outage) => Some(outage.retry_after_s),
            Self::Fault(fault) => fault.retry_after_s,
            Self::Unauthenticated
            | Self::Refused(_)
            | Self::Rejected(_)
            | Self::Malformed(_)
            | Self::MediaType { .. }
            | Self::TooLarge { .. }
            | Self::AccountOverloaded { .. } => None,
        }
    }

    /// Returns the cause of an internal error, which only the log may contain.
    #[must_use]
    pub fn internal_cause(&self) -> Option<&str> {
        match self {
            Self::Fault(fault) if fault.status == INTERNAL => Some(&fault.message),
            Self::Fault(_)
            | Self::Unauthenticated
            | Self::Throttled { .. }
            | Self::Busy { .. }
            | Self::Refused(_)
            | Self::Outage(_)
            | Self::Rejected(_)
            | Self::Malformed(_)
            | Self::MediaType { .. }
            | Self::TooLarge { .. }
            | Self::AccountOverloaded { .. } => None,
        }
    }
}

/// Maps a registry error to the contract's error code.
pub(crate) fn contract_code(code: &str) -> Option<&'static str> {
    match code {
        "registry_auth_failed" | "registry_realm_refused" => Some("REGISTRY_PERMISSION_DENIED"),
        "image_not_found" => Some("REGISTRY_IMAGE_NOT_FOUND"),
        "registry_unreachable"
        | "registry_timeout"
        | "registry_tls_failed"
        | "egress_refused"
        | "registry_unavailable"
        | "rate_limited"
        | "registry_redirect_refused" => Some("REGISTRY_NOT_ACCESSIBLE"),
        "not_a_registry" | "manifest_unsupported" | "registry_host_invalid" => {
            Some("REGISTRY_NOT_SUPPORTED")
        }
        "platform_missing" | "platform_not_found" => Some("OSARCH_MISMATCH"),
        "digest_mismatch" | "size_mismatch" | "registry_answer_too_large" | "not_an_image" => {
            Some("SKOPEO_UNKNOWN_ERROR")
        }
        _ => None,
    }
}

/// Whole seconds for `Retry-After`, at least one.
pub(crate) fn seconds(pause: Duration) -> u32 {
    u32::try_from(pause.as_millis().div_ceil(1000)).unwrap_or(u32::MAX).max(1)
}

impl From<ProposeError> for AppError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Rejected(rejection) => Self::Rejected(rejection),
            ProposeError::Unavailable { ref reason, retry_after } => {
                Self::Outage(Box::new(Outage::new(reason, error.to_string(), retry_after)))
            }
            ProposeError::TooLarge { .. }
            | ProposeError::Encode(_)
            | ProposeError::Random(_)
            | ProposeError::Stopped(_) => Self::Fault(error.into()),
        }
    }
}

impl From<StateError> for AppError {
    fn from(error: StateError) -> Self {
        Self::Fault(error.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_an_internal_error_is_hidden() {
        let error =
            AppError::from(Fault::permanent("state_unreadable", 500, "/var/lib/kedge: bad"));
        assert_eq!(error.to_string(), "internal error");
        assert_eq!(error.internal_cause(), Some("/var/lib/kedge: bad"));
        assert_eq!(error.status(), 500);
    }

    #[test]
    fn a_401_from_a_registry_becomes_a_400() {
        let error = AppError::from(Fault::permanent("registry_auth_failed", 401, "q.io refused"));
        assert_eq!(error.status(), 400);
        assert_eq!(error.error_codes(), ["REGISTRY_PERMISSION_DENIED"]);
        assert_eq!(error.to_string(), "q.io refused");
    }

    #[test]
    fn outages_have_a_retry_delay() {
        let gone = ProposeError::from(kedge_cluster::Unavailable::NoLeader);
        let error = AppError::from(gone);
        assert_eq!((error.status(), error.retry_after_s()), (503, Some(1)));
        let full = kedge_cluster::Unavailable::DiskFull { reserve_bytes: 1 };
        let error = AppError::from(ProposeError::from(full));
        assert_eq!((error.status(), error.retry_after_s()), (507, Some(10)));
    }
}
