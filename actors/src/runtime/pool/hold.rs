//! Runs a leased job, renews its lease, and reports the result under the lease's epoch.
//!
//! The lease is timed on the local monotonic clock, never by comparing timestamps. A node that
//! cannot renew for a full lease duration has lost the lease and stops the work.

use super::{JobError, Work, is_awaited};
use crate::limits::{OUTAGE_PATIENCE_MS, REPORT_RETRY_MAX, REPORT_RETRY_MIN, STALL_PAUSE};
use crate::runtime::fault::is_outage;
use crate::runtime::shared::Shared;
use crate::runtime::task::{AbortOnDrop, Backoff, panic_text};
use kedge_cluster::ProposeError;
use kedge_model::command::Command;
use kedge_model::command::entities::Change;
use kedge_model::image::Failure;
use kedge_model::job::{Job, JobState, Priority};
use kedge_model::reach;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{Caller, RequestId};
use kedge_state::{job, version};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::Instrument as _;

/// A job that this node holds.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) job: Job,
    /// A local time known to precede the grant.
    pub(crate) since: Instant,
}

/// How a held job ended.
enum End {
    Result(Result<Command, JobError>),
    LeaseLost(&'static str),
    Stopped,
}

impl End {
    /// The label in metrics and logs.
    const fn outcome(&self) -> &'static str {
        match self {
            Self::Result(Ok(_)) => "done",
            Self::Result(Err(_)) => "failed",
            Self::LeaseLost(_) => "lease_lost",
            Self::Stopped => "released",
        }
    }
}

/// Runs a leased job to completion. Returns true if the attempt failed.
pub(super) async fn hold<W: Work>(
    shared: &Arc<Shared>,
    work: Arc<W>,
    grant: Grant,
    stopped: watch::Receiver<bool>,
) -> bool {
    let Grant { job, since } = grant;
    let lease = keep_renewing(shared, &job, since);
    tokio::pin!(lease);
    let started = Instant::now();
    let end = tokio::select! {
        end = drive(work, &job, stopped) => end,
        why = &mut lease => End::LeaseLost(why),
    };
    let outcome = end.outcome();
    shared.metrics.job_ended(W::KIND, outcome, started.elapsed());
    tracing::info!(
        job = job.id.0,
        kind = W::KIND.as_str(),
        epoch = job.epoch.0,
        outcome,
        elapsed_ms = started.elapsed().as_millis() as u64,
        "job ended"
    );
    let (command, failed) = match end {
        End::Result(Ok(command)) => (command, false),
        End::Result(Err(error)) => after_failure(shared, &job, error),
        End::Stopped => (Command::ReleaseJob { job: job.id, epoch: job.epoch }, false),
        End::LeaseLost(why) => {
            tracing::warn!(job = job.id.0, epoch = job.epoch.0, why, "lease lost");
            return false;
        }
    };
    // Keep renewing the lease, because storing the result may have to wait for a leader.
    tokio::select! {
        () = report(shared, &job, command) => {}
        why = &mut lease => {
            tracing::warn!(job = job.id.0, why, "lease lost before the result was stored");
        }
    }
    failed
}

/// Logs a failed attempt. Returns the command that reports it, and whether the attempt counts.
pub(crate) fn after_failure(shared: &Shared, job: &Job, error: JobError) -> (Command, bool) {
    tracing::warn!(job = job.id.0, code = error.code, error = error.message, "job failed");

    let age_ms = shared.now().0 - job.created_at.0;
    let wait = error.wait.or_else(|| outage_wait(job.priority, age_ms, &error.code));

    let failure = Failure { code: error.code, message: error.message };
    match wait.filter(|_| supports_postponing(shared)) {
        Some(wait) => (postponed(shared, job, failure, wait), false),
        None => {
            let transient = error.transient;
            (Command::FailJob { job: job.id, epoch: job.epoch, failure, transient }, true)
        }
    }
}

/// Returns true if the cluster version supports postponing jobs.
fn supports_postponing(shared: &Shared) -> bool {
    shared.handle.read(version::level).is_ok_and(|level| level >= reach::LEVEL)
}

/// Returns the time until the next attempt, if the job waits for a registry's outage to end.
///
/// A user can add an image again, but a watch or a push reports it only once.
fn outage_wait(priority: Priority, age_ms: i64, code: &str) -> Option<Duration> {
    let is_patient = !is_awaited(priority) && age_ms < OUTAGE_PATIENCE_MS;
    (is_patient && is_outage(code)).then_some(STALL_PAUSE)
}

/// Returns the command that postpones a job without counting the attempt.
fn postponed(shared: &Shared, job: &Job, failure: Failure, wait: Duration) -> Command {
    let until = shared.now().plus_ms(i64::try_from(wait.as_millis()).unwrap_or(i64::MAX));
    let change = reach::Change::Wait { job: job.id, epoch: job.epoch, failure, until };
    Command::Entity(Box::new(Change::Reach(change)))
}

async fn drive<W: Work>(work: Arc<W>, job: &Job, mut stopped: watch::Receiver<bool>) -> End {
    // Run in a separate task, so that a panic ends the attempt and not the pool.
    let run = job.clone();
    // Tag the job's log lines with the job ID, which support bundles use to find them. The span has
    // the error level, so that warnings have the ID even when `info` is disabled.
    let span = tracing::error_span!("job", job = job.id.0);
    let running = async move { work.run(run).await };
    let mut task = AbortOnDrop(kedge_task::spawn(running.instrument(span)));
    tokio::select! {
        joined = &mut task.0 => {
            End::Result(joined.unwrap_or_else(|error| Err(panicked(error))))
        }
        () = tokio::time::sleep(W::DEADLINE) => End::Result(Err(JobError {
            code: "timed_out".into(),
            message: format!("the job timed out after {} s", W::DEADLINE.as_secs()),
            transient: true,
            wait: None,
        })),
        () = stop_requested(&mut stopped) => End::Stopped,
    }
}

async fn stop_requested(stopped: &mut watch::Receiver<bool>) {
    // Also stop if the pool is gone, because the restarted pool does not count this job against its
    // permits.
    let _ = stopped.wait_for(|stop| *stop).await;
}

fn panicked(error: tokio::task::JoinError) -> JobError {
    let message = match error.try_into_panic() {
        Ok(panic) => format!("the worker panicked: {}", panic_text(panic.as_ref())),
        Err(_) => "the worker was canceled".to_owned(),
    };
    JobError { code: "panicked".into(), message, transient: true, wait: None }
}

/// Renews a lease once.
pub(super) async fn renew(shared: &Shared, job: &Job) -> Result<(), ProposeError> {
    let until = shared.now().plus_ms(shared.pace.lease.as_millis() as i64);
    let renew = Command::RenewLease { job: job.id, epoch: job.epoch, until };
    shared.propose(renew).await.map(drop)
}

/// Renews a lease granted after `since` until it is lost, and returns the reason.
async fn keep_renewing(shared: &Shared, job: &Job, mut since: Instant) -> &'static str {
    let pace = shared.pace;
    let mut next = since + pace.heartbeat;
    loop {
        let over = since + pace.lease;
        tokio::time::sleep_until(next.min(over)).await;
        let now = Instant::now();
        if now >= over {
            return "lease renewal timed out";
        }
        match tokio::time::timeout_at(over, renew(shared, job)).await {
            Ok(Ok(())) => {
                since = now;
                next = now + pace.heartbeat;
            }
            Ok(Err(ProposeError::Rejected(_))) => {
                shared.metrics.renewal_failed("refused");
                return "lease renewal rejected";
            }
            // Keep trying: the lease may outlast the outage.
            Ok(Err(_)) | Err(_) => {
                shared.metrics.renewal_failed("unavailable");
                next = Instant::now() + pace.renew_retry;
            }
        }
    }
}

/// Stores a result, retrying while the cluster is unavailable.
pub(super) async fn report(shared: &Shared, job: &Job, command: Command) {
    let mut id = [0; 16];
    if let Err(error) = getrandom::fill(&mut id) {
        tracing::error!(%error, "failed to generate an ID for a job result; the lease will expire");
        return;
    }
    let mut backoff = Backoff::new(REPORT_RETRY_MIN, REPORT_RETRY_MAX);
    let mut may_have_happened = false;
    loop {
        let caller = Caller::Node(shared.node);
        match shared.handle.propose_with(RequestId(id), caller, command.clone()).await {
            Ok(_) => return,
            Err(ProposeError::Rejected(rejection)) => {
                let late = rejection.code == RejectionCode::LeaseLost;
                if late && may_have_happened && is_ended(shared, job) {
                    return;
                }
                shared.metrics.result_refused(late);
                let code = rejection.code.as_str();
                tracing::warn!(
                    job = job.id.0,
                    epoch = job.epoch.0,
                    code,
                    late,
                    "job result rejected"
                );
                return;
            }
            Err(ProposeError::Unavailable { reason, .. }) => {
                may_have_happened |= reason.is_outcome_unknown();
                tracing::debug!(job = job.id.0, %reason, "failed to store job result, retrying");
                tokio::time::sleep(backoff.wait()).await;
            }
            Err(error) => {
                tracing::error!(job = job.id.0, %error, "failed to store job result; the lease will expire");
                return;
            }
        }
    }
}

/// Returns true if an earlier try under the same epoch may have ended the job. This affects only
/// logging and metrics.
fn is_ended(shared: &Shared, job: &Job) -> bool {
    let known = shared.handle.read(|view| job::get(view, job.id));
    known.is_ok_and(|known| {
        known.is_some_and(|known| known.epoch == job.epoch && known.state != JobState::Leased)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::DAY_MS;

    #[test]
    fn an_unattended_job_waits_for_an_outage_for_one_day() {
        let waits = |priority, age_ms, code| outage_wait(priority, age_ms, code).is_some();

        assert!(waits(Priority::Watch, DAY_MS - 1, "registry_unreachable"));
        assert!(!waits(Priority::Watch, DAY_MS, "registry_unreachable"));
        assert!(!waits(Priority::Watch, 0, "image_not_found"));
        assert!(!waits(Priority::Interactive, 0, "registry_unreachable"));
    }
}
