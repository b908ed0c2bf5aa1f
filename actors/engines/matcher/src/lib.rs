//! Matches an SBOM against one generation of advisory data.
//!
//! For each package, `matchers` plans *lookups*: a name in a *scope*, which is a distribution
//! release or language ecosystem. A lookup returns *rows*, each with the versions of a package that
//! one advisory *record* affects. `examine` compares versions, and `run` merges, rates and filters
//! the resulting *findings*. See `docs/reference/matching.md` for the user's view.
//!
//! The crate does no I/O of its own and reads no clock, so the same inputs produce the same bytes.
//! It reads normalized rows through [`AdvisorySource`], does not depend on feed formats, and leaves
//! verdicts to the policy engine.
//!
//! Missing data never looks like a clean result. Packages without data appear in `coverage` and in
//! a problem. Versions that cannot be compared are reported as problems. Suppressed matches are
//! listed in `suppressed` with the rule that suppressed them.
//!
//! Use [`find_matches`] for a single scan. To match many SBOMs, share an [`AdvisoryCache`] and use
//! [`Matching`], which can also list its lookups and explain why a vulnerability was not reported.

pub mod limits;

mod channels;
mod distro;
mod layered;
mod matchers;
mod owner;
mod reuse;
mod shared;
mod support;
mod vendor;
mod windows;

mod cache;
mod cpe;
mod row;

mod examine;
mod ids;

mod dedupe;
mod fix;
mod malware;
mod rating;
pub mod risk;
mod severity;

mod errata;
mod hardened;
mod headers;
mod ignore;
mod vex;

mod coverage;
mod remarks;
mod run;

mod explain;
mod names;
mod needs;
pub mod probes;

pub mod blank;

use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::finding::Matches;
use kedge_artifact::package::PackageId;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::StatementSource;
use kedge_version::EpochPolicy;
use std::collections::BTreeMap;
use std::sync::Arc;

pub use cache::AdvisoryCache;
pub use channels::{has_extended_support, has_fips_builds, shows_extended_support};
pub use coverage::{NVD_DATA_MISSING, lacks_rating};
pub use dedupe::highest_epss;
pub use distro::CHECKED_AS_PARENT;
pub use headers::{KERNEL_HEADERS, KERNEL_HEADERS_SUPPRESSED};
pub use layered::{content_set_remark, content_sets};
pub use matchers::java::{JAVA_NOT_IDENTIFIED, VENDOR_RECORDS_MISSING};
pub use matchers::kinds::{ecosystem_of, is_same_name, scheme_of};
pub use matchers::place;
pub use names::{is_in_range, names};
pub use needs::{needed_scopes, needs_nvd};
pub use owner::{owner_applies, program_owners, python_owners};
pub use remarks::{GO_BY_VERSION, OS_BY_NVD};
pub use row::may_affect;
pub use vendor::has_vendor_builds;
pub use vex::adjust::{PlainMatch, Suppression, adjust, name_hashes, product_hashes};
pub use vex::attached::AttachedVex;
pub use windows::is_windows;

/// Version of the matching rules, and part of the cache key for results. Increment it whenever the
/// same inputs would produce a different result.
pub const RULES_VERSION: &str = "26";

#[derive(Debug, Clone, Default)]
pub struct MatchOptions {
    /// Report CVE IDs instead of advisory IDs. An advisory with several CVEs produces several
    /// findings.
    pub by_cve: bool,
    /// How to treat a missing RPM epoch.
    pub rpm_epoch: EpochPolicy,
    /// Whether the system subscribes to its distribution's extended support (EUS, ESM, LTSS). `None`
    /// detects it from the packages.
    pub extended_support: Option<bool>,
    /// Match development packages against every advisory, and not only against malware.
    pub development: bool,
    /// Look kernel headers up, so that `suppressed` lists each of their matches. This takes seconds.
    pub kernel_headers: bool,
    /// Consult NVD for vulnerabilities that Alpine has not fixed, which Alpine's feed does not
    /// list.
    pub nvd_for_alpine: bool,
    /// Consult NVD for packages of end-of-life distributions.
    pub nvd_after_end_of_life: bool,
    /// VEX statements from documents and annotations.
    pub vex: Vec<Arc<dyn StatementSource>>,
    /// Verified documents of the target. Any statement in `vex` takes precedence.
    pub attached_vex: Vec<AttachedVex>,
    /// Additional product identifiers that VEX statements may use for the target, besides the
    /// SBOM's digests: package URLs (`pkg:oci/app?repository_url=…`) and image index digests.
    pub products: Vec<String>,
    /// CPE 2.3 names assigned to packages. They replace the guessed CPEs in NVD lookups.
    pub cpes: BTreeMap<PackageId, Vec<String>>,
    /// The time of the data, used to decide whether support has ended. Defaults to the latest fetch
    /// time.
    pub data_time: Option<Timestamp>,
}

/// An SBOM with the advisory data and options to match it with.
#[derive(Clone, Copy)]
pub struct Matching<'a> {
    pub sbom: &'a Sbom,
    pub source: &'a dyn AdvisorySource,
    pub options: &'a MatchOptions,
    /// Cache shared between runs.
    pub cache: &'a AdvisoryCache,
}

/// Matches every package of `sbom` against `source`.
#[must_use]
pub fn find_matches(sbom: &Sbom, source: &dyn AdvisorySource, options: &MatchOptions) -> Matches {
    Matching { sbom, source, options, cache: &AdvisoryCache::new() }.find()
}
