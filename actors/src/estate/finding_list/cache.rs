//! Keeps an account's table up to date with its assets, its decisions and the active generation.

use super::asset::{Asset, AssetKind};
use super::bulk;
use super::coverage::gaps;
use super::decisions::Decisions;
use super::filter::AssetFilter;
use super::record::{Record, stated};
use super::table::Table;
use super::titles::Titles;
use crate::checks::vex::Statements;
use crate::estate::indexer::Indexer;
use crate::estate::lists::WALK_SHARE;
use crate::limits::INDEX_RETRY;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_model::tokens::AccountName;
use std::sync::Arc;
use tokio::time::Instant;

/// Number of assets that are matched individually before changes are checked for again. Reading
/// the index is not worthwhile for fewer images of a large account.
const ASSETS_AT_A_TIME: usize = 32;

/// A table, and the inputs that it reflects.
#[derive(Default)]
pub(super) struct Cache {
    pub(super) table: Table,
    pub(super) titles: Titles,
    /// The ID and build time of the generation.
    generation: Option<(String, Timestamp)>,
    decisions: Decisions,
    /// The unchecked assets that the index cannot provide findings for.
    individual: Numbers,
    last_failure: Option<Instant>,
}

impl Cache {
    /// Drops the findings that are out of date. Blocks.
    pub(super) fn update(
        &mut self,
        indexer: &Indexer,
        account: &AccountName,
        data: Option<&Dataset>,
        vex: Arc<Statements>,
    ) -> Result<(), Fault> {
        indexer.refresh_policy(account)?;
        let decisions = Decisions::read(&indexer.shared, account, vex)?;
        let sources =
            indexer.shared.handle.read(|view| kedge_state::source::list(view, account))?;
        let generation =
            data.map(|data| (data.manifest().generation.clone(), data.manifest().built));
        if generation != self.generation || decisions.affects_all(&self.decisions) {
            *self = Self { generation, ..Self::default() };
        }
        let affected = decisions.affected_assets(&self.decisions, &self.table);
        self.table.invalidate(&affected);
        self.decisions = decisions;
        if self.last_failure.take_if(|at| at.elapsed() >= INDEX_RETRY).is_some() {
            self.table.failed.clear();
        }
        let sources: Vec<Arc<Asset>> =
            Asset::of_sources(&sources).into_iter().map(Arc::new).collect();
        let inventory = indexer.inventory.read();
        let images = inventory.of(account).into_iter().flat_map(|images| images.assets.values());
        self.table.set_assets(images.chain(&sources));
        Ok(())
    }

    /// Returns the analyzed assets in `scope` that have not been matched yet.
    pub(super) fn pending(&self, scope: &Numbers) -> Numbers {
        let mut unchecked = scope - &self.table.checked;
        unchecked -= self.table.failed.keys().copied().collect::<Numbers>();
        self.table.subset(&unchecked, |asset| asset.inputs.content.is_some())
    }

    /// Takes as many findings as possible from the index, and returns the next assets to match
    /// individually. Blocks.
    pub(super) fn fill(
        &mut self,
        indexer: &Indexer,
        data: &Dataset,
        filter: &AssetFilter,
    ) -> Result<Vec<Arc<Asset>>, Fault> {
        let pending = self.pending(&filter.select(&self.table));
        let is_indexed = |content: Digest| indexer.index.number(content.as_bytes()).is_some();
        let images = self.table.subset(&pending, |asset| asset.kind == AssetKind::Image);
        let mut waiting =
            self.table.subset(&images, |it| !it.inputs.content.is_some_and(is_indexed));
        let indexed = images - &waiting - &self.individual;
        let few = (self.table.asset_count() / WALK_SHARE).min(ASSETS_AT_A_TIME as u64);
        if indexed.len() > few {
            self.individual |=
                bulk::fill(&mut self.table, &indexer.index, data, &self.decisions, &indexed)?;
        }
        // Many images are missing from the index only while it is rebuilt, which is much faster
        // than matching each of them. A few may be unreadable, and that must be reported.
        if waiting.len() <= ASSETS_AT_A_TIME as u64 {
            waiting.clear();
        }
        let next = (pending - waiting - &self.table.checked).into_iter().take(ASSETS_AT_A_TIME);
        Ok(next.map(|number| Arc::clone(self.table.asset(number))).collect())
    }

    /// Stores the result of matching one asset.
    pub(super) fn insert(&mut self, asset: &Asset, result: Result<&Matches, &Fault>) {
        let Some(number) = self.table.number(&asset.digest) else { return };
        self.individual.remove(number);
        let matches = match result {
            Ok(matches) => matches,
            Err(fault) => {
                self.table.failed.insert(number, fault.message.clone());
                self.last_failure.get_or_insert_with(Instant::now);
                return;
            }
        };
        let records: Vec<Record> =
            stated(&matches.findings, &matches.suppressed).map(Record::new).collect();
        // A decision made during matching could be withdrawn before the next update notices it. The
        // asset therefore stays pending until the update has seen the decision.
        if !records.iter().all(|record| self.decisions.can_explain(asset, record)) {
            return;
        }
        for record in records {
            self.table.insert(record, Numbers::from([number]));
        }
        for gap in gaps(matches) {
            self.table.gaps.entry(gap).or_default().insert(number);
        }
        self.table.checked.insert(number);
    }
}
