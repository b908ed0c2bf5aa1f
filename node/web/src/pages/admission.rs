//! Admission decisions and webhook rules.

use crate::page::{Content, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::events::{ListEvents, ListEventsQuery};
use kedge_api::kedge::admission::ListAdmissionWebhooks;
use minijinja::context;
use minijinja::value::Serde;

/// Decisions per page.
const ROWS: u32 = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let page = visit.page();
    let answer = visit.query("answer").unwrap_or_default();
    let query = ListEventsQuery {
        event_type: Some(format!("user.admission.{answer}")),
        page: Some(page),
        limit: Some(ROWS),
        ..Default::default()
    };
    let (decisions, webhooks) = join!(
        visit.client.call(ListEvents { query }),
        visit.client.call(ListAdmissionWebhooks {}),
    );
    let decisions = decisions?;
    let link = |page: u32| visit.link("page", &page.to_string());
    Ok(context! {
        decisions => Serde(decisions.results),
        webhooks => if_allowed(webhooks)?.map(|list| Serde(list.webhooks)),
        previous => (page > 1).then(|| link(page - 1)),
        next => decisions.next_page.then(|| link(page + 1)),
    })
}
