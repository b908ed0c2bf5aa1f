//! The in-memory findings of one account: each distinct record, with the set of its assets.

use super::asset::{Asset, AssetKind};
use super::dates::Dates;
use super::record::Record;
use super::snapshot::Fingerprints;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_assess::NameBits;
use kedge_estate::Numbers;
use kedge_model::exception::Scope;
use kedge_model::first_seen::FindingKey;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::Arc;

/// Each asset has a number, and freed numbers are reused.
#[derive(Debug, Default)]
pub(super) struct Table {
    assets: Vec<Option<Arc<Asset>>>,
    numbers: HashMap<Digest, u32>,
    free: Vec<u32>,
    pub(super) sets: AssetSets,
    repositories: HashMap<String, Vec<u32>>,
    /// The assets that were added, renamed, annotated or deleted since the set was last cleared.
    pub(super) changed: Numbers,
    pub(super) entries: Vec<Entry>,
    positions: HashMap<Arc<Record>, usize>,
    vulnerabilities: HashMap<String, usize>,
    packages: HashMap<(String, String, PackageKind), usize>,
    /// The assets whose findings are in `entries`.
    pub(super) checked: Numbers,
    /// The checked assets whose first-seen times are in `entries`.
    pub(super) dated: Numbers,
    /// The checked assets that were compared with the recorded sightings while they were current.
    pub(super) compared: Numbers,
    /// Those that were compared while they were running.
    pub(super) compared_running: Numbers,
    /// The checked assets with packages that were not matched, by cause.
    pub(super) gaps: BTreeMap<String, Numbers>,
    /// Queries add to them while they share the table.
    pub(super) fingerprints: Mutex<Fingerprints>,
    /// The assets that could not be matched, with the error.
    pub(super) failed: BTreeMap<u32, String>,
}

/// The assets with each property that every query needs.
#[derive(Debug, Default)]
pub(super) struct AssetSets {
    pub(super) all: Numbers,
    pub(super) latest: Numbers,
    pub(super) images: Numbers,
    pub(super) analyzed: Numbers,
    pub(super) with_unread_files: Numbers,
}

impl AssetSets {
    fn set(&mut self, number: u32, asset: Option<&Asset>) {
        for (set, is_member) in [
            (&mut self.all, asset.is_some()),
            (&mut self.latest, asset.is_some_and(|it| it.is_latest)),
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

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Arc<Record>,
    pub(super) key: FindingKey,
    pub(super) dates: Dates,
    /// The record's IDs and package name in lowercase, one per line.
    pub(super) text: String,
    /// Equal for the records of one vulnerability.
    pub(super) vulnerability: usize,
    /// Equal for the records of one package version.
    pub(super) package: usize,
    /// An asset can have several copies of a package version, for example for two architectures.
    /// The set at index `n` has the assets with more than `n` copies.
    pub(super) copies: Vec<Numbers>,
    /// The assets in which statements close the finding in some of their waiver repositories, with
    /// the other repositories.
    partly_closed: BTreeMap<u32, NameBits>,
}

impl Entry {
    /// Returns the waiver repositories of an asset in which no statement closes the finding.
    pub(super) fn open_under(&self, asset: u32) -> NameBits {
        // Copies can differ, and none of them may look closed while it is open.
        let has_copies = self.copies.get(1).is_some_and(|set| set.contains(asset));
        self.partly_closed.get(&asset).copied().filter(|_| !has_copies).unwrap_or(NameBits::MAX)
    }

    /// Returns the number of findings in these assets.
    pub(super) fn count_in(&self, assets: &Numbers) -> u64 {
        self.copies.iter().map(|set| set.intersection_len(assets)).sum()
    }

    pub(super) fn is_in_any(&self, assets: &Numbers) -> bool {
        self.copies.first().is_some_and(|set| !set.is_disjoint(assets))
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

    /// Returns the checked assets with files or packages that were not checked.
    pub(super) fn with_gaps(&self) -> Numbers {
        let unread = self.sets.with_unread_files.clone();
        self.gaps.values().fold(unread, |all, set| all | set) & &self.checked
    }

    pub(super) fn asset_count(&self) -> u64 {
        self.numbers.len() as u64
    }

    pub(super) fn all(&self) -> Numbers {
        self.sets.all.clone()
    }

    pub(super) fn in_repository(&self, name: &str) -> &[u32] {
        self.repositories.get(name).map_or(&[], Vec::as_slice)
    }

    /// Drops all findings, and keeps the assets with their numbers.
    pub(super) fn clear_findings(&mut self) {
        let Self { assets, numbers, free, sets, repositories, changed, .. } = std::mem::take(self);
        *self = Self { assets, numbers, free, sets, repositories, changed, ..Self::default() };
    }

    /// Returns the subset of `assets` that passes `accept`.
    pub(super) fn subset(&self, assets: &Numbers, accept: impl Fn(&Asset) -> bool) -> Numbers {
        assets.iter().filter(|number| accept(self.asset(*number))).collect()
    }

    /// Replaces the assets, and drops the findings of those that were changed or deleted.
    pub(super) fn set_assets<'a>(&mut self, assets: impl Iterator<Item = &'a Arc<Asset>>) {
        let (mut is_present, mut outdated) = (vec![false; self.assets.len()], Numbers::new());
        let mut added = Vec::new();
        for asset in assets {
            let Some(number) = self.number(&asset.digest) else {
                added.push(Arc::clone(asset));
                continue;
            };
            is_present[number as usize] = true;
            let known = self.asset(number);
            if !Arc::ptr_eq(known, asset) {
                outdated.extend((known.inputs != asset.inputs).then_some(number));
                if known.inputs == asset.inputs && known.annotations == asset.annotations {
                    self.sets.set(number, Some(asset));
                    self.assets[number as usize] = Some(Arc::clone(asset));
                } else {
                    self.take(number);
                    self.put(number, Arc::clone(asset));
                }
            }
        }
        for (number, _) in (0..).zip(is_present).filter(|(_, is_present)| !is_present) {
            if self.take(number).is_some() {
                self.free.push(number);
                outdated.insert(number);
            }
        }
        self.invalidate(&outdated);
        added.into_iter().for_each(|asset| self.add_asset(asset));
    }

    fn add_asset(&mut self, asset: Arc<Asset>) {
        let number = self.free.pop().unwrap_or_else(|| {
            self.assets.push(None);
            u32::try_from(self.assets.len() - 1).expect("the assets would not fit in memory")
        });
        self.put(number, asset);
    }

    fn put(&mut self, number: u32, asset: Arc<Asset>) {
        for name in &asset.repositories {
            self.repositories.entry(name.clone()).or_default().push(number);
        }
        self.changed.insert(number);
        self.sets.set(number, Some(&asset));
        self.numbers.insert(asset.digest, number);
        self.assets[number as usize] = Some(asset);
    }

    fn take(&mut self, number: u32) -> Option<Arc<Asset>> {
        let asset = self.assets[number as usize].take()?;
        for name in &asset.repositories {
            let Some(others) = self.repositories.get_mut(name) else { continue };
            others.retain(|other| *other != number);
            if others.is_empty() {
                self.repositories.remove(name);
            }
        }
        self.changed.insert(number);
        self.sets.set(number, None);
        self.numbers.remove(&asset.digest);
        Some(asset)
    }

    /// Drops the findings of these assets, so that they are matched again.
    pub(super) fn invalidate(&mut self, assets: &Numbers) {
        self.failed.retain(|number, _| !assets.contains(*number));
        let assets = assets & &self.checked;
        if assets.is_empty() {
            return;
        }
        for set in
            [&mut self.checked, &mut self.dated, &mut self.compared, &mut self.compared_running]
        {
            *set -= &assets;
        }
        self.fingerprints.get_mut().known -= &assets;
        self.gaps.values_mut().for_each(|set| *set -= &assets);
        for entry in &mut self.entries {
            entry.copies.iter_mut().for_each(|set| *set -= &assets);
            entry.copies.retain(|set| !set.is_empty());
            entry.partly_closed.retain(|number, _| !assets.contains(*number));
        }
    }

    /// Returns the assets whose findings an exception for this vulnerability and scope may change.
    pub(super) fn affected_by(&self, vulnerability: &str, scope: &Scope) -> Numbers {
        let about = self.entries.iter().filter(|entry| entry.record.is_about(vulnerability));
        let sets = about.filter_map(|entry| entry.copies.first());
        let assets = sets.fold(Numbers::new(), |all, set| all | set);
        self.subset(&assets, |asset| asset.may_be_in(scope))
    }

    /// Adds one finding to each of the assets.
    pub(super) fn insert(
        &mut self,
        record: Record,
        mut assets: Numbers,
        open_under: Option<NameBits>,
    ) {
        let position = match self.positions.get(&record) {
            Some(position) => *position,
            None => self.add_entry(Arc::new(record)),
        };
        let Entry { copies, partly_closed, .. } = &mut self.entries[position];
        if let Some(names) = open_under {
            partly_closed.extend(assets.iter().map(|number| (number, names)));
        }

        for set in copies.iter_mut() {
            let repeated = &*set & &assets;
            *set |= &assets;
            assets = repeated;
        }
        if !assets.is_empty() {
            copies.push(assets);
        }
    }

    fn add_entry(&mut self, record: Arc<Record>) -> usize {
        let words: Vec<&str> = record.ids().chain([&record.package]).map(String::as_str).collect();
        let package = (record.package.clone(), record.version.clone(), record.kind);
        self.entries.push(Entry {
            text: words.join("\n").to_lowercase(),
            vulnerability: intern(&mut self.vulnerabilities, record.id.clone()),
            package: intern(&mut self.packages, package),
            copies: Vec::new(),
            partly_closed: BTreeMap::new(),
            key: FindingKey::new(&record.id, record.kind, &record.package),
            dates: Dates::default(),
            record: Arc::clone(&record),
        });
        self.positions.insert(record, self.entries.len() - 1);
        self.entries.len() - 1
    }
}

fn intern<K: Eq + Hash>(known: &mut HashMap<K, usize>, key: K) -> usize {
    let next = known.len();
    *known.entry(key).or_insert(next)
}
