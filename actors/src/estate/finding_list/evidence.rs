//! A finding is *fixed* only with evidence: a successor that was checked for it lacks it, and no
//! current asset of its repository has it.

pub(super) mod unread;

use super::asset::Asset;
use super::coverage::{END_OF_LIFE, can_hide, package_gap};
use super::entry::Entry;
use super::record::State;
use super::table::Table;
use kedge_artifact::image::Platform;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_model::first_seen::FindingKey;
use kedge_model::line;
use std::collections::{HashMap, HashSet};

impl Table {
    /// Returns all assets in the repositories of `assets`.
    pub(super) fn in_same_repositories(&self, assets: &Numbers) -> Numbers {
        let names: HashSet<&String> =
            assets.iter().flat_map(|number| &self.asset(number).repositories).collect();
        names.into_iter().flat_map(|name| self.in_repository(name)).collect()
    }

    /// Returns those of `assets` that were not matched against data for this kind of package.
    pub(super) fn unchecked_for(&self, kind: PackageKind, assets: &Numbers) -> Numbers {
        let gaps =
            self.gaps.iter().filter(|(gap, set)| !set.is_disjoint(assets) && can_hide(gap, kind));
        gaps.fold(assets - &self.checked, |all, (_, set)| all | (set & assets))
    }

    /// Returns the assets that have this package, but could not be checked for it.
    pub(super) fn with_unchecked_package(&self, kind: PackageKind, name: &str) -> Option<&Numbers> {
        if self.package_gaps.is_empty() {
            return None;
        }
        self.package_gaps.get(&package_gap(kind, name))
    }

    /// Returns those of `older` whose platform may be in the newer image indexes of their repository,
    /// but was not added from any.
    pub(super) fn on_missing_platforms(&self, older: &Numbers, current: &Numbers) -> Numbers {
        let is_of_index = |asset: &Asset| asset.inputs.parent != asset.digest;
        let older = self.subset(older, is_of_index);

        // For each repository: whether a current image is part of an index, and the current platforms.
        let mut repositories: HashMap<&String, (bool, HashSet<&Platform>)> = HashMap::new();
        for number in self.in_same_repositories(&older) & current {
            let asset = self.asset(number);
            for name in &asset.repositories {
                let (has_index, platforms) = repositories.entry(name).or_default();
                *has_index |= is_of_index(asset);
                platforms.insert(&asset.platform);
            }
        }

        self.subset(&older, |asset| {
            let mut known = asset.repositories.iter().filter_map(|name| repositories.get(name));
            known.any(|(has_index, platforms)| *has_index && !platforms.contains(&asset.platform))
        })
    }

    /// Returns true if a successor has an unread file that its predecessor lacks, or has moved to a release
    /// that has ended. A gap that both have did not hide the predecessor's findings.
    pub(super) fn has_new_gap(
        &self,
        is_os_package: bool,
        successor: u32,
        predecessor: Option<u32>,
    ) -> bool {
        let new = self.asset(successor);
        let old = predecessor.map(|number| self.asset(number));
        let has_ended = || {
            self.gaps
                .iter()
                .any(|(gap, set)| gap.starts_with(END_OF_LIFE) && set.contains(successor))
        };

        let has_other_unread_files = new.has_unread_files
            && predecessor.is_none_or(|old| {
                old != successor && !self.unread.of(successor).are_known_from(self.unread.of(old))
            });

        has_other_unread_files
            || is_os_package && old.is_none_or(|old| old.distro != new.distro) && has_ended()
    }

    /// Returns true if two assets of a repository are in one line. All versions of a source are.
    pub(super) fn share_line(&self, one: u32, other: u32) -> bool {
        let one = self.asset(one);
        !one.is_image() || lines(one).any(|line| lines(self.asset(other)).any(|own| own == line))
    }

    /// Returns those of `older` whose successors were all checked for this kind of package.
    fn with_checked_successors(
        &self,
        kind: PackageKind,
        older: &Numbers,
        successors: &Numbers,
    ) -> Numbers {
        let mut checked = older - self.in_same_repositories(&self.unchecked_for(kind, successors));

        for successor in self.with_gaps() & successors {
            let siblings =
                self.asset(successor).repositories.iter().flat_map(|name| self.in_repository(name));
            for &old in siblings {
                if checked.contains(old) && self.has_new_gap(kind.is_os(), successor, Some(old)) {
                    checked.remove(old);
                }
            }
        }
        checked
    }

    /// Returns the inactive builds, and the earlier builds of the lines that ended with them.
    pub(super) fn inactive_builds(&self, current: &Numbers) -> Numbers {
        let inactive = &self.sets.inactive - current;
        let nearby = self.in_same_repositories(&inactive);
        let lines_of = |assets: &Numbers| -> HashSet<_> {
            assets.iter().flat_map(|number| lines(self.asset(number))).collect()
        };

        let ended = lines_of(&inactive);
        let continued = lines_of(&(&nearby & current));
        let has_ended = |asset: &Asset| {
            lines(asset).any(|line| ended.contains(&line))
                && !lines(asset).any(|line| continued.contains(&line))
        };

        self.subset(&(nearby - current - &inactive), has_ended) | inactive
    }
}

/// Returns the repository and line of each tag that an image has had.
fn lines(asset: &Asset) -> impl Iterator<Item = (&str, String)> {
    let names = asset.names();
    let tags = names.current.iter().chain(names.former).filter_map(|name| name.rsplit_once(':'));

    tags.map(|(repository, tag)| (repository, line::name(tag, false)))
}

pub(super) struct FixEvidence<'a> {
    table: &'a Table,
    successors: Numbers,
    /// For each kind of package, the older assets whose successors were all checked for it.
    succeeded: HashMap<PackageKind, Numbers>,
    /// For each finding, the assets in whose repository it is still current.
    remaining: HashMap<FindingKey, Numbers>,
}

impl<'a> FixEvidence<'a> {
    pub(super) fn new(table: &'a Table, current: &Numbers) -> Self {
        let older = table.all() - current - table.inactive_builds(current);
        let successors = table.in_same_repositories(&older) & current;
        let older = older & table.in_same_repositories(&successors);
        let older = &older - table.on_missing_platforms(&older, current);

        let mut succeeded = HashMap::new();
        let mut remaining: HashMap<FindingKey, Numbers> = HashMap::new();
        for entry in table.entries.iter().filter(|entry| entry.record.state != State::Suppressed) {
            let kind = entry.record.kind;
            succeeded
                .entry(kind)
                .or_insert_with(|| table.with_checked_successors(kind, &older, &successors));

            if entry.is_in_any(&successors) {
                *remaining.entry(entry.key).or_default() |= &entry.copies[0] & &successors;
            }
        }

        remaining.values_mut().for_each(|assets| *assets = table.in_same_repositories(assets));
        Self { table, successors, succeeded, remaining }
    }

    /// Returns those of `assets` in which the entry is fixed.
    pub(super) fn fixed(&self, entry: &Entry, assets: Numbers) -> Numbers {
        let record = &entry.record;
        let Some(succeeded) =
            self.succeeded.get(&record.kind).filter(|_| record.state != State::Suppressed)
        else {
            return Numbers::new();
        };

        let mut fixed = assets & succeeded;
        if let Some(unchecked) = self.table.with_unchecked_package(record.kind, &record.package) {
            fixed -= self.table.in_same_repositories(&(unchecked & &self.successors));
        }

        for key in std::iter::once(entry.key).chain(FindingKey::under_other_ids(record.identity()))
        {
            if let Some(remaining) = self.remaining.get(&key) {
                fixed -= remaining;
            }
            if fixed.is_empty() {
                return fixed;
            }
        }

        // Another name continues the finding, unless the older asset already had both packages.
        for key in self.table.predecessors(entry) {
            let Some(remaining) = self.remaining.get(&key) else { continue };
            let renamed: Numbers = (&fixed & remaining)
                .into_iter()
                .filter(|asset| self.table.has_replaced(entry, key, *asset))
                .collect();
            fixed -= renamed;
        }
        fixed
    }
}
