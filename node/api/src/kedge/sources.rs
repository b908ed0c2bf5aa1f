//! The verdict history and the CycloneDX reports of sources and uploaded SBOMs.

use crate::anchore::images::VerdictAction;
use crate::anchore::vulnerabilities::VulnerabilityDocumentQuery;
use crate::operation::Raw;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List the changes in the verdict of a source or uploaded SBOM, newest first
    ListSourceVerdicts: GET "/kedge/v1/sources/{source_id}/verdicts",
        InAccount(Permission::GetSource),
        path(source_id: String) => SourceVerdictList;

    /// Get a source's SBOM and vulnerabilities as CycloneDX JSON
    GetSourceCyclonedxJson: GET "/kedge/v1/sources/{source_id}/vuln/{vuln_type}/cyclonedx-json",
        InAccount(Permission::GetSource),
        path(source_id: String, vuln_type: String), query: VulnerabilityDocumentQuery => Value;

    /// Get a source's SBOM and vulnerabilities as CycloneDX XML
    GetSourceCyclonedxXml: GET "/kedge/v1/sources/{source_id}/vuln/{vuln_type}/cyclonedx-xml",
        InAccount(Permission::GetSource),
        path(source_id: String, vuln_type: String), query: VulnerabilityDocumentQuery => Raw,
        .produces("application/xml");
}

/// The verdict history of a source under the active policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceVerdictList {
    /// The latest 31 changes and the first verdict. Empty until the first verdict is recorded.
    pub verdicts: Vec<SourceVerdict>,
}

/// A verdict whose outcome differs from the previous verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceVerdict {
    pub evaluated_at: Timestamp,
    /// The policy that was active.
    pub policy_id: String,
    pub action: VerdictAction,
    /// False if no mapping matched the source, so that no rule was evaluated.
    pub mapped: bool,
    /// Number of policy findings that block the source.
    pub stop_count: u32,
    /// Number of policy findings with a warning.
    pub warn_count: u32,
    /// Trigger IDs of up to five blocking findings.
    pub blocked_by: Vec<String>,
    /// Codes of the gaps in the evaluation.
    pub not_checked: Vec<String>,
    /// The inputs that differ from those of the previous verdict. Empty for the first verdict.
    pub changed: Vec<String>,
}
