//! The postings of a term and their encoding.
//!
//! The layout is `text length | compressed length | texts (zstd) | one bitmap per row`. Numbers are
//! little-endian, and bitmaps use Roaring's portable format.

use crate::limits::{BLOCK_BYTES_MAX, TEXT_BYTES_MAX};
use roaring::RoaringBitmap;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use zstd::bulk::{Compressor, Decompressor};

/// zstd's fastest regular level. The rows of one name are repetitive, so they compress well at any
/// level.
const LEVEL: i32 = 1;

// Creating a context takes longer than using it for one term.
thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> =
        RefCell::new(Compressor::new(LEVEL).expect("the level is valid"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// The rows and cross-references of a term.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Postings {
    /// Each row and the numbers of the documents that contain it.
    pub rows: BTreeMap<Vec<u8>, RoaringBitmap>,
    /// The terms for which this term is an alias.
    pub see: BTreeSet<String>,
}

impl Postings {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.see.is_empty()
    }

    /// Merges the same term's postings from another segment.
    pub(crate) fn add(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
            return;
        }
        for (row, documents) in other.rows {
            *self.rows.entry(row).or_default() |= documents;
        }
        self.see.extend(other.see);
    }

    /// Removes documents, and any rows left without documents.
    pub(crate) fn forget(&mut self, dead: &RoaringBitmap) {
        if !dead.is_empty() {
            self.rows.retain(|_, documents| {
                *documents -= dead;
                !documents.is_empty()
            });
        }
    }

    pub(crate) fn encode(&mut self) -> std::io::Result<Vec<u8>> {
        let mut texts = Vec::new();
        let mut count = |count: usize| texts.extend(length(count));
        count(self.see.len());
        count(self.rows.len());
        let see = self.see.iter().map(String::as_bytes);
        for text in see.chain(self.rows.keys().map(Vec::as_slice)) {
            texts.extend(length(text.len()));
            texts.extend_from_slice(text);
        }
        let packed = COMPRESSOR.with_borrow_mut(|it| it.compress(&texts))?;
        let mut bytes = Vec::with_capacity(packed.len() + 64);
        bytes.extend(length(texts.len()));
        bytes.extend(length(packed.len()));
        bytes.extend(packed);
        for documents in self.rows.values_mut() {
            documents.optimize();
            documents.serialize_into(&mut bytes)?;
        }
        Ok(bytes)
    }

    /// Returns `None` unless the bytes came from [`Postings::encode`].
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let (raw, packed) = (number(&mut rest)?, number(&mut rest)?);
        if raw > BLOCK_BYTES_MAX {
            return None;
        }
        let packed = take(&mut rest, packed)?;
        let texts = DECOMPRESSOR.with_borrow_mut(|it| it.decompress(packed, raw)).ok()?;
        let mut texts = texts.as_slice();
        let (see, rows) = (number(&mut texts)?, number(&mut texts)?);
        let mut postings = Self::default();
        for _ in 0..see {
            postings.see.insert(std::str::from_utf8(text(&mut texts)?).ok()?.to_owned());
        }
        for _ in 0..rows {
            let row = text(&mut texts)?.to_vec();
            postings.rows.insert(row, RoaringBitmap::deserialize_from(&mut rest).ok()?);
        }
        (texts.is_empty() && rest.is_empty()).then_some(postings)
    }
}

/// Encodes a length as four bytes. The limits keep lengths far below the maximum.
fn length(length: usize) -> [u8; 4] {
    u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes()
}

fn number(bytes: &mut &[u8]) -> Option<usize> {
    let (number, rest) = bytes.split_first_chunk::<4>()?;
    *bytes = rest;
    usize::try_from(u32::from_le_bytes(*number)).ok()
}

fn take<'a>(bytes: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(taken)
}

fn text<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = number(bytes).filter(|length| *length <= TEXT_BYTES_MAX)?;
    take(bytes, length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postings_round_trip_and_damage_is_rejected() {
        let mut postings = Postings::default();
        postings.rows.insert(b"a 1".to_vec(), RoaringBitmap::from([1, 7, 70_000]));
        postings.rows.insert(b"a 2".to_vec(), (0..100_000).collect());
        postings.see.insert("other".to_owned());
        let bytes = postings.encode().unwrap();
        assert!(bytes.len() < 400, "a run of documents takes little room: {}", bytes.len());
        assert_eq!(Postings::decode(&bytes), Some(postings));
        for cut in [0, 3, 9, bytes.len() - 1] {
            assert_eq!(Postings::decode(&bytes[..cut]), None, "cut at {cut}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert_eq!(Postings::decode(&longer), None);
    }
}
