//! Flat listings and counts of image tags.

use crate::anchore::images::{AnalysisStatus, ImageStatus};
use crate::query::{flag, limit, list, page};
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List all tags of all images
    SummaryImageTags: GET "/v2/summaries/image-tags", InAccount(Permission::ListImages),
        query: ImageTagsQuery => AnchoreImageTagSummaryList;

    /// Count tags and images by analysis status
    SummaryImageCounts: GET "/v2/summaries/image-counts", InAccount(Permission::ListImages),
        query: ImageCountsQuery => AnchoreImageSummaryCounts;
}

/// Default and maximum page size for tags.
pub const IMAGE_TAGS_PAGE_MAX: u32 = 10_000;

/// Query of `GET /v2/summaries/image-tags`. Lists are comma-separated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ImageTagsQuery {
    /// `all`, `active` or `deleting` (default: `active`).
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub image_status: Vec<String>,
    /// `all`, `analyzed`, `not_analyzed`, `analyzing` or `analysis_failed` (default: `all`).
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub analysis_status: Vec<String>,
    /// Return only images analyzed at or after this RFC 3339 time.
    #[cfg_attr(test, param(format = DateTime))]
    pub analyzed_since: Option<String>,
    /// Filter by registry.
    pub registry: Option<String>,
    /// Filter by repository.
    pub repository: Option<String>,
    /// Filter by tag name.
    pub tag: Option<String>,
    /// If true, return only running images; if false, only images that are not running.
    #[serde(default, deserialize_with = "flag")]
    pub runtime: Option<bool>,
    /// Fields to sort by, in order of precedence.
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub order_by: Vec<String>,
    /// For each `order_by` field, whether to sort in descending order (default: false).
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub order_by_descending: Vec<String>,
    /// Return only tags whose digest or full name contains this text.
    pub filter: Option<String>,
    /// Page size (default and maximum: 10,000). 0 selects the default.
    #[serde(default, deserialize_with = "limit")]
    pub limit: Option<u32>,
    /// Page number, starting at 1.
    #[serde(default, deserialize_with = "page")]
    #[cfg_attr(test, param(minimum = 1))]
    pub page: Option<u32>,
}

/// A page of tags.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnchoreImageTagSummaryList {
    pub items: Vec<AnchoreImageTagSummary>,
    /// Total number of rows on all pages.
    pub total_rows: u64,
}

/// One tag of an image. Times are Unix timestamps in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnchoreImageTagSummary {
    /// Digest of the manifest.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Digest of the image index, or of the manifest if there is no index.
    #[cfg_attr(test, schema(value_type = String))]
    pub parent_digest: Digest,
    /// Digest of the image configuration, without `sha256:`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_id: Option<String>,
    pub analysis_status: AnalysisStatus,
    /// Tag, as `registry/repository:tag`.
    pub full_tag: String,
    /// Time at which the image was added.
    pub created_at: i64,
    /// Time at which the analysis finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analyzed_at: Option<i64>,
    /// Time at which the tag was first seen pointing to the image.
    pub tag_detected_at: i64,
    pub image_status: ImageStatus,
}

/// Query of `GET /v2/summaries/image-counts`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ImageCountsQuery {
    /// Comma-separated list of `all`, `active` or `deleting` (default: `active`).
    #[serde(default, deserialize_with = "list")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub image_status: Vec<String>,
    /// Filter by registry.
    pub registry: Option<String>,
    /// Filter by repository.
    pub repo: Option<String>,
}

/// Tag and image counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnchoreImageSummaryCounts {
    /// Number of tags, regardless of which image they currently point to.
    pub tags: u64,
    /// Number of images.
    pub images: u64,
    /// Number of analyzed images.
    pub analyzed: u64,
    /// Number of images being analyzed.
    pub analyzing: u64,
    /// Number of images waiting for analysis.
    pub pending: u64,
    /// Number of images whose analysis failed.
    pub failed: u64,
}
