//! Finds old feed data that an asset's results depend on.

use crate::checks::evaluator::Evaluator;
use crate::feeds::age::{self, FeedAge};
use crate::images::results::result;
use crate::limits::CONFIRMED_VERDICTS_MAX;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_feeds::age::needed_labels;
use kedge_model::asset::StoredAsset;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// The data that each SBOM needs in a generation, so that admission loads no SBOM while a feed is stale.
pub(super) struct ScopeCache(Cache<(Digest, String), Arc<[String]>>);

impl Default for ScopeCache {
    fn default() -> Self {
        Self(Cache::new(CONFIRMED_VERDICTS_MAX))
    }
}

impl Evaluator {
    /// Returns the oldest feed that an asset needs, if it is stale.
    pub async fn stale_feed(&self, asset: &dyn StoredAsset) -> Result<Option<FeedAge>, Fault> {
        let Some(data) = self.matcher.dataset().await? else { return Ok(None) };
        let now = self.shared.now();
        let limit = age::limit(&self.shared)?;

        let oldest = data.manifest().inputs().map(|(_, input)| input.fetched).min();
        if !oldest.is_some_and(|fetched| limit.is_stale(fetched, now)) {
            return Ok(None);
        }

        let key = (result(asset)?.sbom_content, data.manifest().generation.clone());
        let load = async {
            let sbom = self.results.sbom(asset).await?;
            let matches = self.matcher.findings(asset, None, sbom).await?;
            Ok::<_, Fault>(needed_labels(&matches).into())
        };
        let labels = self.scopes.0.get_or_insert_async(&key, load).await?;

        Ok(data.oldest_of(&labels, limit, now).filter(|age| age.is_stale))
    }
}
