//! This crate's limits, each with its reason. Exceeding a limit is an error that reports the limit.

use std::time::Duration;

/// Maximum size of a value in the key-value store. sled writes pages above about a quarter of a
/// segment to a side file that it never syncs. Small values keep every page in the log file that
/// [`crate::kv::Kv::durable_point`] covers. Larger data must be a blob.
pub const VALUE_BYTES_MAX: usize = 32 * 1024;

/// Maximum key size. Keys hold names (a repository name is at most 255 bytes) and digests; eight
/// such components fit.
pub const KEY_BYTES_MAX: usize = 4 * 1024;

/// Bytes of writes that are buffered in memory before writers must wait for the key-value engine.
/// During a flush, up to twice this amount is in memory: the buffer being flushed and the next
/// buffer. sled blocks readers while it applies a batch, for about 15 ms per MiB.
pub const WRITE_BEHIND_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Maximum number of buffered keys; see [`WRITE_BEHIND_BYTES_MAX`]. A batch with half this many
/// keys takes about 20 ms.
pub const WRITE_BEHIND_KEYS_MAX: usize = 4_096;

/// Size of the in-memory cache of frequently read rows.
pub const KNOWN_ROWS_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Size of the cache of frequently read ranges. Each flush examines all of them.
pub const KNOWN_RANGES_BYTES_MAX: usize = 1024 * 1024;

/// Size of the largest range in that cache. Larger ones are usually pages of a scan, and read once.
pub const KNOWN_RANGE_BYTES_MAX: u64 = 32 * 1024;

/// Memory overhead of a buffered write, excluding its key and value.
pub const WRITE_BEHIND_ENTRY_BYTES: usize = 96;

/// Maximum size of a log entry. Commands are at most 64 KiB by design, and membership changes and
/// snapshot pointers are small. The margin allows batches of commands in one entry.
pub const LOG_ENTRY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum size of an opaque vote or purge identifier in the log.
pub const LOG_META_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes covered by one write and `fdatasync` of the log. A larger batch would only delay
/// the acknowledgment of its first entries.
pub const LOG_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bytes queued for the log's writer thread before `append` blocks. This applies backpressure when
/// the disk is slower than its clients.
pub const LOG_QUEUE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Default size of the in-memory cache of recent entries. Followers that lag further are served
/// from files. A busy log fills the cache in a few hundredths of a second. The memory that is
/// reused for new entries is therefore still in the CPU caches, which makes copying cheaper.
pub const LOG_CACHE_BYTES: usize = 4 * 1024 * 1024;

/// Default size at which the log rotates to a new segment.
pub const LOG_SEGMENT_BYTES: u64 = 64 * 1024 * 1024;

/// A segment is preallocated with this many zero bytes at a time. A sync takes twice as long if it
/// must also allocate blocks. A larger step would make such syncs rarer, but each of them slower.
pub const LOG_GROWTH_BYTES: u64 = 256 * 1024;

/// Log writes are padded to a whole page. Otherwise, when an old segment is overwritten, the OS
/// would have to read each partially written page first.
pub const LOG_PAGE_BYTES: u64 = 4 * 1024;

/// Number of purged segments kept for reuse: as many as a busy log frees at a time.
pub const LOG_SPARES_MAX: usize = 8;

/// Largest configurable segment size. Recovery reads a whole segment into memory.
pub const LOG_SEGMENT_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Maximum size of a value that the codec decodes. Blobs are streamed and bypass the codec.
pub const DECODE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum size of a blob that can be read into memory at once. Larger blobs must be streamed.
pub const BLOB_GET_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// Maximum size of a secret. Enough for passwords, tokens and private keys, but not for general
/// files.
pub const SECRET_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes read from a data directory's metadata files (format, lock and markers).
pub const MARKER_BYTES_MAX: u64 = 4 * 1024;

/// A blob is synced each time this many bytes have been written. This keeps the final sync of a
/// large blob short, so that a waiting peer does not consider the node dead.
pub const BLOB_SYNC_BYTES: u64 = 32 * 1024 * 1024;

/// Maximum size of a packed blob. For a larger blob, a file of its own costs little in comparison.
pub const PACKED_BLOB_BYTES_MAX: u64 = 128 * 1024;

/// Maximum size of the blobs and table rows in a pack. A pack is built in memory, and its sync must
/// not delay the log's syncs for long. Lowering this value makes existing packs unreadable.
pub const PACK_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Small loose blobs are packed once there are more than this. Fewer are not worth a pack.
pub const LOOSE_BLOBS_MAX: usize = 256;

/// Packs that are less than half full are merged once there are more than this. Merging them
/// sooner would copy the same blobs more often.
pub const SMALL_PACKS_MAX: usize = 16;

/// A pack of this age is rewritten if it has any garbage. Removed blobs therefore leave the disk
/// within this time, and occasional removals rewrite a pack only once in this time.
pub const PACK_GARBAGE_AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Index entries that a scan copies at a time. Readers wait for well under a millisecond.
pub const PACK_INDEX_SCAN_MAX: usize = 1_024;

/// How long to wait for a locked store. After the last handle is dropped, the engine keeps the lock
/// briefly to finish its writes. A store that is really in use stays locked for longer.
pub const STORE_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Retry interval while waiting for the lock.
pub const STORE_LOCK_POLL: Duration = Duration::from_millis(10);
