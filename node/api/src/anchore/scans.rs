//! Stateless SBOM scans. Neither the SBOM nor the result is stored.

use crate::anchore::checks::PolicyEvaluation;
use crate::anchore::vulnerabilities::ImagePackageVulnerability;
use crate::kedge::findings::{NotChecked, SuppressedFinding};
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Repeat, Timeout};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Scan an SBOM and evaluate it against a policy without storing it
    StatelessScan: POST "/v2/scan", InAccount(Permission::GetImageEvaluation),
        query: ScanQuery, raw_body(Body::JsonObject) => ScanResponse,
        .timeout(Timeout::Transfer).repeat(Repeat::Never).unaudited();

    /// Scan an SBOM for vulnerabilities without storing it
    VulnerabilityScanSbom: POST "/v2/vulnerability-scan", InAccount(Permission::GetImage),
        query: VulnerabilityScanQuery, raw_body(Body::JsonObject) => SbomVulnerabilitiesResponse,
        .timeout(Timeout::Transfer).repeat(Repeat::Never).unaudited();
}

/// Query of `POST /v2/scan`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ScanQuery {
    /// Policy to evaluate (default: the active policy).
    pub policy_id: Option<String>,
    /// Tag under which to evaluate the SBOM.
    pub tag: String,
    /// Whether to consider fixes from extended support (EUS, E4S, ESM and LTSS). Detected from the
    /// packages if omitted.
    #[serde(default, deserialize_with = "flag")]
    pub extended_support: Option<bool>,
    /// If feeds or other evidence are missing, return the policy's own verdict instead of `stop`.
    /// Intended for clients that check `kedge_not_checked`.
    #[serde(default, deserialize_with = "flag")]
    pub kedge_allow_incomplete: Option<bool>,
}

/// Query of `POST /v2/vulnerability-scan`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct VulnerabilityScanQuery {
    /// Include `description` in the response.
    #[serde(default, deserialize_with = "flag")]
    pub include_vuln_description: Option<bool>,
    /// Apply the waivers for this repository or tag, and list the findings that waivers close. With
    /// `*`, only the waivers for the whole account apply.
    pub kedge_name: Option<String>,
    /// Whether to consider fixes from extended support (EUS, E4S, ESM and LTSS). Detected from the
    /// packages if omitted.
    #[serde(default, deserialize_with = "flag")]
    pub extended_support: Option<bool>,
}

/// Vulnerabilities found in an SBOM.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = SBOMVulnerabilitiesResponse))]
pub struct SbomVulnerabilitiesResponse {
    /// Digest of the SBOM.
    pub sbom_id: String,
    pub vulnerabilities: Vec<ImagePackageVulnerability>,
    /// Gaps in the scan, one entry per kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_not_checked: Option<Vec<NotChecked>>,
    /// With `kedge_name`: the findings that a decision, an exception or a VEX statement closes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_waived: Option<Vec<SuppressedFinding>>,
}

/// Response of `POST /v2/scan`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScanResponse {
    pub vuln_scan: SbomVulnerabilitiesResponse,
    pub policy_scan: PolicyEvaluation,
}
