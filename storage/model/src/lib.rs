//! The data model of the replicated state.
//!
//! - A *row* is a stored record, such as an account, image or job. Large documents are *blobs*,
//!   which rows reference by digest.
//! - A *command* ([`command`]) changes rows. A node, the *proposer*, submits the command. It is
//!   appended to the Raft log in an *entry*, and `kedge-state` applies it on every node.
//! - The result is a response or a *rejection* ([`rejection`]). Commands can also record *events*.
//!   The wording of rejections and events is in [`message`].
//! - `LEVEL` constants are cluster versions. A *cluster without a version* has not stored a cluster
//!   version yet, and counts as version 1.
//! - *The contract* is Anchore's REST API.
//!
//! These types are stored on disk and in the Raft log with a positional encoding, so any change to
//! a field requires a new row version (see `row.rs` in `kedge-state`). This crate does no I/O and
//! reads no clock.

pub mod account;
pub mod action_plan;
pub mod admission;
pub mod alert;
pub mod annotation;
pub mod application;
pub mod approval;
pub mod archive;
pub mod asset;
pub mod audit;
pub mod backup;
pub mod build;
pub mod cluster;
pub mod command;
pub mod correction;
pub mod day;
pub mod deadline;
pub mod decision;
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
pub mod limited_user;
pub mod limits;
pub mod line;
pub mod loss;
pub mod message;
pub mod notification;
pub mod own_role;
pub mod password;
pub mod permission;
pub mod policy;
pub mod provider;
pub mod ticket;
pub mod usage;
pub mod waiver;

pub mod progress;
pub mod reach;
pub mod refresh;
pub mod registry;
pub mod rejection;
pub mod relationship;
pub mod report;
pub mod retention;
pub mod revocation;
pub mod role;
pub mod scan;
pub mod session;
pub mod signature;
pub mod source;
pub mod stig;
pub mod subscription;
pub mod team;
pub mod team_role;
pub mod tokens;
pub mod triage;
pub mod trust;
pub mod uuid;
pub mod verdict;
pub mod vex;
pub mod worker;
