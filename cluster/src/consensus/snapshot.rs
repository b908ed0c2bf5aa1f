//! Snapshot files: the whole state at one log index.
//!
//! Format 1 uses little-endian integers and has three parts:
//!
//! - The magic `KEDGESNP`, `u32` format, `u32` header length, and the header.
//! - One record per key, in ascending order: `u32` key length, `u32` value length, key, value.
//! - `u32::MAX`, `u64` record count, and the SHA-256 of all preceding bytes.
//!
//! A file gets its final name (`<index, 20 digits>.snapshot`) only when it is complete and durable.
//! It is written under a temporary name, synced and renamed, and then the directory is synced. The
//! log may be purged only as far as these files cover, so a corrupt file is quarantined and never
//! deleted.
//!
//! This module handles only files and does not depend on the state store.

mod directory;
mod reader;
mod writer;

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

pub(crate) use directory::SnapshotDirectory;
pub(crate) use reader::SnapshotReader;

use super::record::SnapshotHeader;

const MAGIC: &[u8; 8] = b"KEDGESNP";
const FORMAT: u32 = 1;
const END: u32 = u32::MAX;
const CHECKSUM_BYTES: usize = 32;

/// A complete snapshot. The open file stays readable even if it is unlinked.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotFile {
    pub(crate) header: SnapshotHeader,
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    /// The trailing checksum, which identifies the snapshot.
    pub(crate) digest: [u8; 32],
    file: Arc<File>,
}

impl SnapshotFile {
    /// Opens and verifies a snapshot of any cluster.
    pub(crate) fn open(path: &Path) -> Result<Self, SnapshotError> {
        let file = File::open(path).map_err(SnapshotError::io("open snapshot", path))?;
        let bytes =
            file.metadata().map_err(SnapshotError::io("read the size of snapshot", path))?.len();
        let file = Arc::new(file);
        let (header, digest) = SnapshotReader::begin(path, Arc::clone(&file))?.verify()?;
        Ok(Self { header, path: path.to_owned(), bytes, digest, file })
    }

    /// Returns a reader from the start of the file, even if it has been unlinked.
    pub(crate) fn content(&self) -> impl io::Read + Send + use<> {
        reader::OffsetReader { file: Arc::clone(&self.file), offset: 0 }
    }

    /// Returns the index of the last included entry.
    pub(crate) fn index(&self) -> Option<u64> {
        self.header.index()
    }

    /// Reads raw bytes of the file.
    pub(crate) async fn read_piece(&self, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
        let file = Arc::clone(&self.file);
        let length = usize::try_from(self.bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let length = length.min(bytes_max);
        let read = move || {
            let mut piece = vec![0; length];
            std::os::unix::fs::FileExt::read_exact_at(&*file, &mut piece, offset)?;
            Ok(piece)
        };
        crate::blocking::blocking(read).await?
    }
}

#[derive(Debug, Error)]
pub enum SnapshotError {
    #[error("snapshot {path} is corrupt: {reason}")]
    Corrupt { path: PathBuf, reason: &'static str },
    /// Written by a newer version of this program.
    #[error(
        "snapshot {path} has format {found}, but this version of kedge supports only formats up \
         to {known}"
    )]
    NewerFormat { path: PathBuf, found: u32, known: u32 },
    #[error("snapshot {path} belongs to cluster {found}, not {expected}")]
    WrongCluster {
        path: PathBuf,
        /// Cluster of the file, hex.
        found: String,
        /// This cluster, hex.
        expected: String,
    },
    #[error("cannot {operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("snapshot aborted: the node is stopping")]
    Stopping,
    /// The state store failed while the snapshot was made or loaded.
    #[error("the state store failed while a snapshot was being created or loaded: {0}")]
    Store(#[from] kedge_storage::kv::KvError),
}

impl SnapshotError {
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { operation, path, source }
    }

    /// Returns true if the file is corrupt, as opposed to unreadable or from another cluster.
    pub(crate) fn is_corrupt(&self) -> bool {
        matches!(self, Self::Corrupt { .. })
    }

    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io { source, .. } => kedge_storage::is_disk_full(source),
            Self::Store(error) => matches!(error, kedge_storage::kv::KvError::DiskFull { .. }),
            Self::Corrupt { .. }
            | Self::NewerFormat { .. }
            | Self::WrongCluster { .. }
            | Self::Stopping => false,
        }
    }
}
