//! Sources: revisions of source repositories, with their packages, vulnerabilities and verdicts.

use crate::anchore::checks::{
    FinalActionReason, PolicyAction, PolicyEvaluationFinding, PolicyEvaluationProblem, PolicyStatus,
};
use crate::anchore::content::{ImageContentSummary, PackageContent};
use crate::anchore::images::AnalysisStatus;
use crate::anchore::policies::{Policy, SourceMappingRule};
use crate::anchore::vulnerabilities::HiddenCounts;
use crate::anchore::vulnerabilities::ImagePackageVulnerability;
use crate::kedge::findings::NotChecked;
use crate::kedge::generations::FeedAge;
use crate::query::{flag, parse_flag};
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List source repositories
    ListSources: GET "/v2/sources", InAccount(Permission::ListSources) => SourcesList;

    /// Get a source repository
    GetSource: GET "/v2/sources/{source_id}", InAccount(Permission::GetSource),
        path(source_id: String) => SourceManifest;

    /// Delete a source repository
    DeleteSource: DELETE "/v2/sources/{source_id}", InAccount(Permission::DeleteSource),
        path(source_id: String), query: DeleteSourceQuery,
        .reads(Reads::Nothing).status(204);

    /// Evaluate a source repository against a policy
    GetSourcePolicyCheck: GET "/v2/sources/{source_id}/check",
        InAccount(Permission::GetSourceEvaluation),
        path(source_id: String), query: CheckSourceQuery => SourcePolicyEvaluation;

    /// List a source repository's content types
    GetSourceContentTypes: GET "/v2/sources/{source_id}/content", InAccount(Permission::GetSource),
        path(source_id: String) => Vec<String>;

    /// Count a source repository's packages by content type
    GetSourceContentSummary: GET "/v2/sources/{source_id}/content-summary",
        InAccount(Permission::GetSource),
        path(source_id: String) => ImageContentSummary;

    /// List a source repository's packages of one type
    GetSourceContentByType: GET "/v2/sources/{source_id}/content/{content_type}",
        InAccount(Permission::GetSource),
        path(source_id: String, content_type: String) => SourceContentPackageResponse;

    /// Get a source repository's SBOM in kedge's native format
    GetSourceSbomNativeJson: GET "/v2/sources/{source_id}/sbom/native-json",
        InAccount(Permission::GetSource),
        path(source_id: String) => Value;

    /// Get a source repository's SBOM as CycloneDX
    GetSourceSbomCyclonedxJson: GET "/v2/sources/{source_id}/sbom/cyclonedx-json",
        InAccount(Permission::GetSource),
        path(source_id: String) => Value;

    /// Get a source repository's SBOM as SPDX
    GetSourceSbomSpdxJson: GET "/v2/sources/{source_id}/sbom/spdx-json",
        InAccount(Permission::GetSource),
        path(source_id: String) => Value;

    /// List a source repository's vulnerability types
    GetSourceVulnerabilityTypes: GET "/v2/sources/{source_id}/vuln",
        InAccount(Permission::GetSource),
        path(source_id: String) => Vec<String>;

    /// List a source repository's vulnerabilities
    GetSourceVulnerabilities: GET "/v2/sources/{source_id}/vuln/{vuln_type}",
        InAccount(Permission::GetSource),
        path(source_id: String, vuln_type: String), query: SourceVulnerabilitiesQuery
        => SourcePackageVulnerabilityResponse;
}

/// Response of `GET /v2/sources`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourcesList {
    /// Source repositories, sorted by name.
    pub items: Vec<Source>,
}

/// Lifecycle status of a source repository.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum SourceStatus {
    #[default]
    Active,
    /// Stored but not in use.
    Inactive,
    Deleting,
}

/// A source repository at one commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Source {
    /// Source ID.
    pub uuid: String,
    pub account_name: String,
    /// Repository host, such as `github.com`. Empty for a standalone SBOM.
    pub host: String,
    /// Repository name, such as `acme/shop`.
    pub repository_name: String,
    /// Commit.
    pub revision: String,
    pub analysis_status: AnalysisStatus,
    pub source_status: SourceStatus,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// A source repository and the builds that uploaded its SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceManifest {
    #[serde(flatten)]
    pub source: Source,
    /// `git`, or `none` for a standalone SBOM.
    pub vcs_type: String,
    /// Builds that uploaded the SBOM, newest first.
    pub metadata_records: Vec<SourceManifestMetadataRecord>,
    /// Tool that generated the SBOM.
    #[serde(default)]
    pub kedge_generator: String,
    /// The ID of the waiver, if a change to it awaits approval and has no effect yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_pending_approval: Option<String>,
}

/// A build that uploaded an SBOM.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceManifestMetadataRecord {
    pub uuid: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ci_workflow_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ci_workflow_execution_time: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_author: Option<String>,
}

/// Query of `DELETE /v2/sources/{source_id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteSourceQuery {
    /// Has no effect, because a source repository can always be deleted.
    #[serde(default, deserialize_with = "lenient_flag")]
    pub force: Option<bool>,
}

/// Treats a value that is not a boolean as omitted, because the route accepts any value.
fn lenient_flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<bool>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.as_deref().and_then(parse_flag))
}

/// Query of `GET /v2/sources/{source_id}/check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct CheckSourceQuery {
    /// Policy to evaluate (default: the active policy).
    pub policy_id: Option<String>,
    /// If feeds or other evidence are missing, return the policy's own verdict instead of `stop`.
    /// Intended for clients that check `kedge_not_checked`.
    #[serde(default, deserialize_with = "flag")]
    pub kedge_allow_incomplete: Option<bool>,
}

/// Query of `GET /v2/sources/{source_id}/vuln/{vuln_type}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct SourceVulnerabilitiesQuery {
    /// Has no effect, because results always reflect the current feed data.
    #[serde(default, deserialize_with = "flag")]
    pub force_refresh: Option<bool>,
    /// Include `description` in the response.
    #[serde(default, deserialize_with = "flag")]
    pub include_vuln_description: Option<bool>,
    /// If true, return only vulnerabilities that the vendor will not fix; if false, exclude them
    /// (default: return all).
    #[serde(default, deserialize_with = "flag")]
    pub will_not_fix: Option<bool>,
}

/// Packages of a source repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceContentPackageResponse {
    pub source_id: String,
    /// The requested content type.
    pub content_type: String,
    pub content: Vec<PackageContent>,
}

/// Vulnerabilities of a source repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourcePackageVulnerabilityResponse {
    pub source_id: String,
    /// The requested vulnerability type.
    pub vulnerability_type: String,
    pub vulnerabilities: Vec<ImagePackageVulnerability>,
    /// Gaps in the scan, one entry per kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_not_checked: Option<Vec<NotChecked>>,
    /// Number of findings that decisions or exceptions accept. Omitted if zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_accepted_count: Option<usize>,
    /// The oldest feed that the result depends on. Omitted unless it is stale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_stale_feed: Option<FeedAge>,
    /// The other findings that are not listed. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_hidden: Option<HiddenCounts>,
}

/// The policy evaluation of a source repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourcePolicyEvaluation {
    pub account_name: String,
    pub evaluation_id: String,
    pub source_id: String,
    pub host: String,
    pub repository_name: String,
    /// Commit.
    pub revision: String,
    pub policy: Policy,
    /// Whether a mapping matched the repository.
    pub source_mapped_to_rule: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched_mapping_rule: Option<SourceMappingRule>,
    pub findings: Vec<PolicyEvaluationFinding>,
    /// Total number of findings, including any omitted from a truncated list.
    pub number_of_findings: u64,
    pub evaluation_time: Timestamp,
    pub final_action: PolicyAction,
    pub final_action_reason: FinalActionReason,
    /// Problems encountered during the evaluation.
    pub evaluation_problems: Vec<PolicyEvaluationProblem>,
    pub status: PolicyStatus,
    /// Gaps: checks that were skipped or could not be evaluated, one entry per kind.
    #[serde(default)]
    pub kedge_not_checked: Vec<NotChecked>,
}
