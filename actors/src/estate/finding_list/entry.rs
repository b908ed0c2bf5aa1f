//! One distinct record of a table, with the assets that have it.

use super::dates::Dates;
use super::rating::Rating;
use super::record::Record;
use super::table::{FEW_ASSETS, subtract, unite};
use kedge_assess::NameBits;
use kedge_estate::Numbers;
use kedge_model::first_seen::FindingKey;
use kedge_policy::fingerprint::short_hash;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Arc<Record>,
    pub(super) rating: Rating,
    /// The number of findings in all assets, and in the current ones. Most queries need only one of these.
    pub(super) count: u64,
    pub(super) current_count: u64,
    pub(super) key: FindingKey,
    /// Hashes of the IDs by which decisions name the record.
    pub(super) id_hashes: Box<[u64]>,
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

/// In these methods, `current` has the assets that [`Entry::current_count`] covers.
impl Entry {
    /// The table sets `vulnerability` and `package`.
    pub(super) fn new(record: Record) -> Self {
        let words: Vec<&str> = record.ids().chain([&record.package]).map(String::as_str).collect();
        let text = words.join("\n").to_lowercase();
        let id_hashes = record.identity().ids().map(short_hash).collect();

        Self {
            rating: Rating::of(&record),
            count: 0,
            current_count: 0,
            key: FindingKey::of(record.identity()),
            id_hashes,
            dates: Dates::default(),
            text,
            vulnerability: 0,
            package: 0,
            copies: Vec::new(),
            partly_closed: BTreeMap::new(),
            record: Arc::new(record),
        }
    }

    /// Returns a copy that has only the record and its assets.
    pub(super) fn undated_copy(&self) -> Self {
        Self {
            record: Arc::clone(&self.record),
            id_hashes: Box::default(),
            dates: Dates::default(),
            text: String::new(),
            copies: self.copies.clone(),
            partly_closed: BTreeMap::new(),
            ..*self
        }
    }

    /// Replaces the record with one that has other scores.
    pub(super) fn rate(&mut self, record: Record) {
        if record != *self.record {
            self.rating = Rating::of(&record);
            self.record = Arc::new(record);
        }
    }

    /// Adds one finding to each of the assets. See [`Self::open_under`] for `open_under`.
    pub(super) fn add(
        &mut self,
        assets: &Numbers,
        open_under: Option<NameBits>,
        current: &Numbers,
    ) {
        if let Some(names) = open_under {
            self.partly_closed.extend(assets.iter().map(|number| (number, names)));
        }

        let mut remaining = assets.clone();
        for set in &mut self.copies {
            let repeated = &*set & &remaining;
            unite(set, &remaining);
            remaining = repeated;
        }
        if !remaining.is_empty() {
            self.copies.push(remaining);
        }

        self.count += assets.len();
        self.current_count += assets.iter().filter(|it| current.contains(*it)).count() as u64;
    }

    /// Removes one finding from each of the assets.
    pub(super) fn remove(&mut self, assets: &Numbers, current: &Numbers) {
        self.partly_closed.retain(|number, _| !assets.contains(*number));

        let mut remaining = assets.clone();
        for set in self.copies.iter_mut().rev() {
            let present = &*set & &remaining;
            self.count -= present.len();
            self.current_count -= present.intersection_len(current);

            *set -= &present;
            remaining -= present;
        }
        self.copies.retain(|set| !set.is_empty());

        let without_finding =
            self.copies.first().map_or_else(|| assets.clone(), |kept| assets - kept);
        self.dates.remove(&without_finding);
    }

    /// Removes all findings of the assets. `current` must have only such assets.
    pub(super) fn remove_all(&mut self, assets: &Numbers, current: &Numbers) {
        self.count -= self.count_in(assets);
        self.current_count -= self.count_in(current);

        self.dates.remove(assets);
        self.copies.iter_mut().for_each(|set| subtract(set, assets));
        self.copies.retain(|set| !set.is_empty());
        self.partly_closed.retain(|number, _| !assets.contains(*number));
    }

    /// Returns the waiver repositories of an asset in which no statement closes the finding.
    pub(super) fn open_under(&self, asset: u32) -> NameBits {
        // Copies can differ, and none of them may look closed while it is open.
        let has_copies = self.copies.get(1).is_some_and(|set| set.contains(asset));
        self.partly_closed.get(&asset).copied().filter(|_| !has_copies).unwrap_or(NameBits::MAX)
    }

    /// Returns the number of findings in these assets.
    pub(super) fn count_in(&self, assets: &Numbers) -> u64 {
        if assets.len() <= FEW_ASSETS {
            let copy_count = |number| self.copies.iter().filter(|set| set.contains(number)).count();
            return assets.iter().map(copy_count).sum::<usize>() as u64;
        }
        self.copies.iter().map(|set| set.intersection_len(assets)).sum()
    }

    pub(super) fn is_in_any(&self, assets: &Numbers) -> bool {
        let Some(own) = self.copies.first() else { return false };
        if assets.len() <= FEW_ASSETS {
            return assets.iter().any(|number| own.contains(number));
        }
        !own.is_disjoint(assets)
    }
}
