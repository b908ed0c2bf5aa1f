//! Lists and deletes an account's events.

use super::event_types::{EVENT_TYPES, category_description};
use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::EVENTS_PAGE_MAX;
use crate::text::time;
use kedge_api::anchore::events::{
    DeleteEvent, DeleteEvents, DeleteEventsQuery, Event, EventCategory, EventDescription,
    EventResource, EventResponse, EventSource, EventSubcategory, EventsList, GetEvent,
    ListEventTypes, ListEvents, ListEventsQuery, Operations,
};
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, Response};
use kedge_model::event::{EventLevel, EventRecord};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::event::{self, Borrowed};
use serde_json::{Map, Value};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_event_types)
        .add(list_events)
        .add(delete_events)
        .add(get_event)
        .add(delete_event)
}

async fn list_event_types(
    _: &Context,
    _: &Identity,
    _: ListEventTypes,
) -> Result<Vec<EventCategory>, AppError> {
    Ok(event_type_tree())
}

async fn list_events(
    cx: &Context,
    caller: &Identity,
    ListEvents { query }: ListEvents,
) -> Result<EventsList, AppError> {
    let query = EventQuery::parse(query)?;
    let (page, offset, limit) = page_bounds(query.page, query.limit);
    // The extra event shows whether there is another page.
    let mut events = find_events(cx, caller, query, offset, limit + 1).await?;
    let next_page = events.len() > limit;
    events.truncate(limit);
    let base_url = &cx.options().base_url;
    let results: Vec<_> = events.into_iter().map(|record| to_response(record, base_url)).collect();
    Ok(EventsList { item_count: results.len() as u64, results, next_page, page })
}

async fn delete_events(
    cx: &Context,
    caller: &Identity,
    DeleteEvents { query }: DeleteEvents,
) -> Result<Vec<String>, AppError> {
    let DeleteEventsQuery { before, since, level } = query;
    let query = EventQuery::parse(ListEventsQuery { before, since, level, ..Default::default() })?;
    let events = find_events(cx, caller, query, 0, usize::MAX).await?;
    let ids: Vec<String> = events.into_iter().map(|event| event.id).collect();
    let mut removed = Vec::with_capacity(ids.len());
    for batch in ids.chunks(PAGE_ROWS_MAX) {
        removed.extend(remove_events(cx, caller, batch.to_vec()).await?);
    }
    Ok(removed)
}

async fn get_event(
    cx: &Context,
    caller: &Identity,
    GetEvent { event_id }: GetEvent,
) -> Result<EventResponse, AppError> {
    let record = cx.handle().read(|view| event::get(view, &caller.account, &event_id))?;
    Ok(to_response(record.ok_or_else(event_not_found)?, &cx.options().base_url))
}

async fn delete_event(
    cx: &Context,
    caller: &Identity,
    DeleteEvent { event_id }: DeleteEvent,
) -> Result<(), AppError> {
    match remove_events(cx, caller, vec![event_id]).await?.is_empty() {
        true => Err(event_not_found()),
        false => Ok(()),
    }
}

struct EventQuery {
    service: Option<String>,
    node: Option<String>,
    /// A pattern in which `*` matches any text.
    kind: Option<String>,
    resource_type: Option<String>,
    resource_id: Option<String>,
    level: Option<EventLevel>,
    since: Option<Timestamp>,
    before: Option<Timestamp>,
    page: Option<u32>,
    limit: Option<u32>,
}

impl EventQuery {
    fn parse(query: ListEventsQuery) -> Result<Self, AppError> {
        let ListEventsQuery {
            source_service_name,
            source_host_id,
            event_type,
            resource_type,
            resource_id,
            level,
            since,
            before,
            page,
            limit,
        } = query;
        let since = since.map(|text| time("since", &text)).transpose()?;
        let before = before.map(|text| time("before", &text)).transpose()?;
        let level = level.map(|name| {
            [EventLevel::Info, EventLevel::Error]
                .into_iter()
                .find(|level| level.as_str().eq_ignore_ascii_case(&name))
                .ok_or_else(|| AppError::invalid("level must be INFO or ERROR"))
        });
        Ok(Self {
            service: source_service_name,
            node: source_host_id,
            kind: event_type.map(|prefix| format!("{prefix}*")),
            resource_type,
            resource_id,
            level: level.transpose()?,
            since,
            before,
            page,
            limit,
        })
    }

    fn matches(&self, event: &Borrowed<'_>) -> bool {
        let accepts = |filter: &Option<String>, value: &str| {
            filter.as_deref().is_none_or(|expected| expected == value)
        };
        accepts(&self.service, event.service)
            && self.node.as_ref().is_none_or(|node| *node == event.node.to_string())
            && self.kind.as_deref().is_none_or(|kind| wildcard(kind, event.kind))
            && accepts(&self.resource_type, event.resource_kind)
            && accepts(&self.resource_id, event.resource_id)
            && self.level.is_none_or(|level| event.level == level)
            && self.since.is_none_or(|since| event.at > since)
            && self.before.is_none_or(|before| event.at < before)
    }
}

/// Returns the page number (starting at 1), the offset and the page size.
fn page_bounds(page: Option<u32>, limit: Option<u32>) -> (u32, usize, usize) {
    let page = page.unwrap_or(1).max(1);
    let limit = limit.map_or(EVENTS_PAGE_MAX, |limit| limit as usize).clamp(1, EVENTS_PAGE_MAX);
    (page, (page as usize - 1).saturating_mul(limit), limit)
}

/// Returns the matching events, newest first.
async fn find_events(
    cx: &Context,
    caller: &Identity,
    query: EventQuery,
    offset: usize,
    limit: usize,
) -> Result<Vec<EventRecord>, AppError> {
    let account = caller.account.clone();
    cx.read_blocking(move |handle| {
        let matches = |event: &Borrowed<'_>| query.matches(event);
        handle.read(|view| event::find(view, &account, &matches, (offset, limit)))
    })
    .await
}

/// Deletes events and returns the IDs of the events that existed.
async fn remove_events(
    cx: &Context,
    caller: &Identity,
    ids: Vec<String>,
) -> Result<Vec<String>, AppError> {
    let command = Command::DeleteEvents { account: caller.account.clone(), ids };
    let Response::Removed(ids) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("removed events"));
    };
    Ok(ids)
}

fn event_not_found() -> AppError {
    Rejection::new(RejectionCode::EventNotFound, "event not found").into()
}

fn to_response(record: EventRecord, base_url: &str) -> EventResponse {
    let details = record.details.into_iter().map(|(key, value)| (key, Value::String(value)));
    let at = record.at;
    EventResponse {
        event_id: record.id,
        created_at: at,
        event: Event {
            source: EventSource {
                service_name: record.service,
                host_id: record.node.to_string(),
                base_url: base_url.to_owned(),
                request_id: String::new(),
            },
            resource: EventResource {
                account_name: record.account.0,
                id: record.resource_id,
                kind: record.resource_kind,
            },
            category: record.kind.split('.').next().unwrap_or_default().to_owned(),
            kind: record.kind,
            level: record.level.as_str().to_owned(),
            message: record.message,
            details: Value::Object(details.collect::<Map<_, _>>()),
            timestamp: at,
        },
    }
}

/// Groups the event types by category and subcategory.
fn event_type_tree() -> Vec<EventCategory> {
    let mut categories: Vec<EventCategory> = Vec::new();
    for row in EVENT_TYPES {
        let (category, subcategory, name) = row.parts();
        let description = EventDescription {
            name: name.to_owned(),
            kind: row.kind.to_owned(),
            message: row.message.to_owned(),
            resource_type: row.resource.to_owned(),
        };
        if categories.last().is_none_or(|last| last.name != category) {
            categories.push(EventCategory {
                name: category.to_owned(),
                description: category_description(category).to_owned(),
                subcategories: Vec::new(),
            });
        }
        // The table is sorted, so the row belongs to the last category and subcategory.
        let Some(current) = categories.last_mut() else { continue };
        match current.subcategories.last_mut() {
            Some(last) if last.name == subcategory => last.events.push(description),
            Some(_) | None => current.subcategories.push(EventSubcategory {
                name: subcategory.to_owned(),
                description: format!("Events about {}", subcategory.replace(['.', '_'], " ")),
                events: vec![description],
            }),
        }
    }
    categories
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::tokens::NodeId;

    fn event(number: i64, kind: &str, level: EventLevel) -> Borrowed<'_> {
        Borrowed {
            id: "",
            at: Timestamp(number * 1000),
            account: "a",
            kind,
            level,
            resource_kind: "image_digest",
            resource_id: "x",
            message: "",
            details: Vec::new(),
            service: "analyzer",
            node: NodeId(1),
        }
    }

    fn matching(query: ListEventsQuery) -> Vec<i64> {
        let query = EventQuery::parse(query).unwrap();
        [
            event(1, "user.image.analysis.completed", EventLevel::Info),
            event(2, "user.image.analysis.failed", EventLevel::Error),
            event(3, "system.feeds.sync.completed", EventLevel::Info),
        ]
        .iter()
        .filter(|event| query.matches(event))
        .map(|event| event.at.0 / 1000)
        .collect()
    }

    #[test]
    fn filters() {
        assert_eq!(matching(ListEventsQuery::default()), [1, 2, 3]);
        let with = |change: fn(&mut ListEventsQuery)| {
            let mut query = ListEventsQuery::default();
            change(&mut query);
            matching(query)
        };
        assert_eq!(with(|f| f.event_type = Some("user.image.".into())), [1, 2]);
        assert_eq!(with(|f| f.event_type = Some("*.completed".into())), [1, 3]);
        assert_eq!(with(|f| f.level = Some("ERROR".into())), [2]);
        assert_eq!(with(|f| f.since = Some("1970-01-01T00:00:01Z".into())), [2, 3]);
        assert_eq!(with(|f| f.before = Some("1970-01-01T00:00:02Z".into())), [1]);
        assert_eq!(with(|f| f.source_host_id = Some("node-1".into())), [1, 2, 3]);
        assert_eq!(with(|f| f.source_host_id = Some("node-2".into())), [0; 0]);
        assert_eq!(with(|f| f.source_service_name = Some("catalog".into())), [0; 0]);
        let invalid = ListEventsQuery { level: Some("WARN".into()), ..Default::default() };
        assert!(EventQuery::parse(invalid).is_err());
    }

    #[test]
    fn pages_are_bounded() {
        assert_eq!(page_bounds(None, None), (1, 0, 100));
        assert_eq!(page_bounds(Some(3), Some(1_000_000)), (3, 200, 100));
        assert_eq!(page_bounds(Some(u32::MAX), Some(0)), (u32::MAX, u32::MAX as usize - 1, 1));
        assert_eq!(page_bounds(Some(0), Some(7)), (1, 0, 7));
    }

    #[test]
    fn every_type_is_in_the_tree_once() {
        let tree = event_type_tree();
        let names: Vec<&str> = tree.iter().map(|category| category.name.as_str()).collect();
        assert_eq!(names, ["system", "user"]);
        let count: usize = tree.iter().flat_map(|c| &c.subcategories).map(|s| s.events.len()).sum();
        assert_eq!(count, EVENT_TYPES.len());
    }
}
