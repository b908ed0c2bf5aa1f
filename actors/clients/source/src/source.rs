//! The interface between an analysis and the location of an image.

use crate::error::{Cancelled, TargetError};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::TargetKind;
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerFacts, Limits};
use kedge_layers::manifest::ImageConfig;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A document with its digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawDocument {
    /// sha256 of `bytes`.
    pub digest: Digest,
    /// The exact bytes that were served.
    pub bytes: Bytes,
}

/// Everything that an image declares about a layer. Two layers are read as one only if all fields
/// are equal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LayerSource {
    /// The digest, member name or path that identifies the layer in its source and in messages.
    pub place: String,
    /// Digest of the blob, where a manifest names one.
    pub blob: Option<Digest>,
    /// Bytes of the blob.
    pub size: u64,
    /// The compression that the source declares.
    pub encoding: Encoding,
    /// sha256 of the uncompressed tar; `None` for a directory tree.
    pub diff_id: Option<Digest>,
}

/// A resolved image, before any layer is read.
#[derive(Debug, Clone)]
pub struct Image {
    /// Image or directory.
    pub kind: TargetKind,
    /// The manifest, where there is one.
    pub manifest: Option<RawDocument>,
    /// Digest of the index that the manifest was chosen from.
    pub index: Option<Digest>,
    /// The configuration; `None` for a directory.
    pub config: Option<RawDocument>,
    /// The parsed configuration.
    pub image_config: Option<ImageConfig>,
    /// The platform in the configuration.
    pub platform: Option<Platform>,
    /// Layers, lowest first.
    pub layers: Vec<LayerSource>,
    /// Anomalies of the source. Not part of the SBOM, which depends only on the content.
    pub notes: Vec<Problem>,
}

/// Bytes of a layer blob.
pub struct LayerStream {
    /// Read on a thread that may block.
    pub reader: Box<dyn Read + Send>,
    /// Must be polled while a network blob is read. Dropping it fails the reader.
    pub pump: Option<BoxFuture<'static, ()>>,
}

/// Reads a directory tree into facts; on a thread that may block.
pub type Walk = Box<dyn FnOnce(&Cancel, &Limits) -> Result<LayerFacts, TargetError> + Send>;

/// The content of an opened layer.
pub enum LayerInput {
    /// A tar stream for the layer reader.
    Stream(LayerStream),
    /// A tree that is not read as a tar.
    Walk(Walk),
}

/// A location from which an image can be read.
pub trait ImageSource: Send + Sync {
    /// Resolves the image for a platform (default: `linux/amd64`, or the only image), and loads and
    /// verifies its manifest and configuration.
    fn image<'a>(
        &'a self,
        platform: Option<&'a Platform>,
    ) -> BoxFuture<'a, Result<Image, TargetError>>;

    /// Returns the platforms of all images under the name, without attestations. Empty if the
    /// target is not an image. If several images have the same platform, the first is used.
    fn platforms<'a>(&'a self) -> BoxFuture<'a, Result<Vec<Platform>, TargetError>> {
        async { Ok(self.image(None).await?.platform.into_iter().collect()) }.boxed()
    }

    /// Returns true if the caller may pull the layer, without reading it. Shared cache entries may
    /// be used only in that case. Returns false if the source cannot check.
    fn gives<'a>(&'a self, _layer: &'a LayerSource) -> BoxFuture<'a, bool> {
        std::future::ready(false).boxed()
    }

    /// Opens a layer returned by [`ImageSource::image`]. The caller verifies its size and digest.
    fn open_layer<'a>(
        &'a self,
        layer: &'a LayerSource,
    ) -> BoxFuture<'a, Result<LayerInput, TargetError>>;
}

/// A cancellation flag for the threads of an analysis.
#[derive(Debug, Clone, Default)]
pub struct Cancel(Arc<AtomicBool>);

impl Cancel {
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Sets a [`Cancel`] when the future that owns it is dropped.
pub(crate) struct CancelOnDrop(pub(crate) Cancel);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.set();
    }
}

/// A reader that reports progress and fails once the analysis is canceled.
pub(crate) struct ProgressReader<R, F> {
    pub(crate) inner: R,
    pub(crate) cancel: Cancel,
    pub(crate) report: F,
}

impl<R: Read, F: FnMut(usize)> Read for ProgressReader<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.cancel.is_set() {
            return Err(io::Error::other(Cancelled));
        }
        let count = self.inner.read(buffer)?;
        (self.report)(count);
        Ok(count)
    }
}
