//! Limits for fetching feeds, each with its rationale.

use std::time::Duration;

/// A document is rejected if it has less than this percentage of its previous records. Otherwise a
/// truncated export or a format change would make images look clean.
pub const SHRUNK_PERCENT: u64 = 50;

/// Documents that had fewer records than this are exempt from `SHRUNK_PERCENT`, because small feeds
/// vary widely.
pub const SHRUNK_RECORDS_MIN: u64 = 20;

/// Redirects followed for one document: GitHub uses one, EPSS two.
pub const REDIRECTS: usize = 5;

/// Consecutive attempts without progress, if the source has delivered no data. A flaky proxy
/// recovers within seconds or not at all.
pub const ATTEMPTS: u32 = 4;

/// Consecutive attempts without progress, for NVD's API and for a source that has delivered data in
/// this sync. These attempts take about four minutes.
pub const ATTEMPTS_PATIENT: u32 = 10;

/// Bytes that count as progress of a download.
pub const STALL_BYTES: u64 = 64 << 10;

/// Maximum pause between attempts, even if the server requests a longer one.
pub const PAUSE_MS_MAX: u64 = 60_000;

/// Documents fetched concurrently. Kept low because several come from the same host.
pub const PARALLEL: usize = 4;

/// Individual records of one document that are fetched concurrently.
pub const PARALLEL_RECORDS: usize = 8;

/// Documents parsed at the same time. The limit applies separately to large feeds and to all other
/// feeds. Each document takes up to 300 MiB.
pub const PARSERS_MAX: usize = 3;

/// Threads that parse one archive for a scan. Beyond this, decompression limits the speed.
pub const PARSER_THREADS_MAX: usize = 6;

/// Segments up to this size are held in memory instead of as open files.
pub const SEGMENT_IN_MEMORY_BYTES: u64 = 128 << 10;

/// A scan checks a feed for updates at most this often: six hours.
pub const ON_DEMAND_INTERVAL_MS: i64 = 6 * 3_600_000;

/// A scan that does not require a failed feed retries it after ten minutes.
pub const ON_DEMAND_RETRY_MS: i64 = 600_000;

/// Maximum period that is updated from NVD's file of recent changes. The file covers eight days,
/// which leaves a margin of one day.
pub const NVD_CHANGES_MS: i64 = 7 * 86_400_000;

/// NVD rebuilds that file every two hours. It has stalled after four, which allows for winter time and a
/// late build.
pub const NVD_CHANGES_AGE_MS: i64 = 4 * 3_600_000;

/// NVD's public copy is released daily. It is stale after two days, which allows for one late release.
pub const PUBLIC_COPY_AGE_MS: i64 = 2 * 86_400_000;

/// Records can change while a release of that copy is built. This allows six hours for the build.
pub const PUBLIC_COPY_BUILD_MS: i64 = 6 * 3_600_000;

/// Time without progress after which a public copy gives way to the publisher.
pub const PUBLIC_COPY_TIMEOUT: Duration = Duration::from_secs(5);

/// Total time that a scan waits for the changes since that copy's release. NVD's file of recent changes
/// takes 90 seconds at its lowest known speed.
pub const LATEST_CHANGES_TIMEOUT: Duration = Duration::from_secs(150);

/// Uncompressed bytes below which the copy's file of a past year must be incomplete. Every year has more
/// than a thousand records.
pub const PUBLIC_COPY_YEAR_BYTES_MIN: u64 = 500_000;

/// Age at which a feed in a shared copy gives way to the public sources. Gates warn from this age on.
pub const SHARED_COPY_AGE_MS: i64 = 3 * 86_400_000;

/// Time for one request to a shared copy that has a fallback, besides the time for its bytes.
pub const SHARED_COPY_TIMEOUT: Duration = Duration::from_secs(10);

/// The lowest speed of such a request. [`PARALLEL_RANGES`] requests may share the connection.
pub const SHARED_COPY_BYTES_PER_SECOND: u64 = 128 << 10;

/// Bytes of a landing page, a catalog, a list of mirrors or a `repomd.xml`. The largest is the
/// catalog of Amazon Linux 2 extras, with 1.6 MB.
pub const LANDING_BYTES: u64 = 16 << 20;

/// Bytes of a metadata file in the cache.
pub const BOOKKEEPING_BYTES: u64 = 1 << 20;

/// Files in a directory of JSON records. npm has about 250,000.
pub const DIRECTORY_FILES: usize = 2_000_000;

/// Depth of a directory of JSON records. AlmaLinux has two levels, and Go's database has one.
pub const DIRECTORY_DEPTH: usize = 6;

/// Uncompressed bytes of all records from one API. NVD has about 2 GiB.
pub const RECORDS_BYTES: u64 = 64 << 30;

/// Bytes of an individually fetched record. Red Hat's largest documents are 106 MB.
pub const RECORD_BYTES: u64 = kedge_feeds::limits::LARGE_RECORD_BYTES;

/// Bytes of records that are sorted in memory at a time.
pub const SORT_BYTES: usize = 32 << 20;

/// Sorted runs on disk that are merged at once. Each needs a buffer of about 1 MiB.
pub const RUNS: usize = 64;

/// Records that are fetched individually. Red Hat changes about 1,000 a day and publishes its
/// archive weekly.
pub const CHANGES_MAX: usize = 30_000;

/// Percentage of changed records above which downloading the whole archive is cheaper.
pub const CHANGES_PERCENT: usize = 20;

/// Listed records that may be missing and are requested again in the next sync.
pub const NOT_FOUND_MAX: usize = 500;

/// Age at which a listed record that is still missing counts as withdrawn: two days, after which the
/// default policy would warn about stale data.
pub const MISSING_RECORD_MS: i64 = 2 * 86_400_000;

/// Missing records that may count as withdrawn. Red Hat lists its withdrawals in `deletions.csv`, so
/// more than a few others indicate an incomplete source.
pub const WITHDRAWN_RECORDS_MAX: usize = 20;

/// Time that a mirror may take between copying an osv.dev archive and its list: six hours.
pub const MIRROR_COPY_MS: i64 = 6 * 3_600_000;

/// Missing records after which a mirror is assumed to have no individual records.
pub const PROBED_RECORDS: usize = 20;

/// Bytes read first from a list of changes: about 250 rows.
pub const LIST_BEGINNING_BYTES: u64 = 16 << 10;

/// Age after which a list is downloaded in full, regardless of its first rows: one week.
pub const LIST_AGE_MS: i64 = 7 * 86_400_000;

/// Bytes of one response from a paginated API. A page of 2,000 NVD CVEs is about 15 MiB.
pub const PAGE_BYTES: u64 = 128 << 20;

/// Pages of one API. NVD has about 200, and GitHub about 3,000.
pub const PAGES: usize = 20_000;

/// An interrupted full download from a paginated API can be resumed for this long: one day.
pub const PAGES_AGE_MS: i64 = 86_400_000;

/// The longest date range that NVD accepts in one query: 120 days
/// (<https://nvd.nist.gov/developers/vulnerabilities>).
pub const WINDOW_MS: i64 = 120 * 86_400_000;

/// Date ranges in one incremental update. After more than a year, a full download is cheaper.
pub const WINDOWS: usize = 4;

/// Requests that NVD allows within [`NVD_WINDOW`] without an API key
/// (<https://nvd.nist.gov/developers/start-here>).
pub const NVD_REQUESTS: usize = 5;

/// Requests that NVD allows in the same window with an API key.
pub const NVD_REQUESTS_TOKEN: usize = 50;

/// NVD's 30-second rate limit window, plus two seconds for network delay.
pub const NVD_WINDOW: Duration = Duration::from_secs(32);

/// CVE IDs that NVD accepts in one request.
pub const NVD_LOOKUP_IDS: usize = 100;

/// CVEs that one scan looks up by ID, which takes five minutes without an API key. Beyond this, the
/// yearly files are faster.
pub const NVD_LOOKUPS_MAX: usize = 5_000;

/// Records in a response to the query for known exploited CVEs. KEV has about 1,900, so a server that
/// reports more has ignored the query.
pub const NVD_EXPLOITED_MAX: usize = 20_000;

/// Time that a scan waits for a feed that adds no findings, if the host makes no progress.
pub const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The same for ratings from NVD, whose API is often slow.
pub const RATINGS_TIMEOUT: Duration = Duration::from_secs(10);

/// The same if a gate needs the ratings. It outlasts [`NVD_WINDOW`], which other scans may have used
/// up.
pub const GATE_RATINGS_TIMEOUT: Duration = Duration::from_secs(70);

/// Part of such a time that one silent request may take. The rest is for retries after a rate limit.
pub const OPTIONAL_STALL_MAX: Duration = Duration::from_secs(20);

/// Age at which Red Hat's weekly archive counts as abandoned: 30 days.
pub const ARCHIVE_AGE_MS: i64 = 30 * 86_400_000;

/// Mirrors that are tried from a mirror list.
pub const MIRRORS: usize = 4;

/// Topics in the catalog of Amazon Linux 2 extras, which has about 70.
pub const TOPICS: usize = 500;

/// Characters of a topic's name, so that it fits into a tar header with its suffix.
pub const TOPIC_CHARS: usize = 80;

/// Deprecated topics are checked every three days: each costs two requests, and few still get fixes.
pub const DEPRECATED_TOPIC_MS: i64 = 3 * 86_400_000;

/// Clock skew above which a source gets a remark: one day.
pub const CLOCK_MS: i64 = 86_400_000;

/// Bytes of the signed index of a shared copy, which holds a manifest.
pub const INDEX_BYTES: u64 = 2 * kedge_feeds::limits::MANIFEST_BYTES;

/// Bytes of one segment of a shared copy, which is held in memory. The largest has about 150 MB.
pub const SEGMENT_BYTES: u64 = 2 << 30;

/// Requests to a shared copy that run at the same time.
pub const PARALLEL_RANGES: usize = 16;

/// A scan downloads a segment of a shared copy in full if it is at most this size.
pub const REMOTE_WHOLE_BYTES: u64 = 256 << 10;

/// Blocks that are at most this far apart are fetched in one request.
pub const RANGE_GAP_BYTES: u64 = 8 << 10;

/// Maximum size of a TUF repository's `timestamp.json`. Sigstore's is smaller than 1 KiB.
pub const TUF_TIMESTAMP_BYTES: u64 = 16 << 10;

/// Time without a change after which a deprecated document is replaced by its successor.
/// Chainguard's secdb changes several times a day, and this outlasts a weekend.
pub const DEPRECATED_IDLE_MS: i64 = 3 * 86_400_000;
