//! Lifecycle policies, which delete old images in all accounts.

use crate::query::flag;
use crate::routes::Access::InSystem;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List lifecycle policies, which delete old images in all accounts
    ListArtifactLifecyclePolicies: GET "/v2/system/artifact-lifecycle-policies",
        InSystem(Permission::GetLifecyclePolicy) => ArtifactLifecyclePolicyList;

    /// Create a lifecycle policy
    CreateArtifactLifecyclePolicy: POST "/v2/system/artifact-lifecycle-policies",
        InSystem(Permission::CreateLifecyclePolicy),
        body: ArtifactLifecyclePolicy => ArtifactLifecyclePolicyResponse,
        .status(201);

    /// Get a lifecycle policy
    GetArtifactLifecyclePolicy: GET "/v2/system/artifact-lifecycle-policies/{policy_uuid}",
        InSystem(Permission::GetLifecyclePolicy),
        path(policy_uuid: String) => ArtifactLifecyclePolicyResponse;

    /// Get a lifecycle policy with one or all versions of its conditions
    GetArtifactLifecyclePolicyByVersion:
        GET "/v2/system/artifact-lifecycle-policies/{policy_uuid}/versions",
        InSystem(Permission::GetLifecyclePolicy),
        path(policy_uuid: String), query: LifecycleVersionQuery => ArtifactLifecyclePolicyResponse;

    /// Update a lifecycle policy, creating a new version of its conditions
    UpdateArtifactLifecyclePolicy: PUT "/v2/system/artifact-lifecycle-policies/{policy_uuid}",
        InSystem(Permission::UpdateLifecyclePolicy),
        path(policy_uuid: String), body: ArtifactLifecyclePolicy => ArtifactLifecyclePolicyResponse;

    /// Delete a lifecycle policy
    DeleteArtifactLifecyclePolicy: DELETE "/v2/system/artifact-lifecycle-policies/{policy_uuid}",
        InSystem(Permission::DeleteLifecyclePolicy),
        path(policy_uuid: String),
        .status(204);
}

/// The action of a lifecycle policy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum LifecycleAction {
    /// Delete matching images.
    #[default]
    Delete,
}

/// The artifact type that a lifecycle policy applies to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum LifecycleArtifactType {
    #[default]
    Image,
}

/// Conditions that select the images to delete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactLifecyclePolicyConditions {
    /// Set by the server. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
    /// Include running images.
    pub even_if_exists_in_runtime_inventory: bool,
    /// Match images analyzed more than this many days ago. 0 or less matches any age.
    pub days_since_analyzed: i64,
    /// Include base images of other images (default: false).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include_base_images: Option<bool>,
    /// Include images whose analysis failed (default: false).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include_failed_analysis: Option<bool>,
    /// Always `image`.
    pub artifact_type: LifecycleArtifactType,
}

/// Request to create or update a lifecycle policy. Server-managed fields are ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactLifecyclePolicy {
    /// Always `delete`.
    pub action: LifecycleAction,
    /// Policy name. Must be unique.
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub policy_conditions: ArtifactLifecyclePolicyConditions,
    /// Whether the policy is applied (default: false).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
}

/// A lifecycle policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactLifecyclePolicyResponse {
    /// Policy ID.
    pub uuid: String,
    /// Always `delete`.
    pub action: LifecycleAction,
    /// Unique policy name.
    pub name: String,
    pub description: String,
    /// Versions of the conditions, newest first.
    pub policy_conditions: Vec<ArtifactLifecyclePolicyConditions>,
    /// Whether the policy is applied.
    pub enabled: bool,
    pub updated_at: Timestamp,
    pub created_at: Timestamp,
}

/// A list of lifecycle policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ArtifactLifecyclePolicyList {
    pub items: Vec<ArtifactLifecyclePolicyResponse>,
}

/// Selects a version of a policy's conditions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct LifecycleVersionQuery {
    /// Return only this version.
    pub version: Option<i64>,
    /// Return only the latest version.
    #[serde(default, deserialize_with = "flag")]
    pub latest: Option<bool>,
}
