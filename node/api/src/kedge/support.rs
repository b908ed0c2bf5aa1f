//! Diagnostics, support bundles and log filters.

use crate::operation::Raw;
use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, ConcurrencyLimit, Reads, Timeout};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Diagnose cluster problems and suggest fixes
    GetDiagnosis: GET "/kedge/v1/system/doctor", InSystem(Permission::GetClusterStatus)
        => Diagnosis,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);

    /// Download a support bundle with the settings, logs, metrics and state of all nodes, without
    /// secrets
    GetSupportBundle: GET "/kedge/v1/system/support-bundle", InSystem(Permission::ManageCluster),
        query: SupportBundleQuery => Raw,
        .produces("application/zip")
        .reads(Reads::Node)
        .limit(ConcurrencyLimit::Cluster)
        .timeout(Timeout::Transfer);

    /// List each node's log filter
    GetLogFilters: GET "/kedge/v1/system/logging", InSystem(Permission::UpdateLoggingLevel)
        => LogFilterList,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);

    /// Set the log filter without a restart
    SetLogFilter: PUT "/kedge/v1/system/logging", InSystem(Permission::UpdateLoggingLevel),
        body: LogFilterRequest => LogFilterList,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);
}

/// Query of `GET /kedge/v1/system/support-bundle`. At most one parameter may be set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct SupportBundleQuery {
    /// Include the records and log lines of this scan, given as a Harbor scan ID or an image
    /// digest.
    pub scan: Option<String>,
    /// Include the records and log lines of this job.
    pub job: Option<String>,
}

/// Severity of a diagnostic finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum FindingLevel {
    /// Users are blocked, or data may be lost.
    Fail,
    /// Operation is degraded or about to fail.
    Warn,
    /// No problem.
    Ok,
}

/// The result of one diagnostic check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = DiagnosisFinding))]
pub struct Finding {
    pub level: FindingLevel,
    /// Name of the check.
    pub check: String,
    /// Description of the current state.
    pub message: String,
    /// Suggested fix.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub advice: String,
}

/// Response of `GET /kedge/v1/system/doctor`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Diagnosis {
    /// Findings, most severe first.
    pub findings: Vec<Finding>,
}

/// A node's log filter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NodeLogFilter {
    /// Node ID.
    pub node: String,
    /// Node name.
    pub name: String,
    /// The active filter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Reason why the node did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Response of `/kedge/v1/system/logging`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LogFilterList {
    /// One entry per node.
    pub nodes: Vec<NodeLogFilter>,
}

/// Body of `PUT /kedge/v1/system/logging`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LogFilterRequest {
    /// A log level, or directives such as `kedge_actors=debug,info`. If omitted, the configured
    /// filter is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Duration in minutes (default: until the next restart).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minutes: Option<u32>,
    /// Node to change, by number or name (default: all nodes).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}
