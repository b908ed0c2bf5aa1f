//! Exceptions: accepted risks, each with a reason, an owner and an optional expiry.

use crate::anchore::search::LookedAt;
use crate::kedge::search::VulnerableImage;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List exceptions, earliest expiry first
    ListExceptions: GET "/kedge/v1/exceptions", InAccount(Permission::ListVulnAnnotations)
        => ExceptionList;

    /// Create an exception, replacing any exception with the same subject
    PutException: POST "/kedge/v1/exceptions", InAccount(Permission::CreateVulnAnnotation),
        body: ExceptionRequest => Exception,
        .repeat(Repeat::Idempotent);

    /// Preview the findings that an exception would suppress
    PreviewException: POST "/kedge/v1/exceptions/preview", InAccount(Permission::ListImages),
        body: ExceptionSubject => ExceptionPreview,
        .repeat(Repeat::Idempotent).unaudited();

    /// Delete an exception and restore the findings that it suppressed
    DeleteException: DELETE "/kedge/v1/exceptions/{id}",
        InAccount(Permission::DeleteVulnAnnotation),
        path(id: String),
        .reads(Reads::Nothing).status(204);
}

/// The findings that an exception applies to. Without `image` and `repository`, it applies to all
/// images in the account.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ExceptionSubject {
    /// Vulnerability ID or alias.
    pub vulnerability: String,
    /// Restrict to this package URL. A URL without a version matches all versions (default: all
    /// packages).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package: Option<String>,
    /// Restrict to the image with this digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Restrict to images with a tag in this repository (`registry/repository`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
}

/// Body of `POST /kedge/v1/exceptions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ExceptionRequest {
    pub subject: ExceptionSubject,
    /// Reason for accepting the risk.
    pub reason: String,
    /// Responsible person or team (default: the caller).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Expiration time. If omitted, the exception never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_at: Option<String>,
}

/// An accepted risk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Exception {
    /// Exception ID.
    pub id: String,
    pub subject: ExceptionSubject,
    /// Reason for accepting the risk.
    pub reason: String,
    /// Responsible person or team.
    pub owner: String,
    /// Expiration time. Omitted if the exception never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// Whether the exception is currently in effect.
    pub active: bool,
    /// Time at which the exception was created or replaced.
    pub created_at: Timestamp,
    /// User who created or replaced the exception.
    pub created_by: String,
}

/// Response of `GET /kedge/v1/exceptions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ExceptionList {
    pub exceptions: Vec<Exception>,
}

/// The findings that an exception would suppress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ExceptionPreview {
    /// Affected images and their findings.
    pub images: Vec<VulnerableImage>,
    /// Whether more images are affected than are listed.
    pub has_more: bool,
    /// Number of images searched.
    pub looked_at: LookedAt,
    /// Names of the affected current sources and uploaded SBOMs. Requires `listSources`.
    #[serde(default)]
    pub sources: Vec<String>,
    /// Reasons why the exception matches nothing, or why the preview is incomplete.
    #[serde(default)]
    pub warnings: Vec<String>,
}
