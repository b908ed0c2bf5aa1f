//! Counts each image's findings by severity. Each distinct package is matched once per generation,
//! however many images contain it.
//!
//! The counts ignore VEX statements about individual images.

use super::indexer::{Indexer, fault};
use super::row::Row;
use super::vulnerable::{Source, find};
use crate::runtime::fault::Fault;
use kedge_artifact::advisory::{AdvisorySource, FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Number of packages matched per batch.
const ROWS_AT_A_TIME: usize = 256;

/// Finding counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// In the order of [`SeverityRank::ALL`].
    pub by_severity: [u64; SeverityRank::ALL.len()],
    /// Findings with a fixed version.
    pub fixable: u64,
    /// Findings for known exploited vulnerabilities.
    pub exploited: u64,
}

impl Tally {
    fn of(findings: &[Finding]) -> Self {
        let mut tally = Self::default();
        for finding in findings {
            let place = SeverityRank::ALL.iter().position(|rank| *rank == finding.severity);
            if let Some(count) = place.and_then(|place| tally.by_severity.get_mut(place)) {
                *count += 1;
            }
            tally.fixable += u64::from(finding.fix.state == FixState::Fixed);
            tally.exploited += u64::from(finding.kev.is_some());
        }
        tally
    }

    #[must_use]
    pub fn of_severity(&self, wanted: SeverityRank) -> u64 {
        let mut pairs = SeverityRank::ALL.into_iter().zip(self.by_severity);
        pairs.find(|(rank, _)| *rank == wanted).map_or(0, |(_, count)| count)
    }

    pub(super) fn add(&mut self, other: &Self) {
        let pairs = self.by_severity.iter_mut().zip(other.by_severity);
        pairs.for_each(|(own, other)| *own = own.saturating_add(other));
        self.fixable = self.fixable.saturating_add(other.fixable);
        self.exploited = self.exploited.saturating_add(other.exploited);
    }
}

/// The findings of a row, and the labels of the scopes that it was matched against.
type RowCounts = (Tally, Arc<[String]>);

/// Finding counts of all documents for one generation.
#[derive(Debug, Default)]
pub(super) struct Tallies {
    pub(super) generation: String,
    /// Whether KEV data is available.
    pub(super) has_kev_data: bool,
    /// Keyed by a hash of the row. A collision is expected in about one in a million installations.
    rows: HashMap<u64, RowCounts>,
    /// The documents that need each scope.
    scopes: HashMap<String, Numbers>,
    documents: HashMap<u32, Tally>,
    /// Documents that were counted, including those without findings.
    counted: Numbers,
}

impl Tallies {
    /// Returns a document's counts, or `None` if it has not been counted yet.
    pub(super) fn of(&self, number: u32) -> Option<Tally> {
        let is_known = self.counted.contains(number);
        is_known.then(|| self.documents.get(&number).copied().unwrap_or_default())
    }

    /// Returns the labels of the scopes that any of the documents needs.
    pub(super) fn scopes_of(&self, documents: &Numbers) -> Vec<String> {
        let needed = self.scopes.iter().filter(|(_, numbers)| !numbers.is_disjoint(documents));
        needed.map(|(scope, _)| scope.clone()).collect()
    }

    fn add(&mut self, (tally, scopes): &RowCounts, numbers: &Numbers) {
        for scope in scopes.iter() {
            *self.scopes.entry(scope.clone()).or_default() |= numbers;
        }
        if *tally != Tally::default() {
            for number in numbers {
                self.documents.entry(number).or_default().add(tally);
            }
        }
    }

    /// Matches packages that have not been seen before and counts their findings.
    fn count(&mut self, new: &mut Vec<(u64, Row, Numbers)>, data: &Dataset) {
        // Match each package kind separately, because the matcher reports scopes for a whole batch.
        let mut kinds: BTreeMap<PackageKind, (Vec<Row>, Vec<_>)> = BTreeMap::new();
        for (key, row, numbers) in new.drain(..) {
            let (rows, places) = kinds.entry(row.package.kind).or_default();
            rows.push(row);
            places.push((key, numbers));
        }
        for (rows, places) in kinds.into_values() {
            let found = find(&rows, &Source { data, subject: None });
            for ((key, numbers), found) in places.into_iter().zip(found) {
                let counted = (Tally::of(&found.findings), found.scopes);
                self.add(&counted, &numbers);
                self.rows.insert(key, counted);
            }
        }
    }

    /// Merges in newer counts.
    fn extend(&mut self, other: Self) {
        self.rows.extend(other.rows);
        self.documents.extend(other.documents);
        self.counted |= other.counted;
        for (scope, numbers) in other.scopes {
            *self.scopes.entry(scope).or_default() |= numbers;
        }
    }
}

fn hash(row: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    row.hash(&mut hasher);
    hasher.finish()
}

impl Indexer {
    /// Counts the findings of documents not yet counted with this generation. Blocks; a new
    /// generation takes a few seconds per 100,000 distinct packages.
    pub(super) fn count_findings(&self, data: &Dataset) -> Result<(), Fault> {
        let _turn = self.counting.lock();
        let generation = data.manifest().generation.clone();
        self.index.flush(true).map_err(fault)?;
        let (is_same, counted) = {
            let tallies = self.tallies.read();
            let is_same = tallies.generation == generation;
            (is_same, if is_same { tallies.counted.clone() } else { Numbers::new() })
        };
        let counted = self.index.written() - counted;
        let has_kev_data = data.enrichment().kev;
        let mut more = Tallies { generation, has_kev_data, counted, ..Tallies::default() };
        let mut new = Vec::new();
        let documents = more.counted.clone();
        let visit = |row: &[u8], numbers: Numbers| {
            let key = hash(row);
            let earlier = || self.tallies.read().rows.get(&key).cloned().filter(|_| is_same);
            if let Some(counted) = more.rows.get(&key).cloned().or_else(earlier) {
                more.add(&counted, &numbers);
            } else if let Ok(row) = Row::decode(row) {
                new.push((key, row, numbers));
            }
            if new.len() == ROWS_AT_A_TIME {
                more.count(&mut new, data);
            }
        };
        self.index.rows_of(&documents, visit).map_err(fault)?;
        more.count(&mut new, data);
        let mut tallies = self.tallies.write();
        match is_same {
            true => tallies.extend(more),
            false => *tallies = more,
        }
        Ok(())
    }
}
