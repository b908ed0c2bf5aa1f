//! Limits, timeouts and intervals, each with its rationale.

mod disk;

pub use disk::*;

use std::time::Duration;

/// Maximum restarts of one actor within [`RESTART_WINDOW`] before the node stops. A fault that
/// persists after this many restarts is not transient.
pub const RESTARTS_MAX: usize = 8;
/// The period over which restarts are counted.
pub const RESTART_WINDOW: Duration = Duration::from_secs(120);
/// Backoff before the first restart.
pub const RESTART_BACKOFF_MIN: Duration = Duration::from_millis(100);
/// Maximum backoff before a restart.
pub const RESTART_BACKOFF_MAX: Duration = Duration::from_secs(20);
/// The period in which the status of an actor counts a restart as recent.
pub const RECENT_RESTARTS_WINDOW: Duration = Duration::from_secs(3_600);
/// How often a worker's unchanged error is logged again.
pub const ERROR_LOG_INTERVAL: Duration = Duration::from_secs(600);
/// How long a stopping actor waits for its children.
pub const ACTOR_STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer errors are truncated in the status of an actor. The log has the full text.
pub const ACTOR_ERROR_BYTES_MAX: usize = 1_000;
/// Workers of one task that have their own row in the status. A node may have thousands.
pub const WORKERS_LISTED_MAX: usize = 50;
/// Accounts for which a task computes at a time. More would only compete for the processors.
pub const ACCOUNTS_AT_A_TIME: usize = 4;
/// Subjects for which a task waits for registries at a time.
pub const REMOTE_SUBJECTS_AT_A_TIME: usize = 64;
/// Accounts whose verdicts are re-evaluated at a time. Each uses several threads.
pub const RECONCILED_ACCOUNTS_AT_A_TIME: usize = 2;

/// Lease timing. It is the same for the whole cluster; tests shorten it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// Lease duration. After this time, the job of an unresponsive worker is reassigned. A worker
    /// that cannot renew its lease for this long drops the job.
    pub lease: Duration,
    /// Renewal interval, which allows three attempts before the lease expires.
    pub heartbeat: Duration,
    /// Retry delay after a failed renewal. An election takes a second or two.
    pub renew_retry: Duration,
    /// Extra time after a lease expires before it is revoked, so that the worker drops the job
    /// first.
    pub slack: Duration,
    /// How often leases are checked.
    pub watch: Duration,
    /// How long a new leader waits before revoking leases. By then every live worker has renewed
    /// its leases, even if the cluster had no leader for a long time.
    pub patience: Duration,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(15),
            heartbeat: Duration::from_secs(5),
            renew_retry: Duration::from_secs(1),
            slack: Duration::from_millis(500),
            watch: Duration::from_millis(500),
            patience: Duration::from_secs(7),
        }
    }
}

/// How often an idle pool polls for work that no event announced. Up to 50% jitter prevents idle
/// nodes from polling at the same time.
pub const POLL: Duration = Duration::from_secs(2);
/// Delay between successive nodes' requests for a job, about the duration of one commit. The order
/// of the nodes differs per job. Usually the first node gets the job before the other nodes send a
/// request.
pub const TURN: Duration = Duration::from_millis(40);
/// Maximum number of turns that a node waits.
pub const TURNS_MAX: u32 = 4;
/// Initial backoff when a job was visible but none was granted; doubles.
pub const NOTHING_BACKOFF: Duration = Duration::from_millis(50);
/// Initial backoff when the cluster is unavailable; doubles.
pub const UNAVAILABLE_BACKOFF: Duration = Duration::from_millis(200);
/// Maximum backoff between a pool's unsuccessful requests.
pub const BACKOFF_MAX: Duration = Duration::from_secs(4);
/// How long a node whose feed sync failed leaves the retry to other nodes. This must exceed the
/// job's own backoff. Otherwise a node without outbound access would use up all attempts.
pub const SYNC_COOLDOWN: Duration = Duration::from_secs(20);
/// How long a remote worker's request waits for a job. Shorter than a lease, so that the pending
/// requests of dead workers cost a job at most one attempt.
pub const WORKER_POLL: Duration = Duration::from_secs(10);
/// Size of a remote worker's result: about 1.5 million files.
pub const WORKER_RESULT_BYTES_MAX: usize = 256 << 20;
/// Size of the optional analyzers' part of that result, which is much larger once it is decoded.
pub const WORKER_EXTRAS_BYTES_MAX: usize = 32 << 20;
/// Timeout for one analysis.
pub const ANALYZE_DEADLINE: Duration = Duration::from_secs(3_600);
/// Timeout for one evaluation.
pub const EVALUATE_DEADLINE: Duration = Duration::from_secs(300);
/// Timeout for one refresh. Matching 100,000 images twice takes less than half of it, and a resumed
/// refresh repeats little work.
pub const REFRESH_DEADLINE: Duration = Duration::from_secs(3_600);
/// Images read from the state per batch during a refresh or search.
pub const IMAGES_AT_A_TIME: usize = 256;
/// Images whose verdicts or changed findings are committed together.
pub const REFRESHED_AT_A_TIME: usize = 128;
/// Unchanged verdicts that a node remembers as current, at about 600 bytes each.
pub const CONFIRMED_VERDICTS_MAX: usize = 50_000;
/// Matching that is faster than this is repeated instead of cached on disk.
pub const MATCH_CACHED_MIN: Duration = Duration::from_millis(100);
/// A result with more findings is not cached on disk, because its JSON would double its memory. The worst
/// real images have about this many.
pub const FINDINGS_ON_DISK_MAX: usize = 20_000;
/// SBOMs with more packages are matched one at a time if the container has less free memory than
/// [`LARGE_MATCHING_FREE_BYTES`], which is enough for three results with the most findings.
pub const LARGE_SBOM_PACKAGES: usize = 1_000;
pub const LARGE_MATCHING_FREE_BYTES: u64 = 1 << 30;
/// Images added to the estate index concurrently. Low, to leave CPU for analyses.
pub const INDEXED_AT_A_TIME: usize = 2;
/// How often unindexed images are indexed. Queries need not wait for this.
pub const INDEX_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum duration of one indexing run. The index is then written to disk, and the next run
/// continues.
pub const INDEX_RUN_MAX: Duration = Duration::from_secs(30);
/// How often new index entries are written to disk. A crash loses at most this much indexing.
pub const INDEX_WRITE_INTERVAL: Duration = Duration::from_secs(60);
/// How often the day's counts are recorded. After a crash before midnight, they are at most an hour
/// old.
pub const DAY_INTERVAL: Duration = Duration::from_secs(3_600);
/// How often expired waivers are recorded. Each run reads all decisions and exceptions.
pub const WAIVERS_INTERVAL: Duration = Duration::from_secs(5);
/// How often superseded builds are updated, and the pause after a run as a multiple of its duration.
pub const BUILDS_INTERVAL: Duration = Duration::from_secs(1);
pub const BUILDS_PAUSE_FACTOR: u32 = 9;
/// The longest pause that the cost of other accounts can cause.
pub const BUILDS_SHARED_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Repositories of one image whose waivers are compared for a list of findings. If an image has
/// more, its lists apply no waiver that is limited to repositories. Its verdicts still do.
pub const WAIVER_REPOSITORIES_MAX: usize = 32;
/// How often the leader looks for outdated verdicts. It scans only after a write or an expiry.
pub const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after a scan that found nothing, as a multiple of its duration. Scans thus take at
/// most a tenth of one processor.
pub const RECONCILE_PAUSE_FACTOR: u32 = 9;
/// The longest time between two scans.
pub const RECONCILE_IDLE_MAX: Duration = Duration::from_secs(60);
/// The pause after an account's scan or build marks failed, for example because the feed data is unreadable.
pub const RECONCILE_ERROR_PAUSE: Duration = Duration::from_secs(5);
/// The first backoff for an asset that cannot be evaluated. It doubles with each failure.
pub const RECONCILE_RETRY_MIN: Duration = Duration::from_secs(1);
/// The longest backoff for such an asset.
pub const RECONCILE_RETRY_MAX: Duration = Duration::from_secs(600);
/// The shortest time between two verifications of a damaged generation, which read all its files.
pub const FEED_REPAIR_INTERVAL: Duration = Duration::from_secs(10);
/// How long a jump of the system clock must last before first-seen times follow it backward.
pub const CLOCK_STEP_ACCEPTED_AFTER: Duration = Duration::from_secs(24 * 3_600);
/// How long after its upload a source is evaluated even if it is not a current asset.
pub const NEW_SOURCE_MS: i64 = 3_600_000;
/// How often alerts are reconciled and images are checked for verdicts from an older policy.
pub const ALERTS_INTERVAL: Duration = Duration::from_secs(60);
/// Repositories whose alerts are announced concurrently, so that their commands share disk syncs.
pub const ANNOUNCED_AT_A_TIME: usize = 16;
/// How long the issue of a superseded build waits for the first verdict of the newer build.
pub const SUCCESSOR_WAIT_MS: i64 = 3_600_000;
/// Superseded builds that are followed to find the newest one. CI rarely gets this far ahead of verdicts.
pub const SUCCESSORS_FOLLOWED_MAX: usize = 64;
/// The nice value of threads that evaluate in the background. On a busy processor, they get a tenth of the
/// time of a request, so they still finish.
pub const BACKGROUND_NICE: i32 = 10;
/// Assets re-evaluated before it is the next account's turn.
pub const REEVALUATED_AT_A_TIME: usize = 2_000;
/// How often a follower looks for a backlog while the feeds and the policy stay the same.
pub const FOLLOWER_SCAN_INTERVAL: Duration = Duration::from_secs(15);
/// With fewer outdated assets, the leader is done before the other nodes could help.
pub const DIVIDED_BACKLOG_MIN: usize = 256;
/// Failing verdicts whose reasons are cached: several pages of alerts.
pub const REASONS_KEPT_MAX: usize = 4_000;
/// Total findings in the cached reasons of failing verdicts, at a few hundred bytes each.
pub const REASONS_KEPT_STOPS_MAX: usize = 200_000;
/// How often analysis progress is reported. Each report is a replicated command.
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How often findings are counted for new images, or for all images after new data arrives.
pub const COUNT_INTERVAL: Duration = Duration::from_secs(60);
/// Retry delay for an image whose SBOM could not be read.
pub const INDEX_RETRY: Duration = Duration::from_secs(60);
/// How often all images are reread to catch missed events. Takes a second of CPU time per 100,000
/// images.
pub const INVENTORY_INTERVAL: Duration = Duration::from_secs(3_600);
/// How long a query waits for unindexed images. Recently added images are indexed almost
/// immediately. If the whole index was lost, responses state how many images they cover.
pub const INDEX_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a search by vulnerability waits for unmatched images and for a feed update. The response
/// then states how many images it covers, before a typical proxy times out.
pub const SEARCH_MATCHING_TIMEOUT: Duration = Duration::from_secs(20);
/// With more unindexed images, queries do not wait. About this many can be indexed during the wait.
pub const INDEX_BACKLOG_MAX: usize = 1_000;
/// Changes of an account's images that are remembered. A findings table that missed more compares all images.
pub const IMAGE_CHANGES_KEPT: usize = 2_048;
/// How long the results of matching are collected before they are added to an account's findings.
pub const MATCHING_TURN: Duration = Duration::from_millis(500);
/// How long queries wait for the result of one asset. They then report it as pending.
pub const SLOW_ASSET_WAIT: Duration = Duration::from_secs(2);
/// How long a request waits to learn which feeds an account needs. It then considers all feeds.
pub const SCOPES_WAIT: Duration = Duration::from_secs(2);
/// Batches of SBOMs that are matched at once for one account, so that a slow one does not delay the next.
pub const SBOM_BATCHES_MAX: usize = 3;
/// For how long after a query background work on the same table leaves gaps for further queries.
pub const TABLE_IN_USE: Duration = Duration::from_secs(1);
/// For how long after the start of a feed update queries wait for it. They then answer from the
/// previous generation.
pub const FEED_UPDATE_WAIT: Duration = Duration::from_secs(2);
/// A findings table is stored again only after this multiple of the time that it last took.
pub const TABLE_STORE_PAUSE_FACTOR: u32 = 50;
/// Length of a vulnerability's title in a list of findings: about one line.
pub const TITLE_CHARS_MAX: usize = 120;
/// Bytes of a segment that one request may read.
pub const SEGMENT_READ_BYTES_MAX: u64 = 4 << 20;
/// Last-resort timeout for a feed sync. Each download times out separately when it stalls.
pub const SYNC_DEADLINE: Duration = Duration::from_secs(48 * 3_600);
/// How often a running feed sync reports its progress and activates the feeds that have arrived.
pub const SYNC_REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// How long a stopping node waits for running jobs before it releases them.
pub const DRAIN_GRACE: Duration = Duration::from_secs(5);
/// How long a draining node waits for running jobs before it releases them. Most analyses take
/// seconds, and released jobs are not lost.
pub const LEAVE_GRACE: Duration = Duration::from_secs(30);
/// Initial backoff for storing a job result; doubles. The lease bounds the retries.
pub const REPORT_RETRY_MIN: Duration = Duration::from_millis(100);
/// Maximum backoff for storing a job result.
pub const REPORT_RETRY_MAX: Duration = Duration::from_secs(1);
/// How long a leased job waits for peers to store its blobs.
pub const PERSIST_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay between attempts to store a blob on peers.
pub const PERSIST_RETRY: Duration = Duration::from_millis(500);
/// How often a node checks its role and state.
pub const DUTY_INTERVAL: Duration = Duration::from_secs(1);
/// Delay between attempts to requeue the jobs from this node's previous run.
pub const REQUEUE_RETRY: Duration = Duration::from_secs(1);
/// Initial backoff after failing to fetch a generation; doubles.
pub const SPREAD_RETRY_MIN: Duration = Duration::from_secs(1);
/// Maximum backoff after failing to fetch a generation.
pub const SPREAD_RETRY_MAX: Duration = Duration::from_secs(60);

/// Allowed memory limits for an analysis process, in MiB. Less is too little for any image, and
/// more is effectively unlimited.
pub const CHILD_MEMORY_MIB: std::ops::Range<u64> = 16..65_537;

/// Maximum uncompressed size of an SBOM, file list or matches document read from a blob.
pub const DOCUMENT_BYTES_MAX: u64 = 512 << 20;
/// Larger documents are stored in full, because reading a delta also holds its base in memory.
pub const DELTA_DOCUMENT_BYTES_MAX: usize = 64 << 20;
/// Groups of similar cache entries whose latest base is known, at about 100 bytes each.
pub const CACHE_BASES_MAX: usize = 20_000;
/// Images whose layer stack IDs are cached, at 64 bytes each.
pub const KNOWN_STACKS_MAX: usize = 200_000;
/// Layer stacks whose results are cached, at about a kilobyte each.
pub const STACK_RESULTS_MAX: usize = 10_000;
/// Generations with a row cache: the active one and, during a refresh, the previous one. Each takes
/// up to about 100 MiB.
pub const GENERATIONS_CACHED_MAX: usize = 2;
/// Entries in each cache of parsed SBOMs and matches.
pub const CACHED_RESULTS_MAX: usize = 16;
/// Total packages in cached SBOMs, about 300 MB. The newest SBOM is always cached.
pub const CACHED_PACKAGES_MAX: usize = 200_000;
/// Total findings in cached matches, about 200 MB.
pub const CACHED_FINDINGS_MAX: usize = 50_000;
/// Maximum size of a VEX document before [`kedge_model::cluster::LARGE_VEX_LEVEL`].
pub const OLD_VEX_BYTES_MAX: usize = 16 << 20;
/// Maximum statements in a VEX document before the cluster version `LARGE_VEX_LEVEL`.
pub const OLD_VEX_STATEMENTS_MAX: u64 = 100_000;
/// Total size of an account's VEX indexes. The index of the largest published document takes 5 MB.
pub const VEX_INDEXES_BYTES_MAX: usize = 256 << 20;
/// Total size of VEX indexes in memory. The indexes of the most recently used account are always
/// retained.
pub const VEX_INDEXES_HELD_BYTES_MAX: usize = 128 << 20;
/// Compiled policies in the cache, enough for the active policies of this many accounts.
pub const POLICIES_KEPT_MAX: usize = 256;
/// Total memory for cached policies. Most take tens of kilobytes; only regular expressions need
/// more.
pub const POLICIES_KEPT_BYTES_MAX: usize = 256 << 20;
/// Lower bound on the number of requests that may hold a large verdict at once. If the CPU count is
/// higher, it is the limit instead. Each such request takes up to 300 MB until its response is
/// written.
pub const LARGE_VERDICTS_MIN: usize = 2;
/// Compressed size from which a stored verdict counts as large: a few thousand findings.
pub const LARGE_VERDICT_BYTES: usize = 64 << 10;

/// Time limit for a policy preview, for which a user is waiting. The response reports the skipped
/// images.
pub const PREVIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// Images per batch for a preview worker.
pub const PREVIEWED_AT_A_TIME: usize = 64;
/// Maximum changed images listed in a preview, about 50 MB. The counts include all changed images.
pub const PREVIEW_CHANGES_MAX: usize = 50_000;
/// Previews cached for pagination.
pub const PREVIEWS_KEPT_MAX: usize = 8;

/// How often accounts pending deletion are processed, so that they are gone within a minute.
pub const ACCOUNTS_DELETED_INTERVAL: Duration = Duration::from_secs(20);
/// A user who is disabled at the identity provider loses sessions and API keys within a minute.
pub const USER_CHECK_INTERVAL: Duration = Duration::from_secs(40);
/// How often the leader checks whether a backup or a feed sync is due. Each has its own schedule.
pub const SCHEDULE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How often old rows are pruned.
pub const PRUNE_INTERVAL: Duration = Duration::from_secs(600);
/// Log entries per pruning run. At 1,000 rows each, this covers a day of a busy installation.
pub const PRUNE_ROUNDS_MAX: usize = 200;
/// How often cache files, and the unreferenced blobs of a small state, are collected.
pub const COLLECT_INTERVAL: Duration = Duration::from_secs(300);
/// Younger blobs are never collected, because the log entry that references them may be in flight.
pub const COLLECT_AGE_MIN: Duration = Duration::from_secs(3_600);

/// How often the credentials of registries are checked.
pub const REGISTRY_CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// Maximum memory reserved for one analysis while other analyses run. `work.analyzer_memory_mib`
/// must not be lower.
pub const ANALYSIS_BYTES: u64 = kedge_source::limits::ANALYSIS_BYTES_MAX;

/// Interval between checks for due watches. This is also how long a disabled watch takes to stop.
pub const WATCH_ROUND: Duration = Duration::from_secs(2);
/// Timeout for checking a tag or tag list. After a timeout, requests to the registry back off.
pub const WATCH_CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum duration of one round of checks. The remainder is due in the next round.
pub const WATCH_ROUND_MAX: Duration = Duration::from_secs(30);
/// Polling requests per minute to one registry. Registries limit clients to a few hundred.
pub const WATCH_LOOKS_MINUTE: u32 = 180;
/// Burst size for polling requests.
pub const WATCH_LOOKS_BURST: u32 = 20;
/// New images resolved per minute and registry, at about four requests each. More images could not
/// be analyzed in a minute.
pub const WATCH_FINDS_MINUTE: u32 = 600;
/// Burst size for resolving new images.
pub const WATCH_FINDS_BURST: u32 = 60;
/// Concurrent requests to one registry.
pub const WATCH_REQUESTS_MAX: usize = 4;
/// Polling interval for a tag that changed within the last hour.
pub const WATCH_INTERVAL_MIN_MS: i64 = 60_000;
/// Polling interval for unchanged tags when few are watched.
pub const WATCH_SLEEP_MIN_MS: i64 = 240_000;
/// When a node takes over the watches, it first runs the checks that became due up to this long
/// ago.
pub const WATCH_TAKEOVER_MS: i64 = 60_000;
/// Initial backoff for an unresponsive registry; doubles.
pub const WATCH_BACKOFF_MIN_MS: i64 = 60_000;
/// Maximum backoff for an unresponsive registry.
pub const WATCH_BACKOFF_MAX_MS: i64 = 3_600_000;
/// A repository's last check time is stored once the stored time is older than this.
pub const WATCH_RECORD_INTERVAL_MS: i64 = 900_000;
/// Images sampled to estimate how much watching a repository would download.
pub const WATCH_SAMPLES: usize = 4;
/// Push notifications handled concurrently. Further notifications are rejected, and registries
/// resend them.
pub const PUSHES_MAX: usize = 64;

/// If a registry requests at least this delay, the job waits that long and the attempt does not
/// count. The normal backoff is shorter.
pub const LONG_WAIT: Duration = Duration::from_secs(15);
/// A pull that makes no progress for this long is stalled. It fails only after several minutes.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a pull is checked for a stall.
pub const STALL_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A registry is failing after this many pulls in a row have stalled or ended in an outage.
pub const BAD_PULLS_MAX: u32 = 2;
/// A registry's bad pulls are forgotten after this long without another one.
pub const BAD_PULL_MEMORY: Duration = Duration::from_secs(30 * 60);
/// Until an analysis that no user waits for is this old, an outage of its registry does not cost
/// an attempt.
pub const OUTAGE_PATIENCE_MS: i64 = 24 * 3_600_000;
/// How long the jobs of a failing registry are postponed.
pub const STALL_PAUSE: Duration = Duration::from_secs(60);
/// Waiting jobs that a stalled pull searches for a job of another registry. Accounts take turns in
/// this list.
pub const STALL_SEARCH_JOBS_MAX: usize = 10_000;

/// How often short-lived registry tokens are checked for renewal. Azure and Google tokens last for
/// hours.
pub const RENEW_INTERVAL: Duration = Duration::from_secs(300);

/// A token is not used this close to its expiry, because a pull can take minutes.
pub const PASS_LEEWAY_MS: i64 = 300_000;

/// How often agents are checked for missed reports. They report once a minute.
pub const AGENT_WATCH_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum duration of an agent rollout. If two agents run side by side for longer, they are
/// replicas, and the newer agent is not a successor. A successor also has this long to send a
/// report.
pub const AGENT_HANDOVER_MS: i64 = 10 * 60_000;
/// How long a silent agent without a successor stays listed, so that it is still visible after a
/// weekend or holiday.
pub const AGENT_KEPT_MS: i64 = 7 * 24 * 3_600_000;
/// If an account has more agents than this, silent agents are deleted early, so that new agents do
/// not reach `INTEGRATIONS_MAX`.
pub const AGENTS_KEPT_MAX: usize = 900;

/// How long a token from a login may remain usable: 12 hours, plus the time for which nodes cache
/// the token.
pub const TOKEN_LIFE_MS: i64 = 12 * 3_600_000 + 60_000;

/// How long a user's API keys stay valid while the identity provider requires a new login. During
/// this time, kedge may not detect that the user was removed.
pub const UNCONFIRMED_USER_MS_MAX: i64 = 30 * 24 * 3_600_000;

/// Delay before rechecking a tag that was unchanged after a push notification.
pub const PUSH_RECHECK_DELAY: Duration = Duration::from_secs(3);
/// How often archive rules are applied. Rules count in days, and the delay leaves time to delete a
/// mistaken rule.
pub const ARCHIVE_INTERVAL: Duration = Duration::from_secs(3_600);
/// A running image's last-seen time is stored again after this long. Rules count in days.
pub const LAST_RUN_RECORD_INTERVAL_MS: i64 = 20 * 3_600_000;

/// Application versions whose combined findings are cached.
pub const JOINED_KEPT_MAX: usize = 32;
/// Total findings in the cache of application versions, about 150 MB. The most recent version is
/// always cached.
pub const JOINED_FINDINGS_MAX: usize = 500_000;
/// Images of an application version matched concurrently: the CPU count of a small node.
pub const JOINED_AT_A_TIME: usize = 4;

/// Reports generated concurrently, each with its share of memory.
pub const REPORTS_AT_ONCE: usize = 3;
/// How long a report waits for a free slot.
pub const REPORT_QUEUE_TIMEOUT: Duration = Duration::from_secs(30);
/// Images per batch in a report. Their distinct findings take a few megabytes.
pub const REPORT_IMAGES_AT_A_TIME: usize = 2_000;
/// Distinct items that a report sorts in memory, about 40 MB of findings. More items require
/// additional passes.
pub const REPORT_DISTINCT_MAX: usize = 100_000;
/// Report rows per chunk.
pub const REPORT_ROWS_AT_A_TIME: usize = 256;
/// Chunks buffered for a report's reader.
pub const REPORT_PIECES_WAITING: usize = 4;
/// Maximum size of one chunk in a stored report.
pub const REPORT_LINE_BYTES_MAX: u64 = 64 << 20;
/// How long a client may take to read the next chunk. This is limited because the client occupies a
/// report slot.
pub const REPORT_READER_TIMEOUT: Duration = Duration::from_secs(120);

/// Concurrent notification deliveries. They mostly wait on the network.
pub const DELIVERIES_AT_A_TIME: usize = 64;
/// How long a node may take to deliver a message before another node retries. It exceeds every
/// endpoint timeout.
pub const DELIVERY_LEASE_MS: i64 = 60_000;
/// How early a reminder is sent before an API key or exception expires. This leaves time to find
/// out who still needs the key or exception.
pub const EXPIRY_NOTICE_MS: i64 = 7 * 24 * 3_600_000;
/// Interval between checks for upcoming expirations.
pub const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// Interval between checks for due notifications.
pub const DELIVERY_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum age of an inventory report whose containers count as running. Agents report every few
/// minutes.
pub const INVENTORY_CURRENT_MS: i64 = 30 * 60_000;
/// An image stays in use for 14 days after it ran or was admitted, which covers weekly jobs.
pub const RECENT_USE_MS: i64 = 14 * 86_400_000;
/// Parsed inventory reports in memory. Each has the distinct images of one namespace.
pub const REPORTS_CACHED_MAX: usize = 10_000;
/// Accounts whose running images stay resolved. Those of further accounts are read again.
pub const RUNNING_ACCOUNTS_CACHED_MAX: usize = 1_000;
/// The marks of builds also depend on time, so they are checked this often without other changes.
pub const BUILDS_RECHECK_MS: u64 = 60_000;
/// Images per account that lifecycle policies delete in one run. The next run continues.
pub const EXPIRED_AT_ONCE_MAX: usize = 10_000;
/// Interval between checks for running images that were never added. It is short, so that an image
/// is analyzed within a minute after its container starts.
pub const RUNNING_LOOK_INTERVAL: Duration = Duration::from_secs(15);
/// Running images resolved per account and round, at about four requests each.
pub const RUNNING_FOUND_MAX: usize = 50;
/// Running images resolved concurrently.
pub const RUNNING_REQUESTS_MAX: usize = 4;
/// Initial backoff for a running image that could not be added; doubles.
pub const RUNNING_RETRY_MIN_MS: i64 = 60_000;
/// Maximum backoff for a running image that could not be added.
pub const RUNNING_RETRY_MAX_MS: i64 = 6 * 3_600_000;
/// Number of transient failures after which an event is recorded, so that a registry restart does
/// not cause an event.
pub const RUNNING_FAILURES_BEFORE_EVENT: u32 = 4;
/// Distinct running images considered per account, at about 300 bytes each.
pub const RUNNING_NAMES_MAX: usize = 100_000;

/// Time between two searches for outdated analyses. Each search reads all image rows, which takes a
/// second per 100,000 images.
pub const REANALYSIS_INTERVAL: Duration = Duration::from_secs(300);
/// Backoff after the first failed re-analysis of an image. Each further failure multiplies it by four.
pub const REANALYSIS_RETRY_MIN_MS: i64 = 3_600_000;
/// Attempts to re-analyze one image. They span 85 hours, which outlasts an outage over a weekend.
pub const REANALYSIS_ATTEMPTS_MAX: u32 = 5;

/// Memory of the process that renders custom notification templates. The program itself needs
/// about 20 MiB, and a template within `TEMPLATE_FUEL` less than 10 MiB.
pub const TEMPLATE_MEMORY_BYTES: u64 = 128 << 20;
/// CPU time of the process that renders custom templates. Real templates take a few milliseconds.
pub const TEMPLATE_CPU_SECONDS: u64 = 1;
/// Concurrent template processes. An account has at most one.
pub const TEMPLATE_PROCESSES_MAX: usize = 2;
/// Maximum size of a small upload, which is received in memory and can be parsed concurrently with
/// others.
pub const SMALL_DOCUMENT_BYTES_MAX: usize = 4 << 20;
/// Memory of the process that parses a small SBOM: 64 times the document.
pub const SMALL_SBOM_MEMORY_MIB: u64 = 256;
/// Default of `work.isolation.sbom_memory_mib`: half of the 2 GiB that a node requires.
pub const SBOM_MEMORY_MIB: u64 = 1_024;
/// CPU time of the process that parses an SBOM or a VEX document. The largest documents take
/// seconds.
pub const PARSE_CPU_SECONDS: u64 = 300;
/// Maximum length of a parser's error message in a response, because it may quote the document.
pub const PARSE_ERROR_CHARS_MAX: usize = 1_000;
/// Memory of the process that indexes an uploaded VEX document. The process gets the lower bound
/// plus [`VEX_MEMORY_FACTOR`] times the size of the document, but no more than the upper bound.
pub const VEX_MEMORY_BYTES: std::ops::RangeInclusive<u64> = 256 << 20..=1 << 30;
/// Real documents need up to five times their size, and growing lists reserve twice the memory that
/// they use.
pub const VEX_MEMORY_FACTOR: u64 = 16;

/// Memory that is reserved in the container to parse an SBOM or a VEX document: the lower bound plus
/// [`PARSE_MEMORY_FACTOR`] times the size of the document, but no more than the upper bound.
pub const PARSE_RESERVED_BYTES: std::ops::RangeInclusive<u64> = 16 << 20..=1 << 30;

/// The child holds the document, its parsed form and the result, and the node then decodes the result.
pub const PARSE_MEMORY_FACTOR: u64 = 6;

/// Free memory that a feed sync waits for before it starts. It needs about as much at full size.
pub const SYNC_MEMORY_BYTES: u64 = 640 << 20;

/// Labels per image that filters and team rules can use. Base images add a few dozen.
pub const LABELS_MAX: usize = 200;
/// Base images in a list of upgrades. Each needs a search for newer images.
pub const BASE_ROWS_MAX: usize = 20;
/// Newer images that are compared with one base image, as in a fix plan.
pub const NEWER_BASES_MAX: usize = 8;
/// Bytes of a label's key and value that filters and team rules can use. Longer ones are prose.
pub const LABEL_BYTES_MAX: usize = 256;
/// Repositories whose first-seen times are in memory together.
pub const REPOSITORIES_AT_A_TIME: usize = 1_000;
/// Repositories whose first-seen times a background task reads or compares while queries wait: about 50 ms.
pub const REPOSITORIES_PER_TURN: usize = 64;
/// A finding that was recorded no earlier than this counts as new until its first-seen times are read.
pub const RECENT_SIGHTING_MS: i64 = 600_000;
/// Changed first-seen times that are announced together and then recorded.
pub const SIGHTING_CHANGES_AT_A_TIME: usize = 200_000;
/// First-seen times per repository. Further findings count as new.
pub const SIGHTINGS_PER_REPOSITORY_MAX: usize = 50_000;
/// Earlier images in which a gate looks for former package names, until an account has recorded any.
pub const EARLIER_SBOMS_MAX: usize = 8;
/// How long a finding that left a repository keeps its first-seen time: 90 days.
pub const GONE_SIGHTINGS_KEPT_MS: i64 = 90 * 86_400_000;
/// How long after an asset was added that its first findings count as new, and not as estimates.
pub const NEW_REPOSITORY_MS: i64 = 3_600_000;

/// Combinations of repository and index that are searched for one image's signatures. Each costs up
/// to ten registry requests.
pub const SIGNATURE_LOCATIONS_MAX: usize = 16;
/// Repositories of an image's newest tags that are searched even if they had no attachments so far.
pub const SIGNATURE_REPOSITORIES_MAX: usize = 8;
/// Time for searching all locations of one image.
pub const SIGNATURE_LOOKUP_TIMEOUT: Duration = Duration::from_secs(300);
/// Concurrent lookups of one account at one registry. Each holds an image's attachments in memory.
pub const SIGNATURE_LOOKUPS_MAX: usize = 4;
/// Attempts to store a lookup while other nodes store theirs.
pub const SIGNATURE_RECORD_ATTEMPTS: usize = 3;
/// How long an evaluation job waits for a lookup. A slower lookup queues another evaluation.
pub const SIGNATURE_JOB_WAIT: Duration = Duration::from_secs(30);
/// Lookups of one image in quick succession, after which failing checks are rate limited. It covers
/// a pipeline that checks, signs, attests and deploys.
pub const SIGNATURE_RETRY_BURST: i64 = 10;
/// The sustained interval between the lookups that failing checks cause for one image.
pub const SIGNATURE_RETRY_MS: i64 = 10_000;
/// Images whose last lookup time is kept in memory, at about 200 bytes each.
pub const SIGNATURE_HISTORIES_MAX: usize = 500_000;
/// Accounts whose compiled signers are cached.
pub const SIGNATURE_TRUSTS_MAX: usize = 64;
/// Target size of a blob of attachments. A new attachment changes only one such blob.
pub const SIGNATURE_CHUNK_BYTES: usize = 1 << 20;
/// A node holds the attachments of only one image above this size in memory at a time.
pub const SIGNATURE_LARGE_BYTES: usize = 16 << 20;
/// Verified documents of each kind that are used for one image, so that they fit in a row.
pub const ATTACHED_DOCUMENTS_MAX: usize = 32;
/// Signers that are recorded for one document, for the same reason.
pub const DOCUMENT_SIGNERS_MAX: usize = 8;
/// How often the leader starts the lookups that are due.
pub const SIGNATURE_TASK_INTERVAL: Duration = Duration::from_secs(30);
/// Background lookups per account in one run: 100,000 images take about three hours.
pub const SIGNATURE_TASK_LOOKUPS_MAX: usize = 300;
/// How often the leader reads all images of an account with signers to plan lookups.
pub const SIGNATURE_PLAN_MS: i64 = 15 * 60_000;
