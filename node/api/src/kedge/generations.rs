//! Generations of advisory data: status, comparison and rollback.

use crate::kedge::feeds::FeedGeneration;
use crate::routes::Access::{AnyUser, InSystem};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Get the active and pending generations
    GetFeedStatus: GET "/kedge/v1/feeds/status", AnyUser => FeedStatus;

    /// Roll back to the previous generation and hold newer generations
    RollBackFeeds: POST "/kedge/v1/feeds/rollback", InSystem(Permission::UpdateFeeds),
        body: RollBackRequest => FeedStatus;

    /// Activate the newest generation and resume automatic activation
    ReleaseFeeds: POST "/kedge/v1/feeds/release", InSystem(Permission::UpdateFeeds) => FeedStatus;

    /// Compare two generations
    DiffGenerations: GET "/kedge/v1/feeds/diff", AnyUser,
        query: DiffGenerationsQuery => GenerationDifference;
}

/// The active and pending generations, and the sync status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedStatus {
    /// The active generation. Omitted before the first sync or import.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<FeedGeneration>,
    /// The previous generation, retained for rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<FeedGeneration>,
    /// Present after a rollback. New generations are not activated until the hold is released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<FeedHold>,
    /// Time at which the last sync finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_sync: Option<Timestamp>,
    /// Whether a sync is queued or running. A sync that no node has started for a minute does not count.
    pub is_syncing: bool,
    /// Whether the first sync is queued or running, meaning that no sync or import has finished
    /// with data yet. If so, the active generation lacks the unfinished feeds.
    #[serde(default)]
    pub is_first_sync: bool,
    /// Progress of each feed in the running sync, updated every ten seconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub progress: Vec<FeedProgress>,
    /// The oldest feed that the account's images need, or the oldest of all feeds if there are no
    /// images. Present only in `GET /kedge/v1/feeds/status`, and omitted if there is no readable
    /// data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_feed: Option<FeedAge>,
    /// The statements of each feed in the active generation. Present only in
    /// `GET /kedge/v1/feeds/status`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<FeedStatements>,
}

/// The statements that were read from a feed since its last full download.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedStatements {
    /// Name of the feed.
    pub feed: String,
    /// Number of statements, including the skipped ones.
    pub total: u64,
    /// Number of skipped statements, by reason.
    pub skipped: BTreeMap<String, u64>,
    /// Present if the skipped share has jumped, which suggests that the format has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Sync progress of one feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedProgress {
    /// Name of the feed.
    pub feed: String,
    /// `downloading`, `parsing`, `done` or `failed`.
    pub stage: String,
    /// Bytes received over the network.
    pub received_bytes: u64,
    /// Number of documents processed.
    pub documents_done: u64,
    /// Total number of documents, or 0 if not yet known.
    pub document_count: u64,
    /// Number of records in the processed documents.
    pub record_count: u64,
}

/// The age of a feed's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedAge {
    /// Name of the driver.
    pub feed: String,
    /// `debian:12`, `npm`, or the driver's name for data without a scope.
    pub scope: String,
    /// Time at which the data was last known to be current.
    pub fetched: Timestamp,
    /// Whether the data is more than three days old, or past half of its allowed age.
    pub is_stale: bool,
    /// Time from which the data is a gap in the gates that need it. Omitted if it does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
}

/// A hold that prevents newer generations from being activated after a rollback.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedHold {
    /// ID of the generation that was rolled back.
    pub refused: String,
    /// The newest generation. Initially the generation that was rolled back.
    pub waiting: FeedGeneration,
    /// Time of the rollback.
    pub since: Timestamp,
    /// User who rolled back.
    pub by: String,
}

/// Body of `POST /kedge/v1/feeds/rollback`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RollBackRequest {
    /// ID of the generation to roll back from. Naming the generation makes the request safe to
    /// repeat.
    pub generation: String,
}

/// Query of `GET /kedge/v1/feeds/diff`. Specify a generation by its ID, an ID prefix, `active`,
/// `previous` or `waiting`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct DiffGenerationsQuery {
    /// The older generation (default: `previous`).
    pub from: Option<String>,
    /// The newer generation (default: `active`).
    pub to: Option<String>,
}

/// Differences between two generations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct GenerationDifference {
    /// ID of the older generation.
    pub from: String,
    /// ID of the newer generation.
    pub to: String,
    /// Drivers whose data differs.
    pub drivers: Vec<DriverDifference>,
}

/// Differences in one driver's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DriverDifference {
    pub driver: String,
    /// Number of records in the older generation.
    pub records_before: u64,
    /// Number of records in the newer generation.
    pub records_after: u64,
    /// Documents that were added, removed or changed.
    pub documents: Vec<String>,
}
