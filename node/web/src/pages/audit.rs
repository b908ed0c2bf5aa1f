//! The audit log.

use crate::page::{Content, Visit};
use crate::pages::events::resource_names;
use crate::parse;
use kedge_api::kedge::audit::{AuditQuery, ListAuditRecords};
use minijinja::context;
use minijinja::value::Serde;

/// Records per page.
const ROWS: u32 = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let query = AuditQuery {
        after: None,
        limit: Some(ROWS),
        before: visit.query_as("before", parse::number)?,
        username: visit.query_text("username"),
        outcome: visit.query_as("outcome", parse::variant)?,
        text: visit.query_text("text"),
        since: visit.query_text("since"),
        until: visit.query_text("until"),
    };
    let mut page = visit.client.call(ListAuditRecords { query }).await?;
    page.records.reverse();
    let ids = page.records.iter().map(|record| record.subject.clone()).collect();
    let names = resource_names(&visit, ids).await;
    Ok(context! {
        names,
        records => Serde(page.records),
        newest => visit.query("before").map(|_| visit.link("before", "")),
        older => page.next_before.map(|number| visit.link("before", &number.to_string())),
    })
}
