//! Moves a table to a new generation.
//!
//! The changes are prepared in the background, while queries read the table with the previous
//! generation. Only the packages that changed advisories name are matched again. The changes are
//! then applied at once, so no query sees a mixture of generations.

use super::adjuster::Adjuster;
use super::asset::Asset;
use super::batch::{MatchBatch, RowMatches, SharedAssets, to_set};
use super::cache::Cache;
use super::from_index::{IndexMatcher, IndexMatches};
use super::inputs::MatchInputs;
use super::loader::Loader;
use super::stored;
use crate::checks::inputs::coverage_key;
use crate::estate::off_thread;
use crate::limits::INDEXED_AT_A_TIME;
use crate::runtime::fault::Fault;
use crate::runtime::pinned::{self, Priority};
use crate::runtime::task::AbortOnDrop;
use futures::{FutureExt, StreamExt};
use kedge_artifact::package::{Package, PackageKind};
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Weak};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::Instant;

/// An update that is being prepared.
pub(super) struct FeedUpdate {
    pub(super) started: Instant,
    /// Closes when the task ends.
    running: watch::Receiver<()>,
    _task: AbortOnDrop<()>,
}

impl FeedUpdate {
    /// Starts to move the table to `data`.
    pub(super) fn start(cache: &mut OwnedMutexGuard<Cache>, loader: &Loader, data: Arc<Dataset>) {
        let table = &mut cache.table;
        table.stable = table.checked.clone();

        let assets = table.checked.iter().map(|number| (number, Arc::clone(table.asset(number))));
        let preparation = Preparation {
            loader: loader.clone(),
            assets: assets.collect(),
            shared: table.shared.assets.clone(),
            before: table.data.clone(),
            after: data,
            inputs: Arc::clone(&cache.inputs),
        };

        let (sender, running) = watch::channel(());
        let lock = Arc::downgrade(OwnedMutexGuard::mutex(cache));
        let task = kedge_task::spawn(async move {
            preparation.run(lock, sender.subscribe()).await;
            drop(sender);
        });
        cache.feed_update =
            Some(Self { started: Instant::now(), running, _task: AbortOnDrop(task) });
    }

    /// Returns a future that completes when the update has ended.
    pub(super) fn finished(&self) -> impl Future<Output = ()> + use<> {
        let mut running = self.running.clone();
        async move { while running.changed().await.is_ok() {} }
    }

    /// Returns true if the task ended without removing the update, which means that it panicked.
    pub(super) fn has_failed(&self) -> bool {
        self.running.has_changed().is_err()
    }
}

/// The state of the table when the update began.
struct Preparation {
    loader: Loader,
    /// The checked assets.
    assets: Vec<(u32, Arc<Asset>)>,
    shared: SharedAssets,
    before: Option<Arc<Dataset>>,
    after: Arc<Dataset>,
    inputs: Arc<MatchInputs>,
}

/// The changes to a table.
pub(super) struct FeedChanges {
    /// The new matches of shared assets, for the rows that may have changed.
    pub(super) rows: RowMatches,
    /// Set if `rows` has all rows. The gaps can then have changed too.
    pub(super) gaps: Option<BTreeMap<String, Numbers>>,
    /// The assets that were matched through their SBOMs, and the results.
    pub(super) rematched: Numbers,
    pub(super) batch: MatchBatch,
}

impl Preparation {
    async fn run(self, lock: Weak<Mutex<Cache>>, running: watch::Receiver<()>) {
        let this = Arc::new(self);
        let changes = this.prepare().await;

        let Some(lock) = lock.upgrade() else { return };
        let mut cache = lock.lock_owned().await;
        if cache.feed_update.as_ref().is_none_or(|it| !it.running.same_channel(&running)) {
            return;
        }

        let apply = move || {
            match changes {
                Ok(changes) => cache.apply(changes, Arc::clone(&this.after), &this.inputs),
                Err(error) => {
                    tracing::warn!(%error, "failed to update the findings, matching all assets");
                    cache.reset(Some(Arc::clone(&this.after)));
                }
            }
            cache.feed_update = None;
            stored::save_if_due(cache, &this.loader);
            Ok(())
        };
        drop(off_thread(apply).await);
    }

    async fn prepare(self: &Arc<Self>) -> Result<FeedChanges, Fault> {
        let names = self.changed_names().await;
        let is_complete = names.is_none();

        // A first sync activates many generations, each of which changes all packages.
        let priority = if is_complete { Priority::Background } else { Priority::Normal };

        let this = Arc::clone(self);
        let match_rows = move || priority.run(|| this.match_rows(names.as_deref()));
        let (mut found, with_go) = off_thread(match_rows).await?;
        let unreadable = self.add_go_matches(&mut found, &with_go, priority).await;

        let this = Arc::clone(self);
        let (found, rematched) = off_thread(move || {
            let rematched = this.needing_sbom(&found) | unreadable;
            Ok((found, rematched))
        })
        .await?;

        let assets = self.assets.iter().filter(|(number, _)| rematched.contains(*number));
        let mut results =
            self.loader.match_each(assets.cloned().collect(), &self.inputs, &self.after, priority);

        let mut batch = MatchBatch::default();
        while let Some((_, result)) = results.next().await {
            batch.absorb(result);
        }

        let MatchBatch { rows, gaps, .. } = found.batch;
        Ok(FeedChanges { rows, gaps: is_complete.then_some(gaps), rematched, batch })
    }

    /// Returns `None` if the matches or gaps of any package may have changed.
    async fn changed_names(&self) -> Option<Arc<BTreeSet<String>>> {
        let before = self.before.as_ref()?;
        if coverage_key(before) != coverage_key(&self.after) {
            return None;
        }
        self.loader.matcher.changed_packages(before, &self.after).await
    }

    /// Also returns the assets whose matches in Go modules are still missing. Blocks.
    fn match_rows(
        &self,
        names: Option<&BTreeSet<String>>,
    ) -> Result<(IndexMatches, Numbers), Fault> {
        if names.is_some_and(BTreeSet::is_empty) {
            return Ok(Default::default());
        }

        let index = &self.loader.indexer.index;
        let matcher = IndexMatcher::new(index, &self.after, &self.inputs, &self.assets);
        let mut found = match names {
            Some(names) => matcher.match_names(names)?,
            None => matcher.match_all()?,
        };

        // The index lacks the names that corrections give to packages.
        if !self.inputs.corrections.is_empty() {
            found.touched = to_set(self.assets.iter().map(|(number, _)| *number).collect());
        }

        let with_go = found.take_go_matches(&self.shared) - &found.incomplete;
        Ok((found, with_go))
    }

    /// Reads one SBOM for each distinct set of Go programs. Returns the assets for which that failed.
    async fn add_go_matches(
        self: &Arc<Self>,
        found: &mut IndexMatches,
        assets: &Numbers,
        priority: Priority,
    ) -> Numbers {
        let mut groups: BTreeMap<Option<u64>, (Arc<Asset>, Numbers)> = BTreeMap::new();
        for number in assets {
            let shared = &self.shared[&number];
            let new = || (Arc::clone(&shared.asset), Numbers::new());
            groups.entry(shared.surroundings.go_programs).or_insert_with(new).1.insert(number);
        }

        let this = Arc::clone(self);
        let match_group = move |(asset, numbers): (Arc<Asset>, Numbers)| {
            let this = Arc::clone(&this);
            async move { this.match_go(&asset, numbers.clone()).await.ok().flatten().ok_or(numbers) }
                .boxed()
        };
        let groups = groups.into_values().map(match_group);
        let results = pinned::run(groups, INDEXED_AT_A_TIME, INDEXED_AT_A_TIME, priority);
        let mut results = pin!(results);

        let mut unreadable = Numbers::new();
        while let Some(result) = results.next().await {
            match result {
                Ok(mut rows) => {
                    rows.0.retain(|row, _| found.go_rows.contains(row));
                    found.batch.rows.absorb(rows);
                }
                Err(numbers) => unreadable |= numbers,
            }
        }
        unreadable
    }

    /// Returns the matches in the Go modules of `asset` for all of `numbers`, or `None` if they are
    /// incomplete.
    async fn match_go(&self, asset: &Asset, numbers: Numbers) -> Result<Option<RowMatches>, Fault> {
        let Some((content, sbom)) = self.loader.plain_sbom(asset).await? else { return Ok(None) };
        let matches = self.loader.plain_matches(content, &sbom, &self.after).await?;
        if matches.problems.iter().any(super::coverage::is_truncation) {
            return Ok(None);
        }

        let is_go = |package: &Package| package.kind == PackageKind::Go;
        off_thread(move || Ok(Some(RowMatches::of_sbom(&sbom, &matches, &numbers, is_go)))).await
    }

    /// Returns the assets whose new findings do not follow from the rows. Blocks.
    fn needing_sbom(&self, found: &IndexMatches) -> Numbers {
        let shared = to_set(self.shared.keys().copied().collect());
        let individual = &found.touched - shared;

        let adjuster = Adjuster::new(&self.inputs, &self.shared);
        let named = found.batch.rows.iter().map(|(it, assets)| adjuster.needing_sbom(it, assets));
        named.fold(individual | &found.incomplete, |all, assets| all | assets)
    }
}
