//! Writes one snapshot file.

use std::fs::{self, File, OpenOptions};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kedge_sha256::Sha256;
use kedge_storage::failpoint::failpoint;

use super::{END, FORMAT, MAGIC, SnapshotError, SnapshotFile};
use crate::consensus::encoding;
use crate::consensus::record::SnapshotHeader;
use crate::limits::SNAPSHOT_SYNC_BYTES;

/// A snapshot being written. Dropping it leaves a temporary file, which the next start removes.
pub(crate) struct SnapshotWriter {
    header: SnapshotHeader,
    target: PathBuf,
    temporary: PathBuf,
    out: BufWriter<File>,
    hash: Sha256,
    records_count: u64,
    bytes: u64,
}

impl SnapshotWriter {
    pub(super) fn create(
        temporary: PathBuf,
        target: PathBuf,
        header: SnapshotHeader,
    ) -> Result<Self, SnapshotError> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(&temporary)
            .map_err(SnapshotError::io("create snapshot", &temporary))?;
        let encoded = encoding::encode_header(&header);
        let mut writer = Self {
            header,
            target,
            temporary,
            out: BufWriter::with_capacity(256 * 1024, file),
            hash: Sha256::new(),
            records_count: 0,
            bytes: 0,
        };
        writer.write(MAGIC)?;
        writer.write(&FORMAT.to_le_bytes())?;
        writer.write(&length(&encoded).to_le_bytes())?;
        writer.write(&encoded)?;
        Ok(writer)
    }

    /// Adds a record. Keys must be strictly ascending.
    pub(crate) fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), SnapshotError> {
        self.records_count += 1;
        self.write(&length(key).to_le_bytes())?;
        self.write(&length(value).to_le_bytes())?;
        self.write(key)?;
        self.write(value)
    }

    /// Completes the file. On success it is durable under its final name; on failure there is no
    /// new snapshot.
    pub(super) fn finish(mut self) -> Result<SnapshotFile, SnapshotError> {
        self.write(&END.to_le_bytes())?;
        let count = self.records_count;
        self.write(&count.to_le_bytes())?;
        let checksum: [u8; 32] = self.hash.clone().finalize();
        self.write(&checksum)?;
        let Self { header, target, temporary, out, bytes, .. } = self;
        let file = out
            .into_inner()
            .map_err(|error| SnapshotError::io("write snapshot", &temporary)(error.into_error()))?;
        failpoint("snapshot::before_sync")
            .map_err(SnapshotError::io("sync snapshot", &temporary))?;
        file.sync_all().map_err(SnapshotError::io("sync snapshot", &temporary))?;
        publish(&temporary, &target)?;
        Ok(SnapshotFile { header, path: target, bytes, digest: checksum, file: Arc::new(file) })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.hash.update(bytes);
        let before = self.bytes;
        self.bytes += bytes.len() as u64;
        self.out.write_all(bytes).map_err(SnapshotError::io("write snapshot", &self.temporary))?;
        if before / SNAPSHOT_SYNC_BYTES == self.bytes / SNAPSHOT_SYNC_BYTES {
            return Ok(());
        }
        self.out.get_ref().sync_data().map_err(SnapshotError::io("sync snapshot", &self.temporary))
    }
}

/// Renames a complete, synced file and makes the rename durable.
pub(super) fn publish(temporary: &Path, target: &Path) -> Result<(), SnapshotError> {
    failpoint("snapshot::before_rename")
        .map_err(SnapshotError::io("rename snapshot to", target))?;
    fs::rename(temporary, target).map_err(SnapshotError::io("rename snapshot to", target))?;
    failpoint("snapshot::after_rename").map_err(SnapshotError::io("rename snapshot to", target))?;
    let folder = target.parent().expect("a snapshot path has a parent directory");
    kedge_storage::sync_dir(folder)
        .map_err(SnapshotError::io("sync the directory of snapshot", target))
}

fn length(bytes: &[u8]) -> u32 {
    // Keys, values and headers have limits far below 4 GiB.
    u32::try_from(bytes.len()).expect("lengths are validated earlier")
}
