//! Errors of offline operations and backups.

use std::io;
use std::path::{Path, PathBuf};

use kedge_backup::{ChainError, ReadError, WriteError};
use kedge_state::row::StateError;
use kedge_storage::blobs::BlobError;
use kedge_storage::data_dir::DataDirError;
use kedge_storage::kv::KvError;
use kedge_storage::log::LogError;
use kedge_storage::private_files::PrivateFileError;
use kedge_storage::secrets::SecretError;
use thiserror::Error;

use crate::blocking::Stopped;
use crate::consensus::snapshot::SnapshotError;
use crate::errors::{GetBlobError, SnapshotNowError};
use crate::identity::IdentityError;

/// An offline operation failed. Existing data is unchanged.
#[derive(Debug, Error)]
pub enum OfflineError {
    /// No node has run in the directory.
    #[error("{path} is not a node's data directory")]
    NotDataDirectory { path: PathBuf },
    /// Recovering a removed node would create a second cluster in addition to the cluster that
    /// removed it.
    #[error(
        "{node} was removed from its cluster, so recovering it would create a second cluster; add the \
         machine again with `kedge join`, or delete {record} if every other node is permanently lost"
    )]
    Removed {
        /// The removed ID.
        node: kedge_model::tokens::NodeId,
        /// The file that records the removal.
        record: PathBuf,
    },
    #[error("{path} is not empty; use a new directory")]
    NotEmpty { path: PathBuf },
    /// The data directory has a newer format, belongs to another program, or is in use.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] KvError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Blobs(#[from] BlobError),
    #[error(transparent)]
    Key(#[from] PrivateFileError),
    /// A log entry is invalid.
    #[error("cannot read or apply log entry {index}: {source}")]
    Entry {
        index: u64,
        #[source]
        source: io::Error,
    },
    /// The log begins after the newest valid snapshot ends.
    #[error(
        "the log in {path} begins after entry {purged_index}, but the newest valid snapshot ends \
         at entry {snapshot_index}; the entries in between are lost on this node"
    )]
    Gap {
        path: PathBuf,
        /// Where the newest snapshot ends; 0 when there is none.
        snapshot_index: u64,
        /// The last purged entry.
        purged_index: u64,
    },
    #[error("{path} has no snapshot and no log entries")]
    Empty { path: PathBuf },
    #[error("{path}: {source}")]
    Backup {
        path: PathBuf,
        #[source]
        source: ReadError,
    },
    /// The files do not form one backup chain.
    #[error("{message}")]
    Chain { cause: ChainError, message: String },
    #[error(
        "the backup is missing blobs that its state references ({count} in total), including \
         {digest}"
    )]
    BlobsMissing { count: usize, digest: String },
    /// A backup does not match its header or lacks data that a node needs.
    #[error("{path}: {reason}")]
    BackupContent { path: PathBuf, reason: String },
    /// A recovery was interrupted while moving files ([`super::recover::resume`]).
    #[error("a recovery of {path} was interrupted; run the recovery again to finish it")]
    Unfinished { path: PathBuf },
    /// The state rejected a command that must succeed, which is a bug.
    #[error("cannot release job {job}: {reason}")]
    Refused { job: u64, reason: String },
    #[error("cannot generate a random cluster ID: {0}")]
    Random(getrandom::Error),
    #[error("cannot {operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl OfflineError {
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { operation, path, source }
    }
}

impl From<Stopped> for BackupError {
    fn from(stopped: Stopped) -> Self {
        Self::Stopped(stopped.to_string())
    }
}

/// A backup of a running node failed. Nothing was changed.
#[derive(Debug, Error)]
pub enum BackupError {
    #[error("blob {digest} is lost; run 'kedgectl system repair'")]
    Lost { digest: String },
    #[error(transparent)]
    Snapshot(#[from] SnapshotNowError),
    /// The snapshot cannot be read back.
    #[error(transparent)]
    SnapshotFile(#[from] SnapshotError),
    #[error(transparent)]
    State(#[from] StateError),
    /// No reachable node has a blob.
    #[error("cannot back up blob {digest}: {source}")]
    Blob {
        digest: String,
        #[source]
        source: GetBlobError,
    },
    #[error(transparent)]
    Blobs(#[from] BlobError),
    #[error(transparent)]
    Key(#[from] PrivateFileError),
    #[error(transparent)]
    DamagedKey(#[from] SecretError),
    /// Without the node key, secrets could not be decrypted after a restore.
    #[error("the node has no key yet")]
    NoKey,
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("the backup stopped: {0}")]
    Stopped(String),
}
