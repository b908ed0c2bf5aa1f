//! Turns the findings that a query selects into the coverage of a decision.

use super::cache::Cache;
use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::coverage::AssetCoverage;
use super::details::prefix;
use super::filter::{AssetFilter, FindingFilter};
use super::overlay::{Reach, Resolved};
use super::places::{Places, in_order};
use super::query::FindingQuery;
use super::record::State;
use super::table::Table;
use crate::checks::decisions::CoverageIndex;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_model::decision::{Coverage, Decision, Scope, Subject};
use kedge_model::evaluation::Action;
use kedge_model::first_seen::FindingKey;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// A set of findings, summarized.
#[derive(Debug, Clone, Default)]
pub struct FindingTotals {
    /// For each vulnerability, its number of findings and a hash that identifies them.
    pub vulnerabilities: BTreeMap<String, (u64, u64)>,
    /// The names of the assets, sorted.
    pub assets: Vec<String>,
    pub teams: BTreeSet<String>,
    /// Number of assets that run, and of their containers.
    pub running_count: u64,
    pub container_count: u64,
    /// Number of assets whose current verdict is `stop`.
    pub blocked_count: u64,
    pub tally: Tally,
    /// Number of known exploited or malicious findings, and their vulnerabilities.
    pub attacked_count: u64,
    pub attacked: BTreeSet<String>,
    /// Number of findings in running assets.
    pub running_finding_count: u64,
    pub repositories: BTreeSet<String>,
}

impl FindingTotals {
    #[must_use]
    pub fn finding_count(&self) -> u64 {
        self.vulnerabilities.values().map(|(count, _)| count).sum()
    }

    fn new<'a>(
        cache: &Cache,
        containers: &HashMap<Digest, u64>,
        parts: impl Iterator<Item = (&'a Candidate<'a>, Numbers)>,
    ) -> Self {
        let (mut totals, mut all) = (Self::default(), Numbers::new());
        let running: Numbers = containers.keys().filter_map(|it| cache.table.number(it)).collect();
        for (Candidate { entry, state, .. }, assets) in
            parts.filter(|(_, assets)| !assets.is_empty())
        {
            let (count, hash) = totals.vulnerabilities.entry(entry.record.id.clone()).or_default();
            let package = prefix(&Digest::of(entry.record.upgrade_key().as_bytes())) | 1;
            let finding_count = entry.count_in(&assets);
            *count += finding_count;
            // A sum does not depend on the order of entries or assets, which differs between nodes.
            for number in &assets {
                let asset = prefix(&cache.table.asset(number).digest);
                *hash = hash.wrapping_add(asset.wrapping_mul(package));
            }

            totals.tally.add(&entry.rating, *state, finding_count, true);
            totals.running_finding_count += entry.count_in(&(&assets & &running));
            if entry.record.is_attacked() {
                totals.attacked_count += finding_count;
                totals.attacked.insert(entry.record.id.clone());
            }
            all |= assets;
        }
        totals.assets = all.iter().map(|number| cache.table.asset(number).name().into()).collect();
        totals.assets.sort_unstable();
        for asset in all.iter().map(|number| cache.table.asset(number)) {
            let count = containers.get(&asset.digest).copied().unwrap_or(0);
            totals.running_count += u64::from(count > 0);
            totals.container_count += count;
            totals.repositories.extend(asset.waiver_repositories().iter().cloned());
            totals.blocked_count +=
                u64::from(asset.verdict().is_some_and(|it| it.action == Action::Stop));
        }
        let teams = cache.teams.sets.iter().filter(|(_, set)| !set.is_disjoint(&all));
        totals.teams = teams.map(|(team, _)| team.to_string()).collect();
        totals
    }
}

/// What a decision on a selection would cover.
#[derive(Debug, Clone, Default)]
pub struct Proposal {
    pub coverage: Coverage,
    pub selected: FindingTotals,
    /// The selected findings, and those of other current assets that the scope adds.
    pub covered: FindingTotals,
    /// Number of selected findings that are left out, because a decision cannot close them.
    pub closed_count: u64,
    /// Repositories that are covered only because a selected image is also in them.
    pub added_repositories: BTreeSet<String>,
    /// Repositories that a selected image is also in, but that are not covered.
    pub omitted_repositories: BTreeSet<String>,
    /// The teams of all repositories of the selected images that are in several.
    pub shared_teams: BTreeSet<String>,
}

/// `closes_findings` leaves out the findings that are closed by something other than a decision.
pub(super) fn propose(selector: &Selector<'_>, scope: Scope, closes_findings: bool) -> Proposal {
    let (cache, query) = (selector.cache, selector.query);
    let is_eligible = |it: &&Candidate<'_>| {
        it.is_selected && (!closes_findings || it.state == State::Open || it.decision.is_some())
    };
    let candidates = selector.candidates();
    let eligible = || candidates.iter().filter(is_eligible);
    let mut places = Places::new(cache, query, scope, eligible());
    let mut coverage = coverage(&mut places, eligible(), scope);
    if !closes_findings {
        add_unselected_packages(&cache.table, &mut coverage, eligible());
    }

    let AssetFilter { containers, .. } = &query.assets;
    let selected = FindingTotals::new(cache, containers, eligible().map(|it| (it, it.assets())));
    let all: u64 = candidates.iter().filter(|it| it.is_selected).map(|it| it.count).sum();

    let everything = FindingQuery {
        assets: AssetFilter { containers: Arc::clone(containers), ..AssetFilter::default() },
        findings: FindingFilter {
            states: query.findings.states.clone(),
            ..FindingFilter::default()
        },
        ..FindingQuery::default()
    };
    let current = Selector::new(cache, &everything, HashSet::new());
    let assets = eligible().fold(current.scope.clone(), |all, it| all | it.assets());
    let wider = current.with_scope(assets);
    let index = Arc::new(CoverageIndex::new(coverage.clone()));
    let resolved = Resolved::new(&cache.table, scope, index, Reach::AnyName);
    let others = wider.candidates();
    let covered = others.iter().filter(|it| is_eligible(it) || it.state == State::Open);
    let covered = covered.map(|candidate| (candidate, covered_assets(&resolved, candidate)));
    let closed_count = all - selected.finding_count();
    let mut covered = FindingTotals::new(cache, containers, covered);
    if matches!(scope, Scope::Repository | Scope::Team) {
        covered.repositories = coverage.places.iter().cloned().collect();
    }

    let (added_repositories, omitted_repositories) = places.other_repositories();
    Proposal {
        coverage,
        selected,
        covered,
        closed_count,
        added_repositories,
        omitted_repositories,
        shared_teams: places.shared_teams,
    }
}

/// The findings that a stored decision covers now, whether or not it is active.
#[derive(Debug, Clone, Default)]
pub struct RequestedFindings {
    /// The findings that are open, or that this decision closes.
    pub covered: FindingTotals,
    /// The findings that another decision closes. They would stay closed after its end.
    pub closed_by_others: FindingTotals,
    /// The assets in the places of the decision, with or without its findings.
    pub assets: AssetCoverage,
}

/// The selector's query must select all states that a decision can cause.
pub(super) fn requested(
    selector: &Selector<'_>,
    decision: &Decision,
    coverage: Arc<CoverageIndex>,
) -> RequestedFindings {
    let cache = selector.cache;
    let filter = &selector.query.assets;
    let resolved = Resolved::new(&cache.table, decision.scope, coverage, Reach::AnyName);

    let candidates = selector.candidates();
    let (covered, closed_by_others): (Vec<_>, Vec<_>) = candidates
        .iter()
        .filter(|it| it.is_selected && (it.state == State::Open || it.decision.is_some()))
        .map(|candidate| (candidate, covered_assets(&resolved, candidate)))
        .partition(|(candidate, _)| candidate.decision.is_none_or(|it| it.row.id == decision.id));

    RequestedFindings {
        covered: FindingTotals::new(cache, &filter.containers, covered.into_iter()),
        closed_by_others: FindingTotals::new(
            cache,
            &filter.containers,
            closed_by_others.into_iter(),
        ),
        assets: AssetCoverage::new(cache, filter, &(resolved.assets() & &selector.scope)),
    }
}

fn covered_assets(resolved: &Resolved, candidate: &Candidate<'_>) -> Numbers {
    let sets = resolved.sets_for(&candidate.entry.record);
    sets.fold(Numbers::new(), |all, set| all | (candidate.assets() & set))
}

fn coverage<'a>(
    places: &mut Places<'_>,
    candidates: impl Iterator<Item = &'a Candidate<'a>>,
    scope: Scope,
) -> Coverage {
    let mut subjects: BTreeMap<(&str, PackageKind, &str, Option<&str>), Numbers> = BTreeMap::new();
    for candidate in candidates {
        let record = &candidate.entry.record;
        let version = (scope == Scope::Asset).then_some(record.version.as_str());
        let key = (record.id.as_str(), record.kind, record.package.as_str(), version);
        *subjects.entry(key).or_default() |= candidate.assets();
    }
    let mut sets: HashMap<Vec<u32>, usize> = HashMap::new();
    let mut coverage = Coverage::default();
    for ((vulnerability, kind, package, version), assets) in subjects {
        let next = sets.len();
        coverage.subjects.push(Subject {
            vulnerability: vulnerability.to_owned(),
            kind,
            package: package.to_owned(),
            version: version.map(str::to_owned),
            set: *sets.entry(places.of(&assets).into_iter().collect()).or_insert(next),
            beside: Vec::new(),
        });
    }
    coverage.sets = in_order(sets);
    coverage.places = in_order(places.indexes.clone());
    coverage
}

/// Fills [`Subject::beside`].
fn add_unselected_packages<'a>(
    table: &'a Table,
    coverage: &mut Coverage,
    candidates: impl Iterator<Item = &'a Candidate<'a>> + Clone,
) {
    let selected: HashSet<FindingKey> =
        candidates.clone().map(|candidate| candidate.entry.key).collect();

    let mut beside: HashMap<FindingKey, BTreeSet<&String>> = HashMap::new();
    for candidate in candidates {
        let entry = candidate.entry;
        let assets = candidate.assets_without_copy();
        let others = table.in_other_packages(entry).filter(|other| {
            !selected.contains(&other.key)
                && other.is_in_any(&assets)
                && other.record.identity().shares_package(entry.record.identity())
        });

        beside.entry(entry.key).or_default().extend(others.map(|other| &other.record.package));
    }

    for subject in &mut coverage.subjects {
        let key = FindingKey::new(&subject.vulnerability, subject.kind, &subject.package);
        subject.beside = beside.get(&key).into_iter().flatten().copied().cloned().collect();
    }
}
