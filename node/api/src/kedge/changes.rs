//! Differences between two images.

use crate::kedge::findings::NotChecked;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Compare an image's packages and findings with another image
    GetImageChanges: GET "/kedge/v1/images/{image_digest}/changes", InAccount(Permission::GetImage),
        path(image_digest: String), query: ImageChangesQuery => ImageChanges;
}

/// Query of `GET /kedge/v1/images/{image_digest}/changes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ImageChangesQuery {
    /// Digest of the image to compare with.
    pub from: String,
}

/// Response of `GET /kedge/v1/images/{image_digest}/changes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageChanges {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Digest of the image used for comparison.
    pub from: String,
    /// Changed packages, sorted by type and name.
    pub packages: Vec<PackageChange>,
    /// Findings only in this image, most severe first.
    pub new_findings: Vec<FindingChange>,
    /// Findings only in the `from` image, most severe first.
    pub gone_findings: Vec<FindingChange>,
    /// Gaps that only this image has. If there are any, a finding that is gone may not be fixed.
    #[serde(default)]
    pub new_gaps: Vec<NotChecked>,
}

/// A package that differs between the two images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PackageChange {
    /// `added`, `removed` or `changed`.
    pub change: String,
    /// Package type, such as `deb`.
    #[serde(rename = "type")]
    pub kind: String,
    pub name: String,
    /// Versions only in the `from` image.
    pub from: Vec<String>,
    /// Versions only in this image.
    pub to: Vec<String>,
}

/// A finding that is in only one of the images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct FindingChange {
    /// Vulnerability ID.
    pub vulnerability: String,
    /// Severity, in lowercase.
    pub severity: String,
    /// Whether the vulnerability is known to be exploited.
    pub known_exploited: bool,
    pub package: String,
    /// Package version.
    pub version: String,
    /// Versions that contain the fix.
    pub fix: Vec<String>,
    /// The CVE ID to display instead of `vulnerability`. Omitted unless the advisory has exactly one CVE,
    /// under another ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cve: Option<String>,
}
