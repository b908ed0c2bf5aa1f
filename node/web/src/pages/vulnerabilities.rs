//! Advisories for a vulnerability, and the affected assets.

use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::findings::{self, CONTAINERS, PACKAGE, Parameters, STATE, VERDICT, with};
use crate::severity::SEVERITIES;
use crate::table::{Column, Table};
use futures::future::try_join_all;
use futures::join;
use http::StatusCode;
use kedge_api::kedge::finding_list::ALL_STATES;
use kedge_api::kedge::packages::{SearchPackages, SearchPackagesQuery, containing};
use kedge_api::kedge::search::{
    QueryByVulnerabilityQuery, QueryImagesByVulnerability, SearchVulnerabilities,
    SearchVulnerabilitiesQuery, VulnerabilityRecord, VulnerabilityRecordList, VulnerableImage,
};
use minijinja::context;
use minijinja::value::Serde;
use std::collections::BTreeSet;

/// Advisories per page.
const RECORDS: usize = 50;

/// Maximum number of package names whose advisories one search merges. Each costs a lookup in every
/// scope.
const NAMES_MAX: usize = 20;

const AFFECTED: Table = Table {
    columns: &[
        Column::new("asset", "Asset").sorted_by(&["priority", "name"]).flexible(),
        PACKAGE,
        CONTAINERS,
        VERDICT,
        STATE,
        Column::new("actions", ""),
    ],
    unit: ["finding", "findings"],
};

/// Returns the images with a known exploited vulnerability, which are listed before the advisories.
async fn exploited_images(visit: &Visit) -> Result<Vec<VulnerableImage>, PageError> {
    let query = QueryByVulnerabilityQuery {
        known_exploited: Some(true),
        include_suppressed: Some(true),
        limit: u32::try_from(RECORDS).ok(),
        ..Default::default()
    };
    Ok(visit.client.call(QueryImagesByVulnerability { query }).await?.images)
}

/// Loads the default view, which shows the findings to fix first.
async fn first(visit: &Visit) -> Content {
    let (images, missing) = match if_allowed(exploited_images(visit).await) {
        // CISA KEV data is missing. The page explains how to get it.
        Err(PageError::Rejected { status: StatusCode::CONFLICT, message, .. }) => {
            (None, Some(message))
        }
        images => (images?, None),
    };
    Ok(context! { records => (), images => images.map(Serde), next => (), missing })
}

/// Returns the names of installed packages that contain the text, and whether there are more.
/// Advisories can be searched only by exact name.
async fn installed_names(visit: &Visit, text: &str) -> Result<(Vec<String>, bool), PageError> {
    let package = Some(containing(text));
    let query = SearchPackagesQuery { package, limit: Some(1000), ..Default::default() };
    let found = match visit.client.call(SearchPackages { query }).await {
        // An invalid filter matches no installed package.
        Err(PageError::Rejected { status: StatusCode::BAD_REQUEST, .. }) => None,
        found => if_allowed(found)?,
    };
    let found = found.unwrap_or_default();
    let names: BTreeSet<String> =
        found.packages.into_iter().map(|it| it.name).filter(|name| name != text).collect();
    let has_more = found.next.is_some() || names.len() > NAMES_MAX;
    Ok((names.into_iter().take(NAMES_MAX).collect(), has_more))
}

/// Merges pages that start at the same cursor into one page. Also returns the cursor of the next
/// page.
fn merge(pages: Vec<VulnerabilityRecordList>) -> (Vec<VulnerabilityRecord>, Option<String>) {
    let has_more = pages.iter().any(|page| page.next.is_some());
    let mut records: Vec<_> = pages.into_iter().flat_map(|page| page.vulnerabilities).collect();
    records.sort_by(|a, b| (&a.id, &a.driver).cmp(&(&b.id, &b.driver)));
    records.dedup_by(|a, b| a.id == b.id && a.driver == b.driver);
    let has_more = has_more || records.len() > RECORDS;
    records.truncate(RECORDS);
    let last = records.last().filter(|_| has_more);
    let next = last.map(|record| format!("{}/{}", record.id, record.driver));
    (records, next)
}

pub(super) async fn list(visit: Visit) -> Content {
    let named = visit.query("q").and_then(super::search::exact);
    if let Some(path) = named.filter(|path| path.starts_with("/vulnerabilities/")) {
        return Err(PageError::Redirect(path));
    }
    let mut query = SearchVulnerabilitiesQuery {
        severity: visit.query_text("severity"),
        after: visit.query_text("after"),
        limit: Some(RECORDS),
        ..Default::default()
    };
    match (visit.query_text("q"), visit.query_text("package")) {
        (Some(id), _) => query.id = vec![id],
        (None, Some(package)) => query.package = Some(package),
        (None, None) if visit.query("exploited").is_some() => query.kev = Some(true),
        (None, None) => return first(&visit).await,
    }
    let (names, has_more_names) = match &query.package {
        Some(package) => installed_names(&visit, package).await?,
        None => (Vec::new(), false),
    };
    let others = names
        .iter()
        .map(|name| SearchVulnerabilitiesQuery { package: Some(name.clone()), ..query.clone() });
    let queries = std::iter::once(query.clone()).chain(others);
    let pages: Vec<_> =
        queries.map(|query| visit.client.call(SearchVulnerabilities { query })).collect();
    let (records, next) = match try_join_all(pages).await {
        // CISA KEV data is missing. The page explains how to get it.
        Err(PageError::Rejected { status: StatusCode::CONFLICT, message, .. }) => {
            return Ok(context! { records => (), images => (), next => (), missing => message });
        }
        pages => merge(pages?),
    };
    let next = next.map(|next| visit.link("after", &next));
    let images = if query.kev.is_some() { Some(exploited_images(&visit).await?) } else { None };
    Ok(
        context! { records => Serde(records), images => images.map(Serde), next, names, has_more_names },
    )
}

/// Returns `base` with the URL's values of these parameters.
fn with_url(visit: &Visit, base: &Parameters, names: &[&str]) -> Parameters {
    let values = names.iter().filter_map(|name| Some((*name, visit.query(name)?)));
    with(base, &values.collect::<Vec<_>>())
}

pub(super) async fn one(visit: Visit) -> Content {
    let id = visit.param("id");
    let records = SearchVulnerabilitiesQuery {
        id: vec![id.to_owned()],
        limit: Some(RECORDS),
        ..Default::default()
    };
    let filters = with(&Parameters::new(), &[("vulnerability", id), ("state", ALL_STATES)]);
    let filters = with_url(&visit, &filters, &["assets"]);
    let rows = with(&filters, &[("group", "finding")]);
    let rows = with_url(&visit, &rows, &["sort", "offset", "limit"]);
    let by_asset = with(&filters, &[("group", "asset")]);
    let (records, page, assets, running, with_older) = join!(
        visit.client.call(SearchVulnerabilities { query: records }),
        findings::list(&visit, rows.clone()),
        findings::count(&visit, by_asset.clone()),
        findings::count(&visit, with(&by_asset, &[("state", "open"), ("running", "true")])),
        findings::count(&visit, with(&by_asset, &[("assets", "all")])),
    );
    let found = records?;
    let mut records = found.vulnerabilities;
    // Put the advisory with this exact ID first. The other advisories only refer to the ID.
    records.sort_by_key(|record| record.id != visit.param("id"));
    // The advisory with this ID is often unrated, while an advisory that has the ID as an alias is
    // rated.
    let is_same = |record: &&VulnerabilityRecord| {
        record
            .aliases
            .iter()
            .chain([&record.id])
            .any(|id| id.eq_ignore_ascii_case(visit.param("id")))
    };
    let is_rated = |word: &&str| records.iter().filter(is_same).any(|it| it.severity == *word);
    let rating = SEVERITIES.into_iter().find(is_rated);
    let page = page?;
    Ok(context! {
        id,
        rating,
        generation => found.generation,
        records => Serde(records),
        filters => Serde(filters),
        layout => AFFECTED.value(&visit, findings::window(&visit, &page)?),
        page => Serde(page),
        asset_count => assets?.map_or(0, |page| page.row_count),
        running_count => running?.map(|page| page.row_count),
        count_with_older => with_older?.map_or(0, |page| page.row_count),
        same_as => findings::command(&rows),
    })
}
