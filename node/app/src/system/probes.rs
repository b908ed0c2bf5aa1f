//! The history of the readiness probes. It decides how long a node keeps serving after it has lost its
//! quorum, and after a signal to stop.

use crate::Context;
use crate::limits::{DRAIN_WAIT, READINESS_PROBE_AGE_MAX, STALE_READINESS_MAX};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Probes {
    last_probe_at: Mutex<Option<Instant>>,
    last_quorum_at: Mutex<Option<Instant>>,
    is_isolated: AtomicBool,
}

impl Probes {
    pub(crate) fn record(&self, has_quorum: bool) {
        let now = Some(Instant::now());
        *self.last_probe_at.lock() = now;

        if has_quorum {
            *self.last_quorum_at.lock() = now;
        }
    }

    /// A node that has had no quorum since its start may be arbitrarily far behind.
    pub(crate) fn had_quorum_recently(&self) -> bool {
        self.last_quorum_at.lock().is_some_and(|at| at.elapsed() < STALE_READINESS_MAX)
    }

    /// A node without a recent probe is not behind a load balancer.
    fn drain_time(&self) -> Duration {
        let last = *self.last_probe_at.lock();
        let is_probed = last.is_some_and(|at| at.elapsed() <= READINESS_PROBE_AGE_MAX);
        if is_probed { DRAIN_WAIT } else { Duration::ZERO }
    }
}

/// Records whether the other nodes continue without this node. Only the node's platform can find that out.
pub fn set_isolated(cx: &Context, is_isolated: bool) {
    let was_isolated = cx.monitoring.probes.is_isolated.swap(is_isolated, Ordering::Relaxed);
    if is_isolated && !was_isolated {
        tracing::warn!("isolated from the cluster, so admission requests are refused");
    }
}

pub(crate) fn is_isolated(cx: &Context) -> bool {
    cx.monitoring.probes.is_isolated.load(Ordering::Relaxed)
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
        assert!(!probes.had_quorum_recently());

        probes.record(true);
        tokio::time::advance(STALE_READINESS_MAX / 2).await;
        probes.record(false);
        assert!(probes.had_quorum_recently());

        tokio::time::advance(STALE_READINESS_MAX / 2).await;
        assert!(!probes.had_quorum_recently());
    }
}
