//! Memory limits shared by all layers of one analysis.
//!
//! Each layer has its own limits, but an image can have 512 layers, so the total needs a limit too.
//! Data that lives until the squash ends counts against a [`Budget`]. A file body that is held only
//! while a cataloger parses it needs a permit from a [`Gate`].

use crate::layer::{FileFacts, LayerError, LayerFacts};
use crate::limits::{ASIDE_BYTES_MAX, HELD_BYTES_MAX};
use kedge_artifact::license::Licensing;
use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;
use kedge_catalogers::{CatalogResult, Need};
use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Bytes per entry, excluding its text: its rows in the table and in the squash, plus sorting
/// overhead. The optional file list is limited separately by `FILES_LISTED_MAX`.
const ENTRY_BYTES: usize = 96;

/// Overhead of a string: pointer, length, capacity and allocator metadata.
const STRING_BYTES: usize = 40;

/// Bytes per package, excluding its text.
const PACKAGE_BYTES: usize = size_of::<Package>();

/// Bytes per dependency, including the resulting edge but excluding its names.
const NEED_BYTES: usize = size_of::<Need>() + 160;

/// Bytes per cataloged file, excluding the cataloger's results.
const FOUND_BYTES: usize = size_of::<FileFacts>();

/// A memory budget in bytes, shared by all clones.
#[derive(Debug, Clone)]
pub struct Budget {
    max: u64,
    held: Arc<AtomicU64>,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(HELD_BYTES_MAX)
    }
}

impl Budget {
    #[must_use]
    pub fn new(max: u64) -> Self {
        Self { max, held: Arc::default() }
    }

    #[must_use]
    pub const fn max(&self) -> u64 {
        self.max
    }

    /// Returns an unused budget of the same size, for another analysis.
    #[must_use]
    pub fn fresh(&self) -> Self {
        Self::new(self.max)
    }

    /// Charges memory that is held until the analysis ends, and fails if the budget is exceeded.
    /// `bytes` is an estimate that includes the copies made by the squash.
    pub fn hold(&self, bytes: u64) -> Result<(), LayerError> {
        let before = self.held.fetch_add(bytes, Ordering::Relaxed);
        if before.saturating_add(bytes) > self.max {
            return Err(LayerError::Limit { limit: "bytes of memory per analysis", max: self.max });
        }
        Ok(())
    }

    /// Charges the facts of a layer that was read earlier.
    pub fn hold_facts(&self, facts: &LayerFacts) -> Result<(), LayerError> {
        let entries = facts.entries.len() * ENTRY_BYTES + facts.entries.text_bytes();
        let names: usize = facts.whiteouts.iter().chain(&facts.opaque).map(|name| text(name)).sum();
        let found: usize = facts.found.iter().map(|facts| of_found(&facts.found)).sum();
        let problems: usize = facts.problems.iter().map(of_problem).sum();
        let extras = facts.extras.held_bytes();
        self.hold((entries + 2 * names + found + problems + extras) as u64)
    }
}

/// Estimates an entry whose path and link target total `text_bytes`. The squash copies the text
/// only if a link redirects the path.
pub(crate) const fn of_entry(text_bytes: usize) -> u64 {
    (ENTRY_BYTES + text_bytes) as u64
}

pub(crate) const fn of_text(bytes: usize) -> u64 {
    (STRING_BYTES + bytes) as u64
}

fn text(text: &str) -> usize {
    STRING_BYTES + text.len()
}

pub(crate) fn of_problem(problem: &Problem) -> usize {
    text(&problem.code) + text(&problem.place) + text(&problem.message)
}

/// Estimates the memory of a cataloger's results for one file.
pub(crate) fn of_found(found: &CatalogResult) -> usize {
    let packages: usize = found.packages.iter().map(of_package).sum();
    let owned = found.owned.iter().flat_map(|owned| &owned.files).map(|file| text(file));
    let licenses = found.licenses.iter().flat_map(|owned| &owned.licenses);
    let purpose = found.purpose.as_deref();
    let may_need = purpose.iter().flat_map(|purpose| &purpose.may_need);
    let needs = found.needs.iter().chain(may_need).map(|need| {
        NEED_BYTES + need.any_of.iter().map(|name| text(name)).sum::<usize>() + need.version.len()
    });
    let provides = found.provides.iter().map(|provided| NEED_BYTES + provided.name.len());
    let unversioned =
        found.unversioned.iter().map(|package| text(&package.name) + text(&package.range));
    let asked = purpose.iter().flat_map(|purpose| &purpose.asked);
    let asked = asked.flat_map(|one| one.any_of.iter().chain([&one.version]));
    let declared = found.declaration.as_deref().map_or(0, |declaration| {
        let names =
            declaration.required.iter().chain([&declaration.project]).map(|name| text(name));
        let inheritable = declaration.inheritable.iter().map(|(_, requirement)| requirement);
        let requirements = declaration.requirements.iter().chain(inheritable);
        let texts = requirements.flat_map(|it| it.extras.iter().chain([&it.name, &it.range]));

        FOUND_BYTES
            + names.sum::<usize>()
            + texts
                .chain(&declaration.overridden)
                .chain(&declaration.linked)
                .map(|it| text(it))
                .sum::<usize>()
            + 2 * declaration.pinned.iter().map(of_package).sum::<usize>()
    });
    let graph = purpose.map_or(0, |purpose| {
        let roots = purpose.roots.iter().map(|root| text(&root.member) + text(&root.range));
        let ranges = purpose.ranges.iter().map(|edge| text(&edge.range));
        let overrides =
            purpose.overrides.iter().flat_map(|it| it.keys.iter().chain([&it.name, &it.range]));
        roots.chain(ranges).chain(overrides.map(|it| text(it))).sum()
    });

    // The squash works on copies of the packages.
    FOUND_BYTES
        + found.licensing.as_deref().map_or(0, of_licensing)
        + found.license_texts.values().map(|it| 2 * text(it)).sum::<usize>()
        + found
            .module_sums
            .iter()
            .map(|it| text(&it.module) + text(&it.version) + text(&it.sum))
            .sum::<usize>()
        + graph
        + declared
        + 2 * packages
        + owned.sum::<usize>()
        + asked.map(|one| text(one)).sum::<usize>()
        + licenses.map(|one| text(one)).sum::<usize>()
        + needs.chain(provides).chain(unversioned).sum::<usize>()
}

fn of_package(package: &Package) -> usize {
    let places: usize = package.locations.iter().map(|place| 64 + text(&place.path)).sum();
    let licenses: usize = package.licenses.iter().map(|license| text(license)).sum();
    let texts = [&package.name, &package.version, &package.purl].map(|one| text(one));
    let more = [&package.architecture, &package.origin].map(|one| one.as_deref().map_or(0, text));
    let hashes: usize =
        package.hashes.iter().map(|hash| text(&hash.algorithm) + text(&hash.value)).sum();
    let licensing = package.licensing.as_deref().map_or(0, of_licensing);

    PACKAGE_BYTES
        + hashes
        + licensing
        + places
        + licenses
        + texts.iter().chain(&more).sum::<usize>()
}

fn of_licensing(licensing: &Licensing) -> usize {
    let of_files = licensing
        .files
        .iter()
        .flat_map(|file| file.licenses.iter().chain(&file.text).chain([&file.path]));
    of_files.chain(&licensing.copyrights).chain([&licensing.expression]).map(|it| text(it)).sum()
}

/// Appends to a body whose final length is `size`. Default `Vec` growth could allocate twice that.
pub(crate) fn append(body: &mut Vec<u8>, chunk: &[u8], size: usize) {
    if body.capacity() - body.len() < chunk.len() {
        let missing = size.saturating_sub(body.len());
        body.reserve_exact(missing.min(body.len()).max(chunk.len()));
    }
    body.extend_from_slice(chunk);
}

/// Grants permits to hold file bodies in memory. Acquiring a permit may block the thread, so the
/// caller supplies the implementation. No layer holds two bodies at once, so waiting for a permit
/// cannot deadlock.
#[derive(Clone)]
pub struct Gate(Arc<dyn Fn(u64) -> Permit + Send + Sync>);

/// Permission to hold a body, released on drop.
pub type Permit = Box<dyn Any + Send>;

impl Gate {
    /// Creates a gate from a function that acquires a permit for a number of bytes.
    #[must_use]
    pub fn new(pass: impl Fn(u64) -> Permit + Send + Sync + 'static) -> Self {
        Self(Arc::new(pass))
    }

    /// Blocks until a permit for `bytes` is available.
    #[must_use]
    pub fn pass(&self, bytes: u64) -> Permit {
        (self.0)(bytes)
    }
}

impl Default for Gate {
    /// Returns a gate that never blocks.
    fn default() -> Self {
        Self::new(|_| Box::new(()))
    }
}

impl fmt::Debug for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Gate")
    }
}

/// Memory for files that are buffered while layers are read, shared by all clones. A reservation
/// that does not fit fails instead of blocking.
#[derive(Debug, Clone)]
pub struct Reserve {
    max: u64,
    taken: Arc<AtomicU64>,
}

/// A reservation, released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    taken: Arc<AtomicU64>,
    bytes: u64,
}

impl Default for Reserve {
    fn default() -> Self {
        Self::new(ASIDE_BYTES_MAX)
    }
}

impl Reserve {
    #[must_use]
    pub fn new(max: u64) -> Self {
        Self { max, taken: Arc::default() }
    }

    /// Returns an unused reserve of the same size, for another analysis.
    #[must_use]
    pub fn fresh(&self) -> Self {
        Self::new(self.max)
    }

    pub(crate) fn take(&self, bytes: u64) -> Option<Reservation> {
        let fits = |taken: u64| taken.checked_add(bytes).filter(|taken| *taken <= self.max);
        let taken = self.taken.try_update(Ordering::Relaxed, Ordering::Relaxed, fits);
        taken.ok().map(|_| Reservation { taken: self.taken.clone(), bytes })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.taken.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_is_released_on_drop() {
        let reserve = Reserve::new(10);
        let first = reserve.clone().take(6);
        assert!(first.is_some() && reserve.take(5).is_none() && reserve.take(u64::MAX).is_none());
        assert!(reserve.fresh().take(10).is_some());
        drop(first);
        assert!(reserve.take(10).is_some());
    }

    #[test]
    fn clones_share_and_fresh_ones_do_not() {
        let budget = Budget::new(100);
        budget.hold(60).unwrap();
        let error = budget.clone().hold(41).unwrap_err();
        assert_eq!(
            error.to_string(),
            "layer exceeds the limit of 100 bytes of memory per analysis"
        );
        budget.fresh().hold(100).unwrap();
        assert!(Budget::new(5).hold(u64::MAX).is_err());
    }
}
