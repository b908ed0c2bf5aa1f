//! Copies the replicated first-seen times into a table.

use super::asset::Asset;
use super::record::Record;
use super::table::Table;
use crate::limits::{NEW_REPOSITORY_MS, REPOSITORIES_AT_A_TIME};
use crate::runtime::shared::Shared;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::first_seen::{FindingKey, Seconds, Sighting};
use kedge_model::tokens::AccountName;
use kedge_state::first_seen;
use kedge_state::row::StateError;
use std::cell::LazyCell;
use std::collections::HashMap;

/// Number of items that are scanned before a binary search.
const NEAR: usize = 24;

/// When a finding was first seen. The derived order puts the earliest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FirstSeen {
    pub at: Seconds,
    pub is_estimate: bool,
}

impl FirstSeen {
    /// Returns the time for a finding that has no sighting. In a tracked repository, it is new.
    /// Otherwise it has existed since the asset was added or the vulnerability was published.
    pub(super) fn unrecorded(
        asset: &Asset,
        record: &Record,
        is_tracked: bool,
        now: Timestamp,
    ) -> Self {
        if is_tracked || asset.added_at > now.plus_ms(-NEW_REPOSITORY_MS) {
            return Self { at: now.into(), is_estimate: false };
        }
        let since = asset.added_at.max(record.published.unwrap_or_default());
        Self { at: since.min(now).into(), is_estimate: true }
    }
}

/// The first-seen times of one record, sorted by asset. May include assets that no longer have it.
#[derive(Debug, Default)]
pub(super) struct Dates(Vec<(u32, FirstSeen)>);

impl Dates {
    /// Returns the time in each of the assets.
    pub(super) fn of<'a>(&'a self, assets: &'a Numbers) -> impl Iterator<Item = (u32, FirstSeen)> {
        let mut rest = self.0.as_slice();
        assets.iter().filter_map(move |asset| {
            // The asset is usually among the next few items.
            let near = rest.iter().take(NEAR).position(|(own, _)| *own >= asset);
            rest = &rest[near.unwrap_or_else(|| rest.partition_point(|(own, _)| *own < asset))..];
            let found = rest.first().copied().filter(|(own, _)| *own == asset)?;
            rest = &rest[1..];
            Some(found)
        })
    }

    fn set(&mut self, dates: impl Iterator<Item = (u32, FirstSeen)>) {
        let sorted = self.0.len();
        for (asset, date) in dates {
            match self.0[..sorted].binary_search_by_key(&asset, |(own, _)| *own) {
                Ok(position) => self.0[position].1 = date,
                Err(_) => self.0.push((asset, date)),
            }
        }
        if !self.0[sorted.saturating_sub(1)..].is_sorted() {
            self.0.sort();
        }
    }
}

/// Follows the changes to an account's sightings.
#[derive(Default)]
pub(super) struct DateReader {
    revision: u64,
    /// Tracked repositories that had no assets when they were read.
    pub(super) empty_repositories: Vec<String>,
}

impl DateReader {
    /// Dates the findings of all checked assets that are new or whose sightings changed. Blocks.
    pub(super) fn update(
        &mut self,
        table: &mut Table,
        shared: &Shared,
        account: &AccountName,
    ) -> Result<(), StateError> {
        let is_first = self.revision == 0;
        loop {
            let read = |view: &dyn kedge_storage::kv::View| {
                first_seen::changed_since(view, account, self.revision, REPOSITORIES_AT_A_TIME)
            };
            let changed = shared.handle.read(read)?;
            let Some((last, _)) = changed.last() else { break };
            self.revision = *last;
            for (_, repository) in changed {
                let assets: Numbers = table.in_repository(&repository).iter().collect();
                if assets.is_empty() && is_first {
                    self.empty_repositories.push(repository);
                }
                table.dated -= assets;
            }
        }
        let undated: Vec<u32> = (&table.checked - &table.dated).into_iter().collect();
        for assets in undated.chunks(REPOSITORIES_AT_A_TIME) {
            date(table, shared, account, &assets.iter().collect())?;
        }
        Ok(())
    }
}

fn date(
    table: &mut Table,
    shared: &Shared,
    account: &AccountName,
    numbers: &Numbers,
) -> Result<(), StateError> {
    let assets: Vec<_> = numbers.iter().map(|it| (it, table.asset(it).clone())).collect();
    let mut repositories: HashMap<&str, Option<Vec<Sighting>>> = HashMap::new();
    for name in assets.iter().flat_map(|(_, asset)| &asset.repositories) {
        if !repositories.contains_key(name.as_str()) {
            let known =
                shared.handle.read(|view| first_seen::of_repository(view, account, name))?;
            repositories.insert(name, known);
        }
    }
    let tracked = |asset: &Asset| -> Vec<&Vec<Sighting>> {
        asset.repositories.iter().filter_map(|name| repositories[name.as_str()].as_ref()).collect()
    };
    let assets: HashMap<u32, _> =
        assets.iter().map(|(number, asset)| (*number, (asset, tracked(asset)))).collect();
    let now = shared.now();
    for entry in table.entries.iter_mut().filter(|entry| entry.is_in_any(numbers)) {
        let (key, record) = (entry.key, &entry.record);
        let former_keys = LazyCell::new(|| record.former_keys().collect::<Vec<_>>());
        entry.dates.set((&entry.copies[0] & numbers).into_iter().map(|number| {
            let (asset, tracked) = &assets[&number];
            let under = |key: FindingKey| {
                let in_each = tracked.iter().filter_map(|all| {
                    let found = all[all.binary_search_by_key(&key, |it| it.key).ok()?];
                    Some(FirstSeen { at: found.first_seen, is_estimate: found.is_estimate })
                });
                in_each.min()
            };
            let recorded =
                under(key).or_else(|| former_keys.iter().filter_map(|it| under(*it)).min());

            // Only the findings of current assets are recorded.
            let is_tracked = asset.is_latest && !tracked.is_empty();
            let unrecorded = || FirstSeen::unrecorded(asset, record, is_tracked, now);
            (number, recorded.unwrap_or_else(unrecorded))
        }));
    }
    table.dated |= numbers;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_found_after_insertions_in_any_order() {
        let at =
            |second: i64| FirstSeen { at: Timestamp(second * 1000).into(), is_estimate: false };
        let mut dates = Dates::default();
        dates.set([(5, at(5)), (9, at(9))].into_iter());
        dates.set([(2, at(2)), (5, at(50)), (12, at(12))].into_iter());
        let assets = Numbers::from([1, 2, 5, 7, 12, 13]);
        let found: Vec<_> = dates.of(&assets).collect();
        assert_eq!(found, [(2, at(2)), (5, at(50)), (12, at(12))]);
    }
}
