//! The changes since the public copy's daily release. NVD's API returns just these, which is about a
//! sixteenth of its file of recent changes.

use super::RecentChanges;
use crate::cache::DriverCache;
use crate::content::ChangeArchive;
use crate::http::FetchOutcome;
use crate::limits::{NVD_REQUESTS, PAGE_BYTES};
use crate::location::Location;
use crate::pages::OVERLAP_MS;
use crate::pages::api::{self, Record};
use crate::site::{Site, blocking};
use kedge_feeds::source::{Paging, nvd_year};
use kedge_sha256::Sha256;
use std::collections::BTreeMap;
use std::io;

/// Returns `None` unless the API delivers all changes. The file is then the next source.
pub(crate) async fn fetch(site: &Site<'_>, paging: Paging) -> Option<RecentChanges> {
    let Location::Web(_) = site.base else { return None };

    // The overlap includes the newest stored record, so an empty response is a fault.
    let records = changed_records(site, paging).await.filter(|records| !records.is_empty())?;

    let cache = site.cache.clone();
    blocking(&site.base, move || split(&cache, &records)).await.ok()
}

/// Returns the records by name, because a record that changes between two requests can be on both pages.
async fn changed_records(site: &Site<'_>, paging: Paging) -> Option<BTreeMap<String, Record>> {
    let years = site.previous.iter().filter(|it| site.options.selects(site.source, &it.document));
    let since = years.filter_map(|year| year.changed_until).min()?.plus_ms(-OVERLAP_MS);
    let [window] = api::windows(paging, since, site.now)?[..] else { return None };

    let mut records = BTreeMap::new();
    let mut cursor = api::first(paging).to_owned();
    for _ in 0..NVD_REQUESTS {
        let place = site.base.join(&api::page_request(paging, &cursor, Some(window)).path);
        let Ok(FetchOutcome::Fresh(bytes, _)) = site.bytes(&place, PAGE_BYTES, None).await else {
            return None;
        };

        // A static mirror ignores the query.
        let page =
            api::read(paging, &cursor, &bytes).ok().filter(|it| !it.is_older_than(window))?;
        records.extend(page.records.into_iter().map(|record| (record.name.clone(), record)));

        let Some(next) = page.next else { return Some(records) };
        cursor = next;
    }
    None
}

fn split(cache: &DriverCache, records: &BTreeMap<String, Record>) -> io::Result<RecentChanges> {
    let mut years: BTreeMap<u16, ChangeArchive> = BTreeMap::new();
    let mut digest = Sha256::new();

    for (name, record) in records {
        let year = nvd_year(name.trim_end_matches(".json")).ok_or(io::ErrorKind::InvalidData)?;
        years.entry(year).or_default().add(cache, "change.json", &record.bytes)?;
        digest.update(&record.bytes);
    }

    let newest = records.values().filter_map(|record| record.changed).max();
    RecentChanges::new(hex::encode(digest.finalize()), newest, years)
}
