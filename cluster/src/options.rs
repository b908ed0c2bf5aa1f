//! How a node's consensus is set up.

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

/// Tells the time: milliseconds since 1970-01-01T00:00:00Z. A function, so that tests bring their
/// own.
pub type Clock = Arc<dyn Fn() -> i64 + Send + Sync>;

/// The clock of the machine.
#[must_use]
pub fn system_clock() -> Clock {
    Arc::new(|| {
        // A clock before 1970 is broken; the epoch is the least wrong answer.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}

/// Which engine holds the state. Both are rebuilt from snapshot and log when they lag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    /// On disk.
    Sled {
        /// Bytes of pages kept in memory; the process uses about 1.3 times as much.
        cache_bytes: u64,
    },
    /// In memory: rebuilt from snapshot and log at every start.
    Memory,
}

/// Heartbeats and elections.
///
/// A dead leader is noticed after its lease (the longest election timeout) and replaced after one
/// election timeout more. Shorter times replace it sooner, and depose leaders on loaded machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// Time between two signs of life of a leader, in milliseconds.
    pub heartbeat_ms: u64,
    /// A peer that hears nothing for a random time between these two, in milliseconds, stands for
    /// election.
    pub election_ms: (u64, u64),
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 200, election_ms: (400, 800) }
    }
}

/// How a node meets its peers.
#[derive(Clone)]
pub enum Peering {
    /// Not at all: a cluster of one that nobody can join.
    Alone,
    /// Over mutual TLS.
    Listen(PeerOptions),
    /// Through a transport of the caller's: for simulations. The node with the smallest number
    /// forms the cluster of all `members`.
    Virtual {
        /// Who this node is.
        identity: Identity,
        /// The way to the others.
        transport: Arc<dyn Transport>,
        /// The first voters, this node with them.
        members: Vec<NodeId>,
        /// True if this ID has never run. Stands in for the join of a real node.
        is_first_start: bool,
    },
}

/// See [`Peering::Listen`].
#[derive(Debug, Clone)]
pub struct PeerOptions {
    /// Where to listen; port 0 takes a free one.
    pub listen: SocketAddr,
    /// `host:port` under which peers reach this node; the listening address when it is empty.
    pub advertise: String,
    /// For people; empty gives `node-<number>`.
    pub name: String,
    /// Addresses to try when no known one answers.
    pub seeds: Vec<String>,
    /// Nodes that know it are let in without a token.
    pub secret: Option<ClusterSecret>,
    /// A new node that knows the secret takes the place of the member at its address after so long a silence.
    pub replace_after: Duration,
    /// The cluster that the settings name; callers of another one are not believed then.
    pub cluster: Option<ClusterId>,
}

/// See [`crate::start()`]. [`Options::new`] gives the defaults.
#[derive(Clone)]
pub struct Options {
    /// The data folder; made when it is missing.
    pub data_dir: PathBuf,
    /// Where the state lives.
    pub engine: Engine,
    /// A snapshot is made after this many entries.
    pub snapshot_every_entries: u64,
    /// A snapshot is made after this many bytes of log.
    pub snapshot_every_bytes: u64,
    /// Size of one file of the log, which is also the grain in which the log shrinks.
    pub log_segment_bytes: u64,
    /// Commands are refused while the data folder's disk has fewer free bytes than this, so that
    /// the log itself never meets a full disk.
    pub disk_reserve_bytes: u64,
    /// How long a command may wait for its commit.
    pub propose_timeout: Duration,
    /// The time put into entries.
    pub clock: Clock,
    /// The disk under the log; another one in fault tests.
    pub log_disk: Arc<dyn Disk>,
    /// Heartbeats and elections.
    pub timing: Timing,
    /// The peers.
    pub peering: Peering,
    /// Newest cluster version the program knows; another one in tests of upgrades.
    pub level: u32,
    /// Release and commit of the program, shown in the cluster status.
    pub version: String,
}

impl Options {
    /// The defaults for a data folder.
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
