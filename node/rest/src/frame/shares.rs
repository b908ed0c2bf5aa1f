//! The share of a concurrency limit that one *owner*, a login or an account, may use.
//!
//! Half of a limit leaves room for a burst of hundreds of requests, although a few saturate the CPUs.
//! An owner's requests therefore take turns, so that other owners do not wait behind them. A flood would
//! keep that queue full, so an owner that is rejected hundreds of times per second gets only those few
//! permits until it has paused for a second (`docs/decisions/024-overload.md`).

use crate::limits::{
    ACCOUNT_SHARE, FLOOD_REFUSALS, FLOOD_TIME_MAX, FLOODS_MAX, RETRY_AFTER_S, TURN_WAIT_MAX,
};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

/// The pause that `Retry-After` requests.
const PAUSE: Duration = Duration::from_secs(RETRY_AFTER_S as u64);

/// Counts requests in total and per owner.
#[derive(Debug)]
pub(crate) struct Shares<K> {
    /// Requests of one owner that run at a time. This is the whole share of a flooding owner.
    at_work_max: usize,
    counts: Mutex<Counts<K>>,
}

#[derive(Debug)]
struct Counts<K> {
    all: usize,
    /// Owners without a request have no entry, so there are never more entries than requests.
    each: HashMap<K, OwnerRequests>,
    refused: HashMap<K, Rejections>,
}

/// The requests of one owner.
#[derive(Debug)]
struct OwnerRequests {
    count: usize,
    turns: Arc<Semaphore>,
}

/// The rejections of one owner.
#[derive(Debug, Clone, Copy)]
struct Rejections {
    /// The start of the second that is being counted.
    begun: Instant,
    count: usize,
    /// The first and the last time that the count reached the flood threshold.
    flood: Option<(Instant, Instant)>,
}

impl Rejections {
    fn flood_began(self, now: Instant) -> Option<Instant> {
        let (first, last) = self.flood?;
        (now - last < PAUSE && now - first < FLOOD_TIME_MAX).then_some(first)
    }

    fn add_one(&mut self, now: Instant) {
        if now - self.begun >= PAUSE {
            (self.begun, self.count) = (now, 0);
        }
        self.count += 1;
        if self.count >= FLOOD_REFUSALS {
            self.flood = Some((self.flood_began(now).unwrap_or(now), now));
        }
    }
}

/// A request that counts against a share until this is dropped.
#[derive(Debug)]
pub(crate) struct Share<K: Eq + Hash> {
    shares: Arc<Shares<K>>,
    owner: K,
    turns: Arc<Semaphore>,
}

impl<K: Eq + Hash> Share<K> {
    /// Waits until only a few earlier requests of the owner are running. Returns `None` after
    /// [`TURN_WAIT_MAX`], and the request then runs alongside them.
    pub(crate) async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        timeout(TURN_WAIT_MAX, self.turns.acquire()).await.ok()?.ok()
    }
}

impl<K: Eq + Hash + Clone> Shares<K> {
    pub(crate) fn new(at_work_max: usize) -> Arc<Self> {
        let counts = Counts { all: 0, each: HashMap::new(), refused: HashMap::new() };
        Arc::new(Self { at_work_max, counts: Mutex::new(counts) })
    }

    /// Takes a share for `owner`, out of `allowed` in total. An owner's first request always gets one.
    pub(crate) fn take(
        self: &Arc<Self>,
        owner: &K,
        allowed: usize,
        now: Instant,
    ) -> Option<Share<K>> {
        let mut counts = self.counts.lock();
        let flood = counts.refused.get(owner).and_then(|refused| refused.flood_began(now));
        let share = allowed / ACCOUNT_SHARE;
        let own_max = if flood.is_some() { share.min(self.at_work_max) } else { share };
        let own = counts.each.get(owner).map_or(0, |own| own.count);
        if own > 0 && (own >= own_max || counts.all >= allowed) {
            if own >= self.at_work_max {
                counts.note_refusal(owner, now);
            }
            return None;
        }
        counts.all += 1;
        let first =
            || OwnerRequests { count: 0, turns: Arc::new(Semaphore::new(self.at_work_max)) };
        let own = counts.each.entry(owner.clone()).or_insert_with(first);
        own.count += 1;
        Some(Share {
            shares: Arc::clone(self),
            owner: owner.clone(),
            turns: Arc::clone(&own.turns),
        })
    }
}

impl<K: Eq + Hash + Clone> Counts<K> {
    fn note_refusal(&mut self, owner: &K, now: Instant) {
        if let Some(known) = self.refused.get_mut(owner) {
            return known.add_one(now);
        }
        self.refused.retain(|_, other| now - other.begun < 2 * PAUSE);
        if self.refused.len() < FLOODS_MAX {
            self.refused.insert(owner.clone(), Rejections { begun: now, count: 1, flood: None });
        }
    }
}

impl<K: Eq + Hash> Drop for Share<K> {
    fn drop(&mut self) {
        let mut counts = self.shares.counts.lock();
        counts.all -= 1;
        if let Some(own) = counts.each.get_mut(&self.owner) {
            own.count -= 1;
            if own.count == 0 {
                counts.each.remove(&self.owner);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    const SHARE: usize = 10;
    const SMALL: usize = 2;

    /// Returns how many requests the owner can start. `refused` more are rejected, and then all end.
    fn burst(shares: &Arc<Shares<usize>>, owner: usize, refused: usize, now: Instant) -> usize {
        let take = || shares.take(&owner, SHARE * ACCOUNT_SHARE, now);
        let taken: Vec<_> = std::iter::from_fn(take).collect();
        assert!((1..refused).all(|_| take().is_none()));
        taken.len()
    }

    #[tokio::test(start_paused = true)]
    async fn requests_wait_for_those_of_their_owner_alone_and_not_for_ever() {
        let (shares, now) = (Shares::new(SMALL), Instant::now());
        let [one, two, three, four, other] =
            [1, 1, 1, 1, 2].map(|owner| shares.take(&owner, SHARE * ACCOUNT_SHARE, now).unwrap());
        let (first, _second) = (one.turn().await.unwrap(), two.turn().await.unwrap());
        let mut waiting = Box::pin(three.turn());
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(other.turn().await.is_some());
        drop(first);
        let _third = waiting.await.unwrap();
        assert!(four.turn().await.is_none());
    }

    #[test]
    fn a_flooding_owner_has_a_small_share_until_it_pauses() {
        let (shares, now) = (Shares::new(SMALL), Instant::now());
        assert_eq!(burst(&shares, 1, FLOOD_REFUSALS, now), SHARE);
        assert_eq!(burst(&shares, 2, 1, now), SHARE, "others have all of theirs");
        assert_eq!(burst(&shares, 1, 1, now + PAUSE / 2), SMALL);
        assert_eq!(burst(&shares, 1, FLOOD_REFUSALS, now + PAUSE), SMALL, "the last one counts");
        assert_eq!(burst(&shares, 1, 1, now + PAUSE * 2), SHARE);
        assert!(shares.counts.lock().each.is_empty(), "who has no request takes no memory");
    }

    #[test]
    fn clients_that_honor_retry_after_are_not_a_flood() {
        let (shares, first) = (Shares::new(SMALL), Instant::now());
        // Half of the clients send at a time, and each retries after a second.
        for step in 0..10 {
            assert_eq!(burst(&shares, 1, FLOOD_REFUSALS / 2 - 1, first + PAUSE / 2 * step), SHARE);
        }
    }

    #[test]
    fn the_small_share_ends_even_if_it_causes_refusals_itself() {
        let (shares, first) = (Shares::new(SMALL), Instant::now());
        assert_eq!(burst(&shares, 1, FLOOD_REFUSALS, first), SHARE);
        let is_whole =
            |after: &Duration| burst(&shares, 1, FLOOD_REFUSALS, first + *after) == SHARE;
        assert_eq!((1..200).map(|step| PAUSE / 2 * step).find(is_whole), Some(FLOOD_TIME_MAX));
    }

    #[test]
    fn rejections_caused_by_others_are_not_a_flood() {
        let (shares, now) = (Shares::new(SMALL), Instant::now());
        let allowed = SHARE * ACCOUNT_SHARE;
        let others: Vec<_> = (1..=allowed).map(|other| shares.take(&other, allowed, now)).collect();
        assert_eq!(burst(&shares, 0, FLOOD_REFUSALS, now), 1, "who has none yet gets in");
        drop(others);
        assert_eq!(burst(&shares, 0, 1, now), SHARE);
    }

    #[test]
    fn made_up_logins_do_not_fill_the_memory() {
        let (shares, now) = (Shares::new(SMALL), Instant::now());
        for owner in 0..2 * FLOODS_MAX {
            burst(&shares, owner, 1, now);
        }
        assert_eq!(shares.counts.lock().refused.len(), FLOODS_MAX);
        burst(&shares, usize::MAX, 1, now + 2 * PAUSE);
        assert_eq!(shares.counts.lock().refused.len(), 1);
    }
}
