//! Keeps a registry that stops sending from occupying the analyzer pool or a remote worker.
//!
//! A pull is *stalled* while it has received nothing for [`STALL_TIMEOUT`]. The first stalled pull of
//! a registry continues until its normal timeouts, but does not count against the pool's permits. A
//! further one is postponed if jobs of other registries are waiting, and so are the registry's next
//! jobs. Some proxies are slow to send a layer's first byte, so no pull fails because of a stall.

use crate::limits::{STALL_PAUSE, STALL_POLL_INTERVAL, STALL_TIMEOUT};
use crate::runtime::fault::Fault;
use crate::runtime::pool::JobError;
use kedge_model::tokens::AccountName;
use kedge_source::progress::Progress;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use tokio::time::Instant;

/// An account and a registry host. Each account has its own proxy and mirrors.
pub(crate) type Origin = (AccountName, String);

/// Follows one pull's progress.
pub(crate) struct Activity(Mutex<ActivityState>);

struct ActivityState {
    last_step: Instant,
    is_resolved: bool,
    open_layer_count: usize,
}

impl Default for Activity {
    fn default() -> Self {
        let state =
            ActivityState { last_step: Instant::now(), is_resolved: false, open_layer_count: 0 };
        Self(Mutex::new(state))
    }
}

impl Activity {
    pub(crate) fn record(&self, step: &Progress) {
        let mut state = self.0.lock();
        state.last_step = Instant::now();

        match step {
            Progress::Resolved { .. } => state.is_resolved = true,
            Progress::LayerStarted { .. } => state.open_layer_count += 1,
            Progress::LayerDone { .. } => {
                state.open_layer_count = state.open_layer_count.saturating_sub(1)
            }
            Progress::Squashing => state.open_layer_count = 0,
            Progress::LayerCached { .. } | Progress::LayerRead { .. } => {}
        }
    }

    /// Waiting for memory, and the work after the last layer, do not depend on the registry.
    fn is_stalled(&self) -> bool {
        let state = self.0.lock();
        let needs_registry = !state.is_resolved || state.open_layer_count > 0;
        needs_registry && state.last_step.elapsed() >= STALL_TIMEOUT
    }
}

/// The stalled registries of one node or remote worker.
#[derive(Default)]
pub(crate) struct Stalls {
    /// The registries that have a stalled pull without a permit.
    exempt: Mutex<HashSet<Origin>>,
    /// The time until which each registry's jobs are postponed.
    paused_until: Mutex<HashMap<Origin, Instant>>,
}

/// Exempts one pull from the permits until it is dropped.
struct Exemption<'a>(&'a Stalls, &'a Origin);

impl Drop for Exemption<'_> {
    fn drop(&mut self) {
        self.0.exempt.lock().remove(self.1);
    }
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
        tokio::select! {
            biased;
            () = self.watch(origin, activity, are_others_waiting) => Err(postponed(&origin.1)),
            result = pull => Ok(result?),
        }
    }

    /// Follows a pull, and returns when it must be postponed.
    async fn watch<F: Future<Output = bool>>(
        &self,
        origin: &Origin,
        activity: &Activity,
        are_others_waiting: impl Fn() -> F,
    ) {
        if self.is_paused(origin) {
            return;
        }

        let mut exemption = None;
        loop {
            tokio::time::sleep(STALL_POLL_INTERVAL).await;
            if !activity.is_stalled() {
                exemption = None;
                continue;
            }

            exemption = exemption.or_else(|| self.try_exempt(origin));
            if exemption.is_none() && are_others_waiting().await {
                self.paused_until.lock().insert(origin.clone(), Instant::now() + STALL_PAUSE);
                return;
            }
        }
    }

    fn try_exempt<'a>(&'a self, origin: &'a Origin) -> Option<Exemption<'a>> {
        let is_first = self.exempt.lock().insert(origin.clone());
        is_first.then(|| Exemption(self, origin))
    }

    /// A pause ends early if the registry's first stalled pull continues or ends.
    fn is_paused(&self, origin: &Origin) -> bool {
        let mut paused_until = self.paused_until.lock();
        paused_until
            .retain(|origin, until| *until > Instant::now() && self.exempt.lock().contains(origin));
        paused_until.contains_key(origin)
    }
}

/// The error postpones the job without counting the attempt.
fn postponed(registry: &str) -> JobError {
    let message = format!("pulls from registry {registry} are stalled; other registries go first");
    let fault = Fault::transient("registry_timeout", 504, message);
    JobError { wait: Some(STALL_PAUSE), ..fault.into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use std::future::ready;
    use std::pin::{Pin, pin};

    fn origin(host: &str) -> Origin {
        ("admin".into(), host.to_owned())
    }

    /// Returns true if the watch ends within twice the timeout.
    async fn is_postponed(watch: Pin<&mut impl Future<Output = ()>>) -> bool {
        tokio::time::timeout(STALL_TIMEOUT * 2, watch).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_stalled_pull_is_exempt_until_it_continues() {
        let stalls = Stalls::default();
        let origin = origin("slow.example");
        let activity = Activity::default();
        let mut watch = pin!(stalls.watch(&origin, &activity, || ready(true)));

        assert!(!is_postponed(watch.as_mut()).await);
        assert_eq!(stalls.exempt_count(), 1);

        // The pull now waits for memory.
        activity.record(&Progress::Resolved { layers: 1, bytes: 9 });
        assert!(!is_postponed(watch.as_mut()).await);
        assert_eq!(stalls.exempt_count(), 0);

        activity.record(&Progress::LayerStarted { index: 0, bytes: 9 });
        assert!(!is_postponed(watch.as_mut()).await);
        assert_eq!(stalls.exempt_count(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn further_pulls_give_way_only_to_other_registries() {
        let stalls = Stalls::default();
        let slow = origin("slow.example");
        let healthy = origin("healthy.example");
        let activity = Activity::default();
        let watch = |origin, are_others_waiting| {
            stalls.watch(origin, &activity, move || ready(are_others_waiting))
        };
        let mut first = Box::pin(watch(&slow, true));
        assert!(!is_postponed(first.as_mut()).await);

        assert!(!is_postponed(pin!(watch(&slow, false))).await);
        assert!(is_postponed(pin!(watch(&slow, true))).await);

        assert!(watch(&slow, false).now_or_never().is_some(), "the next job does not start");
        assert!(watch(&healthy, true).now_or_never().is_none());

        drop(first);
        assert!(watch(&slow, false).now_or_never().is_none(), "the pause has ended");
    }
}
