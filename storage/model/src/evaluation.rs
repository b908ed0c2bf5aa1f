//! Stored policy evaluations. The details are in a blob.

use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The verdict of one evaluation, with all its inputs.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Evaluation {
    pub account: AccountName,
    pub digest: Digest,
    /// The evaluated tag: `registry/repository:tag`.
    pub tag: String,
    pub policy: String,
    /// The policy's document at that time.
    pub document: Digest,
    pub sbom: Digest,
    /// The feed generation; empty when there was none.
    pub generation: String,
    /// Version of the matching and policy engines.
    pub engine: String,
    pub action: Action,
    pub at: Timestamp,
    /// Blob of the details (JSON). It may be a delta of the details of the history's first entry.
    pub details: Digest,
}

impl Evaluation {
    /// Returns true if one policy document produced the same details for one SBOM.
    #[must_use]
    pub fn has_same_outcome(&self, other: &Self) -> bool {
        (self.details, self.document, self.sbom) == (other.details, other.document, other.sbom)
    }

    /// Returns the blobs that this row protects from garbage collection. The image's row protects
    /// the SBOM.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.document, self.details]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Action {
    Go,
    Warn,
    Stop,
}

impl Action {
    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Warn => "warn",
            Self::Stop => "stop",
        }
    }

    /// Returns `pass` or `fail`.
    #[must_use]
    pub const fn status(self) -> &'static str {
        match self {
            Self::Go | Self::Warn => "pass",
            Self::Stop => "fail",
        }
    }
}
