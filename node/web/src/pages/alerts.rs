//! Alerts for tags that fail the active policy.

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::events::resource_names;
use jiff::{Timestamp, ToSpan};
use kedge_api::anchore::actions::{ActionPlan, ActionPlansQuery, AddActionPlan, GetActionPlans};
use kedge_api::kedge::alerts::{AlertUpdate, GetAlert, ListAlerts, ListAlertsQuery, UpdateAlert};
use minijinja::context;
use minijinja::value::Serde;

/// Alerts per page.
const ROWS: u32 = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let page = visit.page();
    let query = ListAlertsQuery {
        state: visit.query_text("state"),
        text: visit.query_text("q"),
        assignee: visit.query_text("assignee"),
        page: Some(page),
        limit: Some(ROWS),
        ..Default::default()
    };
    let found = visit.client.call(ListAlerts { query }).await?;
    let (mut edited, mut plans) = (None, Vec::new());
    if let Some(id) = visit.query_text("alert") {
        let alert = visit.client.call(GetAlert { id }).await?;
        let query = ActionPlansQuery { image_tag: Some(alert.tag.clone()), ..Default::default() };
        plans = if_allowed(visit.client.call(GetActionPlans { query }).await)?.unwrap_or_default();
        edited = Some(Serde(alert));
    }
    let link = |page: u32| visit.link("page", &page.to_string());
    let ids = found.alerts.iter().map(|alert| alert.policy_id.clone()).collect();
    let names = resource_names(&visit, ids).await;
    Ok(context! {
        names,
        alerts => Serde(found.alerts),
        edited,
        plans => Serde(plans),
        close => visit.link("alert", ""),
        previous => (page > 1).then(|| link(page - 1)),
        next => found.has_more.then(|| link(page + 1)),
    })
}

/// Returns the time `days` from now, in RFC 3339 format.
fn later(days: i64) -> String {
    let time = Timestamp::now().checked_add((days * 24).hours()).unwrap_or_default();
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let text = |name: &str| Some(form.text(name).to_owned());
    let update = match form.action() {
        "save" => {
            // An empty choice keeps the snooze, and 0 ends it.
            let days = form.text("days").parse::<u16>().ok();
            let snoozed_until =
                days.map(|days| if days == 0 { String::new() } else { later(days.into()) });
            AlertUpdate { assignee: text("assignee"), snoozed_until, ..AlertUpdate::default() }
        }
        "close" => {
            let state = Some("closed".to_owned());
            AlertUpdate { state, reason: text("reason"), ..AlertUpdate::default() }
        }
        "open" => AlertUpdate { state: Some("open".to_owned()), ..AlertUpdate::default() },
        "plan" => {
            let plan = ActionPlan {
                image_tag: form.text("tag").to_owned(),
                image_digest: form.text("digest").to_owned(),
                policy_id: form.text("policy").to_owned(),
                subject: format!("{} fails the policy", form.text("tag")),
                message: form.text("message").to_owned(),
                ..ActionPlan::default()
            };
            visit.client.send(AddActionPlan { body: plan }).await?;
            return Ok(format!("/alerts?alert={}", encode(form.text("id"))));
        }
        _ => return Err(PageError::method_not_allowed()),
    };
    visit.client.send(UpdateAlert { id: form.text("id").to_owned(), body: update }).await?;
    Ok("/alerts?done=saved".to_owned())
}
