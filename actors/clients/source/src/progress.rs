//! Progress events of an analysis.

use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The manifest and configuration are loaded.
    Resolved {
        /// Number of layers.
        layers: usize,
        /// Total compressed size of the layers.
        bytes: u64,
    },
    /// A layer's facts were in the cache.
    LayerCached {
        /// Zero-based, starting at the base layer.
        index: usize,
    },
    /// All layers are looked up in the cache. The others are read as soon as there is memory.
    LookedUp,
    LayerStarted {
        index: usize,
        /// Compressed size; 0 if unknown.
        bytes: u64,
    },
    LayerRead {
        index: usize,
        /// Compressed bytes so far.
        bytes: u64,
    },
    LayerDone {
        index: usize,
    },
    /// All layers are read and are being squashed.
    Squashing,
}

/// Receives progress events. Called from several threads, so it must return quickly.
pub type ProgressSink = Arc<dyn Fn(Progress) + Send + Sync>;

/// Returns a sink that discards all events.
#[must_use]
pub fn quiet() -> ProgressSink {
    Arc::new(|_| {})
}
