//! Paginated image lists, filtered and sorted on the server.

use crate::anchore::images::{AnalysisStatus, AnchoreImage, VerdictAction};
use crate::anchore::search::LookedAt;
use crate::kedge::findings::NotChecked;
use crate::query::{flag, list};
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Search images with filtering, sorting and pagination
    SearchImages: GET "/kedge/v1/images", InAccount(Permission::ListImages),
        query: SearchImagesQuery => ImagePage;

    /// List the images that a pull of one of an image's tags can get now
    ListTagImages: GET "/kedge/v1/images/{image_digest}/tag-images", InAccount(Permission::GetImage),
        path(image_digest: String), query: TagImagesQuery => TagImageList;
}

/// Query of `GET /kedge/v1/images/{image_digest}/tag-images`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct TagImagesQuery {
    /// A tag of the image: `registry/repository:tag`.
    pub tag: String,
    /// The digest of an image index in the tag's repository, to list instead of the tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<String>,
}

/// The images that admission would check for a tag.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TagImageList {
    /// One image for each platform. The requested image is alone if it was imported and is not in an added
    /// registry, or if the registry cannot resolve the tag.
    pub images: Vec<TagImage>,
    /// Has a gap if the registry did not respond.
    pub not_checked: Vec<NotChecked>,
}

/// An image of a tag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct TagImage {
    /// Digest of the manifest.
    pub digest: String,
    /// Such as `linux/arm64`.
    pub platform: String,
    /// Whether the account has an analysis of the image.
    pub is_analyzed: bool,
}

/// Sort order of images.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ImageOrder {
    /// Most recently added first.
    #[default]
    Newest,
    /// Least recently added first.
    Oldest,
    /// By tag.
    Name,
}

/// Query of `GET /kedge/v1/images`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct SearchImagesQuery {
    /// Filter by registry host and port.
    pub registry: Option<String>,
    /// Filter by repository, without the registry.
    pub repository: Option<String>,
    /// Return only images whose `registry/repository:tag` contains this text (case-insensitive).
    pub text: Option<String>,
    /// Filter by analysis status.
    #[cfg_attr(test, param(inline))]
    pub analysis_status: Option<AnalysisStatus>,
    /// Filter by the active policy's latest verdict.
    #[cfg_attr(test, param(inline))]
    pub verdict: Option<VerdictAction>,
    /// Filter by distribution: `debian:12`, or `debian` for all releases.
    pub distro: Option<String>,
    /// Filter by annotation: `KEY` or `KEY=VALUE`.
    pub annotation: Option<String>,
    /// Filter by package name, optionally with a version range (`log4j-core@<2.17.1`).
    pub package: Option<String>,
    /// Return only images with a package of this type.
    pub package_type: Option<String>,
    /// Return only images with a package under this license.
    pub license: Option<String>,
    /// Return only images that agents report as running.
    #[serde(default, deserialize_with = "flag")]
    pub running: Option<bool>,
    /// Include images that no tag points to anymore.
    #[serde(default, deserialize_with = "flag")]
    pub history: Option<bool>,
    /// Comma-separated teams. `none` selects the assets without a team.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub team: Vec<String>,
    /// Sort order (default: `newest`).
    #[cfg_attr(test, param(inline))]
    pub sort: Option<ImageOrder>,
    /// Page size (default: 100, maximum: 1,000).
    pub limit: Option<usize>,
    /// Pagination cursor: `next` from the previous page.
    pub after: Option<String>,
}

/// A page of images.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImagePage {
    pub images: Vec<AnchoreImage>,
    /// Total number of images on all pages.
    pub total: u64,
    /// Cursor to pass as `after` for the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Number of images searched for packages.
    pub looked_at: LookedAt,
}
