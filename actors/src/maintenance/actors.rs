//! The children of the `maintenance` supervisor.

use super::{collect_garbage, free_disk, measure_disk, prune_rows};
use crate::limits::{
    COLLECT_INTERVAL, COUNT_INTERVAL, DAY_INTERVAL, FREE_DISK_INTERVAL, INDEX_INTERVAL,
    INDEX_RUN_MAX, PRUNE_INTERVAL, SCHEDULE_POLL_INTERVAL,
};
use crate::runtime::duty::{self, Duty, DutyMonitor};
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Schedule, Task, Work};
use crate::runtime::supervisor::ChildSpec;
use crate::services::Services;
use kedge_cluster::Handle;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) fn duty_monitor(
    services: &Services,
    duty: watch::Sender<Duty>,
    settled: watch::Receiver<bool>,
) -> ChildSpec {
    let arguments = duty::Arguments { shared: Arc::clone(&services.shared), duty, settled };
    ChildSpec::new("duty", move || (DutyMonitor, arguments.clone()))
}

pub(crate) fn tasks(services: &Arc<Services>) -> Vec<Task> {
    let mut tasks = index_tasks(services);
    tasks.extend(storage_tasks(services));
    tasks
}

fn index_tasks(services: &Arc<Services>) -> Vec<Task> {
    vec![
        Task {
            name: "follow_changes",
            schedule: Schedule::Once,
            runs_on: RunsOn::AllNodes,
            failure: "failed to follow state changes",
            work: Work::single(services, |services| Box::pin(services.estate.follow_changes())),
        },
        Task {
            name: "index_images",
            schedule: Schedule::NowAndEvery(INDEX_INTERVAL),
            runs_on: RunsOn::Members,
            failure: "failed to index images",
            work: Work::single(services, |services| {
                Box::pin(services.estate.update_index(Instant::now() + INDEX_RUN_MAX))
            }),
        },
        Task {
            name: "count_findings",
            schedule: Schedule::Every(COUNT_INTERVAL),
            runs_on: RunsOn::Members,
            failure: "failed to count findings",
            work: Work::single(services, |services| {
                Box::pin(async { services.estate.count_findings().await.map(|()| 0) })
            }),
        },
    ]
}

fn storage_tasks(services: &Arc<Services>) -> Vec<Task> {
    vec![
        Task {
            name: "repair_blobs",
            schedule: Schedule::Once,
            runs_on: RunsOn::Members,
            failure: "failed to repair blobs",
            work: Work::single(services, |services| {
                Box::pin(repair_blobs(&services.shared.handle))
            }),
        },
        Task {
            name: "scrub_blobs",
            schedule: Schedule::Once,
            runs_on: RunsOn::Members,
            failure: "failed to verify blobs",
            work: Work::single(services, |services| Box::pin(scrub_blobs(&services.shared.handle))),
        },
        Task {
            name: "pack_blobs",
            schedule: Schedule::Once,
            // Without packing, the packs of a node with the role `worker` would never be deleted.
            runs_on: RunsOn::AllNodes,
            failure: "failed to pack blobs",
            work: Work::single(services, |services| Box::pin(pack_blobs(&services.shared.handle))),
        },
        Task {
            name: "collect_garbage",
            // After a crash, blobs from interrupted work should be removed first.
            schedule: Schedule::NowAndEvery(COLLECT_INTERVAL),
            runs_on: RunsOn::AllNodes,
            failure: "failed to shrink the cache",
            work: Work::single(services, |services| Box::pin(collect_garbage::collect(services))),
        },
        Task {
            name: "free_disk",
            schedule: Schedule::NowAndEvery(FREE_DISK_INTERVAL),
            runs_on: RunsOn::AllNodes,
            failure: "failed to shrink the cache",
            work: Work::single(services, |services| Box::pin(free_disk::free(services))),
        },
        Task {
            name: "measure_disk",
            // A node that has just started may still be fetching blobs and building its index.
            schedule: Schedule::Every(DAY_INTERVAL),
            runs_on: RunsOn::AllNodes,
            failure: "failed to record disk usage",
            work: Work::single(services, |services| Box::pin(measure_disk::measure(services))),
        },
        Task {
            name: "prune_rows",
            schedule: Schedule::Every(PRUNE_INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "failed to prune old rows",
            work: Work::single(services, |services| Box::pin(prune_rows::prune(services))),
        },
        Task {
            name: "make_backups",
            schedule: Schedule::Every(SCHEDULE_POLL_INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "scheduled backup failed",
            work: Work::single(services, |services| Box::pin(services.backups.run())),
        },
    ]
}

async fn repair_blobs(handle: &Handle) -> Result<u64, Fault> {
    handle.peer_blobs().clone().repair_loop(Arc::new(handle.clone())).await;
    Ok(0)
}

async fn scrub_blobs(handle: &Handle) -> Result<u64, Fault> {
    handle.peer_blobs().clone().scrub_loop().await;
    Ok(0)
}

async fn pack_blobs(handle: &Handle) -> Result<u64, Fault> {
    handle.peer_blobs().clone().pack_loop().await;
    Ok(0)
}
