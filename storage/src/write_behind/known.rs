//! A read cache for the engine: some rows and ranges, and the last key of each keyspace.
//!
//! The engine blocks readers while it applies a batch, so every avoided read also avoids a wait.
//! Frequent reads (the caller, the account, its teams, absent settings) are cached here, and a pass
//! over all images does not displace them. A key that sorts after the last key of its keyspace is
//! known to be absent without a read. This helps in keyspaces whose new keys are added at the end.

use std::sync::{Arc, OnceLock};

use quick_cache::Weighter;
use quick_cache::sync::Cache;

use super::Writes;
use crate::kv::{Key, KvError, Page, Value, View, bounds};
use crate::limits::{
    KNOWN_RANGE_BYTES_MAX, KNOWN_RANGES_BYTES_MAX, KNOWN_ROWS_BYTES_MAX, WRITE_BEHIND_ENTRY_BYTES,
};

/// The size of a typical entry, from which a cache estimates their number.
const TYPICAL_BYTES: usize = 512;

/// The arguments of [`View::range`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct RangeQuery {
    pub(super) start: Key,
    pub(super) end: Option<Key>,
    pub(super) reverse: bool,
    pub(super) limit: usize,
}

impl RangeQuery {
    pub(super) fn run(&self, view: &dyn View) -> Result<Page, KvError> {
        view.range(&self.start, self.end.as_deref(), self.reverse, self.limit)
    }

    pub(super) fn is_changed_by(&self, writes: &Writes) -> bool {
        let bounds = bounds(&self.start, self.end.as_deref());
        bounds.is_some_and(|bounds| writes.range::<[u8], _>(bounds).next().is_some())
    }
}

#[derive(Clone)]
pub(super) struct ByteWeight;

fn size_of(key: &[u8], value: Option<&[u8]>) -> u64 {
    (WRITE_BEHIND_ENTRY_BYTES + key.len() + value.map_or(0, <[u8]>::len)) as u64
}

fn range_size(query: &RangeQuery, page: &Page) -> u64 {
    let rows = page.iter().map(|(key, value)| size_of(key, Some(value)));
    size_of(&query.start, query.end.as_deref()) + rows.sum::<u64>()
}

impl Weighter<Key, Option<Value>> for ByteWeight {
    fn weight(&self, key: &Key, value: &Option<Value>) -> u64 {
        size_of(key, value.as_deref())
    }
}

impl Weighter<RangeQuery, Arc<Page>> for ByteWeight {
    fn weight(&self, query: &RangeQuery, page: &Arc<Page>) -> u64 {
        range_size(query, page)
    }
}

/// Changes whenever the engine has changed. A result that was read at an earlier epoch may be outdated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Epoch(u64);

pub(super) struct ReadCache {
    pub(super) epoch: Epoch,
    /// `None` for a key that is absent.
    pub(super) rows: Cache<Key, Option<Value>, ByteWeight>,
    ranges: Cache<RangeQuery, Arc<Page>, ByteWeight>,
    /// Upper bound of each keyspace's keys, by keyspace byte.
    ends: Vec<OnceLock<Key>>,
}

impl Default for ReadCache {
    fn default() -> Self {
        Self {
            epoch: Epoch::default(),
            rows: cache(KNOWN_ROWS_BYTES_MAX),
            ranges: cache(KNOWN_RANGES_BYTES_MAX),
            ends: (0..=u8::MAX).map(|_| OnceLock::new()).collect(),
        }
    }
}

fn cache<K: Eq + std::hash::Hash, V: Clone>(bytes_max: usize) -> Cache<K, V, ByteWeight>
where
    ByteWeight: Weighter<K, V>,
{
    Cache::with_weighter(bytes_max / TYPICAL_BYTES, bytes_max as u64, ByteWeight)
}

impl ReadCache {
    pub(super) fn page(&self, query: &RangeQuery) -> Option<Page> {
        self.ranges.get(query).map(Arc::unwrap_or_clone)
    }

    pub(super) fn learn_page(&self, query: &RangeQuery, page: &Page) {
        if range_size(query, page) <= KNOWN_RANGE_BYTES_MAX {
            self.ranges.insert(query.clone(), Arc::new(page.clone()));
        }
    }

    /// Updates the cache after a write to the engine.
    pub(super) fn written(&mut self, writes: &Writes) {
        self.epoch.0 += 1;
        self.ranges.retain(|query, _| !query.is_changed_by(writes));

        for (key, value) in writes.iter().filter(|(key, _)| self.rows.contains_key(*key)) {
            self.rows.insert(key.clone(), value.clone());
        }
    }

    /// Returns whether a key sorts after all of the engine's keys in its keyspace; `None` if the
    /// keyspace's end is not known yet.
    pub(super) fn is_beyond(&self, key: &[u8]) -> Option<bool> {
        let end = self.ends[usize::from(*key.first()?)].get()?;
        Some(key > end.as_slice())
    }

    /// Records the last key of a keyspace.
    pub(super) fn set_end(&self, keyspace: u8, last: Key) {
        self.ends[usize::from(keyspace)].get_or_init(|| last);
    }

    /// Extends the keyspace ends with sorted keys that are about to be written to the engine.
    pub(super) fn extend<'a>(&mut self, keys: impl DoubleEndedIterator<Item = &'a Key>) {
        let mut seen = None;
        for key in keys.rev() {
            let first = key.first().copied();
            if first == seen {
                continue;
            }
            seen = first;
            if let Some(end) = first.and_then(|first| self.ends[usize::from(first)].get_mut())
                && key > end
            {
                end.clone_from(key);
            }
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self { epoch: Epoch(self.epoch.0 + 1), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_does_not_displace_a_frequently_read_row() {
        let known = ReadCache::default();
        known.rows.insert(b"hot".to_vec(), None);
        known.rows.get(&b"hot"[..]).unwrap();

        let value = Value::from(vec![0; 1024]);
        for number in 0..4 * KNOWN_ROWS_BYTES_MAX / value.len() {
            known.rows.insert(number.to_be_bytes().to_vec(), Some(value.clone()));
        }

        assert_eq!(known.rows.get(&b"hot"[..]), Some(None));
        assert!(known.rows.weight() <= KNOWN_ROWS_BYTES_MAX as u64);
    }

    #[test]
    fn a_write_that_is_too_large_to_cache_removes_the_earlier_value() {
        let mut known = ReadCache::default();
        known.rows.insert(b"key".to_vec(), Some("small".into()));

        let large = Value::from(vec![0; KNOWN_ROWS_BYTES_MAX]);
        known.written(&Writes::from([(b"key".to_vec(), Some(large))]));

        assert_eq!(known.rows.get(&b"key"[..]), None);
    }

    #[test]
    fn ends_only_move_on() {
        let mut known = ReadCache::default();
        assert_eq!(known.is_beyond(b"a5"), None);
        known.set_end(b'a', b"a5".to_vec());
        assert_eq!((known.is_beyond(b"a5"), known.is_beyond(b"a6")), (Some(false), Some(true)));
        known.extend([b"a3".to_vec(), b"a7".to_vec(), b"b1".to_vec()].iter());
        assert_eq!((known.is_beyond(b"a7"), known.is_beyond(b"a8")), (Some(false), Some(true)));
        known.extend([b"a1".to_vec()].iter());
        assert_eq!(known.is_beyond(b"a7"), Some(false));
        assert_eq!(known.is_beyond(b"b2"), None);
    }
}
