//! Imports of externally generated SBOMs. An import collects uploaded documents and is then
//! finalized into an image or a source repository.

use crate::anchore::sources::SourceManifest;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Reads, Repeat, Timeout};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

const JSON: &[&str] = &["application/json"];
const MANIFESTS: &[&str] = &[
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
    "application/vnd.docker.distribution.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v1+prettyjws",
    "application/json",
];
const INDEXES: &[&str] = &[
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.oci.image.index.v1+json",
    "application/json",
];

/// Media types of SBOMs: kedge, Syft, CycloneDX and SPDX.
pub const SBOMS: &[&str] = &[
    "application/json",
    "application/vnd.syft+json",
    "application/vnd.cyclonedx+json",
    "application/vnd.cyclonedx+xml",
    "application/spdx+json",
    "text/spdx",
    "application/xml",
    "application/octet-stream",
];

operations! {
    ApiFamily::Anchore;

    /// List image imports
    ListOperations: GET "/v2/imports/images", InAccount(Permission::ImportImage)
        => Vec<ImageImportOperation>;

    /// Start an image import
    CreateOperation: POST "/v2/imports/images", InAccount(Permission::ImportImage)
        => ImageImportOperation;

    /// Get an image import
    GetOperation: GET "/v2/imports/images/{operation_id}", InAccount(Permission::ImportImage),
        path(operation_id: String) => ImageImportOperation;

    /// Cancel an image import
    InvalidateOperation: DELETE "/v2/imports/images/{operation_id}",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => ImageImportOperation,
        .reads(Reads::Cluster);

    /// List uploaded SBOMs
    ListImportPackages: GET "/v2/imports/images/{operation_id}/packages",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload an SBOM in Syft, CycloneDX, SPDX or kedge format
    ImportImagePackages: POST "/v2/imports/images/{operation_id}/packages",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(SBOMS)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent).timeout(Timeout::Transfer);

    /// Upload an SBOM in Syft, CycloneDX, SPDX or kedge format
    ImportImageSbom: POST "/v2/imports/images/{operation_id}/sbom",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(SBOMS)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent).timeout(Timeout::Transfer);

    /// List uploaded manifests
    ListImportImageManifests: GET "/v2/imports/images/{operation_id}/manifest",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload the image manifest
    ImportImageManifest: POST "/v2/imports/images/{operation_id}/manifest",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(MANIFESTS))
        => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List uploaded image indexes
    ListImportParentManifests: GET "/v2/imports/images/{operation_id}/parent-manifest",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload the image index that contains the manifest
    ImportImageParentManifest: POST "/v2/imports/images/{operation_id}/parent-manifest",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(INDEXES)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List uploaded image configurations
    ListImportImageConfigs: GET "/v2/imports/images/{operation_id}/image-config",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload the image configuration
    ImportImageConfig: POST "/v2/imports/images/{operation_id}/image-config",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(JSON)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List uploaded Dockerfiles
    ListImportDockerfiles: GET "/v2/imports/images/{operation_id}/dockerfile",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload the Dockerfile
    ImportImageDockerfile: POST "/v2/imports/images/{operation_id}/dockerfile",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(&["text/plain"]))
        => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List uploaded content search results
    ListImportContentSearches: GET "/v2/imports/images/{operation_id}/content-searches",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload content search results
    ImportContentSearches: POST "/v2/imports/images/{operation_id}/content-searches",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(JSON)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List uploaded secret search results
    ListImportSecretSearches: GET "/v2/imports/images/{operation_id}/secret-searches",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload secret search results
    ImportSecretSearches: POST "/v2/imports/images/{operation_id}/secret-searches",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(JSON)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List uploaded file contents
    ListImportFileContents: GET "/v2/imports/images/{operation_id}/file-contents",
        InAccount(Permission::ImportImage),
        path(operation_id: String) => Vec<String>;

    /// Upload file contents
    ImportFileContents: POST "/v2/imports/images/{operation_id}/file-contents",
        InAccount(Permission::ImportImage),
        path(operation_id: String), raw_body(Body::Document(JSON)) => ImageImportContentResponse,
        .repeat(Repeat::Idempotent);

    /// List source imports
    ListSourcesOperations: GET "/v2/imports/sources", InAccount(Permission::ImportSource)
        => Vec<SourceImportOperation>;

    /// Start a source import
    CreateSourcesOperation: POST "/v2/imports/sources", InAccount(Permission::ImportSource)
        => SourceImportOperation;

    /// Get a source import
    GetSourcesOperation: GET "/v2/imports/sources/{operation_id}",
        InAccount(Permission::ImportSource),
        path(operation_id: String) => SourceImportOperation;

    /// Cancel a source import
    InvalidateSourcesOperation: DELETE "/v2/imports/sources/{operation_id}",
        InAccount(Permission::ImportSource),
        path(operation_id: String) => SourceImportOperation,
        .reads(Reads::Cluster);

    /// Get the uploaded SBOM's digest
    GetImportSourcesSbom: GET "/v2/imports/sources/{operation_id}/sbom",
        InAccount(Permission::ImportSource),
        path(operation_id: String) => SourceImportContentResponse;

    /// Upload an SBOM in Syft, CycloneDX, SPDX or kedge format
    UploadImportSourcesSbom: POST "/v2/imports/sources/{operation_id}/sbom",
        InAccount(Permission::ImportSource),
        path(operation_id: String), raw_body(Body::Document(SBOMS)) => SourceImportContentResponse,
        .repeat(Repeat::Idempotent).timeout(Timeout::Transfer);

    /// Finalize an import and create the source repository
    FinalizeOperation: POST "/v2/imports/sources/{operation_id}/finalize",
        InAccount(Permission::ImportSource),
        path(operation_id: String), body: SourceImportMetadata => SourceManifest,
        .repeat(Repeat::Idempotent);
}

/// Status of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ImportOperationStatus {
    /// Accepting uploads.
    Pending,
    /// Waiting to be processed.
    Queued,
    /// Being processed.
    Processing,
    /// The image or source was created.
    Complete,
    /// The import was abandoned.
    Failed,
    /// The import was not finalized in time.
    Expired,
}

/// An image import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageImportOperation {
    /// Import ID.
    pub uuid: String,
    pub status: ImportOperationStatus,
    /// Deadline for uploads.
    pub expires_at: Timestamp,
    pub created_at: Timestamp,
}

/// A source repository import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceImportOperation {
    /// Import ID.
    pub uuid: String,
    pub status: ImportOperationStatus,
    /// Deadline for uploads.
    pub expires_at: Timestamp,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// An uploaded document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageImportContentResponse {
    /// SHA-256 digest of the upload. Identifies the document when the image is added.
    #[cfg_attr(test, schema(value_type = String))]
    pub digest: Digest,
    pub created_at: Timestamp,
}

/// An uploaded SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceImportContentResponse {
    /// SHA-256 digest of the upload. Identifies the document when the import is finalized.
    #[cfg_attr(test, schema(value_type = String))]
    pub digest: Digest,
    pub created_at: Timestamp,
}

/// Metadata of the source repository that an import creates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceImportMetadata {
    /// Name of the CI workflow that uploaded the SBOM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ci_workflow_name: Option<String>,
    /// Time at which the workflow ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub ci_workflow_execution_time: Option<String>,
    /// Repository host, such as `github.com`.
    pub host: String,
    /// Repository name, such as `acme/shop`.
    pub repository_name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch_name: Option<String>,
    /// Commit.
    pub revision: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_author: Option<String>,
    /// The uploaded documents. Omit it in a single-request import, which includes the SBOM.
    #[serde(default)]
    #[cfg_attr(test, schema(required = true))]
    pub contents: SourceImportContents,
}

/// Documents uploaded for a source repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceImportContents {
    /// Digest of the SBOM.
    pub sbom: String,
}

/// An image to create from an import.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageImportManifest {
    pub contents: ImportContentDigests,
    /// Image tags, as `registry/repository:tag`.
    pub tags: Vec<String>,
    /// Manifest digest.
    pub digest: String,
    /// Digest of the image index that contains the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_digest: Option<String>,
    /// Image ID in the local container engine. Has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_image_id: Option<String>,
    /// Import ID.
    pub operation_uuid: String,
}

/// Digests of an import's uploaded documents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImportContentDigests {
    /// Digest of the SBOM.
    pub packages: String,
    /// Digest of the image configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(required = true))]
    pub image_config: Option<String>,
    /// Digest of the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(required = true))]
    pub manifest: Option<String>,
    /// Digest of the image index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_manifest: Option<String>,
    /// Digest of the Dockerfile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dockerfile: Option<String>,
    /// Digest of the secret search results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_searches: Option<String>,
    /// Digest of the content search results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_searches: Option<String>,
    /// Digest of the file contents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file_contents: Option<String>,
}
