//! Image contents: packages, files, metadata and SBOM documents.

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// List an image's content types
    ListImageContent: GET "/v2/images/{image_digest}/content", InAccount(Permission::GetImage),
        path(image_digest: String) => Vec<String>;

    /// Count an image's items by content type
    GetImageContentSummary: GET "/v2/images/{image_digest}/content-summary",
        InAccount(Permission::GetImage),
        path(image_digest: String) => ImageContentSummary;

    /// List an image's files
    GetImageContentByTypeFiles: GET "/v2/images/{image_digest}/content/files",
        InAccount(Permission::GetImage),
        path(image_digest: String) => ContentFilesResponse;

    /// Get an image's malware scan results
    GetImageContentByTypeMalware: GET "/v2/images/{image_digest}/content/malware",
        InAccount(Permission::GetImage),
        path(image_digest: String) => ContentMalwareResponse;

    /// List an image's Java archives
    GetImageContentByTypeJavaPackage: GET "/v2/images/{image_digest}/content/java",
        InAccount(Permission::GetImage),
        path(image_digest: String) => ContentJavaPackageResponse;

    /// List an image's licenses by package
    GetImageContentByTypeLicense: GET "/v2/images/{image_digest}/content/licenses",
        InAccount(Permission::GetImage),
        path(image_digest: String) => LicenseReviewResponse;

    /// List an image's packages of one type
    GetImageContentByType: GET "/v2/images/{image_digest}/content/{content_type}",
        InAccount(Permission::GetImage),
        path(image_digest: String, content_type: String) => ContentPackageResponse;

    /// List an image's metadata types
    ListImageMetadata: GET "/v2/images/{image_digest}/metadata", InAccount(Permission::GetImage),
        path(image_digest: String) => Vec<String>;

    /// Get an image's manifest, history or Dockerfile, base64-encoded
    GetImageMetadataByType: GET "/v2/images/{image_digest}/metadata/{metadata_type}",
        InAccount(Permission::GetImage),
        path(image_digest: String, metadata_type: String) => MetadataResponse;

    /// Get an image's SBOM in kedge's native format
    GetImageSbomNativeJson: GET "/v2/images/{image_digest}/sboms/native-json",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Value;

    /// Get an image's SBOM as CycloneDX 1.6
    GetImageSbomCyclonedxJson: GET "/v2/images/{image_digest}/sboms/cyclonedx-json",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Value;

    /// Get an image's SBOM as SPDX 2.3
    GetImageSbomSpdxJson: GET "/v2/images/{image_digest}/sboms/spdx-json",
        InAccount(Permission::GetImage),
        path(image_digest: String) => Value;
}

/// Content types, in listing order. `os` covers all distribution packages.
pub const CONTENT_TYPES: &[&str] = &[
    "os", "files", "npm", "gem", "python", "java", "binary", "go", "rust", "nuget", "composer",
    "malware",
];

pub const METADATA_TYPES: &[&str] = &["manifest", "docker_history", "dockerfile"];

/// Number of items by content type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageContentSummary {
    /// One entry per type that has items.
    pub items: Vec<ContentCount>,
}

/// Number of items of one content type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ContentCount {
    /// One of [`CONTENT_TYPES`].
    pub content_type: String,
    pub display_name: String,
    pub count: u64,
}

/// Files of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ContentFilesResponse {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Always `files`.
    pub content_type: String,
    pub content: Vec<FilesContent>,
}

/// A file in an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FilesContent {
    /// Absolute path.
    pub filename: String,
    pub gid: u32,
    /// Link target.
    pub linkdest: Option<String>,
    /// File mode in octal, such as `0o755`.
    pub mode: String,
    /// Hex digest, if the content was read.
    pub sha256: Option<String>,
    /// Size in bytes.
    pub size: u64,
    /// `file`, `dir`, `slink`, `hlink`, `special`.
    #[serde(rename = "type")]
    pub kind: String,
    pub uid: u32,
}

/// Malware scans of an image. Empty if no scanner ran.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ContentMalwareResponse {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Always `malware`.
    pub content_type: String,
    /// One entry per scanner.
    pub content: Vec<MalwareScan>,
}

/// The result of one malware scanner.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct MalwareScan {
    /// Whether the scanner ran.
    pub enabled: bool,
    /// Scanner name.
    pub scanner: String,
    /// Metadata reported by the scanner.
    #[cfg_attr(test, schema(value_type = Object))]
    pub metadata: Value,
    pub findings: Vec<MalwareFinding>,
}

/// A malware detection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct MalwareFinding {
    pub path: String,
    /// Name of the matching signature.
    pub signature: String,
}

/// Java archives of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ContentJavaPackageResponse {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Always `java`.
    pub content_type: String,
    pub content: Vec<JavaPackageContent>,
}

/// A Java archive. Field names are hyphenated, as in the Anchore API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "kebab-case")]
pub struct JavaPackageContent {
    /// Package name.
    pub package: String,
    pub version: String,
    /// Implementation version from the JAR manifest.
    pub implementation_version: String,
    /// Specification version from the JAR manifest.
    pub specification_version: String,
    /// Version from `pom.properties`.
    pub maven_version: String,
    /// Path in the image.
    pub location: String,
    /// Archive type, such as `java-jar`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Package vendor or maintainer.
    pub origin: String,
    pub licenses: Vec<String>,
    pub cpes: Vec<String>,
    /// Package URL.
    pub purl: String,
}

/// Packages of one type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ContentPackageResponse {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// One of [`CONTENT_TYPES`].
    pub content_type: String,
    pub content: Vec<PackageContent>,
}

/// A package in an image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageContent {
    /// Package name.
    pub package: String,
    pub version: String,
    /// Installed size in bytes, as a string.
    pub size: String,
    /// Package type, such as `dpkg` or `python`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Package vendor or maintainer.
    pub origin: String,
    pub licenses: Vec<String>,
    /// Path in the image.
    pub location: String,
    pub cpes: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_type: Option<String>,
    /// Ecosystem-specific metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Object>))]
    pub metadata: Option<Value>,
    /// Package URL.
    pub purl: String,
}

/// Licenses by package.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LicenseReviewResponse {
    /// One entry per package.
    pub items: Vec<LicenseReviewItem>,
}

/// A package and its licenses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LicenseReviewItem {
    pub package: LicenseReviewPackage,
    pub licenses: Vec<LicenseReviewPackageLicense>,
}

/// A package in a license report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LicenseReviewPackage {
    pub name: String,
    pub version: String,
    /// Package type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Package URL.
    pub purl: String,
}

/// A license of a package.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LicenseReviewPackageLicense {
    /// SPDX ID, or the name as declared by the package.
    pub license_id: String,
    pub license_name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license_text: Option<String>,
    /// Standard license header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license_header: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license_url: Option<String>,
    #[serde(default)]
    pub source: LicenseSource,
}

/// Source of the license information.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum LicenseSource {
    /// A user's correction.
    Override,
    /// The image analysis.
    #[default]
    Sbom,
}

/// An image's manifest, history or Dockerfile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct MetadataResponse {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// One of [`METADATA_TYPES`].
    pub metadata_type: String,
    /// Base64-encoded content.
    pub metadata: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn java_items_keep_their_hyphens() {
        let item = JavaPackageContent {
            package: "a".into(),
            version: "1".into(),
            implementation_version: "2".into(),
            specification_version: "3".into(),
            maven_version: "4".into(),
            location: "/a.jar".into(),
            kind: "java-jar".into(),
            origin: "o".into(),
            licenses: vec![],
            cpes: vec![],
            purl: String::new(),
        };
        let value = serde_json::to_value(item).unwrap();
        assert_eq!(value["implementation-version"], "2");
        assert_eq!(value["specification-version"], "3");
        assert_eq!(value["maven-version"], "4");
        assert_eq!(value["type"], "java-jar");
    }
}
