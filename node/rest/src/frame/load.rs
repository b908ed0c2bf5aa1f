//! Adapts the concurrency limits to the CPU load.
//!
//! A fixed limit suits neither small machines nor slow requests. A task therefore sleeps repeatedly and
//! measures how late it wakes up, which is how long every task waits for a CPU. A long delay lowers the
//! limit, and a short delay raises it up to the configured value. Admitted requests keep their latency,
//! and the others are rejected immediately with `Retry-After`.

use crate::limits::{LOAD_LATE_MAX, LOAD_SAMPLE_INTERVAL, REQUESTS_MIN};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The fraction of the configured limit that currently applies. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    /// In thousandths.
    share: Arc<AtomicUsize>,
}

const WHOLE: usize = 1_000;

impl Default for Load {
    fn default() -> Self {
        Self { share: Arc::new(AtomicUsize::new(WHOLE)) }
    }
}

impl Load {
    /// Samples the scheduling delay until the last clone is dropped.
    pub(crate) fn watch(&self) {
        let share = Arc::downgrade(&self.share);
        kedge_task::spawn(async move {
            let mut late = Duration::ZERO;
            loop {
                let due = Instant::now() + LOAD_SAMPLE_INTERVAL;
                tokio::time::sleep_until(due).await;
                // The runtime's timer has millisecond resolution. The average smooths out single late samples.
                late = (late * 3 + due.elapsed()) / 4;
                let Some(share) = share.upgrade() else { return };
                let now = share.load(Ordering::Relaxed);
                share.store(next(now, late), Ordering::Relaxed);
            }
        });
    }

    /// Scales `requests_max` to the current load.
    pub(crate) fn allowed(&self, requests_max: usize) -> usize {
        let share = self.share.load(Ordering::Relaxed);
        (requests_max * share / WHOLE).max(REQUESTS_MIN.min(requests_max))
    }
}

/// Lowers the share by at least a tenth while tasks wait too long, and otherwise raises it slightly.
fn next(share: usize, late: Duration) -> usize {
    if late <= LOAD_LATE_MAX {
        return (share + share / 50 + 1).min(WHOLE);
    }
    // Longer delays produce fewer samples, so each must have more weight.
    let times = usize::try_from(late.as_millis() / LOAD_LATE_MAX.as_millis()).unwrap_or(4);
    (share * 9 / 10 / times.clamp(1, 4)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_load_and_never_reaches_zero() {
        let load = Load::default();
        assert_eq!(load.allowed(1_024), 1_024);
        let mut share = WHOLE;
        for _ in 0..100 {
            share = next(share, LOAD_LATE_MAX * 2);
        }
        load.share.store(share, Ordering::Relaxed);
        assert_eq!(load.allowed(1_024), REQUESTS_MIN);
        assert_eq!(load.allowed(2), 2, "a small limit is a limit");
        let looks = (0..).take_while(|_| {
            share = next(share, Duration::ZERO);
            share < WHOLE
        });
        let time = LOAD_SAMPLE_INTERVAL * u32::try_from(looks.count()).unwrap();
        assert!(time < Duration::from_secs(10), "all are let in again after {time:?}");
    }
}
