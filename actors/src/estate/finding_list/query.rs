//! Filters, groups, sorts and counts the findings in a table.
//!
//! Groups are first ranked by counts alone. The details, which need set operations, are computed
//! only for the groups on the requested page.

use super::asset::{Asset, AssetKind};
use super::counts::Tally;
use super::filter::{AssetFilter, FindingFilter};
use super::record::{Priority, Record};
use super::table::{Entry, Table};
use kedge_artifact::advisory::SeverityRank;
use kedge_estate::Numbers;
use std::cmp::{Ordering, Reverse};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub struct FindingQuery {
    pub assets: AssetFilter,
    pub findings: FindingFilter,
    pub grouping: Grouping,
    pub order: RowOrder,
    pub offset: u64,
    pub limit: usize,
}

/// The unit of a row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Grouping {
    #[default]
    Vulnerability,
    /// One version of a package.
    Upgrade,
    Asset,
    Finding,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RowOrder {
    #[default]
    Priority,
    Severity,
    Epss,
    Findings,
    Name,
}

/// A group of findings, represented by its finding with the highest priority.
#[derive(Debug, Clone)]
pub struct FindingRow {
    pub record: Arc<Record>,
    pub asset: Arc<Asset>,
    /// For an upgrade, the highest fixed version in the group. Otherwise that of `record`.
    pub fixed_in: String,
    pub tally: Tally,
    pub vulnerability_count: u64,
    pub package_count: u64,
    pub asset_count: u64,
    pub running_asset_count: u64,
    /// The vulnerability's summary.
    pub title: String,
    /// The package's location, if the row is one finding.
    pub path: String,
    /// Distinguishes the findings of one asset that have the same record.
    pub(super) copy: usize,
}

/// One page of rows, and the counts of all pages.
#[derive(Debug, Default)]
pub struct FindingRows {
    pub rows: Vec<FindingRow>,
    pub row_count: u64,
    pub tally: Tally,
    /// Number of images with a matching finding that is known to be exploited.
    pub exploited_images: u64,
}

/// An entry that passes the filters, except possibly the filter by state.
struct Candidate<'a> {
    entry: &'a Entry,
    /// The assets in which the entry passes the filters.
    within: &'a Numbers,
    count: u64,
    is_selected: bool,
}

/// The sort keys of a group.
#[derive(Debug, Clone, Copy, Default)]
struct Rank {
    priority: Priority,
    severity: SeverityRank,
    epss: Option<u32>,
    count: u64,
}

impl Rank {
    fn add(&mut self, record: &Record, is_running: bool, count: u64) {
        self.priority = self.priority.max(record.priority(is_running));
        self.severity = self.severity.max(record.severity);
        self.epss = self.epss.max(record.epss);
        self.count += count;
    }

    /// Returns `Less` if this group is listed first. The caller breaks ties by name.
    fn compare(&self, other: &Self, order: RowOrder) -> Ordering {
        let first = match order {
            RowOrder::Name => return Ordering::Equal,
            RowOrder::Priority => Ordering::Equal,
            RowOrder::Severity => other.severity.cmp(&self.severity),
            RowOrder::Epss => other.epss.cmp(&self.epss),
            RowOrder::Findings => other.count.cmp(&self.count),
        };
        first.then((other.priority, other.count).cmp(&(self.priority, self.count)))
    }
}

/// Runs a query on the assets in `scope`. `titled` has the vulnerabilities whose title contains the
/// query's text.
pub(super) fn run(
    table: &Table,
    query: &FindingQuery,
    scope: &Numbers,
    titled: &HashSet<usize>,
) -> FindingRows {
    let text = query.findings.text.as_deref().map(str::to_lowercase);
    let named = text.as_ref().map(|text| table.subset(scope, |asset| asset.has_name_with(text)));
    let (mut candidates, mut tally, mut exploited) = (Vec::new(), Tally::default(), Numbers::new());
    for entry in table.entries.iter().filter(|entry| query.findings.matches(&entry.record)) {
        let within = match text.as_ref().zip(named.as_ref()) {
            Some((text, named))
                if !entry.text.contains(text.as_str())
                    && !titled.contains(&entry.vulnerability) =>
            {
                named
            }
            Some(_) | None => scope,
        };
        let (count, is_selected) =
            (entry.count_in(within), query.findings.selects(entry.record.state));
        if count == 0 {
            continue;
        }
        tally.add(&entry.record, count, is_selected);
        if is_selected && entry.record.is_exploited {
            exploited |= &entry.copies[0] & within;
        }
        candidates.push(Candidate { entry, within, count, is_selected });
    }
    let running = query.assets.running_assets(table) & scope;
    let running_named = named.as_ref().map(|named| named & &running).unwrap_or_default();
    let pager = Pager { table, query, candidates, scope, running, running_named };
    let (rows, row_count) = match query.grouping {
        Grouping::Vulnerability => pager.by_key(|entry| entry.vulnerability),
        Grouping::Upgrade => pager.by_key(|entry| entry.package),
        Grouping::Asset => pager.by_asset(),
        Grouping::Finding => (pager.ungrouped(), tally.total()),
    };
    let exploited_images = table.subset(&exploited, |asset| asset.kind == AssetKind::Image).len();
    FindingRows { rows, row_count, tally, exploited_images }
}

/// Builds the requested page from the candidates.
struct Pager<'a> {
    table: &'a Table,
    query: &'a FindingQuery,
    candidates: Vec<Candidate<'a>>,
    scope: &'a Numbers,
    /// The running assets in `scope`.
    running: Numbers,
    /// Those of them whose name contains the query's text.
    running_named: Numbers,
}

impl<'a> Pager<'a> {
    fn selected(&self) -> impl Iterator<Item = &Candidate<'a>> {
        self.candidates.iter().filter(|candidate| candidate.is_selected)
    }

    /// Returns the running assets in which the candidate passes the filters.
    fn running_for(&self, candidate: &Candidate<'_>) -> &Numbers {
        if std::ptr::eq(candidate.within, self.scope) { &self.running } else { &self.running_named }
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
        let mut ranks: Vec<Option<(Rank, &Entry)>> = vec![None; self.table.entries.len()];
        for candidate in self.selected() {
            let entry = candidate.entry;
            let (rank, _) = ranks[key(entry)].get_or_insert((Rank::default(), entry));
            rank.add(&entry.record, entry.is_in_any(self.running_for(candidate)), candidate.count);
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
        let mut groups: HashMap<usize, Group<'_>> =
            page.iter().map(|(_, entry)| (key(entry), Group::default())).collect();
        for candidate in &self.candidates {
            if let Some(group) = groups.get_mut(&key(candidate.entry)) {
                group.add(candidate, candidate.within, &self.running);
            }
        }
        let rows = page.iter().filter_map(|(_, entry)| self.row(groups.remove(&key(entry))?));
        (rows.collect(), row_count)
    }

    fn by_asset(&self) -> (Vec<FindingRow>, u64) {
        let size = self.scope.max().map_or(0, |highest| highest as usize + 1);
        let (mut ranks, mut is_running) = (vec![Rank::default(); size], vec![false; size]);
        self.running.iter().for_each(|number| is_running[number as usize] = true);
        for Candidate { entry, within, .. } in self.selected() {
            for number in entry.copies.iter().flat_map(|set| set & *within) {
                ranks[number as usize].add(&entry.record, is_running[number as usize], 1);
            }
        }
        let groups: Vec<(u32, Rank)> = (0..).zip(ranks).filter(|(_, it)| it.count > 0).collect();
        let row_count = groups.len() as u64;
        let page = self.page(groups, |a, b| {
            a.1.compare(&b.1, self.query.order).then_with(|| self.name(a.0).cmp(&self.name(b.0)))
        });
        let on_page: Numbers = page.iter().map(|(number, _)| *number).collect();
        let mut groups: HashMap<u32, Group<'_>> = HashMap::new();
        for candidate in &self.candidates {
            for number in &candidate.entry.copies[0] & &on_page & candidate.within {
                let group = groups.entry(number).or_default();
                group.add(candidate, &Numbers::from([number]), &self.running);
            }
        }
        let rows = page.iter().filter_map(|(number, _)| self.row(groups.remove(number)?));
        (rows.collect(), row_count)
    }

    /// Returns one row for each finding. Entire entries before the page are skipped by their counts.
    fn ungrouped(&self) -> Vec<FindingRow> {
        let mut parts = Vec::new();
        for candidate in self.selected() {
            let running_count = candidate.entry.count_in(self.running_for(candidate));
            let counts = [(true, running_count), (false, candidate.count - running_count)];
            for (is_running, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
                let mut rank = Rank::default();
                rank.add(&candidate.entry.record, is_running, 1);
                parts.push((
                    rank,
                    (&candidate.entry.record, Reverse(is_running)),
                    candidate,
                    count,
                ));
            }
        }
        parts.sort_unstable_by(|a, b| a.0.compare(&b.0, self.query.order).then(a.1.cmp(&b.1)));
        let (mut rows, mut skip) = (Vec::new(), self.query.offset);
        for (_, (_, Reverse(is_running)), Candidate { entry, within, .. }, count) in parts {
            if rows.len() == self.query.limit {
                break;
            }
            if skip >= count {
                skip -= count;
                continue;
            }
            let within = if is_running { *within & &self.running } else { *within - &self.running };
            let mut findings = Vec::new();
            for (copy, set) in entry.copies.iter().enumerate() {
                findings.extend((set & &within).iter().map(|number| (number, copy)));
            }
            findings.sort_unstable_by_key(|(number, copy)| (self.name(*number), *copy));
            let on_page = findings.into_iter().skip(std::mem::take(&mut skip) as usize);
            let on_page = on_page.take(self.query.limit - rows.len());
            rows.extend(on_page.map(|(number, copy)| self.finding_row(entry, number, copy)));
        }
        rows
    }

    /// Returns the key that sorts assets by name.
    fn name(&self, number: u32) -> (&'a str, &'a [u8; 32]) {
        let asset = self.table.asset(number);
        (asset.name(), asset.digest.as_bytes())
    }

    fn finding_row(&self, entry: &Entry, number: u32, copy: usize) -> FindingRow {
        let mut tally = Tally::default();
        tally.add(&entry.record, 1, true);
        FindingRow {
            record: Arc::clone(&entry.record),
            asset: Arc::clone(self.table.asset(number)),
            fixed_in: entry.record.fixed_in.clone(),
            tally,
            vulnerability_count: 1,
            package_count: 1,
            asset_count: 1,
            running_asset_count: u64::from(self.running.contains(number)),
            title: String::new(),
            path: String::new(),
            copy,
        }
    }

    fn row(&self, group: Group<'_>) -> Option<FindingRow> {
        let (_, entry, assets) = group.first?;
        let key = |number: &u32| (!self.running.contains(*number), self.name(*number));
        let first = self.finding_row(entry, assets.iter().min_by_key(key)?, 0);
        let is_upgrade = self.query.grouping == Grouping::Upgrade;
        Some(FindingRow {
            fixed_in: if is_upgrade { group.fixed_in } else { &entry.record.fixed_in }.to_owned(),
            tally: group.tally,
            vulnerability_count: group.vulnerabilities.len() as u64,
            package_count: group.packages.len() as u64,
            asset_count: group.assets.len(),
            running_asset_count: group.assets.intersection_len(&self.running),
            ..first
        })
    }
}

/// Collects the details of one row.
#[derive(Default)]
struct Group<'a> {
    /// The entry with the highest priority, and its assets.
    first: Option<(Priority, &'a Entry, Numbers)>,
    fixed_in: &'a str,
    tally: Tally,
    vulnerabilities: HashSet<usize>,
    packages: HashSet<usize>,
    assets: Numbers,
}

impl<'a> Group<'a> {
    fn add(&mut self, candidate: &Candidate<'a>, within: &Numbers, running: &Numbers) {
        let (entry, record) = (candidate.entry, &candidate.entry.record);
        self.tally.add(record, entry.count_in(within), candidate.is_selected);
        if !candidate.is_selected {
            return;
        }
        let assets = &entry.copies[0] & within;
        self.vulnerabilities.insert(entry.vulnerability);
        self.packages.insert(entry.package);
        self.assets |= &assets;
        if record.is_fixed_after(self.fixed_in) {
            self.fixed_in = &record.fixed_in;
        }
        let priority = record.priority(!assets.is_disjoint(running));
        // An open finding represents the group even if a decided one has a higher priority.
        let is_first = self.first.as_ref().is_none_or(|(highest, first, _)| {
            (record.state, Reverse(priority), record)
                < (first.record.state, Reverse(*highest), &first.record)
        });
        if is_first {
            self.first = Some((priority, entry, assets));
        }
    }
}
