//! Queued, running and parked jobs.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::pages::events::resource_names;
use crate::parse;
use kedge_api::kedge::jobs::{CancelJob, ListJobs, ListJobsQuery, RetryJob};
use minijinja::context;
use minijinja::value::Serde;

/// Jobs per page.
const ROWS: u32 = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let query = ListJobsQuery {
        state: visit.query_as("state", parse::variant)?,
        kind: visit.query_text("kind"),
        subject: visit.query_text("subject"),
        after: visit.query_text("after"),
        limit: Some(ROWS),
    };
    let found = visit.client.call(ListJobs { query }).await?;
    let next = found.next.map(|next| visit.link("after", &next));
    let ids = found.jobs.iter().map(|job| job.subject.clone()).collect();
    let names = resource_names(&visit, ids).await;
    Ok(context! { jobs => Serde(found.jobs), names, next })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let job_id = form.text("job").to_owned();
    match form.action() {
        "retry" => visit.client.send(RetryJob { job_id }).await?,
        "cancel" => visit.client.send(CancelJob { job_id }).await?,
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok("/jobs?done=saved".to_owned())
}
