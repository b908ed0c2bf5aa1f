//! Content-addressed files for SBOMs, feed generations and other data that is too large for the
//! key-value store. A blob is named by the SHA-256 of its bytes, so writes are idempotent and reads
//! can verify the content.
//!
//! A blob is either *loose*, in the file `<first two hex digits>/<64 hex digits>`, or *packed* with
//! other small blobs in the immutable file `packs/<number>.pack` (decision 038). The directory also
//! contains `tmp/` for unfinished writes (emptied on open) and `quarantine/` for corrupt data.
//!
//! A stored blob survives a power failure: its file is synced and renamed, and the directory is
//! synced, before the call returns.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant, SystemTime};

use crate::failpoint::failpoint;
use crate::files;

mod digest;
mod errors;
mod index;
mod pack;
mod packing;
mod quarantine;
mod reader;
mod recovery;
mod writer;

pub use digest::{BlobDigest, BlobDigestError};
pub use errors::BlobError;
pub use packing::PackStep;
pub use reader::BlobReader;
pub use writer::BlobWriter;

use index::{Index, Slot};
use writer::TemporaryFile;

const PACKS: &str = "packs";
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
    last_pack: AtomicU32,
    names: Mutex<Names>,
    // Held while waiting for `names`, so that a loop over many blobs cannot starve other callers.
    turnstile: Mutex<()>,
    // Locked after `names`, and not held during I/O.
    index: Mutex<Index>,
    // True if only the disk's reserved space is free.
    reserve: OnceLock<Condition>,
    // True if packs may be written. Locked for reading while packs are written or deleted.
    packing: RwLock<Option<Condition>>,
    // Wall clock and monotonic clock at the time the store was opened.
    opened: (SystemTime, Instant),
}

/// Locked while a blob is added, moved, touched or removed. The lock's holder finds each blob in
/// exactly one place.
#[derive(Debug, Default)]
struct Names {
    /// Blobs that must stay loose; see [`Blobs::pin_file`].
    pinned: BTreeSet<BlobDigest>,
}

enum Location {
    Loose(fs::Metadata),
    Packed(Slot),
}

impl Location {
    fn bytes(&self) -> u64 {
        match self {
            Self::Loose(metadata) => metadata.len(),
            Self::Packed(slot) => slot.bytes.into(),
        }
    }
}

struct Condition(Box<dyn Fn() -> bool + Send + Sync>);

impl fmt::Debug for Condition {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Condition")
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
            let _ = total.try_update(Ordering::Relaxed, Ordering::Relaxed, change);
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

    fn uptime_s(&self) -> u32 {
        u32::try_from(self.opened.1.elapsed().as_secs()).unwrap_or(u32::MAX)
    }

    fn is_older(&self, location: &Location, age: Duration) -> bool {
        let since = match location {
            // If the clock went backward, the blob looks new and is only kept longer.
            Location::Loose(metadata) => {
                metadata.modified().ok().and_then(|at| self.now().duration_since(at).ok())
            }
            // Both times are rounded down, so the difference may be up to a second too large.
            Location::Packed(slot) => {
                let seconds = self.uptime_s().saturating_sub(slot.used_s).saturating_sub(1);
                Some(Duration::from_secs(seconds.into()))
            }
        };
        since.is_some_and(|since| since >= age)
    }
}

impl Blobs {
    /// Opens or creates a store. Removes unfinished writes, lists the loose files and reads the
    /// packs' tables.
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
                last_pack: AtomicU32::new(0),
                names: Mutex::default(),
                turnstile: Mutex::default(),
                index: Mutex::default(),
                packing: RwLock::default(),
                reserve: OnceLock::new(),
                opened: (SystemTime::now(), Instant::now()),
            }),
        };
        blobs.recover()?;
        Ok(blobs)
    }

    /// Rejects writes whenever `is_low` returns true. `is_low` reports that only the disk space
    /// reserved for the Raft log is free. Only the first call to this method has an effect.
    pub fn keep_reserve(&self, is_low: impl Fn() -> bool + Send + Sync + 'static) {
        // Later calls are ignored, as documented.
        let _ = self.inner.reserve.set(Condition(Box::new(is_low)));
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
        self.check_reserve()?;
        Ok(BlobWriter::new(self.clone(), TemporaryFile::create(self)?))
    }

    fn check_reserve(&self) -> Result<(), BlobError> {
        if self.is_disk_low() {
            let path = self.inner.dir.display().to_string();
            return Err(BlobError::DiskFull { operation: "preserving reserved space", path });
        }
        Ok(())
    }

    /// Returns true if the blob is stored. Does not verify its content.
    pub fn contains(&self, digest: &BlobDigest) -> Result<bool, BlobError> {
        Ok(self.stored_bytes(digest)?.is_some())
    }

    /// Returns a blob's size, or `None` if it is missing. Does not verify its content.
    pub fn stored_bytes(&self, digest: &BlobDigest) -> Result<Option<u64>, BlobError> {
        Ok(self.locate(&self.names(), digest)?.map(|location| location.bytes()))
    }

    /// Removes a blob and returns whether it existed. Open readers can still read it. A packed blob
    /// reappears if the store is reopened before its pack is rewritten.
    pub fn remove(&self, digest: &BlobDigest) -> Result<bool, BlobError> {
        self.remove_if(digest, |_| true)
    }

    fn remove_if(
        &self,
        digest: &BlobDigest,
        is_due: impl Fn(&Location) -> bool,
    ) -> Result<bool, BlobError> {
        let mut names = self.names();
        let Some(location) = self.locate(&names, digest)?.filter(is_due) else { return Ok(false) };
        match location {
            Location::Loose(_) => self.remove_loose(digest)?,
            Location::Packed(_) => self.index().remove(digest),
        }
        names.pinned.remove(digest);
        self.inner.count(Some(location.bytes()), None);
        Ok(true)
    }

    fn remove_loose(&self, digest: &BlobDigest) -> Result<(), BlobError> {
        let path = self.path(digest);
        failpoint("blob::before_remove")
            .and_then(|()| fs::remove_file(&path))
            .map_err(|error| BlobError::from_io("removing blob", &path, &error))
    }

    /// Returns all blobs in digest order, ignoring other files. A blob that is written or extracted
    /// from a pack during the call may be left out.
    pub fn list(&self) -> Result<Vec<BlobEntry>, BlobError> {
        let mut found = self.list_loose()?;
        self.scan_packed(|digest, slot| found.push(BlobEntry { digest, bytes: slot.bytes.into() }));
        // The stable sort is fast for input that is mostly sorted.
        found.sort_by_key(|entry| entry.digest);
        found.dedup_by_key(|entry| entry.digest);
        Ok(found)
    }

    fn list_loose(&self) -> Result<Vec<BlobEntry>, BlobError> {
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
        Ok(found)
    }

    /// Returns the number of blobs, excluding the quarantine.
    #[must_use]
    pub fn total_count(&self) -> u64 {
        self.inner.blobs_count.load(Ordering::Relaxed)
    }

    /// Returns the total size of all blobs, excluding the quarantine and garbage in packs.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        self.inner.total_bytes.load(Ordering::Relaxed)
    }

    /// Returns the path that a blob has while it is loose. A small blob can be packed at any time,
    /// so use [`Blobs::pin_file`] to read a blob by its path.
    #[must_use]
    pub fn path(&self, digest: &BlobDigest) -> PathBuf {
        let name = digest.to_string();
        self.inner.dir.join(&name[..2]).join(name)
    }

    /// Has the effect of storing the blob again, without needing its bytes: resets its age and
    /// makes its name durable. Returns true if it exists with that size.
    pub fn refresh(&self, digest: &BlobDigest, bytes: u64) -> Result<bool, BlobError> {
        let Some(location) = self.touch_if(digest, |stored| stored == bytes)? else {
            return Ok(false);
        };
        self.unsynced_dir(digest, &location).map_or(Ok(()), |dir| sync_dir(&dir))?;
        Ok(true)
    }

    /// Like [`Blobs::refresh`], for many blobs of any size, with few syncs. Returns whether each
    /// blob exists, in input order.
    pub fn refresh_all(&self, digests: &[BlobDigest]) -> Result<Vec<bool>, BlobError> {
        let mut stored = Vec::with_capacity(digests.len());
        let mut folders = BTreeSet::new();
        for digest in digests {
            let location = self.touch_if(digest, |_| true)?;
            stored.push(location.is_some());
            folders.extend(location.and_then(|location| self.unsynced_dir(digest, &location)));
        }
        folders.iter().try_for_each(|folder| sync_dir(folder))?;
        Ok(stored)
    }

    /// Returns the directory in which the blob's name may not be durable yet.
    fn unsynced_dir(&self, digest: &BlobDigest, location: &Location) -> Option<PathBuf> {
        matches!(location, Location::Loose(_)).then(|| files::parent(&self.path(digest)).to_owned())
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
        Ok(self.touch_if(digest, |_| true)?.is_some())
    }

    fn touch_if(
        &self,
        digest: &BlobDigest,
        has_size: impl Fn(u64) -> bool,
    ) -> Result<Option<Location>, BlobError> {
        let names = self.names();
        let location = self.locate(&names, digest)?.filter(|it| has_size(it.bytes()));
        match location {
            Some(Location::Packed(slot)) => {
                // The caller relies on this copy, so the index alone is not enough.
                let path = self.pack_path(slot.pack);
                if !fs::exists(&path)
                    .map_err(|e| BlobError::from_io("looking up pack", &path, &e))?
                {
                    self.forget_pack(&names, slot.pack);
                    return Ok(None);
                }
                self.index().insert(*digest, Slot { used_s: self.inner.uptime_s(), ..slot });
            }
            Some(Location::Loose(_)) => {
                let path = self.path(digest);
                let file = OpenOptions::new().write(true).open(&path);
                file.and_then(|file| file.set_modified(SystemTime::now()))
                    .map_err(|error| BlobError::from_io("touching blob", &path, &error))?;
            }
            None => {}
        }
        Ok(location)
    }

    /// Removes an unreferenced blob and returns true if it was removed. A blob that was stored or
    /// refreshed within `age` is kept, because a row that references it may be about to be written.
    pub fn collect(&self, digest: &BlobDigest, age: Duration) -> Result<bool, BlobError> {
        self.remove_if(digest, |location| self.inner.is_older(location, age))
    }

    /// Returns true if the blob exists and was not stored or refreshed within `age`.
    pub fn is_older(&self, digest: &BlobDigest, age: Duration) -> Result<bool, BlobError> {
        Ok(self.locate(&self.names(), digest)?.is_some_and(|it| self.inner.is_older(&it, age)))
    }

    fn locate(&self, _locked: &Names, digest: &BlobDigest) -> Result<Option<Location>, BlobError> {
        if let Some(slot) = self.slot(digest) {
            return Ok(Some(Location::Packed(slot)));
        }
        let path = self.path(digest);
        if_present(fs::metadata(&path).map(Location::Loose))
            .map_err(|error| BlobError::from_io("looking up blob", &path, &error))
    }

    /// Drops the blobs of a pack whose file has disappeared, so that they can be repaired.
    fn forget_pack(&self, _locked: &Names, number: u32) {
        tracing::error!(path = %self.pack_path(number).display(), "pack is missing");
        self.scan_packed(|digest, slot| {
            if slot.pack == number {
                self.index().remove(&digest);
                self.inner.count(Some(slot.bytes.into()), None);
            }
        });
    }

    fn slot(&self, digest: &BlobDigest) -> Option<Slot> {
        self.index().get(digest)
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        let _next = self.inner.turnstile.lock().unwrap_or_else(PoisonError::into_inner);
        self.inner.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.inner.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn sync_dir(dir: &Path) -> Result<(), BlobError> {
    failpoint("blob::after_rename")
        .and_then(|()| files::sync_dir(dir))
        .map_err(|error| BlobError::from_io("syncing directory", dir, &error))
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn list_directory(folder: &Path, found: &mut Vec<BlobEntry>) -> Result<(), BlobError> {
    let fail = |error: &io::Error| BlobError::from_io("listing", folder, error);
    for entry in fs::read_dir(folder).map_err(|e| fail(&e))? {
        let entry = entry.map_err(|e| fail(&e))?;
        let name = entry.file_name();
        let Some(digest) = name.to_str().and_then(|name| name.parse().ok()) else { continue };
        let metadata = if_present(entry.metadata()).map_err(|e| fail(&e))?;
        found.extend(metadata.map(|metadata| BlobEntry { digest, bytes: metadata.len() }));
    }
    Ok(())
}

#[cfg(test)]
mod pack_tests;
#[cfg(test)]
#[path = "blobs/tests.rs"]
mod tests;
