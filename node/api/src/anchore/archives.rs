//! The archive of analyzed images, and archive rules.

use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// Get an archive summary
    ListArchives: GET "/v2/archives", InAccount(Permission::ListArchives) => ArchiveSummary;

    /// List archived images
    ListAnalysisArchive: GET "/v2/archives/images", InAccount(Permission::ListArchivedImages)
        => Vec<ArchivedAnalysis>;

    /// Archive images by digest
    ArchiveImageAnalysis: POST "/v2/archives/images", InAccount(Permission::CreateArchivedImage),
        body: ImageAnalysisReferences => Vec<AnalysisArchiveAddResult>;

    /// Get an archived image
    GetArchivedAnalysis: GET "/v2/archives/images/{image_digest}",
        InAccount(Permission::GetArchivedImage),
        path(image_digest: String) => ArchivedAnalysis;

    /// Permanently delete an archived image
    DeleteArchivedAnalysis: DELETE "/v2/archives/images/{image_digest}",
        InAccount(Permission::DeleteArchivedImage),
        path(image_digest: String), query: DeleteArchivedQuery;

    /// List archive rules
    ListAnalysisArchiveRules: GET "/v2/archives/rules", InAccount(Permission::ListArchiveRules),
        query: ListArchiveRulesQuery => Vec<AnalysisArchiveTransitionRule>;

    /// Create an archive rule
    CreateAnalysisArchiveRule: POST "/v2/archives/rules", InAccount(Permission::CreateArchiveRule),
        body: AnalysisArchiveTransitionRule => AnalysisArchiveTransitionRule;

    /// Get an archive rule
    GetAnalysisArchiveRule: GET "/v2/archives/rules/{rule_id}",
        InAccount(Permission::GetArchiveRule),
        path(rule_id: String) => AnalysisArchiveTransitionRule;

    /// Delete an archive rule; archived images are not affected
    DeleteAnalysisArchiveRule: DELETE "/v2/archives/rules/{rule_id}",
        InAccount(Permission::DeleteArchiveRule),
        path(rule_id: String);
}

/// Digests of the images to archive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(transparent)]
pub struct ImageAnalysisReferences(pub Vec<String>);

/// Summary of archived images and archive rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArchiveSummary {
    pub images: AnalysisArchiveSummary,
    pub rules: AnalysisArchiveRulesSummary,
}

/// Totals for archived images.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisArchiveSummary {
    pub total_image_count: u64,
    pub total_tag_count: u64,
    /// Total size of the archived documents, in bytes.
    pub total_data_bytes: u64,
    /// Time at which an image was last archived. Omitted if the archive is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<Timestamp>,
}

/// Totals for archive rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisArchiveRulesSummary {
    /// Number of rules in the account.
    pub count: u64,
    /// Creation time of the newest rule. Omitted if there are no rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<Timestamp>,
}

/// Archive status of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ArchiveStatus {
    Archiving,
    Archived,
    Deleting,
    Deleted,
}

/// An archived image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArchivedAnalysis {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Digest of the image index, or of the manifest if there is no index.
    #[cfg_attr(test, schema(value_type = String))]
    pub parent_digest: Digest,
    /// User-defined key-value pairs.
    #[cfg_attr(test, schema(value_type = Object))]
    pub annotations: BTreeMap<String, String>,
    /// Always `archived`.
    pub status: ArchiveStatus,
    /// Tags, newest first.
    pub image_detail: Vec<ArchiveTagEntry>,
    /// Time at which the image was archived.
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
    pub analyzed_at: Timestamp,
    /// Size of the archived documents, in bytes.
    pub archive_size_bytes: u64,
}

/// A tag of an archived image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArchiveTagEntry {
    /// Full tag, as `registry/repository:tag`.
    pub pull_string: String,
    /// Registry host and port.
    pub registry: String,
    pub repository: String,
    pub tag: String,
    /// Time at which the tag was first seen pointing to the image.
    pub detected_at: Timestamp,
    /// Time at which the image was archived.
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Outcome of a request to archive an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ArchiveAddStatus {
    Archived,
    Archiving,
    /// The image was not archived. See `detail` for the reason.
    Error,
}

/// Result of archiving one image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisArchiveAddResult {
    /// Digest, as given in the request.
    pub digest: String,
    pub status: ArchiveAddStatus,
    /// Reason why the image was not archived. Empty on success.
    pub detail: String,
}

/// Query for deleting an archived image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteArchivedQuery {
    /// Delete the image even if it is still running.
    #[serde(default, deserialize_with = "flag")]
    pub force: Option<bool>,
}

/// Query of `GET /v2/archives/rules`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ListArchiveRulesQuery {
    /// Include global rules, which apply to all accounts (default: true).
    #[serde(default, deserialize_with = "flag")]
    pub system_global: Option<bool>,
}

/// The action of an archive rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ArchiveTransition {
    /// Archive matching images.
    Archive,
    /// Delete matching archived images.
    Delete,
}

/// Selects tags by patterns in which `*` matches any text. Omitted fields default to `*`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageSelector {
    /// Registry host and port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
}

/// A rule that archives images or deletes archived images. An image is affected only if each of its
/// tags matches a rule, and never while it is running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisArchiveTransitionRule {
    /// Tags that the rule applies to (default: all).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<ImageSelector>,
    /// Rule ID. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_id: Option<String>,
    /// Matches a tag that has pointed to at least this many newer images since this image (default:
    /// 0).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag_versions_newer: Option<i64>,
    /// Matches an image that was analyzed more than this many days ago (default: 0). For `delete`,
    /// the days count from archiving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis_age_days: Option<i64>,
    pub transition: ArchiveTransition,
    /// Whether the rule applies to all accounts. Administrators only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_global: Option<bool>,
    /// Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
    /// Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub last_updated: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude: Option<AnalysisArchiveTransitionRuleExclude>,
    /// Maximum number of images per account. The rule applies to the oldest images above this
    /// limit, regardless of their tags. Requires `system_global`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_images_per_account: Option<i64>,
}

/// Images that are excluded from an archive rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisArchiveTransitionRuleExclude {
    /// Exclude images with a matching tag. Matches nothing if omitted or empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<ImageSelector>,
    /// Number of days after analysis for which the exclusion applies. Unlimited if omitted or
    /// negative.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiration_days: Option<i64>,
    /// Exclude images that ran within this many days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_seen_in_days: Option<i64>,
}
