//! Image vulnerabilities in the contract's format. Clients expect every key of an item to be
//! present, so missing text is `"None"` and missing scores are -1.

use crate::kedge::findings::NotChecked;
use crate::kedge::generations::FeedAge;
use crate::operation::Raw;
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List an image's vulnerability types
    GetImageVulnerabilityTypes: GET "/v2/images/{image_digest}/vuln",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Vec<String>;

    /// List an image's vulnerabilities
    GetImageVulnerabilitiesByDigest: GET "/v2/images/{image_digest}/vuln/{vuln_type}",
        InAccount(Permission::GetImage),
        path(image_digest: String, vuln_type: String), query: VulnerabilitiesQuery
        => ImagePackageVulnerabilityResponse;

    /// Get an image's SBOM and vulnerabilities as CycloneDX JSON
    GetImageVulnerabilitiesByDigestCyclonedxJson:
        GET "/v2/images/{image_digest}/vuln/{vuln_type}/cyclonedx-json",
        InAccount(Permission::GetImage),
        path(image_digest: String, vuln_type: String), query: VulnerabilityDocumentQuery => Value;

    /// Get an image's SBOM and vulnerabilities as CycloneDX XML
    GetImageVulnerabilitiesByDigestCyclonedxXml:
        GET "/v2/images/{image_digest}/vuln/{vuln_type}/cyclonedx-xml",
        InAccount(Permission::GetImage),
        path(image_digest: String, vuln_type: String), query: VulnerabilityDocumentQuery => Raw,
        .produces("application/xml");
}

/// Values of `{vuln_type}`.
pub const VULNERABILITY_TYPES: &[&str] = &["os", "non-os", "all"];

/// Placeholder for a missing score.
pub const NO_SCORE: f64 = -1.0;

/// Query of `GET /v2/images/{image_digest}/vuln/{vuln_type}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct VulnerabilitiesQuery {
    /// Has no effect, because results always reflect the current feed data.
    #[serde(default, deserialize_with = "flag")]
    pub force_refresh: Option<bool>,
    /// Include `description` in the response.
    #[serde(default, deserialize_with = "flag")]
    pub include_vuln_description: Option<bool>,
    /// Omit vulnerabilities that the vendor will not fix (default: true).
    #[serde(default, deserialize_with = "flag")]
    pub vendor_only: Option<bool>,
    /// Digest of the base image to compare with.
    pub base_digest: Option<String>,
    /// Apply the waivers of this repository: `REGISTRY/REPOSITORY`. By default, a finding is open
    /// unless it is closed in all of the image's repositories.
    pub kedge_repository: Option<String>,
}

/// Query of `GET /v2/images/{image_digest}/vuln/{vuln_type}/cyclonedx-json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct VulnerabilityDocumentQuery {
    /// Apply the waivers of this repository: `REGISTRY/REPOSITORY`. By default, a finding is open
    /// unless it is closed in all of the image's repositories.
    pub kedge_repository: Option<String>,
    /// Has no effect, because results always reflect the current feed data.
    #[serde(default, deserialize_with = "flag")]
    pub force_refresh: Option<bool>,
    /// Include vulnerability descriptions.
    #[serde(default, deserialize_with = "flag")]
    pub include_vuln_description: Option<bool>,
    /// Include annotation details.
    #[serde(default, deserialize_with = "flag")]
    pub include_annotation_detail: Option<bool>,
    /// Omit vulnerabilities that the vendor will not fix (default: true).
    #[serde(default, deserialize_with = "flag")]
    pub vendor_only: Option<bool>,
}

/// Vulnerabilities of an image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImagePackageVulnerabilityResponse {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// The requested base image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_digest: Option<String>,
    /// Problems that prevented the comparison with the base image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_image_problems: Option<Vec<BaseImageProblem>>,
    /// One of [`VULNERABILITY_TYPES`].
    pub vulnerability_type: String,
    /// Whether data from an extended support channel was used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extended_support: Option<bool>,
    /// The findings. If there are none, but a whole distribution or ecosystem was not checked, the
    /// list contains a `NOT-CHECKED` item. Clients would treat an empty list as a clean result.
    pub vulnerabilities: Vec<ImagePackageVulnerability>,
    /// Gaps in the scan, one entry per kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_not_checked: Option<Vec<NotChecked>>,
    /// Whether the node has a newer analyzer than the version that cataloged the packages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_analysis_outdated: Option<bool>,
    /// The oldest feed that the image needs. Present only if that feed is stale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_stale_feed: Option<FeedAge>,
    /// Number of findings suppressed by exceptions. Omitted if zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_accepted_count: Option<usize>,
    /// The other findings that are not listed. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_hidden: Option<HiddenCounts>,
}

/// ID of the item that shows that an image was not checked. It is for clients that read only the
/// contract's fields.
pub const NOT_CHECKED: &str = "NOT-CHECKED";

/// A problem that prevented the comparison with a base image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct BaseImageProblem {
    pub problem_type: String,
    pub details: String,
}

/// A vulnerability in a package.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImagePackageVulnerability {
    /// Vulnerability ID.
    pub vuln: String,
    /// Present only if requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Fixed versions joined with `, `, or `None`.
    pub fix: String,
    /// `Critical`, `High`, `Medium`, `Low`, `Negligible` or `Unknown`.
    pub severity: String,
    /// Package, as `name-version`.
    pub package: String,
    /// Advisory URL, or `None`.
    pub url: String,
    pub feed: String,
    /// Feed group, such as `debian:12`.
    pub feed_group: String,
    pub package_name: String,
    pub package_version: String,
    /// Package type, such as `dpkg` or `python`.
    pub package_type: String,
    /// The CPE used for matching, or `None`.
    pub package_cpe: String,
    /// Package path, or `None`.
    pub package_path: String,
    /// Package URL.
    pub purl: String,
    /// Whether the vendor has declined to fix the vulnerability.
    pub will_not_fix: bool,
    /// Scores from NVD.
    pub nvd_data: Vec<NvdDataObject>,
    /// Scores from other sources.
    pub vendor_data: Vec<VendorDataObject>,
    /// Time at which kedge first detected the vulnerability.
    pub detected_at: Timestamp,
    /// Time at which the fix was first seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix_observed_at: Option<Timestamp>,
    /// The version to upgrade to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suggested_fix_version: Option<String>,
    /// Whether the vulnerability is in the CISA KEV catalog.
    pub is_kev: bool,
    /// EPSS scores.
    pub epss: Vec<PackageEpss>,
    /// Whether the base image has the same finding. False if no comparison was requested.
    pub inherited_from_base: bool,
    /// Annotation status: `affected` or `under_investigation`. Suppressed findings are not listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotation_status: Option<String>,
    /// ID of the annotation that sets the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotation_uuid: Option<String>,
    /// Risk score from 0 to 100, based on severity, exploitation and the availability of a fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_risk: Option<f64>,
    /// `fixed`, `not_fixed`, `wont_fix`, `deferred` or `unknown`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_fix_state: Option<String>,
    /// The CVE ID to display instead of `vuln`. Omitted unless the advisory has exactly one CVE,
    /// under another ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_cve: Option<String>,
    /// The version to upgrade to. Omitted unless the package's other findings need a later version
    /// than `fix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_upgrade_to: Option<String>,
}

/// Numbers of findings that a list omits, besides the accepted findings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct HiddenCounts {
    /// Closed by a VEX statement, an annotation or a decision.
    pub not_affected: usize,
    /// Suppressed by a matching rule.
    pub suppressed: usize,
    /// Open, but filtered out because the vendor will not fix them.
    pub wont_fix: usize,
}

/// Whether a score comes from the primary source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub enum CvssKind {
    /// From the authority for the record.
    Primary,
    /// From another source.
    Secondary,
}

/// Scores from NVD.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NvdDataObject {
    /// CVE ID.
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<CvssKind>,
    /// Organization that assigned the score.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    pub cvss_v2: CvssScores,
    pub cvss_v3: CvssScores,
    /// Whether the vulnerability is in the CISA KEV catalog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_kev: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epss: Option<PackageEpss>,
}

/// Scores from a vendor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VendorDataObject {
    /// ID of the vendor's advisory.
    pub id: String,
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<CvssKind>,
    /// Organization that assigned the score.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    pub cvss_v2: CvssScores,
    pub cvss_v3: CvssScores,
}

/// CVSS scores. A missing score is -1.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CvssScores {
    pub base_score: f64,
    pub exploitability_score: f64,
    pub impact_score: f64,
}

impl Default for CvssScores {
    fn default() -> Self {
        Self { base_score: NO_SCORE, exploitability_score: NO_SCORE, impact_score: NO_SCORE }
    }
}

/// An EPSS (Exploit Prediction Scoring System) score.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = PackageEPSS))]
pub struct PackageEpss {
    /// Probability of exploitation within 30 days, from 0 to 1.
    pub epss: f64,
    /// Proportion of vulnerabilities with the same or a lower score, from 0 to 1.
    pub percentile: f64,
}
