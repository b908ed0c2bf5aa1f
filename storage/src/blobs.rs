//! Content-addressed files for SBOMs, feed generations and other data that is too large for the
//! key-value store. A blob is named by the SHA-256 of its bytes, so writes are idempotent and reads
//! can verify the content.
//!
//! The directory contains `<first two hex digits>/<64 hex digits>`, `tmp/` for unfinished writes
//! (emptied on open) and `quarantine/` for files whose content no longer matches their name.
//!
//! A committed blob survives a power failure: the file is synced and renamed, and its directory is
//! synced, before [`BlobWriter::commit`] returns.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use crate::files;
use crate::limits::BLOB_GET_BYTES_MAX;

mod digest;
mod errors;
mod reader;
mod writer;

pub use digest::{BlobDigest, BlobDigestError};
pub use errors::BlobError;
pub use reader::BlobReader;
pub use writer::BlobWriter;

const TEMPORARY: &str = "tmp";
const QUARANTINE: &str = "quarantine";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlobEntry {
    pub digest: BlobDigest,
    pub bytes: u64,
}

/// The blob store. Cheap to clone and safe to use from several threads.
#[derive(Debug, Clone)]
pub struct Blobs {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    // Opened at startup, because `syncfs` reports only the write errors that occurred after its
    // file descriptor was opened.
    directory: File,
    blobs_count: AtomicU64,
    total_bytes: AtomicU64,
    next_temporary: AtomicU64,
    // Held while a file name is added or removed, so that every file is counted once.
    names: Mutex<()>,
    reserve: OnceLock<Reserve>,
    // Wall clock and monotonic clock at the time the store was opened.
    opened: (SystemTime, Instant),
}

/// Returns true if only the disk's reserved space is free.
struct Reserve(Box<dyn Fn() -> bool + Send + Sync>);

impl fmt::Debug for Reserve {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Reserve")
    }
}

impl Inner {
    /// Updates the totals; `None` means no file. The arithmetic saturates, because the size of a
    /// corrupt file may differ from the size that was counted. The totals are recomputed when the
    /// store is next opened.
    fn count(&self, removed: Option<u64>, added: Option<u64>) {
        let change = |total: &AtomicU64, removed: u64, added: u64| {
            let change = |total: u64| Some(total.saturating_sub(removed).saturating_add(added));
            // The closure always returns `Some`, so this cannot fail.
            let _ = total.fetch_update(Ordering::Relaxed, Ordering::Relaxed, change);
        };
        change(&self.total_bytes, removed.unwrap_or(0), added.unwrap_or(0));
        change(&self.blobs_count, removed.is_some().into(), added.is_some().into());
    }

    /// Returns the time against which ages are measured. It advances no faster than the monotonic
    /// clock, so that setting the clock forward does not make every blob old at once.
    fn now(&self) -> SystemTime {
        let (wall, steady) = self.opened;
        let really = wall.checked_add(steady.elapsed()).unwrap_or(wall);
        SystemTime::now().min(really)
    }
}

impl Blobs {
    /// Opens or creates a store. Removes unfinished writes and walks the directory to compute its
    /// size.
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, BlobError> {
        let dir = dir.into();
        let temporary = dir.join(TEMPORARY);
        let fail =
            |operation, path: &Path, error: io::Error| BlobError::from_io(operation, path, &error);
        fs::create_dir_all(&temporary).map_err(|e| fail("creating directory", &temporary, e))?;
        let left = fs::read_dir(&temporary).map_err(|e| fail("listing", &temporary, e))?;
        for entry in left {
            let path = entry.map_err(|e| fail("listing", &temporary, e))?.path();
            fs::remove_file(&path).map_err(|e| fail("removing temporary file", &path, e))?;
        }
        files::sync_dir(&dir).map_err(|e| fail("syncing directory", &dir, e))?;
        files::sync_dir(files::parent(&dir)).map_err(|e| fail("syncing directory", &dir, e))?;
        let blobs = Self {
            inner: Arc::new(Inner {
                directory: File::open(&dir).map_err(|e| fail("opening directory", &dir, e))?,
                dir,
                blobs_count: AtomicU64::new(0),
                total_bytes: AtomicU64::new(0),
                next_temporary: AtomicU64::new(0),
                names: Mutex::new(()),
                reserve: OnceLock::new(),
                opened: (SystemTime::now(), Instant::now()),
            }),
        };
        let entries = blobs.list()?;
        let total = entries.iter().map(|entry| entry.bytes).sum();
        blobs.inner.total_bytes.store(total, Ordering::Relaxed);
        blobs.inner.blobs_count.store(entries.len() as u64, Ordering::Relaxed);
        Ok(blobs)
    }

    /// Rejects writes whenever `is_low` returns true. `is_low` reports that only the disk space
    /// reserved for the Raft log is free. Only the first call to this method has an effect.
    pub fn keep_reserve(&self, is_low: impl Fn() -> bool + Send + Sync + 'static) {
        // Later calls are ignored, as documented.
        let _ = self.inner.reserve.set(Reserve(Box::new(is_low)));
    }

    /// Returns true if writes are rejected for lack of disk space.
    #[must_use]
    pub fn is_disk_low(&self) -> bool {
        self.inner.reserve.get().is_some_and(|reserve| (reserve.0)())
    }

    /// Stores bytes durably and returns their digest. Storing the same bytes again is cheap.
    /// Nothing is stored on failure.
    pub fn put(&self, bytes: &[u8]) -> Result<BlobDigest, BlobError> {
        let digest = BlobDigest::of(bytes);
        if self.refresh(&digest, bytes.len() as u64)? {
            return Ok(digest);
        }
        let mut writer = self.writer()?;
        writer.append(bytes)?;
        writer.commit()
    }

    /// Starts a streaming write. A writer that is dropped without a commit leaves nothing behind.
    /// Fails if only the reserved disk space is free.
    pub fn writer(&self) -> Result<BlobWriter, BlobError> {
        if self.is_disk_low() {
            let path = self.inner.dir.display().to_string();
            return Err(BlobError::DiskFull { operation: "preserving reserved space", path });
        }
        let number = self.inner.next_temporary.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}-{number}", std::process::id());
        let path = self.inner.dir.join(TEMPORARY).join(name);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(&path)
            .map_err(|error| BlobError::from_io("creating blob", &path, &error))?;
        Ok(BlobWriter::new(self.clone(), path, file))
    }

    /// Opens a blob for streaming; see [`BlobReader`].
    pub fn open_blob(&self, digest: &BlobDigest) -> Result<BlobReader, BlobError> {
        let path = self.path(digest);
        let file = File::open(&path).map_err(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                return BlobError::Missing { digest: *digest };
            }
            BlobError::from_io("opening blob", &path, &error)
        })?;
        let bytes = file
            .metadata()
            .map_err(|error| BlobError::from_io("reading size of blob", &path, &error))?
            .len();
        Ok(BlobReader::new(self.clone(), *digest, file, bytes))
    }

    /// Reads and verifies a whole blob. Fails if it is missing, larger than [`BLOB_GET_BYTES_MAX`]
    /// or corrupt; a corrupt blob is quarantined.
    pub fn get(&self, digest: &BlobDigest) -> Result<Vec<u8>, BlobError> {
        let reader = self.open_blob(digest)?;
        let bytes = reader.size_bytes();
        if bytes > BLOB_GET_BYTES_MAX {
            return Err(BlobError::TooLarge { digest: *digest, bytes, limit: BLOB_GET_BYTES_MAX });
        }
        let mut content = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
        // The file may have grown since its size was read; never read past the limit.
        reader
            .file()
            .take(BLOB_GET_BYTES_MAX)
            .read_to_end(&mut content)
            .map_err(|error| BlobError::from_io("reading blob", &self.path(digest), &error))?;
        let found = BlobDigest::of(&content);
        if found != *digest {
            return Err(self.quarantine(digest, found, reader.file()));
        }
        Ok(content)
    }

    /// Returns true if the blob is stored. Does not verify its content.
    pub fn contains(&self, digest: &BlobDigest) -> Result<bool, BlobError> {
        Ok(self.stored_bytes(digest)?.is_some())
    }

    /// Returns a blob's size, or `None` if it is missing. Does not verify its content.
    pub fn stored_bytes(&self, digest: &BlobDigest) -> Result<Option<u64>, BlobError> {
        let path = self.path(digest);
        match fs::metadata(&path) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(BlobError::from_io("looking up blob", &path, &error)),
        }
    }

    /// Removes a blob and returns whether it existed. Open readers can still read it.
    pub fn remove(&self, digest: &BlobDigest) -> Result<bool, BlobError> {
        let _names = self.inner.names.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(bytes) = self.stored_bytes(digest)? else { return Ok(false) };
        let path = self.path(digest);
        fs::remove_file(&path)
            .map_err(|error| BlobError::from_io("removing blob", &path, &error))?;
        self.inner.count(Some(bytes), None);
        Ok(true)
    }

    /// Returns all blobs in digest order, ignoring other files.
    pub fn list(&self) -> Result<Vec<BlobEntry>, BlobError> {
        let dir = &self.inner.dir;
        let mut found = Vec::new();
        let fail = |path: &Path, error: &io::Error| BlobError::from_io("listing", path, error);
        for entry in fs::read_dir(dir).map_err(|e| fail(dir, &e))? {
            let entry = entry.map_err(|e| fail(dir, &e))?;
            let name = entry.file_name();
            let is_fan_out =
                name.len() == 2 && name.to_str().is_some_and(|n| hex::decode(n).is_ok());
            if is_fan_out {
                list_directory(&entry.path(), &mut found)?;
            }
        }
        found.sort_unstable_by_key(|entry| entry.digest);
        Ok(found)
    }

    /// Returns the number of blobs, excluding the quarantine.
    #[must_use]
    pub fn total_count(&self) -> u64 {
        self.inner.blobs_count.load(Ordering::Relaxed)
    }

    /// Returns the total size of all blobs, excluding the quarantine.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        self.inner.total_bytes.load(Ordering::Relaxed)
    }

    /// Returns a blob's path, whether or not it exists, for random access. The caller must verify
    /// the content.
    #[must_use]
    pub fn path(&self, digest: &BlobDigest) -> PathBuf {
        let name = digest.to_string();
        self.inner.dir.join(&name[..2]).join(name)
    }

    /// Has the effect of storing the blob again, without needing its bytes: resets its age and
    /// makes its name durable. Returns true if it exists with that size.
    pub fn refresh(&self, digest: &BlobDigest, bytes: u64) -> Result<bool, BlobError> {
        {
            let _names = self.inner.names.lock().unwrap_or_else(PoisonError::into_inner);
            if self.stored_bytes(digest)? != Some(bytes) {
                return Ok(false);
            }
            self.reset_age(digest)?;
        }
        // The directory entry may be new and not yet on disk.
        let path = self.path(digest);
        files::sync_dir(files::parent(&path))
            .and_then(|()| files::sync_dir(&self.inner.dir))
            .map_err(|error| BlobError::from_io("syncing blob directory", &path, &error))?;
        Ok(true)
    }

    /// Like [`Blobs::refresh`], for many blobs of any size, with few syncs. Returns whether each
    /// blob exists, in input order.
    pub fn refresh_all(&self, digests: &[BlobDigest]) -> Result<Vec<bool>, BlobError> {
        let mut stored = Vec::with_capacity(digests.len());
        let mut folders = BTreeSet::new();
        for digest in digests {
            let is_stored = self.touch(digest)?;
            if is_stored {
                folders.insert(files::parent(&self.path(digest)).to_owned());
            }
            stored.push(is_stored);
        }
        let is_any = !folders.is_empty();
        for folder in folders.iter().chain(is_any.then_some(&self.inner.dir)) {
            files::sync_dir(folder)
                .map_err(|error| BlobError::from_io("syncing directory", folder, &error))?;
        }
        Ok(stored)
    }

    /// Makes all unsynced commits durable with one file system sync. Syncing each of 250,000 blobs
    /// would take many minutes. Also reports the failure of an earlier write.
    pub fn sync_all(&self) -> Result<(), BlobError> {
        let synced = rustix::fs::syncfs(&self.inner.directory).map_err(io::Error::from);
        synced.map_err(|error| BlobError::from_io("syncing blobs", &self.inner.dir, &error))
    }

    /// Resets a blob's age, so that it is not garbage collected while in use or before the row that
    /// references it is written. Returns true if it exists.
    pub fn touch(&self, digest: &BlobDigest) -> Result<bool, BlobError> {
        let _names = self.inner.names.lock().unwrap_or_else(PoisonError::into_inner);
        if self.stored_bytes(digest)?.is_none() {
            return Ok(false);
        }
        self.reset_age(digest)?;
        Ok(true)
    }

    /// The caller must hold the `names` lock.
    fn reset_age(&self, digest: &BlobDigest) -> Result<(), BlobError> {
        let path = self.path(digest);
        OpenOptions::new()
            .write(true)
            .open(&path)
            .and_then(|file| file.set_modified(SystemTime::now()))
            .map_err(|error| BlobError::from_io("touching blob", &path, &error))
    }

    /// Removes an unreferenced blob and returns true if it was removed. A blob that was stored or
    /// refreshed within `age` is kept, because a row that references it may be about to be written.
    pub fn collect(&self, digest: &BlobDigest, age: Duration) -> Result<bool, BlobError> {
        let _names = self.inner.names.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.is_older(digest, age)? {
            return Ok(false);
        }
        let path = self.path(digest);
        let bytes = self.stored_bytes(digest)?;
        fs::remove_file(&path)
            .map_err(|error| BlobError::from_io("removing blob", &path, &error))?;
        self.inner.count(bytes, None);
        Ok(true)
    }

    /// Returns true if the blob exists and was not stored or refreshed within `age`.
    pub fn is_older(&self, digest: &BlobDigest, age: Duration) -> Result<bool, BlobError> {
        let path = self.path(digest);
        let modified = match fs::metadata(&path).and_then(|metadata| metadata.modified()) {
            Ok(modified) => modified,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(BlobError::from_io("looking up blob", &path, &error)),
        };
        // If the clock went backward, the blob looks new and is only kept longer.
        Ok(self.inner.now().duration_since(modified).is_ok_and(|since| since >= age))
    }

    /// Moves a corrupt file to the quarantine so that a good copy can take its name. Returns the
    /// corruption error; a failed move is only logged. `read` is the open file that was found
    /// corrupt. It is needed to detect whether a good copy has replaced that file in the meantime.
    fn quarantine(&self, digest: &BlobDigest, found: BlobDigest, read: &File) -> BlobError {
        let _names = self.inner.names.lock().unwrap_or_else(PoisonError::into_inner);
        let corrupt = BlobError::Corrupt { digest: *digest, found };
        let path = self.path(digest);
        let (Ok(named), Ok(read)) = (fs::metadata(&path), read.metadata()) else {
            tracing::error!(%digest, %found, "corrupt blob no longer exists");
            return corrupt;
        };
        if (named.dev(), named.ino()) != (read.dev(), read.ino()) {
            tracing::error!(%digest, %found, "corrupt blob was already replaced");
            return corrupt;
        }
        let folder = self.inner.dir.join(QUARANTINE);
        let moved = fs::create_dir_all(&folder)
            .and_then(|()| fs::rename(&path, folder.join(digest.to_string())));
        match moved {
            Ok(()) => {
                self.inner.count(Some(named.len()), None);
                tracing::error!(%digest, %found, "corrupt blob moved to quarantine");
            }
            Err(error) => {
                tracing::error!(%digest, %found, %error, "failed to quarantine corrupt blob");
            }
        }
        corrupt
    }

    /// Deletes the quarantined copy of a restored blob, so that the quarantine does not fill the
    /// disk. Returns true if there was one.
    pub fn drop_quarantined(&self, digest: &BlobDigest) -> Result<bool, BlobError> {
        let path = self.inner.dir.join(QUARANTINE).join(digest.to_string());
        match fs::remove_file(&path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(BlobError::from_io("removing quarantined blob", &path, &error)),
        }
    }
}

fn list_directory(folder: &Path, found: &mut Vec<BlobEntry>) -> Result<(), BlobError> {
    let fail = |error: &io::Error| BlobError::from_io("listing", folder, error);
    for entry in fs::read_dir(folder).map_err(|e| fail(&e))? {
        let entry = entry.map_err(|e| fail(&e))?;
        let name = entry.file_name();
        let Some(digest) = name.to_str().and_then(|name| name.parse().ok()) else { continue };
        let bytes = entry.metadata().map_err(|e| fail(&e))?.len();
        found.push(BlobEntry { digest, bytes });
    }
    Ok(())
}

#[cfg(test)]
#[path = "blobs/tests.rs"]
mod tests;
