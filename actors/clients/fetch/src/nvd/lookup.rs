//! Looks CVEs up by ID in NVD's API (<https://nvd.nist.gov/developers/vulnerabilities>), so that a
//! scan can rate its findings without the yearly files.

use super::Item;
use crate::content::{Base, ChangeArchive, Content};
use crate::http::{FetchError, FetchOutcome};
use crate::limits::{NVD_LOOKUP_IDS, NVD_REQUESTS, PAGE_BYTES};
use crate::site::{Site, blocking};
use futures::{StreamExt, TryStreamExt};
use kedge_feeds::source::NVD_LOOKUPS;
use kedge_sha256::Sha256;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Log4Shell, which every complete copy of NVD has.
const KNOWN_CVE: &str = "CVE-2021-44228";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    total_results: usize,
    vulnerabilities: Vec<Value>,
}

/// Returns the records of `cves` as changes to the earlier lookups, or `None` if the source does
/// not answer lookups.
pub(crate) async fn fetch(
    site: &Site<'_>,
    path: &str,
    cves: &BTreeSet<String>,
) -> Result<Option<Content>, FetchError> {
    let cves: Vec<&str> = cves.iter().map(String::as_str).collect();
    let requests: Vec<_> = cves.chunks(NVD_LOOKUP_IDS).map(|ids| batch(site, path, ids)).collect();
    let mut responses = futures::stream::iter(requests).buffered(NVD_REQUESTS);

    let mut records = Vec::new();
    while let Some(response) = responses.try_next().await? {
        let Some(batch) = response else { return Ok(None) };
        records.extend(batch);
    }

    let page = json!({"vulnerabilities": records}).to_string();
    let has_earlier = site.previous.iter().any(|input| input.document == NVD_LOOKUPS);
    let base = if has_earlier { Base::Segment } else { Base::Empty };
    let content = Content::new(hex::encode(Sha256::digest(&page)), page.len() as u64, base);

    let cache = site.cache.clone();
    let pack = move || {
        let mut archive = ChangeArchive::default();
        archive.add(&cache, "lookups.json", page.as_bytes())?;
        archive.finish()
    };
    Ok(Some(Content { changes: blocking(&site.base, pack).await?, ..content }))
}

/// An empty response means that all IDs are reserved only if the server returns a known CVE.
async fn batch(
    site: &Site<'_>,
    path: &str,
    cves: &[&str],
) -> Result<Option<Vec<Value>>, FetchError> {
    let Some(page) = request(site, path, cves).await? else { return Ok(None) };
    if page.vulnerabilities.is_empty() {
        let control = request(site, path, &[KNOWN_CVE]).await?;
        if control.is_none_or(|control| control.vulnerabilities.is_empty()) {
            return Ok(None);
        }
    }

    records(page, cves).map_err(|error| malformed(site, path, &error))
}

pub(super) fn malformed(site: &Site<'_>, path: &str, error: &serde_json::Error) -> FetchError {
    let what = format!("the response is not the expected JSON: {error}");
    FetchError::Content { place: site.base.join(path).to_string(), what }
}

async fn request(site: &Site<'_>, path: &str, cves: &[&str]) -> Result<Option<Page>, FetchError> {
    let place = site.base.join(&format!("{path}?cveIds={}", cves.join(",")));
    let bytes = match site.bytes(&place, PAGE_BYTES, None).await? {
        FetchOutcome::Fresh(bytes, _) => bytes,
        FetchOutcome::Absent | FetchOutcome::Unchanged => return Ok(None),
    };

    serde_json::from_slice(&bytes).map(Some).map_err(|error| malformed(site, path, &error))
}

/// Returns one record for each ID, or `None` if the server ignored the query, as a static mirror
/// does.
fn records(page: Page, cves: &[&str]) -> Result<Option<Vec<Value>>, serde_json::Error> {
    let Page { total_results, mut vulnerabilities } = page;
    if total_results != vulnerabilities.len() {
        return Ok(None);
    }

    let mut unanswered: BTreeSet<&str> = cves.iter().copied().collect();
    for item in &mut vulnerabilities {
        if !unanswered.remove(Item::deserialize(&*item)?.cve.id.as_str()) {
            return Ok(None);
        }

        // The findings of a binary must not depend on which CVEs earlier scans have looked up.
        if let Some(record) = item.get_mut("cve").and_then(Value::as_object_mut) {
            record.remove("configurations");
            record.remove("affected");
        }
    }

    // NVD omits reserved IDs. A placeholder distinguishes them from IDs that were never looked up.
    let descriptions = json!([{"lang": "en", "value": "NVD has no record of this CVE."}]);
    let placeholder = |id| json!({"cve": {"id": id, "descriptions": descriptions}});
    vulnerabilities.extend(unanswered.into_iter().map(placeholder));
    Ok(Some(vulnerabilities))
}
