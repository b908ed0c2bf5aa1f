//! Streaming blob writes with atomic commit.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::PoisonError;

use kedge_sha256::Sha256;

use super::{BlobDigest, BlobError, Blobs};
use crate::failpoint::failpoint;
use crate::files;
use crate::limits::BLOB_SYNC_BYTES;

/// A blob being written.
#[derive(Debug)]
pub struct BlobWriter {
    blobs: Blobs,
    path: PathBuf,
    file: File,
    hasher: Sha256,
    bytes: u64,
    synced_bytes: u64,
}

impl BlobWriter {
    pub(super) fn new(blobs: Blobs, path: PathBuf, file: File) -> Self {
        Self { blobs, path, file, hasher: Sha256::new(), bytes: 0, synced_bytes: 0 }
    }

    /// Appends bytes. After a file system error, or if only the reserved disk space is free, the
    /// blob can no longer be committed.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), BlobError> {
        self.write_all(bytes)
            .map_err(|error| BlobError::from_io("writing blob", &self.path, &error))
    }

    /// Stores the blob durably under its digest. Nothing is stored on failure.
    pub fn commit(self) -> Result<BlobDigest, BlobError> {
        let digest = BlobDigest::new(self.hasher.clone().finalize());
        self.store(digest)?;
        Ok(digest)
    }

    /// Like [`BlobWriter::commit`], but fails with [`BlobError::Mismatch`] if the content does not
    /// match `expected`.
    pub fn commit_as(self, expected: &BlobDigest) -> Result<(), BlobError> {
        self.check(expected)?;
        self.store(*expected)
    }

    /// Like [`BlobWriter::commit_as`], but does not sync. Until [`Blobs::sync_all`] is called, a
    /// power failure may leave the file with wrong content. Use this only in a directory that
    /// nothing else uses before that sync.
    pub fn commit_unsynced_as(self, expected: &BlobDigest) -> Result<(), BlobError> {
        self.check(expected)?;
        self.name(expected).map(drop)
    }

    /// Bytes written so far.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.bytes
    }

    fn check(&self, expected: &BlobDigest) -> Result<(), BlobError> {
        let found = BlobDigest::new(self.hasher.clone().finalize());
        if found != *expected {
            return Err(BlobError::Mismatch { expected: *expected, found });
        }
        Ok(())
    }

    fn store(&self, digest: BlobDigest) -> Result<(), BlobError> {
        let (fail, root) = (BlobError::from_io, &self.blobs.inner.dir);
        self.file.sync_data().map_err(|e| fail("syncing blob", &self.path, &e))?;
        let folder = self.name(&digest)?;
        failpoint("blob::after_rename").map_err(|e| fail("syncing directory", &folder, &e))?;
        files::sync_dir(&folder).map_err(|e| fail("syncing directory", &folder, &e))?;
        // The directory may be new, possibly just created by another thread.
        files::sync_dir(root).map_err(|e| fail("syncing directory", root, &e))
    }

    /// Renames the file to its final path and returns its directory.
    fn name(&self, digest: &BlobDigest) -> Result<PathBuf, BlobError> {
        let (fail, inner) = (BlobError::from_io, &self.blobs.inner);
        let path = self.blobs.path(digest);
        let folder = files::parent(&path).to_owned();
        if !folder.is_dir() {
            fs::create_dir_all(&folder).map_err(|e| fail("creating directory", &folder, &e))?;
        }
        let _names = inner.names.lock().unwrap_or_else(PoisonError::into_inner);
        // Replace any existing copy, which may be corrupt.
        let before = self.blobs.stored_bytes(digest)?;
        failpoint("blob::before_rename").map_err(|e| fail("renaming blob", &path, &e))?;
        fs::rename(&self.path, &path).map_err(|e| fail("renaming blob", &path, &e))?;
        inner.count(before, Some(self.bytes));
        Ok(folder)
    }
}

impl Write for BlobWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.blobs.is_disk_low() {
            let text = "only reserved disk space is left";
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        let written = self.file.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        self.bytes += written as u64;
        if self.bytes - self.synced_bytes >= BLOB_SYNC_BYTES {
            self.file.sync_data()?;
            self.synced_bytes = self.bytes;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for BlobWriter {
    fn drop(&mut self) {
        // Cleans up an uncommitted blob. After a commit the temporary file no longer exists.
        if let Err(error) = files::remove_if_present(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "failed to remove unfinished blob");
        }
    }
}
