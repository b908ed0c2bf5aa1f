//! Events: stored records for users, and in-process hints for watchers.

use crate::job::JobKind;
use crate::progress::Progress;
use crate::tokens::{AccountName, JobId, NodeId};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A hint to local watchers after a commit. Hints may be lost: a watcher that misses a hint finds
/// the change on its next timer tick.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A job of this kind can be leased.
    JobReady(JobKind),
    /// The active feed generation changed.
    GenerationActivated,
    /// An image was added, analyzed, evaluated or deleted.
    ImageChanged { account: AccountName, digest: Digest },
    /// A record was added to the event list.
    Recorded,
    /// Nodes, join tokens, CAs or the cluster version changed.
    ClusterChanged,
    /// A live update for users, available from the cluster's `Handle::changes`. No task waits for
    /// it.
    LiveUpdate(LiveUpdate),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LiveUpdate {
    /// A job was created, leased, released or ended.
    Job(AccountName, JobId),
    /// An analysis made progress.
    Analysis(Box<Progress>),
}

/// A stored event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventRecord {
    /// Unique and ordered by time; hex.
    pub id: String,
    pub at: Timestamp,
    pub account: AccountName,
    /// `user.image.analysis.completed` and so on: see the contract's list.
    pub kind: String,
    pub level: EventLevel,
    /// `image_digest`, `image_tag`, `feeds`, `policy`, …
    pub resource_kind: String,
    pub resource_id: String,
    /// One line. Rows hold the stored form of a [`crate::message::Message`]; queries render it.
    pub message: String,
    /// Additional details, sorted by key.
    pub details: Vec<(String, String)>,
    /// The originating service: `analyzer`, `catalog`, `policy_engine` or `apiext`.
    pub service: String,
    /// The node that proposed the command that recorded the event.
    pub node: NodeId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EventLevel {
    Info,
    Error,
}

impl EventLevel {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Error => "error",
        }
    }
}
