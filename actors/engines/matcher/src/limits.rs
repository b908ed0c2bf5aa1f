//! Limits on matching.

/// Maximum number of problems per result. A broken image can cause one per package, and the result
/// must remain small enough to store.
pub const PROBLEMS_MAX: usize = 10_000;

/// Maximum number of rows per name. The largest real case, `linux` in Debian and Ubuntu, has about
/// 10,000. The limit keeps a malicious feed from exhausting a worker.
pub const ROWS_PER_NAME_MAX: usize = 200_000;

/// Maximum number of rows compared per SBOM. An image with 30 packages built from the kernel source
/// needs about 300,000. A malicious package database could name that source in every stanza.
pub const ROWS_MAX: usize = 20_000_000;

/// Maximum number of findings per SBOM, including suppressed findings. The worst real images have
/// about 20,000. At about 3 KiB each, the limit corresponds to 300 MiB.
pub const FINDINGS_MAX: usize = 100_000;

/// Maximum size of the advisory description copied into a finding. The record keeps the full text.
pub const DETAILS_BYTES: usize = 2 << 10;

/// Maximum number of CVEs per SBOM whose severity is looked up in other records. Each costs a few
/// reads. An image with more is so old that its other findings determine the verdict.
pub const SEVERITY_LOOKUPS_MAX: usize = 10_000;

/// Maximum number of names in each of the cache's two halves. A fleet has about 10,000 packages,
/// and a name without rows takes about 100 bytes.
pub const NAMES_CACHED_MAX: usize = 50_000;

/// Maximum number of rows in each half of the cache, about 4 KiB each.
pub const ROWS_CACHED_MAX: usize = 50_000;

/// Maximum number of versions per package with cached comparison results.
pub const VERSIONS_CACHED_MAX: usize = 16;

/// Maximum number of shared findings in each half of the cache, about 3 KiB each.
pub const FINDINGS_CACHED_MAX: usize = 15_000;

/// Maximum number of package results in each half of the cache, about 100 bytes each without their findings.
pub const RESULTS_CACHED_MAX: usize = 50_000;

/// Maximum number of CVE ratings in each half of the cache, about 200 bytes each.
pub const CVES_CACHED_MAX: usize = 50_000;

/// Maximum number of CPEs looked up per package. Binaries have one to three, but an imported SBOM
/// may have any number.
pub const CPES_PER_PACKAGE_MAX: usize = 8;

/// Maximum number of reasons per explanation. A malicious SBOM may have a million packages.
pub const REASONS_MAX: usize = 1_000;

/// Maximum number of VEX statements cached per SBOM, about 200 MB. Beyond that, statements are read
/// again.
pub const STATEMENTS_HELD_MAX: usize = 200_000;

/// Maximum number of fixed versions checked for being vulnerable in another series. Records have
/// only a few.
pub const FIXES_TRIED: usize = 16;

/// Dependency edges followed for one SBOM to find the applications that VEX statements name. A large monorepo
/// has 50,000 edges, and a hundred statements about its applications.
pub const VEX_EDGES_FOLLOWED_MAX: usize = 20_000_000;

/// Vulnerabilities per SBOM with a remark about an attached VEX statement that does not apply.
pub const VEX_MISMATCHES_MAX: usize = 200;

/// Characters of a product in such a remark.
pub const VEX_PRODUCT_CHARS_MAX: usize = 300;

/// Days after an erratum in which another one for the next minor release counts as the same fix.
/// Nearly all of AlmaLinux's follow within 60 days. A later erratum may complete a partial fix.
pub const REISSUE_DAYS_MAX: i64 = 90;

/// Maximum number of scopes of Red Hat's layered products per SBOM. Each RPM package is looked up in
/// all of them. One repository has up to 25 streams, each with up to three parents.
pub const LAYERED_SCOPES_MAX: usize = 256;
