//! The pack file format: a table, the blobs without separators, and a second copy of the table.
//!
//! A table is `[count][magic][count × (digest, size)][CRC-32 of the preceding bytes][count]`, so
//! it can be found from either end of the file. Numbers are little-endian `u32`.

use std::fs::File;
use std::os::unix::fs::FileExt;

use super::BlobDigest;
use crate::limits::PACK_BYTES_MAX;

const MAGIC: &[u8; 8] = b"kedgepk1";
const ROW_BYTES: usize = 36;
/// Size of a table without rows.
const FRAME_BYTES: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) digest: BlobDigest,
    pub(super) offset: u32,
    pub(super) bytes: u32,
}

pub(super) struct Table {
    pub(super) rows: Vec<Row>,
    /// True if only one copy was readable.
    pub(super) is_damaged: bool,
}

/// Returns the space that a blob takes in a pack. It is never zero.
pub(super) fn footprint(bytes: u64) -> u64 {
    bytes + 2 * ROW_BYTES as u64
}

/// Splits blobs into runs that each fit in one pack.
pub(super) fn split<T>(blobs: &[T], size: impl Fn(&T) -> u64) -> Vec<&[T]> {
    let (mut runs, mut start, mut total) = (Vec::new(), 0, 0);
    for (i, blob) in blobs.iter().enumerate() {
        let bytes = footprint(size(blob));
        if total + bytes > PACK_BYTES_MAX {
            runs.push(&blobs[start..i]);
            (start, total) = (i, 0);
        }
        total += bytes;
    }
    runs.extend(Some(&blobs[start..]).filter(|rest| !rest.is_empty()));
    runs
}

pub(super) fn encode(blobs: &[(BlobDigest, impl AsRef<[u8]>)]) -> (Vec<u8>, Vec<Row>) {
    let number = |value: usize| u32::try_from(value).expect("a pack is small").to_le_bytes();
    let mut out = [number(blobs.len()).as_slice(), MAGIC].concat();
    for (digest, content) in blobs {
        out.extend(digest.as_bytes());
        out.extend(number(content.as_ref().len()));
    }
    out.extend(crc32fast::hash(&out).to_le_bytes());
    out.extend(number(blobs.len()));
    let (rows, table_bytes) = (decode(&out).expect("the table was just encoded"), out.len());
    for (_, content) in blobs {
        out.extend_from_slice(content.as_ref());
    }
    out.extend_from_within(..table_bytes);
    (out, rows)
}

/// Returns `None` if both copies are corrupt or unreadable.
pub(super) fn read_table(file: &File, file_bytes: u64) -> Option<Table> {
    let first = read_copy(file, |_| Some(0));
    let last = read_copy(file, |bytes| file_bytes.checked_sub(bytes));
    let is_damaged = first != last;
    Some(Table { rows: first.or(last)?, is_damaged })
}

/// `offset_of` returns the offset of that many bytes at one end of the file.
fn read_copy(file: &File, offset_of: impl Fn(u64) -> Option<u64>) -> Option<Vec<Row>> {
    let mut count = [0; 4];
    file.read_exact_at(&mut count, offset_of(4)?).ok()?;
    let count = u32::from_le_bytes(count);
    if u64::from(count) > PACK_BYTES_MAX / footprint(0) {
        return None;
    }
    let mut table = vec![0; FRAME_BYTES + count as usize * ROW_BYTES];
    let offset = offset_of(table.len() as u64)?;
    file.read_exact_at(&mut table, offset).ok()?;
    decode(&table)
}

fn decode(table: &[u8]) -> Option<Vec<Row>> {
    let (rest, count) = table.split_last_chunk::<4>()?;
    let (checked, checksum) = rest.split_last_chunk()?;
    if crc32fast::hash(checked) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let mut offset = u32::try_from(table.len()).ok()?;
    let mut rows = Vec::new();
    for row in checked.strip_prefix(count)?.strip_prefix(MAGIC)?.as_chunks::<ROW_BYTES>().0 {
        let bytes = u32::from_le_bytes(*row.last_chunk()?);
        rows.push(Row { digest: BlobDigest::new(*row.first_chunk()?), offset, bytes });
        offset = offset.checked_add(bytes)?;
    }
    Some(rows)
}
