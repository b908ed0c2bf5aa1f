//! Vulnerability annotations of an image, and their export as VEX documents.

use crate::operation::Raw;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List an image's vulnerability annotations
    ListImageVulnAnnotations: GET "/v2/images/{image_digest}/vuln-annotations",
        InAccount(Permission::ListVulnAnnotations),
        path(image_digest: String), query: AnnotationsQuery
        => PackageVulnerabilityAnnotationResponseList;

    /// Annotate a vulnerability; the annotation applies to findings and verdicts
    CreateImageVulnAnnotation: POST "/v2/images/{image_digest}/vuln-annotations",
        InAccount(Permission::CreateVulnAnnotation),
        path(image_digest: String), body: PackageVulnerabilityAnnotation
        => PackageVulnerabilityAnnotation,
        .status(201);

    /// Get an annotation
    GetImageVulnAnnotation: GET "/v2/images/{image_digest}/vuln-annotations/{vuln_annotation_uuid}",
        InAccount(Permission::GetVulnAnnotation),
        path(image_digest: String, vuln_annotation_uuid: String) => PackageVulnerabilityAnnotation;

    /// Update an annotation
    UpdateImageVulnAnnotation:
        PUT "/v2/images/{image_digest}/vuln-annotations/{vuln_annotation_uuid}",
        InAccount(Permission::UpdateVulnAnnotation),
        path(image_digest: String, vuln_annotation_uuid: String), body: VulnerabilityAnnotation
        => PackageVulnerabilityAnnotation;

    /// Delete an annotation
    DeleteImageVulnAnnotation:
        DELETE "/v2/images/{image_digest}/vuln-annotations/{vuln_annotation_uuid}",
        InAccount(Permission::DeleteVulnAnnotation),
        path(image_digest: String, vuln_annotation_uuid: String),
        .reads(Reads::Nothing).status(204);

    /// Export an image's VEX statements as OpenVEX
    GetImageOpenvex: GET "/v2/images/{image_digest}/vex/openvex",
        InAccount(Permission::ListVulnAnnotations),
        path(image_digest: String) => Value;

    /// Export an image's VEX statements as CycloneDX JSON
    GetImageCyclonedxJson: GET "/v2/images/{image_digest}/vex/cyclonedx-json",
        InAccount(Permission::ListVulnAnnotations),
        path(image_digest: String) => Value;

    /// Export an image's VEX statements as CycloneDX XML
    GetImageCyclonedxXml: GET "/v2/images/{image_digest}/vex/cyclonedx-xml",
        InAccount(Permission::ListVulnAnnotations),
        path(image_digest: String) => Raw,
        .produces("application/xml");
}

/// Query of `GET /v2/images/{image_digest}/vuln-annotations`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct AnnotationsQuery {
    /// Filter by vulnerability ID.
    pub vulnerability_id: Option<String>,
    /// Filter by package name.
    pub package_name: Option<String>,
    /// Filter by package version.
    pub package_version: Option<String>,
    /// Filter by package type.
    pub package_type: Option<String>,
}

/// Annotations of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageVulnerabilityAnnotationResponseList {
    pub items: Vec<PackageVulnerabilityAnnotation>,
}

/// A vulnerability annotation and the package that it applies to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageVulnerabilityAnnotation {
    pub annotation: VulnerabilityAnnotation,
    /// The annotated package. Omitted if the annotation applies to the whole image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package_identifier: Option<PackageIdentifier>,
}

/// A package, as identified in vulnerability reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageIdentifier {
    pub name: String,
    pub version: String,
    /// Package type, such as `dpkg`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// Values of `status`.
pub const ANNOTATION_STATUSES: &[&str] =
    &["not_affected", "affected", "fixed", "under_investigation"];

/// Values of `justification`.
pub const ANNOTATION_JUSTIFICATIONS: &[&str] = &[
    "component_not_present",
    "vulnerable_code_not_present",
    "vulnerable_code_not_in_execute_path",
    "vulnerable_code_cannot_be_controlled_by_adversary",
    "inline_mitigations_already_exist",
    "fix_not_planned",
];

/// A VEX statement about one vulnerability.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerabilityAnnotation {
    /// Annotation ID. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    pub vulnerability_id: String,
    /// User who last updated the annotation. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Creation time. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
    /// Time of the last update. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub updated_at: Option<String>,
    /// Revision number. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// One of [`ANNOTATION_STATUSES`].
    pub status: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_notes: Option<String>,
    /// One of [`ANNOTATION_JUSTIFICATIONS`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub justification: Option<String>,
    /// Impact of the vulnerability on this image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub impact_statement: Option<String>,
    /// Action taken to remediate or mitigate the vulnerability.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action_statement: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub additional_details: Option<String>,
    /// Expiration time. If omitted, the annotation never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub kedge_expires_at: Option<String>,
    /// The tag's previous image, from which the annotation was carried over. Has no effect in
    /// requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_carried_from: Option<String>,
}
