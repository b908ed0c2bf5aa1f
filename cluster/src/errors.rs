//! The crate's public errors.

use std::io;
use std::time::Duration;

use kedge_model::rejection::Rejection;
use kedge_model::tokens::NodeId;
use kedge_peer::ClusterId;
use kedge_peer::pki::CredentialsError;
use kedge_peer::rpc::tls::TlsError;
use kedge_storage::blobs::{BlobDigest, BlobError};
use kedge_storage::codec::CodecError;
use kedge_storage::data_dir::DataDirError;
use kedge_storage::kv::KvError;
use kedge_storage::log::LogError;
use kedge_storage::secrets::SecretError;
use thiserror::Error;
use tokio::task::JoinError;

use crate::consensus::snapshot::SnapshotError;
use crate::consensus::{EngineError, MakeSnapshotError};
use crate::identity::IdentityError;
use crate::membership::admission::AdmissionError;
use crate::membership::removal::Removal;

/// Retry delay for clients during an election.
const RETRY_ELECTION: Duration = Duration::from_secs(1);
/// Retry delay when too many proposals are pending.
const RETRY_OVERLOAD: Duration = Duration::from_millis(200);
/// Retry delay when an operator must act, such as for a full disk.
const RETRY_DISK: Duration = Duration::from_secs(10);

/// The hint for a lost quorum.
pub(crate) const QUORUM_WAY_OUT: &str = "start the unreachable voters or repair the network; run kedge recover only if a majority \
     is permanently lost and no other node has a quorum";

/// A command did not take effect, or its outcome is unknown.
#[derive(Debug, Error)]
pub enum ProposeError {
    /// The command was applied and rejected. A retry gives the same result.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// A temporary failure. The same request ID may be proposed again.
    #[error("the cluster is not accepting writes: {reason}")]
    Unavailable { reason: Unavailable, retry_after: Duration },
    /// The entry exceeds [`ENTRY_BYTES_MAX`](crate::limits::ENTRY_BYTES_MAX). Large data belongs in
    /// a blob.
    #[error("command is {bytes} bytes (limit: {limit})")]
    TooLarge {
        /// The encoded size.
        bytes: usize,
        limit: usize,
    },
    #[error(transparent)]
    Encode(#[from] CodecError),
    #[error("cannot generate random bytes for a command: {0}")]
    Random(getrandom::Error),
    #[error("the node has stopped: {0}")]
    Stopped(String),
}

/// See [`ProposeError::Unavailable`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unavailable {
    /// No leader is known; nothing was written.
    #[error("there is no leader")]
    NoLeader,
    /// Another node is the leader; nothing was written.
    #[error("the leader is {leader}, not this node")]
    NotLeader { leader: NodeId },
    #[error("no majority of the voters is reachable; {QUORUM_WAY_OUT}")]
    NoQuorum,
    /// Leadership changed; the outcome is unknown.
    #[error("leadership changed; the outcome is unknown")]
    LeaderChanged,
    /// The command was not committed in time; it may still take effect.
    #[error("the command was not committed in time; the outcome is unknown")]
    Timeout,
    /// Too many commands are waiting; nothing was written.
    #[error("too many commands are waiting to be committed")]
    Overloaded,
    /// The disk of the leader is nearly full; nothing was written.
    #[error("the disk of the leader, {node}, is nearly full")]
    PeerDiskFull { node: NodeId },
    /// This node has not yet applied writes that were acknowledged elsewhere.
    #[error("this node is behind the cluster")]
    Behind,
    /// This node has just created a cluster, but nodes of another cluster contact it as their
    /// member. Most likely its disk is not mounted. Nothing was written.
    #[error(
        "nodes of cluster {cluster} expect this node to be their {node}, but it has just started a new \
         cluster in an empty data directory; mount its disk and restart it, remove {node} from that cluster \
         (kedgectl cluster remove), or confirm the new cluster with --cluster-id {own}"
    )]
    OtherCluster {
        /// The other cluster.
        cluster: ClusterId,
        /// This node's ID in the other cluster.
        node: NodeId,
        /// This node's cluster.
        own: ClusterId,
    },
    /// The disk is nearly full; nothing was written.
    #[error("less than {reserve_bytes} bytes are free on the disk of the data directory")]
    DiskFull { reserve_bytes: u64 },
}

impl Unavailable {
    /// Returns true if the command may have taken effect. Propose it again with the same request ID
    /// to find out.
    #[must_use]
    pub const fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::LeaderChanged | Self::Timeout => true,
            Self::NoLeader
            | Self::NotLeader { .. }
            | Self::NoQuorum
            | Self::Overloaded
            | Self::PeerDiskFull { .. }
            | Self::Behind
            | Self::OtherCluster { .. }
            | Self::DiskFull { .. } => false,
        }
    }

    const fn retry_after(&self) -> Duration {
        match self {
            Self::Overloaded => RETRY_OVERLOAD,
            Self::DiskFull { .. } | Self::PeerDiskFull { .. } | Self::OtherCluster { .. } => {
                RETRY_DISK
            }
            Self::NoLeader
            | Self::NotLeader { .. }
            | Self::NoQuorum
            | Self::LeaderChanged
            | Self::Behind
            | Self::Timeout => RETRY_ELECTION,
        }
    }
}

impl From<Unavailable> for ProposeError {
    fn from(reason: Unavailable) -> Self {
        let retry_after = reason.retry_after();
        Self::Unavailable { reason, retry_after }
    }
}

impl From<EngineError> for ProposeError {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::NotLeader { leader: Some(leader) } => {
                Unavailable::NotLeader { leader }.into()
            }
            EngineError::NotLeader { leader: None } => Unavailable::NoLeader.into(),
            EngineError::NoQuorum => Unavailable::NoQuorum.into(),
            EngineError::Unknown { leader: _ } => Unavailable::LeaderChanged.into(),
            EngineError::Refused(reason) | EngineError::Stopped(reason) => Self::Stopped(reason),
        }
    }
}

/// A blob has too few replicas to be referenced.
#[derive(Debug, Error)]
pub enum PutBlobError {
    #[error(transparent)]
    Local(#[from] BlobError),
    #[error("the blob reached only {copies} of the {needed} required nodes")]
    NoQuorum {
        /// Existing replicas, including this node's.
        copies: usize,
        needed: usize,
    },
    #[error("the node has stopped: {0}")]
    Stopped(String),
}

#[derive(Debug, Error)]
pub enum GetBlobError {
    /// The local replica is missing or corrupt, and there is no peer to fetch from.
    #[error(transparent)]
    Local(#[from] BlobError),
    /// Every peer has reported that it does not have the blob.
    #[error("blob {digest} is lost: no node has it")]
    Lost { digest: BlobDigest },
    #[error("blob {digest} is not on any reachable node: {reason}")]
    Unavailable {
        digest: BlobDigest,
        /// The peers' errors.
        reason: String,
    },
    #[error("the node has stopped: {0}")]
    Stopped(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TransferError {
    #[error("there is no leader to transfer leadership from")]
    NoLeader,
    #[error("the leader, {leader}, did not transfer leadership: {reason}")]
    Refused { leader: NodeId, reason: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the node has stopped: {0}")]
pub struct StoppedError(pub String);

#[derive(Debug, Error)]
pub enum SnapshotNowError {
    /// The snapshot could not be written; the node keeps running.
    #[error(transparent)]
    Write(#[from] SnapshotError),
    #[error("the node has stopped: {0}")]
    Stopped(String),
}

/// An unclean shutdown. Acknowledged writes are still in the log.
#[derive(Debug, Error)]
pub enum ShutdownError {
    #[error("cannot flush the log: {0}")]
    Log(#[from] LogError),
    /// The state store could not be closed; it will be rebuilt at the next start.
    #[error("cannot close the state store: {0}")]
    Store(#[from] KvError),
    #[error("a task failed while the node was stopping: {0}")]
    Task(#[from] JoinError),
}

/// A startup failure. Existing data is unchanged, except that corrupt files may have been renamed.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] KvError),
    #[error(transparent)]
    Blobs(#[from] BlobError),
    /// Peers are in contact with another process that uses this node ID, most likely from a copy of
    /// this data directory.
    #[error(
        "another process is running as {node} and is in contact with its peers; do not start a copy of a \
         data directory while the original is running"
    )]
    DuplicateNode { node: NodeId },
    #[error("cannot listen for peers on {address}")]
    Listen {
        address: String,
        #[source]
        source: io::Error,
    },
    /// The cluster key.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// This node's key and certificate.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Admission(#[from] AdmissionError),
    /// The state store's metadata is unreadable, or a startup task failed.
    #[error("cannot open the state: {0}")]
    State(#[source] io::Error),
    /// The log begins after the state ends: entries between them are lost on this node.
    #[error(
        "the state ends at entry {state_index}, but the log in {log} begins after entry \
         {purged_index}, and no valid snapshot covers the entries in between; restore a backup, \
         or rejoin this machine under a new node ID"
    )]
    StateLost {
        log: String,
        /// The last index in the state or snapshots; 0 if there are none.
        state_index: u64,
        /// The last purged entry.
        purged_index: u64,
    },
    /// The node has run before, but its log is gone.
    #[error(
        "the Raft log in {log} is empty, so {node} cannot vote under its old ID; in a cluster, \
         replace the node with `kedgectl cluster replace`; if it was the only node, restore a \
         backup"
    )]
    LogLost {
        log: String,
        /// The old ID.
        node: NodeId,
    },
    /// The log ends before entries that the node has applied.
    #[error(
        "the Raft log in {log} ends at entry {last_index}, but the state has applied entry \
         {state_index}, so the node cannot vote under its old ID"
    )]
    LogTruncated {
        log: String,
        /// The last entry of the log or the snapshot.
        last_index: u64,
        /// The last applied entry.
        state_index: u64,
    },
    /// The node is no longer a member of its cluster.
    #[error("{0}")]
    Removed(Removal),
    /// The cluster was finalized to a newer version. This binary would apply entries differently
    /// from its peers.
    #[error(
        "the cluster has version {found}, but this binary supports up to {known}; upgrade kedge"
    )]
    NewerCluster {
        /// The cluster's version.
        found: u32,
        /// The newest version that this binary supports.
        known: u32,
    },
    #[error("the consensus engine did not start: {0}")]
    Consensus(String),
}

impl From<EngineError> for StartError {
    fn from(error: EngineError) -> Self {
        Self::Consensus(error.to_string())
    }
}

impl StartError {
    /// Returns true if the node has lost votes or entries that it acknowledged. With peers it can
    /// [`rejoin`](crate::rejoin()) under a new ID; a single node cannot.
    #[must_use]
    pub fn is_history_lost(&self) -> bool {
        match self {
            Self::LogLost { .. } | Self::LogTruncated { .. } | Self::StateLost { .. } => true,
            Self::Log(error) => {
                matches!(error, LogError::Corrupt { .. } | LogError::MissingSegment { .. })
            }
            Self::Snapshot(error) => error.is_corrupt(),
            Self::DataDir(_)
            | Self::Identity(_)
            | Self::Store(_)
            | Self::Blobs(_)
            | Self::State(_)
            | Self::Listen { .. }
            | Self::DuplicateNode { .. }
            | Self::NewerCluster { .. }
            | Self::Removed(_)
            | Self::Secret(_)
            | Self::Credentials(_)
            | Self::Tls(_)
            | Self::Admission(_)
            | Self::Consensus(_) => false,
        }
    }
}

impl From<EngineError> for StoppedError {
    fn from(error: EngineError) -> Self {
        Self(error.to_string())
    }
}

impl From<EngineError> for SnapshotNowError {
    fn from(error: EngineError) -> Self {
        Self::Stopped(error.to_string())
    }
}

impl From<MakeSnapshotError> for SnapshotNowError {
    fn from(error: MakeSnapshotError) -> Self {
        match error {
            MakeSnapshotError::Write(error) => Self::Write(error),
            MakeSnapshotError::Engine(error) => error.into(),
        }
    }
}
