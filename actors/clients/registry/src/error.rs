//! Registry errors with stable codes. Messages include hosts but never secrets: no URL query,
//! header value or free text from the registry is repeated.

use kedge_artifact::digest::Digest;
use std::time::Duration;

/// A failed registry operation. `host` fields include the port, and `reference` fields are a
/// repository with a tag or digest.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The connection failed or was interrupted.
    #[error("registry {host} cannot be reached: {what}")]
    Unreachable { host: String, what: String },
    #[error("request to registry {host} timed out: {what}")]
    Timeout { host: String, what: String },
    /// The TLS handshake failed, for example because of the certificate.
    #[error("TLS connection to {host} failed: {what}")]
    TlsFailed { host: String, what: String },
    /// The credentials were rejected or are missing.
    #[error("registry {host} denied access: {what}")]
    AuthFailed { host: String, what: String },
    /// The registry's token server is not trusted to receive the credentials.
    #[error(
        "registry {registry} requested that credentials be sent to {realm}, which is not a trusted token \
         server for this registry"
    )]
    RealmRefused {
        registry: String,
        /// The token server's host.
        realm: String,
    },
    /// The egress rules block the address.
    #[error("connection to {host} refused by the egress rules: {what}")]
    EgressRefused {
        host: String,
        /// The address and its class.
        what: String,
    },
    #[error("redirect from {host} refused: {what}")]
    RedirectRefused {
        /// The host that sent the redirect.
        host: String,
        what: String,
    },
    /// The repository, tag, manifest or blob does not exist or is not visible to these credentials.
    #[error("{reference} was not found at registry {host}")]
    NotFound { host: String, reference: String },
    /// The content does not match the requested digest.
    #[error("{what} has digest {actual}, not {expected}")]
    DigestMismatch {
        /// The manifest or blob, with its repository.
        what: String,
        expected: Digest,
        actual: Digest,
    },
    /// The content's size differs from its descriptor.
    #[error("{what} has {actual} bytes, but its descriptor specifies {expected}")]
    SizeMismatch {
        /// The blob, with its repository.
        what: String,
        expected: u64,
        /// The announced or received size.
        actual: u64,
    },
    #[error("manifest of {reference} is not supported: {what}")]
    ManifestUnsupported { reference: String, what: String },
    #[error("rate limit exceeded for registry {host}")]
    RateLimited {
        host: String,
        /// The `Retry-After` delay, already capped.
        retry_after: Option<Duration>,
    },
    /// A 408 or 5xx response.
    #[error("registry {host} returned status {status}")]
    Unavailable {
        host: String,
        status: u16,
        /// The `Retry-After` delay, already capped.
        retry_after: Option<Duration>,
    },
    /// The response does not follow the registry protocol.
    #[error("{host} did not respond like a registry: {what}")]
    NotARegistry { host: String, what: String },
    /// A response exceeds a limit.
    #[error("{what} from {host} exceeds the limit of {limit} {name}")]
    TooLarge {
        host: String,
        what: String,
        limit: u64,
        /// The unit of the limit, such as `bytes`.
        name: &'static str,
    },
    /// The host of an [`crate::Endpoint`] is not a host with an optional port.
    #[error("invalid registry host '{0}'; expected HOST or HOST:PORT")]
    HostInvalid(String),
    /// The client could not be built from its options, or the settings for obtaining cloud
    /// credentials are missing or invalid.
    #[error("cannot set up the registry client: {0}")]
    Setup(String),
}

impl Error {
    /// Returns the stable error code, in snake case.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Unreachable { .. } => "registry_unreachable",
            Self::Timeout { .. } => "registry_timeout",
            Self::TlsFailed { .. } => "registry_tls_failed",
            Self::AuthFailed { .. } => "registry_auth_failed",
            Self::RealmRefused { .. } => "registry_realm_refused",
            Self::EgressRefused { .. } => "egress_refused",
            Self::RedirectRefused { .. } => "registry_redirect_refused",
            Self::NotFound { .. } => "image_not_found",
            Self::DigestMismatch { .. } => "digest_mismatch",
            Self::SizeMismatch { .. } => "size_mismatch",
            Self::ManifestUnsupported { .. } => "manifest_unsupported",
            Self::RateLimited { .. } => "rate_limited",
            Self::Unavailable { .. } => "registry_unavailable",
            Self::NotARegistry { .. } => "not_a_registry",
            Self::TooLarge { .. } => "registry_answer_too_large",
            Self::HostInvalid(_) => "registry_host_invalid",
            Self::Setup(_) => "registry_client_setup",
        }
    }

    /// Returns true if the same request may succeed later. All retry decisions use this method.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::Timeout { .. }
            | Self::RateLimited { .. }
            | Self::Unavailable { .. } => true,
            Self::TlsFailed { .. }
            | Self::AuthFailed { .. }
            | Self::RealmRefused { .. }
            | Self::EgressRefused { .. }
            | Self::RedirectRefused { .. }
            | Self::NotFound { .. }
            | Self::DigestMismatch { .. }
            | Self::SizeMismatch { .. }
            | Self::ManifestUnsupported { .. }
            | Self::NotARegistry { .. }
            | Self::TooLarge { .. }
            | Self::HostInvalid(_)
            | Self::Setup(_) => false,
        }
    }

    /// Returns the delay that the registry requested, capped.
    #[must_use]
    pub const fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::RateLimited { retry_after, .. } | Self::Unavailable { retry_after, .. } => {
                *retry_after
            }
            Self::Unreachable { .. }
            | Self::Timeout { .. }
            | Self::TlsFailed { .. }
            | Self::AuthFailed { .. }
            | Self::RealmRefused { .. }
            | Self::EgressRefused { .. }
            | Self::RedirectRefused { .. }
            | Self::NotFound { .. }
            | Self::DigestMismatch { .. }
            | Self::SizeMismatch { .. }
            | Self::ManifestUnsupported { .. }
            | Self::NotARegistry { .. }
            | Self::TooLarge { .. }
            | Self::HostInvalid(_)
            | Self::Setup(_) => None,
        }
    }
}
