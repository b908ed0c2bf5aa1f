//! Receives snapshots from the leader in pieces.
//!
//! Pieces may arrive out of order or more than once. After a broken connection, the leader queries
//! the offset and resumes. A snapshot is not used until the whole file is verified against the
//! declared checksum.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kedge_peer::rpc::wire::Refusal;
use parking_lot::Mutex;

use super::snapshot::{SnapshotDirectory, SnapshotError, SnapshotFile};
use crate::limits::{PIECE_BYTES_MAX, SNAPSHOT_BYTES_MAX, SNAPSHOT_SYNC_BYTES};

/// The incoming snapshot, if any. Only one leader sends at a time. Starting another transfer
/// discards the previous transfer.
#[derive(Default)]
pub(crate) struct Incoming {
    arriving: Mutex<Option<PartialSnapshot>>,
    // Gives each transfer its own file, so that a file being verified is not overwritten.
    begun: AtomicU64,
}

struct PartialSnapshot {
    digest: [u8; 32],
    bytes: u64,
    path: PathBuf,
    file: Arc<File>,
    /// All bytes before this offset have been received.
    reached: u64,
    /// Start and end offsets of pieces beyond `reached`.
    beyond: BTreeMap<u64, u64>,
}

impl PartialSnapshot {
    fn note(&mut self, start: u64, end: u64) {
        self.beyond.entry(start).and_modify(|known| *known = end.max(*known)).or_insert(end);
        while let Some((&start, &end)) = self.beyond.first_key_value() {
            if start > self.reached {
                break;
            }
            self.reached = self.reached.max(end);
            self.beyond.remove(&start);
        }
    }
}

impl Drop for PartialSnapshot {
    fn drop(&mut self) {
        // A complete file has already been renamed, and an incomplete file is useless. If the
        // removal fails, the next start removes the file.
        let _ = fs::remove_file(&self.path);
    }
}

fn failed(error: impl std::fmt::Display) -> Refusal {
    Refusal::Failed(error.to_string())
}

impl Incoming {
    /// Starts or resumes a transfer and returns the offset to continue from. Blocks on disk I/O.
    pub(crate) fn begin(
        &self,
        folder: &SnapshotDirectory,
        digest: [u8; 32],
        bytes: u64,
        free_bytes: u64,
    ) -> Result<u64, Refusal> {
        if bytes > SNAPSHOT_BYTES_MAX {
            let text = format!("snapshot is {bytes} bytes (limit: {SNAPSHOT_BYTES_MAX})");
            return Err(Refusal::Bad(text));
        }
        let mut arriving = self.arriving.lock();
        if let Some(known) = arriving.as_ref()
            && known.digest == digest
            && known.bytes == bytes
        {
            return Ok(known.reached);
        }
        *arriving = None;
        if bytes > free_bytes {
            return Err(Refusal::DiskFull);
        }
        let path = folder.incoming_path(&digest, self.begun.fetch_add(1, Ordering::Relaxed));
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(true).open(&path);
        let file = Arc::new(file.map_err(failed)?);
        let beyond = BTreeMap::new();
        *arriving = Some(PartialSnapshot { digest, bytes, path, file, reached: 0, beyond });
        Ok(0)
    }

    /// Writes a piece and returns the offset to acknowledge. Blocks on disk I/O.
    pub(crate) fn piece(
        &self,
        digest: [u8; 32],
        offset: u64,
        bytes: &[u8],
    ) -> Result<u64, Refusal> {
        let file = {
            let arriving = self.arriving.lock();
            let known = arriving.as_ref().filter(|known| known.digest == digest);
            let known = known
                .ok_or_else(|| Refusal::Missing("snapshot transfer was not started".into()))?;
            let fits = bytes.len() <= PIECE_BYTES_MAX
                && offset.checked_add(bytes.len() as u64).is_some_and(|end| end <= known.bytes);
            if !fits {
                return Err(Refusal::Bad(format!(
                    "piece exceeds {PIECE_BYTES_MAX} bytes or extends past the end of the snapshot"
                )));
            }
            Arc::clone(&known.file)
        };
        file.write_all_at(bytes, offset).map_err(failed)?;
        let end = offset + bytes.len() as u64;
        if offset / SNAPSHOT_SYNC_BYTES != end / SNAPSHOT_SYNC_BYTES {
            file.sync_data().map_err(failed)?;
        }
        let mut arriving = self.arriving.lock();
        match arriving.as_mut().filter(|known| Arc::ptr_eq(&known.file, &file)) {
            Some(known) => {
                known.note(offset, end);
                Ok(known.reached.max(end))
            }
            None => {
                Err(Refusal::Missing("snapshot transfer was replaced by a newer transfer".into()))
            }
        }
    }

    /// Verifies the complete snapshot, and discards it if pieces are missing or the checksum
    /// differs. Blocks on disk I/O.
    pub(crate) fn finish(
        &self,
        folder: &SnapshotDirectory,
        digest: [u8; 32],
    ) -> Result<SnapshotFile, Refusal> {
        let mut place = self.arriving.lock();
        let Some(arriving) = place.take_if(|known| known.digest == digest) else {
            return Err(Refusal::Missing("snapshot transfer was not started".into()));
        };
        drop(place);
        if arriving.reached != arriving.bytes {
            let (reached, bytes) = (arriving.reached, arriving.bytes);
            return Err(Refusal::Bad(format!("received only {reached} of {bytes} snapshot bytes")));
        }
        let taken = folder.take_incoming(&arriving.path, digest);
        taken.map_err(|error: SnapshotError| {
            tracing::error!(%error, "snapshot from peer rejected");
            Refusal::Bad(error.to_string())
        })
    }
}
