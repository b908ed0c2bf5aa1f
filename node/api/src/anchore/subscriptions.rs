//! Subscriptions and repository watches. Responses are lists, even for a single subscription.

use crate::query::flag;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List subscriptions to tags and repositories
    ListSubscriptions: GET "/v2/subscriptions", InAccount(Permission::ListSubscriptions),
        query: ListSubscriptionsQuery => Vec<Subscription>;

    /// Create a subscription
    AddSubscription: POST "/v2/subscriptions", InAccount(Permission::CreateSubscription),
        body: SubscriptionRequest => Vec<Subscription>;

    /// Get a subscription; returns an empty list if it does not exist
    GetSubscription: GET "/v2/subscriptions/{subscription_id}",
        InAccount(Permission::GetSubscription),
        path(subscription_id: String) => Vec<Subscription>;

    /// Activate or deactivate a subscription
    UpdateSubscription: PUT "/v2/subscriptions/{subscription_id}",
        InAccount(Permission::UpdateSubscription),
        path(subscription_id: String), body: SubscriptionUpdate => Vec<Subscription>;

    /// Delete a subscription, but not its images
    DeleteSubscription: DELETE "/v2/subscriptions/{subscription_id}",
        InAccount(Permission::DeleteSubscription),
        path(subscription_id: String),
        .status(204);

    /// Watch a repository and analyze its existing and new tags
    AddRepository: POST "/v2/repositories", InAccount(Permission::CreateRepository),
        query: AddRepositoryQuery => Vec<Subscription>;
}

/// A subscription to events about a tag or repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Subscription {
    /// A tag, or a repository for `repo_update`.
    pub subscription_key: String,
    /// `repo_update`, `tag_update`, `vuln_update`, `policy_eval` or `analysis_update`.
    pub subscription_type: String,
    /// JSON string that describes the tags of a watched repository.
    pub subscription_value: Option<String>,
    pub account_name: String,
    pub active: bool,
    pub subscription_id: String,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Request to create a subscription.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SubscriptionRequest {
    /// A tag, or a repository for `repo_update`.
    pub subscription_key: String,
    /// For `repo_update`: a JSON string whose `autosubscribe` field controls whether updated tags
    /// are analyzed again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription_value: Option<String>,
    /// `repo_update`, `tag_update`, `vuln_update`, `policy_eval` or `analysis_update`.
    pub subscription_type: String,
}

/// Request to update a subscription. Clients may send the whole subscription.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SubscriptionUpdate {
    /// As in [`SubscriptionRequest`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription_value: Option<String>,
    /// Whether the subscription is active. Unchanged if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<bool>,
}

/// Query of `GET /v2/subscriptions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ListSubscriptionsQuery {
    /// Filter by tag or repository.
    pub subscription_key: Option<String>,
    /// Filter by subscription type.
    pub subscription_type: Option<String>,
}

/// Query of `POST /v2/repositories`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct AddRepositoryQuery {
    /// Repository, including the registry, such as `docker.io/library/alpine`.
    pub repository: String,
    /// Analyze tags again when they are updated (default: false).
    #[serde(default, deserialize_with = "flag")]
    pub auto_subscribe: Option<bool>,
    /// List the repository's tags without changing anything (default: false).
    #[serde(default, deserialize_with = "flag")]
    pub dry_run: Option<bool>,
    /// Analyze only tags that are pushed later (default: false).
    #[serde(default, deserialize_with = "flag")]
    pub exclude_existing_tags: Option<bool>,
}
