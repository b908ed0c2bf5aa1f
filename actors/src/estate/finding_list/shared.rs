//! The shared matches of a table, and the entries that each of them has filled.
//!
//! Keeping the matches makes changes cheap. New advisories replace the matches of some rows, and new
//! statements move some matches to other entries.

use super::adjuster::{Adjuster, Part};
use super::asset::Asset;
use super::batch::{
    ByMatch, MatchBatch, RowKey, RowMatch, RowMatches, SharedAssets, to_set, value_of,
};
use super::inputs::{InputChanges, MatchInputs};
use super::table::{Table, subtract, unite};
use kedge_assess::NameBits;
use kedge_estate::Numbers;
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct SharedMatches {
    pub(super) assets: SharedAssets,
    rows: HashMap<RowKey, ByMatch<Vec<Placement>>>,
    /// Whether the matches differ from their stored copy.
    pub(super) is_modified: bool,
}

/// The assets for which a match was added to one entry.
struct Placement {
    position: usize,
    open_under: Option<NameBits>,
    assets: Numbers,
}

impl Placement {
    fn is_like(&self, other: &Self) -> bool {
        self.position == other.position && self.open_under == other.open_under
    }

    /// Returns the assets that `others` do not place in the same way.
    fn without(&self, others: &[Self]) -> Numbers {
        let same = others.iter().filter(|other| other.is_like(self));
        same.fold(self.assets.clone(), |assets, other| assets - &other.assets)
    }
}

fn assets_of(placements: &[Placement]) -> Numbers {
    placements.iter().fold(Numbers::new(), |all, placement| all | &placement.assets)
}

fn merge(placements: &mut Vec<Placement>, new: Placement) {
    match placements.iter_mut().find(|known| known.is_like(&new)) {
        Some(known) => unite(&mut known.assets, &new.assets),
        None => placements.push(new),
    }
}

impl SharedMatches {
    pub(super) fn numbers(&self) -> Numbers {
        to_set(self.assets.keys().copied().collect())
    }

    pub(super) fn to_matches(&self) -> RowMatches {
        let matches = |all: &ByMatch<Vec<Placement>>| {
            all.iter()
                .map(|(matched, placements)| (matched.clone(), assets_of(placements)))
                .collect()
        };
        RowMatches(self.rows.iter().map(|(row, all)| (Arc::clone(row), matches(all))).collect())
    }

    /// Drops the matches of these assets. The caller removes them from the entries.
    pub(super) fn forget(&mut self, assets: &Numbers) {
        let own: Numbers = assets.iter().filter(|it| self.assets.remove(it).is_some()).collect();
        if own.is_empty() {
            return;
        }

        self.is_modified = true;
        self.rows.retain(|_, all| {
            all.retain_mut(|(_, placements)| {
                placements.iter_mut().for_each(|placement| subtract(&mut placement.assets, &own));
                placements.retain(|placement| !placement.assets.is_empty());
                !placements.is_empty()
            });
            !all.is_empty()
        });
    }

    /// `moved` has the new position of each entry that any asset has.
    pub(super) fn move_entries(&mut self, moved: &[Option<usize>]) {
        for (_, placements) in self.rows.values_mut().flatten() {
            for placement in placements {
                placement.position = moved[placement.position].expect("its assets have the entry");
            }
        }
    }
}

impl Table {
    /// Returns true if results that were computed for `asset` still apply to the asset with this number.
    pub(super) fn has_asset(&self, number: u32, asset: &Asset) -> bool {
        self.number(&asset.digest) == Some(number) && self.asset(number).inputs == asset.inputs
    }

    /// Adds the results for assets that are not checked. Returns the assets that turn out to be
    /// individual, and that therefore stay unchecked.
    pub(super) fn add_batch(&mut self, batch: MatchBatch, inputs: &MatchInputs) -> Numbers {
        let MatchBatch { mut shared, rows, individual, findings, gaps, failed } = batch;

        // Assets can change while the index is read.
        shared.retain(|number, it| {
            let is_same = self.has_asset(*number, &it.asset);
            is_same && !self.checked.contains(*number) && !inputs.has_own_inputs(&it.asset)
        });

        let adjuster = Adjuster::new(inputs, &shared);
        let candidates = to_set(shared.keys().copied().collect());
        let named = rows.iter().map(|(matched, assets)| adjuster.needing_sbom(matched, assets));
        let named = named.fold(Numbers::new(), |all, assets| all | assets) & &candidates;

        let accepted = candidates - &named;
        self.add_rows(rows, &accepted, &adjuster);
        self.shared.assets.extend(shared.into_iter().filter(|(it, _)| accepted.contains(*it)));
        self.shared.is_modified |= !accepted.is_empty();

        let individual = individual - &self.checked;
        for ((matched, adjustment, open_under), numbers) in findings {
            let position = self.position(&matched, adjustment);
            for number in numbers.into_iter().filter(|number| individual.contains(*number)) {
                self.add(position, &Numbers::from([number]), open_under);
            }
        }

        let checked = accepted | individual;
        self.add_gaps(gaps, &checked);
        self.checked |= checked;
        self.failed.extend(failed);
        named
    }

    fn add_rows(&mut self, new: RowMatches, accepted: &Numbers, adjuster: &Adjuster<'_>) {
        let mut rows = std::mem::take(&mut self.shared.rows);
        for (row, all) in new.0 {
            for (matched, assets) in all {
                let assets = assets & accepted;
                if assets.is_empty() {
                    continue;
                }

                // The known match is used, so that its memory is shared with the entry.
                let (matched, known) = value_of(rows.entry(Arc::clone(&row)).or_default(), matched);
                for new in self.placements(&row, matched, assets, adjuster) {
                    self.add(new.position, &new.assets, new.open_under);
                    merge(known, new);
                }
            }
        }
        self.shared.rows = rows;
    }

    fn placements(
        &mut self,
        row: &[u8],
        matched: &RowMatch,
        assets: Numbers,
        adjuster: &Adjuster<'_>,
    ) -> Vec<Placement> {
        let mut placements = Vec::new();
        for Part { adjustment, open_under, assets } in adjuster.split(self, row, matched, assets) {
            let position = self.position(&matched.matched, adjustment);
            merge(&mut placements, Placement { position, open_under, assets });
        }
        placements
    }

    /// Moves a match between entries. Returns the assets in which it moved.
    fn replace(&mut self, old: &[Placement], new: &[Placement]) -> Numbers {
        let mut modified = Numbers::new();
        for placement in old {
            let removed = placement.without(new);
            self.remove(placement.position, &removed);
            modified |= removed;
        }

        for placement in new {
            let added = placement.without(old);
            self.add(placement.position, &added, placement.open_under);
            modified |= added;
        }
        modified
    }

    /// Applies changed exceptions and VEX documents to the shared matches that they are about. Returns
    /// the assets that became individual, and are no longer checked.
    pub(super) fn readjust(&mut self, changes: &InputChanges, inputs: &MatchInputs) -> Numbers {
        let SharedMatches { assets, mut rows, is_modified } = std::mem::take(&mut self.shared);
        let adjuster = Adjuster::new(inputs, &assets);
        let mut named = Numbers::new();

        for (row, all) in &mut rows {
            for (matched, old) in all {
                let has_exception = changes.exceptions_for(&matched.matched).next().is_some();
                if !has_exception && !changes.has_vex_for(&matched.matched) {
                    continue;
                }

                let own = assets_of(old);
                named |= adjuster.needing_sbom(&matched.matched, &own);
                let new = self.placements(row, matched, own, &adjuster);
                let modified = self.replace(old, &new);
                *old = new;

                // Sightings depend only on whether a matching rule suppresses the finding.
                if matched.suppression.is_some() {
                    self.mark_modified(&modified);
                } else {
                    self.fingerprints.get_mut().known -= modified;
                }
            }
        }

        self.shared = SharedMatches { assets, rows, is_modified };
        self.invalidate(&named);
        named
    }

    /// Replaces the matches of some rows, or of all rows if `is_complete`. `new` must cover all shared
    /// assets. Returns the assets that became individual, and are no longer checked.
    pub(super) fn replace_rows(
        &mut self,
        mut new: RowMatches,
        is_complete: bool,
        inputs: &MatchInputs,
    ) -> Numbers {
        let shared = self.shared.numbers();
        let SharedMatches { assets, mut rows, .. } = std::mem::take(&mut self.shared);
        if is_complete {
            for row in rows.keys() {
                new.0.entry(Arc::clone(row)).or_default();
            }
        }

        let adjuster = Adjuster::new(inputs, &assets);
        let mut named = Numbers::new();
        let mut modified = Numbers::new();
        for (row, all) in new.0 {
            let mut before = rows.remove(&row).unwrap_or_default();
            let mut after = Vec::with_capacity(all.len());

            for (mut matched, own) in all {
                let own = own & &shared;
                if own.is_empty() {
                    continue;
                }

                let mut placements = Vec::new();
                if let Ok(position) = before.binary_search_by(|(known, _)| known.cmp(&matched)) {
                    matched = before[position].0.clone();
                    placements = std::mem::take(&mut before[position].1);
                }
                if assets_of(&placements) != own {
                    named |= adjuster.needing_sbom(&matched.matched, &own);
                    let new = self.placements(&row, &matched, own, &adjuster);
                    modified |= self.replace(&placements, &new);
                    placements = new;
                }
                after.push((matched, placements));
            }

            for (_, placements) in before {
                modified |= self.replace(&placements, &[]);
            }
            if !after.is_empty() {
                rows.insert(row, after);
            }
        }

        self.shared = SharedMatches { assets, rows, is_modified: true };
        self.mark_modified(&modified);
        self.invalidate(&named);
        named
    }

    /// Returns the individual assets whose findings the changes may affect.
    pub(super) fn affected_individuals(&self, changes: &InputChanges) -> Numbers {
        let individual = &self.checked - self.shared.numbers();
        let mut affected = Numbers::new();
        if individual.is_empty() {
            return affected;
        }

        for entry in self.entries.iter().filter(|entry| entry.is_in_any(&individual)) {
            let assets = &entry.copies[0] & &individual;
            for exception in changes.exceptions_for(&entry.record) {
                affected |= self.subset(&assets, |asset| asset.may_be_in(&exception.subject.scope));
            }
            if changes.has_vex_for(&entry.record) {
                affected |= assets;
            }
        }
        affected
    }
}
