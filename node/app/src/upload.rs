//! Uploads that are streamed to a temporary file, with a size limit and a checksum.

pub mod document;

pub use document::{DocumentUpload, LargeRequestPermit};
pub(crate) use document::{Limits, Received, Turn, check_shape};

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{
    FEED_UPLOAD_BYTES_MAX, IMPORT_CONTENTS_BYTES_MAX, INVENTORY_UPLOAD_BYTES_MAX,
    SBOM_UPLOAD_BYTES_MAX, UPLOAD_DISK_CHECK_BYTES, VEX_UPLOAD_BYTES_MAX,
};
use kedge_actors::limits::WORKER_RESULT_BYTES_MAX;
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use kedge_sha256::Sha256;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::fs::File;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A file being received. Dropping it deletes the file and releases its slot.
pub struct Upload {
    path: PathBuf,
    file: File,
    hash: Sha256,
    bytes: u64,
    kind: Kind,
    disk: Disk,
    /// The size at which to check the disk reserve again.
    next_disk_check: u64,
    /// Only a feed upload holds a slot. Documents are limited by [`Limits`].
    _slot: Option<OwnedSemaphorePermit>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A generation of advisory data.
    Feeds,
    Vex,
    Sbom,
    /// The file list that accompanies an SBOM.
    Contents,
    /// A Kubernetes or ECS inventory report.
    Inventory,
    /// The result of a remote worker.
    Analysis,
}

impl Kind {
    const fn limit(self) -> (u64, &'static str) {
        match self {
            Self::Feeds => (FEED_UPLOAD_BYTES_MAX, "feed data"),
            Self::Vex => (VEX_UPLOAD_BYTES_MAX, "VEX documents"),
            Self::Sbom => (SBOM_UPLOAD_BYTES_MAX, "SBOMs"),
            Self::Contents => (IMPORT_CONTENTS_BYTES_MAX, "import contents"),
            Self::Inventory => (INVENTORY_UPLOAD_BYTES_MAX, "inventory reports"),
            Self::Analysis => (WORKER_RESULT_BYTES_MAX as u64, "results of remote workers"),
        }
    }

    fn check(self, bytes: u64) -> Result<(), AppError> {
        let (limit, name) = self.limit();
        if bytes <= limit {
            return Ok(());
        }
        Err(AppError::refused(
            413,
            "limit",
            format!("the upload exceeds the limit of {limit} bytes for {name}"),
        ))
    }
}

/// Returns true if free disk space is down to the reserve.
type Disk = Arc<dyn Fn() -> bool + Send + Sync>;

impl Drop for Upload {
    fn drop(&mut self) {
        // The file may already have been moved or deleted.
        let _ = std::fs::remove_file(&self.path);
    }
}

fn disk_full() -> AppError {
    AppError::refused(507, "disk_full", "no space is left for the upload")
}

fn failed(path: &Path, error: &std::io::Error) -> AppError {
    if error.kind() == std::io::ErrorKind::StorageFull {
        return disk_full();
    }
    AppError::internal(format!("{}: {error}", path.display()))
}

impl Upload {
    async fn begin(
        slots: &Arc<Semaphore>,
        directory: PathBuf,
        disk: Disk,
    ) -> Result<Self, AppError> {
        let busy = |_| AppError::Busy { retry_after_s: 30 };
        let slot = Arc::clone(slots).try_acquire_owned().map_err(busy)?;
        Self::begin_in(Some(slot), Kind::Feeds, directory, disk).await
    }

    async fn begin_in(
        slot: Option<OwnedSemaphorePermit>,
        kind: Kind,
        directory: PathBuf,
        disk: Disk,
    ) -> Result<Self, AppError> {
        if disk() {
            return Err(disk_full());
        }
        // One blocking task, so that the file and the slot are dropped if the request is canceled.
        crate::blocking(move || Self::open(&directory, disk, kind, slot)).await?
    }

    fn open(
        directory: &Path,
        disk: Disk,
        kind: Kind,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Result<Self, AppError> {
        let mut name = [0_u8; 12];
        getrandom::fill(&mut name).map_err(|error| {
            AppError::internal(format!("failed to generate random bytes: {error}"))
        })?;
        let name: String = name.iter().map(|byte| format!("{byte:02x}")).collect();
        let path = directory.join(name);
        std::fs::create_dir_all(directory).map_err(|error| failed(directory, &error))?;
        let file = std::fs::File::create_new(&path).map_err(|error| failed(&path, &error))?;
        let (hash, next_disk_check) = (Sha256::new(), UPLOAD_DISK_CHECK_BYTES);
        let file = File::from_std(file);
        Ok(Self { path, file, hash, bytes: 0, kind, disk, next_disk_check, _slot: slot })
    }

    /// Appends a chunk. Fails with 413 over the size limit, and with 507 at the disk reserve.
    pub async fn write(&mut self, chunk: &[u8]) -> Result<(), AppError> {
        self.bytes = self.bytes.saturating_add(chunk.len() as u64);
        self.kind.check(self.bytes)?;
        if self.bytes >= self.next_disk_check {
            self.next_disk_check = self.bytes.saturating_add(UPLOAD_DISK_CHECK_BYTES);
            if (self.disk)() {
                return Err(disk_full());
            }
        }
        self.hash.update(chunk);
        self.file.write_all(chunk).await.map_err(|error| failed(&self.path, &error))
    }

    /// Finishes the upload. The file remains readable until `self` is dropped.
    ///
    /// # Errors
    /// 400 if the file is empty or its SHA-256 is not `expected` (hex, with an optional `sha256:`).
    pub(crate) async fn finish(&mut self, expected: Option<&str>) -> Result<(), AppError> {
        self.file.flush().await.map_err(|error| failed(&self.path, &error))?;
        if self.bytes == 0 {
            return Err(AppError::invalid("the upload is empty"));
        }
        let found = Digest::from_bytes(self.hash.clone().finalize());
        let Some(expected) = expected else { return Ok(()) };
        let hex = expected.strip_prefix("sha256:").unwrap_or(expected);
        if found.hex().eq_ignore_ascii_case(hex) {
            return Ok(());
        }
        Err(AppError::invalid(format!("checksum mismatch: the upload's digest is {found}")))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

/// Starts to receive a generation of advisory data. The permission is checked before the first
/// byte is read.
///
/// # Errors
/// 503 if too many uploads are running, and 507 at the disk reserve.
pub async fn receive_feeds(cx: &Context, caller: &Identity) -> Result<Upload, AppError> {
    cx.allow_system(caller, Permission::UpdateFeeds)?;
    Upload::begin(&cx.uploads, upload_dir(cx), disk(cx)).await
}

/// Starts to receive a lost blob, which may be as large as feed data.
pub(crate) async fn receive_blob(cx: &Context) -> Result<Upload, AppError> {
    Upload::begin(&cx.uploads, upload_dir(cx), disk(cx)).await
}

fn disk(cx: &Context) -> Disk {
    let handle = cx.handle().clone();
    Arc::new(move || handle.metrics().is_disk_low)
}

fn upload_dir(cx: &Context) -> PathBuf {
    cx.handle().data_dir().root().join("uploads")
}

/// Deletes the uploads that an earlier process left behind.
pub(crate) fn delete_stale_uploads(cx: &Context) {
    let directory = upload_dir(cx);
    match std::fs::remove_dir_all(&directory) {
        Ok(()) => {}
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(%error, path = %directory.display(), "failed to remove old uploads");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    fn files(directory: &Path) -> usize {
        std::fs::read_dir(directory).unwrap().count()
    }

    #[tokio::test]
    async fn a_slot_is_taken_until_the_upload_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let slots = Arc::new(Semaphore::new(1));
        let begin = || Upload::begin(&slots, dir.path().to_owned(), Arc::new(|| false));
        let mut upload = begin().await.unwrap();
        upload.write(b"piece").await.unwrap();
        assert_eq!(begin().await.err().unwrap().status(), 503);
        assert_eq!(files(dir.path()), 1);
        drop(upload);
        assert_eq!((files(dir.path()), slots.available_permits()), (0, 1));

        // The request is canceled during or just after the creation of the file.
        let mut opening = Box::pin(begin());
        let first = std::future::poll_fn(|cx| std::task::Poll::Ready(opening.as_mut().poll(cx)));
        let answer = first.await;
        drop((answer, opening));
        let slot = Arc::clone(&slots).acquire_owned().await.unwrap();
        assert_eq!(files(dir.path()), 0);
        drop(slot);
        begin().await.unwrap();
    }

    #[tokio::test]
    async fn an_upload_stops_at_the_disk_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let slots = Arc::new(Semaphore::new(1));
        let is_low = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_low);
        let disk: Disk = Arc::new(move || seen.load(Ordering::Relaxed));
        let directory = || dir.path().to_owned();
        let mut upload = Upload::begin(&slots, directory(), Arc::clone(&disk)).await.unwrap();
        let chunk = vec![0; 1 << 20];
        upload.write(&chunk).await.unwrap();
        is_low.store(true, Ordering::Relaxed);
        let mut outcome = Ok(());
        for _ in 0..UPLOAD_DISK_CHECK_BYTES >> 20 {
            outcome = outcome.and(upload.write(&chunk).await);
        }
        let error = outcome.unwrap_err();
        assert_eq!((error.status(), error.code()), (507, "disk_full"));
        drop(upload);
        assert_eq!(files(dir.path()), 0);
        let error = Upload::begin(&slots, directory(), disk).await.err().unwrap();
        assert_eq!((error.status(), slots.available_permits()), (507, 1));
    }
}
