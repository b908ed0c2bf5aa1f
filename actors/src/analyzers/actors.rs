//! The children of the `analyzers` supervisor.

use super::lease_watch::LeaseWatch;
use super::requeue::requeue;
use crate::checks::job::EvaluateImage;
use crate::limits::REANALYSIS_INTERVAL;
use crate::runtime::duty::Duty;
use crate::runtime::periodic::{RunsOn, Schedule, Task, Work};
use crate::runtime::pool;
use crate::runtime::supervisor::ChildSpec;
use crate::services::Services;
use std::sync::Arc;
use tokio::sync::watch;

/// Concurrent evaluations. They are short, and wait on the disk as much as on the CPU.
const EVALUATOR_PERMITS: usize = 2;

pub(crate) fn actors(services: &Services, duty: &watch::Receiver<Duty>) -> Vec<ChildSpec> {
    let shared = &services.shared;
    let mut actors = Vec::new();

    if shared.options.analyze && !shared.handle.is_drill() {
        let analyzer = Arc::clone(&services.analyzer);
        actors.push(pool::spec(
            "analyzer",
            shared,
            duty,
            analyzer,
            shared.options.analyzer_permits(),
        ));
    }

    let evaluate = Arc::new(EvaluateImage(Arc::clone(&services.evaluator)));
    actors.push(pool::spec("evaluator", shared, duty, evaluate, EVALUATOR_PERMITS));

    let arguments = (Arc::clone(shared), duty.clone());
    actors.push(ChildSpec::new("lease_watch", move || (LeaseWatch, arguments.clone())));
    actors
}

/// `settled` is set once the jobs of the node's previous run are identified.
pub(crate) fn tasks(services: &Arc<Services>, settled: watch::Sender<bool>) -> Vec<Task> {
    vec![
        Task {
            name: "requeue_jobs",
            schedule: Schedule::Once,
            runs_on: RunsOn::AllNodes,
            failure: "failed to requeue jobs",
            work: Work::single(&(Arc::clone(&services.shared), settled), |(shared, settled)| {
                Box::pin(requeue(shared, settled))
            }),
        },
        Task {
            name: "reanalyze_images",
            // A node that has just been upgraded or restored is rebuilding its caches, and may be
            // rolled back.
            schedule: Schedule::Every(REANALYSIS_INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "failed to re-analyze outdated images",
            work: Work::single(services, |services| Box::pin(services.reanalysis.run_scheduled())),
        },
    ]
}
