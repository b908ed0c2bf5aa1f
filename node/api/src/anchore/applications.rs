//! Applications, their versions, and each version's artifacts and vulnerabilities.

use crate::anchore::sources::Source;
use crate::anchore::vulnerabilities::CvssScores;
use crate::query::{flag, list};
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List applications, sorted by name
    GetApplications: GET "/v2/applications", InAccount(Permission::GetApplication),
        query: ApplicationsQuery => Vec<Application>;

    /// Create an application
    AddApplication: POST "/v2/applications", InAccount(Permission::CreateApplication),
        body: ApplicationRequest => Application;

    /// Get an application
    GetApplication: GET "/v2/applications/{application_id}", InAccount(Permission::GetApplication),
        path(application_id: String), query: ApplicationsQuery => Application;

    /// Update an application's name and description
    UpdateApplication: PUT "/v2/applications/{application_id}",
        InAccount(Permission::UpdateApplication),
        path(application_id: String), body: ApplicationRequest => Application;

    /// Delete an application and its versions, but not their artifacts
    DeleteApplication: DELETE "/v2/applications/{application_id}",
        InAccount(Permission::DeleteApplication),
        path(application_id: String),
        .reads(Reads::Cluster).status(204);

    /// List an application's versions, newest first
    GetApplicationVersions: GET "/v2/applications/{application_id}/versions",
        InAccount(Permission::GetApplication),
        path(application_id: String) => Vec<ApplicationVersion>;

    /// Create an application version
    AddApplicationVersion: POST "/v2/applications/{application_id}/versions",
        InAccount(Permission::CreateApplication),
        path(application_id: String), body: ApplicationVersionRequest => ApplicationVersion;

    /// Get an application version
    GetApplicationVersion:
        GET "/v2/applications/{application_id}/versions/{application_version_id}",
        InAccount(Permission::GetApplication),
        path(application_id: String, application_version_id: String) => ApplicationVersion;

    /// Rename an application version
    UpdateApplicationVersion:
        PUT "/v2/applications/{application_id}/versions/{application_version_id}",
        InAccount(Permission::UpdateApplication),
        path(application_id: String, application_version_id: String),
        body: ApplicationVersionRequest => ApplicationVersion;

    /// Delete an application version, but not its artifacts
    DeleteApplicationVersion:
        DELETE "/v2/applications/{application_id}/versions/{application_version_id}",
        InAccount(Permission::DeleteApplication),
        path(application_id: String, application_version_id: String),
        .reads(Reads::Cluster).status(204);

    /// List a version's artifacts
    ListArtifacts:
        GET "/v2/applications/{application_id}/versions/{application_version_id}/artifacts",
        InAccount(Permission::GetApplication),
        path(application_id: String, application_version_id: String), query: ArtifactsQuery
        => ArtifactListResponse;

    /// Add an image or a source repository to a version
    AddArtifactToApplicationVersion:
        POST "/v2/applications/{application_id}/versions/{application_version_id}/artifacts",
        InAccount(Permission::UpdateApplication),
        path(application_id: String, application_version_id: String),
        body: ArtifactAssociationRequest => ArtifactAssociationResponse;

    /// Remove an artifact from a version
    RemoveArtifactFromApplicationVersion:
        DELETE "/v2/applications/{application_id}/versions/{application_version_id}/artifacts/{association_id}",
        InAccount(Permission::DeleteApplication),
        path(application_id: String, application_version_id: String, association_id: String),
        .reads(Reads::Cluster).status(204);

    /// Get the SBOMs of a version's artifacts
    GetApplicationVersionSbom:
        GET "/v2/applications/{application_id}/versions/{application_version_id}/sboms/native-json",
        InAccount(Permission::GetApplication),
        path(application_id: String, application_version_id: String), query: ArtifactsQuery
        => ApplicationVersionSbom;

    /// List a version's vulnerabilities
    GetApplicationVersionVulnerabilities:
        GET "/v2/applications/{application_id}/versions/{application_version_id}/vulnerabilities",
        InAccount(Permission::GetApplication),
        path(application_id: String, application_version_id: String),
        query: VersionVulnerabilitiesQuery => ApplicationVersionVulnerabilityReport;
}

/// Query of `GET /v2/applications`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ApplicationsQuery {
    /// Include `application_versions` in the response.
    #[serde(default, deserialize_with = "flag")]
    pub include_versions: Option<bool>,
}

/// Query for the artifacts of a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ArtifactsQuery {
    /// `image`, `source` or both (default: both).
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub artifact_types: Vec<String>,
}

/// Query for the vulnerabilities of a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct VersionVulnerabilitiesQuery {
    /// Include vulnerabilities that the vendor will not fix (default: false).
    #[serde(default, deserialize_with = "flag")]
    pub will_not_fix: Option<bool>,
}

/// A product with versions. Each version groups images and sources.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Application {
    pub application_id: String,
    /// Application name, unique within the account.
    pub name: String,
    pub description: String,
    /// Versions, newest first. Present only if requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application_versions: Option<Vec<ApplicationVersion>>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Request to create or update an application.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApplicationRequest {
    /// Application name, unique within the account. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Description. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// A version of an application.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApplicationVersion {
    pub application_version_id: String,
    pub application_id: String,
    /// Version name, unique within the application.
    pub version_name: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Request to create or rename a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApplicationVersionRequest {
    /// Version name, unique within the application.
    pub version_name: String,
}

/// The artifacts of a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactListResponse {
    pub associated_source_artifacts: Vec<AssociatedSourceArtifact>,
    pub associated_image_artifacts: Vec<AssociatedImageArtifact>,
}

/// The association between an artifact and a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactAssociationMetadata {
    pub association_id: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// A source repository of a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AssociatedSourceArtifact {
    pub artifact_association_metadata: ArtifactAssociationMetadata,
    pub source: Source,
}

/// An image of a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AssociatedImageArtifact {
    pub artifact_association_metadata: ArtifactAssociationMetadata,
    pub image: ImageArtifact,
}

/// An image that belongs to a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageArtifact {
    pub account_name: String,
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Linux distribution, if detected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distro: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distro_version: Option<String>,
    pub analysis_status: String,
    pub image_status: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analyzed_at: Option<Timestamp>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Artifact type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ArtifactType {
    /// An image, identified by `image_digest`, or by `tag` for the image that the tag points to.
    Image,
    /// A source repository, identified by `uuid`.
    Source,
}

/// Request to add an artifact to a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactAssociationRequest {
    pub artifact_type: ArtifactType,
    /// Artifact identifier: `image_digest` or `tag` for an image, `uuid` for a source repository.
    #[cfg_attr(test, schema(value_type = Object))]
    pub artifact_keys: serde_json::Map<String, Value>,
}

/// An artifact that was added to a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactAssociationResponse {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageArtifact>,
    pub artifact_association_metadata: ArtifactAssociationMetadata,
}

/// The SBOMs of all artifacts of a version.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApplicationVersionSbom {
    pub application: Application,
    pub application_version: ApplicationVersion,
    /// Time at which this document was generated.
    pub created_at: Timestamp,
    #[cfg_attr(test, schema(value_type = Vec<Object>))]
    pub source_sboms: Vec<Value>,
    #[cfg_attr(test, schema(value_type = Vec<Object>))]
    pub image_sboms: Vec<Value>,
}

/// Vulnerabilities of a version.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApplicationVersionVulnerabilityReport {
    /// The version and its artifacts.
    pub application: VersionVulnerabilityReportApplication,
    /// Distinct vulnerabilities, each with its affected packages.
    pub vulnerabilities: Vec<VersionVulnerability>,
}

/// An application version and its artifacts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityReportApplication {
    /// Application ID.
    pub id: String,
    /// Application name.
    pub name: String,
    pub version_name: String,
    pub version_id: String,
    pub artifacts: VersionVulnerabilityReportArtifacts,
}

/// The artifacts of a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityReportArtifacts {
    pub sources: Vec<VersionVulnerabilityReportSource>,
    pub images: Vec<VersionVulnerabilityReportImage>,
}

/// A source repository of a version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityReportSource {
    /// Source ID.
    pub uuid: String,
    pub host: String,
    pub repository_name: String,
    /// Commit.
    pub revision: String,
}

/// An image of a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityReportImage {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
}

/// A vulnerability of a version.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerability {
    /// Vulnerability ID.
    pub id: String,
    pub nvd: Vec<VersionVulnerabilityNvd>,
    pub vendor_data: VersionVulnerabilityVendor,
    /// Affected packages.
    pub matches: Vec<VersionVulnerabilityMatch>,
}

/// CVSS v2 and v3 scores.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityCvss {
    pub cvss_v2: CvssScores,
    pub cvss_v3: CvssScores,
}

/// NVD data for a vulnerability.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = VersionVulnerabilityNVD))]
pub struct VersionVulnerabilityNvd {
    /// CVE ID.
    pub id: String,
    pub cvss: VersionVulnerabilityCvss,
    /// One-line description.
    pub description: String,
    /// `Critical`, `High`, `Medium`, `Low`, `Negligible`, `Unknown`.
    pub severity: String,
    pub url: String,
}

/// Vendor data for a vulnerability.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityVendor {
    pub cvss: VersionVulnerabilityCvss,
    /// One-line description.
    pub description: String,
    /// `Critical`, `High`, `Medium`, `Low`, `Negligible`, `Unknown`.
    pub severity: String,
    pub url: String,
    pub feed: String,
    /// Feed group, such as `debian:12`.
    pub group: String,
    /// Whether the vendor has declined to fix the vulnerability.
    pub will_not_fix: bool,
}

/// A package affected by a vulnerability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityMatch {
    /// Fixed versions joined with `, `, or `None`.
    pub fix: String,
    pub location: VersionVulnerabilityLocation,
}

/// A package and the artifact that contains it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityLocation {
    pub artifact: VersionVulnerabilityArtifact,
    pub package: VersionVulnerabilityPackage,
}

/// The artifact that contains a package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityArtifact {
    /// Image digest or source ID.
    pub id: String,
    /// `image` or `source`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// A package with a vulnerability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VersionVulnerabilityPackage {
    pub name: String,
    /// Package type, such as `dpkg` or `python`.
    #[serde(rename = "type")]
    pub kind: String,
    pub version: String,
    /// Package path, or `None`.
    pub location: String,
}
