//! The workloads that admission has refused lately. They do not run, so no inventory has them.

use crate::page::{PageError, Visit, if_allowed};
use crate::pages::assets;
use jiff::{SignedDuration, Timestamp};
use kedge_api::anchore::events::{Event, ListEvents, ListEventsQuery};
use kedge_artifact::digest::Digest;
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::HashSet;

const PERIOD: SignedDuration = SignedDuration::from_hours(24);
/// A controller retries a refused pod, so many events are about the same workload.
const EVENTS_MAX: u32 = 200;
const ROWS_MAX: usize = 5;

fn detail<'a>(event: &'a Event, name: &str) -> &'a str {
    event.details[name].as_str().unwrap_or_default()
}

/// Returns true if a refusal matches the page's filters. A webhook has the name of its cluster.
/// Exposure, teams and findings are known only for running workloads.
fn is_selected(visit: &Visit, event: &Event) -> bool {
    let has_text = |text: &str| {
        let places = [event.resource.id.as_str(), detail(event, "images"), &event.message];
        places.iter().any(|place| place.to_lowercase().contains(&text.to_lowercase()))
    };

    let mut filters = visit.parameters().iter().filter(|(_, value)| !value.is_empty());
    filters.all(|(name, value)| match name.as_str() {
        "text" => has_text(value),
        "cluster" => detail(event, "webhook") == value,
        "namespace" => detail(event, "namespace") == value,
        "asset" => detail(event, "digests").contains(value.as_str()),
        "verdict" => value == "stop",
        "exploited" | "exposure" | "team" => false,
        _ => true,
    })
}

/// Returns the latest refusal of each set of images in a namespace, newest first.
pub(super) async fn rows(visit: &Visit) -> Result<Vec<Value>, PageError> {
    let query = ListEventsQuery {
        event_type: Some("user.admission.blocked".to_owned()),
        since: Some((Timestamp::now() - PERIOD).to_string()),
        limit: Some(EVENTS_MAX),
        ..Default::default()
    };
    let Some(records) = if_allowed(visit.client.call(ListEvents { query }).await)? else {
        return Ok(Vec::new());
    };

    let mut seen = HashSet::new();
    let events = records.results.iter().map(|record| &record.event);
    let events: Vec<_> = events
        .filter(|event| is_selected(visit, event))
        .filter(|it| seen.insert(["webhook", "namespace", "images"].map(|name| detail(it, name))))
        .take(ROWS_MAX)
        .collect();

    // A long list of digests is cut off in the event.
    let digests = |event| {
        let digests = detail(event, "digests").split(' ');
        digests.filter(|text| text.parse::<Digest>().is_ok())
    };
    let ids = events.iter().copied().flat_map(digests).map(str::to_owned).collect();
    let known = assets::by_id(visit, ids).await?;

    let row = |event| {
        let images: Vec<_> = digests(event).filter_map(|it| known.get(it)).cloned().collect();
        context! { event => Serde(Event::clone(event)), images => Serde(images) }
    };
    Ok(events.into_iter().map(row).collect())
}
