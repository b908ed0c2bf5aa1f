//! Saved reports and their runs.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::{AccountName, NodeId};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub account: AccountName,
    /// Unique in the account.
    pub name: String,
    pub definition: Definition,
    /// In the schedule syntax of `kedge-fetch`; empty for on demand.
    pub schedule: String,
    /// Retention of results.
    pub keep_days: u32,
    pub changed_at: Timestamp,
    pub changed_by: String,
    /// The time from which the next scheduled run is computed: the last run, or the last change to
    /// the report.
    pub begun_at: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    pub template: String,
    /// Names and values as in the API.
    pub filters: Vec<(String, String)>,
    /// Empty for the template's columns.
    pub columns: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// Unique in the cluster; later runs sort higher.
    pub id: String,
    pub account: AccountName,
    pub report: String,
    pub is_scheduled: bool,
    pub node: NodeId,
    pub begun_at: Timestamp,
    pub ended_at: Option<Timestamp>,
    pub kept_until: Timestamp,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Running,
    Done {
        /// Blob of the rows.
        document: Digest,
        row_count: u64,
    },
    /// Holds the reason.
    Failed(String),
    /// Holds the reason.
    Skipped(String),
}

impl Run {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        match &self.outcome {
            Outcome::Done { document, .. } => vec![*document],
            Outcome::Running | Outcome::Failed(_) | Outcome::Skipped(_) => Vec::new(),
        }
    }
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Creates or replaces a report.
    Put {
        account: AccountName,
        name: String,
        definition: Definition,
        schedule: String,
        /// Retention of results.
        keep_days: u32,
    },
    /// Deletes a report and all its results.
    Delete {
        account: AccountName,
        name: String,
    },
    /// Starts a run on the proposing node.
    Begin {
        account: AccountName,
        name: String,
        is_scheduled: bool,
    },
    End {
        account: AccountName,
        id: String,
        outcome: Outcome,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Report(Box<Report>),
    Run(Box<Run>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put { account, .. } | Self::Delete { account, .. } => {
                Needs::Account(account, Permission::UpdateReports)
            }
            Self::Begin { account, is_scheduled: false, .. } => {
                Needs::Account(account, Permission::UpdateReports)
            }
            Self::Begin { .. } | Self::End { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. } | Self::End { .. })
    }
}
