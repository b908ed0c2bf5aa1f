//! Blob store errors.

use std::io;
use std::path::Path;

use thiserror::Error;

use super::BlobDigest;
use crate::files;

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BlobError {
    #[error("blob {digest} is not stored on this node")]
    Missing { digest: BlobDigest },
    /// The content on disk does not match the digest. The file has been quarantined.
    #[error(
        "blob {digest} is corrupt (its content has digest {found}) and was moved to quarantine"
    )]
    Corrupt {
        digest: BlobDigest,
        /// Digest of the content on disk.
        found: BlobDigest,
    },
    /// The written content does not match the expected digest.
    #[error("blob digest mismatch: expected {expected}, got {found}")]
    Mismatch {
        expected: BlobDigest,
        /// Digest of the written content.
        found: BlobDigest,
    },
    /// Too large for memory; stream it with [`Blobs::open_blob`](crate::blobs::Blobs::open_blob).
    #[error("blob {digest} is too large to read into memory: {bytes} bytes (limit: {limit})")]
    TooLarge { digest: BlobDigest, bytes: u64, limit: u64 },
    #[error("disk full while {operation} at {path}")]
    DiskFull { operation: &'static str, path: String },
    /// Any other file system error.
    #[error("error {operation} at {path}: {message}")]
    Io { operation: &'static str, path: String, kind: io::ErrorKind, message: String },
}

impl BlobError {
    pub(super) fn from_io(operation: &'static str, path: &Path, error: &io::Error) -> Self {
        let path = path.display().to_string();
        if files::is_disk_full(error) {
            return Self::DiskFull { operation, path };
        }
        Self::Io { operation, path, kind: error.kind(), message: error.to_string() }
    }
}
