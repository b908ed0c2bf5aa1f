//! The findings of all assets in an account: one query that filters, groups, sorts and counts.
//!
//! Each node has a `table` for each account. It stores every distinct `record` once, with the set of
//! assets that have it, so a count is a set intersection. A record is computed in three stages, and a
//! change repeats only its own stage:
//!
//! 1. *Match*: `from_index` matches each distinct package, and `sbom_batches` single assets through
//!    `loader`. Both return a `batch`. The table keeps these `shared` matches, `feed_update` replaces
//!    them, and `stored` saves them.
//! 2. *Adjust*: `adjuster` applies the exceptions and VEX statements in `inputs`.
//! 3. *Rate*: the table looks up the EPSS scores.
//!
//! Before a query, `cache` applies the changes since the last one. See
//! `docs/decisions/032-findings-table.md`.
//!
//! Triage adds to the table without matching: `overlay` has the decisions, `teams` the team of each
//! asset, `exposures` its exposure, `dates` the first-seen times, and `details` the labels and base images. `candidates`
//! combines them for a `query`, `bases` sums them by base image, and `reader` by asset. See
//! `docs/decisions/033-triage.md`. `waivers` and `indirect` count what each waiver hides, `tickets`
//! what remains of each ticket, and `ledger` how the findings change over time. `renames` follows
//! a finding to a renamed package, and `evidence` decides whether a finding that has left is fixed.
//! `search` finds the images with a vulnerability, and `covered` the assets of an exception.
//! `lost_waivers` finds the waivers whose effect a rename has ended.

mod adjuster;
mod asset;
mod bases;
mod batch;
mod by_image;
mod cache;
mod candidates;
mod counts;
mod coverage;
mod covered;
mod current;
mod dates;
mod deadlines;
mod details;
mod entry;
mod evidence;
mod exposures;
mod feed_update;
mod filter;
mod from_index;
mod group;
mod indirect;
mod inputs;
mod ledger;
mod loader;
mod lost_waivers;
mod open_name;
mod overlay;
mod paths;
mod places;
mod probe;
mod query;
mod rating;
mod reader;
mod record;
mod renames;
mod row;
mod sbom_batches;
mod search;
mod selection;
mod shared;
mod sightings;
mod snapshot;
mod stored;
mod table;
mod teams;
mod tickets;
mod titles;
mod triage;
mod update;
mod upgrades;
mod visibility;
mod waivers;

pub use asset::{Asset, AssetKind};
pub use bases::{BaseRow, IsNewerTag, NewerBase};
pub(crate) use by_image::{Hit, ImageHits};
pub use counts::Tally;
pub use coverage::AssetCoverage;
pub(crate) use current::latest_sources;
pub use dates::FirstSeen;
pub use details::Origin;
pub use evidence::unread::UnreadFiles;
pub use filter::{AssetFilter, FindingFilter};
pub use group::RowDates;
pub use ledger::Movements;
pub use query::{FindingQuery, FindingRows, Grouping, RowOrder};
pub(super) use reader::DatedImage;
pub use reader::{AssetReader, AssetRisk, AssetState, Progress};
pub use record::{Match, Record, State};
pub use row::FindingRow;
pub use search::{Occurrence, VulnerabilityQuery, VulnerableImages};
pub use selection::{FindingTotals, Proposal, RequestedFindings};
pub use sightings::{FindingSet, Novelty, SightingChanges};
pub use snapshot::{AssetSnapshot, FingerprintRules};
pub use table::AssetBrief;
pub use teams::{Namespace, Namespaces, TeamReport};
pub use tickets::{Departure, TicketFindings};
pub use waivers::{ChangedRisk, Hidden};

use super::{Estate, off_thread};
use crate::runtime::fault::Fault;
use cache::Cache;
use candidates::Selector;
use kedge_artifact::advisory::AdvisorySource;
use kedge_feeds::dataset::Dataset;
use kedge_model::tokens::AccountName;
use paths::PathLookup;
use std::collections::HashSet;

pub(super) use update::Caches;

/// The result of a findings query.
#[derive(Debug)]
pub struct FindingList {
    pub page: FindingRows,
    pub coverage: AssetCoverage,
    /// `None` if there is no feed data, in which case no asset is checked.
    pub generation: Option<String>,
    pub has_kev_data: bool,
    /// Whether the feeds have a record of each ID that the query filters by.
    pub is_vulnerability_known: Option<bool>,
}

impl Estate {
    /// Runs a findings query. Waits briefly for assets that are not matched yet, and reports those
    /// that remain in the coverage.
    pub async fn findings(
        &self,
        account: &AccountName,
        query: FindingQuery,
    ) -> Result<FindingList, Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (mut cache, data) = self.updated(account, &query.assets, until).await?;
        cache.queried_at = Some(tokio::time::Instant::now());

        let (grouping, dataset) = (query.grouping, data.clone());
        let has_corrections = !cache.inputs.corrections.is_empty();
        let mut list = off_thread(move || answer(&mut cache, query, dataset.as_deref())).await?;
        if grouping == Grouping::Finding {
            let paths = PathLookup { loader: &self.loader(account), data, has_corrections };
            paths.fill(&mut list.page.rows).await;
        }
        Ok(list)
    }
}

/// Adds the CVEs of the query's advisories to it. Returns the vulnerabilities whose title contains
/// the query's text, and whether the feeds know all the IDs that it filters by. Blocks.
fn prepare(
    cache: &mut Cache,
    query: &mut FindingQuery,
    data: Option<&Dataset>,
) -> Result<(HashSet<usize>, Option<bool>), Fault> {
    query.assets.check_images(cache)?;
    // An exact name, as in the link of a row, must select only that row's package.
    let is_unknown =
        |name: &String| cache.table.entries.iter().all(|it| it.record.package != *name);
    query.findings.is_package_loose = query.findings.package.as_ref().is_some_and(is_unknown);
    let (Some(data), mut are_known) = (data, None) else { return Ok((HashSet::new(), None)) };
    for id in query.findings.vulnerabilities.clone() {
        let cves = titles::cves_of(data, &id)?;
        are_known = Some(are_known.unwrap_or(true) && cves.is_some());
        query.findings.vulnerabilities.extend(cves.into_iter().flatten());
    }
    let titled = match &query.findings.text {
        Some(text) => cache.titles.containing(data, &cache.table, text)?,
        None => HashSet::new(),
    };
    Ok((titled, are_known))
}

/// Runs a query on an up-to-date cache. Blocks.
fn answer(
    cache: &mut Cache,
    mut query: FindingQuery,
    data: Option<&Dataset>,
) -> Result<FindingList, Fault> {
    let (titled, is_vulnerability_known) = prepare(cache, &mut query, data)?;
    let selector = Selector::new(cache, &query, titled);
    let mut page = query::run(&selector);
    let coverage = AssetCoverage::new(cache, &query.assets, &selector.scope);
    if let Some(data) = data {
        for row in &mut page.rows {
            cache.titles.get(data, &row.record.id)?.clone_into(&mut row.title);
        }
    }
    Ok(FindingList {
        page,
        coverage,
        generation: data.map(|data| data.manifest().generation.clone()),
        has_kev_data: data.is_some_and(|data| data.enrichment().kev),
        is_vulnerability_known,
    })
}
