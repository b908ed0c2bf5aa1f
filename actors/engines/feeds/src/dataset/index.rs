//! An on-disk hash index from 64-bit keys to locations in the blocks.
//!
//! Keys are assigned to buckets by their high bits, and each bucket contains a few keys with their
//! locations. Each bucket's offset and a small filter stay in memory (12 bytes for about three
//! keys), so a miss usually needs no read and a hit needs one.
//!
//! ```text
//! bucket count    u32, a power of two
//! directory       for each bucket, its offset in the data (u32) and its filter (u64)
//! data            for each key, its low 32 bits, then its length-prefixed locations
//! ```

use super::format::{self, Span, u32_at, u64_at};
use super::segment::DatasetError;
use super::{ReadAt, damaged};
use crate::limits;

/// Target number of keys per bucket, before the bucket count is rounded up to a power of two.
const KEYS: usize = 3;

/// Length of a bucket's entry in the directory.
const ENTRY_BYTES: usize = 12;

/// The location of a record, with a row number (package index) or an `IdKind` number (ID index).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Place {
    pub(super) block: u32,
    pub(super) slot: u16,
    pub(super) row: u16,
}

/// A key and one of its locations.
pub(super) type Entry = (u64, Place);

/// How an ID relates to a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IdKind {
    /// The record's own ID.
    Own,
    Alias,
    /// A vulnerability that the record fixes or groups.
    Upstream,
}

impl IdKind {
    pub(super) const fn number(self) -> u16 {
        match self {
            Self::Own => 0,
            Self::Alias => 1,
            Self::Upstream => 2,
        }
    }
}

/// Returns the bucket of a key among `1 << bits` buckets.
fn bucket(key: u64, bits: u32) -> usize {
    key.checked_shr(64 - bits).unwrap_or(0) as usize
}

/// Returns the key's bits in its bucket's filter: up to five of 64.
fn filter(key: u64) -> u64 {
    (0..5).fold(0, |bits, index| bits | 1 << (key >> (index * 6) & 63))
}

/// Encodes an index. Sorts and deduplicates `entries` in place.
pub(super) fn encode(entries: &mut Vec<Entry>) -> std::io::Result<Vec<u8>> {
    entries.sort_unstable();
    entries.dedup();
    let keys = entries.chunk_by(|a, b| a.0 == b.0);
    let count = (keys.clone().count() / KEYS).next_power_of_two();
    let mut directory = vec![(0u32, 0u64); count];
    let mut data = Vec::new();
    let mut next = 0;
    for places in keys {
        let key = places[0].0;
        let this = bucket(key, count.ilog2());
        while next <= this {
            directory[next].0 = u32::try_from(data.len()).map_err(std::io::Error::other)?;
            next += 1;
        }
        directory[this].1 |= filter(key);
        data.extend((key as u32).to_le_bytes());
        format::push_piece(&mut data, &encode_places(places));
    }
    let end = u32::try_from(data.len()).map_err(std::io::Error::other)?;
    directory[next..].iter_mut().for_each(|entry| entry.0 = end);
    let mut bytes = (count as u32).to_le_bytes().to_vec();
    bytes.reserve(count * ENTRY_BYTES + data.len());
    for (offset, filter) in directory {
        bytes.extend(offset.to_le_bytes());
        bytes.extend(filter.to_le_bytes());
    }
    bytes.append(&mut data);
    Ok(bytes)
}

/// Delta-encodes the locations, because most rows of a package are adjacent.
fn encode_places(places: &[Entry]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut last = Place { block: 0, slot: 0, row: 0 };
    for (_, place) in places {
        let (block, slot) = (place.block - last.block, place.slot.wrapping_sub(last.slot));
        format::push_number(&mut bytes, u64::from(block));
        let row = match (block, slot) {
            (0, 0) => place.row - last.row,
            (_, _) => place.row,
        };
        format::push_number(&mut bytes, u64::from(if block == 0 { slot } else { place.slot }));
        format::push_number(&mut bytes, u64::from(row));
        last = *place;
    }
    bytes
}

fn decode_places(mut bytes: &[u8]) -> Option<Vec<Place>> {
    let mut places = Vec::new();
    let mut last = Place { block: 0, slot: 0, row: 0 };
    while !bytes.is_empty() {
        let block = u32::try_from(format::take_number(&mut bytes)?).ok()?;
        let slot = u16::try_from(format::take_number(&mut bytes)?).ok()?;
        let row = u16::try_from(format::take_number(&mut bytes)?).ok()?;
        last = Place {
            block: last.block.checked_add(block)?,
            slot: if block == 0 { last.slot.checked_add(slot)? } else { slot },
            row: if block == 0 && slot == 0 { last.row.checked_add(row)? } else { row },
        };
        places.push(last);
    }
    Some(places)
}

#[derive(Debug)]
pub(super) struct Index {
    data: Span,
    bits: u32,
    offsets: Vec<u32>,
    filters: Vec<u64>,
}

impl Index {
    /// Reads the directory of an index.
    pub(super) fn open(reader: &dyn ReadAt, span: Span) -> Result<Self, DatasetError> {
        let broken = || damaged("invalid index");
        let mut count = [0; 4];
        if span.length < 4 {
            return Err(broken());
        }
        reader.read_at(span.offset, &mut count)?;
        let count = u32::from_le_bytes(count);
        let start = 4 + u64::from(count) * ENTRY_BYTES as u64;
        if !count.is_power_of_two() || start > span.length {
            return Err(broken());
        }
        // Bounded by the file's own length, checked above.
        let mut directory = vec![0; start as usize - 4];
        reader.read_at(span.offset + 4, &mut directory)?;
        let (entries, _) = directory.as_chunks::<ENTRY_BYTES>();
        let offsets: Vec<u32> = entries.iter().map(|entry| u32_at(entry, 0)).collect();
        let filters = entries.iter().map(|entry| u64_at(entry, 4)).collect();
        let data = Span { offset: span.offset + start, length: span.length - start };
        let last = offsets.last().copied().map_or(0, u64::from);
        if !offsets.is_sorted() || last > data.length {
            return Err(broken());
        }
        Ok(Self { data, bits: count.ilog2(), offsets, filters })
    }

    /// Returns false if the key is definitely absent.
    pub(super) fn may_have(&self, key: u64) -> bool {
        let wanted = filter(key);
        self.filters[bucket(key, self.bits)] & wanted == wanted
    }

    /// Returns the sorted locations of a key.
    pub(super) fn places(&self, reader: &dyn ReadAt, key: u64) -> Result<Vec<Place>, DatasetError> {
        if !self.may_have(key) {
            return Ok(Vec::new());
        }
        let number = bucket(key, self.bits);
        let start = u64::from(self.offsets[number]);
        let end = self.offsets.get(number + 1).copied().map_or(self.data.length, u64::from);
        let mut bytes = vec![0; (end - start) as usize];
        reader.read_at(self.data.offset + start, &mut bytes)?;
        let mut rest = bytes.as_slice();
        while let Some((tag, after)) = rest.split_first_chunk::<4>() {
            rest = after;
            let places =
                format::take_piece(&mut rest).ok_or_else(|| damaged("index is truncated"))?;
            if u32::from_le_bytes(*tag) != key as u32 {
                continue;
            }
            let places = decode_places(places).ok_or_else(|| damaged("invalid index"))?;
            if places.len() > limits::LOOKUP_ROWS {
                return Err(damaged(&format!(
                    "a lookup exceeds the limit of {} rows",
                    limits::LOOKUP_ROWS
                )));
            }
            return Ok(places);
        }
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a key that is distributed over all 64 bits, like a real one.
    fn key(number: u64) -> u64 {
        format::key(&[&number.to_le_bytes()])
    }

    #[test]
    fn finds_every_location_and_rarely_reads_absent_keys() {
        for count in [0u64, 1, 2, 5, 3000] {
            let place = |n: u64, i: u64| Place {
                block: (n * i) as u32,
                slot: (n % 7) as u16,
                row: (i * 3) as u16,
            };
            let of = |n: u64| (0..n % 5 + 1).map(move |i| place(n, i));
            let mut entries: Vec<Entry> =
                (0..count).flat_map(|n| of(n).map(move |place| (key(n), place))).collect();
            entries.reverse();
            let bytes = encode(&mut entries).unwrap();
            let span = Span { offset: 0, length: bytes.len() as u64 };
            let index = Index::open(&bytes, span).unwrap();
            for n in 0..count {
                let mut expect: Vec<Place> = of(n).collect();
                expect.sort_unstable();
                assert_eq!(index.places(&bytes, key(n)).unwrap(), expect, "{n} of {count}");
            }
            let absent = count..count + 10_000;
            let read = absent.clone().filter(|n| index.may_have(key(*n))).count();
            assert!(read < 300, "{read} of 10000 with {count} keys");
            assert!(absent.into_iter().all(|n| index.places(&bytes, key(n)).unwrap().is_empty()));
        }
    }

    #[test]
    fn rejects_invalid_indexes() {
        let mut entries = vec![(key(1), Place { block: 1, slot: 2, row: 3 })];
        let good = encode(&mut entries).unwrap();
        let open =
            |bytes: &Vec<u8>| Index::open(bytes, Span { offset: 0, length: bytes.len() as u64 });
        for bytes in [Vec::new(), vec![0; 4], vec![255; 4], good[..10].to_vec()] {
            assert!(open(&bytes).is_err(), "{bytes:?}");
        }
        let mut endless = good.clone();
        let last = endless.len() - 1;
        endless[last] = 0xff;
        assert!(open(&endless).unwrap().places(&endless, key(1)).is_err());
    }
}
