//! Sums up the findings of each row on a page.
//!
//! An account can have millions of findings, so the loops over them only count and compare dates.
//! Everything else is done once for each candidate and row.

mod scan;

use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::dates::FirstSeen;
use super::deadlines::{Deadlines, EXPOSURES, due_facts};
use super::query::{Grouping, Rank};
use super::rating::Priority;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::deadline::DueFacts;
use kedge_model::exposure::Exposure;
use scan::{Scan, Shares};
use std::cmp::Reverse;

/// If the rows have less than one in this many of the selected assets, their findings are looked up.
const SPARSE_SHARE: u64 = 16;

/// The earliest dates in a group.
#[derive(Debug, Clone, Copy, Default)]
pub struct RowDates {
    pub first_seen: Option<FirstSeen>,
    /// Only open findings are due.
    pub due_at: Option<Timestamp>,
    /// The inputs of the finding that is due first.
    pub(super) due_facts: Option<DueFacts>,
    pub overdue_count: u64,
}

/// The findings of one candidate in one group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    count: u32,
    overdue_count: u32,
    /// For each of the [`EXPOSURES`].
    earliest: [FirstSeen; 3],
    is_running: bool,
}

impl Share {
    pub(super) const EMPTY: Self =
        Self { count: 0, overdue_count: 0, earliest: [FirstSeen::LATEST; 3], is_running: false };

    #[inline]
    pub(super) fn add(&mut self, exposure: Exposure, first_seen: FirstSeen, deadlines: &Deadlines) {
        self.count += 1;
        self.overdue_count += u32::from(deadlines.is_overdue(exposure, first_seen));

        let earliest = &mut self.earliest[exposure as usize];
        if first_seen < *earliest {
            *earliest = first_seen;
        }
    }
}

/// A set of small numbers.
#[derive(Default)]
pub(super) struct BitSet(Vec<u64>);

impl BitSet {
    fn insert(&mut self, number: usize) {
        let word = number / 64;
        if word >= self.0.len() {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (number % 64);
    }

    fn unite(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, word)| *own |= word);
    }

    pub(super) fn count(&self) -> u64 {
        self.0.iter().map(|word| u64::from(word.count_ones())).sum()
    }
}

/// The details of one row.
#[derive(Default)]
pub(super) struct Group<'a> {
    /// The candidate with the highest priority.
    pub(super) first: Option<(Priority, &'a Candidate<'a>)>,
    pub(super) rank: Rank,
    pub(super) fixed_in: &'a str,
    pub(super) dates: RowDates,
    pub(super) tally: Tally,
    pub(super) vulnerabilities: BitSet,
    pub(super) packages: BitSet,
    /// The assets with a selected finding.
    pub(super) assets: Numbers,
}

fn earlier<T: Ord>(a: Option<T>, b: Option<T>) -> Option<T> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (a, b) => a.or(b),
    }
}

impl RowDates {
    pub(super) fn add(&mut self, candidate: &Candidate<'_>, share: Share, deadlines: &Deadlines) {
        self.overdue_count += u64::from(share.overdue_count);

        let mut first_due = None;
        for (exposure, first_seen) in EXPOSURES.into_iter().zip(share.earliest) {
            if first_seen != FirstSeen::LATEST {
                self.first_seen = earlier(self.first_seen, Some(first_seen));
                let due_at = deadlines.due_at(exposure, first_seen);
                first_due = earlier(first_due, due_at.map(|time| (time, Reverse(exposure))));
            }
        }

        if let Some((due_at, Reverse(exposure))) = first_due {
            self.offer(due_at, || due_facts(candidate.entry, exposure));
        }
    }

    /// The facts break ties, so that all nodes give the same explanation.
    fn offer(&mut self, due_at: Timestamp, facts: impl Fn() -> DueFacts) {
        let is_first = match self.due_at {
            Some(known) if known == due_at => Some(facts()) > self.due_facts,
            Some(known) => due_at < known,
            None => true,
        };
        if is_first {
            self.due_at = Some(due_at);
            self.due_facts = Some(facts());
        }
    }

    fn absorb(&mut self, other: &Self) {
        self.first_seen = earlier(self.first_seen, other.first_seen);
        self.overdue_count += other.overdue_count;

        if let Some((due_at, facts)) = other.due_at.zip(other.due_facts) {
            self.offer(due_at, || facts);
        }
    }
}

impl<'a> Group<'a> {
    fn add(&mut self, candidate: &'a Candidate<'a>, share: Share, deadlines: &Deadlines) {
        let entry = candidate.entry;
        let rating = &entry.rating;
        self.tally.add(rating, candidate.state, share.count.into(), candidate.is_selected);
        if !candidate.is_selected {
            return;
        }

        self.vulnerabilities.insert(entry.vulnerability);
        self.packages.insert(entry.package);
        self.dates.add(candidate, share, deadlines);

        self.offer(candidate.priority(share.is_running), candidate);
        self.rank.add(candidate, share.is_running, share.count.into());
    }

    /// An open finding represents the group even if a decided one has a higher priority.
    fn offer(&mut self, priority: Priority, candidate: &'a Candidate<'a>) {
        let order = |priority, it: &'a Candidate<'a>| {
            (it.state, Reverse(priority), &it.entry.record, it.part())
        };
        let is_before = |(highest, first)| order(priority, candidate) < order(highest, first);
        if self.first.is_none_or(is_before) {
            self.first = Some((priority, candidate));
        }
    }

    /// Adds what [`Self::add`] has added to another group.
    fn absorb(&mut self, other: &Self) {
        self.tally.absorb(&other.tally);
        self.rank.absorb(&other.rank);
        self.vulnerabilities.unite(&other.vulnerabilities);
        self.packages.unite(&other.packages);
        self.dates.absorb(&other.dates);

        if let Some((priority, candidate)) = other.first {
            self.offer(priority, candidate);
        }
    }
}

/// Builds the groups of one query.
pub(super) struct Grouper<'a> {
    selector: &'a Selector<'a>,
    /// By asset number.
    pub(super) is_running: Vec<bool>,
}

impl<'a> Grouper<'a> {
    pub(super) fn new(selector: &'a Selector<'a>, running: &Numbers) -> Self {
        Self { selector, is_running: selector.cache.table.mask(running) }
    }

    /// Returns the earliest due date of the candidate's findings.
    pub(super) fn due_at(&self, candidate: &Candidate<'_>) -> Option<Timestamp> {
        let exposures = &self.selector.cache.exposures;
        let mut share = Share::EMPTY;
        candidate.for_each_finding(|asset, first_seen| {
            share.add(exposures.of(asset), first_seen, &Deadlines::NONE);
        });

        let mut dates = RowDates::default();
        dates.add(candidate, share, &self.selector.deadlines(candidate.entry, candidate.state));
        dates.due_at
    }

    /// Adds all findings of a candidate to a group.
    pub(super) fn add<'c>(&self, group: &mut Group<'c>, candidate: &'c Candidate<'c>) {
        let entry = candidate.entry;
        let deadlines = self.selector.deadlines(entry, candidate.state);
        let exposures = &self.selector.cache.exposures;

        let mut share = Share::EMPTY;
        candidate.for_each_finding(|asset, first_seen| {
            share.add(exposures.of(asset), first_seen, &deadlines);
            share.is_running |= self.is_running[asset as usize];
        });
        group.add(candidate, share, &deadlines);

        if candidate.is_selected {
            group.assets |= &*candidate.assets_without_copy();
            let is_upgrade = self.selector.query.grouping == Grouping::Upgrade;
            if is_upgrade && entry.record.is_fixed_after(group.fixed_in) {
                group.fixed_in = &entry.record.fixed_in;
            }
        }
    }

    /// Returns a group for each of the disjoint sets of assets.
    pub(super) fn by_assets<'c>(
        &self,
        candidates: &'c [Candidate<'c>],
        sets: &[Numbers],
    ) -> Vec<Group<'c>> {
        let members = sets.iter().fold(Numbers::new(), |all, set| all | set);
        let is_sparse = members.len() * SPARSE_SHARE < self.selector.scope.len();

        let deadlines =
            |candidate: &Candidate<'_>| self.selector.deadlines(candidate.entry, candidate.state);
        let scan = Scan {
            candidates,
            deadlines: candidates.iter().map(deadlines).collect(),
            few_members: is_sparse.then_some(members),
            empty: Shares::new(sets, &self.is_running, &self.selector.cache.exposures),
        };

        let mut groups: Vec<Group<'c>> = sets.iter().map(|_| Group::default()).collect();
        let mut has_finding = vec![false; self.is_running.len()];
        for (part, shares) in scan.run() {
            groups.iter_mut().zip(part).for_each(|(group, other)| group.absorb(&other));
            has_finding.iter_mut().zip(shares.has_finding).for_each(|(own, other)| *own |= other);
        }

        for (group, set) in groups.iter_mut().zip(sets) {
            group.assets = set.iter().filter(|it| has_finding[*it as usize]).collect();
        }
        groups
    }
}
