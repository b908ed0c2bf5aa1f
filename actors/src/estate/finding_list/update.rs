//! Brings an account's table up to date, before a query or in the background.

use super::asset::Asset;
use super::cache::Cache;
use super::feed_update::FeedUpdate;
use super::filter::AssetFilter;
use super::from_index::IndexMatcher;
use super::loader::Loader;
use super::sbom_batches::SbomBatches;
use super::stored::{self, StoredTable};
use crate::estate::{Estate, off_thread};
use crate::limits::{FEED_UPDATE_WAIT, MATCHING_TURN, TABLE_IN_USE};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_model::tokens::AccountName;
use kedge_state::account;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::{Instant, timeout_at};

/// The cached findings of all accounts.
#[derive(Default)]
pub(in crate::estate) struct Caches(parking_lot::Mutex<HashMap<AccountName, Arc<Mutex<Cache>>>>);

type Locked = OwnedMutexGuard<Cache>;

/// An up-to-date cache, and the generation that it reflects.
pub(super) type Updated = (Locked, Option<Arc<Dataset>>);

impl Estate {
    /// Matches the assets of all accounts, so that queries need not wait.
    pub(crate) async fn update_findings(&self) -> Result<(), Fault> {
        let accounts = self.indexer.shared.handle.read(account::list)?;
        self.caches.0.lock().retain(|name, _| accounts.iter().any(|it| it.name == *name));

        // An unreadable document in one account must not keep the others from being updated.
        let mut result = Ok(());
        for account in &accounts {
            if !self.indexer.is_rebuilding(Some(&account.name)) {
                result = result.and(self.match_current(&account.name).await);
            }
        }
        for account in &accounts {
            result = result.and(self.match_indexed(&account.name).await);
        }
        result
    }

    async fn match_current(&self, account: &AccountName) -> Result<(), Fault> {
        // Reading all labels takes long, and a restart meanwhile should find a stored table.
        for needs_details in [false, true] {
            let all = AssetFilter { needs_details, ..AssetFilter::default() };
            let (cache, _) = self.completed(account, &all).await?;
            self.save(account, cache).await?;
        }
        Ok(())
    }

    /// Adds the findings of all images that are indexed so far. These include the older images,
    /// which a search by vulnerability covers.
    async fn match_indexed(&self, account: &AccountName) -> Result<(), Fault> {
        let is_rebuilding = self.indexer.is_rebuilding(Some(account));
        let cache = if is_rebuilding {
            self.updated(account, &AssetFilter::default(), Instant::now()).await?.0
        } else {
            self.cache(account).await
        };

        let indexer = Arc::clone(&self.indexer);
        let select = move || {
            let images = if is_rebuilding {
                cache.all_from_index(&indexer.index)
            } else {
                cache.next_from_index(&indexer.index, &cache.table.all())
            };
            Ok((cache, images))
        };
        let (cache, images) = off_thread(select).await?;

        if self.match_from_index(cache, images).await? && !is_rebuilding {
            self.save(account, self.cache(account).await).await?;
        }
        Ok(())
    }

    async fn save(&self, account: &AccountName, mut cache: Locked) -> Result<(), Fault> {
        let loader = self.loader(account);

        off_thread(move || {
            cache.table.compact();
            stored::save_if_due(cache, &loader);
            Ok(())
        })
        .await
    }

    /// Unlocks the table, and adds the findings of `images`. If another caller is reading the index,
    /// this only waits for it, because its images are often the same. Returns whether it matched.
    async fn match_from_index(
        &self,
        cache: Locked,
        images: Vec<(u32, Arc<Asset>)>,
    ) -> Result<bool, Fault> {
        let Some(data) = cache.table.data.clone().filter(|_| !images.is_empty()) else {
            return Ok(false);
        };
        let lock = Arc::clone(OwnedMutexGuard::mutex(&cache));
        let inputs = Arc::clone(&cache.inputs);
        let turns = Arc::clone(&cache.index_turn);
        let turn = Arc::clone(&turns).try_lock_owned();
        drop(cache);

        let Ok(turn) = turn else {
            drop(turns.lock().await);
            return Ok(false);
        };

        let indexer = Arc::clone(&self.indexer);
        off_thread(move || {
            let found = IndexMatcher::new(&indexer.index, &data, &inputs, &images).match_all()?;

            let mut cache = lock.blocking_lock();
            if cache.has_data(&data) && cache.inputs.corrections == inputs.corrections {
                cache.add_from_index(found);
            }

            drop(turn);
            Ok(true)
        })
        .await
    }

    /// Like [`Self::matched`], and then reads all first-seen times that are assumed or outdated.
    pub(super) async fn completed(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
    ) -> Result<Updated, Fault> {
        loop {
            let (cache, data) = self.matched(account, filter).await?;
            if !cache.dates.has_backlog(&cache.table) {
                return Ok((cache, data));
            }

            let Loader { indexer, account, .. } = self.loader(account);
            let date = move |cache: &mut Cache| {
                Ok(cache.dates.take_turn(&mut cache.table, &indexer.shared, &account)?)
            };
            background_turn(cache, date).await?;
        }
    }

    /// Waits for a feed update, and matches the selected assets for as long as that makes progress.
    /// Works in short turns, between which queries can read the table.
    pub(super) async fn matched(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
    ) -> Result<Updated, Fault> {
        let mut earlier = u64::MAX;
        loop {
            let until = Instant::now() + MATCHING_TURN;
            let (cache, data) = self.update(account, filter, until, SlowAssets::Await).await?;
            if let Some(finished) = cache.feed_update.as_ref().map(FeedUpdate::finished) {
                drop(cache);
                finished.await;
                earlier = u64::MAX;
                continue;
            }

            let details = if cache.needs_details(filter) { cache.details.missing.len() } else { 0 };
            // Reading an image's labels can add it to the selected assets, and must still count.
            let pending = cache.pending(&cache.needed(filter)).len() + 3 * details;
            if pending == 0 || pending >= std::mem::replace(&mut earlier, pending) {
                return Ok((cache, data));
            }
        }
    }

    pub(super) async fn cache(&self, account: &AccountName) -> Locked {
        let shared = Arc::clone(self.caches.0.lock().entry(account.clone()).or_default());
        shared.lock_owned().await
    }

    pub(super) fn loader(&self, account: &AccountName) -> Loader {
        Loader {
            account: account.clone(),
            results: Arc::clone(&self.results),
            matcher: Arc::clone(&self.matcher),
            indexer: Arc::clone(&self.indexer),
        }
    }

    /// Updates the account's cache, and waits for the selected assets until `until`. During a long feed
    /// update, the result has the previous generation.
    pub(super) async fn updated(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
        until: Instant,
    ) -> Result<Updated, Fault> {
        self.update(account, filter, until, SlowAssets::Skip).await
    }

    async fn update(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
        until: Instant,
        slow_assets: SlowAssets,
    ) -> Result<Updated, Fault> {
        let loader = self.loader(account);
        let mut has_read_index = false;
        let mut has_waited = false;

        loop {
            let cache = apply_changes(self.cache(account).await, &loader, filter).await?;

            if let Some(update) = &cache.feed_update {
                let deadline = until.min(update.started + FEED_UPDATE_WAIT);
                if Instant::now() < deadline && !cache.needed(filter).is_empty() {
                    let finished = update.finished();
                    drop(cache);
                    let _ = timeout_at(deadline, finished).await;
                    continue;
                }
            }

            // A steady stream of new images must not keep a query reading the index.
            let (mut cache, work) = next_work(cache, &loader, filter, !has_read_index).await?;
            let Documents { sboms, has_checked, details } = match work {
                Work::FromIndex(images) => {
                    has_read_index = self.match_from_index(cache, images).await?;
                    continue;
                }
                Work::FromDocuments(documents) => documents,
            };

            let next = cache.next_sboms(&sboms);
            SbomBatches::start(&mut cache, &loader, next);

            // A result without any of its assets would be of no use.
            let needs_result = !has_waited && (slow_assets == SlowAssets::Await || !has_checked);
            let now = Instant::now();
            let result = cache.batches.next_result(&sboms);
            let result = result.filter(|it| needs_result || now < until.min(it.slow_at));

            // One step is always taken, so that a slow update cannot prevent all progress.
            if (result.is_none() && details.is_empty()) || (has_waited && now >= until) {
                let data = cache.table.data.clone();
                return Ok((cache, data));
            }
            has_waited = true;

            read_details(cache, &loader, details).await;
            match result {
                Some(result) if needs_result => result.arrival().await,
                Some(result) => drop(timeout_at(until.min(result.slow_at), result.arrival()).await),
                None => {}
            }
        }
    }
}

/// Whether a caller waits for an asset that takes longer than [`crate::limits::SLOW_ASSET_WAIT`] to match.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SlowAssets {
    Await,
    /// The asset is reported as pending.
    Skip,
}

/// Unlocks the table, and adds the labels of `images`. If another caller is reading labels, this only waits
/// for it, because its images are the same.
async fn read_details(cache: Locked, loader: &Loader, images: Vec<Digest>) {
    if images.is_empty() {
        return;
    }

    let lock = Arc::clone(OwnedMutexGuard::mutex(&cache));
    let turns = Arc::clone(&cache.details_turn);
    let turn = turns.try_lock();
    drop(cache);

    if turn.is_err() {
        return drop(turns.lock().await);
    }

    let details = loader.details(images).await;
    let mut cache = lock.lock().await;
    details.into_iter().for_each(|(digest, read)| cache.insert_details(digest, read));
}

/// Runs one step of long work, and unlocks the table. While users are reading it, the work then pauses for
/// as long as the step took. Each of a page's many queries would otherwise wait for a step.
pub(super) async fn background_turn<R: Send + 'static>(
    mut cache: Locked,
    step: impl FnOnce(&mut Cache) -> Result<R, Fault> + Send + 'static,
) -> Result<R, Fault> {
    let started = Instant::now();
    let is_in_use = cache.queried_at.is_some_and(|at| at.elapsed() < TABLE_IN_USE);

    let result = off_thread(move || step(&mut cache)).await;
    if is_in_use {
        tokio::time::sleep(started.elapsed()).await;
    }
    result
}

/// The next step toward a table that covers the selected assets.
enum Work {
    FromIndex(Vec<(u32, Arc<Asset>)>),
    FromDocuments(Documents),
}

struct Documents {
    /// All selected assets that still have to be matched through their SBOMs.
    sboms: Numbers,
    /// Whether the table has the findings of any selected asset.
    has_checked: bool,
    /// The next images whose labels to read.
    details: Vec<Digest>,
}

async fn next_work(
    mut cache: Locked,
    loader: &Loader,
    filter: &AssetFilter,
    may_read_index: bool,
) -> Result<(Locked, Work), Fault> {
    let loader = loader.clone();
    let filter = filter.clone();

    off_thread(move || {
        let Loader { indexer, account, .. } = &loader;
        cache.table.read_unread_files(&indexer.index)?;

        let has_data = cache.table.data.is_some();
        let needed = if has_data { cache.needed(&filter) } else { Numbers::new() };

        // During a rebuild, every query would find new images in the index and wait for them.
        if may_read_index && !indexer.is_rebuilding(Some(account)) {
            let images = cache.next_from_index(&indexer.index, &needed);
            if !images.is_empty() {
                return Ok((cache, Work::FromIndex(images)));
            }
        }

        let Cache { dates, table, .. } = &mut *cache;
        dates.update(table, &indexer.shared, account)?;

        let documents = Documents {
            sboms: cache.pending_sboms(indexer, account, &needed),
            has_checked: !needed.is_disjoint(&cache.table.checked),
            details: cache.next_details(&filter),
        };
        Ok((cache, Work::FromDocuments(documents)))
    })
    .await
}

/// Applies everything that needs no matching, and starts a feed update if one is due.
async fn apply_changes(
    mut cache: Locked,
    loader: &Loader,
    filter: &AssetFilter,
) -> Result<Locked, Fault> {
    let active = loader.matcher.dataset().await?;
    let vex = loader.matcher.vex(&loader.account).await?;
    let decisions = loader.matcher.decisions(&loader.account).await?;
    let stored = match &active {
        Some(active) if !cache.is_restored => StoredTable::open(loader, active).await?,
        Some(_) | None => None,
    };

    let loader = loader.clone();
    let filter = filter.clone();
    off_thread(move || {
        let Loader { indexer, account, .. } = &loader;
        indexer.refresh(Some(account))?;
        cache.update(indexer, account, vex)?;
        cache.derive(indexer, account, decisions, &filter)?;

        cache.is_restored = true;
        if let Some(stored) = stored
            && let Some(batch) = stored.read(&loader, &cache.table, &cache.inputs.corrections)
        {
            cache.reset(Some(stored.data));
            cache.add(batch);
            cache.table.shared.is_modified = false;
        }

        if let Some(data) = cache.follow(active) {
            FeedUpdate::start(&mut cache, &loader, data);
        }
        Ok(cache)
    })
    .await
}
