//! Events.

use crate::query::limit;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

// Deleting events, even a single event, requires more than read permission, although the contract's
// OpenAPI document requires only read permission.
operations! {
    ApiFamily::Anchore;

    /// List event types
    ListEventTypes: GET "/v2/event-types", InAccount(Permission::ListEvents) => Vec<EventCategory>;

    /// List events, newest first
    ListEvents: GET "/v2/events", InAccount(Permission::ListEvents),
        query: ListEventsQuery => EventsList;

    /// Delete events and return their IDs
    DeleteEvents: DELETE "/v2/events", InAccount(Permission::DeleteEvents),
        query: DeleteEventsQuery => Vec<String>;

    /// Get an event
    GetEvent: GET "/v2/events/{event_id}", InAccount(Permission::GetEvent),
        path(event_id: String) => EventResponse;

    /// Delete an event
    DeleteEvent: DELETE "/v2/events/{event_id}", InAccount(Permission::DeleteEvents),
        path(event_id: String);
}

/// Default and maximum page size for events.
pub const EVENTS_PAGE_MAX: u32 = 100;

/// Query of `GET /v2/events`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct ListEventsQuery {
    /// Filter by service.
    pub source_service_name: Option<String>,
    /// Filter by node.
    pub source_host_id: Option<String>,
    /// Filter by event type prefix. `*` matches any text.
    #[cfg_attr(test, param(pattern = "^[a-z0-9-_.*]+$"))]
    pub event_type: Option<String>,
    /// Filter by resource type.
    pub resource_type: Option<String>,
    /// Filter by resource ID.
    pub resource_id: Option<String>,
    /// `INFO` or `ERROR`.
    pub level: Option<String>,
    /// Return only events after this RFC 3339 time.
    pub since: Option<String>,
    /// Return only events before this RFC 3339 time.
    pub before: Option<String>,
    /// Page number, starting at 1. 0 also selects the first page.
    pub page: Option<u32>,
    /// Page size (default and maximum: 100). 0 selects the default.
    #[serde(default, deserialize_with = "limit")]
    pub limit: Option<u32>,
}

/// Query of `DELETE /v2/events`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct DeleteEventsQuery {
    /// Delete only events before this RFC 3339 time.
    pub before: Option<String>,
    /// Delete only events after this RFC 3339 time.
    pub since: Option<String>,
    /// `INFO` or `ERROR`.
    pub level: Option<String>,
}

/// A page of events.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventsList {
    pub results: Vec<EventResponse>,
    /// Whether another page follows.
    pub next_page: bool,
    /// Number of events on this page.
    pub item_count: u64,
    /// Page number.
    pub page: u32,
}

/// A recorded event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventResponse {
    pub event_id: String,
    pub created_at: Timestamp,
    pub event: Event,
}

/// The content of an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Event {
    pub source: EventSource,
    pub resource: EventResource,
    /// Event type, as `category.subcategory.name`.
    #[serde(rename = "type")]
    pub kind: String,
    /// First part of the event type.
    pub category: String,
    /// `info` or `error`.
    pub level: String,
    pub message: String,
    /// Event-specific data. Always an object.
    #[cfg_attr(test, schema(value_type = Object))]
    pub details: Value,
    pub timestamp: Timestamp,
}

/// The service that reported an event.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventSource {
    pub service_name: String,
    /// The reporting node.
    pub host_id: String,
    /// Base URL of the service.
    pub base_url: String,
    /// ID of the request that caused the event, or empty.
    pub request_id: String,
}

/// The subject of an event.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventResource {
    pub account_name: String,
    pub id: String,
    /// `image_digest`, `image_tag`, `image_reference`, `repository`, `feeds`, `feed`, `feed_group`,
    /// `policy_bundle` or `service`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// A group of event types.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventCategory {
    /// First part of the event type.
    pub name: String,
    pub description: String,
    pub subcategories: Vec<EventSubcategory>,
}

/// A subgroup of event types.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventSubcategory {
    /// Middle part of the event type.
    pub name: String,
    pub description: String,
    pub events: Vec<EventDescription>,
}

/// An event type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct EventDescription {
    /// Last part of the event type.
    pub name: String,
    /// Full event type.
    #[serde(rename = "type")]
    pub kind: String,
    pub message: String,
    pub resource_type: String,
}
