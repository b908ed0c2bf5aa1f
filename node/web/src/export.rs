//! Downloads all rows of an API list as CSV, with one column for each field.

use crate::client::{Client, forward_query};
use crate::limits::{EXPORT_PAGE_ROWS, EXPORT_ROWS_MAX};
use crate::page::PageError;
use crate::response::{set, with_headers};
use crate::words::number;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};
use kedge_api::kedge::waivers::WAIVER_PAGE_MAX;
use kedge_api::operation::Request;
use kedge_api::routes::{self, Method};
use kedge_rest::{Body, Response};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Prefix that precedes the list's API path.
pub(crate) const PATH: &str = "/export";

/// The API paths of the lists, each with whether it has pages and with its first columns.
const LISTS: [(&str, bool, &[&str]); 6] = [
    ("/kedge/v1/findings", true, &["key", "vulnerability.id", "package.name", "asset.name"]),
    ("/kedge/v1/assets", true, &["name", "kind", "verdict"]),
    ("/kedge/v1/workloads", true, &["cluster", "namespace", "kind", "name", "verdict"]),
    ("/kedge/v1/exceptions", false, &["id"]),
    (WAIVERS, true, &["id", "status", "subject", "scope", "author", "reason"]),
    (IMAGE_PACKAGES, false, &["name", "version", "kind", "purl"]),
];
const WAIVERS: &str = "/kedge/v1/waivers";
const IMAGE_PACKAGES: &str = "/v2/images/{image_digest}/sboms/native-json";

#[derive(Deserialize)]
struct ListPage {
    #[serde(alias = "exceptions", alias = "packages", alias = "waivers")]
    rows: Vec<Value>,
    #[serde(default, alias = "total")]
    row_count: u64,
    next_offset: Option<u64>,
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

fn to_csv(pages: &[Vec<u8>], first: &[&str]) -> Result<Vec<u8>, PageError> {
    const IN_MEMORY: &str = "all records have the same length, and writing to memory cannot fail";
    let mut names = BTreeSet::new();
    for_each_row(pages, |cells| names.extend(cells.into_keys()))?;
    let others = names.iter().map(String::as_str).filter(|name| !first.contains(name));
    let columns: Vec<&str> = first.iter().copied().chain(others).collect();
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(&columns).expect(IN_MEMORY);
    for_each_row(pages, |cells| {
        let record = columns.iter().map(|name| cells.get(*name).map_or("", String::as_str));
        writer.write_record(record).expect(IN_MEMORY);
    })?;
    Ok(writer.into_inner().expect(IN_MEMORY))
}

async fn fetch_pages(client: &Client, list: &Request) -> Result<Vec<Vec<u8>>, PageError> {
    let has_waivers = list.route.path == WAIVERS;
    let limit =
        if has_waivers { WAIVER_PAGE_MAX.to_string() } else { EXPORT_PAGE_ROWS.to_string() };

    let (mut pages, mut offset) = (Vec::new(), Some(0));
    while let Some(current) = offset {
        let mut request = list.clone();
        request.query.retain(|(name, _)| name != "offset" && name != "limit");
        request.query.push(("offset".to_owned(), current.to_string()));
        request.query.push(("limit".to_owned(), limit.clone()));
        let bytes = client.fetch(request).await?;
        let page = parse(&bytes)?;
        if page.row_count > EXPORT_ROWS_MAX {
            return Err(PageError::invalid(&format!(
                "The list has {} rows, and an export can have {}. Add a filter, or create a report.",
                number(page.row_count),
                number(EXPORT_ROWS_MAX)
            )));
        }

        // The list of waivers has only a total.
        let end = current + page.rows.len() as u64;
        let next = page.next_offset.or((has_waivers && end < page.row_count).then_some(end));
        offset = next.filter(|next| *next > current);
        pages.push(bytes);
    }
    Ok(pages)
}

pub(crate) async fn answer(
    client: &Client,
    path: &str,
    query: Option<&str>,
) -> Result<Response, PageError> {
    let is_sbom =
        path.starts_with("/v2/images/") && path.split('/').skip(4).eq(["sboms", "native-json"]);
    let pattern = if is_sbom { IMAGE_PACKAGES } else { path };
    let list = LISTS.into_iter().find(|(own, ..)| *own == pattern);
    let route = routes::all().find(|route| route.path == pattern && route.method == Method::Get);
    let ((_, has_pages, first), route) = list.zip(route).ok_or_else(PageError::not_found)?;
    let segments: Vec<String> = path.split('/').skip(1).map(str::to_owned).collect();
    let name = if is_sbom { "packages" } else { segments[segments.len() - 1].as_str() };
    let disposition = format!("attachment; filename=\"{name}.csv\"");
    let request = Request { route, path: segments, query: Vec::new(), body: None };
    let request = forward_query(request, query);
    let pages = match has_pages {
        true => fetch_pages(client, &request).await?,
        false => vec![client.fetch(request).await?],
    };
    let csv = kedge_task::spawn_blocking(move || to_csv(&pages, first)).await;
    let csv = csv.map_err(|_| PageError::new(StatusCode::BAD_GATEWAY, "The export failed."))?;
    let mut response = Response::new(Body::from(csv?));
    set(&mut response, CONTENT_TYPE, "text/csv; charset=utf-8");
    set(&mut response, CACHE_CONTROL, "no-store");
    let disposition = HeaderValue::from_str(&disposition).expect("the listed paths are ASCII");
    response.headers_mut().insert(CONTENT_DISPOSITION, disposition);
    Ok(with_headers(response))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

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
