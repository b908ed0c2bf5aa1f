//! The cluster, feeds, jobs, backups, settings and diagnostics.
//!
//! `status`, `warnings` and `diagnosis` evaluate the health of the node and the cluster. `support`
//! serves the diagnosis and the log filters of `logging`, and queries the other nodes for both.
//! `feeds` syncs vulnerability data, and `generations` controls which version is active.

mod actors;
mod backup;
mod clients;
mod cluster;
pub(crate) mod diagnosis;
mod feeds;
pub(crate) mod generations;
mod heartbeat;
pub(crate) mod jobs;
mod leases;
pub mod logging;
mod parameters;
pub mod probes;
mod repairs;
mod settings;
pub mod status;
pub mod support;
mod usage;
pub mod warnings;
mod workers;

use crate::Context;
use crate::handler::Handler;
use crate::limits::REPORT_INTERVAL;
use crate::tasks;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task};
use kedge_actors::tree::Group;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The latest statistics and the instant from which their age is measured.
type CachedStatistics = Option<(Instant, Arc<status::Statistics>)>;

#[derive(Default)]
pub(crate) struct State {
    clients: clients::Cache,
    draining: AtomicBool,
    leases: leases::State,
    probes: probes::Probes,
    unfinished_jobs: jobs::unfinished::Accounts,
    /// Locked while the statistics are computed.
    statistics: Arc<Mutex<CachedStatistics>>,
    warnings: warnings::Cache,
    metrics: OnceLock<support::MetricsText>,
}

pub(crate) fn start(cx: &Context) {
    probes::start(cx);
    let task = Task {
        name: "publish_status",
        schedule: Schedule::NowAndEvery(REPORT_INTERVAL),
        runs_on: RunsOn::AllNodes,
        failure: "failed to publish the status",
        work: tasks::single(cx, |cx| {
            Box::pin(async {
                heartbeat::publish(cx);
                Ok(())
            })
        }),
    };
    cx.system().tree().add(Group::Maintenance, task);

    support::start(cx);
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        actors::handlers().into_vec(),
        backup::handlers().into_vec(),
        clients::handlers().into_vec(),
        cluster::handlers().into_vec(),
        feeds::anchore::handlers().into_vec(),
        feeds::kedge::handlers().into_vec(),
        generations::kedge::handlers().into_vec(),
        jobs::kedge::handlers().into_vec(),
        leases::handlers().into_vec(),
        parameters::handlers().into_vec(),
        repairs::handlers().into_vec(),
        settings::handlers().into_vec(),
        status::handlers().into_vec(),
        support::handlers().into_vec(),
        usage::handlers().into_vec(),
        workers::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
