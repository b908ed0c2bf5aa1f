//! Limits the cost of rejected requests. One rejection is cheap, but a flood would fill the CPUs and
//! the log. Only the first rejections in each second are logged, and above a certain rate the responses
//! are delayed. A client has a limited number of requests in flight, so this enforces `Retry-After`.

use crate::limits::{REFUSAL_BURST, REFUSAL_DELAY_MAX, REFUSALS_LOGGED_MAX, REFUSALS_PER_THREAD};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);

/// Marks the response to a request over a concurrency limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OverLimit;

#[derive(Debug)]
pub(crate) struct Refusals {
    /// The time between two rejections at the maximum rate.
    interval: Duration,
    /// When all rejections so far would have been sent at that rate.
    done: Mutex<Instant>,
    /// The start of the current second, and the number of rejections in it.
    second: Mutex<(Instant, u32)>,
}

impl Refusals {
    pub(crate) fn new(threads: usize, now: Instant) -> Self {
        let threads = u32::try_from(threads).unwrap_or(u32::MAX).max(1);
        let interval = SECOND / REFUSALS_PER_THREAD / threads;
        Self { interval, done: Mutex::new(now), second: Mutex::new((now, 0)) }
    }

    /// Counts a rejection, and returns true if it may be logged.
    pub(crate) fn may_log(&self, now: Instant) -> bool {
        let mut second = self.second.lock();
        let (begun, count) = if now - second.0 < SECOND { *second } else { (now, 0) };
        *second = (begun, count.saturating_add(1));
        count < REFUSALS_LOGGED_MAX
    }

    /// Counts a rejection, and returns how long to delay it.
    pub(crate) fn delay(&self, now: Instant) -> Duration {
        let mut done = self.done.lock();
        let ahead = (*done - now + self.interval).min(REFUSAL_BURST + REFUSAL_DELAY_MAX);
        *done = now + ahead;
        ahead.saturating_sub(REFUSAL_BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_ones_of_each_second_are_logged() {
        let first = Instant::now();
        let (refusals, at) = (Refusals::new(1, first), |ms| first + Duration::from_millis(ms));
        let logged: Vec<_> = (0..2_000).filter(|ms| refusals.may_log(at(*ms))).collect();
        let most = u64::from(REFUSALS_LOGGED_MAX);
        assert_eq!(logged, (0..most).chain(1_000..1_000 + most).collect::<Vec<_>>());
    }

    #[test]
    fn they_wait_only_beyond_their_rate_and_not_for_long() {
        let longest = |threads, rate: u32| {
            let first = Instant::now();
            let refusals = Refusals::new(threads, first);
            let delays = (0..3 * rate).map(|count| refusals.delay(first + SECOND * count / rate));
            let longest = delays.max().unwrap();
            assert_eq!(refusals.delay(first + 5 * SECOND), Duration::ZERO, "it is over");
            longest
        };
        assert_eq!(longest(1, REFUSALS_PER_THREAD), Duration::ZERO);
        assert_eq!(longest(1, 2 * REFUSALS_PER_THREAD), REFUSAL_DELAY_MAX);
        assert_eq!(longest(2, 2 * REFUSALS_PER_THREAD), Duration::ZERO);
    }
}
