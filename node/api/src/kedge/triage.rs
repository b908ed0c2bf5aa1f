//! Triage settings, saved views, and messages to teams.

use crate::kedge::decisions::Selection;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Get the remediation targets and the approval setting
    GetTriageSettings: GET "/kedge/v1/triage-settings", InAccount(Permission::ListImages)
        => TriageSettings;

    /// Replace the triage settings. Changing `require_approval` also needs `createRoleMember`
    PutTriageSettings: PUT "/kedge/v1/triage-settings", InAccount(Permission::UpdatePolicy),
        body: TriageSettings => TriageSettings;

    /// List saved views
    ListViews: GET "/kedge/v1/views", InAccount(Permission::ListImages) => ViewList;

    /// Save a view, replacing any view with the same name
    PutView: PUT "/kedge/v1/views/{name}", InAccount(Permission::CreateVulnAnnotation),
        path(name: String), body: ViewRequest => SavedView,
        .read_only(&["name", "updated_by", "updated_at"]);

    /// Delete a saved view
    DeleteView: DELETE "/kedge/v1/views/{name}", InAccount(Permission::CreateVulnAnnotation),
        path(name: String),
        .reads(Reads::Nothing).status(204);

    /// Send each team a message about its share of the selected findings
    NotifyTeams: POST "/kedge/v1/findings/notify", InAccount(Permission::CreateVulnAnnotation),
        body: NotifyRequest => NotifyResult;
}

/// An account's triage settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TriageSettings {
    pub target_days: TargetDays,
    /// Whether `accept` and `not_affected` need a second user's approval. New exceptions, and
    /// annotations that close findings, are then refused.
    pub require_approval: bool,
}

/// Remediation targets, in days after a finding was first seen. The shortest that applies sets the
/// due date. An omitted target sets none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TargetDays {
    /// For known exploited vulnerabilities and malware.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exploited: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub critical: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub high: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub medium: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub low: Option<u32>,
}

/// Body of `PUT /kedge/v1/views/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ViewRequest {
    /// The query string of `GET /kedge/v1/findings`, such as `min_severity=high&team=payments`.
    pub filter: String,
    /// IDs or names of notification endpoints. They make the view a notification rule, which needs
    /// `updateNotificationEndpointConfiguration`.
    #[serde(default)]
    pub endpoints: Vec<String>,
}

/// A named findings filter, visible to the whole account.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SavedView {
    pub name: String,
    /// The query string of `GET /kedge/v1/findings`.
    pub filter: String,
    /// IDs of the notification endpoints that receive the view's new findings.
    pub endpoints: Vec<String>,
    pub updated_by: String,
    pub updated_at: Timestamp,
}

/// Response of `GET /kedge/v1/views`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ViewList {
    /// Sorted by name.
    pub views: Vec<SavedView>,
}

/// Body of `POST /kedge/v1/findings/notify`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NotifyRequest {
    pub selection: Selection,
    /// Text to include in each message.
    #[serde(default)]
    pub note: String,
    /// Return the recipients without sending anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// Response of `POST /kedge/v1/findings/notify`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotifyResult {
    /// The teams that have a selected finding, including `none`.
    pub teams: Vec<NotifiedTeam>,
    /// Names the teams and assets that no message reaches.
    pub warnings: Vec<String>,
}

/// A team's share of the selected findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotifiedTeam {
    pub name: String,
    pub finding_count: u64,
    pub asset_count: u64,
    /// Names of the team's enabled notification endpoints. Without any, nothing is sent.
    pub endpoints: Vec<String>,
}
