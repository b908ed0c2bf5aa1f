//! A common interface for reading a feed's documents from a server or a local directory.

use crate::cache::{DriverCache, Note, Validators};
use crate::http::{FetchError, FetchOutcome, Http, begins_as_page};
use crate::limits::LANDING_BYTES;
use crate::location::Location;
use crate::options::Options;
use kedge_artifact::time::Timestamp;
use kedge_feeds::Source;
use kedge_feeds::dataset::InputManifest;
use kedge_feeds::trusted_root::VerifiedRoot;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// File name suffixes of compressed documents.
const COMPRESSION_SUFFIXES: [&str; 4] = [".gz", ".bz2", ".xz", ".zst"];

/// The location, client and cache of one feed during one sync.
#[derive(Clone)]
pub(crate) struct Site<'a> {
    pub(crate) options: &'a Options,
    pub(crate) source: &'static Source,
    pub(crate) base: Location,
    /// The publisher's URL that `base` stands for.
    pub(crate) upstream: &'static str,
    /// Whether the base is a mirror instead of the upstream.
    pub(crate) mirrored: bool,
    /// Whether the base was configured for this feed alone. If so, the documents may be directly
    /// under the base, without upstream's directories.
    pub(crate) is_own: bool,
    pub(crate) now: Timestamp,
    pub(crate) http: &'a Http,
    pub(crate) cache: &'a DriverCache,
    pub(crate) second_base: Option<Location>,
    /// The feed's documents in the previous generation whose segments can be updated.
    pub(crate) previous: &'a [InputManifest],
    /// Whether `previous` contains all of the feed's documents.
    pub(crate) is_complete: bool,
    /// All of the feed's documents in the previous generation.
    pub(crate) stored: &'a [InputManifest],
    pub(crate) previous_root: Option<&'a VerifiedRoot>,
}

impl<'a> Site<'a> {
    pub(crate) fn new(
        options: &'a Options,
        source: &'static Source,
        http: &'a Http,
        cache: &'a DriverCache,
    ) -> Self {
        let (base, mirrored) = (options.base(source), options.is_mirrored(source));
        let is_own = options.bases.contains_key(source.name);
        let (now, second_base) = (options.now, options.second_base(source));
        let (previous, is_complete) = (&[], false);
        Self {
            source,
            base,
            upstream: source.base_url,
            mirrored,
            is_own,
            now,
            http,
            cache,
            second_base,
            previous,
            is_complete,
            options,
            stored: &[],
            previous_root: None,
        }
    }

    /// Returns the site at the feed's second base URL.
    pub(crate) fn second(&self) -> Option<Self> {
        let base = self.second_base.clone()?;
        let upstream = self.source.second_base_url()?;
        Some(Self { base, upstream, second_base: None, ..self.clone() })
    }

    /// Returns the previous generation's document if it was read from `place`.
    pub(crate) fn previous_at(&self, place: &Location) -> Option<&'a InputManifest> {
        let location = place.to_string();
        self.previous.iter().find(|input| input.location == location)
    }

    /// Fetches the document at `path` into the cache. Returns `None` if it does not exist.
    pub(crate) async fn document(&self, path: &str) -> Result<Option<Note>, FetchError> {
        self.one_of(path, &[path.to_owned()]).await
    }

    /// Like `document`, but also tries the other compression suffixes.
    pub(crate) async fn packed(&self, path: &str) -> Result<Option<Note>, FetchError> {
        self.one_of(path, &self.names(path)).await
    }

    /// Repeats a request once if it finds nothing although `is_expected`. Servers return 404 while
    /// they replace a file.
    pub(crate) async fn retry_if_absent<T, F>(
        &self,
        is_expected: bool,
        request: impl Fn() -> F,
    ) -> Result<Option<T>, FetchError>
    where
        F: Future<Output = Result<Option<T>, FetchError>>,
    {
        let mut may_retry = is_expected;
        loop {
            let found = request().await?;
            if found.is_some() || !std::mem::take(&mut may_retry) || !self.pause_for_retry().await {
                return Ok(found);
            }
        }
    }

    /// Waits before a repeated request. Returns false for a local directory, which needs no retry.
    pub(crate) async fn pause_for_retry(&self) -> bool {
        let is_remote = matches!(self.base, Location::Web(_));
        if is_remote {
            tokio::time::sleep(Duration::from_millis(self.options.pause_ms)).await;
        }
        is_remote
    }

    async fn one_of(&self, path: &str, names: &[String]) -> Result<Option<Note>, FetchError> {
        let is_cached = self.cache.note(&self.base.join(path).key()).is_some();
        self.retry_if_absent(is_cached, || self.first_of(path, names)).await
    }

    async fn first_of(&self, path: &str, names: &[String]) -> Result<Option<Note>, FetchError> {
        let key = self.base.join(path).key();
        let known = self.cache.note(&key);
        for name in names {
            let place = self.base.join(name);
            let validators = known.as_ref().map(|note| &note.validators);
            match self.download(&place, validators).await? {
                FetchOutcome::Unchanged => return Ok(known),
                FetchOutcome::Absent => {}
                FetchOutcome::Fresh(file, validators) => {
                    let note = Note { validators, ..Note::default() };
                    return self.keep(key, &place, file, note).await.map(Some);
                }
            }
        }
        Ok(None)
    }

    /// Caches a file as the body of `key`, with the other metadata in `note`.
    pub(crate) async fn keep(
        &self,
        key: String,
        place: &Location,
        file: PathBuf,
        note: Note,
    ) -> Result<Note, FetchError> {
        let cache = self.cache.clone();
        let foreign = matches!(place, Location::Directory(_));
        let download = place.key();
        let work = move || {
            let file = match foreign {
                true => copied(&file, &cache.scratch())?,
                false => file,
            };
            let Note { digest, bytes, .. } = cache.adopt(&key, &file)?;
            let note = Note { digest, bytes, ..note };
            cache.store_note(&key, &note)?;
            cache.end_partial(&download)?;
            Ok(note)
        };
        blocking(place, work).await
    }

    /// Returns a document's file, unless it matches the `known` validators. The file is either a
    /// finished download in the cache's `partial` directory or the local source file itself.
    pub(crate) async fn download(
        &self,
        place: &Location,
        known: Option<&Validators>,
    ) -> Result<FetchOutcome<PathBuf>, FetchError> {
        let limit = self.source.document_bytes_max;
        let path = match place {
            Location::Web(url) => return self.http.download(self.cache, url, limit, known).await,
            Location::Directory(path) => path,
        };
        let at = at(place);
        let Some((length, validators)) = state(path).map_err(at.clone())? else {
            return Ok(FetchOutcome::Absent);
        };
        if length > limit {
            return Err(FetchError::TooLarge { url: place.to_string(), limit });
        }
        if known == Some(&validators) {
            return Ok(FetchOutcome::Unchanged);
        }
        if begins_as_page(path).map_err(at)? {
            let what = "the file is a web page, not the document".into();
            return Err(FetchError::Content { place: place.to_string(), what });
        }
        Ok(FetchOutcome::Fresh(path.clone(), validators))
    }

    /// Reads a document into memory, unless it matches the `known` validators.
    pub(crate) async fn bytes(
        &self,
        place: &Location,
        limit: u64,
        known: Option<&Validators>,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        let path = match place {
            Location::Web(url) => return self.http.bytes(url, limit, known).await,
            Location::Directory(path) => path,
        };
        let at = at(place);
        let Some((_, validators)) = state(path).map_err(at.clone())? else {
            return Ok(FetchOutcome::Absent);
        };
        if known == Some(&validators) {
            return Ok(FetchOutcome::Unchanged);
        }
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| file.take(limit + 1).read_to_end(&mut bytes));
        if read.map_err(at)? as u64 > limit {
            return Err(FetchError::TooLarge { url: place.to_string(), limit });
        }
        Ok(FetchOutcome::Fresh(bytes, validators))
    }

    /// Fetches a small page as text. It is cached for conditional requests.
    pub(crate) async fn page(&self, path: &str) -> Result<Option<String>, FetchError> {
        let place = self.base.join(path);
        let (cache, key) = (self.cache.clone(), format!("{}#page", place.key()));
        let known = cache.note(&key);
        let validators = known.as_ref().map(|note| &note.validators);
        let bytes = match (self.bytes(&place, LANDING_BYTES, validators).await?, known) {
            (FetchOutcome::Fresh(bytes, validators), _) => {
                let keep = move || {
                    let file = cache.scratch();
                    fs::write(&file, &bytes)?;
                    let note = Note { validators, ..cache.adopt(&key, &file)? };
                    cache.store_note(&key, &note)?;
                    Ok(bytes)
                };
                blocking(&place, keep).await?
            }
            (FetchOutcome::Unchanged, Some(known)) => {
                fs::read(cache.body(&known.digest)).map_err(at(&place))?
            }
            (FetchOutcome::Unchanged, None) | (FetchOutcome::Absent, _) => return Ok(None),
        };
        Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Posts a JSON body and returns the response. A local source returns the same file for every
    /// request.
    pub(crate) async fn post_json(
        &self,
        place: &Location,
        limit: u64,
        json_body: &str,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        match place {
            Location::Web(url) => self.http.post_json(url, limit, json_body).await,
            Location::Directory(_) => self.bytes(place, limit, None).await,
        }
    }

    /// Returns a document's validators without its content, or `None` if it does not exist.
    pub(crate) async fn validators(
        &self,
        place: &Location,
    ) -> Result<Option<Validators>, FetchError> {
        match place {
            Location::Web(url) => self.http.validators(url).await,
            Location::Directory(path) => {
                Ok(state(path).map_err(at(place))?.map(|(_, validators)| validators))
            }
        }
    }

    /// Returns true if the document exists with any compression.
    pub(crate) async fn has(&self, path: &str) -> Result<bool, FetchError> {
        for name in self.names(path) {
            match self.validators(&self.base.join(&name)).await {
                Ok(Some(_)) => return Ok(true),
                // Some servers return these statuses for missing files, or for any HEAD request.
                Ok(None) | Err(FetchError::Status { status: 400..=405 | 501, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Returns the names to try for a document: first its own name, then the name with each other
    /// compression suffix, then without a suffix. This also applies to upstreams, which sometimes
    /// change the compression (SUSE has used `.gz` and `.bz2`).
    fn names(&self, path: &str) -> Vec<String> {
        let mut names = vec![path.to_owned()];
        let plain = COMPRESSION_SUFFIXES.iter().find_map(|ending| path.strip_suffix(ending));
        let may_be_packed = self.mirrored && !path.ends_with(".zip") && !path.ends_with('/');
        if let Some(plain) = plain.or(may_be_packed.then_some(path)) {
            names.extend(COMPRESSION_SUFFIXES.iter().map(|ending| format!("{plain}{ending}")));
            names.push(plain.to_owned());
        }
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));
        names
    }
}

/// Returns a file's length and validators, or `None` if it does not exist.
fn state(path: &Path) -> io::Result<Option<(u64, Validators)>> {
    let metadata = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(None),
        Err(error) => return Err(error),
        Ok(metadata) if !metadata.is_file() => return Ok(None),
        Ok(metadata) => metadata,
    };
    let time = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    let modified = Some(format!("{}:{}", metadata.len(), time.as_nanos()));
    Ok(Some((metadata.len(), Validators { etag: None, modified })))
}

fn copied(from: &Path, to: &Path) -> io::Result<PathBuf> {
    // Avoid `fs::copy`, which would also copy read-only permissions.
    io::copy(&mut File::open(from)?, &mut File::create(to)?)?;
    Ok(to.to_owned())
}

fn at(place: &Location) -> impl FnOnce(io::Error) -> FetchError + Clone + use<> {
    let place = place.to_string();
    move |source| FetchError::File { place, source }
}

/// Runs file work on a blocking thread. Invalid data becomes a content error, and any other failure
/// a file error.
pub(crate) async fn blocking<T: Send + 'static>(
    place: &Location,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, FetchError> {
    kedge_task::try_blocking(work, io::Error::other).await.map_err(|error| {
        if error.kind() == io::ErrorKind::InvalidData {
            return FetchError::Content { place: place.to_string(), what: error.to_string() };
        }
        at(place)(error)
    })
}
