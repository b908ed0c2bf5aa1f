//! Counts of an account's images and findings.

use super::Estate;
use super::finding_list::{AssetFilter, AssetReader, FindingQuery, Tally};
use super::inventory::IndexCoverage;
use crate::feeds::age::{self, FeedAge};
use crate::limits::SCOPES_WAIT;
use crate::runtime::fault::Fault;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_model::account::Account;
use kedge_model::day::{Day, EXPLOITED_UNKNOWN};
use kedge_model::image::AnalysisState;
use kedge_model::tokens::AccountName;
use kedge_policy::Outcome;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::timeout;

/// Counts of the current assets and their findings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// Images by analysis state.
    pub by_state: Vec<(AnalysisState, u64)>,
    /// Images by their verdict in the list of assets.
    pub by_verdict: Vec<(Outcome, u64)>,
    /// Images, sources and SBOMs whose verdict in that list is incomplete.
    pub incomplete_assets: u64,
    /// Open findings.
    pub findings: Tally,
    /// Images with a known exploited vulnerability.
    pub exploited_images: u64,
    /// Whether KEV data is available. Without it, the exploited counts are meaningless.
    pub has_kev_data: bool,
    /// The generation that the findings are based on; empty if there is no data.
    pub generation: String,
    /// How many images the finding counts cover.
    pub indexed: IndexCoverage,
    /// Assets that are analyzed but not matched yet, so that their findings are missing.
    pub pending: u64,
}

const STATES: [AnalysisState; 4] = [
    AnalysisState::NotAnalyzed,
    AnalysisState::Analyzing,
    AnalysisState::Analyzed,
    AnalysisState::Failed,
];
const VERDICTS: [Outcome; 4] = [Outcome::Go, Outcome::Warn, Outcome::Incomplete, Outcome::Stop];

/// An asset as the list of assets shows it.
struct ListedAsset {
    digest: Digest,
    is_image: bool,
    verdict: Outcome,
}

fn listed_assets(reader: &AssetReader<'_>) -> Vec<ListedAsset> {
    let states = reader.assets().into_iter();
    let listed = states.map(|state| ListedAsset {
        digest: state.asset.digest,
        is_image: state.asset.is_image(),
        verdict: state.own_outcome(),
    });
    listed.collect()
}

impl Summary {
    /// Converts the summary to a daily history row.
    pub(crate) fn day(&self, day: u32) -> Day {
        let stopped = self.by_verdict.iter().find(|(verdict, _)| *verdict == Outcome::Stop);
        let worst = SEVERITIES.map(|rank| self.findings.of_severity(rank));
        let images = self.by_state.iter().map(|(_, count)| count).sum();
        let is_known = self.has_kev_data || images == 0;
        Day {
            day,
            images,
            stopped: stopped.map_or(0, |(_, count)| *count),
            exploited_images: if is_known { self.exploited_images } else { EXPLOITED_UNKNOWN },
            findings: worst,
            fixable: self.findings.fixable,
        }
    }
}

/// In the order of [`Day::findings`].
const SEVERITIES: [SeverityRank; 6] = [
    SeverityRank::Critical,
    SeverityRank::High,
    SeverityRank::Medium,
    SeverityRank::Low,
    SeverityRank::Negligible,
    SeverityRank::Unknown,
];

/// The filter for each account's current assets, including its running images.
pub(super) type CurrentAssets = parking_lot::Mutex<HashMap<AccountName, AssetFilter>>;

impl Estate {
    /// Sets the assets of the daily counts. The estate does not read inventory reports, so the
    /// leader must call this regularly.
    pub fn set_current_assets(&self, account: &AccountName, assets: &AssetFilter) {
        let containers = Arc::clone(&assets.containers);
        let namespaces = assets.namespaces.clone();
        let filter = AssetFilter { containers, namespaces, ..AssetFilter::default() };
        self.current.lock().insert(account.clone(), filter);
    }

    /// Returns the filter that was set for an account.
    pub(crate) fn current_assets(&self, account: &AccountName) -> AssetFilter {
        self.current.lock().get(account).cloned().unwrap_or_default()
    }

    /// Drops the filters of other accounts than `accounts`.
    pub(crate) fn retain_current_assets(&self, accounts: &[Account]) {
        self.current.lock().retain(|name, _| accounts.iter().any(|it| it.name == *name));
    }

    /// Examines new assets, or all assets after a new generation, so that queries need not wait.
    pub(crate) async fn count_findings(&self) -> Result<(), Fault> {
        if self.matcher.dataset().await?.is_none() {
            return Ok(());
        }

        self.update_scopes().await?;
        self.update_findings().await
    }

    /// Returns the oldest feed needed by the images of one account, or of all accounts.
    pub async fn oldest_feed(
        &self,
        account: Option<&AccountName>,
    ) -> Result<Option<FeedAge>, Fault> {
        let Some(data) = self.matcher.dataset().await? else { return Ok(None) };

        // While the index is rebuilt or the scopes are found again, any feed may be needed.
        let scopes = if self.indexer.is_rebuilding(account) {
            Vec::new()
        } else {
            timeout(SCOPES_WAIT, self.needed_scopes(account)).await.unwrap_or(Ok(Vec::new()))?
        };
        let shared = &self.indexer.shared;
        Ok(age::oldest(&data, &scopes, age::limit(shared)?, shared.now()))
    }

    /// Returns the labels of the scopes needed by the images of one account, or of all accounts.
    pub(crate) async fn needed_scopes(
        &self,
        account: Option<&AccountName>,
    ) -> Result<Vec<String>, Fault> {
        self.indexer.prepare_query(account).await?;
        let Some(data) = self.matcher.dataset().await? else { return Ok(Vec::new()) };

        let indexer = &self.indexer;
        let documents = match account {
            Some(account) => indexer.own(account),
            None => indexer.inventory.read().numbers(),
        };

        // Every page shows the age of the feeds, and must not wait for the new images of other accounts.
        if !indexer.scopes.read().covers(&documents, &data) {
            self.update_scopes().await?;
        }
        Ok(indexer.scopes.read().of(&documents))
    }

    /// Counts the selected assets and their findings.
    pub async fn summary(
        &self,
        account: &AccountName,
        assets: AssetFilter,
    ) -> Result<Summary, Fault> {
        let query = FindingQuery { assets: assets.clone(), ..FindingQuery::default() };
        let list = self.findings(account, query).await?;

        let listed = self.read_assets(account, assets, listed_assets).await?;
        let with_verdict = |verdict| listed.iter().filter(move |asset| asset.verdict == verdict);
        let image_count = |verdict| with_verdict(verdict).filter(|asset| asset.is_image).count();

        Ok(Summary {
            by_state: self.count_by_state(account, &listed),
            by_verdict: VERDICTS.map(|verdict| (verdict, image_count(verdict) as u64)).to_vec(),
            incomplete_assets: with_verdict(Outcome::Incomplete).count() as u64,
            findings: list.page.tally,
            exploited_images: list.page.exploited_images,
            has_kev_data: list.has_kev_data,
            generation: list.generation.unwrap_or_default(),
            indexed: list.coverage.images,
            pending: list.coverage.pending,
        })
    }

    fn count_by_state(
        &self,
        account: &AccountName,
        assets: &[ListedAsset],
    ) -> Vec<(AnalysisState, u64)> {
        let inventory = self.indexer.inventory.read();
        let Some(images) = inventory.of(account) else { return Vec::new() };

        let lists = &images.lists;
        let numbers: Numbers =
            assets.iter().filter_map(|asset| lists.number(&asset.digest)).collect();
        STATES.map(|state| (state, lists.in_state(state).intersection_len(&numbers))).to_vec()
    }
}
