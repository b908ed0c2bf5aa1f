//! Fast maps for integer keys that an attacker cannot choose freely, such as entry positions and
//! random hashes. For these keys, the standard hasher would dominate the lookup time.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

/// A map keyed by an integer or a tuple of small integers.
pub(crate) type NumberMap<K, V> = HashMap<K, V, BuildHasherDefault<NumberHasher>>;

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct NumberHasher(u64);

/// 2^64 divided by the golden ratio, which spreads adjacent keys apart.
const SPREAD: u128 = 0x9e37_79b9_7f4a_7c15;

impl Hasher for NumberHasher {
    fn finish(&self) -> u64 {
        let product = u128::from(self.0) * SPREAD;
        (product >> 64) as u64 ^ product as u64
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = self.0.rotate_left(32) ^ number;
    }

    fn write_u32(&mut self, number: u32) {
        self.write_u64(u64::from(number));
    }

    fn write_u16(&mut self, number: u16) {
        self.write_u64(u64::from(number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;
    use std::hash::BuildHasher as _;

    #[test]
    fn positions_do_not_collide() {
        let build = BuildHasherDefault::<NumberHasher>::default();
        let places = (0..50_u16).flat_map(|layer| (0..2_000_u32).map(move |row| (layer, row)));
        let hashes: Vec<u64> = places.map(|place| build.hash_one(place)).collect();
        assert_eq!(hashes.iter().collect::<HashSet<_>>().len(), hashes.len());
        // The hash table uses the lowest bits first.
        let buckets: HashSet<u64> = hashes.iter().map(|hash| hash & 0xffff).collect();
        assert!(buckets.len() > 40_000, "{} of 65,536", buckets.len());
    }
}
