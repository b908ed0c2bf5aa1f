//! Keeps an account's table up to date with its assets, its decisions and the active generation.

use super::asset::Asset;
use super::bases;
use super::batch::MatchBatch;
use super::dates::DateReader;
use super::details::{self, Details};
use super::exposures::Exposures;
use super::feed_update::{FeedChanges, FeedUpdate};
use super::filter::AssetFilter;
use super::from_index::IndexMatches;
use super::inputs::MatchInputs;
use super::overlay::Overlay;
use super::sbom_batches::SbomBatches;
use super::table::Table;
use super::teams::Teams;
use super::titles::Titles;
use crate::checks::decisions::ActiveDecisions;
use crate::checks::vex::Statements;
use crate::estate::StoredVerdict;
use crate::estate::changes::LogPosition;
use crate::estate::indexer::{Indexer, active_policy};
use crate::estate::inventory::Images;
use crate::estate::lists::WALK_SHARE;
use crate::limits::INDEX_RETRY;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_estate::{Index, Numbers};
use kedge_feeds::dataset::Dataset;
use kedge_model::deadline::Schedule;
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_model::triage::Targets;
use kedge_state::row::StateError;
use kedge_state::{exposure, source, team, triage, usage};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;
use std::collections::BTreeMap;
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
    pub(super) exposures: Exposures,
    pub(super) targets: Targets,
    pub(super) schedule: Schedule,
    /// The time of the last update.
    pub(super) now: Timestamp,
    /// When a list of findings or assets last read the table.
    pub(super) queried_at: Option<Instant>,
    /// The images whose labels were read since the last update.
    relabeled: Numbers,
    pub(super) inputs: Arc<MatchInputs>,
    /// Set while the table has the previous generation.
    pub(super) feed_update: Option<FeedUpdate>,
    /// Whether the stored table was looked for.
    pub(super) is_restored: bool,
    /// The earliest time at which the table is stored again.
    pub(super) next_save: Arc<parking_lot::Mutex<Option<Instant>>>,
    /// Held while images are matched through the index, which happens without the table's lock.
    pub(super) index_turn: Arc<tokio::sync::Mutex<()>>,
    /// Held while labels are read, which also happens without the table's lock.
    pub(super) details_turn: Arc<tokio::sync::Mutex<()>>,
    pub(super) batches: SbomBatches,
    /// The last change of an image that the table has.
    image_position: Option<LogPosition>,
    /// The sources in the table, the policy and revision of their verdicts, and whether builds are
    /// superseded.
    source_rows: (Vec<Source>, (String, u64), bool),
    /// The revision of the marks of assets in use that the sources reflect.
    use_revision: Option<u64>,
    /// The sources, converted.
    sources: Vec<Arc<Asset>>,
    /// The unchecked assets that the index cannot provide findings for.
    needing_sbom: Numbers,
    last_failure: Option<Instant>,
}

/// Converts an account's sources. Only current sources have a verdict, because the recorded
/// verdicts of the others are not kept up to date.
fn source_assets(
    view: &dyn View,
    sources: &[Source],
    policy: &str,
    supersedes: bool,
) -> Result<Vec<Arc<Asset>>, StateError> {
    let mut assets = Vec::with_capacity(sources.len());
    for (mut asset, source) in Asset::of_sources(sources, supersedes).into_iter().zip(sources) {
        asset.is_in_use = usage::reason(view, &source.account, &asset.digest)?.is_some();

        let verdict =
            if asset.is_current() { StoredVerdict::of_source(view, source, policy)? } else { None };
        assets.push(Arc::new(asset.with_verdicts(verdict.into_iter().collect())));
    }
    Ok(assets)
}

impl Cache {
    /// Applies the changes to assets and statements. Blocks.
    pub(super) fn update(
        &mut self,
        indexer: &Indexer,
        account: &AccountName,
        vex: Arc<Statements>,
    ) -> Result<(), Fault> {
        indexer.refresh_policy(account)?;
        let inputs = self.inputs.reread(&indexer.shared, account, vex)?;
        let handle = &indexer.shared.handle;
        let sources = handle.read(|view| source::list(view, account))?;
        let policy = handle.read(|view| active_policy(view, account))?;
        let revision = (policy, handle.read(|view| source::verdict_revision(view, account))?);
        let use_revision = handle.revision(Keyspace::UseMarks);
        let is_use_same =
            sources.is_empty() || use_revision.is_some() && use_revision == self.use_revision;

        let settings = handle.read(|view| kedge_state::build::settings(view, account))?;
        let rows = (sources, revision, settings.is_some_and(|it| it.is_enabled));
        let mut earlier_sources = None;
        if rows != self.source_rows || !is_use_same {
            let (sources, (policy, _), supersedes) = &rows;
            let assets = handle.read(|view| source_assets(view, sources, policy, *supersedes))?;
            earlier_sources = Some(std::mem::replace(&mut self.sources, assets));
            self.source_rows = rows;
            self.use_revision = use_revision;
        }

        if self.last_failure.take_if(|at| at.elapsed() >= INDEX_RETRY).is_some() {
            self.table.failed.clear();
        }

        self.update_assets(indexer.inventory.read().of(account), earlier_sources);
        self.set_inputs(inputs);
        Ok(())
    }

    /// `earlier_sources` is set if the sources have changed.
    fn update_assets(&mut self, images: Option<&Images>, earlier_sources: Option<Vec<Arc<Asset>>>) {
        let position = images.map(|images| images.changes.end());
        let changed_images = match (images, std::mem::replace(&mut self.image_position, position)) {
            (Some(images), Some(earlier)) => images.changes.since(&earlier),
            (None, None) => Some(Vec::new()),
            (Some(_), None) | (None, Some(_)) => None,
        };
        let Some(changed_images) = changed_images else {
            let all = images.into_iter().flat_map(|images| images.assets.values());
            return self.table.set_assets(all.chain(&self.sources));
        };

        let image = |digest| (digest, images.and_then(|images| images.assets.get(&digest)));
        let mut changes: BTreeMap<_, _> = changed_images.into_iter().map(image).collect();
        if let Some(earlier) = earlier_sources {
            changes.extend(earlier.iter().map(|source| (source.digest, None)));
            changes.extend(self.sources.iter().map(|source| (source.digest, Some(source))));
        }
        if !changes.is_empty() {
            self.table.change_assets(changes);
        }
    }

    fn set_inputs(&mut self, inputs: Arc<MatchInputs>) {
        let earlier = std::mem::replace(&mut self.inputs, inputs);
        if Arc::ptr_eq(&earlier, &self.inputs) {
            return;
        }
        if earlier.corrections != self.inputs.corrections {
            return self.reset(self.table.data.clone());
        }

        let changes = self.inputs.changes_since(&earlier);
        let annotated = changes.annotated_images.iter().filter_map(|it| self.table.number(it));
        let mut outdated: Numbers = annotated.collect();
        if changes.has_statements() {
            outdated |= self.table.affected_individuals(&changes);
            self.needing_sbom |= self.table.readjust(&changes, &self.inputs);
        }
        self.table.invalidate(&outdated);
    }

    pub(super) fn has_data(&self, data: &Arc<Dataset>) -> bool {
        self.table.data.as_ref().is_some_and(|own| Arc::ptr_eq(own, data))
    }

    /// Drops all findings, and cancels a feed update.
    pub(super) fn reset(&mut self, data: Option<Arc<Dataset>>) {
        self.table.clear_findings();
        self.table.data = data;
        self.feed_update = None;
        (self.titles, self.dates, self.needing_sbom) = Default::default();
    }

    /// Switches to the active generation if that needs no matching. Returns the generation if the
    /// caller must start a [`FeedUpdate`].
    pub(super) fn follow(&mut self, active: Option<Arc<Dataset>>) -> Option<Arc<Dataset>> {
        let identity = |data: &Option<Arc<Dataset>>| {
            data.as_ref().map(|it| (it.manifest().generation.clone(), it.manifest().built))
        };
        let has_failed = self.feed_update.as_ref().is_some_and(FeedUpdate::has_failed);

        if self.feed_update.is_some() && !has_failed {
            None
        } else if identity(&self.table.data) == identity(&active) && !has_failed {
            // A repair opens the same generation again.
            self.table.data = active;
            None
        } else if has_failed || active.is_none() || self.table.checked.is_empty() {
            self.reset(active);
            None
        } else {
            active
        }
    }

    /// Completes a feed update that was prepared with `inputs`. Blocks.
    pub(super) fn apply(&mut self, changes: FeedChanges, data: Arc<Dataset>, inputs: &MatchInputs) {
        let FeedChanges { rows, gaps, rematched, mut batch } = changes;
        let table = &mut self.table;

        // The results are for the assets as they were when the update began.
        let stable = std::mem::take(&mut table.stable);
        table.invalidate(&((&table.checked - &stable) | (rematched & &stable)));
        table.failed.clear();
        batch.retain(&stable);

        table.rate(data);
        self.needing_sbom |= table.replace_rows(rows, gaps.is_some(), &self.inputs);
        if let Some(gaps) = gaps {
            let checked = table.checked.clone();
            table.gaps.clear();
            table.package_gaps.clear();
            table.add_gaps(gaps, &checked);
        }
        self.add(batch);

        // Individual assets may have new findings that a newer statement is about.
        if !std::ptr::eq(inputs, &*self.inputs) {
            let outdated = self.table.affected_individuals(&self.inputs.changes_since(inputs));
            self.table.invalidate(&outdated);
        }
        self.table.compact();
        self.titles = Titles::default();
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
        self.schedule = handle.read(|view| exposure::schedule(view, account))?;
        self.exposures.update(handle, account, &self.table, &self.table.changed)?;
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
        if filter.needs_missing_platforms {
            let current = filter.current(&self.table);
            others |= self.table.on_missing_platforms(&(self.table.all() - &current), &current);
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

    /// Returns the pending assets in `needed` that are matched through their SBOMs. Blocks.
    pub(super) fn pending_sboms(
        &self,
        indexer: &Indexer,
        account: &AccountName,
        needed: &Numbers,
    ) -> Numbers {
        // The images that appear during a rebuild of the index are added in the background.
        let mut waiting = self.index_candidates(needed);
        if !indexer.is_rebuilding(Some(account)) {
            waiting -= self.indexed(&indexer.index, &waiting);
        }

        // Indexing is much faster than matching each image. A few images may be unreadable, and
        // that must be reported.
        if waiting.len() <= ASSETS_AT_A_TIME as u64 {
            waiting.clear();
        }

        self.pending(needed) - waiting
    }

    /// Returns the next batch of the `pending` assets.
    pub(super) fn next_sboms(&self, pending: &Numbers) -> Vec<(u32, Arc<Asset>)> {
        self.numbered((pending - self.batches.assets()).into_iter().take(ASSETS_AT_A_TIME))
    }

    /// Returns the pending images in `scope` to match through the index, or none if they are so few
    /// that reading their SBOMs is faster. Blocks.
    pub(super) fn next_from_index(&self, index: &Index, scope: &Numbers) -> Vec<(u32, Arc<Asset>)> {
        let indexed = self.indexed(index, &self.index_candidates(scope));
        let few = (self.table.asset_count() / WALK_SHARE).min(ASSETS_AT_A_TIME as u64);

        if indexed.len() > few { self.numbered(indexed.iter()) } else { Vec::new() }
    }

    /// Returns all pending images that are indexed. During a rebuild, even a few are not matched individually.
    pub(super) fn all_from_index(&self, index: &Index) -> Vec<(u32, Arc<Asset>)> {
        self.numbered(self.indexed(index, &self.index_candidates(&self.table.all())).iter())
    }

    /// Returns the pending images in `scope` whose findings the index may provide.
    fn index_candidates(&self, scope: &Numbers) -> Numbers {
        let unclaimed = self.pending(scope) - self.batches.assets();
        let images = (unclaimed & &self.table.sets.images) - &self.needing_sbom;
        self.table.subset(&images, |asset| !self.inputs.has_own_inputs(asset))
    }

    pub(super) fn numbered(&self, numbers: impl Iterator<Item = u32>) -> Vec<(u32, Arc<Asset>)> {
        numbers.map(|number| (number, Arc::clone(self.table.asset(number)))).collect()
    }

    fn indexed(&self, index: &Index, images: &Numbers) -> Numbers {
        let is_indexed = |content: Digest| index.number(content.as_bytes()).is_some();
        self.table.subset(images, |it| it.inputs.content.is_some_and(is_indexed))
    }

    /// Adds matches that were found with this cache's generation and corrections. Blocks.
    pub(super) fn add_from_index(&mut self, mut found: IndexMatches) {
        let mut shared = std::mem::take(&mut found.batch.shared);
        let with_go = found.take_go_matches(&shared);
        shared.retain(|number, _| !with_go.contains(*number));

        self.needing_sbom |= found.incomplete | with_go;
        self.add(MatchBatch { shared, ..found.batch });
    }

    /// Blocks.
    pub(super) fn add(&mut self, batch: MatchBatch) {
        if !batch.failed.is_empty() {
            self.last_failure.get_or_insert_with(Instant::now);
        }
        self.needing_sbom |= self.table.add_batch(batch, &self.inputs);
        self.needing_sbom -= &self.table.checked;
    }
}
