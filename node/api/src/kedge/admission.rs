//! Admission webhooks, which decide whether Kubernetes may run an image.
//!
//! A webhook is a named list of rules with a secret key. `address` encodes the account, name and
//! key in a URL path, and `review` parses the requests that Kubernetes sends to that path.

mod address;
mod review;

pub use address::{KEY_IN_HEADER, ROOT, WebhookAddress};
pub use review::{ParsedReview, REVIEW_TREE_BYTES_MAX, parse_review};

use crate::anchore::users::Secret;
use crate::routes::Access::{InAccount, Open};
use crate::routes::{ApiFamily, Body, ConcurrencyLimit, Repeat, Route, query, schema};
use crate::table::routes;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

routes!(
    ApiFamily::Kedge,
    list_admission_webhooks =
        Route::get("/kedge/v1/admission", InAccount(Permission::ListPolicies))
            .gives(Body::Json(schema::<AdmissionWebhookList>))
            .about("List admission webhooks, sorted by name"),
    get_admission_webhook =
        Route::get("/kedge/v1/admission/{webhook}", InAccount(Permission::GetPolicy))
            .gives(Body::Json(schema::<AdmissionWebhook>))
            .about("Get an admission webhook and its rules"),
    put_admission_webhook =
        Route::put("/kedge/v1/admission/{webhook}", InAccount(Permission::UpdatePolicy))
            .params(query::<PutWebhookQuery>)
            .takes(Body::Json(schema::<AdmissionRules>))
            .gives(Body::Json(schema::<AdmissionWebhook>))
            .about("Create an admission webhook or replace its rules"),
    delete_admission_webhook =
        Route::delete("/kedge/v1/admission/{webhook}", InAccount(Permission::UpdatePolicy))
            .status(204)
            .about("Delete an admission webhook and invalidate its URL"),
    review_admission = Route::post("/kedge/v1/admission/{account}/{webhook}/{key}", Open)
        .limit(ConcurrencyLimit::Verdicts)
        .params(query::<ReviewQuery>)
        .takes(Body::JsonObject)
        .gives(Body::JsonObject)
        .repeat(Repeat::Never)
        // Decisions are recorded as events.
        .unaudited()
        .about("Evaluate a Kubernetes AdmissionReview or ImageReview"),
    pin_admission = Route::post("/kedge/v1/admission/{account}/{webhook}/{key}/pin", Open)
        .limit(ConcurrencyLimit::Verdicts)
        .params(query::<ReviewQuery>)
        .takes(Body::JsonObject)
        .gives(Body::JsonObject)
        .repeat(Repeat::Never)
        .unaudited()
        .about("Handle a mutating webhook request by pinning tags to digests"),
);

/// Query of `PUT /kedge/v1/admission/{webhook}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct PutWebhookQuery {
    /// Rotate the webhook's key. The previous URL stops working.
    #[serde(deserialize_with = "crate::query::flag")]
    pub renew: Option<bool>,
}

/// Query of an admission request from Kubernetes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default)]
#[into_params(parameter_in = Query)]
pub struct ReviewQuery {
    /// Request timeout set by Kubernetes, such as `10s`.
    pub timeout: Option<String>,
}

/// The rules of a webhook. The first rule that matches an image applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdmissionRules {
    /// Rules, in evaluation order.
    pub rules: Vec<AdmissionRule>,
    /// Action for images that match no rule: `allow`, `warn` or `block`.
    pub unmatched: String,
}

/// An admission rule. Selectors are patterns in which `*` matches any text. An empty list matches
/// everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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

/// An admission webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub last_updated: String,
}

/// Response of `GET /kedge/v1/admission`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdmissionWebhookList {
    pub webhooks: Vec<AdmissionWebhook>,
}
