//! Alerts for tags that fail the active policy.

use crate::query::list;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List alerts for tags that fail the active policy, newest first
    GetComplianceViolationAlerts: GET "/v2/alerts/compliance-violations",
        InAccount(Permission::ListAlerts),
        query: AlertsQuery => Vec<ComplianceViolationAlert>;

    /// Get an alert
    GetComplianceViolationAlert: GET "/v2/alerts/compliance-violations/{uuid}",
        InAccount(Permission::GetAlert),
        path(uuid: String) => ComplianceViolationAlert;

    /// Open or close an alert
    UpdateComplianceViolationAlertState: PATCH "/v2/alerts/compliance-violations/{uuid}",
        InAccount(Permission::UpdateAlert),
        path(uuid: String), body: ComplianceViolationAlertState => ComplianceViolationAlert,
        .repeat(Repeat::Idempotent);

    /// List alert summaries, newest first
    GetAlertSummaries: GET "/v2/alerts/summaries", InAccount(Permission::ListAlerts),
        query: AlertSummariesQuery => Vec<AlertSummary>;
}

/// The only alert type.
pub const ALERT_TYPE: &str = "compliance_violation";

/// Query of `GET /v2/alerts/compliance-violations`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct AlertsQuery {
    /// Page number, starting at 1.
    pub page: Option<u32>,
    /// Page size (maximum: 100).
    pub limit: Option<u32>,
    /// `open` (the default), `closed` or `all`.
    pub state: Option<String>,
    /// Return only alerts opened after this RFC 3339 time.
    pub created_after: Option<String>,
    /// Return only alerts opened before this RFC 3339 time.
    pub created_before: Option<String>,
    /// Filter by image digest.
    pub resource_image_digest: Option<String>,
    /// Filter by tag (`registry/repository:tag`).
    pub resource_image_tag: Option<String>,
    /// Filter by registry.
    pub resource_registry: Option<String>,
    /// Filter by repository, without the registry.
    pub resource_repository: Option<String>,
}

/// Query of `GET /v2/alerts/summaries`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct AlertSummariesQuery {
    /// Page number, starting at 1.
    pub page: Option<u32>,
    /// Page size (maximum: 100).
    pub limit: Option<u32>,
    /// `all` (the default) or `compliance_violation`.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// `open` (the default), `closed` or `all`.
    pub state: Option<String>,
    /// Return only alerts opened after this RFC 3339 time.
    pub created_after: Option<String>,
    /// Return only alerts opened before this RFC 3339 time.
    pub created_before: Option<String>,
    /// Filter by labels, such as `tag=docker.io/library/alpine:latest` or
    /// `repository=library/alpine`.
    #[serde(default, deserialize_with = "list")]
    pub resource_label: Vec<String>,
}

/// An alert for a tag that fails, or previously failed, the active policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ComplianceViolationAlert {
    /// Alert ID.
    pub uuid: String,
    /// Always `compliance_violation`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `open` or `closed`.
    pub state: String,
    pub resource: ComplianceResource,
    /// User who closed the alert, or `system` if it was closed automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_reason: Option<String>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// Source of the verdict: `policy_evaluation` or `denylisted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compliance_status_reason: Option<String>,
    /// Number of findings with the `stop` action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violations_count: Option<u64>,
}

/// The subject of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ComplianceResource {
    /// Digest of the image that failed most recently.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    pub policy_id: String,
    /// Tag, as `registry/repository:tag`.
    pub image_tag: String,
    pub registry: String,
    /// Repository, without the registry.
    pub repository: String,
    /// ID of the evaluation that produced the verdict.
    pub evaluation_id: String,
    pub evaluated_at: Timestamp,
}

/// Body of `PATCH /v2/alerts/compliance-violations/{uuid}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ComplianceViolationAlertState {
    /// `open` or `closed`.
    pub state: String,
}

/// Summary of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AlertSummary {
    /// Alert ID.
    pub uuid: String,
    /// Always `compliance_violation`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `open` or `closed`.
    pub state: String,
    /// Labels that identify the subject of the alert.
    pub resource_labels: Vec<ResourceLabel>,
    /// User who closed the alert, or `system` if it was closed automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_reason: Option<String>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// A label that identifies the subject of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ResourceLabel {
    /// `tag`, `registry`, `repository`, `image_digest` or `policy_id`.
    pub key: String,
    pub value: String,
}
