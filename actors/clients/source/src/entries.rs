//! The files of a disk cache, for nodes and for `kedgectl`. Each entry is one file: a SHA-256
//! checksum, followed by the content. Several processes may use one directory at the same time.

use kedge_artifact::digest::Digest;
use kedge_sha256::Sha256;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

pub const CHECKSUM_BYTES: usize = 32;

/// The usual allocation unit of a file system. Most entries are smaller, so the size limit counts
/// whole blocks. This also limits the number of files.
pub const BLOCK_BYTES: u64 = 4_096;

const TEMPORARY_PREFIX: &str = "tmp-";

/// A temporary file of this age was left by a process that has ended.
const ABANDONED_AFTER: Duration = Duration::from_secs(3_600);

/// The SHA-256 of an entry's key.
pub type EntryName = [u8; 32];

#[derive(Debug, Clone)]
pub struct Entries {
    dir: PathBuf,
}

impl Entries {
    /// The first write creates the directory.
    #[must_use]
    pub const fn new(dir: PathBuf) -> Self {
        Self { dir }
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    #[must_use]
    pub fn path(&self, name: &EntryName) -> PathBuf {
        let name = Digest::from_bytes(*name).hex();
        self.dir.join(&name[..2]).join(name)
    }

    /// Returns an entry's content, and marks the entry as used.
    ///
    /// # Errors
    /// Removes a corrupt entry, and fails with [`io::ErrorKind::InvalidData`].
    pub fn read(&self, name: &EntryName) -> io::Result<Vec<u8>> {
        let path = self.path(name);
        let mut stored = fs::read(&path)?;
        if !is_intact(&stored) {
            let _ = fs::remove_file(&path);
            return Err(io::ErrorKind::InvalidData.into());
        }

        let _ = touch(&path);
        stored.drain(..CHECKSUM_BYTES);
        Ok(stored)
    }

    /// Replaces an entry atomically.
    pub fn write(&self, name: &EntryName, content: &[u8]) -> io::Result<()> {
        let path = self.path(name);
        let parent = path.parent().unwrap_or(&self.dir);
        fs::create_dir_all(parent)?;

        let mut file = tempfile::Builder::new().prefix(TEMPORARY_PREFIX).tempfile_in(parent)?;
        file.write_all(&Sha256::digest(content))?;
        file.write_all(content)?;

        // No fsync: an entry corrupted by a power failure fails its checksum and is rebuilt.
        file.persist(&path).map(drop).map_err(|error| error.error)
    }

    /// Evicts the least recently used entries, and removes abandoned temporary files. `limit` maps
    /// the current size to the maximum size. Returns the number of files removed.
    pub fn evict(&self, limit: impl FnOnce(u64) -> u64) -> io::Result<u64> {
        let mut files = Vec::new();
        let mut removed = 0;

        for subdir in fs::read_dir(&self.dir)? {
            let subdir = subdir?;
            if !is_hex(&subdir.file_name().to_string_lossy(), 2) || !subdir.file_type()?.is_dir() {
                continue;
            }

            for file in fs::read_dir(subdir.path())? {
                let file = file?;
                let Ok(metadata) = file.metadata() else { continue };
                let used = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
                let age = SystemTime::now().duration_since(used).unwrap_or_default();

                // The user may have named a directory that has other files too.
                let name = file.file_name().to_string_lossy().into_owned();
                if name.starts_with(TEMPORARY_PREFIX) && age > ABANDONED_AFTER {
                    removed += u64::from(fs::remove_file(file.path()).is_ok());
                } else if is_hex(&name, 2 * size_of::<EntryName>()) {
                    files.push((used, metadata.len().next_multiple_of(BLOCK_BYTES), file.path()));
                }
            }
        }

        let mut total: u64 = files.iter().map(|(_, bytes, _)| bytes).sum();
        let bytes_max = limit(total);
        files.sort();

        for (_, bytes, path) in files {
            if total <= bytes_max {
                break;
            }
            if fs::remove_file(path).is_ok() {
                total -= bytes;
                removed += 1;
            }
        }
        Ok(removed)
    }
}

fn is_hex(name: &str, digits: usize) -> bool {
    name.len() == digits && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Marks a file as recently used. Returns the file if it exists and is writable.
#[must_use]
pub fn touch(path: &Path) -> Option<fs::File> {
    let file = fs::File::options().read(true).write(true).open(path).ok()?;
    // On failure, the entry is merely evicted early.
    let _ = file.set_modified(SystemTime::now());
    Some(file)
}

/// Returns true if the bytes of an entry's file match its checksum.
#[must_use]
pub fn is_intact(stored: &[u8]) -> bool {
    stored.split_first_chunk().is_some_and(|(sum, content)| Sha256::digest(content) == *sum)
}
