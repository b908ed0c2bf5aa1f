//! An on-disk inverted index for searching all SBOMs.
//!
//! A *term* maps to *rows*, which are opaque bytes, and each row has a bitmap of the *documents*
//! that contain it. Thousands of SBOMs share few distinct packages, so a query reads the rows of
//! one name instead of the documents.
//!
//! New documents go into the in-memory *tail*, which is periodically written as an immutable
//! *segment* file. Segments are merged over time. Every block has a checksum; a damaged segment is
//! dropped, and its documents are missing until they are added again.
//!
//! [`Texts`] is a separate in-memory substring search.
//!
//! The index can always be rebuilt from the documents. This crate does not know what a row means,
//! who may see a document, or whether a document still exists.

pub mod limits;

mod index;
mod postings;
mod segment;
mod tail;
mod texts;

pub use index::{Entry, Index, Key};
pub use postings::Postings;
pub use roaring::RoaringBitmap as Numbers;
pub use texts::Texts;

use std::path::PathBuf;

/// An index operation failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot access index file {path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        source: std::io::Error,
    },
    /// A file is corrupt. It was dropped, and its documents must be added again.
    #[error("index file {path} is damaged")]
    Damaged { path: PathBuf },
}
