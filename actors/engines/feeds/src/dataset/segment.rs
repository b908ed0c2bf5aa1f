//! Reads one dataset file: a segment, or a whole generation that was exported.

use super::block::{BlockEntry, ENTRY_BYTES, Half};
use super::format::{
    self, DIRECTORY_BYTES, Directory, FORMAT_VERSION, HEADER_BYTES, Section, Span, TAIL_BYTES, Tail,
};
use super::index::Index;
use super::manifest::{Manifest, SegmentFile};
use super::scores::Scores;
use super::{Part, ReadAt, damaged};
use crate::limits;
use kedge_artifact::advisory::{EndOfLife, Kev};
use kedge_artifact::digest::Digest;
use kedge_sha256::Sha256;
use std::collections::BTreeMap;
use std::ops::Range;

/// An error while opening or reading a dataset.
#[derive(Debug, thiserror::Error)]
pub enum DatasetError {
    /// Reading failed, or the file ends early.
    #[error("failed to read dataset: {0}")]
    Io(#[from] std::io::Error),
    #[error("not a kedge dataset")]
    NotADataset,
    #[error(
        "dataset has format version {found}, but this release supports version {FORMAT_VERSION}"
    )]
    Version { found: u32 },
    /// The file is truncated, modified or malformed.
    #[error("dataset is damaged: {0}")]
    Damaged(String),
}

/// An open dataset file. Generations share the segments that they have in common.
pub struct Segment {
    pub(super) reader: Box<dyn ReadAt>,
    pub(super) manifest: Manifest,
    tail: Tail,
    directory: Directory,
    /// Offset and both halves of each block; digests stay in the file.
    blocks: Vec<(u64, Half, Half)>,
    pub(super) packages: Index,
    pub(super) ids: Index,
    pub(super) scores: Scores,
    pub(super) kev: BTreeMap<String, Kev>,
    pub(super) ends: Vec<EndOfLife>,
    pub(super) parts: Vec<Part>,
}

impl std::fmt::Debug for Segment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Segment").field("id", &self.manifest.generation).finish()
    }
}

impl Segment {
    /// Opens a dataset and checks its header, its lengths, and the digests of the indexes and the
    /// manifest. Records are checked as they are read; [`Segment::verify`] checks every byte.
    ///
    /// # Errors
    /// Fails if the file is not a dataset, has another format version, or is damaged.
    pub fn open(reader: Box<dyn ReadAt>) -> Result<Self, DatasetError> {
        let length = reader.len()?;
        let mut header = [0; HEADER_BYTES as usize];
        if length < HEADER_BYTES {
            return Err(DatasetError::NotADataset);
        }
        reader.read_at(0, &mut header)?;
        match format::version_of(&header) {
            None => return Err(DatasetError::NotADataset),
            Some(FORMAT_VERSION) => {}
            Some(found) => return Err(DatasetError::Version { found }),
        }
        let tail = read_tail(&*reader, length)?;
        let manifest = read_manifest(&*reader, &tail)?;
        let directory = read_directory(&*reader, &tail)?;
        let resident = |section| read_span(&*reader, directory.span(section));
        let parts: Vec<Part> = decode(&resident(Section::Parts)?)?;
        Ok(Self {
            blocks: read_blocks(&*reader, &directory)?,
            packages: Index::open(&*reader, directory.span(Section::Packages))?,
            ids: Index::open(&*reader, directory.span(Section::Ids))?,
            scores: Scores::decode(&resident(Section::Epss)?)?,
            kev: decode(&resident(Section::Kev)?)?,
            ends: decode(&resident(Section::EndOfLife)?)?,
            directory,
            reader,
            manifest,
            tail,
            parts,
        })
    }

    /// Returns the part of a file that has exactly one, as a segment does.
    #[must_use]
    pub fn part(&self) -> Option<&Part> {
        self.parts.first().filter(|_| self.parts.len() == 1)
    }

    /// Describes the file, given its digest and size.
    #[must_use]
    pub fn describe(&self, digest: Digest, bytes: u64) -> SegmentFile {
        let index_offset = self.directory.span(Section::Blocks).offset;
        SegmentFile { digest, bytes, id: Digest::from_bytes(self.tail.generation), index_offset }
    }

    /// Reads the whole file.
    pub fn to_bytes(&self) -> Result<Vec<u8>, DatasetError> {
        let mut bytes = vec![0; self.reader.len()? as usize];
        self.reader.read_at(0, &mut bytes)?;
        Ok(bytes)
    }

    /// Returns the byte range and the digest of the block that contains `offset`.
    pub fn block_at(&self, offset: u64) -> Result<(Range<u64>, Digest), DatasetError> {
        let after = self.blocks.partition_point(|(start, ..)| *start <= offset);
        let number = after.checked_sub(1).ok_or_else(|| damaged("block not found"))? as u32;
        let (start, heads, texts) = self.place(number)?;
        let end = start + u64::from(heads.packed) + u64::from(texts.packed);
        Ok((start..end, Digest::from_bytes(self.digests(number, 1)?[0])))
    }

    pub(super) fn will_read(&self, number: u32) {
        if let Ok((offset, ..)) = self.place(number) {
            self.reader.will_read(offset);
        }
    }

    pub(super) fn block_count(&self) -> u32 {
        // The block table is smaller than `DATASET_BYTES`.
        self.blocks.len() as u32
    }

    /// Verifies every byte against the digests that the generation ID covers.
    pub fn verify(&self) -> Result<(), DatasetError> {
        let mut header = [0; HEADER_BYTES as usize];
        self.reader.read_at(0, &mut header)?;
        if header != format::header() {
            return Err(damaged("the header has changed"));
        }
        read_tail(&*self.reader, self.reader.len()?)?;
        read_manifest(&*self.reader, &self.tail)?;
        if read_directory(&*self.reader, &self.tail)? != self.directory {
            return Err(damaged("the directory has changed"));
        }
        let digests = self.digests(0, self.block_count())?;
        for (number, digest) in (0..).zip(digests) {
            let (offset, heads, texts) = self.place(number)?;
            let length = u64::from(heads.packed) + u64::from(texts.packed);
            let mut hasher = Sha256::new();
            update(&*self.reader, Span { offset, length }, &mut hasher)?;
            if hasher.finalize()[..] != digest {
                return Err(damaged("block digest mismatch"));
            }
        }
        Ok(())
    }

    /// Returns the digests of `count` blocks, starting at `first`.
    pub(super) fn digests(&self, first: u32, count: u32) -> Result<Vec<[u8; 32]>, DatasetError> {
        let table = self.directory.span(Section::Blocks);
        let (start, length) = (u64::from(first) * ENTRY_BYTES, u64::from(count) * ENTRY_BYTES);
        if start + length > table.length {
            return Err(damaged("block number is out of range"));
        }
        // The allocation is bounded by the block table, which is within the file.
        let mut bytes = vec![0; length as usize];
        self.reader.read_at(table.offset + start, &mut bytes)?;
        let (entries, _) = bytes.as_chunks::<{ ENTRY_BYTES as usize }>();
        Ok(entries.iter().map(|entry| BlockEntry::decode(entry).digest).collect())
    }

    fn place(&self, number: u32) -> Result<(u64, Half, Half), DatasetError> {
        let place = self.blocks.get(number as usize).copied();
        place.ok_or_else(|| damaged("block number is out of range"))
    }

    /// Returns a block in compressed form, for copying.
    pub(super) fn packed_block(&self, number: u32) -> Result<(BlockEntry, Vec<u8>), DatasetError> {
        let (offset, heads, texts) = self.place(number)?;
        let digest = self.digests(number, 1)?[0];
        let mut packed = vec![0; heads.packed as usize + texts.packed as usize];
        self.reader.read_at(offset, &mut packed)?;
        let (first, second) = packed.split_at(heads.packed as usize);
        heads.check(first)?;
        texts.check(second)?;
        Ok((BlockEntry { heads, texts, digest }, packed))
    }

    /// Reads one half of a block without decompressing it.
    pub(super) fn packed_half(
        &self,
        number: u32,
        of_texts: bool,
    ) -> Result<(Half, Vec<u8>), DatasetError> {
        let (offset, heads, texts) = self.place(number)?;
        let (offset, half) = match of_texts {
            true => (offset + u64::from(heads.packed), texts),
            false => (offset, heads),
        };
        // The length is bounded by the file size, which was checked on open.
        let mut packed = vec![0; half.packed as usize];
        self.reader.read_at(offset, &mut packed)?;
        Ok((half, packed))
    }
}

fn read_tail(reader: &dyn ReadAt, length: u64) -> Result<Tail, DatasetError> {
    let least = HEADER_BYTES + DIRECTORY_BYTES + TAIL_BYTES;
    if length < least {
        return Err(damaged("the file is truncated"));
    }
    if length > limits::DATASET_BYTES {
        return Err(damaged(&format!(
            "the file exceeds the limit of {} bytes",
            limits::DATASET_BYTES
        )));
    }
    let mut bytes = [0; TAIL_BYTES as usize];
    reader.read_at(length - TAIL_BYTES, &mut bytes)?;
    let tail = Tail::decode(&bytes).ok_or_else(|| damaged("the file is truncated"))?;
    let sum = tail
        .content_length
        .checked_add(tail.manifest_length)
        .and_then(|sum| sum.checked_add(TAIL_BYTES));
    if sum != Some(length) || tail.content_length < HEADER_BYTES + DIRECTORY_BYTES {
        return Err(damaged("the recorded lengths do not match the file size"));
    }
    Ok(tail)
}

fn read_manifest(reader: &dyn ReadAt, tail: &Tail) -> Result<Manifest, DatasetError> {
    if tail.manifest_length > limits::MANIFEST_BYTES {
        return Err(damaged(&format!(
            "the manifest exceeds the limit of {} bytes",
            limits::MANIFEST_BYTES
        )));
    }
    let mut bytes = vec![0; tail.manifest_length as usize];
    reader.read_at(tail.content_length, &mut bytes)?;
    if Sha256::digest(&bytes)[..] != tail.manifest_digest {
        return Err(damaged("manifest digest mismatch"));
    }
    let manifest: Manifest = serde_json::from_slice(&bytes)
        .map_err(|error| DatasetError::Damaged(format!("invalid manifest: {error}")))?;
    if manifest.generation != hex::encode(tail.generation) {
        return Err(damaged("the manifest belongs to a different generation"));
    }
    Ok(manifest)
}

fn read_directory(reader: &dyn ReadAt, tail: &Tail) -> Result<Directory, DatasetError> {
    let end = tail.content_length - DIRECTORY_BYTES;
    let mut bytes = [0; DIRECTORY_BYTES as usize];
    reader.read_at(end, &mut bytes)?;
    let directory = Directory::decode(&bytes);
    // Sections are contiguous and end at the directory.
    let first = directory.spans[0].offset;
    let mut next = first;
    for span in directory.spans {
        if span.offset != next || span.end().is_none_or(|after| after > end) {
            return Err(damaged("invalid section offset"));
        }
        next = span.offset + span.length;
    }
    if next != end || first < HEADER_BYTES {
        return Err(damaged("invalid section offset"));
    }
    let mut hasher = Sha256::new();
    update(reader, Span { offset: first, length: end - first }, &mut hasher)?;
    if hasher.finalize()[..] != directory.digest {
        return Err(damaged("index digest mismatch"));
    }
    if directory.generation() != tail.generation {
        return Err(damaged("the content does not match the generation ID"));
    }
    Ok(directory)
}

/// Computes the offsets of the blocks, which are contiguous between the header and the sections.
fn read_blocks(
    reader: &dyn ReadAt,
    directory: &Directory,
) -> Result<Vec<(u64, Half, Half)>, DatasetError> {
    let table = directory.span(Section::Blocks);
    if !table.length.is_multiple_of(ENTRY_BYTES) {
        return Err(damaged("invalid block table length"));
    }
    let mut blocks = Vec::new();
    let mut offset = HEADER_BYTES;
    let mut at = 0;
    while at < table.length {
        let length = (table.length - at).min(ENTRY_BYTES * 4096);
        let mut bytes = vec![0; length as usize];
        reader.read_at(table.offset + at, &mut bytes)?;
        let (entries, _) = bytes.as_chunks::<{ ENTRY_BYTES as usize }>();
        for entry in entries.iter().map(|entry| BlockEntry::decode(entry)) {
            blocks.push((offset, entry.heads, entry.texts));
            offset += entry.packed();
        }
        at += length;
    }
    match offset == table.offset {
        true => Ok(blocks),
        false => Err(damaged("block sizes do not match the section offsets")),
    }
}

fn read_span(reader: &dyn ReadAt, span: Span) -> Result<Vec<u8>, DatasetError> {
    if span.length > limits::RESIDENT_SECTION_BYTES {
        return Err(damaged(&format!(
            "a section exceeds the limit of {} bytes",
            limits::RESIDENT_SECTION_BYTES
        )));
    }
    let mut bytes = vec![0; span.length as usize];
    reader.read_at(span.offset, &mut bytes)?;
    Ok(bytes)
}

/// Decompresses and decodes a section.
pub(super) fn decode<T: serde::de::DeserializeOwned>(packed: &[u8]) -> Result<T, DatasetError> {
    let bytes = format::unpack(packed, limits::RESIDENT_SECTION_BYTES)
        .ok_or_else(|| damaged("failed to decompress a section"))?;
    let config =
        bincode::config::standard().with_limit::<{ limits::RESIDENT_SECTION_BYTES as usize * 4 }>();
    let (value, _) = bincode::serde::decode_from_slice(&bytes, config)
        .map_err(|error| DatasetError::Damaged(format!("failed to decode a section: {error}")))?;
    Ok(value)
}

fn update(reader: &dyn ReadAt, span: Span, hasher: &mut Sha256) -> Result<(), DatasetError> {
    let mut buffer = vec![0; span.length.min(256 << 10) as usize];
    let mut done = 0;
    while done < span.length {
        let count = (span.length - done).min(buffer.len() as u64) as usize;
        reader.read_at(span.offset + done, &mut buffer[..count])?;
        hasher.update(&buffer[..count]);
        done += count as u64;
    }
    Ok(())
}
