//! Triage decisions: one action on any number of findings.

use crate::kedge::summary::FindingCounts;
use crate::kedge::waivers::WaiverReview;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List decisions, newest first
    ListDecisions: GET "/kedge/v1/decisions", InAccount(Permission::ListVulnAnnotations),
        query: ListDecisionsQuery => DecisionList;

    /// Make a decision on the selected findings, as one atomic change
    CreateDecision: POST "/kedge/v1/decisions", InAccount(Permission::CreateVulnAnnotation),
        body: DecisionRequest => Decision;

    /// Preview the findings that a decision would cover
    PreviewDecision: POST "/kedge/v1/decisions/preview", InAccount(Permission::ListImages),
        body: DecisionPreviewRequest => DecisionPreview,
        .repeat(Repeat::Idempotent).unaudited();

    /// Get a decision with its history
    GetDecision: GET "/kedge/v1/decisions/{id}", InAccount(Permission::GetVulnAnnotation),
        path(id: u64) => Decision;

    /// Change the reason and expiry of a decision, or renew an expired decision
    EditDecision: PUT "/kedge/v1/decisions/{id}", InAccount(Permission::UpdateVulnAnnotation),
        path(id: u64), body: EditRequest => Decision;

    /// Approve or reject the pending request of a decision
    ReviewDecision: POST "/kedge/v1/decisions/{id}/review",
        InAccount(Permission::ApproveVulnAnnotation),
        path(id: u64), body: ReviewRequest => Decision;

    /// Revoke a decision and reopen its findings. The decision stays in the history
    RevokeDecision: DELETE "/kedge/v1/decisions/{id}", InAccount(Permission::DeleteVulnAnnotation),
        path(id: u64) => Decision;
}

/// Default number of decisions on a page.
pub const DECISION_PAGE_DEFAULT: usize = 50;
/// Maximum number of decisions on a page.
pub const DECISION_PAGE_MAX: usize = 500;
/// Maximum number of rows that a selection names. Use a filter for more.
pub const SELECTION_ROWS_MAX: usize = 2_000;
/// The justifications of OpenVEX for `not_affected`.
pub const JUSTIFICATIONS: [&str; 5] = [
    "component_not_present",
    "vulnerable_code_not_present",
    "vulnerable_code_not_in_execute_path",
    "vulnerable_code_cannot_be_controlled_by_adversary",
    "inline_mitigations_already_exist",
];

states! {
    /// `accept` and `not_affected` close findings, which then no longer count or affect verdicts.
    DecisionAction {
        Accept = "accept",
        NotAffected = "not_affected",
        Assign = "assign",
        Ticket = "ticket",
    }
}

states! {
    /// `asset` covers exactly the selected findings. `repository` covers the same vulnerabilities in
    /// any version of the same packages, in present and future assets of the same repositories.
    /// `team` extends that to all repositories that the assets' teams have now, and `account` to all
    /// assets.
    DecisionScope { Asset = "asset", Repository = "repository", Team = "team", Account = "account" }
}

states! {
    /// Only an `active` decision has an effect.
    DecisionStatus {
        Pending = "pending",
        Active = "active",
        Rejected = "rejected",
        Revoked = "revoked",
        Expired = "expired",
    }
}

states! {
    /// A step in the history of a decision.
    DecisionEvent {
        Created = "created",
        Requested = "requested",
        Edited = "edited",
        Approved = "approved",
        Rejected = "rejected",
        Revoked = "revoked",
        Expired = "expired",
    }
}

/// Query of `GET /kedge/v1/decisions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListDecisionsQuery {
    /// Filter by status. `pending` also selects decisions whose edit or renewal awaits approval.
    #[cfg_attr(test, param(inline))]
    pub status: Option<DecisionStatus>,
    /// Filter by action.
    #[cfg_attr(test, param(inline))]
    pub action: Option<DecisionAction>,
    /// A vulnerability ID, as in a row of findings.
    pub vulnerability: Option<String>,
    /// Number of decisions to skip.
    pub offset: Option<usize>,
    /// Page size (default: 50, maximum: 500).
    pub limit: Option<usize>,
}

/// A set of findings: everything that matches a filter, or some of its rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Selection {
    /// The query string of `GET /kedge/v1/findings`, such as `min_severity=high&team=payments`. An
    /// empty string selects all open findings of current assets. Paging is ignored.
    pub filter: String,
    /// The `key` of each selected row, in the filter's grouping (default: all rows).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rows: Vec<String>,
}

/// Body of `POST /kedge/v1/decisions/preview`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DecisionPreviewRequest {
    pub selection: Selection,
    #[cfg_attr(test, schema(inline))]
    pub action: DecisionAction,
    /// How far the decision extends (default: `repository`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub scope: Option<DecisionScope>,
}

/// Body of `POST /kedge/v1/decisions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DecisionRequest {
    pub selection: Selection,
    #[cfg_attr(test, schema(inline))]
    pub action: DecisionAction,
    /// How far the decision extends (default: `repository`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(inline))]
    pub scope: Option<DecisionScope>,
    /// Required for `accept` and `not_affected`.
    #[serde(default)]
    pub reason: String,
    /// Expiration time. If omitted, the decision never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: Option<String>,
    /// For `not_affected`: an OpenVEX justification, such as `vulnerable_code_not_present`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub justification: Option<String>,
    /// Required for `assign`: a user or any other name. `none` removes the assignment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// Required for `ticket`: the ID or name of a notification endpoint, usually Jira or GitHub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The `token` of a preview. If the selection has changed since, the request fails with
    /// `selection_changed` and describes the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<String>,
}

/// Body of `PUT /kedge/v1/decisions/{id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct EditRequest {
    /// The `revision` of the decision that was edited.
    pub revision: u32,
    pub reason: String,
    /// Expiration time. If omitted, the decision never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: Option<String>,
}

/// Body of `POST /kedge/v1/decisions/{id}/review`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ReviewRequest {
    /// The `revision` of the decision that was reviewed.
    pub revision: u32,
    /// False rejects the request. A requester cannot approve their own request.
    pub approve: bool,
    #[serde(default)]
    pub comment: String,
}

/// What a decision would cover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DecisionPreview {
    pub selected: FindingSummary,
    /// The selected findings, and those of other current assets that the scope adds.
    pub covered: FindingSummary,
    /// Number of covered assets that are running. Omitted if no running image is known, or if the
    /// caller may not list runtime inventories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_asset_count: Option<u64>,
    /// Number of running containers of the covered assets. Omitted with `running_asset_count`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container_count: Option<u64>,
    /// Number of covered assets that the policy blocks now. The preview does not predict verdicts.
    #[serde(default)]
    pub blocked_asset_count: u64,
    /// The covered findings by severity.
    #[serde(default)]
    pub findings: FindingCounts,
    /// Number of covered findings that are known exploited or malicious.
    #[serde(default)]
    pub exploited_count: u64,
    /// The first 50 of their vulnerabilities, sorted.
    #[serde(default)]
    pub exploited_vulnerabilities: Vec<String>,
    /// Number of covered findings in running assets. Omitted with `running_asset_count`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_finding_count: Option<u64>,
    /// The first 1,000 covered repositories, sorted. The scope `account` also covers future ones.
    #[serde(default)]
    pub repositories: Vec<String>,
    #[serde(default)]
    pub repository_count: u64,
    /// Whether the decision would take effect only after a second user's approval.
    pub needs_approval: bool,
    /// Reasons why the selection may be incomplete or empty.
    pub warnings: Vec<String>,
    /// Identifies the selected findings; see `preview` in the request for a decision.
    pub token: String,
}

/// A set of findings, summarized.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingSummary {
    pub finding_count: u64,
    pub vulnerability_count: u64,
    pub asset_count: u64,
    /// The first 50 vulnerability IDs, sorted.
    pub vulnerabilities: Vec<String>,
    /// The names of the first 50 assets, sorted.
    pub assets: Vec<String>,
    /// The teams of the assets. `none` stands for assets without a team.
    pub teams: Vec<String>,
}

/// One action on a set of findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Decision {
    pub id: u64,
    #[cfg_attr(test, schema(inline))]
    pub action: DecisionAction,
    #[cfg_attr(test, schema(inline))]
    pub scope: DecisionScope,
    #[cfg_attr(test, schema(inline))]
    pub status: DecisionStatus,
    pub reason: String,
    /// Omitted if the decision never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// Set for `not_affected`, if one was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub justification: Option<String>,
    /// Set for `assign`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// For `ticket`, the ID of the notification endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// For `ticket`, the Jira or GitHub issue, once it has been created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issue: Option<TicketIssue>,
    /// Set if the facts have changed since the risk was accepted or renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review: Option<WaiverReview>,
    /// The findings that the decision covered when it was made.
    pub covered: FindingSummary,
    /// The request that awaits approval, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<PendingRequest>,
    pub created_by: String,
    pub created_at: Timestamp,
    /// Increases with each step.
    pub revision: u32,
    /// Oldest first. Holds the first step and the latest 29.
    pub history: Vec<DecisionStep>,
    /// The repositories that the scopes `repository` and `team` cover, sorted. Present only if one
    /// decision is requested, by a user who is not limited to teams.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repositories: Vec<String>,
}

/// An issue that closes and reopens with its findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TicketIssue {
    /// For example `SEC-12` or `#12`.
    pub key: String,
    /// The issue's page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Whether kedge has closed the issue. kedge does not read changes that users make there.
    pub closed: bool,
    /// Why kedge failed to close or reopen the issue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A new decision, an edit or a renewal that awaits approval.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PendingRequest {
    pub by: String,
    pub reason: String,
    /// Omitted if the decision would never expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// The requester's preview, with the present findings. All covered findings count as selected. Present
    /// only if one decision is requested, by a user who may list images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<DecisionPreview>,
}

/// A step in the history of a decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DecisionStep {
    #[cfg_attr(test, schema(inline))]
    pub event: DecisionEvent,
    pub at: Timestamp,
    /// Empty for an expiry.
    pub by: String,
    /// The reason or the reviewer's comment, shortened.
    pub text: String,
    /// The expiry time after this step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
}

/// Response of `GET /kedge/v1/decisions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DecisionList {
    pub decisions: Vec<Decision>,
    /// Number of matching decisions on all pages.
    pub total: usize,
}
