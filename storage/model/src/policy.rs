//! Policy rows. The document is a blob.

use crate::command::entities::Rules;
use crate::command::{Needs, PolicySeed};
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A policy of an account. Exactly one is active.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub account: AccountName,
    /// `id` of the document.
    pub id: String,
    /// `name` of the document.
    pub name: String,
    /// `description` of the document.
    pub description: String,
    /// Whether evaluations use this policy by default.
    pub active: bool,
    pub source: PolicySource,
    /// Blob of the document (JSON).
    pub document: Digest,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

impl Policy {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.document]
    }
}

/// The first cluster version that stores policy history.
pub const VERSIONS_LEVEL: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyVersion {
    /// Starts at 1 and increases with each change to the document.
    pub number: u64,
    pub name: String,
    /// Blob of the document (JSON).
    pub document: Digest,
    pub at: Timestamp,
    /// Empty if the author is unknown.
    pub by: String,
}

impl PolicyVersion {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.document]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicySource {
    /// Created with the account.
    Default,
    Local,
}

impl PolicySource {
    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Local => "local",
        }
    }
}

/// The first cluster version whose default policy stops known exploited vulnerabilities.
pub const DEFAULT_RULES_LEVEL: u32 = 28;

/// The commands of this module. Users change policies with [`crate::command::Command::PutPolicy`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Gives an unedited default policy the rules of a newer release. Skipped if the policy no longer
    /// has the document `previous`.
    RenewDefault { account: AccountName, previous: Digest, policy: PolicySeed },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::Node
    }

    fn level(&self) -> u32 {
        DEFAULT_RULES_LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        false
    }
}
