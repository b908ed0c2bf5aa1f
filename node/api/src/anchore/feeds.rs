//! Feeds in the contract's format: datasets and their groups.

use crate::query::flag;
use crate::routes::Access::{AnyUser, InAccount, InSystem};
use crate::routes::{ApiFamily, Body, Repeat, Timeout};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List feeds and their groups
    GetSystemFeeds: GET "/v2/system/feeds", AnyUser => Vec<FeedMetadata>;

    /// Sync all feeds and wait for the result
    PostSystemFeeds: POST "/v2/system/feeds", InSystem(Permission::UpdateFeeds),
        query: SyncFeedsQuery => SyncFeedsResponse,
        .timeout(Timeout::FeedSync);

    /// Enable or disable all drivers of a feed
    ToggleFeedEnabled: PUT "/v2/system/feeds/{feed}", InSystem(Permission::UpdateFeeds),
        path(feed: String), query: ToggleFeedQuery => FeedMetadata;

    /// Get a dataset
    GetSystemFeed: GET "/v2/system/feeds/{feed}", InAccount(Permission::ListFeeds),
        path(feed: String), query: FeedVersionQuery => FeedDataRecord;

    /// Upload a dataset
    UploadSystemFeed: POST "/v2/system/feeds/{feed}", InSystem(Permission::UpdateFeeds),
        path(feed: String), query: UploadFeedQuery, raw_body(Body::Upload),
        .status(202).timeout(Timeout::Transfer).repeat(Repeat::Never);
}

/// Dataset names that the contract defines.
pub const DATASETS: &[&str] =
    &["vulnerability_db", "kev_db", "clamav_db", "epss_db", "vulnerability_match_exclusions_db"];

/// A feed with its groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedMetadata {
    pub name: String,
    /// Version of the data format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
    /// Time of the last sync attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<Timestamp>,
    /// When the data was built, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_service_built_at: Option<Timestamp>,
    /// Time at which kedge received the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enterprise_received_at: Option<Timestamp>,
    /// Feed groups. Always present, even if empty.
    pub groups: Vec<FeedGroupMetadata>,
    /// Time of the last complete sync. Clients wait for this field to appear.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_full_sync: Option<Timestamp>,
    /// Whether syncing is enabled.
    pub enabled: bool,
    /// One of [`DATASETS`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset_name: Option<String>,
    /// Digest of the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset_checksum: Option<String>,
    /// Drivers whose last sync failed. Their previous data remains in use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kedge_failed: Vec<FailedDriver>,
    /// Drivers for which the mirror has no data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kedge_absent: Vec<String>,
}

/// A part of a feed, such as one distribution release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedGroupMetadata {
    /// Group name, such as `debian:12`.
    pub name: String,
    /// When the data was built, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_service_built_at: Option<Timestamp>,
    /// Time at which kedge received the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enterprise_received_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
    /// Time of the last sync. Always ends in `Z`, because clients otherwise append a `Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_sync: Option<Timestamp>,
    pub record_count: u64,
    /// Whether syncing is enabled.
    pub enabled: bool,
}

/// Query of `POST /v2/system/feeds`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct SyncFeedsQuery {
    /// Download feeds even if they have not changed.
    #[serde(default, deserialize_with = "flag")]
    pub force_sync: Option<bool>,
}

/// Response of `POST /v2/system/feeds`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SyncFeedsResponse {
    pub message: String,
    /// Drivers that failed to download. Their previous data remains in use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kedge_failed: Vec<FailedDriver>,
    /// Drivers for which the mirror has no data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kedge_absent: Vec<String>,
}

/// Only the message shows an unfinished sync, also that of earlier releases.
const STILL_RUNNING: &str = " is still running";

impl SyncFeedsResponse {
    /// Returns the response for a sync that has outlasted the node's wait.
    #[must_use]
    pub fn unfinished(job: impl std::fmt::Display) -> Self {
        let message = format!("feed sync job {job}{STILL_RUNNING}");
        Self { message, kedge_failed: Vec::new(), kedge_absent: Vec::new() }
    }

    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        self.message.ends_with(STILL_RUNNING)
    }
}

/// A driver that failed to download.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FailedDriver {
    pub name: String,
    pub reason: String,
}

/// Query of `PUT /v2/system/feeds/{feed}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ToggleFeedQuery {
    /// Whether to enable syncing.
    #[serde(default, deserialize_with = "flag")]
    #[cfg_attr(test, param(required))]
    pub enabled: Option<bool>,
}

/// Query of `GET /v2/system/feeds/{feed}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct FeedVersionQuery {
    /// Version of the data format. Has no effect, because there is only one format.
    pub version: String,
}

/// Query of `POST /v2/system/feeds/{feed}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct UploadFeedQuery {
    /// Version of the data format. Has no effect, because there is only one format.
    pub version: String,
    /// When the data was built, RFC 3339. Has no effect, but must be valid.
    #[cfg_attr(test, param(format = DateTime))]
    pub built: String,
    /// Digest of the upload.
    pub checksum: String,
}

/// Metadata of a dataset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedDataRecord {
    pub id: String,
    pub name: String,
    /// One of [`DATASETS`].
    pub dataset: String,
    pub data_format: String,
    pub checksum: String,
    /// Version of the format.
    pub version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_service_built_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enterprise_received_at: Option<Timestamp>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unfinished_sync_is_recognized_in_the_response_of_a_released_node() {
        let released = r#"{"message": "feed sync job 7 is still running"}"#;
        let response: SyncFeedsResponse = serde_json::from_str(released).unwrap();

        assert!(response.is_unfinished());
        assert_eq!(response, SyncFeedsResponse::unfinished(7));
    }
}
