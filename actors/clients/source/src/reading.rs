//! Loads the layers of one analysis from the cache, and reads the others in parallel.

use crate::cache::{LayerCache, LayerKey};
use crate::crew::Crew;
use crate::error::TargetError;
use crate::isolate;
use crate::limits::{LAYER_ACCESS_CHECKS_MAX, PROGRESS_STEP_BYTES};
use crate::pipeline::Job;
use crate::progress::{Progress, ProgressSink};
use crate::source::{Cancel, Image, ImageSource, LayerInput, LayerSource, ProgressReader};
use crate::sources::panicked;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use kedge_layers::budget::Budget;
use kedge_layers::captured::replay;
use kedge_layers::layer::{LayerExpectation, LayerFacts, Limits};
use kedge_layers::linked::LinkNames;
use kedge_task::spawn_blocking;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// A layer to read. Identical layers of an image are read once.
pub(crate) struct UnreadLayer {
    pub(crate) index: usize,
    pub(crate) layer: LayerSource,
}

/// State shared by all layers of one analysis.
pub(crate) struct LayerLoader {
    pub(crate) source: Arc<dyn ImageSource>,
    pub(crate) cache: Arc<dyn LayerCache>,
    pub(crate) limits: Limits,
    pub(crate) progress: ProgressSink,
    pub(crate) cancel: Cancel,
    /// Version of the catalogers.
    pub(crate) catalogers: String,
    /// Maximum number of threads that read layers.
    pub(crate) threads: usize,
    /// The busy threads in this process.
    pub(crate) crew: Arc<Crew>,
    /// Number of layers that have not started.
    pub(crate) waiting: AtomicUsize,
    /// Whether a layer was read without verifying its digest.
    pub(crate) is_unchecked: AtomicBool,
    /// The child process that reads layers, if isolation is enabled.
    pub(crate) child: Option<isolate::Reader>,
    /// The facts from the first pass, if this is a second pass.
    pub(crate) before: Option<Arc<LayerFacts>>,
}

pub(crate) type ByIndex = HashMap<usize, LayerFacts>;

/// Returns the facts of each layer, lowest first. A repeated layer shares the facts of its first
/// occurrence.
pub(crate) fn in_order(
    image: &Image,
    mut known: ByIndex,
    read: Vec<(usize, LayerFacts)>,
) -> Vec<Arc<LayerFacts>> {
    known.extend(read);
    let mut shared: HashMap<&LayerSource, Arc<LayerFacts>> = HashMap::new();
    let mut layers = Vec::with_capacity(image.layers.len());
    for (index, layer) in image.layers.iter().enumerate() {
        let facts = match known.remove(&index) {
            Some(mut facts) => {
                // Without a manifest, as in Docker archives, the result has no blob digests.
                facts.blob = layer.blob;
                Arc::new(facts)
            }
            None => {
                shared.get(layer).expect("every layer, or an identical layer, was read").clone()
            }
        };
        shared.entry(layer).or_insert_with(|| facts.clone());
        layers.push(facts);
    }
    layers
}

impl LayerLoader {
    /// Prepares a second pass over one layer with known link names. Its results are added to
    /// `before`.
    pub(crate) fn with_links(
        &self,
        links: LinkNames,
        held: Budget,
        before: Arc<LayerFacts>,
    ) -> Self {
        let limits = Limits { held, links: Some(Arc::new(links)), ..self.limits.clone() };
        Self {
            source: self.source.clone(),
            cache: self.cache.clone(),
            progress: self.progress.clone(),
            cancel: self.cancel.clone(),
            catalogers: self.catalogers.clone(),
            threads: self.threads,
            crew: Arc::default(),
            waiting: AtomicUsize::new(1),
            is_unchecked: AtomicBool::new(false),
            child: self.child.as_ref().map(|child| child.with_limits(limits.clone())),
            before: Some(before),
            limits,
        }
    }

    /// Splits the layers into cached and unread ones. The unread ones are sorted largest first.
    pub(crate) async fn look_up(
        self: &Arc<Self>,
        image: &Image,
    ) -> Result<(ByIndex, Vec<UnreadLayer>), TargetError> {
        let mut distinct: Vec<UnreadLayer> = Vec::new();
        let mut seen = HashSet::new();
        for (index, layer) in image.layers.iter().enumerate() {
            // Two blobs may claim the same diff ID. Read both, so that each is verified.
            if seen.insert(layer) {
                distinct.push(UnreadLayer { index, layer: layer.clone() });
            }
        }
        let (mut known, unread) = self.look_in_cache(distinct).await?;
        let (adopted, mut unread) = self.adopt(unread).await?;
        let (more, again) = self.look_in_cache(adopted).await?;
        known.extend(more);
        unread.extend(again);
        unread.sort_by_key(|wanted| std::cmp::Reverse(wanted.layer.size));
        Ok((known, unread))
    }

    async fn look_in_cache(
        self: &Arc<Self>,
        layers: Vec<UnreadLayer>,
    ) -> Result<(ByIndex, Vec<UnreadLayer>), TargetError> {
        if layers.is_empty() {
            return Ok((ByIndex::new(), layers));
        }
        let work = self.clone();
        let looked = spawn_blocking(move || {
            let (mut known, mut unread) = (ByIndex::new(), Vec::new());
            for wanted in layers {
                match work.cached(&wanted.layer).or_else(|| work.replayed(&wanted.layer)) {
                    Some(facts) => {
                        let held = work.limits.held.hold_facts(&facts);
                        let place = &wanted.layer.place;
                        held.map_err(|error| TargetError::layer(wanted.index, place, error))?;
                        (work.progress)(Progress::LayerCached { index: wanted.index });
                        known.insert(wanted.index, facts);
                    }
                    None => unread.push(wanted),
                }
            }
            Ok((known, unread))
        });
        looked.await.map_err(|error| panicked("the layer cache", error))?
    }

    /// Imports shared cache entries for the layers that this caller may pull. The shared cache is
    /// queried only after the access check, so that timing does not reveal its contents.
    async fn adopt(
        self: &Arc<Self>,
        unread: Vec<UnreadLayer>,
    ) -> Result<(Vec<UnreadLayer>, Vec<UnreadLayer>), TargetError> {
        if !self.cache.is_shared() {
            return Ok((Vec::new(), unread));
        }
        let checked = stream::iter(unread).map(|wanted| self.clone().check_access(wanted));
        let checked: Vec<(UnreadLayer, bool)> =
            checked.buffered(LAYER_ACCESS_CHECKS_MAX).collect().await;
        let work = self.clone();
        let adopted = spawn_blocking(move || {
            let is_known = |(wanted, given): &(UnreadLayer, bool)| {
                let key = LayerKey::of(&wanted.layer).filter(|_| *given);
                key.is_some_and(|key| work.cache.adopt(&key, &work.cache_key()))
            };
            let (known, unread): (Vec<_>, Vec<_>) = checked.into_iter().partition(is_known);
            let layers = |them: Vec<(UnreadLayer, bool)>| {
                them.into_iter().map(|(it, _)| it).collect::<Vec<_>>()
            };
            (layers(known), layers(unread))
        });
        adopted.await.map_err(|error| panicked("the layer cache", error))
    }

    async fn check_access(self: Arc<Self>, wanted: UnreadLayer) -> (UnreadLayer, bool) {
        let given = self.source.gives(&wanted.layer).await;
        if let Some(key) = LayerKey::of(&wanted.layer).filter(|_| given) {
            self.cache.bring(&key, &self.cache_key()).await;
        }
        (wanted, given)
    }

    fn key(&self, layer: &LayerSource) -> Option<LayerKey> {
        let archived = || LayerKey::of_archived(layer).filter(|_| self.cache.has_one_user());
        LayerKey::of(layer).or_else(archived)
    }

    fn cached(&self, layer: &LayerSource) -> Option<LayerFacts> {
        let key = self.key(layer)?;
        let facts = self.cache.get(&key, &self.cache_key())?;
        // The cache is external storage, so verify that the entry matches the request.
        let is_match = key.is_of(&facts)
            && facts.catalogers == self.catalogers
            && facts.extras.key == self.limits.extras.key();
        is_match.then_some(facts)
    }

    /// Runs the current catalogers on a cached capture of the layer.
    fn replayed(&self, layer: &LayerSource) -> Option<LayerFacts> {
        let key = LayerKey::of(layer).filter(|_| self.limits.capture)?;
        let mut before = self.cache.captured(&key).filter(|facts| key.is_of(facts))?;
        let captured = before.captured.take()?;
        let facts = replay(&before, &captured, &self.limits)?;
        self.cache.put(&key, &self.cache_key(), &facts);
        Some(facts)
    }

    /// Returns the cache key for the cataloger version and analyzer options.
    pub(crate) fn cache_key(&self) -> String {
        match self.limits.extras.key().as_str() {
            "" => self.catalogers.clone(),
            extras => format!("{}+{extras}", self.catalogers),
        }
    }

    pub(crate) async fn read_all(
        self: &Arc<Self>,
        unread: Vec<UnreadLayer>,
    ) -> Result<Vec<(usize, LayerFacts)>, TargetError> {
        self.waiting.store(unread.len(), Ordering::Relaxed);
        stream::iter(unread)
            .map(|wanted| self.clone().read_one(wanted))
            .buffer_unordered(self.threads)
            .try_collect()
            .await
    }

    pub(crate) async fn read_one(
        self: Arc<Self>,
        UnreadLayer { index, layer }: UnreadLayer,
    ) -> Result<(usize, LayerFacts), TargetError> {
        let is_last = self.waiting.fetch_sub(1, Ordering::Relaxed) == 1;
        (self.progress)(Progress::LayerStarted { index, bytes: layer.size });
        let input = self.source.open_layer(&layer).await?;
        let facts = match input {
            // Not cached, because no digest of the whole layer was verified.
            LayerInput::Walk(walk) => {
                self.is_unchecked.store(true, Ordering::Relaxed);
                let (cancel, limits) = (self.cancel.clone(), self.limits.clone());
                let walked = spawn_blocking(move || walk(&cancel, &limits)).await;
                let facts = walked.map_err(|error| panicked(&layer.place, error))??;
                let facts = self.completed(facts);
                (self.progress)(Progress::LayerDone { index });
                return Ok((index, facts));
            }
            LayerInput::Stream(stream) => {
                let job = self.job(index, &layer, stream.reader);
                let read = self.read_stream(index, &layer.place, job, is_last);
                let pump = async {
                    if let Some(pump) = stream.pump {
                        pump.await;
                    }
                };
                let (facts, ()) = futures::join!(read, pump);
                facts?
            }
        };
        let facts = self.keep(&layer, self.completed(facts)).await?;
        (self.progress)(Progress::LayerDone { index });
        Ok((index, facts))
    }

    /// Adds the results of the first pass.
    fn completed(&self, mut facts: LayerFacts) -> LayerFacts {
        if let Some(before) = &self.before {
            facts.add_missing(before);
        }
        facts
    }

    async fn read_stream(
        &self,
        index: usize,
        place: &str,
        job: Job,
        is_last: bool,
    ) -> Result<LayerFacts, TargetError> {
        // No helpers until the last layer starts, because every thread has its own layer until
        // then.
        let threads = if is_last { self.threads } else { 0 };
        if let Some(child) = &self.child {
            return child.read(index, place, job, threads).await;
        }
        let (crew, turn) = (self.crew.clone(), self.crew.begin());
        if is_last {
            crew.all_have_begun(threads);
        }
        let read = spawn_blocking(move || {
            let _turn = turn;
            job.read(&crew)
        });
        let read = read.await.map_err(|error| panicked(place, error))?;
        read.map_err(|error| TargetError::layer(index, place, error))
    }

    fn job(&self, index: usize, layer: &LayerSource, reader: Box<dyn std::io::Read + Send>) -> Job {
        let progress = self.progress.clone();
        let (mut bytes, mut reported) = (0_u64, 0_u64);
        let report = move |count: usize| {
            bytes += count as u64;
            if bytes - reported >= PROGRESS_STEP_BYTES {
                reported = bytes;
                progress(Progress::LayerRead { index, bytes });
            }
        };
        Job {
            reader: Box::new(ProgressReader { inner: reader, cancel: self.cancel.clone(), report }),
            encoding: layer.encoding,
            expected: LayerExpectation {
                digest: layer.blob,
                size: Some(layer.size),
                diff_id: layer.diff_id,
            },
            limits: self.limits.clone(),
        }
    }

    async fn keep(
        self: &Arc<Self>,
        layer: &LayerSource,
        mut facts: LayerFacts,
    ) -> Result<LayerFacts, TargetError> {
        // Link names from other layers are not valid for this layer in another image.
        let is_of_image = self.limits.links.as_ref().is_some_and(|links| links.is_of_image());
        let key = self.key(layer).filter(|_| !is_of_image);
        let Some(key) = key.filter(|key| key.is_of(&facts) && facts.extras.is_cacheable()) else {
            return Ok(facts);
        };
        let work = self.clone();
        let kept = spawn_blocking(move || {
            if facts.captured.is_some() {
                work.cache.put_captured(&key, &facts);
                facts.captured = None;
            }
            work.cache.put(&key, &work.cache_key(), &facts);
            facts
        });
        kept.await.map_err(|error| panicked("the layer cache", error))
    }
}
