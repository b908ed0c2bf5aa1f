//! A node's data directory: its layout, format version and lock.
//!
//! - `FORMAT`: format version of the directory, on one line
//! - `.gitignore`: keeps a directory inside a Git repository from being committed
//! - `LOCK`: held while a node runs; contains the holder's process ID, on one line
//! - `log/`: the Raft log
//! - `state/`: the key-value store and its marker
//! - `snapshots/`: snapshots of the state
//! - `blobs/`: content-addressed files
//! - `cache/`: data that may be deleted at any time
//! - `keys/`: the node key (mode 0700)

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use thiserror::Error;

use crate::files;
use crate::limits::MARKER_BYTES_MAX;

/// The newest directory format, in which blobs may be packed.
pub const FORMAT: u32 = 2;
/// The format of a new directory, which every release can open.
const FORMAT_FIRST: u32 = 1;

const PREFIX: &str = "kedge data folder, format ";
const SUBDIRECTORIES: [&str; 6] = ["log", "state", "snapshots", "blobs", "cache", "keys"];

#[derive(Debug, Error)]
pub enum DataDirError {
    /// A newer version of kedge wrote the directory.
    #[error(
        "data directory {path} has format {found}, but this version supports up to {known}; \
         start the version that wrote it, or restore a backup made before the upgrade"
    )]
    NewerFormat { path: PathBuf, found: u32, known: u32 },
    /// The format file is not recognized.
    #[error(
        "data directory {path} has an unreadable FORMAT file; it is damaged or belongs to \
         another program"
    )]
    BadFormat { path: PathBuf },
    /// The directory has other content and no format file.
    #[error("data directory {path} is not empty and has no FORMAT file; choose an empty directory")]
    Foreign { path: PathBuf },
    #[error("data directory {path} is in use by {holder}", holder = describe(*.pid))]
    InUse {
        path: PathBuf,
        /// The holder's process ID, if recorded in the lock file.
        pid: Option<u32>,
    },
    #[error("{operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl DataDirError {
    fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { operation, path, source }
    }
}

fn describe(pid: Option<u32>) -> String {
    pid.map_or_else(|| "another process".to_owned(), |pid| format!("process {pid}"))
}

/// A data directory locked by this process. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDir {
    root: PathBuf,
    boot_id: String,
    format: Mutex<u32>,
    lock: File,
}

impl Drop for DataDir {
    fn drop(&mut self) {
        // Closing is not enough: a child process shares the lock until it calls `exec`.
        let _ = self.lock.unlock();
    }
}

impl DataDir {
    /// Opens or creates the directory and locks it. On failure, the directory is unchanged unless
    /// it was empty or missing.
    pub fn open(root: impl Into<PathBuf>) -> Result<Self, DataDirError> {
        let root = root.into();
        create_private(&root).map_err(DataDirError::io("cannot create directory", &root))?;
        let format_path = root.join("FORMAT");
        // Check before locking, so that no file is created in another program's directory.
        let found = match read_format(&root, &format_path)? {
            Some(found) if found > FORMAT => {
                return Err(DataDirError::NewerFormat { path: root, found, known: FORMAT });
            }
            Some(found) => Some(found),
            None if is_fresh(&root)? => None,
            None => return Err(DataDirError::Foreign { path: root }),
        };
        let lock = lock(&root)?;
        for folder in SUBDIRECTORIES {
            let path = root.join(folder);
            create_private(&path).map_err(DataDirError::io("cannot create directory", &path))?;
        }
        if found.is_none() {
            write_format(&root, FORMAT_FIRST)?;
        }
        let ignore = root.join(".gitignore");
        if !ignore.exists() {
            // A node must also start on a full disk.
            let _ = files::replace_durably(&ignore, b"*\n", 0o600);
        }
        files::sync_dir(&root).map_err(DataDirError::io("cannot sync directory", &root))?;
        let parent = files::parent(&root);
        files::sync_dir(parent).map_err(DataDirError::io("cannot sync directory", parent))?;
        let format = Mutex::new(found.unwrap_or(FORMAT_FIRST));
        Ok(Self { root, boot_id: boot_id(), format, lock })
    }

    #[must_use]
    pub fn format(&self) -> u32 {
        *self.format.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Durably raises the format to at least `to`, so that older binaries refuse the directory.
    pub fn raise_format(&self, to: u32) -> Result<(), DataDirError> {
        let mut format = self.format.lock().unwrap_or_else(PoisonError::into_inner);
        if *format < to {
            write_format(&self.root, to)?;
            *format = to;
        }
        Ok(())
    }

    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Identifies the current boot of the machine; empty if the system provides no ID.
    #[must_use]
    pub fn boot_id(&self) -> &str {
        &self.boot_id
    }

    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Parent of the key-value store's directory and marker.
    #[must_use]
    pub fn state(&self) -> PathBuf {
        self.root.join("state")
    }

    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    #[must_use]
    pub fn blobs(&self) -> PathBuf {
        self.root.join("blobs")
    }

    /// Directory for data that may be deleted at any time.
    #[must_use]
    pub fn cache(&self) -> PathBuf {
        self.root.join("cache")
    }

    #[must_use]
    pub fn keys(&self) -> PathBuf {
        self.root.join("keys")
    }
}

/// Returns the kernel's boot ID (Linux, `random(4)`); empty on other systems.
#[must_use]
pub fn boot_id() -> String {
    files::read_small(Path::new("/proc/sys/kernel/random/boot_id"))
        .ok()
        .flatten()
        .map(|text| text.trim().to_owned())
        .unwrap_or_default()
}

/// Creates an owner-only directory, because its content includes secrets or customer data.
fn create_private(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    if path.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn write_format(root: &Path, format: u32) -> Result<(), DataDirError> {
    let path = root.join("FORMAT");
    files::replace_durably(&path, format!("{PREFIX}{format}\n").as_bytes(), 0o600)
        .map_err(DataDirError::io("cannot write", &path))
}

fn read_format(root: &Path, path: &Path) -> Result<Option<u32>, DataDirError> {
    let bad = || DataDirError::BadFormat { path: root.to_owned() };
    let text = match files::read_small(path) {
        Ok(Some(text)) => text,
        Ok(None) => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(bad()),
        Err(error) => return Err(DataDirError::io("cannot read", path)(error)),
    };
    let number = text.strip_prefix(PREFIX).and_then(|rest| rest.strip_suffix('\n'));
    match number.and_then(|number| number.parse().ok()) {
        Some(0) | None => Err(bad()),
        Some(format) => Ok(Some(format)),
    }
}

/// Returns true if the directory contains at most the names that an interrupted first start leaves
/// behind. `lost+found` is ignored.
fn is_fresh(root: &Path) -> Result<bool, DataDirError> {
    let fail = || DataDirError::io("cannot list directory", root);
    for entry in fs::read_dir(root).map_err(fail())? {
        let name = entry.map_err(fail())?.file_name();
        let is_ours = ["LOCK", "FORMAT.tmp", ".gitignore", "lost+found"]
            .iter()
            .chain(&SUBDIRECTORIES)
            .any(|known| name.as_os_str() == *known);
        if !is_ours {
            return Ok(false);
        }
    }
    Ok(true)
}

fn lock(root: &Path) -> Result<File, DataDirError> {
    let path = root.join("LOCK");
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    let mut file = options.open(&path).map_err(DataDirError::io("cannot open", &path))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut text = String::new();
            // The PID is only for the error message, so an unreadable file is not an error.
            let read = (&mut file).take(MARKER_BYTES_MAX).read_to_string(&mut text);
            let pid = read.ok().and_then(|_| text.trim().parse().ok());
            return Err(DataDirError::InUse { path: root.to_owned(), pid });
        }
        Err(TryLockError::Error(error)) => {
            return Err(DataDirError::io("cannot lock", &path)(error));
        }
    }
    file.set_len(0)
        .and_then(|()| file.rewind())
        .and_then(|()| writeln!(file, "{}", std::process::id()))
        .map_err(DataDirError::io("cannot write", &path))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn new_directory_gets_its_layout_and_reopens() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("a/b");
        let data = DataDir::open(&root).unwrap();
        for folder in [data.log(), data.state(), data.snapshots(), data.blobs(), data.cache()] {
            assert!(folder.is_dir());
        }
        assert_eq!(fs::metadata(data.keys()).unwrap().permissions().mode() & 0o777, 0o700);
        assert_eq!(
            fs::read_to_string(root.join("FORMAT")).unwrap(),
            "kedge data folder, format 1\n"
        );
        drop(data);
        assert_eq!(DataDir::open(&root).unwrap().root(), root);
    }

    #[test]
    fn second_holder_is_refused_and_the_first_is_named() {
        let temporary = tempfile::tempdir().unwrap();
        let held = DataDir::open(temporary.path()).unwrap();
        let error = DataDir::open(temporary.path()).unwrap_err();
        let own = std::process::id();
        assert!(matches!(error, DataDirError::InUse { pid: Some(pid), .. } if pid == own));
        assert!(error.to_string().contains(&format!("process {own}")), "{error}");
        drop(held);
        DataDir::open(temporary.path()).unwrap();
    }

    #[test]
    fn an_inherited_descriptor_does_not_keep_the_lock() {
        let temporary = tempfile::tempdir().unwrap();
        let held = DataDir::open(temporary.path()).unwrap();
        let _inherited = held.lock.try_clone().unwrap();
        drop(held);
        assert_eq!(DataDir::open(temporary.path()).unwrap().root(), temporary.path());
    }

    #[test]
    fn newer_or_unreadable_format_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        drop(DataDir::open(temporary.path()).unwrap());
        let format = temporary.path().join("FORMAT");
        fs::write(&format, "kedge data folder, format 9\n").unwrap();
        let error = DataDir::open(temporary.path()).unwrap_err();
        assert!(matches!(error, DataDirError::NewerFormat { found: 9, known: 2, .. }));
        assert!(error.to_string().contains("backup"), "{error}");
        let long = "x".repeat(10_000);
        for bad in ["", "9", "kedge data folder, format 1", "kedge data folder, format 0\n", &long]
        {
            fs::write(&format, bad).unwrap();
            let error = DataDir::open(temporary.path()).unwrap_err();
            assert!(matches!(error, DataDirError::BadFormat { .. }), "{bad:?}: {error}");
        }
    }

    #[test]
    fn foreign_directory_is_not_modified() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("thesis.tex"), "precious").unwrap();
        let error = DataDir::open(temporary.path()).unwrap_err();
        assert!(matches!(error, DataDirError::Foreign { .. }));
        assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 1);
    }

    #[test]
    fn interrupted_first_start_is_finished() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("LOCK"), "").unwrap();
        fs::create_dir(temporary.path().join("log")).unwrap();
        DataDir::open(temporary.path()).unwrap();
    }

    #[test]
    fn file_in_the_way_is_named() {
        let temporary = tempfile::tempdir().unwrap();
        let file = temporary.path().join("file");
        fs::write(&file, "").unwrap();
        let error = DataDir::open(file.join("data")).unwrap_err();
        assert!(error.to_string().contains("file/data"), "{error}");
    }
}
