//! The Jira and GitHub issues that ticket decisions created. An issue closes and reopens with its
//! findings.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 19;

pub const CLOSED_EVENT: &str = "user.finding.ticket.closed";
pub const REOPENED_EVENT: &str = "user.finding.ticket.reopened";

/// Key of the detail that has the ID of the ticket's decision.
pub const DECISION_DETAIL: &str = "decision";
/// Key of the detail that has the comment for the issue.
pub const COMMENT_DETAIL: &str = "comment";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub decision: u64,
    pub endpoint: String,
    pub issue: Issue,
    /// The state that the latest message requested.
    pub is_closed: bool,
    /// The number of that message.
    pub message: u64,
    pub changed_at: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issue {
    pub api_url: String,
    /// Empty if the service did not report it.
    pub page_url: String,
}

impl Issue {
    /// Returns Jira's issue key, or GitHub's issue number.
    #[must_use]
    pub fn id(&self) -> &str {
        self.api_url.rsplit('/').next().unwrap_or_default()
    }
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Records the issue that a message created.
    Link { account: AccountName, decision: u64, message: u64, issue: Issue },
    /// Queues a message that closes or reopens the issue. Ignored while an earlier one is pending.
    Follow { account: AccountName, decision: u64, is_closed: bool, comment: String },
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
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Link { .. })
    }
}
