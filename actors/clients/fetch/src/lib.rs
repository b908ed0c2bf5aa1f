//! Downloads vulnerability feeds, builds generations from them with `kedge-feeds`, and stores them.
//!
//! A *feed* (or *driver*) consists of *documents*, which are read from the upstream, a *mirror* or
//! a local directory. A *sync* (`sync`) fetches the documents into a cache and builds a *segment*
//! from each one that changed. The segments of all feeds form a *generation*, which `store` keeps
//! on disk. `bundle` packs a generation into one signed file for offline use, and `shared`
//! publishes and reads a signed copy for many consumers.
//!
//! Used by both the CLI (`kedgectl db …`) and the node's feed sync actor. This crate does no
//! matching and does not decide when to fetch: callers own the clock and use [`schedule`].

pub mod limits;

mod endpoints;
pub mod location;
pub mod maven;
pub mod options;
pub mod schedule;
mod token;

mod cache;
mod http;
mod lock;
mod rate_limit;
mod site;

mod changes;
mod content;
mod directory;
mod early;
mod extras;
mod fetcher;
mod lists;
mod nvd;
mod pages;
mod records;
mod referenced;
mod releases;
mod single;
mod successor;
mod tuf;

mod guard;
mod threads;

pub mod bundle;
mod draft;
pub mod file;
mod on_demand;
mod outcome;
mod remarks;
pub mod shared;
pub mod store;
pub mod sync;

pub use draft::Draft;
pub use file::{FileReader, VerifyError, check_replacement, open_file, open_segment, segment_name};
pub use location::Location;
pub use lock::FileLock;
pub use nvd::latest::PrefetchedChanges;
pub use on_demand::OnDemand;
pub use options::{Connection, NvdSelection, Options, PublicCopyUse};
pub use outcome::{
    DocumentResult, DocumentState, DriverResult, DriverState, FeedProgress, Stage, SyncOutcome,
};
pub use store::{LocalStore, StoreError};
pub use sync::{FeedSync, SyncError, sync};
pub use token::Token;

#[cfg(test)]
mod fetcher_tests;
#[cfg(test)]
#[path = "../tests/it/server.rs"]
mod server;
