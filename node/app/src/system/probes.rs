//! The history of a node's quorum and readiness probes. It decides how long the node keeps serving after
//! it has lost its quorum, and after a signal to stop.

use crate::Context;
use crate::limits::{
    ADMISSION_CONFIRM_WAIT, DRAIN_WAIT, QUORUM_WATCH_INTERVAL, READINESS_PROBE_AGE_MAX,
    STALE_READINESS_MAX, UNCONFIRMED_ADMISSION_MAX,
};
use crate::tasks;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task};
use kedge_actors::tree::Group;
use parking_lot::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// What a node without a quorum knows about the other nodes. Only its platform can tell it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Majority {
    #[default]
    Unknown,
    /// The other nodes have no quorum either, so the state cannot change.
    Stalled,
    /// The other nodes continue without this node.
    Continues,
}

#[derive(Debug, Default)]
pub(crate) struct Probes {
    last_probe_at: Mutex<Option<Instant>>,
    last_quorum_at: Mutex<Option<Instant>>,
    majority: Mutex<Majority>,
}

impl Probes {
    pub(crate) fn record(&self, has_quorum: bool) {
        *self.last_probe_at.lock() = Some(Instant::now());
        self.record_quorum(has_quorum);
    }

    fn record_quorum(&self, has_quorum: bool) {
        if has_quorum {
            *self.last_quorum_at.lock() = Some(Instant::now());
        }
    }

    /// Returns true if a node without a quorum may stay ready for reads with `stale=ok`.
    pub(crate) fn may_serve_stale_reads(&self) -> bool {
        *self.majority.lock() != Majority::Continues && self.had_quorum_within(STALE_READINESS_MAX)
    }

    /// Returns true if a node without a quorum may answer admission reviews.
    pub(crate) fn may_admit(&self) -> bool {
        match *self.majority.lock() {
            Majority::Unknown => self.had_quorum_within(UNCONFIRMED_ADMISSION_MAX),
            Majority::Stalled => self.had_quorum_within(STALE_READINESS_MAX),
            Majority::Continues => false,
        }
    }

    /// A node that has had no quorum since its start may be arbitrarily far behind.
    fn had_quorum_within(&self, period: Duration) -> bool {
        self.last_quorum_at.lock().is_some_and(|at| at.elapsed() < period)
    }

    /// A node without a recent probe is not behind a load balancer.
    fn drain_time(&self) -> Duration {
        let last = *self.last_probe_at.lock();
        let is_probed = last.is_some_and(|at| at.elapsed() <= READINESS_PROBE_AGE_MAX);
        if is_probed { DRAIN_WAIT } else { Duration::ZERO }
    }
}

pub(super) fn start(cx: &Context) {
    let work = tasks::single(cx, |cx| {
        cx.monitoring.probes.record_quorum(cx.handle().quorum().is_working());
        Box::pin(std::future::ready(Ok(())))
    });
    let task = Task {
        name: "watch_quorum",
        schedule: Schedule::NowAndEvery(QUORUM_WATCH_INTERVAL),
        runs_on: RunsOn::AllNodes,
        failure: "failed to record the quorum",
        work,
    };
    cx.system().tree().add(Group::Maintenance, task);
}

pub fn set_majority(cx: &Context, majority: Majority) {
    let before = std::mem::replace(&mut *cx.monitoring.probes.majority.lock(), majority);
    if majority == Majority::Continues && before != majority {
        tracing::warn!("isolated from the cluster, so admission requests are refused");
    }
}

/// Returns true if a quorum confirms that this node has every acknowledged write.
pub(crate) async fn confirm_quorum(cx: &Context, wait: Duration) -> bool {
    let confirmation = timeout(wait.min(ADMISSION_CONFIRM_WAIT), cx.confirm());
    cx.handle().quorum().is_working() && matches!(confirmation.await, Ok(Ok(())))
}

pub(crate) fn may_admit(cx: &Context) -> bool {
    let probes = &cx.monitoring.probes;
    probes.record_quorum(cx.handle().quorum().is_working());
    probes.may_admit()
}

/// Makes the node report that it is not ready, so that load balancers remove it before it stops.
pub fn drain(cx: &Context) {
    cx.monitoring.draining.store(true, Ordering::Relaxed);
    cx.activity.wake_streams();
}

/// After [`drain`], waits until load balancers have stopped sending requests. That takes a few seconds,
/// also after a failed probe.
pub async fn drained(cx: &Context) {
    tokio::time::sleep(cx.monitoring.probes.drain_time()).await;
    cx.runtime.stop().await;
}

pub(crate) fn is_draining(cx: &Context) -> bool {
    cx.monitoring.draining.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_node_with_a_recent_probe_drains() {
        let probes = Probes::default();
        assert_eq!(probes.drain_time(), Duration::ZERO);

        probes.record(false);
        assert_eq!(probes.drain_time(), DRAIN_WAIT);

        tokio::time::advance(READINESS_PROBE_AGE_MAX * 2).await;
        assert_eq!(probes.drain_time(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_quorum_counts_for_a_limited_time() {
        let probes = Probes::default();
        probes.record(false);
        assert!(!probes.may_serve_stale_reads());

        probes.record(true);
        tokio::time::advance(STALE_READINESS_MAX / 2).await;
        probes.record(false);
        assert!(probes.may_serve_stale_reads());

        tokio::time::advance(STALE_READINESS_MAX / 2).await;
        assert!(!probes.may_serve_stale_reads());
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_admits_for_long_only_if_no_majority_continues() {
        let probes = Probes::default();
        assert!(!probes.may_admit());

        probes.record_quorum(true);
        tokio::time::advance(UNCONFIRMED_ADMISSION_MAX / 2).await;
        assert!(probes.may_admit());

        tokio::time::advance(UNCONFIRMED_ADMISSION_MAX / 2).await;
        assert!(!probes.may_admit());

        *probes.majority.lock() = Majority::Stalled;
        assert!(probes.may_admit());

        tokio::time::advance(STALE_READINESS_MAX).await;
        assert!(!probes.may_admit());
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_stops_admitting_at_once_if_the_majority_continues() {
        let probes = Probes::default();
        probes.record_quorum(true);
        *probes.majority.lock() = Majority::Continues;

        assert!(!probes.may_admit());
    }
}
