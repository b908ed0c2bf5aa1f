//! Reads the watched repositories from the state.

use super::Watches;
use super::agenda::Item;
use kedge_model::account::AccountState;
use kedge_model::subscription::{SubscriptionKind, SubscriptionState, Watch};
use kedge_state::row::StateError;
use kedge_state::{account, subscription};
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// A repository that is watched or has watched tags.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct WatchEntry {
    pub(super) watch: Option<Watch>,
    /// Tags with their own subscription.
    pub(super) tags: BTreeSet<String>,
    /// Tags that are not checked although the watch follows tags.
    pub(super) ignored: BTreeSet<String>,
}

/// The watched repositories of one registry.
pub(super) type Plan = HashMap<Item, WatchEntry>;

/// The plans of all registries at one revision of the subscriptions.
#[derive(Default)]
pub(super) struct Plans {
    revision: Option<u64>,
    pub(super) by_host: HashMap<String, Arc<Plan>>,
}

impl Watches {
    /// Returns the current plans. They are read again only after a change.
    pub(super) fn plans(&self) -> Result<Arc<Plans>, StateError> {
        let revision = Some(self.shared.handle.read(subscription::revision)?);
        let cached = Arc::clone(&self.plans.lock());
        if cached.revision == revision {
            return Ok(cached);
        }

        let mut by_host: HashMap<String, Plan> = HashMap::new();
        for (item, entry) in self.shared.handle.read(watched_repositories)? {
            by_host.entry(item.place.registry.clone()).or_default().insert(item, entry);
        }

        let by_host = by_host.into_iter().map(|(host, plan)| (host, Arc::new(plan))).collect();
        let plans = Arc::new(Plans { revision, by_host });
        *self.plans.lock() = Arc::clone(&plans);
        Ok(plans)
    }
}

fn watched_repositories(view: &dyn View) -> Result<Plan, StateError> {
    let mut plan = Plan::new();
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
    Ok(plan)
}
