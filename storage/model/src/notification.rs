//! Notifications: endpoints, and the messages queued for them.
//!
//! An [`Endpoint`] is a destination whose selectors choose events. The log entry that records an
//! event also matches it against the selectors and adds it to a [`Delivery`]. All of these writes
//! are in one batch, so no event can be lost between the steps.

mod delivery;
mod endpoint;
mod incident;

pub use delivery::{Attempt, Delivery, DeliveryState, Resource, Topic, Vulnerability};
pub use endpoint::{
    Condition, Endpoint, EndpointKind, EndpointState, GitHub, Jira, KindState, LastAnswer, Mail,
    OpenDelivery, Pace, Preset, Rhythm, Selector, Target,
};
pub use incident::{CLOSES_DETAIL, ISSUE_DETAIL, Incident};

use crate::command::entities::Rules;
use crate::command::{Needs, RecordChanges};
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 8;
/// The first cluster version with [`Incident`] rows, the `jsm` preset, OAuth 2.0 for email, Jira's
/// additional fields, and structured notes in messages about findings.
pub const INTEGRATIONS_LEVEL: u32 = 15;
/// The first cluster version in which chat and email get one message for the events of a change, people
/// get the new findings of images in use that have no tag, and topics store [`RELEASE_DETAIL`].
pub const CHANGES_LEVEL: u32 = 24;
/// The first cluster version in which neither a change nor an upgrade puts several topics into a message for
/// a custom template.
pub const TEMPLATE_LEVEL: u32 = 25;

/// Event type for a changed verdict of an image.
pub const IMAGE_VERDICT_EVENT: &str = "user.checks.tag.policy_evaluation.update";
/// Event type for a change in a tag's vulnerabilities.
pub const VULNERABILITIES_EVENT: &str = "user.checks.tag.vulnerabilities.update";

/// Key of a topic's details that each name an affected supported release, in sorted order.
pub const RELEASE_DETAIL: &str = "supported_release";

/// The effect of new vulnerability data on one image, used by selector conditions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageImpact {
    /// Whether agents report the image as running.
    pub is_running: bool,
    /// New or worsened vulnerabilities, worst first; at most `CHANGES_NAMED_MAX`.
    pub facts: Vec<VulnerabilityFact>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VulnerabilityFact {
    pub id: String,
    pub severity: SeverityRank,
    pub is_exploited: bool,
    pub has_fix: bool,
}

pub type DeliveryId = (AccountName, u64);

/// The result of one delivery attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub delivery: DeliveryId,
    /// Starts at 1.
    pub attempt: u32,
    /// The receiver's response, shortened and without secrets.
    pub answer: String,
    pub result: SendResult,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SendResult {
    Delivered,
    /// A transient failure.
    Failed {
        /// Delay requested by the receiver; 0 if none.
        pause_ms: i64,
    },
    /// A permanent failure.
    Refused,
}

/// An item that expires soon and may need renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiry {
    pub account: AccountName,
    pub kind: ExpiryKind,
    pub name: String,
    pub ends_at: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExpiryKind {
    ApiKey,
    Exception,
}

/// Reminders were sent for all expiries up to `until`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReminderCursor {
    pub until: Timestamp,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put {
        /// Timestamps are set when the endpoint is stored.
        endpoint: Box<Endpoint>,
        /// The value that the stored endpoint's `last_updated` must have; `None` if the endpoint
        /// must not exist.
        before: Option<Timestamp>,
    },
    /// Deletes an endpoint and its pending deliveries.
    Delete { account: AccountName, id: String },
    /// Enables or disables an endpoint type system-wide.
    SetKind { kind: EndpointKind, is_enabled: bool },
    /// Leases deliveries that are due at the entry's time.
    Take {
        limit: u32,
        /// A delivery is retried if its outcome has not been reported by this time.
        until: Timestamp,
        /// Busy endpoints, whose deliveries are briefly delayed.
        busy: Vec<String>,
    },
    /// Records attempt outcomes; at most `DELIVERIES_TAKEN_MAX`.
    Report(Vec<Outcome>),
    /// Resends dead-lettered or delivered messages.
    Resend {
        account: AccountName,
        /// At most `PAGE_ROWS_MAX`.
        numbers: Vec<u64>,
    },
    /// Records expiry reminders. Ignored if another node has recorded reminders since `before`.
    Remind {
        before: ReminderCursor,
        now: ReminderCursor,
        /// Expiries between `before` and `now`; at most `PAGE_ROWS_MAX`.
        endings: Vec<Expiry>,
    },
    /// Records the changes from a refresh, with one `news` item per changed image.
    Refreshed { changes: Box<RecordChanges>, news: Vec<ImageImpact> },
    /// Sends the pending deliveries of an endpoint that has recovered.
    Wake { account: AccountName, id: String },
    /// Reports a newly analyzed image with known exploited vulnerabilities.
    Arrived { account: AccountName, digest: Digest, news: ImageImpact },
    /// Records the issue that a message about alerts has created.
    LinkIssue { delivery: DeliveryId, url: String },
    /// Like `Arrived`, but people are not sent the vulnerabilities of the line's previous build.
    Rebuilt { account: AccountName, digest: Digest, news: ImageImpact, known_ids: Vec<String> },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Endpoint(Box<Endpoint>),
    Kind(KindState),
    /// The deliveries to send now.
    Taken(Vec<DeliveryId>),
    Count(u64),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        use Permission as P;
        match self {
            Self::Put { endpoint, before: None } => {
                Needs::Account(&endpoint.account, P::CreateNotificationEndpointConfiguration)
            }
            Self::Put { endpoint, before: Some(_) } => {
                Needs::Account(&endpoint.account, P::UpdateNotificationEndpointConfiguration)
            }
            Self::Delete { account, .. } => {
                Needs::Account(account, P::DeleteNotificationEndpointConfiguration)
            }
            Self::Resend { account, .. } => {
                Needs::Account(account, P::UpdateNotificationEndpointConfiguration)
            }
            // A user who can test an endpoint can observe that it has recovered.
            Self::Wake { account, .. } => {
                Needs::Account(account, P::CreateNotificationEndpointConfiguration)
            }
            Self::SetKind { .. } => Needs::System(P::UpdateNotificationEndpoint),
            Self::Take { .. }
            | Self::Report(_)
            | Self::Remind { .. }
            | Self::Refreshed { .. }
            | Self::LinkIssue { .. }
            | Self::Rebuilt { .. }
            | Self::Arrived { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        if matches!(self, Self::Rebuilt { .. }) {
            return crate::alert::SERIES_LEVEL;
        }

        let is_jsm =
            |it: &Endpoint| matches!(it.target, Target::Webhook { preset: Preset::Jsm, .. });
        let is_newer = matches!(self, Self::LinkIssue { .. })
            || matches!(self, Self::Put { endpoint, .. } if is_jsm(endpoint));
        if is_newer { INTEGRATIONS_LEVEL } else { LEVEL }
    }

    fn allowed_when_disk_full(&self) -> bool {
        match self {
            Self::Delete { .. } | Self::Report(_) | Self::LinkIssue { .. } => true,
            Self::SetKind { is_enabled, .. } => !is_enabled,
            Self::Put { .. }
            | Self::Take { .. }
            | Self::Resend { .. }
            | Self::Remind { .. }
            | Self::Refreshed { .. }
            | Self::Arrived { .. }
            | Self::Rebuilt { .. }
            | Self::Wake { .. } => false,
        }
    }
}
