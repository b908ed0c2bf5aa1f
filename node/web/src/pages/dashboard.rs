//! The dashboard: items that need attention, followed by totals.

use crate::chart;
use crate::page::{Content, Visit, if_allowed, other_accounts};
use futures::join;
use kedge_api::anchore::events::{ListEvents, ListEventsQuery};
use kedge_api::kedge::cluster::GetClusterStatus;
use kedge_api::kedge::generations::GetFeedStatus;
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};
use kedge_api::kedge::jobs::{JobState, ListJobs, ListJobsQuery};
use kedge_api::kedge::summary::{GetSummary, ListDays};
use minijinja::context;
use minijinja::value::Serde;

/// Number of recent images shown.
const NEWEST: usize = 8;
/// Number of events shown.
const EVENTS: u32 = 6;

pub(crate) async fn show(visit: Visit) -> Content {
    let client = &visit.client;
    let newest = SearchImagesQuery { limit: Some(NEWEST), ..Default::default() };
    let parked = ListJobsQuery { state: Some(JobState::Parked), ..Default::default() };
    let level = Some("error".to_owned());
    let errors = ListEventsQuery { level, limit: Some(EVENTS), ..Default::default() };
    let (summary, days, newest, feeds, parked, cluster, events) = join!(
        client.call(GetSummary {}),
        client.call(ListDays {}),
        client.call(SearchImages { query: newest }),
        client.call(GetFeedStatus {}),
        client.call(ListJobs { query: parked }),
        client.call(GetClusterStatus {}),
        client.call(ListEvents { query: errors }),
    );
    let summary = if_allowed(summary)?.unwrap_or_default();
    let days = if_allowed(days)?.unwrap_or_default().days;
    let newest = if_allowed(newest)?.unwrap_or_default();
    let analysis = summary.analysis;
    let other_accounts = if newest.total == 0 { other_accounts(&visit).await? } else { Vec::new() };
    Ok(context! {
        other_accounts,
        image_count => newest.total,
        running => analysis.not_analyzed + analysis.analyzing,
        finding_trend => chart::trend(&days, chart::FINDINGS),
        image_trend => chart::trend(&days, chart::IMAGES),
        oldest_day => days.get(chart::DAYS - 1).or(days.last()).map(Serde),
        summary => Serde(&summary),
        newest => Serde(newest.images),
        feeds => if_allowed(feeds)?.map(Serde),
        parked => if_allowed(parked)?.map(|parked| parked.jobs.len()),
        cluster => if_allowed(cluster)?.map(Serde),
        events => if_allowed(events)?.map(|events| Serde(events.results)),
    })
}
