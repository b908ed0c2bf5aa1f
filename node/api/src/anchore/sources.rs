//! Sources: revisions of source repositories, with their packages, vulnerabilities and verdicts.

use crate::anchore::checks::{
    FinalActionReason, PolicyAction, PolicyEvaluationFinding, PolicyEvaluationProblem, PolicyStatus,
};
use crate::anchore::content::{ImageContentSummary, PackageContent};
use crate::anchore::images::AnalysisStatus;
use crate::anchore::policies::{Policy, SourceMappingRule};
use crate::anchore::vulnerabilities::ImagePackageVulnerability;
use crate::kedge::findings::NotChecked;
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Reads, Route, query, schema};
use crate::table::routes;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

const GET: crate::routes::Access = InAccount(Permission::GetSource);

routes!(
    ApiFamily::Anchore,
    list_sources = Route::get("/v2/sources", InAccount(Permission::ListSources))
        .gives(Body::Json(schema::<SourcesList>))
        .about("List source repositories"),
    get_source = Route::get("/v2/sources/{source_id}", GET)
        .gives(Body::Json(schema::<SourceManifest>))
        .about("Get a source repository"),
    delete_source = Route::delete("/v2/sources/{source_id}", InAccount(Permission::DeleteSource))
        .reads(Reads::Nothing)
        .params(query::<DeleteSourceQuery>)
        .status(204)
        .about("Delete a source repository"),
    get_source_policy_check =
        Route::get("/v2/sources/{source_id}/check", InAccount(Permission::GetSourceEvaluation))
            .params(query::<CheckSourceQuery>)
            .gives(Body::Json(schema::<SourcePolicyEvaluation>))
            .about("Evaluate a source repository against a policy"),
    get_source_content_types = Route::get("/v2/sources/{source_id}/content", GET)
        .gives(Body::StringList)
        .about("List a source repository's content types"),
    get_source_content_summary = Route::get("/v2/sources/{source_id}/content-summary", GET)
        .gives(Body::Json(schema::<ImageContentSummary>))
        .about("Count a source repository's packages by content type"),
    get_source_content_by_type = Route::get("/v2/sources/{source_id}/content/{content_type}", GET)
        .gives(Body::Json(schema::<SourceContentPackageResponse>))
        .about("List a source repository's packages of one type"),
    get_source_sbom_native_json = Route::get("/v2/sources/{source_id}/sbom/native-json", GET)
        .gives(Body::JsonObject)
        .about("Get a source repository's SBOM in kedge's native format"),
    get_source_sbom_cyclonedx_json = Route::get("/v2/sources/{source_id}/sbom/cyclonedx-json", GET)
        .gives(Body::JsonObject)
        .about("Get a source repository's SBOM as CycloneDX"),
    get_source_sbom_spdx_json = Route::get("/v2/sources/{source_id}/sbom/spdx-json", GET)
        .gives(Body::JsonObject)
        .about("Get a source repository's SBOM as SPDX"),
    get_source_vulnerability_types = Route::get("/v2/sources/{source_id}/vuln", GET)
        .gives(Body::StringList)
        .about("List a source repository's vulnerability types"),
    get_source_vulnerabilities = Route::get("/v2/sources/{source_id}/vuln/{vuln_type}", GET)
        .params(query::<SourceVulnerabilitiesQuery>)
        .gives(Body::Json(schema::<SourcePackageVulnerabilityResponse>))
        .about("List a source repository's vulnerabilities"),
);

/// Response of `GET /v2/sources`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourcesList {
    /// Source repositories, sorted by name.
    pub items: Vec<Source>,
}

/// Lifecycle status of a source repository.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceStatus {
    #[default]
    Active,
    /// Stored but not in use.
    Inactive,
    Deleting,
}

/// A source repository at one commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub last_updated: String,
}

/// A source repository and the builds that uploaded its SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
}

/// A build that uploaded an SBOM.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceManifestMetadataRecord {
    pub uuid: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ci_workflow_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub ci_workflow_execution_time: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_author: Option<String>,
}

/// Query of `DELETE /v2/sources/{source_id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DeleteSourceQuery {
    /// Has no effect, because a source repository can always be deleted.
    #[serde(default, deserialize_with = "flag")]
    pub force: Option<bool>,
}

/// Query of `GET /v2/sources/{source_id}/check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct CheckSourceQuery {
    /// Policy to evaluate (default: the active policy).
    pub policy_id: Option<String>,
    /// Before the first feed sync has finished, return the policy's own verdict instead of `stop`.
    /// Intended for clients that check `kedge_not_checked`.
    #[serde(default, deserialize_with = "flag")]
    pub kedge_allow_incomplete: Option<bool>,
}

/// Query of `GET /v2/sources/{source_id}/vuln/{vuln_type}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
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
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SourceContentPackageResponse {
    pub source_id: String,
    /// The requested content type.
    pub content_type: String,
    pub content: Vec<PackageContent>,
}

/// Vulnerabilities of a source repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SourcePackageVulnerabilityResponse {
    pub source_id: String,
    /// The requested vulnerability type.
    pub vulnerability_type: String,
    pub vulnerabilities: Vec<ImagePackageVulnerability>,
    /// Gaps in the scan, one entry per kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_not_checked: Option<Vec<NotChecked>>,
}

/// The policy evaluation of a source repository.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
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
    #[schema(format = DateTime)]
    pub evaluation_time: String,
    pub final_action: PolicyAction,
    pub final_action_reason: FinalActionReason,
    /// Problems encountered during the evaluation.
    pub evaluation_problems: Vec<PolicyEvaluationProblem>,
    pub status: PolicyStatus,
    /// Gaps: checks that were skipped or could not be evaluated, one entry per kind.
    #[serde(default)]
    pub kedge_not_checked: Vec<NotChecked>,
}
