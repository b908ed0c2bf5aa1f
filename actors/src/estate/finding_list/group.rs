//! Sums up the findings of each row on a page.
//!
//! An account can have millions of findings, so the loops over them only count and compare dates.
//! Everything else is done once for each candidate and row.

use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::dates::FirstSeen;
use super::query::{Grouping, Rank};
use super::rating::Priority;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use std::cmp::Reverse;

/// If the rows have less than one in this many of the selected assets, their findings are looked up.
const SPARSE_SHARE: u64 = 16;

/// The earliest dates in a group.
#[derive(Debug, Clone, Copy, Default)]
pub struct RowDates {
    pub first_seen: Option<FirstSeen>,
    /// Only open findings are due.
    pub due_at: Option<Timestamp>,
    pub overdue_count: u64,
}

/// The findings of one candidate in one group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    count: u32,
    overdue_count: u32,
    earliest: FirstSeen,
    is_running: bool,
}

impl Share {
    pub(super) const EMPTY: Self =
        Self { count: 0, overdue_count: 0, earliest: FirstSeen::LATEST, is_running: false };

    /// `overdue_before` is the result of [`Selector::overdue_before`].
    #[inline]
    pub(super) fn add(
        &mut self,
        first_seen: FirstSeen,
        overdue_before: FirstSeen,
        is_running: bool,
    ) {
        self.count += 1;
        self.overdue_count += u32::from(first_seen < overdue_before);
        self.earliest = self.earliest.min(first_seen);
        self.is_running |= is_running;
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
    /// `target_ms` is the result of [`Selector::target_ms`].
    pub(super) fn add(&mut self, share: Share, target_ms: Option<i64>) {
        let due_at = target_ms.map(|target| Timestamp::from(share.earliest.at()).plus_ms(target));
        self.first_seen = earlier(self.first_seen, Some(share.earliest));
        self.due_at = earlier(self.due_at, due_at);
        self.overdue_count += u64::from(share.overdue_count);
    }
}

impl<'a> Group<'a> {
    fn add(&mut self, candidate: &'a Candidate<'a>, share: Share, target_ms: Option<i64>) {
        let entry = candidate.entry;
        let rating = &entry.rating;
        self.tally.add(rating, candidate.state, share.count.into(), candidate.is_selected);
        if !candidate.is_selected {
            return;
        }

        self.vulnerabilities.insert(entry.vulnerability);
        self.packages.insert(entry.package);
        self.dates.add(share, target_ms);

        // An open finding represents the group even if a decided one has a higher priority.
        let priority = rating.priority(share.is_running);
        let order = |priority, it: &'a Candidate<'a>| {
            (it.state, Reverse(priority), &it.entry.record, it.decision.map(|it| it.row.id))
        };
        let is_before = |(highest, first)| order(priority, candidate) < order(highest, first);
        if self.first.is_none_or(is_before) {
            self.first = Some((priority, candidate));
        }
        self.rank.add(rating, share.is_running, share.count.into());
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

    /// Adds all findings of a candidate to a group.
    pub(super) fn add<'c>(&self, group: &mut Group<'c>, candidate: &'c Candidate<'c>) {
        let Candidate { entry, state, .. } = candidate;
        let overdue_before = self.selector.overdue_before(entry, *state);
        let mut share = Share::EMPTY;
        candidate.for_each_finding(|asset, first_seen| {
            share.add(first_seen, overdue_before, self.is_running[asset as usize]);
        });
        group.add(candidate, share, self.selector.target_ms(entry, *state));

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

        let mut shares = Shares::new(sets, &self.is_running);
        let mut groups: Vec<Group<'c>> = sets.iter().map(|_| Group::default()).collect();
        let mut few = Vec::new();
        for candidate in candidates {
            let Candidate { entry, state, is_selected, .. } = candidate;
            let overdue_before = self.selector.overdue_before(entry, *state);
            let target_ms = self.selector.target_ms(entry, *state);
            let mut take = |shares: &mut Shares, group: usize| {
                let share = shares.take(group);
                if let Some(group) = groups.get_mut(group).filter(|_| share.count > 0) {
                    group.add(candidate, share, target_ms);
                }
            };

            if !is_sparse && candidate.count >= sets.len() as u64 {
                shares.add_all(candidate, overdue_before);
                (0..=sets.len()).for_each(|group| take(&mut shares, group));
                continue;
            }

            let collect = |asset, first_seen| few.push((asset, first_seen));
            if is_sparse {
                candidate.for_each_finding_in(&members, collect);
            } else {
                candidate.for_each_finding(collect);
            }
            for (asset, first_seen) in &few {
                shares.add(*asset, *first_seen, overdue_before, *is_selected);
            }
            for (asset, _) in few.drain(..) {
                let group = shares.group_of(asset);
                take(&mut shares, group);
            }
        }

        for (group, set) in groups.iter_mut().zip(sets) {
            group.assets = set.iter().filter(|it| shares.has_finding[*it as usize]).collect();
        }
        groups
    }
}

/// The findings of one candidate in each group of assets. The other assets form one further group, which
/// avoids a branch for each finding.
struct Shares {
    /// Two for each group: for the assets that do not run, and for those that do.
    all: Vec<Share>,
    /// By asset number: its position in `all`, and whether any candidate has a selected finding in it.
    positions: Vec<u32>,
    has_finding: Vec<bool>,
}

impl Shares {
    fn new(sets: &[Numbers], is_running: &[bool]) -> Self {
        let other = u32::try_from(2 * sets.len()).expect("there are fewer groups than assets");
        let mut positions = vec![other; is_running.len()];
        for (group, set) in (0..).zip(sets) {
            for number in set.iter().map(|number| number as usize) {
                positions[number] = 2 * group + u32::from(is_running[number]);
            }
        }

        let all = vec![Share::EMPTY; 2 * (sets.len() + 1)];
        Self { all, positions, has_finding: vec![false; is_running.len()] }
    }

    fn group_of(&self, asset: u32) -> usize {
        self.positions[asset as usize] as usize / 2
    }

    fn add(
        &mut self,
        asset: u32,
        first_seen: FirstSeen,
        overdue_before: FirstSeen,
        is_selected: bool,
    ) {
        self.has_finding[asset as usize] |= is_selected;
        self.all[self.positions[asset as usize] as usize].add(first_seen, overdue_before, false);
    }

    /// Like [`Self::add`] for each finding. This loop takes most of the time of a list by team.
    fn add_all(&mut self, candidate: &Candidate<'_>, overdue_before: FirstSeen) {
        let all = self.all.as_mut_slice();
        let positions = self.positions.as_slice();
        let has_finding = &mut self.has_finding[..positions.len()];
        let is_selected = candidate.is_selected;

        candidate.for_each_finding(move |asset, first_seen| {
            all[positions[asset as usize] as usize].add(first_seen, overdue_before, false);
            if is_selected {
                has_finding[asset as usize] = true;
            }
        });
    }

    /// Returns the findings of a group, and resets it.
    fn take(&mut self, group: usize) -> Share {
        let [idle, running] =
            [0, 1].map(|offset| std::mem::replace(&mut self.all[2 * group + offset], Share::EMPTY));

        Share {
            count: idle.count + running.count,
            overdue_count: idle.overdue_count + running.overdue_count,
            earliest: idle.earliest.min(running.earliest),
            is_running: running.count > 0,
        }
    }
}
