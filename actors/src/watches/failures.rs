//! The failed checks at one registry. They determine the status of each watched repository.

use super::agenda::Item;
use kedge_model::image::Failure;
use kedge_model::tokens::AccountName;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

struct FailedItem {
    failure: Failure,
    /// The time of the first of its consecutive failures.
    since: i64,
}

#[derive(Default)]
pub(super) struct Failures {
    /// The items whose latest check failed.
    items: BTreeMap<Arc<Item>, FailedItem>,
    /// The stored failures of repositories whose tags have not been listed yet. The stored status
    /// does not identify the item that failed, so it applies to every tag until that tag is read.
    inherited: HashMap<Item, Failure>,
    /// The time of each account's latest successful check.
    answered_at: HashMap<AccountName, i64>,
}

impl Failures {
    pub(super) fn record(&mut self, item: Arc<Item>, failure: Failure, now: i64) {
        let since = self.items.get(&item).map_or(now, |failed| failed.since);
        self.items.insert(item, FailedItem { failure, since });
    }

    /// Returns true if the item's previous check failed.
    pub(super) fn clear(&mut self, item: &Item) -> bool {
        self.items.remove(item).is_some()
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Item) -> bool) {
        self.items.retain(|item, _| keep(item));
        self.inherited.retain(|item, _| keep(item));
    }

    pub(super) fn inherit(&mut self, repository: Item, failure: Failure) {
        self.inherited.insert(repository, failure);
    }

    pub(super) fn take_inherited(&mut self, repository: &Item) -> Option<Failure> {
        self.inherited.remove(repository)
    }

    pub(super) fn record_answer(&mut self, account: &AccountName, now: i64) {
        self.answered_at.insert(account.clone(), now);
    }

    /// Returns true if another check has succeeded since the item began to fail. The registry is
    /// then available, and the problem is the item's own.
    pub(super) fn is_isolated(&self, item: &Item) -> bool {
        let answered_at = self.answered_at.get(&item.account);
        self.items.get(item).zip(answered_at).is_some_and(|(failed, at)| *at >= failed.since)
    }

    /// Returns the failure to show on the item's repository: that of the tag list, or else that of
    /// the first tag.
    pub(super) fn of_repository(&self, item: &Item) -> Option<Failure> {
        let repository = item.repository();
        let (first, failed) = self.items.range::<Item, _>(&repository..).next()?;
        first.is_in(&repository).then(|| failed.failure.clone())
    }
}
