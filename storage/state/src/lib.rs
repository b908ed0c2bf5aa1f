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
//! Only the consensus layer calls [`apply()`], which dispatches each command to the module of its
//! entity. That module holds the entity's changes and its queries. `row` defines the keys and row
//! encodings.
//!
//! Any code can run a query on any view: the store, a transaction or a snapshot. A query fails only
//! if the store fails or a row cannot be decoded; a missing row is `None` or an empty list.

pub mod access;
pub mod account;
pub mod action_plan;
pub mod administrator;
pub mod admission;
pub mod alert;
pub mod annotation;
pub mod application;
pub mod apply;
pub mod approval;
pub mod archive;
pub mod audit;
pub mod authority;
pub mod backup;
pub mod blobs;
pub mod build;
pub mod clock;
pub mod codec;
pub mod correction;
pub mod day;
pub mod decision;
pub mod driver;
pub mod evaluation;
pub mod event;
pub mod exception;
pub mod exposure;
pub mod feed;
pub mod feed_sync;
pub mod first_seen;
pub mod group;
pub mod history;
pub mod image;
pub mod import;
pub mod integration;
pub mod inventory;
pub mod job;
pub mod key;
pub mod ledger;
pub mod lifecycle;
mod limited_user;
pub mod listing;
pub mod loss;
pub mod node;
pub mod notification;
pub mod own_role;
pub mod parameter;
pub mod policy;
pub(crate) mod progress;
pub mod provider;
mod prune;
pub mod reach;
mod refresh;
pub mod registry;
pub mod relationship;
pub mod report;
pub mod request;
pub mod retention;
pub mod revocation;
pub mod role;
pub mod row;
pub mod scan;
pub mod schedule;
pub mod session;
pub mod signature;
pub mod source;
pub mod stig;
pub mod subscription;
pub mod tag;
pub mod team;
pub mod team_role;
pub mod ticket;
pub mod token;
pub mod triage;
pub mod trust;
pub mod usage;
pub mod user;
pub mod verdict;
pub mod version;
pub mod vex;
pub mod waiver;
pub mod worker;

pub use apply::{Applied, Applier, apply, is_remembered};
pub use codec::{decode_entry, decode_outcome, encode_entry, encode_outcome};
pub use kedge_storage::kv::View;
