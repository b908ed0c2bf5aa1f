//! Jobs.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::jobs;
use crate::system::jobs::{JobFilter, subject};
use kedge_api::kedge::jobs::{
    CancelJob, GetJob, Job, JobList, JobState, ListJobs, ListJobsQuery, Operations, RetryJob,
};
use kedge_model::job as model;
use kedge_model::limits::JOB_ATTEMPTS_MAX;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_jobs).add(get_job).add(retry_job).add(cancel_job)
}

const fn state_word(state: model::JobState) -> JobState {
    match state {
        model::JobState::Ready => JobState::Ready,
        model::JobState::Leased => JobState::Leased,
        model::JobState::Done => JobState::Done,
        model::JobState::Parked => JobState::Parked,
        model::JobState::Cancelled => JobState::Cancelled,
    }
}

const fn wanted_state(state: JobState) -> model::JobState {
    match state {
        JobState::Ready => model::JobState::Ready,
        JobState::Leased => model::JobState::Leased,
        JobState::Done => model::JobState::Done,
        JobState::Parked => model::JobState::Parked,
        JobState::Cancelled => model::JobState::Cancelled,
    }
}

pub(crate) fn job(row: model::Job) -> Job {
    let retried = row.state == model::JobState::Ready && row.failure.is_some();
    Job {
        id: row.id.to_string(),
        kind: row.task.kind().as_str().to_owned(),
        subject: subject(&row),
        account_name: row.account.0,
        state: state_word(row.state),
        queued_before: None,
        attempts: row.attempts,
        attempts_max: JOB_ATTEMPTS_MAX,
        epoch: row.lease.as_ref().map(|_| row.epoch.0),
        node: row.lease.as_ref().map(|lease| lease.node.to_string()),
        lease_until: row.lease.as_ref().map(|lease| lease.until),
        not_before: retried.then_some(row.not_before),
        last_error: row.failure.map(|failure| format!("{}: {}", failure.code, failure.message)),
        problems: Vec::new(),
        created_at: row.created_at,
        updated_at: row.last_updated,
    }
}

async fn list_jobs(
    cx: &Context,
    caller: &Identity,
    ListJobs { query }: ListJobs,
) -> Result<JobList, AppError> {
    let ListJobsQuery { state, kind, subject, limit, after } = query;
    let filter = JobFilter { state: state.map(wanted_state), kind, subject, limit, after };
    let page = jobs::list_jobs(cx, caller, filter).await?;
    Ok(JobList { jobs: page.jobs.into_iter().map(job).collect(), next: page.next })
}

async fn get_job(
    cx: &Context,
    caller: &Identity,
    GetJob { job_id: id }: GetJob,
) -> Result<Job, AppError> {
    let (row, ahead) = jobs::get_job(cx, caller, &id).await?;
    let queued_before = ahead.map(|ahead| u32::try_from(ahead).unwrap_or(u32::MAX));
    Ok(Job { queued_before, ..job(row) })
}

async fn retry_job(
    cx: &Context,
    caller: &Identity,
    RetryJob { job_id: id }: RetryJob,
) -> Result<Job, AppError> {
    Ok(job(jobs::retry_job(cx, caller, &id).await?))
}

async fn cancel_job(
    cx: &Context,
    caller: &Identity,
    CancelJob { job_id: id }: CancelJob,
) -> Result<Job, AppError> {
    Ok(job(jobs::cancel_job(cx, caller, &id).await?))
}
