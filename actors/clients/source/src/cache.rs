//! The interface for caching layer facts.

use crate::source::LayerSource;
use futures::future::{BoxFuture, FutureExt as _, ready};
use kedge_artifact::digest::Digest;
use kedge_layers::decode::Encoding;
use kedge_layers::layer::LayerFacts;
use std::fmt;

/// Everything that an image declares about a layer. Facts are stored under a key only after each
/// field has been verified. A false declaration therefore causes a cache miss. The layer is then
/// read, its verification fails, and the image is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LayerKey {
    /// Digest of the blob, from the manifest.
    pub blob: Digest,
    /// Size of the blob in bytes, from the manifest.
    pub size: u64,
    /// Compression declared in the manifest. Part of the key because the facts report a mismatch.
    pub encoding: Encoding,
    /// SHA-256 of the uncompressed tar, from the configuration.
    pub diff_id: Digest,
}

impl LayerKey {
    /// Returns the key of a layer, or `None` if the source has no blob digest, as in Docker
    /// archives. See [`LayerCache::has_one_user`].
    #[must_use]
    pub fn of(layer: &LayerSource) -> Option<Self> {
        let LayerSource { place: _, blob, size, encoding, diff_id } = layer;
        Some(Self { blob: (*blob)?, size: *size, encoding: *encoding, diff_id: (*diff_id)? })
    }

    /// Returns the key of a layer in a Docker archive, whose diff ID stands in for the blob digest.
    pub(crate) fn of_archived(layer: &LayerSource) -> Option<Self> {
        let diff_id = layer.diff_id?;
        Some(Self { blob: diff_id, size: layer.size, encoding: Encoding::Detect, diff_id })
    }

    /// Returns true if the digests and size in `facts` match this key.
    #[must_use]
    pub fn is_of(&self, facts: &LayerFacts) -> bool {
        let is_archived = self.blob == self.diff_id && self.encoding == Encoding::Detect;

        (is_archived || facts.blob == Some(self.blob))
            && facts.blob_size == self.size
            && facts.diff_id == Some(self.diff_id)
    }
}

impl fmt::Display for LayerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { blob, size, encoding, diff_id } = self;
        write!(f, "{blob} {size} {} {diff_id}", encoding.as_str())
    }
}

/// Caches layer facts by [`LayerKey`] and cataloger version. Methods are called on threads that may
/// block. To isolate accounts, give each its own cache and share entries through
/// [`LayerCache::adopt`].
pub trait LayerCache: Send + Sync {
    /// Returns the cached facts of a layer. An unreadable entry is a miss.
    fn get(&self, layer: &LayerKey, catalogers: &str) -> Option<LayerFacts>;

    /// Stores facts. The cache handles its own failures; the analysis does not depend on it.
    fn put(&self, layer: &LayerKey, catalogers: &str, facts: &LayerFacts);

    /// Returns true if a layer without a blob digest may be found by its diff ID. Docker refuses an
    /// archive whose layer has another diff ID, so the entry describes what would run. With several
    /// users, such a claim would reveal another user's layer.
    fn has_one_user(&self) -> bool {
        false
    }

    /// Returns true if [`LayerCache::adopt`] can find entries.
    fn is_shared(&self) -> bool {
        false
    }

    /// Imports another account's entry for [`LayerCache::get`] and [`LayerCache::captured`]. Call
    /// it only after verifying that the caller may pull the blob; see
    /// [`ImageSource::gives`](crate::ImageSource::gives).
    fn adopt(&self, _layer: &LayerKey, _catalogers: &str) -> bool {
        false
    }

    /// Fetches a remote entry so that [`LayerCache::adopt`] can find it. Requires the same access
    /// check.
    fn bring<'a>(&'a self, _layer: &'a LayerKey, _catalogers: &'a str) -> BoxFuture<'a, ()> {
        ready(()).boxed()
    }

    /// Returns true if the catalogers' input should be stored for [`LayerCache::captured`].
    fn captures(&self) -> bool {
        false
    }

    /// Returns the most recent facts of a layer with their capture, regardless of cataloger
    /// version. Other catalogers can replay the capture without pulling the layer.
    fn captured(&self, _layer: &LayerKey) -> Option<LayerFacts> {
        None
    }

    /// Stores facts with their capture, replacing any earlier capture.
    fn put_captured(&self, _layer: &LayerKey, _facts: &LayerFacts) {}
}

/// A cache that stores nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoCache;

impl LayerCache for NoCache {
    fn get(&self, _layer: &LayerKey, _catalogers: &str) -> Option<LayerFacts> {
        None
    }

    fn put(&self, _layer: &LayerKey, _catalogers: &str, _facts: &LayerFacts) {}
}
