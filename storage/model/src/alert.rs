//! Alerts for tags that fail the active policy. An alert is open from the first failing verdict
//! until the cause is gone or a user closes it.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use crate::uuid;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;
/// The first cluster version with [`Series`], and with alerts for the earlier images of a tag.
pub const SERIES_LEVEL: u32 = 23;
/// The first cluster version in which an alert that closes says that the new verdict is incomplete.
pub const INCOMPLETE_LEVEL: u32 = 24;
/// The first cluster version in which an alert that closes names a platform that was not added again.
pub const OMITTED_PLATFORM_LEVEL: u32 = 25;

pub const OPENED_EVENT: &str = "user.alert.opened";
pub const CLOSED_EVENT: &str = "user.alert.closed";

/// An alert. A tag has at most one open alert per policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    pub account: AccountName,
    /// Sequence number; newer rows have higher numbers.
    pub number: u64,
    /// `registry/repository:tag`.
    pub tag: String,
    pub policy: String,
    /// The image that failed most recently.
    pub digest: Digest,
    /// Blob with the reasons for that image's verdict.
    pub details: Digest,
    pub evaluated_at: Timestamp,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// A person or team; empty if unassigned.
    pub assignee: String,
    pub snoozed_until: Option<Timestamp>,
    /// `None` while the alert is open.
    pub closed: Option<Closed>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closed {
    /// The user who closed the alert; empty if it closed automatically.
    pub by: String,
    pub reason: String,
    /// Blob with the failure reasons at the time of closing. If the tag later fails for different
    /// reasons, a new alert is opened.
    pub details: Digest,
}

impl Alert {
    /// Returns the ID, a UUID.
    #[must_use]
    pub fn id(&self) -> String {
        uuid::of(self.number, self.created_at)
    }

    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        let closed = self.closed.iter().map(|closed| closed.details);
        std::iter::once(self.details).chain(closed).collect()
    }

    /// Returns true if the alert is open and snoozed at `now`.
    #[must_use]
    pub fn is_snoozed_at(&self, now: Timestamp) -> bool {
        self.closed.is_none() && self.snoozed_until.is_some_and(|until| now < until)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesId {
    /// `registry/repository`.
    pub repository: String,
    /// The number of the first alert.
    pub number: u64,
}

/// The open alerts of one line of builds, which people treat as one problem. See
/// `docs/decisions/056-alert-series.md`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Series {
    pub id: SeriesId,
    pub policy: String,
    /// One tag of each line, without the repository. An image with several tags connects their lines.
    pub tags: Vec<String>,
    /// Hashes of the known causes, newest first.
    pub causes: Vec<u64>,
    /// The image that joined last, with its full tag.
    pub newest: (Digest, String),
    pub alert_count: u64,
    /// The endpoints that were sent a message.
    pub endpoints: Vec<String>,
    /// The next alert inherits these two values.
    pub assignee: String,
    pub snoozed_until: Option<Timestamp>,
}

/// An alert that has opened, got another image or closed, until its series reflects that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingAlert {
    /// A copy, because a closed alert may be pruned.
    pub alert: Alert,
    /// Whether the alert was sent before the cluster had series.
    pub is_announced: bool,
}

/// Adds a pending alert to a series, which is created if necessary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinSeries {
    pub alert: u64,
    /// The command is skipped if the alert has another image by now.
    pub image: Digest,
    pub series: SeriesId,
    /// Replaces [`Series::tags`]; at most `IMAGE_TAGS_MAX`.
    pub tags: Vec<String>,
    /// Causes that the series lacks; at most `SERIES_CAUSES_MAX`.
    pub causes: Vec<u64>,
    pub has_new_cause: bool,
}

/// A former tag of an image that is in use only under other names. The tag's alert ignores the image.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UnusedTag {
    pub image: Digest,
    /// `registry/repository:tag`.
    pub tag: String,
}

/// A manual change to an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edit {
    /// Closes the alert with this reason.
    Close(String),
    Open,
    /// Sets the assignee; empty to unassign.
    Assign(String),
    /// Snoozes the alert until this time; `None` ends the snooze.
    Snooze(Option<Timestamp>),
}

/// Alert commands. Verdicts also open and close alerts automatically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Update {
        account: AccountName,
        id: String,
        /// Applied in order; at most `ALERT_EDITS_MAX`.
        edits: Vec<Edit>,
    },
    /// Rechecks alerts whose cause may have disappeared without a new verdict, and images whose
    /// verdicts are from an older policy.
    Settle {
        account: AccountName,
        /// Tags and policies; at most `ALERTS_SETTLED_MAX`.
        tags: Vec<(String, String)>,
        /// Images to re-evaluate; at most `ALERTS_SETTLED_MAX`.
        images: Vec<Digest>,
    },
    /// Opens a new alert for each closed alert whose failure reasons have changed since it was
    /// closed.
    Raise {
        account: AccountName,
        /// At most `ALERTS_SETTLED_MAX`.
        ids: Vec<String>,
    },
    JoinSeries {
        account: AccountName,
        join: Box<JoinSeries>,
    },
    /// Removes closed alerts from their series; at most `SERIES_LEFT_MAX`.
    LeaveSeries {
        account: AccountName,
        alerts: Vec<u64>,
    },
    /// Adds or removes at most `BUILDS_MARKED_MAX` rows.
    SetUnusedTags {
        account: AccountName,
        tags: Vec<UnusedTag>,
        is_unused: bool,
    },
    /// Assigns an alert for a caller whose role is limited to teams. The proposer checks the alert's team.
    AssignInTeam {
        account: AccountName,
        id: String,
        assignee: String,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Alert(Box<Alert>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Update { account, .. } => Needs::Account(account, Permission::UpdateAlert),
            Self::Settle { .. }
            | Self::Raise { .. }
            | Self::JoinSeries { .. }
            | Self::LeaveSeries { .. }
            | Self::SetUnusedTags { .. } => Needs::Node,
            Self::AssignInTeam { .. } => Needs::Row,
        }
    }

    fn level(&self) -> u32 {
        match self {
            Self::Update { .. } | Self::Settle { .. } | Self::Raise { .. } => LEVEL,
            Self::JoinSeries { .. }
            | Self::LeaveSeries { .. }
            | Self::SetUnusedTags { .. }
            | Self::AssignInTeam { .. } => SERIES_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        false
    }
}
