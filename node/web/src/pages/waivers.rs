//! Everything that hides a finding: the list, and one waiver with its actions.

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::pages::findings::triage::expiry;
use crate::pages::findings::{Parameters, with};
use crate::table::{Column, Table, Window};
use crate::{links, parse};
use kedge_api::kedge::vex::{AddVexDocument, AddVexQuery, VexDocument};
use kedge_api::kedge::waivers::{
    EndVexExemption, GetWaiver, ListWaivers, ListWaiversQuery, RenewRequest, RenewWaiver,
    ReviewWaiver, RevokeWaiver, WAIVER_PAGE_DEFAULT, WaiverReviewRequest,
};
use minijinja::context;
use minijinja::value::Serde;

const PATH: &str = "/waivers";

const WAIVERS: Table = Table {
    columns: &[
        Column::new("subject", "Waiver").flexible(),
        Column::new("scope", "Scope").flexible(),
        Column::new("count", "Findings"),
        Column::new("status", "Status"),
        Column::new("author", "Author"),
        Column::new("expires", "Expires"),
        Column::new("actions", ""),
    ],
    unit: ["waiver", "waivers"],
};

/// Returns the page of the request if a change awaits approval, and `applied` otherwise.
pub(super) fn unless_pending(waiver: Option<String>, applied: &str) -> String {
    match waiver {
        Some(id) => format!("{PATH}/{}?done=held", encode(&id)),
        None => applied.to_owned(),
    }
}

pub(crate) async fn list(visit: Visit) -> Content {
    let offset: usize = visit.query_as("offset", parse::number)?.unwrap_or(0);
    let query = ListWaiversQuery {
        kind: visit.query_as("kind", parse::variant)?,
        status: visit.query_as("status", parse::variant)?,
        needs_review: visit.query_as("needs_review", parse::flag)?,
        text: visit.query_text("text"),
        offset: Some(offset),
        limit: None,
    };
    let list = visit.client.call(ListWaivers { query }).await?;

    let end = offset.saturating_add(list.waivers.len());
    let window = Window {
        offset: offset as u64,
        limit: WAIVER_PAGE_DEFAULT as u64,
        row_count: list.total as u64,
        next_offset: (end < list.total).then_some(end as u64),
    };
    Ok(context! { layout => WAIVERS.value(&visit, window), list => Serde(list) })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let client = &visit.client;
    let done = match form.action() {
        "add" => {
            let document = form.text("document").to_owned();
            let query = AddVexQuery { name: form.text("name").to_owned() };
            let added: VexDocument = client.upload_json(AddVexDocument { query }, document).await?;
            return Ok(unless_pending(added.pending_approval, "/waivers?done=saved"));
        }
        "revoke" => {
            client.send(RevokeWaiver { waiver: form.text("id").to_owned() }).await?;
            "revoked"
        }
        "end-exemption" => {
            client.send(EndVexExemption {}).await?;
            "saved"
        }
        _ => return Err(PageError::method_not_allowed()),
    };
    Ok(links::place(PATH, &with(visit.parameters(), &[("done", done)])))
}

pub(crate) async fn one(visit: Visit) -> Content {
    let id = visit.param("id").to_owned();
    // The page of a decision also has its history.
    if let Some(number) = id.strip_prefix("decision:") {
        return Err(PageError::Redirect(format!("/decisions/{}", encode(number))));
    }

    let waiver = visit.client.call(GetWaiver { waiver: id }).await?;
    Ok(context! { waiver => Serde(waiver) })
}

pub(crate) async fn act_on_one(visit: Visit, form: Form) -> Result<String, PageError> {
    let waiver = visit.param("id").to_owned();
    match form.action() {
        "renew" => {
            let body = RenewRequest { expires_at: expiry(&form)?, reason: form.optional("reason") };
            let renewed = visit.client.call(RenewWaiver { waiver, body }).await?;
            let done = if renewed.request.is_some() { "held" } else { "saved" };
            Ok(format!("{PATH}/{}?done={done}", encode(&renewed.id)))
        }
        action @ ("approve" | "reject") => {
            let body = WaiverReviewRequest {
                revision: form.text("revision").to_owned(),
                approve: action == "approve",
                comment: form.text("comment").to_owned(),
            };
            visit.client.send(ReviewWaiver { waiver, body }).await?;
            Ok(format!("{PATH}?done=saved"))
        }
        _ => Err(PageError::method_not_allowed()),
    }
}

/// Redirects from the former list of exceptions.
pub(crate) async fn show_former(_: Visit) -> Content {
    Err(PageError::Redirect(PATH.to_owned()))
}

/// Redirects from the former form for an exception to its findings.
pub(crate) async fn show_former_form(visit: Visit) -> Content {
    let filters = [
        ("vulnerability", visit.query("vulnerability").unwrap_or_default()),
        ("asset", visit.query("image").unwrap_or_default()),
    ];
    Err(PageError::Redirect(links::place("/findings", &with(&Parameters::new(), &filters))))
}
