//! The crate's limits and their reasons. Exceeding a limit returns an error that describes it.

use std::time::Duration;

use crate::Backoff;

/// Maximum length of a peer address (`host:port`). A DNS name has at most 253 bytes.
pub const PEER_ADDRESS_BYTES_MAX: usize = 300;

/// Maximum size of a certificate or signing request. In kedge, each is about 500 bytes.
pub const CERTIFICATE_BYTES_MAX: usize = 4 * 1024;

/// Maximum trusted CAs: the CAs in the replicated state (`kedge_model::limits::AUTHORITIES_MAX`)
/// plus the issuer of the node's certificate.
pub const AUTHORITIES_TRUSTED_MAX: usize = kedge_model::limits::AUTHORITIES_MAX + 1;

/// Maximum peer frame size: a few blob pieces or one append (4 MiB), plus overhead.
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum size of a join request or response: certificates and an address book of [`PLACES_MAX`]
/// entries.
pub const JOIN_FRAME_BYTES_MAX: usize = 256 * 1024;

/// Idle timeout for a partly received frame.
pub const FRAME_IDLE_S: u64 = 10;

/// Total timeout for a frame. Allows the largest frame at 100 KiB/s.
pub const FRAME_WHOLE_S: u64 = 90;

/// TCP connect timeout.
pub const CONNECT_MS: u64 = 1_000;

/// Timeout for the TLS handshake and greeting. Allows for a busy machine.
pub const HANDSHAKE_S: u64 = 5;

/// Backoff for reconnecting. Fast enough for an election, and slow enough that a dead peer costs
/// little.
pub const RECONNECT: Backoff =
    Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(2) };

/// A connection with an overdue response is closed after this long without data. TCP alone would
/// take minutes to detect a partition.
pub const CONNECTION_SILENT_MS: u64 = 2_000;

/// Connections are replaced at this age, so that certificates are verified again.
pub const CONNECTION_AGE_S: u64 = 12 * 3_600;

/// The age at which the listener closes a connection that the peer did not replace.
pub const CONNECTION_AGE_MAX_S: u64 = 2 * CONNECTION_AGE_S;

/// Requests in flight per connection. Further requests wait at the caller.
pub const CALLS_IN_FLIGHT_MAX: usize = 256;

/// Requests in flight per consensus connection. They start in arrival order, so a request that
/// waits blocks all later requests.
pub const CONSENSUS_CALLS_IN_FLIGHT_MAX: usize = 16;

/// Requests in flight per bulk connection. Each may hold a 1 MiB piece.
pub const BULK_CALLS_IN_FLIGHT_MAX: usize = 32;

/// Maximum connections per peer and lane. Beyond this limit, the oldest connection is closed. Two
/// connections exist during a replacement, and more may remain from a peer that disappeared without
/// closing them.
pub const CONNECTIONS_PER_LANE_MAX: usize = 4;

/// Total connections to the peer port: every node of the largest cluster on every lane.
pub const CONNECTIONS_MAX: usize =
    kedge_model::limits::NODES_MAX * CONNECTIONS_PER_LANE_MAX * 3 + HANDSHAKES_MAX;

/// Total connections that have not yet presented a certificate.
pub const HANDSHAKES_MAX: usize = 128;
/// Like [`HANDSHAKES_MAX`], but per source address. High enough for a whole cluster on one machine
/// to restart.
pub const HANDSHAKES_PER_SOURCE_MAX: usize = 64;

/// A removed peer's connections are closed within this time. The guaranteed maximum is 5 s.
pub const MEMBERSHIP_CHECK_MS: u64 = 1_000;

/// Grace period for requests in flight when the listener stops.
pub const STOP_MS: u64 = 2_000;

/// Join attempts with an unknown token per source and window. A secret has 128 bits and cannot be
/// guessed, so this limit only keeps the attempts from filling the log.
pub const JOIN_FAILURES_MAX: u32 = 10;
/// The window for [`JOIN_FAILURES_MAX`].
pub const JOIN_FAILURES_S: u64 = 60;

/// Minimum length of the cluster secret: 128 bits in hex.
pub const SECRET_BYTES_MIN: usize = 32;

/// Sources tracked for rate limits; beyond this the oldest is evicted.
pub const SOURCES_MAX: usize = 1_024;

/// Maximum address book entries: the nodes of the largest cluster, plus some replaced nodes.
pub const PLACES_MAX: usize = kedge_model::limits::NODES_MAX * 4;

/// An address is not treated as new if its timestamp is ahead of the local clock by more than this.
pub const PLACE_AHEAD_MS_MAX: i64 = 24 * 3_600_000;
