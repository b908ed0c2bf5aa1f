//! Limits, each with its reason.

/// Most problems in one result. A broken image can make one per package; beyond this nobody reads
/// them and the result must stay storable.
pub const PROBLEMS_MAX: usize = 10_000;

/// Most rows that one looked-up name may have. The busiest real name, Debian's and Ubuntu's
/// `linux`, has some ten thousand; the limit keeps a poisoned feed from eating a worker.
pub const ROWS_PER_NAME_MAX: usize = 200_000;

/// Most rows that are compared for one SBOM. An image with thirty packages of the kernel's source
/// needs some 300,000; a hostile package database names the busiest source in every stanza.
pub const ROWS_MAX: usize = 20_000_000;

/// Most findings of one SBOM, those taken back included. The worst real images have some 20,000;
/// with the texts that each carries (about 3 KiB) this many take 300 MiB of a worker's memory.
pub const FINDINGS_MAX: usize = 100_000;

/// Bytes of an advisory's long text that a finding repeats. The record has the whole.
pub const DETAILS_BYTES: usize = 2 << 10;

/// CVEs whose severity is asked from other records for one SBOM. Each costs a few reads; images
/// with more unrated vulnerabilities than this are old enough to be judged by the others.
pub const SEVERITY_LOOKUPS_MAX: usize = 10_000;

/// How many looked-up names a shelf keeps, and as many of those before them. A fleet has some ten
/// thousand packages; a name without rows takes about 100 bytes.
pub const NAMES_SHELVED_MAX: usize = 50_000;

/// How many of their rows are kept (some 4 KiB each), and as many of those before them.
pub const ROWS_SHELVED_MAX: usize = 50_000;

/// Versions of a package for which a shelf keeps which rows contain them.
pub const VERSIONS_PLACED_MAX: usize = 16;

/// CVEs whose ratings a shelf keeps, and as many of those before them; some 200 bytes each.
pub const CVES_SHELVED_MAX: usize = 50_000;

/// Names by which one package is looked up in NVD. Programs have one to three; a foreign SBOM may
/// state any number.
pub const CPES_PER_PACKAGE_MAX: usize = 8;

/// Reasons in one explanation. Nobody reads more, and a hostile SBOM has a million packages.
pub const REASONS_MAX: usize = 1_000;

/// VEX statements held while one SBOM is matched, some 200 MB; beyond it they are read again.
pub const STATEMENTS_HELD_MAX: usize = 200_000;

/// Fixed versions that are checked for being vulnerable in another series. Records have a handful.
pub const FIXES_TRIED: usize = 16;

/// Dependency edges followed for one SBOM to find the applications that VEX statements name. A large monorepo
/// has 50,000 edges, and a hundred statements about its applications.
pub const VEX_EDGES_FOLLOWED_MAX: usize = 20_000_000;
