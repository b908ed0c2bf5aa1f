//! A write buffer in front of a key-value engine.
//!
//! An engine write costs many times more than a buffered write. In addition, the keys that are
//! written most often (the applied index, counters, hot rows) are overwritten again immediately.
//! Batches therefore go into an ordered map first. A thread flushes the map to the engine as one
//! batch every two seconds, or when the map grows large.
//!
//! The guarantees are the same as the engine's own: the engine never holds a partial batch, and
//! nothing is durable before [`Kv::durable_point`]. The `known` module caches reads from the
//! engine.
//!
//! A reader unlocks the buffer while it waits for the engine. Otherwise, it would block the next
//! write, and that write would block all other readers.

mod known;

use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::kv::{Batch, Key, Kv, KvError, KvStats, Page, Value, View, bounds, prefix_end};
use crate::limits::{WRITE_BEHIND_BYTES_MAX, WRITE_BEHIND_ENTRY_BYTES, WRITE_BEHIND_KEYS_MAX};
use known::{RangeQuery, ReadCache};

/// How long a write stays only in memory. The longer the delay, the more writes are overwritten
/// before they reach the engine.
const FLUSH_AFTER: Duration = Duration::from_secs(2);

type Writes = BTreeMap<Key, Option<Value>>;

/// An engine with a buffer of its newest writes.
pub struct WriteBehind {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    base: Arc<dyn Kv>,
    pending: RwLock<PendingWrites>,
    progress: Mutex<Progress>,
    /// Signals work for the thread.
    wake: Condvar,
    /// Signals that a flush has finished or the thread has failed.
    done: Condvar,
}

#[derive(Default)]
struct PendingWrites {
    /// Not yet taken by the thread.
    newest: Writes,
    /// Being flushed to the engine.
    leaving: Arc<Writes>,
    /// Cache of the engine. It is valid only for the keys in neither map.
    known: ReadCache,
}

#[derive(Default)]
struct Progress {
    /// Keys and bytes in `newest`.
    keys: usize,
    bytes: usize,
    /// Arrival time of the oldest write in `newest`.
    since: Option<Instant>,
    /// `taken` counts the accepted batches, and `handed` counts the flushed batches.
    taken: u64,
    handed: u64,
    /// A caller is waiting for a full flush.
    is_urgent: bool,
    is_stopping: bool,
    /// The engine's failure, which stops all further writes.
    failed: Option<KvError>,
}

impl Progress {
    /// Returns true if the buffer should be flushed immediately.
    const fn is_large(&self) -> bool {
        self.keys >= WRITE_BEHIND_KEYS_MAX / 2 || self.bytes >= WRITE_BEHIND_BYTES_MAX / 2
    }

    /// Returns true if writers must block.
    const fn is_full(&self) -> bool {
        self.keys >= WRITE_BEHIND_KEYS_MAX || self.bytes >= WRITE_BEHIND_BYTES_MAX
    }
}

impl WriteBehind {
    /// Wraps an engine and starts the flush thread. Fails if the thread cannot be spawned.
    pub fn new(base: Arc<dyn Kv>) -> std::io::Result<Self> {
        let shared = Arc::new(Shared {
            base,
            pending: RwLock::default(),
            progress: Mutex::default(),
            wake: Condvar::new(),
            done: Condvar::new(),
        });
        let behind = Arc::clone(&shared);
        let thread = thread::Builder::new()
            .name("kedge-state".to_owned())
            .spawn(move || while behind.hand_over() {})?;
        Ok(Self { shared, thread: Some(thread) })
    }
}

impl Drop for WriteBehind {
    fn drop(&mut self) {
        self.shared.progress().is_stopping = true;
        self.shared.wake.notify_all();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("state writer thread panicked");
        }
    }
}

impl Shared {
    // Every change below completes before anything can panic, so a poisoned lock is safe to use.
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the engine without the lock, and returns the lock again. The result is current for all
    /// keys in neither map.
    fn read_engine<'a, T>(
        &'a self,
        pending: RwLockReadGuard<'a, PendingWrites>,
        read: impl Fn(&dyn View) -> Result<T, KvError>,
    ) -> Result<(T, RwLockReadGuard<'a, PendingWrites>), KvError> {
        let epoch = pending.known.epoch;
        drop(pending);
        let result = read(&*self.base)?;

        // A flushed write leaves its map after it is in the engine, and never while the lock is held.
        let pending = self.read();
        let result = if pending.known.epoch == epoch { result } else { read(&*self.base)? };
        Ok((result, pending))
    }

    /// Returns true if a key sorts after all keys of its keyspace in the engine.
    fn is_beyond(&self, pending: &PendingWrites, key: &[u8]) -> Result<bool, KvError> {
        let Some(&keyspace) = key.first() else { return Ok(true) };
        if let Some(is_beyond) = pending.known.is_beyond(key) {
            return Ok(is_beyond);
        }

        pending.known.set_end(keyspace, self.last(keyspace, &pending.leaving)?);
        Ok(false)
    }

    /// Returns the engine's last key in a keyspace, including the writes being flushed.
    fn last(&self, keyspace: u8, leaving: &Writes) -> Result<Key, KvError> {
        let start = [keyspace];
        let end = prefix_end(&start);
        let stored = self.base.range(&start, end.as_deref(), true, 1)?.pop().map(|(key, _)| key);
        let on_its_way = bounds(&start, end.as_deref())
            .and_then(|bounds| leaving.range::<[u8], _>(bounds).next_back())
            .map(|(key, _)| key.clone());
        Ok(stored.max(on_its_way).unwrap_or_else(|| start.to_vec()))
    }

    fn read(&self) -> RwLockReadGuard<'_, PendingWrites> {
        self.pending.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until writes are due and flushes them. Returns false to end the thread.
    fn hand_over(&self) -> bool {
        let Some((taken, writes)) = self.next() else { return false };
        let mut batch = Batch::new();
        for (key, value) in writes.iter() {
            match value {
                Some(value) => batch.put(key.clone(), value.clone()),
                None => batch.delete(key.clone()),
            }
        }
        let result = self.base.apply(batch);
        if result.is_ok() {
            let mut pending = self.pending.write().unwrap_or_else(PoisonError::into_inner);
            pending.known.written(&writes);
            // `writes` still references the map, so the map is freed after the lock is released.
            pending.leaving = Arc::default();
        }
        let mut progress = self.progress();
        let goes_on = result.is_ok();
        match result {
            Ok(()) => progress.handed = taken,
            Err(error) => progress.failed = Some(error),
        }
        drop(progress);
        self.done.notify_all();
        goes_on
    }

    /// Waits until writes are due, and takes them.
    fn next(&self) -> Option<(u64, Arc<Writes>)> {
        let mut progress = self.progress();
        loop {
            let Some(since) = progress.since else {
                if progress.is_stopping {
                    return None;
                }
                progress = self.wake.wait(progress).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let age = since.elapsed();
            let is_due = progress.is_urgent
                || progress.is_stopping
                || progress.is_large()
                || age >= FLUSH_AFTER;
            if is_due {
                break;
            }
            let waited = self.wake.wait_timeout(progress, FLUSH_AFTER - age);
            progress = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        // Same lock order as in `apply`.
        let mut pending = self.pending.write().unwrap_or_else(PoisonError::into_inner);
        let PendingWrites { newest, leaving, known } = &mut *pending;
        *leaving = Arc::new(std::mem::take(newest));
        known.extend(leaving.keys());
        (progress.keys, progress.bytes) = (0, 0);
        (progress.since, progress.is_urgent) = (None, false);
        Some((progress.taken, Arc::clone(&pending.leaving)))
    }

    /// Blocks until the engine has received all earlier writes.
    fn flush(&self) -> Result<(), KvError> {
        let mut progress = self.progress();
        let until = progress.taken;
        while progress.handed < until {
            if let Some(error) = &progress.failed {
                return Err(error.clone());
            }
            progress.is_urgent = true;
            self.wake.notify_all();
            progress = self.done.wait(progress).unwrap_or_else(PoisonError::into_inner);
        }
        Ok(())
    }
}

impl View for WriteBehind {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
        let pending = self.shared.read();
        let written = pending.newest.get(key).or_else(|| pending.leaving.get(key));
        if let Some(value) = written.cloned().or_else(|| pending.known.rows.get(key)) {
            return Ok(value);
        }
        if self.shared.is_beyond(&pending, key)? {
            return Ok(None);
        }

        let (value, pending) = self.shared.read_engine(pending, |engine| engine.get(key))?;
        pending.known.rows.insert(key.to_vec(), value.clone());
        Ok(value)
    }

    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError> {
        let Some(bounds) = bounds(start, end) else { return Ok(Vec::new()) };
        let query =
            RangeQuery { start: start.to_vec(), end: end.map(<[u8]>::to_vec), reverse, limit };

        let pending = self.shared.read();
        let (page, pending) = match pending.known.page(&query) {
            Some(page) => (page, pending),
            None => {
                let (page, pending) =
                    self.shared.read_engine(pending, |engine| query.run(engine))?;
                pending.known.learn_page(&query, &page);
                (page, pending)
            }
        };
        if !query.is_changed_by(&pending.newest) && !query.is_changed_by(&pending.leaving) {
            return Ok(page);
        }

        let newest = pending.newest.range::<[u8], _>(bounds);
        let leaving = pending.leaving.range::<[u8], _>(bounds);
        let stored = EngineCursor::new(&*self.shared.base, query, page);
        if reverse {
            merge(newest.rev(), leaving.rev(), stored, |a, b| a > b)
        } else {
            merge(newest, leaving, stored, |a, b| a < b)
        }
    }
}

impl Kv for WriteBehind {
    fn apply(&self, batch: Batch) -> Result<(), KvError> {
        batch.check()?;
        let mut progress = self.shared.progress();
        loop {
            if let Some(error) = &progress.failed {
                return Err(error.clone());
            }
            if !progress.is_full() {
                break;
            }
            // Backpressure: the engine is slower than its writers.
            progress = self.shared.done.wait(progress).unwrap_or_else(PoisonError::into_inner);
        }
        let mut bytes = 0;
        let mut pending = self.shared.pending.write().unwrap_or_else(PoisonError::into_inner);
        for (key, value) in batch.into_writes() {
            bytes += WRITE_BEHIND_ENTRY_BYTES + key.len() + value.as_ref().map_or(0, Value::len);
            if let Some(old) = pending.newest.insert(key, value) {
                bytes = bytes.saturating_sub(WRITE_BEHIND_ENTRY_BYTES + old.map_or(0, |v| v.len()));
            }
        }
        progress.keys = pending.newest.len();
        drop(pending);
        progress.taken += 1;
        progress.bytes += bytes;
        let is_first = progress.since.is_none();
        if is_first {
            progress.since = Some(Instant::now());
        }
        let is_large = progress.is_large();
        drop(progress);
        if is_first || is_large {
            self.shared.wake.notify_all();
        }
        Ok(())
    }

    fn load(&self, batch: Batch) -> Result<(), KvError> {
        self.shared.flush()?;
        let mut pending = self.shared.pending.write().unwrap_or_else(PoisonError::into_inner);
        pending.known.clear();
        self.shared.base.load(batch)
    }

    fn durable_point(&self) -> Result<(), KvError> {
        self.shared.flush()?;
        self.shared.base.durable_point()
    }

    fn clear(&self) -> Result<(), KvError> {
        self.shared.flush()?;
        let mut pending = self.shared.pending.write().unwrap_or_else(PoisonError::into_inner);
        pending.known.clear();
        self.shared.base.clear()
    }

    fn stats(&self) -> Result<KvStats, KvError> {
        self.shared.flush()?;
        self.shared.base.stats()
    }
}

impl std::fmt::Debug for WriteBehind {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("WriteBehind").finish_non_exhaustive()
    }
}

/// The engine's keys in order, fetched a page at a time.
struct EngineCursor<'a> {
    base: &'a dyn Kv,
    /// The query for the next page.
    next: RangeQuery,
    page: Peekable<std::vec::IntoIter<(Key, Value)>>,
    is_last: bool,
}

impl<'a> EngineCursor<'a> {
    /// `page` is the result of `query`.
    fn new(base: &'a dyn Kv, query: RangeQuery, page: Page) -> Self {
        let is_last = page.len() < query.limit;
        let next = match page.last() {
            Some((last, _)) if query.reverse => RangeQuery { end: Some(last.clone()), ..query },
            // The smallest key after `last`.
            Some((last, _)) => RangeQuery { start: [last.as_slice(), &[0]].concat(), ..query },
            None => query,
        };

        Self { base, next, page: page.into_iter().peekable(), is_last }
    }

    fn peek(&mut self) -> Result<Option<&Key>, KvError> {
        if self.page.peek().is_none() && !self.is_last {
            *self = Self::new(self.base, self.next.clone(), self.next.run(self.base)?);
        }
        Ok(self.page.peek().map(|(key, _)| key))
    }
}

/// Merges the three sources. The newest write wins, and a deletion hides older values.
fn merge<'a, I>(
    newest: I,
    leaving: I,
    mut stored: EngineCursor<'_>,
    before: impl Fn(&[u8], &[u8]) -> bool,
) -> Result<Page, KvError>
where
    I: Iterator<Item = <btree_map::Range<'a, Key, Option<Value>> as Iterator>::Item>,
{
    let (mut newest, mut leaving) = (newest.peekable(), leaving.peekable());
    let limit = stored.next.limit;
    let mut page = Vec::new();
    while page.len() < limit {
        let heads = [newest.peek().map(|(key, _)| *key), leaving.peek().map(|(key, _)| *key)];
        let stored_head = stored.peek()?;
        let first = heads.into_iter().flatten().chain(stored_head);
        let Some(key) = first.reduce(|a, b| if before(b, a) { b } else { a }) else { break };
        let key = key.clone();
        let mut value = None;
        if stored_head == Some(&key) {
            value = stored.page.next().map(|(_, value)| value);
        }
        if heads[1] == Some(&key) {
            value = leaving.next().and_then(|(_, value)| value.clone());
        }
        if heads[0] == Some(&key) {
            value = newest.next().and_then(|(_, value)| value.clone());
        }
        page.extend(value.map(|value| (key, value)));
    }
    Ok(page)
}
