//! Limits for replicated blobs. Limits that are part of the wire protocol are in [`crate::limits`].

use std::time::Duration;

use kedge_peer::Backoff;

/// Minimum replicas of a blob, given enough nodes. If two nodes are lost, one replica remains.
pub const COPIES_MIN: usize = 3;

/// Maximum size of a blob from a peer. The largest blob is a feed generation, whose upload is
/// limited to 4 GiB.
pub const BLOB_BYTES_MAX: u64 = 8 << 30;

/// Concurrent blob requests per peer. A hung peer blocks only its own permits, and the pieces
/// queued for it are bounded.
pub const REQUESTS_PER_PEER_MAX: usize = 16;

/// Timeout for one piece or one list of stored blobs. Ample for a slow disk, yet acceptable to a
/// waiting user.
pub const PIECE_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the last piece, which the peer acknowledges only after syncing the whole blob.
pub const LAST_PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for rebuilding a blob from a delta. The peer reads one blob and writes another, at
/// [`BYTES_PER_S_MIN`] or faster.
pub const DIFFERENCE_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum size of a derived result from a peer. Results for layers with very many files can be
/// large.
pub const DERIVED_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// Bytes of a derived result that are requested from all peers at once. The remaining bytes come
/// from one peer. Most results are smaller than this.
pub const DERIVED_FIRST_BYTES: usize = 64 * 1024;

/// Timeout for fetching a derived result, after which it is recomputed.
pub const DERIVED_TIMEOUT: Duration = Duration::from_secs(3);

/// How long an unresponsive peer stays last in the order in which peers are tried.
pub const SUSPECT_FOR: Duration = Duration::from_secs(5);

/// Delay before a request to a slow peer is also sent to the next peer.
pub const HEDGE_AFTER: Duration = Duration::from_millis(500);

/// Backoff for retrying a failed peer.
pub const RETRY: Backoff =
    Backoff { first: Duration::from_millis(50), longest: Duration::from_secs(1) };

/// Maximum restarts of an upload to one peer. Each restart resends the whole blob.
pub const RESTARTS_MAX: u32 = 3;

/// Maximum blobs that have enough replicas and are still being sent to the remaining nodes. Further
/// blobs are left to repair, so that a hung node does not cause a backlog on the other nodes.
pub const LINGERING_MAX: usize = 64;

/// Base timeout for replicating or fetching a blob, before the allowance for its size.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Slower transfers are aborted.
pub const BYTES_PER_S_MIN: u64 = 4 * 1024 * 1024;

/// Maximum concurrent downloads.
pub const DOWNLOADS_MAX: usize = 16;

/// Pieces in flight per download. Keeps the network busy during disk writes.
pub const DOWNLOAD_PIECES_IN_FLIGHT: usize = 4;

/// Maximum size of a blob that is downloaded to memory when free disk space is down to the reserve.
pub const MEMORY_DOWNLOAD_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Maximum concurrent downloads to memory.
pub const MEMORY_DOWNLOADS_MAX: usize = 4;

/// Maximum incoming uploads in progress. Each holds an open file.
pub const UPLOADS_MAX: usize = 128;

/// Maximum uploads in progress per peer, so that one peer cannot starve the others.
pub const UPLOADS_PER_PEER_MAX: usize = 48;

/// Maximum total declared size of the uploads in progress.
pub const UPLOADS_BYTES_MAX: u64 = 32 << 30;

/// An idle upload is dropped after this time, which exceeds every timeout above.
pub const UPLOAD_IDLE_MAX: Duration = Duration::from_secs(60);

/// Concurrent peer requests that use the disk. Each holds a thread and a piece.
pub const SERVED_AT_ONCE_MAX: usize = 64;

/// How long a verified multi-piece blob is served without being verified again.
pub const CHECKED_FOR: Duration = Duration::from_secs(600);

/// Capacity of the cache of recently verified blobs.
pub const CHECKED_MAX: usize = 1_024;

/// A scan of the state reads every row that references a blob. For each this many referenced blobs,
/// the interval between scans grows by its initial length.
pub const SCAN_BLOBS_PER_INTERVAL: u64 = 50_000;

/// The largest factor by which the interval between scans grows.
pub const SCAN_INTERVAL_FACTOR_MAX: u32 = 12;

/// Interval between repair rounds of a small state when no blob is missing.
pub const REPAIR_INTERVAL: Duration = Duration::from_secs(600);

/// Interval between repair rounds while blobs are missing or the set of required blobs is unknown.
pub const REPAIR_INTERVAL_MISSING: Duration = Duration::from_secs(60);

/// Debounce delay before repair, because membership changes come in bursts.
pub const REPAIR_SETTLE: Duration = Duration::from_secs(2);

/// Maximum concurrent blob repairs.
pub const REPAIRS_AT_ONCE: usize = 4;
/// Concurrent transfers of a node that leaves the cluster. Most blobs are small, so they wait for the disk.
pub const HANDOVERS_AT_ONCE: usize = 16;

/// Rate limit for repair downloads. Keeps a gigabit link and the disks usable.
pub const REPAIR_BYTES_PER_S: u64 = 48 * 1024 * 1024;

/// Failures that end a repair round. If no peer responds, trying the remaining blobs is pointless.
pub const REPAIR_FAILURES_MAX: usize = 64;

/// Timeout for confirming that the local state is up to date before repair.
pub const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a surplus blob is retained after its last use. After this node confirms that it stores
/// a blob, a peer may rely on the confirmation for the same time.
pub const SURPLUS_AGE_MIN: Duration = Duration::from_secs(3_600);

/// Maximum surplus blobs per request that checks whether a peer stores them. The check precedes
/// their removal from this node.
pub const SURPLUS_BATCH_SIZE: usize = 256;

/// Time between the starts of two scrubs. Including the startup delay, every blob is verified at
/// least once in 24 hours.
pub const SCRUB_INTERVAL: Duration = Duration::from_secs(20 * 3_600);

/// Target duration of a large scrub. Leaves slack for disk stalls.
pub const SCRUB_DURATION: Duration = Duration::from_secs(18 * 3_600);

/// Minimum scrub rate, even if there is little to read.
pub const SCRUB_BYTES_PER_S_MIN: u64 = 4 * 1024 * 1024;

/// Fixed cost per blob in the scrub's rate limit, to account for opening the file.
pub const SCRUB_BLOB_BYTES: u64 = 64 * 1024;

/// Delay before the first scrub, because a node is busy after startup.
pub const SCRUB_AFTER_START: Duration = Duration::from_secs(300);

/// Pause between rounds of packing. Loose files accumulate for this long.
pub const PACK_INTERVAL: Duration = Duration::from_secs(60);

/// Rate limit for packing. Leaves most of the disk to requests, and is still several times the rate
/// at which a busy node stores small blobs.
pub const PACK_BYTES_PER_S: u64 = 32 * 1024 * 1024;

/// Fixed cost per blob in the rate limit for packing, to account for opening and removing a file.
pub const PACK_BLOB_BYTES: u64 = 4 * 1024;
