//! A disk for inspecting a log. The log writes when it is opened (to truncate an incomplete last
//! write) and when it is closed (the closing batch). These writes stay in memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use kedge_storage::log::disk::{Disk, DiskFile, RealDisk};
use parking_lot::{Mutex, MutexGuard};

/// Reads the real files without modifying them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadOnlyDisk;

impl Disk for ReadOnlyDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        std::fs::metadata(dir).map(drop)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(dir)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let (file, bytes) = match File::open(path) {
            Ok(file) => {
                let bytes = file.metadata()?.len();
                (Some(file), bytes)
            }
            // The log is creating a new segment.
            Err(error) if error.kind() == io::ErrorKind::NotFound => (None, 0),
            Err(error) => return Err(error),
        };
        let overlay = Overlay { bytes, original_bytes: bytes, writes: Vec::new() };
        Ok(Arc::new(ReadOnlyFile { file, overlay: Mutex::new(overlay) }))
    }

    fn remove(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }
}

/// The writes to a file since it was opened, in order.
struct Overlay {
    bytes: u64,
    /// The valid length of the real file. Truncation lowers it permanently.
    original_bytes: u64,
    writes: Vec<(u64, Vec<u8>)>,
}

struct ReadOnlyFile {
    file: Option<File>,
    overlay: Mutex<Overlay>,
}

impl ReadOnlyFile {
    fn overlay(&self) -> MutexGuard<'_, Overlay> {
        // The overlay is updated in single steps, so it is consistent even after a panic.
        self.overlay.lock()
    }
}

impl DiskFile for ReadOnlyFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.overlay().bytes)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let overlay = self.overlay();
        let end = offset + buffer.len() as u64;
        if end > overlay.bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer.fill(0);
        let from_file = overlay.original_bytes.min(end).saturating_sub(offset);
        if let (Some(file), true) = (&self.file, from_file > 0) {
            let from_file = usize::try_from(from_file).unwrap_or(buffer.len());
            file.read_exact_at(&mut buffer[..from_file], offset)?;
        }
        for (at, bytes) in &overlay.writes {
            copy_overlap(buffer, offset, bytes, *at);
        }
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut overlay = self.overlay();
        overlay.bytes = overlay.bytes.max(offset + bytes.len() as u64);
        overlay.writes.push((offset, bytes.to_vec()));
        Ok(())
    }

    fn set_size(&self, bytes: u64) -> io::Result<()> {
        let mut overlay = self.overlay();
        overlay.original_bytes = overlay.original_bytes.min(bytes);
        for (at, written) in &mut overlay.writes {
            let kept = usize::try_from(bytes.saturating_sub(*at)).unwrap_or(usize::MAX);
            written.truncate(kept);
        }
        overlay.bytes = bytes;
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Copies the overlap of `bytes` (at file offset `at`) into `buffer` (at file offset `offset`).
fn copy_overlap(buffer: &mut [u8], offset: u64, bytes: &[u8], at: u64) {
    let start = offset.max(at);
    let end = (offset + buffer.len() as u64).min(at + bytes.len() as u64);
    if start >= end {
        return;
    }
    let within = |position: u64, base: u64| (position - base) as usize;
    buffer[within(start, offset)..within(end, offset)]
        .copy_from_slice(&bytes[within(start, at)..within(end, at)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_seen_and_never_reach_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        std::fs::write(&path, b"0123456789").unwrap();
        let file = ReadOnlyDisk.open(&path).unwrap();
        let read = |from: u64, count: usize| {
            let mut buffer = vec![9; count];
            file.read_at(&mut buffer, from).map(|()| buffer)
        };
        file.write_at(b"ab", 3).unwrap();
        file.write_at(b"xyz", 9).unwrap();
        assert_eq!(read(0, 12).unwrap(), b"012ab5678xyz");
        file.set_size(4).unwrap();
        file.set_size(6).unwrap();
        assert_eq!(read(0, 6).unwrap(), b"012a\0\0");
        assert_eq!(read(0, 7).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        let missing = ReadOnlyDisk.open(&dir.path().join("b")).unwrap();
        missing.write_at(b"new", 0).unwrap();
        assert_eq!(missing.size().unwrap(), 3);
        assert_eq!(std::fs::read(&path).unwrap(), b"0123456789");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
