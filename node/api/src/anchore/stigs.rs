//! STIG evaluations of images. External tools produce them, kedge stores them, and policies can
//! require them.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// List an image's STIG evaluations, newest first
    ListImageStig: GET "/v2/images/{image_digest}/stig", InAccount(Permission::GetImage),
        path(image_digest: String) => StigMetadataResponseList;

    /// Add a STIG evaluation (HDF JSON)
    PostImageStig: POST "/v2/images/{image_digest}/stig", InAccount(Permission::CreateImage),
        path(image_digest: String), raw_body(Body::Upload) => StigMetadataResponse,
        .status(201).repeat(Repeat::Never);

    /// Replace a STIG evaluation
    PutImageStig: PUT "/v2/images/{image_digest}/stig/{evaluation_uuid}",
        InAccount(Permission::CreateImage),
        path(image_digest: String, evaluation_uuid: String), raw_body(Body::Upload)
        => StigMetadataResponse,
        .status(201).repeat(Repeat::Never);

    /// Delete a STIG evaluation
    DeleteImageStig: DELETE "/v2/images/{image_digest}/stig/{evaluation_uuid}",
        InAccount(Permission::DeleteImage),
        path(image_digest: String, evaluation_uuid: String),
        .status(204);

    /// Download a STIG evaluation as it was uploaded
    GetImageStig: GET "/v2/images/{image_digest}/stig/{evaluation_uuid}/file",
        InAccount(Permission::GetImage),
        path(image_digest: String, evaluation_uuid: String) => Value;
}

/// The STIG evaluations of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = STIGMetadataResponseList))]
pub struct StigMetadataResponseList {
    /// Evaluations, newest first.
    pub items: Vec<StigMetadataResponse>,
}

/// A STIG evaluation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = STIGMetadataResponse))]
pub struct StigMetadataResponse {
    pub evaluation_uuid: String,
    pub uploaded_at: Timestamp,
    /// The profile that was evaluated.
    pub stig_profile: String,
    /// Always `hdfjson`.
    pub evaluation_format: String,
    /// Number of controls that passed.
    pub kedge_passed: u32,
    /// Number of controls that failed.
    pub kedge_failed: u32,
    /// Number of controls that were skipped, do not apply or could not be evaluated.
    pub kedge_other: u32,
}
