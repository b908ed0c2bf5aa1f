//! The list of images, sources and uploaded SBOMs. It counts with the table of findings, so each
//! count equals the length of a list of findings.

use super::passing::PassingSample;
use super::window::Window;
use crate::Context;
use crate::error::AppError;
use crate::findings::exposure::{to_fields, unknown_warning};
use crate::findings::list::{Reader, UPDATING, to_finding_counts, to_kind};
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::runtime::inventory::running::placement_warning;
use crate::system::status::stale_results_warning;
use kedge_actors::estate::StoredVerdict;
use kedge_actors::estate::finding_list::{
    Asset, AssetBrief, AssetFilter, AssetKind, AssetReader, AssetRisk, AssetState, FindingFilter,
    Progress, Tally,
};
use kedge_actors::estate::finding_list::{AssetSnapshot, FingerprintRules};
use kedge_actors::reconcile::freshness::AccountInputs;
use kedge_api::kedge::assets::AssetGrouping;
use kedge_api::kedge::assets::{
    AssetOrder, AssetPage, AssetRow, AssetStatus, AssetVerdict, BaseImageName, ListAssets,
    ListAssetsQuery, Operations,
};
use kedge_api::kedge::finding_list::ListFindingsQuery;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_policy::Outcome;
use std::cmp::{Ordering, Reverse};
use std::collections::HashMap;

/// Maximum number of base images that a page offers as filters.
const BASES_LISTED_MAX: usize = 50;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_assets)
}

/// The parts of a query that the findings table does not apply.
struct Listing {
    /// The filter without `kind`, because the totals include all kinds.
    assets: AssetFilter,
    kind: Option<AssetKind>,
    /// In lowercase.
    text: Option<String>,
    distro: Option<String>,
    verdict: Option<AssetVerdict>,
    status: Option<AssetStatus>,
    exploited: Option<bool>,
    sees_workloads: bool,
    by_repository: bool,
    order: AssetOrder,
    window: Window,
}

/// Treats a blank parameter as absent.
pub(crate) fn lowercase(text: Option<String>) -> Option<String> {
    text.map(|text| text.trim().to_lowercase()).filter(|text| !text.is_empty())
}

async fn list_assets(
    cx: &Context,
    caller: &Identity,
    ListAssets { query }: ListAssets,
) -> Result<AssetPage, AppError> {
    let ListAssetsQuery {
        text,
        kind,
        assets,
        verdict,
        status,
        exploited,
        running,
        exposure,
        team,
        base,
        distro,
        cluster,
        namespace,
        repository,
        label,
        application,
        asset,
        group,
        sort,
        offset,
        limit,
    } = query;
    let shared = ListFindingsQuery {
        kind,
        assets,
        exploited,
        running,
        exposure,
        team,
        base,
        cluster,
        namespace,
        repository,
        label,
        application,
        asset,
        offset,
        limit,
        ..ListFindingsQuery::default()
    };
    let reader = Reader::of_caller(cx, caller).await?;
    let query = reader.query(cx, shared).await?;
    let listing = Listing {
        sees_workloads: reader.sees_workloads(cx),
        kind: query.assets.kind,
        assets: AssetFilter { kind: None, ..query.assets },
        text: lowercase(text),
        distro: lowercase(distro),
        verdict,
        status,
        exploited,
        by_repository: group == Some(AssetGrouping::Repository),
        order: sort.unwrap_or(AssetOrder::Verdict),
        window: Window { offset: query.offset, limit: query.limit },
    };

    let evaluator = cx.system().evaluator();
    let current = evaluator.account_inputs(&caller.account).await?;
    let rules = current.as_ref().map(AccountInputs::fingerprint_rules);
    let filter = listing.assets.clone();
    let answer = move |reader: &AssetReader<'_>| listing.answer(reader, rules.as_ref());
    let (mut page, snapshots, passing) =
        cx.system().estate().read_assets(&caller.account, filter, answer).await?;

    if let Some(current) = current {
        page.verdicts_outdated = passing.is_outdated(evaluator, &current).await;
        for (row, snapshot) in page.rows.iter_mut().zip(&snapshots) {
            let names = snapshot.asset.verdict_names();
            row.verdict_outdated = evaluator.is_outdated(&current, snapshot, &names).await;
        }
    }
    page.warnings.extend(placement_warning(cx, &caller.account).await?);
    page.warnings.extend(stale_results_warning(cx));
    Ok(page)
}

impl Listing {
    fn matches(&self, asset: &Asset) -> bool {
        let is_distro = |name: &String| {
            let family = asset.distro.split(':').next().unwrap_or_default();
            asset.distro.eq_ignore_ascii_case(name) || family.eq_ignore_ascii_case(name)
        };
        self.distro.as_ref().is_none_or(is_distro)
            && self.text.as_ref().is_none_or(|text| asset.matches_text(text))
    }

    fn has_kind(&self, brief: AssetBrief) -> bool {
        self.kind.is_none_or(|kind| kind == brief.kind)
    }

    /// Also returns a snapshot for each row, if there is an active policy.
    fn answer(
        &self,
        reader: &AssetReader<'_>,
        rules: Option<&FingerprintRules>,
    ) -> (AssetPage, Vec<AssetSnapshot>, PassingSample) {
        let mut states = reader.assets();
        states.retain(|it| self.matches(it.asset) && self.status.is_none_or(|s| s == status(it)));
        if let Some(exploited) = self.exploited {
            states.retain(|it| it.progress == Progress::Checked);
            let mut tallies = reader.tallies(&states, only_exploited()).into_iter();
            states.retain(|_| tallies.next().is_some_and(|it| (it.total() > 0) == exploited));
        }

        let passing = PassingSample::take(reader, &states, rules);
        let mut page = AssetPage { warnings: warnings(reader), ..AssetPage::default() };
        states.retain(|state| {
            let (own, has_kind) = (verdict(state), self.has_kind(state.brief));
            let has_verdict = self.verdict.is_none_or(|verdict| verdict == own);
            if has_kind {
                page.verdicts.add(own);
            }
            *match state.brief.kind {
                AssetKind::Image => &mut page.kinds.image,
                AssetKind::Source => &mut page.kinds.source,
                AssetKind::Sbom => &mut page.kinds.sbom,
            } += u64::from(has_verdict);
            has_kind && has_verdict
        });

        let mut older = reader.older();
        older.retain(|(asset, brief)| self.has_kind(*brief) && self.matches(asset));
        let retired: Vec<AssetBrief> =
            older.iter().map(|(_, brief)| *brief).filter(|brief| brief.is_retired).collect();
        page.older_count = older.len() as u64;
        page.superseded_count = retired.len() as u64;

        let needs_repositories = self.by_repository || self.window.limit > 0;
        let repositories = if needs_repositories {
            self.repository_counts(&states, &retired)
        } else {
            HashMap::new()
        };
        page.row_count = if self.by_repository { repositories.len() } else { states.len() } as u64;
        page.base_images = base_images(&states);

        let mut snapshots = Vec::new();
        if self.window.limit > 0 {
            let (states, next_offset) = self.sorted(reader, states);
            let rows = states.iter().zip(reader.risks(&states));
            let row = |(state, risk): (&AssetState<'_>, AssetRisk)| {
                self.row(reader, state, &risk, repositories[&state.brief.repository])
            };
            page.rows = rows.map(row).collect();
            page.next_offset = next_offset;
            snapshots.extend(rules.into_iter().flat_map(|rules| reader.snapshots(&states, rules)));
        }
        (page, snapshots, passing)
    }

    fn containers(&self, asset: &Asset) -> u64 {
        self.assets.containers.get(&asset.digest).copied().unwrap_or(0)
    }

    /// Returns the counts of the repositories with a matching asset, by [`AssetBrief::repository`].
    fn repository_counts(
        &self,
        states: &[AssetState<'_>],
        retired: &[AssetBrief],
    ) -> HashMap<u64, RepositoryCounts> {
        let mut counts: HashMap<u64, RepositoryCounts> = HashMap::with_capacity(states.len());
        for state in states {
            let repository = counts.entry(state.brief.repository).or_default();
            repository.matching += 1;
            repository.is_running = repository.is_running || self.containers(state.asset) > 0;
        }

        for brief in retired {
            counts.entry(brief.repository).and_modify(|repository| repository.retired += 1);
        }
        counts
    }

    fn sorted<'a>(
        &self,
        reader: &AssetReader<'_>,
        states: Vec<AssetState<'a>>,
    ) -> (Vec<AssetState<'a>>, Option<u64>) {
        let tallies = ranking_tallies(reader, &states, self.order);
        let ranked = states.into_iter().zip(&tallies).map(|(state, tally)| {
            (rank(self.order, verdict(&state), tally, self.containers(state.asset)), state)
        });
        let mut ranked: Vec<Ranked<'a>> = ranked.collect();
        let by_order = |(rank, a): &Ranked<'a>, (other, b): &Ranked<'a>| match self.order {
            AssetOrder::Team => a.team.cmp(b.team),
            AssetOrder::Added => b.asset.added_at.cmp(&a.asset.added_at),
            AssetOrder::Verdict
            | AssetOrder::Findings
            | AssetOrder::Exploited
            | AssetOrder::Overdue
            | AssetOrder::Running
            | AssetOrder::Name => other.cmp(rank),
        };
        let compare = |a: &Ranked<'a>, b: &Ranked<'a>| {
            by_order(a, b).then_with(|| name_key(a.1.asset).cmp(&name_key(b.1.asset)))
        };

        if self.by_repository {
            ranked = first_of_each_repository(ranked, compare);
        }

        // Comparing names is slow, so only the rows that can be on the page get that far.
        self.window.keep_leading(&mut ranked, by_order);
        let (page, next_offset) = self.window.page(ranked, compare);
        (page.into_iter().map(|(_, state)| state).collect(), next_offset)
    }

    fn row(
        &self,
        reader: &AssetReader<'_>,
        state: &AssetState<'_>,
        risk: &AssetRisk,
        counts: RepositoryCounts,
    ) -> AssetRow {
        let (asset, containers) = (state.asset, self.containers(state.asset));
        let risk = (state.progress == Progress::Checked).then_some(risk);
        let namespaces = self.assets.namespaces.as_ref().filter(|_| containers > 0);
        let places = namespaces.and_then(|all| all.get(&asset.digest)).into_iter().flatten();
        let places = places.filter(|place| place.is_running);
        let mut clusters: Vec<String> = places.map(|place| place.cluster.clone()).collect();
        clusters.dedup();

        let (exposure, exposure_reason) =
            to_fields(self.sees_workloads.then(|| reader.exposure(asset)));
        AssetRow {
            id: asset.id(),
            kind: to_kind(asset.kind),
            name: asset.name().to_owned(),
            other_names: asset.tags().iter().filter(|it| *it != asset.name()).cloned().collect(),
            current: asset.is_current() || containers > 0,
            superseded: asset.is_superseded && containers == 0,
            inactive: asset.is_inactive && containers == 0,
            in_use: asset.is_in_use || containers > 0,
            repository: asset.repository().to_owned(),
            repository_asset_count: counts.matching,
            repository_superseded_count: counts.retired,
            repository_running: counts.is_running,
            outdated: asset.is_outdated,
            verdict: verdict(state),
            verdict_name: asset.verdict().map(|verdict| verdict.name.clone()),
            verdict_outdated: false,
            status: status(state),
            gaps: gaps(reader, state, asset.verdict()),
            finding_count: risk.map(|it| it.tally.total()),
            findings: risk.map(|it| to_finding_counts(&it.tally, reader.has_kev_data)),
            overdue_count: risk.map(|it| it.overdue_count),
            containers,
            exposure,
            exposure_reason,
            clusters,
            team: state.team.to_owned(),
            distro: asset.distro.clone(),
            base: state.base.map(to_base),
            added_at: asset.added_at,
        }
    }
}

type Ranked<'a> = (Rank, AssetState<'a>);

fn first_of_each_repository<'a>(
    all: Vec<Ranked<'a>>,
    compare: impl Fn(&Ranked<'a>, &Ranked<'a>) -> Ordering,
) -> Vec<Ranked<'a>> {
    let mut firsts: HashMap<u64, Ranked<'a>> = HashMap::new();
    for row in all {
        let first = firsts.entry(row.1.brief.repository);
        first.and_modify(|it| *it = std::cmp::min_by(*it, row, &compare)).or_insert(row);
    }
    firsts.into_values().collect()
}

#[derive(Clone, Copy, Default)]
struct RepositoryCounts {
    matching: u64,
    /// The retired builds that the filters omit.
    retired: u64,
    is_running: bool,
}

/// Sorts by the name without its host, which the console shows first.
fn name_key(asset: &Asset) -> (&str, &str, Digest) {
    let name = asset.name();
    let path = name.split_once('/').filter(|_| asset.kind != AssetKind::Sbom);
    (path.map_or(name, |(_, path)| path), name, asset.digest)
}

fn to_base(base: &Asset) -> BaseImageName {
    BaseImageName { digest: base.id(), name: base.name().to_owned() }
}

fn base_images(states: &[AssetState<'_>]) -> Vec<BaseImageName> {
    let mut counts: HashMap<Digest, (u64, &Asset)> = HashMap::new();
    for base in states.iter().filter_map(|state| state.base) {
        counts.entry(base.digest).or_insert((0, base)).0 += 1;
    }
    let mut bases: Vec<(u64, &Asset)> = counts.into_values().collect();
    bases.sort_unstable_by_key(|&(count, base)| (Reverse(count), name_key(base)));
    bases.into_iter().take(BASES_LISTED_MAX).map(|(_, base)| to_base(base)).collect()
}

pub(crate) fn only_exploited() -> FindingFilter {
    FindingFilter { exploited: Some(true), ..FindingFilter::default() }
}

/// Counts only the findings that the order compares, because counting all of them is slower.
pub(crate) fn ranking_tallies(
    reader: &AssetReader<'_>,
    states: &[AssetState<'_>],
    order: AssetOrder,
) -> Vec<Tally> {
    let all = FindingFilter::default();
    let filter = match order {
        AssetOrder::Verdict | AssetOrder::Exploited => {
            FindingFilter { min_severity_unless_attacked: Some(SeverityRank::Critical), ..all }
        }
        AssetOrder::Findings => all,
        AssetOrder::Overdue => FindingFilter { overdue: Some(true), ..all },
        AssetOrder::Running | AssetOrder::Team | AssetOrder::Name | AssetOrder::Added => {
            return vec![Tally::default(); states.len()];
        }
    };
    reader.tallies(states, filter)
}

/// A greater rank is listed first.
pub(crate) type Rank = [u64; 5];

/// `tally` comes from [`ranking_tallies`], and `running` counts containers or pods.
pub(crate) fn rank(order: AssetOrder, verdict: AssetVerdict, tally: &Tally, running: u64) -> Rank {
    let count = |severity: SeverityRank| tally.of_severity(severity);
    let critical = count(SeverityRank::Critical);
    match order {
        AssetOrder::Verdict => [urgency(verdict), tally.exploited, critical, running, 0],
        AssetOrder::Findings => {
            let (high, medium) = (count(SeverityRank::High), count(SeverityRank::Medium));
            [critical, high, medium, count(SeverityRank::Low), tally.total()]
        }
        AssetOrder::Exploited => [tally.exploited, critical, 0, 0, 0],
        AssetOrder::Overdue => [tally.total(), 0, 0, 0, 0],
        AssetOrder::Running => [running, 0, 0, 0, 0],
        AssetOrder::Team | AssetOrder::Name | AssetOrder::Added => Rank::default(),
    }
}

/// An incomplete verdict may hide a `stop`, so it is worse than a warning.
pub(crate) const fn urgency(verdict: AssetVerdict) -> u64 {
    match verdict {
        AssetVerdict::Stop => 3,
        AssetVerdict::Incomplete => 2,
        AssetVerdict::Warn => 1,
        AssetVerdict::Go => 0,
    }
}

fn verdict(state: &AssetState<'_>) -> AssetVerdict {
    to_verdict(state.own_outcome())
}

pub(crate) const fn to_verdict(outcome: Outcome) -> AssetVerdict {
    match outcome {
        Outcome::Stop => AssetVerdict::Stop,
        Outcome::Incomplete => AssetVerdict::Incomplete,
        Outcome::Warn => AssetVerdict::Warn,
        Outcome::Go => AssetVerdict::Go,
    }
}

const fn status(state: &AssetState<'_>) -> AssetStatus {
    match state.progress {
        Progress::Analyzing | Progress::Matching => AssetStatus::Pending,
        Progress::Failed(_) => AssetStatus::Failed,
        Progress::Checked => AssetStatus::Checked,
    }
}

/// Describes why the verdict or the findings of an asset may be incomplete.
pub(crate) fn gaps(
    reader: &AssetReader<'_>,
    state: &AssetState<'_>,
    verdict: Option<&StoredVerdict>,
) -> Vec<String> {
    let mut gaps = match state.progress {
        Progress::Analyzing => return vec!["analysis in progress".to_owned()],
        Progress::Matching if reader.has_data => return vec!["matching in progress".to_owned()],
        Progress::Matching => return vec!["no vulnerability data".to_owned()],
        Progress::Failed(error) => return vec![format!("failed: {error}")],
        Progress::Checked => reader.gaps(state, verdict),
    };
    if verdict.is_none() {
        let text = match (state.asset.is_current(), state.asset.kind) {
            (true, _) => "not evaluated",
            (false, AssetKind::Image) => "not evaluated, because its tag has moved",
            (false, AssetKind::Source | AssetKind::Sbom) => {
                "not evaluated, because it has a newer version"
            }
        };
        gaps.push(text.to_owned());
    }
    gaps
}

/// Returns the problems that the rows do not report themselves.
pub(crate) fn warnings(reader: &AssetReader<'_>) -> Vec<String> {
    let coverage = reader.coverage();
    let no_data = "No asset was checked, because there is no vulnerability data. Run 'kedgectl feed \
                   status' for details.";
    let no_labels = "Teams, labels and base images may be incomplete: the labels of some images \
                     have not been read yet. Try again shortly.";
    let all = [
        (!reader.has_data && coverage.assets > 0, no_data),
        (coverage.is_updating, UPDATING),
        (coverage.lacks_details, no_labels),
    ];
    let texts = all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned());
    texts.chain(unknown_warning(coverage.unknown_exposure, "running image")).collect()
}
