//! Problems: defects in one part of an otherwise usable input.

use serde::{Deserialize, Serialize};

/// Code of the remark that another tool wrote the SBOM.
pub const SBOM_FOREIGN: &str = "sbom_foreign";

/// Code of the remark that no package accounts for the executable that an image starts.
pub const ENTRY_POINT_UNIDENTIFIED: &str = "entry_point_unidentified";

/// Code of the remark that no package accounts for another executable.
pub const EXECUTABLE_UNIDENTIFIED: &str = "executable_unidentified";

/// Code of the remark that more executables are unidentified than the SBOM lists.
pub const EXECUTABLES_CUT: &str = "executables_cut";

/// Code of the remark that an analysis did not look for unidentified executables.
pub const EXECUTABLES_NOT_LISTED: &str = "executables_not_listed";

/// Code of the remark that a package was looked up only under names that no feed contains.
pub const PRODUCT_UNKNOWN: &str = "product_unknown";

/// A data problem. It is returned with the result and shown to users, so that a failure never looks
/// like a clean result.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Problem {
    /// Stable, machine-readable code in snake case, for example `dpkg_stanza_malformed`.
    pub code: String,
    pub severity: ProblemSeverity,
    /// A path in the image, a record ID or a line. Empty if the problem concerns the whole input.
    pub place: String,
    /// Lowercase, without a final period.
    pub message: String,
}

/// Any severity except [`ProblemSeverity::Info`] is a gap, which fails CI gates and appears in
/// every output ([`crate::not_checked`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemSeverity {
    /// Nothing is missing from the result.
    Info,
    /// Something that could contain vulnerable packages was not read, parsed or matched.
    Degraded,
    /// The result is unreliable for `place`.
    Error,
}

impl Problem {
    /// Something that could contain vulnerable packages was not read, parsed or matched.
    #[must_use]
    pub fn degraded(code: &str, place: impl Into<String>, message: impl Into<String>) -> Self {
        let severity = ProblemSeverity::Degraded;
        Self { code: code.into(), severity, place: place.into(), message: message.into() }
    }

    /// The result is unreliable for `place`.
    #[must_use]
    pub fn error(code: &str, place: impl Into<String>, message: impl Into<String>) -> Self {
        let severity = ProblemSeverity::Error;
        Self { code: code.into(), severity, place: place.into(), message: message.into() }
    }

    /// Nothing is missing from the result.
    #[must_use]
    pub fn info(code: &str, place: impl Into<String>, message: impl Into<String>) -> Self {
        let severity = ProblemSeverity::Info;
        Self { code: code.into(), severity, place: place.into(), message: message.into() }
    }
}
