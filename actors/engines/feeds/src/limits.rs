//! Limits on external input, each with its rationale.

/// Bytes of one JSON record in an archive. The largest real OSV records (Linux kernel, with
/// version lists) are below 2 MiB.
pub const RECORD_BYTES: u64 = 8 << 20;

/// Uncompressed bytes of one archive. osv.dev's npm archive is about 1 GiB.
pub const ARCHIVE_BYTES: u64 = 8 << 30;

/// Records in one archive: the npm archive had about 250,000 in 2026.
pub const ARCHIVE_RECORDS: usize = 2_000_000;

/// Records in Chainguard's archive, and statements in them. Their number grew from 0.8 to 1.4
/// million within months in 2026. A statement takes 20 bytes of memory.
pub const CHAINGUARD_STATEMENTS: usize = 16_000_000;

/// Distinct packages, IDs and versions in Chainguard's archive. It had 11,000 packages in 2026.
pub const CHAINGUARD_NAMES: usize = 2_000_000;

/// Packages in one stored record from Chainguard's archive. A vulnerability in Go affects thousands.
/// Larger records slow down lookups by package, and smaller ones slow down lookups by ID.
pub const CHAINGUARD_RECORD_PACKAGES: usize = 128;

/// Bytes of one record for distributions that list every build of every architecture. Red Hat's
/// documents on Go and HTTP/2 vulnerabilities list thousands of images and reach 106 MB.
pub const LARGE_RECORD_BYTES: u64 = 512 << 20;

/// Uncompressed bytes of such an archive. Ubuntu's two archives totaled 33 GiB in 2026.
pub const LARGE_ARCHIVE_BYTES: u64 = 256 << 30;

/// Bytes of records that are passed to another thread together, so that small records do not each
/// wake a thread.
pub const BATCH_BYTES: usize = 256 << 10;

/// Bytes of records that wait for another thread. The reading thread parses any further record.
pub const QUEUED_BYTES: usize = 8 << 20;

/// Memory that xz decompression may use. The highest `xz` preset needs 65 MiB.
pub const XZ_MEMORY_BYTES: u64 = 256 << 20;

/// Uncompressed bytes of an XML document. SUSE's OVAL document for one release is about 1 GiB.
pub const XML_BYTES: u64 = 8 << 30;

/// Bytes of one XML tag or text node. The longest real ones are kernel changelogs.
pub const XML_PIECE_BYTES: u64 = 4 << 20;

/// XML nesting depth. OVAL criteria nest about 10 deep.
pub const XML_DEPTH: usize = 64;

/// Attributes of one XML element: real ones have at most a dozen.
pub const XML_ATTRIBUTES: usize = 64;

/// Tests, objects and states in one OVAL document, each counted separately. SUSE's documents have
/// several hundred thousand.
pub const OVAL_TESTS: usize = 8_000_000;

/// Criteria in one OVAL definition. Kernel vulnerabilities list about 10,000 builds.
pub const OVAL_CRITERIA: usize = 200_000;

/// Compressed bytes of the OVAL definitions that are stored until their tests have been read. They
/// take about as much space as the compressed document.
pub const OVAL_PENDING_BYTES: u64 = 1 << 30;

/// Fixed packages in all security notices of a distribution. The notices are joined with the
/// distribution's CVE records.
pub const NOTICE_ROWS: usize = 2_000_000;

/// Bytes of a JSON document read as one piece (Alpine, KEV). Photon OS 5 has the largest, with 19 MB.
pub const SMALL_DOCUMENT_BYTES: u64 = 256 << 20;

/// Bytes of a JSON document read as a stream: the Debian tracker's is about 70 MiB.
pub const STREAM_DOCUMENT_BYTES: u64 = 1 << 30;

/// Bytes of a JSON stream that are buffered before a value is parsed. A larger value takes several
/// attempts. One of Ubuntu's kernel packages fits.
pub const JSON_READ_AHEAD_BYTES: usize = 2 << 20;

/// Bytes of one EPSS line: real ones have 40.
pub const LINE_BYTES: u64 = 1024;

/// Rows of the EPSS table: every CVE, with years of headroom.
pub const EPSS_ROWS: usize = 4_000_000;

/// Entries in the KEV catalog, which had 1,400 in 2025.
pub const KEV_ENTRIES: usize = 100_000;

/// Characters of an advisory ID.
pub const ID_CHARS: usize = 128;

/// Characters of a package name; Maven's `group:artifact` and Go module paths are the longest.
pub const NAME_CHARS: usize = 512;

/// Characters of a version string. The limit in `kedge-version` is of the same order.
pub const VERSION_CHARS: usize = 256;

/// Characters of a summary, which is displayed on one line. The rest is truncated.
pub const SUMMARY_CHARS: usize = 512;

/// Characters of a description. The rest is truncated to save disk space; matching does not use it.
pub const DETAILS_CHARS: usize = 8 * 1024;

/// Characters of a URL. Longer URLs are dropped, because a truncated URL would be wrong.
pub const URL_CHARS: usize = 2048;

/// Links kept for one record.
pub const LINKS: usize = 64;

/// Aliases and upstream IDs of one record, each counted separately. Kernel errata list several
/// hundred CVEs.
pub const IDS: usize = 4096;

/// CWE IDs kept for one record.
pub const CWES: usize = 64;

/// Severity ratings kept for one record.
pub const SEVERITIES: usize = 32;

/// Rows of one record. The row number must fit in the index's 16 bits.
pub const ROWS: usize = 20_000;

/// Ranges of one row.
pub const RANGES: usize = 4096;

/// Version entries that a CNA lists for one CVE. curl lists each affected release, up to 200.
pub const CNA_VERSIONS: usize = 2048;

/// Status changes in one such entry: usually one or two for each maintained branch.
pub const CNA_CHANGES: usize = 256;

/// Fixed versions in one `lessThan` of a CNA. Vendors list up to five release lines there.
pub const CNA_LISTED_FIXES: usize = 16;

/// Releases that are taken from one upstream index. SUSE has had about ten in ten years.
pub const INDEX_RELEASES: usize = 50;

/// Total platforms in all rows of one record. NVD lists about 50 Windows releases in each of about
/// 20 rows.
pub const PLATFORMS: usize = 50_000;

/// Individually listed versions in one row. Real lists reach about 5,000.
pub const VERSIONS: usize = 50_000;

/// Go packages of one row, and symbols of one package.
pub const IMPORTS: usize = 8192;

/// Problems kept for one document. Further problems are only counted, so that a malicious document
/// cannot exhaust memory.
pub const PROBLEMS: usize = 200;

/// A document is unusable if more than this percentage of its records is invalid, so that a format
/// change cannot empty a feed.
pub const BAD_RECORDS_PERCENT: usize = 20;

/// Unusable records that are always tolerated in an incremental update, regardless of their
/// percentage.
pub const BAD_CHANGES: usize = 10;

/// Percentage points by which the share of skipped statements must rise to cause a warning. A day's
/// changes touch only a few percent of a document.
pub const SKIP_JUMP_POINTS: u64 = 5;

/// Skipped statements below which a rise causes no warning, because small documents vary widely.
pub const SKIP_JUMP_STATEMENTS: u64 = 10;

/// Time after which a higher share of skipped statements counts as normal: 30 days.
pub const SKIP_JUMP_MS: i64 = 30 * 86_400_000;

/// Bytes of one encoded record in a dataset.
pub const ENCODED_RECORD_BYTES: usize = 16 << 20;

/// Uncompressed bytes of either half of a block, unless a single record is larger.
pub const BLOCK_BYTES: usize = 256 << 10;

/// Hard limit on the uncompressed bytes of half a block.
pub const BLOCK_BYTES_MAX: usize = BLOCK_BYTES + ENCODED_RECORD_BYTES;

/// Encoded bytes that the builder sorts in memory at a time. A scan builds several segments at once.
pub const SORT_BYTES: usize = 16 << 20;

/// Decompressed block halves that an open dataset caches, typically about 10 KiB each.
pub const CACHED_BLOCKS: usize = 64;

/// Decoded rows that an open dataset caches, about 1 KiB each including their records.
pub const CACHED_ROWS: usize = 64 << 10;

/// Bytes of a dataset's manifest.
pub const MANIFEST_BYTES: u64 = 4 << 20;

/// Bytes of a section that is read into memory on open (parts, KEV).
pub const RESIDENT_SECTION_BYTES: u64 = 64 << 20;

/// Bytes of a whole dataset file: ten times what all feeds need today.
pub const DATASET_BYTES: u64 = 32 << 30;

/// Results of one lookup. The Linux kernel has about 10,000 rows per release.
pub const LOOKUP_ROWS: usize = 500_000;

/// Bytes of a user-supplied VEX document. The largest published document is 108 MB and growing.
pub const VEX_BYTES: usize = 256 << 20;

/// Bytes of a CSAF or CycloneDX VEX document, which takes about five times its size in memory
/// during parsing. The largest vendor documents are about 20 MiB.
pub const VEX_TREE_BYTES: usize = 64 << 20;

/// Statements in one VEX document. The largest published document has 150,000. A million statements
/// take 200 MB during parsing.
pub const VEX_STATEMENTS: usize = 1_000_000;

/// Vulnerability IDs in one VEX statement. Each ID is stored for each of the statement's products.
/// A kernel advisory lists several hundred CVEs.
pub const VEX_IDS: usize = 1_000;

/// Statements about one vulnerability that may apply to one SBOM. Each is compared with every
/// package that has the vulnerability.
pub const VEX_STATEMENTS_PER_VULNERABILITY: usize = 20_000;

/// Packages listed in the difference between two generations. Beyond this, finding the images that
/// contain them is slower than matching all images again.
pub const TOUCHED_PACKAGES: usize = 200_000;

/// Vulnerabilities with a changed rating. Up to this number, the affected images are looked up by
/// package. Beyond it, matching all images again is faster. A new EPSS model, for example, changes
/// most scores.
pub const TOUCHED_IDS: usize = 50_000;

/// Bytes of a registry's list of packages and versions. The list of rubygems.org was about 25 MB in
/// 2026.
pub const PUBLISHED_BYTES: u64 = 256 << 20;

/// Versions kept for one published package. npm's longest lists have about 5,000. Each version is
/// compared with all earlier ones.
pub const PUBLISHED_VERSIONS: usize = 20_000;

/// Time without a change after which a busy feed causes a warning. It outlasts any holiday.
pub const FROZEN_MS: i64 = 30 * 86_400_000;

/// Bytes of Red Hat's map of content sets. In 2023, its 8,400 entries had 1 MB without their URLs.
pub const CONTENT_SETS_BYTES: u64 = 64 << 20;

/// CPEs of one of Red Hat's content sets. The most in 2023 was 25.
pub const CONTENT_SET_CPES: usize = 256;

/// Days by which the last fix of a Red Hat product's stream may precede the disclosure of a CVE that
/// a later version has fixed. The streams receive a fix on different days.
/// `benchmarks/ended_streams.py` compares other values.
pub const STREAM_LAG_DAYS: i64 = 30;

/// Days without a fix after which any stream is inactive. A small product may have none for a year.
pub const STREAM_IDLE_DAYS: i64 = 730;

/// Age at which a feed is reported as stale: twelve missed syncs at the default interval.
pub const FEED_STALE_MS: i64 = 3 * 24 * 3_600_000;

/// Default age in days at which synced data is a gap. It outlasts an outage over a long weekend.
pub const DATA_AGE_DAYS_MAX: u32 = 7;

/// Default age in days at which imported data is a gap. An air-gapped site gets a bundle every few weeks.
pub const IMPORTED_DATA_AGE_DAYS_MAX: u32 = 30;
