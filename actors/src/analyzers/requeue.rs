//! Requeues the jobs that this node held when it crashed, without waiting for their leases to
//! expire. This counts as an attempt, because the job may have caused the crash.
//!
//! It runs once per start, before the node accepts work, so all of the node's leases are from a
//! previous run.

use crate::limits::REQUEUE_RETRY;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use crate::runtime::task::jittered;
use kedge_cluster::ProposeError;
use kedge_model::command::Command;
use kedge_model::image::Failure;
use kedge_model::job::Job;
use kedge_model::limits::LEASES_LOOK_MAX;
use kedge_state::row::StateError;
use kedge_state::{job, schedule};
use kedge_storage::kv::View;
use tokio::sync::watch;

/// Requeues the previous run's jobs, waiting for a quorum as long as necessary. Sets `settled` as
/// soon as the jobs are identified; later leases belong to this run.
pub(super) async fn requeue(shared: &Shared, settled: &watch::Sender<bool>) -> Result<u64, Fault> {
    // The actor was restarted. Any remaining leases of the previous run expire.
    if *settled.borrow() {
        return Ok(0);
    }

    let held = loop {
        match held(shared).await {
            Ok(held) => break held,
            Err(reason) => {
                tracing::debug!(reason, "failed to list jobs from the previous run, retrying")
            }
        }
        tokio::time::sleep(jittered(REQUEUE_RETRY)).await;
    };
    settled.send_replace(true);

    for job in &held {
        give_up(shared, job).await;
    }
    Ok(held.len() as u64)
}

/// Returns this node's leased jobs. The read is linearizable, because the local state may lag
/// behind the previous run.
async fn held(shared: &Shared) -> Result<Vec<Job>, String> {
    let node = shared.node;
    let found = shared.handle.read_linearizable(move |view| ours(view, node)).await;
    found.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

fn ours(view: &dyn View, node: kedge_model::tokens::NodeId) -> Result<Vec<Job>, StateError> {
    let mut held = Vec::new();
    for id in schedule::leased(view, LEASES_LOOK_MAX)? {
        let job = job::get(view, id)?;
        held.extend(job.filter(|job| job.lease.as_ref().is_some_and(|lease| lease.node == node)));
    }
    Ok(held)
}

async fn give_up(shared: &Shared, job: &Job) {
    let failure = Failure {
        code: "node_restarted".into(),
        message: "the node stopped unexpectedly while running the job".into(),
    };
    let taken = Command::FailJob { job: job.id, epoch: job.epoch, failure, transient: true };
    loop {
        match shared.propose(taken.clone()).await {
            Ok(_) => {
                tracing::info!(job = job.id.0, "requeued job from the previous run");
                return;
            }
            // The lease has expired, or an earlier try succeeded.
            Err(ProposeError::Rejected(_)) => return,
            Err(ProposeError::Unavailable { retry_after, .. }) => {
                tokio::time::sleep(jittered(retry_after)).await;
            }
            Err(error) => {
                tracing::warn!(job = job.id.0, %error, "failed to requeue job; its lease will expire");
                return;
            }
        }
    }
}
