//! The overview: what needs attention, who is behind, and which upgrades remove the most risk.

use crate::chart;
use crate::frame::Permissions;
use crate::page::{Content, PageError, Visit, if_allowed, other_accounts};
use crate::pages::findings::{self, Parameters, with};
use futures::join;
use http::StatusCode;
use kedge_api::kedge::assets::{ListAssets, ListAssetsQuery};
use kedge_api::kedge::builds::{
    BuildPreview, BuildSettings, GetBuildSettings, PreviewBuildSettings,
};
use kedge_api::kedge::cluster::GetClusterStatus;
use kedge_api::kedge::finding_list::{FindingPage, Upgrade};
use kedge_api::kedge::jobs::{JobState, ListJobs, ListJobsQuery};
use kedge_api::kedge::summary::{ApproximateQuery, ListDays, update_trend};
use kedge_api::kedge::teams::ListTeams;
use kedge_api::kedge::waivers::{ListWaivers, ListWaiversQuery, WaiverStatus};
use kedge_api::kedge::workloads::{ListWorkloads, ListWorkloadsQuery};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// For the weekly changes and the offer to supersede builds, which read the whole account.
const APPROXIMATE: ApproximateQuery = ApproximateQuery { approximate: Some(true) };
const EXPLOITED_ROWS: &str = "3";
const REVIEW_ROWS: usize = 3;
const TEAM_ROWS: &str = "6";
const UPGRADE_ROWS: usize = 5;

/// Returns `None` if a filter needs missing KEV data or a missing permission.
async fn list(
    visit: &Visit,
    filters: &Parameters,
    more: &[(&str, &str)],
) -> Result<Option<FindingPage>, PageError> {
    match findings::list(visit, with(filters, more)).await {
        Err(error) if error.status() == StatusCode::CONFLICT => Ok(None),
        page => if_allowed(page),
    }
}

fn top_upgrades(page: &FindingPage) -> Vec<Value> {
    let value = |upgrade| match upgrade {
        Upgrade::Rebuild(base, _) => context! { base => Serde(base) },
        Upgrade::Package(row) => context! { row => Serde(row) },
    };
    page.ranked_upgrades().into_iter().take(UPGRADE_ROWS).map(value).collect()
}

/// Loads the chart and the change of critical and high findings since last week. `all` has the
/// findings that the visitor may see, without a filter.
async fn trend(visit: &Visit, all: &FindingPage) -> Content {
    let days = visit.client.call(ListDays { query: APPROXIMATE });
    let (list, permissions) = join!(days, Permissions::load(visit));
    let permissions = permissions?;
    let list = if_allowed(list)?;
    let changes = list.as_ref().and_then(|it| it.changes).filter(|it| it.full_week);
    let mut days = list.map(|list| list.days);

    let sees_all_assets =
        ["listSources", "listRuntimeInventories"].iter().all(|it| permissions.has_in_account(it));
    let now = jiff::Timestamp::now().as_millisecond();
    let change =
        days.as_mut().filter(|_| sees_all_assets).and_then(|it| update_trend(it, all, now));
    Ok(context! {
        change => changes.map(|it| it.net()).or(change),
        changes => changes.map(Serde),
        has_days => days.is_some(),
        chart => days.as_deref().and_then(chart::findings),
    })
}

/// Returns a preview if the visitor can turn superseding on, and the account has not chosen yet.
async fn superseding_offer(visit: &Visit) -> Option<BuildPreview> {
    let settings = visit.client.call(GetBuildSettings {}).await.ok().filter(|it| !it.configured)?;
    Permissions::load(visit).await.ok().filter(|it| it.has_in_account("updatePolicy"))?;

    let body = BuildSettings { supersede: true, ..settings };
    let preview = visit.client.call(PreviewBuildSettings { query: APPROXIMATE, body }).await;
    preview.ok().filter(|it| it.image_count > 0)
}

/// Loads the state of the deployment and the waivers and settings that need attention.
async fn operations(visit: &Visit) -> Content {
    let client = &visit.client;
    let parked = ListJobsQuery { state: Some(JobState::Parked), ..Default::default() };
    let status = Some(WaiverStatus::Pending);
    let pending = ListWaiversQuery { status, limit: Some(1), ..Default::default() };
    let limit = Some(REVIEW_ROWS);
    let reviews = ListWaiversQuery { needs_review: Some(true), limit, ..Default::default() };
    let (parked, cluster, pending, reviews, offer, teams) = join!(
        client.call(ListJobs { query: parked }),
        client.call(GetClusterStatus {}),
        client.call(ListWaivers { query: pending }),
        client.call(ListWaivers { query: reviews }),
        superseding_offer(visit),
        client.call(ListTeams {}),
    );
    let teams = if_allowed(teams)?.unwrap_or_default().teams;
    Ok(context! {
        parked => if_allowed(parked)?.map(|parked| parked.jobs.len()),
        cluster => if_allowed(cluster)?.map(Serde),
        pending => if_allowed(pending)?.map(Serde),
        reviews => if_allowed(reviews)?.map(Serde),
        offer => offer.map(Serde),
        teams => teams.into_iter().map(|team| team.name).collect::<Vec<_>>(),
    })
}

pub(crate) async fn show(visit: Visit) -> Content {
    let client = &visit.client;
    let team: Vec<String> = visit.query_text("team").into_iter().collect();
    let filters: Parameters = team.iter().map(|team| ("team".to_owned(), team.clone())).collect();
    let (limit, rows) = (Some(0), UPGRADE_ROWS.to_string());
    let workloads = ListWorkloadsQuery { team: team.clone(), limit, ..Default::default() };
    let workloads = if_allowed(client.call(ListWorkloads { query: workloads }).await)?;
    let clusters = workloads.iter().flat_map(|page| &page.clusters);
    let silent_clusters: Vec<_> = clusters.filter(|cluster| cluster.stale).cloned().collect();

    // Without a connected cluster, the page is about all assets.
    let workloads = workloads.filter(|workloads| workloads.row_count > 0);
    let running = if workloads.is_some() { &[("running", "true")][..] } else { &[] };
    let exploited_filters = with(&with(&filters, running), &[("exploited", "true")]);
    let by_team =
        [("overdue", "true"), ("group", "team"), ("sort", "findings"), ("limit", TEAM_ROWS)];
    let by_upgrade = [("fixable", "true"), ("group", "upgrade"), ("limit", rows.as_str())];
    let (all, exploited, overdue, upgrades, assets, operations) = join!(
        list(&visit, &filters, &[("group", "team"), ("limit", TEAM_ROWS)]),
        list(&visit, &exploited_filters, &[("limit", EXPLOITED_ROWS)]),
        list(&visit, &filters, &by_team),
        list(&visit, &filters, &by_upgrade),
        client.call(ListAssets { query: ListAssetsQuery { team, limit, ..Default::default() } }),
        operations(&visit),
    );
    let (all, assets) = (all?, if_allowed(assets)?);
    let is_empty = filters.is_empty() && assets.as_ref().is_none_or(|it| it.row_count == 0);
    let other_accounts = if is_empty { other_accounts(&visit).await? } else { Vec::new() };
    // The daily counts are those of the whole account.
    let trend = match all.as_ref().filter(|_| filters.is_empty()) {
        Some(all) => trend(&visit, all).await?,
        None => context! { change => (), changes => (), has_days => false, chart => () },
    };
    Ok(context! {
        other_accounts,
        is_empty,
        all => all.map(Serde),
        exploited => exploited?.map(Serde),
        overdue => overdue?.map(Serde),
        upgrades => upgrades?.as_ref().map(top_upgrades),
        asset_totals => assets.map(Serde),
        workloads => workloads.map(Serde),
        silent_clusters => Serde(silent_clusters),
        trend,
        filters => Serde(&filters),
        same_as => findings::command(&exploited_filters),
        exploited_filters => Serde(exploited_filters),
        ..operations?
    })
}
