//! How many requests this node can work on at a time without making each of them wait.
//!
//! A fixed number fits neither a small machine nor slow requests. So a task sleeps for a moment, again and
//! again, and looks how late it is woken: that is how long every task of the process waits for a processor.
//! Is it too long, fewer requests are let in; else more are, up to the number in the settings. What is let in
//! keeps its time, and the rest hears at once that it should come back.

use crate::limits::{LOAD_LATE_MAX, LOAD_LOOK, REQUESTS_MIN};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// How many requests may be worked on now, of a number that the settings give. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    /// In thousandths of what the settings allow.
    share: Arc<AtomicUsize>,
}

/// All of it.
const WHOLE: usize = 1_000;

impl Default for Load {
    fn default() -> Self {
        Self { share: Arc::new(AtomicUsize::new(WHOLE)) }
    }
}

impl Load {
    /// Looks at the processors until the last clone is dropped.
    pub(crate) fn watch(&self) {
        let share = Arc::downgrade(&self.share);
        kedge_task::spawn(async move {
            let mut late = Duration::ZERO;
            loop {
                let wanted = Instant::now() + LOAD_LOOK;
                tokio::time::sleep_until(wanted).await;
                // The clock of the runtime ticks in milliseconds. One late look says little.
                late = (late * 3 + wanted.elapsed()) / 4;
                let Some(share) = share.upgrade() else { return };
                let now = share.load(Ordering::Relaxed);
                share.store(next(now, late), Ordering::Relaxed);
            }
        });
    }

    /// How many of `requests_max` may be worked on.
    pub(crate) fn allowed(&self, requests_max: usize) -> usize {
        let share = self.share.load(Ordering::Relaxed);
        (requests_max * share / WHOLE).max(REQUESTS_MIN.min(requests_max))
    }
}

/// Less by a tenth or more while tasks wait too long, more by a little while they do not.
fn next(share: usize, late: Duration) -> usize {
    if late <= LOAD_LATE_MAX {
        return (share + share / 50 + 1).min(WHOLE);
    }
    // The later the looks are, the fewer there are: each must count for more.
    let times = usize::try_from(late.as_millis() / LOAD_LATE_MAX.as_millis()).unwrap_or(4);
    (share * 9 / 10 / times.clamp(1, 4)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_follows_the_load_and_never_shuts() {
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
        let time = LOAD_LOOK * u32::try_from(looks.count()).unwrap();
        assert!(time < Duration::from_secs(10), "all are let in again after {time:?}");
    }
}
