//! Running images and their analysis status.

use crate::query::{flag, list};
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List the images that agents report as running
    ListRunningImages: GET "/kedge/v1/running-images",
        InAccount(Permission::ListRuntimeInventories),
        query: RunningQuery => RunningImageList;

    /// Get the settings for automatic analysis of running images
    GetRunningAnalysis: GET "/kedge/v1/running-images/analysis",
        InAccount(Permission::ListRuntimeInventories) => RunningAnalysis;

    /// Update the settings for automatic analysis of running images
    SetRunningAnalysis: PUT "/kedge/v1/running-images/analysis",
        InAccount(Permission::UpdateSubscription),
        body: RunningAnalysis => RunningAnalysis;
}

/// Settings for automatic analysis of running images that have not been added to the account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RunningAnalysis {
    /// Whether automatic analysis is enabled.
    pub enabled: bool,
    /// Maximum number of images added automatically per hour.
    pub images_an_hour: u32,
}

/// Query of `GET /kedge/v1/running-images`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default, deny_unknown_fields)]
pub struct RunningQuery {
    /// Filter by cluster.
    pub cluster: Option<String>,
    /// Filter by namespace.
    pub namespace: Option<String>,
    /// Comma-separated teams. `none` selects the assets without a team.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub team: Vec<String>,
    /// Filter by image digest.
    pub image_digest: Option<String>,
    /// Include images that ran in the last 120 days but are no longer reported.
    #[serde(deserialize_with = "flag")]
    pub history: Option<bool>,
}

/// Response of `GET /kedge/v1/running-images`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RunningImageList {
    /// Images, sorted by container count in descending order.
    pub images: Vec<RunningImage>,
    /// Reasons why images may be missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A running image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RunningImage {
    /// Image reference, as reported by the agent.
    pub image_tag: String,
    /// Reported digest of the image or its image index. Omitted if the image has not been pulled
    /// yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_digest: Option<String>,
    /// Digest of the matching image in this account, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub image_digest: Option<Digest>,
    /// Analysis status. Omitted if the image is not in the account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis_status: Option<String>,
    pub container_count: u64,
    /// Whether the image was reported in the last 30 minutes.
    pub is_running: bool,
    /// Time of the last report.
    pub last_seen: Timestamp,
    /// Locations where the image runs.
    pub places: Vec<RunningPlace>,
}

/// A cluster or namespace in which an image runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RunningPlace {
    /// `kubernetes` or `ecs`.
    pub inventory_type: String,
    pub cluster: String,
    /// Namespace. Empty for ECS.
    pub namespace: String,
    pub container_count: u64,
    /// Time of the last report.
    pub last_seen: Timestamp,
}
