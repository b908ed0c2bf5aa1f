//! The findings of all assets in an account: one query that filters, groups, sorts and counts.
//!
//! Each node has an in-memory `table` for each account. The table stores every distinct `record`
//! once, with the set of assets that have it, so a count is a set intersection. Before a query,
//! `cache` drops the findings that new assets, `inputs` or feed data have outdated. `bulk` then
//! refills the table from the package index, and the remaining assets are matched individually.
//! See `docs/decisions/032-findings-table.md`.
//!
//! Triage adds to the table without matching: `overlay` has the decisions, `teams` the team of each
//! asset, `dates` the first-seen times, and `details` the labels and base images. `candidates`
//! combines them for a `query`, `bases` sums them by base image, and `reader` by asset. See
//! `docs/decisions/033-triage.md`.

mod asset;
mod bases;
mod bulk;
mod by_image;
mod cache;
mod candidates;
mod counts;
mod coverage;
mod dates;
mod details;
mod filter;
mod inputs;
mod overlay;
mod paths;
mod places;
mod query;
mod reader;
mod record;
mod row;
mod selection;
mod sightings;
mod snapshot;
mod table;
mod teams;
mod titles;
mod triage;
mod upgrades;
mod visibility;

pub(crate) use asset::current_sources;
pub use asset::{Asset, AssetKind};
pub use bases::{BaseRow, IsNewerTag, NewerBase};
pub(crate) use by_image::{Hit, ImageHits};
pub use counts::Tally;
pub use coverage::AssetCoverage;
pub use dates::FirstSeen;
pub use details::Origin;
pub use filter::{AssetFilter, FindingFilter};
pub use query::{FindingQuery, FindingRows, Grouping, RowOrder};
pub use reader::{AssetReader, AssetRisk, AssetState, Progress};
pub use record::{Record, State};
pub use row::{FindingRow, RowDates};
pub use selection::{FindingTotals, Proposal};
pub use sightings::{FindingSet, Novelty, SightingChanges};
pub use snapshot::{AssetSnapshot, FingerprintRules};
pub use teams::{Namespace, Namespaces, TeamReport};

use super::{Estate, off_thread};
use crate::checks::vex::Statements;
use crate::limits::{INDEXED_AT_A_TIME, MATCHING_TURN};
use crate::runtime::fault::Fault;
use cache::Cache;
use candidates::Selector;
use futures::StreamExt;
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_assess::PartlyClosed;
use kedge_feeds::dataset::Dataset;
use kedge_model::asset::StoredAsset;
use kedge_model::tokens::AccountName;
use kedge_sbom::attached;
use kedge_state::account;
use paths::PathLookup;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

/// The result of a findings query.
#[derive(Debug)]
pub struct FindingList {
    pub page: FindingRows,
    pub coverage: AssetCoverage,
    /// `None` if there is no feed data, in which case no asset is checked.
    pub generation: Option<String>,
    pub has_kev_data: bool,
    /// Whether the feeds have a record of each ID that the query filters by.
    pub is_vulnerability_known: Option<bool>,
}

/// The cached findings of all accounts.
#[derive(Default)]
pub(super) struct Caches(parking_lot::Mutex<HashMap<AccountName, Arc<Mutex<Cache>>>>);

/// An up-to-date cache, and the generation that it reflects.
type Updated = (OwnedMutexGuard<Cache>, Option<Arc<Dataset>>);

impl Estate {
    /// Runs a findings query. Waits briefly for assets that are not matched yet, and reports those
    /// that remain in the coverage.
    pub async fn findings(
        &self,
        account: &AccountName,
        query: FindingQuery,
    ) -> Result<FindingList, Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (mut cache, data) = self.updated(account, &query.assets, until).await?;
        let (grouping, dataset) = (query.grouping, data.clone());
        let has_corrections = !cache.inputs.corrections.is_empty();
        let mut list = off_thread(move || answer(&mut cache, query, dataset.as_deref())).await?;
        if grouping == Grouping::Finding {
            let paths = PathLookup { estate: self, account, data, has_corrections };
            paths.fill(&mut list.page.rows).await;
        }
        Ok(list)
    }

    /// Matches the current assets of all accounts, so that queries need not wait.
    pub(crate) async fn update_findings(&self) -> Result<(), Fault> {
        let accounts = self.indexer.shared.handle.read(account::list)?;
        self.caches.0.lock().retain(|name, _| accounts.iter().any(|it| it.name == *name));
        let (mut result, all) =
            (Ok(()), AssetFilter { needs_details: true, ..AssetFilter::default() });
        for account in accounts {
            if self.indexer.is_rebuilding(Some(&account.name)) {
                result = result.and(self.match_indexed(&account.name).await);
                continue;
            }
            // An unreadable document in one account must not keep the others from being updated.
            result = result.and(self.completed(&account.name, &all).await.map(drop));
        }
        result
    }

    /// Adds the findings of the images that are indexed so far. Queries can run meanwhile.
    async fn match_indexed(&self, account: &AccountName) -> Result<(), Fault> {
        let (cache, data) = self.updated(account, &AssetFilter::default(), Instant::now()).await?;
        let (Some(data), indexer) = (data, Arc::clone(&self.indexer)) else { return Ok(()) };
        off_thread(move || {
            let (index, lock) = (&indexer.index, Arc::clone(OwnedMutexGuard::mutex(&cache)));
            let images = cache.bulk_candidates(&cache.table.all());
            let documents = bulk::documents(&cache.table, index, &images);
            let (generation, corrections) =
                (cache.generation.clone(), cache.inputs.corrections.clone());
            drop(cache);
            let found = bulk::IndexMatches::find(index, &data, &corrections, documents)?;
            let mut cache = lock.blocking_lock();
            if cache.generation == generation && cache.inputs.corrections == corrections {
                cache.insert_bulk(index, found, &images);
            }
            Ok(())
        })
        .await
    }

    /// Matches the selected assets for as long as that makes progress. Works in short turns, between
    /// which queries can read the table.
    async fn completed(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
    ) -> Result<Updated, Fault> {
        let mut earlier = u64::MAX;
        loop {
            let (cache, data) =
                self.updated(account, filter, Instant::now() + MATCHING_TURN).await?;
            let details = if cache.needs_details(filter) { cache.details.missing.len() } else { 0 };
            // Reading an image's labels can add it to the selected assets, and must still count.
            let pending = cache.pending(&cache.needed(filter)).len() + 3 * details;
            if pending == 0 || pending >= std::mem::replace(&mut earlier, pending) {
                return Ok((cache, data));
            }
        }
    }

    async fn cache(&self, account: &AccountName) -> OwnedMutexGuard<Cache> {
        let shared = Arc::clone(self.caches.0.lock().entry(account.clone()).or_default());
        shared.lock_owned().await
    }

    /// Updates the account's cache, and matches the selected assets until `until`.
    async fn updated(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
        until: Instant,
    ) -> Result<Updated, Fault> {
        let mut cache = self.cache(account).await;
        let mut has_matched = false;
        loop {
            let (data, vex) = (self.matcher.dataset().await?, self.matcher.vex(account).await?);
            let decisions = self.matcher.decisions(account).await?;
            let (indexer, owner) = (Arc::clone(&self.indexer), account.clone());
            let (dataset, filter) = (data.clone(), filter.clone());
            let update = move || {
                indexer.refresh()?;
                cache.update(&indexer, &owner, dataset.as_deref(), vex)?;
                cache.derive(&indexer, &owner, decisions, &filter)?;
                let next =
                    dataset.map(|data| cache.fill(&indexer, &owner, &data, &filter)).transpose()?;
                let Cache { dates, table, .. } = &mut *cache;
                dates.update(table, &indexer.shared, &owner)?;
                let unread = cache.next_details(&filter);
                Ok((cache, next.unwrap_or_default(), unread))
            };
            let (next, unread);
            (cache, next, unread) = off_thread(update).await?;
            // Match at least one asset, so that a slow update cannot prevent all progress.
            if (next.is_empty() && unread.is_empty()) || (has_matched && Instant::now() >= until) {
                return Ok((cache, data));
            }
            has_matched = true;
            // An exception that changes meanwhile is found by the next iteration's update.
            for asset in next {
                let matches = self.match_asset(account, &asset, data.clone()).await;
                cache.insert(&asset, matches);
                if Instant::now() >= until {
                    break;
                }
            }
            if !unread.is_empty() {
                // Other queries can run meanwhile, because these blobs never change.
                drop(cache);
                let details = self.read_details(account, unread).await;
                cache = self.cache(account).await;
                details.into_iter().for_each(|(digest, read)| cache.insert_details(digest, read));
            }
        }
    }

    /// Returns the labels and layers of each image, or `None` if they cannot be read.
    async fn read_details(
        &self,
        account: &AccountName,
        images: Vec<Digest>,
    ) -> Vec<(Digest, Option<details::Source>)> {
        let read = |digest| async move {
            let read = async {
                let image = self.indexer.read(account, [digest])?.pop().ok_or_else(deleted)?;
                self.results.labels_and_lineage(&image).await
            };
            let details = read.await.inspect_err(|error| {
                tracing::warn!(image = %digest, %error, "failed to read image labels");
            });
            (digest, details.ok())
        };
        futures::stream::iter(images).map(read).buffer_unordered(INDEXED_AT_A_TIME).collect().await
    }

    /// Returns an asset's findings as they are before triage decisions.
    async fn match_asset(
        &self,
        account: &AccountName,
        asset: &Asset,
        data: Option<Arc<Dataset>>,
    ) -> Result<(Arc<Matches>, PartlyClosed), Fault> {
        let stored = self.stored(account, asset)?;
        let statements = self.matcher.undecided_statements(&*stored).await?;
        let matches = self.match_stored(&*stored, data.clone(), Arc::clone(&statements)).await?;
        if statements.adjustments().other_names.is_empty() {
            return Ok((matches, PartlyClosed::default()));
        }

        let sbom = self.results.sbom_with(&*stored, &statements.attached).await?;
        let matcher = self.matcher.with_inputs(data, statements);
        off_thread(move || Ok((matches, matcher.partly_closed(&sbom)))).await
    }

    fn stored(&self, account: &AccountName, asset: &Asset) -> Result<Box<dyn StoredAsset>, Fault> {
        self.indexer.shared.handle.read(|view| asset.load(view, account))?.ok_or_else(deleted)
    }

    async fn match_stored(
        &self,
        asset: &dyn StoredAsset,
        data: Option<Arc<Dataset>>,
        statements: Arc<Statements>,
    ) -> Result<Arc<Matches>, Fault> {
        let content = crate::images::results::result(asset)?.sbom_content;
        let sbom = self.results.sbom_with(asset, &statements.attached).await?;
        // The image's row counts only the gaps of its own analysis.
        let gap = sbom.problems.iter().find(|it| it.code == attached::UNREADABLE).cloned();
        let mut matches = self.matcher.matches_in(data, content, sbom, statements).await?;
        if let Some(gap) = gap {
            Arc::make_mut(&mut matches).problems.push(gap);
        }
        Ok(matches)
    }
}

fn deleted() -> Fault {
    Fault::permanent("image_not_found", 404, "the asset was just deleted")
}

/// Adds the CVEs of the query's advisories to it. Returns the vulnerabilities whose title contains
/// the query's text, and whether the feeds know all the IDs that it filters by. Blocks.
fn prepare(
    cache: &mut Cache,
    query: &mut FindingQuery,
    data: Option<&Dataset>,
) -> Result<(HashSet<usize>, Option<bool>), Fault> {
    query.assets.check_images(cache)?;
    // An exact name, as in the link of a row, must select only that row's package.
    let is_unknown =
        |name: &String| cache.table.entries.iter().all(|it| it.record.package != *name);
    query.findings.is_package_loose = query.findings.package.as_ref().is_some_and(is_unknown);
    let (Some(data), mut are_known) = (data, None) else { return Ok((HashSet::new(), None)) };
    for id in query.findings.vulnerabilities.clone() {
        let cves = titles::cves_of(data, &id)?;
        are_known = Some(are_known.unwrap_or(true) && cves.is_some());
        query.findings.vulnerabilities.extend(cves.into_iter().flatten());
    }
    let titled = match &query.findings.text {
        Some(text) => cache.titles.containing(data, &cache.table, text)?,
        None => HashSet::new(),
    };
    Ok((titled, are_known))
}

/// Runs a query on an up-to-date cache. Blocks.
fn answer(
    cache: &mut Cache,
    mut query: FindingQuery,
    data: Option<&Dataset>,
) -> Result<FindingList, Fault> {
    let (titled, is_vulnerability_known) = prepare(cache, &mut query, data)?;
    let selector = Selector::new(cache, &query, titled);
    let mut page = query::run(&selector);
    let coverage = AssetCoverage::new(cache, &query.assets, &selector.scope);
    if let Some(data) = data {
        for row in &mut page.rows {
            cache.titles.get(data, &row.record.id)?.clone_into(&mut row.title);
        }
    }
    Ok(FindingList {
        page,
        coverage,
        generation: data.map(|data| data.manifest().generation.clone()),
        has_kev_data: data.is_some_and(|data| data.enrichment().kev),
        is_vulnerability_known,
    })
}
