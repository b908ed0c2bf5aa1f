//! Builds the requests and parses the responses of each paginated API. Does no I/O.

use crate::http::is_page;
use crate::limits::{WINDOW_MS, WINDOWS};
use kedge_artifact::time::Timestamp;
use kedge_feeds::source::Paging;
use serde::Deserialize;
use serde_json::value::RawValue;

/// NVD's maximum page size (<https://nvd.nist.gov/developers/vulnerabilities>).
const NVD_RECORDS: u32 = 2000;

/// Bodhi's macros for the releases that are not archived (`validate_releases` in its `validators.py`).
const BODHI_RELEASES: &str = "&releases=__current__&releases=__pending__";

/// Part of the document's name that Bodhi does not support.
const BODHI_OBSOLETE: &str = "&active_releases=true";

/// A range of modification times.
pub(crate) type Window = (Timestamp, Timestamp);

/// The request for one page.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PageRequest {
    /// Path and query, relative to the base URL.
    pub(crate) path: String,
    /// The POST body; `None` for GET.
    pub(crate) post: Option<String>,
}

/// A parsed page.
#[derive(Debug)]
pub(crate) struct PageResponse {
    pub(crate) records: Vec<Record>,
    /// The cursor of the next page; `None` for the last page.
    pub(crate) next: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Record {
    /// The member name in the archive.
    pub(crate) name: String,
    /// A response that contains only this record.
    pub(crate) bytes: Vec<u8>,
    pub(crate) changed: Option<Timestamp>,
}

impl Record {
    fn new((begin, end): (&str, &str), raw: &RawValue, id: &str, changed: &str) -> Self {
        let bytes = [begin, raw.get(), end].concat().into_bytes();
        Self { name: format!("{id}.json"), bytes, changed: changed.parse().ok() }
    }
}

impl PageResponse {
    /// Returns true if a record predates the requested window, which means that the server ignored
    /// the query.
    pub(crate) fn is_older_than(&self, (begin, _): Window) -> bool {
        self.records.iter().any(|record| record.changed.is_some_and(|changed| changed < begin))
    }
}

/// Returns the API's path and fixed query, relative to the base URL.
pub(crate) const fn path(paging: Paging) -> &'static str {
    match paging {
        Paging::Nvd { path } | Paging::Bodhi { path } | Paging::GitHub { path, .. } => path,
    }
}

/// Returns the cursor of the first page.
pub(crate) const fn first(paging: Paging) -> &'static str {
    match paging {
        Paging::Nvd { .. } => "0",
        Paging::Bodhi { .. } => "1",
        Paging::GitHub { .. } => "",
    }
}

/// Builds the request for a page of all records, or of those that changed in `window`.
pub(crate) fn page_request(paging: Paging, cursor: &str, window: Option<Window>) -> PageRequest {
    let seconds = |time: Timestamp| Timestamp(time.0.div_euclid(1000) * 1000).to_string();
    let window = window.map(|(begin, end)| (seconds(begin), seconds(end)));
    let query = match paging {
        Paging::Nvd { .. } => {
            let page = format!("resultsPerPage={NVD_RECORDS}&startIndex={cursor}");
            let changed = |(begin, end)| format!("&lastModStartDate={begin}&lastModEndDate={end}");
            page + &window.map(changed).unwrap_or_default()
        }
        Paging::Bodhi { .. } => {
            let page = format!("page={cursor}");
            // Bodhi expects UTC timestamps without a zone.
            let changed = |(begin, end): (String, String)| {
                let (begin, end) = (begin.trim_end_matches('Z'), end.trim_end_matches('Z'));
                format!("&pushed_since={begin}&pushed_before={end}")
            };
            // Requests for changes are not filtered by release, so that a release that has just
            // reached its end of life gets its last updates.
            page + &window.map_or_else(|| BODHI_RELEASES.to_owned(), changed)
        }
        Paging::GitHub { path, query } => {
            let after = (!cursor.is_empty()).then_some(cursor);
            let since = window.map(|(begin, _)| begin);
            let variables = serde_json::json!({ "after": after, "since": since });
            let post = serde_json::json!({ "query": query, "variables": variables }).to_string();
            return PageRequest { path: path.to_owned(), post: Some(post) };
        }
    };
    let path = path(paging).replace(BODHI_OBSOLETE, "");
    let separator = if path.contains('?') { '&' } else { '?' };
    PageRequest { path: format!("{path}{separator}{query}"), post: None }
}

/// Splits a time span into windows that the API accepts (120 days for NVD). Returns `None` if there
/// are so many that a full download is cheaper.
pub(crate) fn windows(paging: Paging, since: Timestamp, now: Timestamp) -> Option<Vec<Window>> {
    if let Paging::GitHub { .. } = paging {
        // GitHub's query has only a start time.
        return Some(vec![(since, now)]);
    }
    let mut windows = Vec::new();
    let mut begin = since;
    // Cover at least one day, so that the window is not empty if the clock went backward.
    let now = now.max(begin.plus_ms(86_400_000));
    while begin < now && windows.len() <= WINDOWS {
        let end = begin.plus_ms(WINDOW_MS).min(now);
        windows.push((begin, end));
        begin = end;
    }
    (windows.len() <= WINDOWS).then_some(windows)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NvdResponse<'a> {
    #[serde(default)]
    start_index: usize,
    total_results: usize,
    #[serde(borrow)]
    vulnerabilities: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct NvdItem {
    cve: NvdCve,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NvdCve {
    id: String,
    #[serde(default)]
    last_modified: String,
}

#[derive(Deserialize)]
struct BodhiResponse<'a> {
    page: u64,
    pages: u64,
    #[serde(borrow)]
    updates: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct BodhiItem {
    alias: String,
    #[serde(default)]
    date_pushed: Option<String>,
}

#[derive(Deserialize)]
struct GitHubResponse<'a> {
    #[serde(borrow)]
    data: Option<GitHubData<'a>>,
    #[serde(default)]
    errors: Vec<GitHubError>,
}

#[derive(Deserialize)]
struct GitHubError {
    #[serde(default)]
    message: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GitHubData<'a> {
    #[serde(borrow)]
    security_advisories: GitHubPage<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GitHubPage<'a> {
    page_info: GitHubPageInfo,
    #[serde(borrow)]
    nodes: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GitHubPageInfo {
    has_next_page: bool,
    end_cursor: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GitHubItem {
    ghsa_id: String,
    #[serde(default)]
    updated_at: String,
}

fn broken(error: serde_json::Error) -> String {
    format!("response is not the expected JSON: {error}")
}

/// Parses the response for `cursor`. Fails if it is malformed or is for a different page.
pub(crate) fn read(paging: Paging, cursor: &str, bytes: &[u8]) -> Result<PageResponse, String> {
    if is_page(bytes) {
        return Err("server returned a web page instead of the document".into());
    }
    let expect = |found: String| match found == cursor {
        true => Ok(()),
        false => Err(format!("requested page {cursor}, but received page {found}")),
    };
    match paging {
        Paging::Nvd { .. } => {
            let response: NvdResponse<'_> = serde_json::from_slice(bytes).map_err(broken)?;
            expect(response.start_index.to_string())?;
            let item = |raw: &&RawValue| {
                let NvdItem { cve } = serde_json::from_str(raw.get()).map_err(broken)?;
                let around = ("{\"vulnerabilities\":[", "]}");
                Ok(Record::new(around, raw, &cve.id, &cve.last_modified))
            };
            let records: Vec<Record> =
                response.vulnerabilities.iter().map(item).collect::<Result<_, String>>()?;
            let after = response.start_index + records.len();
            let (total, is_more) = (response.total_results, after < response.total_results);
            if is_more && records.is_empty() {
                return Err(format!("page {cursor} is empty, but the API has {total} records"));
            }
            Ok(PageResponse { records, next: is_more.then(|| after.to_string()) })
        }
        Paging::Bodhi { .. } => {
            let response: BodhiResponse<'_> = serde_json::from_slice(bytes).map_err(broken)?;
            expect(response.page.to_string())?;
            let item = |raw: &&RawValue| {
                let item: BodhiItem = serde_json::from_str(raw.get()).map_err(broken)?;
                let around = ("{\"updates\":[", "]}");
                Ok(Record::new(around, raw, &item.alias, &item.date_pushed.unwrap_or_default()))
            };
            let records = response.updates.iter().map(item).collect::<Result<_, String>>()?;
            let next = (response.page < response.pages).then(|| (response.page + 1).to_string());
            Ok(PageResponse { records, next })
        }
        Paging::GitHub { .. } => {
            let response: GitHubResponse<'_> = serde_json::from_slice(bytes).map_err(broken)?;
            if let Some(error) = response.errors.first() {
                return Err(format!("API returned an error: {}", error.message));
            }
            let page = response.data.ok_or("response has no data")?.security_advisories;
            let item = |raw: &&RawValue| {
                let item: GitHubItem = serde_json::from_str(raw.get()).map_err(broken)?;
                let around = ("{\"data\":{\"securityAdvisories\":{\"nodes\":[", "]}}}");
                Ok(Record::new(around, raw, &item.ghsa_id, &item.updated_at))
            };
            let records = page.nodes.iter().map(item).collect::<Result<_, String>>()?;
            let next = page.page_info.end_cursor.filter(|_| page.page_info.has_next_page);
            Ok(PageResponse { records, next })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::DAY_MS;

    const NVD: Paging = Paging::Nvd { path: "cves/2.0" };
    const BODHI: Paging = Paging::Bodhi { path: "updates/?status=stable&active_releases=true" };
    const GITHUB: Paging = Paging::GitHub { path: "graphql", query: "query{x}" };

    #[test]
    fn long_time_spans_are_split_into_windows() {
        let days = |since: i64, now: i64| {
            let found = windows(NVD, Timestamp(since * DAY_MS), Timestamp(now * DAY_MS))?;
            Some(found.iter().map(|w| (w.0.0 / DAY_MS, w.1.0 / DAY_MS)).collect::<Vec<_>>())
        };
        assert_eq!(days(10, 40), Some(vec![(10, 40)]));
        assert_eq!(days(0, 300), Some(vec![(0, 120), (120, 240), (240, 300)]));
        assert_eq!(days(10, 5), Some(vec![(10, 11)]), "the clock went back");
        assert_eq!(days(0, i64::MAX / DAY_MS), None);
    }

    #[test]
    fn builds_requests_for_each_api() {
        let window = Some((Timestamp(0), Timestamp(DAY_MS + 7)));
        let path = |paging, cursor, window| page_request(paging, cursor, window).path;
        assert_eq!(
            path(NVD, "4000", window),
            "cves/2.0?resultsPerPage=2000&startIndex=4000&lastModStartDate=1970-01-01T00:00:00Z\
             &lastModEndDate=1970-01-02T00:00:00Z"
        );
        assert_eq!(
            path(BODHI, "3", None),
            "updates/?status=stable&page=3&releases=__current__&releases=__pending__"
        );
        assert_eq!(
            path(BODHI, "1", window),
            "updates/?status=stable&page=1&pushed_since=1970-01-01T00:00:00\
             &pushed_before=1970-01-02T00:00:00"
        );
        let posted = page_request(GITHUB, "Y3Vyc29y", window).post.unwrap();
        let expect = r#"{"query":"query{x}","variables":{"after":"Y3Vyc29y","since":"1970-01-01T00:00:00Z"}}"#;
        assert_eq!(posted, expect);
        assert!(page_request(GITHUB, "", None).post.unwrap().contains(r#""after":null"#));
    }

    #[test]
    fn each_record_is_wrapped_as_a_response() {
        let check = |paging, cursor: &str, text: &str, next: Option<&str>, expect: &str| {
            let response = read(paging, cursor, text.as_bytes()).unwrap();
            assert_eq!(response.next.as_deref(), next);
            assert_eq!(String::from_utf8_lossy(&response.records[0].bytes), expect);
            response.records[0].name.clone()
        };
        let text = r#"{"startIndex":2,"totalResults":9,"vulnerabilities":[{"cve":{"id":"CVE-1","x":[ 1 ]}}]}"#;
        let one = r#"{"vulnerabilities":[{"cve":{"id":"CVE-1","x":[ 1 ]}}]}"#;
        assert_eq!(check(NVD, "2", text, Some("3"), one), "CVE-1.json");
        let text = r#"{"page":1,"pages":1,"total":1,"updates":[{"alias":"FEDORA-1"}]}"#;
        check(BODHI, "1", text, None, r#"{"updates":[{"alias":"FEDORA-1"}]}"#);
        let text = r#"{"data":{"securityAdvisories":{"pageInfo":{"hasNextPage":true,"endCursor":"b"},"nodes":[{"ghsaId":"GHSA-1"}]}}}"#;
        let one = r#"{"data":{"securityAdvisories":{"nodes":[{"ghsaId":"GHSA-1"}]}}}"#;
        check(GITHUB, "a", text, Some("b"), one);
    }

    #[test]
    fn describes_invalid_responses() {
        let check = |paging, cursor: &str, text: &str, expect: &str| {
            let error = read(paging, cursor, text.as_bytes()).unwrap_err();
            assert!(error.contains(expect), "{error}");
        };
        check(NVD, "0", "<html>", "web page");
        check(BODHI, "1", "{}", "expected JSON");
        let same = r#"{"startIndex":0,"totalResults":9,"vulnerabilities":[]}"#;
        check(NVD, "2000", same, "requested page 2000, but received page 0");
        check(GITHUB, "", r#"{"data":null,"errors":[{"message":"Bad credentials"}]}"#, "Bad cred");
    }
}
