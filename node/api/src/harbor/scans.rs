//! Scans requested by Harbor. Names, media types and status codes follow the specification.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Reads, Repeat, Timeout};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Harbor;

    /// Get the scanner's capabilities
    GetScannerMetadata: GET "/api/v1/metadata", InAccount(Permission::CreateRegistry)
        => ScannerMetadata,
        // If this request fails, Harbor silently skips scanning.
        .reads(Reads::Node)
        .limit(ConcurrencyLimit::Verdicts)
        .key_header(KEY_HEADER)
        .allow_anonymous();

    /// Scan an image with the registry credentials in the request
    AcceptScanRequest: POST "/api/v1/scan", InAccount(Permission::CreateRegistry),
        raw_body(Body::Bytes(SCAN_REQUEST)) => ScanResponse,
        // Harbor abandons a scan after one rejection, and limits its own concurrent scans.
        .limit(ConcurrencyLimit::Verdicts)
        .key_header(KEY_HEADER)
        .allow_anonymous()
        .status(202)
        // The same image always maps to the same scan.
        .repeat(Repeat::Idempotent);

    /// Get a scan report in the media type given in Accept
    GetScanReport: GET "/api/v1/scan/{scan_request_id}/report", InAccount(Permission::GetImage),
        path(scan_request_id: String), query: ScanReportQuery => VulnerabilityReport,
        .timeout(Timeout::ScanReport)
        .limit(ConcurrencyLimit::Verdicts)
        .key_header(KEY_HEADER)
        .allow_anonymous()
        .or_status(302, "the report is not ready; retry after the number of seconds in Refresh-After");
}

/// Header in which Harbor sends an API key.
pub const KEY_HEADER: &str = "x-scanneradapter-api-key";
/// Media type of a scan request, without the version parameter.
pub const SCAN_REQUEST: &str = "application/vnd.scanner.adapter.scan.request+json";
/// Media type of a scan response.
pub const SCAN_RESPONSE: &str = "application/vnd.scanner.adapter.scan.response+json; version=1.0";
/// Media type of the metadata without its version.
pub const METADATA: &str = "application/vnd.scanner.adapter.metadata+json";
/// Media type of errors.
pub const ERROR: &str = "application/vnd.scanner.adapter.error+json; version=1.0";
/// Media types of images that can be scanned.
pub const IMAGES: [&str; 2] = [
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
];
/// Media type of vulnerability reports.
pub const VULNERABILITIES: &str = "application/vnd.security.vulnerability.report; version=1.1";
/// Legacy media type of vulnerability reports.
pub const VULNERABILITIES_HARBOR: &str =
    "application/vnd.scanner.adapter.vuln.report.harbor+json; version=1.0";
/// Media type of SBOM reports.
pub const SBOM: &str = "application/vnd.security.sbom.report+json; version=1.0";
/// Media types of the documents in SBOM reports.
pub const SBOM_DOCUMENTS: [&str; 2] = ["application/spdx+json", "application/vnd.cyclonedx+json"];

/// Identity of a scanner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Scanner {
    pub name: String,
    pub vendor: String,
    pub version: String,
}

/// Response of `GET /api/v1/metadata`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScannerMetadata {
    pub scanner: Scanner,
    pub capabilities: Vec<ScannerCapability>,
    /// Additional properties. All values are strings.
    pub properties: BTreeMap<String, String>,
}

/// The image types that a scanner accepts and the report types that it produces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScannerCapability {
    /// `vulnerability` or `sbom`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Accepted image media types.
    pub consumes_mime_types: Vec<String>,
    /// Produced report media types.
    pub produces_mime_types: Vec<String>,
    /// For the `sbom` capability, the supported SBOM media types.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub additional_attributes: Option<SbomMediaTypes>,
}

/// Media types of SBOM documents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SbomMediaTypes {
    /// Supported types: `application/spdx+json` and `application/vnd.cyclonedx+json`.
    pub sbom_media_types: Vec<String>,
}

/// Body of `POST /api/v1/scan`. Additional fields from newer Harbor versions are ignored.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScanRequest {
    pub registry: ScanRegistry,
    pub artifact: ScanArtifact,
}

/// A registry and its credentials.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScanRegistry {
    /// Base URL of the registry.
    pub url: String,
    /// Value of the `Authorization` header. Omitted or empty for anonymous access.
    #[serde(default)]
    pub authorization: String,
}

/// An image in a registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScanArtifact {
    /// Repository, including the Harbor project.
    pub repository: String,
    /// Digest of the manifest.
    pub digest: String,
    /// Image tag. Images inside an image index have none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tag: String,
    /// Media type of the manifest. Has no effect in a request, because the registry reports the
    /// type.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mime_type: String,
}

/// Response of `POST /api/v1/scan`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = AcceptedScan))]
pub struct ScanResponse {
    /// Scan ID.
    pub id: String,
}

/// Query of `GET /api/v1/scan/{scan_request_id}/report`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default)]
pub struct ScanReportQuery {
    /// SBOM media type, if an SBOM report is requested.
    pub sbom_media_type: Option<String>,
}

/// A vulnerability report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerabilityReport {
    pub generated_at: Timestamp,
    pub artifact: ScanArtifact,
    pub scanner: Scanner,
    /// Highest severity found.
    pub severity: String,
    pub vulnerabilities: Vec<VulnerabilityItem>,
}

/// A vulnerability in a package.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerabilityItem {
    /// Vulnerability ID.
    pub id: String,
    pub package: String,
    /// Package version.
    pub version: String,
    /// Version that fixes the vulnerability. May be empty.
    pub fix_version: String,
    /// `Unknown`, `Negligible`, `Low`, `Medium`, `High` or `Critical`.
    pub severity: String,
    /// `fixed`, `affected`, `will_not_fix` or `fix_deferred`.
    pub status: String,
    pub description: String,
    pub links: Vec<String>,
    pub preferred_cvss: ScannerCvss,
    /// CWE IDs, such as `CWE-79`.
    pub cwe_ids: Vec<String>,
    /// Scanner-specific attributes.
    pub vendor_attributes: BTreeMap<String, serde_json::Value>,
}

/// CVSS scores and vectors.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScannerCvss {
    /// CVSS 3 base score.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub score_v3: Option<f64>,
    /// CVSS 2 base score.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub score_v2: Option<f64>,
    /// CVSS 3 vector; may be empty.
    pub vector_v3: String,
    /// CVSS 2 vector; may be empty.
    pub vector_v2: String,
}

/// An SBOM report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SbomReport {
    pub generated_at: Timestamp,
    pub artifact: ScanArtifact,
    pub scanner: Scanner,
    /// Scanner-specific attributes.
    pub vendor_attributes: BTreeMap<String, serde_json::Value>,
    /// Media type of the SBOM.
    pub media_type: String,
    pub sbom: serde_json::Value,
}

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScannerError {
    pub error: ScannerErrorMessage,
}

/// The message of an error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ScannerErrorMessage {
    pub message: String,
}
