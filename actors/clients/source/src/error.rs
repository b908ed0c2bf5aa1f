//! Analysis errors and their stable codes.

use crate::isolate::Crash;
use kedge_artifact::digest::Digest;
use kedge_layers::layer::LayerError;
use kedge_layers::manifest::ManifestError;
use kedge_layers::tree::SquashError;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An error that fails the whole analysis. Partial failures are problems in the SBOM.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    #[error(transparent)]
    Registry(#[from] kedge_registry::Error),
    /// An invalid manifest, index or configuration.
    #[error("{place}: {source}")]
    Manifest {
        /// Reference, or path with digest.
        place: String,
        source: ManifestError,
    },
    #[error("layer {index} ({layer}): {source}")]
    Layer {
        /// Zero-based, starting at the base layer.
        index: usize,
        /// Digest or member name.
        layer: String,
        source: LayerError,
    },
    #[error(transparent)]
    Squash(SquashError),
    #[error("cannot read {path}: {source}")]
    File { path: PathBuf, source: std::io::Error },
    /// A local file does not have the expected format.
    #[error("{path}: {what}")]
    Form { path: PathBuf, what: String },
    /// An archive or layout refers to a file outside itself.
    #[error("{path}: member name '{name}' points outside the archive")]
    Traversal { path: PathBuf, name: String },
    /// A document or blob of a local layout does not match its digest.
    #[error("{path}: content of {expected} has digest {actual}")]
    DigestMismatch { path: PathBuf, expected: Digest, actual: Digest },
    /// There are several images and none was selected.
    #[error("{path} contains several images; specify one of: {available}")]
    Ambiguous { path: PathBuf, available: String },
    #[error("{path} has no image '{wanted}'; available images: {available}")]
    ImageNotFound { path: PathBuf, wanted: String, available: String },
    /// A local document or archive exceeds a limit.
    #[error("{path}: {what} exceeds the limit of {max} {limit}")]
    Limit {
        path: PathBuf,
        /// The object that exceeds the limit.
        what: &'static str,
        /// The unit of `max`, such as "bytes".
        limit: &'static str,
        max: u64,
    },
    /// A local container engine failed.
    #[error("{engine}: {what}")]
    Engine { engine: &'static str, what: String },
    #[error("git repository {repository}: {what}")]
    Git {
        /// URL or path, as it was given.
        repository: String,
        what: String,
    },
    /// The child process exited before it finished the layer.
    #[error("layer {index} ({layer}): {crash}")]
    Crashed {
        /// Zero-based, starting at the base layer.
        index: usize,
        /// Digest or member name.
        layer: String,
        crash: Arc<Crash>,
    },
    /// The child process could not be started.
    #[error("cannot start an analysis process: {source}")]
    Isolation { source: std::io::Error },
    /// The analysis future was dropped.
    #[error("the analysis was canceled")]
    Cancelled,
    /// A bug in kedge, triggered by the target's content.
    #[error("internal error while reading {place}: {what}")]
    Panicked {
        place: String,
        /// The panic's message.
        what: String,
    },
}

impl From<SquashError> for TargetError {
    fn from(error: SquashError) -> Self {
        match error {
            SquashError::Layers(_) => Self::Squash(error),
            SquashError::Stopped => Self::Cancelled,
        }
    }
}

impl TargetError {
    /// Returns the stable snake_case error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Registry(error) => error.code(),
            Self::Manifest { source, .. } => manifest_code(source),
            Self::Layer { source, .. } => layer_code(source),
            Self::Squash(SquashError::Layers(_)) | Self::Limit { .. } => "limit_exceeded",
            Self::Squash(SquashError::Stopped) | Self::Cancelled => "cancelled",
            Self::File { .. } => "target_unreadable",
            Self::Form { .. } => "target_malformed",
            Self::Traversal { .. } => "archive_traversal",
            Self::DigestMismatch { .. } => "digest_mismatch",
            Self::Ambiguous { .. } => "target_ambiguous",
            Self::ImageNotFound { .. } => "image_not_found",
            Self::Panicked { .. } => "internal_error",
            Self::Engine { .. } => "engine_unavailable",
            Self::Git { .. } => "git_failed",
            Self::Crashed { crash, .. } => crash.code(),
            Self::Isolation { .. } => "isolation_failed",
        }
    }

    /// Returns true if a retry may succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Crashed { crash, .. } => crash.is_transient(),
            Self::Isolation { .. } => true,
            Self::Registry(error) => error.is_transient(),
            Self::Layer { source, .. } => source.is_transient(),
            Self::Manifest { .. }
            | Self::Squash(_)
            | Self::File { .. }
            | Self::Form { .. }
            | Self::Traversal { .. }
            | Self::DigestMismatch { .. }
            | Self::Ambiguous { .. }
            | Self::ImageNotFound { .. }
            | Self::Limit { .. }
            | Self::Engine { .. }
            | Self::Git { .. }
            | Self::Cancelled
            | Self::Panicked { .. } => false,
        }
    }

    pub(crate) fn file(path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }

    pub(crate) fn form(path: &Path, what: impl Into<String>) -> Self {
        Self::Form { path: path.to_owned(), what: what.into() }
    }

    pub(crate) fn manifest(place: impl Into<String>) -> impl FnOnce(ManifestError) -> Self {
        let place = place.into();
        move |source| Self::Manifest { place, source }
    }

    /// Wraps a layer error. A failed download is reported as a registry error.
    pub(crate) fn layer(index: usize, layer: &str, source: LayerError) -> Self {
        let LayerError::Read(read) = source else {
            return Self::Layer { index, layer: layer.to_owned(), source };
        };
        if read.get_ref().is_some_and(|inner| inner.is::<Cancelled>()) {
            return Self::Cancelled;
        }
        match read.downcast::<kedge_registry::Error>() {
            Ok(error) => Self::Registry(error),
            Err(read) => {
                Self::Layer { index, layer: layer.to_owned(), source: LayerError::Read(read) }
            }
        }
    }
}

/// The error that a reader returns after the analysis is canceled.
#[derive(Debug, thiserror::Error)]
#[error("the analysis was canceled")]
pub(crate) struct Cancelled;

const fn manifest_code(error: &ManifestError) -> &'static str {
    match error {
        ManifestError::Limit { .. } => "limit_exceeded",
        ManifestError::Malformed { .. }
        | ManifestError::Digest { .. }
        | ManifestError::EmbeddedData { .. }
        | ManifestError::LayerCount { .. } => "manifest_malformed",
        ManifestError::Schema1 | ManifestError::MediaType(_) => "manifest_unsupported",
        ManifestError::Artifact(_) => "not_an_image",
        ManifestError::EncryptedLayer { .. } | ManifestError::LayerType { .. } => {
            "layer_unsupported"
        }
        ManifestError::NoPlatform { .. } => "platform_not_found",
    }
}

const fn layer_code(error: &LayerError) -> &'static str {
    match error {
        LayerError::Read(_) => "layer_unreadable",
        LayerError::BlobSize { .. } => "size_mismatch",
        LayerError::BlobDigest { .. } => "digest_mismatch",
        LayerError::DiffId { .. } => "diff_id_mismatch",
        LayerError::Truncated { .. } | LayerError::TarTruncated { .. } => "layer_truncated",
        LayerError::Corrupt { .. } | LayerError::Tar { .. } => "layer_malformed",
        LayerError::Compression { .. } => "layer_unsupported",
        LayerError::Limit { .. } => "limit_exceeded",
    }
}
