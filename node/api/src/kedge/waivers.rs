//! Waivers: everything that hides a finding, in one list.

use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List decisions, exceptions, annotations, VEX documents, allowlist entries and corrections
    ListWaivers: GET "/kedge/v1/waivers", InAccount(Permission::ListVulnAnnotations),
        query: ListWaiversQuery => WaiverList;

    /// Get a waiver
    GetWaiver: GET "/kedge/v1/waivers/{waiver}", InAccount(Permission::GetVulnAnnotation),
        path(waiver: String) => Waiver;

    /// Renew a waiver, which also completes its review
    RenewWaiver: POST "/kedge/v1/waivers/{waiver}/renew", InAccount(Permission::UpdateVulnAnnotation),
        path(waiver: String), body: RenewRequest => Waiver;

    /// Revoke a waiver and reopen its findings
    RevokeWaiver: DELETE "/kedge/v1/waivers/{waiver}", InAccount(Permission::DeleteVulnAnnotation),
        path(waiver: String),
        .reads(Reads::Nothing).status(204);

    /// Approve or reject the pending request of a waiver
    ReviewWaiver: POST "/kedge/v1/waivers/{waiver}/review",
        InAccount(Permission::ApproveVulnAnnotation),
        path(waiver: String), body: WaiverReviewRequest,
        .status(204);

    /// Get the VEX document or the packages of the SBOM that awaits approval
    GetWaiverDocument: GET "/kedge/v1/waivers/{waiver}/document",
        InAccount(Permission::GetVulnAnnotation),
        path(waiver: String) => serde_json::Value;

    /// Require approval for uploaded VEX documents too. This cannot be undone
    EndVexExemption: DELETE "/kedge/v1/vex-exemption", InAccount(Permission::UpdatePolicy),
        .reads(Reads::Nothing).status(204);
}

/// Default number of waivers on a page.
pub const WAIVER_PAGE_DEFAULT: usize = 50;
/// Maximum number of waivers on a page.
pub const WAIVER_PAGE_MAX: usize = 500;

states! {
    /// A `signer` is trusted for attached VEX documents. An `sbom` is an import that awaits approval
    /// to replace a node's analysis.
    WaiverKind {
        Decision = "decision",
        Exception = "exception",
        Annotation = "annotation",
        Vex = "vex",
        Signer = "signer",
        Allowlist = "allowlist",
        Correction = "correction",
        Sbom = "sbom",
    }
}

states! {
    /// Only an `active` waiver hides findings.
    WaiverStatus { Active = "active", Pending = "pending", Expired = "expired" }
}

states! {
    /// Why an accepted risk needs a review.
    ReviewCause {
        Malicious = "malicious",
        Exploited = "exploited",
        HigherSeverity = "higher_severity",
        FirstFix = "first_fix",
    }
}

impl ReviewCause {
    /// Returns the text that follows a vulnerability's ID.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::Malicious => "is now known to be malicious",
            Self::Exploited => "is now known to be exploited",
            Self::HigherSeverity => "has a higher severity now",
            Self::FirstFix => "has a fix now",
        }
    }
}

/// Query of `GET /kedge/v1/waivers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListWaiversQuery {
    /// Filter by kind.
    #[cfg_attr(test, param(inline))]
    pub kind: Option<WaiverKind>,
    /// Filter by status. `pending` also selects active waivers whose change awaits approval.
    #[cfg_attr(test, param(inline))]
    pub status: Option<WaiverStatus>,
    /// Filter by whether the facts have changed since the risk was accepted.
    #[serde(default, deserialize_with = "flag")]
    pub needs_review: Option<bool>,
    /// A waiver's ID, or any part of its vulnerabilities, scope, author or reason, ignoring case.
    pub text: Option<String>,
    /// Number of waivers to skip.
    pub offset: Option<usize>,
    /// Page size (default: 50, maximum: 500). With 0, the response has only counts.
    pub limit: Option<usize>,
}

/// Response of `GET /kedge/v1/waivers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WaiverList {
    /// Those that need a review or approval first, then by expiry. Expired waivers come last.
    pub waivers: Vec<Waiver>,
    /// Number of matching waivers on all pages.
    pub total: usize,
    /// The waivers that match `kind` and `text`.
    pub counts: WaiverCounts,
    pub require_approval: bool,
    /// Whether uploaded VEX documents take effect without the approval that the account requires.
    pub vex_exempt: bool,
    /// Reasons why waivers or findings may be missing.
    pub warnings: Vec<String>,
}

/// Numbers of waivers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WaiverCounts {
    pub active: usize,
    pub pending: usize,
    pub expired: usize,
    pub needs_review: usize,
}

/// Something that hides findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Waiver {
    /// `KIND:ID`, such as `decision:7`.
    pub id: String,
    #[cfg_attr(test, schema(inline))]
    pub kind: WaiverKind,
    #[cfg_attr(test, schema(inline))]
    pub status: WaiverStatus,
    /// The vulnerabilities, the package or the document, as text.
    pub subject: String,
    /// What the waiver does, such as `accepted` or `not affected`.
    pub effect: String,
    /// Where the waiver applies, as text.
    pub scope: String,
    /// Empty if unknown.
    pub author: String,
    pub reason: String,
    /// When the waiver was created or last replaced. For an allowlist, when its policy last changed.
    pub created_at: Timestamp,
    /// Omitted if the waiver never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// False for the kinds that have no expiry.
    pub renewable: bool,
    /// Number of findings in current assets that the waiver hides, or would hide once approved. Null
    /// if it is not known.
    pub finding_count: Option<u64>,
    /// How many of these are known exploited or malicious.
    pub exploited_count: Option<u64>,
    /// The query string of `GET /kedge/v1/findings` that lists these findings, if one exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// The change that awaits approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<WaiverRequest>,
    /// Set if the facts have changed since the risk was accepted or renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review: Option<WaiverReview>,
}

/// A new waiver or a change that awaits approval.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WaiverRequest {
    /// Identifies the request in its review.
    pub revision: String,
    pub by: String,
    /// The requested change, as text.
    pub description: String,
    /// Whether the waiver's route `document` has the requested document.
    pub has_document: bool,
}

/// The facts that have changed since a waiver was made or renewed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct WaiverReview {
    pub since: Timestamp,
    /// The 100 most urgent changes.
    pub changes: Vec<FactChange>,
    /// Renamed packages that the waiver no longer covers. Omitted if there are none.
    // Older clients would reject a new value of `ReviewCause`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub renames: Vec<PackageRename>,
    /// The vulnerabilities whose assets have become exposed. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exposed: Vec<String>,
    /// The teams of the affected assets.
    pub teams: Vec<String>,
}

impl WaiverReview {
    /// Describes the most urgent change, and counts the others.
    #[must_use]
    pub fn summary(&self) -> String {
        let changes = self.changes.iter().map(FactChange::description);
        let exposed = self.exposed.iter().map(|id| format!("{id} is now in an exposed workload"));
        let renames = self.renames.iter().map(PackageRename::description);
        let mut texts = changes.chain(exposed).chain(renames);

        let Some(text) = texts.next() else { return String::new() };
        match texts.count() {
            0 => text,
            1 => format!("{text}, and 1 more change"),
            count => format!("{text}, and {count} more changes"),
        }
    }
}

/// One changed fact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FactChange {
    pub vulnerability: String,
    #[cfg_attr(test, schema(inline))]
    pub cause: ReviewCause,
}

impl FactChange {
    fn description(&self) -> String {
        format!("{} {}", self.vulnerability, self.cause.description())
    }
}

/// An OS package that has replaced a waiver's package, and has the same vulnerability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageRename {
    pub vulnerability: String,
    /// The package that the waiver covers.
    pub from: String,
    /// The package in which the finding is open.
    pub to: String,
}

impl PackageRename {
    fn description(&self) -> String {
        let Self { vulnerability, from, to } = self;
        format!("{vulnerability} is open again, because {to} has replaced {from}")
    }
}

/// Body of `POST /kedge/v1/waivers/{waiver}/renew`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RenewRequest {
    /// The new expiration time. If omitted, the waiver never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: Option<String>,
    /// A new reason (default: unchanged).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Body of `POST /kedge/v1/waivers/{waiver}/review`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WaiverReviewRequest {
    /// The `revision` of the request that was reviewed.
    pub revision: String,
    /// False rejects the request. A requester cannot approve their own request.
    pub approve: bool,
    #[serde(default)]
    pub comment: String,
}
