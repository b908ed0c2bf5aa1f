//! Downloads a paginated API into one archive. Each member is one record, wrapped as a response
//! that contains only that record: `{"vulnerabilities":[…]}`, `{"updates":[…]}`.
//!
//! The first fetch downloads all pages and resumes if it is interrupted. Later fetches request only
//! the changes. `api` builds the requests and parses the responses of each API.

pub(crate) mod api;

use crate::cache::{Note, Validators, read_json, write_json};
use crate::http::{FetchError, FetchOutcome};
use crate::limits::{PAGE_BYTES, PAGES, PAGES_AGE_MS};
use crate::location::Location;
use crate::records::{Sorter, merge};
use crate::site::{Site, blocking};
pub(crate) use api::path;
use api::{PageResponse, Window, windows};
use kedge_artifact::time::Timestamp;
use kedge_feeds::source::Paging;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Overlap with the previous update, because records appear in the API later than their timestamps
/// suggest.
pub(crate) const OVERLAP_MS: i64 = 15 * 60_000;

/// The progress of a full download, stored next to the pages.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Progress {
    begun: Timestamp,
    /// Cursors of the downloaded pages, in order, followed by that of the next page.
    cursors: Vec<String>,
    /// The first request. Pages that were downloaded with a different query cannot be reused.
    #[serde(default)]
    query: String,
}

/// The downloader for one paginated API.
pub(crate) struct Pages<'a> {
    site: &'a Site<'a>,
    paging: Paging,
}

impl<'a> Pages<'a> {
    pub(crate) fn new(site: &'a Site<'a>, paging: Paging) -> Self {
        Self { site, paging }
    }

    /// Updates the archive in the cache and returns it. Returns `None` if the API does not exist.
    pub(crate) async fn current(&self) -> Result<Option<Note>, FetchError> {
        let cached = self.site.cache.note(&self.key());
        if let Some(cached) = &cached
            && let Some(since) = cached.since
            && let Some(note) = self.updated(cached, since).await?
        {
            return Ok(Some(note));
        }
        let note = self.download_all(cached).await?;
        // The download is finished, so the resume state is no longer needed.
        let place = self.place().to_string();
        let ended = self.site.cache.end_partial(&self.key());
        ended.map_err(|source| FetchError::File { place, source })?;
        Ok(note)
    }

    /// Applies the changes after `since` to the cached archive. Returns `None` if a full download
    /// is needed.
    async fn updated(&self, cached: &Note, since: Timestamp) -> Result<Option<Note>, FetchError> {
        let Some(windows) = windows(self.paging, since.plus_ms(-OVERLAP_MS), self.site.now) else {
            return Ok(None);
        };
        let mut sorter = Sorter::new(self.site.cache);
        let (begun, mut seen) = (self.clock(), 0);
        for window in windows {
            let mut next = Some(api::first(self.paging).to_owned());
            while let Some(cursor) = next {
                let (bytes, validators) = match self
                    .page(&cursor, Some(window), Some(cached))
                    .await?
                {
                    FetchOutcome::Unchanged => return Ok(Some(cached.clone())),
                    FetchOutcome::Absent if cursor == api::first(self.paging) => return Ok(None),
                    FetchOutcome::Absent => {
                        return Err(self.content(format!("page {cursor} was not found")));
                    }
                    FetchOutcome::Fresh(bytes, validators) => (bytes, validators),
                };
                let response = self.response(&cursor, &bytes)?;
                if self.site.mirrored && response.is_older_than(window) {
                    // The mirror serves the same static file for every query: either all records or
                    // the first page.
                    return self.file(response, validators).await;
                }
                next = response.next.clone();
                seen += response.records.len();
                self.add(response, &mut sorter)?;
            }
        }
        let note = Note { since: Some(begun.max(since)), ..cached.clone() };
        if seen == 0 {
            let (cache, key, remembered) = (self.site.cache.clone(), self.key(), note.clone());
            blocking(&self.place(), move || cache.store_note(&key, &remembered)).await?;
            return Ok(Some(note));
        }
        let Ok(old) = self.site.cache.open_body(&cached.digest) else { return Ok(None) };
        self.write(Some(old), sorter, note).await.map(Some)
    }

    /// Uses a mirror's single file as the complete data.
    async fn file(
        &self,
        response: PageResponse,
        validators: Validators,
    ) -> Result<Option<Note>, FetchError> {
        if response.next.is_some() {
            return Ok(None);
        }
        let note = Note { validators, since: Some(self.clock()), ..Note::default() };
        let mut sorter = Sorter::new(self.site.cache);
        self.add(response, &mut sorter)?;
        self.write(None, sorter, note).await.map(Some)
    }

    /// Downloads all pages in sequence.
    async fn download_all(&self, cached: Option<Note>) -> Result<Option<Note>, FetchError> {
        let folder = self.site.cache.partial(&self.key());
        let mut progress = self.resumed(&folder)?;
        let mut single = Validators::default();
        while progress.cursors.len() <= PAGES {
            let number = progress.cursors.len() - 1;
            let cursor = progress.cursors[number].clone();
            let (bytes, validators) = match self.page(&cursor, None, cached.as_ref()).await? {
                FetchOutcome::Unchanged => return Ok(cached),
                FetchOutcome::Absent if number == 0 => return self.read_directory().await,
                FetchOutcome::Absent => {
                    return Err(self.content(format!("page {cursor} was not found")));
                }
                FetchOutcome::Fresh(bytes, validators) => (bytes, validators),
            };
            let next = self.response(&cursor, &bytes)?.next;
            if number == 0 {
                progress.begun = progress.begun.min(self.clock());
                // Later pages can change independently, so the first page's validators are used
                // only if it is the only page.
                single = if next.is_none() { validators } else { single };
            }
            let is_last = next.is_none();
            progress.cursors.extend(next);
            let (page, state) = (folder.join(format!("{number:06}")), folder.join("state.json"));
            let written = progress.clone();
            let write = move || {
                fs::write(page, zstd::encode_all(bytes.as_slice(), 1)?)?;
                write_json(&state, &written)
            };
            blocking(&self.place(), write).await?;
            if is_last {
                let since = Some(progress.begun);
                let note = Note { validators: single, since, ..Note::default() };
                return self.joined(&folder, progress.cursors, note).await.map(Some);
            }
        }
        Err(self.content(format!("the API returned too many pages (limit: {PAGES})")))
    }

    /// Returns the progress of a recently interrupted download, or starts a new one.
    fn resumed(&self, folder: &Path) -> Result<Progress, FetchError> {
        let found: Option<Progress> = read_json(&folder.join("state.json"));
        let query = api::page_request(self.paging, api::first(self.paging), None).path;
        let is_recent = |found: &Progress| {
            let age = self.site.now.0 - found.begun.0;
            (0..PAGES_AGE_MS).contains(&age) && !found.cursors.is_empty() && found.query == query
        };
        if let Some(progress) = found.filter(is_recent) {
            return Ok(progress);
        }
        let begin = || {
            self.site.cache.end_partial(&self.key())?;
            fs::create_dir(folder)
        };
        let place = self.place().to_string();
        begin().map_err(|source| FetchError::File { place, source })?;
        let cursors = vec![api::first(self.paging).to_owned()];
        Ok(Progress { begun: self.site.now, cursors, query })
    }

    /// Merges all downloaded pages into one archive.
    async fn joined(
        &self,
        folder: &Path,
        cursors: Vec<String>,
        note: Note,
    ) -> Result<Note, FetchError> {
        let (paging, folder) = (self.paging, folder.to_owned());
        let mut sorter = Sorter::new(self.site.cache);
        let sort = move || {
            for (number, cursor) in cursors.iter().enumerate() {
                let bytes = zstd::decode_all(File::open(folder.join(format!("{number:06}")))?)?;
                add(api::read(paging, cursor, &bytes).map_err(invalid)?, &mut sorter)?;
            }
            Ok(sorter)
        };
        let sorter = blocking(&self.place(), sort).await?;
        self.write(None, sorter, note).await
    }

    /// Reads a local directory of responses instead of the API. Each response must be numbered as
    /// the first page.
    async fn read_directory(&self) -> Result<Option<Note>, FetchError> {
        let Location::Directory(folder) = self.place() else { return Ok(None) };
        let (paging, mut sorter) = (self.paging, Sorter::new(self.site.cache));
        let sort = move || {
            let files = files(&folder)?;
            for path in &files {
                let response = api::read(paging, api::first(paging), &fs::read(path)?);
                let named = |what: String| invalid(format!("{}: {what}", path.display()));
                add(response.map_err(named)?, &mut sorter)?;
            }
            Ok((!files.is_empty()).then_some(sorter))
        };
        match blocking(&self.place(), sort).await? {
            // No `since` is stored, so the directory is read in full each time.
            Some(sorter) => self.write(None, sorter, Note::default()).await.map(Some),
            None => Ok(None),
        }
    }

    async fn write(
        &self,
        old: Option<File>,
        sorter: Sorter,
        note: Note,
    ) -> Result<Note, FetchError> {
        let (cache, key) = (self.site.cache.clone(), self.key());
        let work = move || {
            let out = cache.scratch();
            merge(old, sorter.finish()?, &out)?;
            let Note { digest, bytes, .. } = cache.adopt(&key, &out)?;
            let note = Note { digest, bytes, ..note };
            cache.store_note(&key, &note)?;
            Ok(note)
        };
        blocking(&self.place(), work).await
    }

    /// Fetches one page. The request is conditional only for a mirror's file, because an API's
    /// response depends on the query.
    async fn page(
        &self,
        cursor: &str,
        window: Option<Window>,
        cached: Option<&Note>,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        let request = api::page_request(self.paging, cursor, window);
        let known = cached.map(|cached| &cached.validators).filter(|known| {
            let is_first = cursor == api::first(self.paging);
            self.site.mirrored && is_first && **known != Validators::default()
        });
        let bare = request.path.split('?').next().unwrap_or_default();
        let is_file_server = self.site.mirrored && matches!(self.site.base, Location::Web(_));
        if is_file_server && bare.ends_with('/') {
            // Static file servers return a listing for a directory, so try `index.json` first.
            let index = self.site.base.join(&format!("{bare}index.json"));
            let got = self.site.bytes(&index, PAGE_BYTES, known).await?;
            if !matches!(got, FetchOutcome::Absent) {
                return Ok(got);
            }
        }
        let place = self.site.base.join(&request.path);
        let Some(post) = request.post else {
            return self.site.bytes(&place, PAGE_BYTES, known).await;
        };
        match self.site.post_json(&place, PAGE_BYTES, &post).await {
            // A static file server rejects POST, so fall back to GET.
            Err(FetchError::Status { status: 405 | 501, .. }) if self.site.mirrored => {
                self.site.bytes(&place, PAGE_BYTES, known).await
            }
            other => other,
        }
    }

    fn response(&self, cursor: &str, bytes: &[u8]) -> Result<PageResponse, FetchError> {
        api::read(self.paging, cursor, bytes).map_err(|what| self.content(what))
    }

    fn add(&self, response: PageResponse, sorter: &mut Sorter) -> Result<(), FetchError> {
        add(response, sorter).map_err(|error| self.content(error.to_string()))
    }

    /// Returns the earlier of the source's clock and the local clock, so that clock skew cannot
    /// cause missed changes.
    fn clock(&self) -> Timestamp {
        let source = self.site.http.seen().clock;
        source.map_or(self.site.now, |source| source.min(self.site.now))
    }

    fn content(&self, what: String) -> FetchError {
        FetchError::Content { place: self.place().to_string(), what }
    }

    fn place(&self) -> Location {
        self.site.base.join(api::path(self.paging))
    }

    fn key(&self) -> String {
        // The suffix keeps the archive distinct from a cached response of the same URL.
        format!("{}#current", self.place().key())
    }
}

fn add(response: PageResponse, sorter: &mut Sorter) -> io::Result<()> {
    response.records.into_iter().try_for_each(|record| sorter.add(&record.name, record.bytes))
}

fn invalid(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Returns the sorted JSON files in a directory, or none if the path is not a directory.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    if !folder.is_dir() {
        return Ok(Vec::new());
    }
    let paths = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
    let mut paths: Vec<PathBuf> = paths.collect::<io::Result<_>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    paths.sort();
    Ok(paths)
}
