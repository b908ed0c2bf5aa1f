//! Builds the rows of a page.

use super::asset::Asset;
use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::deadlines::due_facts;
use super::details::Origin;
use super::group::{Group, RowDates, Share};
use super::open_name::under_open_name;
use super::query::Grouping;
use super::record::{Record, State};
use crate::checks::decisions::ActiveDecision;
use kedge_estate::Numbers;
use kedge_model::decision::Action;
use kedge_model::exposure::Assessment;
use std::sync::Arc;

/// A group of findings, represented by its finding with the highest priority.
#[derive(Debug, Clone)]
pub struct FindingRow {
    /// Identifies the row within its grouping; see [`super::FindingQuery::rows`].
    pub key: String,
    /// Its state and reason are those before decisions.
    pub record: Arc<Record>,
    /// Its name is one under which the row is open, if there is any.
    pub asset: Arc<Asset>,
    /// Whether some files or packages of `asset` were not checked.
    pub has_gaps: bool,
    /// The team of `asset`.
    pub team: String,
    /// The exposure of `asset`.
    pub exposure: Assessment,
    pub state: State,
    pub origin: Origin,
    /// The decisions that closed the finding, assigned it and created its latest ticket.
    pub closed_by: Option<Arc<ActiveDecision>>,
    pub assignment: Option<Arc<ActiveDecision>>,
    pub ticket: Option<Arc<ActiveDecision>>,
    /// For an upgrade, the highest fixed version in the group. Otherwise that of `record`.
    pub fixed_in: String,
    /// The version to advise; see the module `upgrades`.
    pub upgrade_to: String,
    pub dates: RowDates,
    /// The inputs of the due date. Empty if the row has no open finding.
    pub due_reason: String,
    pub tally: Tally,
    pub vulnerability_count: u64,
    pub package_count: u64,
    pub asset_count: u64,
    pub running_asset_count: u64,
    pub exposed_asset_count: u64,
    /// The teams of the group's assets, in descending order of their number of assets.
    pub teams: Vec<String>,
    /// The vulnerability's summary.
    pub title: String,
    /// The package's location, if the row is one finding.
    pub path: String,
    /// Distinguishes the findings of one asset that have the same record.
    pub(super) copy: usize,
    /// See [`super::entry::Entry::package`].
    pub(super) package_number: usize,
}

pub(super) struct RowBuilder<'a> {
    pub(super) selector: &'a Selector<'a>,
    /// The running assets in the query's scope, padded.
    pub(super) running: Numbers,
    pub(super) with_gaps: Numbers,
}

impl<'a> RowBuilder<'a> {
    /// Returns the key that sorts assets by name.
    pub(super) fn name(&self, number: u32) -> (&'a str, &'a [u8; 32]) {
        let asset = self.selector.cache.table.asset(number);
        (asset.name(), asset.digest.as_bytes())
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
        tally.add(&entry.rating, candidate.state, 1, true);
        for (_, first_seen) in entry.dates.of(&Numbers::from([number])) {
            let deadlines = self.selector.deadlines(entry, candidate.state);
            let mut share = Share::EMPTY;
            share.add(cache.exposures.of(number), first_seen, &deadlines);
            dates.add(candidate, share, &deadlines);
        }

        let follow_ups = cache.overlay.follow_ups(&cache.table, entry, &Numbers::from([number]));
        let latest = |is_wanted: fn(&Action) -> bool| {
            let found = follow_ups.iter().find(|(decision, _)| is_wanted(&decision.row.action));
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
            asset: under_open_name(cache, number, [candidate]),
            has_gaps: self.with_gaps.contains(number),
            team: team.to_owned(),
            exposure: cache.exposures.assessment(asset),
            state: candidate.state,
            origin: self.selector.origins.of(entry.package, number),
            closed_by: candidate.decision.cloned(),
            assignment: latest(|action| matches!(action, Action::Assign(_))),
            ticket: latest(|action| matches!(action, Action::Ticket(_))),
            fixed_in: record.fixed_in.clone(),
            upgrade_to: String::new(),
            dates,
            due_reason: self.due_reason(candidate, number, &dates),
            tally,
            vulnerability_count: 1,
            package_count: 1,
            asset_count: 1,
            running_asset_count: u64::from(self.running.contains(number)),
            exposed_asset_count: u64::from(cache.exposures.exposed.contains(number)),
            teams: vec![team.to_owned()],
            title: String::new(),
            path: String::new(),
            copy,
            package_number: entry.package,
        }
    }

    /// Without a due date, explains why the row's first finding has none.
    fn due_reason(&self, first: &Candidate<'_>, asset: u32, dates: &RowDates) -> String {
        let first_facts = || due_facts(first.entry, self.selector.cache.exposures.of(asset));
        let facts = dates.due_facts.or((first.state == State::Open).then(first_facts));
        facts.map(|facts| self.selector.schedule.explain(&facts, dates.due_at)).unwrap_or_default()
    }

    pub(super) fn row(&self, group: Group<'_>) -> Option<FindingRow> {
        let (_, candidate) = group.first?;
        let assets = candidate.assets() & &group.assets;
        let exposed = &self.selector.cache.exposures.exposed;
        let key = |number: &u32| {
            (!exposed.contains(*number), !self.running.contains(*number), self.name(*number))
        };
        let number = assets.iter().min_by_key(key)?;
        let first = self.finding(candidate, number, 0);
        let is_upgrade = self.selector.query.grouping == Grouping::Upgrade;
        Some(FindingRow {
            fixed_in: if is_upgrade { group.fixed_in } else { &first.record.fixed_in }.to_owned(),
            dates: group.dates,
            due_reason: self.due_reason(candidate, number, &group.dates),
            tally: group.tally,
            vulnerability_count: group.vulnerabilities.count(),
            package_count: group.packages.count(),
            asset_count: group.assets.len(),
            running_asset_count: group.assets.intersection_len(&self.running),
            exposed_asset_count: group.assets.intersection_len(exposed),
            teams: self.selector.cache.teams.ranked(&group.assets),
            ..first
        })
    }
}
