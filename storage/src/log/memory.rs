//! The log's in-memory state: entry locations, recent payloads and the writer thread's operation
//! queue. State changes and enqueueing happen under one lock, so the files receive operations in
//! the order that callers observed.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::disk::DiskFile;
use super::segment::{RECORD_HEADER_BYTES, SegmentId, read_record};
use super::{Ack, LogEntry, LogError, LogOptions, LogState, Purged, Writing};
use crate::limits::{LOG_BATCH_BYTES_MAX, LOG_ENTRY_BYTES_MAX, LOG_META_BYTES_MAX};

/// The position of a durable entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) sequence: u64,
    pub(super) offset: u64,
    /// Bytes of the whole record.
    pub(super) bytes: u32,
}

/// A readable entry. At least one of `payload` and `location` is set.
#[derive(Debug, Clone)]
pub(super) struct Slot {
    /// Distinguishes this entry from an earlier, truncated entry with the same index.
    serial: u64,
    location: Option<Location>,
    payload: Option<Bytes>,
}

impl Slot {
    pub(super) fn stored(location: Location) -> Self {
        Self { serial: 0, location: Some(location), payload: None }
    }
}

/// An entry that has not been written yet.
pub(super) struct PendingEntry {
    pub(super) index: u64,
    pub(super) serial: u64,
    pub(super) payload: Bytes,
}

/// An operation for the writer.
pub(super) enum Operation {
    Append(Vec<PendingEntry>),
    Vote(Vec<u8>),
    TruncateAfter(Option<u64>),
    Purge(Purged),
    /// Deletes the spare segments.
    GiveUpSpares,
    Barrier,
}

impl Operation {
    /// Returns the operation's encoded size in a segment.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Append(entries) => {
                entries.iter().map(|entry| RECORD_HEADER_BYTES + entry.payload.len()).sum()
            }
            Self::Vote(vote) => RECORD_HEADER_BYTES + vote.len(),
            Self::Purge(purged) => RECORD_HEADER_BYTES + purged.id.len(),
            Self::TruncateAfter(_) | Self::GiveUpSpares | Self::Barrier => RECORD_HEADER_BYTES,
        }
    }
}

pub(super) struct QueuedOperation {
    pub(super) operation: Operation,
    pub(super) done: Option<Ack>,
}

#[derive(Clone)]
pub(super) struct OpenSegment {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
}

/// The log's content, which recovery builds to initialize [`Inner`].
#[derive(Default)]
pub(super) struct Content {
    pub(super) first: u64,
    pub(super) slots: VecDeque<Slot>,
    pub(super) purged: Option<Purged>,
    pub(super) vote: Option<Vec<u8>>,
    pub(super) segments: BTreeMap<u64, OpenSegment>,
}

impl Content {
    /// Returns the index after the last entry; `None` if any index may come next.
    pub(super) fn next_index(&self) -> Option<u64> {
        if self.slots.is_empty() {
            return self.purged.as_ref().map(|purged| purged.index.saturating_add(1));
        }
        Some(self.first + self.slots.len() as u64)
    }

    pub(super) fn push(&mut self, index: u64, slot: Slot) {
        if self.slots.is_empty() {
            self.first = index;
        }
        self.slots.push_back(slot);
    }

    pub(super) fn truncate_after(&mut self, index: Option<u64>) -> Vec<Slot> {
        let keep = match index {
            Some(index) if index >= self.first => index - self.first + 1,
            Some(_) | None => 0,
        };
        let keep = usize::try_from(keep).unwrap_or(usize::MAX).min(self.slots.len());
        self.slots.split_off(keep).into()
    }

    /// Returns the removed slots, so that the caller can drop many of them outside its lock.
    pub(super) fn purge(&mut self, purged: Purged) -> Vec<Slot> {
        let gone = if purged.index >= self.first { purged.index - self.first + 1 } else { 0 };
        let gone = usize::try_from(gone).unwrap_or(usize::MAX).min(self.slots.len());
        let removed = self.slots.drain(..gone).collect();
        self.first = purged.index.saturating_add(1).max(self.first);
        self.purged = Some(purged);
        removed
    }

    fn slot_mut(&mut self, index: u64) -> Option<&mut Slot> {
        let at = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.slots.get_mut(at)
    }
}

pub(super) struct Inner {
    pub(super) content: Content,
    pub(super) queue: VecDeque<QueuedOperation>,
    pub(super) queue_bytes: usize,
    pub(super) failure: Option<LogError>,
    pub(super) closing: bool,
    /// True while a batch is being written.
    pub(super) is_writing: bool,
    /// Number of durable batches.
    pub(super) batches_count: u64,
    next_serial: u64,
    cached_bytes: usize,
    /// Entries before this index have no cached payload.
    evict_from: u64,
}

/// Shared by the callers and the writer thread.
pub(super) struct Shared {
    inner: Mutex<Inner>,
    /// The queue has work, or the log is closing.
    pub(super) work: Condvar,
    /// The queue has room, or the log has failed.
    pub(super) room: Condvar,
    group: u32,
    cache_bytes_max: usize,
    queue_bytes_max: usize,
    writing: Writing,
}

impl Shared {
    pub(super) fn new(content: Content, options: &LogOptions) -> Self {
        let evict_from = content.first;
        let inner = Inner {
            content,
            queue: VecDeque::new(),
            queue_bytes: 0,
            failure: None,
            closing: false,
            is_writing: false,
            batches_count: 0,
            next_serial: 1,
            cached_bytes: 0,
            evict_from,
        };
        Self {
            inner: Mutex::new(inner),
            work: Condvar::new(),
            room: Condvar::new(),
            group: options.group,
            cache_bytes_max: options.cache_bytes_max,
            queue_bytes_max: options.queue_bytes_max,
            writing: options.writing.clone(),
        }
    }

    // Nothing can panic midway through a change while the lock is held, so a poisoned lock still
    // guards consistent data.
    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for room in the queue.
    fn lock_with_room(&self) -> Result<MutexGuard<'_, Inner>, LogError> {
        let mut inner = self.lock();
        loop {
            if let Some(failure) = &inner.failure {
                return Err(failure.clone());
            }
            if inner.closing {
                return Err(LogError::Closed);
            }
            // An empty queue accepts an operation of any size. A log with `Writing::Stepped` never
            // waits, because this caller may be the thread that must run the next step. Such a log
            // is used in simulations, where the queue stays small.
            let never_waits = matches!(self.writing, Writing::Stepped(_));
            if never_waits || inner.queue.is_empty() || inner.queue_bytes < self.queue_bytes_max {
                return Ok(inner);
            }
            inner = self.room.wait(inner).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn enqueue(&self, inner: &mut Inner, operation: Operation, done: Option<Ack>) {
        inner.queue_bytes += operation.bytes();
        inner.queue.push_back(QueuedOperation { operation, done });
        match &self.writing {
            Writing::Thread => self.work.notify_one(),
            Writing::Stepped(wake) => wake(),
        }
    }

    pub(super) fn append(&self, entries: Vec<LogEntry>, done: Ack) -> Result<(), LogError> {
        for entry in &entries {
            check_size("log entry", entry.payload.len(), "the entry size limit")?;
        }
        let mut guard = self.lock_with_room()?;
        let inner = &mut *guard;
        check_contiguous(inner.content.next_index(), &entries)?;
        // An operation never exceeds a batch, so a large append is split into several operations.
        // The last one carries the callback.
        let mut pending = Vec::new();
        let mut pending_bytes = 0;
        for LogEntry { index, payload } in entries {
            let serial = inner.next_serial;
            inner.next_serial += 1;
            inner.cached_bytes += payload.len();
            let slot = Slot { serial, location: None, payload: Some(payload.clone()) };
            if inner.content.slots.is_empty() {
                inner.evict_from = index;
            }
            inner.content.push(index, slot);
            if pending_bytes + payload.len() > LOG_BATCH_BYTES_MAX && !pending.is_empty() {
                self.enqueue(inner, Operation::Append(std::mem::take(&mut pending)), None);
                pending_bytes = 0;
            }
            pending_bytes += payload.len();
            pending.push(PendingEntry { index, serial, payload });
        }
        self.enqueue(inner, Operation::Append(pending), Some(done));
        Ok(())
    }

    pub(super) fn submit_vote(&self, vote: Vec<u8>, done: Ack) -> Result<(), LogError> {
        check_size("vote", vote.len(), "the metadata size limit")?;
        let mut inner = self.lock_with_room()?;
        self.enqueue(&mut inner, Operation::Vote(vote), Some(done));
        Ok(())
    }

    pub(super) fn submit_barrier(&self, done: Ack) -> Result<(), LogError> {
        let mut inner = self.lock_with_room()?;
        self.enqueue(&mut inner, Operation::Barrier, Some(done));
        Ok(())
    }

    pub(super) fn give_up_spares(&self) {
        self.enqueue(&mut self.lock(), Operation::GiveUpSpares, None);
    }

    pub(super) fn submit_truncate_after(
        &self,
        index: Option<u64>,
        done: Ack,
    ) -> Result<(), LogError> {
        let mut inner = self.lock_with_room()?;
        let removed = inner.content.truncate_after(index);
        inner.forget(&removed);
        self.enqueue(&mut inner, Operation::TruncateAfter(index), Some(done));
        drop(inner);
        drop(removed);
        Ok(())
    }

    pub(super) fn submit_purge(&self, index: u64, id: Vec<u8>, done: Ack) -> Result<(), LogError> {
        check_size("purge identifier", id.len(), "the metadata size limit")?;
        let mut inner = self.lock_with_room()?;
        if inner.content.purged.as_ref().is_some_and(|purged| purged.index >= index) {
            self.enqueue(&mut inner, Operation::Barrier, Some(done));
            return Ok(());
        }
        let purged = Purged { index, id };
        let removed = inner.content.purge(purged.clone());
        inner.forget(&removed);
        self.enqueue(&mut inner, Operation::Purge(purged), Some(done));
        drop(inner);
        // Freeing a long prefix is slow, so do it outside the lock.
        drop(removed);
        Ok(())
    }

    pub(super) fn read(
        &self,
        range: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, LogError> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut index = range.start;
        while index < range.end && (entries.is_empty() || bytes < bytes_max) {
            let Some(found) = self.find(index)? else { break };
            let payload = match found {
                EntrySource::Cached(payload) => payload,
                EntrySource::Stored(segment, location) => {
                    self.read_stored(&segment, location, index)?
                }
            };
            bytes += payload.len();
            entries.push(LogEntry { index, payload });
            index += 1;
        }
        Ok(entries)
    }

    pub(super) fn recent(&self, range: Range<u64>, bytes_max: usize) -> Option<Vec<LogEntry>> {
        let mut inner = self.lock();
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for index in range {
            if !entries.is_empty() && bytes >= bytes_max {
                break;
            }
            let Some(slot) = inner.content.slot_mut(index) else { break };
            let payload = slot.payload.clone()?;
            bytes += payload.len();
            entries.push(LogEntry { index, payload });
        }
        (!entries.is_empty()).then_some(entries)
    }

    fn find(&self, index: u64) -> Result<Option<EntrySource>, LogError> {
        let mut inner = self.lock();
        let content = &mut inner.content;
        if content.purged.as_ref().is_some_and(|purged| index <= purged.index)
            || (!content.slots.is_empty() && index < content.first)
        {
            return Err(LogError::Missing { index });
        }
        let Some(slot) = content.slot_mut(index) else { return Ok(None) };
        if let Some(payload) = &slot.payload {
            return Ok(Some(EntrySource::Cached(payload.clone())));
        }
        let location = slot.location.ok_or(LogError::Missing { index })?;
        let segment = content.segments.get(&location.sequence);
        let segment = segment.ok_or(LogError::Missing { index })?.clone();
        Ok(Some(EntrySource::Stored(segment, location)))
    }

    fn read_stored(
        &self,
        segment: &OpenSegment,
        location: Location,
        index: u64,
    ) -> Result<Bytes, LogError> {
        let mut record = vec![0; location.bytes as usize];
        segment
            .file
            .read_at(&mut record, location.offset)
            .map_err(|error| LogError::from_io("reading entry", &segment.path, &error))?;
        let id = SegmentId { sequence: location.sequence, group: self.group };
        match read_record(id, location.offset, &record) {
            Some(read) if read.index == index => Ok(Bytes::copy_from_slice(read.payload)),
            Some(_) | None => Err(LogError::Corrupt {
                segment: segment.path.display().to_string(),
                offset: location.offset,
                reason: "entry no longer matches its checksum",
            }),
        }
    }

    pub(super) fn state(&self) -> LogState {
        let inner = self.lock();
        let content = &inner.content;
        let (first_index, last_index) = match content.slots.len() as u64 {
            0 => (None, None),
            count => (Some(content.first), Some(content.first + count - 1)),
        };
        LogState { first_index, last_index, last_purged: content.purged.clone() }
    }

    pub(super) fn vote(&self) -> Option<Vec<u8>> {
        self.lock().content.vote.clone()
    }

    pub(super) fn disk_bytes(&self) -> u64 {
        self.lock().content.segments.values().map(|segment| segment.bytes).sum()
    }

    pub(super) fn failure(&self) -> Option<LogError> {
        self.lock().failure.clone()
    }

    pub(super) fn close(&self) {
        self.lock().closing = true;
        self.work.notify_all();
        self.room.notify_all();
    }

    /// Records the locations of entries that just became durable, and evicts old payloads.
    pub(super) fn settle(&self, written: &[(u64, u64, Location)]) {
        let mut inner = self.lock();
        for (index, serial, location) in written {
            let slot = inner.content.slot_mut(*index).filter(|slot| slot.serial == *serial);
            if let Some(slot) = slot {
                slot.location = Some(*location);
            }
        }
        inner.evict(self.cache_bytes_max);
    }
}

enum EntrySource {
    Cached(Bytes),
    Stored(OpenSegment, Location),
}

impl Inner {
    fn forget(&mut self, removed: &[Slot]) {
        let bytes = removed.iter().filter_map(|slot| slot.payload.as_ref()).map(|p| p.len());
        self.cached_bytes -= bytes.sum::<usize>();
        let end = self.content.first + self.content.slots.len() as u64;
        self.evict_from = self.evict_from.clamp(self.content.first.min(end), end);
    }

    /// Evicts the oldest cached payloads that are durable. Queued entries stay in memory, so memory
    /// use can reach the cache limit plus the queue limit.
    fn evict(&mut self, cache_bytes_max: usize) {
        self.evict_from = self.evict_from.max(self.content.first);
        while self.cached_bytes > cache_bytes_max {
            let Some(slot) = self.content.slot_mut(self.evict_from) else { break };
            if slot.location.is_none() {
                break;
            }
            let freed = slot.payload.take().map_or(0, |payload| payload.len());
            self.cached_bytes -= freed;
            self.evict_from += 1;
        }
    }

    #[cfg(test)]
    pub(super) fn cached_bytes(&self) -> usize {
        self.cached_bytes
    }
}

fn check_contiguous(next: Option<u64>, entries: &[LogEntry]) -> Result<(), LogError> {
    let mut expected = next;
    for entry in entries {
        match expected {
            Some(expected) if expected != entry.index => {
                return Err(LogError::NotContiguous { expected, found: entry.index });
            }
            Some(_) | None => expected = Some(entry.index.saturating_add(1)),
        }
    }
    Ok(())
}

fn check_size(what: &'static str, bytes: usize, limit_name: &'static str) -> Result<(), LogError> {
    let limit =
        if limit_name == "the entry size limit" { LOG_ENTRY_BYTES_MAX } else { LOG_META_BYTES_MAX };
    if bytes > limit {
        return Err(LogError::TooLarge { what, bytes, limit_name, limit });
    }
    Ok(())
}
