//! Limits of the server's features, each with its reason.

use std::time::Duration;

/// Minimum password length (the contract's `UserCreationRequest`).
pub const PASSWORD_CHARS_MIN: usize = 6;
/// Maximum password length (the contract's `UserCreationRequest`).
pub const PASSWORD_CHARS_MAX: usize = 128;
/// API keys that one `doctor` finding names; the rest are counted, so that the line stays readable.
pub const KEYS_NAMED_MAX: usize = 10;
/// A longer password is rejected without being hashed. 128 four-byte characters fit.
pub const PASSWORD_BYTES_MAX: usize = 1_024;
/// Bytes of a user or account name (contract: 128 characters, all of them ASCII).
pub const NAME_BYTES_MAX: usize = kedge_api::names::NAME_BYTES_MAX;
/// How long a login waits for a free hashing thread. Hashing is deliberately slow, and a longer queue
/// would only delay every login.
pub const PASSWORD_WAIT: Duration = Duration::from_secs(5);
/// Logins that may wait for a hashing thread.
pub const PASSWORDS_WAITING_MAX: usize = 256;
/// Concurrent password checks for one user from one address. A check in progress does not count as a
/// failure yet, so a burst must be limited separately.
pub const PASSWORDS_IN_FLIGHT_PAIR: u32 = 2;
/// Concurrent password checks from one address, so that one client cannot occupy all threads.
pub const PASSWORDS_IN_FLIGHT_SOURCE: u32 = 8;
/// Logins from one address that wait for that limit. Identical concurrent logins count once.
pub const PASSWORDS_WAITING_SOURCE: u32 = 64;
/// Requests that wait for the result of an identical login in progress. One user's share of all
/// requests fits, but requests with wrong passwords cannot fill the rest.
pub const DUPLICATE_LOGINS_WAITING_MAX: usize = 512;
/// How long a successful check is cached after its last use, because basic authentication sends the
/// password with every request. A password change takes effect immediately.
pub const LOGIN_CACHE_TTL: Duration = Duration::from_secs(300);
/// Cached successful checks, one per user and network.
pub const LOGIN_CACHE_ENTRIES_MAX: usize = 4_096;

/// Failed logins for one user from one address before throttling starts. Typos stay below this.
pub const FAILURES_FREE_PAIR: u32 = 5;
/// Failed logins for one user from all addresses before unknown addresses are throttled.
pub const FAILURES_FREE_USER: u32 = 50;
/// Failed logins from one address for all users before that address is throttled.
pub const FAILURES_FREE_SOURCE: u32 = 100;
/// The first delay. It doubles with each further failure.
pub const LOGIN_BACKOFF_MIN: Duration = Duration::from_millis(250);
/// Maximum delay for one user from one address.
pub const LOGIN_BACKOFF_MAX_PAIR: Duration = Duration::from_secs(30);
/// Maximum delay for a whole user or address. It is short, because other clients can cause it.
pub const LOGIN_BACKOFF_MAX_SHARED: Duration = Duration::from_secs(2);
/// How long failures count.
pub const LOGIN_FAILURE_TTL: Duration = Duration::from_secs(900);
/// Entries in the table of failures. The oldest are evicted first.
pub const FAILURE_ROWS_MAX: usize = 10_000;
/// How long an address counts as known after a user logged in from it.
pub const KNOWN_SOURCE_TTL: Duration = Duration::from_secs(24 * 3_600);

/// How often a node writes the last-used times of API keys and sessions.
pub const USAGE_FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node may take to answer a query from memory, such as the list of its actors.
pub const QUICK_QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// Restarts of one actor within an hour that `doctor` reports.
pub const REPEATED_RESTARTS_MIN: u64 = 3;
/// How long a stopping node waits for a quorum to accept its queued records.
pub const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum interval between updates of one key's last-used time, to avoid a write per request.
pub const KEY_USAGE_REPORT_INTERVAL: Duration = Duration::from_secs(600);
/// Minimum interval between updates of one session's last-used time.
pub const SESSION_USAGE_REPORT_INTERVAL: Duration = Duration::from_secs(300);
/// Identical rejected requests within this period share one audit record.
pub const REJECTION_WINDOW_MS: u64 = 3_600_000;
/// Rejected requests that a node audits per period. Three nodes would fill the log in two weeks.
pub const REJECTIONS_PER_HOUR_MAX: usize = 100;
/// Audit records that a node buffers while the cluster accepts no writes: days of refusals.
pub const AUDIT_WAITING_MAX: usize = 10_000;
/// How long a backup or a log level change waits for its audit record. Both must work without a quorum.
pub const AUDIT_WRITE_WAIT: Duration = Duration::from_secs(2);
/// Keys and certificates are reported this many days before they expire.
pub const EXPIRY_WARNING_DAYS: i64 = 30;
/// A dead-lettered notification is reported for this many days, unless it is sent again.
pub const DEAD_LETTER_WARNING_DAYS: i64 = 7;
/// Metrics reuse the early warnings for this long: collecting them reads every key and message.
pub const WARNINGS_CACHE_TTL: Duration = Duration::from_secs(60);
pub const AUDIT_PAGE_DEFAULT: usize = 100;
pub const AUDIT_PAGE_MAX: usize = 1_000;
/// Audit records that one request searches. The log can hold a million, which take seconds to read.
pub const AUDIT_SEARCH_MAX: u64 = 20_000;
pub const ACCESS_TOKEN_TTL: Duration = Duration::from_secs(15 * 60);
/// Longer than a working day.
pub const REFRESH_TOKEN_TTL: Duration = Duration::from_secs(12 * 3_600);
/// kedge's tokens have about 400 bytes.
pub const TOKEN_BYTES_MAX: usize = 2_048;

/// Size of a decoded Dockerfile, far above any that is written by hand.
pub const DOCKERFILE_BYTES_MAX: usize = 512 << 10;
/// Bytes of a registry password; a JSON key file is about 2.3 KiB.
pub const REGISTRY_PASSWORD_BYTES_MAX: usize = 16 << 10;
pub const REGISTRY_SEGMENTS_MAX: usize = 32;
/// Platforms in one request. Docker's official images have up to twelve.
pub const PLATFORMS_MAX: usize = 64;
/// Annotations in one request. The state has its own limit per image.
pub const ANNOTATIONS_MAX: usize = 256;
/// Images that one request deletes. Each takes a separate command.
pub const DELETE_IMAGES_MAX: usize = 500;
pub const EVENTS_PAGE_MAX: usize = 100;
pub const JOBS_PAGE_DEFAULT: usize = 100;
pub const JOBS_PAGE_MAX: usize = 1_000;
/// Jobs examined to fill one page of a filtered list. The next page continues from there.
pub const JOBS_SCANNED_MAX: usize = 20_000;
/// Size of an uploaded generation of advisory data. All feeds together take about 1 GiB.
pub const FEED_UPLOAD_BYTES_MAX: u64 = 4 << 30;
/// The same limit as in the VEX parser.
pub const VEX_UPLOAD_BYTES_MAX: u64 = 256 << 20;
/// The same limit as in the SBOM parser.
pub const SBOM_UPLOAD_BYTES_MAX: u64 = 1 << 30;
/// Bytes of an uploaded inventory report: a cluster of 100,000 pods, all labels included.
pub const INVENTORY_UPLOAD_BYTES_MAX: u64 = 96 << 20;
/// A larger document is written to a file. Only one large document is parsed at a time.
pub const DOCUMENT_BYTES_IN_MEMORY: usize = kedge_actors::limits::SMALL_DOCUMENT_BYTES_MAX;
/// Small documents that are parsed and stored concurrently. Each may need 64 times its size.
pub const SMALL_DOCUMENTS_PARSED_MAX: usize = 4;
/// Average bytes for each object or array of a JSON document. Minified VEX and inventories have over 40.
pub const DOCUMENT_OBJECT_BYTES_MIN: usize = 24;
/// Average bytes for each value of a JSON document. Real documents have over 15.
pub const DOCUMENT_VALUE_BYTES_MIN: usize = 8;
/// Bytes of one string in a JSON document, except SBOMs and VEX: a retrieved file of 3 MiB in base64.
pub const DOCUMENT_STRING_BYTES_MAX: usize = 4 << 20;
/// Concurrent requests with a large body from one user. Further requests wait.
pub const LARGE_REQUESTS_PER_USER_MAX: usize = 4;
/// The same for an account: each request holds up to 32 MiB of memory or a third of a GiB of disk.
pub const LARGE_REQUESTS_PER_ACCOUNT_MAX: usize = 8;
/// Bytes of the secret or content search results in a one-time scan: eight times an import's part.
pub const SCAN_PART_BYTES_MAX: usize = 32 << 20;
/// Size of any other document that accompanies an SBOM. Image manifests have at most 4 MiB.
pub const IMPORT_PART_BYTES_MAX: usize = 4 << 20;
/// Size of the file list that accompanies an SBOM: a million files at 150 bytes each.
pub const IMPORT_CONTENTS_BYTES_MAX: u64 = 256 << 20;
pub const IMPORT_TAGS_MAX: usize = 32;
/// Concurrent feed uploads. Each can fill a large part of the disk.
pub const UPLOADS_MAX: usize = 2;
/// Bytes written between two checks of the disk reserve, far less than any useful reserve.
pub const UPLOAD_DISK_CHECK_BYTES: u64 = 4 << 20;
/// Total size of the documents in a list of policies. Larger policies must be fetched one by one.
pub const POLICY_LIST_BYTES_MAX: usize = 32 << 20;
/// Concurrent list reads. Each occupies a thread and holds all of its rows in memory.
pub const LISTS_READ_MAX: usize = 8;

/// How often a request that waits for a job polls it, in case an event was missed.
pub const JOB_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Data that is this much older than its sync is not up to date. NVD's files change every two hours.
pub const FEED_LAG_MS_MAX: i64 = 2 * 3_600_000;
/// How long image and job counts are cached, so that not every scrape scans the state.
pub const STATISTICS_CACHE_TTL: Duration = Duration::from_secs(10);
/// They are also cached for this multiple of the time that counting took (1 s for 100,000 images), so
/// scrapes use at most 3% of a CPU.
pub const STATISTICS_CACHE_TTL_FACTOR: u32 = 30;

/// Users that are cached until any user changes.
pub const CALLERS_CACHED_MAX: usize = 1_000;

/// Cached permissions: ten per cached user.
pub const PERMISSIONS_CACHED_MAX: usize = 10 * CALLERS_CACHED_MAX;

/// How long a request waits for a leader and a quorum. An election takes about a second, and a client
/// of a partitioned node should fail over soon.
pub const QUORUM_WAIT: Duration = Duration::from_secs(2);
/// The first retry delay. It doubles with each attempt.
pub const QUORUM_BACKOFF_MIN: Duration = Duration::from_millis(10);
pub const QUORUM_BACKOFF_MAX: Duration = Duration::from_millis(200);
/// Maximum lag behind the commit index for a ready node: more than the entries in flight.
pub const READY_LAG_ENTRIES: u64 = 2_000;
/// How long `/readyz?stale=ok` passes without a quorum. It bounds the age of the data behind an admission.
pub const STALE_READINESS_MAX: Duration = Duration::from_secs(3_600);
/// How long a stopping node keeps serving, while load balancers remove it.
pub const DRAIN_WAIT: Duration = Duration::from_secs(5);
/// A stopping node waits only if it was probed within this time.
pub const READINESS_PROBE_AGE_MAX: Duration = Duration::from_secs(30);
/// How often a node publishes its own status to the cluster.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Leases examined to count this node's jobs. A whole cluster holds a few hundred.
pub const REPORT_LEASES_MAX: usize = 2_000;

pub const SEARCH_PAGE_DEFAULT: usize = 100;
/// Keeps a page of search results well below a megabyte.
pub const SEARCH_PAGE_MAX: usize = 1_000;

/// Concurrent event streams. Each occupies one of the node's 600 connections.
pub const EVENT_STREAMS_MAX: usize = 200;
/// Event streams of one user: each browser tab has one.
pub const EVENT_STREAMS_PER_USER_MAX: usize = 25;
/// Changes buffered for clients that reconnect: seconds of a busy cluster, or hours of an idle one.
pub const STREAM_JOURNAL_ENTRIES_MAX: usize = 4_096;
/// Keep-alive interval of an event stream. Proxies close a connection that is idle for a minute.
pub const STREAM_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// How long an event stream may outlive an expired session or API key.
pub const STREAM_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a Harbor scan request waits for the registry. Harbor times out after five seconds, which
/// include [`QUORUM_WAIT`]. The next request for the report continues the lookup.
pub const SCAN_WAIT: Duration = Duration::from_millis(2_500);
/// Timeout for resolving a scan's images. An index can have many, and each takes two requests.
pub const SCAN_LOOKUP_WAIT: Duration = Duration::from_secs(120);
/// Lookups kept for Harbor's next request: one per worker of ten large Harbor installations.
pub const SCAN_LOOKUPS_MAX: usize = 1_024;
/// How long a report request waits for an analysis. The report must fit in the same five seconds.
pub const SCAN_REPORT_WAIT: Duration = Duration::from_millis(1_500);
/// Seconds after which Harbor should poll again for a report. Harbor accepts at most 127.
pub const SCAN_POLL_INTERVAL_S: std::ops::RangeInclusive<u32> = 1..=15;
/// How long a scan retries an unreachable registry: enough for a restart, but not forever.
pub const SCAN_LIFE_MS: i64 = 5 * 60_000;
/// Size of the registry credentials in a scan request. Harbor's tokens have about 1,500 bytes.
pub const SCAN_LOGIN_BYTES_MAX: usize = 16 << 10;

/// Subscriptions in one response, at about 300 bytes each. The contract does not paginate them.
pub const SUBSCRIPTIONS_LISTED_MAX: usize = 100_000;
/// Tags in one push notification. Registries send only a few.
pub const NOTICE_TAGS_MAX: usize = 100;

/// Timeout of an admission review that does not specify one. This is Kubernetes' default.
pub const ADMISSION_WAIT: Duration = Duration::from_secs(30);
/// The response is sent this long before the timeout, so that it reaches Kubernetes in time.
pub const ADMISSION_MARGIN: Duration = Duration::from_millis(1_000);
/// Images evaluated for one object. A pod has room for a few hundred containers.
pub const IMAGES_REVIEWED_MAX: usize = 500;
/// Images of one object that are evaluated concurrently.
pub const ADMISSION_CONCURRENCY_MAX: usize = 16;
/// How deeply an object is searched for pod templates. Built-in kinds have them at depth six.
pub const OBJECT_DEPTH_MAX: usize = 32;
/// How long a tag's digest is cached. The reviews for a workload's replicas arrive within seconds.
pub const TAG_CACHE_TTL: Duration = Duration::from_secs(10);
/// Image references that are cached for admission.
pub const ADMISSION_NAMES_MAX: usize = 10_000;
/// Memory for one account's admission reviews in progress: 1,000 usual ones, or five of the largest.
pub const ADMISSION_ACCOUNT_BYTES_MAX: usize = 64 << 20;
/// Locks that serialize policy evaluation for admission. Two images may share a lock.
pub const ADMISSION_LOCK_COUNT: usize = 64;
/// How long a check or a review waits for a signature lookup, which then continues in the
/// background. A review also waits for at most half of its remaining time.
pub const SIGNATURE_WAIT: Duration = Duration::from_secs(10);
/// Length of one denial reason that Kubernetes shows to users.
pub const REASON_CHARS_MAX: usize = 160;
/// Findings that a denial reason lists.
pub const REASON_FINDINGS_MAX: usize = 2;
/// How long a denial waits for its fix plan. A slower plan appears in the next denial.
pub const DENIAL_PLAN_WAIT: Duration = Duration::from_millis(200);
/// How long denials reuse a fix plan. Controllers repeat a denied request many times.
pub const DENIAL_PLAN_TTL: Duration = Duration::from_secs(60);
/// Fix plans that are computed for denials at a time, so that they leave the CPU to reviews.
pub const DENIAL_PLANS_MAX: usize = 1;
/// How often admission decisions are written to the event log.
pub const DECISION_INTERVAL: Duration = Duration::from_secs(1);
/// The same decision about the same object is recorded once in this period.
pub const DECISION_DEDUP_WINDOW: Duration = Duration::from_secs(3_600);
/// Decisions that are cached to detect duplicates.
pub const DECISIONS_CACHED_MAX: usize = 10_000;
/// Decisions queued for writing: as many as a node makes during an election.
pub const DECISIONS_WAITING_MAX: usize = 10_000;
/// Admitted images that a node waits for, because they have not been added. This leaves half of the queue
/// to other admissions.
pub const UNKNOWN_ADMISSIONS_MAX: usize = DECISIONS_WAITING_MAX / 2;
/// How long a node waits for an admitted image to be added: long enough for a pipeline or a watch.
pub const UNKNOWN_ADMISSION_WAIT_MS: i64 = 24 * 60 * 60 * 1_000;
/// The longest interval between two lookups of such an image. Many are never added.
pub const UNKNOWN_ADMISSION_RETRY_MS_MAX: i64 = 60_000;
/// Total text size of the decisions in one command. The rest of the entry holds their lengths.
pub const DECISIONS_BYTES_MAX: usize = kedge_cluster::limits::ENTRY_BYTES_MAX / 4 * 3;

/// How long a successful LDAP password check is cached.
pub const DIRECTORY_LOGIN_CACHE_TTL: Duration = Duration::from_secs(60);
pub const PROVIDER_NAME_BYTES_MAX: usize = 32;
/// Length of the label on a provider's login button.
pub const PROVIDER_LABEL_CHARS_MAX: usize = 64;
/// Size of an OIDC client secret or an LDAP bind password.
pub const PROVIDER_SECRET_BYTES_MAX: usize = 4_096;

/// Allowed domains of one identity provider: enough for a company with a domain in each country.
pub const PROVIDER_DOMAINS_MAX: usize = 200;

/// Length of an allowed domain of an identity provider, which is the limit for DNS names.
pub const PROVIDER_DOMAIN_BYTES_MAX: usize = 253;
/// How long a user may take to log in at a provider.
pub const SIGN_ON_TTL_MS: i64 = 10 * 60_000;

/// Cached inventory documents, enough for a large cluster.
pub const INVENTORY_DOCUMENTS_CACHED: usize = 1_000;
/// Images remembered as having run in one namespace. Each report rewrites them, at 200 bytes each.
pub const INVENTORY_ENDED_MAX: usize = 1_000;
/// Idle workloads remembered for each of those images. One is enough to keep the image in use.
pub const INVENTORY_ENDED_WORKLOADS_MAX: usize = 32;
/// Bytes of the kinds that an agent reports as unreadable. All built-in kinds take about 100.
pub const INVENTORY_KINDS_BYTES_MAX: usize = 1_000;
/// Clusters with an outdated or incomplete inventory that `doctor` names. It counts the others.
pub const INVENTORY_CLUSTERS_LISTED_MAX: usize = 20;
/// Hours until a Kubernetes node that no longer appears in any report is removed.
pub const INVENTORY_NODE_RETENTION_H: i64 = 24;
pub use kedge_actors::limits::INVENTORY_CURRENT_MS;
/// Inventory reports that are parsed concurrently. Each may have 100 MB.
pub const REPORTS_READ_MAX: usize = 2;
/// How long counts of running containers are cached. Every image list needs them.
pub const RUNNING_COUNTS_TTL: Duration = Duration::from_secs(5);
/// Up to this many running containers, the counts are recomputed after every change of a report or an image.
pub const RUNNING_COUNTS_EXACT_MAX: usize = 1_000;
/// Accounts whose running containers, unfinished jobs and approximate results are cached.
pub const ACCOUNTS_COUNTED_MAX: usize = 1_000;
/// Passing verdicts that a list compares with their inputs. A change to 5% of them is found 99 times in 100.
pub const PASSING_VERDICTS_SAMPLED: usize = 100;

/// Up to this many images, a result is exact even if the caller accepts an approximate one.
pub const EXACT_IMAGES_MAX: u64 = 500;
/// An approximate result is replaced after this multiple of its computing time, but no sooner than the
/// next limit, and no later than half of the age at which it expires.
pub const APPROXIMATE_PAUSE_FACTOR: u32 = 50;
pub const APPROXIMATE_AGE_MIN: Duration = Duration::from_secs(5);
pub const APPROXIMATE_AGE_MAX: Duration = Duration::from_secs(120);
/// How long the request that starts to compute such a result waits for it, and how long further requests do.
/// The work has a low priority, so it can take a minute on a busy node.
pub const APPROXIMATE_FIRST_WAIT: Duration = Duration::from_secs(5);
pub const APPROXIMATE_FURTHER_WAIT: Duration = Duration::from_millis(100);

/// Images that one request archives. Each needs a lookup and a check for running containers.
pub const ARCHIVE_REQUEST_IMAGES_MAX: usize = 1_000;

/// Images and sources of an application version that are read or evaluated concurrently.
pub const VERSION_MEMBER_CONCURRENCY: usize = 4;

/// Total time that a request waits for registries to list the platforms of a version's images.
pub const INDEX_LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How often the scheduler checks for due reports. Schedules have a resolution of one minute.
pub const REPORT_SCHEDULE_POLL_INTERVAL: Duration = Duration::from_secs(15);
/// Timeout of a report whose result is stored. Ten million rows take minutes.
pub const REPORT_RUN_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Number of rows after a page of a report that its totals count. Counting a million rows would
/// take seconds.
pub const REPORT_ROWS_COUNTED_AHEAD: u64 = 20_000;
/// Delays between the attempts to send a scheduled weekly report, within [`REPORT_RUN_TIMEOUT`].
pub const WEEKLY_EMAIL_RETRY_DELAYS: [Duration; 3] =
    [Duration::from_secs(60), Duration::from_secs(300), Duration::from_secs(1_200)];
/// Retention of the weekly report's delivery history.
pub const WEEKLY_EMAIL_KEEP_DAYS: u32 = 90;
/// The time to fix follows the history of every tag, so it is cached for accounts of this size.
pub const FIX_TIME_CACHE_ASSETS_MIN: u64 = 200;
/// A mean over the whole history changes little in this time.
pub const FIX_TIME_CACHE_TTL: Duration = Duration::from_secs(3_600);

/// Size of a STIG evaluation. One for a whole operating system has about 5 MiB.
pub const STIG_FILE_BYTES_MAX: usize = 32 << 20;

/// Size of a JSON body. The largest Dockerfile fits in base64.
pub const JSON_BODY_BYTES_MAX: usize = 1 << 20;
/// Size of a body with a policy: the engine's limit, plus room for the enclosing record.
pub const POLICY_BODY_BYTES_MAX: usize = (2 << 20) + (64 << 10);
/// Size of a query string. 500 digests fit.
pub const QUERY_BYTES_MAX: usize = 48 << 10;
/// Length of an error message that quotes the request.
pub const ECHO_CHARS_MAX: usize = 300;
/// Size of the credentials in a request. Names and passwords have their own limits.
pub const AUTHORIZATION_BYTES_MAX: usize = 8 << 10;
/// Size of a form with credentials.
pub const FORM_BYTES_MAX: usize = 16 << 10;
/// Chunk size of a file download.
pub const FILE_CHUNK_BYTES: usize = 256 << 10;
/// Findings in a Harbor report. Harbor takes minutes for this many, and fails above about 65,000.
pub const HARBOR_FINDINGS_MAX: usize = 50_000;
/// Names of one image that a report covers. Each is evaluated within Harbor's five-second timeout.
pub const HARBOR_NAMES_MAX: usize = 32;
/// Length of a description in a Harbor report.
pub const HARBOR_TEXT_CHARS_MAX: usize = 4_096;
/// Length of a name, version or link in a Harbor report. Harbor's database fails on longer values.
pub const HARBOR_WORD_CHARS_MAX: usize = 512;
/// Size of a push notification. EventBridge and Pub/Sub send at most 256 KiB.
pub const NOTICE_BODY_BYTES_MAX: usize = 512 << 10;
/// New tags listed in the preview of a watch. The counts include all tags.
pub const WATCH_TAGS_SHOWN_MAX: usize = 100;
/// Size of an admission review. etcd accepts objects of 1.5 MiB, and an update contains two.
pub const ADMISSION_BODY_BYTES_MAX: usize = 4 << 20;
/// Kubernetes truncates longer admission warnings.
pub const WARNING_CHARS_MAX: usize = 256;
/// Warnings in one admission response. Kubernetes shows 4 KiB in total.
pub const WARNINGS_MAX: usize = 16;
/// The contract's default and maximum page size for inventories.
pub const INVENTORY_PAGE_DEFAULT: u32 = 1_000;
/// Size of a VEX document that accompanies an SBOM. Larger documents must be added separately.
pub const IMPORT_VEX_BYTES_MAX: usize = 16 << 20;

/// How often the leader records first-seen times, announces new findings and ends decisions.
pub const TRIAGE_INTERVAL: Duration = Duration::from_secs(3);
/// A repository that is exposed again within this time, as after a rollout, is not announced again.
pub const EXPOSURE_GAP_MS: i64 = 3_600_000;
/// That task pauses for this multiple of its last duration, which bounds its share of the CPU.
pub const TRIAGE_PAUSE_FACTOR: u32 = 10;
/// The longest of those pauses.
pub const TRIAGE_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Vulnerabilities that a preview token lists. Changes to others are detected, but not named.
pub const PREVIEW_TOKEN_VULNERABILITIES_MAX: usize = 200;
/// Changes that the error about a changed selection names.
pub const SELECTION_CHANGES_NAMED_MAX: usize = 10;
/// Assets that a ticket or a user's message lists. Such a message has only one topic.
pub const NOTICE_ASSETS_MAX: usize = 50;
/// Assets whose fix plans a ticket includes.
pub const TICKET_PLANS_MAX: usize = 5;
/// How long the creation of a ticket waits for those plans.
pub const TICKET_PLANS_TIMEOUT: Duration = Duration::from_secs(10);
/// Size of a ticket's fix steps, which share one row with its assets.
pub const TICKET_FIXES_BYTES_MAX: usize = 5_000;
/// Size of a command in a message. A longer one is omitted, because a part of it would be wrong.
pub const FIX_COMMAND_BYTES_MAX: usize = 600;
/// Fix steps in a message about one blocked image.
pub const IMAGE_FIXES_MAX: usize = 5;
/// Assets that the preview of team rules lists.
pub const TEAM_MOVES_LISTED_MAX: usize = 100;

/// Minimum time between two messages about the same saved view that cannot be evaluated.
pub(crate) const BROKEN_VIEW_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

/// Objects listed in a preview of retention settings, about 1 MB.
pub const RETENTION_PREVIEW_MAX: usize = 10_000;
/// `doctor` extrapolates the growth of this many days.
pub const GROWTH_DAYS: i64 = 30;
/// `doctor` warns this many days before a limit is reached.
pub const FORECAST_DAYS: i64 = 90;

/// A node audits one lease per remote worker, account and registry in this time.
pub const LEASE_AUDIT_INTERVAL: Duration = Duration::from_secs(3_600);
/// Audited leases that a node remembers. Beyond that, it audits some again sooner.
pub const LEASES_AUDITED_MAX: usize = 50_000;
/// How long an analysis may be due on a node that analyzes before `doctor` reports an idle queue.
pub const ANALYSIS_WAIT_WARNING_MS: i64 = 60_000;
/// How long a feed sync may be due before it no longer counts as running and `doctor` reports it.
pub const SYNC_WAIT_WARNING_MS: i64 = 60_000;

/// Time for counting the findings of all corrections on a page of waivers. Each needs two matches of
/// every asset with its package. The results are cached, so a repeated request gets further.
pub(crate) const CORRECTION_COUNTS_TIMEOUT: Duration = Duration::from_secs(2);
/// A check of an image is recorded at most this often, so that repeated checks cause no writes.
pub const CHECK_RECORD_INTERVAL_MS: i64 = 86_400_000;
/// Repositories in a preview of retired builds, and tags in each of their lists.
pub(crate) const BUILD_PREVIEW_NAMES_MAX: usize = 20;
/// Repositories that a preview of a decision names. It counts all of them.
pub(crate) const PREVIEW_REPOSITORIES_MAX: usize = 1_000;

/// Maximum size of a served client, which is read into memory. A debug build has 400 MB.
pub(crate) const CLIENT_BYTES_MAX: u64 = 1 << 30;

/// How soon after an upgrade is finalized the default policies get their new rules.
pub const DEFAULT_POLICY_INTERVAL: Duration = Duration::from_secs(5);

/// How long a node without a quorum answers admission reviews. It outlasts an election and the restart of
/// a node, and limits how long a policy change can be missed.
pub const UNCONFIRMED_ADMISSION_MAX: Duration = Duration::from_secs(60);

/// How long a review waits for a quorum to confirm that the node's state is current.
pub const ADMISSION_CONFIRM_WAIT: Duration = Duration::from_secs(1);

/// How often a node records that it has a quorum.
pub const QUORUM_WATCH_INTERVAL: Duration = Duration::from_secs(2);
