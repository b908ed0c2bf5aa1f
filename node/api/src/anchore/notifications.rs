//! Notification endpoints. The contract defines the same operations for each of six endpoint types.

use super::users::Secret;
use crate::routes::Access::{InAccount, InSystem};
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission as P;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Anchore;

    /// List notification endpoint types and whether each is enabled
    ListEndpoints: GET "/v2/notifications/endpoints", InAccount(P::ListNotificationEndpoints)
        => Vec<NotificationEndpoint>;

    /// Enable or disable a notification endpoint type system-wide
    UpdateEndpointStatus: PUT "/v2/notifications/endpoints/{kind}",
        InSystem(P::UpdateNotificationEndpoint),
        path(kind: String), body: NotificationEndpointEnabledStatus
        => NotificationEndpointEnabledStatus;

    /// List notification endpoints of one type, without secrets
    ListNotificationConfigurations: GET "/v2/notifications/endpoints/{kind}/configurations",
        InAccount(P::ListNotificationEndpointConfigurations),
        path(kind: String) => Vec<NotificationConfiguration>;

    /// Create a notification endpoint
    AddNotificationConfiguration: POST "/v2/notifications/endpoints/{kind}/configurations",
        InAccount(P::CreateNotificationEndpointConfiguration),
        path(kind: String), body: NotificationConfiguration => NotificationConfiguration;

    /// Get a notification endpoint, without secrets
    GetNotificationConfiguration: GET "/v2/notifications/endpoints/{kind}/configurations/{uuid}",
        InAccount(P::GetNotificationEndpointConfiguration),
        path(kind: String, uuid: String) => NotificationConfiguration;

    /// Update a notification endpoint; omitted secrets are unchanged
    UpdateNotificationConfiguration: PUT "/v2/notifications/endpoints/{kind}/configurations/{uuid}",
        InAccount(P::UpdateNotificationEndpointConfiguration),
        path(kind: String, uuid: String), body: NotificationConfiguration
        => NotificationConfiguration;

    /// Delete a notification endpoint and its pending messages
    DeleteNotificationConfiguration:
        DELETE "/v2/notifications/endpoints/{kind}/configurations/{uuid}",
        InAccount(P::DeleteNotificationEndpointConfiguration),
        path(kind: String, uuid: String);

    /// Get a notification endpoint's health
    GetNotificationStatus: GET "/v2/notifications/endpoints/{kind}/configurations/{uuid}/status",
        InAccount(P::GetNotificationEndpointConfiguration),
        path(kind: String, uuid: String) => NotificationOperationalStatus;

    /// Send a test message to a notification endpoint
    TestStoredNotificationConfiguration:
        GET "/v2/notifications/endpoints/{kind}/configurations/{uuid}/test",
        InAccount(P::CreateNotificationEndpointConfiguration),
        path(kind: String, uuid: String) => NotificationTestResult;

    /// Send a test message using an unsaved endpoint configuration
    TestNotificationConfiguration: POST "/v2/notifications/endpoints/{kind}/test",
        InAccount(P::CreateNotificationEndpointConfiguration),
        path(kind: String), body: NotificationConfiguration => NotificationTestResult;

    /// List a notification endpoint's event selectors
    ListConfigurationSelectors:
        GET "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors",
        InAccount(P::ListNotificationEndpointConfigurations),
        path(kind: String, uuid: String) => Vec<NotificationSelector>;

    /// Add an event selector to a notification endpoint
    AddNotificationSelector:
        POST "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors",
        InAccount(P::CreateNotificationEndpointConfiguration),
        path(kind: String, uuid: String), body: NotificationSelector => NotificationSelector;

    /// Get an event selector
    GetNotificationSelector:
        GET "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}",
        InAccount(P::GetNotificationEndpointConfiguration),
        path(kind: String, uuid: String, selector_uuid: String) => NotificationSelector;

    /// Update an event selector
    UpdateNotificationSelector:
        PUT "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}",
        InAccount(P::UpdateNotificationEndpointConfiguration),
        path(kind: String, uuid: String, selector_uuid: String), body: NotificationSelector
        => NotificationSelector;

    /// Delete an event selector
    DeleteNotificationSelector:
        DELETE "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}",
        InAccount(P::DeleteNotificationEndpointConfiguration),
        path(kind: String, uuid: String, selector_uuid: String);

    /// List the event selectors of all notification endpoints in the account
    ListSelectors: GET "/v2/notifications/selectors",
        InAccount(P::ListNotificationEndpointConfigurations) => Vec<NotificationSelector>;
}

/// A notification endpoint type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationEndpoint {
    /// `slack`, `jira`, `smtp`, `github`, `teams` or `webhook`.
    pub name: String,
    /// Whether endpoints of this type receive notifications.
    pub enabled: bool,
    pub last_updated: Timestamp,
}

/// Whether an endpoint type is enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationEndpointEnabledStatus {
    pub enabled: bool,
    /// Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub last_updated: Option<String>,
}

/// Settings of an endpoint. Each endpoint type uses a subset of the fields. Secrets are write-only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default)]
pub struct NotificationConfiguration {
    /// Endpoint ID. Has no effect in requests.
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
    /// Has no effect in requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: Option<String>,
    /// Has no effect in requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub last_updated: Option<String>,
    /// Webhook, Slack, Teams, Jira or GitHub URL. In responses, secrets in the URL are replaced
    /// with `…`. Sending the redacted URL back leaves the stored secrets unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Password, Jira token or service key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub password: Option<Secret>,
    /// GitHub token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationOperationalStatus {
    /// `unknown`, `healthy` or `unhealthy`.
    pub status: String,
}

/// Result of sending a test message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationTestResult {
    /// `success` or `failure`.
    pub status: String,
    /// The endpoint's response.
    pub response: String,
}

/// Selects the events that are sent to an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationSelector {
    /// Selector ID. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    /// Endpoint ID. Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration_uuid: Option<String>,
    /// `account`, or `global` for events of all accounts. `global` is allowed only in the `admin`
    /// account.
    pub scope: String,
    pub event: NotificationEventSelector,
}

/// Event properties to match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationEventSelector {
    /// `info`, `error`, or `*` for both.
    pub level: String,
    /// Resource type, such as `image_digest`, or `*` for all.
    pub resource_type: String,
    /// Event type, as listed by `GET /v2/event-types`. `*` matches any text.
    #[serde(rename = "type")]
    #[cfg_attr(test, schema(pattern = "^[a-z0-9-_.*]+$"))]
    pub event_type: String,
}
