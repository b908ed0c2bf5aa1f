//! Retries and cancels jobs at the request of a user.

use super::{existing, of_image, set_image, withdraw, write};
use crate::apply::{Result, Work, reject};
use crate::feed;
use crate::row::{self, at};
use kedge_model::command::Response;
use kedge_model::image::{AnalysisState, Failure, Image};
use kedge_model::job::{Job, JobState, Task};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::JobId;

/// To manage a job, a user needs the permission to create that kind of job.
fn allow(work: &Work<'_, '_>, job: &Job) -> Result<()> {
    match job.task {
        Task::Analyze { .. } | Task::Evaluate { .. } => {
            work.allow(&job.account, Permission::CreateImage)
        }
        Task::SyncFeeds { .. } | Task::SyncDrivers { .. } | Task::Refresh { .. } => {
            work.allow(&job.account, Permission::UpdateFeeds)
        }
    }
}

pub(crate) fn retry(work: &mut Work<'_, '_>, id: JobId) -> Result<Response> {
    let old = existing(work, id)?;
    allow(work, &old)?;
    if !matches!(old.state, JobState::Parked | JobState::Cancelled) {
        return reject(
            RejectionCode::JobState,
            message::job_not_retryable(&id, &old.state.as_str()),
        );
    }
    reject_duplicate(work, &old)?;
    let mut job = old.clone();
    job.state = JobState::Ready;
    job.attempts = 0;
    job.not_before = work.at();
    job.last_updated = work.at();
    write(work, Some(&old), &job)?;
    set_image(work, &job, AnalysisState::NotAnalyzed, None)?;
    Ok(Response::Job(Box::new(job)))
}

/// Rejects the retry of a job if a newer job exists for the same target, or if the target was
/// deleted.
fn reject_duplicate(work: &Work<'_, '_>, job: &Job) -> Result<()> {
    let second = match &job.task {
        Task::Analyze { digest, .. } | Task::Evaluate { digest } => {
            if row::get::<Image>(&work.txn, at::image(&job.account, digest))?.is_none() {
                return reject(RejectionCode::ImageNotFound, message::job_image_deleted());
            }
            of_image(&work.txn, &job.account, digest)?
                .into_iter()
                .find(|other| other.task.kind() == job.task.kind() && !other.state.is_final())
        }
        Task::SyncFeeds { .. } | Task::SyncDrivers { .. } => feed::open_sync(&work.txn)?,
        // Each refresh compares its own pair of generations.
        Task::Refresh { .. } => None,
    };
    match second {
        Some(other) => reject(
            RejectionCode::JobState,
            message::duplicate_job(&other.id, &other.state.as_str()),
        ),
        None => Ok(()),
    }
}

pub(crate) fn cancel(work: &mut Work<'_, '_>, id: JobId) -> Result<Response> {
    let old = existing(work, id)?;
    allow(work, &old)?;
    if old.state.is_final() {
        return reject(
            RejectionCode::JobState,
            message::job_already_ended(&id, &old.state.as_str()),
        );
    }
    let job = withdraw(work, old)?;
    let failure = Failure { code: "cancelled".into(), message: "the job was cancelled".into() };
    set_image(work, &job, AnalysisState::Failed, Some(&failure))?;
    Ok(Response::Job(Box::new(job)))
}
