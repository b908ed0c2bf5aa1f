//! Uploaded documents, and the limits that keep their memory use bounded.
//!
//! While a document arrives, it holds only permits of its own user and account, so a slow client
//! cannot delay other accounts. The node-wide permit to parse it is acquired after the last byte.

use super::{Kind, Upload};
use crate::Context;
use crate::error::AppError;
use crate::limits::{
    DOCUMENT_BYTES_IN_MEMORY, DOCUMENT_OBJECT_BYTES_MIN, DOCUMENT_STRING_BYTES_MAX,
    DOCUMENT_VALUE_BYTES_MIN, LARGE_REQUESTS_PER_ACCOUNT_MAX, LARGE_REQUESTS_PER_USER_MAX,
    REPORTS_READ_MAX, SMALL_DOCUMENTS_PARSED_MAX,
};
use crate::upload;
use futures::FutureExt as _;
use kedge_actors::runtime::keyed::KeyedSemaphore;
use kedge_artifact::digest::Digest;
use kedge_artifact::sbom::Sbom;
use kedge_model::tokens::AccountName;
use kedge_sbom::Sieve;
use kedge_sha256::Sha256;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

/// Concurrency limits of documents.
pub(crate) struct Limits {
    users: KeyedSemaphore<String>,
    accounts: KeyedSemaphore<AccountName>,
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// Separate from `large`: agents time out sooner than a queue of large SBOMs drains.
    inventories: Arc<Semaphore>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            users: KeyedSemaphore::new(LARGE_REQUESTS_PER_USER_MAX),
            accounts: KeyedSemaphore::new(LARGE_REQUESTS_PER_ACCOUNT_MAX),
            small: Arc::new(Semaphore::new(SMALL_DOCUMENTS_PARSED_MAX)),
            large: Arc::new(Semaphore::new(1)),
            inventories: Arc::new(Semaphore::new(REPORTS_READ_MAX)),
        }
    }
}

/// Allows one request to send a large body.
#[derive(Debug)]
pub struct LargeRequestPermit {
    _permits: [OwnedSemaphorePermit; 2],
}

/// Allows a request to hold parsed documents in memory. Released with its last clone.
#[derive(Clone)]
pub(crate) struct Turn {
    _permit: Arc<OwnedSemaphorePermit>,
}

impl Turn {
    async fn acquire(semaphore: &Arc<Semaphore>) -> Self {
        let permit = Arc::clone(semaphore).acquire_owned().await;
        Self { _permit: Arc::new(permit.expect("the semaphore is never closed")) }
    }

    /// Runs `work` to its end and holds the turn meanwhile. A parser cannot be interrupted, so a
    /// client that disconnects must not release the turn.
    pub(crate) async fn run<R: Send + 'static>(
        &self,
        work: impl Future<Output = Result<R, AppError>> + Send + 'static,
    ) -> Result<R, AppError> {
        let turn = self.clone();
        let work = async move {
            let _turn = turn;
            work.await
        };
        let result = kedge_task::spawn(work.boxed()).await;
        result
            .map_err(|error| AppError::internal(format!("failed to parse the document: {error}")))?
    }
}

/// Shared by the documents of one request, which must not wait for each other's turn.
#[derive(Default)]
struct Group {
    has_large: AtomicBool,
    turn: OnceCell<Turn>,
}

/// A document being received: a small one in memory, a large one in a file.
pub struct DocumentUpload {
    cx: Context,
    kind: Kind,
    group: Arc<Group>,
    hash: Sha256,
    bytes: u64,
    /// Drops the file list of an SBOM.
    sieve: Option<Sieve>,
    small: Vec<u8>,
    large: Option<Upload>,
}

impl DocumentUpload {
    /// Appends a chunk. Fails with 413 over the size limit, and with 507 at the disk reserve.
    pub async fn write(&mut self, chunk: &[u8]) -> Result<(), AppError> {
        self.hash.update(chunk);
        self.bytes = self.bytes.saturating_add(chunk.len() as u64);
        self.kind.check(self.bytes)?;
        match &mut self.sieve {
            Some(sieve) => sieve.push(chunk, &mut self.small),
            None => self.small.extend_from_slice(chunk),
        }
        if self.large.is_none() && self.small.len() > DOCUMENT_BYTES_IN_MEMORY {
            self.group.has_large.store(true, Ordering::Relaxed);
            let (folder, disk) = (upload::upload_dir(&self.cx), upload::disk(&self.cx));
            self.large = Some(Upload::begin_in(None, self.kind, folder, disk).await?);
        }
        let Some(upload) = &mut self.large else { return Ok(()) };
        upload.write(&std::mem::take(&mut self.small)).await?;
        let bytes_max = self.cx.system().imports().sbom_bytes_max();
        if self.kind == Kind::Sbom && upload.bytes > bytes_max {
            let text = format!(
                "the SBOM exceeds {bytes_max} bytes without its file list; split the SBOM or \
                 raise work.isolation.sbom_memory_mib"
            );
            return Err(AppError::refused(413, "sbom_too_large", text));
        }
        Ok(())
    }

    /// Starts to receive the file list that is part of the same request.
    #[must_use]
    pub fn contents(&self) -> Self {
        upload_in(&self.cx, Kind::Contents, Arc::clone(&self.group))
    }

    /// Waits for the request's turn and loads the document. All documents of the request must be
    /// complete.
    pub(crate) async fn finish(self) -> Result<Received, AppError> {
        let Self { cx, kind, group, hash, small, mut large, .. } = self;
        let limits = &cx.documents;
        let semaphore = match (group.has_large.load(Ordering::Relaxed), kind == Kind::Inventory) {
            (false, _) => &limits.small,
            (true, false) => &limits.large,
            (true, true) => &limits.inventories,
        };
        if let Some(upload) = &mut large {
            upload.finish(None).await?;
        }
        let turn = group.turn.get_or_init(|| Turn::acquire(semaphore)).await.clone();
        let load = move || {
            let bytes = large.map_or(Ok(small), |upload| std::fs::read(upload.path()));
            let bytes = bytes.map_err(|error| AppError::internal(format!("upload: {error}")))?;
            // SBOMs are parsed under a memory limit instead, and an analysis is not JSON.
            if kind == Kind::Vex {
                // An attestation holds the whole document in one string. A memory limit applies too.
                check_shape_with(&bytes, usize::MAX)?;
            } else if !matches!(kind, Kind::Sbom | Kind::Analysis) {
                check_shape(&bytes)?;
            }
            Ok(bytes)
        };
        let bytes = turn.run(async move { crate::blocking(load).await? }).await?;
        Ok(Received { bytes, digest: Digest::from_bytes(hash.finalize()), turn })
    }

    /// Ends the upload and parses the document on a blocking thread.
    ///
    /// # Errors
    /// 413 when the document has a very long string, or too many values for its size.
    pub async fn parse<R: Send + 'static>(
        self,
        parser: impl FnOnce(&[u8]) -> R + Send + 'static,
    ) -> Result<R, AppError> {
        let Received { bytes, turn, .. } = self.finish().await?;
        turn.run(crate::blocking(move || parser(&bytes))).await
    }
}

/// A completely received document.
pub(crate) struct Received {
    pub(crate) bytes: Vec<u8>,
    /// SHA-256 of the document as it was sent.
    pub(crate) digest: Digest,
    pub(crate) turn: Turn,
}

/// Rejects JSON that needs far more memory than its size. `{},` is three bytes, and hundreds once
/// parsed. A string is copied several times, and an error message quotes it with escapes.
pub(crate) fn check_shape(bytes: &[u8]) -> Result<(), AppError> {
    check_shape_with(bytes, DOCUMENT_STRING_BYTES_MAX)
}

fn check_shape_with(bytes: &[u8], string_bytes_max: usize) -> Result<(), AppError> {
    let (mut objects, mut values, mut string_bytes) = (0_usize, 0_usize, 0_usize);
    let (mut in_string, mut is_escaped) = (false, false);
    for byte in bytes {
        string_bytes = if in_string { string_bytes + 1 } else { 0 };
        if string_bytes > string_bytes_max {
            let text = format!(
                "the document contains a string longer than {string_bytes_max} bytes; \
                 shorten it"
            );
            return Err(AppError::refused(413, "limit", text));
        }
        match (in_string, byte) {
            (true, _) if is_escaped => is_escaped = false,
            (true, b'\\') => is_escaped = true,
            (_, b'"') => in_string = !in_string,
            (false, b'{' | b'[') => objects += 1,
            (false, b',') => values += 1,
            _ => {}
        }
    }
    let size = bytes.len().max(DOCUMENT_BYTES_IN_MEMORY);
    let limits = [
        (objects, DOCUMENT_OBJECT_BYTES_MIN, "objects and arrays"),
        (values, DOCUMENT_VALUE_BYTES_MIN, "values"),
    ];
    for (count, bytes_min, name) in limits {
        if count > size / bytes_min {
            let text = format!("the document has more than {} {name}; split it", size / bytes_min);
            return Err(AppError::refused(413, "limit", text));
        }
    }
    Ok(())
}

/// Waits until a user of an account may send another large request body.
pub async fn admit_large_request(
    cx: &Context,
    user: String,
    account: AccountName,
) -> LargeRequestPermit {
    let limits = &cx.documents;
    let user = limits.users.acquire(user).await;
    LargeRequestPermit { _permits: [user, limits.accounts.acquire(account).await] }
}

#[must_use]
pub fn receive_inventory(cx: &Context) -> DocumentUpload {
    document_upload(cx, Kind::Inventory)
}

pub(crate) fn document_upload(cx: &Context, kind: Kind) -> DocumentUpload {
    upload_in(cx, kind, Arc::default())
}

fn upload_in(cx: &Context, kind: Kind, group: Arc<Group>) -> DocumentUpload {
    DocumentUpload {
        cx: cx.clone(),
        kind,
        group,
        hash: Sha256::new(),
        bytes: 0,
        sieve: (kind == Kind::Sbom).then(Sieve::default),
        small: Vec::new(),
        large: None,
    }
}

/// Waits for a turn to parse a document that is already in memory. The caller must not hold one.
pub(crate) async fn document_turn(cx: &Context, bytes: usize) -> Turn {
    let Limits { small, large, .. } = &cx.documents;
    Turn::acquire(if bytes > DOCUMENT_BYTES_IN_MEMORY { large } else { small }).await
}

pub(crate) async fn parse_sbom(
    cx: &Context,
    turn: &Turn,
    bytes: Vec<u8>,
) -> Result<Sbom, AppError> {
    let cx = cx.clone();
    turn.run(async move { Ok(cx.system().imports().read(bytes).await?) }).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_of_tiny_values_are_rejected() {
        let list =
            |item: &str| format!("[{}0]", item.repeat(DOCUMENT_BYTES_IN_MEMORY / item.len()));
        for (item, limit) in
            [("{},", "objects and arrays"), ("[0],", "objects and arrays"), ("0,", "values")]
        {
            let error = check_shape(list(item).as_bytes()).unwrap_err();
            assert!(error.status() == 413 && error.to_string().contains(limit), "{error}");
        }
        for item in [r#"{"@id":"pkg:deb/debian/zlib@1.2"},"#, r#""{{{{,,,,\"[[[[","#] {
            assert!(check_shape(list(item).as_bytes()).is_ok(), "{item}");
        }
    }

    #[test]
    fn long_strings_are_rejected() {
        let half = "x".repeat(DOCUMENT_STRING_BYTES_MAX / 2);
        assert!(check_shape(format!(r#"["{half}","{half}","{half}"]"#).as_bytes()).is_ok());
        let error = check_shape(format!(r#"["{half}\"{half}"]"#).as_bytes()).unwrap_err();
        assert!(error.to_string().contains("a string longer than"), "{error}");
    }

    #[tokio::test]
    async fn a_canceled_request_holds_its_turn_until_the_parser_returns() {
        let semaphore = Arc::new(Semaphore::new(1));
        let turn = Turn::acquire(&semaphore).await;
        let (finish, finished) = tokio::sync::oneshot::channel::<()>();
        assert!(turn.run(finished.map(Ok)).now_or_never().is_none());
        drop(turn);
        assert_eq!(semaphore.available_permits(), 0);
        finish.send(()).unwrap();
        Turn::acquire(&semaphore).await;
    }
}
