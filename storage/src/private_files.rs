//! Small node files that are replaced atomically. Files with secrets are readable only by their
//! owner.

use std::fs::{File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::files;
use crate::secrets::Secret;

/// Group and other permission bits.
const OTHERS: u32 = 0o077;

pub(crate) const EXPOSED_FIX: &str = "make the node's user its owner, and run chmod 600";

#[derive(Debug, Error)]
pub enum PrivateFileError {
    /// Users other than the owner can access the file, and this process cannot change that.
    #[error("{path} has mode {mode:04o} and is accessible to other users; {EXPOSED_FIX}")]
    Exposed { path: PathBuf, mode: u32 },
    #[error("{path} is larger than {bytes_max} bytes")]
    TooLarge { path: PathBuf, bytes_max: u64 },
    #[error("{operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// Reads a secret; `None` if the file is missing. Fails if it exceeds `bytes_max`, or if other users
/// can access it and their permissions cannot be removed.
pub fn read(path: &Path, bytes_max: u64) -> Result<Option<Secret>, PrivateFileError> {
    let Some(file) = open(path)? else { return Ok(None) };
    restrict(&file, path)?;
    bounded(file, path, bytes_max).map(|bytes| Some(Secret::new(bytes)))
}

/// Removes the permissions of other users. Kubernetes adds them to all files of a volume for `fsGroup`.
fn restrict(file: &File, path: &Path) -> Result<(), PrivateFileError> {
    let current_mode = || {
        let metadata = file.metadata().map_err(failed("cannot read", path))?;
        Ok(metadata.permissions().mode() & 0o7777)
    };
    let mode = current_mode()?;
    if mode & OTHERS == 0 {
        return Ok(());
    }

    // Some file systems report success and keep the mode.
    let changed = file.set_permissions(Permissions::from_mode(mode & !OTHERS));
    if changed.is_err() || current_mode()? & OTHERS != 0 {
        return Err(PrivateFileError::Exposed { path: path.to_owned(), mode });
    }

    let mode = format!("{mode:04o}");
    tracing::warn!(file = %path.display(), mode, "removed the access of other users to a key file");
    Ok(())
}

/// Writes a secret that only the owner can read. A power failure leaves the old or the new content.
pub fn write(path: &Path, secret: &Secret) -> Result<(), PrivateFileError> {
    files::replace_durably(path, secret.expose(), 0o600).map_err(failed("cannot write", path))
}

/// Reads a non-secret file; `None` if it is missing. Fails if it exceeds `bytes_max`.
pub fn read_open(path: &Path, bytes_max: u64) -> Result<Option<Vec<u8>>, PrivateFileError> {
    let Some(file) = open(path)? else { return Ok(None) };
    bounded(file, path, bytes_max).map(Some)
}

/// Writes a non-secret file. A power failure leaves the old or the new content.
pub fn write_open(path: &Path, content: &[u8]) -> Result<(), PrivateFileError> {
    files::replace_durably(path, content, 0o644).map_err(failed("cannot write", path))
}

fn open(path: &Path) -> Result<Option<File>, PrivateFileError> {
    match File::open(path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("cannot open", path)(error)),
    }
}

fn bounded(file: File, path: &Path, bytes_max: u64) -> Result<Vec<u8>, PrivateFileError> {
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes).map_err(failed("cannot read", path))?;
    if bytes.len() as u64 > bytes_max {
        return Err(PrivateFileError::TooLarge { path: path.to_owned(), bytes_max });
    }
    Ok(bytes)
}

fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> PrivateFileError {
    let path = path.to_owned();
    move |source| PrivateFileError::Io { operation, path, source }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_secret_file_is_private_and_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peer.key");
        assert!(read(&path, 8).unwrap().is_none());
        write(&path, &Secret::new(vec![1; 8])).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(read(&path, 8).unwrap().unwrap().expose(), [1; 8]);
        assert!(matches!(read(&path, 7), Err(PrivateFileError::TooLarge { .. })));
        write(&path, &Secret::new(vec![2; 4])).unwrap();
        assert_eq!(read(&path, 8).unwrap().unwrap().expose(), [2; 4]);
    }

    #[test]
    fn reading_a_secret_removes_the_access_of_other_users() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peer.key");
        write(&path, &Secret::new(vec![1; 8])).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o664)).unwrap();

        assert_eq!(read(&path, 8).unwrap().unwrap().expose(), [1; 8]);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_secret_whose_mode_cannot_be_changed_is_rejected() {
        // Not even root can change the mode of a process's files.
        let error = read(Path::new("/proc/self/status"), 8).unwrap_err().to_string();

        assert!(error.starts_with("/proc/self/status has mode 0444"), "{error}");
    }

    #[test]
    fn an_open_file_is_replaced_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peers.json");
        assert!(read_open(&path, 8).unwrap().is_none());
        write_open(&path, b"one").unwrap();
        write_open(&path, b"two").unwrap();
        assert_eq!(read_open(&path, 8).unwrap().unwrap(), b"two");
        assert!(matches!(read_open(&path, 2), Err(PrivateFileError::TooLarge { .. })));
        assert!(matches!(write_open(&path.join("x"), b""), Err(PrivateFileError::Io { .. })));
    }
}
