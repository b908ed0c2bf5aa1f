//! Copies the replicated first-seen times into a table.

use super::asset::Asset;
use super::probe::Probe;
use super::record::{Record, State};
use super::table::{FEW_ASSETS, Table};
use crate::limits::{
    NEW_REPOSITORY_MS, RECENT_SIGHTING_MS, REPOSITORIES_AT_A_TIME, REPOSITORIES_PER_TURN,
};
use crate::runtime::shared::Shared;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::first_seen::{FindingKey, PackageNames, Seconds, Sighting};
use kedge_model::tokens::AccountName;
use kedge_state::first_seen;
use kedge_state::row::StateError;
use kedge_storage::keyspaces::Keyspace;
use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap};

/// Number of items that are scanned before a binary search.
const NEAR: usize = 24;

/// When a finding was first seen. The order puts the earliest first, and a recorded time before an
/// equal estimate. It is one number, because queries compare millions of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FirstSeen(u32);

impl FirstSeen {
    pub(super) const EARLIEST: Self = Self(0);
    pub(super) const LATEST: Self = Self(u32::MAX);

    /// 31 bits of seconds reach from 2001 to 2069.
    const FIRST_SECOND: i64 = 1_000_000_000;

    pub(super) fn new(at: Timestamp, is_estimate: bool) -> Self {
        let seconds = (at.0 / 1000 - Self::FIRST_SECOND).clamp(0, i32::MAX.into());
        Self((seconds as u32) << 1 | u32::from(is_estimate))
    }

    /// Returns the lowest value whose time is not before `time`.
    pub(super) fn not_before(time: Timestamp) -> Self {
        Self::new(time.plus_ms(999), false)
    }

    #[must_use]
    pub fn at(self) -> Seconds {
        Timestamp((Self::FIRST_SECOND + i64::from(self.0 >> 1)) * 1000).into()
    }

    #[must_use]
    pub const fn is_estimate(self) -> bool {
        self.0 & 1 == 1
    }

    /// Returns the time for a finding that has no sighting. In a tracked repository, it is new.
    /// Otherwise it has existed since the asset was added or the vulnerability was published.
    pub(super) fn unrecorded(
        asset: &Asset,
        record: &Record,
        is_tracked: bool,
        now: Timestamp,
    ) -> Self {
        if is_tracked || asset.added_at > now.plus_ms(-NEW_REPOSITORY_MS) {
            return Self::new(now, false);
        }
        let since = asset.added_at.max(record.published.unwrap_or_default());
        Self::new(since.min(now), true)
    }
}

/// The first-seen times of one record, sorted by asset. When a query runs, they are exactly those of
/// the assets that have the record.
#[derive(Debug, Default)]
pub(super) struct Dates {
    times: Vec<(u32, FirstSeen)>,
    /// The earliest and the latest time that was ever set.
    bounds: Option<(FirstSeen, FirstSeen)>,
}

impl Dates {
    pub(super) fn all(&self) -> &[(u32, FirstSeen)] {
        &self.times
    }

    /// Returns two times between which all others lie.
    pub(super) fn bounds(&self) -> (FirstSeen, FirstSeen) {
        self.bounds.unwrap_or((FirstSeen::EARLIEST, FirstSeen::LATEST))
    }

    pub(super) fn remove(&mut self, assets: &Numbers) {
        if assets.len() > FEW_ASSETS {
            return self.times.retain(|(asset, _)| !assets.contains(*asset));
        }
        for asset in assets {
            if let Ok(position) = self.times.binary_search_by_key(&asset, |(own, _)| *own) {
                self.times.remove(position);
            }
        }
    }

    /// Returns the time in each of the assets.
    pub(super) fn of<'a>(&'a self, assets: &'a Numbers) -> impl Iterator<Item = (u32, FirstSeen)> {
        let mut rest = self.times.as_slice();
        assets.iter().filter_map(move |asset| {
            // The asset is usually among the next few items.
            let near = rest.iter().take(NEAR).position(|(own, _)| *own >= asset);
            rest = &rest[near.unwrap_or_else(|| rest.partition_point(|(own, _)| *own < asset))..];
            let found = rest.first().copied().filter(|(own, _)| *own == asset)?;
            rest = &rest[1..];
            Some(found)
        })
    }

    /// `dates` is sorted by asset.
    pub(super) fn set(&mut self, dates: impl Iterator<Item = (u32, FirstSeen)>) {
        let sorted = self.times.len();
        let mut next = 0;
        for (asset, date) in dates {
            let (earliest, latest) = self.bounds.unwrap_or((date, date));
            self.bounds = Some((earliest.min(date), latest.max(date)));

            if self.times[..sorted].get(next).is_none_or(|(own, _)| *own != asset) {
                next += self.times[next..sorted].partition_point(|(own, _)| *own < asset);
            }

            if self.times[..sorted].get(next).is_some_and(|(own, _)| *own == asset) {
                self.times[next].1 = date;
                next += 1;
            } else {
                self.times.push((asset, date));
            }
        }
        if !self.times[sorted.saturating_sub(1)..].is_sorted() {
            self.times.sort();
        }
    }
}

/// The earliest time of each finding in all sightings that were read, including those of findings that
/// have left.
#[derive(Default)]
pub(super) struct EarliestSightings(HashMap<FindingKey, Seconds>);

impl EarliestSightings {
    fn add(&mut self, sightings: &[Sighting]) {
        for Sighting { key, first_seen, .. } in sightings {
            let earliest = self.0.entry(*key).or_insert(*first_seen);
            *earliest = (*earliest).min(*first_seen);
        }
    }

    fn is_before(&self, key: FindingKey, time: Timestamp) -> bool {
        self.0.get(&key).is_some_and(|earliest| *earliest < time.into())
    }
}

/// Entries that were added to assets.
#[derive(Default)]
pub(super) struct Additions {
    pub(super) positions: BTreeSet<usize>,
    /// The assets that got any of the entries.
    pub(super) assets: Numbers,
}

impl Additions {
    /// `moved` has the new position of each entry that remains.
    pub(super) fn move_entries(&mut self, moved: &[Option<usize>]) {
        self.positions = self.positions.iter().filter_map(|old| moved[*old]).collect();
    }
}

/// Follows the changes to an account's sightings.
#[derive(Default)]
pub(super) struct DateReader {
    revision: u64,
    /// The dated assets whose sightings have changed since.
    outdated: Numbers,
    /// Tracked repositories that had no assets when they were read.
    pub(super) empty_repositories: Vec<String>,
    pub(super) recorded_names: PackageNames,
    names_revision: Option<u64>,
    /// Whether the table has the package names of the images that it has not matched.
    pub(super) has_older_names: bool,
}

impl DateReader {
    /// Dates the findings of all checked assets that are new or whose sightings changed. Blocks.
    ///
    /// The sightings of many assets change when a new vulnerability is recorded, which only confirms the
    /// times that its findings have. Such a backlog is left to [`Self::take_turn`].
    pub(super) fn update(
        &mut self,
        table: &mut Table,
        shared: &Shared,
        account: &AccountName,
    ) -> Result<(), StateError> {
        let names_revision = shared.handle.revision(Keyspace::PackageNames);
        if names_revision.is_none() || names_revision != self.names_revision {
            self.recorded_names =
                shared.handle.read(|view| first_seen::package_names(view, account))?;
            self.names_revision = names_revision;
            self.has_older_names |= !self.recorded_names.is_empty();

            let missing = self.recorded_names.without(&table.package_names);
            table.package_names.extend(missing);
        }

        let is_first = self.revision == 0;
        let mut last_changed = None;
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
                last_changed = assets.iter().find(|it| table.dated.contains(*it)).or(last_changed);
                self.outdated |= assets;
            }
        }

        self.outdated &= &table.dated;
        if self.outdated.len() <= REPOSITORIES_PER_TURN as u64 {
            table.dated -= std::mem::take(&mut self.outdated);
        } else if let Some(number) = last_changed {
            // One repository shows that a widespread finding has a history, in case it leaves and returns.
            self.outdated.remove(number);
            table.dated.remove(number);
        }
        date_new(table, shared, account)
    }

    pub(super) fn has_backlog(&self, table: &Table) -> bool {
        !self.outdated.is_empty() || !table.assumed.assets.is_empty()
    }

    /// Dates a part of the backlog. Blocks.
    pub(super) fn take_turn(
        &mut self,
        table: &mut Table,
        shared: &Shared,
        account: &AccountName,
    ) -> Result<(), StateError> {
        if !table.assumed.assets.is_empty() {
            return confirm_assumed(table, shared, account);
        }

        let next: Numbers = self.outdated.iter().take(REPOSITORIES_PER_TURN).collect();
        self.outdated -= &next;
        table.dated -= next;

        date_new(table, shared, account)
    }
}

/// Dates the new findings of dated assets, and all findings of the other checked assets.
fn date_new(table: &mut Table, shared: &Shared, account: &AccountName) -> Result<(), StateError> {
    let assets = &table.undated.assets & &table.dated;
    let mut unread = Additions { positions: table.undated.positions.clone(), assets };

    // Reading the sightings of every repository would block the queries for seconds.
    if unread.assets.len() > REPOSITORIES_PER_TURN as u64 {
        table.assumed.positions.extend(&unread.positions);
        table.assumed.assets |= &unread.assets;
        unread = assume_all(table, &unread, shared.now());
    }
    for assets in batches(&unread.assets) {
        date(table, shared, account, &assets, unread.positions.iter().copied())?;
    }
    table.undated = Additions::default();
    table.removed_dates = HashMap::new();

    for assets in batches(&(&table.checked - &table.dated)) {
        date(table, shared, account, &assets, 0..table.entries.len())?;
        table.dated |= assets;
    }
    Ok(())
}

/// Sets the times that need no sightings. A finding whose advisory or state has changed keeps its time, and
/// one that no repository has had is new. Returns the other additions, which may have returned.
fn assume_all(table: &mut Table, added: &Additions, now: Timestamp) -> Additions {
    let mut unread = Additions::default();

    for &position in &added.positions {
        let mut dates = std::mem::take(&mut table.entries[position].dates);
        let entry = &table.entries[position];
        let missing = |dates: &Dates| {
            let known: Numbers = dates.all().iter().map(|(asset, _)| *asset).collect();
            entry.copies.first().map(|own| (own & &added.assets) - known).unwrap_or_default()
        };

        let mut keys = vec![entry.key];
        keys.extend(FindingKey::under_other_ids(entry.record.identity()));
        for earlier in keys.iter().filter_map(|key| table.removed_dates.get(key)) {
            dates.set(earlier.of(&missing(&dates)));
        }

        let undated = missing(&dates);
        let has_history = || {
            let mut all = keys.into_iter().chain(table.predecessors(entry));
            all.any(|key| table.earliest_sightings.is_before(key, now.plus_ms(-RECENT_SIGHTING_MS)))
        };
        if !undated.is_empty() && has_history() {
            unread.positions.insert(position);
            unread.assets |= undated;
        } else {
            dates.set(undated.into_iter().map(|number| {
                let asset = table.asset(number);
                (number, FirstSeen::unrecorded(asset, &entry.record, asset.is_current(), now))
            }));
        }
        table.entries[position].dates = dates;
    }
    unread
}

/// Replaces some of the assumed times with the recorded ones.
fn confirm_assumed(
    table: &mut Table,
    shared: &Shared,
    account: &AccountName,
) -> Result<(), StateError> {
    let next: Numbers = table.assumed.assets.iter().take(REPOSITORIES_PER_TURN).collect();
    let positions = table.assumed.positions.clone();
    date(table, shared, account, &(&next & &table.dated), positions.into_iter())?;

    table.assumed.assets -= next;
    if table.assumed.assets.is_empty() {
        table.assumed = Additions::default();
    }
    Ok(())
}

fn batches(assets: &Numbers) -> Vec<Numbers> {
    let all: Vec<u32> = assets.iter().collect();
    all.chunks(REPOSITORIES_AT_A_TIME).map(|batch| batch.iter().collect()).collect()
}

/// Sets the times of the entries at `positions` in these assets.
fn date(
    table: &mut Table,
    shared: &Shared,
    account: &AccountName,
    numbers: &Numbers,
    positions: impl Iterator<Item = usize>,
) -> Result<(), StateError> {
    let assets: Vec<_> = numbers.iter().map(|it| (it, table.asset(it).clone())).collect();
    let mut repositories: HashMap<&str, Option<Vec<Sighting>>> = HashMap::new();
    for name in assets.iter().flat_map(|(_, asset)| &asset.repositories) {
        if !repositories.contains_key(name.as_str()) {
            let known =
                shared.handle.read(|view| first_seen::of_repository(view, account, name))?;
            table.earliest_sightings.add(known.as_deref().unwrap_or_default());
            repositories.insert(name, known);
        }
    }
    let tracked = |asset: &Asset| -> Vec<&Vec<Sighting>> {
        asset.repositories.iter().filter_map(|name| repositories[name.as_str()].as_ref()).collect()
    };
    let mut by_number = vec![None; table.number_limit()];
    for (number, asset) in &assets {
        by_number[*number as usize] = Some((asset, tracked(asset)));
    }

    let probe = Probe::new(table, numbers);
    let now = shared.now();
    for position in positions {
        let present = probe.assets_with(&table.entries[position]);
        if present.is_empty() {
            continue;
        }

        let mut dates = std::mem::take(&mut table.entries[position].dates);
        let entry = &table.entries[position];
        let record = &entry.record;
        let former_keys: OnceCell<Vec<FindingKey>> = OnceCell::new();
        let predecessors = OnceCell::new();

        dates.set(present.into_iter().map(|number| {
            let (asset, tracked) = by_number[number as usize].as_ref().expect("it is in `numbers`");
            let under = |key: FindingKey| {
                let in_each = tracked.iter().filter_map(|all| {
                    let found = all[all.binary_search_by_key(&key, |it| it.key).ok()?];
                    Some(FirstSeen::new(found.first_seen.into(), found.is_estimate))
                });
                in_each.min()
            };
            let under_other_id = || {
                let keys = former_keys
                    .get_or_init(|| FindingKey::under_other_ids(record.identity()).collect());
                keys.iter().filter_map(|key| under(*key)).min()
            };
            let inherited = || {
                if tracked.is_empty() || record.state == State::Suppressed {
                    return None;
                }

                let keys = predecessors.get_or_init(|| table.predecessors(entry)).iter();
                keys.filter_map(|key| {
                    under(*key).filter(|_| table.has_replaced(entry, *key, number))
                })
                .min()
            };
            let recorded = under(entry.key).or_else(under_other_id).or_else(inherited);

            // Only the findings of current assets are recorded.
            let is_tracked = asset.is_current() && !tracked.is_empty();
            let unrecorded = || FirstSeen::unrecorded(asset, record, is_tracked, now);
            (number, recorded.unwrap_or_else(unrecorded))
        }));
        table.entries[position].dates = dates;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_found_after_insertions_in_any_order() {
        let at = |second: i64| FirstSeen::new(Timestamp((2_000_000_000 + second) * 1000), false);
        let mut dates = Dates::default();
        dates.set([(5, at(5)), (9, at(9))].into_iter());
        dates.set([(2, at(2)), (5, at(50)), (12, at(12))].into_iter());
        let assets = Numbers::from([1, 2, 5, 7, 12, 13]);
        let found: Vec<_> = dates.of(&assets).collect();
        assert_eq!(found, [(2, at(2)), (5, at(50)), (12, at(12))]);
    }
}
