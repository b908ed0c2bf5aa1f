//! The thread that owns the log's files: drains the queue, writes one batch, syncs once, then
//! completes the callbacks of everything in the batch.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError};

use super::disk::{Disk, DiskFile};
use super::memory::{Inner, Location, OpenSegment, Operation, QueuedOperation, Shared};
use super::recovery::Recovered;
use super::segment::{BatchBuilder, HEADER_BYTES, Kind, RECORD_HEADER_BYTES, SegmentId};
use super::{LogError, LogOptions, Purged, SPARE, segment_path};
use crate::failpoint::failpoint;
use crate::limits::{LOG_BATCH_BYTES_MAX, LOG_GROWTH_BYTES, LOG_PAGE_BYTES, LOG_SPARES_MAX};

pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    group: u32,
    segment_bytes: u64,
    sequence: u64,
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    end: u64,
    /// Batch buffer, reused for the next batch.
    buffer: Vec<u8>,
    /// File size. Bytes from `end` on are not records of this segment.
    size: u64,
    /// Purged segments kept for reuse, because their blocks are already allocated.
    spares: Vec<Spare>,
    /// The durable vote and purge. They are copied into every new segment so that old segments can
    /// be deleted.
    vote: Option<Vec<u8>>,
    purged: Option<Purged>,
    /// Highest entry index ever written to each segment.
    last_index: BTreeMap<u64, u64>,
}

/// Buffers larger than this are freed after use. This size fits a whole batch plus its zero
/// padding. Buffers are reused because having the OS allocate and clear memory for each batch costs
/// as much as copying the entries into the buffer.
const BUFFER_BYTES_KEPT: usize = LOG_BATCH_BYTES_MAX + 2 * LOG_GROWTH_BYTES as usize;

/// A purged segment file kept for reuse.
struct Spare {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
}

/// The durable positions of the entries of a batch: index, serial, location.
type EntryLocations = Vec<(u64, u64, Location)>;

pub(super) fn prepare(
    recovered: Recovered,
    options: &LogOptions,
) -> Result<(Shared, Writer), LogError> {
    let Recovered { disk, dir, mut content, active, last_index } = recovered;
    let segment = content.segments[&active].clone();
    let mut writer = Writer {
        disk,
        dir,
        group: options.group,
        segment_bytes: options.segment_bytes,
        sequence: active,
        file: segment.file,
        path: segment.path,
        end: segment.bytes,
        buffer: Vec::new(),
        size: segment.bytes,
        spares: Vec::new(),
        vote: content.vote.clone(),
        purged: content.purged.clone(),
        last_index,
    };
    if content.segments.len() > 1 {
        // The node may have stopped after creating the segment but before copying the vote into it.
        // The vote would then be lost when the older segments are deleted.
        writer.carry_over()?;
        if let Some(segment) = content.segments.get_mut(&active) {
            segment.bytes = writer.end;
        }
    }
    Ok((Shared::new(content, options), writer))
}

/// The result of one writer step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// A batch is durable.
    EntryLocations,
    /// Nothing was queued.
    Idle,
    /// The log has failed and accepts nothing more.
    Failed,
}

impl Writer {
    /// Writes until the log is closed or fails.
    pub(super) fn run(mut self, shared: &Shared) {
        // A callback that panics must not leave callers waiting for a thread that is gone.
        let _guard = FailWhenDropped(shared);
        while let Some(batch) = next_batch(shared) {
            if !self.complete(shared, batch) {
                return;
            }
        }
        self.remove_spares();
        // A failure here loses no data: the record only helps distinguish corruption from a torn
        // write.
        if let Err(error) = self.write_one(Kind::Closed, 0, &[]) {
            tracing::warn!(%error, "failed to mark log as closed");
        } else if let Err(error) = self.file.set_size(self.end) {
            tracing::warn!(%error, "failed to truncate the end of the log");
        }
    }

    /// Writes at most one batch of queued operations.
    pub(super) fn step(&mut self, shared: &Shared) -> Step {
        let Some(batch) = take_batch(&mut shared.lock()) else { return Step::Idle };
        shared.room.notify_all();
        if self.complete(shared, batch) {
            return Step::EntryLocations;
        }
        drop(FailWhenDropped(shared));
        Step::Failed
    }

    /// Makes a batch durable and runs its callbacks. Returns false if the log has failed.
    fn complete(&mut self, shared: &Shared, batch: Vec<QueuedOperation>) -> bool {
        let (operations, callbacks): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|queued| (queued.operation, queued.done)).unzip();
        let has_purge = operations.iter().any(|o| matches!(o, Operation::Purge(_)));
        let result = self.write(shared, operations);
        if let Err(error) = &result {
            poison(shared, error);
        }
        for done in callbacks.into_iter().flatten() {
            done(result.clone());
        }
        // Delete after the callbacks, because freeing a large file is slow. Do not delete after a
        // failure: the purge record may exist only in the purged segment, and not yet in the new
        // segment.
        let cleaned = if has_purge && result.is_ok() { self.delete_purged(shared) } else { Ok(()) };
        if let Err(error) = &cleaned {
            poison(shared, error);
        }
        result.is_ok() && cleaned.is_ok()
    }

    /// Makes a batch durable. After any error, the log accepts no more operations.
    fn write(&mut self, shared: &Shared, operations: Vec<Operation>) -> Result<(), LogError> {
        if self.end >= self.segment_bytes {
            self.rotate(shared)?;
        }
        let (mut bytes, written) = self.encode(&operations);
        if !bytes.is_empty() {
            self.write_durably(&mut bytes)?;
        }
        if bytes.capacity() <= BUFFER_BYTES_KEPT {
            self.buffer = bytes;
        }
        if let Some((highest, ..)) = written.iter().max_by_key(|(index, ..)| *index) {
            let last = self.last_index.entry(self.sequence).or_insert(*highest);
            *last = (*last).max(*highest);
        }
        shared.settle(&written);
        for operation in operations {
            match operation {
                Operation::Vote(vote) => self.vote = Some(vote),
                Operation::Purge(purged) => self.purged = Some(purged),
                Operation::GiveUpSpares => self.remove_spares(),
                Operation::Append(_) | Operation::TruncateAfter(_) | Operation::Barrier => {}
            }
        }
        {
            let mut inner = shared.lock();
            inner.is_writing = false;
            inner.batches_count += 1;
            inner.content.vote.clone_from(&self.vote);
            if let Some(segment) = inner.content.segments.get_mut(&self.sequence) {
                segment.bytes = self.end;
            }
        }
        failpoint("log::before_ack").map_err(|e| self.failed("acknowledging", &e))
    }

    fn encode(&mut self, operations: &[Operation]) -> (Vec<u8>, EntryLocations) {
        let id = SegmentId { sequence: self.sequence, group: self.group };
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        let zeros = LOG_GROWTH_BYTES as usize;
        buffer.reserve(operations.iter().map(Operation::bytes).sum::<usize>() + zeros);
        let mut batch = BatchBuilder::within(buffer, id, self.end);
        let mut written = Vec::new();
        for operation in operations {
            match operation {
                Operation::Append(entries) => {
                    for entry in entries {
                        let offset = batch.push(Kind::Entry, entry.index, &entry.payload);
                        let bytes = u32::try_from(RECORD_HEADER_BYTES + entry.payload.len())
                            .expect("entries are checked at submission");
                        let location = Location { sequence: self.sequence, offset, bytes };
                        written.push((entry.index, entry.serial, location));
                    }
                }
                Operation::Vote(vote) => _ = batch.push(Kind::Vote, 0, vote),
                Operation::TruncateAfter(Some(index)) => {
                    batch.push(Kind::TruncateAfter, *index, &[]);
                }
                Operation::TruncateAfter(None) => _ = batch.push(Kind::TruncateAll, 0, &[]),
                Operation::Purge(purged) => {
                    batch.push(Kind::Purge, purged.index, &purged.id);
                }
                Operation::GiveUpSpares | Operation::Barrier => {}
            }
        }
        (batch.into_bytes(), written)
    }

    /// Appends bytes, padded with zeros to a page boundary. Overwriting allocated blocks halves the
    /// sync time.
    fn write_durably(&mut self, bytes: &mut Vec<u8>) -> Result<(), LogError> {
        failpoint("log::before_write").map_err(|e| self.failed("writing", &e))?;
        let end = self.end + bytes.len() as u64;
        // Do not preallocate for a large batch, where the zeros would be half of the write.
        let is_small = (bytes.len() as u64) < LOG_GROWTH_BYTES / 2;
        let is_growing = end > self.size && is_small;
        let grain = if is_growing { LOG_GROWTH_BYTES } else { LOG_PAGE_BYTES };
        // Never pad past the segment size: a full segment ends with its last record.
        let ahead = end.next_multiple_of(grain).min(self.segment_bytes).max(end);
        bytes.resize(bytes.len() + usize::try_from(ahead - end).unwrap_or(0), 0);
        self.file.write_at(bytes, self.end).map_err(|e| self.failed("writing", &e))?;
        self.size = self.size.max(ahead);
        failpoint("log::before_fsync").map_err(|e| self.failed("syncing", &e))?;
        self.file.sync().map_err(|e| self.failed("syncing", &e))?;
        self.end = end;
        Ok(())
    }

    fn write_one(&mut self, kind: Kind, index: u64, payload: &[u8]) -> Result<(), LogError> {
        let id = SegmentId { sequence: self.sequence, group: self.group };
        let mut batch = BatchBuilder::new(id, self.end);
        batch.push(kind, index, payload);
        self.write_durably(&mut batch.into_bytes())
    }

    /// Starts the next segment. The header is written and synced first, so a segment with a record
    /// always has a complete header. The vote and purge follow.
    fn rotate(&mut self, shared: &Shared) -> Result<(), LogError> {
        if self.size > self.end {
            // Only the last segment may have data after its records.
            let cut = self.file.set_size(self.end).and_then(|()| self.file.sync());
            cut.map_err(|e| self.failed("closing segment", &e))?;
        }
        let id = SegmentId { sequence: self.sequence + 1, group: self.group };
        let (segment, size) = match self.spares.pop() {
            Some(spare) => self.renew(spare, id)?,
            None => (create_segment(&*self.disk, &self.dir, id)?, HEADER_BYTES),
        };
        self.sequence = id.sequence;
        self.file = Arc::clone(&segment.file);
        self.path.clone_from(&segment.path);
        (self.end, self.size) = (HEADER_BYTES, size);
        self.carry_over()?;
        let segment = OpenSegment { bytes: self.end, ..segment };
        shared.lock().content.segments.insert(self.sequence, segment);
        Ok(())
    }

    /// Reuses a spare file as the next segment, and also returns the file's size. The old records
    /// in the file are not valid in the new segment; see `segment.rs`. The file is renamed only
    /// after its header is written.
    fn renew(&self, spare: Spare, id: SegmentId) -> Result<(OpenSegment, u64), LogError> {
        let Spare { file, path: old } = spare;
        let path = segment_path(&self.dir, id.sequence);
        let renewed = file.write_at(&id.encode_header(), 0).and_then(|()| file.sync());
        let renamed = renewed.and_then(|()| self.disk.rename(&old, &path));
        let size = renamed.and_then(|()| self.disk.sync_dir(&self.dir)).and_then(|()| file.size());
        let size = size.map_err(|error| LogError::from_io("reusing segment", &path, &error))?;
        Ok((OpenSegment { file, path, bytes: HEADER_BYTES }, size))
    }

    /// Copies the vote and purge into the active segment, so that older segments can be deleted.
    fn carry_over(&mut self) -> Result<(), LogError> {
        let id = SegmentId { sequence: self.sequence, group: self.group };
        let mut batch = BatchBuilder::new(id, self.end);
        if let Some(vote) = &self.vote {
            batch.push(Kind::Vote, 0, vote);
        }
        if let Some(purged) = &self.purged {
            batch.push(Kind::Purge, purged.index, &purged.id);
        }
        let mut bytes = batch.into_bytes();
        if bytes.is_empty() { Ok(()) } else { self.write_durably(&mut bytes) }
    }

    /// Deletes the leading segments whose entries are all purged, oldest first. A few are kept for
    /// reuse.
    fn delete_purged(&mut self, shared: &Shared) -> Result<(), LogError> {
        let Some(purged) = self.purged.as_ref().map(|purged| purged.index) else { return Ok(()) };
        let sequences: Vec<u64> =
            shared.lock().content.segments.range(..self.sequence).map(|(s, _)| *s).collect();
        let is_purged = |s: &u64| self.last_index.get(s).is_none_or(|last| *last <= purged);
        let gone: Vec<u64> = sequences.into_iter().take_while(is_purged).collect();
        for sequence in &gone {
            let path = segment_path(&self.dir, *sequence);
            let segment = shared.lock().content.segments.remove(sequence);
            // Do not reuse a file that has an active reader, which must still see the old content.
            let file =
                segment.map(|segment| segment.file).filter(|file| Arc::strong_count(file) == 1);
            let removed = match file.filter(|_| self.spares.len() < LOG_SPARES_MAX) {
                Some(file) => {
                    let spare = Spare { file, path: path.with_extension(SPARE) };
                    let renamed = self.disk.rename(&path, &spare.path);
                    renamed.map(|()| self.spares.push(spare))
                }
                None => self.disk.remove(&path),
            };
            removed.map_err(|e| LogError::from_io("deleting purged segment", &path, &e))?;
            self.last_index.remove(sequence);
        }
        if !gone.is_empty() {
            self.disk.sync_dir(&self.dir).map_err(|e| self.failed("syncing directory", &e))?;
        }
        Ok(())
    }

    fn remove_spares(&mut self) {
        for spare in self.spares.drain(..) {
            // Any remaining spare is removed when the log is next opened.
            if let Err(error) = self.disk.remove(&spare.path) {
                tracing::warn!(%error, path = %spare.path.display(), "failed to remove spare segment");
            }
        }
    }

    fn failed(&self, operation: &'static str, error: &std::io::Error) -> LogError {
        LogError::from_io(operation, &self.path, error)
    }
}

/// Durably creates an empty segment, including its directory entry.
pub(super) fn create_segment(
    disk: &dyn Disk,
    dir: &std::path::Path,
    id: SegmentId,
) -> Result<OpenSegment, LogError> {
    let path = segment_path(dir, id.sequence);
    let fail = |operation, error: std::io::Error| LogError::from_io(operation, &path, &error);
    let file = disk.open(&path).map_err(|e| fail("creating segment", e))?;
    // A crash during an earlier attempt may have left a torn header.
    file.set_size(0).map_err(|e| fail("creating segment", e))?;
    file.write_at(&id.encode_header(), 0).map_err(|e| fail("writing segment header", e))?;
    file.sync().map_err(|e| fail("syncing segment header", e))?;
    disk.sync_dir(dir).map_err(|e| fail("syncing segment directory", e))?;
    Ok(OpenSegment { file, path, bytes: HEADER_BYTES })
}

/// Waits for work and takes one batch. Returns `None` if the log is closing and the queue is empty.
fn next_batch(shared: &Shared) -> Option<Vec<QueuedOperation>> {
    let mut inner = shared.lock();
    loop {
        if let Some(batch) = take_batch(&mut inner) {
            shared.room.notify_all();
            return Some(batch);
        }
        if inner.closing {
            return None;
        }
        inner = shared.work.wait(inner).unwrap_or_else(PoisonError::into_inner);
    }
}

/// Takes as many queued operations as fit in one batch.
fn take_batch(inner: &mut Inner) -> Option<Vec<QueuedOperation>> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while let Some(queued) = inner.queue.pop_front() {
        let more = queued.operation.bytes();
        if !batch.is_empty() && bytes + more > LOG_BATCH_BYTES_MAX {
            inner.queue.push_front(queued);
            break;
        }
        bytes += more;
        batch.push(queued);
    }
    inner.queue_bytes -= bytes;
    inner.is_writing |= !batch.is_empty();
    (!batch.is_empty()).then_some(batch)
}

fn poison(shared: &Shared, error: &LogError) {
    tracing::error!(%error, "log failed; no further writes will be acknowledged");
    shared.lock().failure.get_or_insert_with(|| error.clone());
    shared.room.notify_all();
}

/// Fails all queued operations when the writer exits for any reason.
struct FailWhenDropped<'a>(&'a Shared);

impl Drop for FailWhenDropped<'_> {
    fn drop(&mut self) {
        let (error, queued) = {
            let mut inner = self.0.lock();
            inner.queue_bytes = 0;
            let error = inner.failure.get_or_insert(LogError::Closed).clone();
            (error, std::mem::take(&mut inner.queue))
        };
        self.0.room.notify_all();
        for done in queued.into_iter().filter_map(|queued| queued.done) {
            done(Err(error.clone()));
        }
    }
}
