//! Wraps the consensus *engine*. This is the only module that refers to openraft
//! (docs/decisions/002-openraft.md). The rest of the crate uses [`Consensus`] and plain
//! types, so upgrading or replacing the engine changes only this directory.
//!
//! `log`, `machine` and `network` implement the engine's log storage, state machine and transport.
//! `batching` submits commands, `store` applies them, and `compaction` schedules snapshots.
//! `record` and `message` define the disk and wire formats.
//!
//! All of the engine's generics are instantiated here, which costs about 100 CPU-seconds in a
//! release build. No generic type may leave this module.

mod batching;
mod command;
mod compaction;
mod cut;
mod digest;
mod encoding;
mod errors;
mod held;
mod log;
mod machine;
mod membership;
mod message;
mod network;
pub(crate) mod offline;
mod receive;
mod record;
mod revisions;
pub(crate) mod row_log;
#[cfg(feature = "sim")]
mod runtime;
mod serve;
pub(crate) mod snapshot;
mod status;
mod store;

#[cfg(test)]
mod suite;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kedge_model::command::Outcome;
use kedge_model::tokens::NodeId;
use kedge_peer::Identity;
use kedge_peer::rpc::Transport;
use kedge_storage::log::Log;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{Fatal, InitializeError, LinearizableReadError, RaftError};
use openraft::{Instant as _, Raft, RaftMetrics, ReadPolicy, SnapshotPolicy};
use tokio::sync::{Mutex, mpsc};

pub(crate) use batching::ProposalPermits;
pub(crate) use command::CommandBytes;
pub(crate) use compaction::Compaction;
pub(crate) use errors::{EngineError, MakeSnapshotError};
pub(crate) use membership::Members;
pub(crate) use status::Status;
pub(crate) use store::StateStore;

use self::log::LogStore;
use crate::blocking::blocking;
use crate::events::Events;
use crate::holds::Holds;
use crate::identity::FIRST_NODE;
use crate::limits::{LOG_FOR_FOLLOWERS_BYTES_MAX, SNAPSHOT_REGISTER_TIMEOUT};
use crate::options::Timing;
use batching::Batching;
use errors::{explain, leader_of};
use held::AwaitedCommits;
use machine::Machine;
use network::Network;
use receive::Incoming;

/// A guard held by each engine component. The files may be closed once all guards are dropped.
pub(crate) type InUse = mpsc::Sender<()>;

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The engine's own entries have no result.
    Nothing,
    Outcome(Outcome),
}

#[cfg(feature = "sim")]
impl Reply {
    const fn outcome(&self) -> Option<&Outcome> {
        match self {
            Self::Nothing => None,
            Self::Outcome(outcome) => Some(outcome),
        }
    }
}

/// A node's peer address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PeerAddress {
    /// `host:port`; empty while there are no peers.
    pub(crate) address: String,
}

// The engine deprecates the default runtime's path in favor of a separate crate; the type is the
// same.
#[allow(deprecated, reason = "the macro's default")]
mod types {
    #[cfg(not(feature = "sim"))]
    type Runtime = openraft::impls::TokioRuntime;
    #[cfg(feature = "sim")]
    use super::runtime::Runtime;

    openraft::declare_raft_types!(
        pub(crate) TypeConfig:
            D = super::CommandBytes,
            R = super::Reply,
            NodeId = u64,
            Node = super::PeerAddress,
            AsyncRuntime = Runtime,
    );
}

use openraft::type_config::alias;
pub(crate) use types::TypeConfig;

type LogIdOf = alias::LogIdOf<TypeConfig>;
type LeaderIdOf = alias::LeaderIdOf<TypeConfig>;
type VoteOf = alias::VoteOf<TypeConfig>;
type EntryOf = alias::EntryOf<TypeConfig>;
type PayloadOf = alias::EntryPayloadOf<TypeConfig>;
type MembershipOf = openraft::Membership<u64, PeerAddress>;
type StoredMembershipOf = alias::StoredMembershipOf<TypeConfig>;
type SnapshotMetaOf = alias::SnapshotMetaOf<TypeConfig>;
type SnapshotOf = alias::SnapshotOf<TypeConfig, snapshot::SnapshotFile>;
type EngineMetrics = RaftMetrics<TypeConfig>;

pub(crate) struct Consensus {
    raft: Raft<TypeConfig, Machine>,
    batching: Batching,
    store: Arc<StateStore>,
    log: Arc<Log>,
    appended_bytes: Arc<AtomicU64>,
    making_snapshot: Mutex<()>,
    // The highest index for which a purge was requested.
    purge_requested: AtomicU64,
    incoming: Incoming,
    cut_off_after: Duration,
    awaited: Arc<AwaitedCommits>,
}

/// The inputs of [`Consensus::start`].
pub(crate) struct Parts {
    pub(crate) identity: Identity,
    pub(crate) log: Arc<Log>,
    pub(crate) store: Arc<StateStore>,
    pub(crate) events: Events,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) timing: Timing,
    /// Indicates whether the log's disk is hung.
    pub(crate) holds: Arc<Holds>,
}

impl fmt::Debug for Consensus {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Consensus").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl Consensus {
    /// Starts the engine. The returned receiver closes when the engine has released the log and the
    /// state, after [`Consensus::stop`].
    ///
    /// # Errors
    /// Fails if the log and the state are inconsistent, or storage fails.
    pub(crate) async fn start(parts: Parts) -> Result<(Self, mpsc::Receiver<()>), EngineError> {
        let Parts { identity, log, store, events, transport, timing, holds } = parts;
        let stopped = |error: &dyn fmt::Display| EngineError::Stopped(error.to_string());
        let (in_use, release) = mpsc::channel(1);
        let machine = Machine::new(Arc::clone(&store), events, in_use.clone())
            .map_err(|error| stopped(&error))?;
        let log_store = LogStore::new(Arc::clone(&log), in_use);
        let appended_bytes = log_store.byte_counter();
        let config = openraft::Config {
            cluster_name: identity.cluster.to_string(),
            heartbeat_interval: timing.heartbeat_ms,
            election_timeout_min: timing.election_ms.0,
            election_timeout_max: timing.election_ms.1,
            enable_pre_vote: Some(true),
            // A leader that receives no responses pauses its heartbeats. Followers that can still
            // receive the heartbeats can then elect another leader.
            quorum_loss_probe_interval: Some(3 * timing.election_ms.1),
            // A restarted leader does not know which entries were committed. Its state may be
            // behind, and a power failure may have removed entries from its log that a quorum has.
            // The node must therefore win an election in a new term.
            enable_leader_restore: Some(false),
            // `compaction` controls both snapshots and purging. The engine's policy would purge up
            // to the latest snapshot and treat a full disk as fatal.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            ..openraft::Config::default()
        };
        let config = config.validate().map_err(|error| stopped(&error))?;
        let node = identity.node.0;
        let awaited = Arc::new(AwaitedCommits::default());
        let network = Network::new(transport, Arc::clone(&awaited), holds);
        let raft = Raft::new(node, Arc::new(config), network, log_store, machine).await;
        let raft = raft.map_err(|error| match error {
            RaftError::Fatal(fatal) => fatal.into(),
            RaftError::APIError(error) => stopped(&error),
        })?;
        let (making_snapshot, incoming) = (Mutex::new(()), Incoming::default());
        let cut_off_after = Duration::from_millis(2 * timing.election_ms.1);
        let batching = Batching::new(raft.clone());
        let consensus = Self {
            raft,
            batching,
            store,
            log,
            appended_bytes,
            making_snapshot,
            purge_requested: AtomicU64::new(0),
            incoming,
            cut_off_after,
            awaited,
        };
        Ok((consensus, release))
    }

    /// Initializes a cluster of these voters, unless this node already belongs to one.
    pub(crate) async fn form_cluster(&self, voters: &[NodeId]) -> Result<(), EngineError> {
        if self.raft.is_initialized().await? {
            return Ok(());
        }
        let members: BTreeMap<u64, PeerAddress> =
            voters.iter().map(|node| (node.0, PeerAddress::default())).collect();
        match self.raft.initialize(members).await {
            // A concurrent initialization counts as success.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(
                error @ (InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_)),
            )) => Err(EngineError::Stopped(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(fatal.into()),
        }
    }

    /// Waits until a sole voter has applied every entry it acknowledged. Does not wait if the node
    /// has peers, because such a node needs its peers to recover.
    pub(crate) async fn recover(&self) -> Result<(), EngineError> {
        let own = [NodeId(*self.raft.node_id())];
        // The founder is about to form its cluster. Any other node without voters has just joined
        // and will be contacted by its peers.
        let founds = own == [FIRST_NODE];
        let is_alone =
            |status: &Status| status.voters == own || (founds && status.voters.is_empty());
        let is_recovered = |status: &Status| {
            status.committed_index.is_some()
                && status.committed_index >= status.last_index
                && status.applied_index >= status.committed_index
        };
        let status = self.status();
        // A sole voter cannot disrupt another leader, so skip the election timeout.
        if status.voters == [NodeId(*self.raft.node_id())] && status.leader.is_none() {
            self.raft.trigger().elect(false).await?;
        }
        self.wait(|status| !is_alone(status) || is_recovered(status)).await
    }

    /// Writes a command, waits until it is applied locally, and returns its index and outcome.
    /// `room` is released at that point, even if the caller has canceled.
    pub(crate) async fn write(
        &self,
        command: Vec<u8>,
        room: ProposalPermits,
    ) -> Result<(u64, Outcome), EngineError> {
        self.batching.write(command, room).await
    }

    /// Confirms leadership with a quorum. Returns the index that must be applied for a read to
    /// include every write acknowledged before this call.
    pub(crate) async fn read_index(&self) -> Result<u64, EngineError> {
        match self.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => Ok(read.index()),
            Err(RaftError::Fatal(fatal)) => Err(fatal.into()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(EngineError::NotLeader { leader: leader_of(&forward) })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(EngineError::NoQuorum)
            }
        }
    }

    /// Records that a follower was just given this commit index and is waiting to apply it.
    pub(crate) fn await_commit(&self, follower: NodeId, index: u64) {
        self.awaited.await_commit(follower, index);
    }

    /// Waits until the entry at `index` is applied.
    pub(crate) async fn wait_applied(&self, index: u64) -> Result<(), EngineError> {
        if self.store.applied().0.is_some_and(|applied| applied.id.index >= index) {
            return Ok(());
        }
        self.wait(|status| status.applied_index >= Some(index)).await
    }

    pub(crate) fn status(&self) -> Status {
        Status::from(&*self.raft.metrics().borrow_watched())
    }

    /// Returns the leader known to this node.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.raft.metrics().borrow_watched().current_leader.map(NodeId)
    }

    /// Returns true if this node considers itself the leader but has had no quorum response for
    /// long enough that another leader may have been elected.
    pub(crate) fn is_cut_off(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let silent = metrics.last_quorum_acked.as_ref().map(|acked| acked.elapsed());
        // Fast path: this runs for every command.
        if silent.is_none_or(|silent| silent <= self.cut_off_after) {
            return false;
        }
        let is_alone = metrics.membership_config.voter_ids().count() <= 1;
        metrics.current_leader == Some(metrics.id) && !is_alone
    }

    /// Waits until the condition holds. Fails if the engine stops first.
    pub(crate) async fn wait(&self, is_met: impl Fn(&Status) -> bool) -> Result<(), EngineError> {
        let mut metrics = self.raft.metrics();
        loop {
            let status = Status::from(&*metrics.borrow_and_update());
            if let Some(failure) = status.failure {
                return Err(EngineError::Stopped(failure));
            }
            if is_met(&status) {
                return Ok(());
            }
            if metrics.changed().await.is_err() {
                return Err(EngineError::from(Fatal::Stopped));
            }
        }
    }

    /// Waits for the engine to fail and returns the reason, or `None` after a deliberate stop. Does
    /// not keep the engine alive.
    pub(crate) fn failure(&self) -> impl Future<Output = Option<String>> + Send + 'static {
        let mut metrics = self.raft.metrics();
        async move {
            loop {
                let running = metrics.borrow_and_update().running_state.clone();
                match running {
                    Ok(()) => {}
                    Err(Fatal::Stopped) => return None,
                    Err(fatal) => return Some(explain(&fatal)),
                }

                // The engine publishes every reason for stopping, except a panic.
                if metrics.changed().await.is_err() {
                    return Some(explain(&Fatal::Panicked));
                }
            }
        }
    }

    /// Snapshots the applied state, registers the snapshot with the engine and returns its index.
    /// Reuses the latest snapshot if nothing was applied since. A write failure does not stop the
    /// engine.
    pub(crate) async fn make_snapshot(&self) -> Result<u64, MakeSnapshotError> {
        let _alone = self.making_snapshot.lock().await;
        let applied = self.store.applied().0;
        let newest = self.store.folder().newest();
        let index = match newest {
            Some(newest) if newest.header.applied == applied => newest.index(),
            Some(_) | None => {
                let store = Arc::clone(&self.store);
                let made = blocking(move || store.make_snapshot()).await;
                let made = made.map_err(|error| EngineError::Stopped(error.to_string()))??;
                let index = made.index();
                self.store.prepare(made);
                index
            }
        };
        // The engine ignores the trigger while it builds its own snapshot for a lagging follower.
        // That snapshot may be older than `index`, so trigger again until the index is reached.
        while self.status().snapshot_index < index {
            self.raft.trigger().snapshot().await.map_err(EngineError::from)?;
            let noticed = self.wait(|status| status.snapshot_index >= index);
            if let Ok(noticed) = tokio::time::timeout(SNAPSHOT_REGISTER_TIMEOUT, noticed).await {
                noticed?;
            }
        }
        Ok(index.unwrap_or(0))
    }

    /// Purges the log up to the older retained snapshot, except for entries that a follower needs.
    /// Without this exception, a follower that installs a snapshot would find the following entries
    /// purged and would need another snapshot.
    pub(crate) async fn purge_covered(&self) -> Result<(), EngineError> {
        let Some(mut upto) = self.store.folder().purgeable_index() else { return Ok(()) };
        if self.log.disk_bytes() < LOG_FOR_FOLLOWERS_BYTES_MAX {
            let members = self.members();
            let matched = self.matched();
            let own = NodeId(*self.raft.node_id());
            let leads = self.leader() == Some(own);
            let others =
                members.voters.iter().chain(&members.learners).filter(|node| **node != own);
            for node in others.filter(|_| leads) {
                upto = upto.min(matched.get(node).copied().unwrap_or(0));
            }
        }
        // Request each purge only once. The engine defers a purge while a follower reads the
        // affected entries, and every request wakes the requesting task again.
        let requested = self.purge_requested.fetch_max(upto, Ordering::Relaxed);
        if requested < upto && self.status().purged_index < Some(upto) {
            self.raft.trigger().purge_log(upto).await?;
        }
        Ok(())
    }

    /// Bytes appended to the log since this process started.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Relaxed)
    }

    #[cfg(test)]
    pub(crate) async fn request_panic(&self) {
        self.raft.external_request(|_| panic!("on purpose")).await.unwrap();
    }

    /// Stops the engine. Acknowledged writes are already durable.
    pub(crate) async fn stop(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(%error, "consensus engine did not stop cleanly");
        }
    }
}
