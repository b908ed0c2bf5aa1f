//! Policy previews, policy packs and version history.

use crate::anchore::images::VerdictAction;
use crate::anchore::policies::{Policy, PolicyRecord};
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Repeat};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Preview how a policy would change the verdicts of all images, without storing it
    PreviewPolicy: POST "/kedge/v1/policies/preview", InAccount(Permission::GetImageEvaluation),
        raw_body(Body::Json, PreviewRequest) => PolicyPreview,
        .repeat(Repeat::Idempotent).unaudited();

    /// List built-in policy packs, which can be added like any other policy
    ListPolicyPacks: GET "/kedge/v1/policies/packs", InAccount(Permission::ListPolicies)
        => PolicyPackList;

    /// List a policy's versions, newest first
    ListPolicyVersions: GET "/kedge/v1/policies/{policy_id}/versions",
        InAccount(Permission::GetPolicy),
        path(policy_id: String) => PolicyVersionList;

    /// Get a policy version and its document
    GetPolicyVersion: GET "/kedge/v1/policies/{policy_id}/versions/{version}",
        InAccount(Permission::GetPolicy),
        path(policy_id: String, version: u64) => PolicyVersionDocument;

    /// Compare a policy version with another version
    ComparePolicyVersions: GET "/kedge/v1/policies/{policy_id}/versions/{version}/changes",
        InAccount(Permission::GetPolicy),
        path(policy_id: String, version: u64), query: PolicyChangesQuery => PolicyChanges;

    /// Restore a policy to an earlier version
    RestorePolicyVersion: POST "/kedge/v1/policies/{policy_id}/versions/{version}/restore",
        InAccount(Permission::UpdatePolicy),
        path(policy_id: String, version: u64) => PolicyRecord,
        .repeat(Repeat::Idempotent);

    /// Check a policy document for errors and warnings, without storing it
    LintPolicy: POST "/kedge/v1/policies/lint", InAccount(Permission::GetPolicy),
        raw_body(Body::Json, Policy) => PolicyProblemList,
        .repeat(Repeat::Idempotent).unaudited();
}

/// The problems of a policy document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyProblemList {
    /// The document is valid if all problems are warnings.
    pub problems: Vec<PolicyProblem>,
}

/// An error or warning in a policy document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyProblem {
    /// Problem class, such as `GateNotFoundError`.
    pub class: String,
    /// Whether the document can be used despite the problem.
    pub warning: bool,
    /// Location in the document, such as `rule_sets[0].rules[2].params.severity`.
    pub place: String,
    pub message: String,
}

/// The version history of a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyVersionList {
    /// Versions, newest (current) first. The last 100 are retained.
    pub versions: Vec<PolicyVersion>,
}

/// One version of a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyVersion {
    /// Version number, starting at 1.
    pub version: u64,
    /// Name in the policy document.
    pub name: String,
    pub changed_at: Timestamp,
    /// User who made the change. Omitted if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_by: Option<String>,
}

/// A version of a policy with its document.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyVersionDocument {
    pub version: PolicyVersion,
    /// The policy document, usable as the body of `POST /v2/policies`.
    #[cfg_attr(test, schema(value_type = Policy))]
    pub policy: Box<RawValue>,
}

/// Query of `GET /kedge/v1/policies/{policy_id}/versions/{version}/changes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct PolicyChangesQuery {
    /// Version to compare with (default: the newest).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
}

/// Differences between two versions of a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyChanges {
    /// Version that the comparison starts from.
    pub from: u64,
    /// Version that `from` is compared with.
    pub to: u64,
    /// Parts that differ. Empty if the versions are equivalent.
    pub changes: Vec<PolicyChange>,
}

/// A changed part of a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyChange {
    /// `added`, `removed` or `changed`.
    pub change: String,
    /// `rule`, `allowlist item`, `mapping`, `source mapping`, `SBOM mapping`, `allowed image`,
    /// `denied image`, or `order of` followed by a mapping type.
    pub part: String,
    /// ID of the part, including the ID of its rule set or allowlist.
    pub id: String,
    /// The part's content, or its old and new content.
    pub text: String,
}

/// Built-in policy packs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyPackList {
    /// Packs, starting with the default policy.
    pub packs: Vec<PolicyPack>,
}

/// A built-in policy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyPack {
    /// Policy ID.
    pub id: String,
    pub name: String,
    pub description: String,
    /// The policy document, usable as the body of `POST /v2/policies`.
    pub policy: Policy,
}

/// Default page size of a preview.
pub const PREVIEW_PAGE: usize = 100;
/// Maximum page size of a preview.
pub const PREVIEW_PAGE_MAX: usize = 1_000;

/// Body of `POST /kedge/v1/policies/preview`. Specify either `policy` or `policy_id`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PreviewRequest {
    /// A policy document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Policy>))]
    pub policy: Option<Box<RawValue>>,
    /// ID of a stored policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_id: Option<String>,
    /// ID of the policy to compare with (default: the active policy).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare_with: Option<String>,
    /// Filter by new verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<VerdictAction>,
    /// Page size (default: 100, maximum: 1,000).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// Pagination cursor: `next` from the previous page of the same policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// The verdict changes that a policy would cause. Images that no tag points to are excluded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyPreview {
    pub policy_id: String,
    /// ID of the policy used for comparison.
    pub compared_with: String,
    /// Problems in the document that do not prevent its use.
    pub warnings: Vec<String>,
    /// Number of images covered by the preview.
    pub looked_at: PreviewedImages,
    /// Counts of images whose verdict changes.
    pub newly: NewVerdicts,
    /// Rules that change verdicts, sorted by the number of affected images in descending order.
    pub rules: Vec<PreviewRule>,
    /// Images whose verdict changes, strictest first.
    pub changes: Vec<VerdictChange>,
    /// Total number of images on all pages.
    pub total: u64,
    /// Cursor to pass as `after` for the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The effect on the current sources and uploaded SBOMs, which the other fields do not count.
    /// Only on the first page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sources: Option<PreviewedSources>,
    /// The assets whose `go` or `warn` verdict is incomplete with either policy, for example
    /// because no mapping matches. Only on the first page, and omitted if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps: Option<PreviewedGaps>,
}

/// The result of a preview when an incomplete verdict does not count as `go` or `warn`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PreviewedGaps {
    /// Number of images, sources and SBOMs that become incomplete or that no mapping matches.
    pub incomplete: u64,
    /// Counts of all other images, sources and SBOMs.
    pub newly: NewVerdicts,
    /// At most `limit` assets, starting with those that the previewed policy leaves incomplete.
    pub assets: Vec<PreviewedGap>,
}

/// An asset whose verdict is incomplete with at least one of the two policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PreviewedGap {
    /// The image's tag, or the name of the source or SBOM.
    pub name: String,
    /// Set for an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub image_digest: Option<Digest>,
    /// Set for a source or an SBOM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_id: Option<String>,
    /// Verdict of the policy used for comparison.
    pub before: VerdictAction,
    /// Verdict of the previewed policy.
    pub after: VerdictAction,
    /// True if `before` is incomplete.
    pub was_incomplete: bool,
    /// Why `after` is incomplete. Omitted if it is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
}

/// The verdict changes of sources and uploaded SBOMs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PreviewedSources {
    /// Number of current sources and SBOMs that the caller may evaluate.
    pub count: u64,
    /// Number of sources and SBOMs evaluated.
    pub looked_at: u64,
    /// Counts of sources and SBOMs whose verdict changes.
    pub newly: NewVerdicts,
    /// Sources and SBOMs whose verdict changes, strictest first. At most `limit`.
    pub changes: Vec<SourceVerdictChange>,
    /// Number of changes, including those beyond `limit`.
    pub total: u64,
    /// Why some sources and SBOMs were not evaluated, or only partially.
    pub warnings: Vec<String>,
}

/// A source or uploaded SBOM whose verdict changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceVerdictChange {
    pub source_id: String,
    pub name: String,
    /// Verdict of the policy used for comparison.
    pub before: VerdictAction,
    /// Verdict of the previewed policy.
    pub after: VerdictAction,
    /// The rules that produce the stricter of the two verdicts.
    pub causes: Vec<VerdictCause>,
    /// True if `before` is `go` or `warn` with a gap. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_incomplete: bool,
    /// Why `after` is incomplete. Omitted if it is complete or `stop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
}

/// Coverage of a policy preview.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PreviewedImages {
    /// Number of images that a tag points to.
    pub images: u64,
    /// Number of images evaluated.
    pub looked_at: u64,
    /// Number of images that were only partially evaluated. Their actual verdict may be stricter.
    pub incomplete: u64,
    /// Number of evaluated images whose findings are based on an older generation. Always 0, because
    /// previews use the active generation.
    pub older_data: u64,
    /// Images that were not evaluated, by reason.
    pub not_looked_at: Vec<NotLookedAt>,
}

/// Images excluded from a preview for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotLookedAt {
    /// `not_analyzed`, `out_of_time` (repeat the request; progress is cached) or `unreadable` (see
    /// the node's log).
    pub reason: String,
    /// Number of images.
    pub images: u64,
    /// Tag of one of the images.
    pub example: String,
}

/// Image counts by new verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NewVerdicts {
    /// Newly blocked.
    pub stop: u64,
    /// Newly allowed with a warning.
    pub warn: u64,
    /// Newly allowed.
    pub go: u64,
    /// Number of evaluated images whose verdict does not change.
    pub unchanged: u64,
}

/// A rule that changes verdicts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PreviewRule {
    /// Rule set ID. Empty if the cause is not a rule.
    pub rule_set_id: String,
    /// ID of the rule, or of the image allowlist or denylist entry.
    pub rule_id: String,
    /// The rule's gate. If the cause is not a rule, the document section: `mappings`,
    /// `allowlisted_images` or `denylisted_images`.
    pub gate: String,
    /// The rule's trigger. Empty if the cause is not a rule.
    pub trigger: String,
    /// Number of affected images.
    pub images: u64,
}

/// An image whose verdict changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VerdictChange {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// The image's tag. If there are several, the tag with the strictest new verdict.
    pub tag: String,
    /// Verdict of the policy used for comparison.
    pub before: VerdictAction,
    /// Verdict of the previewed policy.
    pub after: VerdictAction,
    /// The rules that produce the stricter of the two verdicts, or the policy entries that override
    /// that verdict.
    pub causes: Vec<VerdictCause>,
    /// True if `before` is `go` or `warn` with a gap. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_incomplete: bool,
    /// Why `after` is incomplete. Omitted if it is complete or `stop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
}

/// A rule that determines a verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VerdictCause {
    /// As in [`PreviewRule`].
    pub rule_set_id: String,
    /// As in [`PreviewRule`].
    pub rule_id: String,
    /// As in [`PreviewRule`].
    pub gate: String,
    /// As in [`PreviewRule`].
    pub trigger: String,
    /// Message of the first finding.
    pub message: String,
}
