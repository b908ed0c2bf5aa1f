//! Revokes the leases of unresponsive workers.
//!
//! Clocks are never compared between nodes. Each member records on its monotonic clock when it
//! first saw a lease in its current form: job, epoch and end time. A renewal always changes the end
//! time. The leader revokes leases that are unchanged for a full lease duration.
//!
//! A new leader has already tracked the leases as a member, so an election does not extend a dead
//! worker's lease. However, a new leader first gives live workers time to renew.
//!
//! A member can only see a lease after it was granted, so no lease is revoked early. If a lease was
//! renewed in the meantime, the cluster rejects its revocation.

use crate::limits::Pace;
use crate::runtime::duty::Duty;
use crate::runtime::shared::Shared;
use crate::runtime::status::{ActorKind, REQUESTED_PANIC};
use crate::runtime::supervisor::Supervised;
use crate::runtime::task::every;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, Response};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::tokens::{Epoch, JobId};
use kedge_state::row::StateError;
use kedge_state::{job, schedule, version};
use kedge_storage::kv::View;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// A lease's job, epoch and end time.
type LeaseVersion = (JobId, Epoch, Timestamp);

/// Tracks how long each lease has been unchanged, on the local monotonic clock.
#[derive(Debug, Default)]
struct Stopwatch {
    seen: BTreeMap<LeaseVersion, Instant>,
    leads_since: Option<Instant>,
}

impl Stopwatch {
    /// Records the leases that exist at `now`.
    fn observe(&mut self, held: Vec<LeaseVersion>, is_leader: bool, now: Instant) {
        let mut before = std::mem::take(&mut self.seen);
        for lease in held {
            let since = before.remove(&lease).unwrap_or(now);
            self.seen.insert(lease, since);
        }
        self.leads_since = is_leader.then(|| self.leads_since.unwrap_or(now));
    }

    /// Returns the leases to revoke; none unless this node has been the leader long enough.
    fn silent(&self, pace: &Pace, now: Instant) -> Vec<LeaseVersion> {
        let is_patient = |since: &Instant| now.duration_since(*since) >= pace.patience;
        if !self.leads_since.as_ref().is_some_and(is_patient) {
            return Vec::new();
        }
        let silence = pace.lease + pace.slack;
        let is_silent = |since: &Instant| now.duration_since(*since) >= silence;
        let silent = self.seen.iter().filter(|(_, since)| is_silent(since));
        silent.map(|(lease, _)| *lease).take(PAGE_ROWS_MAX).collect()
    }
}

pub enum Message {
    /// The timer fired.
    Tick,
    Panic,
}

pub struct State {
    shared: Arc<Shared>,
    duty: watch::Receiver<Duty>,
    stopwatch: Stopwatch,
    timer: JoinHandle<()>,
}

pub struct LeaseWatch;

impl Supervised for LeaseWatch {
    const KIND: ActorKind = ActorKind::Monitor;
    const PANIC: Message = Message::Panic;
}

impl Actor for LeaseWatch {
    type Msg = Message;
    type State = State;
    type Arguments = (Arc<Shared>, watch::Receiver<Duty>);

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        (shared, duty): Self::Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let timer = every(shared.pace.watch, move || myself.cast(Message::Tick).is_ok());
        Ok(State { shared, duty, stopwatch: Stopwatch::default(), timer })
    }

    async fn handle(
        &self,
        _myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Tick => {}
            Message::Panic => panic!("{REQUESTED_PANIC}"),
        }

        // A worker never becomes the leader, so it need not track leases.
        if !state.duty.borrow().is_member() {
            state.stopwatch = Stopwatch::default();
            return Ok(());
        }
        let shared = &state.shared;
        let held = shared.handle.read(leases)?;
        let now = Instant::now();
        state.stopwatch.observe(held, shared.handle.is_leader(), now);
        let silent = state.stopwatch.silent(&shared.pace, now);
        if !silent.is_empty() {
            revoke(shared, silent).await;
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _myself: ActorRef<Message>,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        state.timer.abort();
        Ok(())
    }
}

/// Returns all leases. The cluster has at most one lease per permit, so there are at most a few
/// dozen.
fn leases(view: &dyn View) -> Result<Vec<LeaseVersion>, StateError> {
    let mut held = Vec::new();
    for id in schedule::leased(view, PAGE_ROWS_MAX)? {
        if let Some(job) = job::get(view, id)?
            && let Some(lease) = job.lease
        {
            held.push((job.id, job.epoch, lease.until));
        }
    }
    Ok(held)
}

async fn revoke(shared: &Shared, held: Vec<LeaseVersion>) {
    let jobs: Vec<u64> = held.iter().map(|(job, _, _)| job.0).collect();
    let take = Command::ExpireHeld { held };
    let level = shared.handle.read(version::level);
    // A single node on an older cluster version can only expire leases by its own clock.
    let take =
        if level.is_ok_and(|level| level >= take.level()) { take } else { Command::ExpireLeases };
    match shared.propose(take).await {
        Ok(Response::Count(0)) => {}
        Ok(Response::Count(count)) => {
            shared.metrics.leases_taken_over(count);
            tracing::warn!(count, ?jobs, "revoked leases of unresponsive workers");
        }
        Ok(_) => {}
        // The next check finds these leases again.
        Err(error) => tracing::warn!(%error, "failed to revoke leases"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const S: Duration = Duration::from_secs(1);

    fn lease(job: u64, epoch: u64, until: i64) -> LeaseVersion {
        (JobId(job), Epoch(epoch), Timestamp(until))
    }

    fn after(start: Instant, seconds: u32) -> Instant {
        start + S * seconds
    }

    #[test]
    fn a_lease_that_does_not_move_for_its_length_is_silent() {
        let (pace, start) = (Pace::default(), Instant::now());
        let mut watch = Stopwatch::default();
        for second in 0..=15 {
            let renewed = lease(2, 1, i64::from(second));
            watch.observe(vec![lease(1, 1, 0), renewed], true, after(start, second));
            assert_eq!(watch.silent(&pace, after(start, second)), [], "after {second} s");
        }
        let late = after(start, 16);
        watch.observe(vec![lease(1, 1, 0), lease(2, 1, 16)], true, late);
        assert_eq!(watch.silent(&pace, late), [lease(1, 1, 0)]);
    }

    #[test]
    fn ends_of_leases_are_names_and_not_times() {
        let (pace, start) = (Pace::default(), Instant::now());
        let mut watch = Stopwatch::default();
        let day = 86_400_000;
        // The leader's clock jumps one day forward and then two back. Every renewal still counts,
        // and an end time in the past has no effect.
        for (second, until) in [(0, 0), (5, day), (10, -day), (15, -day + 1), (20, -day + 2)] {
            watch.observe(vec![lease(1, 1, until)], true, after(start, second));
            assert_eq!(watch.silent(&pace, after(start, second)), []);
        }
    }

    #[test]
    fn another_epoch_starts_afresh() {
        let (pace, start) = (Pace::default(), Instant::now());
        let mut watch = Stopwatch::default();
        watch.observe(vec![lease(1, 1, 7)], true, start);
        watch.observe(vec![lease(1, 2, 7)], true, after(start, 14));
        assert_eq!(watch.silent(&pace, after(start, 20)), []);
        assert_eq!(watch.silent(&pace, after(start, 30)), [lease(1, 2, 7)]);
    }

    #[test]
    fn followers_watch_and_a_new_leader_waits_for_the_living_only() {
        let (pace, start) = (Pace::default(), Instant::now());
        let mut watch = Stopwatch::default();
        for second in 0..12 {
            watch.observe(vec![lease(1, 1, 0)], false, after(start, second));
        }
        assert_eq!(watch.silent(&pace, after(start, 60)), [], "only the leader takes back");
        watch.observe(vec![lease(1, 1, 0)], true, after(start, 12));
        assert_eq!(watch.silent(&pace, after(start, 18)), [], "silent, but it may only now renew");
        assert_eq!(watch.silent(&pace, after(start, 19)), [lease(1, 1, 0)]);
        watch.observe(vec![lease(1, 1, 0)], false, after(start, 20));
        watch.observe(vec![lease(1, 1, 0)], true, after(start, 21));
        assert_eq!(watch.silent(&pace, after(start, 22)), [], "a second term begins anew");
    }
}
