//! Keeps an account's table up to date with its assets, its decisions and the active generation.

use super::asset::Asset;
use super::bases;
use super::bulk::{self, IndexMatches};
use super::coverage::gaps;
use super::dates::DateReader;
use super::details::{self, Details};
use super::filter::AssetFilter;
use super::inputs::MatchInputs;
use super::overlay::Overlay;
use super::record::{Record, stated};
use super::table::Table;
use super::teams::Teams;
use super::titles::Titles;
use crate::checks::decisions::ActiveDecisions;
use crate::checks::vex::Statements;
use crate::estate::StoredVerdict;
use crate::estate::indexer::{Indexer, active_policy};
use crate::estate::lists::WALK_SHARE;
use crate::limits::INDEX_RETRY;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::time::Timestamp;
use kedge_assess::PartlyClosed;
use kedge_estate::{Index, Numbers};
use kedge_feeds::dataset::Dataset;
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_model::triage::Targets;
use kedge_state::row::StateError;
use kedge_state::{source, team, triage};
use kedge_storage::kv::View;
use std::sync::Arc;
use tokio::time::Instant;

/// Number of assets that are matched individually before changes are checked for again. Reading
/// the index is not worthwhile for fewer images of a large account.
const ASSETS_AT_A_TIME: usize = 32;

/// Number of images whose labels are read before changes are checked for again.
const DETAILS_AT_A_TIME: usize = 256;

/// A table, and the inputs that it reflects.
#[derive(Default)]
pub(super) struct Cache {
    pub(super) table: Table,
    pub(super) titles: Titles,
    pub(super) overlay: Overlay,
    pub(super) details: Details,
    pub(super) teams: Teams,
    pub(super) dates: DateReader,
    pub(super) targets: Targets,
    /// The time of the last update.
    pub(super) now: Timestamp,
    /// The images whose labels were read since the last update.
    relabeled: Numbers,
    /// The ID and build time of the generation.
    pub(super) generation: Option<(String, Timestamp)>,
    pub(super) inputs: MatchInputs,
    /// The version of the images, the sources, and the policy and revision of their verdicts in the
    /// table.
    assets: (Option<Arc<()>>, Vec<Source>, (String, u64)),
    /// The sources, converted.
    sources: Vec<Arc<Asset>>,
    /// The unchecked assets that the index cannot provide findings for.
    individual: Numbers,
    last_failure: Option<Instant>,
}

/// Converts an account's sources. Only current sources have a verdict, because the recorded
/// verdicts of the others are not kept up to date.
fn source_assets(
    view: &dyn View,
    sources: &[Source],
    policy: &str,
) -> Result<Vec<Arc<Asset>>, StateError> {
    let mut assets = Vec::with_capacity(sources.len());
    for (asset, source) in Asset::of_sources(sources).into_iter().zip(sources) {
        let verdict =
            if asset.is_latest { StoredVerdict::of_source(view, source, policy)? } else { None };
        assets.push(Arc::new(asset.with_verdicts(verdict.into_iter().collect())));
    }
    Ok(assets)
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
        let inputs = MatchInputs::read(&indexer.shared, account, vex)?;
        let handle = &indexer.shared.handle;
        let sources = handle.read(|view| source::list(view, account))?;
        let policy = handle.read(|view| active_policy(view, account))?;
        let revision = (policy, handle.read(|view| source::verdict_revision(view, account))?);
        let are_sources_same = sources == self.assets.1 && revision == self.assets.2;
        if !are_sources_same {
            self.sources = handle.read(|view| source_assets(view, &sources, &revision.0))?;
        }
        let generation =
            data.map(|data| (data.manifest().generation.clone(), data.manifest().built));
        if generation != self.generation || inputs.affects_all(&self.inputs) {
            self.table.clear_findings();
            (self.titles, self.dates, self.individual) = Default::default();
            self.generation = generation;
        }
        let affected = inputs.affected_assets(&self.inputs, &self.table);
        self.table.invalidate(&affected);
        self.inputs = inputs;
        if self.last_failure.take_if(|at| at.elapsed() >= INDEX_RETRY).is_some() {
            self.table.failed.clear();
        }
        let inventory = indexer.inventory.read();
        let images = inventory.of(account);
        let version = images.map(|images| Arc::clone(&images.version));
        let known_version = &self.assets.0;
        let is_same = version.as_ref().map(Arc::as_ptr) == known_version.as_ref().map(Arc::as_ptr);
        if !is_same || !are_sources_same {
            let own = &self.sources;
            self.table.set_assets(images.into_iter().flat_map(|it| it.assets.values()).chain(own));
            self.assets = (version, sources, revision);
        }
        Ok(())
    }

    /// Updates everything that is derived from the assets. Blocks.
    pub(super) fn derive(
        &mut self,
        indexer: &Indexer,
        account: &AccountName,
        decisions: Arc<ActiveDecisions>,
        filter: &AssetFilter,
    ) -> Result<(), Fault> {
        let handle = &indexer.shared.handle;
        let rules = handle.read(|view| team::rules(view, account))?.rules;
        self.targets = handle.read(|view| triage::settings(view, account))?.targets;
        self.now = indexer.shared.now();
        let changed = std::mem::take(&mut self.table.changed);
        self.overlay.update(&self.table, decisions, !changed.is_empty());
        self.details.update(&self.table, &changed);
        let changed = changed | std::mem::take(&mut self.relabeled);
        self.teams.update((&self.table, &self.details), rules, filter.namespaces.as_ref(), changed);
        Ok(())
    }

    pub(super) fn needs_details(&self, filter: &AssetFilter) -> bool {
        filter.needs_details || filter.label.is_some() || self.teams.needs_labels()
    }

    /// Returns the next images whose details should be read. A query that does not need them waits
    /// only for a few.
    pub(super) fn next_details(&self, filter: &AssetFilter) -> Vec<Digest> {
        let missing = &self.details.missing;
        let is_wanted = self.needs_details(filter) || missing.len() <= DETAILS_AT_A_TIME as u64;
        let next = missing.iter().take(if is_wanted { DETAILS_AT_A_TIME } else { 0 });
        next.map(|number| self.table.asset(number).digest).collect()
    }

    pub(super) fn insert_details(&mut self, image: Digest, read: Option<details::Source>) {
        // The image may have been deleted, or read by another query.
        if let Some(number) =
            self.table.number(&image).filter(|it| self.details.missing.contains(*it))
        {
            self.details.insert((number, image), read);
            self.relabeled.insert(number);
        }
    }

    /// Returns the selected assets and the images that a query compares them with.
    pub(super) fn needed(&self, filter: &AssetFilter) -> Numbers {
        let scope = filter.select(self);
        let mut others = self.details.bases_of(&scope);
        if filter.needs_details {
            others |= bases::siblings(self, &others);
        }
        others.extend(filter.absent_from.and_then(|digest| self.table.number(&digest)));
        others | scope
    }

    /// Returns the analyzed assets in `scope` that have not been matched yet.
    pub(super) fn pending(&self, scope: &Numbers) -> Numbers {
        let mut unchecked = scope - &self.table.checked;
        unchecked -= self.table.failed.keys().copied().collect::<Numbers>();
        unchecked & &self.table.sets.analyzed
    }

    /// Takes as many findings as possible from the index, and returns the next assets to match
    /// individually. Blocks.
    pub(super) fn fill(
        &mut self,
        indexer: &Indexer,
        account: &AccountName,
        data: &Dataset,
        filter: &AssetFilter,
    ) -> Result<Vec<Arc<Asset>>, Fault> {
        let pending = self.pending(&self.needed(filter));
        let images = self.bulk_candidates(&pending);
        // During a rebuild, every query would find new images in the index and wait for them. They
        // are added in the background instead.
        let mut waiting = match indexer.is_rebuilding(Some(account)) {
            true => images,
            false => self.fill_from_index(&indexer.index, data, images)?,
        };
        // Indexing is much faster than matching each image. A few images may be unreadable, and
        // that must be reported.
        if waiting.len() <= ASSETS_AT_A_TIME as u64 {
            waiting.clear();
        }
        let next = (pending - waiting - &self.table.checked).into_iter().take(ASSETS_AT_A_TIME);
        Ok(next.map(|number| Arc::clone(self.table.asset(number))).collect())
    }

    /// Returns the pending images in `scope` whose findings the index may provide.
    pub(super) fn bulk_candidates(&self, scope: &Numbers) -> Numbers {
        (self.pending(scope) & &self.table.sets.images) - &self.individual
    }

    /// Returns the images that are not indexed yet.
    fn fill_from_index(
        &mut self,
        index: &Index,
        data: &Dataset,
        images: Numbers,
    ) -> Result<Numbers, Fault> {
        let is_indexed = |content: Digest| index.number(content.as_bytes()).is_some();
        let indexed = self.table.subset(&images, |it| it.inputs.content.is_some_and(is_indexed));
        let few = (self.table.asset_count() / WALK_SHARE).min(ASSETS_AT_A_TIME as u64);
        if indexed.len() > few {
            let documents = bulk::documents(&self.table, index, &indexed);
            let found = IndexMatches::find(index, data, &self.inputs.corrections, documents)?;
            self.insert_bulk(index, found, &indexed);
        }
        Ok(images - indexed)
    }

    /// Stores matches that were found with this cache's generation and corrections. Blocks.
    pub(super) fn insert_bulk(&mut self, index: &Index, found: IndexMatches, scope: &Numbers) {
        let images = self.bulk_candidates(scope);
        self.individual |= found.insert_into(&mut self.table, index, &self.inputs, &images);
    }

    /// Stores the result of matching one asset.
    pub(super) fn insert(
        &mut self,
        asset: &Asset,
        result: Result<(Arc<Matches>, PartlyClosed), Fault>,
    ) {
        let Some(number) = self.table.number(&asset.digest) else { return };
        self.individual.remove(number);
        let (matches, partly_closed) = match result {
            Ok(matches) => matches,
            Err(fault) => {
                self.table.failed.insert(number, fault.message);
                self.last_failure.get_or_insert_with(Instant::now);
                return;
            }
        };
        let all = stated(&matches.findings, &matches.suppressed);
        let records: Vec<_> =
            all.map(|it| (Record::new(it), partly_closed.open_under(it.0))).collect();
        // An exception made during matching could be withdrawn before the next update notices it. The
        // asset therefore stays pending until the update has seen it.
        if !records.iter().all(|(record, _)| self.inputs.can_explain(asset, record)) {
            return;
        }
        for (record, open_under) in records {
            self.table.insert(record, Numbers::from([number]), open_under);
        }
        for gap in gaps(&matches) {
            self.table.gaps.entry(gap).or_default().insert(number);
        }
        self.table.checked.insert(number);
    }
}
