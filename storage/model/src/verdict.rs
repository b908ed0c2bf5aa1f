//! The status of stored verdicts, which shows whether they are current. See
//! `docs/decisions/043-reconciliation.md`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::evaluation::Action;
use crate::refresh::VerdictUpdate;
use crate::source::RecordedVerdict;
use crate::tokens::{AccountName, Epoch, JobId};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that stores the status of verdicts.
pub const LEVEL: u32 = 18;

/// The latest evaluation of an asset under one name and policy. It replaces the previous status,
/// whereas the history gets an entry only for a different outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictStatus {
    /// `REGISTRY/REPOSITORY:TAG`, or the name of a source.
    pub name: String,
    pub action: Action,
    /// The codes of the first `VERDICT_GAPS_MAX` gaps.
    pub gaps: Vec<String>,
    /// The details of the image's history entry that this status confirms. `None` for a source.
    pub details: Option<Digest>,
    pub inputs: Inputs,
    /// Identifies all inputs, including the generation. A gate reuses the verdict only if this key
    /// is unchanged.
    pub exact_key: Digest,
    /// Inclusive.
    pub valid_from: Timestamp,
    /// Exclusive.
    pub valid_until: Timestamp,
    pub evaluated_at: Timestamp,
}

impl VerdictStatus {
    #[must_use]
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        self.valid_from <= now && now < self.valid_until
    }
}

/// Hashes of the inputs that can change a verdict. If a release computes them differently, the cost
/// is one re-evaluation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inputs {
    /// The program, the policy, and which feeds have data.
    pub rules: u64,
    /// The analysis and the attached documents.
    pub analysis: u64,
    /// The open findings.
    pub findings: u64,
    /// Data from outside the asset that the policy reads, such as signatures.
    pub context: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Stores at most `IMAGE_TAGS_MAX` verdicts of any images, and finishes the job that computed
    /// them.
    Store { verdicts: Vec<(VerdictUpdate, VerdictStatus)>, job: Option<(JobId, Epoch)> },
    StoreForSource {
        account: AccountName,
        id: String,
        verdict: Box<(RecordedVerdict, VerdictStatus)>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::Node
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Store { job: Some(_), .. })
    }
}
