//! Questions to the state, over any view: the store, a transaction, a snapshot.

pub mod account;
pub mod blobs;
pub mod clock;
pub mod cluster;
pub mod evaluation;
pub mod event;
pub mod feed;
pub mod image;
pub mod job;
pub mod listing;
pub mod policy;
pub mod registry;
pub mod request;
pub mod vex;
