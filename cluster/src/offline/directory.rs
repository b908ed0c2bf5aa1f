//! A stopped node's data directory, locked for read-only access.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use kedge_model::tokens::NodeId;
use kedge_peer::{ClusterId, Identity};
use kedge_storage::data_dir::DataDir;
use kedge_storage::kv::Kv;
use kedge_storage::log::{Log, LogOptions};

use super::disk::ReadOnlyDisk;
use super::errors::OfflineError;
use crate::consensus::offline::{self as files, Line};
use crate::consensus::snapshot::SnapshotFile;
use crate::identity::{self, IdentityError};
use crate::limits::READ_BYTES_MAX;

pub(crate) struct StoppedDirectory {
    pub(crate) data: DataDir,
    pub(crate) identity: Identity,
    /// Valid snapshots, newest first.
    pub(crate) snapshots: Vec<SnapshotFile>,
    pub(crate) log: Log,
}

/// The position of a state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Reach {
    /// The last applied entry.
    pub(crate) index: u64,
    /// The newest term seen.
    pub(crate) term: u64,
}

impl StoppedDirectory {
    /// Opens a data directory. Fails if it is in use, has a newer format or cannot be read.
    pub(crate) fn open(root: &Path) -> Result<Self, OfflineError> {
        if !root.join("FORMAT").is_file() {
            return Err(OfflineError::NotDataDirectory { path: root.to_owned() });
        }
        let data = DataDir::open(root)?;
        let (snapshots, damaged) = files::snapshots(&data.snapshots())?;
        for (_, error) in damaged {
            tracing::warn!(%error, "skipping unreadable snapshot");
        }
        let identity = match identity::load_or_create(data.root(), false) {
            // The data is complete without the identity file, and recovery creates a new identity
            // anyway.
            Err(error @ (IdentityError::Damaged { .. } | IdentityError::Missing { .. })) => {
                tracing::warn!(%error, "continuing without an identity");
                let cluster = snapshots.first().map_or([0; 16], |newest| newest.header.cluster);
                Identity { cluster: ClusterId(cluster), node: NodeId(0) }
            }
            identity => identity?,
        };
        let log = Log::open_on(Arc::new(ReadOnlyDisk), &data.log(), LogOptions::default())?;
        Ok(Self { data, identity, snapshots, log })
    }

    /// Returns the newest valid snapshot. Fails if entries between it and the log are missing.
    pub(crate) fn newest(&self) -> Result<Option<&SnapshotFile>, OfflineError> {
        let newest = self.snapshots.first();
        let reach = newest.and_then(SnapshotFile::index);
        let purged = self.log.state().last_purged.map(|purged| purged.index);
        match purged {
            Some(purged_index) if reach < Some(purged_index) => {
                let (path, snapshot_index) = (self.data.log(), reach.unwrap_or(0));
                Err(OfflineError::Gap { path, snapshot_index, purged_index })
            }
            Some(_) | None => Ok(newest),
        }
    }

    /// Calls `each` for the existing entries in a range, in order.
    pub(crate) fn lines(
        &self,
        from: u64,
        to: u64,
        mut each: impl FnMut(Line, usize) -> Result<(), OfflineError>,
    ) -> Result<(), OfflineError> {
        let state = self.log.state();
        let (Some(first), Some(last)) = (state.first_index, state.last_index) else {
            return Ok(());
        };
        let mut next = from.max(first);
        let end = to.min(last);
        while next <= end {
            for entry in self.log.read(next..end + 1, READ_BYTES_MAX)? {
                let index = entry.index;
                let line = files::read_line(&entry)
                    .map_err(|source| OfflineError::Entry { index, source })?;
                next = index + 1;
                each(line, entry.payload.len())?;
            }
        }
        Ok(())
    }

    /// Builds the state in an empty store from the newest snapshot and all later entries. Calls
    /// `each` for every applied entry.
    pub(crate) fn build(
        &self,
        kv: &dyn Kv,
        mut each: impl FnMut(&Line),
    ) -> Result<Reach, OfflineError> {
        let mut reach = None;
        if let Some(snapshot) = self.newest()? {
            files::load(kv, snapshot)?;
            let applied = snapshot.header.applied;
            reach = applied.map(|applied| Reach { index: applied.id.index, term: applied.id.term });
        }
        let next = reach.map_or(0, |reach| reach.index + 1);
        self.lines(next, u64::MAX, |line, _| {
            let index = line.index;
            files::apply(kv, &line).map_err(|source| OfflineError::Entry { index, source })?;
            each(&line);
            let term = reach.map_or(0, |reach| reach.term).max(line.term);
            reach = Some(Reach { index, term });
            Ok(())
        })?;
        reach.ok_or_else(|| OfflineError::Empty { path: self.root() })
    }

    pub(crate) fn root(&self) -> PathBuf {
        self.data.root().to_owned()
    }
}
