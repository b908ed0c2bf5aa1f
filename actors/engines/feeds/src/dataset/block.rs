//! Blocks of adjacent records, compressed with zstd. Heads (facts and rows) and texts are
//! compressed separately, as two *halves*.
//!
//! Block boundaries depend on the records' content, not on their position, so changing one record
//! changes one block. This makes differences between generations fast to compute and small to
//! transfer.

use super::format::{self, push_piece, u32_at};
use super::{damaged, segment::DatasetError};
use crate::limits;
use kedge_sha256::Sha256;

/// zstd level for blocks that are replicated or published.
pub(super) const LEVEL: i32 = 6;

/// zstd level for blocks that a scan is waiting for.
pub(super) const FAST_LEVEL: i32 = 1;

/// Once the current block is large enough, each record starts a new block with a probability of 1
/// in `RECORDS`.
const RECORDS: u64 = 16;

/// Minimum size of a block's heads, except in the last block of a part.
const HEAD_BYTES: usize = 2 << 10;

/// Maximum number of records in a block. The indexes store record numbers in 16 bits.
const RECORDS_MAX: usize = 60_000;

/// Size of a block table entry.
pub(super) const ENTRY_BYTES: u64 = 56;

/// One of the two compressed halves of a block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Half {
    pub(super) packed: u32,
    pub(super) unpacked: u32,
    /// CRC-32 of the compressed bytes, verified on every read.
    pub(super) check: u32,
}

impl Half {
    /// Verifies the checksum of the compressed bytes.
    pub(super) fn check(&self, packed: &[u8]) -> Result<(), DatasetError> {
        match crc32fast::hash(packed) == self.check {
            true => Ok(()),
            false => Err(damaged("block checksum mismatch")),
        }
    }
}

/// A block table entry. Blocks are stored consecutively after the header, each with its heads
/// first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct BlockEntry {
    pub(super) heads: Half,
    pub(super) texts: Half,
    /// SHA-256 of the compressed bytes, which identifies the block.
    pub(super) digest: [u8; 32],
}

impl BlockEntry {
    pub(super) fn encode(&self) -> [u8; ENTRY_BYTES as usize] {
        let mut bytes = [0; ENTRY_BYTES as usize];
        let numbers = [self.heads, self.texts].map(|half| [half.packed, half.unpacked, half.check]);
        for (place, number) in bytes.as_chunks_mut().0.iter_mut().zip(numbers.as_flattened()) {
            *place = number.to_le_bytes();
        }
        bytes[24..].copy_from_slice(&self.digest);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Self {
        let half = |at: usize| Half {
            packed: u32_at(bytes, at),
            unpacked: u32_at(bytes, at + 4),
            check: u32_at(bytes, at + 8),
        };
        let mut digest = [0; 32];
        digest.copy_from_slice(&bytes[24..]);
        Self { heads: half(0), texts: half(12), digest }
    }

    /// Returns the compressed size of both halves.
    pub(super) fn packed(&self) -> u64 {
        u64::from(self.heads.packed) + u64::from(self.texts.packed)
    }
}

/// Groups the sorted records of a part into blocks.
pub(super) struct BlockWriter {
    heads: Vec<u8>,
    texts: Vec<u8>,
    records: usize,
    packers: [zstd::bulk::Compressor<'static>; 2],
}

impl BlockWriter {
    pub(super) fn new(level: i32) -> std::io::Result<Self> {
        let [heads, texts] = [level; 2].map(zstd::bulk::Compressor::new);
        Ok(Self { heads: Vec::new(), texts: Vec::new(), records: 0, packers: [heads?, texts?] })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Returns true if the current block must end before the record with this key.
    pub(super) fn ends_before(&self, key: &[u8], head: &[u8], texts: &[u8]) -> bool {
        let over = |held: &Vec<u8>, more: &[u8]| held.len() + more.len() > limits::BLOCK_BYTES;
        let full = over(&self.heads, head) || over(&self.texts, texts);
        let chosen = || format::key(&[key]) < u64::MAX / RECORDS;
        !self.is_empty()
            && (full || self.records >= RECORDS_MAX || (self.heads.len() >= HEAD_BYTES && chosen()))
    }

    /// Adds a record and returns its position in the block.
    pub(super) fn push(&mut self, head: &[u8], texts: &[u8]) -> std::io::Result<u16> {
        let slot = u16::try_from(self.records).map_err(std::io::Error::other)?;
        push_piece(&mut self.heads, head);
        push_piece(&mut self.texts, texts);
        self.records += 1;
        Ok(slot)
    }

    /// Discards the buffered records. Used when an existing block contains exactly the same
    /// records.
    pub(super) fn clear(&mut self) {
        self.heads.clear();
        self.texts.clear();
        self.records = 0;
    }

    /// Compresses the buffered records into a block.
    pub(super) fn close(&mut self) -> std::io::Result<(BlockEntry, Vec<u8>)> {
        let mut entry = BlockEntry::default();
        let mut bytes = Vec::new();
        let [heads, texts] = &mut self.packers;
        let halves = [
            (&mut entry.heads, heads, &mut self.heads),
            (&mut entry.texts, texts, &mut self.texts),
        ];
        for (half, packer, held) in halves {
            let packed = packer.compress(held)?;
            let number = |count: usize| u32::try_from(count).map_err(std::io::Error::other);
            let check = crc32fast::hash(&packed);
            *half = Half { packed: number(packed.len())?, unpacked: number(held.len())?, check };
            bytes.extend(packed);
            held.clear();
        }
        entry.digest = Sha256::digest(&bytes);
        self.records = 0;
        Ok((entry, bytes))
    }
}

/// Verifies and decompresses one half of a block.
pub(super) fn unpack(
    half: Half,
    packed: &[u8],
    unpacker: &mut zstd::bulk::Decompressor<'_>,
) -> Result<Vec<u8>, DatasetError> {
    half.check(packed)?;
    let size = half.unpacked as usize;
    if size > limits::BLOCK_BYTES_MAX {
        return Err(damaged(&format!(
            "a block exceeds the limit of {} bytes",
            limits::BLOCK_BYTES_MAX
        )));
    }
    let bytes = unpacker
        .decompress(packed, size)
        .map_err(|error| DatasetError::Damaged(format!("failed to decompress a block: {error}")))?;
    match bytes.len() == size {
        true => Ok(bytes),
        false => Err(damaged("block size does not match the block table")),
    }
}
