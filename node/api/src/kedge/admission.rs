//! Admission webhooks, which decide whether Kubernetes may run an image.
//!
//! A webhook is a named list of rules with a secret key. `address` encodes the account, name and
//! key in a URL path, and `review` parses the requests that Kubernetes sends to that path.
//! `manifest` generates the configuration that makes Kubernetes call the webhook.

mod address;
mod manifest;
mod review;
mod windows;

pub use address::{
    AGENT_ROOT, KEY_IN_HEADER, PATH_ANNOTATION, ROOT, WebhookAddress, agent_path, agent_token,
};
pub use manifest::ManifestOptions;
pub use review::{ParsedReview, REVIEW_TREE_BYTES_MAX, parse_review};
pub use windows::runs_on_windows;

use crate::anchore::users::Secret;
use crate::routes::Access::{InAccount, Open};
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

/// The audit annotation of a response that a node gave without a quorum.
pub const NO_QUORUM_ANNOTATION: &str = "no-quorum";

operations! {
    ApiFamily::Kedge;

    /// List admission webhooks, sorted by name
    ListAdmissionWebhooks: GET "/kedge/v1/admission", InAccount(Permission::ListPolicies)
        => AdmissionWebhookList;

    /// Get an admission webhook and its rules
    GetAdmissionWebhook: GET "/kedge/v1/admission/{webhook}", InAccount(Permission::GetPolicy),
        path(webhook: String) => AdmissionWebhook;

    /// Create an admission webhook or replace its rules
    PutAdmissionWebhook: PUT "/kedge/v1/admission/{webhook}", InAccount(Permission::UpdatePolicy),
        path(webhook: String), query: PutWebhookQuery, body: AdmissionRules => AdmissionWebhook,
        .read_only(&[
            "name", "account_name", "registration", "old_keys_expire_at", "created_at", "last_updated",
        ]);

    /// Store the options of a webhook's Kubernetes configuration, for the next key rotation
    PutAdmissionRegistration: PUT "/kedge/v1/admission/{webhook}/registration",
        InAccount(Permission::UpdatePolicy),
        path(webhook: String), body: ManifestOptions => AdmissionWebhook;

    /// Rotate a webhook's key, and accept the current key for a limited time
    RotateAdmissionKey: POST "/kedge/v1/admission/{webhook}/keys",
        InAccount(Permission::UpdatePolicy),
        path(webhook: String), body: KeyRotation => AdmissionWebhook;

    /// Delete an admission webhook and invalidate its URL
    DeleteAdmissionWebhook: DELETE "/kedge/v1/admission/{webhook}",
        InAccount(Permission::UpdatePolicy),
        path(webhook: String),
        .status(204);

    /// Evaluate a Kubernetes AdmissionReview or ImageReview
    ReviewAdmission: POST "/kedge/v1/admission/{account}/{webhook}/{key}", Open,
        path(account: String, webhook: String, key: String), query: ReviewQuery,
        raw_body(Body::JsonObject) => Value,
        .limit(ConcurrencyLimit::Verdicts)
        .repeat(Repeat::Never)
        // Decisions are recorded as events.
        .unaudited();

    /// Handle a mutating webhook request by pinning tags to digests
    PinAdmission: POST "/kedge/v1/admission/{account}/{webhook}/{key}/pin", Open,
        path(account: String, webhook: String, key: String), query: ReviewQuery,
        raw_body(Body::JsonObject) => Value,
        .limit(ConcurrencyLimit::Verdicts).repeat(Repeat::Never).unaudited();
}

/// Query of `PUT /kedge/v1/admission/{webhook}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default, deny_unknown_fields)]
pub struct PutWebhookQuery {
    /// Rotate the webhook's key. The previous URL stops working.
    #[serde(deserialize_with = "crate::query::flag")]
    pub renew: Option<bool>,
}

/// Body of `POST /kedge/v1/admission/{webhook}/keys`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct KeyRotation {
    /// How long the current key stays valid, at most seven days.
    pub keep_old_key_seconds: u32,
}

/// Query of an admission request from Kubernetes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(default)]
pub struct ReviewQuery {
    /// Request timeout set by Kubernetes, such as `10s`.
    pub timeout: Option<String>,
}

/// The rules of a webhook. The first rule that matches an image applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AdmissionRules {
    /// Rules, in evaluation order.
    pub rules: Vec<AdmissionRule>,
    /// Action for images that match no rule: `allow`, `warn` or `block`.
    pub unmatched: String,
}

/// An admission rule. Selectors are patterns in which `*` matches any text. An empty list matches
/// everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AdmissionRule {
    /// Rule name, unique within the webhook.
    pub name: String,
    /// Namespace patterns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// Labels or annotations of the workload or its pods, as `key=value`. At least one must match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<String>,
    /// Patterns for the pods' service accounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_accounts: Vec<String>,
    /// Image patterns, as `registry/repository:tag`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// Requirement for an image. `policy` (the default): the image is analyzed and passes the
    /// policy. `analysis`: the image is analyzed. `breakglass`: no requirement. `audit`: no
    /// requirement, but the result that `policy` would give is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// Policy to evaluate (default: the active policy).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_id: Option<String>,
    /// Action for an image that fails the requirement: `allow`, `warn` or `block` (default).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// Action if no result is available in time (default: the value of `failed`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown: Option<String>,
    /// Whether to pin tags to the evaluated digest: `on`, `off` (default) or `dry-run`. Pinning
    /// requires a mutating webhook. With `dry-run`, the decisions only record what would change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<String>,
}

impl AdmissionRule {
    /// Returns true if the rule pins tags, even as a dry run. Pinning requires a mutating webhook.
    #[must_use]
    pub fn pins(&self) -> bool {
        self.pin.as_ref().is_some_and(|pin| pin != "off")
    }
}

/// An admission webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AdmissionWebhook {
    pub name: String,
    pub account_name: String,
    /// URL path for Kubernetes to call, including the key. Present only when the key was just
    /// generated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<Secret>,
    /// Rules, in evaluation order.
    pub rules: Vec<AdmissionRule>,
    /// Action for images that match no rule.
    pub unmatched: String,
    /// The options of the Kubernetes configuration that was last generated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<ManifestOptions>,
    /// The time until which each replaced key is still accepted, oldest key first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_keys_expire_at: Vec<Timestamp>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// Response of `GET /kedge/v1/admission`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AdmissionWebhookList {
    pub webhooks: Vec<AdmissionWebhook>,
}
