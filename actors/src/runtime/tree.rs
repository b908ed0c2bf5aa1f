//! The actors that a node runs, and how each is started.

use crate::checks::job::EvaluateImage;
use crate::feeds::refresh::RefreshImages;
use crate::feeds::sync::SyncFeeds;
use crate::runtime::duty::{self, Duty, DutyMonitor};
use crate::runtime::lease_watch::LeaseWatch;
use crate::runtime::periodic::{self, Periodic, Task, Tasks};
use crate::runtime::pool::{self, Pool, Work};
use crate::runtime::prefetch::{self, Prefetcher};
use crate::runtime::supervisor::{self, ChildSpec};
use crate::services::Services;
use crate::tasks;
use parking_lot::Mutex;
use ractor::{Actor, ActorRef};
use std::sync::Arc;
use tokio::sync::watch;

/// Concurrent evaluations. They are short, and wait on the disk as much as on the CPU.
const EVALUATOR_PERMITS: usize = 2;

/// The running pools by name. A restarted pool replaces its predecessor.
pub(crate) type Pools = Arc<Mutex<Vec<(&'static str, ActorRef<pool::Message>)>>>;

/// The dependencies of the actors.
pub(crate) struct Roots {
    pub(crate) services: Arc<Services>,
    pub(crate) tasks: Tasks,
    pub(crate) duty: watch::Sender<Duty>,
    pub(crate) settled: watch::Receiver<bool>,
    pub(crate) pools: Pools,
}

type Made<A> = (A, <A as Actor>::Arguments, Box<dyn Fn(&ActorRef<<A as Actor>::Msg>) + Send>);

fn child<A, F>(name: &'static str, make: F) -> ChildSpec
where
    A: Actor,
    F: Fn() -> Made<A> + Send + Sync + 'static,
{
    let start: supervisor::Start = Arc::new(move |parent| {
        let (actor, arguments, started) = make();
        Box::pin(async move {
            let (actor, _) = A::spawn_linked(None, actor, arguments, parent).await?;
            started(&actor);
            Ok(actor.get_cell())
        })
    });
    ChildSpec { name, start }
}

/// Returns a child that needs no callback when it starts.
fn plain<A, F>(name: &'static str, make: F) -> ChildSpec
where
    A: Actor,
    F: Fn() -> (A, A::Arguments) + Send + Sync + 'static,
{
    child(name, move || {
        let (actor, arguments) = make();
        (actor, arguments, Box::new(|_| ()))
    })
}

fn pool_child<W: Work>(
    name: &'static str,
    roots: &Roots,
    work: Arc<W>,
    permits: usize,
) -> ChildSpec {
    let (shared, pools) = (Arc::clone(&roots.services.shared), Arc::clone(&roots.pools));
    let duty = roots.duty.subscribe();
    child(name, move || {
        let (shared, work, duty) = (Arc::clone(&shared), Arc::clone(&work), duty.clone());
        let arguments = pool::Arguments { shared, work, permits, duty };
        let pools = Arc::clone(&pools);
        let started = move |actor: &ActorRef<pool::Message>| {
            let mut pools = pools.lock();
            pools.retain(|(known, _)| *known != name);
            pools.push((name, actor.clone()));
        };
        (Pool::<W>::new(), arguments, Box::new(started))
    })
}

/// Returns a node's actors in start order.
pub(crate) fn children(roots: &Roots) -> Vec<ChildSpec> {
    let services = &roots.services;
    let shared = &services.shared;
    let analyzer = Arc::clone(&services.analyzer);
    let evaluate = Arc::new(EvaluateImage(Arc::clone(&services.evaluator)));
    let refresh = Arc::new(RefreshImages::new(services));
    let mut children = vec![
        duty_monitor(roots),
        lease_watch(roots),
        prefetcher(roots),
        pool_child("evaluator", roots, evaluate, EVALUATOR_PERMITS),
        pool_child("refresher", roots, refresh, 1),
    ];
    if !shared.handle.is_drill() {
        if shared.options.analyze {
            children.push(pool_child(
                "analyzer",
                roots,
                analyzer,
                shared.options.analyzer_permits(),
            ));
        }
        if shared.options.feeds.sync {
            let sync =
                Arc::new(SyncFeeds(Arc::clone(&services.feeds), Arc::clone(&services.estate)));
            children.push(pool_child("feeds", roots, sync, 1));
        }
    }
    children.extend(tasks::enabled(&shared.handle).map(|task| periodic(roots, task)));
    children
}

fn periodic(roots: &Roots, task: &'static Task<Services>) -> ChildSpec {
    let (services, tasks) = (Arc::clone(&roots.services), roots.tasks.clone());
    plain(task.name, move || {
        let (services, tasks) = (Arc::clone(&services), tasks.clone());
        let metrics = services.shared.metrics.clone();
        (Periodic::new(), periodic::Arguments { task, services, tasks, metrics })
    })
}

fn duty_monitor(roots: &Roots) -> ChildSpec {
    let (shared, duty) = (Arc::clone(&roots.services.shared), roots.duty.clone());
    let settled = roots.settled.clone();
    plain("duty", move || {
        let (shared, duty, settled) = (Arc::clone(&shared), duty.clone(), settled.clone());
        (DutyMonitor, duty::Arguments { shared, duty, settled })
    })
}

fn lease_watch(roots: &Roots) -> ChildSpec {
    let (shared, duty) = (Arc::clone(&roots.services.shared), roots.duty.subscribe());
    plain("lease_watch", move || (LeaseWatch, (Arc::clone(&shared), duty.clone())))
}

fn prefetcher(roots: &Roots) -> ChildSpec {
    let (shared, matcher) =
        (Arc::clone(&roots.services.shared), Arc::clone(&roots.services.matcher));
    let duty = roots.duty.subscribe();
    plain("spread", move || {
        let (shared, matcher, duty) = (Arc::clone(&shared), Arc::clone(&matcher), duty.clone());
        (Prefetcher, prefetch::Arguments { shared, matcher, duty })
    })
}
