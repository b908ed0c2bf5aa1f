//! Throttles password guessing with exponential backoff, without long lockouts.
//!
//! Failures are counted per user and source, per user, and per source. Only the first counter
//! causes a long backoff, because an attacker can raise the other two for a legitimate user. A
//! source from which the user logged in recently is exempt from the per-user counter.
//!
//! A check in flight is not a failure yet, so concurrent checks are limited under the same lock.
//! Otherwise, a whole burst would pass before its first failure is counted.

use crate::limits::{
    FAILURE_ROWS_MAX, FAILURES_FREE_PAIR, FAILURES_FREE_SOURCE, FAILURES_FREE_USER,
    KNOWN_SOURCE_TTL, LOGIN_BACKOFF_MAX_PAIR, LOGIN_BACKOFF_MAX_SHARED, LOGIN_BACKOFF_MIN,
    LOGIN_FAILURE_TTL, PASSWORDS_IN_FLIGHT_PAIR, PASSWORDS_IN_FLIGHT_SOURCE,
    PASSWORDS_WAITING_SOURCE,
};
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::hash::Hash;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::Instant;

/// The client's address, if known.
pub(crate) type Source = Option<IpAddr>;

/// Returns the part of an address that an attacker cannot change at will. For IPv6, this is the /64
/// prefix, because a single machine can use all addresses in it (RFC 4291, section 2.5.4).
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => {
            let host = u128::from(u64::MAX);
            Ipv6Addr::from_bits(address.to_bits() & !host).into()
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Counter {
    Pair(String, Source),
    User(String),
    Source(Source),
}

#[derive(Debug, Clone, Copy)]
struct Failures {
    failures: u32,
    last: Instant,
    until: Instant,
}

#[derive(Debug, Default)]
struct Tables {
    failures: HashMap<Counter, Failures>,
    /// The time of the last successful login of each user from each source.
    known: HashMap<(String, Source), Instant>,
    pairs: RefCounts<(String, Source)>,
    sources: RefCounts<Source>,
    waiting: RefCounts<Source>,
}

/// A reference count per key. Keys with a count of zero have no entry.
#[derive(Debug)]
struct RefCounts<K>(HashMap<K, u32>);

impl<K> Default for RefCounts<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Eq + Hash> RefCounts<K> {
    fn has_room(&self, key: &K, max: u32) -> bool {
        self.0.get(key).is_none_or(|count| *count < max)
    }

    fn acquire(&mut self, key: K) {
        *self.0.entry(key).or_default() += 1;
    }

    fn release(&mut self, key: &K) {
        if let Some(count) = self.0.get_mut(key) {
            *count -= 1;
            if *count == 0 {
                self.0.remove(key);
            }
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Throttle {
    tables: Mutex<Tables>,
    freed: Notify,
}

/// Whether a password may be checked now.
#[derive(Debug)]
pub(crate) enum Admission {
    Allowed(InFlight),
    /// The client must retry after this time.
    Backoff(Duration),
    /// Too many checks are in flight. See [`Throttle::freed`].
    Full,
}

/// A password check, which is in flight until this guard is dropped. Move it into the task that
/// does the work.
#[derive(Debug)]
pub(crate) struct InFlight {
    throttle: Arc<Throttle>,
    user: String,
    source: Source,
}

impl InFlight {
    /// Records the result before the check stops being in flight.
    pub(crate) fn finish(self, is_correct: bool, now: Instant) {
        if is_correct {
            self.throttle.record_success(&self.user, self.source, now);
        } else {
            self.throttle.record_failure(&self.user, self.source, now);
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let mut tables = self.throttle.tables();
        tables.sources.release(&self.source);
        tables.pairs.release(&(std::mem::take(&mut self.user), self.source));
        drop(tables);
        self.throttle.freed.notify_waiters();
    }
}

/// A login that waits for another check from the same source to finish.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    throttle: &'a Throttle,
    source: Source,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.throttle.tables().waiting.release(&self.source);
    }
}

impl Counter {
    /// Returns the number of failures that cause no backoff.
    fn free_failures(&self) -> u32 {
        match self {
            Self::Pair(..) => FAILURES_FREE_PAIR,
            Self::User(_) => FAILURES_FREE_USER,
            Self::Source(_) => FAILURES_FREE_SOURCE,
        }
    }

    fn backoff_max(&self) -> Duration {
        match self {
            Self::Pair(..) => LOGIN_BACKOFF_MAX_PAIR,
            Self::User(_) | Self::Source(_) => LOGIN_BACKOFF_MAX_SHARED,
        }
    }
}

fn counters(user: &str, source: Source) -> [Counter; 3] {
    let user = user.to_owned();
    [Counter::Pair(user.clone(), source), Counter::User(user), Counter::Source(source)]
}

/// Evicts the least recently updated entry if the table is full.
fn evict_if_full<K: Clone + Eq + Hash, V>(
    table: &mut HashMap<K, V>,
    updated_at: impl Fn(&V) -> Instant,
) {
    if table.len() < FAILURE_ROWS_MAX {
        return;
    }
    let oldest =
        table.iter().min_by_key(|(_, value)| updated_at(value)).map(|(key, _)| key.clone());
    if let Some(oldest) = oldest {
        table.remove(&oldest);
    }
}

impl Tables {
    /// Returns the remaining backoff of this login, or `None` if it may proceed.
    fn backoff(&self, user: &str, source: Source, now: Instant) -> Option<Duration> {
        let known = self
            .known
            .get(&(user.to_owned(), source))
            .is_some_and(|at| now.duration_since(*at) < KNOWN_SOURCE_TTL);
        counters(user, source)
            .iter()
            .filter(|counter| !(known && matches!(counter, Counter::User(_))))
            .filter_map(|counter| self.failures.get(counter))
            .map(|row| row.until.saturating_duration_since(now))
            .max()
            .filter(|backoff| !backoff.is_zero())
    }
}

impl Throttle {
    fn tables(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock()
    }

    /// Starts a password check, unless a backoff or a concurrency limit prevents it.
    pub(crate) fn begin(self: &Arc<Self>, user: &str, source: Source, now: Instant) -> Admission {
        let mut tables = self.tables();
        if let Some(backoff) = tables.backoff(user, source, now) {
            return Admission::Backoff(backoff);
        }
        let pair = (user.to_owned(), source);
        if !tables.sources.has_room(&source, PASSWORDS_IN_FLIGHT_SOURCE)
            || !tables.pairs.has_room(&pair, PASSWORDS_IN_FLIGHT_PAIR)
        {
            return Admission::Full;
        }
        tables.sources.acquire(source);
        tables.pairs.acquire(pair);
        drop(tables);
        Admission::Allowed(InFlight { throttle: Arc::clone(self), user: user.to_owned(), source })
    }

    /// Takes a slot in the source's wait queue. Returns `None` if the queue is full.
    pub(crate) fn wait(&self, source: Source) -> Option<Waiting<'_>> {
        let mut tables = self.tables();
        if !tables.waiting.has_room(&source, PASSWORDS_WAITING_SOURCE) {
            return None;
        }
        tables.waiting.acquire(source);
        Some(Waiting { throttle: self, source })
    }

    /// Returns a future that completes when a check finishes. Create it before calling
    /// [`Throttle::begin`], so that no notification is missed.
    pub(crate) fn freed(&self) -> Notified<'_> {
        self.freed.notified()
    }

    fn record_failure(&self, user: &str, source: Source, now: Instant) {
        let mut tables = self.tables();
        for counter in counters(user, source) {
            if !tables.failures.contains_key(&counter) {
                evict_if_full(&mut tables.failures, |row| row.last);
            }
            let fresh = Failures { failures: 0, last: now, until: now };
            let row = tables.failures.entry(counter.clone()).or_insert(fresh);
            if now.duration_since(row.last) > LOGIN_FAILURE_TTL {
                *row = fresh;
            }
            row.failures = row.failures.saturating_add(1);
            row.last = now;
            if let Some(over) = row.failures.checked_sub(counter.free_failures() + 1) {
                let backoff = LOGIN_BACKOFF_MIN.saturating_mul(1 << over.min(16));
                row.until = now + backoff.min(counter.backoff_max());
            }
        }
    }

    /// Clears the failures of this user and source, and marks the source as known for the user.
    fn record_success(&self, user: &str, source: Source, now: Instant) {
        let mut tables = self.tables();
        tables.failures.remove(&Counter::Pair(user.to_owned(), source));
        let key = (user.to_owned(), source);
        if !tables.known.contains_key(&key) {
            evict_if_full(&mut tables.known, |at| *at);
        }
        tables.known.insert(key, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> Source {
        Some(IpAddr::from([10, 0, 0, last]))
    }

    impl Throttle {
        fn backoff(&self, user: &str, source: Source, now: Instant) -> Option<Duration> {
            self.tables().backoff(user, source, now)
        }
    }

    #[test]
    fn a_burst_cannot_pass_before_its_failures_are_counted() {
        let throttle = Arc::new(Throttle::default());
        let now = Instant::now();
        let mut attempts = Vec::new();
        for _ in 0..100 {
            match throttle.begin("bob", ip(1), now) {
                Admission::Allowed(attempt) => attempts.push(attempt),
                Admission::Full => {}
                Admission::Backoff(_) => panic!("nothing failed yet"),
            }
        }
        assert_eq!(attempts.len(), PASSWORDS_IN_FLIGHT_PAIR as usize);
        let mut checked = 0;
        for _ in 0..100 {
            if let Some(attempt) = attempts.pop() {
                attempt.finish(false, now);
                checked += 1;
            }
            if let Admission::Allowed(attempt) = throttle.begin("bob", ip(1), now) {
                attempts.push(attempt);
            }
        }
        // Only the checks that were in flight when the backoff began can still finish.
        assert!(checked <= FAILURES_FREE_PAIR + PASSWORDS_IN_FLIGHT_PAIR, "{checked}");
        assert!(matches!(throttle.begin("bob", ip(1), now), Admission::Backoff(_)));
    }

    #[test]
    fn per_source_slots_are_limited_and_released() {
        let throttle = Arc::new(Throttle::default());
        let now = Instant::now();
        let begin = |number: u32, source| throttle.begin(&format!("user-{number}"), source, now);
        let attempts: Vec<Admission> = (0..50).map(|number| begin(number, ip(1))).collect();
        let allowed =
            attempts.iter().filter(|admission| matches!(admission, Admission::Allowed(_))).count();
        assert_eq!(allowed, PASSWORDS_IN_FLIGHT_SOURCE as usize);
        assert!(matches!(begin(1, ip(2)), Admission::Allowed(_)), "others are not kept waiting");
        let waiting: Vec<_> = (0..PASSWORDS_WAITING_SOURCE).map(|_| throttle.wait(ip(1))).collect();
        assert!(waiting.iter().all(Option::is_some) && throttle.wait(ip(1)).is_none());
        assert!(throttle.wait(ip(2)).is_some());
        drop((attempts, waiting));
        let tables = throttle.tables();
        assert!(tables.pairs.0.is_empty() && tables.sources.0.is_empty());
        assert!(tables.waiting.0.is_empty());
    }

    #[test]
    fn all_addresses_of_one_machine_are_one_source() {
        let same = |one: &str, other: &str| {
            network(one.parse().unwrap()) == network(other.parse().unwrap())
        };
        assert!(same("2001:db8:0:1::1", "2001:db8:0:1:ffff::"));
        assert!(!same("2001:db8:0:1::1", "2001:db8:0:2::1"));
        assert!(same("::ffff:10.0.0.1", "10.0.0.1"));
        assert!(!same("10.0.0.1", "10.0.0.2"));
    }

    #[test]
    fn backoff_grows_with_failures_from_one_source() {
        let throttle = Throttle::default();
        let now = Instant::now();
        for _ in 0..FAILURES_FREE_PAIR {
            throttle.record_failure("bob", ip(1), now);
            assert_eq!(throttle.backoff("bob", ip(1), now), None);
        }
        throttle.record_failure("bob", ip(1), now);
        assert_eq!(throttle.backoff("bob", ip(1), now), Some(LOGIN_BACKOFF_MIN));
        throttle.record_failure("bob", ip(1), now);
        assert_eq!(throttle.backoff("bob", ip(1), now), Some(LOGIN_BACKOFF_MIN * 2));
        assert_eq!(throttle.backoff("bob", ip(2), now), None, "another source is not slowed");
        assert_eq!(throttle.backoff("eve", ip(1), now), None, "another user is not slowed");
        for _ in 0..40 {
            throttle.record_failure("bob", ip(1), now);
        }
        assert_eq!(throttle.backoff("bob", ip(1), now), Some(LOGIN_BACKOFF_MAX_PAIR));
        let later = now + LOGIN_BACKOFF_MAX_PAIR;
        assert_eq!(throttle.backoff("bob", ip(1), later), None, "the lockout is temporary");
    }

    #[test]
    fn a_known_source_is_not_throttled_by_other_sources() {
        let throttle = Throttle::default();
        let now = Instant::now();
        throttle.record_success("bob", ip(9), now);
        for number in 0..=200 {
            throttle.record_failure("bob", ip(100 + number % 50), now);
        }
        assert_eq!(throttle.backoff("bob", ip(9), now), None);
        assert_eq!(throttle.backoff("bob", ip(8), now), Some(LOGIN_BACKOFF_MAX_SHARED));
    }

    #[test]
    fn failures_expire_and_a_success_clears_them() {
        let throttle = Throttle::default();
        let now = Instant::now();
        for _ in 0..10 {
            throttle.record_failure("bob", ip(1), now);
        }
        throttle.record_success("bob", ip(1), now);
        assert_eq!(throttle.backoff("bob", ip(1), now), None);
        for _ in 0..10 {
            throttle.record_failure("bob", ip(1), now);
        }
        let later = now + LOGIN_FAILURE_TTL + Duration::from_secs(1);
        throttle.record_failure("bob", ip(1), later);
        assert_eq!(throttle.backoff("bob", ip(1), later), None);
    }

    #[test]
    fn the_table_is_bounded() {
        let throttle = Throttle::default();
        let now = Instant::now();
        for number in 0..FAILURE_ROWS_MAX + 500 {
            throttle.record_failure(&format!("user-{number}"), None, now);
        }
        assert!(throttle.tables().failures.len() <= FAILURE_ROWS_MAX);
    }
}
