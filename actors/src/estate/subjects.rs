//! Image summaries for reports, small enough to hold all of an account's images in memory.

use super::finding_list::AssetFilter;
use super::{Estate, ImageFilter, Order, PackageFilter, off_thread};
use crate::checks::names::Names;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::asset::StoredAsset;
use kedge_model::evaluation::Action;
use kedge_model::image::{AnalysisResult, AnalysisState, Image, ImageTag};
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_state::listing::{self, ListedImage};
use kedge_state::source;
use kedge_storage::kv::View;
use std::collections::HashSet;
use std::sync::Arc;

/// Number of images read per batch.
const PAGE: usize = 1_000;

/// An image, or a source or uploaded SBOM in the form of an image.
#[derive(Debug, Clone)]
pub(crate) struct ReportImage {
    pub(crate) digest: Digest,
    /// Digest of the SBOM; `None` before analysis.
    pub(crate) content: Option<Digest>,
    /// Current tags, newest first, or former tags if there are none.
    pub(crate) tags: Vec<String>,
    /// For example `debian:12`; empty if no distribution was detected.
    pub(crate) distro: String,
    /// When the image was added. Reanalysis does not make its contents new.
    pub(crate) created_at: Timestamp,
    pub(crate) state: AnalysisState,
    /// Number of items that the analysis could not read.
    pub(crate) problem_count: u32,
    /// The latest verdict of the active policy.
    pub(crate) verdict: Option<Action>,
    pub(crate) source: Option<Arc<Source>>,
}

impl ReportImage {
    fn new(listed: ListedImage, verdict: Option<Action>) -> Self {
        let ListedImage { image, tags, .. } = listed;
        let tags = if tags.is_empty() { &image.tags } else { &tags };
        let tags = tags.iter().map(ImageTag::full_tag).collect();
        let Image { digest, analysis: state, created_at, result, .. } = image;
        let distro = result.as_ref().map_or_else(String::new, distro);
        Self {
            digest,
            content: result.as_ref().map(|result| result.sbom_content),
            tags,
            distro,
            created_at,
            state,
            problem_count: result.as_ref().map_or(0, crate::images::results::gap_count),
            verdict,
            source: None,
        }
    }

    /// The verdict is left unknown, because the verdicts of sources are not stored.
    pub(crate) fn of_source(source: Source) -> Self {
        Self {
            digest: source.digest(),
            content: Some(source.result.sbom_content),
            tags: vec![source.name.to_string()],
            distro: distro(&source.result),
            created_at: source.created_at,
            state: AnalysisState::Analyzed,
            problem_count: crate::images::results::gap_count(&source.result),
            verdict: None,
            source: Some(Arc::new(source)),
        }
    }

    /// Returns the image's digest, or the UUID of the source or SBOM.
    pub(crate) fn id(&self) -> String {
        self.source.as_ref().map_or_else(|| self.digest.to_string(), |source| source.id.clone())
    }

    /// Returns the displayed name, or the digest.
    pub(crate) fn name(&self) -> String {
        let name = Names { current: &self.tags, ..Names::default() }.display();
        name.map_or_else(|| self.digest.to_string(), str::to_owned)
    }
}

fn distro(result: &AnalysisResult) -> String {
    match result.distro_version.as_str() {
        "" => result.distro.clone(),
        version => format!("{}:{version}", result.distro),
    }
}

impl Estate {
    /// Returns all versions of the account's sources and uploaded SBOMs.
    pub(crate) async fn all_sources(&self, account: &AccountName) -> Result<Vec<Source>, Fault> {
        let (handle, account) = (self.indexer.shared.handle.clone(), account.clone());
        off_thread(move || Ok(handle.read(|view| source::list(view, &account))?)).await
    }

    /// Returns the sources and uploaded SBOMs that a filter selects, sorted by name.
    pub async fn selected_sources(
        &self,
        account: &AccountName,
        filter: AssetFilter,
    ) -> Result<Vec<Source>, Fault> {
        let mut sources = self.all_sources(account).await?;
        if !sources.is_empty() {
            let assets = self.report_assets(account, filter).await?;
            let ids: HashSet<String> = assets.iter().map(|asset| asset.id()).collect();
            sources.retain(|source| ids.contains(&source.id));
            sources.sort_by_cached_key(|source| source.name.to_string());
        }
        Ok(sources)
    }

    /// Returns the account's images that match a filter, sorted by name.
    pub(crate) async fn subjects(
        &self,
        account: &AccountName,
        filter: &ImageFilter,
    ) -> Result<Vec<ReportImage>, Fault> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            let filters = (filter.clone(), PackageFilter::default());
            let (page, _) = self.images(account, filters, Order::Name, (after, PAGE)).await?;
            let (images, verdicts): (Vec<_>, Vec<_>) = page.items.into_iter().unzip();
            let read = |view: &dyn View| listing::with_current_tags(view, images);
            let listed = self.indexer.shared.handle.read(read)?;
            all.extend(
                listed.into_iter().zip(verdicts).map(|(it, verdict)| ReportImage::new(it, verdict)),
            );
            after = page.next;
            if after.is_none() {
                return Ok(all);
            }
        }
    }
}
