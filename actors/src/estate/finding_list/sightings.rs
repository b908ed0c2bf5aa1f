//! Compares the findings of current assets with the recorded sightings. The differences become
//! updates to the replicated state, and the news for notifications.

use super::cache::Cache;
use super::dates::FirstSeen;
use super::entry::Entry;
use super::overlay::Overlay;
use super::probe::Probe;
use super::record::State;
use super::table::Table;
use crate::limits::{GONE_SIGHTINGS_KEPT_MS, REPOSITORIES_PER_TURN, SIGHTINGS_PER_REPOSITORY_MAX};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::first_seen::{FindingKey, Seconds, Sighting, Update, Urgency};
use kedge_state::row::StateError;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

/// What changed about a finding.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Novelty {
    /// It is new, has returned, lost its waiver in a rename, became more severe, or became known to be
    /// exploited.
    pub is_new_or_worse: bool,
    /// These two are set only for a finding that was recorded before.
    pub has_higher_severity: bool,
    pub has_become_exploited: bool,
    pub has_new_fix: bool,
    pub has_started_running: bool,
}

/// Findings, as the assets that have each key.
pub type FindingSet = HashMap<FindingKey, Vec<Digest>>;

/// Changes that are not recorded yet.
#[derive(Debug, Default)]
pub struct SightingChanges {
    pub updates: Vec<Update>,
    /// Whether further changes were left for the next call.
    pub has_more: bool,
    news: Vec<(FindingKey, Novelty, Vec<Digest>)>,
    /// By the key of the finding in the new package.
    pub(super) replacements: HashMap<FindingKey, Vec<Replacement>>,
}

/// The first appearance of a finding in a repository whose earlier assets had it in other packages.
#[derive(Debug, Clone)]
pub(super) struct Replacement {
    /// The findings in those packages.
    pub(super) replaced: Vec<FindingKey>,
    pub(super) assets: Vec<Digest>,
}

impl SightingChanges {
    #[must_use]
    pub const fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    /// Returns the findings whose change passes `accept`.
    pub fn news(&self, accept: impl Fn(Novelty) -> bool) -> FindingSet {
        let mut set = FindingSet::new();
        for (key, _, assets) in self.news.iter().filter(|(_, novelty, _)| accept(*novelty)) {
            set.entry(*key).or_default().extend(assets);
        }
        set
    }

    fn add_replacements(&mut self, repository: &Repository) {
        for (key, Present { replaced, assets, .. }) in &repository.present {
            if !replaced.is_empty() {
                let replacement =
                    Replacement { replaced: replaced.clone(), assets: assets.clone() };
                self.replacements.entry(*key).or_default().push(replacement);
            }
        }
    }

    pub(super) fn size(&self) -> usize {
        self.updates.iter().map(|update| 1 + update.put.len()).sum()
    }
}

/// A finding in the current assets of a repository.
struct Present {
    first_seen: FirstSeen,
    urgency: Urgency,
    assets: Vec<Digest>,
    /// Set only for a finding without a sighting.
    former_keys: Vec<FindingKey>,
    /// The earliest sighting in a package that this finding's package has replaced.
    predecessor: Option<Sighting>,
    /// Set only for a finding without a sighting. See [`Repository::last_replaced`].
    replaced: Vec<FindingKey>,
    /// Whether a waiver for a replaced package may have ended with the rename.
    has_lost_waiver: bool,
}

/// The state of one repository.
#[derive(Default)]
struct Repository {
    known: Option<Vec<Sighting>>,
    /// The findings that were removed from `known`, and are not in `present` either.
    unchanged_count: usize,
    present: BTreeMap<FindingKey, Present>,
    has_assets: bool,
    /// Whether all current assets are checked. Otherwise an absent finding may still exist.
    is_complete: bool,
    /// The times at which findings have left.
    departures: BTreeSet<Seconds>,
}

impl Repository {
    fn sighting(&self, key: FindingKey) -> Option<Sighting> {
        let known = self.known.as_deref()?;
        known
            .binary_search_by_key(&key, |sighting| sighting.key)
            .ok()
            .map(|position| known[position])
    }

    /// Returns true if a finding that is present needs no change to its sighting.
    fn is_unchanged(&self, known: Sighting, urgency: Urgency, now: Timestamp) -> bool {
        known.gone_at.is_none()
            && known.urgency.or(urgency) == known.urgency
            && known.first_seen <= now.into()
            && !self.departures.contains(&known.first_seen)
    }

    /// Returns the earliest sighting that a finding inherits from a replaced package.
    fn predecessor<'a>(
        &self,
        key: FindingKey,
        candidates: impl FnOnce() -> &'a [FindingKey],
        is_replaced: impl Fn(FindingKey) -> bool,
    ) -> Option<Sighting> {
        self.known.as_ref()?;

        // Before 0.23, a rename was recorded as one finding that left and one that arrived with it.
        let arrival = self.sighting(key).map(|sighting| sighting.first_seen);
        if arrival.is_some_and(|time| !self.departures.contains(&time)) {
            return None;
        }

        let recorded = candidates().iter().filter_map(|key| self.sighting(*key));
        recorded
            .filter(|old| (arrival.is_none() || old.gone_at == arrival) && is_replaced(old.key))
            .min_by_key(|old| old.first_seen)
    }

    /// Returns the replaced findings that the repository had last. A package that was removed before
    /// those was not renamed.
    fn last_replaced(
        &self,
        candidates: &[FindingKey],
        is_replaced: impl Fn(FindingKey) -> bool,
    ) -> Vec<FindingKey> {
        let recorded = candidates.iter().filter_map(|key| self.sighting(*key));
        let replaced: Vec<Sighting> = recorded.filter(|old| is_replaced(old.key)).collect();

        let departure = |old: &Sighting| (old.gone_at.is_none(), old.gone_at);
        let last = replaced.iter().map(departure).max();
        replaced.iter().filter(|old| Some(departure(old)) == last).map(|old| old.key).collect()
    }
}

#[derive(Clone, Copy)]
pub(super) struct Clock {
    /// Does not follow a brief jump backward.
    pub(super) now: Timestamp,
    /// Lags after a jump or a downtime, so it is used only for deleting.
    pub(super) guarded: Timestamp,
}

/// The assets that a comparison covers.
pub(super) struct CurrentAssets {
    pub(super) all: Numbers,
    pub(super) running: Numbers,
}

/// Compares some repositories whose assets changed, and `empty` ones. Returns false if there were
/// none.
pub(super) fn compare(
    cache: &mut Cache,
    (current, empty): (&CurrentAssets, Vec<String>),
    read: impl Fn(&str) -> Result<Option<Vec<Sighting>>, StateError>,
    clock: Clock,
    changes: &mut SightingChanges,
) -> Result<bool, StateError> {
    let Cache { table, overlay, .. } = cache;
    let checked = &current.all & &table.checked;
    let changed =
        (&checked ^ &table.compared) | ((&current.running & &checked) - &table.compared_running);
    let changed: Numbers = changed.into_iter().take(REPOSITORIES_PER_TURN).collect();
    let mut names: BTreeSet<String> = empty.into_iter().collect();
    names.extend(changed.iter().flat_map(|number| table.asset(number).repositories.clone()));
    let mut repositories: BTreeMap<&str, Repository> = BTreeMap::new();
    let mut assets = Numbers::new();
    for name in &names {
        let all: Numbers = table.in_repository(name).iter().collect();
        let own = &all & &current.all;
        let (has_assets, is_complete) = (!all.is_empty(), own.is_subset(&table.checked));
        assets |= own;
        let known = read(name)?;
        let departures = known.iter().flatten().filter_map(|sighting| sighting.gone_at).collect();
        repositories.insert(
            name,
            Repository { known, has_assets, is_complete, departures, ..Repository::default() },
        );
    }

    let sorted_names: Vec<&str> = repositories.keys().copied().collect();
    let findings = occurrences(table, &assets, &current.running, &sorted_names);
    for ((name, mut repository), own) in repositories.into_iter().zip(findings) {
        add_findings(table, overlay, &own, clock.now, &mut repository);
        changes.add_replacements(&repository);
        reconcile(name, repository, clock, changes);
    }
    // An asset with another repository outside this batch stays for a later one.
    let is_done =
        |asset: &super::asset::Asset| asset.repositories.iter().all(|it| names.contains(it));
    let done = table.subset(&assets, is_done) | &changed;
    table.compared = (&table.compared - &done) | (&done & &checked);
    table.compared_running |= done & &current.running & &checked;
    Ok(!(changed.is_empty() && names.is_empty()))
}

/// A finding in one asset.
struct Occurrence<'a> {
    key: FindingKey,
    entry: &'a Entry,
    /// The result of [`Table::predecessors`], which the assets of an entry share.
    predecessors: Rc<OnceCell<Vec<FindingKey>>>,
    asset: u32,
    urgency: Urgency,
}

/// Returns the findings of `assets` in each of the sorted repositories, sorted by key.
fn occurrences<'a>(
    table: &'a Table,
    assets: &Numbers,
    running: &Numbers,
    names: &[&str],
) -> Vec<Vec<Occurrence<'a>>> {
    let indexes_of = |number: u32| -> Vec<usize> {
        let repositories = table.asset(number).repositories.iter();
        repositories.filter_map(|name| names.binary_search(&name.as_str()).ok()).collect()
    };
    let places: BTreeMap<u32, (bool, Vec<usize>)> = assets
        .iter()
        .map(|number| (number, (running.contains(number), indexes_of(number))))
        .collect();

    let probe = Probe::new(table, assets);
    let mut all: Vec<Vec<Occurrence<'a>>> = names.iter().map(|_| Vec::new()).collect();
    for entry in table.entries.iter().filter(|entry| entry.rating.state != State::Suppressed) {
        let present = probe.assets_with(entry);
        if present.is_empty() {
            continue;
        }

        let predecessors = Rc::default();
        for asset in present {
            let (is_running, indexes) = &places[&asset];
            let urgency = entry.record.urgency(*is_running);

            for index in indexes {
                let predecessors = Rc::clone(&predecessors);
                all[*index].push(Occurrence {
                    key: entry.key,
                    entry,
                    predecessors,
                    asset,
                    urgency,
                });
            }
        }
    }

    all.iter_mut().for_each(|own| own.sort_by_key(|it| it.key));
    all
}

/// Adds the findings of a repository's assets. Those that agree with their sightings, which are nearly
/// all, are only counted.
fn add_findings(
    table: &Table,
    overlay: &Overlay,
    occurrences: &[Occurrence<'_>],
    now: Timestamp,
    repository: &mut Repository,
) {
    let is_tracked = repository.known.is_some();
    let mut unchanged = Vec::new();

    for same in occurrences.chunk_by(|a, b| a.key == b.key) {
        let Occurrence { key, entry, asset: number, urgency, .. } = same[0];
        let urgency = same.iter().fold(urgency, |all, it| all.or(it.urgency));
        let sighting = repository.sighting(key);
        if sighting.is_some_and(|known| repository.is_unchanged(known, urgency, now)) {
            unchanged.push(key);
            continue;
        }

        let is_unrecorded = is_tracked && sighting.is_none();
        let former_keys = if is_unrecorded {
            FindingKey::under_other_ids(entry.record.identity()).collect()
        } else {
            Vec::new()
        };

        let predecessors =
            || same[0].predecessors.get_or_init(|| table.predecessors(entry)).as_slice();
        let is_replaced = |key| table.has_replaced(entry, key, number);
        let predecessor = repository.predecessor(key, predecessors, is_replaced);
        let replaced = if is_unrecorded {
            repository.last_replaced(predecessors(), is_replaced)
        } else {
            Vec::new()
        };
        let has_lost_waiver =
            replaced.iter().any(|old| was_waived(table, overlay, entry, *old, number));

        let unrecorded = |it: &Occurrence<'_>| {
            FirstSeen::unrecorded(table.asset(it.asset), &it.entry.record, is_tracked, now)
        };
        let present = Present {
            first_seen: same.iter().map(unrecorded).fold(FirstSeen::LATEST, Ord::min),
            urgency,
            assets: same.iter().map(|it| table.asset(it.asset).digest).collect(),
            former_keys,
            predecessor,
            replaced,
            has_lost_waiver,
        };
        repository.present.insert(key, present);
    }

    if let Some(known) = &mut repository.known {
        known.retain(|sighting| unchanged.binary_search(&sighting.key).is_err());
    }
    repository.unchanged_count = unchanged.len();
}

/// Returns true if a decision or a statement closed the finding `predecessor` in an asset's
/// repositories.
fn was_waived(
    table: &Table,
    overlay: &Overlay,
    entry: &Entry,
    predecessor: FindingKey,
    asset: u32,
) -> bool {
    let is_closed = |other: &Entry| {
        other.key == predecessor
            && matches!(other.record.state, State::Accepted | State::NotAffected)
            && other.is_in_any(&table.in_same_repositories(&Numbers::from([asset])))
    };

    overlay.would_close(entry, predecessor, asset).next().is_some()
        || table.in_other_packages(entry).any(is_closed)
}

/// Moves the history of a finding whose advisory got another ID, such as its CVE ID, to the new key.
/// Copies that of a replaced package, which other assets may still have.
/// The finding is then neither fixed nor new. Returns the new keys.
fn rename(
    known: &mut Vec<Sighting>,
    present: &BTreeMap<FindingKey, Present>,
    update: &mut Update,
) -> BTreeSet<FindingKey> {
    let mut renamed = Vec::new();
    for (key, Present { former_keys, predecessor, .. }) in present {
        let unused = former_keys.iter().filter(|former| !present.contains_key(former));
        let positions = unused.filter_map(|it| known.binary_search_by_key(it, |old| old.key).ok());
        let former: Vec<Sighting> = positions.map(|position| known[position]).collect();

        update.removed.extend(former.iter().map(|old| old.key));
        let is_recorded = || known.binary_search_by_key(key, |old| old.key).is_ok();
        let inherited = predecessor.filter(|_| !is_recorded());
        let earliest = former.into_iter().min_by_key(|old| old.first_seen).or(inherited);
        renamed.extend(earliest.map(|old| Sighting { key: *key, ..old }));
    }

    update.removed.sort_unstable();
    update.removed.dedup();
    known.retain(|old| update.removed.binary_search(&old.key).is_err());
    known.extend(&renamed);
    renamed.into_iter().map(|sighting| sighting.key).collect()
}

fn reconcile(name: &str, repository: Repository, clock: Clock, changes: &mut SightingChanges) {
    let Clock { now, guarded } = clock;
    let Repository { known, unchanged_count, mut present, has_assets, is_complete, .. } =
        repository;
    let is_tracked = known.is_some();
    let mut known = known.unwrap_or_default();
    let mut update = Update { repository: name.to_owned(), ..Update::default() };
    let renamed = rename(&mut known, &present, &mut update);

    for old in &known {
        let Some(Present { urgency, assets, predecessor, has_lost_waiver, .. }) =
            present.remove(&old.key)
        else {
            match old.gone_at.map(Timestamp::from) {
                _ if !is_complete => {}
                None => update.put.push(Sighting { gone_at: Some(now.into()), ..*old }),
                Some(at) if at < guarded.plus_ms(-GONE_SIGHTINGS_KEPT_MS) => {
                    update.removed.push(old.key)
                }
                Some(_) => {}
            }
            continue;
        };
        let (before, after) = (old.urgency, old.urgency.or(urgency));
        let has_higher_severity = after.severity != before.severity;
        let has_become_exploited = after.is_exploited != before.is_exploited;
        let novelty = Novelty {
            is_new_or_worse: old.gone_at.is_some()
                || has_lost_waiver
                || has_higher_severity
                || has_become_exploited,
            has_higher_severity,
            has_become_exploited,
            has_new_fix: after.is_fixable != before.is_fixable,
            has_started_running: after.is_running != before.is_running,
        };
        // A time in the future was recorded by a clock that was ahead.
        let first_seen = old.first_seen.min(now.into());
        let first_seen =
            predecessor.map_or(first_seen, |earlier| first_seen.min(earlier.first_seen));
        let new = Sighting { first_seen, gone_at: None, urgency: after, ..*old };
        update.put.extend((new != *old || renamed.contains(&new.key)).then_some(new));
        if novelty != Novelty::default() {
            changes.news.push((old.key, novelty, assets));
        }
    }
    let room = SIGHTINGS_PER_REPOSITORY_MAX.saturating_sub(known.len() + unchanged_count);
    for (key, Present { first_seen, urgency, assets, .. }) in present.into_iter().take(room) {
        let (at, is_estimate) = (first_seen.at(), first_seen.is_estimate());
        update.put.push(Sighting { key, first_seen: at, is_estimate, gone_at: None, urgency });
        if !is_estimate {
            changes.news.push((
                key,
                Novelty { is_new_or_worse: true, ..Novelty::default() },
                assets,
            ));
        }
    }
    update.is_deleted = is_tracked && !has_assets && update.removed.len() == known.len();
    let is_changed = update.is_deleted || !update.put.is_empty() || !update.removed.is_empty();
    if is_changed || (has_assets && !is_tracked) {
        changes.updates.push(update);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::advisory::SeverityRank;
    use kedge_artifact::package::PackageKind;
    use kedge_artifact::time::DAY_MS;

    fn day(day: i64) -> Timestamp {
        Timestamp((20_000 + day) * DAY_MS)
    }

    fn key() -> FindingKey {
        FindingKey::new("CVE-2030-1", PackageKind::Deb, "openssl")
    }

    fn former_key() -> FindingKey {
        FindingKey::new("GHSA-2222-3333-4444", PackageKind::Deb, "openssl")
    }

    const HIGH: Urgency = Urgency {
        severity: SeverityRank::High,
        is_exploited: false,
        is_fixable: false,
        is_running: false,
    };

    fn known(gone_at: Option<i64>) -> Sighting {
        let gone_at = gone_at.map(|at| day(at).into());
        Sighting {
            key: key(),
            first_seen: day(1).into(),
            is_estimate: false,
            gone_at,
            urgency: HIGH,
        }
    }

    /// Reconciles on day 200.
    fn run(
        known: Option<Sighting>,
        present: Option<(Urgency, bool)>,
        is_complete: bool,
    ) -> SightingChanges {
        let present = present.map(|(urgency, is_estimate)| {
            let first_seen = FirstSeen::new(day(200), is_estimate);
            let assets = vec![Digest::of(b"image")];
            (
                key(),
                Present {
                    first_seen,
                    urgency,
                    assets,
                    former_keys: vec![former_key()],
                    predecessor: None,
                    replaced: Vec::new(),
                    has_lost_waiver: false,
                },
            )
        });
        let (has_assets, present) = (present.is_some(), present.into_iter().collect());
        let repository = Repository {
            known: known.map(|it| vec![it]),
            present,
            has_assets,
            is_complete,
            ..Repository::default()
        };
        let mut changes = SightingChanges::default();
        reconcile(
            "registry/app",
            repository,
            Clock { now: day(200), guarded: day(200) },
            &mut changes,
        );
        changes
    }

    fn is_announced(changes: &SightingChanges) -> bool {
        !changes.news(|novelty| novelty.is_new_or_worse).is_empty()
    }

    #[test]
    fn a_rebuild_changes_nothing() {
        let changes = run(Some(known(None)), Some((HIGH, false)), true);
        assert!(changes.updates.is_empty() && changes.news.is_empty());
    }

    #[test]
    fn a_new_id_keeps_the_history_and_is_not_announced() {
        let former = Sighting { key: former_key(), ..known(None) };
        let changes = run(Some(former), Some((HIGH, false)), true);

        assert_eq!(changes.updates[0].put, [known(None)]);
        assert_eq!(changes.updates[0].removed, [former_key()]);
        assert!(changes.news.is_empty());
    }

    #[test]
    fn a_recorded_finding_inherits_only_from_one_that_left_when_it_arrived() {
        for (gone_at, is_inherited) in [(50, true), (60, false)] {
            let old = Sighting { key: former_key(), ..known(Some(gone_at)) };
            let mut sightings = vec![old, Sighting { first_seen: day(50).into(), ..known(None) }];
            sightings.sort_by_key(|sighting| sighting.key);

            let departures = [day(50).into(), day(60).into()].into();
            let repository =
                Repository { known: Some(sightings), departures, ..Repository::default() };
            let candidates = [former_key()];

            assert_eq!(
                repository.predecessor(key(), || &candidates, |_| true),
                is_inherited.then_some(old)
            );
        }
    }

    #[test]
    fn only_the_packages_that_left_last_count_as_replaced() {
        let removed = Sighting { key: former_key(), ..known(Some(50)) };

        for gone_at in [None, Some(60)] {
            let mut sightings = vec![removed, known(gone_at)];
            sightings.sort_by_key(|sighting| sighting.key);
            let repository = Repository { known: Some(sightings), ..Repository::default() };

            assert_eq!(repository.last_replaced(&[former_key(), key()], |_| true), [key()]);
        }
    }

    #[test]
    fn a_time_in_the_future_is_corrected_silently() {
        let ahead = Sighting { first_seen: day(900).into(), ..known(None) };
        let changes = run(Some(ahead), Some((HIGH, false)), true);
        assert_eq!(changes.updates[0].put[0].first_seen, day(200).into());
        assert!(changes.news.is_empty());
    }

    #[test]
    fn an_estimated_finding_is_recorded_but_not_announced() {
        let changes = run(None, Some((HIGH, true)), true);
        assert!(changes.updates[0].put[0].is_estimate && !is_announced(&changes));
        assert!(is_announced(&run(None, Some((HIGH, false)), true)));
    }

    #[test]
    fn a_worse_or_returned_finding_is_announced_and_keeps_its_date() {
        let exploited = Urgency { is_exploited: true, ..HIGH };
        for (gone_at, urgency) in [(None, exploited), (Some(190), HIGH)] {
            let changes = run(Some(known(gone_at)), Some((urgency, false)), true);
            assert!(is_announced(&changes));
            assert_eq!(changes.updates[0].put, [Sighting { urgency, ..known(None) }]);
        }
    }

    #[test]
    fn a_finding_is_gone_only_if_all_assets_were_checked() {
        assert!(run(Some(known(None)), None, false).updates.is_empty());
        assert_eq!(run(Some(known(None)), None, true).updates[0].put, [known(Some(200))]);
    }

    #[test]
    fn a_repository_without_assets_is_forgotten_after_the_retention() {
        assert!(run(Some(known(Some(190))), None, true).updates.is_empty());
        assert!(run(Some(known(Some(10))), None, true).updates[0].is_deleted);
    }
}
