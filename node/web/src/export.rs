//! Downloads all rows of an API list as CSV, with one column for each field.

use crate::client::{Client, forward_query};
use crate::limits::{EXPORT_PAGE_ROWS, EXPORT_ROWS_MAX};
use crate::page::PageError;
use crate::pages::packages::search_warnings;
use crate::response::{set, with_headers};
use crate::words::number;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};
use kedge_api::anchore::content::GetImageSbomNativeJson;
use kedge_api::anchore::search::{LookedAt, QueryImagesByPackage};
use kedge_api::kedge::assets::ListAssets;
use kedge_api::kedge::exceptions::ListExceptions;
use kedge_api::kedge::finding_list::ListFindings;
use kedge_api::kedge::images::SearchImages;
use kedge_api::kedge::packages::SearchPackages;
use kedge_api::kedge::waivers::{ListWaivers, WAIVER_PAGE_MAX};
use kedge_api::kedge::workloads::ListWorkloads;
use kedge_api::operation::{Operation as _, Request};
use kedge_api::routes::Route;
use kedge_rest::{Body, Response};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Prefix that precedes the list's API path.
pub(crate) const PATH: &str = "/export";

/// A list that can be exported.
struct List {
    route: &'static Route,
    /// Name of the downloaded file, without its extension.
    name: &'static str,
    paging: Paging,
    /// The other columns follow in alphabetical order.
    first_columns: &'static [&'static str],
}

/// How a list's page leads to the next one.
#[derive(Clone, Copy)]
enum Paging {
    /// The response has all rows.
    None,
    /// `next_offset` is the `offset` of the next page.
    Offset,
    /// The pages have an `offset`, but report only the total.
    Total,
    /// `next` is the `after` of the next page.
    Cursor,
    /// `next_page` is the number of the next page.
    Number,
}

static LISTS: [List; 9] = [
    List {
        route: ListFindings::ROUTE,
        name: "findings",
        paging: Paging::Offset,
        first_columns: &["key", "vulnerability.id", "package.name", "asset.name"],
    },
    List {
        route: ListAssets::ROUTE,
        name: "assets",
        paging: Paging::Offset,
        first_columns: &["name", "kind", "verdict"],
    },
    List {
        route: ListWorkloads::ROUTE,
        name: "workloads",
        paging: Paging::Offset,
        first_columns: &["cluster", "namespace", "kind", "name", "verdict"],
    },
    List {
        route: ListExceptions::ROUTE,
        name: "exceptions",
        paging: Paging::None,
        first_columns: &["id"],
    },
    List {
        route: ListWaivers::ROUTE,
        name: "waivers",
        paging: Paging::Total,
        first_columns: &["id", "status", "subject", "scope", "author", "reason"],
    },
    List {
        route: GetImageSbomNativeJson::ROUTE,
        name: "packages",
        paging: Paging::None,
        first_columns: &["name", "version", "kind", "purl"],
    },
    List {
        route: SearchPackages::ROUTE,
        name: "packages",
        paging: Paging::Cursor,
        first_columns: &["name", "version", "type", "image_count", "source_count", "sources.name"],
    },
    List {
        route: QueryImagesByPackage::ROUTE,
        name: "images",
        paging: Paging::Number,
        first_columns: &["image.tag_history.full_tag", "packages.name", "packages.version"],
    },
    List {
        route: SearchImages::ROUTE,
        name: "images",
        paging: Paging::Cursor,
        first_columns: &["image_detail.full_tag", "image_digest"],
    },
];

impl List {
    /// Returns the list whose route matches `path`. A path parameter matches any one segment.
    fn find(path: &str) -> Option<&'static Self> {
        LISTS.iter().find(|list| {
            let patterns = list.route.path.split('/');
            let segments = path.split('/');

            patterns.clone().count() == segments.clone().count()
                && patterns
                    .zip(segments)
                    .all(|(pattern, segment)| pattern.starts_with('{') || pattern == segment)
        })
    }
}

#[derive(Deserialize)]
struct ListPage {
    #[serde(alias = "exceptions", alias = "images", alias = "packages", alias = "waivers")]
    rows: Vec<Value>,
    #[serde(default, alias = "total")]
    row_count: u64,
    next_offset: Option<u64>,
    next: Option<String>,
    next_page: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(default, alias = "kedge_looked_at")]
    looked_at: LookedAt,
    #[serde(default)]
    unsearched_source_count: u64,
}

impl Paging {
    /// Returns the query parameter that selects the page after `page`, which ends with the row `end`.
    fn next(self, page: ListPage, end: u64) -> Option<(String, String)> {
        let has_rows = !page.rows.is_empty();
        let (name, value) = match self {
            Self::None => return None,
            Self::Offset => ("offset", page.next_offset.filter(|_| has_rows)?.to_string()),
            Self::Total => {
                ("offset", (has_rows && end < page.row_count).then_some(end)?.to_string())
            }
            Self::Cursor => ("after", page.next?),
            Self::Number => ("page", page.next_page.filter(|number| !number.is_empty())?),
        };

        Some((name.to_owned(), value))
    }
}

fn parse(page: &[u8]) -> Result<ListPage, PageError> {
    serde_json::from_slice(page).map_err(|error| {
        PageError::new(StatusCode::BAD_GATEWAY, format!("The API response is invalid: {error}."))
    })
}

/// Adds the cells of a value. A nested field has a name such as `package.version`.
fn flatten(name: &str, value: &Value, cells: &mut BTreeMap<String, String>) {
    let text = match value {
        Value::Object(fields) => {
            for (field, value) in fields {
                flatten(format!("{name}.{field}").trim_start_matches('.'), value, cells);
            }
            return;
        }
        Value::Array(items) => return items.iter().for_each(|item| flatten(name, item, cells)),
        Value::Null => return,
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    };
    if let Some(cell) = cells.get_mut(name) {
        cell.extend(["; ", &text]);
    } else {
        // Spreadsheets evaluate text that starts like a formula.
        let is_formula = value.is_string() && text.starts_with(['=', '+', '-', '@', '\t', '\r']);
        cells.insert(name.to_owned(), if is_formula { format!("'{text}") } else { text });
    }
}

/// Calls `visit` with the cells of each row. Only one page is held in parsed form at a time.
fn for_each_row(
    pages: &[Vec<u8>],
    mut visit: impl FnMut(BTreeMap<String, String>),
) -> Result<(), PageError> {
    for page in pages {
        for row in parse(page)?.rows {
            let mut cells = BTreeMap::new();
            flatten("", &row, &mut cells);
            visit(cells);
        }
    }
    Ok(())
}

/// Returns a heading for each reason why rows may be missing.
///
/// CSV has no comments. The heading of an empty column adds no row, and also appears in a file without rows.
fn warning_headings(pages: &[Vec<u8>]) -> Result<Vec<String>, PageError> {
    let mut warnings = Vec::new();
    for page in pages {
        let page = parse(page)?;
        let mut page_warnings = page.warnings;
        page_warnings.extend(search_warnings(page.looked_at, page.unsearched_source_count));

        // Each page repeats the warnings, with counts that may have changed.
        if page_warnings.len() > warnings.len() {
            warnings = page_warnings;
        }
    }

    Ok(warnings.iter().map(|text| format!("Warning: {text}")).collect())
}

fn to_csv(pages: &[Vec<u8>], first: &[&str]) -> Result<Vec<u8>, PageError> {
    const IN_MEMORY: &str = "all records have the same length, and writing to memory cannot fail";
    let mut names = BTreeSet::new();
    for_each_row(pages, |cells| names.extend(cells.into_keys()))?;

    let headings = warning_headings(pages)?;
    let warnings = headings.iter().map(String::as_str);
    let others = names.iter().map(String::as_str).filter(|name| !first.contains(name));
    let columns: Vec<&str> = first.iter().copied().chain(warnings).chain(others).collect();

    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(&columns).expect(IN_MEMORY);
    for_each_row(pages, |cells| {
        let record = columns.iter().map(|name| cells.get(*name).map_or("", String::as_str));
        writer.write_record(record).expect(IN_MEMORY);
    })?;
    Ok(writer.into_inner().expect(IN_MEMORY))
}

async fn fetch_pages(
    client: &Client,
    mut first: Request,
    paging: Paging,
) -> Result<Vec<Vec<u8>>, PageError> {
    let limit = match paging {
        Paging::None => return Ok(vec![client.fetch(first).await?]),
        Paging::Total => WAIVER_PAGE_MAX.to_string(),
        Paging::Offset | Paging::Cursor | Paging::Number => EXPORT_PAGE_ROWS.to_string(),
    };
    first.query.retain(|(name, _)| !["offset", "after", "page", "limit"].contains(&name.as_str()));
    first.query.push(("limit".to_owned(), limit));

    let mut pages = Vec::new();
    let mut fetched_count = 0;
    let mut request = first.clone();
    loop {
        let bytes = client.fetch(request).await?;
        let page = parse(&bytes)?;
        pages.push(bytes);

        // Some lists report no total.
        fetched_count += page.rows.len() as u64;
        if page.row_count.max(fetched_count) > EXPORT_ROWS_MAX {
            return Err(too_many_rows(page.row_count));
        }

        let Some(position) = paging.next(page, fetched_count) else { return Ok(pages) };
        request = first.clone();
        request.query.push(position);
    }
}

fn too_many_rows(total: u64) -> PageError {
    let size = if total > EXPORT_ROWS_MAX { number(total) } else { "too many".to_owned() };
    let limit = number(EXPORT_ROWS_MAX);

    PageError::invalid(&format!(
        "The list has {size} rows, and an export can have {limit}. Add a filter, or create a report."
    ))
}

pub(crate) async fn answer(
    client: &Client,
    path: &str,
    query: Option<&str>,
) -> Result<Response, PageError> {
    let list = List::find(path).ok_or_else(PageError::not_found)?;

    let segments = path.split('/').skip(1).map(str::to_owned).collect();
    let request = Request { route: list.route, path: segments, query: Vec::new(), body: None };
    let request = forward_query(request, query);
    let pages = fetch_pages(client, request, list.paging).await?;

    let csv = kedge_task::spawn_blocking(move || to_csv(&pages, list.first_columns)).await;
    let csv = csv.map_err(|_| PageError::new(StatusCode::BAD_GATEWAY, "The export failed."))?;

    let mut response = Response::new(Body::from(csv?));
    set(&mut response, CONTENT_TYPE, "text/csv; charset=utf-8");
    set(&mut response, CACHE_CONTROL, "no-store");
    let disposition = format!("attachment; filename=\"{}.csv\"", list.name);
    let disposition = HeaderValue::from_str(&disposition).expect("the listed names are ASCII");
    response.headers_mut().insert(CONTENT_DISPOSITION, disposition);
    Ok(with_headers(response))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_path_of_a_list_is_exported() {
        let name = |path| List::find(path).map(|list| list.name);

        assert_eq!(name("/kedge/v1/waivers"), Some("waivers"));
        assert_eq!(name("/v2/images/sha256:ab/sboms/native-json"), Some("packages"));
        assert_eq!(name("/v2/images/sha256:ab/sboms/spdx-json"), None);
        assert_eq!(name("/kedge/v1/waivers/1"), None);
        assert_eq!(name("/kedge/v1"), None);
    }

    #[test]
    fn each_kind_of_paging_continues_until_the_last_page() {
        let cases = [
            (Paging::Offset, json!({"rows": [{}], "next_offset": 7}), Some("offset=7")),
            (Paging::Offset, json!({"rows": [{}], "next_offset": null}), None),
            (Paging::Total, json!({"waivers": [{}], "total": 8}), Some("offset=7")),
            (Paging::Total, json!({"waivers": [{}], "total": 7}), None),
            (Paging::Cursor, json!({"packages": [{}], "next": "a"}), Some("after=a")),
            (Paging::Cursor, json!({"packages": [{}]}), None),
            (Paging::Number, json!({"images": [{}], "next_page": "2"}), Some("page=2")),
            (Paging::Number, json!({"images": [{}], "next_page": ""}), None),
        ];

        for (paging, response, expected) in cases {
            let page = parse(response.to_string().as_bytes()).unwrap();
            let next = paging.next(page, 7).map(|(name, value)| format!("{name}={value}"));

            assert_eq!(next.as_deref(), expected, "{response}");
        }
    }

    #[test]
    fn an_incomplete_list_has_a_warning_in_its_header() {
        let partial = json!({"indexed": 20, "images": 3000});
        let indexing = "name,\"Warning: 20 of 3,000 images have been searched so far. \
                        The rest are still being indexed.\"\n";
        let unsearched = "name,Warning: Sources and SBOMs not searched: 2. \
                          They are unreadable or not indexed yet.\n";
        let cases = [
            (json!({"packages": [], "looked_at": partial}), indexing),
            (json!({"images": [], "kedge_looked_at": partial}), indexing),
            (json!({"packages": [], "unsearched_source_count": 2}), unsearched),
            (json!({"rows": [], "warnings": ["A.", "B."]}), "name,Warning: A.,Warning: B.\n"),
            (json!({"images": [], "looked_at": {"indexed": 3, "images": 3}}), "name\n"),
        ];

        for (response, expected) in cases {
            let csv = to_csv(&[response.to_string().into_bytes()], &["name"]).unwrap();

            assert_eq!(String::from_utf8(csv).unwrap(), expected, "{response}");
        }
    }

    #[test]
    fn a_warning_of_later_pages_appears_once_and_adds_no_row() {
        let pages = [
            json!({"rows": [{"name": "a", "risk": 1}]}),
            json!({"rows": [{"name": "b"}], "warnings": ["9 pending."]}),
            json!({"rows": [{"name": "c"}], "warnings": ["8 pending."]}),
        ];
        let pages = pages.map(|page| page.to_string().into_bytes());

        let csv = String::from_utf8(to_csv(&pages, &["name"]).unwrap()).unwrap();

        assert_eq!(csv, "name,Warning: 9 pending.,risk\na,,1\nb,,\nc,,\n");
    }

    #[test]
    fn every_field_is_a_column_and_text_is_never_a_formula() {
        let page = |row: Value| json!({"rows": [row], "row_count": 2}).to_string().into_bytes();
        let pages = [
            page(json!({"name": "=1+1", "images": [{"id": "a"}, {"id": "b"}], "risk": -1})),
            page(json!({"name": "a,\"b\"", "due": {"days": 3}, "risk": null})),
        ];
        assert_eq!(
            String::from_utf8(to_csv(&pages, &["name"]).unwrap()).unwrap(),
            "name,due.days,images.id,risk\n'=1+1,,a; b,-1\n\"a,\"\"b\"\"\",3,,\n"
        );
    }
}
