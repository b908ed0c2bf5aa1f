//! Exclusive file locks.

use std::fs::{File, TryLockError};
use std::io;

/// An exclusive lock, which is released when it is dropped.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    pub(crate) fn acquire(file: File) -> io::Result<Self> {
        file.lock().map(|()| Self(file))
    }

    pub(crate) fn try_acquire(file: File) -> Result<Self, TryLockError> {
        file.try_lock().map(|()| Self(file))
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // Closing is not enough: a child process shares the lock until it calls `exec`.
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inherited_descriptor_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let lock = || FileLock::try_acquire(File::create(dir.path().join("lock")).unwrap());
        let held = lock().unwrap();
        let _inherited = held.0.try_clone().unwrap();
        assert!(matches!(lock(), Err(TryLockError::WouldBlock)));
        drop(held);
        lock().unwrap();
    }
}
