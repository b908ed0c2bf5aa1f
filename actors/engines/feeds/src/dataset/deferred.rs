//! Segments that are opened only when a lookup needs more than their [`super::Summary`].

use super::{DatasetError, InputManifest, Part, Segment, damaged};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// A summarized document. Lookups in its segment fail until [`DeferredEntry::supply`] is called.
#[derive(Debug)]
pub struct DeferredEntry {
    pub input: InputManifest,
    pub part: Part,
    segment: OnceLock<Arc<Segment>>,
    is_missed: AtomicBool,
}

impl DeferredEntry {
    #[must_use]
    pub const fn new(input: InputManifest, part: Part) -> Self {
        Self { input, part, segment: OnceLock::new(), is_missed: AtomicBool::new(false) }
    }

    /// Returns true if a lookup has needed the segment, which is still absent.
    pub fn is_missed(&self) -> bool {
        self.is_missed.load(Ordering::Relaxed) && self.segment.get().is_none()
    }

    /// Fails if the summary describes another segment.
    pub fn supply(&self, segment: Arc<Segment>) -> Result<(), DatasetError> {
        let Part { driver, document, blocks, .. } = &self.part;
        let is_same = |part: &Part| part.driver == *driver && part.document == *document;
        if !segment.part().is_some_and(is_same) || segment.block_count() != *blocks {
            return Err(damaged("a segment does not match the summary"));
        }

        self.segment.get_or_init(|| segment);
        Ok(())
    }
}

/// A segment of a generation.
pub(super) enum Member {
    Open(Arc<Segment>),
    Deferred(Arc<DeferredEntry>),
}

impl Member {
    /// Returns the segment if it can be read now.
    pub(super) fn available(&self) -> Option<&Arc<Segment>> {
        match self {
            Self::Open(segment) => Some(segment),
            Self::Deferred(entry) => entry.segment.get(),
        }
    }

    /// Returns the segment, or records that it is needed.
    pub(super) fn require(&self) -> Result<&Arc<Segment>, DatasetError> {
        match self {
            Self::Open(segment) => Ok(segment),
            Self::Deferred(entry) => entry.segment.get().ok_or_else(|| {
                entry.is_missed.store(true, Ordering::Relaxed);
                std::io::Error::other("the segment has not been downloaded").into()
            }),
        }
    }

    pub(super) const fn is_deferred(&self) -> bool {
        matches!(self, Self::Deferred(_))
    }

    pub(super) fn parts(&self) -> &[Part] {
        match self {
            Self::Open(segment) => &segment.parts,
            Self::Deferred(entry) => std::slice::from_ref(&entry.part),
        }
    }

    pub(super) fn has_feed(&self, driver: &str) -> bool {
        self.parts().iter().any(|part| part.driver == driver)
    }

    pub(super) fn block_count(&self) -> u32 {
        match self {
            Self::Open(segment) => segment.block_count(),
            Self::Deferred(entry) => entry.part.blocks,
        }
    }
}
