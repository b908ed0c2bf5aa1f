//! Limits of the simulation.

/// Length of one simulation step. A message takes at least one tick, and a node runs until idle in
/// each tick.
pub const TICK_MS: u64 = 5;

/// Trace lines kept for a failure report.
pub const TRACE_LINES_KEPT: usize = 120;

/// Time for a healed cluster to elect a leader, converge and finish all jobs. It is several times
/// the total duration of three leases, three attempts with backoff and a few elections.
pub const HEALING_MS_MAX: u64 = 240_000;

/// A healed cluster must accept a write within this time.
pub const ELECTION_MS_MAX: u64 = 30_000;

/// The product's lease duration (see `docs/decisions`). A holder loses its job after this long
/// without a renewal, and never earlier.
pub const LEASE_MS: i64 = 15_000;

/// Maximum cluster size: large enough for two simultaneous failures, small enough to run quickly.
pub const NODES_MAX: u64 = 5;

/// Default duration of the fault phase, in seconds.
pub const STEPS: u64 = 40;
