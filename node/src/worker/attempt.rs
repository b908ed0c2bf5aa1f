//! Runs one leased job and reports its result.
//!
//! The work continues while no node is reachable, because the lease may outlast the outage.

use super::Worker;
use super::connection::Error;
use futures::FutureExt as _;
use kedge_actors::limits::{ANALYZE_DEADLINE, LONG_WAIT, Pace};
use kedge_actors::runtime::pool::JobError;
use kedge_api::kedge::leases::{AnalysisLease, LeaseFailure};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::time::{sleep, timeout};
use tracing::Instrument as _;

pub(super) async fn run(worker: Arc<Worker>, lease: AnalysisLease) {
    let (job, epoch) = (lease.job, lease.epoch);
    tracing::info!(job, epoch, "job started");
    let renewals = async {
        loop {
            sleep(Pace::default().heartbeat).await;
            worker.connection.renew(job, epoch).await?;
        }
    };
    let ended = tokio::select! {
        ended = report(&worker, lease).instrument(tracing::error_span!("job", job)) => ended,
        rejected = renewals => rejected,
    };
    match ended {
        Ok(outcome) => tracing::info!(job, epoch, outcome, "job ended"),
        Err(error) => tracing::warn!(job, epoch, error = error.message, "lease lost"),
    }
}

fn transient(code: &str, message: String) -> JobError {
    JobError { code: code.to_owned(), message, transient: true, wait: None }
}

/// Returns the outcome for the log, once a node has stored it.
async fn report(worker: &Worker, lease: AnalysisLease) -> Result<&'static str, Error> {
    let (job, epoch) = (lease.job, lease.epoch);
    let work = AssertUnwindSafe(analyze(worker, lease)).catch_unwind();
    let JobError { code, message, transient, wait } = match timeout(ANALYZE_DEADLINE, work).await {
        Ok(Ok(Ok(()))) => return Ok("done"),
        Ok(Ok(Err(error))) => error,
        Ok(Err(_)) => transient("panicked", "the worker panicked; see its log".into()),
        Err(_) => transient(
            "timed_out",
            format!("the job timed out after {} s", ANALYZE_DEADLINE.as_secs()),
        ),
    };
    tracing::warn!(code, error = message, "job failed");
    let wait_s = wait.map(|wait| wait.as_secs().try_into().unwrap_or(u32::MAX));
    worker.connection.fail(job, epoch, &LeaseFailure { code, message, transient, wait_s }).await?;
    Ok("failed")
}

async fn analyze(worker: &Worker, lease: AnalysisLease) -> Result<(), JobError> {
    let AnalysisLease { job, epoch, assignment } = lease;
    let are_others_waiting = || worker.connection.are_others_waiting(job, epoch).boxed();
    let result = worker.runner.run(assignment, &are_others_waiting).await?;

    worker.connection.finish(job, epoch, result).await.map_err(|error| JobError {
        // An upgrade of the nodes during the job must not cost an attempt.
        wait: (error.code == "worker_incompatible").then_some(LONG_WAIT),
        ..transient("result_rejected", format!("the upload was rejected: {}", error.message))
    })
}
