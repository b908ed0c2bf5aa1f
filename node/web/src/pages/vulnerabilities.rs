//! Advisories for a vulnerability, and the affected images.

use crate::client::encode;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::severity::SEVERITIES;
use futures::future::try_join_all;
use futures::join;
use http::StatusCode;
use kedge_api::anchore::images::VerdictAction;
use kedge_api::kedge::packages::{PackageList, containing};
use kedge_api::kedge::search::{
    PaginatedVulnerableImageList, VulnerabilityRecord, VulnerabilityRecordList, VulnerableImage,
};
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::BTreeSet;

/// Advisories per page.
const RECORDS: usize = 50;

/// Number of findings shown before the visitor searches.
const WORST: usize = 25;

/// Maximum number of package names whose advisories one search merges. Each costs a lookup in every
/// scope.
const NAMES_MAX: usize = 20;

/// Query for all known exploited vulnerabilities.
const EXPLOITED: &str = "kev=true";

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
    let path = format!(
        "/kedge/v1/query/images/by-vulnerability?known_exploited=true&include_suppressed=true\
         &limit={RECORDS}"
    );
    Ok(visit.client.get::<PaginatedVulnerableImageList>(&path).await?.images)
}

/// Returns the most severe findings by image, or `None` if the visitor may not view reports.
async fn worst(visit: &Visit) -> Result<Option<serde_json::Value>, PageError> {
    let columns = "vulnerability,severity,package,version,fixed_in,image,digest,verdict";
    let place = "/kedge/v1/report-templates/vulnerabilities/report";
    let path = format!("{place}?format=json&severity=high&limit={WORST}&columns={columns}");
    if_allowed(visit.client.get(&path).await)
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
    let path = format!("/kedge/v1/packages?limit=1000&package={}", encode(&containing(text)));
    let found = match visit.client.get::<PackageList>(&path).await {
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
    let exploited = visit.query("exploited").is_some();
    let anchor = match (visit.query("q"), visit.query("package")) {
        (Some(id), _) => Some(format!("id={}", encode(id))),
        (None, Some(package)) => Some(format!("package={}", encode(package))),
        (None, None) => exploited.then(|| EXPLOITED.to_owned()),
    };
    let Some(anchor) = anchor else { return first(&visit).await };
    let severity = visit.query("severity").map(|it| format!("&severity={}", encode(it)));
    let after = visit.query("after").map(|it| format!("&after={}", encode(it)));
    let (severity, after) = (severity.unwrap_or_default(), after.unwrap_or_default());
    let (names, has_more_names) = match (visit.query("q"), visit.query("package")) {
        (None, Some(package)) => installed_names(&visit, package).await?,
        (Some(_), _) | (None, None) => (Vec::new(), false),
    };
    let others = names.iter().map(|name| format!("package={}", encode(name)));
    let paths: Vec<String> = std::iter::once(anchor.clone())
        .chain(others)
        .map(|anchor| {
            format!("/kedge/v1/vulnerabilities?{anchor}{severity}{after}&limit={RECORDS}")
        })
        .collect();
    let pages: Vec<_> =
        paths.iter().map(|path| visit.client.get::<VulnerabilityRecordList>(path)).collect();
    let (records, next) = match try_join_all(pages).await {
        // CISA KEV data is missing. The page explains how to get it.
        Err(PageError::Rejected { status: StatusCode::CONFLICT, message, .. }) => {
            return Ok(context! { records => (), images => (), next => (), missing => message });
        }
        pages => merge(pages?),
    };
    let next = next.map(|next| visit.link("after", &next));
    let images = if anchor == EXPLOITED { Some(exploited_images(&visit).await?) } else { None };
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

/// Returns the filter links and the query of the selected filter.
fn choices(visit: &Visit) -> (Vec<Value>, String) {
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
    (ways.collect(), query(chosen))
}

pub(super) async fn one(visit: Visit) -> Content {
    let (choices, chosen) = choices(&visit);
    let id = visit.segment("id");
    let page = visit.page();
    let records = format!("/kedge/v1/vulnerabilities?id={id}&limit={RECORDS}");
    let images = format!(
        "/kedge/v1/query/images/by-vulnerability?vulnerability_id={id}&vendor_only=false\
         &include_suppressed=true&page={page}&limit={RECORDS}&{chosen}"
    );
    let (records, images) = join!(
        visit.client.get::<VulnerabilityRecordList>(&records),
        visit.client.get::<PaginatedVulnerableImageList>(&images),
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
    let link = |page: usize| visit.link("page", &page.to_string());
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
