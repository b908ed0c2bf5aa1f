//! The cluster, feeds, jobs, backups, settings and diagnostics.

mod backup;
mod cluster;
pub(crate) mod diagnosis;
mod feeds;
pub(crate) mod generations;
mod heartbeat;
pub(crate) mod jobs;
pub mod logging;
mod parameters;
pub mod probes;
mod settings;
pub mod status;
pub mod support;
mod usage;
pub mod warnings;

use crate::Context;
use crate::handler::Handler;
use crate::limits::REPORT_INTERVAL;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The latest statistics and the time when they were computed.
type CachedStatistics = Option<(Instant, Arc<status::Statistics>)>;

#[derive(Default)]
pub(crate) struct State {
    draining: AtomicBool,
    probes: probes::Probes,
    /// Locked while the statistics are computed.
    counted: Arc<Mutex<CachedStatistics>>,
    warnings: warnings::Cache,
    metrics: OnceLock<support::MetricsText>,
}

pub(crate) fn start(cx: &Context) {
    cx.every(REPORT_INTERVAL, |cx| Box::pin(async { heartbeat::tell_cluster(cx) }));
    support::start(cx);
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        backup::kedge::handlers().into_vec(),
        cluster::kedge::handlers().into_vec(),
        feeds::anchore::handlers().into_vec(),
        feeds::kedge::handlers().into_vec(),
        generations::kedge::handlers().into_vec(),
        jobs::kedge::handlers().into_vec(),
        parameters::kedge::handlers().into_vec(),
        settings::anchore::handlers().into_vec(),
        status::anchore::handlers().into_vec(),
        support::kedge::handlers().into_vec(),
        usage::anchore::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
