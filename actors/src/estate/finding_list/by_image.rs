//! Reads the table for reports: the open findings of each of many images, or all rows of a query.

use super::FindingList;
use super::asset::Asset;
use super::cache::Cache;
use super::coverage::{END_OF_LIFE, can_hide, gaps, package_gap, package_gaps};
use super::evidence::unread::UnreadFiles;
use super::filter::{AssetFilter, FindingFilter};
use super::query::{FindingQuery, Grouping};
use super::rating::Rating;
use super::record::{Record, State, stated};
use super::row::FindingRow;
use crate::estate::{Estate, off_thread};
use crate::limits::INDEX_WAIT_TIMEOUT;
use crate::runtime::fault::Fault;
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding_identity::FindingIdentity;
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_model::asset::StoredAsset;
use kedge_model::tokens::AccountName;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum number of rows in an export. It bounds the memory, about 100 bytes for each finding, and
/// the time for which the account's other queries wait.
const EXPORT_ROWS_MAX: usize = 1_000_000;
/// Findings that an export builds at a time, about 20 MB. Each batch runs the query again.
const EXPORT_FINDINGS_AT_A_TIME: usize = 40_000;
/// Groups that an export builds at a time. Each has sets of assets, packages and vulnerabilities.
const EXPORT_GROUPS_AT_A_TIME: usize = 2_000;

/// The columns of a finding in a report, in the order that reports are sorted by.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Hit {
    pub(crate) vulnerability: String,
    pub(crate) package: String,
    pub(crate) version: String,
    pub(crate) kind: PackageKind,
    pub(crate) severity: SeverityRank,
    pub(crate) cves: Vec<String>,
    pub(crate) fix: FixState,
    pub(crate) fixed_in: String,
    pub(crate) is_exploited: bool,
    /// Exploitation probability, multiplied by 100,000.
    pub(crate) epss: Option<u32>,
    /// Risk score, multiplied by 10.
    pub(crate) risk: u32,
    pub(crate) published: Option<Timestamp>,
    pub(crate) scope: String,
    /// The remaining parts of [`Self::identity`].
    pub(crate) aliases: Vec<String>,
    pub(crate) source: String,
}

impl Hit {
    pub(crate) fn identity(&self) -> FindingIdentity<'_> {
        FindingIdentity {
            advisory: &self.vulnerability,
            aliases: &self.aliases,
            cves: &self.cves,
            kind: self.kind,
            package: &self.package,
            source: &self.source,
        }
    }

    /// Returns `None` if the record is a suppressed match or does not pass the filter.
    fn select(record: &Record, filter: &FindingFilter) -> Option<Arc<Self>> {
        (record.state != State::Suppressed && filter.matches(&Rating::of(record), record)).then(
            || {
                Arc::new(Self {
                    vulnerability: record.advisory.clone(),
                    package: record.package.clone(),
                    version: record.version.clone(),
                    kind: record.kind,
                    severity: record.severity,
                    cves: record.cves.clone(),
                    fix: record.fix,
                    fixed_in: record.fixed_versions.join(", "),
                    is_exploited: record.is_exploited,
                    epss: record.epss,
                    risk: record.risk,
                    published: record.published,
                    scope: record.scope.clone(),
                    aliases: record.identity().aliases.to_vec(),
                    source: record.identity().source.to_owned(),
                })
            },
        )
    }
}

#[cfg(test)]
impl Hit {
    pub(crate) fn sample(vulnerability: &str) -> Self {
        Self {
            vulnerability: vulnerability.to_owned(),
            package: "openssl".to_owned(),
            version: "1.0".to_owned(),
            kind: PackageKind::Deb,
            severity: SeverityRank::High,
            cves: Vec::new(),
            fix: FixState::Fixed,
            fixed_in: "1.1".to_owned(),
            is_exploited: false,
            epss: None,
            risk: 0,
            published: None,
            scope: "debian:12".to_owned(),
            aliases: Vec::new(),
            source: "openssl".to_owned(),
        }
    }
}

/// The results for one image.
#[derive(Debug, Clone, Default)]
pub(crate) struct ImageHits {
    /// Findings sorted by ID. A package in several locations counts once.
    pub(crate) hits: Vec<Arc<Hit>>,
    /// Findings that are accepted or marked as not affected, in any order.
    pub(crate) closed: Vec<Arc<Hit>>,
    /// Descriptions of the packages that were not matched against any data.
    pub(crate) gaps: BTreeSet<String>,
    /// See [`package_gap`].
    pub(crate) package_gaps: BTreeSet<String>,
    pub(crate) unread: UnreadFiles,
}

impl ImageHits {
    /// Returns false if a gap may hide this finding of `predecessor`.
    pub(crate) fn is_checked_for(&self, finding: &Hit, predecessor: &Self) -> bool {
        let kind = finding.kind;
        let is_other_ended_release = |gap: &String| {
            kind.is_os() && gap.starts_with(END_OF_LIFE) && !predecessor.gaps.contains(gap)
        };

        self.unread.are_known_from(&predecessor.unread)
            && !self.package_gaps.contains(&package_gap(kind, &finding.package))
            && !self.gaps.iter().any(|gap| can_hide(gap, kind) || is_other_ended_release(gap))
    }

    fn push(&mut self, hit: Arc<Hit>, is_open: bool) {
        let list = if is_open { &mut self.hits } else { &mut self.closed };
        list.push(hit);
    }
}

impl Estate {
    /// Returns up to `query.limit` rows, as converted by `compact`, and the query's counts. All rows
    /// are from one state of the table, which stays locked meanwhile. They have no paths.
    pub(crate) async fn export_findings<T: Send + 'static>(
        &self,
        account: &AccountName,
        query: FindingQuery,
        mut compact: impl FnMut(FindingRow) -> T + Send + 'static,
    ) -> Result<(Vec<T>, FindingList), Fault> {
        self.indexer.catch_up(Some(account), Instant::now() + INDEX_WAIT_TIMEOUT).await?;
        let (mut cache, data) = self.completed(account, &query.assets).await?;
        off_thread(move || {
            let mut read = |offset: usize, limit| {
                let query = FindingQuery { offset: offset as u64, limit, ..query.clone() };
                super::answer(&mut cache, query, data.as_deref())
            };
            let counts = read(0, 0)?;
            let row_count = counts.page.row_count;
            let count = usize::try_from(row_count).unwrap_or(usize::MAX).min(query.limit);
            if count > EXPORT_ROWS_MAX {
                let text = format!(
                    "the view has {row_count} rows (limit: {EXPORT_ROWS_MAX}); add filters or \
                     group the rows"
                );
                return Err(Fault::permanent("invalid", 400, text));
            }
            let batch = match query.grouping == Grouping::Finding {
                true => EXPORT_FINDINGS_AT_A_TIME,
                false => EXPORT_GROUPS_AT_A_TIME,
            };
            let mut rows = Vec::with_capacity(count);
            for offset in (0..count).step_by(batch) {
                let page = read(offset, batch.min(count - offset))?.page;
                rows.extend(page.rows.into_iter().map(&mut compact));
            }
            Ok((rows, counts))
        })
        .await
    }

    /// Like [`Self::select_assets`], but waits until the labels that assign teams have been read.
    pub(crate) async fn report_assets(
        &self,
        account: &AccountName,
        filter: AssetFilter,
    ) -> Result<Vec<Arc<Asset>>, Fault> {
        if !filter.teams.is_empty() {
            let none = AssetFilter { among: Some(HashSet::new()), ..filter.all_current() };
            drop(self.completed(account, &none).await?);
        }
        self.select_assets(account, filter).await
    }

    /// Returns the results for analyzed images, in order, with an error message for each unreadable
    /// image. All results are based on `data`, even if it is no longer the active generation.
    pub(crate) async fn findings_in(
        &self,
        account: &AccountName,
        images: Vec<Digest>,
        data: &Arc<Dataset>,
        filter: &FindingFilter,
    ) -> Result<Vec<Result<ImageHits, String>>, Fault> {
        let among = Some(images.iter().copied().collect());
        let assets = AssetFilter { include_older: true, among, ..AssetFilter::default() };
        let (cache, active) = self.completed(account, &assets).await?;
        let generation = &data.manifest().generation;
        let is_active = active.is_some_and(|active| active.manifest().generation == *generation);
        let own = filter.clone();
        let read = move || {
            let table = &cache.table;
            let scope =
                if is_active { assets.select(&cache) & &table.checked } else { Numbers::new() };
            Ok(by_image(&cache, &scope, &own))
        };
        let known = off_thread(read).await?;
        let mut all = Vec::with_capacity(images.len());
        for digest in images {
            let mut result = match known.get(&digest) {
                Some(known) => Ok(known.clone()),
                None => {
                    self.image_hits(account, digest, data, filter).await.map_err(|it| it.message)
                }
            };
            if let Ok(ImageHits { hits, .. }) = &mut result {
                hits.sort_unstable();
                hits.dedup();
            }
            all.push(result);
        }
        Ok(all)
    }

    /// Matches an image that the table has no findings for.
    async fn image_hits(
        &self,
        account: &AccountName,
        digest: Digest,
        data: &Arc<Dataset>,
        filter: &FindingFilter,
    ) -> Result<ImageHits, Fault> {
        let stored: Box<dyn StoredAsset> = match self.indexer.read(account, [digest])?.pop() {
            Some(image) => Box::new(image),
            None => {
                let mut sources = self.all_sources(account).await?.into_iter();
                Box::new(
                    sources.find(|it| it.digest() == digest).ok_or_else(super::loader::deleted)?,
                )
            }
        };
        let statements = self.matcher.statements(&*stored, None).await?;
        let sbom = self.results.sbom_with(&*stored, &statements.attached).await?;
        let loader = self.loader(account);
        let matches = loader.matches(&*stored, Some(Arc::clone(data)), statements).await?;

        let mut result = ImageHits {
            gaps: gaps(&matches).collect(),
            package_gaps: package_gaps(&matches).collect(),
            unread: stored
                .result()
                .map(|result| UnreadFiles::of(result, &sbom))
                .unwrap_or_default(),
            ..ImageHits::default()
        };
        for record in stated(&matches.findings, &matches.suppressed).map(Record::new) {
            if let Some(hit) = Hit::select(&record, filter) {
                result.push(hit, record.state == State::Open);
            }
        }
        Ok(result)
    }
}

fn by_image(cache: &Cache, scope: &Numbers, filter: &FindingFilter) -> HashMap<Digest, ImageHits> {
    let table = &cache.table;
    let mut all: HashMap<u32, ImageHits> = HashMap::new();
    for entry in table.entries.iter().filter(|entry| entry.is_in_any(scope)) {
        let Some(hit) = Hit::select(&entry.record, filter) else { continue };
        let present = &entry.copies[0] & scope;
        let undecided = cache.overlay.undecided(entry, present.clone());
        for number in present {
            let is_open = entry.record.state == State::Open && undecided.contains(number);
            all.entry(number).or_default().push(Arc::clone(&hit), is_open);
        }
    }
    for (gap, assets) in &table.gaps {
        for number in assets & scope {
            all.entry(number).or_default().gaps.insert(gap.clone());
        }
    }
    for (gap, assets) in &table.package_gaps {
        for number in assets & scope {
            all.entry(number).or_default().package_gaps.insert(gap.clone());
        }
    }
    for number in &table.sets.with_unread_files & scope {
        all.entry(number).or_default().unread = table.unread.of(number).clone();
    }

    let take = |number| (table.asset(number).digest, all.remove(&number).unwrap_or_default());
    scope.iter().map(take).collect()
}
