//! Raft consensus. A *command* becomes an *entry* in a durable, replicated log, and every node
//! applies the entries to produce the same *state*. Objects too large for the log are *blobs*.
//!
//! [`start()`] starts a node and returns a [`Handle`]. [`Handle::propose`] is the only way to
//! change the replicated state; it returns once the entry is durable on a quorum and applied
//! locally. The log is the source of truth. The state store is a cache of the latest snapshot plus
//! the log, and is rebuilt from them whenever it cannot be trusted.
//!
//! This crate must not depend on the meaning of commands (`kedge-state`), on how bytes are
//! persisted (`kedge-storage`) or sent to peers (`kedge-peer`), or on HTTP, images or actors. Only
//! `consensus` refers to the consensus engine, and the engine's generic types do not leave this
//! crate.

pub mod limits;
pub mod options;

pub mod blobs;
pub mod errors;
pub mod handle;
pub mod identity;
pub mod join;
pub mod offline;
pub mod simulation;
pub mod status;

mod first_start;
mod new_id;
mod rejoin;
mod start;

mod inner;

mod entries;
mod events;
mod leadership;
mod lifecycle;
mod propose;
mod questions;
mod read_set;
mod reads;
mod server;

mod consensus;
mod membership;

mod blocking;
mod disk;
mod holds;
mod origin;
mod stall;
mod storage;

pub use consensus::snapshot::SnapshotError;
pub use errors::{
    GetBlobError, ProposeError, PutBlobError, ShutdownError, SnapshotNowError, StartError,
    StoppedError, TransferError, Unavailable,
};
pub use events::Change;
pub use handle::{Handle, Metrics, Report};
pub use identity::identity_of;
pub use join::{JoinClusterError, JoinOptions, cluster_of, join};
pub use kedge_model::cluster::is_node_name;
pub use kedge_model::tokens::NodeId;
pub use kedge_peer::rpc::book::is_address;
pub use kedge_peer::rpc::join::identity_at;
pub use kedge_peer::rpc::meet::{
    ClusterSecret, DiscoveryListener, MeetError, Meeting, Question, ServeMeet, Standing, meet,
    name_list,
};
pub use kedge_peer::{ClusterId, Identity};
pub use membership::admission::AdmissionError;
pub use membership::departure::{DepartureError, IsDeparting};
pub use membership::removal::{Removal, removal_of};
pub use options::{Engine, Options, PeerOptions, Peering, Timing};
pub use origin::{mark_drill, replaces_cluster};
pub use questions::NodeQueryHandler;
pub use read_set::ReadSet;
pub use rejoin::rejoin;
pub use start::start;
