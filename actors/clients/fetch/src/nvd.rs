//! NVD's feed files: one for each year, rebuilt daily, and one with the changes of the last eight days
//! (<https://nvd.nist.gov/vuln/data-feeds>). They have no rate limit, unlike the API.

pub(crate) mod copy;
pub(crate) mod exploited;
pub(crate) mod latest;
pub(crate) mod lookup;

use crate::cache::{DriverCache, Note};
use crate::content::{Base, ChangeArchive, Content};
use crate::guard::check_copy;
use crate::http::{FetchError, FetchOutcome};
use crate::limits::{NVD_CHANGES_AGE_MS, NVD_CHANGES_MS, PUBLIC_COPY_AGE_MS};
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

/// NVD rebuilds its yearly files daily.
const YEAR_FILE_AGE_MS: i64 = 86_400_000;

/// The file of recent changes, split by the year in the CVE ID.
pub(crate) struct RecentChanges {
    digest: String,
    newest: Option<Timestamp>,
    archives: BTreeMap<u16, PathBuf>,
    /// False if some or all of the changes are missing, so that they make no year more current.
    is_complete: bool,
    /// When NVD built the file, if it states that.
    built: Option<Timestamp>,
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

fn changes_path() -> String {
    format!("{NVD_FILES}modified.json.gz")
}

fn as_response(item: &str) -> String {
    ["{\"vulnerabilities\":[", item, "]}"].concat()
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

/// Returns a year's segment if it can be updated. NVD and its public copy continue each other's data.
fn previous_year<'a>(site: &Site<'a>, year: u16) -> Option<&'a InputManifest> {
    let options = site.options;
    let publisher = options.second_base(site.source).unwrap_or_else(|| options.base(site.source));
    let copy = options.public_copy_of(site.source).map(|base| base.join(&copy::file_name(year)));

    site.previous_at(&publisher.join(&nvd_document(year))).or_else(|| site.previous_at(&copy?))
}

/// Returns the content of a year about which a source has no newer data.
fn kept(previous: &InputManifest) -> Content {
    Content {
        changed_until: previous.changed_until,
        current_at: Some(previous.fetched),
        ..Content::new(previous.digest.clone(), previous.bytes, Base::Segment)
    }
}

fn missing(place: &Location) -> FetchError {
    let what = "the file is missing, so NVD's data would be incomplete".into();
    FetchError::Content { place: place.to_string(), what }
}

pub(crate) fn has_stalled(time: Timestamp, now: Timestamp) -> bool {
    time.plus_ms(NVD_CHANGES_AGE_MS) < now
}

/// A broken file has no time. Reading its records reports the cause.
async fn build_time(site: &Site<'_>, note: &Note) -> Option<Timestamp> {
    let cache = site.cache.clone();
    let digest = note.digest.clone();
    let read = move || {
        let mut body = BufReader::new(cache.open_body(&digest)?);
        kedge_feeds::nvd_build_time(&mut body).map_err(io::Error::other)
    };

    blocking(&site.base, read).await.ok().flatten()
}

impl RecentChanges {
    /// Fetches the file. Returns `None` if the source has no feed files.
    pub(crate) async fn fetch(site: &Site<'_>) -> Result<Option<Self>, FetchError> {
        let path = changes_path();
        let note = match site.document(&path).await? {
            Some(note) => note,
            None if has_files(site) || site.has(&nvd_document(NVD_FIRST_YEAR)).await? => {
                let note = site.retry_if_absent(true, || site.document(&path)).await?;
                note.ok_or_else(|| missing(&site.base.join(&path)))?
            }
            None => return Ok(None),
        };

        let built = build_time(site, &note).await;
        let is_applied = |input: &InputManifest| input.digest == note.digest;
        if let Some(first) = site.previous.first()
            && site.is_complete
            && site.previous.iter().all(is_applied)
        {
            let (newest, archives) = (first.changed_until, BTreeMap::new());
            return Ok(Some(Self {
                digest: note.digest,
                newest,
                archives,
                is_complete: true,
                built,
            }));
        }

        // NVD has served an empty file for days. Years that are up to a day old are better than none.
        let lacks_years = !site.is_complete || site.previous.is_empty();
        match Self::read(site, &path, note, None).await {
            Err(error @ FetchError::Content { .. })
                if lacks_years && site.has(&nvd_document(NVD_FIRST_YEAR)).await? =>
            {
                tracing::warn!(%error, "using NVD's yearly files without the recent changes");
                Ok(Some(Self {
                    digest: "0".repeat(64),
                    newest: None,
                    archives: BTreeMap::new(),
                    is_complete: false,
                    built: None,
                }))
            }
            result => result.map(|changes| Some(Self { built, ..changes })),
        }
    }

    async fn read(
        site: &Site<'_>,
        path: &str,
        note: Note,
        checksum: Option<String>,
    ) -> Result<Self, FetchError> {
        let cache = site.cache.clone();
        let split = move || {
            let recent = Self::split(&cache, &note, checksum.as_deref());
            if recent.is_err() {
                // Force an unconditional download next time, because a truncated response can have
                // a valid `ETag` or `Last-Modified` header.
                cache.invalidate(&note.digest)?;
            }
            recent
        };
        blocking(&site.base.join(path), split).await
    }

    fn split(cache: &DriverCache, note: &Note, checksum: Option<&str>) -> io::Result<Self> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let mut years: BTreeMap<u16, ChangeArchive> = BTreeMap::new();
        let (mut newest, mut result) = (None, Ok(()));
        let mut add = |raw: &str| {
            let Item { cve } = serde_json::from_str(raw).map_err(|it| invalid(it.to_string()))?;
            let year = nvd_year(&cve.id).ok_or_else(|| invalid("a record has no CVE ID".into()))?;
            newest = newest.max(cve.last_modified.parse().ok());
            let archive = years.entry(year).or_default();
            archive.add(cache, "change.json", as_response(raw).as_bytes())
        };
        let mut body = BufReader::new(cache.open_body(&note.digest)?);
        let read = kedge_feeds::each_nvd_item(&mut body, &mut |raw| {
            if result.is_ok() {
                result = add(raw);
            }
        });
        let copy = read.map_err(|error| invalid(error.to_string()))?;
        result?;
        if let Some(checksum) = checksum {
            check_copy(copy.as_ref(), checksum, None).map_err(invalid)?;
        }

        Self::new(note.digest.clone(), newest, years)
    }

    fn new(
        digest: String,
        newest: Option<Timestamp>,
        years: BTreeMap<u16, ChangeArchive>,
    ) -> io::Result<Self> {
        let mut archives = BTreeMap::new();
        for (year, archive) in years {
            archives.extend(archive.finish()?.map(|path| (year, path)));
        }
        Ok(Self { digest, newest, archives, is_complete: true, built: None })
    }

    /// Returns the years to fetch, based on the data because the local clock may be wrong.
    pub(crate) fn years(&self, site: &Site<'_>) -> RangeInclusive<u16> {
        let years = required_years(site).chain(self.archives.keys().copied());
        NVD_FIRST_YEAR..=years.fold(year_of(self.newest.unwrap_or(site.now)), u16::max)
    }

    /// Returns the time until which a year with these changes is current, unless that is now.
    fn current_at(&self, site: &Site<'_>, previous: Option<&InputManifest>) -> Option<Timestamp> {
        if !self.is_complete {
            return Some(site.now.plus_ms(-YEAR_FILE_AGE_MS));
        }

        let built = self.built.filter(|time| has_stalled(*time, site.now))?;
        Some(built).max(self.newest).max(previous.map(|input| input.fetched))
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
        let previous = previous_year(site, year).filter(|previous| {
            let Some(until) = previous.changed_until else { return false };
            (-PUBLIC_COPY_AGE_MS..NVD_CHANGES_MS)
                .contains(&(self.newest.unwrap_or(until).0 - until.0))
        });

        // The copy is made from NVD's API, which can be ahead of the files.
        let is_ahead = |it: &&InputManifest| {
            !self.is_complete || self.newest.is_some() && it.changed_until > self.newest
        };
        if let Some(previous) = previous.filter(is_ahead) {
            let changes = changes.filter(|_| !self.is_complete);
            return Ok(Some(Content { changes, ..kept(previous) }));
        }

        let current_at = self.current_at(site, previous);
        let content = |base, bytes, changes| Content {
            changed_until: self.newest.or(previous.and_then(|it| it.changed_until)).or(current_at),
            current_at,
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
