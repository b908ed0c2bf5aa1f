//! Policy records and documents.
//!
//! The server passes a request's document to the policy engine unparsed, because the engine reports
//! every error in it, not only the first. The types here serve responses, clients and the OpenAPI
//! document.

use crate::anchore::system::ArtifactType;
use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Body};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List policies
    ListPolicies: GET "/v2/policies", InAccount(Permission::ListPolicies),
        query: PolicyDetailQuery => Vec<PolicyRecord>;

    /// Create a policy without activating it
    AddPolicy: POST "/v2/policies", InAccount(Permission::CreatePolicy),
        raw_body(Body::Json, Policy) => PolicyRecord;

    /// Get a policy
    GetPolicy: GET "/v2/policies/{policy_id}", InAccount(Permission::GetPolicy),
        path(policy_id: String), query: PolicyDetailQuery => PolicyRecord;

    /// Update or activate a policy
    UpdatePolicy: PUT "/v2/policies/{policy_id}", InAccount(Permission::UpdatePolicy),
        path(policy_id: String), query: UpdatePolicyQuery, raw_body(Body::Json, PolicyUpdateRequest)
        => PolicyRecord;

    /// Delete an inactive policy
    DeletePolicy: DELETE "/v2/policies/{policy_id}", InAccount(Permission::DeletePolicy),
        path(policy_id: String),
        .status(204);
}

/// Query for listing and getting policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct PolicyDetailQuery {
    /// Include the policy document (default: false for lists, true for a single policy).
    #[serde(default, deserialize_with = "flag")]
    pub detail: Option<bool>,
}

/// Query for updating a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct UpdatePolicyQuery {
    /// Make this the active policy.
    #[serde(default, deserialize_with = "flag")]
    pub active: Option<bool>,
}

/// A policy and its metadata.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyRecord {
    /// ID of both the record and the document.
    pub policy_id: String,
    /// Whether this policy is used when a request specifies none.
    pub active: bool,
    pub account_name: String,
    /// `local`, or `default` for the policy that was created with the account.
    pub policy_source: String,
    /// Name from the policy document.
    pub name: String,
    /// Description from the policy document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The policy document, if requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Request to update a policy: a previously retrieved [`PolicyRecord`] with the desired changes.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct PolicyUpdateRequest {
    /// Must equal the ID in the path.
    pub policy_id: String,
    /// Make this the active policy.
    pub active: bool,
    /// Has no effect. A policy cannot be moved to another account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_name: Option<String>,
    /// Has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_source: Option<String>,
    /// Has no effect. The name is taken from the document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Has no effect. The description is taken from the document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// New policy document. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Policy>))]
    pub policy: Option<Box<RawValue>>,
    /// Has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
    /// Has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<String>,
}

/// A policy document, version 2.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Policy {
    pub id: String,
    #[cfg_attr(test, schema(min_length = 1))]
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Format version: `2`.
    pub version: String,
    pub rule_sets: Vec<RuleSet>,
    /// Lists of waived findings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowlists: Option<Vec<Allowlist>>,
    /// Mappings that select the rule sets and allowlists for an image.
    pub mappings: Vec<MappingRule>,
    /// Mappings for source repositories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_mappings: Option<Vec<SourceMappingRule>>,
    /// Mappings for standalone SBOMs, matched by `sbom_name` and `sbom_version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Vec<Object>>))]
    pub sbom_mappings: Option<Vec<serde_json::Value>>,
    /// Images that always pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowlisted_images: Option<Vec<ImageSelectionRule>>,
    /// Images that always fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denylisted_images: Option<Vec<ImageSelectionRule>>,
    /// Unix time in seconds. Informational only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<f64>,
}

/// A list of waived policy findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Allowlist {
    pub id: String,
    pub name: String,
    /// Format version: `2`.
    pub version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub items: Vec<AllowlistItem>,
}

/// A waiver for a policy finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AllowlistItem {
    pub id: String,
    /// Gate that produces the finding.
    pub gate: String,
    /// Trigger ID of the finding. `*` matches any text.
    pub trigger_id: String,
    /// Expiration time of the waiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub expires_on: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// A collection of rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RuleSet {
    pub id: String,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Format version: `2`.
    pub version: String,
    /// Artifact type that the rule set evaluates (default: images).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact_type: Option<ArtifactType>,
    pub rules: Vec<PolicyRule>,
}

/// The action of a rule, as written in policy documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "UPPERCASE")]
pub enum RuleAction {
    /// Pass.
    #[serde(alias = "go", alias = "Go")]
    Go,
    /// Fail.
    #[serde(alias = "stop", alias = "Stop")]
    Stop,
    /// Pass with a warning.
    #[serde(alias = "warn", alias = "Warn")]
    Warn,
}

/// A trigger with parameters and an action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PolicyRule {
    pub id: String,
    pub gate: String,
    pub trigger: String,
    /// Action to take when the trigger matches.
    pub action: RuleAction,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub params: Vec<PolicyRuleParam>,
    /// Remediation advice for the rule's findings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recommendation: Option<String>,
    /// Time in RFC 3339 format before which a `STOP` rule only warns. A kedge extension that
    /// requires cluster version 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warn_until: Option<String>,
}

/// A parameter of a rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PolicyRuleParam {
    pub name: String,
    /// Parameter value. Always a string.
    pub value: String,
}

/// Selects the rule sets and allowlists that apply to matching images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct MappingRule {
    pub id: String,
    pub name: String,
    pub allowlist_ids: Vec<String>,
    /// Rule set IDs, in order.
    pub rule_set_ids: Vec<String>,
    /// Registry pattern.
    pub registry: String,
    /// Repository pattern.
    pub repository: String,
    pub image: ImageRef,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// Selects the rule sets and allowlists that apply to matching source repositories.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SourceMappingRule {
    pub id: String,
    pub name: String,
    pub allowlist_ids: Vec<String>,
    /// Rule set IDs, in order.
    pub rule_set_ids: Vec<String>,
    /// Host pattern.
    pub host: String,
    /// Repository pattern.
    pub repository: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// How an [`ImageRef`] identifies an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ImageRefKind {
    /// Tag pattern.
    Tag,
    /// Digest of the manifest.
    Digest,
    /// Image ID.
    Id,
}

/// Matches images by tag, digest or ID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ImageRef {
    #[serde(rename = "type")]
    pub kind: ImageRefKind,
    /// Tag pattern, digest or image ID.
    pub value: String,
}

/// Selects images that always pass or always fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ImageSelectionRule {
    pub id: String,
    pub name: String,
    /// Registry pattern.
    pub registry: String,
    /// Repository pattern.
    pub repository: String,
    pub image: ImageRef,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}
