//! The replicated state machine: a function from the Raft log to rows, and queries over those rows.
//!
//! An *entry* is one command in the log, with its time and caller. A *row* is one stored value, and
//! a *keyspace* holds the rows or index entries of one kind. A *view* gives read access to the
//! rows. A *rejection* is the normal result of an invalid command, and discards the command's
//! writes. *The contract* is Anchore's REST API. A *cluster without a version* has not stored a
//! cluster version yet, and counts as version 1.
//!
//! `apply` is synchronous and deterministic. The time, random bytes and caller are part of the
//! entry, so the same log produces the same bytes on every peer. `apply` must not read a clock,
//! generate random numbers, read the environment or iterate over an unordered collection.
//!
//! Only the consensus layer calls [`apply()`]. Any code with a view can call [`query`]. `row`
//! defines the keys and row encodings, and most other modules hold the commands and queries of one
//! entity.

pub mod access;
pub mod action_plan;
pub mod admission;
pub mod alert;
pub mod annotation;
pub mod application;
pub mod apply;
pub mod archive;
pub mod audit;
pub mod backup;
pub mod codec;
pub mod correction;
pub mod day;
pub mod exception;
pub mod feed_sync;
pub mod group;
pub mod import;
pub mod integration;
pub mod inventory;
pub mod key;
pub mod lifecycle;
pub mod notification;
pub mod own_role;
pub mod provider;

pub(crate) mod progress;
pub mod query;
pub mod reach;
pub mod relationship;
pub mod report;
pub mod revocation;
pub mod role;
pub mod row;
pub mod scan;
pub mod schedule;
pub mod session;
pub mod source;
pub mod stig;
pub mod subscription;

pub use apply::{Applied, Applier, apply, is_remembered};
pub use codec::{decode_entry, decode_outcome, encode_entry, encode_outcome};
