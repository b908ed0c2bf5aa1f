//! Matches assets through their SBOMs, and reads their labels.

use super::adjuster::Adjuster;
use super::asset::Asset;
use super::batch::MatchBatch;
use super::coverage::is_truncation;
use super::details;
use super::inputs::MatchInputs;
use crate::checks::matcher::Matcher;
use crate::checks::vex::Statements;
use crate::estate::indexer::Indexer;
use crate::estate::off_thread;
use crate::images::results::attached::AttachedDocuments;
use crate::images::results::{Results, result};
use crate::limits::INDEXED_AT_A_TIME;
use crate::runtime::fault::Fault;
use crate::runtime::pinned::{self, Priority};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::sbom::Sbom;
use kedge_assess::PartlyClosed;
use kedge_feeds::dataset::Dataset;
use kedge_model::asset::StoredAsset;
use kedge_model::tokens::AccountName;
use kedge_sbom::attached;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// Loads the assets of one account.
#[derive(Clone)]
pub(super) struct Loader {
    pub(super) account: AccountName,
    pub(super) results: Arc<Results>,
    pub(super) matcher: Arc<Matcher>,
    pub(super) indexer: Arc<Indexer>,
}

pub(super) fn deleted() -> Fault {
    Fault::permanent("image_not_found", 404, "the asset was just deleted")
}

impl Loader {
    /// Returns each asset's number and result as soon as it is matched.
    pub(super) fn match_each(
        &self,
        assets: Vec<(u32, Arc<Asset>)>,
        inputs: &Arc<MatchInputs>,
        data: &Arc<Dataset>,
        priority: Priority,
    ) -> BoxStream<'static, (u32, MatchBatch)> {
        let thread_count = INDEXED_AT_A_TIME.min(assets.len());
        let context = Arc::new((self.clone(), Arc::clone(inputs), Arc::clone(data)));

        let match_asset = move |(number, asset)| {
            let context = Arc::clone(&context);
            let future = async move {
                let (loader, inputs, data) = &*context;
                let matching = AssertUnwindSafe(loader.match_asset(number, asset, inputs, data));

                let error = match matching.catch_unwind().await {
                    Ok(Ok(batch)) => return (number, batch),
                    Ok(Err(fault)) => fault.message,
                    Err(_) => "matching failed with an internal error; see the node's log".into(),
                };
                (number, MatchBatch { failed: [(number, error)].into(), ..MatchBatch::default() })
            };
            future.boxed()
        };

        let futures = assets.into_iter().map(match_asset);
        pinned::run(futures, thread_count, INDEXED_AT_A_TIME, priority).boxed()
    }

    async fn match_asset(
        &self,
        number: u32,
        asset: Arc<Asset>,
        inputs: &Arc<MatchInputs>,
        data: &Arc<Dataset>,
    ) -> Result<MatchBatch, Fault> {
        if !inputs.has_own_inputs(&asset)
            && let Some(batch) = self.match_shared(number, &asset, inputs, data).await?
        {
            return Ok(batch);
        }

        let (matches, partly_closed) = self.undecided(&asset, Some(Arc::clone(data))).await?;
        let inputs = Arc::clone(inputs);
        off_thread(move || {
            Ok(MatchBatch::individual((number, &asset), &matches, &partly_closed, &inputs))
        })
        .await
    }

    /// Returns `None` if the asset turns out to be individual.
    async fn match_shared(
        &self,
        number: u32,
        asset: &Arc<Asset>,
        inputs: &Arc<MatchInputs>,
        data: &Arc<Dataset>,
    ) -> Result<Option<MatchBatch>, Fault> {
        let Some((content, sbom)) = self.plain_sbom(asset).await? else { return Ok(None) };
        if sbom.packages.iter().any(|package| inputs.may_correct(package)) {
            return Ok(None);
        }

        let matches = self.plain_matches(content, &sbom, data).await?;
        if matches.problems.iter().any(is_truncation) {
            return Ok(None);
        }

        let indexer = Arc::clone(&self.indexer);
        let asset = Arc::clone(asset);
        let inputs = Arc::clone(inputs);
        off_thread(move || {
            // A feed update finds the asset's packages through the index.
            indexer.add_rows(content, &sbom)?;

            let batch = MatchBatch::shared(number, asset, &sbom, &matches);
            let adjuster = Adjuster::new(&inputs, &batch.shared);
            let is_named =
                batch.rows.iter().any(|(it, assets)| !adjuster.needing_sbom(it, assets).is_empty());
            Ok((!is_named).then_some(batch))
        })
        .await
    }

    /// Returns an asset's SBOM without attached documents, and its key in the index. Returns `None`
    /// if the asset has other content by now.
    pub(super) async fn plain_sbom(
        &self,
        asset: &Asset,
    ) -> Result<Option<(Digest, Arc<Sbom>)>, Fault> {
        let stored = self.stored(asset)?;
        let content = result(&*stored)?.sbom_content;
        if asset.inputs.content != Some(content) {
            return Ok(None);
        }

        let sbom = self.results.sbom_with(&*stored, &AttachedDocuments::default()).await?;
        Ok(Some((content, sbom)))
    }

    /// Matches an SBOM without any statement.
    pub(super) async fn plain_matches(
        &self,
        content: Digest,
        sbom: &Arc<Sbom>,
        data: &Arc<Dataset>,
    ) -> Result<Arc<Matches>, Fault> {
        let data = Some(Arc::clone(data));
        self.matcher.matches_in(data, content, Arc::clone(sbom), Arc::default()).await
    }

    /// Returns an asset's findings as they are before triage decisions.
    pub(super) async fn undecided(
        &self,
        asset: &Asset,
        data: Option<Arc<Dataset>>,
    ) -> Result<(Arc<Matches>, PartlyClosed), Fault> {
        let stored = self.stored(asset)?;
        let statements = self.matcher.undecided_statements(&*stored).await?;
        let matches = self.matches(&*stored, data.clone(), Arc::clone(&statements)).await?;
        if statements.adjustments().other_names.is_empty() {
            return Ok((matches, PartlyClosed::default()));
        }

        let sbom = self.results.sbom_with(&*stored, &statements.attached).await?;
        let matcher = self.matcher.with_inputs(data, statements);
        off_thread(move || Ok((matches, matcher.partly_closed(&sbom)))).await
    }

    pub(super) fn stored(&self, asset: &Asset) -> Result<Box<dyn StoredAsset>, Fault> {
        let handle = &self.indexer.shared.handle;
        handle.read(|view| asset.load(view, &self.account))?.ok_or_else(deleted)
    }

    pub(super) async fn matches(
        &self,
        asset: &dyn StoredAsset,
        data: Option<Arc<Dataset>>,
        statements: Arc<Statements>,
    ) -> Result<Arc<Matches>, Fault> {
        let content = result(asset)?.sbom_content;
        let sbom = self.results.sbom_with(asset, &statements.attached).await?;

        // The image's row counts only the gaps of its own analysis.
        let gap = sbom.problems.iter().find(|it| it.code == attached::UNREADABLE).cloned();
        let mut matches = self.matcher.matches_in(data, content, sbom, statements).await?;
        if let Some(gap) = gap {
            Arc::make_mut(&mut matches).problems.push(gap);
        }
        Ok(matches)
    }

    /// Returns the labels and layers of each image, or `None` if they cannot be read.
    pub(super) async fn details(
        &self,
        images: Vec<Digest>,
    ) -> Vec<(Digest, Option<details::Source>)> {
        let read = |digest| async move {
            let read = async {
                let image =
                    self.indexer.read(&self.account, [digest])?.pop().ok_or_else(deleted)?;
                self.results.labels_and_lineage(&image).await
            };
            let details = read.await.inspect_err(|error| {
                tracing::warn!(image = %digest, %error, "failed to read image labels");
            });
            (digest, details.ok())
        };
        futures::stream::iter(images).map(read).buffer_unordered(INDEXED_AT_A_TIME).collect().await
    }
}
