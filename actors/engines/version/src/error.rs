//! The error type for versions and ranges.

use crate::Scheme;
use crate::limits::{EXCERPT_CHARS, RANGE_BYTES_MAX, VERSION_BYTES_MAX};

/// An invalid version or range. Offending text is truncated in messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VersionError {
    #[error("empty {scheme} version")]
    Empty { scheme: Scheme },
    /// The version text is longer than [`VERSION_BYTES_MAX`].
    #[error("{scheme} version is too long: {bytes} bytes (limit: {VERSION_BYTES_MAX})")]
    TooLong { scheme: Scheme, bytes: usize },
    /// The version does not follow the grammar of its scheme.
    #[error("{version:?} is not a {scheme} version: {reason}")]
    Invalid { scheme: Scheme, version: String, reason: &'static str },
    /// The range text is longer than [`RANGE_BYTES_MAX`].
    #[error("{scheme} range is too long: {bytes} bytes (limit: {RANGE_BYTES_MAX})")]
    RangeTooLong { scheme: Scheme, bytes: usize },
    /// The range does not follow the grammar of its scheme.
    #[error("{range:?} is not a {scheme} range: {reason}")]
    InvalidRange { scheme: Scheme, range: String, reason: &'static str },
}

impl VersionError {
    pub(crate) fn invalid(scheme: Scheme, version: &str, reason: &'static str) -> Self {
        Self::Invalid { scheme, version: excerpt(version), reason }
    }

    pub(crate) fn range(scheme: Scheme, range: &str, reason: &'static str) -> Self {
        Self::InvalidRange { scheme, range: excerpt(range), reason }
    }
}

fn excerpt(text: &str) -> String {
    if text.chars().nth(EXCERPT_CHARS).is_none() {
        return text.to_owned();
    }
    text.chars().take(EXCERPT_CHARS).chain("...".chars()).collect()
}
