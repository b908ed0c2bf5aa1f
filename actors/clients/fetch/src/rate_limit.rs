//! Rate limiters for bandwidth and requests. They read no clock: callers pass the elapsed time.

use std::collections::VecDeque;
use std::time::Duration;

/// A bandwidth limiter.
#[derive(Debug)]
pub(crate) struct ByteRate {
    bytes_per_second: u64,
    /// When all bytes so far would have arrived at the permitted rate.
    free_at: Duration,
}

impl ByteRate {
    /// Creates a limiter. The rate is at least one byte per second.
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second: bytes_per_second.max(1), free_at: Duration::ZERO }
    }

    /// Records `bytes` as received and returns how long to wait.
    pub(crate) fn take(&mut self, now: Duration, bytes: u64) -> Duration {
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(self.bytes_per_second);
        let cost = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        self.free_at = self.free_at.max(now).saturating_add(cost);
        self.free_at.saturating_sub(now)
    }
}

/// A sliding-window request limiter.
#[derive(Debug)]
pub(crate) struct Window {
    requests_max: usize,
    span: Duration,
    sent: VecDeque<Duration>,
}

impl Window {
    /// Allows at most `requests_max` requests in any `span`.
    pub(crate) fn new(requests_max: usize, span: Duration) -> Self {
        Self { requests_max: requests_max.max(1), span, sent: VecDeque::new() }
    }

    /// Reserves a request and returns how long to wait before sending it.
    pub(crate) fn take(&mut self, now: Duration) -> Duration {
        let mut at = now;
        if self.sent.len() >= self.requests_max
            && let Some(oldest) = self.sent.pop_front()
        {
            at = at.max(oldest + self.span);
        }
        self.sent.push_back(at);
        at - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn bytes_come_no_faster_than_the_cap() {
        let mut rate = ByteRate::new(1000);
        assert_eq!(rate.take(ms(0), 500), ms(500));
        assert_eq!(rate.take(ms(500), 500), ms(500));
        // Unused bandwidth does not accumulate.
        assert_eq!(rate.take(ms(9000), 100), ms(100));
    }

    #[test]
    fn no_window_has_more_requests_than_allowed() {
        let mut window = Window::new(5, ms(30_000));
        let mut now = ms(0);
        let mut sent = Vec::new();
        for _ in 0..23 {
            now += window.take(now);
            sent.push(now);
            now += ms(700);
        }
        assert!(sent.windows(6).all(|six| six[5] - six[0] >= ms(30_000)), "{sent:?}");
        assert_eq!(sent[4], ms(2_800), "the first ones do not wait");
    }
}
