//! Fetches the data for a scan in steps. Each step runs only if the result so far depends on it
//! (docs/decisions/041-first-scan.md).

use super::ScanArgs;
use super::data::{Advisories, Criteria, Query};
use super::target::Content;
use super::waivers::ScanWaivers;
use crate::commands::db::{Demand, OnDemandDatabase, stored_nvd};
use crate::exit::Failure;
use crate::{Session, text};
use futures::future::{Either, select};
use kedge_artifact::advisory::Scope;
use kedge_artifact::enrichment::RATINGS_MISSING;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_assess::Threshold;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::OnDemand;
use kedge_fetch::limits::ON_DEMAND_INTERVAL_MS;
use kedge_layers::manifest::ImageConfig;
use kedge_matcher::{NVD_DATA_MISSING, has_fips_builds, lacks_rating, needed_scopes, needs_nvd};
use kedge_policy::Policy;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Code of the remark that NVD did not deliver its latest changes.
pub(super) const NVD_CHANGES_MISSING: &str = "nvd_changes_missing";

/// The result with the data that has been fetched so far.
struct Draft<'a> {
    query: &'a Query<'a>,
    advisories: Advisories<'static>,
    matches: Matches,
}

pub(super) async fn find(
    session: &Session,
    database: &OnDemandDatabase<'_>,
    query: &Query<'_>,
) -> Result<(Advisories<'static>, Matches), Failure> {
    let demand = demand(query);
    let mut scopes = query.scopes();

    // Without a gate, only NVD's fast copy is worth the wait.
    let waits_for_nvd = demand.is_gated || query.args.mirror.allows_third_parties();

    // If the need is certain, NVD is downloaded together with the other feeds.
    if requests_nvd(query.args, query.policy)
        || waits_for_nvd && needs_nvd(&query.content.sbom, query.options)
    {
        scopes.insert(Scope::Cpe);
    }
    let mut draft = Draft::new(query, database.get(session, &scopes, demand).await?);

    // Binaries need all of NVD, because a query would reveal their names.
    if draft.lacks_nvd()
        && (waits_for_nvd || query.args.alpine_unfixed)
        && (scopes.insert(Scope::Cpe) || query.args.alpine_unfixed)
    {
        let demand = Demand { is_gated: demand.is_gated || query.args.alpine_unfixed, ..demand };
        draft.update(database.get(session, &scopes, demand).await?);
    }

    let had_nvd = draft.matches.enrichment.nvd;
    if draft.matches.has_alpine_packages() && draft.matches.enrichment.kev {
        draft.update(database.add_exploited(session, &draft.advisories.dataset, demand).await?);
    }

    let cves = draft.cves_to_rate();
    if !cves.is_empty() {
        draft.update(database.rate(session, &cves, &draft.advisories.dataset, demand).await?);
    }

    // A mirror with only NVD's API delivers all of NVD, which then needs its overrides.
    if draft.matches.enrichment.nvd && !had_nvd {
        draft.update(database.get(session, &scopes, demand).await?);
    }

    let oldest = nvd_age_max_ms(query, &draft.matches).map(|age_ms| text::now().plus_ms(-age_ms));
    if let Some(oldest) = oldest {
        draft.update(database.add_latest(session, &cves, oldest).await?);
    }

    if needs_more_ratings(query, &draft.matches) {
        scopes.extend(OnDemand::rating_scopes());
        draft.update(database.get(session, &scopes, demand).await?);
    }

    if query.args.fail_on.is_some()
        && gated_findings(query, &draft.matches).is_some_and(|all| all.iter().any(lacks_rating))
        && query
            .args
            .database
            .on_demand_state()
            .is_some_and(|it| !it.unrequested_ratings().is_empty())
    {
        session.ui.note(
            "findings without a severity may fail the gate too. To fetch further ratings although \
             the gate has failed, add --fetch-nvd",
        );
    }

    if draft.lacks_nvd() && !demand.is_gated {
        session.ui.note(
            "NVD has not been downloaded, so findings in binaries may be missing. To download it \
             once, add --fetch-nvd or a CI gate such as --fail-on",
        );
    }

    if let Some((_, fetched)) = stored_nvd(&draft.advisories.dataset, &cves)
        && Some(fetched) < oldest
    {
        draft.report_missing_changes(session, fetched);
    }
    Ok((draft.advisories, draft.matches))
}

/// Finishes `reading` an image, and meanwhile fetches the data that it will probably need.
pub(super) async fn prefetch_during(
    reading: impl Future<Output = Result<Content, Failure>> + Unpin,
    session: &Session,
    database: &OnDemandDatabase<'_>,
    criteria: Criteria<'_>,
    config: &ImageConfig,
) -> Result<Content, Failure> {
    let mut scopes = super::forecast::likely_scopes(config);

    // A guess does not justify the minutes that NVD's own host takes.
    if !criteria.args.mirror.allows_third_parties() {
        scopes.remove(&Scope::Cpe);
    }
    scopes.extend(requests_nvd(criteria.args, criteria.policy).then_some(Scope::Cpe));
    if scopes.is_empty() {
        return reading.await;
    }

    // `find` reports an error of this download if the scan needs the data.
    let download = Box::pin(database.get(session, &scopes, criteria.demand()));
    let (content, download) = match select(download, reading).await {
        Either::Left((_, reading)) => return reading.await,
        Either::Right((content, download)) => (content?, download),
    };

    if needs_all(&content.sbom, &scopes, criteria) {
        let _ = download.await;
    } else {
        // `find` resumes the documents that it needs.
        drop(download);
        database.wait_for_parsers().await?;
    }
    Ok(content)
}

fn needs_all(sbom: &Sbom, guessed: &BTreeSet<Scope>, criteria: Criteria<'_>) -> bool {
    let options = criteria.args.match_options();
    let mut needed = needed_scopes(sbom, &options);
    if requests_nvd(criteria.args, criteria.policy) || needs_nvd(sbom, &options) {
        needed.insert(Scope::Cpe);
    }

    // A guess may name only the major release.
    guessed.iter().all(|guess| needed.iter().any(|scope| scope.label().starts_with(&guess.label())))
}

fn requests_nvd(args: &ScanArgs, policy: Option<&Policy>) -> bool {
    args.fetch_nvd || policy.is_some_and(|it| it.document().needs_cvss())
}

fn demand(query: &Query<'_>) -> Demand {
    let mut demand = query.criteria().demand();
    demand.accepts_ubuntu_summary &= !query.sboms().any(has_fips_builds);
    demand
}

/// Returns the age up to which NVD's data suffices, or `None` if newer data cannot change the exit code.
fn nvd_age_max_ms(query: &Query<'_>, matches: &Matches) -> Option<i64> {
    let has_failed = || {
        gated_findings(query, matches).is_some_and(|all| all.iter().any(|it| is_severe(query, it)))
    };
    let of_gate = (demand(query).is_gated && !has_failed()).then_some(ON_DEMAND_INTERVAL_MS);
    let of_flag = query.args.max_db_age.and_then(|age| i64::try_from(age.as_millis()).ok());

    of_gate.into_iter().chain(of_flag).min()
}

impl<'a> Draft<'a> {
    fn new(query: &'a Query<'a>, dataset: Arc<Dataset>) -> Self {
        let advisories = Advisories::local(dataset);
        let matches = advisories.find(&query.content.sbom, query.options);
        Self { query, advisories, matches }
    }

    fn update(&mut self, dataset: Arc<Dataset>) {
        // The same generation may have newer fetch times.
        if dataset.manifest() != self.advisories.dataset.manifest() {
            *self = Self::new(self.query, dataset);
        }
    }

    fn report_missing_changes(&mut self, session: &Session, fetched: Timestamp) {
        let what = format!(
            "NVD's changes since {fetched} are not available, so newer CVEs and ratings may be missing"
        );
        session.ui.warn(&what);
        self.matches.problems.push(Problem::info(NVD_CHANGES_MISSING, "", what));

        let rated = self.advisories.cves_to_rate(&self.query.content.sbom, self.query.options);
        self.advisories.outdated_ratings = (!rated.is_empty()).then_some(fetched);
    }

    fn lacks_nvd(&self) -> bool {
        self.matches.problems.iter().any(|problem| problem.code == NVD_DATA_MISSING)
    }

    fn cves_to_rate(&self) -> BTreeSet<String> {
        let mut cves = BTreeSet::new();
        if self.matches.enrichment.nvd {
            return cves;
        }

        for sbom in self.query.sboms() {
            cves.extend(self.advisories.cves_to_rate(sbom, self.query.options));
        }

        // A node's verdict omits the CVEs that NVD has rejected, even if a vendor rates them.
        if self.query.policy.is_some() {
            cves.extend(self.matches.findings.iter().flat_map(|finding| finding.cves.clone()));
        }
        cves.retain(|cve| kedge_feeds::is_cve(cve));
        cves
    }
}

/// Returns true if a rating from [`OnDemand::rating_scopes`] could change the exit code, or an output that
/// depends on every severity.
fn needs_more_ratings(query: &Query<'_>, matches: &Matches) -> bool {
    if !demand(query).is_gated || !matches.findings.iter().any(lacks_rating) {
        return false;
    }
    let Some(findings) = gated_findings(query, matches) else { return true };

    query.args.fail_on.is_some()
        && !findings.iter().any(|finding| is_severe(query, finding))
        && findings.iter().any(lacks_rating)
}

/// Returns true if the finding fails `--fail-on`.
fn is_severe(query: &Query<'_>, finding: &Finding) -> bool {
    Threshold { severity: query.args.fail_on, known_exploited: false }.blocks(finding)
}

/// Returns the findings that count for `--fail-on`, or `None` if the result needs all data even if
/// these fail the gate.
fn gated_findings(query: &Query<'_>, matches: &Matches) -> Option<Vec<Finding>> {
    let Query { args, content, ignored, policy, .. } = *query;
    if policy.is_some() || args.fetch_nvd || args.wants_plan() || !args.severity.is_empty() {
        return None;
    }

    // The findings that would fail the gate may all be in the baseline, or waived on the node.
    if args.baseline.is_some() || args.use_node {
        return None;
    }

    let mut matches = matches.clone();
    ScanWaivers { files: ignored, args, of_node: None, baseline: None }
        .suppress(&content.sbom, &mut matches);
    Some(matches.findings)
}

/// Returns a gap if an offline scan needs ratings that no earlier scan has fetched.
pub(super) fn ratings_not_fetched(
    query: &Query<'_>,
    matches: &Matches,
    state: &OnDemand,
) -> Option<Problem> {
    let is_missing = !state.unrequested_ratings().is_empty();
    let what = "other ecosystems may rate the findings without a severity, but their advisories \
                have not been downloaded; scan once without --offline, or run 'kedgectl db update'";
    (is_missing && needs_more_ratings(query, matches))
        .then(|| Problem::error(RATINGS_MISSING, "", what))
}
