//! Bounded caches of an open dataset: decoded rows by package, and decompressed blocks.

use crate::limits;
use kedge_artifact::advisory::Candidate;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of independently locked shards, to reduce contention.
const SHARDS: usize = 16;

/// An identity hasher. The keys are already uniformly distributed.
#[derive(Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        // Only `u64` is hashed here, by `write_u64`.
        for byte in bytes {
            self.0 = self.0 << 8 ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }
}

type WeightedMap<T> = HashMap<u64, (usize, T), BuildHasherDefault<IdentityHasher>>;

/// A two-generation cache. When the young generation is full, it replaces the old one. A hit in the
/// old generation moves the value back to the young one.
struct Shard<T> {
    young: WeightedMap<T>,
    young_weight: usize,
    old: WeightedMap<T>,
}

impl<T> Default for Shard<T> {
    fn default() -> Self {
        Self { young: WeightedMap::default(), young_weight: 0, old: WeightedMap::default() }
    }
}

impl<T: Clone> Shard<T> {
    /// Inserts a value. `room` is the capacity of one generation.
    fn put(&mut self, key: u64, weight: usize, value: T, room: usize) {
        if self.young_weight + weight > room {
            self.old = std::mem::take(&mut self.young);
            self.young_weight = 0;
        }
        self.young_weight += weight;
        self.young.insert(key, (weight, value));
    }

    fn get(&mut self, key: u64, room: usize) -> Option<T> {
        if let Some((_, value)) = self.young.get(&key) {
            return Some(value.clone());
        }
        let (weight, value) = self.old.remove(&key)?;
        self.put(key, weight, value.clone(), room);
        Some(value)
    }
}

/// Rows of recently requested packages.
#[derive(Default)]
pub(super) struct RowCache([Mutex<Shard<Arc<[Candidate]>>>; SHARDS]);

/// Capacity, in rows, of one generation of one shard.
const SHARD_CAPACITY: usize = limits::CACHED_ROWS / SHARDS / 2;

impl RowCache {
    fn shard(&self, key: u64) -> MutexGuard<'_, Shard<Arc<[Candidate]>>> {
        // Select the shard with different bits of the key than the hash map uses for its buckets.
        let shard = (key >> 32) as usize % SHARDS;
        self.0[shard].lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self, key: u64) -> Option<Arc<[Candidate]>> {
        self.shard(key).get(key, SHARD_CAPACITY)
    }

    pub(super) fn put(&self, key: u64, rows: &Arc<[Candidate]>) {
        self.shard(key).put(key, rows.len(), Arc::clone(rows), SHARD_CAPACITY);
    }
}

/// Identifies half a block: the block number, and true for the texts half.
pub(super) type HalfKey = (u32, bool);

/// LRU cache of decompressed block halves. Records in the same block are often read in sequence.
#[derive(Default)]
pub(super) struct BlockCache(Mutex<VecDeque<(HalfKey, Arc<Vec<u8>>)>>);

impl BlockCache {
    fn lock(&self) -> MutexGuard<'_, VecDeque<(HalfKey, Arc<Vec<u8>>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self, key: HalfKey) -> Option<Arc<Vec<u8>>> {
        let mut held = self.lock();
        let index = held.iter().rposition(|(known, _)| *known == key)?;
        let hit = held.remove(index)?;
        let bytes = Arc::clone(&hit.1);
        held.push_back(hit);
        Some(bytes)
    }

    pub(super) fn put(&self, key: HalfKey, bytes: &Arc<Vec<u8>>) {
        let mut held = self.lock();
        held.push_back((key, Arc::clone(bytes)));
        if held.len() > limits::CACHED_BLOCKS {
            held.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_only_unused_values() {
        let mut shard = Shard::default();
        for key in 0..100 {
            shard.put(key, 1, key, 10);
            assert_eq!(shard.get(0, 10), Some(0), "used all the time");
            assert!(shard.young.len() + shard.old.len() <= 20);
        }
        assert_eq!((shard.get(50, 10), shard.get(99, 10)), (None, Some(99)));
        // A value larger than the capacity is kept until the next insertion.
        shard.put(100, 1000, 100, 10);
        assert_eq!(shard.get(100, 10), Some(100));
    }
}
