//! State that a running feed sync stores: the segments of its generations, and its progress.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::feed::Generation;
use crate::tokens::{Epoch, JobId};
use kedge_artifact::digest::Digest;
use serde::{Deserialize, Serialize};

/// The first cluster version whose generations are manifests of segments.
pub const LEVEL: u32 = 11;

/// The segments of a generation, stored under the digest of its manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segments {
    /// Blob of the manifest.
    pub manifest: Digest,
    /// Blobs of the segments; at most `SEGMENTS_MAX`.
    pub blobs: Vec<Digest>,
}

impl Segments {
    /// Returns the blobs that the row keeps from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        self.blobs.clone()
    }
}

/// The progress of a sync. The row is stale once the job's lease has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncProgress {
    pub job: JobId,
    /// The lease epoch of the node that runs the sync.
    pub epoch: Epoch,
    /// One item for each feed of the sync; at most `DRIVERS_MAX`.
    pub feeds: Vec<FeedProgress>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedProgress {
    pub feed: String,
    /// `downloading`, `parsing`, `done` or `failed`.
    pub stage: String,
    /// Bytes received over the network.
    pub received_bytes: u64,
    /// Documents that are finished.
    pub documents_done: u64,
    /// All documents; 0 until they are known.
    pub document_count: u64,
    /// Records of the finished documents.
    pub records: u64,
}

/// A step of a sync. Only the holder of the job's lease may propose it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Stores the segment list of a generation that is about to be activated. Also deletes the
    /// segment lists of generations that are no longer in use.
    AddSegments {
        job: JobId,
        /// The lease holder's epoch.
        epoch: Epoch,
        segments: Segments,
    },
    /// Stores the progress. If `partial` is set, also activates that generation, which does not yet
    /// include the unfinished feeds.
    Report {
        progress: SyncProgress,
        /// The generation so far, if it has new documents.
        partial: Option<Generation>,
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
        false
    }
}
