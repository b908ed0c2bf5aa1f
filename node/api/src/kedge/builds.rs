//! Retired builds: tagged images that are superseded or inactive.

use crate::kedge::summary::ApproximateQuery;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// Get the settings for retired builds
    GetBuildSettings: GET "/kedge/v1/build-settings", InAccount(Permission::ListImages)
        => BuildSettings;

    /// Replace the settings for retired builds, and apply them
    PutBuildSettings: PUT "/kedge/v1/build-settings", InAccount(Permission::UpdatePolicy),
        body: BuildSettings => BuildSettings;

    /// Preview the current builds that these settings would retire
    PreviewBuildSettings: POST "/kedge/v1/build-settings/preview", InAccount(Permission::ListImages),
        query: ApproximateQuery, body: BuildSettings => BuildPreview,
        .repeat(Repeat::Idempotent).unaudited();

    /// Get whether an image is retired, and why
    GetImageBuild: GET "/kedge/v1/images/{image_digest}/build", InAccount(Permission::GetImage),
        path(image_digest: String) => ImageBuild;

    /// Pin an image, so that it never retires
    PinImage: PUT "/kedge/v1/images/{image_digest}/pin", InAccount(Permission::CreateVulnAnnotation),
        path(image_digest: String), body: PinRequest => ImageBuild;

    /// Remove the pin of an image, on all platforms of its index
    UnpinImage: DELETE "/kedge/v1/images/{image_digest}/pin",
        InAccount(Permission::CreateVulnAnnotation),
        path(image_digest: String),
        .reads(Reads::Nothing).status(204);
}

/// An account's settings for retired builds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct BuildSettings {
    /// Whether superseded builds leave the current assets.
    pub supersede: bool,
    /// Whether builds leave the current assets after 30 days without a push, check or use, or when the
    /// registry deletes their tags. If a request omits it, the setting does not change. Responses omit it
    /// before cluster version 23.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retire_inactive: Option<bool>,
    /// Repositories whose newest build of each minor version never becomes inactive, with or without their host. `*` matches
    /// any text.
    #[serde(default)]
    pub minor_lines: Vec<String>,
    /// False until the account has saved the settings. Has no effect in requests.
    #[serde(default)]
    pub configured: bool,
}

/// The builds that would leave the current assets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct BuildPreview {
    pub image_count: u64,
    /// Number of their open findings.
    pub finding_count: u64,
    /// Number of open findings in all current assets now.
    pub total_finding_count: u64,
    /// Number of open alerts that would close.
    pub alert_count: u64,
    pub repository_count: u64,
    /// The 20 repositories with the most such builds.
    pub repositories: Vec<PreviewedRepository>,
    /// Reasons why the numbers of findings may be incomplete.
    pub warnings: Vec<String>,
}

/// The builds of one repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PreviewedRepository {
    pub name: String,
    pub superseded_count: u64,
    pub current_count: u64,
    /// The tags of up to 20 builds of each kind.
    pub superseded_tags: Vec<String>,
    pub current_tags: Vec<String>,
    #[serde(default)]
    pub inactive_count: u64,
    #[serde(default)]
    pub inactive_tags: Vec<String>,
}

states! {
    /// `superseded`: the image is superseded or inactive. `disabled`: the account does not supersede
    /// builds. `untagged`: no tag points to the image. `newest`: no build replaces a tag in its line.
    /// `own_line`: a tag has moved, or is not a version, commit, date or build number. `released`: the image
    /// belongs to a supported application version. `pending`: the image is not analyzed or not compared yet.
    BuildStatus {
        Superseded = "superseded",
        Disabled = "disabled",
        Untagged = "untagged",
        Newest = "newest",
        OwnLine = "own_line",
        Running = "running",
        Pinned = "pinned",
        Released = "released",
        Pending = "pending",
    }
}

/// Whether an image is retired, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageBuild {
    #[cfg_attr(test, schema(inline))]
    pub status: BuildStatus,
    /// Whether the image has retired without a newer build that replaces it.
    #[serde(default)]
    pub inactive: bool,
    /// The status as a sentence.
    pub explanation: String,
    /// The digest of the newest build that supersedes the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_at: Option<Timestamp>,
    /// The pin of this image, or of another platform of its index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<ImagePin>,
    /// Why the image is in use, as a clause such as `it is pinned`. Omitted if it is not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub use_reason: Option<String>,
    /// The digest of the build before this one in its line, whether or not builds are superseded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
}

/// Keeps an image current.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImagePin {
    pub reason: String,
    pub by: String,
    pub at: Timestamp,
}

/// Body of `PUT /kedge/v1/images/{image_digest}/pin`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PinRequest {
    #[serde(default)]
    pub reason: String,
}
