//! Searches across advisories and images.

use crate::anchore::vulnerabilities::{NvdDataObject, VendorDataObject};
use crate::kedge::findings::NotChecked;
use crate::query::{limit, list, page};
use crate::routes::Access::{AnyUser, InAccount};
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Look up advisories by vulnerability ID
    QueryVulnerabilities: GET "/v2/query/vulnerabilities", AnyUser,
        query: QueryVulnerabilitiesQuery => PaginatedVulnerabilityList;

    /// Find images that contain a package
    QueryImagesByPackage: GET "/v2/query/images/by-package", InAccount(Permission::ListImages),
        query: QueryByPackageQuery => PaginatedImageList;
}

/// Default and maximum page size. Larger requested sizes are capped.
pub const SEARCH_PAGE_MAX: usize = 1000;

/// Maximum number of IDs in one query.
pub const SEARCH_IDS_MAX: usize = 200;

/// Query of `GET /v2/query/vulnerabilities`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct QueryVulnerabilitiesQuery {
    /// Comma-separated vulnerability IDs.
    #[serde(deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = String))]
    pub id: Vec<String>,
    /// Filter by affected package name.
    pub affected_package: Option<String>,
    /// Return only advisories for this package version or for all versions.
    pub affected_package_version: Option<String>,
    /// Page number, starting at 1.
    #[serde(default, deserialize_with = "page")]
    #[cfg_attr(test, param(minimum = 1))]
    pub page: Option<u32>,
    /// Page size. 0 or omitted selects the maximum.
    #[serde(default, deserialize_with = "limit")]
    pub limit: Option<u32>,
    /// Filter by comma-separated scopes, such as `debian:12` or `npm`.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub namespace: Vec<String>,
}

/// Response of `GET /v2/query/vulnerabilities`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PaginatedVulnerabilityList {
    /// The requested page number.
    pub page: String,
    /// Next page number. Empty on the last page.
    pub next_page: String,
    /// Number of advisories on this page.
    pub returned_count: usize,
    /// Advisories, sorted by ID in descending order.
    pub vulnerabilities: Vec<StandaloneVulnerability>,
    /// Gaps in the data. `is_kev` is false while CISA KEV data is missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kedge_not_checked: Vec<NotChecked>,
}

/// An advisory for one vulnerability in one scope.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct StandaloneVulnerability {
    /// Advisory ID.
    pub id: String,
    /// Scope, such as `debian:12`.
    pub namespace: String,
    pub affected_packages: Vec<PackageReference>,
    /// `Critical`, `High`, `Medium`, `Low`, `Negligible` or `Unknown`.
    pub severity: String,
    /// URL of the upstream advisory, or `None`.
    pub link: String,
    /// Scores from NVD.
    pub nvd_data: Vec<NvdDataObject>,
    /// Scores from other sources.
    pub vendor_data: Vec<VendorDataObject>,
    /// Description, or `None`.
    pub description: String,
    pub references: Vec<VulnerabilityReference>,
}

/// A link in an advisory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct VulnerabilityReference {
    /// Provider of the link.
    pub source: String,
    /// Link categories.
    pub tags: Vec<String>,
    pub url: String,
}

/// A package in search results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageReference {
    pub name: String,
    /// Version, or `*` for all versions.
    pub version: String,
    /// Package type, such as `dpkg` or `python`. In an advisory, this field holds the scope
    /// instead.
    #[serde(rename = "type")]
    pub kind: String,
    /// Whether the vendor has declined to fix the vulnerability.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub will_not_fix: Option<bool>,
}

/// Query of `GET /v2/query/images/by-package`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct QueryByPackageQuery {
    /// Name of the package.
    pub name: String,
    /// Filter by package type, such as `dpkg`.
    pub package_type: Option<String>,
    /// Filter by version or version range, such as `<2.17.1` or `>=1, <2`.
    pub version: Option<String>,
    /// Page number, starting at 1.
    #[serde(default, deserialize_with = "page")]
    #[cfg_attr(test, param(minimum = 1))]
    pub page: Option<u32>,
    /// Page size. 0 or omitted selects the maximum.
    #[serde(default, deserialize_with = "limit")]
    pub limit: Option<u32>,
}

/// Response of `GET /v2/query/images/by-package`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PaginatedImageList {
    /// The requested page number.
    pub page: String,
    /// Next page number. Empty on the last page.
    pub next_page: String,
    /// Number of images on this page.
    pub returned_count: usize,
    pub images: Vec<ImageWithPackages>,
    /// Number of images searched.
    #[serde(default)]
    pub kedge_looked_at: LookedAt,
}

/// Coverage of a search. Not all images are searched while the node rebuilds its index.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LookedAt {
    /// Number of images searched.
    pub indexed: u64,
    /// Number of analyzed images in the account.
    pub images: u64,
}

/// An image and its matching packages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageWithPackages {
    pub image: ImageReference,
    pub packages: Vec<PackageReference>,
}

/// An image in search results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageReference {
    /// Manifest digest.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Digest of the image configuration, without `sha256:`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_id: Option<String>,
    /// Time of the analysis (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analyzed_at: Option<Timestamp>,
    /// Tags that have pointed to the image.
    pub tag_history: Vec<TagEntry>,
    /// Number of older tags omitted from a long list, if any. `GET /v2/images/{image_digest}`
    /// returns all tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_more_tags: Option<u64>,
    /// The tag under which lists show the image. Omitted if it is the first tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_name: Option<String>,
}

/// A tag of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TagEntry {
    /// Tag, as `registry/repository:tag`.
    pub full_tag: String,
    /// Registry host and port.
    pub registry: String,
    pub repo: String,
    pub tag: String,
    pub tag_detected_at: Timestamp,
}
