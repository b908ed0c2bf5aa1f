//! A probabilistic set of names that stores about nine bits per name.
//!
//! There are no false negatives, and the false positive rate is at most 1 in 128. The hashes are
//! sorted, and their deltas are Rice-coded (R. F. Rice, "Some Practical Universal Noiseless Coding
//! Techniques", 1979).

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

/// Number of hash bits that are kept in addition to the bits needed to distinguish the members.
/// Gives a false positive rate of 2^-7.
const REST_BITS: u32 = 7;

const HASH_BITS: u32 = 32;

/// The encoded set. An empty string is the empty set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameSet(String);

/// A decoded [`NameSet`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    /// Number of leading bits kept of each hash.
    width: u32,
    /// Sorted and deduplicated.
    hashes: Vec<u32>,
}

/// Hashes one part of a name, either its path or its identifier (FNV-1a).
#[must_use]
pub fn hash_part<'a>(text: impl IntoIterator<Item = &'a u8>) -> u64 {
    text.into_iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Combines both partial hashes with the MurmurHash3 finalizer.
#[must_use]
pub const fn combine_hashes(place: u64, name: u64) -> u32 {
    let mut hash = place.rotate_left(32) ^ name;
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    (hash >> 32) as u32
}

impl NameSet {
    /// Builds a set from hashes in any order.
    #[must_use]
    pub fn of(hashes: Vec<u32>) -> Self {
        Names { width: HASH_BITS, hashes }.pack()
    }

    /// Decodes the set. Returns `None` if the encoding is invalid.
    #[must_use]
    pub fn open(&self) -> Option<Names> {
        if self.0.is_empty() {
            return Some(Names::default());
        }
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(&self.0).ok()?;
        let (width, steps) = bytes.split_first()?;
        let width = u32::from(*width);
        if !(REST_BITS..=HASH_BITS).contains(&width) {
            return None;
        }
        let mut steps = Steps { bytes: steps, at: 0 };
        let mut hashes: Vec<u32> = Vec::new();
        let mut next = 0u64;
        while let Some(step) = steps.next() {
            let hash = next.checked_add(step).filter(|hash| hash >> width == 0)?;
            hashes.push(u32::try_from(hash).ok()?);
            next = hash + 1;
        }
        Some(Names { width, hashes })
    }

    /// Returns `None` if either set is invalid.
    #[must_use]
    pub fn union(&self, other: &Self) -> Option<Self> {
        if self == other {
            return Some(self.clone());
        }
        let (mut all, mut more) = (self.open()?, other.open()?);
        if all.hashes.is_empty() || more.hashes.is_empty() {
            return Some(if all.hashes.is_empty() { other.clone() } else { self.clone() });
        }
        let width = all.width.min(more.width);
        all.narrow(width);
        more.narrow(width);
        all.hashes.append(&mut more.hashes);
        Some(all.pack())
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl Names {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hashes.is_empty()
    }

    /// Returns true if the hash may be in the set, and false if it is certainly absent.
    #[must_use]
    pub fn has(&self, hash: u32) -> bool {
        !self.is_empty() && self.hashes.binary_search(&(hash >> (HASH_BITS - self.width))).is_ok()
    }

    fn narrow(&mut self, width: u32) {
        let lost = self.width - width;
        self.hashes.iter_mut().for_each(|hash| *hash >>= lost);
        self.width = width;
    }

    fn pack(mut self) -> NameSet {
        self.hashes.sort_unstable();
        self.hashes.dedup();
        let Some(last) = self.hashes.len().checked_sub(1) else { return NameSet::default() };
        let telling = usize::BITS - last.leading_zeros();
        self.narrow(self.width.min(telling + REST_BITS));
        self.hashes.dedup();
        let mut bits = Bits { bytes: vec![self.width as u8], free: 0 };
        let mut next = 0;
        for hash in &self.hashes {
            let step = hash - next;
            (0..step >> REST_BITS).for_each(|_| bits.push(true));
            bits.push(false);
            (0..REST_BITS).rev().for_each(|bit| bits.push(step >> bit & 1 == 1));
            next = hash.saturating_add(1);
        }
        // Pad with ones: an unterminated delta is ignored.
        while bits.free > 0 {
            bits.push(true);
        }
        NameSet(BASE64_URL_SAFE_NO_PAD.encode(bits.bytes))
    }
}

struct Bits {
    bytes: Vec<u8>,
    /// Unused bits in the last byte.
    free: u32,
}

impl Bits {
    fn push(&mut self, bit: bool) {
        if self.free == 0 {
            self.bytes.push(0);
            self.free = 8;
        }
        self.free -= 1;
        if let Some(last) = self.bytes.last_mut() {
            *last |= u8::from(bit) << self.free;
        }
    }
}

struct Steps<'a> {
    bytes: &'a [u8],
    /// Index of the next bit.
    at: usize,
}

impl Steps<'_> {
    fn bit(&mut self) -> Option<u64> {
        let byte = self.bytes.get(self.at / 8)?;
        let bit = byte >> (7 - self.at % 8) & 1;
        self.at += 1;
        Some(u64::from(bit))
    }

    fn next(&mut self) -> Option<u64> {
        let mut step = 0u64;
        while self.bit()? == 1 {
            step += 1;
        }
        for _ in 0..REST_BITS {
            step = step << 1 | self.bit()?;
        }
        Some(step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(place: &str, name: usize) -> u32 {
        combine_hashes(hash_part(place.as_bytes()), hash_part(name.to_string().as_bytes()))
    }

    fn set(place: &str, count: usize) -> NameSet {
        NameSet::of((0..count).rev().map(|name| hash(place, name)).collect())
    }

    #[test]
    fn members_are_found_and_false_positives_are_rare() {
        for count in [0, 1, 2, 3, 100, 20_000] {
            let set = set("here", count);
            let names = set.open().unwrap();
            assert!((0..count).all(|name| names.has(hash("here", name))), "{count}");
            let wrong = (0..10_000).filter(|name| names.has(hash("there", *name))).count();
            assert!(wrong <= 10_000 / 100, "{count}: {wrong} of 10,000");
            // About nine bits each, plus a third for base64.
            assert!(set.bytes() <= 12 + count * 13 / 8, "{count}: {} bytes", set.bytes());
        }
    }

    #[test]
    fn a_union_has_the_names_of_both() {
        let counts = [(0, 0), (0, 5), (5, 0), (7, 7), (3, 4000), (4000, 3000)];
        for (first, second) in counts {
            let both = set("a", first).union(&set("b", second)).unwrap();
            assert_eq!(both, set("b", second).union(&set("a", first)).unwrap());
            let names = both.open().unwrap();
            assert!((0..first).all(|name| names.has(hash("a", name))));
            assert!((0..second).all(|name| names.has(hash("b", name))));
            assert_eq!(names.is_empty(), first + second == 0);
        }
    }

    #[test]
    fn arbitrary_text_is_rejected_or_harmless() {
        let read = |text: &str| NameSet(text.to_owned()).open();
        assert_eq!(read("no base64!"), None);
        // Widths of 0 and 255 bits, and hashes beyond the width.
        assert_eq!(read("AAAA"), None);
        assert_eq!(read("____"), None);
        assert_eq!(read(&BASE64_URL_SAFE_NO_PAD.encode([8, 0xff, 0xff, 0, 0])), None);
        let combine_hashes = set("x", 50).0;
        for end in 0..combine_hashes.len() {
            let _ = read(&combine_hashes[..end]);
        }
        assert!(NameSet("!".to_owned()).union(&set("x", 1)).is_none());
    }
}
