//! The list of findings across all assets of an account.

use crate::Context;
use crate::assets::content::package_type_name;
use crate::assets::images::kedge::verdict;
use crate::error::AppError;
use crate::findings::search::anchore::parse_severity;
use crate::handler::{Handlers, unknown};
use crate::identity::Identity;
use crate::runtime::inventory::running::{images_running_in, running_counts};
use kedge_actors::estate::finding_list::{
    AssetCoverage, AssetFilter, AssetKind, FindingFilter, FindingList, FindingQuery, FindingRow,
    Grouping, Record, RowOrder, State, Tally,
};
use kedge_api::kedge::finding_list as api;
use kedge_api::kedge::finding_list::{
    ALL_STATES, FINDING_PAGE_DEFAULT, FINDING_PAGE_MAX, ListFindings, Operations,
};
use kedge_api::kedge::summary::FindingCounts;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::enrichment::KEV_MISSING_TEXT;
use kedge_artifact::package::PackageKind;
use kedge_model::permission::Permission;

/// Maximum number of causes that the warning about incomplete assets lists.
const GAPS_LISTED_MAX: usize = 5;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_findings)
}

/// Returns the filter for the current assets that the caller may see.
pub(super) async fn current_assets(
    cx: &Context,
    caller: &Identity,
) -> Result<AssetFilter, AppError> {
    Ok(AssetFilter {
        containers: running_counts(cx, caller).await?,
        images_only: cx.allow(caller, Permission::ListSources).is_err(),
        ..AssetFilter::default()
    })
}

async fn list_findings(
    cx: &Context,
    caller: &Identity,
    ListFindings { query }: ListFindings,
) -> Result<api::FindingPage, AppError> {
    let query = parse_query(cx, caller, query).await?;
    if query.findings.exploited.is_some() {
        cx.system().feeds().require_kev_data().await?;
    }
    let list = cx.system().estate().findings(&caller.account, query.clone()).await?;
    let (page, coverage) = (&list.page, &list.coverage);
    let end = query.offset.saturating_add(page.rows.len() as u64);
    Ok(api::FindingPage {
        rows: page.rows.iter().map(|row| to_row(row, &query.assets, list.has_kev_data)).collect(),
        row_count: page.row_count,
        next_offset: (!page.rows.is_empty() && end < page.row_count).then_some(end),
        finding_count: page.tally.total(),
        findings: to_finding_counts(&page.tally, list.has_kev_data),
        states: to_state_counts(&page.tally),
        vulnerability_known: list.is_vulnerability_known,
        coverage: to_coverage(coverage, list.generation.is_some()),
        warnings: warnings(&list),
        generation: list.generation.unwrap_or_default(),
    })
}

async fn parse_query(
    cx: &Context,
    caller: &Identity,
    query: api::ListFindingsQuery,
) -> Result<FindingQuery, AppError> {
    let api::ListFindingsQuery {
        text,
        vulnerability,
        package,
        package_version,
        package_type,
        severity,
        min_severity,
        exploited,
        min_epss,
        fixable,
        state,
        running,
        cluster,
        namespace,
        repository,
        asset,
        kind,
        assets,
        group,
        sort,
        offset,
        limit,
    } = query;
    let limit = limit.unwrap_or(FINDING_PAGE_DEFAULT);
    if limit > FINDING_PAGE_MAX {
        return Err(AppError::invalid(format!("limit must be at most {FINDING_PAGE_MAX}")));
    }
    if min_epss.is_some_and(|minimum| !(0.0..=1.0).contains(&minimum)) {
        return Err(AppError::invalid("min_epss must be a probability from 0 to 1, such as 0.1"));
    }
    let severities = severity.iter().filter_map(|word| parse_severity(Some(word)).transpose());
    let findings = FindingFilter {
        text: trimmed(text),
        vulnerabilities: trimmed(vulnerability).into_iter().collect(),
        package,
        package_version,
        package_kinds: trimmed(package_type).map_or(Ok(Vec::new()), |name| parse_kinds(&name))?,
        severities: severities.collect::<Result<_, _>>()?,
        min_severity: parse_severity(min_severity.as_deref())?,
        exploited,
        min_epss,
        fixable,
        states: parse_states(&state)?,
    };
    let (cluster, namespace) = (trimmed(cluster), trimmed(namespace));
    let has_location = cluster.is_some() || namespace.is_some();
    if has_location || running.is_some() {
        cx.allow(caller, Permission::ListRuntimeInventories)?;
    }
    let among = match has_location {
        true => Some(images_running_in(cx, &caller.account, cluster, namespace).await?),
        false => None,
    };
    let assets = AssetFilter {
        include_older: assets == Some(api::AssetScope::All),
        kind: kind.map(from_kind),
        running,
        among,
        repository: trimmed(repository),
        id: trimmed(asset),
        ..current_assets(cx, caller).await?
    };
    if assets.kind.is_some_and(|kind| kind != AssetKind::Image) {
        cx.allow(caller, Permission::ListSources)?;
    }
    let grouping = group.map(from_grouping).unwrap_or_default();
    let order = sort.map(from_order).unwrap_or_default();
    Ok(FindingQuery { assets, findings, grouping, order, offset: offset.unwrap_or(0), limit })
}

/// Treats a blank parameter, as an HTML form sends it, as absent.
fn trimmed(text: Option<String>) -> Option<String> {
    text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Parses the type in a row, or else a type of the Anchore API, which may stand for several kinds.
fn parse_kinds(name: &str) -> Result<Vec<PackageKind>, AppError> {
    let named = |name_of: fn(PackageKind) -> &'static str| {
        let kinds =
            PackageKind::ALL.into_iter().filter(|it| name.eq_ignore_ascii_case(name_of(*it)));
        Some(kinds.collect::<Vec<_>>()).filter(|kinds| !kinds.is_empty())
    };
    let kinds = named(PackageKind::as_str).or_else(|| named(package_type_name));
    kinds.ok_or_else(|| unknown("package_type", &PackageKind::ALL.map(PackageKind::as_str)))
}

fn parse_states(words: &[String]) -> Result<Vec<State>, AppError> {
    let names = State::ALL.map(|state| to_state(state).as_str());
    let mut states = Vec::new();
    for word in words {
        match names.iter().position(|name| word.eq_ignore_ascii_case(name)) {
            Some(index) => states.push(State::ALL[index]),
            None if word.eq_ignore_ascii_case(ALL_STATES) => states.extend(State::ALL),
            None => return Err(unknown("state", &[names.as_slice(), &[ALL_STATES]].concat())),
        }
    }
    Ok(states)
}

fn warnings(list: &FindingList) -> Vec<String> {
    let coverage = &list.coverage;
    if list.generation.is_none() {
        let text = "No asset was checked, because there is no vulnerability data. Run 'kedgectl \
                    feed status' for details.";
        return vec![text.to_owned()];
    }
    let assets = |count: u64| if count == 1 { "1 asset".into() } else { format!("{count} assets") };
    let mut warnings = Vec::new();
    if coverage.assets == 0 {
        warnings.push("No asset matches the filters.".to_owned());
    }
    if coverage.pending > 0 {
        let count = assets(coverage.pending);
        warnings.push(format!("Not included yet: {count} still being matched. Try again shortly."));
    }
    if coverage.not_analyzed > 0 {
        let count = assets(coverage.not_analyzed);
        warnings.push(format!("Not included: {count} whose analysis is pending or has failed."));
    }
    if let Some((name, error)) = &coverage.failure {
        let count = assets(coverage.failed);
        warnings
            .push(format!("Not included: {count} that could not be matched ({name}: {error})."));
    }
    if coverage.incomplete > 0 {
        let gaps = coverage.gaps.iter().take(GAPS_LISTED_MAX);
        let mut gaps: Vec<_> = gaps.map(|(gap, count)| format!("{gap} ({count})")).collect();
        let unlisted = coverage.gaps.len() - gaps.len();
        gaps.extend((unlisted > 0).then(|| format!("{unlisted} more")));
        let count = assets(coverage.incomplete);
        warnings.push(format!("Findings may be missing for {count}: {}.", gaps.join(", ")));
    }
    if !list.has_kev_data {
        warnings.push(format!("The order ignores known exploitation: {KEV_MISSING_TEXT}."));
    }
    warnings
}

/// Without feed data, waiting does not help, so the unmatched assets count as failed.
const fn to_coverage(coverage: &AssetCoverage, has_data: bool) -> api::AssetCoverage {
    let AssetCoverage { assets, checked, incomplete, pending, not_analyzed, failed, .. } =
        *coverage;
    let (pending, failed) = if has_data { (pending, failed) } else { (0, failed + pending) };
    api::AssetCoverage { assets, checked, incomplete, pending, not_analyzed, failed }
}

fn to_row(row: &FindingRow, filter: &AssetFilter, has_kev_data: bool) -> api::FindingRow {
    let (record, asset) = (&*row.record, &row.asset);
    let containers = filter.containers.get(&asset.digest).copied();
    api::FindingRow {
        vulnerability: to_vulnerability(record, &row.title),
        package: api::RowPackage {
            name: record.package.clone(),
            version: record.version.clone(),
            kind: record.kind.as_str().to_owned(),
            fixed_in: row.fixed_in.clone(),
            path: row.path.clone(),
        },
        asset: api::RowAsset {
            id: asset.id(),
            kind: to_kind(asset.kind),
            name: asset.name().to_owned(),
            current: asset.is_latest || containers.is_some(),
            containers: containers.unwrap_or(0),
            verdict: asset.verdict.map(verdict),
        },
        state: to_state(record.state),
        reason: record.reason.clone(),
        finding_count: row.tally.total(),
        findings: to_finding_counts(&row.tally, has_kev_data),
        states: to_state_counts(&row.tally),
        vulnerability_count: row.vulnerability_count,
        package_count: row.package_count,
        asset_count: row.asset_count,
        running_asset_count: row.running_asset_count,
    }
}

fn to_vulnerability(record: &Record, title: &str) -> api::RowVulnerability {
    api::RowVulnerability {
        id: record.id.clone(),
        advisory: record.advisory.clone(),
        aliases: record.aliases.clone(),
        title: title.to_owned(),
        severity: record.severity.as_str().to_owned(),
        exploited: record.is_exploited,
        malicious: record.is_malicious,
        epss: record.epss(),
    }
}

pub(super) fn to_finding_counts(tally: &Tally, has_kev_data: bool) -> FindingCounts {
    let count = |severity: SeverityRank| tally.of_severity(severity);
    FindingCounts {
        critical: count(SeverityRank::Critical),
        high: count(SeverityRank::High),
        medium: count(SeverityRank::Medium),
        low: count(SeverityRank::Low),
        negligible: count(SeverityRank::Negligible),
        unknown: count(SeverityRank::Unknown),
        fixable: tally.fixable,
        known_exploited: has_kev_data.then_some(tally.exploited),
    }
}

const fn to_state_counts(tally: &Tally) -> api::StateCounts {
    api::StateCounts {
        open: tally.of_state(State::Open),
        accepted: tally.of_state(State::Accepted),
        not_affected: tally.of_state(State::NotAffected),
        suppressed: tally.of_state(State::Suppressed),
    }
}

const fn to_state(state: State) -> api::FindingState {
    match state {
        State::Open => api::FindingState::Open,
        State::Accepted => api::FindingState::Accepted,
        State::NotAffected => api::FindingState::NotAffected,
        State::Suppressed => api::FindingState::Suppressed,
    }
}

const fn to_kind(kind: AssetKind) -> api::AssetKind {
    match kind {
        AssetKind::Image => api::AssetKind::Image,
        AssetKind::Source => api::AssetKind::Source,
        AssetKind::Sbom => api::AssetKind::Sbom,
    }
}

const fn from_kind(kind: api::AssetKind) -> AssetKind {
    match kind {
        api::AssetKind::Image => AssetKind::Image,
        api::AssetKind::Source => AssetKind::Source,
        api::AssetKind::Sbom => AssetKind::Sbom,
    }
}

const fn from_grouping(grouping: api::FindingGrouping) -> Grouping {
    match grouping {
        api::FindingGrouping::Vulnerability => Grouping::Vulnerability,
        api::FindingGrouping::Upgrade => Grouping::Upgrade,
        api::FindingGrouping::Asset => Grouping::Asset,
        api::FindingGrouping::Finding => Grouping::Finding,
    }
}

const fn from_order(order: api::FindingOrder) -> RowOrder {
    match order {
        api::FindingOrder::Priority => RowOrder::Priority,
        api::FindingOrder::Severity => RowOrder::Severity,
        api::FindingOrder::Epss => RowOrder::Epss,
        api::FindingOrder::Findings => RowOrder::Findings,
        api::FindingOrder::Name => RowOrder::Name,
    }
}
