//! Options for starting a node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kedge_model::cluster::LEVEL;
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Transport;
use kedge_peer::rpc::meet::ClusterSecret;
use kedge_peer::{ClusterId, Identity};
use kedge_storage::log::disk::{Disk, RealDisk};

/// Returns the time in Unix milliseconds. Replaceable in tests.
pub type Clock = Arc<dyn Fn() -> i64 + Send + Sync>;

/// Returns the system clock.
#[must_use]
pub fn system_clock() -> Clock {
    Arc::new(|| {
        // A clock before 1970 is broken; fall back to the epoch.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}

/// The state store's engine. With either engine, the state catches up from the snapshot and the
/// log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    /// On disk.
    Sled {
        /// Page cache size. The process uses about 1.3 times as much.
        cache_bytes: u64,
    },
    /// In memory: rebuilt from snapshot and log at every start.
    Memory,
}

/// Heartbeat and election timing.
///
/// A dead leader is detected when its lease expires. The lease lasts as long as the longest
/// election timeout. The leader is replaced after one more election timeout. Shorter times speed up
/// failover but cause spurious elections on loaded machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The leader's heartbeat interval.
    pub heartbeat_ms: u64,
    /// Range of the random election timeout.
    pub election_ms: (u64, u64),
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 200, election_ms: (400, 800) }
    }
}

/// How a node connects to its peers.
#[derive(Clone)]
pub enum Peering {
    /// A single-node cluster that cannot be joined.
    Alone,
    /// Over mutual TLS.
    Listen(PeerOptions),
    /// Over a custom transport, for simulations. The node with the lowest ID forms the cluster of
    /// all `members`.
    Virtual {
        identity: Identity,
        transport: Arc<dyn Transport>,
        /// The initial voters, including this node.
        members: Vec<NodeId>,
        /// True if this ID has never run. Stands in for the join of a real node.
        is_first_start: bool,
    },
}

/// See [`Peering::Listen`].
#[derive(Debug, Clone)]
pub struct PeerOptions {
    /// The listen address. Port 0 picks a free port.
    pub listen: SocketAddr,
    /// The `host:port` advertised to peers. Defaults to the listen address if empty.
    pub advertise: String,
    /// The display name. Defaults to `node-<number>` if empty.
    pub name: String,
    /// Addresses to try if no known address responds.
    pub seeds: Vec<String>,
    /// Nodes with this secret are admitted without a token.
    pub secret: Option<ClusterSecret>,
    /// How long a member must be unreachable before it is replaced by a new node that has the same
    /// address and the cluster secret.
    pub replace_after: Duration,
    /// The cluster ID in the settings. Claims from other clusters are then ignored.
    pub cluster: Option<ClusterId>,
}

/// See [`crate::start()`]. [`Options::new`] gives the defaults.
#[derive(Clone)]
pub struct Options {
    /// Created if missing.
    pub data_dir: PathBuf,
    pub engine: Engine,
    /// A snapshot is made after this many entries.
    pub snapshot_every_entries: u64,
    /// A snapshot is made after this many bytes of log.
    pub snapshot_every_bytes: u64,
    /// Size of a log segment, which is also the granularity at which the log shrinks.
    pub log_segment_bytes: u64,
    /// Commands are rejected below this much free space, so that a log write never fails because
    /// the disk is full.
    pub disk_reserve_bytes: u64,
    /// How long a command may wait for its commit.
    pub propose_timeout: Duration,
    /// The clock for entry timestamps.
    pub clock: Clock,
    /// The log's disk. Replaced in fault tests.
    pub log_disk: Arc<dyn Disk>,
    pub timing: Timing,
    pub peering: Peering,
    /// The newest cluster version that the binary supports. Overridden in upgrade tests.
    pub level: u32,
    /// The binary's release and commit, shown in the cluster status.
    pub version: String,
}

impl Options {
    #[must_use]
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        Self {
            data_dir: data_dir.into(),
            engine: Engine::Sled { cache_bytes: 64 * 1024 * 1024 },
            snapshot_every_entries: 100_000,
            snapshot_every_bytes: 64 * 1024 * 1024,
            log_segment_bytes: 16 * 1024 * 1024,
            disk_reserve_bytes: 256 * 1024 * 1024,
            propose_timeout: Duration::from_secs(5),
            clock: system_clock(),
            log_disk: Arc::new(RealDisk),
            timing: Timing::default(),
            peering: Peering::Alone,
            level: LEVEL,
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }
}
