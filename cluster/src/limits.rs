//! The crate's limits and their reasons. Exceeding a limit returns an error that describes it.

/// Maximum size of an encoded entry. Large entries delay heartbeats: in measurements, 1 MiB entries
/// caused the leader to lose leadership. Documents are therefore stored as blobs and referenced by
/// digest.
pub const ENTRY_BYTES_MAX: usize = 64 * 1024;

/// Maximum proposals awaiting commit. Further callers must retry, because a longer queue only adds
/// latency.
pub const PROPOSALS_IN_FLIGHT_MAX: usize = 1_024;

/// Maximum total size of pending proposals. Half of the log's queue
/// (`kedge_storage::limits::LOG_QUEUE_BYTES_MAX`), so that appending never blocks a runtime thread.
pub const PROPOSAL_BYTES_IN_FLIGHT_MAX: usize = 16 * 1024 * 1024;

/// Command batches in flight. One batch is written while the next batch is collected and the
/// responses to the previous batch are sent. A higher limit would only make batches smaller.
pub const BATCHES_IN_FLIGHT_MAX: usize = 2;

pub const BATCH_COMMANDS_MAX: usize = 512;

/// Maximum bytes of entries per replication read. A peer can fsync this well within a heartbeat.
pub const READ_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Entries applied before returning to the engine. Bounds shutdown latency.
pub const APPLY_CHUNK_ENTRIES: usize = 128;

/// Events that a subscriber may fall behind before it gets a lag error.
pub const EVENTS_BUFFERED_MAX: usize = 1_024;

/// Like `EVENTS_BUFFERED_MAX`, for the task that collects live updates for users. That task does no
/// other work.
pub const CHANGES_BUFFERED_MAX: usize = 4_096;

/// Keys read per page during a snapshot. Bounds how long entries wait to be applied.
pub const SNAPSHOT_PAGE_KEYS: usize = 256;

/// Maximum bytes of overwritten values saved during a snapshot. Beyond this limit, no entries are
/// applied until the snapshot finishes. This bounds memory use.
pub const SNAPSHOT_OVERLAY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes per batch when loading a snapshot. The store holds the data that a batch replaces in
/// memory.
pub const INSTALL_BATCH_BYTES: usize = 512 * 1024;

/// Keys per batch when loading a snapshot.
pub const INSTALL_BATCH_KEYS: usize = 256;

/// Maximum size of a snapshot header. Ample for a membership of hundreds of peers.
pub const SNAPSHOT_HEADER_BYTES_MAX: usize = 1024 * 1024;

/// Snapshots retained. The log reaches back to the older snapshot, so no data is lost if one file
/// is corrupt.
pub const SNAPSHOTS_KEPT: usize = 2;

/// Entries between digest checkpoints, which peers compare.
pub const DIGEST_EVERY_ENTRIES: u64 = 1_000;

/// Digest checkpoints retained. A peer that lags further receives a snapshot anyway.
pub const DIGESTS_KEPT: u64 = 64;

/// Unacknowledged appends per follower. Enough to keep its disk busy while responses are in
/// transit.
pub const APPENDS_IN_FLIGHT_MAX: usize = 8;

/// How long a commit notification waits for further entries that it can be sent with. Longer than
/// the gap between one client's writes, but imperceptible.
pub const COMMIT_HELD_MS: u64 = 5;

/// Size of a snapshot or blob piece on the wire. Large enough to be efficient, and small enough
/// that a peer can easily buffer several.
pub const PIECE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of a blob delta. A day's advisory changes are far smaller; a blob with more changes
/// is sent whole.
pub const DIFFERENCE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// How long to wait for the engine to register a prepared snapshot before triggering it again.
pub const SNAPSHOT_REGISTER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Snapshot bytes written between syncs. A log sync may have to wait for newly allocated data of
/// other files, so unsynced data is kept small.
pub const SNAPSHOT_SYNC_BYTES: u64 = 4 * 1024 * 1024;

/// Snapshot pieces in flight per peer.
pub const SNAPSHOT_PIECES_IN_FLIGHT_MAX: usize = 4;

/// Maximum size of a peer's snapshot. Far above any real state, but keeps a peer from filling the
/// disk.
pub const SNAPSHOT_BYTES_MAX: u64 = 64 << 30;

/// Digest checkpoints per pulse.
pub const PULSE_DIGESTS_MAX: usize = 8;

/// Problems per pulse.
pub const PULSE_PROBLEMS_MAX: usize = 16;

/// Total size of the blobs in a batch request or response. Well below the frame limit.
pub const BATCH_BYTES_MAX: u64 = 2 * 1024 * 1024;

// A blob of several pieces is read by its path, so it must not be packed.
const _: () = assert!(kedge_storage::limits::PACKED_BLOB_BYTES_MAX <= PIECE_BYTES_MAX as u64);

/// Blobs per query or batch.
pub const BLOBS_PER_QUERY_MAX: usize = 1_000;

/// Maximum log size that a leader retains for lagging followers although snapshots cover those
/// entries. Beyond this limit, the followers receive another snapshot.
pub const LOG_FOR_FOLLOWERS_BYTES_MAX: u64 = 512 << 20;

/// Writes to images and tags that are remembered: about a minute of a fast import. A [`crate::ReadSet`]
/// that has missed more counts as changed.
pub const ROW_WRITES_KEPT: usize = 16_384;
