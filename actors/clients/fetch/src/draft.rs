//! Atomic file creation.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// A temporary file in its target's directory. Its name is unique, so concurrent writers of the
/// same target do not interfere. It is deleted on drop unless it is published.
#[derive(Debug)]
pub struct Draft {
    file: NamedTempFile,
    target: PathBuf,
}

impl Draft {
    /// Permissions for files that others may read, subject to the umask.
    pub const READABLE: u32 = 0o666;
    /// Permissions for secrets.
    pub const PRIVATE: u32 = 0o600;

    /// Creates an empty file in the directory of `target`.
    pub fn next_to(target: &Path, mode: u32) -> io::Result<Self> {
        let file = builder(mode).prefix(".kedge-").suffix(".part").tempfile_in(folder(target))?;
        Ok(Self { file, target: target.to_owned() })
    }

    /// Returns the temporary path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// Returns the file, which is open for reading and writing.
    pub fn file(&mut self) -> &mut File {
        self.file.as_file_mut()
    }

    /// Syncs the file to disk and renames it to the target, replacing any existing file. If the
    /// sync or the rename fails, the target is unchanged.
    pub fn publish(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist(&self.target).map_err(|error| error.error)?;
        sync_directory(folder(&self.target))
    }

    /// Like `publish`, but fails if the target exists.
    pub fn publish_new(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        match self.file.persist_noclobber(&self.target) {
            Ok(_) => sync_directory(folder(&self.target)),
            Err(taken) if self.target.exists() => Err(taken.error),
            // Some file systems do not support an atomic rename without replacement.
            Err(other) => Self { file: other.file, target: self.target }.publish(),
        }
    }
}

#[cfg(unix)]
pub(crate) fn builder(mode: u32) -> tempfile::Builder<'static, 'static> {
    let mut builder = tempfile::Builder::new();
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(mode));
    builder
}

/// A new file inherits the access control list of its directory.
#[cfg(windows)]
pub(crate) fn builder(_mode: u32) -> tempfile::Builder<'static, 'static> {
    tempfile::Builder::new()
}

pub(crate) fn sync_file(path: &Path) -> io::Result<()> {
    // Windows flushes only files that are open for writing.
    File::options().read(true).write(cfg!(windows)).open(path)?.sync_all()
}

/// Syncs a directory, if the system supports it.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    if cfg!(windows) {
        return Ok(());
    }
    match sync_file(path) {
        Err(error) if error.kind() != io::ErrorKind::InvalidInput => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn folder(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt as _;

    fn names(folder: &Path) -> Vec<String> {
        let names = std::fs::read_dir(folder).unwrap();
        names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn concurrent_drafts_do_not_interfere() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("f");
        let mut drafts = [(); 2].map(|()| Draft::next_to(&target, Draft::READABLE).unwrap());
        for (draft, text) in drafts.iter_mut().zip(["first", "second"]) {
            draft.file().write_all(text.as_bytes()).unwrap();
        }
        assert_eq!(names(folder.path()).len(), 2);
        let [first, second] = drafts;
        first.publish().unwrap();
        assert_eq!(std::fs::read(&target).unwrap(), b"first");
        assert!(second.publish_new().is_err(), "the name is taken");
        assert_eq!(std::fs::read(&target).unwrap(), b"first");
        assert_eq!(names(folder.path()), ["f"], "what is not published goes");
    }

    #[test]
    fn secrets_are_private() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("f");
        Draft::next_to(&target, Draft::PRIVATE).unwrap().publish_new().unwrap();
        assert_eq!(std::fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
