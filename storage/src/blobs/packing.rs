//! Writes packs: for batches, for loose files, and to replace packs that are small, damaged or
//! contain garbage. A blob's old copy is released only after its new copy is durable.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{PoisonError, RwLockReadGuard};
use std::time::SystemTime;

use super::index::{Pack, Slot};
use super::pack::{self, Row};
use super::writer::TemporaryFile;
use super::{BlobDigest, BlobEntry, BlobError, Blobs, Condition, Location, Names, PACKS, sync_dir};
use crate::failpoint::failpoint;
use crate::files;
use crate::limits::{
    LOOSE_BLOBS_MAX, PACK_BYTES_MAX, PACK_GARBAGE_AGE_MAX, PACKED_BLOB_BYTES_MAX, SMALL_PACKS_MAX,
};

/// Blobs that [`Blobs::pack`] moves into one new pack.
#[derive(Debug, Default)]
pub struct PackStep(pub(super) Vec<BlobEntry>);

impl PackStep {
    #[must_use]
    pub fn blobs(&self) -> &[BlobEntry] {
        &self.0
    }
}

impl Blobs {
    /// Allows writing packs whenever `is_allowed` returns true. Existing packs are always read.
    pub fn allow_packs(&self, is_allowed: impl Fn() -> bool + Send + Sync + 'static) {
        let mut packing = self.inner.packing.write().unwrap_or_else(PoisonError::into_inner);
        *packing = Some(Condition(Box::new(is_allowed)));
    }

    /// Waits for the packs being written, and allows no more. Call before the directory is
    /// unlocked, because its next user would not find blobs that move after it has built its index.
    pub fn stop_packing(&self) {
        *self.inner.packing.write().unwrap_or_else(PoisonError::into_inner) = None;
    }

    #[must_use]
    pub fn may_pack(&self) -> bool {
        self.packing_permit().is_some()
    }

    fn packing_permit(&self) -> Option<RwLockReadGuard<'_, Option<Condition>>> {
        let packing = self.inner.packing.read().unwrap_or_else(PoisonError::into_inner);
        packing.as_ref().is_some_and(|is_allowed| (is_allowed.0)()).then_some(packing)
    }

    /// Like [`Blobs::put`] for each blob, but new small blobs share a pack and its syncs. Returns
    /// the digests in input order. After a failure, some of the blobs may be stored.
    pub fn put_all(&self, contents: &[impl AsRef<[u8]>]) -> Result<Vec<BlobDigest>, BlobError> {
        let contents = contents.iter().map(AsRef::as_ref);
        let digests: Vec<_> = contents.clone().map(BlobDigest::of).collect();
        let distinct: BTreeMap<_, _> = digests.iter().copied().zip(contents).collect();
        if let Some(_permit) = self.packing_permit() {
            self.pack_new(&distinct)?;
        }
        let mut stored = BTreeSet::new();
        for (digest, content) in distinct {
            match self.touch_if(&digest, |bytes| bytes == content.len() as u64)? {
                Some(location) => stored.extend(self.unsynced_dir(&digest, &location)),
                None => self.put(content).map(drop)?,
            }
        }
        stored.iter().try_for_each(|dir| sync_dir(dir))?;
        Ok(digests)
    }

    fn pack_new(&self, blobs: &BTreeMap<BlobDigest, &[u8]>) -> Result<(), BlobError> {
        let mut new = Vec::new();
        for (digest, content) in blobs {
            if content.len() as u64 <= PACKED_BLOB_BYTES_MAX && !self.contains(digest)? {
                new.push((*digest, *content));
            }
        }
        for run in pack::split(&new, |(_, content)| content.len() as u64) {
            self.check_reserve()?;
            self.write_pack(run, |names, digest, slot| {
                if self.locate(names, &digest)?.is_none() {
                    self.index().insert(digest, slot);
                    self.inner.count(None, Some(slot.bytes.into()));
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Returns the packing that is due. The steps stay safe to run whatever happens to their blobs
    /// in the meantime.
    pub fn plan_packs(&self) -> Result<Vec<PackStep>, BlobError> {
        if !self.may_pack() {
            return Ok(Vec::new());
        }
        let (due, mut packed) = (self.due_packs(), Vec::new());
        if !due.is_empty() {
            self.scan_packed(|digest, slot| {
                packed.extend(due.contains(&slot.pack).then_some((slot, digest)));
            });
        }
        // Empty one pack after another, so that the steps free as much space as they use.
        packed.sort_unstable_by_key(|(slot, _)| (slot.pack, slot.offset));
        let entry = |(slot, digest): (Slot, _)| BlobEntry { digest, bytes: slot.bytes.into() };
        let mut moving: Vec<_> = packed.into_iter().map(entry).collect();
        let (mut loose, pinned) = (self.list_loose()?, self.names().pinned.clone());
        loose.retain(|it| it.bytes <= PACKED_BLOB_BYTES_MAX && !pinned.contains(&it.digest));
        if loose.len() > LOOSE_BLOBS_MAX {
            moving.append(&mut loose);
        }
        // The empty step deletes the packs that have only garbage, which needs no free space.
        let first = (!due.is_empty()).then(PackStep::default);
        let runs = pack::split(&moving, |entry| entry.bytes).into_iter();
        Ok(first.into_iter().chain(runs.map(|run| PackStep(run.to_vec()))).collect())
    }

    fn due_packs(&self) -> BTreeSet<u32> {
        // Deleting data must free space soon when writes are rejected for lack of it.
        let garbage_percent_max = if self.is_disk_low() { 5 } else { 50 };
        let (mut due, mut small) = (BTreeSet::new(), Vec::new());
        for (number, pack) in self.index().packs.iter().filter(|(_, pack)| !pack.is_pending) {
            let is_recent = pack.written_at.elapsed().is_ok_and(|age| age < PACK_GARBAGE_AGE_MAX);
            let garbage_max = if is_recent { pack.bytes * garbage_percent_max / 100 } else { 0 };
            if pack.is_damaged || pack.bytes - pack.live_bytes > garbage_max {
                due.insert(*number);
            } else if pack.bytes < PACK_BYTES_MAX / 2 {
                small.push(*number);
            }
        }
        if small.len() > SMALL_PACKS_MAX {
            due.extend(small);
        }
        due
    }

    /// Verifies the step's blobs, moves them into a new pack, and deletes the files that are no
    /// longer used. It frees space, so it may use the disk's reserve. Returns the blobs that were
    /// corrupt and are now quarantined.
    pub fn pack(&self, step: &PackStep) -> Result<Vec<BlobDigest>, BlobError> {
        let Some(_permit) = self.packing_permit() else { return Ok(Vec::new()) };
        let (mut blobs, mut corrupt) = (Vec::new(), Vec::new());
        for &BlobEntry { digest, bytes } in &step.0 {
            match self.get(&digest) {
                Ok(content) if content.len() as u64 == bytes => blobs.push((digest, content)),
                // Another size means that a truncated file was repaired. It may be too large now.
                Ok(_) | Err(BlobError::Missing { .. }) => {}
                Err(BlobError::Corrupt { .. }) => corrupt.push(digest),
                Err(error) => tracing::warn!(%digest, %error, "failed to read blob for packing"),
            }
        }
        if !blobs.is_empty() {
            self.write_pack(&blobs, |names, digest, slot| self.relocate(names, digest, slot))?;
        }
        self.delete_empty_packs()?;
        Ok(corrupt)
    }

    fn relocate(&self, names: &Names, digest: BlobDigest, slot: Slot) -> Result<(), BlobError> {
        match self.locate(names, &digest)? {
            Some(Location::Packed(old)) => {
                self.index().insert(digest, Slot { used_s: old.used_s, ..slot });
            }
            Some(Location::Loose(_)) if !names.pinned.contains(&digest) => {
                // Index first, so that a concurrent listing finds the blob in one of the places.
                self.index().insert(digest, slot);
                self.remove_loose(&digest).inspect_err(|_| self.index().remove(&digest))?;
            }
            Some(Location::Loose(_)) | None => {}
        }
        Ok(())
    }

    /// Writes a pack durably, and then calls `adopt` for each blob. A blob that `adopt` does not
    /// add to the index is garbage.
    fn write_pack(
        &self,
        blobs: &[(BlobDigest, impl AsRef<[u8]>)],
        adopt: impl Fn(&Names, BlobDigest, Slot) -> Result<(), BlobError>,
    ) -> Result<(), BlobError> {
        let (content, rows) = pack::encode(blobs);
        let mut file = TemporaryFile::with_content(self, &content)?;
        let next = |last: u32| last.checked_add(1);
        let last = self.inner.last_pack.try_update(Ordering::Relaxed, Ordering::Relaxed, next);
        let pack = last.expect("the numbers last for a century at one pack per second") + 1;
        let path = self.pack_path(pack);
        file.rename(&self.names(), &path)?;
        let pending = Pack { is_pending: true, ..Pack::new(&rows, SystemTime::now()) };
        self.index().packs.insert(pack, pending);
        let adopted = sync_dir(files::parent(&path)).and_then(|()| {
            rows.into_iter().try_for_each(|Row { digest, offset, bytes }| {
                let names = self.names();
                adopt(&names, digest, Slot { pack, offset, bytes, used_s: self.inner.uptime_s() })
            })
        });
        self.index().pack(pack).is_pending = false;
        adopted
    }

    fn delete_empty_packs(&self) -> Result<(), BlobError> {
        let index = self.index();
        let empty = index.packs.iter().filter(|(_, it)| it.live_bytes == 0 && !it.is_pending);
        let empty: Vec<u32> = empty.map(|(number, _)| *number).collect();
        drop(index);
        for number in empty {
            let path = self.pack_path(number);
            failpoint("blob::before_remove")
                .and_then(|()| files::remove_if_present(&path))
                .map_err(|error| BlobError::from_io("removing pack", &path, &error))?;
            self.index().packs.remove(&number);
        }
        Ok(())
    }

    /// Returns the path of a file that contains only this blob, for random access. A packed blob is
    /// extracted, even into the disk's reserve, because reads must keep working. The blob is not
    /// packed again while the store is open. The caller must verify the content.
    pub fn pin_file(&self, digest: &BlobDigest) -> Result<PathBuf, BlobError> {
        loop {
            let mut names = self.names();
            let location = self.locate(&names, digest)?;
            let location = location.ok_or(BlobError::Missing { digest: *digest })?;
            names.pinned.insert(*digest);
            drop(names);
            if let Location::Loose(_) = location {
                return Ok(self.path(digest));
            }
            let content = self.get(digest)?;
            let mut file = TemporaryFile::with_content(self, &content)?;
            self.name_loose(&mut file, digest, content.len() as u64)?;
        }
    }

    pub(super) fn pack_path(&self, number: u32) -> PathBuf {
        self.inner.dir.join(PACKS).join(format!("{number}.pack"))
    }
}
