//! Finds the images with a vulnerability, including older and retired images.

use super::asset::Asset;
use super::cache::Cache;
use super::candidates::{Candidate, Selector};
use super::coverage::AssetCoverage;
use super::filter::{AssetFilter, FindingFilter};
use super::open_name::under_open_name;
use super::query::FindingQuery;
use super::record::{Record, State};
use super::update::Updated;
use crate::estate::{Estate, ImageMatches, Window, off_thread};
use crate::limits::SEARCH_MATCHING_TIMEOUT;
use crate::runtime::fault::Fault;
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::vex::Status;
use kedge_estate::Numbers;
use kedge_model::tokens::AccountName;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::time::{Instant, timeout};

/// Selects findings. The default selects all open findings.
#[derive(Debug, Clone, Default)]
pub struct VulnerabilityQuery {
    /// An ID or alias.
    pub id: Option<String>,
    pub exploited_only: bool,
    /// The label of the advisory's scope, such as `debian:12`.
    pub scope: Option<String>,
    pub package: Option<String>,
    /// Unlike in the findings list, an unrated finding is below every severity.
    pub min_severity: Option<SeverityRank>,
    pub omit_wont_fix: bool,
    /// Adds the findings that a waiver hides.
    pub include_waived: bool,
}

impl VulnerabilityQuery {
    fn filter(&self) -> FindingFilter {
        let mut states = vec![State::Open];
        if self.include_waived {
            states.extend([State::Accepted, State::NotAffected]);
        }

        FindingFilter {
            vulnerabilities: self.id.iter().cloned().collect(),
            exploited: self.exploited_only.then_some(true),
            package: self.package.clone(),
            states,
            ..FindingFilter::default()
        }
    }

    /// Applies the conditions that [`Self::filter`] lacks.
    fn accepts(&self, record: &Record) -> bool {
        self.scope.as_ref().is_none_or(|scope| *scope == record.scope)
            && self.min_severity.is_none_or(|minimum| record.severity >= minimum)
            && !(self.omit_wont_fix && record.fix == FixState::WontFix)
    }
}

/// A finding in an image, open or hidden by a waiver.
#[derive(Debug, Clone)]
pub struct Occurrence {
    pub record: Arc<Record>,
    /// The code of the rule that hides it, and the reason; `None` if it is open.
    pub suppression: Option<(&'static str, String)>,
}

impl Occurrence {
    fn of(candidate: &Candidate<'_>) -> Self {
        let record = Arc::clone(&candidate.entry.record);
        let is_fixed = record.source.as_ref().is_some_and(|source| source.status == Status::Fixed);
        let rule = match candidate.state {
            State::Accepted => Some("accepted_risk"),
            State::NotAffected if is_fixed => Some("vex_fixed"),
            State::NotAffected => Some("vex_not_affected"),
            State::Open | State::Suppressed | State::Fixed => None,
        };

        let reason = || candidate.decision.map_or_else(|| record.reason.clone(), |it| it.reason());
        let suppression = rule.map(|rule| (rule, reason()));
        Self { record, suppression }
    }

    /// Puts open findings first, and then the most severe.
    fn order(&self) -> impl Ord + '_ {
        let record = &*self.record;
        (self.suppression.is_some(), Reverse(record.severity), &record.advisory, record)
    }
}

/// A page of images with their findings.
#[derive(Debug)]
pub struct VulnerableImages {
    pub matches: ImageMatches<Occurrence>,
    /// The images of the page, each under a name for which one of the findings is open.
    pub assets: HashMap<Digest, Arc<Asset>>,
    pub coverage: AssetCoverage,
    /// Without feed data, no image is checked.
    pub has_data: bool,
}

/// A copy of the selected findings, which can be read while other queries use the table.
pub(super) struct SearchResult {
    /// Sorted. Each finding has the numbers of its assets.
    pub(super) findings: Vec<(Occurrence, Numbers)>,
    /// The assets with any of the findings and their numbers, sorted by digest.
    pub(super) assets: Vec<(u32, Arc<Asset>)>,
    /// The analyzed assets whose findings are unknown.
    pub(super) unchecked: Vec<Arc<Asset>>,
    coverage: AssetCoverage,
    has_data: bool,
}

impl SearchResult {
    /// Blocks.
    fn read(cache: &Cache, assets: AssetFilter, search: &VulnerabilityQuery) -> Self {
        let table = &cache.table;
        let query = FindingQuery { assets, findings: search.filter(), ..FindingQuery::default() };
        let selector = Selector::new(cache, &query, HashSet::new());

        let mut candidates = selector.candidates();
        candidates.retain(|it| it.is_selected && search.accepts(&it.entry.record));

        let mut findings = Vec::new();
        let mut affected = Numbers::new();
        for candidate in &candidates {
            let numbers = candidate.assets();
            affected |= &numbers;
            findings.push((Occurrence::of(candidate), numbers));
        }
        findings.sort_by(|(a, _), (b, _)| a.order().cmp(&b.order()));

        let named = |number| (number, under_open_name(cache, number, &candidates));
        let mut assets: Vec<_> = affected.iter().map(named).collect();
        assets.sort_by_cached_key(|(_, asset)| asset.digest);

        let unchecked = (&selector.scope & &table.sets.analyzed) - &table.checked;
        Self {
            findings,
            assets,
            unchecked: unchecked.iter().map(|number| Arc::clone(table.asset(number))).collect(),
            coverage: AssetCoverage::new(cache, &query.assets, &selector.scope),
            has_data: table.data.is_some(),
        }
    }

    fn occurrences(&self, asset: u32) -> Vec<Occurrence> {
        let present = self.findings.iter().filter(|(_, assets)| assets.contains(asset));
        present.map(|(occurrence, _)| occurrence.clone()).collect()
    }
}

pub(super) fn all_images() -> AssetFilter {
    AssetFilter { include_older: true, images_only: true, ..AssetFilter::default() }
}

impl Estate {
    /// Returns the images with a selected finding, sorted by digest.
    pub async fn with_vulnerability(
        &self,
        account: &AccountName,
        query: VulnerabilityQuery,
        window: Window,
    ) -> Result<VulnerableImages, Fault> {
        let result = self.search(account, all_images(), query).await?;
        self.image_page(account, result, window).await
    }

    pub(super) async fn search(
        &self,
        account: &AccountName,
        assets: AssetFilter,
        query: VulnerabilityQuery,
    ) -> Result<SearchResult, Fault> {
        let (cache, _) = self.searchable(account, &assets).await?;
        off_thread(move || Ok(SearchResult::read(&cache, assets, &query))).await
    }

    /// Waits longer than a list does. Older images are matched last, and the vulnerability may be
    /// new in a feed update that is still being applied.
    async fn searchable(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
    ) -> Result<Updated, Fault> {
        self.indexer.prepare_query(Some(account)).await?;

        // `matched` also waits for the labels of all images, which a search does not need.
        let (cache, data) = self.updated(account, assets, Instant::now()).await?;
        if cache.feed_update.is_none() && cache.pending(&assets.select(&cache)).is_empty() {
            return Ok((cache, data));
        }
        drop(cache);

        match timeout(SEARCH_MATCHING_TIMEOUT, self.matched(account, assets)).await {
            Ok(updated) => updated,
            Err(_) => self.updated(account, assets, Instant::now()).await,
        }
    }

    pub(super) async fn image_page(
        &self,
        account: &AccountName,
        result: SearchResult,
        window: Window,
    ) -> Result<VulnerableImages, Fault> {
        let indexer = Arc::clone(&self.indexer);
        let account = account.clone();

        off_thread(move || {
            let remaining = result.assets.get(window.skip..).unwrap_or_default();
            let is_more = remaining.len() > window.limit;
            let page = || remaining.iter().take(window.limit);
            let numbers: HashMap<Digest, u32> =
                page().map(|(number, asset)| (asset.digest, *number)).collect();

            let mut images = Vec::with_capacity(numbers.len());
            for image in indexer.read(&account, page().map(|(_, asset)| asset.digest))? {
                let occurrences = result.occurrences(numbers[&image.digest]);
                images.push((image, occurrences));
            }

            let assets = page().map(|(_, asset)| (asset.digest, Arc::clone(asset))).collect();
            let SearchResult { coverage, has_data, .. } = result;
            let matches = ImageMatches { images, is_more, indexed: coverage.images };
            Ok(VulnerableImages { matches, assets, coverage, has_data })
        })
        .await
    }
}
