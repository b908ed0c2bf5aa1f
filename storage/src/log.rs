//! The durable Raft log: the entries, vote and last purge of one consensus group.
//!
//! The cluster's log adapter calls this module. Acknowledged operations survive a power failure.
//! One writer thread owns the files. It completes an operation's callback only after the operation
//! has been written and synced with `fdatasync`. Everything that is queued in the meantime shares
//! the next sync (group commit).
//!
//! After the first file system failure, nothing more is acknowledged and every call fails with that
//! error. The reason is that a page that failed to sync may be lost even though it still reads
//! correctly. The node must then stop and recover from the files.
//!
//! Entries and identifiers are opaque bytes. This module must not interpret them.
//!
//! A *segment* is a file named `<dir>/<sequence, 20 digits>.log`. `log/segment.rs` defines its
//! format, and `log/recovery.rs` explains how a *torn tail* (an incomplete last write) is handled.
//! A `.spare` file is a purged segment kept for reuse.

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use bytes::Bytes;

use crate::limits::{
    LOG_CACHE_BYTES, LOG_QUEUE_BYTES_MAX, LOG_SEGMENT_BYTES, LOG_SEGMENT_BYTES_MAX,
};

pub mod disk;
mod errors;
mod memory;
mod recovery;
mod segment;
mod writer;

pub use errors::LogError;

use disk::{Disk, RealDisk};
use memory::Shared;

/// Completion callback of a log operation. It runs on the writer thread, so it must be short and
/// must not call the log.
pub type Ack = Box<dyn FnOnce(Result<(), LogError>) + Send>;

/// A log entry. `payload` is the whole encoded entry, including its identifier.
#[derive(Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub index: u64,
    /// Opaque bytes, shared with readers while the entry is cached.
    pub payload: Bytes,
}

impl fmt::Debug for LogEntry {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Payloads may contain encrypted secrets and are never printed.
        write!(out, "LogEntry({}, {} bytes)", self.index, self.payload.len())
    }
}

/// The last entry of the log's purged prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Purged {
    /// Entries up to and including this index are removed.
    pub index: u64,
    /// Opaque identifier of that entry.
    pub id: Vec<u8>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogState {
    /// Index of the first entry that can be read.
    pub first_index: Option<u64>,
    /// Index of the last entry that can be read.
    pub last_index: Option<u64>,
    /// Where the log was last purged.
    pub last_purged: Option<Purged>,
}

/// Progress of the writer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Number of durable batches.
    pub batches_count: u64,
    /// True if an operation is waiting for the disk.
    pub is_waiting: bool,
}

/// How the log's writer is driven.
#[derive(Clone, Default)]
pub enum Writing {
    /// A dedicated thread.
    #[default]
    Thread,
    /// Writes happen only in [`Log::step`], so a simulation controls when each disk operation
    /// completes. The given function is called whenever there is work, and must not call the log.
    /// Blocking calls run the steps themselves.
    Stepped(Arc<dyn Fn() + Send + Sync>),
}

impl fmt::Debug for Writing {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Thread => "Thread",
            Self::Stepped(_) => "Stepped",
        })
    }
}

#[derive(Debug, Clone)]
pub struct LogOptions {
    /// Consensus group; every segment and record carries it.
    pub group: u32,
    /// Size at which the log rotates to a new segment.
    pub segment_bytes: u64,
    /// Bytes of recent entries kept in memory.
    pub cache_bytes_max: usize,
    /// Bytes waiting to be written before `append` blocks.
    pub queue_bytes_max: usize,
    pub writing: Writing,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            group: 0,
            segment_bytes: LOG_SEGMENT_BYTES,
            cache_bytes_max: LOG_CACHE_BYTES,
            queue_bytes_max: LOG_QUEUE_BYTES_MAX,
            writing: Writing::Thread,
        }
    }
}

impl LogOptions {
    fn check(&self) -> Result<(), LogError> {
        // A segment must have room for more than its header and the vote and purge records that are
        // copied into it.
        let min = 4096;
        if !(min..=LOG_SEGMENT_BYTES_MAX).contains(&self.segment_bytes) {
            let (option, max) = ("segment_bytes", LOG_SEGMENT_BYTES_MAX);
            return Err(LogError::Option { option, min, max, found: self.segment_bytes });
        }
        Ok(())
    }
}

/// The log of one consensus group. Shared as `Arc<Log>` and safe to use from several threads.
/// Dropping it writes and syncs all queued operations.
pub struct Log {
    shared: Arc<Shared>,
    writer: Option<WriterHandle>,
}

/// The writer of an open log.
enum WriterHandle {
    Thread(JoinHandle<()>),
    // `None` during a step, and after the last step.
    Stepped(Mutex<Option<Box<writer::Writer>>>),
}

impl fmt::Debug for Log {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Log").field("state", &self.state()).finish_non_exhaustive()
    }
}

impl Log {
    /// Opens or creates the log in a directory and truncates a torn tail. Everything readable
    /// afterward is durable. Fails on corruption, a newer format, another group's files or an I/O
    /// error.
    pub fn open(dir: &Path, options: LogOptions) -> Result<Self, LogError> {
        Self::open_on(Arc::new(RealDisk), dir, options)
    }

    /// Like [`Log::open`], on a custom disk, for fault injection tests.
    pub fn open_on(disk: Arc<dyn Disk>, dir: &Path, options: LogOptions) -> Result<Self, LogError> {
        options.check()?;
        let recovered = recovery::recover(disk, dir, options.group)?;
        let (shared, writer) = writer::prepare(recovered, &options)?;
        let shared = Arc::new(shared);
        let running = match options.writing {
            Writing::Stepped(_) => WriterHandle::Stepped(Mutex::new(Some(Box::new(writer)))),
            Writing::Thread => {
                let for_writer = Arc::clone(&shared);
                let thread = thread::Builder::new()
                    .name("kedge-log".to_owned())
                    .spawn(move || writer.run(&for_writer))
                    .map_err(|error| LogError::from_io("starting writer thread", dir, &error))?;
                WriterHandle::Thread(thread)
            }
        };
        Ok(Self { shared, writer: Some(running) })
    }

    /// Writes one queued batch and completes its callbacks, if the log is [`Writing::Stepped`].
    /// Returns true if there was work. Does nothing during another step, so a callback must not
    /// wait for the log.
    pub fn step(&self) -> bool {
        let Some(WriterHandle::Stepped(writer)) = &self.writer else { return false };
        let taken = writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(mut writing) = taken else { return false };
        match writing.step(&self.shared) {
            writer::Step::EntryLocations => {}
            writer::Step::Idle => {
                *writer.lock().unwrap_or_else(PoisonError::into_inner) = Some(writing);
                return false;
            }
            // All further operations fail immediately.
            writer::Step::Failed => return true,
        }
        *writer.lock().unwrap_or_else(PoisonError::into_inner) = Some(writing);
        true
    }

    /// Runs an operation and waits for its callback.
    fn wait(&self, submit: impl FnOnce(Ack) -> Result<(), LogError>) -> Result<(), LogError> {
        let (sender, receiver) = mpsc::sync_channel(1);
        submit(Box::new(move |result| {
            // The receiver outlives the send, because it is owned by this call.
            let _ = sender.send(result);
        }))?;
        while self.step() {}
        receiver.recv().unwrap_or(Err(LogError::Closed))
    }

    /// Appends entries. Returns once they are readable and queued, and calls `done` once they are
    /// durable or have failed. Blocks only while the queue is full.
    ///
    /// # Errors
    ///
    /// Fails if the entries are not contiguous with the log, an entry is too large or the log has
    /// already failed. Nothing is appended, and `done` is dropped without being called.
    pub fn append(&self, entries: Vec<LogEntry>, done: Ack) -> Result<(), LogError> {
        self.shared.append(entries, done)
    }

    /// Appends entries and waits until they are durable. For tests and tools.
    pub fn append_sync(&self, entries: Vec<LogEntry>) -> Result<(), LogError> {
        self.wait(|done| self.append(entries, done))
    }

    /// Stores the vote. On return it is durable, as is everything queued before it.
    pub fn save_vote(&self, vote: Vec<u8>) -> Result<(), LogError> {
        self.wait(|done| self.submit_vote(vote, done))
    }

    /// Like [`Log::save_vote`], but calls `done` instead of blocking. If the vote is too large or
    /// the log has already failed, returns an error without calling `done`.
    pub fn submit_vote(&self, vote: Vec<u8>, done: Ack) -> Result<(), LogError> {
        self.shared.submit_vote(vote, done)
    }

    /// Removes the entries after `index`, or all entries for `None`. They are unreadable as soon as
    /// this is called, and the removal is durable on return.
    pub fn truncate_after(&self, index: Option<u64>) -> Result<(), LogError> {
        self.wait(|done| self.submit_truncate_after(index, done))
    }

    /// Like [`Log::truncate_after`], but calls `done` instead of blocking. Keeps its order relative
    /// to appends. If the log has already failed, returns an error without calling `done`.
    pub fn submit_truncate_after(&self, index: Option<u64>, done: Ack) -> Result<(), LogError> {
        self.shared.submit_truncate_after(index, done)
    }

    /// Removes the entries up to and including `index`, and stores `id` as the identifier of the
    /// last removed entry. If `index` is past the end (a snapshot was installed), the log becomes
    /// empty and continues at `index + 1`. Durable on return. Only whole segments are deleted. Does
    /// nothing if the entry at `index` was already purged.
    pub fn purge(&self, index: u64, id: Vec<u8>) -> Result<(), LogError> {
        self.wait(|done| self.submit_purge(index, id, done))
    }

    /// Like [`Log::purge`], but calls `done` instead of blocking. Keeps its order relative to
    /// appends. `done` is not called if this returns an error.
    pub fn submit_purge(&self, index: u64, id: Vec<u8>, done: Ack) -> Result<(), LogError> {
        self.shared.submit_purge(index, id, done)
    }

    /// Returns the entries in `range`, in order. Stops after the entry with which the total size
    /// reaches `bytes_max`. To guarantee progress, returns at least one entry if the range is not
    /// empty and its first index exists. Indexes past the end of the log are ignored.
    ///
    /// # Errors
    ///
    /// Fails if the first index is purged, or a segment is unreadable or corrupt.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<LogEntry>, LogError> {
        self.shared.read(range, bytes_max)
    }

    /// Like [`Log::read`], but only from memory, so it never waits for the disk. Returns `None`
    /// unless all the entries are cached.
    #[must_use]
    pub fn recent(&self, range: Range<u64>, bytes_max: usize) -> Option<Vec<LogEntry>> {
        self.shared.recent(range, bytes_max)
    }

    /// Returns the first and last index and the last purge, including queued operations.
    #[must_use]
    pub fn state(&self) -> LogState {
        self.shared.state()
    }

    /// The last durable vote.
    #[must_use]
    pub fn vote(&self) -> Option<Vec<u8>> {
        self.shared.vote()
    }

    /// Queues the deletion of spare segments, for when the disk is nearly full. Returns
    /// immediately.
    pub fn give_up_spares(&self) {
        self.shared.give_up_spares();
    }

    /// Returns the size of all segments on disk, excluding spares.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        self.shared.disk_bytes()
    }

    /// Returns the writer's progress. If the batch count does not increase while an operation is
    /// waiting, the disk is hung.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let inner = self.shared.lock();
        let is_waiting = inner.is_writing || !inner.queue.is_empty();
        Progress { batches_count: inner.batches_count, is_waiting }
    }

    /// Returns the error that stopped the log, if any.
    #[must_use]
    pub fn failure(&self) -> Option<LogError> {
        self.shared.failure()
    }

    /// Waits until all previously queued operations are durable.
    pub fn flush(&self) -> Result<(), LogError> {
        self.wait(|done| self.shared.submit_barrier(done))
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.shared.close();
        match self.writer.take() {
            // A callback may own the last handle, and the writer thread cannot join itself.
            Some(WriterHandle::Thread(writer))
                if writer.thread().id() != thread::current().id() =>
            {
                if writer.join().is_err() {
                    tracing::error!("log writer thread panicked");
                }
            }
            Some(WriterHandle::Stepped(writer)) => {
                let writer = writer.into_inner().unwrap_or_else(PoisonError::into_inner);
                if let Some(writer) = writer {
                    writer.run(&self.shared);
                }
            }
            Some(WriterHandle::Thread(_)) | None => {}
        }
    }
}

/// Extension of purged segments that are kept for reuse.
const SPARE: &str = "spare";

fn segment_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:020}.log"))
}

#[cfg(test)]
#[path = "log/tests.rs"]
mod tests;
