//! The list of running workloads, with the verdicts and open findings of their images.

use super::inventory::owners::{Fleet, Workload, fleet};
use super::inventory::running::placement;
use super::inventory::running::placement_warning;
use crate::Context;
use crate::access::team_limits::intersect;
use crate::assets::list::{self as assets, Rank, lowercase};
use crate::assets::passing::PassingSample;
use crate::assets::window::Window;
use crate::error::AppError;
use crate::findings::exposure::{to_exposure, unknown_warning};
use crate::findings::list::to_finding_counts;
use crate::findings::teams;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::INVENTORY_CURRENT_MS;
use crate::system::status::stale_results_warning;
use kedge_actors::estate::StoredVerdict;
use kedge_actors::estate::finding_list::{Asset, AssetSnapshot, FingerprintRules};
use kedge_actors::estate::finding_list::{
    AssetFilter, AssetReader, AssetRisk, AssetState, FindingFilter, Progress, Tally,
};
use kedge_actors::reconcile::freshness::AccountInputs;
use kedge_api::kedge::assets::{AssetOrder, AssetVerdict, VerdictTotals};
use kedge_api::kedge::finding_list::{FINDING_PAGE_DEFAULT, FINDING_PAGE_MAX};
use kedge_api::kedge::teams::NO_TEAM;
use kedge_api::kedge::triage::Exposure;
use kedge_api::kedge::workloads::{
    ClusterSummary, ListWorkloads, ListWorkloadsQuery, Operations, TopFinding, WorkloadImage,
    WorkloadOrder, WorkloadPage, WorkloadRow,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_workloads)
}

struct Listing {
    fleet: Arc<Fleet>,
    /// Whether the caller sees only the images of some teams.
    is_limited: bool,
    /// A cluster whose last report is older is stale.
    since: Timestamp,
    /// In lowercase.
    text: Option<String>,
    cluster: Option<String>,
    namespace: Option<String>,
    verdict: Option<AssetVerdict>,
    exploited: Option<bool>,
    exposure: Option<Exposure>,
    teams: Vec<String>,
    image: Option<Digest>,
    order: WorkloadOrder,
    window: Window,
}

/// A workload with the images that the caller may see.
struct Entry<'a> {
    workload: &'a Workload,
    /// Positions in the list of all images.
    images: Vec<usize>,
    /// The references of the images that the account does not have.
    unknown: Vec<&'a String>,
    verdict: AssetVerdict,
}

impl Entry<'_> {
    fn sum(&self, tallies: &[Tally]) -> Tally {
        let mut sum = Tally::default();
        self.images.iter().for_each(|index| sum.absorb(&tallies[*index]));
        sum
    }

    /// An image that the account does not have has no team.
    fn teams<'s>(&self, states: &[AssetState<'s>]) -> BTreeSet<&'s str> {
        let none = (!self.unknown.is_empty()).then_some(NO_TEAM);
        self.images.iter().map(|index| states[*index].team).chain(none).collect()
    }
}

async fn list_workloads(
    cx: &Context,
    caller: &Identity,
    ListWorkloads { query }: ListWorkloads,
) -> Result<WorkloadPage, AppError> {
    let ListWorkloadsQuery {
        text,
        cluster,
        namespace,
        verdict,
        exploited,
        exposure,
        team,
        asset,
        sort,
        offset,
        limit,
    } = query;
    let limit = limit.unwrap_or(FINDING_PAGE_DEFAULT);
    if limit > FINDING_PAGE_MAX {
        return Err(AppError::invalid(format!("limit must be at most {FINDING_PAGE_MAX}")));
    }
    let image = lowercase(asset).map(|text| text.parse::<Digest>()).transpose();
    let image = image.map_err(|error| AppError::invalid(format!("asset: {error}")))?;
    let visible_teams = intersect(
        cx.team_limit(caller, Permission::ListRuntimeInventories)?,
        cx.team_limit(caller, Permission::ListImages)?,
    );
    teams::check_filter(cx, caller, &team).await?;
    if exploited.is_some() {
        cx.system().feeds().require_kev_data().await?;
    }
    let (containers, namespaces) = placement(cx, &caller.account).await?;
    let fleet = fleet(cx, &caller.account, &containers).await?;
    let among = Some(fleet.workloads.iter().flat_map(|it| it.images.keys().copied()).collect());
    let listing = Listing {
        fleet,
        is_limited: visible_teams.is_some(),
        since: cx.now().plus_ms(-INVENTORY_CURRENT_MS),
        text: lowercase(text),
        cluster: cluster.filter(|name| !name.is_empty()),
        namespace: namespace.filter(|name| !name.is_empty()),
        verdict,
        exploited,
        exposure,
        teams: team.iter().map(|name| name.to_lowercase()).collect(),
        image,
        order: sort.unwrap_or(WorkloadOrder::Verdict),
        window: Window { offset: offset.unwrap_or(0), limit },
    };
    let filter = AssetFilter {
        containers,
        namespaces: Some(namespaces),
        visible_teams,
        among,
        include_older: true,
        ..AssetFilter::default()
    };

    let evaluator = cx.system().evaluator();
    let current = evaluator.account_inputs(&caller.account).await?;
    let rules = current.as_ref().map(AccountInputs::fingerprint_rules);
    let answer = move |reader: &AssetReader<'_>| listing.answer(reader, rules.as_ref());
    let (mut page, checks, passing) =
        cx.system().estate().read_assets(&caller.account, filter, answer).await?;

    if let Some(current) = current {
        page.verdicts_outdated = passing.is_outdated(evaluator, &current).await;
        let images = page.rows.iter_mut().flat_map(|row| &mut row.images);
        for (image, (snapshot, names)) in images.filter(|it| it.id.is_some()).zip(&checks) {
            image.verdict_outdated = evaluator.is_outdated(&current, snapshot, names).await;
        }
    }

    let order = |it: &WorkloadImage| (Reverse(assets::urgency(it.verdict)), it.name.clone());
    page.rows.iter_mut().for_each(|row| row.images.sort_by_key(order));
    page.warnings.extend(placement_warning(cx, &caller.account).await?);
    page.warnings.extend(stale_results_warning(cx));
    Ok(page)
}

/// Returns the names under which a workload runs one of its images.
fn running_names(workload: &Workload, asset: &Asset) -> Vec<String> {
    let references = workload.images.get(&asset.digest).into_iter().flatten();
    let names = references.flat_map(|it| asset.names().for_container(it, &asset.digest));
    asset.evaluated(names.collect())
}

/// Until a new running name has a verdict, the image's own verdict stands in for it.
fn running_verdict<'a>(workload: &Workload, asset: &'a Asset) -> Option<&'a StoredVerdict> {
    // Parsing the references is slow, and most images have one name.
    let by_name = || asset.worst_verdict(&running_names(workload, asset)).or(asset.verdict());
    asset.only_verdict().or_else(by_name)
}

/// For each of the account's images in the rows: its snapshot and its running names.
type VerdictChecks = Vec<(AssetSnapshot, Vec<String>)>;

fn verdict_checks(
    reader: &AssetReader<'_>,
    states: &[AssetState<'_>],
    entries: &[Entry<'_>],
    rules: &FingerprintRules,
) -> VerdictChecks {
    let images = || entries.iter().flat_map(|it| it.images.iter().map(move |at| (it, states[*at])));
    let on_page: Vec<AssetState<'_>> = images().map(|(_, state)| state).collect();
    let names = images().map(|(entry, state)| running_names(entry.workload, state.asset));
    reader.snapshots(&on_page, rules).into_iter().zip(names).collect()
}

impl Listing {
    fn answer(
        &self,
        reader: &AssetReader<'_>,
        rules: Option<&FingerprintRules>,
    ) -> (WorkloadPage, VerdictChecks, PassingSample) {
        let states = reader.assets();
        let mut entries = self.entries(&states);
        let visible: BTreeSet<&str> = entries.iter().map(|it| &*it.workload.cluster).collect();
        self.filter(reader, &states, &mut entries);
        let exposure_warning = self.filter_exposure(&mut entries);

        let mut clusters = self.clusters(&entries);
        clusters.retain(|it| !self.is_limited || visible.contains(it.name.as_str()));
        let is_selected = |name: &String| self.cluster.as_ref().is_none_or(|it| it == name);
        let mut page = WorkloadPage { warnings: assets::warnings(reader), ..Default::default() };
        page.warnings.extend(exposure_warning);
        for ClusterSummary { name, last_seen, stale, .. } in &clusters {
            page.warnings.extend((*stale && is_selected(name)).then(|| {
                format!(
                    "The workloads of cluster {name} are not listed, because its last report was \
                     at {last_seen}. Check its agent."
                )
            }));
        }
        entries.retain(|it| is_selected(&it.workload.cluster));
        entries.iter().for_each(|it| page.verdicts.add(it.verdict));
        entries.retain(|it| self.verdict.is_none_or(|verdict| verdict == it.verdict));
        (page.clusters, page.row_count) = (clusters, entries.len() as u64);

        let mut checks = VerdictChecks::new();
        if self.window.limit > 0 {
            let (entries, next_offset) = self.sorted(reader, &states, entries);
            (page.rows, page.next_offset) = (rows(reader, &states, &entries), next_offset);
            if let Some(rules) = rules {
                checks = verdict_checks(reader, &states, &entries, rules);
            }
        }
        (page, checks, PassingSample::take(reader, &states, rules))
    }

    fn entries(&self, states: &[AssetState<'_>]) -> Vec<Entry<'_>> {
        let positions: HashMap<Digest, usize> =
            states.iter().enumerate().map(|(index, it)| (it.asset.digest, index)).collect();
        let mut entries = Vec::new();
        for workload in &self.fleet.workloads {
            let mut unknown: Vec<&String> = workload.unknown_images.iter().collect();
            let mut images = Vec::new();
            for (digest, references) in &workload.images {
                match positions.get(digest) {
                    Some(index) => images.push(*index),
                    None => unknown.extend(references),
                }
            }
            if self.is_limited {
                unknown.clear();
            }
            let verdicts = images.iter().map(|index| &states[*index]).map(|state| {
                assets::to_verdict(state.outcome(running_verdict(workload, state.asset)))
            });
            let verdicts = verdicts.chain(unknown.first().map(|_| AssetVerdict::Incomplete));
            if let Some(verdict) = verdicts.max_by_key(|it| assets::urgency(*it)) {
                entries.push(Entry { workload, images, unknown, verdict });
            }
        }
        entries
    }

    /// Returns a warning if the result may lack exposed workloads.
    fn filter_exposure(&self, entries: &mut Vec<Entry<'_>>) -> Option<String> {
        let wanted = self.exposure?;
        let exposure = |entry: &Entry<'_>| to_exposure(entry.workload.exposure.exposure);

        let is_in_cluster = |entry: &&Entry<'_>| {
            self.cluster.as_ref().is_none_or(|it| *it == entry.workload.cluster)
        };
        let unknown =
            entries.iter().filter(is_in_cluster).filter(|it| exposure(it) == Exposure::Unknown);
        let warning = unknown_warning(unknown.count() as u64, "workload");

        entries.retain(|entry| exposure(entry) == wanted);
        warning.filter(|_| wanted == Exposure::Exposed)
    }

    /// Applies all filters except `cluster`, `exposure` and `verdict`.
    fn filter(
        &self,
        reader: &AssetReader<'_>,
        states: &[AssetState<'_>],
        entries: &mut Vec<Entry<'_>>,
    ) {
        entries.retain(|it| {
            let runs = |digest| it.images.iter().any(|index| states[*index].asset.digest == digest);
            let is_of = |team: &String| it.teams(states).contains(team.as_str());
            self.namespace.as_ref().is_none_or(|name| *name == it.workload.namespace)
                && self.image.is_none_or(runs)
                && (self.teams.is_empty() || self.teams.iter().any(is_of))
        });
        if let Some(text) = &self.text {
            let vulnerabilities = vec![text.clone()];
            let filter = FindingFilter { vulnerabilities, ..FindingFilter::default() };
            let tallies = reader.tallies(states, filter);
            entries.retain(|it| {
                let names = [&it.workload.name, &it.workload.namespace];
                let has_text = |name: &&String| name.to_lowercase().contains(text.as_str());
                names.iter().chain(&it.unknown).any(has_text)
                    || it.images.iter().any(|index| states[*index].asset.matches_text(text))
                    || it.sum(&tallies).total() > 0
            });
        }
        if let Some(exploited) = self.exploited {
            let tallies = reader.tallies(states, assets::only_exploited());
            let is_checked = |index: &usize| states[*index].progress == Progress::Checked;
            entries.retain(|it| match it.sum(&tallies).total() {
                0 => !exploited && it.unknown.is_empty() && it.images.iter().all(is_checked),
                _ => exploited,
            });
        }
    }

    fn clusters(&self, entries: &[Entry<'_>]) -> Vec<ClusterSummary> {
        let mut clusters: BTreeMap<&str, ClusterSummary> = BTreeMap::new();
        for (name, (runtime, last_seen)) in &self.fleet.clusters {
            let summary = ClusterSummary {
                name: name.clone(),
                inventory_type: runtime.as_str().to_owned(),
                namespaces: Vec::new(),
                workload_count: 0,
                pod_count: 0,
                verdicts: VerdictTotals::default(),
                last_seen: *last_seen,
                stale: *last_seen < self.since,
            };
            clusters.insert(name, summary);
        }
        for Entry { workload, verdict, .. } in entries {
            let Some(cluster) = clusters.get_mut(workload.cluster.as_str()) else { continue };
            cluster.workload_count += 1;
            cluster.pod_count += workload.pod_count;
            cluster.verdicts.add(*verdict);
            // The workloads of a namespace are adjacent.
            let name = &workload.namespace;
            if !name.is_empty() && cluster.namespaces.last() != Some(name) {
                cluster.namespaces.push(name.clone());
            }
        }
        clusters.values_mut().for_each(|it| it.namespaces.sort_unstable());
        clusters.into_values().collect()
    }

    fn sorted<'a>(
        &self,
        reader: &AssetReader<'_>,
        states: &[AssetState<'_>],
        entries: Vec<Entry<'a>>,
    ) -> (Vec<Entry<'a>>, Option<u64>) {
        let order = match self.order {
            WorkloadOrder::Verdict => AssetOrder::Verdict,
            WorkloadOrder::Findings => AssetOrder::Findings,
            WorkloadOrder::Exploited => AssetOrder::Exploited,
            WorkloadOrder::Overdue => AssetOrder::Overdue,
            WorkloadOrder::Pods => AssetOrder::Running,
            WorkloadOrder::Team => AssetOrder::Team,
            WorkloadOrder::Namespace | WorkloadOrder::Name => AssetOrder::Name,
        };
        let tallies = assets::ranking_tallies(reader, states, order);
        let mut ranked: Vec<((Reverse<Rank>, &str), Entry<'a>)> = Vec::new();
        for entry in entries {
            let workload: &'a Workload = entry.workload;
            let rank = assets::rank(order, entry.verdict, &entry.sum(&tallies), workload.pod_count);
            let text = if self.order == WorkloadOrder::Team {
                entry.teams(states).first().copied().unwrap_or_default()
            } else if self.order == WorkloadOrder::Name {
                workload.name.as_str()
            } else {
                workload.namespace.as_str()
            };
            ranked.push(((Reverse(rank), text), entry));
        }
        let (page, next_offset) = self.window.page(ranked, |(key, a), (other, b)| {
            let (a, b) = (a.workload, b.workload);
            a.cluster.cmp(&b.cluster).then_with(|| key.cmp(other)).then_with(|| by_name(a, b))
        });
        (page.into_iter().map(|(_, entry)| entry).collect(), next_offset)
    }
}

fn by_name(a: &Workload, b: &Workload) -> Ordering {
    (&a.namespace, &a.name, a.kind).cmp(&(&b.namespace, &b.name, b.kind))
}

fn rows(
    reader: &AssetReader<'_>,
    states: &[AssetState<'_>],
    entries: &[Entry<'_>],
) -> Vec<WorkloadRow> {
    let on_page: Vec<AssetState<'_>> =
        entries.iter().flat_map(|it| &it.images).map(|index| states[*index]).collect();
    let mut risks = reader.risks(&on_page).into_iter();
    let mut rows = Vec::new();
    for entry in entries {
        let (mut risk, mut images) = (None::<AssetRisk>, Vec::new());
        for index in &entry.images {
            let (state, own) = (&states[*index], risks.next().unwrap_or_default());
            if state.progress == Progress::Checked {
                risk.get_or_insert_default().absorb(&own);
            }

            let verdict = running_verdict(entry.workload, state.asset);
            images.push(WorkloadImage {
                name: state.asset.name().to_owned(),
                id: Some(state.asset.id()),
                verdict: assets::to_verdict(state.outcome(verdict)),
                verdict_name: verdict.map(|verdict| verdict.name.clone()),
                verdict_outdated: false,
                gaps: assets::gaps(reader, state, verdict),
            });
        }
        images.extend(entry.unknown.iter().map(|reference| WorkloadImage {
            name: (*reference).clone(),
            id: None,
            verdict: AssetVerdict::Incomplete,
            verdict_name: None,
            verdict_outdated: false,
            gaps: vec!["image not added".to_owned()],
        }));

        let (workload, risk) = (entry.workload, risk.as_ref());
        rows.push(WorkloadRow {
            cluster: workload.cluster.clone(),
            namespace: workload.namespace.clone(),
            kind: workload.kind.to_owned(),
            name: workload.name.clone(),
            verdict: entry.verdict,
            images,
            finding_count: risk.map(|it| it.tally.total()),
            findings: risk.map(|it| to_finding_counts(&it.tally, reader.has_kev_data)),
            overdue_count: risk.map(|it| it.overdue_count),
            top_finding: risk.and_then(|it| it.top.as_ref()).map(|record| TopFinding {
                vulnerability: record.id.clone(),
                package: record.package.clone(),
            }),
            exposure: Some(to_exposure(workload.exposure.exposure)),
            exposure_reason: workload.exposure.reason.clone(),
            pod_count: workload.pod_count,
            teams: entry.teams(states).into_iter().map(str::to_owned).collect(),
        });
    }
    rows
}
