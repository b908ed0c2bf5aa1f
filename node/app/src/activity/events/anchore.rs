//! Events.

use crate::Context;
use crate::activity::event_types::{EVENT_TYPES, category_description};
use crate::activity::events;
use crate::activity::events::EventFilter;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::events::{
    DeleteEvent, DeleteEvents, DeleteEventsQuery, Event, EventCategory, EventDescription,
    EventResource, EventResponse, EventSource, EventSubcategory, EventsList, GetEvent,
    ListEventTypes, ListEvents, ListEventsQuery, Operations,
};
use kedge_model::event::EventRecord;
use serde_json::{Map, Value};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_event_types)
        .add(list_events)
        .add(delete_events)
        .add(get_event)
        .add(delete_event)
}

fn event(record: EventRecord, base_url: &str) -> EventResponse {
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

/// The table of types as the contract's tree.
fn event_types() -> Vec<EventCategory> {
    let mut categories: Vec<EventCategory> = Vec::new();
    for row in EVENT_TYPES {
        let (category, middle, name) = row.parts();
        let description = EventDescription {
            name: name.to_owned(),
            kind: row.kind.to_owned(),
            message: row.message.to_owned(),
            resource_type: row.resource.to_owned(),
        };
        if categories.last().is_none_or(|known| known.name != category) {
            categories.push(EventCategory {
                name: category.to_owned(),
                description: category_description(category).to_owned(),
                subcategories: Vec::new(),
            });
        }
        // The table is sorted, so both are the last ones.
        let Some(of) = categories.last_mut() else { continue };
        match of.subcategories.last_mut() {
            Some(known) if known.name == middle => known.events.push(description),
            Some(_) | None => of.subcategories.push(EventSubcategory {
                name: middle.to_owned(),
                description: format!("Events about {}", middle.replace(['.', '_'], " ")),
                events: vec![description],
            }),
        }
    }
    categories
}

async fn list_event_types(
    _: &Context,
    _: &Identity,
    _: ListEventTypes,
) -> Result<Vec<EventCategory>, AppError> {
    Ok(event_types())
}

async fn list_events(
    cx: &Context,
    caller: &Identity,
    ListEvents { query }: ListEvents,
) -> Result<EventsList, AppError> {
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
    let filter = EventFilter {
        service: source_service_name,
        node: source_host_id,
        kind: event_type,
        resource_kind: resource_type,
        resource_id,
        level,
        since,
        before,
    };
    let page = events::list_events(cx, caller, filter, page, limit).await?;
    let base_url = &cx.options().base_url;
    let results: Vec<_> = page.events.into_iter().map(|record| event(record, base_url)).collect();
    Ok(EventsList {
        item_count: results.len() as u64,
        results,
        next_page: page.more,
        page: page.page,
    })
}

async fn delete_events(
    cx: &Context,
    caller: &Identity,
    DeleteEvents { query }: DeleteEvents,
) -> Result<Vec<String>, AppError> {
    let DeleteEventsQuery { before, since, level } = query;
    let filter = EventFilter { before, since, level, ..Default::default() };
    events::delete_events(cx, caller, filter).await
}

async fn get_event(
    cx: &Context,
    caller: &Identity,
    GetEvent { event_id: id }: GetEvent,
) -> Result<EventResponse, AppError> {
    let record = events::get_event(cx, caller, &id).await?;
    Ok(event(record, &cx.options().base_url))
}

async fn delete_event(
    cx: &Context,
    caller: &Identity,
    DeleteEvent { event_id: id }: DeleteEvent,
) -> Result<(), AppError> {
    events::delete_event(cx, caller, &id).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_is_in_the_tree_once() {
        let tree = event_types();
        let names: Vec<&str> = tree.iter().map(|category| category.name.as_str()).collect();
        assert_eq!(names, ["system", "user"]);
        let count: usize = tree.iter().flat_map(|c| &c.subcategories).map(|s| s.events.len()).sum();
        assert_eq!(count, EVENT_TYPES.len());
    }
}
