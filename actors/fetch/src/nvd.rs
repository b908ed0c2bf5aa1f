//! NVD's feed files: one for each year, rebuilt daily, and one with the changes of the last eight days
//! (<https://nvd.nist.gov/vuln/data-feeds>). They have no rate limit, unlike the API.

use crate::cache::{DriverCache, Note};
use crate::content::{Base, ChangeArchive, Content};
use crate::http::{FetchError, FetchOutcome};
use crate::limits::NVD_CHANGES_MS;
use crate::site::{Site, blocking};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::InputManifest;
use kedge_feeds::source::NVD_FILES;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{self, BufReader};
use std::ops::RangeInclusive;
use std::path::PathBuf;

/// The file for 2002 also includes the CVEs since 1999.
const FIRST_YEAR: u16 = 2002;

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

/// Returns the path of a year's file.
pub(crate) fn document(year: u16) -> String {
    format!("{NVD_FILES}{year}.json.gz")
}

fn year_of(time: Timestamp) -> u16 {
    time.to_string().get(..4).and_then(|year| year.parse().ok()).unwrap_or(FIRST_YEAR)
}

fn year_of_input(input: &InputManifest) -> Option<u16> {
    input.document.strip_prefix(NVD_FILES)?.get(..4)?.parse().ok()
}

impl RecentChanges {
    /// Fetches the file. Returns `None` if the source has no feed files.
    pub(crate) async fn fetch(site: &Site<'_>) -> Result<Option<Self>, FetchError> {
        let path = format!("{NVD_FILES}modified.json.gz");
        let Some(note) = site.document(&path).await? else { return Ok(None) };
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
            let year = cve.id.get(4..8).and_then(|year| year.parse::<u16>().ok());
            let year = year.filter(|year| *year < 2100);
            let year = year.ok_or_else(|| invalid("a record has no CVE ID".into()))?;
            newest = newest.max(cve.last_modified.parse().ok());
            let response = ["{\"vulnerabilities\":[", raw, "]}"].concat();
            let archive = years.entry(year.max(FIRST_YEAR)).or_default();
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
        let known = site.previous.iter().filter_map(year_of_input);
        let years = known.chain(self.archives.keys().copied());
        FIRST_YEAR..=years.fold(year_of(self.newest.unwrap_or(site.now)), u16::max)
    }

    /// Fetches one year. If the file of recent changes covers the whole time since the previous
    /// segment was updated, only those changes are used.
    pub(crate) async fn year(
        &self,
        site: &Site<'_>,
        year: u16,
    ) -> Result<Option<Content>, FetchError> {
        let place = site.base.join(&document(year));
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
        match site.download(&place, None).await? {
            FetchOutcome::Fresh(path, _) => {
                let bytes = std::fs::metadata(&path).map_or(0, |file| file.len());
                Ok(Some(content(Base::Download { path, key: place.key() }, bytes, changes)))
            }
            // The file for a new year is published only after that year's first CVEs.
            FetchOutcome::Absent | FetchOutcome::Unchanged if year == *self.years(site).end() => {
                Ok(changes.map(|changes| content(Base::Empty, 0, Some(changes))))
            }
            FetchOutcome::Absent | FetchOutcome::Unchanged => {
                let what = "the file is missing, so NVD's data would be incomplete".into();
                Err(FetchError::Content { place: place.to_string(), what })
            }
        }
    }
}
