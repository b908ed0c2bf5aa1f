//! The advisory data that matching reads. A *generation* is a manifest of immutable *segments*, one
//! for each feed document. The records of one document are a *part*. An exported generation is a
//! single file in the segment format, with many parts. See `docs/decisions/028-segments.md`.
//!
//! `PartBuilder` collects a document's records, `GenerationBuilder` writes them to a file, and
//! `Dataset` reads the files as one generation. Each record is split into a *head* (the data for
//! matching) and *texts* (descriptions and links).
//!
//! ```text
//! header      magic, format version
//! blocks      records, bincode in zstd, grouped by part and sorted by package;
//!             heads are compressed separately from texts
//! sections    block table, package index, ID index, EPSS, KEV, end-of-life dates, parts
//! directory   position of each section, digest of all sections
//! manifest    JSON: timestamps, locations, licenses (the only build and fetch times)
//! tail        lengths, generation ID, digest of the manifest, digest of the tail
//! ```
//!
//! Everything before the manifest is the *content*. The generation ID is the digest of the header
//! and the directory. The directory contains the digest of the sections, which contain the digest
//! of each block. Equal inputs produce equal content, regardless of record order. Numbers are
//! little-endian.

mod activity;
mod block;
mod builder;
mod cache;
mod convert;
mod deferred;
mod difference;
mod format;
mod generation;
mod index;
mod joined;
mod lookup;
mod manifest;
mod part;
mod patch;
mod record;
mod scores;
mod search;
mod segment;
mod short_names;
mod sort;
pub(crate) mod spool;
mod summary;
mod touched;
mod update;

use kedge_artifact::advisory::{Advisory, Scope};
use serde::{Deserialize, Serialize};

pub use builder::{BuildError, GenerationBuilder};
pub use deferred::DeferredEntry;
pub use difference::{Change, Difference, RecordChange, difference};
pub use format::{FORMAT_VERSION, header};
pub use generation::{Dataset, Entry};
pub use manifest::{
    DriverManifest, InputManifest, Manifest, MissingInput, SEGMENTS_FORMAT_VERSION, SegmentFile,
};
pub use part::{Origin, PartBuilder};
pub use patch::{Piece, Plan, apply_difference, apply_patch, write_difference, write_patch};
pub use search::{Group, Hit};
pub use segment::{DatasetError, Segment};
pub use summary::Summary;
pub use touched::{ScoreFilter, touched};

/// Version of the normalization logic. Increment it when the same input produces different records,
/// so that unchanged inputs are parsed again.
pub const NORMALIZER_VERSION: u32 = 17;

/// Name suffix of a part that contains the releases dropped by upstream.
pub const RETIRED: &str = "#retired";

/// Random access to the bytes of a dataset. Crates that do I/O implement it for files.
pub trait ReadAt: Send + Sync {
    /// Fills `buffer` with the bytes at `offset`. Fails if there are not enough bytes.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> std::io::Result<()>;

    /// Announces a read at `offset`, so that a remote file can fetch many blocks together.
    fn will_read(&self, _offset: u64) {}

    /// Returns the length in bytes.
    fn len(&self) -> std::io::Result<u64>;

    fn is_empty(&self) -> std::io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

impl ReadAt for Vec<u8> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> std::io::Result<()> {
        let end_early = || std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
        let start = usize::try_from(offset).map_err(|_| end_early())?;
        let end = start.checked_add(buffer.len()).ok_or_else(end_early)?;
        buffer.copy_from_slice(self.get(start..end).ok_or_else(end_early)?);
        Ok(())
    }

    fn len(&self) -> std::io::Result<u64> {
        Ok(Vec::len(self) as u64)
    }
}

/// The number of rows for one scope in a part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScopeCount {
    pub scope: Scope,
    pub rows: u64,
    /// Whether the part is complete for the scope. For example, a Maven archive that mentions one
    /// PyPI package does not cover PyPI. Red Hat's archive does not cover an inactive stream.
    pub covered: bool,
}

/// Summary of one feed document in a dataset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub driver: String,
    /// Document path, relative to the feed's base URL.
    pub document: String,
    /// Hex-encoded SHA-256 of the document.
    pub input_digest: String,
    /// The [`NORMALIZER_VERSION`] that parsed the document.
    pub normalizer: u32,
    pub first_block: u32,
    /// Number of blocks.
    pub blocks: u32,
    /// Number of advisories, or of EPSS or KEV entries.
    pub records: u64,
    /// Number of advisory rows.
    pub rows: u64,
    /// Number of unusable records in the document.
    pub skipped: u64,
    /// Row counts, sorted by scope.
    pub scopes: Vec<ScopeCount>,
}

impl Part {
    const fn block_numbers(&self) -> std::ops::Range<u32> {
        self.first_block..self.first_block.saturating_add(self.blocks)
    }
}

/// Returns the index key of a package.
fn package_key(scope: &Scope, package: &str) -> u64 {
    let package = package.as_bytes();
    match scope {
        Scope::Distro { id, version, channel } => {
            format::key(&[b"d", id.as_bytes(), version.as_bytes(), channel.as_bytes(), package])
        }
        Scope::Ecosystem { name } => format::key(&[b"e", name.as_bytes(), package]),
        Scope::Cpe => format::key(&[b"c", package]),
    }
}

/// Returns the case-insensitive index key of an ID.
fn id_key(id: &str) -> u64 {
    format::key(&[id.to_ascii_uppercase().as_bytes()])
}

/// Returns the scope and package of a record's first row, followed by its ID. A part is sorted by
/// this key, so that the records of a package are adjacent.
fn sort_key(advisory: &Advisory) -> String {
    let first = advisory.affected.first().map(|row| (&row.scope, row.package.as_str()));
    key_of(first, &advisory.vulnerability.id)
}

fn key_of(first_row: Option<(&Scope, &str)>, id: &str) -> String {
    let (scope, package) = first_row.map(|(scope, name)| (scope.label(), name)).unwrap_or_default();
    format!("{scope}\0{package}\0{id}")
}

fn damaged(what: &str) -> DatasetError {
    DatasetError::Damaged(what.into())
}
