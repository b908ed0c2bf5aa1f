//! Writes a generation.
//!
//! Each part is buffered in memory in compressed form and written only when it is complete, so an
//! invalid document leaves nothing in the output. Unchanged parts are copied block by block from
//! the previous dataset.

use super::block::{self, BlockEntry, BlockWriter};
use super::format::{self, Directory, SECTIONS, Section, Span, Tail};
use super::index::{self, Entry, IdKind, Place};
use super::manifest::{self, Manifest, MissingInput};
use super::part::{Origin, PartBuilder};
use super::record::{self, Head, Pieces, Record};
use super::{Dataset, DatasetError, NORMALIZER_VERSION, Part};
use super::{id_key, package_key, scores};
use kedge_artifact::advisory::{EndOfLife, Epss, Kev, Scope};
use kedge_artifact::time::Timestamp;
use kedge_sha256::Sha256;
use std::collections::BTreeMap;
use std::io::Write;

/// An error while writing a generation.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    #[error("failed to write dataset: {0}")]
    Io(#[from] std::io::Error),
    /// Copying from the previous dataset failed.
    #[error("previous dataset: {0}")]
    Previous(#[from] DatasetError),
    /// A record exceeds a size limit.
    #[error("record '{id}' exceeds the limit of {limit}")]
    Record {
        id: String,
        /// Description of the limit.
        limit: String,
    },
    #[error("failed to encode record: {0}")]
    Encode(String),
    /// The part is not in the previous dataset.
    #[error("the previous dataset has no part '{driver}/{document}'")]
    NoSuchPart { driver: String, document: String },
}

/// Writes one generation. Parts are stored in commit order. For reproducible output, commit them in
/// the order of [`crate::SOURCES`] and of each feed's documents.
pub struct GenerationBuilder<W: Write> {
    out: W,
    length: u64,
    pub(super) level: i32,
    blocks: Vec<BlockEntry>,
    packages: Vec<Entry>,
    ids: Vec<Entry>,
    epss: BTreeMap<u64, Epss>,
    kev: BTreeMap<String, Kev>,
    ends: Vec<EndOfLife>,
    parts: Vec<Part>,
    origins: Vec<Origin>,
    pub(super) missing: Vec<MissingInput>,
}

impl<W: Write> GenerationBuilder<W> {
    /// Starts a generation by writing the header to `out`.
    pub fn new(out: W) -> Result<Self, BuildError> {
        let mut builder = Self {
            out,
            length: 0,
            level: block::LEVEL,
            blocks: Vec::new(),
            packages: Vec::new(),
            ids: Vec::new(),
            epss: BTreeMap::new(),
            kev: BTreeMap::new(),
            ends: Vec::new(),
            parts: Vec::new(),
            origins: Vec::new(),
            missing: Vec::new(),
        };
        builder.write(&format::header())?;
        Ok(builder)
    }

    /// Makes the output larger, to save time.
    pub const fn compress_quickly(&mut self) {
        self.level = block::FAST_LEVEL;
    }

    /// Writes a complete part. `skipped` is the number of records that the parser could not use.
    ///
    /// # Errors
    /// Fails if a record exceeded a limit or writing fails.
    pub fn commit(&mut self, mut part: PartBuilder, skipped: u64) -> Result<&Part, BuildError> {
        if let Some(error) = part.failed.take() {
            return Err(error);
        }
        let entry = part.summary(self.block_number()?, skipped);
        self.epss.extend(part.epss);
        self.kev.append(&mut part.kev);
        self.ends.append(&mut part.ends);
        let mut writer = BlockWriter::new(self.level)?;
        part.sorter.finish(&mut |key, bytes| {
            let broken = || BuildError::Encode("a sorted record is corrupt".into());
            let record = Record::read(bytes).ok_or_else(broken)?;
            if writer.ends_before(key, record.head, record.texts) {
                self.block(writer.close()?)?;
            }
            let (block, slot) = (self.block_number()?, writer.push(record.head, record.texts)?);
            let place = |row| Place { block, slot, row };
            let rows = (0u16..).zip(record.packages());
            self.packages.extend(rows.map(|(row, key)| (key, place(row))));
            self.ids.extend(record.ids().map(|(key, kind)| (key, place(kind))));
            Ok::<(), BuildError>(())
        })?;
        if !writer.is_empty() {
            self.block(writer.close()?)?;
        }
        self.finish_part(entry, part.origin)
    }

    /// Copies a part of `previous` whose document is unchanged or could not be read. `origin`
    /// records when the document was last checked; if it is `None`, the origin in `previous` is
    /// kept.
    ///
    /// # Errors
    /// Fails if `previous` lacks the part or is damaged, or if writing fails.
    pub fn copy_part(
        &mut self,
        previous: &Dataset,
        driver: &str,
        document: &str,
        origin: Option<Origin>,
    ) -> Result<&Part, BuildError> {
        let missing =
            || BuildError::NoSuchPart { driver: driver.into(), document: document.into() };
        let part = previous.part(driver, document).ok_or_else(missing)?.clone();
        let origin = match origin {
            Some(origin) => origin,
            None => origin_of(previous.manifest(), driver, document).ok_or_else(missing)?,
        };
        let blocks = part.first_block..part.first_block.saturating_add(part.blocks);
        let part = Part { input_digest: origin.digest.clone(), ..part };
        self.copy_blocks(part, origin, &mut blocks.map(|number| (previous, number)), Some(previous))
    }

    /// Writes `part` using blocks from other datasets. The feed's own table (EPSS, KEV or
    /// end-of-life dates) is copied from `tables`.
    pub(super) fn copy_blocks(
        &mut self,
        part: Part,
        origin: Origin,
        blocks: &mut dyn Iterator<Item = (&Dataset, u32)>,
        tables: Option<&Dataset>,
    ) -> Result<&Part, BuildError> {
        let first_block = self.block_number()?;
        for (dataset, number) in blocks {
            let (entry, packed) = dataset.packed_block(number)?;
            let heads = dataset.unpacked(entry.heads, &packed[..entry.heads.packed as usize])?;
            let block = self.block_number()?;
            for (slot, head) in (0u16..).zip(Pieces(&heads)) {
                self.index(&Head::read(head?)?, block, slot)?;
            }
            self.block((entry, packed))?;
        }
        match (part.driver.as_str(), tables) {
            ("epss", Some(tables)) => self.epss.extend(tables.scores().iter()),
            ("kev", Some(tables)) => self.kev.extend(tables.kev_entries().clone()),
            ("eol", Some(tables)) => self.ends.extend_from_slice(tables.ends_of_life()),
            _ => {}
        }
        self.finish_part(Part { first_block, ..part }, origin)
    }

    /// Returns the parts written so far.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Writes the indexes, the manifest and the digests.
    pub fn finish(mut self, built: Timestamp) -> Result<(W, Manifest), BuildError> {
        let directory = self.sections()?;
        self.write(&directory.encode())?;
        let generation = directory.generation();
        let manifest = self.manifest(built, hex::encode(generation));
        let json = manifest.to_json();
        let tail = Tail {
            content_length: self.length,
            manifest_length: json.len() as u64,
            generation,
            manifest_digest: Sha256::digest(&json),
        };
        self.write(&json)?;
        self.write(&tail.encode())?;
        self.out.flush()?;
        Ok((self.out, manifest))
    }

    fn write(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.out.write_all(bytes)?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    pub(super) fn block_number(&self) -> Result<u32, BuildError> {
        u32::try_from(self.blocks.len()).map_err(|error| BuildError::Encode(error.to_string()))
    }

    pub(super) fn block(
        &mut self,
        (entry, packed): (BlockEntry, Vec<u8>),
    ) -> Result<(), BuildError> {
        self.blocks.push(entry);
        Ok(self.write(&packed)?)
    }

    /// Indexes a record that is already in a block. Only the leading fields that the indexes need
    /// are decoded.
    pub(super) fn index(
        &mut self,
        head: &Head<'_>,
        block: u32,
        slot: u16,
    ) -> Result<(), BuildError> {
        for (row, bytes) in (0u16..).zip(head.rows()) {
            let (scope, package): (Scope, String) = record::decode(bytes?)?;
            self.packages.push((package_key(&scope, &package), Place { block, slot, row }));
        }
        let (id, _driver, aliases, upstream) = head.names()?;
        let mut names = |ids: &[String], kind: IdKind| {
            let place = Place { block, slot, row: kind.number() };
            self.ids.extend(ids.iter().map(|id| (id_key(id), place)));
        };
        names(&[id], IdKind::Own);
        names(&aliases, IdKind::Alias);
        names(&upstream, IdKind::Upstream);
        Ok(())
    }

    pub(super) fn finish_part(
        &mut self,
        mut part: Part,
        origin: Origin,
    ) -> Result<&Part, BuildError> {
        part.blocks = self.block_number()? - part.first_block;
        self.origins.push(origin);
        self.parts.push(part);
        Ok(&self.parts[self.parts.len() - 1])
    }

    /// Writes all sections and returns their positions.
    fn sections(&mut self) -> Result<Directory, BuildError> {
        let by_release = |end: &EndOfLife| (end.product.clone(), end.release.clone());
        self.ends.sort_by_key(by_release);
        self.ends.dedup_by_key(|end| by_release(end));
        let sections: [Vec<u8>; SECTIONS] = [
            self.blocks.iter().flat_map(BlockEntry::encode).collect(),
            index::encode(&mut self.packages)?,
            index::encode(&mut self.ids)?,
            scores::encode(&self.epss)?,
            packed(&self.kev)?,
            packed(&self.ends)?,
            packed(&self.parts)?,
        ];
        debug_assert_eq!(Section::Parts.index(), sections.len() - 1);
        let mut digest = Sha256::new();
        let mut spans = [Span::default(); SECTIONS];
        for (span, bytes) in spans.iter_mut().zip(&sections) {
            *span = Span { offset: self.length, length: bytes.len() as u64 };
            digest.update(bytes);
            self.write(bytes)?;
        }
        Ok(Directory { spans, digest: digest.finalize() })
    }

    fn manifest(&self, built: Timestamp, generation: String) -> Manifest {
        let inputs = self.parts.iter().zip(&self.origins);
        let inputs = inputs.map(|(part, origin)| (part.driver.clone(), origin.input(part)));
        Manifest {
            format: format::FORMAT_VERSION,
            generation,
            built,
            normalizer: NORMALIZER_VERSION,
            drivers: manifest::drivers(inputs),
            missing: self.missing.clone(),
            summary: None,
        }
    }
}

/// Encodes and compresses a section that is read into memory as a whole.
pub(super) fn packed<T: serde::Serialize>(value: &T) -> Result<Vec<u8>, BuildError> {
    let bytes = bincode::serde::encode_to_vec(value, bincode::config::standard())
        .map_err(|error| BuildError::Encode(error.to_string()))?;
    Ok(format::pack(&bytes)?)
}

/// Returns the origin of a part as recorded in `manifest`.
pub(super) fn origin_of(manifest: &Manifest, driver: &str, document: &str) -> Option<Origin> {
    manifest.input(driver, document).map(|input| Origin::of(driver, input))
}
