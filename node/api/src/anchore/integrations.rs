//! Agent registration and health reports.

use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Register an agent
    RegisterIntegration: POST "/v2/system/integrations/registration",
        InAccount(Permission::RegisterIntegration),
        body: IntegrationRegister => Integration,
        .or_status(201, "the agent was newly registered").repeat(Repeat::Idempotent);

    /// Submit an agent's health report
    HandleHealthReport: POST "/v2/system/integrations/{integration_uuid}/health-report",
        InAccount(Permission::ReportHealth),
        path(integration_uuid: String), body: HealthReport,
        .status(201)
        .repeat(Repeat::Idempotent)
        // Every agent calls this route once a minute.
        .unaudited();

    /// List agents
    ListIntegrations: GET "/v2/system/integrations", InAccount(Permission::ListIntegrations),
        query: IntegrationsQuery => IntegrationList;

    /// Get an agent
    GetIntegrationById: GET "/v2/system/integrations/{integration_uuid}",
        InAccount(Permission::GetIntegration),
        path(integration_uuid: String) => Integration;

    /// Delete an agent
    DeleteIntegration: DELETE "/v2/system/integrations/{integration_uuid}",
        InAccount(Permission::DeleteIntegration),
        path(integration_uuid: String), query: DeleteIntegrationQuery,
        .status(204);
}

/// Query of `GET /v2/system/integrations`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default)]
pub struct IntegrationsQuery {
    /// Return only agents that are unhealthy or have stopped reporting.
    #[serde(deserialize_with = "flag")]
    pub only_degraded: Option<bool>,
}

/// Query of `DELETE /v2/system/integrations/{integration_uuid}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default)]
pub struct DeleteIntegrationQuery {
    /// Delete the agent even if it is still reporting.
    #[serde(deserialize_with = "flag")]
    pub force: Option<bool>,
}

/// Agent types. The contract defines only the first.
pub const INTEGRATION_TYPES: &[&str] = &["k8s_inventory_agent", "ecs_inventory_agent"];

/// An agent registration. Additional fields from newer agents are ignored.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IntegrationRegister {
    /// ID of the agent deployment.
    pub registration_id: String,
    /// ID of this replica within the deployment.
    #[serde(default)]
    pub registration_instance_id: String,
    /// Agent type, such as `k8s_inventory_agent`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub description: String,
    #[serde(default)]
    pub version: String,
    #[serde(default)]
    pub started_at: Option<String>,
    /// Uptime in seconds. Has no effect, because health reports provide the uptime.
    #[serde(default)]
    pub uptime: Option<f64>,
    /// User that the agent authenticates as.
    #[serde(default)]
    pub username: String,
    /// Accounts in the agent's configuration.
    #[serde(default)]
    pub explicitly_account_bound: Option<Vec<String>>,
    /// Namespaces in the agent's configuration.
    #[serde(default)]
    pub namespaces: Option<Vec<String>>,
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = Option<Object>))]
    pub configuration: Option<Map<String, Value>>,
    /// Cluster in which the agent runs.
    #[serde(default)]
    pub cluster_name: String,
    /// Namespace in which the agent runs.
    #[serde(default)]
    pub namespace: String,
    /// Interval between health reports, in seconds.
    pub health_report_interval: u32,
}

/// An agent's status, as reported by the agent or determined by the server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IntegrationState {
    /// `healthy` or `unhealthy` (reported by the agent); `registered`, `active` or `inactive`
    /// (determined by the server).
    pub state: String,
    #[serde(default)]
    pub reason: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<Timestamp>,
}

/// A registered agent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Integration {
    /// Agent ID.
    pub uuid: String,
    /// Agent type, such as `k8s_inventory_agent`.
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    pub description: String,
    pub version: String,
    /// Status reported by the agent: `healthy` or `unhealthy`. Omitted until the first report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_status: Option<IntegrationState>,
    /// Status determined by the server: `registered`, `active` or `inactive`.
    pub integration_status: IntegrationState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    /// Time of the last registration or report.
    pub last_seen: Timestamp,
    /// Uptime in seconds.
    pub uptime: f64,
    /// Account that the agent reports to if its configuration specifies none.
    pub account_name: String,
    /// User that the agent authenticates as.
    pub username: String,
    /// Accounts in the agent's configuration.
    pub explicitly_account_bound: Vec<String>,
    /// Accounts for which the agent has sent inventories.
    pub accounts: Vec<String>,
    /// Namespaces in the agent's configuration.
    pub namespaces: Vec<String>,
    /// The agent's configuration, without secrets.
    #[cfg_attr(test, schema(value_type = Object))]
    pub configuration: Value,
    /// Cluster in which the agent runs.
    pub cluster_name: String,
    /// Namespace in which the agent runs.
    pub namespace: String,
    /// Interval between health reports, in seconds.
    pub health_report_interval: u32,
    /// Deployment ID from the registration.
    pub registration_id: String,
    /// Replica ID from the registration.
    pub registration_instance_id: String,
}

/// Response of `GET /v2/system/integrations`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IntegrationList {
    pub items: Vec<Integration>,
}

/// An agent's health report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct HealthReport {
    /// Report ID. Has no effect.
    pub uuid: String,
    /// Has no effect.
    pub protocol_version: u32,
    /// Time at which the report was created. Has no effect.
    #[cfg_attr(test, schema(format = DateTime))]
    pub timestamp: String,
    /// Uptime in seconds.
    pub uptime: f64,
    /// Interval between health reports, in seconds.
    pub health_report_interval: u32,
    pub health_data: HealthData,
}

/// The content of a [`HealthReport`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct HealthData {
    /// Agent type, such as `k8s_inventory_agent`. Has no effect.
    #[serde(rename = "type")]
    pub kind: String,
    /// Format version. Has no effect.
    pub version: u32,
    #[serde(default)]
    pub errors: Option<Vec<String>>,
    /// Inventory upload results, by account.
    #[serde(default)]
    pub account_k8s_inventory_reports: Option<BTreeMap<String, SentInventory>>,
}

/// Result of uploading an account's inventory.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SentInventory {
    /// Whether any batch failed. Has no effect, because errors are read from `batches`.
    #[serde(default)]
    pub has_errors: bool,
    #[serde(default)]
    pub batches: Option<Vec<SentBatch>>,
}

/// Result of uploading one inventory batch.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SentBatch {
    /// Error message. Empty on success.
    #[serde(default)]
    pub error: String,
}
