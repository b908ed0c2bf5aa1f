//! NVD's feed files: one for each year, rebuilt daily, and one with the changes of the last eight days
//! (<https://nvd.nist.gov/vuln/data-feeds>). They have no rate limit, unlike the API.

pub(crate) mod lookup;

use crate::cache::{DriverCache, Note};
use crate::content::{Base, ChangeArchive, Content};
use crate::http::{FetchError, FetchOutcome};
use crate::limits::NVD_CHANGES_MS;
use crate::location::Location;
use crate::options::NvdSelection;
use crate::site::{Site, blocking};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::InputManifest;
use kedge_feeds::source::{NVD_FILES, NVD_FIRST_YEAR, nvd_document, nvd_year};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{self, BufReader};
use std::ops::RangeInclusive;
use std::path::PathBuf;

/// The file of recent changes, split by the year in the CVE ID.
pub(crate) struct RecentChanges {
    digest: String,
    newest: Option<Timestamp>,
    archives: BTreeMap<u16, PathBuf>,
}

#[derive(Deserialize)]
struct Item {
    cve: Cve,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cve {
    id: String,
    #[serde(default)]
    last_modified: String,
}

fn year_of(time: Timestamp) -> u16 {
    time.to_string().get(..4).and_then(|year| year.parse().ok()).unwrap_or(NVD_FIRST_YEAR)
}

fn year_of_input(input: &InputManifest) -> Option<u16> {
    input.document.strip_prefix(NVD_FILES)?.get(..4)?.parse().ok()
}

/// Returns true if the database was built from the files, so that a failure must not cause a full
/// download from the API. A forced sync may change the source.
pub(crate) fn has_files(site: &Site<'_>) -> bool {
    !site.options.force_shrink && site.stored.iter().any(|input| year_of_input(input).is_some())
}

/// Returns the years that the database has or a scan asks for, even if NVD has no file for them yet.
fn required_years(site: &Site<'_>) -> impl Iterator<Item = u16> {
    let selected =
        if let NvdSelection::Years(years) = &site.options.nvd { Some(years) } else { None };
    site.previous.iter().filter_map(year_of_input).chain(selected.into_iter().flatten().copied())
}

fn missing(place: &Location) -> FetchError {
    let what = "the file is missing, so NVD's data would be incomplete".into();
    FetchError::Content { place: place.to_string(), what }
}

impl RecentChanges {
    /// Fetches the file. Returns `None` if the source has no feed files.
    pub(crate) async fn fetch(site: &Site<'_>) -> Result<Option<Self>, FetchError> {
        let path = format!("{NVD_FILES}modified.json.gz");
        let note = match site.document(&path).await? {
            Some(note) => note,
            None if has_files(site) || site.has(&nvd_document(NVD_FIRST_YEAR)).await? => {
                let note = site.retry_if_absent(true, || site.document(&path)).await?;
                note.ok_or_else(|| missing(&site.base.join(&path)))?
            }
            None => return Ok(None),
        };

        let is_applied = |input: &InputManifest| input.digest == note.digest;
        if let Some(first) = site.previous.first()
            && site.is_complete
            && site.previous.iter().all(is_applied)
        {
            let (newest, archives) = (first.changed_until, BTreeMap::new());
            return Ok(Some(Self { digest: note.digest, newest, archives }));
        }
        let cache = site.cache.clone();
        let split = move || {
            let recent = Self::split(&cache, &note);
            if recent.is_err() {
                // Force an unconditional download next time, because a truncated response can have
                // a valid `ETag` or `Last-Modified` header.
                cache.invalidate(&note.digest)?;
            }
            recent
        };
        blocking(&site.base.join(&path), split).await.map(Some)
    }

    fn split(cache: &DriverCache, note: &Note) -> io::Result<Self> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let mut years: BTreeMap<u16, ChangeArchive> = BTreeMap::new();
        let (mut newest, mut result) = (None, Ok(()));
        let mut add = |raw: &str| {
            let Item { cve } = serde_json::from_str(raw).map_err(|it| invalid(it.to_string()))?;
            let year = nvd_year(&cve.id).ok_or_else(|| invalid("a record has no CVE ID".into()))?;
            newest = newest.max(cve.last_modified.parse().ok());
            let response = ["{\"vulnerabilities\":[", raw, "]}"].concat();
            let archive = years.entry(year).or_default();
            archive.add(cache, "change.json", response.as_bytes())
        };
        let mut body = BufReader::new(cache.open_body(&note.digest)?);
        let read = kedge_feeds::each_nvd_item(&mut body, &mut |raw| {
            if result.is_ok() {
                result = add(raw.get());
            }
        });
        read.map_err(|error| invalid(error.to_string())).and(result)?;
        let mut archives = BTreeMap::new();
        for (year, archive) in years {
            archives.extend(archive.finish()?.map(|path| (year, path)));
        }
        Ok(Self { digest: note.digest.clone(), newest, archives })
    }

    /// Returns the years to fetch, based on the data because the local clock may be wrong.
    pub(crate) fn years(&self, site: &Site<'_>) -> RangeInclusive<u16> {
        let years = required_years(site).chain(self.archives.keys().copied());
        NVD_FIRST_YEAR..=years.fold(year_of(self.newest.unwrap_or(site.now)), u16::max)
    }

    /// Fetches one year. If the file of recent changes covers the whole time since the previous
    /// segment was updated, only those changes are used.
    pub(crate) async fn year(
        &self,
        site: &Site<'_>,
        year: u16,
    ) -> Result<Option<Content>, FetchError> {
        let place = site.base.join(&nvd_document(year));
        let changes = self.archives.get(&year).cloned();
        let previous = site.previous_at(&place).filter(|previous| {
            let Some(until) = previous.changed_until else { return false };
            (0..NVD_CHANGES_MS).contains(&(self.newest.unwrap_or(until).0 - until.0))
        });
        let content = |base, bytes, changes| Content {
            changed_until: self.newest.or(previous.and_then(|it| it.changed_until)),
            changes,
            ..Content::new(self.digest.clone(), bytes, base)
        };
        if let Some(previous) = previous {
            let changes = changes.filter(|_| previous.digest != self.digest);
            return Ok(Some(content(Base::Segment, previous.bytes, changes)));
        }

        // The file for a new year is published only after that year's first CVEs. Until then, the
        // recent changes have all of them.
        let is_new_year = year > year_of(self.newest.unwrap_or(site.now).plus_ms(-NVD_CHANGES_MS));
        let download = || async {
            Ok(match site.download(&place, None).await? {
                FetchOutcome::Fresh(path, _) => Some(path),
                FetchOutcome::Absent | FetchOutcome::Unchanged => None,
            })
        };
        match site.retry_if_absent(!is_new_year, download).await? {
            Some(path) => {
                let bytes = std::fs::metadata(&path).map_or(0, |file| file.len());
                Ok(Some(content(Base::Download { path, key: place.key() }, bytes, changes)))
            }
            None if is_new_year => {
                let is_listed = changes.is_some() || required_years(site).any(|it| it == year);
                Ok(is_listed.then(|| content(Base::Empty, 0, changes)))
            }
            None => Err(missing(&place)),
        }
    }
}
