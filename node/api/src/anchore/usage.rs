//! Usage statistics, resource limits and deployment history.

use crate::operation::Raw;
use crate::routes::Access::{AnyUser, InSystem, Open};
use crate::routes::{ApiFamily, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Get usage statistics
    GetSystemStatistics: GET "/v2/system/statistics", AnyUser => SystemStatisticsList;

    /// Get resource usage; kedge enforces no resource limits
    GetResourceLimits: GET "/v2/system/resource-limits", InSystem(Permission::GetSystemConfig)
        => SystemResourceLimitsList;

    /// Get the times at which the cluster was created and its version was last raised
    GetDeploymentHistory: GET "/v2/system/deployment-history", AnyUser => DeploymentHistoryList;

    /// List the available STIG features
    GetStigEntitlement: GET "/v2/system/stig-entitlement", AnyUser => FeatureList,
        .reads(Reads::Node);

    /// Download kedgectl under the name anchorectl, as a .tar.gz, or as a .zip for Windows
    GetAnchorectl: GET "/v2/system/anchorectl", Open,
        query: AnchorectlQuery => Raw,
        .produces("application/octet-stream").reads(Reads::Node);
}

/// All statistics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemStatisticsList {
    pub items: Vec<SystemStatistics>,
}

/// A usage statistic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemStatistics {
    /// Statistic name, such as `image_inventory` or `account_inventory`.
    pub name: String,
    pub description: String,
    /// Always `count`.
    pub value_type: String,
    pub value: u64,
}

/// Usage of all resources.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemResourceLimitsList {
    pub items: Vec<SystemResourceLimit>,
}

/// Usage of one resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SystemResourceLimit {
    /// Resource name, such as `account_inventory`, `user_inventory` or `report_inventory`.
    pub name: String,
    pub current_value: u64,
    /// Whether usage exceeds the limit.
    pub limit_exceeded: bool,
}

/// Installation and upgrade history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DeploymentHistoryList {
    /// Deployments, newest first.
    pub items: Vec<DeploymentHistory>,
}

/// An installation or upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DeploymentHistory {
    pub deployment_id: String,
    /// Cluster version after the deployment.
    pub to_database_version: String,
    /// Always `success`.
    pub outcome: String,
    pub created_at: Timestamp,
}

/// Availability of optional features.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FeatureList {
    pub items: Vec<Feature>,
}

/// An optional feature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Feature {
    /// `static_stig` or `runtime_stig`.
    pub name: String,
    /// Whether the feature is available.
    pub enabled: bool,
}

/// Target operating system of a binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum OperatingSystem {
    Linux,
    /// macOS.
    Darwin,
    Windows,
}

/// Target CPU architecture of a binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum Architecture {
    /// 64-bit x86.
    Amd64,
    /// 64-bit ARM.
    Arm64,
}

/// Query of `GET /v2/system/anchorectl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct AnchorectlQuery {
    /// Target operating system.
    #[cfg_attr(test, param(inline))]
    pub operating_system: OperatingSystem,
    /// Target CPU architecture.
    #[cfg_attr(test, param(inline))]
    pub architecture: Architecture,
}
