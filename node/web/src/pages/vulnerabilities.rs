//! Advisories for a vulnerability, and the affected assets.

use crate::links;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::findings::{
    self, DUE, FIRST_SEEN, PACKAGE, Parameters, STATE, TEAM, VERDICT, triage, with,
};
use crate::severity::SEVERITIES;
use crate::table::{Column, Table};
use futures::future::try_join_all;
use futures::join;
use http::StatusCode;
use kedge_api::kedge::decisions::{ListDecisions, ListDecisionsQuery, Selection};
use kedge_api::kedge::finding_list::{ALL_STATES, FindingPage};
use kedge_api::kedge::packages::{SearchPackages, SearchPackagesQuery, containing};
use kedge_api::kedge::running::{ListRunningImages, RunningQuery};
use kedge_api::kedge::search::{
    PaginatedVulnerableImageList, QueryByVulnerabilityQuery, QueryImagesByVulnerability,
    SearchVulnerabilities, SearchVulnerabilitiesQuery, VulnerabilityRecord,
    VulnerabilityRecordList,
};
use kedge_api::kedge::summary::FindingCounts;
use minijinja::context;
use minijinja::value::Serde;
use std::collections::{BTreeMap, BTreeSet};

/// Advisories per page.
const RECORDS: usize = 50;

/// Maximum number of package names whose advisories one search merges. Each costs a lookup in every
/// scope.
const NAMES_MAX: usize = 20;

/// Number of decisions in the history of a vulnerability. The page links to the rest.
const DECISIONS: usize = 10;

/// The states in which an asset is vulnerable.
const AFFECTED_STATES: &str = "open,accepted";

const AFFECTED: Table = Table {
    columns: &[
        Column::new("asset", "Asset").sorted_by(&["priority", "name"]).flexible(),
        PACKAGE,
        Column::new("containers", "Workloads"),
        TEAM,
        VERDICT,
        STATE,
        FIRST_SEEN,
        DUE,
        Column::new("actions", ""),
    ],
    unit: ["finding", "findings"],
};

/// Returns the images with a known exploited vulnerability, which are listed before the advisories.
async fn exploited_images(visit: &Visit) -> Result<PaginatedVulnerableImageList, PageError> {
    let query = QueryByVulnerabilityQuery {
        known_exploited: Some(true),
        include_suppressed: Some(true),
        limit: u32::try_from(RECORDS).ok(),
        ..Default::default()
    };
    visit.client.call(QueryImagesByVulnerability { query }).await
}

/// Loads the default view, which shows the findings to fix first.
async fn first(visit: &Visit) -> Content {
    let (exploited, missing) = match if_allowed(exploited_images(visit).await) {
        // CISA KEV data is missing. The page explains how to get it.
        Err(PageError::Rejected { status: StatusCode::CONFLICT, message, .. }) => {
            (None, Some(message))
        }
        exploited => (exploited?, None),
    };
    Ok(context! { records => (), exploited => exploited.map(Serde), next => (), missing })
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

pub(crate) async fn list(visit: Visit) -> Content {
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
            return Ok(context! { records => (), exploited => (), next => (), missing => message });
        }
        pages => merge(pages?),
    };
    let next = next.map(|next| visit.link("after", &next));
    let exploited = if query.kev.is_some() { Some(exploited_images(&visit).await?) } else { None };
    Ok(
        context! { records => Serde(records), exploited => exploited.map(Serde), next, names, has_more_names },
    )
}

/// Returns `base` with the URL's values of these parameters.
fn with_url(visit: &Visit, base: &Parameters, names: &[&str]) -> Parameters {
    let values = names.iter().filter_map(|name| Some((*name, visit.query(name)?)));
    with(base, &values.collect::<Vec<_>>())
}

/// Returns the clusters and namespaces in which the page's images run, by digest.
async fn workloads(
    visit: &Visit,
    page: &FindingPage,
) -> Result<BTreeMap<String, BTreeSet<String>>, PageError> {
    let running = page.rows.iter().filter(|row| row.asset.containers > 0);
    let mut places: BTreeMap<_, _> =
        running.map(|row| (row.asset.id.clone(), BTreeSet::new())).collect();
    if places.is_empty() {
        return Ok(places);
    }
    let list = visit.client.call(ListRunningImages { query: RunningQuery::default() }).await;
    for image in if_allowed(list)?.unwrap_or_default().images {
        let digest = image.image_digest.map(|digest| digest.to_string()).unwrap_or_default();
        let Some(names) = places.get_mut(&digest) else { continue };
        names.extend(image.places.into_iter().map(|place| match place.namespace.as_str() {
            "" => place.cluster,
            namespace => format!("{}/{namespace}", place.cluster),
        }));
    }
    Ok(places)
}

/// Loads the sections that a visitor's role may exclude: workloads, recipients and decisions.
async fn triage_sections(visit: &Visit, page: &FindingPage) -> Content {
    let id = visit.param("id");
    let open = with_url(visit, &with(&Parameters::new(), &[("vulnerability", id)]), &["assets"]);
    let open = links::query_string(&open);
    // Decisions use the ID of the rows, which differs from the URL's ID if that is an alias.
    let listed = page.rows.first().map_or(id, |row| row.vulnerability.id.as_str());
    let vulnerability = Some(listed.to_owned());
    let query = ListDecisionsQuery { vulnerability, limit: Some(DECISIONS), ..Default::default() };
    let (places, decisions) =
        join!(workloads(visit, page), visit.client.call(ListDecisions { query }));
    let selection = Selection { filter: open.clone(), rows: Vec::new() };
    // The page must stay readable while the node rejects changes, so any error hides the button.
    let recipients = match page.states.open {
        0 => None,
        _ => triage::recipients(visit, selection).await.ok(),
    };
    Ok(context! {
        open_filter => open,
        listed_id => listed,
        places => Serde(places?),
        history => if_allowed(decisions)?.map(Serde),
        recipients => recipients.map(Serde),
    })
}

/// Returns the highest severity of the findings, as the lists show it. Without findings, returns the
/// highest severity of the advisories that have the ID or alias.
fn rating(id: &str, page: &FindingPage, records: &[VulnerabilityRecord]) -> Option<&'static str> {
    let FindingCounts { critical, high, medium, low, negligible, unknown, .. } = page.findings;
    let mut counts = SEVERITIES.into_iter().zip([critical, high, medium, low, negligible, unknown]);
    let is_same = |it: &&VulnerabilityRecord| {
        it.aliases.iter().chain([&it.id]).any(|own| own.eq_ignore_ascii_case(id))
    };
    let is_rated = |word: &&str| records.iter().filter(is_same).any(|it| it.severity == *word);
    let of_findings = counts.find(|(_, count)| *count > 0).map(|(word, _)| word);
    of_findings.or_else(|| SEVERITIES.into_iter().find(is_rated))
}

pub(crate) async fn one(visit: Visit) -> Content {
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
    let by_asset = with(&filters, &[("group", "asset"), ("state", AFFECTED_STATES)]);
    let (records, page, assets, running, with_older) = join!(
        visit.client.call(SearchVulnerabilities { query: records }),
        findings::list(&visit, rows.clone()),
        findings::count(&visit, by_asset.clone()),
        findings::count(&visit, with(&by_asset, &[("state", "open"), ("running", "true")])),
        findings::count(&visit, with(&by_asset, &[("assets", "all")])),
    );
    let mut records = if_allowed(records)?.map(|list| list.vulnerabilities).unwrap_or_default();
    let page = page?;
    let rating = rating(id, &page, &records);
    // The first advisory is expanded. Several distributions may have an advisory with the same ID.
    let matched = page.rows.first().map_or(id, |row| &row.vulnerability.advisory);
    records.sort_by_key(|it| (it.id != matched, it.id != id, Some(&*it.severity) != rating));
    let sections = triage_sections(&visit, &page).await?;
    let selection = with(&filters, &[("group", "finding")]);
    Ok(context! {
        id,
        filter_text => links::query_string(&selection),
        rating,
        affected_states => AFFECTED_STATES,
        records => Serde(records),
        filters => Serde(filters),
        layout => AFFECTED.value(&visit, findings::window(&visit, &page)?),
        page => Serde(page),
        asset_count => assets?.map_or(0, |page| page.row_count),
        running_count => running?.map(|page| page.row_count),
        count_with_older => with_older?.map_or(0, |page| page.row_count),
        same_as => findings::command(&rows),
        ..sections
    })
}
