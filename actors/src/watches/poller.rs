//! The actor that polls one registry. It owns the agenda, the request limits and the backoffs.

use super::agenda::{Agenda, DueCheck, Item};
use super::check::{Reason, failure};
use super::plan::{Plan, WatchEntry};
use super::{Watches, schedule};
use crate::limits::{
    WATCH_CHECK_TIMEOUT, WATCH_RECORD_INTERVAL_MS, WATCH_REQUESTS_MAX, WATCH_ROUND_MAX,
    WATCH_TAKEOVER_MS,
};
use crate::runtime::fault::Fault;
use crate::runtime::task::catch_panic;
use futures::{StreamExt as _, stream};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::image::Failure;
use kedge_model::limits::WATCH_CHECKS_MAX;
use kedge_model::subscription::{Change, SubscriptionTarget, WatchedRepository};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::subscription;
use parking_lot::Mutex;
use std::sync::Arc;

/// The result of checking a repository.
type Check = (AccountName, SubscriptionTarget, WatchedRepository);

/// A summary of a tag list.
pub(super) struct TagListSummary {
    /// Total number of tags.
    pub(super) tags: usize,
    /// Number of selected tags.
    pub(super) chosen: usize,
    /// Blob with the tags that existed at the first check.
    pub(super) first: Option<Digest>,
}

/// The actor's state. The first round builds it from the replicated state. The locks are for the
/// concurrent checks of a round.
#[derive(Default)]
pub(super) struct State {
    /// The plan that the agenda reflects.
    plan: Arc<Plan>,
    pub(super) agenda: Mutex<Agenda>,
    /// The results that are not stored yet.
    checks: Mutex<Vec<Check>>,
}

/// One round of checks.
pub(super) struct Poller<'a> {
    pub(super) watches: &'a Watches,
    pub(super) state: &'a mut State,
}

impl<'a> Poller<'a> {
    pub(super) const fn new(watches: &'a Watches, state: &'a mut State) -> Self {
        Self { watches, state }
    }

    /// Runs the due checks and returns their number.
    pub(super) async fn round(mut self, host: &str) -> Result<u64, Fault> {
        let plan = self.watches.plans()?.by_host.get(host).cloned().unwrap_or_default();
        if !Arc::ptr_eq(&plan, &self.state.plan) {
            self.update_agenda(plan)?;
        }

        let due = self.state.agenda.lock().due(self.watches.now());
        let count = due.len() as u64;
        let checks =
            stream::iter(due).for_each_concurrent(WATCH_REQUESTS_MAX, |due| self.run_check(due));
        if tokio::time::timeout(WATCH_ROUND_MAX, checks).await.is_err() {
            tracing::debug!(registry = host, "registry checks timed out, deferring the rest");
        }

        self.store_checks().await?;
        Ok(count)
    }

    fn update_agenda(&mut self, plan: Arc<Plan>) -> Result<(), StateError> {
        let now = self.watches.now();
        let before = &self.state.plan;
        let agenda = self.state.agenda.get_mut();

        for repository in before.keys().filter(|repository| !plan.contains_key(*repository)) {
            agenda.retain(repository, |_| false);
        }

        for (repository, watched) in plan.iter() {
            let old = before.get(repository);
            if old == Some(watched) {
                continue;
            }

            let is_other = old.map(|old| &old.watch) != Some(&watched.watch);
            agenda.retain(repository, |item| {
                let tag = &item.place.tag;
                watched.tags.contains(tag) || (!is_other && !watched.ignored.contains(tag))
            });

            // The stored status is from before a restart, from another leader or from the old watch.
            let inherited = if is_other { self.watches.stored_failure(repository)? } else { None };
            if watched.watch.is_some() {
                agenda.put(Arc::new(repository.clone()), now, now);
                if let Some(failure) = &inherited {
                    agenda.failures.inherit(repository.clone(), failure.clone());
                }
            }

            let many = schedule::sleeping_ms(watched.tags.len());
            for tag in &watched.tags {
                let place = SubscriptionTarget { tag: tag.clone(), ..repository.place.clone() };
                let item = Arc::new(Item { place, ..repository.clone() });
                let sleeping = agenda.sleeping_ms().max(many);
                let due = self.watches.seen(&item)?.map_or(now, |seen| {
                    next_check(&item, seen.moved_at, now - WATCH_TAKEOVER_MS, sleeping)
                });
                agenda.follow(item, due, inherited.as_ref(), now);
            }
        }

        self.state.plan = plan;
        Ok(())
    }

    pub(super) fn watched(&self, item: &Item) -> Option<&WatchEntry> {
        self.state.plan.get(&item.repository())
    }

    /// Returns true if the repository's status comes from checking its tag list.
    fn has_list(&self, item: &Item) -> bool {
        self.watched(item).is_some_and(|entry| entry.watch.is_some())
    }

    /// Runs one check and reschedules it.
    async fn run_check(&self, due: DueCheck) {
        let (item, reason) = match due {
            DueCheck::Check(item) | DueCheck::Find(item, false) => (item, Reason::Due),
            DueCheck::Find(item, true) => (item, Reason::FirstCheck),
        };
        let check = async {
            if item.is_list() {
                self.check_list(&item).await
            } else {
                self.check_tag(&item, reason).await
            }
        };

        // A response that causes a panic would cause it again after every restart.
        let result = match tokio::time::timeout(WATCH_CHECK_TIMEOUT, catch_panic(check)).await {
            Ok(Ok(result)) => result,
            Ok(Err(panic)) => {
                Err(Fault::permanent("panicked", 500, format!("the check panicked: {panic}")))
            }
            Err(_) => {
                let text = format!("request to registry {} timed out", item.place.registry);
                Err(Fault::transient("registry_timeout", 504, text))
            }
        };

        match result {
            Ok(next) => {
                let now = self.watches.now();
                let mut agenda = self.state.agenda.lock();
                agenda.answered(&item, now);
                agenda.again(&item, next, now);
            }
            Err(fault) => self.failed(&item, &fault),
        }
    }

    /// Checks a tag, and returns when it is due again.
    async fn check_tag(&self, item: &Item, reason: Reason) -> Result<i64, Fault> {
        let exists = self.watches.check_tag(item, reason).await?;

        // Without a tag list, nothing else corrects a recovery that could not be stored.
        let has_recovered = self.state.agenda.lock().failures.clear(item);
        if has_recovered || (!self.has_list(item) && self.watches.stored_failure(item)?.is_some()) {
            let remaining = self.state.agenda.lock().failures.of_repository(item);
            self.note(item, None, remaining)?;
        }

        let sleeping = self.state.agenda.lock().sleeping_ms();
        let now = self.watches.now();
        if !exists {
            return Ok(now + sleeping);
        }

        let moved_at = self.watches.seen(item)?.map_or(Timestamp(0), |seen| seen.moved_at);
        Ok(next_check(item, moved_at, now, sleeping))
    }

    fn failed(&self, item: &Arc<Item>, fault: &Fault) {
        let SubscriptionTarget { registry, repository, .. } = &item.place;
        tracing::debug!(registry, repository, code = fault.code, "failed to check registry");
        if is_of_cluster(&fault.code) {
            // Not the registry's fault. The check is due again in a minute.
            return;
        }

        let mut named = fault.clone();
        if !item.is_list() {
            named.message = format!("tag {}: {}", item.place.tag, fault.message);
        }

        let now = self.watches.now();
        let mut agenda = self.state.agenda.lock();
        agenda.postpone(item, fault, now);
        agenda.failures.record(Arc::clone(item), failure(&named), now);
        let shown = agenda.failures.of_repository(item);
        drop(agenda);

        if let Err(error) = self.note(item, None, shown) {
            tracing::warn!(%error, "failed to read the status of a watched repository");
        }
    }

    /// Queues the result of a repository check for storage, if it changed or the stored one is old.
    pub(super) fn note(
        &self,
        item: &Item,
        list: Option<TagListSummary>,
        failure: Option<Failure>,
    ) -> Result<(), StateError> {
        let (account, place) = (item.account.clone(), item.place.without_tag());
        let mut checks = self.state.checks.lock();
        let queued = checks.iter().rfind(|check| check.0 == account && check.1 == place);
        let before = match queued {
            Some((_, _, queued)) => Some(queued.clone()),
            None => self.watches.stored_status(item)?,
        };

        let kept = before.as_ref().map_or((0, 0), |it| (it.tag_count, it.chosen_count));
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let (tag_count, chosen_count) =
            list.as_ref().map_or(kept, |list| (count(list.tags), count(list.chosen)));
        let first_tags = list.and_then(|list| list.first);
        let checked_at = self.watches.shared.now();
        let now = WatchedRepository { checked_at, tag_count, chosen_count, failure, first_tags };

        let needs_storing = before.is_none_or(|before| {
            checked_at.0.saturating_sub(before.checked_at.0) > WATCH_RECORD_INTERVAL_MS
                || (before.tag_count, before.chosen_count) != (tag_count, chosen_count)
                || (before.first_tags.is_none() && first_tags.is_some())
                || before.failure != now.failure
        });
        if needs_storing {
            checks.push((account, place, now));
        }
        Ok(())
    }

    /// Stores the changed results of repository checks.
    async fn store_checks(&mut self) -> Result<(), Fault> {
        let checks = std::mem::take(self.state.checks.get_mut());
        for batch in checks.chunks(WATCH_CHECKS_MAX) {
            self.watches.propose(Change::Checked(batch.to_vec())).await?;
        }
        Ok(())
    }
}

impl Watches {
    /// Returns the stored result of the latest check of the item's repository.
    fn stored_status(&self, item: &Item) -> Result<Option<WatchedRepository>, StateError> {
        let place = item.place.without_tag();
        self.shared.handle.read(|view| subscription::repository(view, &item.account, &place))
    }

    fn stored_failure(&self, item: &Item) -> Result<Option<Failure>, StateError> {
        Ok(self.stored_status(item)?.and_then(|status| status.failure))
    }
}

/// Returns true if an error code originates in this cluster, not in the registry.
fn is_of_cluster(code: &str) -> bool {
    matches!(
        code,
        "unavailable"
            | "disk_full"
            | "stopping"
            | "starting"
            | "state_unreadable"
            | "document_unavailable"
            | "document_unreadable"
    )
}

/// Returns the first time after `after` at which a tag is due.
pub(super) fn next_check(item: &Item, moved_at: Timestamp, after: i64, sleeping_ms: i64) -> i64 {
    let interval = schedule::interval_ms(after.saturating_sub(moved_at.0), sleeping_ms);
    schedule::next_ms(&item.account.0, &item.place, after, interval)
}
