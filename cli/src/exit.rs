//! Exit codes and failures. Scripts rely on these codes (`kedgectl help exit-codes`).

use kedge_source::{SpecError, TargetError};
use std::fmt::Display;
use std::io;
use std::path::Path;

/// The exit status of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Ok,
    Error,
    /// The command succeeded, but the result failed a CI gate.
    GateFailed,
    /// A CI gate failed, and `--exit-code` set this code.
    Custom(u8),
    NotFound,
    /// Not logged in, invalid credentials, or permission denied.
    Auth,
    TimedOut,
    /// The node, registry or feed is unreachable or temporarily unavailable.
    Unavailable,
    /// The command line is invalid.
    Usage,
    /// `db check`: newer data exists.
    UpdateAvailable,
    /// Stopped by Ctrl-C.
    Interrupted,
}

impl Exit {
    /// Every exit status and its description, in numeric order.
    pub(crate) const TABLE: [(Self, &'static str); 10] = [
        (Self::Ok, "success"),
        (Self::Error, "error, or a gate could not be evaluated because data is missing"),
        (
            Self::GateFailed,
            "gate failed: --fail-on, --fail-on-kev, --fail-on-policy, --gate, verify; or drift in config apply",
        ),
        (Self::NotFound, "not found"),
        (Self::Auth, "not logged in, invalid credentials, or permission denied"),
        (Self::TimedOut, "timed out"),
        (Self::Unavailable, "node, registry or feed is unreachable or busy"),
        (Self::Usage, "usage error: unknown flag, missing argument or invalid value"),
        (Self::UpdateAvailable, "db check: newer vulnerability data is available"),
        (Self::Interrupted, "interrupted"),
    ];

    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Error => 1,
            Self::GateFailed => 2,
            Self::Custom(code) => code,
            Self::NotFound => 3,
            Self::Auth => 4,
            Self::TimedOut => 5,
            Self::Unavailable => 6,
            Self::Usage => 64,
            Self::UpdateAvailable => 100,
            Self::Interrupted => 130,
        }
    }
}

/// A failed command: a message for the user, and an exit status and error code for scripts.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) message: String,
    /// Stable error code, from the server or from `kedgectl`.
    pub(crate) code: Option<String>,
    /// Suggested fix.
    pub(crate) hint: Option<String>,
    /// The server's request ID.
    pub(crate) request_id: Option<String>,
}

impl Failure {
    pub(crate) fn new(exit: Exit, message: impl Display) -> Self {
        let message = message.to_string();
        Self { exit, message, code: None, hint: None, request_id: None }
    }

    pub(crate) fn error(message: impl Display) -> Self {
        Self::new(Exit::Error, message)
    }

    pub(crate) fn usage(message: impl Display) -> Self {
        Self::new(Exit::Usage, message)
    }

    pub(crate) fn not_found(message: impl Display) -> Self {
        Self::new(Exit::NotFound, message)
    }

    /// A failure to read or write a local file.
    pub(crate) fn file(path: &Path, error: &io::Error) -> Self {
        let missing = error.kind() == io::ErrorKind::NotFound;
        let exit = if missing { Exit::NotFound } else { Exit::Error };
        Self::new(exit, format!("{}: {error}", path.display()))
    }

    /// A failure to write to stdout. A closed pipe (`kedgectl … | head`) exits silently with
    /// success.
    pub(crate) fn output(error: &io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(Exit::Ok, "");
        }
        Self::error(format!("standard output: {error}"))
    }

    pub(crate) fn code(mut self, code: impl Into<String>) -> Self {
        self.code = Some(code.into());
        self
    }

    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl From<SpecError> for Failure {
    fn from(error: SpecError) -> Self {
        let exit = match &error {
            SpecError::Missing(_) => Exit::NotFound,
            SpecError::Empty(_) | SpecError::Scheme(_) => Exit::Usage,
            SpecError::Reference { .. } => Exit::Usage,
            SpecError::File { .. } => Exit::Error,
        };
        let failure = Self::new(exit, &error);
        if exit == Exit::Usage { failure.hint("see 'kedgectl help targets'") } else { failure }
    }
}

impl From<TargetError> for Failure {
    fn from(error: TargetError) -> Self {
        let code = error.code();
        match &error {
            TargetError::Registry(inner) => registry(inner),
            TargetError::ImageNotFound { .. } => Self::not_found(&error).code(code),
            TargetError::File { source, .. } if source.kind() == io::ErrorKind::NotFound => {
                Self::not_found(&error).code(code)
            }
            TargetError::Ambiguous { .. } => Self::error(&error)
                .code(code)
                .hint("select an image after the path: docker-archive:FILE:NAME or oci:DIR:NAME"),
            TargetError::Manifest { .. }
            | TargetError::Layer { .. }
            | TargetError::Squash(_)
            | TargetError::File { .. }
            | TargetError::Form { .. }
            | TargetError::Traversal { .. }
            | TargetError::DigestMismatch { .. }
            | TargetError::Limit { .. }
            | TargetError::Cancelled
            | TargetError::Engine { .. }
            | TargetError::Git { .. }
            | TargetError::Crashed { .. }
            | TargetError::Isolation { .. }
            | TargetError::Panicked { .. } => Self::error(&error).code(code),
        }
    }
}

impl From<kedge_registry::Error> for Failure {
    fn from(error: kedge_registry::Error) -> Self {
        registry(&error)
    }
}

/// Converts a registry error to a failure with a hint for local use.
fn registry(error: &kedge_registry::Error) -> Failure {
    use kedge_registry::Error as E;
    let (exit, hint) = match error {
        E::Unreachable { .. } | E::Timeout { .. } => {
            (Exit::Unavailable, Some("check the host name, the port and the network"))
        }
        E::RateLimited { .. } => (
            Exit::Unavailable,
            Some(
                "try again later; if you pull anonymously, run 'docker login' or set \
                 KEDGE_REGISTRY_AUTH_USERNAME and _PASSWORD for a higher limit",
            ),
        ),
        E::Unavailable { .. } => (Exit::Unavailable, Some("try again later")),
        E::TlsFailed { .. } => (
            Exit::Unavailable,
            Some("pass the registry's CA certificate with --registry-cacert FILE"),
        ),
        E::AuthFailed { .. } => (
            Exit::Auth,
            Some("set KEDGE_REGISTRY_AUTH_USERNAME and _PASSWORD, or log in with docker or podman"),
        ),
        E::RealmRefused { .. } => (Exit::Auth, None),
        E::NotFound { .. } => (Exit::NotFound, Some("check the repository and tag")),
        E::EgressRefused { .. }
        | E::RedirectRefused { .. }
        | E::DigestMismatch { .. }
        | E::SizeMismatch { .. }
        | E::ManifestUnsupported { .. }
        | E::NotARegistry { .. }
        | E::TooLarge { .. }
        | E::HostInvalid(_)
        | E::Setup(_) => (Exit::Error, None),
    };
    let failure = Failure::new(exit, error).code(error.code());
    match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_complete_and_in_order() {
        let codes: Vec<u8> = Exit::TABLE.iter().map(|(exit, _)| exit.code()).collect();
        assert_eq!(codes, [0, 1, 2, 3, 4, 5, 6, 64, 100, 130]);
    }

    #[test]
    fn a_pull_limit_names_the_local_login() {
        let host = "registry.example.com".into();
        let failure = registry(&kedge_registry::Error::RateLimited { host, retry_after: None });

        assert_eq!(failure.exit, Exit::Unavailable);
        assert!(failure.hint.unwrap().contains("'docker login'"));
    }

    #[test]
    fn a_closed_pipe_is_not_a_failure() {
        let failure = Failure::output(&io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!((failure.exit, failure.message.as_str()), (Exit::Ok, ""));
    }
}
