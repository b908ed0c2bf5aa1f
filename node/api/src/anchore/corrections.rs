//! Corrections: rules that change a package's identity before matching.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Reads, Repeat};
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List corrections in the order in which they are applied
    GetCorrections: GET "/v2/corrections", InAccount(Permission::GetCorrection),
        query: CorrectionsQuery => Vec<Correction>;

    /// Create a correction, which changes packages before matching
    AddCorrection: POST "/v2/corrections", InAccount(Permission::AddCorrection),
        body: Correction => Correction;

    /// Get a correction
    GetCorrectionByUuid: GET "/v2/corrections/{uuid}", InAccount(Permission::GetCorrection),
        path(uuid: String) => Correction;

    /// Update a correction
    UpdateCorrectionByUuid: PUT "/v2/corrections/{uuid}", InAccount(Permission::UpdateCorrection),
        path(uuid: String), body: Correction => Correction,
        .repeat(Repeat::Idempotent);

    /// Delete a correction
    DeleteCorrectionByUuid: DELETE "/v2/corrections/{uuid}",
        InAccount(Permission::DeleteCorrection),
        path(uuid: String),
        .reads(Reads::Nothing).status(204);
}

/// The only correction type.
pub const CORRECTION_TYPE: &str = "package";

/// Query of `GET /v2/corrections`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct CorrectionsQuery {
    /// Must be `package`.
    pub correction_type: Option<String>,
}

/// A rule that changes a package's name, version, package URL or CPEs before matching.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Correction {
    /// Correction ID. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    /// Always `package`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(rename = "match")]
    pub matches: CorrectionMatch,
    /// Fields to replace: `purl`, `cpes`, `package` or `version`.
    pub replace: Vec<CorrectionFieldMatch>,
    /// Creation time. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
    /// Time of the last update. Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub last_updated: Option<String>,
    /// The ID of the waiver, if a change to it awaits approval and has no effect yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kedge_pending_approval: Option<String>,
}

/// Selects the packages that a correction applies to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CorrectionMatch {
    /// Package type, such as `os`, `java`, `npm`, `python`, `gem` or `go`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Field values that a package must have. All must match.
    #[serde(default)]
    pub field_matches: Vec<CorrectionFieldMatch>,
}

/// A package field and its value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct CorrectionFieldMatch {
    /// Field name, such as `package`.
    pub field_name: String,
    pub field_value: String,
}
