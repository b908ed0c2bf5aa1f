//! Triage decisions: the list, and one decision with its history and actions.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::pages::findings::triage::expiry;
use crate::parse;
use crate::table::{Column, Table, Window};
use kedge_api::kedge::decisions::{
    DECISION_PAGE_DEFAULT, EditDecision, EditRequest, GetDecision, ListDecisions,
    ListDecisionsQuery, ReviewDecision, ReviewRequest, RevokeDecision,
};
use minijinja::context;
use minijinja::value::Serde;

const DECISIONS: Table = Table {
    columns: &[
        Column::new("decision", "Decision").flexible(),
        Column::new("covered", "Covers").flexible(),
        Column::new("status", "Status"),
        Column::new("created", "Created"),
        Column::new("expires", "Expires"),
    ],
    unit: ["decision", "decisions"],
};

pub(crate) async fn list(visit: Visit) -> Content {
    let offset: usize = visit.query_as("offset", parse::number)?.unwrap_or(0);
    let query = ListDecisionsQuery {
        status: visit.query_as("status", parse::variant)?,
        action: visit.query_as("action", parse::variant)?,
        vulnerability: visit.query_text("vulnerability"),
        offset: Some(offset),
        limit: None,
    };
    let list = visit.client.call(ListDecisions { query }).await?;
    let end = offset.saturating_add(list.decisions.len());
    let window = Window {
        offset: offset as u64,
        limit: DECISION_PAGE_DEFAULT as u64,
        row_count: list.total as u64,
        next_offset: (end < list.total).then_some(end as u64),
    };
    Ok(context! { layout => DECISIONS.value(&visit, window), decisions => Serde(list.decisions) })
}

pub(crate) async fn one(visit: Visit) -> Content {
    let id = parse::number("id", visit.param("id"))?;
    let decision = visit.client.call(GetDecision { id }).await?;
    Ok(context! { decision => Serde(decision) })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let id: u64 = parse::number("id", visit.param("id"))?;
    let revision = parse::number("revision", form.text("revision"))?;
    match form.action() {
        "edit" => {
            let reason = form.text("reason").to_owned();
            let body = EditRequest { revision, reason, expires_at: expiry(&form)? };
            visit.client.send(EditDecision { id, body }).await?;
        }
        action @ ("approve" | "reject") => {
            let comment = form.text("comment").to_owned();
            let body = ReviewRequest { revision, approve: action == "approve", comment };
            visit.client.send(ReviewDecision { id, body }).await?;
        }
        "revoke" => visit.client.send(RevokeDecision { id }).await?,
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok(format!("/decisions/{id}?done=saved"))
}
