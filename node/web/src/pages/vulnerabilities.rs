//! Advisories for a vulnerability, and the affected images.

use crate::page::{Content, PageError, Visit, if_allowed};
use crate::parse;
use crate::severity::SEVERITIES;
use futures::future::try_join_all;
use futures::join;
use http::StatusCode;
use kedge_api::anchore::images::VerdictAction;
use kedge_api::kedge::packages::{SearchPackages, SearchPackagesQuery, containing};
use kedge_api::kedge::reports::{RunReport, RunReportQuery};
use kedge_api::kedge::search::{
    QueryByVulnerabilityQuery, QueryImagesByVulnerability, SearchVulnerabilities,
    SearchVulnerabilitiesQuery, VulnerabilityRecord, VulnerabilityRecordList, VulnerableImage,
};
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::BTreeSet;

/// Advisories per page.
const RECORDS: usize = 50;

/// Number of findings shown before the visitor searches.
const WORST: u64 = 25;

/// Maximum number of package names whose advisories one search merges. Each costs a lookup in every
/// scope.
const NAMES_MAX: usize = 20;

/// Filters for the affected images: label, query parameter and value.
const CHOICES: [(&str, &str, &str); 5] = [
    ("All", "", ""),
    ("Allowed", "verdict", "go"),
    ("Warning", "verdict", "warn"),
    ("Blocked", "verdict", "stop"),
    ("Running", "running", "true"),
];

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

/// Returns the most severe findings by image, or `None` if the visitor may not view reports.
async fn worst(visit: &Visit) -> Result<Option<serde_json::Value>, PageError> {
    let columns = "vulnerability,severity,package,version,fixed_in,image,digest,verdict";
    let query = RunReportQuery {
        format: Some("json".to_owned()),
        severity: Some("high".to_owned()),
        limit: Some(WORST),
        columns: columns.split(',').map(str::to_owned).collect(),
        ..Default::default()
    };
    let template = "vulnerabilities".to_owned();
    if_allowed(visit.client.call_as(RunReport { template, query }).await)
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
    let worst = worst(visit).await?.map(Serde);
    Ok(context! { records => (), images => images.map(Serde), next => (), missing, worst })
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

/// Counts a complete image list by verdict, and counts its running images.
fn verdict_counts(images: &[VulnerableImage]) -> Value {
    let count = |wanted| images.iter().filter(|image| image.verdict == wanted).count();
    context! {
        stop => count(Some(VerdictAction::Stop)),
        warn => count(Some(VerdictAction::Warn)),
        go => count(Some(VerdictAction::Go)),
        none => count(None),
        running => images.iter().filter(|image| image.running.is_some()).count(),
    }
}

/// Returns the filter links and the selected filter's query parameter, which is empty for "All".
fn choices(visit: &Visit) -> (Vec<Value>, &'static str) {
    let is_chosen = |name: &str, value: &str| visit.query(name) == Some(value);
    let chosen = CHOICES.iter().skip(1).find(|(_, name, value)| is_chosen(name, value));
    let chosen = chosen.unwrap_or(&CHOICES[0]);
    let query = |(_, name, value): &(&str, &str, &str)| match *name {
        "" => String::new(),
        name => format!("{name}={value}"),
    };
    let ways = CHOICES.iter().map(|choice| {
        let query = query(choice);
        let mark = if query.is_empty() { "" } else { "?" };
        let path = format!("{}/vulnerabilities/{}{mark}{query}", crate::BASE, visit.segment("id"));
        context! { label => choice.0, path, current => choice == chosen }
    });
    (ways.collect(), chosen.1)
}

pub(super) async fn one(visit: Visit) -> Content {
    let (choices, chosen) = choices(&visit);
    let id = visit.param("id");
    let page = visit.page();
    let records = SearchVulnerabilitiesQuery {
        id: vec![id.to_owned()],
        limit: Some(RECORDS),
        ..Default::default()
    };
    let images = QueryByVulnerabilityQuery {
        vulnerability_id: Some(id.to_owned()),
        vendor_only: Some(false),
        include_suppressed: Some(true),
        verdict: if chosen == "verdict" { visit.query_as(chosen, parse::variant)? } else { None },
        running: (chosen == "running").then_some(true),
        page: Some(page),
        limit: u32::try_from(RECORDS).ok(),
        ..Default::default()
    };
    let (records, images) = join!(
        visit.client.call(SearchVulnerabilities { query: records }),
        visit.client.call(QueryImagesByVulnerability { query: images }),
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
    let images = images?;
    let link = |page: u32| visit.link("page", &page.to_string());
    let is_whole = chosen.is_empty() && page == 1 && images.next_page.is_empty();
    Ok(context! {
        rating,
        choices,
        is_chosen => !chosen.is_empty(),
        verdicts => is_whole.then(|| verdict_counts(&images.images)),
        id => visit.param("id"),
        generation => found.generation,
        looked_at => Serde(images.looked_at),
        records => Serde(records),
        images => Serde(images.images),
        previous => (page > 1).then(|| link(page - 1)),
        next => (!images.next_page.is_empty()).then(|| link(page + 1)),
    })
}
