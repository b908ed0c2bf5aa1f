//! Single-request imports of an image's or source repository's SBOM and related documents.

use crate::anchore::images::AnchoreImage;
use crate::anchore::imports::SourceImportMetadata;
use crate::anchore::sources::SourceManifest;
use crate::query::flag;
use crate::routes::Access::{InAccount, InSystem};
use crate::routes::{ApiFamily, Body, Repeat, Timeout};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

pub use kedge_model::limits::{ANNOTATION_BYTES_MAX, ANNOTATIONS_BYTES_MAX, ANNOTATIONS_MAX};
pub use kedge_model::source::SourceName;

operations! {
    ApiFamily::Kedge;

    /// Import an externally analyzed image with its SBOM, VEX document and Dockerfile
    ImportImage: POST "/kedge/v1/imports/images", InAccount(Permission::ImportImage),
        raw_body(Body::Parts, ImageImportParts) => AnchoreImage,
        .repeat(Repeat::Idempotent).timeout(Timeout::Transfer);

    /// Import a source repository with its SBOM and VEX document
    ImportSource: POST "/kedge/v1/imports/sources", InAccount(Permission::ImportSource),
        query: ImportSourceQuery, raw_body(Body::Parts, SourceImportParts) => SourceManifest,
        .repeat(Repeat::Idempotent).timeout(Timeout::Transfer);

    /// Set the dates and authors that an image or a source had in another system
    ImportHistory: POST "/kedge/v1/imports/history", InSystem(Permission::UpdateSystemConfig),
        body: HistoryRequest,
        .repeat(Repeat::Idempotent).status(204);

    /// Withhold the notifications about migrated assets for the next ten minutes
    HoldImports: POST "/kedge/v1/imports/hold", InSystem(Permission::UpdateSystemConfig),
        body: HoldRequest,
        .repeat(Repeat::Idempotent).status(204);

    /// Send notifications about migrated assets again
    ReleaseImports: DELETE "/kedge/v1/imports/hold", InSystem(Permission::UpdateSystemConfig),
        .repeat(Repeat::Idempotent).status(204);
}

/// Starts or renews the hold of the request's account.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HoldRequest {
    /// An asset to add to the hold: the digest of an image, or the ID of a source. It need not exist yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asset: Option<String>,
}

/// Query of `POST /kedge/v1/imports/sources`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ImportSourceQuery {
    /// Replace a stored SBOM even if the new one lacks some of its packages. Without this, the status is 409.
    #[serde(default, deserialize_with = "flag")]
    pub force: Option<bool>,
}

/// An earlier time stands for an unknown one, and would make every finding overdue.
pub const HISTORY_START: Timestamp = Timestamp(1_000_000_000_000);

/// The history of one asset in the request's account. A time replaces only a later one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HistoryRequest {
    /// The digest of an image, or the ID of a source.
    pub asset: String,
    /// When the asset was added. A finding that `findings` lacks was first seen then, or when it was published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = DateTime))]
    pub added_at: Option<Timestamp>,
    /// When the image was analyzed, or the source was last uploaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = DateTime))]
    pub analyzed_at: Option<Timestamp>,
    /// When each tag was first seen on the image.
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = Object))]
    pub tags: BTreeMap<String, Timestamp>,
    #[serde(default)]
    pub findings: Vec<FindingDate>,
    #[serde(default)]
    pub annotations: Vec<AnnotationAuthor>,
}

/// When a vulnerability was first seen in a package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct FindingDate {
    /// Any ID of the vulnerability.
    pub vulnerability: String,
    pub package: String,
    #[cfg_attr(test, schema(value_type = String, format = DateTime))]
    pub first_seen: Timestamp,
}

/// Who wrote a vulnerability annotation of the image, and when. An earlier `created_at` changes its UUID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AnnotationAuthor {
    pub uuid: String,
    pub author: String,
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = Option<String>, format = DateTime))]
    pub created_at: Option<Timestamp>,
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = Option<String>, format = DateTime))]
    pub updated_at: Option<Timestamp>,
}

/// Multipart body of `POST /kedge/v1/imports/images`. `request` must be the first part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageImportParts {
    pub request: ImageImportRequest,
    /// SBOM in Syft, CycloneDX, SPDX or kedge format.
    #[cfg_attr(test, schema(format = Binary))]
    pub sbom: String,
    /// Manifest of the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = Binary))]
    pub manifest: Option<String>,
    /// Configuration of the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = Binary))]
    pub config: Option<String>,
    /// File list and analyzer results, as sent by `kedgectl`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = Binary))]
    pub contents: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = Binary))]
    pub dockerfile: Option<String>,
    /// VEX document in OpenVEX, CSAF or CycloneDX JSON format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = Binary))]
    pub vex: Option<String>,
}

/// Identifies the image that an SBOM describes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ImageImportRequest {
    /// Image tags, as `registry/repository:tag`.
    pub tags: Vec<String>,
    /// Manifest digest. If omitted, it is taken from the manifest or the SBOM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Digest of the image index that contains the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_digest: Option<String>,
    /// Platform (`os/architecture[/variant]`), used if neither the configuration nor the SBOM
    /// specifies one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
    /// Key-value pairs to set. The value `null` removes a key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(test, schema(value_type = Object))]
    pub annotations: BTreeMap<String, Option<String>>,
    /// Replace an existing analysis result.
    #[serde(default)]
    pub force: bool,
    /// Name under which to store the VEX document (default: the first tag).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vex_name: Option<String>,
}

/// Multipart body of `POST /kedge/v1/imports/sources`. `request` must be the first part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SourceImportParts {
    /// Identifies the source repository. `contents` may be omitted. Without a `host`, the source is
    /// not a repository: it is the product that the SBOM describes, and `revision` is its version.
    pub request: SourceImportMetadata,
    /// SBOM in Syft, CycloneDX, SPDX or kedge format.
    #[cfg_attr(test, schema(format = Binary))]
    pub sbom: String,
    /// VEX document in OpenVEX, CSAF or CycloneDX JSON format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = Binary))]
    pub vex: Option<String>,
}
