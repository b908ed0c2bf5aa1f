//! An account's triage settings and saved views, and messages about findings.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::notification::Topic;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands, and those of decisions, teams and
/// first-seen times.
pub const LEVEL: u32 = 12;

/// Event type of the messages that teams and saved views receive automatically.
pub const NEW_FINDINGS_EVENT: &str = "user.finding.new";
/// Event type of the messages that a user sends to teams.
pub const SENT_FINDINGS_EVENT: &str = "user.finding.sent";
pub const TICKET_EVENT: &str = "user.finding.ticket";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub targets: Targets,
    /// Whether a decision that closes findings needs the approval of a second user.
    pub requires_approval: bool,
}

/// Remediation targets, in days after a finding was first seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Targets {
    /// For known exploited vulnerabilities and malware.
    pub exploited: Option<u32>,
    pub critical: Option<u32>,
    pub high: Option<u32>,
    pub medium: Option<u32>,
    pub low: Option<u32>,
}

impl Default for Targets {
    fn default() -> Self {
        Self { exploited: Some(7), critical: Some(15), high: Some(30), medium: None, low: None }
    }
}

impl Targets {
    /// Returns the shortest target that applies to a finding.
    #[must_use]
    pub fn days(&self, severity: SeverityRank, is_attacked: bool) -> Option<u32> {
        let of_severity = match severity {
            SeverityRank::Critical => self.critical,
            SeverityRank::High => self.high,
            SeverityRank::Medium => self.medium,
            SeverityRank::Low => self.low,
            SeverityRank::Negligible | SeverityRank::Unknown => None,
        };
        of_severity.into_iter().chain(self.exploited.filter(|_| is_attacked)).min()
    }
}

/// A named findings filter, visible to the whole account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedView {
    pub name: String,
    /// The query string of `GET /kedge/v1/findings`.
    pub filter: String,
    /// IDs of the notification endpoints that receive the view's new findings.
    pub endpoints: Vec<String>,
    pub updated_by: String,
    pub updated_at: Timestamp,
}

/// A message about findings, addressed to endpoints regardless of their selectors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub endpoints: Vec<String>,
    pub topic: Topic,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    SetSettings {
        account: AccountName,
        settings: Settings,
    },
    PutView {
        account: AccountName,
        name: String,
        filter: String,
        endpoints: Vec<String>,
    },
    DeleteView {
        account: AccountName,
        name: String,
    },
    /// Queues a message. A user's message is sent at once, and a node's message follows each
    /// endpoint's schedule.
    Send {
        account: AccountName,
        notice: Box<Notice>,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    View(Box<SavedView>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::SetSettings { account, .. } => Needs::Account(account, Permission::UpdatePolicy),
            Self::PutView { account, .. } | Self::DeleteView { account, .. } => {
                Needs::Account(account, Permission::CreateVulnAnnotation)
            }
            // A role that is limited to a team is enough for the endpoints of that team.
            Self::Send { .. } => Needs::Row,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::DeleteView { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_target_applies() {
        let targets = Targets { critical: Some(3), ..Targets::default() };
        assert_eq!(targets.days(SeverityRank::Critical, true), Some(3));
        assert_eq!(targets.days(SeverityRank::High, true), Some(7));
        assert_eq!(targets.days(SeverityRank::High, false), Some(30));
        assert_eq!(targets.days(SeverityRank::Unknown, true), Some(7));
        assert_eq!(targets.days(SeverityRank::Medium, false), None);
    }
}
