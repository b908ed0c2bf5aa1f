//! Computes the changes between two generations.
//!
//! Blocks with the same digest are skipped, so the cost is proportional to the change. One changed
//! record in a million requires comparing two lists of digests and reading two or three blocks.

use super::{Dataset, DatasetError, Part, sort_key};
use crate::limits;
use crate::published::is_published;
use crate::source::Source;
use kedge_artifact::advisory::{Advisory, AdvisorySource, EndOfLife, Scope};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

/// How a record, package or table entry changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// Present only in the new generation.
    Added,
    /// Present only in the old generation.
    Removed,
    /// Present in both, with different content.
    Changed,
}

impl Change {
    fn of(before: bool, after: bool) -> Self {
        match (before, after) {
            (false, _) => Self::Added,
            (true, false) => Self::Removed,
            (true, true) => Self::Changed,
        }
    }
}

/// A record that differs between two generations. A new `modified` time alone is not a change.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RecordChange<'a> {
    pub driver: &'a str,
    pub document: &'a str,
    pub before: Option<&'a Advisory>,
    pub after: Option<&'a Advisory>,
}

impl RecordChange<'_> {
    #[must_use]
    pub fn change(&self) -> Change {
        Change::of(self.before.is_some(), self.after.is_some())
    }
}

/// The difference between two generations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Difference {
    /// Number of records for each kind of change.
    pub records: BTreeMap<Change, u64>,
    /// Packages with a changed record, or with a vulnerability whose KEV entry was added, removed
    /// or changed. Results for images without these packages are unchanged.
    pub packages: BTreeMap<(Scope, String), Change>,
    /// True if more than `TOUCHED_PACKAGES` packages changed. `packages` is then incomplete, and
    /// every image must be matched again.
    pub is_truncated: bool,
    /// Changed KEV entries, by CVE.
    pub kev: BTreeMap<String, Change>,
    /// Number of CVEs whose EPSS score changed.
    pub scores: u64,
    /// Changed end-of-life dates, by product and release.
    pub ends_of_life: BTreeMap<(String, String), Change>,
}

/// Compares two generations, calling `visit` for every changed record, part by part.
pub fn difference(
    old: &Dataset,
    new: &Dataset,
    visit: &mut dyn FnMut(RecordChange<'_>),
) -> Result<Difference, DatasetError> {
    let mut run = Comparison { old, new, found: Difference::default(), touched: BTreeSet::new() };
    for part in old.parts() {
        run.part(Some(part), new.part(&part.driver, &part.document), visit)?;
    }
    for part in new.parts() {
        if old.part(&part.driver, &part.document).is_none() {
            run.part(None, Some(part), visit)?;
        }
    }
    run.tables()?;
    for (scope, package) in std::mem::take(&mut run.touched) {
        let change =
            Change::of(old.has_package(&scope, &package)?, new.has_package(&scope, &package)?);
        run.found.packages.insert((scope, package), change);
    }
    Ok(run.found)
}

struct Comparison<'a> {
    old: &'a Dataset,
    new: &'a Dataset,
    found: Difference,
    touched: BTreeSet<(Scope, String)>,
}

impl Comparison<'_> {
    /// Compares one document by merging the sorted records of both sides.
    fn part(
        &mut self,
        before: Option<&Part>,
        after: Option<&Part>,
        visit: &mut dyn FnMut(RecordChange<'_>),
    ) -> Result<(), DatasetError> {
        let Some(part) = after.or(before) else { return Ok(()) };
        let digests = |dataset: &Dataset, part: Option<&Part>| match part {
            Some(part) => dataset.digests(part),
            None => Ok(Vec::new()),
        };
        let (was, is) = (digests(self.old, before)?, digests(self.new, after)?);
        if was == is {
            return Ok(());
        }
        let (mut was, mut is) =
            (Records::new(self.old, before, &was, &is), Records::new(self.new, after, &is, &was));
        let (mut left, mut right) = (was.next()?, is.next()?);
        loop {
            let order = match (&left, &right) {
                (None, None) => return Ok(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(left), Some(right)) => sort_key(left).cmp(&sort_key(right)),
            };
            let (before, after) = match order {
                Ordering::Less => (std::mem::replace(&mut left, was.next()?), None),
                Ordering::Greater => (None, std::mem::replace(&mut right, is.next()?)),
                Ordering::Equal => (
                    std::mem::replace(&mut left, was.next()?),
                    std::mem::replace(&mut right, is.next()?),
                ),
            };
            if same(before.as_ref(), after.as_ref()) {
                continue;
            }
            let (driver, document) = (part.driver.as_str(), part.document.as_str());
            let change =
                RecordChange { driver, document, before: before.as_ref(), after: after.as_ref() };
            *self.found.records.entry(change.change()).or_default() += 1;
            self.touch(change)?;
            visit(change);
        }
    }

    fn touch(&mut self, change: RecordChange<'_>) -> Result<(), DatasetError> {
        for record in [change.before, change.after].into_iter().flatten() {
            self.rows(record);
        }
        // If this record replaces another feed's rows, the packages in those rows are affected too.
        let replaces = Source::named(change.driver).and_then(Source::replaces);
        let id = change.after.or(change.before).map(|record| &record.vulnerability.id);
        if let (Some(driver), Some(id)) = (replaces, id) {
            self.records_of(id, &|record| record.vulnerability.driver == driver)?;
        }
        Ok(())
    }

    fn rows(&mut self, record: &Advisory) {
        // Lists of published versions are not used for matching.
        for row in record.affected.iter().filter(|row| !is_published(row)) {
            let package = (row.scope.clone(), row.package.clone());
            if self.touched.len() < limits::TOUCHED_PACKAGES {
                self.touched.insert(package);
            } else {
                self.found.is_truncated |= !self.touched.contains(&package);
            }
        }
    }

    /// Marks the packages of the records with this ID, in both generations, as changed.
    fn records_of(
        &mut self,
        id: &str,
        wanted: &dyn Fn(&Advisory) -> bool,
    ) -> Result<(), DatasetError> {
        for dataset in [self.old, self.new] {
            dataset.records(id, true)?.iter().filter(|r| wanted(r)).for_each(|r| self.rows(r));
        }
        Ok(())
    }

    /// Compares the KEV, EPSS and end-of-life tables.
    fn tables(&mut self) -> Result<(), DatasetError> {
        let (was, is) = (self.old.kev_entries(), self.new.kev_entries());
        for cve in was.keys().chain(is.keys()) {
            if was.get(cve) != is.get(cve) && !self.found.kev.contains_key(cve) {
                let change = Change::of(was.contains_key(cve), is.contains_key(cve));
                self.found.kev.insert(cve.clone(), change);
                self.records_of(cve, &|_| true)?;
            }
        }
        let (was, is) = (self.old.scores(), self.new.scores());
        let value = |key: u64| was.get(key).map(|entry| (entry.score, entry.percentile));
        let changed =
            is.iter().filter(|(k, entry)| value(*k) != Some((entry.score, entry.percentile)));
        let gone = was.iter().filter(|(key, _)| is.get(*key).is_none());
        self.found.scores = (changed.count() + gone.count()) as u64;
        let ends = |dataset: &Dataset| -> HashSet<EndOfLife> {
            dataset.ends_of_life().iter().cloned().collect()
        };
        let (was, is) = (ends(self.old), ends(self.new));
        for end in was.symmetric_difference(&is) {
            let known = |data: &Dataset| data.end_of_life(&end.product, &end.release).is_some();
            let change = Change::of(known(self.old), known(self.new));
            let place = (end.product.clone(), end.release.clone());
            self.found.ends_of_life.insert(place, change);
        }
        Ok(())
    }
}

fn same(before: Option<&Advisory>, after: Option<&Advisory>) -> bool {
    let (Some(before), Some(after)) = (before, after) else { return false };
    let mut before = before.clone();
    before.vulnerability.modified = after.vulnerability.modified;
    before == *after
}

/// Iterates over the records of a part, reading only the blocks that the other generation lacks.
struct Records<'a> {
    dataset: &'a Dataset,
    blocks: VecDeque<u32>,
    waiting: VecDeque<Advisory>,
}

impl<'a> Records<'a> {
    fn new(
        dataset: &'a Dataset,
        part: Option<&Part>,
        own: &[[u8; 32]],
        other: &[[u8; 32]],
    ) -> Self {
        let first = part.map_or(0, |part| part.first_block);
        let known: HashSet<&[u8; 32]> = other.iter().collect();
        let unknown = (first..).zip(own).filter(|(_, digest)| !known.contains(digest));
        let blocks = unknown.map(|(number, _)| number).collect();
        Self { dataset, blocks, waiting: VecDeque::new() }
    }

    fn next(&mut self) -> Result<Option<Advisory>, DatasetError> {
        while self.waiting.is_empty() {
            let Some(number) = self.blocks.pop_front() else { return Ok(None) };
            self.waiting = self.dataset.advisories(number)?.into();
        }
        Ok(self.waiting.pop_front())
    }
}
