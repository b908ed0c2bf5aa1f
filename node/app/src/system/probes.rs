//! Graceful shutdown. A load balancer must see a failed readiness probe before the node closes its
//! connections.

use crate::Context;
use crate::limits::{DRAIN_WAIT, READINESS_PROBE_AGE_MAX};
use parking_lot::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Probes {
    last_probe_at: Mutex<Option<Instant>>,
    failed: Notify,
}

impl Probes {
    pub(crate) fn record(&self, ready: bool) {
        *self.last_probe_at.lock() = Some(Instant::now());
        if !ready {
            // Stores no permit: a probe that failed during startup must not end a later wait.
            self.failed.notify_waiters();
        }
    }

    /// Waits up to `timeout` for a failed probe. Returns immediately if there was no recent probe.
    async fn wait_for_failure(&self, timeout: Duration) {
        let last = *self.last_probe_at.lock();
        if last.is_none_or(|last| last.elapsed() > READINESS_PROBE_AGE_MAX) {
            return;
        }
        // The shutdown continues after a timeout too.
        let _ = tokio::time::timeout(timeout, self.failed.notified()).await;
    }
}

/// Makes the node report that it is not ready, so that load balancers remove it before it stops.
pub fn drain(cx: &Context) {
    cx.monitoring.draining.store(true, Ordering::Relaxed);
    cx.activity.wake_streams();
}

/// After [`drain`], waits briefly until a load balancer has seen a failed readiness probe.
pub async fn drained(cx: &Context) {
    cx.monitoring.probes.wait_for_failure(DRAIN_WAIT).await;
    cx.runtime.stop().await;
}

pub(crate) fn is_draining(cx: &Context) -> bool {
    cx.monitoring.draining.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn does_not_wait_without_a_recent_probe() {
        let (probes, start) = (Probes::default(), Instant::now());
        probes.wait_for_failure(Duration::from_secs(5)).await;
        probes.record(true);
        tokio::time::advance(READINESS_PROBE_AGE_MAX * 2).await;
        let later = Instant::now();
        probes.wait_for_failure(Duration::from_secs(5)).await;
        assert_eq!(
            (start.elapsed(), later.elapsed()),
            (READINESS_PROBE_AGE_MAX * 2, Duration::ZERO)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn waits_for_a_failed_probe_or_the_timeout() {
        let probes = Probes::default();
        // A failure before the wait does not count.
        probes.record(false);
        probes.record(true);
        let start = Instant::now();
        let waiter = probes.wait_for_failure(Duration::from_secs(5));
        let prober = async {
            tokio::time::sleep(Duration::from_secs(2)).await;
            probes.record(false);
        };
        tokio::join!(waiter, prober);
        assert_eq!(start.elapsed(), Duration::from_secs(2));
        probes.record(true);
        probes.wait_for_failure(Duration::from_secs(5)).await;
        assert_eq!(start.elapsed(), Duration::from_secs(7));
    }
}
