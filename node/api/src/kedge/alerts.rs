//! Listing, assigning, snoozing and closing alerts.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List alerts for tags that fail the active policy, newest first
    ListAlerts: GET "/kedge/v1/alerts", InAccount(Permission::ListAlerts),
        query: ListAlertsQuery => AlertList;

    /// Get an alert
    GetAlert: GET "/kedge/v1/alerts/{id}", InAccount(Permission::GetAlert),
        path(id: String) => Alert;

    /// Assign, snooze, close or reopen an alert
    UpdateAlert: PATCH "/kedge/v1/alerts/{id}", InAccount(Permission::UpdateAlert),
        path(id: String), body: AlertUpdate => Alert,
        .repeat(Repeat::Idempotent);
}

/// Values of `state`.
pub const ALERT_STATES: &[&str] = &["due", "open", "snoozed", "closed", "all"];

/// Query of `GET /kedge/v1/alerts`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListAlertsQuery {
    /// `due` (open and not snoozed; the default), `open`, `snoozed`, `closed` or `all`.
    pub state: Option<String>,
    /// Return only alerts whose tag contains this text.
    pub text: Option<String>,
    /// Filter by assignee (a person or team).
    pub assignee: Option<String>,
    /// Filter by image digest.
    pub image_digest: Option<String>,
    /// Page number, starting at 1.
    pub page: Option<u32>,
    /// Page size (maximum: 100).
    pub limit: Option<u32>,
}

/// A page of alerts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AlertList {
    pub alerts: Vec<Alert>,
    /// Whether another page follows.
    pub has_more: bool,
}

states! {
    /// State of an alert.
    AlertStatus {
        Open = "open",
        Snoozed = "snoozed",
        Closed = "closed",
    }
}

/// An alert for a tag that fails, or previously failed, the active policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = TagAlert))]
pub struct Alert {
    /// Alert ID.
    pub id: String,
    #[cfg_attr(test, schema(inline))]
    pub state: AlertStatus,
    /// Tag, as `registry/repository:tag`.
    pub tag: String,
    /// Digest of the image that failed most recently.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    pub policy_id: String,
    /// Number of findings with the `stop` action. Omitted if the verdict is currently unavailable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation_count: Option<u64>,
    /// Time of the latest evaluation.
    pub evaluated_at: Timestamp,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    /// Assigned person or team. Omitted if unassigned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// Time until which the alert is snoozed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snoozed_until: Option<Timestamp>,
    /// User who closed the alert, or `system` if it was closed automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_reason: Option<String>,
}

/// Body of `PATCH /kedge/v1/alerts/{id}`. Omitted fields are unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AlertUpdate {
    /// `open` or `closed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// Reason for closing the alert. Required with `closed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Person or team to assign. An empty string removes the assignee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// RFC 3339 time until which to snooze the alert. An empty string ends the snooze.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snoozed_until: Option<String>,
}
