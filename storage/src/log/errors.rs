//! Log errors.

use std::io;
use std::path::Path;

use thiserror::Error;

#[derive(Debug, Clone, Error, PartialEq, Eq)]
pub enum LogError {
    /// The disk is full. The log accepts nothing more until it is reopened.
    #[error("disk full while {operation} in log {path}")]
    DiskFull { operation: &'static str, path: String },
    /// The file system failed. The log accepts nothing more until it is reopened.
    #[error("error {operation} in log {path}: {message}")]
    Io { operation: &'static str, path: String, kind: io::ErrorKind, message: String },
    /// Synced data is corrupt. It is never skipped: the node must be rebuilt under a new identity.
    #[error("log segment {segment} is corrupt at byte {offset}: {reason}")]
    Corrupt {
        segment: String,
        /// Byte offset at which the corruption starts.
        offset: u64,
        reason: &'static str,
    },
    /// A segment is missing, and it either lies between other segments or held entries that are
    /// still needed.
    #[error("log segment {sequence} is missing in {path}")]
    MissingSegment { sequence: u64, path: String },
    /// A newer version of kedge wrote the segment.
    #[error("log segment {segment} has format {found}, but this version supports up to {known}")]
    NewerFormat { segment: String, found: u32, known: u32 },
    /// The files belong to another consensus group.
    #[error("log segment {segment} belongs to group {found}, expected {expected}")]
    WrongGroup { segment: String, found: u32, expected: u32 },
    /// An append does not continue the log.
    #[error("appended entry has index {found}, expected {expected}")]
    NotContiguous { expected: u64, found: u64 },
    /// An entry, vote or identifier is over its limit.
    #[error("{what} has {bytes} bytes, but {limit_name} is {limit}")]
    TooLarge {
        what: &'static str,
        bytes: usize,
        /// Description of the limit.
        limit_name: &'static str,
        limit: usize,
    },
    /// The log does not contain a requested entry.
    #[error("log entry {index} not found")]
    Missing {
        /// The first missing index.
        index: u64,
    },
    #[error("log option {option} must be between {min} and {max}, got {found}")]
    Option { option: &'static str, min: u64, max: u64, found: u64 },
    #[error("log is closed")]
    Closed,
}

impl LogError {
    pub(crate) fn from_io(operation: &'static str, path: &Path, error: &io::Error) -> Self {
        let path = path.display().to_string();
        if crate::files::is_disk_full(error) {
            return Self::DiskFull { operation, path };
        }
        Self::Io { operation, path, kind: error.kind(), message: error.to_string() }
    }
}
