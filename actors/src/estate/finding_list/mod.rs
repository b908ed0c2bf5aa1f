//! The findings of all assets in an account: one query that filters, groups, sorts and counts.
//!
//! Each node has an in-memory `table` for each account. The table stores every distinct `record`
//! once, with the set of assets that have it, so a count is a set intersection. Before a query,
//! `cache` drops the findings that new assets, `decisions` or feed data have outdated. `bulk` then
//! refills the table from the package index, and the remaining assets are matched individually.
//! See `docs/decisions/032-findings-table.md`.

mod asset;
mod bulk;
mod by_image;
mod cache;
mod counts;
mod coverage;
mod decisions;
mod filter;
mod query;
mod record;
mod table;
mod titles;

pub use asset::{Asset, AssetKind};
pub(crate) use by_image::{Hit, ImageHits};
pub use counts::Tally;
pub use coverage::AssetCoverage;
pub use filter::{AssetFilter, FindingFilter};
pub use query::{FindingQuery, FindingRow, FindingRows, Grouping, RowOrder};
pub use record::{Record, State};

use super::{Estate, off_thread};
use crate::limits::{INDEX_WAIT_TIMEOUT, MATCHING_TURN};
use crate::runtime::fault::Fault;
use cache::Cache;
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::finding::Matches;
use kedge_feeds::dataset::Dataset;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_state::{account, source};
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
    /// Whether any record has the first ID that the query filters by.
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
        let until = Instant::now() + INDEX_WAIT_TIMEOUT;
        self.indexer.catch_up(Some(account), until).await?;
        let (mut cache, data) = self.updated(account, &query.assets, until).await?;
        let (grouping, dataset) = (query.grouping, data.clone());
        let mut list = off_thread(move || answer(&mut cache, query, dataset.as_deref())).await?;
        if grouping == Grouping::Finding {
            for row in &mut list.page.rows {
                // The asset may have been deleted since the query. Its row then has no path.
                let matches = self.match_asset(account, &row.asset, data.clone()).await.ok();
                let path = matches.as_ref().and_then(|it| row.record.path_in(it, row.copy));
                row.path = path.unwrap_or_default().to_owned();
            }
        }
        Ok(list)
    }

    /// Matches the current assets of all accounts, so that queries need not wait.
    pub(crate) async fn update_findings(&self) -> Result<(), Fault> {
        let accounts = self.indexer.shared.handle.read(account::list)?;
        self.caches.0.lock().retain(|name, _| accounts.iter().any(|it| it.name == *name));
        let mut result = Ok(());
        for account in accounts {
            // An unreadable document in one account must not keep the others from being updated.
            result =
                result.and(self.completed(&account.name, &AssetFilter::default()).await.map(drop));
        }
        result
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
            let pending = cache.pending(&filter.select(&cache.table)).len();
            if pending == 0 || pending >= std::mem::replace(&mut earlier, pending) {
                return Ok((cache, data));
            }
        }
    }

    /// Updates the account's cache, and matches the selected assets until `until`.
    async fn updated(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
        until: Instant,
    ) -> Result<Updated, Fault> {
        let shared = Arc::clone(self.caches.0.lock().entry(account.clone()).or_default());
        let mut cache = shared.lock_owned().await;
        let mut has_matched = false;
        loop {
            let (data, vex) = (self.matcher.dataset().await?, self.matcher.vex(account).await?);
            let (indexer, owner) = (Arc::clone(&self.indexer), account.clone());
            let (dataset, filter) = (data.clone(), filter.clone());
            let update = move || {
                indexer.refresh()?;
                cache.update(&indexer, &owner, dataset.as_deref(), vex)?;
                let next = dataset.map(|data| cache.fill(&indexer, &data, &filter)).transpose()?;
                Ok((cache, next.unwrap_or_default()))
            };
            let next;
            (cache, next) = off_thread(update).await?;
            // Match at least one asset, so that a slow update cannot prevent all progress.
            if next.is_empty() || (has_matched && Instant::now() >= until) {
                return Ok((cache, data));
            }
            has_matched = true;
            // A decision that changes meanwhile is found by the next iteration's update.
            for asset in next {
                let matches = self.match_asset(account, &asset, data.clone()).await;
                cache.insert(&asset, matches.as_deref());
                if Instant::now() >= until {
                    break;
                }
            }
        }
    }

    async fn match_asset(
        &self,
        account: &AccountName,
        asset: &Asset,
        data: Option<Arc<Dataset>>,
    ) -> Result<Arc<Matches>, Fault> {
        let image: Option<Image> = match &asset.source_id {
            Some(id) => {
                let source = self.indexer.shared.handle.read(|it| source::get(it, account, id))?;
                source.map(|source| source.as_image())
            }
            None => self.indexer.read(account, [asset.digest])?.pop(),
        };
        self.match_image(image, data).await
    }

    /// Matches an image that was just read, applying all its statements.
    async fn match_image(
        &self,
        image: Option<Image>,
        data: Option<Arc<Dataset>>,
    ) -> Result<Arc<Matches>, Fault> {
        let deleted = || Fault::permanent("image_not_found", 404, "the asset was just deleted");
        let image = image.ok_or_else(deleted)?;
        let content = crate::images::results::result(&image)?.sbom_content;
        let statements = self.matcher.statements(&image).await?;
        self.matcher.matches_in(data, content, self.results.sbom(&image).await?, statements).await
    }
}

/// Runs a query on an up-to-date cache. Blocks.
fn answer(
    cache: &mut Cache,
    mut query: FindingQuery,
    data: Option<&Dataset>,
) -> Result<FindingList, Fault> {
    let (mut is_vulnerability_known, mut titled) = (None, HashSet::new());
    if let Some((data, id)) = data.zip(query.findings.vulnerabilities.first()) {
        let cves = titles::cves_of(data, id)?;
        is_vulnerability_known = Some(cves.is_some());
        query.findings.vulnerabilities.extend(cves.into_iter().flatten());
    }
    if let Some((data, text)) = data.zip(query.findings.text.as_ref()) {
        titled = cache.titles.containing(data, &cache.table, text)?;
    }
    let scope = query.assets.select(&cache.table);
    let mut page = query::run(&cache.table, &query, &scope, &titled);
    if let Some(data) = data {
        for row in &mut page.rows {
            cache.titles.get(data, &row.record.id)?.clone_into(&mut row.title);
        }
    }
    Ok(FindingList {
        page,
        coverage: AssetCoverage::new(cache, &scope),
        generation: data.map(|data| data.manifest().generation.clone()),
        has_kev_data: data.is_some_and(|data| data.enrichment().kev),
        is_vulnerability_known,
    })
}
