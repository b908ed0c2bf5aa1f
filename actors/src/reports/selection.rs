//! Selects the images, sources and uploaded SBOMs of a report.

use super::{ReportContext, ReportRequest, Reports, Source};
use crate::checks::evaluator::action;
use crate::estate::PackageScope;
use crate::estate::ReportImage;
use crate::estate::finding_list::AssetFilter;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_model::evaluation::Action;
use kedge_policy::Outcome;
use kedge_state::{build, policy};
use std::collections::HashSet;
use std::sync::Arc;

impl Reports {
    pub(super) async fn images(
        &self,
        order: &ReportContext,
        request: &ReportRequest,
    ) -> Result<Vec<Arc<ReportImage>>, Fault> {
        match order.template.source {
            Source::Findings | Source::Vulnerabilities | Source::Verdicts => {}
            Source::Licenses | Source::Fixes | Source::View => return Ok(Vec::new()),
        }
        let mut filter = order.choice.images.clone();
        if order.choice.running {
            let Some(containers) = &request.containers else {
                let text = "the 'running' filter requires the listRuntimeInventories permission";
                return Err(Fault::permanent("forbidden", 403, text));
            };
            filter.only = Some(containers.keys().copied().collect());
            // Include running images even if their tags have moved.
            filter.history = true;
        }
        let mut images = self.estate.subjects(&order.account, &filter).await?;
        if !filter.history {
            let marks = self.shared.handle.read(|view| build::retired(view, &order.account))?;
            let retired: HashSet<Digest> = marks.into_iter().collect();
            images.retain(|image| !retired.contains(&image.digest));
            self.add_images_in_use(&mut images, order).await?;
        }
        if !order.choice.teams.is_empty() {
            let teams = order.choice.teams.clone();
            let filter = AssetFilter { teams, include_older: true, ..request.assets.clone() };
            let own = self.estate.report_assets(&order.account, filter).await?;
            let own: HashSet<Digest> = own.iter().map(|asset| asset.digest).collect();
            images.retain(|image| own.contains(&image.digest));
        }
        if let Some(visible) = &order.visible.images {
            images.retain(|image| visible.contains(&image.digest));
        }
        Ok(images.into_iter().map(Arc::new).collect())
    }

    pub(super) async fn visible_assets(
        &self,
        request: &ReportRequest,
    ) -> Result<PackageScope, Fault> {
        let Some(teams) = request.assets.visible_teams.clone() else {
            let sources = request.assets.images_only.then(HashSet::new);
            return Ok(PackageScope { images: None, sources });
        };

        let filter = AssetFilter { teams, include_older: true, ..request.assets.clone() };
        let own = self.estate.report_assets(&request.account, filter).await?;
        let digests = |is_image: bool| {
            Some(own.iter().filter(|it| it.is_image() == is_image).map(|it| it.digest).collect())
        };
        Ok(PackageScope { images: digests(true), sources: digests(false) })
    }

    /// Adds the images that are in use although their tags have moved.
    async fn add_images_in_use(
        &self,
        images: &mut Vec<ReportImage>,
        order: &ReportContext,
    ) -> Result<(), Fault> {
        let account = &order.account;
        let assets = self.estate.report_assets(account, AssetFilter::default()).await?;
        let untagged = assets.iter().filter(|asset| asset.is_image() && asset.tags().is_empty());

        let mut digests: HashSet<Digest> = untagged.map(|asset| asset.digest).collect();
        for image in &*images {
            digests.remove(&image.digest);
        }

        let mut filter = order.choice.images.clone();
        digests.retain(|digest| filter.only.as_ref().is_none_or(|only| only.contains(digest)));
        if !digests.is_empty() {
            filter.only = Some(digests.into_iter().collect());
            filter.history = true;
            images.extend(self.estate.subjects(account, &filter).await?);
            images.sort_by_cached_key(ReportImage::name);
        }
        Ok(())
    }

    /// Returns the current sources and uploaded SBOMs that match the filters.
    pub(super) async fn sources(
        &self,
        order: &ReportContext,
        request: &ReportRequest,
    ) -> Result<Vec<Arc<ReportImage>>, Fault> {
        let filter = order.choice.images.clone().prepared();
        let asks_for_images =
            order.choice.running || filter.registry.is_some() || filter.distro.is_some();
        if asks_for_images || order.template.source == Source::View {
            return Ok(Vec::new());
        }
        let assets = AssetFilter {
            teams: order.choice.teams.clone(),
            // Packages are counted in all versions, as they are in all images.
            include_older: order.template.source == Source::Licenses,
            ..request.assets.clone()
        };
        let mut sources = self.estate.selected_sources(&order.account, assets).await?;
        sources.retain(|source| {
            let name = source.name.to_string().to_lowercase();
            filter.repository.as_ref().is_none_or(|it| *it == source.name.repository.to_lowercase())
                && filter.text.as_ref().is_none_or(|text| name.contains(text))
        });
        let has_verdict_column = order.template.source != Source::Verdicts
            && request.definition.columns.iter().any(|name| name == "verdict");
        let needs_verdict = (filter.verdict.is_some() || has_verdict_column)
            && self.shared.handle.read(|view| policy::active(view, &order.account))?.is_some();
        let mut all = Vec::with_capacity(sources.len());
        for source in sources {
            let mut verdict = None;
            let mut has_failed = false;
            if needs_verdict {
                let result = self.source_verdict(&source).await;
                has_failed = result.is_err();
                verdict = result.ok().flatten();
            }

            // A source whose evaluation failed may have the requested verdict.
            if filter.verdict.is_none() || filter.verdict == verdict || has_failed {
                all.push(Arc::new(ReportImage { verdict, ..ReportImage::of_source(source) }));
            }
        }
        Ok(all)
    }

    /// Evaluates a source or uploaded SBOM against the active policy. Returns `None` if the
    /// verdict is incomplete.
    async fn source_verdict(
        &self,
        source: &kedge_model::source::Source,
    ) -> Result<Option<Action>, Fault> {
        let detail = self.evaluator.evaluate_source(source, None).await?.detail;
        Ok((detail.outcome() != Outcome::Incomplete).then_some(action(detail.final_action)))
    }
}

/// Returns the notes about a report's selection.
pub(super) fn notes(order: &ReportContext, is_empty: bool) -> Vec<String> {
    let teams = &order.choice.teams;
    match is_empty && !teams.is_empty() {
        true => vec![format!("no asset of team {} matches the filters", teams.join(" or "))],
        false => Vec::new(),
    }
}
