//! Stores files outside the cluster, in a directory or an S3-compatible bucket.
//!
//! A [`Store`] writes files atomically, and lists, reads and deletes them. It dispatches to the
//! `directory` or `s3` backend. This crate must not know what the files contain, when they are
//! written or how long they are retained.

pub mod limits;
pub mod options;

mod directory;
mod s3;
mod store;

pub use options::Options;
pub use store::{Chunks, Entry, Error, Store};
