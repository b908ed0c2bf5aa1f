//! Which assets a caller whose role is limited to teams may see or affect.

use super::asset::Asset;
use super::cache::Cache;
use super::filter::AssetFilter;
use super::overlay::{Reach, Resolved};
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use kedge_model::decision::Decision;
use kedge_model::tokens::AccountName;
use std::collections::HashSet;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

impl Estate {
    /// Returns the selected assets, without waiting for their findings.
    pub async fn select_assets(
        &self,
        account: &AccountName,
        filter: AssetFilter,
    ) -> Result<Vec<Arc<Asset>>, Fault> {
        let cache = self.assigned(account, &filter).await?;
        off_thread(move || {
            let selected = filter.select(&cache);
            Ok(selected.iter().map(|number| Arc::clone(cache.table.asset(number))).collect())
        })
        .await
    }

    /// Returns true if any of the repositories has a current asset that the filter does not select.
    pub async fn has_other_assets(
        &self,
        account: &AccountName,
        filter: AssetFilter,
        repositories: Vec<String>,
    ) -> Result<bool, Fault> {
        let cache = self.assigned(account, &filter).await?;
        off_thread(move || {
            let others = filter.current(&cache.table) - filter.select(&cache);
            let mut assets = repositories.iter().flat_map(|name| cache.table.in_repository(name));
            Ok(assets.any(|number| others.contains(*number)))
        })
        .await
    }

    /// Returns true if the decision's places include a current asset that the filter does not select.
    pub async fn reaches_other_assets(
        &self,
        decision: &Decision,
        filter: AssetFilter,
    ) -> Result<bool, Fault> {
        let (scope, coverage) = (decision.scope, Arc::new(self.load_coverage(decision).await?));
        let cache = self.assigned(&decision.account, &filter).await?;
        off_thread(move || {
            let others = filter.current(&cache.table) - filter.select(&cache);
            Ok(Resolved::new(&cache.table, scope, coverage, Reach::AnyName).reaches(&others))
        })
        .await
    }

    /// Updates the assets and their teams, but matches no asset.
    async fn assigned(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
    ) -> Result<OwnedMutexGuard<Cache>, Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        let none = AssetFilter { among: Some(HashSet::new()), ..filter.all_current() };
        Ok(self.updated(account, &none, until).await?.0)
    }
}
