//! Client errors.

use crate::Refusal;
use crate::limits::FAILOVER_TIMEOUT;
use std::error::Error as _;

/// An error creating a client or sending a request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// [`Options::urls`](crate::Options::urls) is empty.
    #[error("no node URL is configured")]
    NoNode,
    /// One of [`Options::certificates`](crate::Options::certificates) is invalid.
    #[error("{source}")]
    Certificate { source: rustls::Error },
    /// TLS cannot be set up.
    #[error("{source}")]
    Tls { source: rustls::Error },
    #[error("failed to create the HTTP client: {source}")]
    Setup { source: reqwest::Error },
    /// Generating an `Idempotency-Key` failed.
    #[error("failed to generate random bytes: {source}")]
    Random { source: getrandom::Error },
    /// The request body cannot be serialized as JSON.
    #[error("{source}")]
    Serialize { source: serde_json::Error },
    /// A path parameter would turn the request into one for another route.
    #[error("'{name}' is not a valid name or ID")]
    InvalidName { name: String },
    /// The connection failed or was interrupted.
    #[error("{node} cannot be reached: {}", innermost(source))]
    Unreachable { node: String, source: reqwest::Error },
    /// The node did not start to respond in time.
    #[error("{node} did not respond within {} seconds", FAILOVER_TIMEOUT.as_secs())]
    Timeout { node: String },
    /// The response exceeds the size limit.
    #[error("the response from {node} exceeds the limit of {limit} bytes")]
    TooLarge { node: String, limit: usize },
    /// The response does not match the API's schema.
    #[error("failed to parse the response from {node}: {source}")]
    InvalidResponse { node: String, source: serde_json::Error },
    /// The OpenID token of the pipeline or pod is unavailable.
    #[error("failed to get the job's OpenID token: {cause}")]
    JobToken { cause: String },
    /// The node returned an error response.
    #[error("{0}")]
    Refused(Box<Refusal>),
}

impl Error {
    /// Returns true if the same request may succeed later or at another node.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Timeout { .. } => true,
            Self::Refused(refusal) => refusal.is_transient(),
            Self::NoNode
            | Self::JobToken { .. }
            | Self::Certificate { .. }
            | Self::Tls { .. }
            | Self::Setup { .. }
            | Self::Random { .. }
            | Self::Serialize { .. }
            | Self::InvalidName { .. }
            | Self::TooLarge { .. }
            | Self::InvalidResponse { .. } => false,
        }
    }
}

/// Returns the message of the root cause.
fn innermost(error: &reqwest::Error) -> String {
    let mut cause = error.source();
    let mut text = String::from("connection failed");
    while let Some(inner) = cause {
        text = inner.to_string();
        cause = inner.source();
    }
    text
}
