//! Rate limits that keep unauthenticated clients of the peer port from flooding this node or its
//! log.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::limits::SOURCES_MAX;

/// Log lines of one kind per window.
const LINES_MAX: u32 = 20;
const LINES_WINDOW: Duration = Duration::from_secs(10);

/// A rate limit key: an IPv4 address, or an IPv6 /64 network (one host has 2^64 addresses).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Source(IpAddr);

impl Source {
    pub(super) fn of(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V6(v6) => Self(IpAddr::V6((v6.to_bits() >> 64 << 64).into())),
            v4 @ IpAddr::V4(_) => Self(v4),
        }
    }
}

/// Counts events per source in a time window.
#[derive(Debug)]
pub(super) struct Allowance {
    count_max: u32,
    window: Duration,
    sources: Mutex<HashMap<Source, (Instant, u32)>>,
}

impl Allowance {
    pub(super) fn new(count_max: u32, window: Duration) -> Self {
        Self { count_max, window, sources: Mutex::default() }
    }

    fn sources(&self) -> MutexGuard<'_, HashMap<Source, (Instant, u32)>> {
        self.sources.lock()
    }

    /// Returns true if a source has reached its limit.
    pub(super) fn is_used_up(&self, source: Source) -> bool {
        let sources = self.sources();
        sources
            .get(&source)
            .is_some_and(|(began, count)| began.elapsed() < self.window && *count >= self.count_max)
    }

    pub(super) fn count(&self, source: Source) {
        let (now, mut sources) = (Instant::now(), self.sources());
        if sources.len() >= SOURCES_MAX && !sources.contains_key(&source) {
            sources.retain(|_, (began, _)| began.elapsed() < self.window);
            let oldest = sources.iter().min_by_key(|(_, (began, _))| *began).map(|(&key, _)| key);
            if let (true, Some(oldest)) = (sources.len() >= SOURCES_MAX, oldest) {
                sources.remove(&oldest);
            }
        }
        let entry = sources.entry(source).or_insert((now, 0));
        if entry.0.elapsed() >= self.window {
            *entry = (now, 0);
        }
        entry.1 = entry.1.saturating_add(1);
    }
}

/// Counts operations in progress per source.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    sources: Mutex<HashMap<Source, usize>>,
}

impl InFlight {
    /// Starts an operation. Returns false if the total or per-source limit is reached.
    pub(super) fn begin(&self, source: Source, all_max: usize, source_max: usize) -> bool {
        let mut sources = self.sources.lock();
        let of_source = sources.get(&source).copied().unwrap_or(0);
        if of_source >= source_max || sources.values().sum::<usize>() >= all_max {
            return false;
        }
        sources.insert(source, of_source + 1);
        true
    }

    pub(super) fn end(&self, source: Source) {
        let mut sources = self.sources.lock();
        match sources.get_mut(&source) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => {
                sources.remove(&source);
            }
        }
    }
}

/// Limits the rate of log lines about rejections.
#[derive(Debug, Default)]
pub(super) struct LogLimit {
    window: Mutex<Option<(Instant, u32)>>,
}

impl LogLimit {
    /// Returns `None` to suppress a line. Otherwise returns the number of lines suppressed since
    /// the last logged line.
    pub(super) fn admit(&self) -> Option<u32> {
        let mut window = self.window.lock();
        let (began, lines) = window.get_or_insert((Instant::now(), 0));
        if began.elapsed() >= LINES_WINDOW {
            let kept_back = lines.saturating_sub(LINES_MAX);
            (*began, *lines) = (Instant::now(), 1);
            return Some(kept_back);
        }
        *lines = lines.saturating_add(1);
        (*lines <= LINES_MAX).then_some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source::of(text.parse().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn an_allowance_is_for_each_source_and_comes_back() {
        let allowance = Allowance::new(2, Duration::from_secs(60));
        let (one, two) = (source("10.0.0.1"), source("10.0.0.2"));
        allowance.count(one);
        assert!(!allowance.is_used_up(one));
        allowance.count(one);
        assert!(allowance.is_used_up(one));
        assert!(!allowance.is_used_up(two));
        tokio::time::advance(Duration::from_secs(60)).await;
        assert!(!allowance.is_used_up(one));
        for host in 0..2 * SOURCES_MAX as u32 {
            allowance.count(Source::of(IpAddr::V4(host.into())));
        }
        assert!(allowance.sources().len() <= SOURCES_MAX);
    }

    #[test]
    fn hosts_of_one_network_are_one_source() {
        assert_eq!(source("2001:db8::1"), source("2001:db8::2:0:0:1"));
        assert_ne!(source("2001:db8::1"), source("2001:db8:0:1::1"));
        assert_eq!(source("::ffff:10.0.0.1"), source("10.0.0.1"));
        assert_ne!(source("10.0.0.2"), source("10.0.0.1"));
    }

    #[test]
    fn operations_in_flight_are_bounded() {
        let under_way = InFlight::default();
        let (one, two) = (source("10.0.0.1"), source("10.0.0.2"));
        assert!(under_way.begin(one, 3, 2) && under_way.begin(one, 3, 2));
        assert!(!under_way.begin(one, 3, 2));
        assert!(under_way.begin(two, 3, 2));
        assert!(!under_way.begin(two, 3, 2));
        under_way.end(one);
        assert!(under_way.begin(two, 3, 2));
        under_way.end(two);
        under_way.end(two);
        under_way.end(one);
        assert!(under_way.sources.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn lines_are_kept_back_and_counted() {
        let limit = LogLimit::default();
        let written = (0..100).filter(|_| limit.admit().is_some()).count();
        assert_eq!(written as u32, LINES_MAX);
        tokio::time::advance(LINES_WINDOW).await;
        assert_eq!(limit.admit(), Some(100 - LINES_MAX));
        assert_eq!(limit.admit(), Some(0));
    }
}
