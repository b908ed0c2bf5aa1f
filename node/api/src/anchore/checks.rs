//! Policy evaluation of an image, in the contract's format.

use crate::anchore::policies::{ImageSelectionRule, MappingRule, Policy};
use crate::kedge::findings::NotChecked;
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, ConcurrencyLimit};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Evaluate an image against a policy
    GetImagePolicyCheckByDigest: GET "/v2/images/{image_digest}/check",
        InAccount(Permission::GetImageEvaluation),
        path(image_digest: String), query: CheckQuery => PolicyEvaluation,
        .limit(ConcurrencyLimit::Verdicts);
}

/// Query of `GET /v2/images/{image_digest}/check`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct CheckQuery {
    /// Policy to evaluate (default: the active policy).
    pub policy_id: Option<String>,
    /// Tag under which to evaluate the image.
    pub tag: String,
    /// Include `details` (default: true).
    #[serde(default, deserialize_with = "flag")]
    pub detail: Option<bool>,
    /// Include earlier evaluations.
    #[serde(default, deserialize_with = "flag")]
    pub history: Option<bool>,
    /// Evaluate now, without storing the result.
    #[serde(default, deserialize_with = "flag")]
    pub interactive: Option<bool>,
    /// Digest of the base image to compare with.
    pub base_digest: Option<String>,
    /// If feeds or other evidence are missing, return the policy's own verdict instead of `stop`.
    /// Intended for clients that check `kedge_not_checked`.
    #[serde(default, deserialize_with = "flag")]
    pub kedge_allow_incomplete: Option<bool>,
    /// Do not count this request as a check that keeps the image from becoming inactive.
    #[serde(default, deserialize_with = "flag")]
    pub kedge_passive: Option<bool>,
}

/// Evaluations of one image under one tag, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluation {
    pub policy_id: String,
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    pub evaluated_tag: String,
    /// Evaluation results. Never empty.
    pub evaluations: Vec<PolicyEvaluationResult>,
}

/// Outcome of a rule or policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum PolicyAction {
    /// Pass.
    Go,
    /// Pass with a warning.
    Warn,
    /// Fail.
    Stop,
}

/// Whether the image passes the policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum PolicyStatus {
    /// `go` or `warn`.
    Pass,
    /// `stop`.
    Fail,
}

/// Source of the final action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum FinalActionReason {
    /// The policy's rules.
    PolicyEvaluation,
    /// The image allowlist.
    Allowlisted,
    /// The image denylist.
    Denylisted,
}

/// One evaluation. The `matched_…` and `comparison_…` fields are always present and may be null.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluationResult {
    /// Policy and findings. Omitted if `detail=false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<PolicyEvaluationDetails>,
    /// Digest of the base image used for comparison.
    pub comparison_image_digest: Option<String>,
    pub evaluation_time: Timestamp,
    /// Problems encountered during the evaluation.
    pub evaluation_problems: Vec<PolicyEvaluationProblem>,
    pub status: PolicyStatus,
    /// Verdict after applying the image allowlist and denylist.
    pub final_action: PolicyAction,
    pub final_action_reason: FinalActionReason,
    /// Whether the image is on the image allowlist.
    pub image_allowlisted: bool,
    /// The matching allowlist entry.
    pub matched_allowlisted_images_rule: Option<ImageSelectionRule>,
    /// Whether the image is on the image denylist.
    pub image_denylisted: bool,
    /// The matching denylist entry.
    pub matched_denylisted_images_rule: Option<ImageSelectionRule>,
    /// Whether a mapping matched the image.
    pub image_mapped_to_rule: bool,
    pub matched_mapping_rule: Option<MappingRule>,
    /// Total number of findings, including any omitted from a truncated list.
    pub number_of_findings: u64,
    /// Gaps: checks that were skipped or could not be evaluated, one entry per kind. A CI gate does
    /// not pass with a gap, regardless of the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_not_checked: Option<Vec<NotChecked>>,
    /// In a history, the inputs that changed since the previous evaluation: `policy`, `sbom`,
    /// `data` (vulnerability data), `exceptions` (including VEX documents, annotations and
    /// corrections), `related` (base images, the tag's previous image, sources or STIG
    /// evaluations), `program` (the kedge version), or `day` if only the date changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_changed: Option<Vec<String>>,
    /// In a history, when kedge's admission webhook first admitted a workload with this evaluation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_admitted_at: Option<Timestamp>,
}

/// Policy and findings of an evaluation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluationDetails {
    /// The policy document that was evaluated.
    pub policy: Policy,
    pub findings: Vec<PolicyEvaluationFinding>,
    /// Verdict of the rules, before applying the image allowlist and denylist.
    pub policy_action: PolicyAction,
    pub remediations: Vec<PolicyEvaluationRemediation>,
}

/// A finding. Every key is always present.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluationFinding {
    /// Stable ID for use in allowlists.
    pub trigger_id: String,
    pub gate: String,
    pub trigger: String,
    pub message: String,
    /// The rule's action, or `go` if the finding is allowlisted.
    pub action: PolicyAction,
    /// Rule set ID.
    pub policy_id: String,
    /// The rule's recommendation.
    pub recommendation: String,
    pub rule_id: String,
    /// Whether an allowlist waives the finding.
    pub allowlisted: bool,
    pub allowlist_match: Option<PolicyFindingAllowlistMatch>,
    /// Whether the base image has the same finding. `null` if no comparison was requested.
    pub inherited_from_base: Option<bool>,
    /// The CVE ID to display instead of `trigger_id`. Omitted unless the advisory has exactly one CVE,
    /// under another ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_cve: Option<String>,
}

/// The allowlist item that waived a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyFindingAllowlistMatch {
    /// Allowlist ID.
    pub id: String,
    /// Allowlist name.
    pub name: String,
    /// Allowlist item ID.
    pub matched_rule_id: String,
}

/// Suggested remediation for a set of findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluationRemediation {
    pub suggestions: Vec<PolicyEvaluationRemediationSuggestion>,
    /// Trigger IDs of the findings.
    pub trigger_ids: Vec<String>,
}

/// A suggested fix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluationRemediationSuggestion {
    pub message: String,
    /// Whether this is the recommended fix.
    pub preferred: bool,
}

/// Severity of an evaluation problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ProblemWeight {
    /// The result is unreliable.
    Error,
    /// The problem is informational.
    Warn,
}

/// A problem encountered during an evaluation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyEvaluationProblem {
    pub severity: ProblemWeight,
    pub problem_type: String,
    /// Human-readable description.
    pub details: String,
}
