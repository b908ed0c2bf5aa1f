//! Agreement: commands become entries of a replicated, durable log, and entries become state, the
//! same on every node.
//!
//! [`start()`] brings a node up and gives a [`Handle`]. [`Handle::propose`] is the only way in which
//! the replicated state changes; it answers after the entry is durable on a majority and applied
//! here. The log is the truth. The state store is a cache of the newest snapshot and the log, and
//! is rebuilt from them whenever it cannot be trusted.
//!
//! This crate must not know what a command does (that is `kedge-state`), how bytes survive (that
//! is `kedge-storage`) or get to a peer (`kedge-peer`), nor anything of HTTP, images or actors. Only
//! `consensus` names the consensus engine, and nothing generic of it leaves this crate.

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
    ClusterSecret, MeetError, Meeting, Question, ServeMeet, Standing, Waiting, meet, name_list,
};
pub use kedge_peer::{ClusterId, Identity};
pub use membership::admission::AdmissionError;
pub use membership::removal::{Removal, removal_of};
pub use options::{Engine, Options, PeerOptions, Peering, Timing};
pub use origin::{mark_drill, takes_place_of};
pub use questions::Answers;
pub use rejoin::rejoin;
pub use start::start;
