//! Keeps a failing registry from occupying the analyzer pool or a remote worker.
//!
//! A pull is *bad* if it stalls, which means that it receives nothing for [`STALL_TIMEOUT`], or if it
//! ends in an outage of the registry. A registry is *failing* after [`BAD_PULLS_MAX`] bad pulls in a
//! row. One of its pulls always continues, and does not count against the permits. The others are
//! postponed while jobs of other registries are waiting. Some proxies are slow to send a layer's
//! first byte, so no pull fails because of a stall.

use crate::limits::{
    BAD_PULL_MEMORY, BAD_PULLS_MAX, STALL_PAUSE, STALL_POLL_INTERVAL, STALL_TIMEOUT,
};
use crate::runtime::fault::{Fault, is_outage};
use crate::runtime::pool::JobError;
use kedge_model::tokens::AccountName;
use kedge_source::progress::Progress;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::time::Duration;
use tokio::time::Instant;

/// An account and a registry host. Each account has its own proxy and mirrors.
pub(crate) type Origin = (AccountName, String);

/// Follows one pull's progress.
pub(crate) struct Activity(Mutex<ActivityState>);

struct ActivityState {
    last_step: Instant,
    is_looked_up: bool,
    open_layer_count: usize,
}

impl Default for Activity {
    fn default() -> Self {
        let state =
            ActivityState { last_step: Instant::now(), is_looked_up: false, open_layer_count: 0 };
        Self(Mutex::new(state))
    }
}

impl Activity {
    pub(crate) fn record(&self, step: &Progress) {
        let mut state = self.0.lock();
        state.last_step = Instant::now();

        match step {
            Progress::LookedUp => state.is_looked_up = true,
            Progress::LayerStarted { .. } => state.open_layer_count += 1,
            Progress::LayerDone { .. } => {
                state.open_layer_count = state.open_layer_count.saturating_sub(1)
            }
            Progress::Squashing => state.open_layer_count = 0,
            Progress::Resolved { .. }
            | Progress::LayerCached { .. }
            | Progress::LayerRead { .. } => {}
        }
    }

    /// Returns how long the pull has been waiting for the registry. Waiting for memory, and the
    /// work after the last layer, do not count.
    fn silence(&self) -> Duration {
        let state = self.0.lock();
        let needs_registry = !state.is_looked_up || state.open_layer_count > 0;
        if needs_registry { state.last_step.elapsed() } else { Duration::ZERO }
    }
}

/// A registry's bad pulls since its last good one.
struct BadPulls {
    count: u32,
    last_at: Instant,
    /// Until this time, other jobs are assumed to be waiting, which saves a search of the queue
    /// for each job.
    paused_until: Instant,
}

/// The failing registries of one node or remote worker.
#[derive(Default)]
pub(crate) struct Stalls {
    /// The registries that have a pull without a permit.
    exempt: Mutex<HashSet<Origin>>,
    bad_pulls: Mutex<HashMap<Origin, BadPulls>>,
}

impl Stalls {
    pub(crate) fn exempt_count(&self) -> usize {
        self.exempt.lock().len()
    }

    /// Runs a pull that records its progress in `activity`, unless it must be postponed.
    pub(crate) async fn run<T, F: Future<Output = bool>>(
        &self,
        origin: &Origin,
        activity: &Activity,
        are_others_waiting: impl Fn() -> F,
        pull: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, JobError> {
        let mut watch = Watch { stalls: self, origin, is_exempt: false, is_bad: false };
        if watch.must_give_way(&are_others_waiting).await {
            return Err(postponed(&origin.1));
        }

        let result = tokio::select! {
            () = watch.follow(activity, &are_others_waiting) => return Err(postponed(&origin.1)),
            result = pull => result.map_err(JobError::from),
        };

        match &result {
            Ok(_) if !watch.is_bad => drop(self.bad_pulls.lock().remove(origin)),
            Err(error) if is_outage(&error.code) => watch.count_as_bad(),
            Ok(_) | Err(_) => {}
        }
        result
    }

    fn is_failing(&self, origin: &Origin) -> bool {
        let mut bad_pulls = self.bad_pulls.lock();
        bad_pulls.retain(|_, bad| bad.last_at.elapsed() < BAD_PULL_MEMORY);
        bad_pulls.get(origin).is_some_and(|bad| bad.count >= BAD_PULLS_MAX)
    }

    fn is_paused(&self, origin: &Origin) -> bool {
        self.bad_pulls.lock().get(origin).is_some_and(|bad| bad.paused_until > Instant::now())
    }

    fn pause(&self, origin: &Origin) {
        if let Some(bad) = self.bad_pulls.lock().get_mut(origin) {
            bad.paused_until = Instant::now() + STALL_PAUSE;
        }
    }
}

/// One running pull.
struct Watch<'a> {
    stalls: &'a Stalls,
    origin: &'a Origin,
    is_exempt: bool,
    is_bad: bool,
}

impl Watch<'_> {
    /// Returns when the pull must be postponed. A pull that receives data is never postponed.
    async fn follow<F: Future<Output = bool>>(
        &mut self,
        activity: &Activity,
        are_others_waiting: &impl Fn() -> F,
    ) {
        loop {
            tokio::time::sleep(STALL_POLL_INTERVAL).await;
            let silence = activity.silence();

            if silence >= STALL_TIMEOUT {
                self.count_as_bad();
                self.try_exempt();
            } else if !self.stalls.is_failing(self.origin) {
                self.end_exemption();
            }

            if silence >= STALL_POLL_INTERVAL && self.must_give_way(are_others_waiting).await {
                return;
            }
        }
    }

    async fn must_give_way<F: Future<Output = bool>>(
        &mut self,
        are_others_waiting: &impl Fn() -> F,
    ) -> bool {
        if !self.stalls.is_failing(self.origin) || self.try_exempt() {
            return false;
        }
        if self.stalls.is_paused(self.origin) {
            return true;
        }

        let are_waiting = are_others_waiting().await;
        if are_waiting {
            self.stalls.pause(self.origin);
        }
        are_waiting
    }

    fn count_as_bad(&mut self) {
        if std::mem::replace(&mut self.is_bad, true) {
            return;
        }

        let now = Instant::now();
        let none = BadPulls { count: 0, last_at: now, paused_until: now };
        let mut bad_pulls = self.stalls.bad_pulls.lock();
        let bad = bad_pulls.entry(self.origin.clone()).or_insert(none);
        bad.count = bad.count.saturating_add(1);
        bad.last_at = now;
    }

    /// Returns false if another pull of the registry is exempt.
    fn try_exempt(&mut self) -> bool {
        self.is_exempt = self.is_exempt || self.stalls.exempt.lock().insert(self.origin.clone());
        self.is_exempt
    }

    fn end_exemption(&mut self) {
        if std::mem::take(&mut self.is_exempt) {
            self.stalls.exempt.lock().remove(self.origin);
        }
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.end_exemption();
    }
}

/// The error postpones the job without counting the attempt.
fn postponed(registry: &str) -> JobError {
    let message =
        format!("pulls from registry {registry} are stalled or failing; other registries go first");
    let fault = Fault::transient("registry_timeout", 504, message);
    JobError { wait: Some(STALL_PAUSE), ..fault.into() }
}

#[cfg(test)]
mod tests;
