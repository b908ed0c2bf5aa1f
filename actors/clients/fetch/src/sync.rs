//! Runs a sync: fetches the feeds concurrently and builds a segment from each document that
//! changed. `sources` orders a feed's sources, `feed` reads one of them, and `segment` builds the files.
//!
//! A feed that fails keeps its previous segments and their fetch times, and is reported in the
//! outcome.

mod feed;
pub(crate) mod segment;
mod sources;

use crate::cache::RawCache;
use crate::http::{Http, RequestStats};
use crate::limits::PARSERS_MAX;
use crate::options::Options;
use crate::outcome::{DocumentState, DriverResult, DriverState, FeedProgress, Stage, SyncOutcome};
use kedge_artifact::advisory::Scope;
use kedge_feeds::dataset::{BuildError, Dataset, DatasetError, Entry, MissingInput};
use kedge_feeds::trusted_root::VerifiedRoot;
use kedge_feeds::{SOURCES, Source};
use kedge_task::try_blocking;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, watch};

/// An error that fails the whole sync.
#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    #[error("unknown feed '{name}'; available feeds: {known}")]
    UnknownDriver {
        name: String,
        /// The names of all feeds.
        known: String,
    },
    /// Creating the HTTP client failed.
    #[error("failed to create the HTTP client: {0}")]
    Client(String),
    /// The download cache is unusable.
    #[error("failed to open the download cache {path}: {source}")]
    Cache { path: PathBuf, source: io::Error },
    /// A segment cannot be written.
    #[error("failed to write the new generation to {path}: {source}")]
    Output { path: PathBuf, source: io::Error },
    /// The new generation cannot be built.
    #[error("failed to build the new generation: {0}")]
    Build(#[from] BuildError),
    /// A shared copy of the feeds cannot be used.
    #[error(transparent)]
    Shared(#[from] crate::shared::SharedError),
    /// A thread that builds a segment ended unexpectedly.
    #[error("the build task stopped unexpectedly: {0}")]
    Stopped(String),
}

impl From<DatasetError> for SyncError {
    fn from(error: DatasetError) -> Self {
        Self::Build(error.into())
    }
}

/// Runs a sync without progress reporting. See [`FeedSync::run`].
pub async fn sync(
    options: &Options,
    previous: Option<Arc<Dataset>>,
) -> Result<SyncOutcome, SyncError> {
    FeedSync::new(options.clone(), previous).await?.run().await
}

/// Waits until no sync uses [`Options::cache_dir`]. The parsers of a dropped sync need a moment to stop.
pub async fn wait_for_cache(options: &Options) -> Result<(), SyncError> {
    let path = options.cache_dir.clone();
    let wait = move || {
        RawCache::wait_until_unlocked(&path).map_err(|source| SyncError::Cache { path, source })
    };

    try_blocking(wait, stopped).await
}

/// The generation built so far.
#[derive(Default)]
struct State {
    entries: BTreeMap<(String, String), Entry>,
    missing: BTreeSet<MissingInput>,
    /// A document has arrived for the first time since the last partial generation.
    has_new_document: bool,
    progress: BTreeMap<&'static str, (FeedProgress, Vec<Arc<Http>>)>,
    damage: Option<String>,
    notices: Vec<String>,
}

impl State {
    fn put(&mut self, entry: Entry) {
        let (driver, document) = (entry.driver.clone(), entry.input.document.clone());
        self.missing.remove(&MissingInput { driver: driver.clone(), document: document.clone() });
        self.has_new_document |= self.entries.insert((driver, document), entry).is_none();
    }

    fn of_feed(&self, name: &str) -> impl Iterator<Item = &Entry> {
        self.entries.values().filter(move |entry| entry.driver == name)
    }
}

/// A sync that can be observed while it runs. Dropping it stops its parsers.
pub struct FeedSync {
    options: Options,
    cache: RawCache,
    /// ID of the previous generation, after conversion to segments.
    previous_id: Option<String>,
    previous_missing: Vec<MissingInput>,
    previous_root: Option<VerifiedRoot>,
    has_dropped_feed: bool,
    state: Mutex<State>,
    parsers: Semaphore,
    /// Large feeds have their own parsers, so that small feeds do not wait for minutes.
    large_parsers: Semaphore,
    urgent: watch::Sender<BTreeSet<Scope>>,
    is_stopped: Arc<AtomicBool>,
}

impl Drop for FeedSync {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }
}

impl FeedSync {
    /// Prepares a sync. A previous generation that is a single file is split into segments.
    ///
    /// # Errors
    /// Fails if the options are invalid, or if the cache or the output directory is unusable.
    pub async fn new(options: Options, previous: Option<Arc<Dataset>>) -> Result<Self, SyncError> {
        check_names(&options)?;
        let cache_error = |source| SyncError::Cache { path: options.cache_dir.clone(), source };
        let cache = RawCache::open(&options.cache_dir).map_err(cache_error)?;
        crate::http::client(&options, None).map_err(SyncError::Client)?;
        let mut state = State::default();
        let previous_missing = previous.iter().flat_map(|it| it.manifest().missing.clone());
        let previous_missing: Vec<MissingInput> = previous_missing.collect();
        let previous_root = previous.as_ref().and_then(|it| it.verified_root().cloned());
        let mut previous_id = None;
        if let Some(previous) = previous {
            let output = options.output.clone();
            match try_blocking(move || segment::of_generation(&previous, &output), stopped).await? {
                Ok(entries) => {
                    let before = Dataset::assemble(entries, previous_missing.clone(), options.now)?;
                    previous_id = Some(before.manifest().generation.clone());
                    before.entries().for_each(|entry| state.put(entry));
                }
                Err(damage) => state.damage = Some(damage.to_string()),
            }
        }
        state.missing.extend(previous_missing.iter().cloned());
        let count = state.entries.len() + state.missing.len();
        state.entries.retain(|(driver, _), _| !options.disabled.contains(driver));
        state.missing.retain(|missing| !options.disabled.contains(&missing.driver));
        let has_dropped_feed = state.entries.len() + state.missing.len() < count;
        state.has_new_document = false;
        for source in SOURCES {
            let is_fetched = options.fetches(source);
            if (is_fetched || options.deferred.contains(source.name))
                && state.of_feed(source.name).next().is_none()
            {
                let driver = source.name.to_owned();
                state.missing.insert(MissingInput { driver, document: String::new() });
            }
            if is_fetched {
                state.progress.insert(source.name, (FeedProgress::new(source.name), Vec::new()));
            }
        }
        let cores = std::thread::available_parallelism().map_or(1, usize::from).min(PARSERS_MAX);
        Ok(Self {
            options,
            cache,
            previous_id,
            previous_missing,
            previous_root,
            has_dropped_feed,
            state: Mutex::new(state),
            parsers: Semaphore::new(cores),
            large_parsers: Semaphore::new(cores),
            urgent: watch::Sender::default(),
            is_stopped: Arc::default(),
        })
    }

    /// Fetches the feeds and writes new segments to [`Options::output`].
    ///
    /// # Errors
    /// Fails if a segment cannot be written. A failed feed is reported in the outcome instead.
    pub async fn run(&self) -> Result<SyncOutcome, SyncError> {
        // Collected first: an iterator that holds the closure is not `Send` for every lifetime.
        let feeds: Vec<_> = SOURCES.iter().map(|source| self.feed(source)).collect();
        let drivers = futures::future::try_join_all(feeds).await;

        // A failure cancels concurrent downloads, but not their work on blocking threads. That work
        // would keep the cache locked against the next sync.
        if drivers.is_err() {
            self.is_stopped.store(true, Ordering::Relaxed);
        }
        self.cache.wait_until_unused().await;

        let drivers = drivers?;
        let mut documents = drivers.iter().flat_map(|driver| &driver.documents);
        let is_fresh = documents
            .any(|it| matches!(it.state, DocumentState::Updated | DocumentState::Unchanged));
        // Detects a feed that was missing from the previous generation and that the mirror does not
        // have.
        let is_withdrawn = |feed: &DriverResult| {
            let is_of_feed = |missing: &MissingInput| missing.driver == feed.driver;
            matches!(feed.state, DriverState::Absent { .. })
                && self.previous_missing.iter().any(is_of_feed)
                && !self.state.lock().missing.iter().any(is_of_feed)
        };
        let has_dropped_feed = self.has_dropped_feed || drivers.iter().any(is_withdrawn);
        // A new gap must be recorded even if nothing else has changed.
        let has_no_result = |feed: &DriverResult| {
            matches!(feed.state, DriverState::Failed { .. } | DriverState::Absent { .. })
        };
        let has_new_gap = self.previous_id.is_some()
            && self.options.scopes.is_some()
            && drivers.iter().any(has_no_result)
            && self.state.lock().missing.iter().any(|it| !self.previous_missing.contains(it));
        let dataset =
            (is_fresh || has_dropped_feed || has_new_gap).then(|| self.assemble()).transpose()?;
        let id = dataset.as_ref().map(|dataset| &dataset.manifest().generation);
        let changed = id.is_some() && id != self.previous_id.as_ref();
        let previous_damaged = self.state.lock().damage.take();
        Ok(SyncOutcome { dataset, changed, drivers, previous_damaged })
    }

    /// Like [`FeedSync::run`], but also calls `observe` at an interval. A running call of `observe`
    /// is never canceled.
    pub async fn run_observed<F: Future<Output = ()>>(
        &self,
        interval: Duration,
        mut observe: impl FnMut() -> F,
    ) -> Result<SyncOutcome, SyncError> {
        let (done, mut is_done) = tokio::sync::oneshot::channel::<()>();
        let work = async {
            let _done = done;
            self.run().await
        };
        let observer = async {
            while tokio::time::timeout(interval, &mut is_done).await.is_err() {
                observe().await;
            }
        };
        tokio::join!(work, observer).0
    }

    /// Returns the generation so far, if a document has arrived for the first time since the last
    /// call. Its manifest lists the documents that are still missing.
    pub fn take_partial(&self) -> Result<Option<Arc<Dataset>>, SyncError> {
        let is_new = std::mem::take(&mut self.state.lock().has_new_document);
        is_new.then(|| self.assemble()).transpose()
    }

    /// Returns the progress of each feed, by name.
    #[must_use]
    pub fn progress(&self) -> Vec<FeedProgress> {
        let state = self.state.lock();
        let current = |(progress, clients): &(FeedProgress, Vec<Arc<Http>>)| FeedProgress {
            received_bytes: RequestStats::of(clients).received_bytes,
            ..progress.clone()
        };
        state.progress.values().map(current).collect()
    }

    /// Parses the documents of these scopes before those of other large feeds.
    pub fn prioritize(&self, scopes: BTreeSet<Scope>) {
        self.urgent.send_replace(scopes);
    }

    fn assemble(&self) -> Result<Arc<Dataset>, SyncError> {
        let state = self.state.lock();
        let entries = state.entries.values().cloned().collect();
        let missing = state.missing.iter().cloned().collect();
        Ok(Arc::new(Dataset::assemble(entries, missing, self.options.now)?))
    }

    fn update_progress(&self, source: &Source, update: impl FnOnce(&mut FeedProgress)) {
        if let Some((progress, _)) = self.state.lock().progress.get_mut(source.name) {
            update(progress);
        }
    }

    /// Waits until a document may be parsed.
    async fn parser(&self, source: &Source, document: &str) -> Option<SemaphorePermit<'_>> {
        // A scan waits for all its documents, so further parsers would only take more memory.
        let is_large = source.is_large() && !self.options.is_for_scan();

        let mut urgent = self.urgent.subscribe();
        let usual = async {
            let is_urgent = |scopes: &BTreeSet<Scope>| {
                !is_large || scopes.iter().any(|it| source.is_used_for(document, it))
            };
            urgent.wait_for(is_urgent).await.map(drop).ok()?;
            self.parsers.acquire().await.ok()
        };
        let permit = tokio::select! {
            permit = usual => permit,
            permit = self.large_parsers.acquire(), if is_large => permit.ok(),
        };
        self.update_progress(source, |progress| progress.stage = Stage::Parsing);
        permit
    }
}

pub(crate) fn check_names(options: &Options) -> Result<(), SyncError> {
    let named = options.drivers.iter().chain(&options.enabled).chain(&options.disabled);
    let mut named = named.chain(options.bases.keys()).chain(options.connections.keys());
    let Some(name) = named.find(|name| Source::named(name).is_none()) else { return Ok(()) };
    let known: Vec<&str> = SOURCES.iter().map(|source| source.name).collect();
    Err(SyncError::UnknownDriver { name: name.clone(), known: known.join(", ") })
}

/// Converts the panic or cancellation of blocking work to an error.
pub(crate) fn stopped(error: tokio::task::JoinError) -> SyncError {
    SyncError::Stopped(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use std::pin::pin;

    #[tokio::test]
    async fn a_sync_ends_only_after_abandoned_work_has_released_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Options::new(dir.path().join("cache"), dir.path().into(), Timestamp(0));
        options.disabled = SOURCES.iter().map(|source| source.name.to_owned()).collect();
        let sync = FeedSync::new(options, None).await.unwrap();
        let abandoned = sync.cache.driver("amazon").unwrap();

        let mut run = pin!(sync.run());
        assert!(futures::poll!(&mut run).is_pending());

        drop(abandoned);
        assert!(futures::poll!(&mut run).is_ready());
    }
}
