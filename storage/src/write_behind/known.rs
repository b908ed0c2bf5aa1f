//! A read cache for the engine: some rows, and the last key of each keyspace.
//!
//! The engine blocks readers while it applies a batch, so every avoided read also avoids a wait.
//! Frequently read rows (the caller, the account, the cluster version) are cached here. A key that
//! sorts after the last key of its keyspace is known to be absent without a read. This helps in
//! keyspaces whose new keys are added at the end.

use std::collections::HashMap;

use crate::kv::{Key, Value};
use crate::limits::{KNOWN_ROWS_BYTES_MAX, WRITE_BEHIND_ENTRY_BYTES};

#[derive(Default)]
pub(super) struct ReadCache {
    /// `young` holds the rows read in the current cache generation, and `old` holds the rows read
    /// in the previous generation. Rows in neither map have not been used recently.
    young: HashMap<Key, Value>,
    old: HashMap<Key, Value>,
    young_bytes: usize,
    /// Upper bound of each keyspace's keys, by keyspace byte.
    ends: HashMap<u8, Key>,
}

fn size_of(key: &[u8], value: &[u8]) -> usize {
    WRITE_BEHIND_ENTRY_BYTES + key.len() + value.len()
}

impl ReadCache {
    /// Returns a key's cached value.
    pub(super) fn value(&mut self, key: &[u8]) -> Option<Value> {
        if let Some(value) = self.young.get(key) {
            return Some(value.clone());
        }
        let (key, value) = self.old.remove_entry(key)?;
        self.learn(key, value.clone());
        Some(value)
    }

    /// Caches a value that was read.
    pub(super) fn learn(&mut self, key: Key, value: Value) {
        let bytes = size_of(&key, &value);
        if self.young_bytes + bytes > KNOWN_ROWS_BYTES_MAX / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += bytes;
        self.young.insert(key, value);
    }

    /// Updates a cached row after a write to the engine.
    pub(super) fn written(&mut self, key: &[u8], value: Option<&Value>) {
        for rows in [&mut self.young, &mut self.old] {
            match (value, rows.get_mut(key)) {
                (Some(value), Some(known)) => known.clone_from(value),
                (None, Some(_)) => _ = rows.remove(key),
                (_, None) => {}
            }
        }
    }

    /// Returns whether a key sorts after all of the engine's keys in its keyspace; `None` if the
    /// keyspace's end is not known yet.
    pub(super) fn is_beyond(&self, key: &[u8]) -> Option<bool> {
        let end = self.ends.get(key.first()?)?;
        Some(key > end.as_slice())
    }

    /// Records the last key of a keyspace.
    pub(super) fn set_end(&mut self, keyspace: u8, last: Key) {
        self.ends.insert(keyspace, last);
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
            if let Some(end) = first.and_then(|first| self.ends.get_mut(&first))
                && key > end
            {
                end.clone_from(key);
            }
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_that_are_read_stay_and_others_go() {
        let mut known = ReadCache::default();
        let value = Value::from(vec![0; KNOWN_ROWS_BYTES_MAX / 16]);
        known.learn(b"hot".to_vec(), "1".into());
        for number in 0..100_u8 {
            known.learn(vec![number], value.clone());
            assert_eq!(known.value(b"hot").unwrap(), "1");
        }
        assert!(known.value(&[0]).is_none());
        assert!(known.young.len() + known.old.len() <= 17);
        known.written(b"hot", Some(&"2".into()));
        assert_eq!(known.value(b"hot").unwrap(), "2");
        known.written(b"hot", None);
        assert_eq!(known.value(b"hot"), None);
        known.written(b"cold", Some(&"3".into()));
        assert_eq!(known.value(b"cold"), None, "nobody asked for it");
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
