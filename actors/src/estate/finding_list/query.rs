//! Groups, sorts and counts the findings that a query selects.
//!
//! Groups are first ranked by counts alone. The details, which need set operations, are computed
//! only for the groups on the requested page.

use super::bases::{self, BaseRow, IsNewerTag};
use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::entry::Entry;
use super::filter::{AssetFilter, FindingFilter};
use super::group::{Group, Grouper};
use super::open_name::under_open_name;
use super::rating::Priority;
use super::record::Record;
use super::row::{FindingRow, RowBuilder};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::deadline::Preset;
use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, HashSet};

#[derive(Debug, Clone, Default)]
pub struct FindingQuery {
    pub assets: AssetFilter,
    pub findings: FindingFilter,
    pub grouping: Grouping,
    /// Restricts the result to the findings in the rows with these keys, under that grouping.
    pub rows: Option<(Grouping, HashSet<String>)>,
    pub order: RowOrder,
    pub offset: u64,
    pub limit: usize,
    /// If set, the result includes base images, and this function finds their successors.
    pub is_newer_tag: Option<IsNewerTag>,
    /// Computes due dates as if the account had this preset, or none.
    pub preview: Option<Option<Preset>>,
}

impl FindingQuery {
    /// Returns a query for the same findings with another grouping.
    #[must_use]
    pub fn regrouped(&self, grouping: Grouping) -> Self {
        Self { grouping, ..self.clone() }
    }
}

/// The unit of a row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Grouping {
    #[default]
    Vulnerability,
    /// One version of a package.
    Upgrade,
    Asset,
    Team,
    Finding,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RowOrder {
    #[default]
    Priority,
    /// By [`Tally::removable_risk`], after the groups in which a change stops a known attack or
    /// fixes a critical finding.
    Risk,
    Severity,
    Epss,
    Findings,
    Name,
    /// Newest first.
    FirstSeen,
    /// Earliest first.
    Due,
}

/// One page of rows, and the counts of all pages.
#[derive(Debug, Default)]
pub struct FindingRows {
    pub rows: Vec<FindingRow>,
    pub row_count: u64,
    pub tally: Tally,
    /// Number of images with a matching finding that is known to be exploited.
    pub exploited_images: u64,
    pub bases: Vec<BaseRow>,
    /// Number of base images with matching findings, of which `bases` has the first.
    pub base_count: u64,
}

/// The sort keys of a group.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rank {
    priority: Priority,
    severity: SeverityRank,
    epss: Option<u32>,
    count: u64,
    /// Many minor findings must not outrank one that has a fix and is exploited or critical.
    stops_attack: bool,
    fixes_critical: bool,
    removable_risk: u64,
    /// The earliest first-seen time or due date, if the order is by one of them.
    date: Option<Reverse<Timestamp>>,
}

impl Rank {
    #[inline]
    pub(super) fn add(&mut self, candidate: &Candidate<'_>, is_running: bool, count: u64) {
        let rating = &candidate.entry.rating;
        self.priority = self.priority.max(candidate.priority(is_running));
        self.severity = self.severity.max(rating.severity);
        self.epss = self.epss.max(rating.epss);
        self.count += count;
        self.stops_attack |= rating.is_attacked && rating.removable_risk > 0;
        self.fixes_critical |= rating.severity == SeverityRank::Critical && rating.is_fixable;
        self.removable_risk += count * rating.removable_risk;
    }

    pub(super) fn absorb(&mut self, other: &Self) {
        *self = Self {
            priority: self.priority.max(other.priority),
            severity: self.severity.max(other.severity),
            epss: self.epss.max(other.epss),
            count: self.count + other.count,
            stops_attack: self.stops_attack || other.stops_attack,
            fixes_critical: self.fixes_critical || other.fixes_critical,
            removable_risk: self.removable_risk + other.removable_risk,
            date: self.date.max(other.date),
        };
    }

    fn add_date(&mut self, date: Option<Timestamp>) {
        self.date = self.date.max(date.map(Reverse));
    }

    /// Returns `Less` if this group is listed first. The caller breaks ties by name.
    fn compare(&self, other: &Self, order: RowOrder) -> Ordering {
        let first = match order {
            RowOrder::Name => return Ordering::Equal,
            RowOrder::Priority => Ordering::Equal,
            RowOrder::Risk => (other.stops_attack, other.fixes_critical, other.removable_risk)
                .cmp(&(self.stops_attack, self.fixes_critical, self.removable_risk)),
            RowOrder::Severity => other.severity.cmp(&self.severity),
            RowOrder::Epss => other.epss.cmp(&self.epss),
            RowOrder::Findings => other.count.cmp(&self.count),
            RowOrder::FirstSeen => self.date.cmp(&other.date),
            RowOrder::Due => other.date.cmp(&self.date),
        };
        first.then((other.priority, other.count).cmp(&(self.priority, self.count)))
    }
}

pub(super) fn run(selector: &Selector<'_>) -> FindingRows {
    let (table, query) = (&selector.cache.table, selector.query);
    let candidates = selector.candidates();
    let (mut tally, mut exploited) = (Tally::default(), Numbers::new());
    for candidate in &candidates {
        let Candidate { entry, state, count, is_selected, .. } = candidate;
        tally.add(&entry.rating, *state, *count, *is_selected);
        if *is_selected && entry.rating.is_exploited {
            exploited |= candidate.assets();
        }
    }
    let running = query.assets.running_assets(table) & &selector.scope;
    let (bases, base_count) =
        query.is_newer_tag.map(|it| bases::rows(selector, &candidates, it)).unwrap_or_default();
    let grouper = Grouper::new(selector, &running);
    let rows =
        RowBuilder { selector, running: table.padded(&running), with_gaps: table.with_gaps() };
    let pager = Pager { query, candidates, grouper, rows };
    let (mut rows, row_count) = match query.grouping {
        Grouping::Vulnerability => pager.by_key(|entry| entry.vulnerability),
        Grouping::Upgrade => pager.by_key(|entry| entry.package),
        Grouping::Asset => pager.by_asset(),
        Grouping::Team => pager.by_team(),
        Grouping::Finding => (pager.ungrouped(), tally.total()),
    };
    super::upgrades::add(selector.cache, &mut rows);

    let exploited_images = exploited.intersection_len(&table.sets.images);
    FindingRows { rows, row_count, tally, exploited_images, bases, base_count }
}

/// Builds the requested page from the candidates.
struct Pager<'a> {
    query: &'a FindingQuery,
    candidates: Vec<Candidate<'a>>,
    grouper: Grouper<'a>,
    rows: RowBuilder<'a>,
}

impl<'a> Pager<'a> {
    fn selected(&self) -> impl Iterator<Item = &Candidate<'a>> {
        self.candidates.iter().filter(|candidate| candidate.is_selected)
    }

    const fn is_by_date(&self) -> bool {
        matches!(self.query.order, RowOrder::FirstSeen | RowOrder::Due)
    }

    /// Calls `visit` with each of the assets and the date by which its finding is sorted. Does
    /// nothing for other orders.
    fn visit_dates(
        &self,
        candidate: &Candidate<'_>,
        mut visit: impl FnMut(u32, Option<Timestamp>),
    ) {
        let selector = self.rows.selector;
        if self.query.order == RowOrder::FirstSeen {
            candidate
                .for_each_finding(|asset, first_seen| visit(asset, Some(first_seen.at().into())));
        } else if self.query.order == RowOrder::Due {
            let deadlines = selector.deadlines(candidate.entry, candidate.state);
            candidate.for_each_finding(|asset, first_seen| {
                visit(asset, deadlines.due_at(selector.cache.exposures.of(asset), first_seen));
            });
        }
    }

    /// Returns the groups on the requested page, in order. Sorts only as many as necessary.
    fn page<T>(&self, mut groups: Vec<T>, compare: impl Fn(&T, &T) -> Ordering) -> Vec<T> {
        let offset = usize::try_from(self.query.offset).unwrap_or(usize::MAX);
        let end = offset.saturating_add(self.query.limit);
        if end < groups.len() {
            groups.select_nth_unstable_by(end, &compare);
            groups.truncate(end);
        }
        groups.sort_unstable_by(&compare);
        groups.into_iter().skip(offset).collect()
    }

    fn by_key(&self, key: fn(&Entry) -> usize) -> (Vec<FindingRow>, u64) {
        let size = self.rows.selector.cache.table.group_count();
        let mut ranks: Vec<Option<(Rank, &Entry)>> = vec![None; size];
        for candidate in self.selected() {
            let entry = candidate.entry;
            let (rank, _) = ranks[key(entry)].get_or_insert((Rank::default(), entry));

            // Looking for a running asset costs more than everything else here.
            let may_rank_higher = self.query.limit > 0 && candidate.priority(true) > rank.priority;
            let is_running = may_rank_higher && candidate.is_in_any(&self.rows.running);

            rank.add(candidate, is_running, candidate.count);
            if self.query.order == RowOrder::Due {
                rank.add_date(self.grouper.due_at(candidate));
            } else {
                self.visit_dates(candidate, |_, date| rank.add_date(date));
            }
        }
        let groups: Vec<(Rank, &Entry)> = ranks.into_iter().flatten().collect();
        let row_count = groups.len() as u64;
        let by_name = |a: &Record, b: &Record| match self.query.grouping == Grouping::Upgrade {
            true => (&a.package, &a.version, a.kind).cmp(&(&b.package, &b.version, b.kind)),
            false => a.id.cmp(&b.id),
        };
        let page = self.page(groups, |a, b| {
            a.0.compare(&b.0, self.query.order).then_with(|| by_name(&a.1.record, &b.1.record))
        });

        let mut positions = vec![usize::MAX; size];
        let mut groups: Vec<Group<'_>> = Vec::new();
        for (_, entry) in page {
            positions[key(entry)] = groups.len();
            groups.push(Group::default());
        }

        for candidate in &self.candidates {
            if let Some(group) = groups.get_mut(positions[key(candidate.entry)]) {
                self.grouper.add(group, candidate);
            }
        }
        (groups.into_iter().filter_map(|group| self.rows.row(group)).collect(), row_count)
    }

    /// Returns the rank of each asset that has a selected finding.
    fn asset_ranks(&self) -> Vec<(u32, Rank)> {
        let is_running = &self.grouper.is_running;
        let mut ranks = vec![Rank::default(); is_running.len()];

        if matches!(self.query.order, RowOrder::Priority | RowOrder::Findings) {
            for (rank, (priority, count)) in ranks.iter_mut().zip(self.priorities_and_counts()) {
                rank.priority = priority;
                rank.count = count.into();
            }
        } else {
            for candidate in self.selected() {
                candidate
                    .for_each_finding(|number, _| ranks[number as usize].add(candidate, false, 1));
                self.visit_dates(candidate, |number, date| ranks[number as usize].add_date(date));
            }
        }

        for (rank, is_running) in ranks.iter_mut().zip(is_running) {
            rank.priority = rank.priority.running_if(*is_running);
        }
        (0..).zip(ranks).filter(|(_, rank)| rank.count > 0).collect()
    }

    /// By asset number. Unlike whole ranks, these fit in the processor's cache.
    fn priorities_and_counts(&self) -> Vec<(Priority, u32)> {
        let mut all = vec![(Priority::default(), 0); self.grouper.is_running.len()];

        for candidate in self.selected() {
            let priority = candidate.priority(false);
            let all = all.as_mut_slice();
            candidate.for_each_finding(move |number, _| {
                let (highest, count) = &mut all[number as usize];
                *highest = priority.max(*highest);
                *count += 1;
            });
        }
        all
    }

    fn by_asset(&self) -> (Vec<FindingRow>, u64) {
        let groups = self.asset_ranks();
        let row_count = groups.len() as u64;
        let page = self.page(groups, |a, b| {
            let by_name = || self.rows.name(a.0).cmp(&self.rows.name(b.0));
            a.1.compare(&b.1, self.query.order).then_with(by_name)
        });
        if page.is_empty() {
            return (Vec::new(), row_count);
        }

        let sets: Vec<Numbers> = page.iter().map(|(number, _)| Numbers::from([*number])).collect();
        let groups = self.grouper.by_assets(&self.candidates, &sets);

        // The name depends on all findings of the row, and not only on the one that represents it.
        let rows = groups.into_iter().zip(&page).filter_map(|(group, (number, _))| {
            let asset = under_open_name(self.rows.selector.cache, *number, self.selected());
            Some(FindingRow { asset, ..self.rows.row(group)? })
        });
        (rows.collect(), row_count)
    }

    /// There are few teams, so their details are computed together with their ranks.
    fn by_team(&self) -> (Vec<FindingRow>, u64) {
        let teams = &self.rows.selector.cache.teams.sets;
        let sets: Vec<Numbers> = teams.values().cloned().collect();
        let groups = self.grouper.by_assets(&self.candidates, &sets);

        let mut ranked: Vec<(&str, Rank, Group<'_>)> = Vec::new();
        for (name, group) in teams.keys().zip(groups).filter(|(_, it)| it.tally.total() > 0) {
            let mut rank = group.rank;
            let first_seen = group.dates.first_seen.map(|it| it.at().into());
            let is_by_due = self.query.order == RowOrder::Due;
            rank.add_date(if is_by_due { group.dates.due_at } else { first_seen });
            ranked.push((name, rank, group));
        }

        let row_count = ranked.len() as u64;
        let page = self.page(ranked, |a, b| a.1.compare(&b.1, self.query.order).then(a.0.cmp(b.0)));
        (page.into_iter().filter_map(|(_, _, group)| self.rows.row(group)).collect(), row_count)
    }

    /// Returns the candidates that can have a finding on the page or before it. Each candidate has at
    /// least one finding, so no more candidates than rows are needed.
    fn leading(&self) -> Vec<&Candidate<'a>> {
        let offset = usize::try_from(self.query.offset).unwrap_or(usize::MAX);
        let end = offset.saturating_add(self.query.limit);
        let mut ranked = Vec::new();
        for candidate in self.selected() {
            let mut rank = Rank::default();
            rank.add(candidate, candidate.is_in_any(&self.rows.running), 1);
            ranked.push((rank, candidate));
        }
        if end < ranked.len() && !self.is_by_date() {
            ranked.select_nth_unstable_by(end, |a, b| self.compare_findings(a, b));
            ranked.truncate(end);
        }
        ranked.into_iter().map(|(_, candidate)| candidate).collect()
    }

    fn compare_findings(&self, a: &(Rank, &Candidate<'a>), b: &(Rank, &Candidate<'a>)) -> Ordering {
        let key = |it: &Candidate<'a>| (&it.entry.record, it.part());
        a.0.compare(&b.0, self.query.order).then_with(|| key(a.1).cmp(&key(b.1)))
    }

    /// Splits the leading findings into parts whose findings have the same rank.
    fn parts(&self) -> Vec<(Rank, bool, &Candidate<'a>, Numbers)> {
        let mut parts = Vec::new();
        for candidate in self.leading() {
            let mut by_date: BTreeMap<Option<Timestamp>, Numbers> = BTreeMap::new();
            self.visit_dates(candidate, |asset, date| {
                by_date.entry(date).or_default().insert(asset);
            });
            if !self.is_by_date() {
                by_date.insert(None, candidate.assets());
            }
            for (date, assets) in by_date {
                let running = &assets & &self.rows.running;
                for (is_running, assets) in [(false, assets - &running), (true, running)] {
                    let mut rank = Rank::default();
                    rank.add(candidate, is_running, 1);
                    rank.add_date(date);
                    parts.extend(
                        (!assets.is_empty()).then_some((rank, is_running, candidate, assets)),
                    );
                }
            }
        }
        parts
    }

    /// Returns one row for each finding. Entire parts before the page are skipped by their counts.
    fn ungrouped(&self) -> Vec<FindingRow> {
        let mut parts = if self.query.limit == 0 { Vec::new() } else { self.parts() };
        parts.sort_unstable_by(|a, b| {
            self.compare_findings(&(a.0, a.2), &(b.0, b.2)).then(b.1.cmp(&a.1))
        });
        let (mut rows, mut skip) = (Vec::new(), self.query.offset);
        for (_, _, candidate, assets) in parts {
            if rows.len() == self.query.limit {
                break;
            }
            let count = candidate.entry.count_in(&assets);
            if skip >= count {
                skip -= count;
                continue;
            }
            let mut findings = Vec::new();
            for (copy, set) in candidate.entry.copies.iter().enumerate() {
                findings.extend((set & &assets).iter().map(|number| (number, copy)));
            }
            findings.sort_unstable_by_key(|(number, copy)| (self.rows.name(*number), *copy));
            let on_page = findings.into_iter().skip(std::mem::take(&mut skip) as usize);
            let on_page = on_page.take(self.query.limit - rows.len());
            rows.extend(on_page.map(|(number, copy)| self.rows.finding(candidate, number, copy)));
        }
        rows
    }
}
