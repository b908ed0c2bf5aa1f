//! Reads the stored results of analyses.

pub(crate) mod attached;
pub(super) mod sbom_cache;

use crate::images::bases::Bases;
use crate::images::contents::Contents;
use crate::limits::{CACHED_PACKAGES_MAX, CACHED_RESULTS_MAX, INDEXED_AT_A_TIME, KNOWN_STACKS_MAX};
use crate::runtime::fault::Fault;
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{Shared, blocking, free};
use attached::AttachedDocuments;
use futures::future::BoxFuture;
use kedge_artifact::attestation::Kind;
use kedge_artifact::credentials::has_credentials;
use kedge_artifact::digest::Digest;
use kedge_artifact::sbom::Sbom;
use kedge_layers::lineage::{self, StatedBase};
use kedge_layers::manifest::ImageConfig;
use kedge_layers::{dockerfile, manifest};
use kedge_model::asset::StoredAsset;
use kedge_model::image::{AnalysisResult, Image};
use kedge_sbom::native;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// A Dockerfile, supplied by the user or reconstructed from the image's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dockerfile {
    pub text: String,
    /// Whether the user supplied it.
    pub actual: bool,
    /// The `RUN` instructions of a reconstructed Dockerfile, with their history entries.
    pub runs: Vec<(String, String)>,
    /// The user in the image's configuration.
    pub user: String,
    /// The ports in the image's configuration.
    pub ports: Vec<String>,
}

/// An image's layers, declared base and build time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lineage {
    /// Diff IDs, lowest first.
    pub layers: Vec<Digest>,
    /// The base that the image declares.
    pub base: Option<StatedBase>,
    pub built_at: Option<kedge_artifact::time::Timestamp>,
}

/// Reads results. Cheap to share.
pub struct Results {
    pub(super) shared: Arc<Shared>,
    /// Layer stack IDs by image ID. The mapping never changes.
    stacks: Cache<Digest, Option<Digest>>,
    recent: RecentCache<Digest, Sbom>,
    /// Limits the parser processes that reads can start.
    merging: tokio::sync::Semaphore,
    pub(super) bases: tokio::sync::Mutex<Bases>,
}

impl Results {
    #[must_use]
    pub fn new(shared: Arc<Shared>) -> Self {
        let recent = RecentCache::new(CACHED_RESULTS_MAX, CACHED_PACKAGES_MAX);
        let merging = tokio::sync::Semaphore::new(INDEXED_AT_A_TIME);
        let bases = tokio::sync::Mutex::default();
        Self { shared, stacks: Cache::new(KNOWN_STACKS_MAX), recent, merging, bases }
    }

    /// Returns [`Self::sbom`] in the native format.
    pub async fn sbom_bytes(&self, asset: &dyn StoredAsset) -> Result<Vec<u8>, Fault> {
        if !self.has_attached_sbom(asset)? {
            // Earlier releases stored some URLs with their credentials.
            let stored = self.shared.get_document(result(asset)?.sbom).await?;
            let check = move || Ok((!has_credentials(&stored)).then_some(stored));
            if let Some(stored) = blocking(check).await? {
                return Ok(stored);
            }
        }

        let sbom = self.sbom(asset).await?;
        Ok(blocking(move || Ok(native::to_bytes(&sbom))).await?)
    }

    /// Returns true if the counts in the image's row may lack packages and gaps of [`Self::sbom`].
    pub fn has_attached_sbom(&self, asset: &dyn StoredAsset) -> Result<bool, Fault> {
        Ok(AttachedDocuments::of(&self.shared, asset)?.has(Kind::Sbom))
    }

    /// Returns the image's SBOM, with the packages that verified, attached SBOMs add.
    pub fn sbom<'a>(
        &'a self,
        asset: &'a dyn StoredAsset,
    ) -> BoxFuture<'a, Result<Arc<Sbom>, Fault>> {
        Box::pin(async move {
            self.sbom_with(asset, &AttachedDocuments::of(&self.shared, asset)?).await
        })
    }

    /// Like [`Self::sbom`], for callers that derive a key from the same `documents`.
    pub(crate) fn sbom_with<'a>(
        &'a self,
        asset: &'a dyn StoredAsset,
        documents: &'a AttachedDocuments,
    ) -> BoxFuture<'a, Result<Arc<Sbom>, Fault>> {
        Box::pin(async move {
            let mut sbom = match documents.has(Kind::Sbom) {
                true => self.merged_sbom(asset, documents).await?,
                false => self.stored_sbom(asset).await?,
            };
            // Earlier releases did not record a gap for an import without packages.
            if is_empty_import(result(asset)?) {
                kedge_sbom::flag_if_empty(Arc::make_mut(&mut sbom));
            }
            Ok(sbom)
        })
    }

    async fn merged_sbom(
        &self,
        asset: &dyn StoredAsset,
        documents: &AttachedDocuments,
    ) -> Result<Arc<Sbom>, Fault> {
        let key = documents.key(result(asset)?.sbom);
        if let Some(known) = self.recent.get(&key) {
            return Ok(known);
        }
        let _permit = self.merging.acquire().await;
        let sbom = documents.merge(&self.shared, self.stored_sbom(asset).await?).await?;
        self.keep(key, &sbom);
        Ok(sbom)
    }

    async fn stored_sbom(&self, asset: &dyn StoredAsset) -> Result<Arc<Sbom>, Fault> {
        let blob = result(asset)?.sbom;
        if let Some(known) = self.recent.get(&blob) {
            return Ok(known);
        }

        let cache = self.shared.cache.clone();
        if let Some(mut sbom) = blocking(move || Ok(sbom_cache::get(&cache, blob))).await? {
            sbom.remove_credentials();
            let sbom = Arc::new(sbom);
            self.keep(blob, &sbom);
            return Ok(sbom);
        }

        let bytes = self.shared.get_document(blob).await?;
        let cache = self.shared.cache.clone();
        let parse = move || {
            Ok(native::from_bytes(&bytes).inspect(|sbom| sbom_cache::put(&cache, blob, sbom)))
        };
        let sbom = Arc::new(blocking(parse).await?.map_err(|error| {
            Fault::permanent(
                "document_unreadable",
                500,
                format!("failed to parse the SBOM of {}: {error}", asset.digest()),
            )
        })?);
        self.keep(blob, &sbom);
        Ok(sbom)
    }

    /// Caches a parsed SBOM.
    pub(crate) fn keep(&self, blob: Digest, sbom: &Arc<Sbom>) {
        free(self.recent.insert(blob, sbom.packages.len(), sbom));
    }

    /// Drops an image's SBOM from memory, so that a pass over all images does not displace those that
    /// users are reading.
    pub(crate) fn evict(&self, image: &Image) {
        free(self.recent.remove(|key| image.result.as_ref().is_some_and(|it| it.sbom == *key)));
    }

    /// Returns the file list and the results of the optional analyzers.
    pub async fn contents(&self, image: &Image) -> Result<Contents, Fault> {
        let bytes = self.shared.get_document(result(image)?.files).await?;
        blocking(move || Ok(Contents::decode(&bytes))).await?
    }

    /// Returns the manifest as the registry sent it.
    pub async fn manifest_bytes(&self, image: &Image) -> Result<Vec<u8>, Fault> {
        Ok(self.shared.get_blob(result(image)?.manifest).await?)
    }

    /// Returns the image configuration as the registry sent it.
    pub async fn config_bytes(&self, image: &Image) -> Result<Vec<u8>, Fault> {
        Ok(self.shared.get_blob(result(image)?.config).await?)
    }

    /// Returns the user's Dockerfile, or one reconstructed from the history.
    pub async fn dockerfile(&self, image: &Image) -> Result<Dockerfile, Fault> {
        let config = self.config(image).await?;
        if let Some(blob) = image.dockerfile {
            let bytes = self.shared.get_blob(blob).await?;
            let text = String::from_utf8_lossy(&bytes).into_owned();
            return Ok(Dockerfile {
                text,
                actual: true,
                runs: Vec::new(),
                user: config.user,
                ports: config.exposed_ports,
            });
        }

        let runs = dockerfile::runs(&config.history);
        Ok(Dockerfile {
            text: dockerfile::guess(&config.history, &config.exposed_ports),
            actual: false,
            runs,
            user: config.user,
            ports: config.exposed_ports,
        })
    }

    async fn config(&self, image: &Image) -> Result<ImageConfig, Fault> {
        manifest::parse_config(&self.config_bytes(image).await?).map_err(|error| {
            let text = format!("failed to parse the configuration of {}: {error}", image.digest);
            Fault::permanent("document_unreadable", 500, text)
        })
    }

    /// Returns the image's layers and declared base.
    pub async fn lineage(&self, image: &Image) -> Result<Lineage, Fault> {
        Ok(self.labels_and_lineage(image).await?.1)
    }

    pub(crate) async fn labels_and_lineage(
        &self,
        image: &Image,
    ) -> Result<(std::collections::BTreeMap<String, String>, Lineage), Fault> {
        let config = self.config(image).await?;
        let base = lineage::stated_base(&self.manifest_bytes(image).await?, &config.labels);
        Ok((config.labels, Lineage { layers: config.diff_ids, base, built_at: config.created }))
    }

    /// Returns the chain ID of the full layer stack, or `None` for an image without layers.
    pub async fn stack(&self, image: &Image) -> Result<Option<Digest>, Fault> {
        let id = result(image)?.image_id;
        if let Some(known) = self.stacks.get(&id) {
            return Ok(known);
        }
        let stack = lineage::chain_ids(&self.config(image).await?.diff_ids).pop();
        self.stacks.insert(id, stack);
        Ok(stack)
    }
}

/// Returns an image's analysis result. Anchore's contract fixes the error text: clients match the
/// words after `analysis_status:`.
pub fn result(asset: &dyn StoredAsset) -> Result<&AnalysisResult, Fault> {
    asset.result().ok_or_else(|| {
        let state = asset.image().map_or("", |image| image.analysis.as_str());
        let text = format!("image is not analyzed - analysis_status: {state}");
        Fault::permanent("image_not_analyzed", 404, text)
    })
}

fn is_empty_import(result: &AnalysisResult) -> bool {
    result.package_counts.is_empty() && result.is_imported()
}

/// Returns the number of gaps of a result. An empty import has one gap, even if an earlier release
/// did not record it.
#[must_use]
pub fn gap_count(result: &AnalysisResult) -> u32 {
    result.problem_count.max(u32::from(is_empty_import(result)))
}
