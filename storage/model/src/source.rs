//! Source repositories, and other artifacts that are known only by an SBOM.

use crate::command::entities::Rules;
use crate::command::{Needs, PutVex};
use crate::evaluation::Action;
use crate::image::AnalysisResult;
use crate::permission::Permission;
use crate::tokens::{AccountName, uuid_of};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

/// The first cluster version that records the verdicts of sources.
pub const VERDICT_LEVEL: u32 = 13;

/// Event type for a source that starts or stops failing the active policy.
pub const VERDICT_EVENT: &str = "user.checks.source.policy_evaluation.update";

/// A source repository at one commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub account: AccountName,
    /// A UUID derived from `name`.
    pub id: String,
    pub name: SourceName,
    pub result: AnalysisResult,
    /// The builds that uploaded it, newest first; at most `SOURCE_BUILDS_MAX`.
    pub builds: Vec<Build>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Identifies a repository and commit. Unique in an account.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceName {
    /// For example `github.com`; empty for a standalone SBOM.
    pub host: String,
    /// For example `acme/shop`; for a standalone SBOM, the name of its subject.
    pub repository: String,
    /// The commit; for a standalone SBOM, the version.
    pub revision: String,
}

impl SourceName {
    #[must_use]
    pub fn id(&self) -> String {
        uuid_of(&format!("{}\0{}\0{}", self.host, self.repository, self.revision))
    }

    /// Returns false for a standalone SBOM.
    #[must_use]
    pub fn is_repository(&self) -> bool {
        !self.host.is_empty()
    }
}

impl std::fmt::Display for SourceName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_repository() {
            write!(f, "{}/", self.host)?;
        }
        write!(f, "{}@{}", self.repository, self.revision)
    }
}

/// A build that uploaded an SBOM. Unknown fields are empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    pub workflow: String,
    pub ran_at: Option<Timestamp>,
    pub branch: String,
    pub author: String,
}

impl Build {
    /// Returns an ID derived from the fields, unique within the source.
    #[must_use]
    pub fn id(&self) -> String {
        let Self { workflow, ran_at, branch, author } = self;
        // The ID is stored, so these bytes must never change.
        let ran_at = ran_at.map_or("None".to_owned(), |at| format!("Some(Timestamp({}))", at.0));
        uuid_of(&format!("{workflow}\0{ran_at}\0{branch}\0{author}"))
    }
}

impl Source {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.result.blobs()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceImport {
    pub account: AccountName,
    pub name: SourceName,
    pub result: AnalysisResult,
    pub build: Option<Build>,
    /// The import to complete.
    pub import: Option<String>,
    pub vex: Option<PutVex>,
}

/// An entry in the verdict history of a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedVerdict {
    pub outcome: Outcome,
    pub at: Timestamp,
    /// The policy's document at that time.
    pub document: Digest,
    pub sbom_content: Digest,
    pub generation: String,
    /// As in [`crate::evaluation::Evaluation::engine`].
    pub engine: String,
}

impl RecordedVerdict {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.document]
    }
}

/// The result of an evaluation. The history gets a new entry only when this changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// ID of the active policy.
    pub policy: String,
    pub action: Action,
    /// Whether a mapping selected any rules. Otherwise nothing was evaluated.
    pub is_mapped: bool,
    pub stop_count: u32,
    pub warn_count: u32,
    /// The trigger IDs of the first `VERDICT_STOPS_MAX` blocking findings.
    pub stops: Vec<String>,
    /// The codes of the evaluation's gaps.
    pub gaps: Vec<String>,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put(Box<SourceImport>),
    Delete {
        account: AccountName,
        id: String,
    },
    RecordVerdict {
        account: AccountName,
        id: String,
        verdict: Box<RecordedVerdict>,
    },
    /// Like `Put`, but skipped if another upload has stored an SBOM since `checked` was read.
    Replace {
        upload: Box<SourceImport>,
        checked: Option<Digest>,
    },
}

/// The first cluster version that supports [`Change::Replace`].
pub const REPLACEMENT_LEVEL: u32 = 28;

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Source(Box<Source>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put(import) | Self::Replace { upload: import, .. } => {
                Needs::Account(&import.account, Permission::ImportSource)
            }
            Self::Delete { account, .. } => Needs::Account(account, Permission::DeleteSource),
            Self::RecordVerdict { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::Put(import) if import.result.family.is_some() => crate::image::family::LEVEL,
            Self::Put(_) | Self::Delete { .. } => LEVEL,
            Self::RecordVerdict { .. } => VERDICT_LEVEL,
            Self::Replace { .. } => REPLACEMENT_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_names_have_different_ids() {
        let name = |host: &str, repository: &str| SourceName {
            host: host.into(),
            repository: repository.into(),
            revision: "a1".into(),
        };
        assert_eq!(name("github.com", "acme/shop").to_string(), "github.com/acme/shop@a1");
        assert_eq!(name("", "firmware").to_string(), "firmware@a1");
        assert_ne!(name("a", "b/c").id(), name("a/b", "c").id());
        assert_eq!(name("a", "b").id().len(), 36);
    }
}
