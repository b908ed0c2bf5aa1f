//! Reads a layer in a single pass: hashes the blob, decompresses it, hashes the tar and parses it.
//!
//! [`read_layer`] does all of this on the calling thread. To use two threads, run
//! [`crate::decode::decode`] on one and [`LayerWalk`] on the other.

use crate::budget::{Budget, Gate, Reserve};
use crate::captured::Captured;
use crate::collect::Collector;
use crate::decode::{Decoder, Encoding, decode};
use crate::entries::EntryTable;
use crate::extras::{ExtrasOptions, LayerExtras};
use crate::limits;
use crate::linked::LinkNames;
use crate::tar::TarReader;
use kedge_artifact::digest::Digest;
use kedge_artifact::problem::Problem;
use kedge_catalogers::binary::UserClassifiers;
use kedge_catalogers::{CatalogResult, Selection};
use kedge_sha256::Sha256;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::io::{self, Read};
use std::sync::Arc;

/// The expected digests and size of a layer. Fields that are `None` are not verified.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LayerExpectation {
    /// Digest of the blob, from the manifest.
    pub digest: Option<Digest>,
    /// Size of the blob in bytes, from the manifest.
    pub size: Option<u64>,
    /// Digest of the uncompressed tar, from the configuration.
    pub diff_id: Option<Digest>,
}

/// Limits and options for reading a layer. The defaults are in [`crate::limits`].
#[derive(Debug, Clone)]
pub struct Limits {
    /// Compressed bytes.
    pub blob_bytes_max: u64,
    /// Uncompressed bytes.
    pub tar_bytes_max: u64,
    /// Maximum compression ratio.
    pub ratio_max: u64,
    /// Uncompressed size below which the ratio is not checked.
    pub ratio_floor_bytes: u64,
    pub entries_max: u64,
    /// Bytes of paths, link targets and whiteouts.
    pub path_bytes_max: usize,
    /// Memory budget, shared by all layers that are read with clones of these limits.
    pub held: Budget,
    /// Grants permits to hold file bodies in memory.
    pub bodies: Gate,
    pub catalogers: Selection,
    /// User-defined binary classifiers.
    pub classifiers: UserClassifiers,
    /// Whether to store the catalogers' input in [`LayerFacts::captured`].
    pub capture: bool,
    pub extras: ExtrasOptions,
    /// Memory for files that only hard links identify, shared like `held`.
    pub reserve: Reserve,
    /// The link names of the layer's files, if known in advance.
    pub links: Option<Arc<LinkNames>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            blob_bytes_max: limits::BLOB_BYTES_MAX,
            tar_bytes_max: limits::TAR_BYTES_MAX,
            ratio_max: limits::RATIO_MAX,
            ratio_floor_bytes: limits::RATIO_FLOOR_BYTES,
            entries_max: limits::ENTRIES_MAX,
            path_bytes_max: limits::PATH_BYTES_TOTAL_MAX,
            held: Budget::default(),
            bodies: Gate::default(),
            catalogers: Selection::default(),
            classifiers: UserClassifiers::default(),
            capture: false,
            extras: ExtrasOptions::default(),
            reserve: Reserve::default(),
            links: None,
        }
    }
}

impl Limits {
    /// Returns the version of the catalogers and classifiers, which changes whenever the results
    /// for a layer could change. It is part of every cache key and every SBOM.
    #[must_use]
    pub fn version(&self) -> String {
        self.catalogers.version() + &self.classifiers.version()
    }
}

/// An error that makes a whole layer unusable. A corrupt file is a [`Problem`] instead.
#[derive(Debug, thiserror::Error)]
pub enum LayerError {
    /// The source failed. This is the only error worth retrying.
    #[error("failed to read layer: {0}")]
    Read(#[source] io::Error),
    #[error("layer blob has {found} bytes, but its descriptor specifies {expected}")]
    BlobSize {
        expected: u64,
        /// Bytes read; reading stops as soon as the expected size is exceeded.
        found: u64,
    },
    #[error("layer blob has digest {found}, but its descriptor specifies {expected}")]
    BlobDigest { expected: Digest, found: Digest },
    #[error("layer content has diff ID {found}, but the image configuration specifies {expected}")]
    DiffId { expected: Digest, found: Digest },
    #[error("layer is truncated: unexpected end of the {encoding} stream")]
    Truncated { encoding: &'static str },
    #[error("layer is corrupt: invalid {encoding} data: {message}")]
    Corrupt { encoding: &'static str, message: String },
    #[error("layer compression '{found}' is not supported (declared: {stated})")]
    Compression { stated: &'static str, found: String },
    /// The tar ends inside an entry.
    #[error("layer tar is truncated at byte {offset}")]
    TarTruncated { offset: u64 },
    #[error("layer tar is malformed at byte {offset}: {what}")]
    Tar {
        /// Offset of the invalid header.
        offset: u64,
        what: &'static str,
    },
    #[error("layer exceeds the limit of {max} {limit}")]
    Limit {
        /// The unit of `max`, such as "entries".
        limit: &'static str,
        max: u64,
    },
}

impl LayerError {
    /// Returns true if a retry may succeed.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::Read(_))
    }
}

/// The results of reading one layer. They are immutable and are cached by diff ID and cataloger
/// version, so a base layer is read once for all images that share it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LayerFacts {
    /// SHA-256 of the tar; `None` for a directory tree.
    pub diff_id: Option<Digest>,
    /// Digest of the blob as it was read; `None` without a blob.
    pub blob: Option<Digest>,
    /// Bytes of the blob as it was read.
    pub blob_size: u64,
    /// Bytes of the tar, trailing padding included.
    pub tar_size: u64,
    /// One entry per path, sorted by path, without whiteouts.
    pub entries: EntryTable,
    /// Paths of lower layers that this layer deletes, sorted.
    pub whiteouts: Vec<String>,
    /// Directories whose lower content this layer hides, sorted.
    pub opaque: Vec<String>,
    /// Cataloger results, sorted by row.
    pub found: Vec<FileFacts>,
    /// Sorted.
    pub problems: Vec<Problem>,
    /// [`Limits::version`] of the catalogers that read the layer.
    pub catalogers: String,
    /// Results of the optional analyzers.
    pub extras: LayerExtras,
    /// The catalogers' input, if [`Limits::capture`] is set.
    pub captured: Option<Box<Captured>>,
}

impl LayerFacts {
    /// Adds the results that an earlier pass over the same layer found and this pass did not find.
    pub fn add_missing(&mut self, before: &Self) {
        let known: HashSet<u32> = self.found.iter().map(|file| file.row).collect();
        let missing = before.found.iter().filter(|file| !known.contains(&file.row));
        let missing: Vec<FileFacts> = missing.cloned().collect();
        self.problems.extend(before.problems.iter().cloned());
        self.problems.sort();
        self.problems.dedup();
        if !missing.is_empty() {
            self.found.extend(missing);
            self.found.sort_by_key(|file| file.row);
            // The capture covers only one of the passes.
            self.captured = None;
        }
    }
}

/// Problem code for a layer whose compression differs from its media type.
pub const ENCODING_DIFFERS: &str = "layer_encoding_differs";

/// Problem code for data other than padding after the end of a layer's archive.
pub const DATA_AFTER_END: &str = "layer_data_after_end";

/// The cataloger results for one file of a layer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FileFacts {
    /// Row of [`LayerFacts::entries`].
    pub row: u32,
    /// SHA-256 of the content, if the file was small enough to hash.
    pub sha256: Option<Digest>,
    pub found: CatalogResult,
}

/// Reads and catalogs one layer in a single pass on this thread.
///
/// # Errors
/// Rejects the whole layer, with no partial result, if a digest or size does not match or if the
/// compressed stream or the tar is corrupt.
pub fn read_layer(
    reader: impl Read,
    encoding: Encoding,
    expected: &LayerExpectation,
    limits: &Limits,
) -> Result<LayerFacts, LayerError> {
    let mut decoder = decode(reader, encoding, expected, limits)?;
    let mut walk = LayerWalk::behind(&decoder, limits);
    let walked = pump(&mut decoder, &mut walk).map(|()| walk);
    finish_layer(decoder, walked, encoding, expected.diff_id)
}

fn pump(decoder: &mut Decoder<impl Read>, walk: &mut LayerWalk) -> Result<(), LayerError> {
    let mut scratch = vec![0_u8; decoder.scratch_bytes()];
    while walk.feed_from(decoder, &mut scratch)? {}
    Ok(())
}

/// Finishes a layer after the output of `decoder` was fed to a [`LayerWalk`]. Also call it if the
/// decoder or the walk failed. Returns the same errors as [`read_layer`].
pub fn finish_layer(
    mut decoder: Decoder<impl Read>,
    walked: Result<LayerWalk, LayerError>,
    stated: Encoding,
    diff_id: Option<Digest>,
) -> Result<LayerFacts, LayerError> {
    let walk = match walked {
        Ok(walk) => walk,
        Err(error) => {
            // Corruption in transit also produces an invalid tar, so check the digest first.
            if matches!(error, LayerError::Tar { .. } | LayerError::TarTruncated { .. }) {
                decoder.verify()?;
            }
            return Err(error);
        }
    };
    let (digest, size) = decoder.verify()?;
    let mut facts = walk.finish_with(Some(digest), diff_id)?;
    facts.blob = Some(digest);
    facts.blob_size = size;
    let found = decoder.encoding();
    if stated != Encoding::Detect && stated != found && facts.tar_size > 0 {
        facts.problems.push(Problem::info(
            ENCODING_DIFFERS,
            digest.to_string(),
            format!(
                "the media type declares {}, but the content is {}",
                stated.as_str(),
                found.as_str()
            ),
        ));
        facts.problems.sort();
    }
    Ok(facts)
}

/// Hashes, parses and catalogs tar bytes that the caller pushes, possibly from another thread.
pub struct LayerWalk {
    /// `None` if the blob is the tar, so that the decoder hashes it already.
    hasher: Option<Sha256>,
    bytes: u64,
    tar: TarReader,
    collector: Collector,
}

impl LayerWalk {
    #[must_use]
    pub fn new(limits: &Limits) -> Self {
        Self {
            hasher: Some(Sha256::new()),
            bytes: 0,
            tar: TarReader::default(),
            collector: Collector::new(limits),
        }
    }

    /// Creates a walk for the output of `decoder`, to be finished with [`finish_layer`].
    #[must_use]
    pub fn behind(decoder: &Decoder<impl Read>, limits: &Limits) -> Self {
        let hasher = (decoder.encoding() != Encoding::Plain).then(Sha256::new);
        Self { hasher, ..Self::new(limits) }
    }

    /// Processes the next chunk of the tar, which can have any size. Fails if the tar is malformed
    /// or exceeds a limit; the walk must not be used after that.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), LayerError> {
        if let Some(hasher) = &mut self.hasher {
            hasher.update(chunk);
        }
        self.bytes += chunk.len() as u64;
        self.tar.feed(chunk, &mut self.collector)
    }

    /// Processes the next chunk from a decoder on the same thread, and returns false at the end.
    /// Faster than [`Decoder::next_chunk`] followed by [`LayerWalk::feed`].
    pub fn feed_from(
        &mut self,
        decoder: &mut Decoder<impl Read>,
        scratch: &mut [u8],
    ) -> Result<bool, LayerError> {
        let chunk = match &mut self.hasher {
            Some(hasher) => decoder.next_hashed_chunk(scratch, hasher)?,
            None => decoder.next_chunk(scratch)?,
        };
        self.bytes += chunk.len() as u64;
        self.tar.feed(chunk, &mut self.collector)?;
        Ok(!chunk.is_empty())
    }

    /// Finishes the layer. The diff ID covers all bytes, including those after the end of the
    /// archive. Fails if the tar ends inside an entry or the diff ID does not match.
    pub fn finish(self, expected_diff_id: Option<Digest>) -> Result<LayerFacts, LayerError> {
        self.finish_with(None, expected_diff_id)
    }

    fn finish_with(
        mut self,
        blob: Option<Digest>,
        expected_diff_id: Option<Digest>,
    ) -> Result<LayerFacts, LayerError> {
        let hashed = self.hasher.map(|hasher| Digest::from_bytes(hasher.finalize()));
        let found = hashed.or(blob).expect("a walk behind a decoder is finished with that decoder");
        if let Some(expected) = expected_diff_id
            && expected != found
        {
            return Err(LayerError::DiffId { expected, found });
        }
        self.tar.finish()?;
        if let Some(at) = self.tar.data_after_end() {
            let what = format!(
                "data after the end of the archive, starting at byte {at}, was not read: container \
                 runtimes do not unpack it"
            );
            self.collector.problem(Problem::info(DATA_AFTER_END, found.to_string(), what));
        }
        self.collector.check()?;
        let mut facts = self.collector.finish();
        facts.diff_id = Some(found);
        facts.tar_size = self.bytes;
        Ok(facts)
    }
}
