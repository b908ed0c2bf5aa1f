//! Retries with exponential backoff and full jitter, within a deadline.

use crate::error::Error;
use crate::limits::{RETRY_AFTER_MAX, RETRY_WAIT_MAX};
use crate::options::Options;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum delay between attempts without a `Retry-After` header.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The retry state of one operation.
pub(crate) struct Backoff {
    tries: u32,
    tries_max: u32,
    base: Duration,
    deadline: Instant,
}

impl Backoff {
    pub(crate) fn new(options: &Options, tries_max: u32, deadline: Instant) -> Self {
        Self { tries: 0, tries_max, base: options.retry_base, deadline }
    }

    /// Waits before the next attempt, or returns the error if it should not be retried.
    pub(crate) async fn wait(&mut self, error: Error) -> Result<(), Error> {
        if !error.is_transient() || self.tries >= self.tries_max {
            return Err(error);
        }
        let longest = self.base.saturating_mul(1 << self.tries.min(10)).min(WAIT_MAX);
        let wait = error.retry_after().unwrap_or_else(|| jittered(longest));
        if wait > RETRY_WAIT_MAX || Instant::now() + wait >= self.deadline {
            return Err(error);
        }
        self.tries += 1;
        tracing::debug!(code = error.code(), tries = self.tries, "retrying registry request");
        tokio::time::sleep(wait).await;
        Ok(())
    }
}

/// Returns a random delay up to `longest`, so that clients do not all retry at once.
fn jittered(longest: Duration) -> Duration {
    let share = getrandom::u32().map_or(0.5, |random| f64::from(random) / f64::from(u32::MAX));
    longest.mul_f64(share)
}

/// Parses a `Retry-After` header and caps the delay. A date is compared with the local clock.
pub(crate) fn parse_retry_after(value: &str) -> Option<Duration> {
    let value = value.trim();
    if value.is_empty() || value.starts_with('-') {
        return None;
    }
    match value.parse::<u64>() {
        Ok(seconds) => Some(Duration::from_secs(seconds).min(RETRY_AFTER_MAX)),
        Err(_) => {
            let Ok(date) = jiff::fmt::rfc2822::parse(value) else { return Some(RETRY_WAIT_MAX) };
            let wait = date.timestamp().duration_since(jiff::Timestamp::now());
            Some(Duration::try_from(wait).unwrap_or_default().min(RETRY_AFTER_MAX))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_capped() {
        assert_eq!(parse_retry_after("2"), Some(Duration::from_secs(2)));
        assert_eq!(parse_retry_after("1000000000"), Some(RETRY_AFTER_MAX));
        assert_eq!(parse_retry_after("Tue, 31 Dec 2999 23:59:59 GMT"), Some(RETRY_AFTER_MAX));
        assert_eq!(parse_retry_after("-1"), None);
        assert_eq!(parse_retry_after(""), None);
        assert_eq!(parse_retry_after("Sat, 01 Jan 2000 00:00:00 GMT"), Some(Duration::ZERO));
        assert_eq!(parse_retry_after("99999999999999999999999"), Some(RETRY_WAIT_MAX));
        assert_eq!(parse_retry_after("soon"), Some(RETRY_WAIT_MAX));
    }

    #[test]
    fn jitter_stays_in_its_range() {
        let longest = Duration::from_millis(100);
        assert!((0..200).all(|_| jittered(longest) <= longest));
    }
}
