//! Limits of the REST interface, each with its reason.

use kedge_app::limits::JSON_BODY_BYTES_MAX;
use std::time::Duration;

/// Logins by form worked on at a time: each may wait for its turn to have a password checked.
pub const LOGIN_REQUESTS_MAX: usize = 128;
/// Reads, and again as many changes, worked on at a time when the configuration does not say; more
/// are told to come back.
pub const REQUESTS_MAX: usize = 1_024;
/// Requests that are let in however busy the processors are, of reads and of changes: a node that refuses
/// everybody is of no use, and as many keep its processors at work.
pub const REQUESTS_MIN: usize = 48;
/// From one look at how long tasks wait for a processor to the next.
pub const LOAD_LOOK: Duration = Duration::from_millis(20);
/// When tasks wait longer than this, fewer requests are let in: a request is a handful of such waits, and more
/// clients would only make all of them slower.
pub const LOAD_LATE_MAX: Duration = Duration::from_millis(100);
/// The users of one account may have this part of a concurrency limit, so that one tenant with slow
/// requests leaves room for others.
pub const ACCOUNT_SHARE: usize = 2;
/// Reads that keep one processor at work. Further ones of the same login wait for their turn, and a login
/// that floods has no further ones.
pub const READS_AT_WORK: usize = 4;
/// Changes that do. They take no turns: the more of them share a write to the disk, the cheaper each is.
pub const WRITES_AT_WORK: usize = 16;
/// How long a read waits for its turn: those before it may be slow without using a processor.
pub const TURN_WAIT_MAX: Duration = Duration::from_secs(2);
/// Refusals of one login in a second that are a flood: more than a pool of clients gets that waits as it is told.
pub const FLOOD_REFUSALS: usize = 512;
/// After this time whoever floods has the usual share again, for a try: the small one may be all that causes
/// their refusals by now.
pub const FLOOD_TIME_MAX: Duration = Duration::from_secs(60);
/// Logins whose refusals are counted, for one limit. Further ones have the usual share.
pub const FLOODS_MAX: usize = 256;
/// Lines a second in the log for requests over a concurrency limit: a flood must not fill the disk. The metrics
/// count all.
pub const REFUSALS_LOGGED_MAX: u32 = 20;
/// Such requests a second that are answered at once, for each thread of the runtime: a quarter of its time.
pub const REFUSALS_PER_THREAD: u32 = 8_000;
/// As many as that rate has in this time may come together.
pub const REFUSAL_BURST: Duration = Duration::from_millis(100);
/// How long further ones wait at most: no longer than they are told to.
pub const REFUSAL_DELAY_MAX: Duration = Duration::from_secs(RETRY_AFTER_S as u64);
/// The concurrency limit of verdicts is this part of the others: a verdict is an answer from a
/// cache or costs a processor for long.
pub const VERDICT_SHARE: usize = 4;
/// Requests of operators about the cluster worked on at a time.
pub const CLUSTER_REQUESTS_MAX: usize = 32;
/// Requests for metrics, and for readiness, worked on at a time: nobody needs to log in for them,
/// and a handful of monitors ask.
pub const PROBES_MAX: usize = 8;
/// How long an ordinary request may take when the configuration does not say.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// How long an upload or a backup may take: 4 GiB over a slow line.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);
/// What a request that waits for a job gets beyond the wait itself.
pub const WAIT_MARGIN: Duration = Duration::from_secs(30);
/// When a request that was turned away may come back, in seconds.
pub const RETRY_AFTER_S: u32 = 1;
/// How long a report for Harbor may take to be made: it gives up after five seconds, and the scan with it.
/// What was found out by then is kept for its next question.
pub const HARBOR_TIMEOUT: Duration = Duration::from_secs(4);
/// Bytes of an answer that is translated for a client of version 1: all files of a large image have some
/// 60 MiB.
pub const TRANSLATED_BYTES_MAX: usize = 256 << 20;
/// Longest pause within a request body. Common proxies use the same default.
pub const BODY_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Size from which a request body counts against the large requests of its user and account.
pub const LARGE_BODY_BYTES_MIN: usize = JSON_BODY_BYTES_MAX;
/// LoginAttempt requests whose body is still arriving. A further one replaces the oldest.
pub const PENDING_LOGINS_MAX: usize = 128;
