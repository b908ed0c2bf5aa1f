//! Limits of the use cases, each with its reason.

use std::time::Duration;

/// Fewest characters of a password (contract, `UserCreationRequest`).
pub const PASSWORD_CHARS_MIN: usize = 6;
/// Most characters of a password (contract, `UserCreationRequest`).
pub const PASSWORD_CHARS_MAX: usize = 128;
/// API keys that one `doctor` finding names; the rest are counted, so that the line stays readable.
pub const KEYS_NAMED_MAX: usize = 10;
/// Bytes of a password that are looked at when somebody logs in: longer ones are wrong without
/// being hashed. 128 characters of four bytes fit.
pub const PASSWORD_BYTES_MAX: usize = 1_024;
/// Bytes of a user or account name (contract: 128 characters, all of them ASCII).
pub const NAME_BYTES_MAX: usize = 128;
/// How long a request waits for its turn to have a password checked: hashing is slow on purpose,
/// and a longer queue only makes everybody wait.
pub const PASSWORD_WAIT: Duration = Duration::from_secs(5);
/// Logins that wait for their turn at once.
pub const PASSWORDS_WAITING_MAX: usize = 256;
/// Passwords of one user from one source checked at once: what is in flight is not counted as a
/// failure yet, so a burst must not be let through whole.
pub const PASSWORDS_IN_FLIGHT_PAIR: u32 = 2;
/// Passwords from one source checked at once: nobody alone keeps the hashing busy.
pub const PASSWORDS_IN_FLIGHT_SOURCE: u32 = 8;
/// Logins of one source that wait until fewer of its passwords are in flight. The same login at the same
/// time counts once.
pub const PASSWORDS_WAITING_SOURCE: u32 = 64;
/// Requests that wait until the same login, which another one brought a moment before, is checked. One
/// user's share of all requests fits; strangers with wrong passwords must not fill the rest.
pub const LOGINS_FOLLOWING_MAX: usize = 512;
/// How long a successful check is remembered after its last use: basic authentication sends the
/// password with every request. A changed password is noticed at once.
pub const LOGIN_REMEMBERED: Duration = Duration::from_secs(300);
/// Successful checks remembered: one for each user and network.
pub const LOGINS_REMEMBERED_MAX: usize = 4_096;

/// Wrong passwords for one user from one source before further tries are slowed down: a person
/// with a wrong clipboard does not notice.
pub const FAILURES_FREE_PAIR: u32 = 5;
/// Wrong passwords for one user from all sources before unknown sources are slowed down.
pub const FAILURES_FREE_USER: u32 = 50;
/// Wrong passwords from one source for all users before it is slowed down.
pub const FAILURES_FREE_SOURCE: u32 = 100;
/// First pause; doubles with every further failure.
pub const FAILURE_PAUSE_MIN: Duration = Duration::from_millis(250);
/// Longest pause for one user from one source.
pub const FAILURE_PAUSE_MAX_PAIR: Duration = Duration::from_secs(30);
/// Longest pause for one user or one source alone: short, because strangers can cause it.
pub const FAILURE_PAUSE_MAX_WIDE: Duration = Duration::from_secs(2);
/// Failures older than this are forgotten.
pub const FAILURES_REMEMBERED: Duration = Duration::from_secs(900);
/// Rows of the table of failures; the oldest go first.
pub const FAILURE_ROWS_MAX: usize = 10_000;
/// How long a source from which a user logged in counts as known.
pub const SOURCE_KNOWN: Duration = Duration::from_secs(24 * 3_600);

/// How often a node tells the cluster which API keys were used.
pub const KEY_USE_INTERVAL: Duration = Duration::from_secs(5);
/// The last use of one API key is told again after so long: a key that is used all the time must not
/// cause a write each time.
pub const KEY_USE_TOLD: Duration = Duration::from_secs(600);
/// The last use of a session is told again after so long, for the same reason.
pub const SESSION_USE_TOLD: Duration = Duration::from_secs(300);
/// Equal refused requests are one record of the audit log for an hour.
pub const REFUSALS_MERGED_MS: u64 = 3_600_000;
/// Refused requests that a node writes to the audit log in that time: three nodes fill it in two weeks.
pub const REFUSALS_AN_HOUR_MAX: usize = 100;
/// Audit records that a node buffers while the cluster accepts no writes: days of refusals.
pub const AUDIT_WAITING_MAX: usize = 10_000;
/// How long a backup or a log level change waits for its audit record. Both must work without a quorum.
pub const AUDIT_WRITE_WAIT: Duration = Duration::from_secs(2);
/// Keys and certificates are reported this many days before they expire.
pub const EXPIRY_WARNING_DAYS: i64 = 30;
/// A dead-lettered notification is reported for this many days, unless it is sent again.
pub const DEAD_LETTER_WARNING_DAYS: i64 = 7;
/// Metrics reuse the early warnings for this long: collecting them reads every key and message.
pub const WARNINGS_REUSED: Duration = Duration::from_secs(60);
/// Records of the audit log on a page when the request does not say.
pub const AUDIT_PAGE_DEFAULT: usize = 100;
/// Records of the audit log on a page.
pub const AUDIT_PAGE_MAX: usize = 1_000;
/// How long an access token is good for.
pub const ACCESS_TOKEN_LIFE: Duration = Duration::from_secs(15 * 60);
/// How long a refresh token is good for: a working day.
pub const REFRESH_TOKEN_LIFE: Duration = Duration::from_secs(12 * 3_600);
/// Bytes of an access token that is looked at; ours have some 400.
pub const TOKEN_BYTES_MAX: usize = 2_048;

/// Bytes of a decoded dockerfile: far above any that a person wrote.
pub const DOCKERFILE_BYTES_MAX: usize = 512 << 10;
/// Bytes of a registry password; a JSON key file is about 2.3 KiB.
pub const REGISTRY_PASSWORD_BYTES_MAX: usize = 16 << 10;
/// Path segments of a registry entry.
pub const REGISTRY_SEGMENTS_MAX: usize = 32;
/// Platforms named in one request; the official images have up to twelve.
pub const PLATFORMS_MAX: usize = 64;
/// Annotations in one request; the state has its own bound for an image.
pub const ANNOTATIONS_MAX: usize = 256;
/// Images deleted by one request: each is a command of its own.
pub const DELETE_IMAGES_MAX: usize = 500;
/// Events on a page.
pub const EVENTS_PAGE_MAX: usize = 100;
/// Jobs on a page when the request does not say.
pub const JOBS_PAGE_DEFAULT: usize = 100;
/// Jobs on a page.
pub const JOBS_PAGE_MAX: usize = 1_000;
/// Jobs looked at to fill one page of a filtered list; the next page goes on from there.
pub const JOBS_LOOKED_AT_MAX: usize = 20_000;
/// Bytes of an uploaded generation of advisory data: all feeds of all distributions are about
/// 1 GiB.
pub const FEED_UPLOAD_BYTES_MAX: u64 = 4 << 30;
/// Bytes of an uploaded VEX document, as its reader has it.
pub const VEX_UPLOAD_BYTES_MAX: u64 = 256 << 20;
/// Bytes of an uploaded SBOM, as its reader has it.
pub const SBOM_UPLOAD_BYTES_MAX: u64 = 1 << 30;
/// Bytes of an uploaded inventory report: a cluster of 100,000 pods, all labels included.
pub const INVENTORY_UPLOAD_BYTES_MAX: u64 = 96 << 20;
/// Bytes of a document that is received in memory. A larger one goes to a file, and is parsed when no
/// other large one is.
pub const DOCUMENT_BYTES_IN_MEMORY: usize = kedge_actors::limits::SMALL_DOCUMENT_BYTES_MAX;
/// Smaller documents that are parsed and stored at a time: each may need 64 times its size.
pub const SMALL_DOCUMENTS_PARSED_MAX: usize = 4;
/// Average bytes for each object or array of a JSON document. Minified VEX and inventories have over 40.
pub const DOCUMENT_OBJECT_BYTES_MIN: usize = 24;
/// Average bytes for each value of a JSON document. Real documents have over 15.
pub const DOCUMENT_VALUE_BYTES_MIN: usize = 8;
/// Bytes of one string in a JSON document other than an SBOM: a retrieved file of 3 MiB in base64.
pub const DOCUMENT_STRING_BYTES_MAX: usize = 4 << 20;
/// Requests with a large body that one user sends at a time. Further ones wait.
pub const LARGE_REQUESTS_PER_USER_MAX: usize = 4;
/// The same for an account: each request holds up to 32 MiB of memory or a third of a GiB of disk.
pub const LARGE_REQUESTS_PER_ACCOUNT_MAX: usize = 8;
/// Bytes of the secret or content search results in a one-time scan: eight times an import's part.
pub const SCAN_PART_BYTES_MAX: usize = 32 << 20;
/// Bytes of any other document that comes with an SBOM: manifests of images have at most 4 MiB.
pub const IMPORT_PART_BYTES_MAX: usize = 4 << 20;
/// Bytes of the list of files that comes with an SBOM: 150 for each of a million.
pub const IMPORT_CONTENTS_BYTES_MAX: u64 = 256 << 20;
/// Tags of an image that is imported.
pub const IMPORT_TAGS_MAX: usize = 32;
/// Uploads received at a time: each may fill a part of the disk.
pub const UPLOADS_MAX: usize = 2;
/// Bytes of an upload between two looks at the disk reserve: far below any sensible reserve.
pub const UPLOAD_DISK_LOOK_BYTES: u64 = 4 << 20;
/// Bytes of all documents in one list of policies; the largest documents are read one by one.
pub const POLICY_LIST_BYTES_MAX: usize = 32 << 20;
/// Lists of the state read at a time: each holds a thread and all rows of a list in memory.
pub const LISTS_READ_MAX: usize = 8;

/// How often a waiting request looks at a job although no event came.
pub const JOB_LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// How long counts over all images and jobs are reused: a scrape must not walk the state each time.
pub const STATISTICS_REUSED: Duration = Duration::from_secs(10);
/// And for so many times as long as counting took, a second for 100,000 images: scrapes take at most 3 % of a
/// processor.
pub const STATISTICS_REUSED_TIMES: u32 = 30;

/// Users whose rows are cached until one of them changes.
pub const CALLERS_CACHED_MAX: usize = 1_000;

/// Permissions that are cached in the same way: ten for each of these users.
pub const PERMISSIONS_CACHED_MAX: usize = 10 * CALLERS_CACHED_MAX;

/// How long a request waits for a leader and a majority. An election takes about a second; a
/// client of a cut-off node should turn elsewhere soon.
pub const QUORUM_WAIT: Duration = Duration::from_secs(2);
/// First pause before the cluster is asked again; doubles.
pub const QUORUM_BACKOFF_MIN: Duration = Duration::from_millis(10);
/// Longest pause.
pub const QUORUM_BACKOFF_MAX: Duration = Duration::from_millis(200);
/// Entries a node may be behind what it knows to be committed and still be ready: more than are
/// under way at a time.
pub const READY_LAG_ENTRIES: u64 = 2_000;
/// How long a stopping node waits for a load balancer to ask and be told.
pub const DRAIN_WAIT: Duration = Duration::from_secs(5);
/// Nobody who asked longer ago is waited for.
pub const PROBER_REMEMBERED: Duration = Duration::from_secs(30);
/// How often a node tells the cluster of itself.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Leases looked at to count those of this node: all nodes together hold some hundred.
pub const REPORT_LEASES_MAX: usize = 2_000;

/// Items on a page of a search when the request does not say.
pub const SEARCH_PAGE_DEFAULT: usize = 100;
/// Most items on a page of a search: an answer stays well below a megabyte.
pub const SEARCH_PAGE_MAX: usize = 1_000;

/// Clients that follow a node at a time: each keeps one of its 600 connections.
pub const FOLLOWERS_MAX: usize = 200;
/// Event streams of one user: each browser tab has one.
pub const FOLLOWERS_PER_USER_MAX: usize = 25;
/// Changes kept for clients that come back: some seconds of a busy cluster, hours of a quiet one.
pub const CHANGES_KEPT_MAX: usize = 4_096;
/// When nothing happens, a follower hears from the node so often: proxies end what is silent for a minute.
pub const FOLLOWER_INTERVAL: Duration = Duration::from_secs(15);

/// How long a scan that Harbor asks for waits for the registry: Harbor gives up after five seconds, of
/// which [`QUORUM_WAIT`] may be over. The next question for the report goes on.
pub const SCAN_WAIT: Duration = Duration::from_millis(2_500);
/// How long the registry may take to say which images a scan is about: an index has many, and each takes
/// two requests.
pub const SCAN_LOOKUP_WAIT: Duration = Duration::from_secs(120);
/// Such lookups that a node keeps for Harbor's next question: one for each worker of ten large Harbors.
pub const SCAN_LOOKUPS_MAX: usize = 1_024;
/// How long a question for a report waits for an analysis that is under way. The report is made after it,
/// in the same five seconds.
pub const SCAN_REPORT_WAIT: Duration = Duration::from_millis(1_500);
/// Seconds after which Harbor is to ask again for a report that is not ready; it takes at most 127.
pub const SCAN_ASKED_AGAIN_S: std::ops::RangeInclusive<u32> = 1..=15;
/// How long a scan waits for a registry that does not answer: a restart passes, a wrong address does not.
pub const SCAN_LIFE_MS: i64 = 5 * 60_000;
/// Bytes of the login that comes with a scan: bearer tokens of Harbor have some 1,500.
pub const SCAN_LOGIN_BYTES_MAX: usize = 16 << 10;

/// Subscriptions in one answer, some 300 bytes each. The contract has no pages for them.
pub const SUBSCRIPTIONS_LISTED_MAX: usize = 100_000;
/// Tags in one notice of a registry: those send a handful.
pub const PUSHES_TOLD_MAX: usize = 100;

/// How long a question of Kubernetes waits for an analysis when it does not say: its own default.
pub const ADMISSION_WAIT: Duration = Duration::from_secs(30);
/// How much earlier it is answered: the answer must be there before Kubernetes gives up.
pub const ADMISSION_MARGIN: Duration = Duration::from_millis(1_000);
/// Images of one object that are judged; a pod has room for some hundred containers.
pub const IMAGES_REVIEWED_MAX: usize = 500;
/// Images of one object that are judged at a time.
pub const IMAGES_JUDGED_AT_ONCE: usize = 16;
/// How deep an object is searched for pods: those of Kubernetes have them at the sixth level.
pub const OBJECT_DEPTH_MAX: usize = 32;
/// How long the digest of a tag is trusted: many replicas ask within seconds.
pub const TAG_TRUSTED: Duration = Duration::from_secs(10);
/// Names of images that are remembered for admission.
pub const ADMISSION_NAMES_MAX: usize = 10_000;
/// Memory for one account's admission reviews in progress: 1,000 usual ones, or five of the largest.
pub const ADMISSION_ACCOUNT_BYTES_MAX: usize = 64 << 20;
/// Locks for finding out what a policy says; two images may share one.
pub const ADMISSION_TURNS: usize = 64;
/// Characters of one reason that Kubernetes shows to people.
pub const REASON_CHARS_MAX: usize = 160;
/// Findings that a reason names.
pub const REASONS_TOLD_MAX: usize = 2;
/// How often decisions of admission are written to the lists of events.
pub const DECISION_INTERVAL: Duration = Duration::from_secs(1);
/// The same decision about the same object is written once in so long.
pub const DECISION_TOLD: Duration = Duration::from_secs(3_600);
/// Decisions that are remembered for it.
pub const DECISIONS_KNOWN_MAX: usize = 10_000;
/// Decisions that wait to be written: what a node takes in during an election.
pub const DECISIONS_WAITING_MAX: usize = 10_000;
/// Bytes of the texts of the decisions in one command; the rest of an entry is for their lengths.
pub const DECISIONS_BYTES_MAX: usize = kedge_cluster::limits::ENTRY_BYTES_MAX / 4 * 3;

/// How long a password that a directory found right is not checked there again.
pub const DIRECTORY_LOGIN_REMEMBERED: Duration = Duration::from_secs(60);
/// Bytes of an identity provider's name.
pub const PROVIDER_NAME_BYTES_MAX: usize = 32;
/// Characters on a provider's button.
pub const PROVIDER_LABEL_CHARS_MAX: usize = 64;
/// Bytes of a client secret or of the password of who searches a directory.
pub const PROVIDER_SECRET_BYTES_MAX: usize = 4_096;
/// How long somebody may take to log in at a provider.
pub const SIGN_ON_LIFE_MS: i64 = 10 * 60_000;

/// Documents of inventories kept in memory: those of a large cluster.
pub const INVENTORY_DOCUMENTS_CACHED: usize = 1_000;
/// Images that are remembered to have run in one namespace: each report writes them again, 200 bytes each.
pub const INVENTORY_ENDED_MAX: usize = 1_000;
/// Hours after which a node of Kubernetes is forgotten that no report names any more.
pub const NODE_FORGOTTEN_H: i64 = 24;
pub use kedge_actors::limits::INVENTORY_CURRENT_MS;
/// Reports of what runs that are read at a time: each may have a hundred megabytes.
pub const REPORTS_READ_MAX: usize = 2;
/// How long counts of running containers are reused: every list of images asks for them.
pub const RUNNING_REUSED: Duration = Duration::from_secs(5);
/// Accounts whose counts are kept for it.
pub const ACCOUNTS_COUNTED_MAX: usize = 100;

/// Images that one request archives: each is looked up, and read who runs it.
pub const ARCHIVED_AT_ONCE_MAX: usize = 1_000;

/// Images and source repositories of a version that are read or judged at a time.
pub const MEMBERS_AT_A_TIME: usize = 4;

/// How often it is looked at which saved reports are due: schedules count in minutes.
pub const REPORT_LOOK_INTERVAL: Duration = Duration::from_secs(15);
/// How long a report whose result is kept may take: ten million rows take minutes.
pub const REPORT_RUN_MAX: Duration = Duration::from_secs(3_600);

/// Bytes of a STIG evaluation: those of whole operating systems have some 5 MiB.
pub const STIG_FILE_BYTES_MAX: usize = 32 << 20;
/// Bytes of a JSON body: a dockerfile of the largest size in base64 fits.
pub const JSON_BODY_BYTES_MAX: usize = 1 << 20;
/// Bytes of a body with a policy document: the engine's bound and room for the record around it.
pub const POLICY_BODY_BYTES_MAX: usize = (2 << 20) + (64 << 10);
/// Bytes of the query of a request: 500 digests fit.
pub const QUERY_BYTES_MAX: usize = 48 << 10;
/// Bytes of a text that an error message repeats from the request.
pub const ECHO_CHARS_MAX: usize = 300;
/// Bytes of the credentials in a request: names and passwords have bounds of their own.
pub const AUTHORIZATION_BYTES_MAX: usize = 8 << 10;
/// Bytes of a form with credentials.
pub const FORM_BYTES_MAX: usize = 16 << 10;
/// Bytes of a piece when a file is sent.
pub const FILE_CHUNK_BYTES: usize = 256 << 10;
/// Findings in a report for Harbor: it fails on more than some 65,000, and takes minutes for them.
pub const HARBOR_FINDINGS_MAX: usize = 50_000;
/// Characters of a description that Harbor is told.
pub const HARBOR_TEXT_CHARS_MAX: usize = 4_096;
/// Characters of a name, version or link that Harbor is told: its database fails on thousands.
pub const HARBOR_WORD_CHARS_MAX: usize = 512;
/// Bytes of a notice of a registry: EventBridge and Pub/Sub send at most 256 KiB.
pub const NOTICE_BODY_BYTES_MAX: usize = 512 << 10;
/// New tags that the preview of a watch names; the counts are of all.
pub const WATCH_TAGS_SHOWN_MAX: usize = 100;
/// Bytes of a question of Kubernetes: etcd takes objects of 1.5 MiB, and a change carries two.
pub const ADMISSION_BODY_BYTES_MAX: usize = 4 << 20;
/// Characters of a warning: Kubernetes cuts longer ones.
pub const WARNING_CHARS_MAX: usize = 256;
/// Warnings of one answer: Kubernetes shows 4 KiB of all of them.
pub const WARNINGS_MAX: usize = 16;
/// Items on a page of an inventory, when the request does not say and at most (contract).
pub const INVENTORY_PAGE_DEFAULT: u32 = 1_000;
/// Bytes of a VEX document that comes with an SBOM: of one product. Larger ones are added by themselves.
pub const IMPORT_VEX_BYTES_MAX: usize = 16 << 20;
