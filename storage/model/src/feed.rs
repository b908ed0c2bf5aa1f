//! The vulnerability data in use: pointers to immutable generations.

use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The active and previous generations, and the status of each feed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedState {
    pub active: Option<Generation>,
    /// Kept for rollback.
    pub previous: Option<Generation>,
    /// The last status of each feed, sorted by name. Only used in a cluster without a version;
    /// otherwise this is empty and [`DriverReport`] rows replace it.
    pub drivers: Vec<DriverStatus>,
    /// When the last sync ended, successfully or not.
    pub last_sync: Option<Timestamp>,
}

impl FeedState {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        [&self.active, &self.previous].into_iter().flatten().map(|known| known.blob).collect()
    }
}

/// An immutable set of advisory data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// Digest of its content.
    pub id: String,
    /// Blob of the generation's manifest; [`crate::feed_sync::Segments`] lists its segments. For a
    /// generation that is a single file, this is the blob of that file.
    pub blob: Digest,
    /// Size of the segments or of the file.
    pub bytes: u64,
    pub built_at: Timestamp,
    pub record_count: u64,
    /// True if the generation was imported rather than synced.
    pub imported: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverStatus {
    pub name: String,
    /// Records in the active generation.
    pub record_count: u64,
    /// When the data was last downloaded or found unchanged.
    pub last_success: Option<Timestamp>,
    /// Empty if the last attempt succeeded.
    pub error: String,
}

/// An administrator's runtime settings for a feed. `None` falls back to the configuration file,
/// then to the feed's default.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverSettings {
    /// Whether its data is fetched and used.
    pub enabled: Option<bool>,
    /// Sync schedule: `90m`, `6h`, `1d`, or five cron fields in UTC.
    pub schedule: Option<String>,
    /// URL or directory that replaces the upstream source.
    pub base_url: Option<String>,
    pub proxy: Option<String>,
    /// Additional trusted CA certificates.
    pub ca_pem: Option<String>,
    /// Download rate limit.
    pub bytes_per_second: Option<u64>,
    /// Upstream token, encrypted with the admin account's key; empty for none. Never leaves the
    /// node.
    pub sealed_token: Vec<u8>,
}

impl fmt::Debug for DriverSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A proxy URL may contain a password.
        f.debug_struct("DriverSettings")
            .field("enabled", &self.enabled)
            .field("schedule", &self.schedule)
            .finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Driver {
    pub name: String,
    pub settings: DriverSettings,
    /// Log index of the last write, for conditional writes.
    pub version: u64,
    pub last_updated: Timestamp,
}

/// The sync status of one feed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverReport {
    pub name: String,
    /// Records in the newest generation.
    pub record_count: u64,
    /// Change in `record_count` when the feed last had new data.
    pub record_change: i64,
    pub last_attempt: Option<Timestamp>,
    /// When the data was last downloaded or found unchanged.
    pub last_success: Option<Timestamp>,
    /// Bytes received in the last attempt.
    pub received_bytes: u64,
    /// Consecutive failures.
    pub failure_count: u32,
    /// Earliest retry time requested by the upstream source.
    pub not_before: Option<Timestamp>,
    /// Empty if the last attempt succeeded.
    pub error: String,
}

/// An active rollback. Until it is released, syncs build new generations but do not activate them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The generation that was rolled back.
    pub refused: String,
    /// The newest generation awaiting activation; initially the rolled-back generation.
    pub waiting: Generation,
    pub since: Timestamp,
    pub by: String,
}

impl Hold {
    /// Returns the blobs that this row protects from garbage collection.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        vec![self.waiting.blob]
    }
}
