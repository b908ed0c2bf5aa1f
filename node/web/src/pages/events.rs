//! The event log.

use crate::page::{Content, Visit};
use kedge_api::anchore::events::{ListEvents, ListEventsQuery};
use minijinja::context;
use minijinja::value::Serde;

/// Events per page.
const ROWS: u32 = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let page = visit.page();
    let query = ListEventsQuery {
        level: visit.query_text("level"),
        event_type: visit.query_text("type"),
        resource_id: visit.query_text("resource"),
        page: Some(page),
        limit: Some(ROWS),
        ..Default::default()
    };
    let found = visit.client.call(ListEvents { query }).await?;
    let link = |page: u32| visit.link("page", &page.to_string());
    Ok(context! {
        events => Serde(found.results),
        previous => (page > 1).then(|| link(page - 1)),
        next => found.next_page.then(|| link(page + 1)),
    })
}
