//! Notification endpoints. The contract defines the same operations for each of six endpoint types.

use super::users::Secret;
use crate::routes::Access::{InAccount, InSystem};
use crate::routes::{ApiFamily, Body, Route, schema};
use crate::table::routes;
use kedge_model::permission::Permission as P;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

routes!(
    ApiFamily::Anchore,
    list_endpoints =
        Route::get("/v2/notifications/endpoints", InAccount(P::ListNotificationEndpoints))
            .gives(Body::List(schema::<NotificationEndpoint>))
            .about("List notification endpoint types and whether each is enabled"),
    update_endpoint_status =
        Route::put("/v2/notifications/endpoints/{kind}", InSystem(P::UpdateNotificationEndpoint))
            .takes(Body::Json(schema::<NotificationEndpointEnabledStatus>))
            .gives(Body::Json(schema::<NotificationEndpointEnabledStatus>))
            .about("Enable or disable a notification endpoint type system-wide"),
    list_notification_configurations = Route::get(
        "/v2/notifications/endpoints/{kind}/configurations",
        InAccount(P::ListNotificationEndpointConfigurations)
    )
    .gives(Body::List(schema::<NotificationConfiguration>))
    .about("List notification endpoints of one type, without secrets"),
    add_notification_configuration = Route::post(
        "/v2/notifications/endpoints/{kind}/configurations",
        InAccount(P::CreateNotificationEndpointConfiguration)
    )
    .takes(Body::Json(schema::<NotificationConfiguration>))
    .gives(Body::Json(schema::<NotificationConfiguration>))
    .about("Create a notification endpoint"),
    get_notification_configuration = Route::get(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}",
        InAccount(P::GetNotificationEndpointConfiguration)
    )
    .gives(Body::Json(schema::<NotificationConfiguration>))
    .about("Get a notification endpoint, without secrets"),
    update_notification_configuration = Route::put(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}",
        InAccount(P::UpdateNotificationEndpointConfiguration)
    )
    .takes(Body::Json(schema::<NotificationConfiguration>))
    .gives(Body::Json(schema::<NotificationConfiguration>))
    .about("Update a notification endpoint; omitted secrets are unchanged"),
    delete_notification_configuration = Route::delete(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}",
        InAccount(P::DeleteNotificationEndpointConfiguration)
    )
    .about("Delete a notification endpoint and its pending messages"),
    get_notification_status = Route::get(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/status",
        InAccount(P::GetNotificationEndpointConfiguration)
    )
    .gives(Body::Json(schema::<NotificationOperationalStatus>))
    .about("Get a notification endpoint's health"),
    test_stored_notification_configuration = Route::get(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/test",
        InAccount(P::CreateNotificationEndpointConfiguration)
    )
    .gives(Body::Json(schema::<NotificationTestResult>))
    .about("Send a test message to a notification endpoint"),
    test_notification_configuration = Route::post(
        "/v2/notifications/endpoints/{kind}/test",
        InAccount(P::CreateNotificationEndpointConfiguration)
    )
    .takes(Body::Json(schema::<NotificationConfiguration>))
    .gives(Body::Json(schema::<NotificationTestResult>))
    .about("Send a test message using an unsaved endpoint configuration"),
    list_configuration_selectors = Route::get(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors",
        InAccount(P::ListNotificationEndpointConfigurations)
    )
    .gives(Body::List(schema::<NotificationSelector>))
    .about("List a notification endpoint's event selectors"),
    add_notification_selector = Route::post(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors",
        InAccount(P::CreateNotificationEndpointConfiguration)
    )
    .takes(Body::Json(schema::<NotificationSelector>))
    .gives(Body::Json(schema::<NotificationSelector>))
    .about("Add an event selector to a notification endpoint"),
    get_notification_selector = Route::get(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}",
        InAccount(P::GetNotificationEndpointConfiguration)
    )
    .gives(Body::Json(schema::<NotificationSelector>))
    .about("Get an event selector"),
    update_notification_selector = Route::put(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}",
        InAccount(P::UpdateNotificationEndpointConfiguration)
    )
    .takes(Body::Json(schema::<NotificationSelector>))
    .gives(Body::Json(schema::<NotificationSelector>))
    .about("Update an event selector"),
    delete_notification_selector = Route::delete(
        "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}",
        InAccount(P::DeleteNotificationEndpointConfiguration)
    )
    .about("Delete an event selector"),
    list_selectors = Route::get(
        "/v2/notifications/selectors",
        InAccount(P::ListNotificationEndpointConfigurations)
    )
    .gives(Body::List(schema::<NotificationSelector>))
    .about("List the event selectors of all notification endpoints in the account"),
);

/// A notification endpoint type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationEndpoint {
    /// `slack`, `jira`, `smtp`, `github`, `teams` or `webhook`.
    pub name: String,
    /// Whether endpoints of this type receive notifications.
    pub enabled: bool,
    #[schema(format = DateTime)]
    pub last_updated: String,
}

/// Whether an endpoint type is enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationEndpointEnabledStatus {
    pub enabled: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_updated: Option<String>,
}

/// Settings of an endpoint. Each endpoint type uses a subset of the fields. Secrets are write-only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NotificationConfiguration {
    /// Endpoint ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    /// Display name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Verify the endpoint's TLS certificate (default: true).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verify_tls: Option<bool>,
    /// Webhook alias for `verify_tls`, used if `verify_tls` is omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verify_ssl: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub created_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_updated: Option<String>,
    /// Webhook, Slack, Teams, Jira or GitHub URL. In responses, secrets in the URL are replaced
    /// with `…`. Sending the redacted URL back leaves the stored secrets unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Password, Jira token or service key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = Password)]
    pub password: Option<Secret>,
    /// GitHub token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = Password)]
    pub access_token: Option<Secret>,
    /// SMTP server host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// SMTP port. Port 465 uses implicit TLS; other ports use STARTTLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Use TLS for SMTP (default: true).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub use_tls: Option<bool>,
    /// Sender address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Comma-separated recipient addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Jira project key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project_key: Option<String>,
    /// Jira issue type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issue_type: Option<String>,
    /// Jira issue priority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<String>,
    /// Jira issue assignee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// Issue labels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Vec<String>>,
    /// GitHub repository owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// GitHub repository name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// GitHub milestone number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub milestone: Option<u32>,
    /// GitHub issue assignees.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignees: Option<Vec<String>>,
}

/// Health of a notification endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationOperationalStatus {
    /// `unknown`, `healthy` or `unhealthy`.
    pub status: String,
}

/// Result of sending a test message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationTestResult {
    /// `success` or `failure`.
    pub status: String,
    /// The endpoint's response.
    pub response: String,
}

/// Selects the events that are sent to an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationSelector {
    /// Selector ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    /// Endpoint ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration_uuid: Option<String>,
    /// `account`, or `global` for events of all accounts. `global` is allowed only in the `admin`
    /// account.
    pub scope: String,
    pub event: NotificationEventSelector,
}

/// Event properties to match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationEventSelector {
    /// `info`, `error`, or `*` for both.
    pub level: String,
    /// Resource type, such as `image_digest`, or `*` for all.
    pub resource_type: String,
    /// Event type, as listed by `GET /v2/event-types`. `*` matches any text.
    #[serde(rename = "type")]
    #[schema(pattern = "^[a-z0-9-_.*]+$")]
    pub event_type: String,
}
