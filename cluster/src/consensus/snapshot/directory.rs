//! The snapshot directory and its retention.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};

use super::reader::OffsetReader;
use super::writer::{SnapshotWriter, publish};
use super::{SnapshotError, SnapshotFile, SnapshotReader};
use crate::consensus::record::SnapshotHeader;
use crate::limits::SNAPSHOTS_KEPT;

const SUFFIX: &str = ".snapshot";
const TEMPORARY_SUFFIX: &str = ".tmp";
const CORRUPT_SUFFIX: &str = ".corrupt";
/// Has the temporary suffix, so that startup removes leftovers.
const INCOMING_SUFFIX: &str = ".incoming.tmp";
/// Complete and verified, but not installed yet.
const ARRIVED_SUFFIX: &str = ".arrived.tmp";

/// The snapshots of this node, oldest first.
#[derive(Debug)]
pub(crate) struct SnapshotDirectory {
    dir: PathBuf,
    cluster: [u8; 16],
    known: Mutex<Vec<SnapshotFile>>,
    next_temporary: AtomicU64,
}

impl SnapshotDirectory {
    /// Opens or creates the directory and verifies every file. A corrupt file is logged and renamed
    /// for inspection.
    ///
    /// # Errors
    /// Fails on a file with a newer format or from another cluster, or on an I/O error.
    pub(crate) fn open(dir: &Path, cluster: [u8; 16]) -> Result<Self, SnapshotError> {
        fs::create_dir_all(dir).map_err(SnapshotError::io("create snapshot directory", dir))?;
        let mut known = Vec::new();
        for path in list(dir)? {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            if name.ends_with(TEMPORARY_SUFFIX) {
                fs::remove_file(&path)
                    .map_err(SnapshotError::io("remove unfinished snapshot", &path))?;
            } else if name.ends_with(SUFFIX) {
                known.extend(open_or_set_aside(&path, cluster)?);
            }
        }
        known.sort_by_key(SnapshotFile::index);
        let known = Mutex::new(known);
        Ok(Self { dir: dir.to_owned(), cluster, known, next_temporary: AtomicU64::new(0) })
    }

    pub(crate) fn newest(&self) -> Option<SnapshotFile> {
        self.known().last().cloned()
    }

    /// Returns the index up to which the log may be purged. This is the index of the older retained
    /// snapshot, so that no data is lost if the newest snapshot is corrupt.
    pub(crate) fn purgeable_index(&self) -> Option<u64> {
        let known = self.known();
        let older = known.len().checked_sub(SNAPSHOTS_KEPT)?;
        known.get(older).and_then(SnapshotFile::index)
    }

    pub(crate) fn create(&self, header: SnapshotHeader) -> Result<SnapshotWriter, SnapshotError> {
        let target = self.path(header.index());
        SnapshotWriter::create(self.temporary_path(), target, header)
    }

    /// Completes a snapshot and removes the snapshots that exceed the retention limit. On failure
    /// there is no new snapshot.
    pub(crate) fn commit(&self, writer: SnapshotWriter) -> Result<SnapshotFile, SnapshotError> {
        let snapshot = writer.finish()?;
        self.add(snapshot.clone());
        Ok(snapshot)
    }

    /// Returns the path for a snapshot being received from a peer.
    pub(crate) fn incoming_path(&self, digest: &[u8; 32], number: u64) -> PathBuf {
        self.dir.join(format!("{}.{number}{INCOMING_SUFFIX}", hex::encode(digest)))
    }

    /// Verifies a complete file from a peer against `digest` and the cluster ID, and makes it
    /// durable.
    pub(crate) fn take_incoming(
        &self,
        path: &Path,
        digest: [u8; 32],
    ) -> Result<SnapshotFile, SnapshotError> {
        let mut taken = open_file(path, self.cluster)?;
        if taken.digest != digest {
            let path = path.to_owned();
            return Err(SnapshotError::Corrupt {
                path,
                reason: "checksum differs from the declared checksum",
            });
        }
        taken.file.sync_all().map_err(SnapshotError::io("sync snapshot", path))?;
        let arrived = self.dir.join(format!("{}{ARRIVED_SUFFIX}", hex::encode(digest)));
        fs::rename(path, &arrived).map_err(SnapshotError::io("rename snapshot to", &arrived))?;
        taken.path = arrived;
        Ok(taken)
    }

    /// Adopts a local snapshot, or a peer's snapshot verified by
    /// [`SnapshotDirectory::take_incoming`]. Other snapshots are removed afterward, because they
    /// are older than the cluster's state and the log entries that follow them are about to be
    /// purged.
    pub(crate) fn adopt(&self, snapshot: &SnapshotFile) -> Result<SnapshotFile, SnapshotError> {
        check_cluster(&snapshot.header, self.cluster, &snapshot.path)?;
        if self.known().iter().any(|own| own.path == snapshot.path) {
            return Ok(snapshot.clone());
        }
        let target = self.path(snapshot.index());
        if snapshot.path.parent() == Some(&*self.dir) {
            publish(&snapshot.path, &target)?;
        } else {
            SnapshotReader::open(snapshot)?.verify()?;
            let temporary = self.temporary_path();
            copy(snapshot, &temporary)?;
            publish(&temporary, &target)?;
        }
        let adopted = SnapshotFile { path: target, ..snapshot.clone() };
        self.add(adopted.clone());
        Ok(adopted)
    }

    fn add(&self, snapshot: SnapshotFile) {
        let mut known = self.known();
        known.retain(|other| other.path != snapshot.path);
        known.push(snapshot);
        known.sort_by_key(SnapshotFile::index);
        let surplus = known.len().saturating_sub(SNAPSHOTS_KEPT);
        for old in known.drain(..surplus) {
            // A leftover file only wastes space; the next start lists it again.
            if let Err(error) = fs::remove_file(&old.path) {
                tracing::warn!(path = %old.path.display(), %error, "failed to remove old snapshot");
            }
        }
    }

    fn path(&self, index: Option<u64>) -> PathBuf {
        let index = index.unwrap_or(0);
        self.dir.join(format!("{index:020}{SUFFIX}"))
    }

    fn temporary_path(&self) -> PathBuf {
        let number = self.next_temporary.fetch_add(1, Ordering::Relaxed);
        self.dir.join(format!("{number}{TEMPORARY_SUFFIX}"))
    }

    fn known(&self) -> MutexGuard<'_, Vec<SnapshotFile>> {
        // The list is updated in single steps, so it is consistent even after a panic.
        self.known.lock()
    }
}

fn list(dir: &Path) -> Result<Vec<PathBuf>, SnapshotError> {
    let paths = fs::read_dir(dir)
        .and_then(|entries| entries.map(|entry| entry.map(|entry| entry.path())).collect());
    paths.map_err(SnapshotError::io("list snapshots in", dir))
}

fn open_or_set_aside(
    path: &Path,
    cluster: [u8; 16],
) -> Result<Option<SnapshotFile>, SnapshotError> {
    match open_file(path, cluster) {
        Ok(snapshot) => Ok(Some(snapshot)),
        Err(error) if error.is_corrupt() => {
            let mut aside = path.as_os_str().to_owned();
            aside.push(CORRUPT_SUFFIX);
            tracing::error!(%error, aside = %Path::new(&aside).display(), "corrupt snapshot quarantined");
            fs::rename(path, &aside).map_err(SnapshotError::io("quarantine snapshot", path))?;
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

fn open_file(path: &Path, cluster: [u8; 16]) -> Result<SnapshotFile, SnapshotError> {
    let file = File::open(path).map_err(SnapshotError::io("open snapshot", path))?;
    let bytes =
        file.metadata().map_err(SnapshotError::io("read the size of snapshot", path))?.len();
    let file = Arc::new(file);
    let (header, digest) = SnapshotReader::begin(path, Arc::clone(&file))?.verify()?;
    check_cluster(&header, cluster, path)?;
    Ok(SnapshotFile { header, path: path.to_owned(), bytes, digest, file })
}

fn check_cluster(
    header: &SnapshotHeader,
    expected: [u8; 16],
    path: &Path,
) -> Result<(), SnapshotError> {
    if header.cluster == expected {
        return Ok(());
    }
    Err(SnapshotError::WrongCluster {
        path: path.to_owned(),
        found: hex::encode(header.cluster),
        expected: hex::encode(expected),
    })
}

fn copy(snapshot: &SnapshotFile, target: &Path) -> Result<(), SnapshotError> {
    // Read from the open file, because the path may have been unlinked.
    let mut input = OffsetReader { file: Arc::clone(&snapshot.file), offset: 0 };
    let copied = File::create(target).and_then(|mut output| {
        io::copy(&mut input, &mut output)?;
        output.sync_all()
    });
    copied.map_err(SnapshotError::io("copy snapshot", &snapshot.path))
}
