//! Handlers that list, retry and cancel jobs.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::JOBS_PAGE_MAX;
use crate::system::jobs::{JobFilter, subject};
use kedge_api::kedge::jobs::{
    CancelJob, GetJob, Job, JobList, JobState, ListJobs, Operations, RetryJob,
};
use kedge_model::command::{Command, Response};
use kedge_model::job as model;
use kedge_model::limits::JOB_ATTEMPTS_MAX;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::JobId;
use kedge_model::worker::holder_name;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_jobs).add(get_job).add(retry_job).add(cancel_job)
}

const fn api_state(state: model::JobState) -> JobState {
    match state {
        model::JobState::Ready => JobState::Ready,
        model::JobState::Leased => JobState::Leased,
        model::JobState::Done => JobState::Done,
        model::JobState::Parked => JobState::Parked,
        model::JobState::Cancelled => JobState::Cancelled,
    }
}

pub(crate) fn job(row: model::Job) -> Job {
    let retried = row.state == model::JobState::Ready && row.failure.is_some();
    Job {
        id: row.id.to_string(),
        kind: row.task.kind().as_str().to_owned(),
        subject: subject(&row),
        account_name: row.account.0,
        state: api_state(row.state),
        queued_before: None,
        attempts: row.attempts,
        attempts_max: JOB_ATTEMPTS_MAX,
        epoch: row.lease.as_ref().map(|_| row.epoch.0),
        node: row.lease.as_ref().map(|lease| holder_name(lease.node)),
        lease_until: row.lease.as_ref().map(|lease| lease.until),
        not_before: retried.then_some(row.not_before),
        last_error: row.failure.map(|failure| format!("{}: {}", failure.code, failure.message)),
        problems: Vec::new(),
        created_at: row.created_at,
        updated_at: row.last_updated,
    }
}

fn job_not_found() -> AppError {
    Rejection::new(RejectionCode::JobNotFound, "job not found").into()
}

/// Returns a job of the caller's account. Another account's job is reported as not found.
fn find_job(cx: &Context, caller: &Identity, id: &str) -> Result<model::Job, AppError> {
    let id = id.parse().map(JobId).map_err(|_| job_not_found())?;
    let found = cx.handle().read(|view| kedge_state::job::get(view, id))?;
    found.filter(|job| job.account == caller.account).ok_or_else(job_not_found)
}

async fn change_job(cx: &Context, caller: &Identity, command: Command) -> Result<Job, AppError> {
    let Response::Job(row) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("a job"));
    };
    Ok(job(*row))
}

async fn list_jobs(
    cx: &Context,
    caller: &Identity,
    ListJobs { query }: ListJobs,
) -> Result<JobList, AppError> {
    let account = caller.account.clone();
    let filter = JobFilter::parse(query)?;
    let unfinished = cx.monitoring.unfinished_jobs.of(&cx.account_key(&account)?);

    let page = cx.read_blocking(move |handle| {
        if filter.state.is_some_and(|state| state != model::JobState::Done) {
            let mut unfinished = unfinished.lock();
            unfinished.update(handle, &account)?;
            return filter.page(|before| unfinished.older_than(handle, before));
        }

        filter.page(|before| {
            handle.read(|view| kedge_state::job::of_account(view, &account, before, JOBS_PAGE_MAX))
        })
    });
    let page = page.await?;
    Ok(JobList { jobs: page.jobs.into_iter().map(job).collect(), next: page.next })
}

async fn get_job(
    cx: &Context,
    caller: &Identity,
    GetJob { job_id: id }: GetJob,
) -> Result<Job, AppError> {
    let row = find_job(cx, caller, &id)?;
    let ahead = cx.handle().read(|view| kedge_state::job::ahead(view, &row))?;
    let queued_before = ahead.map(|ahead| u32::try_from(ahead).unwrap_or(u32::MAX));
    Ok(Job { queued_before, ..job(row) })
}

async fn retry_job(
    cx: &Context,
    caller: &Identity,
    RetryJob { job_id: id }: RetryJob,
) -> Result<Job, AppError> {
    let job = find_job(cx, caller, &id)?.id;
    change_job(cx, caller, Command::RetryJob { job }).await
}

async fn cancel_job(
    cx: &Context,
    caller: &Identity,
    CancelJob { job_id: id }: CancelJob,
) -> Result<Job, AppError> {
    let job = find_job(cx, caller, &id)?.id;
    change_job(cx, caller, Command::CancelJob { job }).await
}
