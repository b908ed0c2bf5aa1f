//! Watches poll registries for new and changed tags, and add their images automatically.
//!
//! The leader runs the checks (`check`). Its schedule (`agenda`, `schedule`) is in memory only and
//! derives from names and the clock, so a new leader continues it. Observed digests are stored in
//! the state, which accepts each change once. A push notification (`push`) is handled by the node
//! that receives it.

mod agenda;
mod artifacts;
mod budget;
mod check;
pub mod choice;
mod machines;
mod preview;
mod push;
mod references;
mod running;
mod schedule;

pub use machines::Machines;
pub use preview::Preview;
pub use push::{Push, PushOutcome};
pub use running::{ANALYZE_RUNNING, RunningAnalysis};

use crate::limits::{PUSHES_MAX, WATCH_REQUESTS_MAX, WATCH_ROUND_MAX, WATCH_TAKEOVER_MS};
use crate::registries::lookup::Registries;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use agenda::{Agenda, DueCheck, Item};
use futures::StreamExt as _;
use futures::stream;
use kedge_artifact::image::Platform;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, Response, entities};
use kedge_model::limits::WATCH_CHECKS_MAX;
use kedge_model::subscription::{
    Answer, Change, SubscriptionKind, SubscriptionState, SubscriptionTarget, Watch,
    WatchedRepository, WatchedTag,
};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{account, subscription};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Semaphore;

/// Defaults for automatically added images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Defaults {
    /// The platform to select from an image index.
    pub platform: Platform,
    /// Maximum compressed image size; 0 for no limit.
    pub image_bytes_max: u64,
}

/// A repository that is watched or has watched tags.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct WatchEntry {
    watch: Option<Watch>,
    /// Tags with their own subscription.
    tags: BTreeSet<String>,
    /// Tags that are not checked although the watch follows tags.
    ignored: BTreeSet<String>,
}

type Plan = HashMap<Item, Arc<WatchEntry>>;

/// The result of checking a repository.
type Check = (AccountName, SubscriptionTarget, WatchedRepository);

/// Polls registries for all watches. Cheap to share.
pub struct Watches {
    shared: Arc<Shared>,
    registries: Arc<Registries>,
    defaults: OnceLock<Defaults>,
    agenda: Mutex<Agenda>,
    /// The watched repositories, and the state revision that they were read at.
    plan: Mutex<(Option<u64>, Arc<Plan>)>,
    checks: Mutex<Vec<Check>>,
    pushes: Arc<Semaphore>,
    running: Mutex<running::Memory>,
}

impl Watches {
    pub(crate) fn new(shared: Arc<Shared>, registries: Arc<Registries>) -> Self {
        Self {
            shared,
            registries,
            defaults: OnceLock::new(),
            agenda: Mutex::default(),
            plan: Mutex::default(),
            checks: Mutex::default(),
            pushes: Arc::new(Semaphore::new(PUSHES_MAX)),
            running: Mutex::default(),
        }
    }

    /// Sets the defaults. Nothing is checked before this call, and only the first call has an
    /// effect.
    pub fn set_defaults(&self, defaults: Defaults) {
        // A second call would pass the same values.
        let _ = self.defaults.set(defaults);
    }

    fn now(&self) -> i64 {
        self.shared.now().0
    }

    /// Runs the due checks and returns their number.
    pub(crate) async fn round(&self) -> Result<u64, Fault> {
        if self.defaults.get().is_none() {
            return Ok(0);
        }
        self.refresh()?;
        let due = self.agenda.lock().due(self.now());
        let count = due.iter().map(Vec::len).sum::<usize>() as u64;
        let of_host = |due: Vec<DueCheck>| {
            stream::iter(due).for_each_concurrent(WATCH_REQUESTS_MAX, |due| self.run_check(due))
        };
        let all = stream::iter(due).for_each_concurrent(None, of_host);
        if tokio::time::timeout(WATCH_ROUND_MAX, all).await.is_err() {
            tracing::debug!("registry checks timed out, deferring the rest");
        }
        self.report().await?;
        Ok(count)
    }

    /// Updates the agenda to match the current watches.
    fn refresh(&self) -> Result<(), Fault> {
        let revision = self.shared.handle.read(subscription::revision)?;
        let (known, before) = self.plan.lock().clone();
        if known == Some(revision) {
            return Ok(());
        }
        let plan = Arc::new(self.read_plan()?);
        let now = self.now();
        let mut agenda = self.agenda.lock();
        for (repository, _) in before.iter().filter(|(item, _)| !plan.contains_key(*item)) {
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
            if watched.watch.is_some() {
                agenda.put(Arc::new(repository.clone()), now, now);
            }
            let many = schedule::sleeping_ms(watched.tags.len());
            for tag in &watched.tags {
                let place = SubscriptionTarget { tag: tag.clone(), ..repository.place.clone() };
                let item = Arc::new(Item { place, ..repository.clone() });
                let seen = self.seen(&item)?;
                let sleeping = agenda.sleeping_ms(&item.place.registry).max(many);
                let due = seen.map_or(now, |seen| {
                    next_check(&item, &seen, now - WATCH_TAKEOVER_MS, sleeping)
                });
                agenda.add(item, due, now);
            }
        }
        drop(agenda);
        *self.plan.lock() = (Some(revision), plan);
        Ok(())
    }

    fn read_plan(&self) -> Result<Plan, StateError> {
        self.shared.handle.read(|view| {
            let mut plan: HashMap<Item, WatchEntry> = HashMap::new();
            for account in account::list(view)? {
                if account.state != AccountState::Enabled {
                    continue;
                }
                let kinds = [SubscriptionKind::RepoUpdate, SubscriptionKind::TagUpdate];
                for kind in kinds {
                    for row in subscription::list(view, &account.name, kind)? {
                        let place = row.place.without_tag();
                        let item = Item { account: account.name.clone(), place };
                        let is_active = row.state == SubscriptionState::Active;
                        let is_tag = !row.place.tag.is_empty();
                        if !is_active && !is_tag {
                            continue;
                        }
                        let watched = plan.entry(item).or_default();
                        match (is_tag, is_active) {
                            (false, _) => watched.watch = row.watch,
                            (true, true) => drop(watched.tags.insert(row.place.tag)),
                            (true, false) => drop(watched.ignored.insert(row.place.tag)),
                        }
                    }
                }
            }
            plan.retain(|_, watched| watched.watch.is_some() || !watched.tags.is_empty());
            Ok(plan.into_iter().map(|(item, watched)| (item, Arc::new(watched))).collect())
        })
    }

    fn seen(&self, item: &Item) -> Result<Option<WatchedTag>, StateError> {
        self.shared.handle.read(|view| subscription::seen(view, &item.account, &item.place))
    }

    fn watched(&self, item: &Item) -> Option<Arc<WatchEntry>> {
        self.plan.lock().1.get(&item.repository()).cloned()
    }

    /// Stores the changed results of repository checks.
    async fn report(&self) -> Result<(), Fault> {
        let mut checks = std::mem::take(&mut *self.checks.lock());
        while !checks.is_empty() {
            let remaining = checks.split_off(checks.len().min(WATCH_CHECKS_MAX));
            self.propose(Change::Checked(checks)).await?;
            checks = remaining;
        }
        Ok(())
    }

    async fn propose(&self, change: Change) -> Result<Answer, Fault> {
        let change = entities::Change::Subscription(change);
        let response = self.shared.propose(Command::Entity(Box::new(change))).await?;
        if let Response::Entity(answer) = response
            && let entities::Answer::Subscription(answer) = *answer
        {
            return Ok(answer);
        }
        Err(Fault::permanent("unexpected_answer", 500, "unexpected response to the command"))
    }

    /// Backs off an account's requests to an unresponsive registry.
    fn back_off(&self, item: &Item, fault: &Fault) {
        let wanted = Duration::from_secs(u64::from(fault.retry_after_s.unwrap_or_default()));
        let wanted_ms = i64::try_from(wanted.as_millis()).unwrap_or(i64::MAX);
        let now = self.now();
        self.agenda.lock().back_off(item, wanted_ms, now);
    }
}

/// Returns the first time after `after` at which a tag is due.
fn next_check(item: &Item, seen: &WatchedTag, after: i64, sleeping_ms: i64) -> i64 {
    let interval = schedule::interval_ms(after.saturating_sub(seen.moved_at.0), sleeping_ms);
    schedule::next_ms(&item.account.0, &item.place, after, interval)
}
