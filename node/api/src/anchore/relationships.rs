//! Relationships between images and source repositories.

use crate::query::list;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List relationships between images and source repositories
    ListArtifactRelationships: GET "/v2/artifact-relationships",
        InAccount(Permission::ListArtifactRelationships),
        query: ListRelationshipsQuery => Vec<ArtifactRelationship>;

    /// Create a relationship
    AddArtifactRelationship: POST "/v2/artifact-relationships",
        InAccount(Permission::CreateArtifactRelationship),
        body: ArtifactRelationship => ArtifactRelationship;

    /// Delete relationships atomically
    DeleteArtifactRelationships: DELETE "/v2/artifact-relationships",
        InAccount(Permission::DeleteArtifactRelationships),
        query: DeleteRelationshipsQuery => Value;

    /// Get a relationship
    GetArtifactRelationship: GET "/v2/artifact-relationships/{relationship_id}",
        InAccount(Permission::GetArtifactRelationship),
        path(relationship_id: String) => ArtifactRelationship;

    /// Compare the packages of two related artifacts
    GetRelationshipSbomDiff: GET "/v2/artifact-relationships/{relationship_id}/diffs/sbom",
        InAccount(Permission::GetArtifactRelationshipDiff),
        path(relationship_id: String) => RelationshipSbomDiff;
}

/// Query of `GET /v2/artifact-relationships`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ListRelationshipsQuery {
    /// Return only relationships with an artifact of this type.
    #[cfg_attr(test, param(inline))]
    pub artifact_type: Option<RelatedType>,
    /// Filter by image digest or source ID.
    pub artifact_id: Option<String>,
}

/// Query of `DELETE /v2/artifact-relationships`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteRelationshipsQuery {
    /// Comma-separated relationship IDs.
    #[serde(deserialize_with = "list")]
    #[cfg_attr(test, param(style = Form, explode = false))]
    pub relationship_ids: Vec<String>,
}

/// Type of a related artifact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum RelatedType {
    /// A source repository.
    Source,
    /// An image.
    Image,
}

/// How the source relates to the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RelationshipType {
    /// The source contains the target.
    Contains,
    /// The target contains the source.
    ContainedBy,
}

/// A reference to an image or source repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactReference {
    /// Image digest or source ID.
    pub artifact_id: String,
    pub artifact_type: RelatedType,
}

/// A relationship between two artifacts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactRelationship {
    /// Relationship ID. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relationship_id: Option<String>,
    /// Creation time. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
    pub source: ArtifactReference,
    pub target: ArtifactReference,
    pub relationship_type: RelationshipType,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// User-defined data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Object>))]
    pub user_metadata: Option<Value>,
}

/// Differences between the packages of two related artifacts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RelationshipSbomDiff {
    /// Packages found only in the source.
    pub source_only: Vec<RelatedPackage>,
    /// Packages found only in the target.
    pub target_only: Vec<RelatedPackage>,
    /// Packages found in both, with different versions.
    pub source_modified: Vec<ModifiedPackage>,
    /// Packages found in both, with the same version.
    pub both_unmodified: Vec<RelatedPackage>,
}

/// A package.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct RelatedPackage {
    pub name: String,
    pub version: String,
    /// Package path, or empty.
    pub location: String,
    pub licenses: Vec<String>,
    /// Package type, such as `dpkg` or `python`.
    pub metadata_type: String,
    /// Package URL.
    pub purl: String,
}

/// A package whose version differs between the source and the target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ModifiedPackage {
    pub source: RelatedPackage,
    pub target: RelatedPackage,
}
