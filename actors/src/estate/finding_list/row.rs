//! Builds the rows of a page.

use super::asset::Asset;
use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::dates::FirstSeen;
use super::details::Origin;
use super::query::Grouping;
use super::record::{Priority, Record, State};
use crate::checks::decisions::ActiveDecision;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::decision::Action;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

/// A group of findings, represented by its finding with the highest priority.
#[derive(Debug, Clone)]
pub struct FindingRow {
    /// Identifies the row within its grouping; see [`super::FindingQuery::rows`].
    pub key: String,
    /// Its state and reason are those before decisions.
    pub record: Arc<Record>,
    pub asset: Arc<Asset>,
    /// Whether some files or packages of `asset` were not checked.
    pub has_gaps: bool,
    /// The team of `asset`.
    pub team: String,
    pub state: State,
    pub origin: Origin,
    /// The decisions that closed the finding, assigned it and created its latest ticket.
    pub closed_by: Option<Arc<ActiveDecision>>,
    pub assignment: Option<Arc<ActiveDecision>>,
    pub ticket: Option<Arc<ActiveDecision>>,
    /// For an upgrade, the highest fixed version in the group. Otherwise that of `record`.
    pub fixed_in: String,
    /// The version to advise; see [`super::upgrades`].
    pub upgrade_to: String,
    pub dates: RowDates,
    pub tally: Tally,
    pub vulnerability_count: u64,
    pub package_count: u64,
    pub asset_count: u64,
    pub running_asset_count: u64,
    /// The teams of the group's assets, in descending order of their number of assets.
    pub teams: Vec<String>,
    /// The vulnerability's summary.
    pub title: String,
    /// The package's location, if the row is one finding.
    pub path: String,
    /// Distinguishes the findings of one asset that have the same record.
    pub(super) copy: usize,
}

/// The earliest dates in a group.
#[derive(Debug, Clone, Copy, Default)]
pub struct RowDates {
    pub first_seen: Option<FirstSeen>,
    /// Only open findings are due.
    pub due_at: Option<Timestamp>,
    pub overdue_count: u64,
}

fn earlier<T: Ord>(a: Option<T>, b: Option<T>) -> Option<T> {
    a.into_iter().chain(b).min()
}

/// Collects the details of one row.
#[derive(Default)]
pub(super) struct Group<'a> {
    /// The candidate with the highest priority, and its assets.
    first: Option<(Priority, &'a Candidate<'a>, Numbers)>,
    fixed_in: &'a str,
    pub(super) dates: RowDates,
    pub(super) tally: Tally,
    vulnerabilities: HashSet<usize>,
    packages: HashSet<usize>,
    assets: Numbers,
}

pub(super) struct RowBuilder<'a> {
    pub(super) selector: &'a Selector<'a>,
    /// The running assets in the query's scope.
    pub(super) running: Numbers,
    pub(super) with_gaps: Numbers,
}

impl<'a> RowBuilder<'a> {
    /// Returns the key that sorts assets by name.
    pub(super) fn name(&self, number: u32) -> (&'a str, &'a [u8; 32]) {
        let asset = self.selector.cache.table.asset(number);
        (asset.name(), asset.digest.as_bytes())
    }

    /// Adds the candidate's findings in these assets, all of which have them, to a group.
    pub(super) fn add<'c>(
        &self,
        group: &mut Group<'c>,
        candidate: &'c Candidate<'c>,
        assets: Numbers,
    ) {
        let (entry, record) = (candidate.entry, &candidate.entry.record);
        let extra: u64 = entry.copies[1..].iter().map(|set| set.intersection_len(&assets)).sum();
        group.tally.add(record, candidate.state, assets.len() + extra, candidate.is_selected);
        if !candidate.is_selected {
            return;
        }
        group.vulnerabilities.insert(entry.vulnerability);
        group.packages.insert(entry.package);
        group.assets |= &assets;
        if self.selector.query.grouping == Grouping::Upgrade
            && record.is_fixed_after(group.fixed_in)
        {
            group.fixed_in = &record.fixed_in;
        }
        self.add_dates(&mut group.dates, candidate, &assets);
        let priority = record.priority(!assets.is_disjoint(&self.running));
        // An open finding represents the group even if a decided one has a higher priority.
        let order = |priority, it: &'c Candidate<'c>| {
            (it.state, Reverse(priority), &it.entry.record, it.decision.map(|it| it.row.id))
        };
        let first = group.first.as_ref();
        if first
            .is_none_or(|(highest, first, _)| order(priority, candidate) < order(*highest, first))
        {
            group.first = Some((priority, candidate, assets));
        }
    }

    fn add_dates(&self, dates: &mut RowDates, candidate: &Candidate<'_>, assets: &Numbers) {
        let (entry, now) = (candidate.entry, self.selector.cache.now);
        let target = self.selector.target_ms(entry, candidate.state);
        let due_at = |first: FirstSeen| Some(Timestamp::from(first.at).plus_ms(target?));
        let mut earliest: Option<FirstSeen> = None;
        for (asset, first) in entry.dates.of(assets) {
            earliest = Some(earliest.map_or(first, |known| known.min(first)));
            if due_at(first).is_some_and(|due_at| due_at < now) {
                let extra = entry.copies[1..].iter().filter(|set| set.contains(asset)).count();
                dates.overdue_count += 1 + extra as u64;
            }
        }
        dates.first_seen = earlier(dates.first_seen, earliest);
        dates.due_at = earlier(dates.due_at, earliest.and_then(due_at));
    }

    pub(super) fn finding(
        &self,
        candidate: &Candidate<'_>,
        number: u32,
        copy: usize,
    ) -> FindingRow {
        let (cache, entry, record) =
            (self.selector.cache, candidate.entry, &candidate.entry.record);
        let (asset, team) = (cache.table.asset(number), cache.teams.of(number));
        let (mut tally, mut dates) = (Tally::default(), RowDates::default());
        tally.add(record, candidate.state, 1, true);
        self.add_dates(&mut dates, candidate, &Numbers::from([number]));
        dates.overdue_count = dates.overdue_count.min(1);
        let latest = |is_wanted: fn(&Action) -> bool| {
            let mut all = cache.overlay.about(entry);
            let found =
                all.find(|(it, assets)| is_wanted(&it.row.action) && assets.contains(number));
            found.map(|(decision, _)| Arc::clone(decision))
        };
        FindingRow {
            key: match self.selector.query.grouping {
                Grouping::Vulnerability => record.id.clone(),
                Grouping::Upgrade => record.upgrade_key(),
                Grouping::Asset => asset.id(),
                Grouping::Team => team.to_owned(),
                Grouping::Finding => format!("{} {}", asset.id(), record.finding_key()),
            },
            record: Arc::clone(record),
            asset: Arc::clone(asset),
            has_gaps: self.with_gaps.contains(number),
            team: team.to_owned(),
            state: candidate.state,
            origin: self.selector.origins.of(entry.package, number),
            closed_by: candidate.decision.cloned(),
            assignment: latest(|action| matches!(action, Action::Assign(_))),
            ticket: latest(|action| matches!(action, Action::Ticket(_))),
            fixed_in: record.fixed_in.clone(),
            upgrade_to: String::new(),
            dates,
            tally,
            vulnerability_count: 1,
            package_count: 1,
            asset_count: 1,
            running_asset_count: u64::from(self.running.contains(number)),
            teams: vec![team.to_owned()],
            title: String::new(),
            path: String::new(),
            copy,
        }
    }

    pub(super) fn row(&self, group: Group<'_>) -> Option<FindingRow> {
        let (_, candidate, assets) = group.first?;
        let key = |number: &u32| (!self.running.contains(*number), self.name(*number));
        let first = self.finding(candidate, assets.iter().min_by_key(key)?, 0);
        let is_upgrade = self.selector.query.grouping == Grouping::Upgrade;
        Some(FindingRow {
            fixed_in: if is_upgrade { group.fixed_in } else { &first.record.fixed_in }.to_owned(),
            dates: group.dates,
            tally: group.tally,
            vulnerability_count: group.vulnerabilities.len() as u64,
            package_count: group.packages.len() as u64,
            asset_count: group.assets.len(),
            running_asset_count: group.assets.intersection_len(&self.running),
            teams: self.selector.cache.teams.ranked(&group.assets),
            ..first
        })
    }
}
