//! The children of the `feeds` supervisor.

use super::prefetch::{self, Prefetcher};
use super::refresh::RefreshImages;
use super::request_sync;
use super::sync::SyncFeeds;
use crate::limits::SCHEDULE_POLL_INTERVAL;
use crate::runtime::duty::Duty;
use crate::runtime::periodic::{RunsOn, Schedule, Task, Work};
use crate::runtime::pool;
use crate::runtime::shared::Shared;
use crate::runtime::supervisor::ChildSpec;
use crate::services::Services;
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) fn has_sync_pool(shared: &Shared) -> bool {
    shared.options.feeds.sync && !shared.handle.is_drill()
}

pub(crate) fn actors(services: &Arc<Services>, duty: &watch::Receiver<Duty>) -> Vec<ChildSpec> {
    let shared = &services.shared;
    let mut actors = Vec::new();

    if has_sync_pool(shared) {
        let sync = Arc::new(SyncFeeds(Arc::clone(&services.feeds), Arc::clone(&services.estate)));
        actors.push(pool::spec("feeds", shared, duty, sync, 1));
    }

    let refresh = Arc::new(RefreshImages::new(services));
    actors.push(pool::spec("refresher", shared, duty, refresh, 1));

    let arguments = prefetch::Arguments {
        shared: Arc::clone(shared),
        matcher: Arc::clone(&services.matcher),
        duty: duty.clone(),
    };
    actors.push(ChildSpec::new("spread", move || (Prefetcher, arguments.clone())));
    actors
}

pub(crate) fn tasks(services: &Arc<Services>) -> Vec<Task> {
    vec![Task {
        name: "request_sync",
        schedule: Schedule::NowAndEvery(SCHEDULE_POLL_INTERVAL),
        runs_on: RunsOn::Leader,
        failure: "failed to request a feed sync",
        work: Work::single(services, |services| Box::pin(request_sync::request(services))),
    }]
}
