//! The in-memory findings of one account: each distinct record, with the set of its assets.

mod assets;

pub use assets::AssetBrief;

use super::asset::{Asset, AssetKind};
use super::coverage::UNCHECKED_PACKAGE;
use super::dates::{Additions, Dates, EarliestSightings};
use super::entry::Entry;
use super::evidence::unread::UnreadByAsset;
use super::record::{Adjustment, Match, Record};
use super::shared::SharedMatches;
use super::snapshot::Fingerprints;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_assess::NameBits;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::highest_epss;
use kedge_model::first_seen::{FindingKey, PackageName, PackageNames};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::Arc;

/// Handling up to this many numbers one by one is faster than a set operation.
pub(super) const FEW_ASSETS: u64 = 8;

/// Roaring stores more than 4,096 numbers of one range as a bitmap.
const PADDING: u32 = 4_097;

/// Queries and the reconciler each have their own running images.
const RESOLVED_MAX: usize = 4;

type Containers = HashMap<Digest, u64>;

/// Each asset has a number, and freed numbers are reused.
#[derive(Default)]
pub(super) struct Table {
    /// The generation that all findings are from.
    pub(super) data: Option<Arc<Dataset>>,
    assets: Vec<Option<Arc<Asset>>>,
    /// By asset number. That of a free number is meaningless.
    pub(super) briefs: Vec<AssetBrief>,
    numbers: HashMap<Digest, u32>,
    free: Vec<u32>,
    pub(super) sets: AssetSets,
    /// The assets that [`Entry::current_count`] covers. It follows `sets.current`.
    pub(super) counted: Numbers,
    /// The latest results of [`Self::numbers_of`], until an asset gets or loses a number.
    resolved: Mutex<Vec<(Arc<Containers>, Numbers)>>,
    pub(super) unread: UnreadByAsset,
    repositories: HashMap<String, Vec<u32>>,
    /// The assets that were added, renamed, annotated or deleted since the set was last cleared.
    pub(super) changed: Numbers,
    pub(super) entries: Vec<Entry>,
    /// Changes when entries lose their positions.
    pub(super) layout: u64,
    positions: HashMap<(Arc<Match>, Adjustment), usize>,
    vulnerabilities: HashMap<String, usize>,
    /// The positions of the entries for OS packages, by [`Entry::vulnerability`].
    os_entries: HashMap<usize, Vec<usize>>,
    /// The recorded names, and those of the entries.
    pub(super) package_names: PackageNames,
    /// Whether a name was left out because of a limit.
    lacks_package_names: bool,
    packages: HashMap<(String, String, PackageKind), usize>,
    /// The assets whose findings are in `entries`.
    pub(super) checked: Numbers,
    /// The matches from which the findings of most checked assets were derived.
    pub(super) shared: SharedMatches,
    /// The assets that have stayed checked since the last feed update began.
    pub(super) stable: Numbers,
    /// The checked assets whose first-seen times are in `entries`, apart from `undated`.
    pub(super) dated: Numbers,
    /// The entries that were added to dated assets.
    pub(super) undated: Additions,
    /// Additions to many assets, whose times are assumed until their sightings are read.
    pub(super) assumed: Additions,
    pub(super) earliest_sightings: EarliestSightings,
    /// The times of the findings that left dated assets, until the additions are dated.
    pub(super) removed_dates: HashMap<FindingKey, Dates>,
    /// The checked assets that were compared with the recorded sightings while they were current.
    pub(super) compared: Numbers,
    /// Those that were compared while they were running.
    pub(super) compared_running: Numbers,
    /// The checked assets with packages that were not matched, by cause.
    pub(super) gaps: BTreeMap<String, Numbers>,
    /// The checked assets in which one package was not matched, by [`super::coverage::package_gap`].
    pub(super) package_gaps: BTreeMap<String, Numbers>,
    /// Queries add to them while they share the table.
    pub(super) fingerprints: Mutex<Fingerprints>,
    /// The assets that could not be matched, with the error.
    pub(super) failed: BTreeMap<u32, String>,
}

/// The assets with each property that every query needs.
#[derive(Debug, Clone, Default)]
pub(super) struct AssetSets {
    pub(super) all: Numbers,
    pub(super) latest: Numbers,
    pub(super) current: Numbers,
    pub(super) superseded: Numbers,
    pub(super) inactive: Numbers,
    pub(super) images: Numbers,
    pub(super) analyzed: Numbers,
    pub(super) with_unread_files: Numbers,
}

impl AssetSets {
    fn set(&mut self, number: u32, asset: Option<&Asset>) {
        for (set, is_member) in [
            (&mut self.all, asset.is_some()),
            (&mut self.latest, asset.is_some_and(|it| it.is_latest)),
            (&mut self.current, asset.is_some_and(Asset::is_current)),
            (&mut self.superseded, asset.is_some_and(Asset::is_retired)),
            (&mut self.inactive, asset.is_some_and(|it| it.is_inactive)),
            (&mut self.images, asset.is_some_and(|it| it.kind == AssetKind::Image)),
            (&mut self.analyzed, asset.is_some_and(|it| it.inputs.content.is_some())),
            (&mut self.with_unread_files, asset.is_some_and(|it| it.has_unread_files)),
        ] {
            if is_member {
                set.insert(number);
            } else {
                set.remove(number);
            }
        }
    }
}

impl Table {
    /// Returns the asset with a number that came from this table.
    pub(super) fn asset(&self, number: u32) -> &Arc<Asset> {
        self.assets[number as usize].as_ref().expect("the sets contain only numbers in use")
    }

    pub(super) fn number(&self, digest: &Digest) -> Option<u32> {
        self.numbers.get(digest).copied()
    }

    /// Returns the numbers of running images. Each query needs them several times.
    pub(super) fn numbers_of(&self, containers: &Arc<Containers>) -> Numbers {
        if containers.is_empty() {
            return Numbers::new();
        }

        let mut resolved = self.resolved.lock();
        if let Some((_, numbers)) = resolved.iter().find(|(it, _)| Arc::ptr_eq(it, containers)) {
            return numbers.clone();
        }

        let numbers: Numbers = containers.keys().filter_map(|digest| self.number(digest)).collect();
        resolved.truncate(RESOLVED_MAX - 1);
        resolved.insert(0, (Arc::clone(containers), numbers.clone()));
        numbers
    }

    /// Returns the checked assets with files or packages that were not checked.
    pub(super) fn with_gaps(&self) -> Numbers {
        let unread = self.sets.with_unread_files.clone();
        self.gaps.values().fold(unread, |all, set| all | set) & &self.checked
    }

    /// Adds the gaps of those assets in a batch that are among `checked`.
    pub(super) fn add_gaps(&mut self, gaps: BTreeMap<String, Numbers>, checked: &Numbers) {
        for (gap, assets) in gaps {
            let is_of_package = gap.starts_with(UNCHECKED_PACKAGE);
            let known = if is_of_package { &mut self.package_gaps } else { &mut self.gaps };
            *known.entry(gap).or_default() |= assets & checked;
        }
    }

    pub(super) fn asset_count(&self) -> u64 {
        self.numbers.len() as u64
    }

    /// Returns a number that is higher than that of any asset.
    pub(super) const fn number_limit(&self) -> usize {
        self.assets.len()
    }

    /// Returns for each asset number whether it is in the set.
    pub(super) fn mask(&self, assets: &Numbers) -> Vec<bool> {
        let mut mask = vec![false; self.number_limit()];
        assets.iter().for_each(|number| mask[number as usize] = true);
        mask
    }

    /// Adds numbers that no asset has, so that Roaring stores the set as a bitmap. An intersection
    /// with an entry then takes time in proportion to the entry, and not also to this set.
    pub(super) fn padded(&self, assets: &Numbers) -> Numbers {
        let mut padded = assets.clone();
        if assets.len() > FEW_ASSETS {
            let limit = u32::try_from(self.number_limit()).expect("assets have 32-bit numbers");
            padded.append(limit..limit + PADDING).expect("the numbers are higher");
        }
        padded
    }

    pub(super) fn all(&self) -> Numbers {
        self.sets.all.clone()
    }

    pub(super) fn in_repository(&self, name: &str) -> &[u32] {
        self.repositories.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the entries for the same vulnerability in other OS packages of the same kind.
    pub(super) fn in_other_packages<'a>(
        &'a self,
        entry: &'a Entry,
    ) -> impl Iterator<Item = &'a Entry> {
        let positions = self.os_entries.get(&entry.vulnerability).into_iter().flatten();
        let entries = positions.map(|position| &self.entries[*position]);

        entries.filter(|other| other.key != entry.key && other.record.kind == entry.record.kind)
    }

    /// Returns the number of values that [`Entry::vulnerability`] or [`Entry::package`] can have.
    pub(super) fn group_count(&self) -> usize {
        self.vulnerabilities.len().max(self.packages.len())
    }

    /// Drops all findings, and keeps the assets with their numbers.
    pub(super) fn clear_findings(&mut self) {
        let old = std::mem::take(self);
        *self = Self {
            assets: old.assets,
            briefs: old.briefs,
            numbers: old.numbers,
            free: old.free,
            sets: old.sets,
            counted: old.counted,
            unread: old.unread,
            repositories: old.repositories,
            changed: old.changed,
            package_names: old.package_names,
            layout: old.layout + 1,
            ..Self::default()
        };
        self.shared.is_modified = true;
    }

    /// Returns a copy for a slow reader, which need not keep the table locked. It has the assets with their
    /// findings and gaps, but no first-seen times, and must not be changed or queried.
    pub(super) fn undated_copy(&self) -> Self {
        Self {
            assets: self.assets.clone(),
            numbers: self.numbers.clone(),
            sets: self.sets.clone(),
            unread: self.unread.clone(),
            repositories: self.repositories.clone(),
            entries: self.entries.iter().map(Entry::undated_copy).collect(),
            os_entries: self.os_entries.clone(),
            package_names: self.package_names.clone(),
            checked: self.checked.clone(),
            gaps: self.gaps.clone(),
            package_gaps: self.package_gaps.clone(),
            failed: self.failed.clone(),
            ..Self::default()
        }
    }

    /// Returns the subset of `assets` that passes `accept`.
    pub(super) fn subset(&self, assets: &Numbers, accept: impl Fn(&Asset) -> bool) -> Numbers {
        assets.iter().filter(|number| accept(self.asset(*number))).collect()
    }

    /// Drops the findings of these assets, so that they are matched again.
    pub(super) fn invalidate(&mut self, assets: &Numbers) {
        self.failed.retain(|number, _| !assets.contains(*number));
        let assets = assets & &self.checked;
        if assets.is_empty() {
            return;
        }

        self.mark_modified(&assets);
        for set in [&mut self.checked, &mut self.stable, &mut self.dated] {
            *set -= &assets;
        }
        self.gaps
            .values_mut()
            .chain(self.package_gaps.values_mut())
            .for_each(|set| *set -= &assets);
        self.package_gaps.retain(|_, set| !set.is_empty());
        self.shared.forget(&assets);

        let padded = self.padded(&assets);
        let current = self.padded(&(&assets & &self.counted));
        for entry in self.entries.iter_mut().filter(|entry| entry.is_in_any(&padded)) {
            entry.remove_all(&padded, &current);
        }
    }

    /// Outdates everything that is derived from the findings of these assets.
    pub(super) fn mark_modified(&mut self, assets: &Numbers) {
        self.compared -= assets;
        self.compared_running -= assets;
        self.fingerprints.get_mut().known -= assets;
    }

    /// Returns the position of the entry for a match in one state, and creates it if necessary.
    pub(super) fn position(&mut self, matched: &Arc<Match>, adjustment: Adjustment) -> usize {
        let key = (Arc::clone(matched), adjustment);
        if let Some(position) = self.positions.get(&key) {
            return *position;
        }

        let record = rated(Arc::clone(matched), key.1.clone(), self.data.as_deref());
        self.push(Entry::new(record))
    }

    fn push(&mut self, mut entry: Entry) -> usize {
        let record = &entry.record;
        let package = (record.package.clone(), record.version.clone(), record.kind);
        entry.vulnerability = intern(&mut self.vulnerabilities, record.id.clone());
        entry.package = intern(&mut self.packages, package);

        let position = self.entries.len();
        self.positions.insert((Arc::clone(&record.matched), record.adjustment()), position);

        if let Some(lineage) = record.identity().lineage() {
            self.os_entries.entry(entry.vulnerability).or_default().push(position);

            let is_added =
                self.package_names.insert(PackageName { lineage, name: record.package.clone() });
            if !is_added && !std::mem::replace(&mut self.lacks_package_names, true) {
                tracing::warn!(
                    package = record.package,
                    "package name exceeds a limit, a rename will not be followed"
                );
            }
        }

        self.entries.push(entry);
        position
    }

    /// Adds one finding to each of the assets. See [`Entry::open_under`] for `open_under`.
    pub(super) fn add(&mut self, position: usize, assets: &Numbers, open_under: Option<NameBits>) {
        if !assets.is_disjoint(&self.dated) {
            self.undated.positions.insert(position);
            self.undated.assets |= assets;
        }

        self.entries[position].add(assets, open_under, &self.counted);
    }

    /// Removes one finding from each of the assets.
    pub(super) fn remove(&mut self, position: usize, assets: &Numbers) {
        let entry = &mut self.entries[position];
        self.removed_dates.entry(entry.key).or_default().set(entry.dates.of(assets));

        entry.remove(assets, &self.counted);
    }

    /// Switches to a generation whose matches the table already has, and looks up its scores.
    pub(super) fn rate(&mut self, data: Arc<Dataset>) {
        for entry in &mut self.entries {
            let record = &entry.record;
            entry.rate(rated(Arc::clone(&record.matched), record.adjustment(), Some(&data)));
        }

        self.fingerprints.get_mut().known.clear();
        self.data = Some(data);
    }

    /// Drops the entries that no asset has anymore, once they are a quarter of all.
    pub(super) fn compact(&mut self) {
        let unused = self.entries.iter().filter(|entry| entry.copies.is_empty()).count();
        if unused * 4 <= self.entries.len() {
            return;
        }

        self.positions = HashMap::new();
        self.vulnerabilities = HashMap::new();
        self.os_entries = HashMap::new();
        self.packages = HashMap::new();
        self.layout += 1;

        let old = std::mem::take(&mut self.entries).into_iter();
        let moved: Vec<Option<usize>> =
            old.map(|entry| (!entry.copies.is_empty()).then(|| self.push(entry))).collect();
        self.undated.move_entries(&moved);
        self.assumed.move_entries(&moved);
        self.shared.move_entries(&moved);
    }
}

fn rated(matched: Arc<Match>, adjustment: Adjustment, data: Option<&Dataset>) -> Record {
    let epss = data.and_then(|data| highest_epss(&matched.cves, data));
    Record::rated(matched, adjustment, epss)
}

/// Like `-=`, which takes time in proportion to the size of `set`.
pub(super) fn subtract(set: &mut Numbers, assets: &Numbers) {
    if assets.len() > FEW_ASSETS {
        *set -= assets;
        return;
    }
    for number in assets {
        set.remove(number);
    }
}

/// Like `|=`, which takes time in proportion to the size of `set`.
pub(super) fn unite(set: &mut Numbers, assets: &Numbers) {
    if assets.len() > FEW_ASSETS {
        *set |= assets;
    } else {
        set.extend(assets);
    }
}

fn intern<K: Eq + Hash>(known: &mut HashMap<K, usize>, key: K) -> usize {
    let next = known.len();
    *known.entry(key).or_insert(next)
}
