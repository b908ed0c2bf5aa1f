//! Queries across all images of an account (its *estate*), such as which images contain a package
//! or have a vulnerability.
//!
//! Each node maintains an index of the distinct packages of all images ([`kedge_estate`]) in its
//! cache directory, which may be deleted at any time. A query reads only the packages with one name
//! and the images in its result, however many others there are. See
//! `docs/decisions/013-estate-index.md` for measurements.
//!
//! In the index, a *document* is an SBOM and is identified by a number. A *row* is a distinct
//! package, and a *term* is a key that leads to rows. `indexer` adds new SBOMs, `inventory` maps
//! each account's images to document numbers, `lookup` reads rows, and `vulnerable` matches them
//! against advisories. `finding_list` lists, counts and searches the findings of all assets.

mod affected;
mod builds;
mod changes;
mod corrected;
mod facts;
pub mod finding_list;
mod indexer;
mod inventory;
mod lists;
mod lookup;
mod packages;
mod pattern;
mod row;
mod scopes;
mod sources;
mod stored_verdict;
mod subjects;
mod summary;
mod vulnerable;

pub(crate) use affected::AffectedDocuments;
pub use builds::{BuildStatus, INACTIVE_DAYS, InactiveReason, KeepReason, PlannedBuild};
pub use facts::ImageFilter;
pub(crate) use finding_list::{Hit, ImageHits};
pub use inventory::IndexCoverage;
pub use lists::{ImageCursor as ImagePlace, Order};
pub use packages::{DistinctPackage, PackageCursor as PackagePlace, PackageFilter, PackageScope};
pub use sources::SourceMatches;
pub use stored_verdict::StoredVerdict;
pub(crate) use subjects::ReportImage;
pub use summary::Summary;

use crate::checks::corrections;
use crate::checks::matcher::Matcher;
use crate::images::results::Results;
use crate::limits::INDEX_WAIT_TIMEOUT;
use crate::runtime::cost::TotalCost;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::runtime::steady_clock::SteadyClock;
use indexer::Indexer;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::Package;
use kedge_estate::{Index, Numbers};
use kedge_model::evaluation::Action;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_storage::codec::Stored;
use row::Row;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::Instant;

/// A range of results, for pagination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Number of images on earlier pages.
    pub skip: usize,
    /// Maximum number of images on this page.
    pub limit: usize,
}

/// The matching images, each with its matches, sorted by digest.
#[derive(Debug)]
pub struct ImageMatches<T> {
    pub images: Vec<(Image, Vec<T>)>,
    /// Whether more results follow.
    pub is_more: bool,
    /// How many images the index covered.
    pub indexed: IndexCoverage,
}

/// An image with its latest verdict under the active policy.
pub type ImageWithVerdict = (Image, Option<Action>);

/// A page of results.
#[derive(Debug)]
pub struct Page<T, P> {
    pub items: Vec<T>,
    /// Cursor for the next page, if there is one.
    pub next: Option<P>,
    /// How many images the index covered.
    pub indexed: IndexCoverage,
}

/// Runs queries across all images. Cheap to share.
pub struct Estate {
    results: Arc<Results>,
    matcher: Arc<Matcher>,
    indexer: Arc<Indexer>,
    caches: finding_list::Caches,
    current: summary::CurrentAssets,
    marking_cost: TotalCost,
    clock: parking_lot::Mutex<SteadyClock>,
}

/// Opens the index in the cache directory.
pub(crate) fn open(cache: &Path) -> Result<Index, (PathBuf, std::io::Error)> {
    // Delete indexes with a different row version.
    let all = cache.join("estate");
    let own = all.join(format!("v{}", Row::VERSION));
    for old in std::fs::read_dir(&all).into_iter().flatten().flatten() {
        if old.path() != own {
            // A failure only wastes space, and deletion is retried at the next start.
            let _ = std::fs::remove_dir_all(old.path());
        }
    }
    Index::open(&own).map_err(|error| (own, std::io::Error::other(error)))
}

impl Estate {
    #[must_use]
    pub(crate) fn new(
        shared: Arc<Shared>,
        results: Arc<Results>,
        matcher: Arc<Matcher>,
        index: Index,
    ) -> Self {
        let indexer = Arc::new(Indexer::new(shared, Arc::clone(&results), index));
        let (caches, current, clock) = Default::default();
        Self {
            results,
            matcher,
            indexer,
            caches,
            current,
            marking_cost: TotalCost::default(),
            clock,
        }
    }

    /// Collects the state changes that the index and the findings depend on, until the node stops.
    pub(crate) async fn follow_changes(&self) -> Result<u64, Fault> {
        indexer::listen(&self.indexer).await;
        Ok(0)
    }

    /// Indexes new images and writes the index to disk. Returns the number of images added.
    pub(crate) async fn update_index(&self, until: Instant) -> Result<u64, Fault> {
        let count = self.indexer.catch_up(None, until).await?;
        let indexer = Arc::clone(&self.indexer);
        off_thread(move || indexer.write()).await?;
        Ok(count)
    }

    /// Returns the number of analyzed images that this node knows in an account.
    #[must_use]
    pub fn image_count(&self, account: &AccountName) -> u64 {
        self.indexer.indexed(account).images
    }

    /// Waits briefly for an account's newest images to be indexed, and returns the index coverage.
    async fn ready(&self, account: &AccountName) -> Result<IndexCoverage, Fault> {
        self.indexer.prepare_query(Some(account)).await?;
        Ok(self.indexer.indexed(account))
    }

    /// Returns the images with a package that matches both `filter`, which must have a name, and
    /// `accept`.
    ///
    /// # Errors
    /// Fails if the version range is invalid, or the state or index cannot be read.
    pub async fn with_package(
        &self,
        account: &AccountName,
        filter: PackageFilter,
        accept: impl Fn(&Package) -> bool + Send + 'static,
        window: Window,
    ) -> Result<ImageMatches<Package>, Fault> {
        let indexed = self.ready(account).await?;
        let (indexer, account) = (Arc::clone(&self.indexer), account.clone());
        let find = move || {
            let rows = indexer.named_packages(&account, &filter)?.into_iter();
            let packages = rows.map(|(row, numbers)| (row.package, numbers));
            let packages = packages.filter(|(package, _)| accept(package)).collect();
            indexer.page(&account, packages, window)
        };
        let (images, is_more) = off_thread(find).await?;
        Ok(ImageMatches { images, is_more, indexed })
    }

    /// Returns a page of the account's images with their verdicts, and the total count. A package
    /// filter restricts the list to images with a matching package.
    pub async fn images(
        &self,
        account: &AccountName,
        (filter, mut packages): (ImageFilter, PackageFilter),
        order: Order,
        (after, limit): (Option<ImagePlace>, usize),
    ) -> Result<(Page<ImageWithVerdict, ImagePlace>, u64), Fault> {
        if packages.license.is_some() {
            packages.corrections = corrections::of_licenses(&self.indexer.shared, account)?;
        }

        let indexed = self.ready(account).await?;
        let (indexer, account) = (Arc::clone(&self.indexer), account.clone());
        let find = move || {
            indexer.refresh_policy(&account)?;
            let within = match packages == PackageFilter::default() {
                true => None,
                false => Some(indexer.with_packages(&account, &packages)?),
            };
            let filter = filter.prepared();
            let list = |images: &inventory::Images| {
                images.list((&filter, within.as_ref()), order, after.as_ref(), limit)
            };
            let listing = indexer.inventory.read().of(&account).map(list).unwrap_or_default();
            let verdicts: HashMap<Digest, Option<Action>> =
                listing.images.iter().copied().collect();
            let images =
                indexer.read(&account, listing.images.into_iter().map(|(digest, _)| digest))?;
            let with_verdict = |image: Image| {
                let verdict = verdicts.get(&image.digest).copied().flatten();
                (image, verdict)
            };
            let items = images.into_iter().map(with_verdict).collect();
            Ok((Page { items, next: listing.next, indexed }, listing.total))
        };
        off_thread(find).await
    }

    /// Returns a page of the distinct packages in the assets of `scope`. Also returns the number of sources
    /// that could not be searched.
    pub async fn packages_in(
        &self,
        account: &AccountName,
        mut filter: PackageFilter,
        scope: PackageScope,
        after: Option<PackagePlace>,
        limit: usize,
    ) -> Result<(Page<DistinctPackage, PackagePlace>, u64), Fault> {
        filter.corrections = corrections::of_licenses(&self.indexer.shared, account)?;

        let until = Instant::now() + INDEX_WAIT_TIMEOUT;
        let all = self.ready(account).await?;
        let sources = match scope.sources.as_ref() {
            Some(among) if among.is_empty() => sources::IndexedSources::default(),
            among => self.indexer.index_sources(account, among, until).await?,
        };
        let missing_count = sources.missing_count;
        let (indexer, account) = (Arc::clone(&self.indexer), account.clone());
        off_thread(move || {
            let (images, indexed) = match &scope.images {
                Some(among) => {
                    let inventory = indexer.inventory.read();
                    let none = || (Numbers::new(), IndexCoverage { indexed: 0, images: 0 });
                    inventory.of(&account).map_or_else(none, |images| images.among(among))
                }
                None => (indexer.own(&account), all),
            };
            let (items, next) =
                indexer.packages(&images, &sources, &filter, after.as_ref(), limit)?;
            Ok((Page { items, next, indexed }, missing_count))
        })
        .await
    }
}

fn unreadable(error: impl std::fmt::Display) -> Fault {
    Fault::permanent("feed_generation_unreadable", 500, error.to_string())
}

/// Runs fallible blocking work on a blocking thread.
async fn off_thread<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, Fault> + Send + 'static,
) -> Result<R, Fault> {
    blocking(move || Ok(work())).await?
}
