//! The list of findings across all assets of an account.

mod query;
mod releases;

pub(crate) use query::{Reader, normalize};

use crate::Context;
use crate::assets::list::to_verdict;
use crate::error::AppError;
use crate::findings::exposure::{to_fields, unknown_warning};
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::runtime::inventory::running::placement_warning;
use crate::system::status::stale_results_warning;
use kedge_actors::checks::evaluator::outcome;
use kedge_actors::estate::finding_list::{
    AssetCoverage, AssetFilter, AssetKind, BaseRow, FindingList, FindingQuery, FindingRow,
    Grouping, NewerBase, Origin, Record, State, Tally,
};
use kedge_api::kedge::finding_list as api;
use kedge_api::kedge::finding_list::{ListFindings, Operations};
use kedge_api::kedge::summary::FindingCounts;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::enrichment::KEV_MISSING_TEXT;
use kedge_model::decision::Action;
use kedge_state::row::StateError;
use kedge_state::{build, source};

/// Maximum number of causes that the warning about incomplete assets lists.
const GAPS_LISTED_MAX: usize = 5;

pub(crate) const UPDATING: &str = "These findings do not include the latest feed update, which is \
                                   still being applied. Try again shortly.";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_findings)
}

async fn list_findings(
    cx: &Context,
    caller: &Identity,
    ListFindings { query }: ListFindings,
) -> Result<api::FindingPage, AppError> {
    page(cx, &Reader::of_caller(cx, caller).await?, query).await
}

pub(crate) async fn page(
    cx: &Context,
    reader: &Reader,
    query: api::ListFindingsQuery,
) -> Result<api::FindingPage, AppError> {
    let mut query = reader.query(cx, query).await?;
    if lists_bases(&query) {
        query.is_newer_tag = Some(kedge_plan::is_newer_tag);
        query.assets.needs_details = true;
    }
    let list = cx.system().estate().findings(&reader.account, query.clone()).await?;
    let (page, coverage) = (&list.page, &list.coverage);
    let end = query.offset.saturating_add(page.rows.len() as u64);
    let sees_workloads = reader.sees_workloads(cx);
    let rows = cx.handle().read(|view| {
        let convert = |row: &FindingRow| {
            let mut converted = to_row(row, &query.assets, list.has_kev_data, sees_workloads);
            if let Some(decision) = converted.ticket {
                converted.ticket_issue = super::tickets::issue(view, &reader.account, decision)?;
            }

            let asset = &mut converted.asset;
            if !asset.current && asset.kind != api::AssetKind::Image {
                let last = source::verdicts(view, &reader.account, &asset.id, 1)?.pop();
                let last = last.map(|it| outcome(it.outcome.action, !it.outcome.gaps.is_empty()));
                asset.last_verdict = last.map(to_verdict);
            }
            Ok(converted)
        };
        page.rows.iter().map(convert).collect::<Result<Vec<_>, StateError>>()
    })?;

    let mut warnings = warnings(&list);
    warnings.extend(placement_warning(cx, &reader.account).await?);
    warnings.extend(stale_results_warning(cx));
    Ok(api::FindingPage {
        rows,
        row_count: page.row_count,
        next_offset: (!page.rows.is_empty() && end < page.row_count).then_some(end),
        finding_count: page.tally.total(),
        findings: to_finding_counts(&page.tally, list.has_kev_data),
        states: to_state_counts(&page.tally),
        vulnerability_known: list.is_vulnerability_known,
        coverage: to_coverage(coverage, list.generation.is_some()),
        warnings,
        base_images: page.bases.iter().map(|row| to_base(row, list.has_kev_data)).collect(),
        base_image_count: page.base_count,
        supported_releases: releases::affected(cx, reader, &query).await?,
        superseded_count: superseded_count(cx, reader, query).await?,
        generation: list.generation.unwrap_or_default(),
    })
}

/// Counts the retired builds that a search of the current assets omits.
async fn superseded_count(
    cx: &Context,
    reader: &Reader,
    mut query: FindingQuery,
) -> Result<u64, AppError> {
    let is_search = query.findings.text.is_some() || !query.findings.vulnerabilities.is_empty();
    let AssetFilter { include_older, only_superseded, ids, .. } = &query.assets;
    let is_current = !include_older && !only_superseded && ids.is_empty();

    let settings = cx.handle().read(|view| build::settings(view, &reader.account))?;
    if !(is_search && is_current && settings.is_some_and(|settings| settings.retires_builds())) {
        return Ok(0);
    }

    query.assets.only_superseded = true;
    let query = FindingQuery { limit: 0, is_newer_tag: None, ..query.regrouped(Grouping::Asset) };
    Ok(cx.system().estate().findings(&reader.account, query).await?.page.row_count)
}

/// With `absent_from`, no query could list the findings that a newer base removes.
fn lists_bases(query: &FindingQuery) -> bool {
    query.grouping == Grouping::Upgrade
        && query.offset == 0
        && query.limit > 0
        && query.assets.absent_from.is_none()
        && !query.findings.states.contains(&State::Fixed)
}

fn to_base(row: &BaseRow, has_kev_data: bool) -> api::BaseImageRow {
    let to_newer = |newer: &NewerBase| api::NewerBaseImage {
        digest: newer.image.id(),
        name: newer.name.clone(),
        removed_count: newer.removed.total(),
        removed: to_finding_counts(&newer.removed, has_kev_data),
        risk_removed: to_risk(newer.risk_removed),
        introduced_count: newer.introduced_count,
        estimate: newer.is_estimate,
    };
    api::BaseImageRow {
        digest: row.base.id(),
        name: row.base.name().to_owned(),
        finding_count: row.tally.total(),
        findings: to_finding_counts(&row.tally, has_kev_data),
        image_count: row.image_count,
        running_image_count: row.running_image_count,
        teams: row.teams.clone(),
        newer: row.newer.as_ref().map(to_newer),
    }
}

fn to_risk(tenths: u64) -> f64 {
    tenths as f64 / 10.0
}

pub(super) fn warnings(list: &FindingList) -> Vec<String> {
    if list.generation.is_none() {
        let text = "No asset was checked, because there is no vulnerability data. Run 'kedgectl \
                    feed status' for details.";
        return vec![text.to_owned()];
    }
    let mut warnings = coverage_warnings(&list.coverage);
    if !list.has_kev_data {
        warnings.push(format!("The order ignores known exploitation: {KEV_MISSING_TEXT}."));
    }
    warnings
}

pub(crate) fn coverage_warnings(coverage: &AssetCoverage) -> Vec<String> {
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
    warnings.extend(unknown_warning(coverage.unknown_exposure, "running image"));
    if coverage.is_updating {
        warnings.push(UPDATING.to_owned());
    }
    if coverage.lacks_details {
        let text = "Teams, labels and origins may be incomplete: the labels of some images have \
                    not been read yet. Try again shortly.";
        warnings.push(text.to_owned());
    }
    warnings
}

/// Without feed data, waiting does not help, so the unmatched assets count as failed.
const fn to_coverage(coverage: &AssetCoverage, has_data: bool) -> api::AssetCoverage {
    let AssetCoverage { assets, checked, incomplete, pending, not_analyzed, failed, .. } =
        *coverage;
    let (pending, failed) = if has_data { (pending, failed) } else { (0, failed + pending) };
    api::AssetCoverage {
        assets,
        checked,
        incomplete,
        pending,
        not_analyzed,
        failed,
        updating: coverage.is_updating,
    }
}

fn to_row(
    row: &FindingRow,
    filter: &AssetFilter,
    has_kev_data: bool,
    sees_workloads: bool,
) -> api::FindingRow {
    let (record, asset) = (&*row.record, &row.asset);
    let containers = filter.containers.get(&asset.digest).copied();
    let assignee = row.assignment.as_ref().and_then(|it| match &it.row.action {
        Action::Assign(assignee) => {
            Some(assignee.clone()).filter(|it| !it.eq_ignore_ascii_case(api::UNASSIGNED))
        }
        Action::Accept | Action::NotAffected(_) | Action::Ticket(_) => None,
    });
    let (closed_by, first_seen) = (row.closed_by.as_ref(), row.dates.first_seen);
    let (exposure, exposure_reason) = to_fields(sees_workloads.then(|| row.exposure.clone()));

    api::FindingRow {
        key: row.key.clone(),
        vulnerability: to_vulnerability(record, &row.title),
        package: api::RowPackage {
            name: record.package.clone(),
            version: record.version.clone(),
            kind: record.kind.as_str().to_owned(),
            fixed_in: row.fixed_in.clone(),
            upgrade_to: row.upgrade_to.clone(),
            path: row.path.clone(),
        },
        asset: api::RowAsset {
            id: asset.id(),
            kind: to_kind(asset.kind),
            name: asset.name().to_owned(),
            team: row.team.clone(),
            current: asset.is_current() || containers.is_some(),
            containers: containers.unwrap_or(0),
            exposure,
            exposure_reason,
            verdict: asset.verdict().map(|verdict| to_verdict(verdict.outcome(row.has_gaps))),
            last_verdict: None,
        },
        state: to_state(row.state),
        reason: closed_by.map_or_else(|| record.reason.clone(), |it| it.reason()),
        decision: closed_by.map(|it| it.row.id),
        closed_until: closed_by.and_then(|it| it.row.terms.expires_at),
        assignee,
        ticket: row.ticket.as_ref().map(|it| it.row.id),
        ticket_issue: None,
        origin: to_origin(row.origin),
        teams: row.teams.clone(),
        first_seen: first_seen.map(|it| it.at().into()),
        first_seen_estimated: first_seen.is_some_and(|it| it.is_estimate()),
        due_at: row.dates.due_at,
        due_reason: row.due_reason.clone(),
        overdue_count: row.dates.overdue_count,
        finding_count: row.tally.total(),
        findings: to_finding_counts(&row.tally, has_kev_data),
        states: to_state_counts(&row.tally),
        vulnerability_count: row.vulnerability_count,
        package_count: row.package_count,
        asset_count: row.asset_count,
        running_asset_count: row.running_asset_count,
        exposed_asset_count: if sees_workloads { row.exposed_asset_count } else { 0 },
        risk_removed: to_risk(row.tally.removable_risk),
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

pub(crate) fn to_finding_counts(tally: &Tally, has_kev_data: bool) -> FindingCounts {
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
        State::Fixed => api::FindingState::Fixed,
    }
}

pub(crate) const fn to_kind(kind: AssetKind) -> api::AssetKind {
    match kind {
        AssetKind::Image => api::AssetKind::Image,
        AssetKind::Source => api::AssetKind::Source,
        AssetKind::Sbom => api::AssetKind::Sbom,
    }
}

const fn to_origin(origin: Origin) -> api::FindingOrigin {
    match origin {
        Origin::Base => api::FindingOrigin::Base,
        Origin::Own => api::FindingOrigin::Own,
        Origin::Unknown => api::FindingOrigin::Unknown,
    }
}
