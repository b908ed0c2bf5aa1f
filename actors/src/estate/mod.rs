//! Questions about all images of an account: which have a package, which a vulnerability.
//!
//! Each node keeps an index of the distinct packages of all images ([`kedge_estate`]) in its cache
//! folder, from where it may vanish at any time. A question looks at the packages of one name and at the
//! images of its answer, however many others there are. `docs/decisions/013-estate-index.md` has the
//! figures.

mod answer;
mod concerned;
mod corrected;
mod covered;
mod facts;
mod found;
mod inventory;
mod keeper;
mod lists;
mod packages;
mod pattern;
mod row;
mod subjects;
mod summary;
mod tallies;
mod vulnerable;

pub(crate) use concerned::Concerned;
pub use covered::Outdated;
pub use facts::ImageFilter;
pub(crate) use found::{Hit, Looked, Place as Document, Takes};
pub use inventory::Indexed;
pub use lists::{Order, Place as ImagePlace};
pub use packages::{Distinct, PackageFilter, Place as PackagePlace};
pub(crate) use subjects::Shown;
pub use summary::Summary;
pub use tallies::Tally;

use crate::checks::matcher::Matcher;
use crate::checks::{annotations, corrections, exceptions};
use crate::images::results::Results;
use crate::limits::INDEX_PATIENCE;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::runtime::task::AbortOnDrop;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::package::{Package, PackageKind};
use kedge_estate::{Index, Numbers};
use kedge_model::evaluation::Action;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_storage::codec::Stored;
use keeper::{Keeper, fault};
use row::Row;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::Instant;

/// Which part of the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Images that were on the pages before.
    pub skip: usize,
    /// Images on this one.
    pub limit: usize,
}

/// Which vulnerabilities.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Which {
    /// The one with this id or alias.
    Id(String),
    /// All that are known to be exploited.
    Exploited,
}

impl Which {
    fn has(&self, finding: &Finding) -> bool {
        match self {
            Self::Id(id) => finding.is_about(id),
            Self::Exploited => finding.kev.is_some(),
        }
    }
}

/// Rules by which users suppress a finding: exceptions, annotations and VEX documents.
const USER_RULES: [&str; 3] = ["accepted_risk", "vex_not_affected", "vex_fixed"];

/// A finding in an image, open or suppressed by a user.
#[derive(Debug, Clone)]
pub struct Occurrence {
    /// The finding.
    pub finding: Finding,
    /// The code of the rule that suppresses it, and the reason; `None` if it is open.
    pub suppression: Option<(String, String)>,
}

impl Occurrence {
    const fn open(finding: Finding) -> Self {
        Self { finding, suppression: None }
    }
}

/// Images with what was looked for, by digest.
#[derive(Debug)]
pub struct Found<T> {
    /// The images of the window.
    pub images: Vec<(Image, Vec<T>)>,
    /// Whether more follow.
    pub is_more: bool,
    /// How many images were looked at.
    pub indexed: Indexed,
}

/// An image with the newest verdict of the active policy.
pub type Judged = (Image, Option<Action>);

/// A page of a list.
#[derive(Debug)]
pub struct Page<T, P> {
    /// What is on it.
    pub items: Vec<T>,
    /// Where to go on, when more follow.
    pub next: Option<P>,
    /// How many images were looked at.
    pub indexed: Indexed,
}

/// Answers questions about all images. Cheap to share.
pub struct Estate {
    results: Arc<Results>,
    matcher: Arc<Matcher>,
    keeper: Arc<Keeper>,
    _listener: AbortOnDrop<()>,
}

/// Opens the index in the cache folder.
///
/// # Errors
/// When its folder cannot be made.
pub(crate) fn open(cache: &Path) -> Result<Index, (PathBuf, std::io::Error)> {
    // Rows of another version are of no use.
    let all = cache.join("estate");
    let own = all.join(format!("v{}", Row::VERSION));
    for old in std::fs::read_dir(&all).into_iter().flatten().flatten() {
        if old.path() != own {
            // It takes room, and is looked at the next time again.
            let _ = std::fs::remove_dir_all(old.path());
        }
    }
    Index::open(&own).map_err(|error| (own, std::io::Error::other(error)))
}

impl Estate {
    /// Over the node's parts. Must be called in the runtime.
    #[must_use]
    pub(crate) fn new(
        shared: Arc<Shared>,
        results: Arc<Results>,
        matcher: Arc<Matcher>,
        index: Index,
    ) -> Self {
        let keeper = Arc::new(Keeper::new(shared, Arc::clone(&results), index));
        let _listener = AbortOnDrop(tokio::spawn(keeper::listen(Arc::clone(&keeper))));
        Self { results, matcher, keeper, _listener }
    }

    /// Adds what the index does not know, and writes it to disk. Answers how many images that were.
    ///
    /// # Errors
    /// When the state cannot be read or the index not written.
    pub(crate) async fn keep_up(&self, until: Instant) -> Result<u64, Fault> {
        let count = self.keeper.catch_up(None, until).await?;
        let keeper = Arc::clone(&self.keeper);
        blocking(move || Ok(keeper.write())).await?.map_err(fault)?;
        Ok(count)
    }

    /// Waits a moment for the newest images of an account, and answers how many the index knows.
    async fn ready(&self, account: &AccountName) -> Result<Indexed, Fault> {
        let until = Instant::now() + INDEX_PATIENCE;
        self.keeper.catch_up(Some(account), until).await?;
        Ok(self.keeper.indexed(account))
    }

    /// Images with a package that a filter with a name and `accept` take.
    ///
    /// # Errors
    /// When the state or the index cannot be read, or the range of versions.
    pub async fn with_package(
        &self,
        account: &AccountName,
        filter: PackageFilter,
        accept: impl Fn(&Package) -> bool + Send + 'static,
        window: Window,
    ) -> Result<Found<Package>, Fault> {
        let indexed = self.ready(account).await?;
        let (keeper, account) = (Arc::clone(&self.keeper), account.clone());
        let find = move || {
            let rows = keeper.named_packages(&account, &filter)?.into_iter();
            let packages = rows.map(|(row, numbers)| (row.package, numbers));
            let packages = packages.filter(|(package, _)| accept(package)).collect();
            keeper.page(&account, packages, window)
        };
        let (images, is_more) = off_thread(find).await?;
        Ok(Found { images, is_more, indexed })
    }

    /// A page of the account's images with their verdicts, and how many are on all pages. With a filter
    /// for packages only those that have one of them.
    ///
    /// # Errors
    /// When the state or the index cannot be read, or the range of versions.
    pub async fn images(
        &self,
        account: &AccountName,
        (filter, packages): (ImageFilter, PackageFilter),
        order: Order,
        (after, limit): (Option<ImagePlace>, usize),
    ) -> Result<(Page<Judged, ImagePlace>, u64), Fault> {
        let indexed = self.ready(account).await?;
        let (keeper, account) = (Arc::clone(&self.keeper), account.clone());
        let find = move || {
            keeper.settle_policy(&account)?;
            let within = match packages == PackageFilter::default() {
                true => None,
                false => Some(keeper.with_packages(&account, &packages)?),
            };
            let filter = filter.prepared();
            let list = |images: &inventory::Images| {
                images.list((&filter, within.as_ref()), order, after.as_ref(), limit)
            };
            let listing = keeper.inventory.read().of(&account).map(list).unwrap_or_default();
            let verdicts: HashMap<Digest, Option<Action>> =
                listing.images.iter().copied().collect();
            let images =
                keeper.read(&account, listing.images.into_iter().map(|(digest, _)| digest))?;
            let judged = |image: Image| {
                let verdict = verdicts.get(&image.digest).copied().flatten();
                (image, verdict)
            };
            let items = images.into_iter().map(judged).collect();
            Ok((Page { items, next: listing.next, indexed }, listing.total))
        };
        off_thread(find).await
    }

    /// The newest verdicts of the active policy on these images; those without one are left out.
    ///
    /// # Errors
    /// When the state cannot be read.
    pub async fn verdicts(
        &self,
        account: &AccountName,
        images: Vec<Digest>,
    ) -> Result<HashMap<Digest, Action>, Fault> {
        let (keeper, account) = (Arc::clone(&self.keeper), account.clone());
        let find = move || {
            keeper.settle_policy(&account)?;
            let inventory = keeper.inventory.read();
            let Some(own) = inventory.of(&account) else { return Ok(HashMap::new()) };
            let judged = |digest| Some((digest, own.lists.verdict(&digest)?));
            Ok(images.into_iter().filter_map(judged).collect())
        };
        off_thread(find).await
    }

    /// A page of the distinct packages of the account's images.
    ///
    /// # Errors
    /// When the index cannot be read, or the range of versions.
    pub async fn packages(
        &self,
        account: &AccountName,
        filter: PackageFilter,
        after: Option<PackagePlace>,
        limit: usize,
    ) -> Result<Page<Distinct, PackagePlace>, Fault> {
        let indexed = self.ready(account).await?;
        let (keeper, account) = (Arc::clone(&self.keeper), account.clone());
        let find = move || keeper.packages(&account, &filter, after.as_ref(), limit);
        let (items, next) = off_thread(find).await?;
        Ok(Page { items, next, indexed })
    }

    /// Images in which a vulnerability is found, as far as `accept` takes it. Findings that users
    /// suppressed count only with `include_suppressed`.
    ///
    /// # Errors
    /// When the state, the index, the data or a document cannot be read.
    pub async fn with_vulnerability(
        &self,
        account: &AccountName,
        (which, include_suppressed): (Which, bool),
        accept: impl Fn(&Finding) -> bool + Send + Sync + 'static,
        window: Window,
    ) -> Result<Found<Occurrence>, Fault> {
        let indexed = self.ready(account).await?;
        let Some(data) = self.matcher.dataset().await? else {
            return Ok(Found { images: Vec::new(), is_more: false, indexed });
        };
        let has_vex = !self.matcher.vex(account).await?.mark.is_empty();
        let accepted = exceptions::of_account(&self.keeper.shared, account)?;
        let corrected = corrections::of_account(&self.keeper.shared, account)?;
        let corrected: Vec<_> = corrected.iter().map(|it| corrections::rule(&it.rule)).collect();
        let has_own = has_vex || !corrected.is_empty();
        let own = which.clone();
        let is_wanted = move |finding: &Finding| own.has(finding) && accept(finding);
        let is_wanted: Arc<Wanted> = Arc::new(is_wanted);
        let (keeper, owner, wanted) =
            (Arc::clone(&self.keeper), account.clone(), Arc::clone(&is_wanted));
        let state = Arc::clone(&self.keeper.shared);
        let find = move || {
            let mut subject = vulnerable::Subject::default();
            subject.add(&data, &which).map_err(unreadable)?;
            let rows = vulnerable::rows(&keeper.index, &data, &subject, &*wanted)?;
            // What a VEX document says holds for single images, and so do the functions of Go programs: each
            // must be looked at.
            let is_go = |(finding, _): &(Finding, Numbers)| finding.package_kind == PackageKind::Go;
            let is_accepted =
                |(finding, _): &(Finding, Numbers)| exceptions::name(&accepted, finding);
            let mut is_stated = has_own || rows.iter().any(is_go) || rows.iter().any(is_accepted);
            for (finding, _) in &rows {
                is_stated = is_stated || annotations::name(&state, &owner, finding)?;
            }
            let window = if is_stated { Window { skip: 0, limit: usize::MAX } } else { window };
            keeper.page(&owner, rows, window).map(|(images, is_more)| (images, is_more, is_stated))
        };
        let (images, is_more, is_stated) = off_thread(find).await?;
        if is_stated {
            let images = self.add_corrected(account, images, &corrected).await?;
            return self.stated(images, &*is_wanted, include_suppressed, (window, indexed)).await;
        }
        let open = |(image, findings): (Image, Vec<Finding>)| {
            (image, findings.into_iter().map(Occurrence::open).collect())
        };
        let images = images.into_iter().map(open).collect();
        Ok(Found { images, is_more, indexed })
    }

    /// Of images that may have a vulnerability, those that have it by what is said of each.
    async fn stated(
        &self,
        candidates: Vec<(Image, Vec<Finding>)>,
        is_wanted: &Wanted,
        include_suppressed: bool,
        (window, indexed): (Window, Indexed),
    ) -> Result<Found<Occurrence>, Fault> {
        let (mut images, mut skip) = (Vec::new(), window.skip);
        for (image, _) in candidates {
            let sbom = self.results.sbom(&image).await?;
            let matches = self.matcher.of_image(&image, sbom).await?;
            let found = matches.findings.iter().filter(|finding| is_wanted(finding)).cloned();
            let mut found: Vec<Occurrence> = found.map(Occurrence::open).collect();
            let suppressed = matches.suppressed.iter().filter(|it| {
                include_suppressed
                    && USER_RULES.contains(&it.rule.as_str())
                    && is_wanted(&it.finding)
            });
            found.extend(suppressed.map(|it| Occurrence {
                finding: it.finding.clone(),
                suppression: Some((it.rule.clone(), it.reason.clone())),
            }));
            if found.is_empty() {
                continue;
            }
            if skip > 0 {
                skip -= 1;
                continue;
            }
            if images.len() == window.limit {
                return Ok(Found { images, is_more: true, indexed });
            }
            images.push((image, found));
        }
        Ok(Found { images, is_more: false, indexed })
    }
}

type Wanted = dyn Fn(&Finding) -> bool + Send + Sync;

fn unreadable(error: impl std::fmt::Display) -> Fault {
    Fault::permanent("feed_generation_unreadable", 500, error.to_string())
}

/// Runs work that blocks, and may fail, off the runtime's threads.
async fn off_thread<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, Fault> + Send + 'static,
) -> Result<R, Fault> {
    blocking(move || Ok(work())).await?
}
