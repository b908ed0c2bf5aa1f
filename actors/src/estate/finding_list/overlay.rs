//! Resolves triage decisions to sets of assets.
//!
//! The table holds findings as they are before decisions. A query splits an entry by these sets, so
//! a decision changes the counts without any matching.

use super::entry::Entry;
use super::record::Record;
use super::table::Table;
use crate::checks::decisions::{ActiveDecision, ActiveDecisions, CoverageIndex};
use crate::limits::WAIVER_REPOSITORIES_MAX;
use kedge_artifact::digest::Digest;
use kedge_assess::NameBits;
use kedge_estate::Numbers;
use kedge_model::decision::{Scope, Subject};
use kedge_model::first_seen::FindingKey;
use kedge_policy::fingerprint::short_hash;
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// How a decision for some repositories applies to an image that is in several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// It applies if the image has ever been in one of them.
    AnyName,
    /// A finding is closed only if it is closed in all of [`super::Asset::waiver_repositories`].
    EveryName,
}

/// A coverage, with its sets of places replaced by sets of assets.
pub(super) struct Resolved {
    coverage: Arc<CoverageIndex>,
    sets: Vec<Numbers>,
    /// For each set, the assets in which it lacks repositories, with those repositories.
    partial: Vec<HashMap<u32, NameBits>>,
}

impl Resolved {
    pub(super) fn new(
        table: &Table,
        scope: Scope,
        coverage: Arc<CoverageIndex>,
        reach: Reach,
    ) -> Self {
        let mut names = vec![""; coverage.places.len()];
        for (name, place) in &coverage.places {
            if let Some(slot) = names.get_mut(*place as usize) {
                *slot = name;
            }
        }

        let resolve = |set: &Vec<u32>| {
            let names = set.iter().filter_map(|place| names.get(*place as usize).copied());
            let assets = match (scope, reach) {
                (Scope::Account, _) => table.all(),
                (Scope::Asset, _) => {
                    names.filter_map(|name| table.number(&name.parse::<Digest>().ok()?)).collect()
                }
                (Scope::Repository | Scope::Team, Reach::AnyName) => {
                    names.flat_map(|name| table.in_repository(name)).collect()
                }
                (Scope::Repository | Scope::Team, Reach::EveryName) => {
                    return in_repositories(table, names);
                }
            };
            (assets, HashMap::new())
        };
        let (sets, partial) = coverage.sets.iter().map(resolve).unzip();
        Self { coverage, sets, partial }
    }

    pub(super) fn reaches(&self, assets: &Numbers) -> bool {
        self.sets.iter().any(|set| !set.is_disjoint(assets))
    }

    /// Returns the assets in any of the decision's places.
    pub(super) fn assets(&self) -> Numbers {
        self.sets.iter().fold(Numbers::new(), |all, set| all | set)
    }

    fn set_indexes<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = usize> {
        self.coverage.naming(record.identity(), &record.version).map(|subject| subject.set)
    }

    /// Returns the subjects for the record's vulnerability in all versions of any package, each with its
    /// assets.
    fn in_any_package<'a>(
        &'a self,
        record: &'a Record,
    ) -> impl Iterator<Item = (&'a Subject, &'a Numbers)> {
        let subjects =
            record.identity().ids().filter_map(|id| self.coverage.subjects.get(id)).flatten();
        let unversioned = subjects.filter(|subject| subject.version.is_none());

        unversioned.filter_map(|subject| Some((subject, self.sets.get(subject.set)?)))
    }

    /// Returns the sets of assets in which the record is covered.
    pub(super) fn sets_for<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = &'a Numbers> {
        self.set_indexes(record).filter_map(|index| self.sets.get(index))
    }

    fn partial_for<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = (u32, NameBits)> {
        let sets = self.set_indexes(record).filter_map(|index| self.partial.get(index));
        sets.flatten().map(|(asset, lacking)| (*asset, *lacking))
    }
}

/// Returns the assets that are in no other repository, and those that are.
fn in_repositories<'a>(
    table: &Table,
    names: impl Iterator<Item = &'a str>,
) -> (Numbers, HashMap<u32, NameBits>) {
    let mut complete = Numbers::new();
    let mut partial: HashMap<u32, NameBits> = HashMap::new();

    for name in names {
        for number in table.in_repository(name) {
            let own = table.asset(*number).waiver_repositories();
            let position = own.iter().position(|repository| repository == name);
            let Some(position) = position.filter(|_| own.len() <= WAIVER_REPOSITORIES_MAX) else {
                continue;
            };

            let all = (1 << own.len()) - 1;
            let lacking = partial.remove(number).unwrap_or(all) & !(1 << position);
            if lacking == 0 {
                complete.insert(*number);
            } else {
                partial.insert(*number, lacking);
            }
        }
    }
    (complete, partial)
}

#[derive(Default)]
pub(super) struct Overlay {
    decisions: Arc<ActiveDecisions>,
    /// In the order of `decisions`.
    resolved: Vec<Resolved>,
    /// Positions in `resolved`, by the hash of a vulnerability ID.
    positions: BTreeMap<u64, Vec<usize>>,
    /// By the position of an entry in the table's `layout`: whether a decision names its vulnerability.
    is_named: Vec<bool>,
    layout: u64,
}

impl Overlay {
    pub(super) fn update(
        &mut self,
        table: &Table,
        decisions: Arc<ActiveDecisions>,
        have_assets_changed: bool,
    ) {
        let is_same = Arc::ptr_eq(&self.decisions, &decisions);
        if !is_same {
            self.positions.clear();
            for (position, decision) in decisions.all.iter().enumerate() {
                for id in decision.coverage.vulnerabilities() {
                    self.positions.entry(short_hash(id)).or_default().push(position);
                }
            }
        }
        if !is_same || have_assets_changed {
            let resolve = |it: &Arc<ActiveDecision>| {
                let closes = it.row.action.closes_findings();
                let reach = if closes { Reach::EveryName } else { Reach::AnyName };
                Resolved::new(table, it.row.scope, Arc::clone(&it.coverage), reach)
            };
            self.resolved = decisions.all.iter().map(resolve).collect();
        }
        self.decisions = decisions;

        if !is_same || self.layout != table.layout {
            self.is_named.clear();
            self.layout = table.layout;
        }
        for entry in &table.entries[self.is_named.len()..] {
            let is_named = self.positions_for(entry).next().is_some();
            self.is_named.push(is_named);
        }
    }

    /// Returns false if [`Self::about`] has nothing for the entry at this position. Queries ask for every
    /// entry.
    pub(super) fn may_be_about(&self, table: &Table, position: usize) -> bool {
        self.layout != table.layout || self.is_named.get(position).is_none_or(|is_named| *is_named)
    }

    pub(super) const fn decisions(&self) -> &Arc<ActiveDecisions> {
        &self.decisions
    }

    /// Returns the decisions about an entry, newest first, each with a set of assets that it covers.
    /// The assets that a decision covers only together with other waivers come last, under the
    /// newest such decision.
    pub(super) fn about<'a>(
        &'a self,
        entry: &'a Entry,
    ) -> impl Iterator<Item = (&'a Arc<ActiveDecision>, Cow<'a, Numbers>)> {
        let record = &*entry.record;
        let positions = self.sorted_positions(entry);

        let together = self.covered_together(entry, &positions);
        let alone = positions.into_iter().flat_map(move |position| {
            self.resolved[position].sets_for(record).map(move |set| (position, Cow::Borrowed(set)))
        });
        let all =
            alone.chain(together.into_iter().map(|(position, set)| (position, Cow::Owned(set))));
        all.map(|(position, set)| (&self.decisions.all[position], set))
    }

    /// Returns the assignments and tickets of an entry, newest first, each with those of `assets` that it
    /// covers. Unlike waivers, they follow a renamed package.
    pub(super) fn follow_ups(
        &self,
        table: &Table,
        entry: &Entry,
        assets: &Numbers,
    ) -> Vec<(&Arc<ActiveDecision>, Numbers)> {
        let mut follow_ups = Vec::new();
        for position in self.sorted_positions(entry) {
            let decision = &self.decisions.all[position];
            if decision.row.action.closes_findings() {
                continue;
            }

            let resolved = &self.resolved[position];
            let mut covered = resolved
                .sets_for(&entry.record)
                .fold(Numbers::new(), |all, set| all | (assets & set));
            let rest = assets - &covered;
            for (subject, set) in
                resolved.in_any_package(&entry.record).filter(|(_, set)| !set.is_disjoint(&rest))
            {
                covered |= table.replacing(entry, subject, &(&rest & set));
            }

            follow_ups.extend((!covered.is_empty()).then_some((decision, covered)));
        }
        follow_ups
    }

    /// Returns the decisions that would close the finding `predecessor` in an asset that has the entry,
    /// each with the name of the predecessor's package.
    pub(super) fn would_close<'a>(
        &'a self,
        entry: &'a Entry,
        predecessor: FindingKey,
        asset: u32,
    ) -> impl Iterator<Item = (u64, &'a str)> {
        let record = &*entry.record;
        let closing = self
            .positions_for(entry)
            .filter(|position| self.decisions.all[*position].row.action.closes_findings());

        closing.flat_map(move |position| {
            let id = self.decisions.all[position].row.id;
            let subjects = self.resolved[position].in_any_package(record);
            let naming = subjects.filter(move |(subject, set)| {
                set.contains(asset)
                    && FindingKey::new(&record.id, subject.kind, &subject.package) == predecessor
            });
            naming.map(move |(subject, _)| (id, subject.package.as_str()))
        })
    }

    fn sorted_positions(&self, entry: &Entry) -> Vec<usize> {
        let mut positions: Vec<usize> = self.positions_for(entry).collect();
        positions.sort_unstable();
        positions.dedup();
        positions
    }

    fn positions_for(&self, entry: &Entry) -> impl Iterator<Item = usize> {
        entry.id_hashes.iter().filter_map(|hash| self.positions.get(hash)).flatten().copied()
    }

    fn covered_together(&self, entry: &Entry, positions: &[usize]) -> BTreeMap<usize, Numbers> {
        let mut together = BTreeMap::<usize, Numbers>::new();
        if positions.is_empty() {
            return together;
        }

        let mut assets: HashMap<u32, (usize, NameBits)> = HashMap::new();
        for position in positions {
            for (asset, lacking) in self.resolved[*position].partial_for(&entry.record) {
                assets.entry(asset).or_insert((*position, entry.open_under(asset))).1 &= lacking;
            }
        }

        for (asset, (newest, _)) in assets.into_iter().filter(|(_, (_, lacking))| *lacking == 0) {
            together.entry(newest).or_default().insert(asset);
        }
        together
    }

    /// Returns the waiver repositories of an asset in which an open finding is open.
    pub(super) fn open_under(&self, entry: &Entry, asset: u32) -> NameBits {
        let mut open = entry.open_under(asset);
        for resolved in self.positions_for(entry).map(|position| &self.resolved[position]) {
            for index in resolved.set_indexes(&entry.record) {
                if let Some(lacking) = resolved.partial.get(index).and_then(|set| set.get(&asset)) {
                    open &= lacking;
                }
            }
        }
        open
    }

    /// Returns the assets in which a decision covers the record under at least one name.
    pub(super) fn covered_by(&self, table: &Table, id: u64, entry: &Entry) -> Numbers {
        let record = &*entry.record;
        let position = self.positions_for(entry).find(|it| self.decisions.all[*it].row.id == id);
        let Some(resolved) = position.map(|position| &self.resolved[position]) else {
            return Numbers::new();
        };

        let mut follow_ups = entry
            .copies
            .first()
            .into_iter()
            .flat_map(|assets| self.follow_ups(table, entry, assets));
        if let Some((_, assets)) = follow_ups.find(|(decision, _)| decision.row.id == id) {
            return assets;
        }

        let partly: Numbers = resolved.partial_for(record).map(|(asset, _)| asset).collect();
        resolved.sets_for(record).fold(partly, |all, set| all | set)
    }

    /// Returns the subset of `assets` in which no decision closes the entry.
    pub(super) fn undecided(&self, entry: &Entry, assets: Numbers) -> Numbers {
        let closing = self.about(entry).filter(|(it, _)| it.row.action.closes_findings());
        closing.fold(assets, |open, (_, closed)| open - &*closed)
    }
}
