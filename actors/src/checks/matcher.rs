//! The matching service. It opens the active generation once and caches results by their inputs.

use crate::checks::decisions::{ActiveDecisions, DecisionCache};
use crate::checks::vex::{AddError, Statements, Summary, VexCache};
use crate::feeds::storage::OpenSegments;
use crate::images::results::attached::merged_key;
use crate::limits::{
    CACHED_FINDINGS_MAX, CACHED_RESULTS_MAX, GENERATIONS_CACHED_MAX, MATCH_CACHED_MIN,
};
use crate::runtime::fault::Fault;
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{Shared, blocking, free};
use futures::future::BoxFuture;
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Candidate, EndOfLife, Epss, Kev, Scope, SourceError,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Matches, Reason, Suppressed};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::published::Registry;
use kedge_matcher::{Matching, RULES_VERSION};
use kedge_model::feed::Generation;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_policy::facts::PublishedVersions;
use kedge_state::feed;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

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
type RowCaches = VecDeque<(String, Arc<kedge_matcher::AdvisoryCache>)>;

/// Finds vulnerabilities. Cheap to share.
pub struct Matcher {
    shared: Arc<Shared>,
    loaded: tokio::sync::Mutex<Option<Loaded>>,
    recent: RecentCache<(Digest, String), Matches>,
    row_caches: Mutex<RowCaches>,
    documents: VexCache,
    decisions: DecisionCache,
    segments: OpenSegments,
}

/// Matches any SBOM with one asset's statements, without caching the result.
pub(crate) struct SbomMatcher {
    dataset: Option<Arc<Dataset>>,
    statements: Arc<Statements>,
    rows: Arc<kedge_matcher::AdvisoryCache>,
}

impl SbomMatcher {
    pub(crate) fn find(&self, sbom: &Sbom) -> Matches {
        let source = source(self.dataset.as_deref());
        let mut matches = self.statements.with_corrected(sbom, |sbom, options| {
            Matching { sbom, source, options, cache: &self.rows }.find()
        });
        if let Some((decisions, _)) = &self.statements.decided {
            decisions.apply(&mut matches);
        }
        matches
    }
}

impl Matcher {
    #[must_use]
    pub fn new(shared: Arc<Shared>) -> Self {
        let (loaded, row_caches, documents, decisions, segments) = Default::default();
        let recent = RecentCache::new(CACHED_RESULTS_MAX, CACHED_FINDINGS_MAX);
        Self { shared, loaded, recent, row_caches, documents, decisions, segments }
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

    /// Matches an image against the active generation and applies the account's VEX documents.
    pub fn of_image<'a>(
        &'a self,
        image: &'a Image,
        sbom: Arc<Sbom>,
    ) -> BoxFuture<'a, Result<Arc<Matches>, Fault>> {
        // Boxed for the same reason as [`Self::open`].
        Box::pin(async move {
            let content = crate::images::results::result(image)?.sbom_content;
            let statements = self.statements(image).await?;
            self.matches_in(self.dataset().await?, content, sbom, statements).await
        })
    }

    pub(super) async fn for_asset(&self, asset: &Image) -> Result<SbomMatcher, Fault> {
        let (dataset, statements) = (self.dataset().await?, self.statements(asset).await?);
        Ok(self.with_inputs(dataset, statements))
    }

    pub(crate) fn with_inputs(
        &self,
        dataset: Option<Arc<Dataset>>,
        statements: Arc<Statements>,
    ) -> SbomMatcher {
        SbomMatcher { rows: self.row_cache(dataset.as_deref()), dataset, statements }
    }

    /// Returns a key for an image's findings, derived from its SBOM, the advisory data and the VEX
    /// documents. Equal keys imply equal findings.
    pub(crate) async fn findings_key(&self, image: &Image) -> Result<(Digest, String), Fault> {
        let content = crate::images::results::result(image)?.sbom_content;
        let statements = self.unloaded_statements(image).await?;
        Ok((content, inputs_key(self.dataset().await?.as_deref(), &statements.mark)))
    }

    /// Explains why a vulnerability is not reported for an image, or states that it is reported.
    /// Also returns the vulnerability's suppressed matches in kernel headers, which
    /// [`Self::of_image`] does not list.
    pub async fn explain_absence(
        &self,
        image: &Image,
        sbom: Arc<Sbom>,
        id: String,
    ) -> Result<(Vec<Reason>, Vec<Suppressed>), Fault> {
        let dataset = self.dataset().await?;
        let statements = self.statements(image).await?;
        let shelf = self.row_cache(dataset.as_deref());
        let explain = move || {
            let source = source(dataset.as_deref());
            Ok(statements.with_corrected(&sbom, |sbom, options| {
                let matching = Matching { sbom, source, options, cache: &shelf };
                (matching.explain_absence(&id, None), matching.kernel_header_matches(&id))
            }))
        };
        Ok(blocking(explain).await?)
    }

    /// Returns the statements that apply to an image.
    pub async fn statements(&self, image: &Image) -> Result<Arc<Statements>, Fault> {
        self.documents.load_attached(&self.shared, self.unloaded_statements(image).await?).await
    }

    /// Has the key of [`Self::statements`] but reads no attached document, which keeps admission fast.
    async fn unloaded_statements(&self, image: &Image) -> Result<Arc<Statements>, Fault> {
        let undecided = self.documents.of_image(&self.shared, image).await?;
        let own = self.decisions(&image.account).await?.of_image(&self.shared, image)?;
        if own.is_empty() {
            return Ok(undecided);
        }
        let mut all = undecided.with(own.mark(&undecided.mark), undecided.options.clone());
        all.decided = Some((own, undecided.mark.clone()));
        Ok(Arc::new(all))
    }

    /// Returns an image's statements without triage decisions.
    pub(crate) async fn undecided_statements(
        &self,
        image: &Image,
    ) -> Result<Arc<Statements>, Fault> {
        let statements = self.documents.of_image(&self.shared, image).await?;
        self.documents.load_attached(&self.shared, statements).await
    }

    pub(crate) async fn decisions(
        &self,
        account: &AccountName,
    ) -> Result<Arc<ActiveDecisions>, Fault> {
        self.decisions.of(&self.shared, account).await
    }

    /// Returns the statements in an account's VEX documents.
    pub async fn vex(&self, account: &AccountName) -> Result<Arc<Statements>, Fault> {
        self.documents.of(&self.shared, account).await
    }

    /// Parses and stores an uploaded VEX document. Returns its blob digest and a summary of its
    /// usable statements.
    pub async fn add_vex(
        &self,
        account: &AccountName,
        bytes: Vec<u8>,
    ) -> Result<(Digest, Summary), AddError> {
        self.documents.add(&self.shared, account, bytes).await
    }

    /// Returns the version of all inputs to an image's results other than the SBOM and the
    /// generation.
    pub fn engine<'a>(&'a self, image: &'a Image) -> BoxFuture<'a, Result<String, Fault>> {
        Box::pin(async move { Ok(engine_with(&*self.unloaded_statements(image).await?)) })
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
        let (shared, shelf) = (Arc::clone(&self.shared), self.row_cache(dataset.as_deref()));
        // The disk cache has the findings before decisions, so a decision does not outdate it.
        let mark = statements.decided.as_ref().map_or(&statements.mark, |(_, undecided)| undecided);
        let inputs = inputs_key(dataset.as_deref(), mark);
        let name = format!("matches\0{content}\0{inputs}\0{}", engine_version());
        let found = blocking(move || {
            let cached = shared.cache.get(&name).and_then(|it| serde_json::from_slice(&it).ok());
            let mut matches: Matches = cached.unwrap_or_else(|| {
                let started = std::time::Instant::now();
                let source = source(dataset.as_deref());
                let matches = statements.with_corrected(&sbom, |sbom, options| {
                    Matching { sbom, source, options, cache: &shelf }.find()
                });
                if started.elapsed() >= MATCH_CACHED_MIN
                    && let Ok(bytes) = serde_json::to_vec(&matches)
                {
                    shared.cache.put(&name, &bytes);
                }
                matches
            });
            if let Some((decisions, _)) = &statements.decided {
                decisions.apply(&mut matches);
            }
            Ok(matches)
        })
        .await?;
        let found = Arc::new(found);
        let weight = found.findings.len() + found.suppressed.len();
        free(self.recent.insert(key, weight, &found));
        Ok(found)
    }

    /// Returns the generation's row cache, which is shared between SBOMs.
    fn row_cache(&self, dataset: Option<&Dataset>) -> Arc<kedge_matcher::AdvisoryCache> {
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

/// The advisory source used before any data exists. Every lookup is empty and nothing is covered,
/// so the matcher reports each scope as unchecked.
struct NoData;

impl AdvisorySource for NoData {
    fn generation(&self) -> String {
        String::new()
    }

    fn candidates(&self, _: &Scope, _: &str) -> Result<Vec<Candidate>, SourceError> {
        Ok(Vec::new())
    }

    fn coverage(&self, _: &Scope) -> Option<Timestamp> {
        None
    }

    fn by_id(&self, _: &str) -> Result<Vec<Advisory>, SourceError> {
        Ok(Vec::new())
    }

    fn epss(&self, _: &str) -> Option<Epss> {
        None
    }

    fn kev(&self, _: &str) -> Option<Kev> {
        None
    }

    fn end_of_life(&self, _: &str, _: &str) -> Option<EndOfLife> {
        None
    }
}
