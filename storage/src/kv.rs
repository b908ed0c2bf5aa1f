//! The minimal key-value interface that the replicated state needs from an engine.
//!
//! The store is one ordered tree, and a key's first byte is its [`crate::keyspaces::Keyspace`].
//! There are no engine transactions, merge operators or live iterators. They are not needed: the
//! cluster's apply loop is the only writer, and [`Txn`] lets that loop read its own writes before
//! the batch is applied. This keeps the interface narrow enough to replace sled with another
//! engine.

use std::collections::BTreeMap;
use std::io;

use thiserror::Error;

use crate::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

pub type Key = Vec<u8>;

/// A value, shared with the store. Cloning does not copy the bytes.
pub type Value = bytes::Bytes;

#[derive(Debug, Clone, Error, PartialEq, Eq)]
pub enum KvError {
    /// A value is over [`VALUE_BYTES_MAX`].
    #[error("value is too large: {bytes} bytes (limit: {limit}); store it as a blob")]
    ValueTooLarge { bytes: usize, limit: usize },
    /// A key is over [`KEY_BYTES_MAX`].
    #[error("key is too long: {bytes} bytes (limit: {limit})")]
    KeyTooLarge { bytes: usize, limit: usize },
    #[error("key is empty and has no keyspace")]
    EmptyKey,
    /// The store cannot be trusted; it must be set aside and rebuilt.
    #[error("store at {path} is corrupt: {reason}")]
    Corrupt { path: String, reason: String },
    #[error("disk full while {operation} at {path}")]
    DiskFull { operation: &'static str, path: String },
    #[error("store at {path} is in use by another process")]
    InUse { path: String },
    /// The store was marked clean and accepts no more writes.
    #[error("store is closed")]
    Closed,
    /// Any other file system error.
    #[error("error {operation} at {path}: {message}")]
    Io { operation: &'static str, path: String, kind: io::ErrorKind, message: String },
}

impl KvError {
    /// Converts an I/O error, distinguishing a full disk.
    pub(crate) fn from_io(
        operation: &'static str,
        path: &std::path::Path,
        error: &io::Error,
    ) -> Self {
        let path = path.display().to_string();
        if crate::files::is_disk_full(error) {
            return Self::DiskFull { operation, path };
        }
        Self::Io { operation, path, kind: error.kind(), message: error.to_string() }
    }

    /// Returns true if the store must be set aside and rebuilt.
    #[must_use]
    pub fn is_corrupt(&self) -> bool {
        matches!(self, Self::Corrupt { .. })
    }
}

/// Store sizes for operators.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KvStats {
    /// Number of keys. Counting may take linear time.
    pub keys_count: u64,
    /// Bytes of live keys and values.
    pub live_bytes: u64,
    /// Bytes on disk; zero for an in-memory engine.
    pub disk_bytes: u64,
}

/// A page of keys and values, in the requested order.
pub type Page = Vec<(Key, Value)>;

/// Read access for queries. Implemented by every [`Kv`] (`&dyn Kv` coerces to `&dyn View`) and by
/// [`Txn`].
pub trait View {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError>;

    /// Returns up to `limit` entries in `[start, end)`, ascending, or descending from the end with
    /// `reverse`. An `end` of `None` is unbounded. The result is a page, not a live iterator; to
    /// continue, call again from the last key.
    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError>;

    /// Returns up to `limit` entries whose keys start with `prefix`, ascending.
    fn prefix(&self, prefix: &[u8], limit: usize) -> Result<Page, KvError> {
        self.range(prefix, prefix_end(prefix).as_deref(), false, limit)
    }
}

/// An ordered key-value engine.
pub trait Kv: View + Send + Sync + 'static {
    /// Applies all writes or none. Not durable until [`Kv::durable_point`]. Fails without writing
    /// if a key or value exceeds its limit.
    fn apply(&self, batch: Batch) -> Result<(), KvError>;

    /// Like [`Kv::apply`], for bulk loading a state in many batches. There are no concurrent reads
    /// or writes, so the batches can bypass any write buffer.
    fn load(&self, batch: Batch) -> Result<(), KvError> {
        self.apply(batch)
    }

    /// Blocks until all earlier writes are on disk. On failure, the data must be treated as lost.
    fn durable_point(&self) -> Result<(), KvError>;

    fn clear(&self) -> Result<(), KvError>;

    /// Computes the sizes by walking the whole store.
    fn stats(&self) -> Result<KvStats, KvError>;
}

/// Writes that are applied atomically. The last write to a key wins, and deleting a missing key is
/// not an error.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    writes: BTreeMap<Key, Option<Value>>,
}

impl Batch {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    pub fn put(&mut self, key: impl Into<Key>, value: impl Into<Value>) {
        self.writes.insert(key.into(), Some(value.into()));
    }

    pub fn delete(&mut self, key: impl Into<Key>) {
        self.writes.insert(key.into(), None);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.writes.len()
    }

    /// Iterates over the writes in key order; `None` is a deletion.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.writes.iter().map(|(key, value)| (key.as_slice(), value.as_deref()))
    }

    /// Consumes the batch and returns its writes in key order.
    pub fn into_writes(self) -> impl Iterator<Item = (Key, Option<Value>)> {
        self.writes.into_iter()
    }

    /// Checks every key and value against the store's limits and returns the first violation.
    pub fn check(&self) -> Result<(), KvError> {
        self.iter().try_for_each(|(key, value)| check_write(key, value))
    }
}

fn check_write(key: &[u8], value: Option<&[u8]>) -> Result<(), KvError> {
    if key.is_empty() {
        return Err(KvError::EmptyKey);
    }
    if key.len() > KEY_BYTES_MAX {
        return Err(KvError::KeyTooLarge { bytes: key.len(), limit: KEY_BYTES_MAX });
    }
    let bytes = value.map_or(0, <[u8]>::len);
    if bytes > VALUE_BYTES_MAX {
        return Err(KvError::ValueTooLarge { bytes, limit: VALUE_BYTES_MAX });
    }
    Ok(())
}

/// Uncommitted writes on top of a view. Reads see them, but nothing reaches the store until the
/// caller applies [`Txn::into_batch`].
pub struct Txn<'a> {
    base: &'a dyn View,
    batch: Batch,
}

impl<'a> Txn<'a> {
    #[must_use]
    pub fn new(base: &'a dyn View) -> Self {
        Self::over(base, Batch::new())
    }

    /// Resumes a transaction with earlier writes.
    #[must_use]
    pub fn over(base: &'a dyn View, batch: Batch) -> Self {
        Self { base, batch }
    }

    /// Adds a batch's writes. If a key or value exceeds its limit, fails and leaves the transaction
    /// unchanged.
    pub fn add(&mut self, batch: Batch) -> Result<(), KvError> {
        batch.check()?;
        self.batch.writes.extend(batch.writes);
        Ok(())
    }

    /// Sets a key. If the key or value exceeds its limit, fails and leaves the transaction
    /// unchanged.
    pub fn put(&mut self, key: impl Into<Key>, value: impl Into<Value>) -> Result<(), KvError> {
        let (key, value) = (key.into(), value.into());
        check_write(&key, Some(&value))?;
        self.batch.put(key, value);
        Ok(())
    }

    /// Removes a key. If the key exceeds its limit, fails and leaves the transaction unchanged.
    pub fn delete(&mut self, key: impl Into<Key>) -> Result<(), KvError> {
        let key = key.into();
        check_write(&key, None)?;
        self.batch.delete(key);
        Ok(())
    }

    #[must_use]
    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    #[must_use]
    pub fn into_batch(self) -> Batch {
        self.batch
    }
}

impl View for Txn<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
        match self.batch.writes.get(key) {
            Some(written) => Ok(written.clone()),
            None => self.base.get(key),
        }
    }

    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError> {
        let Some(bounds) = bounds(start, end) else { return Ok(Vec::new()) };
        let own: Vec<_> = self.batch.writes.range::<[u8], _>(bounds).collect();
        // Each pending write hides at most one stored key, so this many stored keys are enough.
        let stored = self.base.range(start, end, reverse, limit.saturating_add(own.len()))?;
        let mut merged: BTreeMap<Key, Value> = stored.into_iter().collect();
        // A pending key that sorts after the last fetched key must not take the place of a stored
        // key that was not fetched. This cannot happen: if more stored keys exist, the fetched
        // range alone fills the page, and truncating to `limit` drops that pending key.
        for (key, value) in own {
            match value {
                Some(value) => merged.insert(key.clone(), value.clone()),
                None => merged.remove(key),
            };
        }
        Ok(if reverse {
            merged.into_iter().rev().take(limit).collect()
        } else {
            merged.into_iter().take(limit).collect()
        })
    }
}

type Bounds<'a> = (std::ops::Bound<&'a [u8]>, std::ops::Bound<&'a [u8]>);

/// Returns bounds for a `BTreeMap`, or `None` for an empty or reversed range, on which the map
/// would panic.
pub(crate) fn bounds<'a>(start: &'a [u8], end: Option<&'a [u8]>) -> Option<Bounds<'a>> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    match end {
        Some(end) if end <= start => None,
        Some(end) => Some((Included(start), Excluded(end))),
        None => Some((Included(start), Unbounded)),
    }
}

/// Returns the first key after all keys that start with `prefix`; `None` if the prefix is empty or
/// all `0xff`.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Option<Key> {
    let last = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryKv;

    fn store(keys: &[&str]) -> MemoryKv {
        let kv = MemoryKv::new();
        let mut batch = Batch::new();
        for key in keys {
            batch.put(*key, format!("old-{key}"));
        }
        kv.apply(batch).unwrap();
        kv
    }

    fn keys(page: Page) -> Vec<String> {
        page.into_iter().map(|(key, _)| String::from_utf8(key).unwrap()).collect()
    }

    #[test]
    fn prefix_end_is_the_next_sibling() {
        assert_eq!(prefix_end(b"ab"), Some("ac".into()));
        assert_eq!(prefix_end(&[1, 0xff, 0xff]), Some(vec![2]));
        assert_eq!(prefix_end(&[0xff]), None);
        assert_eq!(prefix_end(b""), None);
    }

    #[test]
    fn transaction_reads_its_own_writes() {
        let kv = store(&["a", "b", "c"]);
        let mut txn = Txn::new(&kv);
        txn.put("b", "new").unwrap();
        txn.delete("a").unwrap();
        txn.put("d", "more").unwrap();
        assert_eq!(txn.get(b"a").unwrap(), None);
        assert_eq!(txn.get(b"b").unwrap(), Some("new".into()));
        assert_eq!(keys(txn.range(b"a", None, false, 10).unwrap()), ["b", "c", "d"]);
        assert_eq!(keys(txn.range(b"a", None, false, 2).unwrap()), ["b", "c"]);
        assert_eq!(keys(txn.range(b"a", None, true, 2).unwrap()), ["d", "c"]);
        assert_eq!(kv.get(b"a").unwrap(), Some("old-a".into()), "store is untouched");
        kv.apply(txn.into_batch()).unwrap();
        assert_eq!(kv.get(b"a").unwrap(), None);
    }

    #[test]
    fn deletions_do_not_shorten_a_page() {
        let kv = store(&["a", "b", "c", "d", "e"]);
        let mut txn = Txn::new(&kv);
        txn.delete("a").unwrap();
        txn.delete("b").unwrap();
        assert_eq!(keys(txn.range(b"", None, false, 2).unwrap()), ["c", "d"]);
        assert_eq!(keys(txn.range(b"a", Some(b"d"), true, 5).unwrap()), ["c"]);
    }

    #[test]
    fn reversed_range_is_empty() {
        let kv = store(&["a", "b"]);
        assert!(Txn::new(&kv).range(b"z", Some(b"a"), false, 5).unwrap().is_empty());
        assert!(Txn::new(&kv).range(b"a", Some(b"a"), false, 5).unwrap().is_empty());
    }

    #[test]
    fn oversized_writes_are_rejected() {
        let kv = MemoryKv::new();
        let mut txn = Txn::new(&kv);
        let error = txn.put("k", vec![0; VALUE_BYTES_MAX + 1]).unwrap_err();
        assert!(error.to_string().contains("value is too large"));
        let error = txn.put(vec![1; KEY_BYTES_MAX + 1], "v").unwrap_err();
        assert!(error.to_string().contains("key is too long"));
        assert_eq!(txn.put("", "v").unwrap_err(), KvError::EmptyKey);
        assert!(txn.batch().is_empty());
        txn.put("k", vec![0; VALUE_BYTES_MAX]).unwrap();
    }
}
