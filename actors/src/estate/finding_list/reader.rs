//! Reads the state of each selected asset, including the assets without findings.

use super::asset::Asset;
use super::cache::Cache;
use super::candidates::{Candidate, Selector};
use super::counts::Tally;
use super::coverage::{AssetCoverage, verdict_gap_text};
use super::filter::{AssetFilter, FindingFilter};
use super::query::FindingQuery;
use super::rating::Rating;
use super::record::Record;
use super::snapshot::{AssetSnapshot, FingerprintRules};
use super::table::AssetBrief;
use crate::estate::{Estate, StoredVerdict, off_thread};
use crate::runtime::fault::Fault;
use crate::usage::AssetsInUse;
use kedge_artifact::advisory::AdvisorySource as _;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::exposure::Assessment;
use kedge_model::tokens::AccountName;
use kedge_policy::Outcome;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress<'a> {
    /// The analysis has not finished.
    Analyzing,
    /// Analyzed, but not matched against the feeds yet.
    Matching,
    /// The analysis or the matching failed with this error.
    Failed(&'a str),
    Checked,
}

#[derive(Debug, Clone, Copy)]
pub struct AssetState<'a> {
    number: u32,
    pub asset: &'a Asset,
    pub brief: AssetBrief,
    pub team: &'a str,
    pub progress: Progress<'a>,
    /// Whether some files or packages of a checked asset were not checked.
    pub has_gaps: bool,
    /// `None` if the base image is unknown, or if the caller may not see it.
    pub base: Option<&'a Asset>,
}

impl AssetState<'_> {
    /// Returns the outcome that lists show for one of the asset's verdicts. A pass counts only while
    /// the asset's findings are known.
    #[must_use]
    pub fn outcome(&self, verdict: Option<&StoredVerdict>) -> Outcome {
        self.confirmed(verdict.map(|it| it.outcome(self.has_gaps)))
    }

    /// Returns the [`Self::outcome`] of [`Asset::verdict`].
    #[must_use]
    pub fn own_outcome(&self) -> Outcome {
        self.confirmed(self.brief.outcomes.map(|both| both[usize::from(self.has_gaps)]))
    }

    fn confirmed(&self, outcome: Option<Outcome>) -> Outcome {
        let outcome = outcome.unwrap_or(Outcome::Incomplete);
        if self.progress == Progress::Checked { outcome } else { outcome.max(Outcome::Incomplete) }
    }
}

/// The open findings of one or more assets.
#[derive(Debug, Clone, Default)]
pub struct AssetRisk {
    pub tally: Tally,
    /// Set only by [`AssetReader::risks`].
    pub overdue_count: u64,
    /// The finding with the highest priority. Set only by [`AssetReader::risks`].
    pub top: Option<Arc<Record>>,
}

impl AssetRisk {
    pub fn absorb(&mut self, other: &Self) {
        self.tally.absorb(&other.tally);
        self.overdue_count += other.overdue_count;
        if let Some(record) = &other.top {
            self.offer(record);
        }
    }

    fn offer(&mut self, record: &Arc<Record>) {
        let priority = |record: &Record| Rating::of(record).priority(false);
        let is_higher = |top: &Arc<Record>| {
            priority(record).cmp(&priority(top)).then_with(|| top.cmp(record)).is_gt()
        };
        if self.top.as_ref().is_none_or(is_higher) {
            self.top = Some(Arc::clone(record));
        }
    }
}

pub(in crate::estate) struct DatedImage {
    pub(in crate::estate) asset: Arc<Asset>,
    pub(in crate::estate) built_at: Option<Timestamp>,
}

/// A consistent view of the assets that a filter selects.
pub struct AssetReader<'a> {
    cache: &'a Cache,
    filter: &'a AssetFilter,
    scope: Numbers,
    /// Without feed data, no asset is checked.
    pub has_data: bool,
    pub has_kev_data: bool,
}

impl Estate {
    /// Returns the analyzed images that a tag points to, or `None` while the node is still reading
    /// them. Matches nothing.
    pub(in crate::estate) async fn dated_images(
        &self,
        account: &AccountName,
    ) -> Result<Option<Vec<DatedImage>>, Fault> {
        let among = Some(HashSet::new());
        let filter = AssetFilter { among, needs_details: true, ..AssetFilter::default() };
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (cache, _) = self.updated(account, &filter, until).await?;
        if !cache.details.missing.is_empty() {
            return Ok(None);
        }

        let sets = &cache.table.sets;
        let tagged = (&sets.latest | &sets.superseded) & &sets.images & &sets.analyzed;
        let dated = |number: u32| {
            let asset = Arc::clone(cache.table.asset(number));
            DatedImage { built_at: cache.details.built_at(&asset), asset }
        };
        Ok(Some(tagged.iter().map(dated).collect()))
    }

    /// Returns the filter with the assets that are in use now, whose marks can follow seconds later. They
    /// also count as running. Use it to confirm that a finding is gone.
    pub async fn with_assets_in_use(
        &self,
        account: &AccountName,
        filter: &AssetFilter,
    ) -> Result<AssetFilter, Fault> {
        let in_use = AssetsInUse::read(&self.indexer.shared, account).await?;

        let unreported = in_use.assets().map(|asset| (*asset, 0));
        let containers = unreported.chain((*filter.containers).clone()).collect();
        Ok(AssetFilter { containers: Arc::new(containers), ..filter.clone() })
    }

    /// Calls `read` on a blocking thread. Waits briefly for assets that are not matched yet.
    pub async fn read_assets<R: Send + 'static>(
        &self,
        account: &AccountName,
        filter: AssetFilter,
        read: impl FnOnce(&AssetReader<'_>) -> R + Send + 'static,
    ) -> Result<R, Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (mut cache, data) = self.updated(account, &filter, until).await?;
        cache.queried_at = Some(tokio::time::Instant::now());

        let has_data = data.is_some();
        let has_kev_data = data.is_some_and(|data| data.enrichment().kev);
        off_thread(move || {
            filter.check_images(&cache)?;
            let scope = filter.select(&cache);
            Ok(read(&AssetReader { cache: &cache, filter: &filter, scope, has_data, has_kev_data }))
        })
        .await
    }
}

impl<'a> AssetReader<'a> {
    #[must_use]
    pub fn assets(&self) -> Vec<AssetState<'a>> {
        let cache: &'a Cache = self.cache;
        let (table, visible) = (&cache.table, self.filter.visible(cache));
        let with_gaps = table.with_gaps();
        let state = |number: u32| {
            let asset: &'a Asset = table.asset(number);
            let progress = match (table.failed.get(&number), &asset.failure) {
                _ if table.checked.contains(number) => Progress::Checked,
                (Some(error), _) => Progress::Failed(error),
                _ if asset.inputs.content.is_some() => Progress::Matching,
                (None, Some(error)) => Progress::Failed(error),
                (None, None) => Progress::Analyzing,
            };
            let base = cache.details.bases.get(&number).filter(|base| visible.contains(**base));
            AssetState {
                number,
                asset,
                brief: table.briefs[number as usize],
                team: cache.teams.of(number),
                progress,
                has_gaps: with_gaps.contains(number),
                base: base.map(|base| &**table.asset(*base)),
            }
        };
        self.scope.iter().map(state).collect()
    }

    /// Returns the assets that the filter omits only because they are not current.
    #[must_use]
    pub fn older(&self) -> Vec<(&'a Asset, AssetBrief)> {
        let cache: &'a Cache = self.cache;
        let all = AssetFilter { include_older: true, ..self.filter.clone() }.select(cache);
        let read = |number| (&**cache.table.asset(number), cache.table.briefs[number as usize]);
        (all - &self.scope).iter().map(read).collect()
    }

    #[must_use]
    pub fn exposure(&self, asset: &Asset) -> Assessment {
        self.cache.exposures.assessment(asset)
    }

    #[must_use]
    pub fn coverage(&self) -> AssetCoverage {
        AssetCoverage::new(self.cache, self.filter, &self.scope)
    }

    /// Describes the gaps in the findings of a checked asset, and in one of its verdicts.
    #[must_use]
    pub fn gaps(&self, state: &AssetState<'_>, verdict: Option<&StoredVerdict>) -> Vec<String> {
        let mut gaps = self.finding_gaps(state);

        // The verdict has only the codes of the same gaps.
        let has_texts = !gaps.is_empty();
        let codes = verdict.and_then(|verdict| verdict.gaps.as_ref()).into_iter().flatten();
        let others = codes.filter(|code| !has_texts || code.starts_with("policy_"));
        gaps.extend(others.map(|code| verdict_gap_text(code)));
        gaps
    }

    fn finding_gaps(&self, state: &AssetState<'_>) -> Vec<String> {
        if !state.has_gaps {
            return Vec::new();
        }
        let own = self.cache.table.gaps.iter().filter(|(_, set)| set.contains(state.number));
        let unread = state.asset.has_unread_files.then(|| "incomplete analysis".to_owned());
        own.map(|(gap, _)| gap.clone()).chain(unread).collect()
    }

    /// Returns what is needed to determine whether the verdicts of these assets are outdated. The
    /// result has the order of `assets`.
    #[must_use]
    pub fn snapshots(
        &self,
        assets: &[AssetState<'_>],
        rules: &FingerprintRules,
    ) -> Vec<AssetSnapshot> {
        let numbers: Numbers = assets.iter().map(|state| state.number).collect();
        let all: HashMap<u32, _> =
            numbers.iter().zip(self.cache.snapshots(&numbers, rules)).collect();
        assets.iter().map(|state| all[&state.number].clone()).collect()
    }

    /// Counts the matching findings of each asset. The result has the order of `assets`.
    #[must_use]
    pub fn tallies(&self, assets: &[AssetState<'_>], findings: FindingFilter) -> Vec<Tally> {
        self.sum(assets, findings, false).into_iter().map(|risk| risk.tally).collect()
    }

    /// Describes all open findings of each asset. This costs more than [`Self::tallies`], so use it
    /// for one page of assets.
    #[must_use]
    pub fn risks(&self, assets: &[AssetState<'_>]) -> Vec<AssetRisk> {
        self.sum(assets, FindingFilter::default(), true)
    }

    fn sum(
        &self,
        assets: &[AssetState<'_>],
        findings: FindingFilter,
        is_detailed: bool,
    ) -> Vec<AssetRisk> {
        let cache: &'a Cache = self.cache;
        let scope: Numbers = assets.iter().map(|state| state.number).collect();
        let Some(highest) = scope.max() else { return Vec::new() };

        // An asset that is listed several times is counted at its last position.
        let mut positions = vec![0; highest as usize + 1];
        for (position, state) in assets.iter().enumerate() {
            positions[state.number as usize] = position;
        }

        let mut risks = vec![AssetRisk::default(); assets.len()];
        let query = FindingQuery { findings, ..FindingQuery::default() };
        let selector = Selector::new(cache, &query, HashSet::new()).with_scope(scope);

        for candidate in selector.candidates().iter().filter(|it| it.is_selected) {
            let Candidate { entry, state, .. } = candidate;
            let deadlines = selector.deadlines(entry, *state);
            candidate.for_each_finding(|number, first_seen| {
                let risk = &mut risks[positions[number as usize]];
                risk.tally.add(&entry.rating, *state, 1, true);
                if is_detailed {
                    let exposure = cache.exposures.of(number);
                    risk.overdue_count += u64::from(deadlines.is_overdue(exposure, first_seen));
                    risk.offer(&entry.record);
                }
            });
        }

        for (position, state) in assets.iter().enumerate() {
            risks[position] = risks[positions[state.number as usize]].clone();
        }
        risks
    }
}
