//! The virtual disk for a node's log. A power cut keeps all synced data and a random part of the
//! unsynced data. Unsynced writes survive per sector and in any order, and unsynced directory
//! entries survive individually. The disk can also fail a sync, or fake a sync to test the
//! invariants.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kedge_storage::log::disk::{Disk, DiskFile};

use crate::random::Random;

const SECTOR_BYTES: usize = 512;

#[derive(Debug, Clone)]
enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Size(usize),
}

#[derive(Debug, Clone, Default)]
struct File {
    durable: Vec<u8>,
    live: Vec<u8>,
    pending: Vec<Change>,
}

#[derive(Debug, Default)]
struct State {
    files: BTreeMap<u64, File>,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    next_file: u64,
    // Counts restarts, so that a dead process cannot write through old handles.
    life: u64,
    fails_next_sync: bool,
    lies: bool,
    syncs_count: u64,
}

/// A virtual disk. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct VirtualDisk(Arc<Mutex<State>>);

fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(bytes);
}

/// Applies the unsynced changes that survive a power cut.
fn tear(content: &mut Vec<u8>, pending: &[Change], keep_of_8: u64, random: &mut Random) {
    for change in pending {
        match change {
            Change::Size(bytes) => {
                if random.below(8) < keep_of_8 {
                    content.resize(*bytes, 0);
                }
            }
            Change::Write { offset, bytes } => {
                let mut at = 0;
                while at < bytes.len() {
                    let sector_end = ((offset + at) / SECTOR_BYTES + 1) * SECTOR_BYTES - offset;
                    let end = sector_end.min(bytes.len());
                    if random.below(8) < keep_of_8 {
                        put(content, offset + at, &bytes[at..end]);
                    }
                    at = end;
                }
            }
        }
    }
}

impl VirtualDisk {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails the next file sync. As on Linux, the pending writes remain readable but never become
    /// durable.
    pub fn fail_next_sync(&self) {
        self.lock().fails_next_sync = true;
    }

    /// Makes all later syncs report success without persisting anything.
    pub fn lie(&self) {
        self.lock().lies = true;
    }

    #[must_use]
    pub fn syncs_count(&self) -> u64 {
        self.lock().syncs_count
    }

    /// Simulates a process exit. All writes remain readable, but unsynced writes are still not
    /// durable.
    pub fn kill_process(&self) {
        let mut state = self.lock();
        state.life += 1;
        state.fails_next_sync = false;
    }

    /// Deletes every file.
    pub fn erase(&self) {
        let mut state = self.lock();
        state.names.clear();
        state.durable_names.clear();
    }

    /// Simulates a power cut.
    pub fn cut_power(&self, random: &mut Random) {
        let mut guard = self.lock();
        let state = &mut *guard;
        // None, some or all of the unsynced changes survive.
        let keep_of_8 = *random.pick(&[0, 2, 4, 6, 8]);
        for file in state.files.values_mut() {
            let pending = std::mem::take(&mut file.pending);
            tear(&mut file.durable, &pending, keep_of_8, random);
            file.live.clone_from(&file.durable);
        }
        let mut names = state.durable_names.clone();
        for (path, file) in &state.names {
            if !names.contains_key(path) && random.below(8) < keep_of_8 {
                names.insert(path.clone(), *file);
            }
        }
        for path in state.durable_names.keys() {
            if !state.names.contains_key(path) && random.below(8) < keep_of_8 {
                names.remove(path);
            }
        }
        state.durable_names.clone_from(&names);
        state.names = names;
        state.life += 1;
        state.fails_next_sync = false;
    }
}

impl Disk for VirtualDisk {
    fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.lock();
        let inside = state.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(inside.filter_map(|path| path.file_name()?.to_str().map(str::to_owned)).collect())
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut guard = self.lock();
        let state = &mut *guard;
        let file = *state.names.entry(path.to_owned()).or_insert_with(|| {
            state.next_file += 1;
            state.files.insert(state.next_file, File::default());
            state.next_file
        });
        Ok(Arc::new(VirtualFile { disk: self.clone(), file, life: state.life }))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.lock().names.remove(path);
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut guard = self.lock();
        let state = &mut *guard;
        // Atomic and immediately durable: the file always has exactly one of the two names.
        for names in [&mut state.names, &mut state.durable_names] {
            if let Some(file) = names.remove(from) {
                names.insert(to.to_owned(), file);
            }
        }
        Ok(())
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        let mut guard = self.lock();
        let state = &mut *guard;
        if !state.lies {
            state.durable_names.clone_from(&state.names);
        }
        Ok(())
    }
}

struct VirtualFile {
    disk: VirtualDisk,
    file: u64,
    life: u64,
}

impl VirtualFile {
    fn with<T>(&self, run: impl FnOnce(&mut State, u64) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.disk.lock();
        if state.life != self.life {
            return Err(io::Error::other("the process is dead"));
        }
        run(&mut state, self.file)
    }

    fn with_file<T>(&self, run: impl FnOnce(&mut File) -> io::Result<T>) -> io::Result<T> {
        self.with(|state, file| run(state.files.entry(file).or_default()))
    }
}

fn position(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(io::Error::other)
}

impl DiskFile for VirtualFile {
    fn size(&self) -> io::Result<u64> {
        self.with_file(|file| Ok(file.live.len() as u64))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let offset = position(offset)?;
        self.with_file(|file| {
            let found = file.live.get(offset..offset + buffer.len());
            buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        })
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let offset = position(offset)?;
        self.with_file(|file| {
            put(&mut file.live, offset, bytes);
            file.pending.push(Change::Write { offset, bytes: bytes.to_vec() });
            Ok(())
        })
    }

    fn set_size(&self, bytes: u64) -> io::Result<()> {
        let bytes = position(bytes)?;
        self.with_file(|file| {
            file.live.resize(bytes, 0);
            file.pending.push(Change::Size(bytes));
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.with(|state, file| {
            state.syncs_count += 1;
            if state.lies {
                return Ok(());
            }
            let fails = std::mem::take(&mut state.fails_next_sync);
            let file = state.files.entry(file).or_default();
            let pending = std::mem::take(&mut file.pending);
            if fails {
                return Err(io::Error::other("input/output error"));
            }
            // Replay the changes instead of copying `live`, because a sync does not write the pages
            // that an earlier failed sync dropped.
            for change in pending {
                match change {
                    Change::Write { offset, bytes } => put(&mut file.durable, offset, &bytes),
                    Change::Size(bytes) => file.durable.resize(bytes, 0),
                }
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(disk: &VirtualDisk, path: &Path) -> Vec<u8> {
        let file = disk.open(path).unwrap();
        let mut bytes = vec![0; usize::try_from(file.size().unwrap()).unwrap()];
        file.read_at(&mut bytes, 0).unwrap();
        bytes
    }

    #[test]
    fn synced_bytes_survive_and_unsynced_ones_may_not() {
        let path = Path::new("/log/1");
        let mut lost = 0;
        for seed in 0..50 {
            let disk = VirtualDisk::default();
            let file = disk.open(path).unwrap();
            file.write_at(b"synced", 0).unwrap();
            file.sync().unwrap();
            disk.sync_dir(Path::new("/log")).unwrap();
            file.write_at(b"not", 6).unwrap();
            disk.cut_power(&mut Random::new(seed));
            assert!(file.write_at(b"late", 0).is_err(), "a dead process writes nothing");
            let found = read(&disk, path);
            assert_eq!(found[..6], *b"synced");
            lost += usize::from(found.len() == 6);
        }
        assert!((1..50).contains(&lost), "{lost}");
    }

    #[test]
    fn a_killed_process_loses_nothing() {
        let disk = VirtualDisk::default();
        let path = Path::new("/log/1");
        disk.open(path).unwrap().write_at(b"written", 0).unwrap();
        disk.kill_process();
        assert_eq!(read(&disk, path), b"written");
    }

    #[test]
    fn a_failed_sync_forgets_and_a_lie_keeps_nothing() {
        for lies in [false, true] {
            let disk = VirtualDisk::default();
            let path = Path::new("/log/1");
            let file = disk.open(path).unwrap();
            disk.sync_dir(Path::new("/log")).unwrap();
            file.write_at(b"bytes", 0).unwrap();
            if lies {
                disk.lie();
                file.sync().unwrap();
            } else {
                disk.fail_next_sync();
                assert!(file.sync().is_err());
                file.sync().unwrap();
            }
            assert_eq!(read(&disk, path), b"bytes", "it reads back well");
            // Dropped writes are lost with every seed, but a faked sync leaves writes pending.
            let seed = (0..).find(|seed| *Random::new(*seed).pick(&[0, 2, 4, 6, 8]) == 0).unwrap();
            disk.cut_power(&mut Random::new(seed));
            assert_eq!(read(&disk, path), b"");
        }
    }
}
