//! Action plans: remediation steps for an image that fails a policy.

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List action plans, newest first
    GetActionPlans: GET "/v2/actions", InAccount(Permission::GetActions),
        query: ActionPlansQuery => Vec<ActionPlan>;

    /// Create an action plan and notify its endpoint
    AddActionPlan: POST "/v2/actions", InAccount(Permission::AddAction),
        body: ActionPlan => ActionPlan;
}

/// Query of `GET /v2/actions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ActionPlansQuery {
    /// Filter by tag (`registry/repository:tag`).
    pub image_tag: Option<String>,
    /// Filter by image digest.
    pub image_digest: Option<String>,
    /// Return only plans created after this RFC 3339 time.
    pub created_after: Option<String>,
}

/// Remediation steps for an image that fails a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default)]
pub struct ActionPlan {
    /// Free-form plan type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Tag, as `registry/repository:tag`.
    pub image_tag: String,
    pub image_digest: String,
    /// ID of the policy that the image fails.
    pub policy_id: String,
    /// Remediation steps and the findings that they address.
    pub resolutions: Vec<ActionPlanResolution>,
    /// Type of the endpoint to notify, such as `slack` or `jira`. Empty for no notification.
    pub endpoint: String,
    /// ID of the endpoint to notify.
    pub configuration_id: String,
    /// Notification subject.
    pub subject: String,
    /// Notification body.
    pub message: String,
    /// Plan ID. Set by the server. Has no effect in requests.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub uuid: String,
    /// Creation time. Set by the server. Has no effect in requests.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: String,
    /// Same as `created_at`. Has no effect in requests.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub last_updated: String,
}

/// A remediation step for a set of findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default)]
pub struct ActionPlanResolution {
    /// Trigger IDs of the findings, from `GET /v2/images/{image_digest}/check`.
    pub trigger_ids: Vec<String>,
    /// Description of the step.
    pub content: String,
}
