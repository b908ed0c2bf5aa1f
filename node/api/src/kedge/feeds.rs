//! Feed driver settings and status, and export and import of the active generation.

use crate::anchore::feeds::SyncFeedsResponse;
use crate::anchore::users::Secret;
use crate::operation::Raw;
use crate::query::{flag, list};
use crate::routes::Access::{AnyUser, InSystem};
use crate::routes::{ApiFamily, Body, Repeat, Timeout};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List feed drivers and their sync status
    ListFeedDrivers: GET "/kedge/v1/feeds/drivers", AnyUser => FeedDriverList;

    /// Get a feed driver and its sync status
    GetFeedDriver: GET "/kedge/v1/feeds/drivers/{driver}", AnyUser,
        path(driver: String) => FeedDriver;

    /// Update a feed driver's settings on all nodes
    PutFeedDriver: PUT "/kedge/v1/feeds/drivers/{driver}", InSystem(Permission::UpdateFeeds),
        path(driver: String), body: SetFeedDriverRequest => FeedDriver;

    /// Sync feed drivers and wait for the result
    SyncFeedDrivers: POST "/kedge/v1/feeds/sync", InSystem(Permission::UpdateFeeds),
        query: SyncDriversQuery => SyncFeedsResponse,
        .timeout(Timeout::FeedSync);

    /// Get the active generation
    GetFeedGeneration: GET "/kedge/v1/feeds/generation", AnyUser => FeedGeneration;

    /// Export the active generation as a bundle
    ExportFeeds: GET "/kedge/v1/feeds/bundle", AnyUser => Raw,
        .produces("application/octet-stream");

    /// Get the manifest of the active generation, which lists its segments
    GetFeedManifest: GET "/kedge/v1/feeds/manifest", AnyUser => Raw,
        .produces("application/octet-stream");

    /// Read part of a segment
    ReadFeedSegment: GET "/kedge/v1/feeds/segments/{digest}", AnyUser,
        path(digest: String), query: ReadSegmentQuery => Raw,
        .produces("application/octet-stream");

    /// Import a generation from a bundle
    ImportFeeds: POST "/kedge/v1/feeds/bundle", InSystem(Permission::UpdateFeeds),
        query: ImportFeedsQuery, raw_body(Body::Bytes("application/octet-stream"))
        => FeedGeneration,
        .timeout(Timeout::Transfer).repeat(Repeat::Never);
}

/// Query of `POST /kedge/v1/feeds/sync`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct SyncDriversQuery {
    /// Comma-separated driver names (default: all enabled drivers).
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub driver: Vec<String>,
    /// Download unchanged data too, and accept feeds that have far fewer records than before.
    #[serde(default, deserialize_with = "flag")]
    pub force: Option<bool>,
}

/// Query of `POST /kedge/v1/feeds/bundle`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ImportFeedsQuery {
    /// Import the generation even if it is older than the active generation.
    #[serde(default, deserialize_with = "flag")]
    pub force: Option<bool>,
}

/// Response of `GET /kedge/v1/feeds/drivers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedDriverList {
    /// One entry per driver.
    pub drivers: Vec<FeedDriver>,
}

/// A feed driver's settings and sync status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedDriver {
    /// Driver name, such as `debian`.
    pub name: String,
    pub description: String,
    /// SPDX ID of the data's license.
    pub licence: String,
    /// Download URL, without credentials.
    pub base_url: String,
    /// Whether syncing is enabled.
    pub enabled: bool,
    /// Interval (`90m`, `6h`, `1d`) or cron expression in UTC. Omitted if the driver syncs only on
    /// request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Proxy URL, without credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// Whether custom CA certificates are configured.
    pub has_ca: bool,
    /// Download rate limit, in bytes per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Whether an upstream token is configured. The token is never returned.
    pub has_token: bool,
    /// Revision of the settings made through the API, or 0 if only the configuration file applies.
    pub version: u64,
    /// Time of the last sync attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_attempt: Option<Timestamp>,
    /// Time of the last successful sync, which determines the age of the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Timestamp>,
    /// Seconds since the last successful sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_s: Option<u64>,
    /// Error of the last attempt. Omitted if it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// Number of failed attempts since the last success.
    pub failure_count: u32,
    /// Number of records in the newest generation.
    pub record_count: u64,
    /// Change in the record count at the last data update.
    pub record_change: i64,
    /// Bytes downloaded by the last attempt.
    pub received_bytes: u64,
    /// Scopes that the driver covers, such as `debian:12`.
    pub scopes: Vec<String>,
}

/// Body of `PUT /kedge/v1/feeds/drivers/{driver}`. Omitted fields are unchanged. An empty string or
/// 0 restores the value from the configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SetFeedDriverRequest {
    /// Clear all overrides before applying the other fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset: Option<bool>,
    /// Whether to download and use the driver's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Interval (`90m`, `6h`, `1d`) or five-field cron expression in UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// URL to use instead of the upstream URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
    /// Proxy URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// Additional trusted CA certificates (PEM).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    /// Download rate limit, in bytes per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Token for the upstream source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub token: Option<Secret>,
    /// Apply the update only if the driver's `version` equals this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// An immutable set of advisory data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeedGeneration {
    /// Digest of the generation's content.
    pub id: String,
    pub built_at: Timestamp,
    pub record_count: u64,
    /// Size in bytes.
    pub size: u64,
    /// The previous generation, retained for rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// Whether the data is from an imported bundle.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub imported: bool,
}

/// Query of `GET /kedge/v1/feeds/segments/{digest}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ReadSegmentQuery {
    /// Offset of the first byte.
    pub offset: u64,
    /// Number of bytes to read (maximum: 4 MiB).
    pub length: u64,
}
