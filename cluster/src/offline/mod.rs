//! Backup, restore, quorum recovery and inspection of data directories.
//!
//! [`backup`] streams a consistent backup of a running node. [`restore`] and [`recover`] start a
//! new *history*: a new cluster with a new log. The new history has a new cluster ID, so that no
//! node, certificate or token of the old cluster is accepted. Its log starts far past the last
//! index, so that IDs derived from log indexes stay unique. [`inspect`] is read-only.
//!
//! Nothing here runs the consensus engine.

mod directory;
mod disk;
mod errors;
mod history;

pub mod backup;
pub mod inspect;
pub mod recover;
pub mod restore;

pub use errors::{BackupError, OfflineError};
