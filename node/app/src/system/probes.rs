//! Who asks whether the node is ready: a load balancer must hear that it is not before the node
//! closes its connections.

use crate::Context;
use crate::limits::DRAIN_WAIT;
use crate::limits::PROBER_REMEMBERED;
use parking_lot::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Remembers the last question.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    last: Mutex<Option<Instant>>,
    refused: Notify,
}

impl Probes {
    /// Somebody asked and was told.
    pub(crate) fn answered(&self, ready: bool) {
        *self.last.lock() = Some(Instant::now());
        if !ready {
            self.refused.notify_one();
        }
    }

    /// Waits until somebody was told that the node is not ready, if anybody asks at all, and not
    /// longer than `timeout`.
    pub(crate) async fn refused(&self, timeout: Duration) {
        let last = *self.last.lock();
        if last.is_none_or(|last| last.elapsed() > PROBER_REMEMBERED) {
            return;
        }
        // Over time or told: it goes on either way.
        let _ = tokio::time::timeout(timeout, self.refused.notified()).await;
    }
}

/// Makes the node report that it is not ready, so that load balancers remove it before it stops.
pub fn drain(cx: &Context) {
    cx.monitoring.draining.store(true, Ordering::Relaxed);
    cx.activity.wake_streams();
}

/// After [`drain`], waits briefly until a load balancer has seen a failed readiness probe.
pub async fn drained(cx: &Context) {
    cx.monitoring.probes.refused(DRAIN_WAIT).await;
    cx.runtime.stop().await;
}

pub(crate) fn is_draining(cx: &Context) -> bool {
    cx.monitoring.draining.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nobody_is_waited_for_who_does_not_ask() {
        let (probes, begun) = (Probes::default(), Instant::now());
        probes.refused(Duration::from_secs(5)).await;
        probes.answered(true);
        tokio::time::advance(PROBER_REMEMBERED * 2).await;
        let later = Instant::now();
        probes.refused(Duration::from_secs(5)).await;
        assert_eq!((begun.elapsed(), later.elapsed()), (PROBER_REMEMBERED * 2, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn a_prober_is_told_or_given_up() {
        let probes = Probes::default();
        probes.answered(true);
        let begun = Instant::now();
        let told = probes.refused(Duration::from_secs(5));
        let prober = async {
            tokio::time::sleep(Duration::from_secs(2)).await;
            probes.answered(false);
        };
        tokio::join!(told, prober);
        assert_eq!(begun.elapsed(), Duration::from_secs(2));
        probes.answered(true);
        probes.refused(Duration::from_secs(5)).await;
        assert_eq!(begun.elapsed(), Duration::from_secs(7));
    }
}
