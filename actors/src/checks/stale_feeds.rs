//! Finds old feed data that an asset's results depend on.

use crate::checks::evaluator::Evaluator;
use crate::feeds::age::{self, FeedAge};
use crate::images::results::result;
use crate::limits::CONFIRMED_VERDICTS_MAX;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_model::asset::StoredAsset;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// The scopes of each SBOM in a generation, so that admission loads no SBOM while a feed is stale.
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
        let stalest = |scopes: &[String]| age::oldest(&data, scopes, now).filter(|it| it.is_stale);
        if stalest(&[]).is_none() {
            return Ok(None);
        }

        let key = (result(asset)?.sbom_content, data.manifest().generation.clone());
        let load = async {
            let sbom = self.results.sbom(asset).await?;
            let matches = self.matcher.findings(asset, None, sbom).await?;
            Ok::<_, Fault>(matches.coverage.iter().map(|it| it.scope.clone()).collect())
        };
        let scopes = self.scopes.0.get_or_insert_async(&key, load).await?;

        Ok(if scopes.is_empty() { None } else { stalest(&scopes) })
    }
}
