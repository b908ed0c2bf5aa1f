//! Limits of the index.

/// Approximate maximum size of the in-memory tail. After a crash, the few thousand documents that
/// were in the tail must be read again.
pub const TAIL_BYTES_MAX: usize = 32 << 20;

/// Maximum number of documents in the tail; see [`TAIL_BYTES_MAX`].
pub const TAIL_DOCUMENTS_MAX: usize = 4_096;

/// Number of similar-sized segments that are merged. A query reads every segment, but a merge
/// rewrites all of its data.
pub const MERGE_FILES: usize = 4;

/// While the index is idle, a segment is rewritten if its document count is at most this multiple
/// of the count in all smaller segments combined.
pub const IDLE_SHARE: u64 = 8;

/// Maximum size of a term or row. A name has at most 1 KB, and a row has a few KB.
pub const TEXT_BYTES_MAX: usize = 1 << 20;

/// Maximum size of a block read at once. The rows of one name in a million documents take less than
/// a tenth of this.
pub const BLOCK_BYTES_MAX: usize = 512 << 20;
