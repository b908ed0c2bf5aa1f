//! Matches assets through their SBOMs in the background.
//!
//! A large SBOM can take longer than a query waits. The work therefore belongs to the table: queries
//! neither repeat nor cancel it, and they can read the table meanwhile.

use super::asset::Asset;
use super::batch::MatchBatch;
use super::cache::Cache;
use super::inputs::MatchInputs;
use super::loader::Loader;
use crate::estate::off_thread;
use crate::limits::{MATCHING_TURN, SBOM_BATCHES_MAX, SLOW_ASSET_WAIT};
use crate::runtime::pinned::Priority;
use crate::runtime::task::AbortOnDrop;
use futures::future::select_all;
use futures::{FutureExt, Stream, StreamExt};
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use std::pin::pin;
use std::sync::{Arc, Weak};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::{Instant, timeout_at};

struct Progress {
    /// The assets whose results have not reached the table.
    remaining: Numbers,
    last_result_at: Instant,
}

struct RunningBatch {
    progress: watch::Receiver<Progress>,
    _task: AbortOnDrop<()>,
}

/// The batches of one table that are being matched.
#[derive(Default)]
pub(super) struct SbomBatches(Vec<RunningBatch>);

impl SbomBatches {
    /// Starts to match `assets` with the table's generation, unless too many batches are running.
    pub(super) fn start(
        cache: &mut OwnedMutexGuard<Cache>,
        loader: &Loader,
        assets: Vec<(u32, Arc<Asset>)>,
    ) {
        let Some(data) = cache.table.data.clone() else { return };
        if assets.is_empty() || cache.batches.is_full() {
            return;
        }

        let results = loader.match_each(assets.clone(), &cache.inputs, &data, Priority::Normal);
        let job = Job { assets, inputs: Arc::clone(&cache.inputs), data };
        let lock = Arc::downgrade(OwnedMutexGuard::mutex(cache));
        cache.batches.spawn(job, results, lock);
    }

    fn spawn(
        &mut self,
        job: Job,
        results: impl Stream<Item = (u32, MatchBatch)> + Send + 'static,
        lock: Weak<Mutex<Cache>>,
    ) {
        let remaining = job.assets.iter().map(|(number, _)| *number).collect();
        let (sender, progress) =
            watch::channel(Progress { remaining, last_result_at: Instant::now() });
        let task = kedge_task::spawn(Arc::new(job).run(results, lock, sender));

        self.0.retain(RunningBatch::is_active);
        self.0.push(RunningBatch { progress, _task: AbortOnDrop(task) });
    }

    fn active(&self) -> impl Iterator<Item = &watch::Receiver<Progress>> {
        self.0.iter().filter(|batch| batch.is_active()).map(|batch| &batch.progress)
    }

    fn is_full(&self) -> bool {
        self.active().count() >= SBOM_BATCHES_MAX
    }

    /// Returns the assets that are being matched.
    pub(super) fn assets(&self) -> Numbers {
        self.active().fold(Numbers::new(), |all, progress| all | &progress.borrow().remaining)
    }

    /// Returns the next event that brings the `pending` assets closer to being checked: the result for one
    /// of them, or room for another batch.
    pub(super) fn next_result(&self, pending: &Numbers) -> Option<NextResult> {
        let running = self.assets();
        let needs_room = self.is_full() && !pending.is_subset(&running);
        let awaited = if needs_room { running } else { running & pending };

        let mut batches = Vec::new();
        for progress in self.active() {
            let own = &progress.borrow().remaining & &awaited;
            batches.extend((!own.is_empty()).then(|| (progress.clone(), own)));
        }

        let last = batches.iter().map(|(progress, _)| progress.borrow().last_result_at).max()?;
        Some(NextResult { batches, slow_at: last + SLOW_ASSET_WAIT })
    }
}

impl RunningBatch {
    fn is_active(&self) -> bool {
        self.progress.has_changed().is_ok() && !self.progress.borrow().remaining.is_empty()
    }
}

pub(super) struct NextResult {
    /// Each batch with the assets that are awaited from it.
    batches: Vec<(watch::Receiver<Progress>, Numbers)>,
    /// From this time, only a caller that needs the result waits for it.
    pub(super) slow_at: Instant,
}

impl NextResult {
    /// The caller must have unlocked the table.
    pub(super) async fn arrival(self) {
        let wait = |(mut progress, awaited): (watch::Receiver<Progress>, Numbers)| {
            async move { drop(progress.wait_for(|it| !awaited.is_subset(&it.remaining)).await) }
                .boxed()
        };
        select_all(self.batches.into_iter().map(wait)).await;
    }
}

/// What a batch is matched with. Its results apply only while the table has the same.
struct Job {
    assets: Vec<(u32, Arc<Asset>)>,
    inputs: Arc<MatchInputs>,
    data: Arc<Dataset>,
}

impl Job {
    async fn run(
        self: Arc<Self>,
        results: impl Stream<Item = (u32, MatchBatch)>,
        lock: Weak<Mutex<Cache>>,
        progress: watch::Sender<Progress>,
    ) {
        let mut results = pin!(results.fuse());

        while let Some(first) = results.next().await {
            // Adding many results together is cheaper, but a slow asset must not hold back the others.
            let deadline = Instant::now() + MATCHING_TURN;
            let mut finished = Numbers::new();
            let mut batch = MatchBatch::default();

            let mut next = Some(first);
            while let Some((number, result)) = next {
                finished.insert(number);
                batch.absorb(result);
                progress.send_modify(|it| it.last_result_at = Instant::now());
                next = timeout_at(deadline, results.next()).await.ok().flatten();
            }

            let Some(lock) = lock.upgrade() else { return };
            let mut cache = lock.lock_owned().await;
            let this = Arc::clone(&self);
            let progress = progress.clone();
            let add = move || {
                this.add(&mut cache, batch);
                progress.send_modify(|it| it.remaining -= finished);
                Ok(())
            };
            drop(off_thread(add).await);
        }
    }

    /// Adds the results that are still valid. The other assets stay pending. Blocks.
    fn add(&self, cache: &mut Cache, mut batch: MatchBatch) {
        // An exception that the table has not seen yet is found by its next update.
        if !cache.has_data(&self.data) || !Arc::ptr_eq(&cache.inputs, &self.inputs) {
            return;
        }

        let unchanged =
            self.assets.iter().filter(|(number, it)| cache.table.has_asset(*number, it));
        let unchanged: Numbers = unchanged.map(|(number, _)| *number).collect();
        batch.retain(&(unchanged - &cache.table.checked));
        cache.add(batch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::mpsc::{UnboundedSender, unbounded};
    use kedge_artifact::digest::Digest;
    use kedge_artifact::time::Timestamp;
    use kedge_model::image::AnalysisResult;
    use kedge_model::source::{Source, SourceName};

    fn asset(repository: &str, content: &str) -> Arc<Asset> {
        let blob = Digest::of(content.as_bytes());
        let result = AnalysisResult {
            sbom: blob,
            sbom_content: blob,
            files: blob,
            manifest: blob,
            config: blob,
            image_id: blob,
            catalogers: String::new(),
            size_bytes: 0,
            layer_count: 0,
            distro: String::new(),
            distro_version: String::new(),
            package_counts: Vec::new(),
            file_count: 0,
            problem_count: 0,
            family: None,
        };

        let name =
            SourceName { host: String::new(), repository: repository.into(), revision: "1".into() };
        let source = Source {
            account: "admin".into(),
            id: name.id(),
            name,
            result,
            builds: Vec::new(),
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
        };
        Arc::new(Asset::of_sources(&[source], false).remove(0))
    }

    fn generation() -> Arc<Dataset> {
        Arc::new(Dataset::assemble(Vec::new(), Vec::new(), Timestamp(0)).unwrap())
    }

    /// A table whose assets 0 and 1 are being matched.
    struct Fixture {
        cache: Arc<Mutex<Cache>>,
        results: UnboundedSender<(u32, MatchBatch)>,
    }

    impl Fixture {
        fn new() -> Self {
            let mut cache = Cache::default();
            cache.table.set_assets([asset("slow", "a"), asset("fast", "b")].iter());
            cache.table.data = Some(generation());

            let job = Job {
                assets: cache.numbered(0..2),
                inputs: Arc::clone(&cache.inputs),
                data: cache.table.data.clone().unwrap(),
            };
            let (results, receiver) = unbounded();
            let cache = Arc::new_cyclic(|lock| {
                cache.batches.spawn(job, receiver, Weak::clone(lock));
                Mutex::new(cache)
            });
            Self { cache, results }
        }

        /// Returns the checked assets after the result for one asset has arrived.
        async fn finish(&self, number: u32) -> Vec<u32> {
            let individual = Numbers::from([number]);
            let next = self.cache.lock().await.batches.next_result(&individual).unwrap();

            let batch = MatchBatch { individual, ..MatchBatch::default() };
            self.results.unbounded_send((number, batch)).unwrap();
            next.arrival().await;

            self.cache.lock().await.table.checked.iter().collect()
        }

        async fn next_numbers(&self) -> Vec<u32> {
            let cache = self.cache.lock().await;
            let next = cache.next_sboms(&cache.pending(&cache.table.all()));
            next.into_iter().map(|(number, _)| number).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_asset_is_matched_once_and_does_not_hold_back_others() {
        let fixture = Fixture::new();
        assert_eq!(fixture.finish(1).await, [1]);
        assert!(fixture.next_numbers().await.is_empty());

        tokio::time::advance(SLOW_ASSET_WAIT).await;
        let next = fixture.cache.lock().await.batches.next_result(&Numbers::from([0]));
        assert!(next.unwrap().slow_at <= Instant::now());

        assert_eq!(fixture.finish(0).await, [0, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_result_for_earlier_content_generation_or_statements_is_dropped() {
        let changes: [fn(&mut Cache); 3] = [
            |cache| cache.table.set_assets([asset("slow", "c"), asset("fast", "b")].iter()),
            |cache| cache.table.data = Some(generation()),
            |cache| cache.inputs = Arc::default(),
        ];

        for change in changes {
            let fixture = Fixture::new();
            change(&mut *fixture.cache.lock().await);

            assert!(fixture.finish(0).await.is_empty());
            assert_eq!(fixture.next_numbers().await, [0]);
        }
    }
}
