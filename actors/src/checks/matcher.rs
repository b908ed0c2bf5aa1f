//! The matching service. It opens the active generation once and caches results by their inputs.

mod waivers;

use crate::checks::decisions::DecisionCache;
use crate::checks::no_data::NoData;
use crate::checks::vex::{Statements, VexCache};
use crate::feeds::storage::OpenSegments;
use crate::images::results::attached::merged_key;
use crate::images::results::result;
use crate::limits::{
    CACHED_FINDINGS_MAX, CACHED_RESULTS_MAX, FEED_REPAIR_INTERVAL, FINDINGS_ON_DISK_MAX,
    GENERATIONS_CACHED_MAX, LARGE_MATCHING_FREE_BYTES, LARGE_SBOM_PACKAGES, MATCH_CACHED_MIN,
};
use crate::runtime::fault::Fault;
use crate::runtime::keyed::KeyedSemaphore;
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{Shared, blocking, free};
use crate::signatures::coverage::LookupCoverage;
use futures::future::BoxFuture;
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Matches, Reason, Suppressed};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_assess::{Finder, Name, PartlyClosed, unreadable_data};
use kedge_feeds::dataset::{Dataset, touched};
use kedge_feeds::published::Registry;
use kedge_matcher::{AdvisoryCache, RULES_VERSION};
use kedge_model::asset::StoredAsset;
use kedge_model::feed::Generation;
use kedge_model::vex::VexDocument;
use kedge_policy::facts::PublishedVersions;
use kedge_state::feed;
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

/// Returns the version of the code that turns an SBOM and a generation into findings. It is part of
/// every cache key and stored result.
#[must_use]
pub fn engine_version() -> String {
    format!("{}-rules{RULES_VERSION}", env!("CARGO_PKG_VERSION"))
}

/// Returns the engine version together with the key of an image's statements.
pub(crate) fn engine_with(statements: &Statements) -> String {
    match statements.mark.as_str() {
        "" => engine_version(),
        mark => format!("{}+vex.{mark}", engine_version()),
    }
}

type Loaded = (Generation, Arc<Dataset>);
/// Caches of recently read advisory rows, by generation.
type RowCaches = VecDeque<(String, Arc<AdvisoryCache>)>;

/// The result of [`Matcher::changed_packages`], with the keys of both generations.
type Comparison = ([String; 2], Option<Arc<BTreeSet<String>>>);

/// Finds vulnerabilities. Cheap to share.
pub struct Matcher {
    shared: Arc<Shared>,
    loaded: tokio::sync::Mutex<Option<Loaded>>,
    recent: RecentCache<(Digest, String), Matches>,
    /// Lets concurrent requests for one large result share it. Has the keys of `recent`.
    large_sboms: KeyedSemaphore<(Digest, String)>,
    /// Held while a large SBOM is matched with little free memory.
    large_turn: tokio::sync::Mutex<()>,
    row_caches: Mutex<RowCaches>,
    documents: VexCache,
    decisions: DecisionCache,
    segments: OpenSegments,
    last_repair: Mutex<Option<Instant>>,
    last_comparison: tokio::sync::Mutex<Option<Comparison>>,
}

/// Matches any SBOM with one asset's statements, without caching the result.
pub(crate) struct SbomMatcher {
    dataset: Option<Arc<Dataset>>,
    statements: Arc<Statements>,
    rows: Arc<AdvisoryCache>,
}

impl SbomMatcher {
    pub(crate) fn find(&self, sbom: &Sbom) -> Matches {
        self.finder().find(sbom, self.statements.adjustments())
    }

    pub(crate) fn partly_closed(&self, sbom: &Sbom) -> PartlyClosed {
        self.finder().partly_closed(sbom, self.statements.adjustments())
    }

    fn finder(&self) -> Finder<'_> {
        Finder { feeds: source(self.dataset.as_deref()), cache: &self.rows }
    }
}

/// Fails if feed data could not be read, because findings may then be missing.
pub(crate) fn ensure_readable<'a>(
    problems: impl IntoIterator<Item = &'a Problem>,
) -> Result<(), Fault> {
    let Some(Problem { place, message, .. }) = unreadable_data(problems) else { return Ok(()) };
    let text = format!(
        "the vulnerability data for {place} is damaged on this node: {message}; if no peer can \
         repair it, run 'kedgectl feed sync' or import the feeds again"
    );
    Err(Fault::transient("feed_generation_unreadable", 503, text))
}

impl Matcher {
    /// Returns only the statements of a document, which need not be in effect.
    pub(crate) async fn statements_in(&self, document: &VexDocument) -> Result<Statements, Fault> {
        self.documents.only(&self.shared, document).await
    }

    #[must_use]
    pub fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            loaded: tokio::sync::Mutex::default(),
            recent: RecentCache::new(CACHED_RESULTS_MAX, CACHED_FINDINGS_MAX),
            large_sboms: KeyedSemaphore::new(1),
            large_turn: tokio::sync::Mutex::default(),
            row_caches: Mutex::default(),
            documents: VexCache::default(),
            decisions: DecisionCache::default(),
            segments: OpenSegments::default(),
            last_repair: Mutex::default(),
            last_comparison: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the active generation, or `None` before the first sync or import.
    ///
    /// # Errors
    /// Fails if the generation cannot be opened, which must not be mistaken for "no data".
    pub fn dataset(&self) -> BoxFuture<'_, Result<Option<Arc<Dataset>>, Fault>> {
        Box::pin(async move {
            let state = self.shared.handle.read(feed::state)?;
            let Some(generation) = state.active else { return Ok(None) };
            let mut loaded = self.loaded.lock().await;
            if let Some((known, dataset)) = loaded.as_ref()
                && *known == generation
            {
                return Ok(Some(Arc::clone(dataset)));
            }
            let dataset = Arc::new(self.open(generation.blob).await?);
            *loaded = Some((generation, Arc::clone(&dataset)));
            Ok(Some(dataset))
        })
    }

    /// Opens any generation that the state still references. The active one is already open.
    pub async fn generation(&self, blob: Digest) -> Result<Arc<Dataset>, Fault> {
        let active = self.shared.handle.read(feed::state)?.active;
        if active.is_some_and(|active| active.blob == blob)
            && let Some(dataset) = self.dataset().await?
        {
            return Ok(dataset);
        }
        Ok(Arc::new(self.open(blob).await?))
    }

    /// Opens a generation, fetching a peer's copy if the local one is missing or corrupt.
    fn open(&self, blob: Digest) -> BoxFuture<'_, Result<Dataset, Fault>> {
        // Boxed, so that the future is not compiled again for every caller that needs findings.
        Box::pin(self.segments.open(&self.shared, blob))
    }

    /// Returns the names of the packages whose findings may differ between two generations in more
    /// than their EPSS scores, or `None` if those of any package may.
    pub(crate) async fn changed_packages(
        &self,
        before: &Arc<Dataset>,
        after: &Arc<Dataset>,
    ) -> Option<Arc<BTreeSet<String>>> {
        // If only one generation has KEV data, every finding is affected.
        if before.enrichment() != after.enrichment() {
            return None;
        }

        let keys = [before, after].map(|data| inputs_key(Some(data), ""));
        let mut last = self.last_comparison.lock().await;
        if let Some((_, names)) = last.as_ref().filter(|(known, _)| *known == keys) {
            return names.clone();
        }

        let [before, after] = [before, after].map(Arc::clone);
        let compared = blocking(move || Ok(touched(&before, &after, &|_, _| false))).await.ok()?;
        let names = compared.inspect_err(|error| {
            tracing::warn!(%error, "failed to compare generations, matching all packages");
        });

        let names = names.ok()?.map(Arc::new);
        *last = Some((keys, names.clone()));
        names
    }

    /// Replaces the damaged files of the active generation with the copies of peers, and closes the
    /// generation, so that the next use opens it again.
    pub(crate) async fn repair(&self) -> Result<(), Fault> {
        let loaded = self.loaded.lock().await;
        if self.last_repair.lock().is_some_and(|at| at.elapsed() < FEED_REPAIR_INTERVAL) {
            return Ok(());
        }

        for blob in self.shared.handle.read(kedge_state::feed_sync::active_blobs)? {
            if let Err(error) = self.shared.heal_blob(blob).await {
                tracing::error!(%blob, %error, "failed to repair feed data");
            }
        }

        *self.last_repair.lock() = Some(Instant::now());
        drop(loaded);
        self.close().await;
        Ok(())
    }

    /// Drops the caches that hold damaged files open or remember failed lookups.
    pub(crate) async fn close(&self) {
        let mut loaded = self.loaded.lock().await;
        *loaded = None;
        self.segments.clear();
        self.row_caches.lock().clear();
    }

    /// Fetches the active generation to this node. If an earlier generation was already open, also
    /// opens the active generation, so that the next query need not wait. Returns true if there is
    /// an active generation.
    pub async fn prefetch(&self) -> Result<bool, Fault> {
        let blobs = self.shared.handle.read(kedge_state::feed_sync::active_blobs)?;
        for blob in &blobs {
            self.shared.fetch_blob(*blob).await?;
        }
        if self.loaded.lock().await.is_some() {
            self.dataset().await?;
        }
        Ok(!blobs.is_empty())
    }

    /// Returns an asset's findings in the active generation. Without a name, a waiver applies only
    /// if it applies under all the asset's names.
    pub fn findings<'a>(
        &'a self,
        asset: &'a dyn StoredAsset,
        name: Option<&'a Name>,
        sbom: Arc<Sbom>,
    ) -> BoxFuture<'a, Result<Arc<Matches>, Fault>> {
        // Boxed for the same reason as [`Self::open`].
        Box::pin(async move {
            let content = result(asset)?.sbom_content;
            let statements = self.statements(asset, name).await?;
            let matches = self.matches_in(self.dataset().await?, content, sbom, statements).await?;
            Ok(self.lookups(asset)?.add_gap(matches))
        })
    }

    pub(super) fn lookups(&self, asset: &dyn StoredAsset) -> Result<LookupCoverage, Fault> {
        Ok(self.shared.handle.read(|view| LookupCoverage::read(view, asset))?)
    }

    pub(super) async fn for_asset(
        &self,
        asset: &dyn StoredAsset,
        name: &Name,
    ) -> Result<SbomMatcher, Fault> {
        Ok(self.with_inputs(self.dataset().await?, self.statements(asset, Some(name)).await?))
    }

    pub(crate) fn with_inputs(
        &self,
        dataset: Option<Arc<Dataset>>,
        statements: Arc<Statements>,
    ) -> SbomMatcher {
        SbomMatcher { rows: self.row_cache(dataset.as_deref()), dataset, statements }
    }

    /// Returns a key for an asset's findings, derived from its SBOM, the advisory data and the
    /// statements. Equal keys imply equal findings.
    pub(crate) async fn findings_key(
        &self,
        asset: &dyn StoredAsset,
        name: Option<&Name>,
    ) -> Result<(Digest, String), Fault> {
        let content = result(asset)?.sbom_content;
        let statements = self.unloaded_statements(asset, name).await?;
        let mut key = inputs_key(self.dataset().await?.as_deref(), &statements.mark);
        key.extend(self.lookups(asset)?.gap().map(|gap| gap.code));
        Ok((content, key))
    }

    /// Explains why a vulnerability is not reported for an asset, or states that it is reported.
    /// Also returns the vulnerability's suppressed matches in kernel headers, which
    /// [`Self::findings`] does not list.
    pub async fn explain_absence(
        &self,
        asset: &dyn StoredAsset,
        name: Option<&Name>,
        sbom: Arc<Sbom>,
        id: String,
    ) -> Result<(Vec<Reason>, Vec<Suppressed>), Fault> {
        let matcher = self.with_inputs(self.dataset().await?, self.statements(asset, name).await?);
        let explain = move || {
            Ok(matcher.finder().explain_absence(&sbom, matcher.statements.adjustments(), &id))
        };
        Ok(blocking(explain).await?)
    }

    /// Returns the version of all inputs to an image's results other than the SBOM and the
    /// generation.
    pub fn engine<'a>(
        &'a self,
        asset: &'a dyn StoredAsset,
        name: Option<&'a Name>,
    ) -> BoxFuture<'a, Result<String, Fault>> {
        Box::pin(async move { Ok(engine_with(&*self.unloaded_statements(asset, name).await?)) })
    }

    /// Returns package registry data for the packages in an SBOM.
    pub(crate) async fn published(&self, sbom: Arc<Sbom>) -> Result<PublishedVersions, Fault> {
        let Some(data) = self.dataset().await? else { return Ok(PublishedVersions::default()) };
        let read = move || {
            let of = |registry| data.published(registry, &sbom.packages);
            let read = of(Registry::Npm)
                .and_then(|npms| Ok(PublishedVersions { npms, gems: of(Registry::RubyGems)? }));
            Ok(read.map_err(|error| error.to_string()))
        };
        let unreadable = |what| Fault::permanent("feed_generation_unreadable", 500, what);
        blocking(read).await?.map_err(unreadable)
    }

    /// Matches an SBOM against a generation, or against no data. `content` is the digest of the
    /// stored SBOM's bytes.
    ///
    /// # Errors
    /// Fails if the feed data is damaged and cannot be repaired. Such a result is never cached.
    pub async fn matches_in(
        &self,
        dataset: Option<Arc<Dataset>>,
        content: Digest,
        sbom: Arc<Sbom>,
        statements: Arc<Statements>,
    ) -> Result<Arc<Matches>, Fault> {
        let content = merged_key(content, &sbom);
        let key = (content, inputs_key(dataset.as_deref(), &statements.mark));
        if let Some(known) = self.recent.get(&key) {
            return Ok(known);
        }

        // The findings of a large SBOM can take hundreds of megabytes, which only matching reveals.
        let mut _turns = None;
        if sbom.packages.len() > LARGE_SBOM_PACKAGES {
            let own = self.large_sboms.acquire(key.clone()).await;
            if let Some(known) = self.recent.get(&key) {
                return Ok(known);
            }
            _turns = Some((own, self.memory_turn(&sbom).await));
        }

        let find = |dataset| {
            let matcher = self.with_inputs(dataset, Arc::clone(&statements));
            let shared = Arc::clone(&self.shared);
            let sbom = Arc::clone(&sbom);
            blocking(move || Ok(find_cached(&shared, &matcher, content, &sbom)))
        };
        let mut matches = find(dataset).await?;
        if let Err(damaged) = ensure_readable(&matches.problems) {
            self.repair().await?;

            // Another generation may have been activated meanwhile.
            let reopened = self.dataset().await?;
            if inputs_key(reopened.as_deref(), &statements.mark) != key.1 {
                return Err(damaged);
            }
            matches = find(reopened).await?;
            ensure_readable(&matches.problems)?;
        }

        let matches = Arc::new(matches);
        let weight = matches.findings.len() + matches.suppressed.len();
        free(self.recent.insert(key, weight, &matches));
        Ok(matches)
    }

    /// Waits until no other large SBOM is being matched, if this one is large and memory is short.
    pub(crate) async fn memory_turn(&self, sbom: &Sbom) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        if sbom.packages.len() <= LARGE_SBOM_PACKAGES {
            return None;
        }

        let free_bytes = self.shared.options.isolation.container.free_bytes()?;
        if free_bytes >= LARGE_MATCHING_FREE_BYTES {
            return None;
        }

        let turn = self.large_turn.lock().await;
        free(self.recent.remove(|_| true));
        Some(turn)
    }

    /// Drops an asset's findings from memory.
    pub(crate) fn evict(&self, asset: &dyn StoredAsset) {
        let content = asset.result().map(|result| result.sbom_content);
        free(self.recent.remove(|(key, _)| Some(*key) == content));
    }

    /// Returns the generation's row cache, which is shared between SBOMs.
    fn row_cache(&self, dataset: Option<&Dataset>) -> Arc<AdvisoryCache> {
        let Some(dataset) = dataset else { return Arc::default() };
        let generation = &dataset.manifest().generation;
        let mut row_caches = self.row_caches.lock();
        if let Some((_, shelf)) = row_caches.iter().find(|(known, _)| known == generation) {
            return Arc::clone(shelf);
        }
        let shelf = Arc::default();
        row_caches.push_front((generation.clone(), Arc::clone(&shelf)));
        row_caches.truncate(GENERATIONS_CACHED_MAX);
        shelf
    }

    /// Drops the row caches of inactive generations.
    pub(crate) async fn drop_inactive_caches(&self) {
        let active = self.loaded.lock().await.as_ref().map(|(active, _)| active.id.clone());
        let mut row_caches = self.row_caches.lock();
        row_caches.retain(|(generation, _)| Some(generation) == active.as_ref());
    }
}

/// The disk cache has the findings before decisions, so a decision does not outdate it. Blocks.
fn find_cached(shared: &Shared, matcher: &SbomMatcher, content: Digest, sbom: &Sbom) -> Matches {
    let SbomMatcher { dataset, statements, .. } = matcher;
    let adjustments = statements.adjustments();
    let mark = statements.decided.as_ref().map_or(&statements.mark, |(_, undecided)| undecided);
    let inputs = inputs_key(dataset.as_deref(), mark);
    let key = format!("matches\0{content}\0{inputs}\0{}", engine_version());

    let cached = shared.cache.get(&key).and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut matches: Matches = cached.unwrap_or_else(|| {
        let started = Instant::now();
        let matches = matcher.finder().find_before_waivers(sbom, adjustments);
        if started.elapsed() >= MATCH_CACHED_MIN
            && matches.findings.len() + matches.suppressed.len() <= FINDINGS_ON_DISK_MAX
            && unreadable_data(&matches.problems).is_none()
            && let Ok(bytes) = serde_json::to_vec(&matches)
        {
            shared.cache.put(&key, &bytes);
        }
        matches
    });

    matcher.finder().apply_waivers(sbom, adjustments, &mut matches);
    matches
}

/// Returns a key for the advisory data and VEX documents that results depend on.
fn inputs_key(dataset: Option<&Dataset>, mark: &str) -> String {
    // The generation ID covers only the content. The key also needs the fetch times, because they
    // appear in a result's coverage.
    let generation = dataset
        .map(|data| format!("{}@{}", data.generation(), data.manifest().built.0))
        .unwrap_or_default();
    format!("{generation}+vex.{mark}")
}

fn source(dataset: Option<&Dataset>) -> &dyn AdvisorySource {
    match dataset {
        Some(dataset) => dataset,
        None => &NoData,
    }
}
