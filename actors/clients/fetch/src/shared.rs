//! A *shared copy* of the feeds serves many consumers. It is either a node, or signed segments in a
//! directory or an OCI registry.
//!
//! A `Publication` is a signed generation that `Directory` or `Repository` publishes. [`pull`]
//! copies whole segments for a database or a node. [`RemoteDataset`] reads only the blocks that one
//! scan needs. A [`Fallback`] gets the feeds that a copy cannot deliver from their public sources.

mod directory;
mod fallback;
mod index;
mod oci;
mod prefetch;
mod pull;
mod remote;

pub use directory::Directory;
pub use fallback::{Fallback, WithTimeouts, outdated_feeds};
pub use index::Publication;
pub use oci::Repository;
pub use prefetch::Prefetched;
pub use pull::pull;
pub use remote::RemoteDataset;

use crate::limits::SEGMENT_BYTES;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::{Dataset, Entry, Manifest, Segment, SegmentFile};
use kedge_feeds::trusted_root::FEED;
use std::ops::Range;

/// A shared copy cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[error("shared feeds at {place}: {cause}")]
pub struct SharedError {
    /// The copy's location, without credentials.
    pub place: String,
    pub cause: String,
    /// True if the signature or its key is wrong. That is never a reason to use another source.
    pub is_untrusted: bool,
}

impl SharedError {
    pub fn new(place: impl ToString, cause: impl ToString) -> Self {
        Self { place: place.to_string(), cause: cause.to_string(), is_untrusted: false }
    }
}

/// Why a copy has no usable manifest.
#[derive(Debug, Clone)]
pub enum ManifestError {
    Unavailable(String),
    Untrusted(String),
}

impl<T: Into<String>> From<T> for ManifestError {
    fn from(cause: T) -> Self {
        Self::Unavailable(cause.into())
    }
}

/// A source of segments. Errors are human-readable messages.
pub trait SharedCopy: Send + Sync {
    /// Returns the location, without credentials.
    fn place(&self) -> String;

    /// Fetches the current manifest and checks that it is authentic.
    fn manifest(&self) -> BoxFuture<'_, Result<Manifest, ManifestError>>;

    /// Reads a non-empty range of a segment. The caller verifies the bytes.
    fn read(&self, file: SegmentFile, range: Range<u64>) -> BoxFuture<'_, Result<Vec<u8>, String>>;
}

/// Fetches the current manifest of a copy.
pub async fn manifest(copy: &dyn SharedCopy) -> Result<Manifest, SharedError> {
    copy.manifest().await.map_err(|error| match error {
        ManifestError::Unavailable(cause) => failed(copy, cause),
        ManifestError::Untrusted(cause) => {
            SharedError { is_untrusted: true, ..failed(copy, cause) }
        }
    })
}

/// Downloads Sigstore's trusted root, if the copy has it.
pub async fn trusted_root(copy: &dyn SharedCopy) -> Result<Option<String>, SharedError> {
    let manifest = manifest(copy).await?;
    let input = manifest.inputs().find(|(driver, _)| *driver == FEED).map(|(_, it)| it.clone());
    let Some((file, input)) = input.and_then(|it| Some((it.segment?, it))) else { return Ok(None) };
    let bytes = download(copy, file).await.map_err(|cause| failed(copy, cause))?;
    let dataset = Segment::open(Box::new(bytes)).and_then(|segment| {
        let entry = Entry { driver: FEED.to_owned(), input, segment: segment.into() };
        Dataset::assemble(vec![entry], Vec::new(), manifest.built)
    });
    Ok(dataset.map_err(|error| failed(copy, error))?.trusted_root().map(str::to_owned))
}

fn failed(copy: &dyn SharedCopy, cause: impl ToString) -> SharedError {
    SharedError::new(copy.place(), cause)
}

/// Reads a range and checks its length.
async fn read(
    copy: &dyn SharedCopy,
    file: SegmentFile,
    range: Range<u64>,
) -> Result<Vec<u8>, String> {
    if file.bytes > SEGMENT_BYTES || range.is_empty() || range.end > file.bytes {
        return Err(format!(
            "segment {} has an invalid size (limit: {SEGMENT_BYTES} bytes)",
            file.digest
        ));
    }
    let length = range.end - range.start;
    let bytes = copy.read(file, range).await?;
    match bytes.len() as u64 == length {
        true => Ok(bytes),
        false => Err(format!("segment {} is truncated", file.digest)),
    }
}

fn mismatch(file: &SegmentFile) -> String {
    format!("segment {} does not match the manifest; publish it again", file.digest)
}

/// Reads a whole segment and checks its digest.
async fn download(copy: &dyn SharedCopy, file: SegmentFile) -> Result<Vec<u8>, String> {
    let bytes = read(copy, file, 0..file.bytes).await?;
    if Digest::of(&bytes) == file.digest { Ok(bytes) } else { Err(mismatch(&file)) }
}
