//! Notification endpoints with all their settings, and message delivery status.

use crate::anchore::notifications::{NotificationConfiguration, NotificationTestResult};
use crate::anchore::users::Secret;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission as P;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List notification endpoints and their health
    ListNotificationTargets: GET "/kedge/v1/notifications/endpoints",
        InAccount(P::ListNotificationEndpointConfigurations) => TargetList;

    /// Create a notification endpoint; a webhook's signing secret is returned only in this response
    AddNotificationTarget: POST "/kedge/v1/notifications/endpoints",
        InAccount(P::CreateNotificationEndpointConfiguration),
        body: TargetRequest => Target;

    /// Get a notification endpoint and its health
    GetNotificationTarget: GET "/kedge/v1/notifications/endpoints/{id}",
        InAccount(P::GetNotificationEndpointConfiguration),
        path(id: String) => Target;

    /// Update a notification endpoint
    UpdateNotificationTarget: PATCH "/kedge/v1/notifications/endpoints/{id}",
        InAccount(P::UpdateNotificationEndpointConfiguration),
        path(id: String), body: TargetRequest => Target,
        .repeat(Repeat::Idempotent);

    /// Delete a notification endpoint and its pending messages
    DeleteNotificationTarget: DELETE "/kedge/v1/notifications/endpoints/{id}",
        InAccount(P::DeleteNotificationEndpointConfiguration),
        path(id: String),
        .status(204);

    /// Send a test message to a notification endpoint
    TestNotificationTarget: POST "/kedge/v1/notifications/endpoints/{id}/test",
        InAccount(P::CreateNotificationEndpointConfiguration),
        path(id: String) => NotificationTestResult;

    /// Rotate a webhook's signing secret; messages are also signed with the previous secret
    RenewNotificationSecret: POST "/kedge/v1/notifications/endpoints/{id}/signing-secret",
        InAccount(P::UpdateNotificationEndpointConfiguration),
        path(id: String) => SigningSecret;

    /// Preview a message with the given settings and templates
    PreviewNotification: POST "/kedge/v1/notifications/preview",
        InAccount(P::CreateNotificationEndpointConfiguration),
        body: TargetRequest => Preview,
        .repeat(Repeat::Idempotent);

    /// List delivered, pending and failed messages, newest first
    ListNotifications: GET "/kedge/v1/notifications/messages",
        InAccount(P::ListNotificationEndpointConfigurations),
        query: ListMessagesQuery => MessageList;

    /// Get a message and its full content
    GetNotification: GET "/kedge/v1/notifications/messages/{id}",
        InAccount(P::ListNotificationEndpointConfigurations),
        path(id: String) => NotificationMessage;

    /// Resend failed messages
    SendNotificationsAgain: POST "/kedge/v1/notifications/messages/send",
        InAccount(P::UpdateNotificationEndpointConfiguration),
        body: SendAgainRequest => SentAgain;
}

/// The account's notification endpoints.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationTargetList))]
pub struct TargetList {
    pub endpoints: Vec<Target>,
}

/// Request to create, update or preview an endpoint. Omitted fields are unchanged, or take their
/// defaults for a new endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, schema(as = NotificationTargetRequest))]
pub struct TargetRequest {
    /// For previews only: ID of a stored endpoint that supplies the omitted fields. Has no effect
    /// when creating or updating an endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `webhook`, `smtp`, `slack`, `teams`, `jira` or `github`. Required for a new endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Connection settings.
    pub configuration: NotificationConfiguration,
    /// Webhook payload format: `plain`, `pagerduty`, `opsgenie`, `jsm`, `cef` or `syslog`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthRequest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jira: Option<JiraSettings>,
    /// Webhook signing secret (`whsec_…`). Generated if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub signing_secret: Option<Secret>,
    /// Whether the endpoint receives notifications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Events to send (default: failures and changes to images).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selectors: Option<Vec<Selector>>,
    /// Batching, quiet hours and rate limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pace: Option<Pace>,
    /// Title template. Empty for the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title_template: Option<String>,
    /// Template for the text, or for a webhook's entire body. Empty for the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_template: Option<String>,
    /// Console URL used for links in messages (default: `app.base_url`, or the request's URL).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub console_url: Option<String>,
}

/// OAuth 2.0 for an `smtp` endpoint. `configuration.username` is the mailbox, and
/// `configuration.password` is the client secret. Omitted fields are unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationOAuthRequest))]
#[serde(default, deny_unknown_fields)]
pub struct OAuthRequest {
    /// The provider's token endpoint. Empty to disable OAuth.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// Scopes (default for Microsoft 365: `https://outlook.office365.com/.default`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Write-only. Empty for the client credentials grant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub refresh_token: Option<Secret>,
}

/// The OAuth 2.0 client of an `smtp` endpoint, without secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationOAuthSettings))]
pub struct OAuthSettings {
    pub token_url: String,
    pub client_id: String,
    /// Empty for the default.
    pub scope: String,
}

/// Additional settings of a `jira` endpoint. Omitted fields are unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationJiraSettings))]
#[serde(default, deny_unknown_fields)]
pub struct JiraSettings {
    /// Component names of new issues.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub components: Option<Vec<String>>,
    /// Fields of new issues, as `ID=VALUE`. A value is JSON or plain text; `null` omits the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<Vec<String>>,
    /// Name of the transition that closes an issue. Empty for one to Done, Fixed, Resolved or Closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub close_transition: Option<String>,
}

states! {
    /// Health of an endpoint, based on its last response.
    TargetStatus {
        Unknown = "unknown",
        Healthy = "healthy",
        Unhealthy = "unhealthy",
    }
}

/// A notification endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationTarget))]
pub struct Target {
    /// Endpoint ID.
    pub id: String,
    /// `webhook`, `smtp`, `slack`, `teams`, `jira` or `github`.
    pub kind: String,
    /// Connection settings, without secrets.
    pub configuration: NotificationConfiguration,
    /// Webhook payload format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthSettings>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jira: Option<JiraSettings>,
    /// Signing secret of a new webhook. Returned only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = Password))]
    pub signing_secret: Option<Secret>,
    /// Whether the endpoint receives notifications.
    pub enabled: bool,
    /// Events to send.
    pub selectors: Vec<Selector>,
    /// Batching, quiet hours and rate limit.
    pub pace: Pace,
    /// Title template. Empty for the default.
    pub title_template: String,
    /// Text template. Empty for the default.
    pub body_template: String,
    /// Console URL used for links in messages.
    pub console_url: String,
    #[cfg_attr(test, schema(inline))]
    pub status: TargetStatus,
    /// The endpoint's last response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_answer: Option<String>,
    /// Time of the endpoint's last response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<Timestamp>,
    /// Number of pending messages.
    pub waiting: u32,
}

/// Selects the events that are sent to an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, schema(as = NotificationChoice))]
pub struct Selector {
    /// Selector ID. Omit for a new selector.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// Include events of other accounts. Allowed only in the `admin` account.
    pub all_accounts: bool,
    /// Event type, as listed by `GET /v2/event-types`. `*` matches any text.
    #[serde(rename = "type")]
    pub event_type: String,
    /// `info` or `error` (default: both).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// Resource type, such as `image_tag` (default: all).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_type: Option<String>,
    /// Match only new vulnerabilities of at least this severity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<String>,
    /// Match only new vulnerabilities that are known to be exploited.
    pub known_exploited: bool,
    /// Match only new vulnerabilities that have a fix.
    pub fixable: bool,
    /// Match only new vulnerabilities in running images.
    pub running: bool,
    /// Match only images with one of these annotations (`key=value`).
    pub labels: Vec<String>,
}

/// Batching, quiet hours and rate limit of an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, schema(as = NotificationPace))]
pub struct Pace {
    /// How events are batched: one message per `cause` (default), `event`, `hour`, `day` or `week`.
    /// `cause` groups events with the same cause, such as one new vulnerability in many images.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
    /// Time at which a daily or weekly digest is sent, as `HH:MM` in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Quiet hours, as `HH:MM-HH:MM` in UTC. During this period, only known exploited
    /// vulnerabilities are reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet: Option<String>,
    /// Maximum number of messages per day. Further events are combined into one message on the next
    /// day. 0 for no limit.
    pub messages_a_day: u32,
}

/// A new webhook signing secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationSigningSecret))]
pub struct SigningSecret {
    /// Returned only once.
    #[cfg_attr(test, schema(value_type = String, format = Password))]
    pub signing_secret: Secret,
}

/// A rendered preview of a message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationPreview))]
pub struct Preview {
    pub title: String,
    /// Message text, or a webhook's body.
    pub text: String,
    /// Variables available to templates.
    #[cfg_attr(test, schema(value_type = Object))]
    pub fields: Value,
}

/// Query of `GET /kedge/v1/notifications/messages`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListMessagesQuery {
    /// `open`, `sending`, `waiting`, `delivered`, `dead` or `held`.
    pub state: Option<String>,
    /// Filter by endpoint.
    pub endpoint: Option<String>,
    /// Pagination cursor: `next` from the previous page.
    pub after: Option<String>,
    /// Page size (maximum: 100).
    pub limit: Option<u32>,
}

/// A page of messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationMessageList))]
pub struct MessageList {
    pub messages: Vec<NotificationMessage>,
    /// Cursor to pass as `after` for the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

states! {
    /// Delivery state of a message.
    MessageState {
        Open = "open",
        Sending = "sending",
        Waiting = "waiting",
        Delivered = "delivered",
        Dead = "dead",
        Held = "held",
    }
}

/// A notification message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NotificationMessage {
    /// Message ID. Receivers can use it to discard duplicates.
    pub id: String,
    pub title: String,
    pub endpoint_id: String,
    /// The endpoint's description. Omitted if the endpoint was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The endpoint's type. Omitted if the endpoint was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    #[cfg_attr(test, schema(inline))]
    pub state: MessageState,
    /// Number of delivery attempts so far.
    pub attempts: u32,
    /// The endpoint's last response to this message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Time of the last response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<Timestamp>,
    /// Time of the message's first event.
    #[cfg_attr(test, schema(format = DateTime))]
    pub created_at: String,
    /// Time of the next delivery attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Timestamp>,
    /// Events grouped by type, as passed to templates and webhooks.
    #[cfg_attr(test, schema(value_type = Vec<Object>))]
    pub topics: Value,
}

/// Body of `POST /kedge/v1/notifications/messages/send`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, schema(as = NotificationSendAgainRequest))]
pub struct SendAgainRequest {
    /// IDs of the messages to resend.
    pub ids: Vec<String>,
    /// Resend all failed messages of this endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
}

/// Result of resending messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema), schema(as = NotificationsSentAgain))]
pub struct SentAgain {
    /// Number of messages that will be resent.
    pub count: u64,
}
