//! Durable storage: the key-value interface and its two engines, the Raft log, content-addressed
//! blobs, the value codec, encrypted secrets and the data directory.
//!
//! Acknowledged writes are stored in [`log`]. The key-value store can be rebuilt from a snapshot
//! and the log, so it may be discarded at any time. Anything larger than
//! [`limits::VALUE_BYTES_MAX`] is a blob. *Durable* means that the data survives a power failure.
//!
//! This crate must not interpret the bytes: entities, commands, policies, product rules and peers
//! do not belong here. It has no async code and its calls block, so callers must not run it on the
//! threads of their async runtime.

pub mod limits;

pub mod codec;
pub mod keyspaces;
pub mod kv;
pub mod memory;
pub mod sled;
pub mod write_behind;

pub mod blobs;
pub mod log;
pub mod secrets;

pub mod data_dir;
pub mod private_files;

pub mod failpoint;

mod files;
pub use files::{is_disk_full, sync_dir};
