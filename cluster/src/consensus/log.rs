//! The engine's log storage, backed by the storage crate's durable log.
//!
//! Appends return once the entries are readable and queued; the log's writer thread notifies the
//! engine when they are durable. Blocking operations run on a blocking thread.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::stream::{self, Stream};
use kedge_storage::log::{Ack, Log, LogEntry, LogError};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use super::{EntryOf, InUse, LogIdOf, TypeConfig, VoteOf, encoding};
use crate::blocking::blocking;
use crate::limits::READ_BYTES_MAX;

/// The engine's log storage and log reader. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    log: Arc<Log>,
    appended_bytes: Arc<AtomicU64>,
    // Dropping this signals that the engine has released the log.
    _in_use: InUse,
}

impl LogStore {
    pub(crate) fn new(log: Arc<Log>, in_use: InUse) -> Self {
        Self { log, appended_bytes: Arc::new(AtomicU64::new(0)), _in_use: in_use }
    }

    /// Counts the bytes appended since this process started; drives compaction. Does not keep the
    /// log in use.
    pub(crate) fn byte_counter(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.appended_bytes)
    }

    async fn read(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<EntryOf>> {
        if start >= end {
            return Ok(Vec::new());
        }
        // Most reads are of the latest entries, to replicate or apply them.
        if bytes_max <= READ_BYTES_MAX
            && let Some(recent) = self.log.recent(start..end, bytes_max)
        {
            return recent.iter().map(decode).collect();
        }
        let log = Arc::clone(&self.log);
        blocking(move || read(&log, start, end, bytes_max)).await?
    }

    fn bounds(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        (start, end)
    }
}

fn read(log: &Log, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<EntryOf>> {
    loop {
        // The engine may request purged entries, which the log would report as missing.
        let start = start.max(first_index(log));
        if start >= end {
            return Ok(Vec::new());
        }
        match log.read(start..end, bytes_max) {
            Ok(entries) => {
                return entries.iter().map(decode).collect();
            }
            // A purge ran between the two calls.
            Err(LogError::Missing { .. }) if first_index(log) > start => {}
            Err(error) => return Err(io_error(error)),
        }
    }
}

/// The first index that is not purged.
fn first_index(log: &Log) -> u64 {
    let state = log.state();
    let after_purged = state.last_purged.map(|purged| purged.index + 1);
    state.first_index.or(after_purged).unwrap_or(0)
}

fn decode(entry: &LogEntry) -> io::Result<EntryOf> {
    let expected = entry.index;
    let decoded = encoding::decode_entry(&entry.payload)?;
    let found = decoded.log_id.index;
    if found == expected {
        return Ok(decoded);
    }
    let message = format!("log entry {expected} has the wrong index {found}");
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

fn io_error(error: LogError) -> io::Error {
    io::Error::other(error)
}

/// Submits a log operation and waits for it without blocking a thread.
async fn wait(submit: impl FnOnce(Ack) -> Result<(), LogError>) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    // The engine may have stopped waiting.
    submit(Box::new(move |result| drop(sender.send(result)))).map_err(io_error)?;
    receiver.await.unwrap_or(Err(LogError::Closed)).map_err(io_error)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<EntryOf>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = self.bounds(&range);
        self.read(start, end, usize::MAX).await
    }

    // The engine calls this method to read the committed entries that it applies. After a restart,
    // it may request the whole log, so the entries are read in pages.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<EntryOf>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = self.bounds(&range);
        let store = self.clone();
        let pages = stream::try_unfold((store, start), move |(store, next)| async move {
            let page = store.read(next, end, READ_BYTES_MAX).await?;
            let Some(last) = page.last() else { return Ok::<_, io::Error>(None) };
            let next = last.log_id.index + 1;
            Ok(Some((stream::iter(page.into_iter().map(Ok)), (store, next))))
        });
        Box::pin(futures::TryStreamExt::try_flatten(pages))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<EntryOf>> {
        self.read(start, end, READ_BYTES_MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf>> {
        self.log.vote().map(|bytes| encoding::decode_vote(&bytes)).transpose()
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.log.state();
        let purged = state.last_purged.as_ref().map(|purged| encoding::decode_log_id(&purged.id));
        let last_purged_log_id = purged.transpose()?;
        let last_log_id = match state.last_index {
            Some(last) => {
                let entries = self.read(last, last + 1, READ_BYTES_MAX).await?;
                entries.first().map(|entry| entry.log_id)
            }
            None => last_purged_log_id,
        };
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf) -> io::Result<()> {
        let vote = encoding::encode_vote(*vote);
        wait(|done| self.log.submit_vote(vote, done)).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<LogEntry> = entries
            .into_iter()
            .map(|entry| {
                let index = entry.log_id.index;
                LogEntry { index, payload: encoding::encode_entry(&entry) }
            })
            .collect();
        let bytes: usize = entries.iter().map(|entry| entry.payload.len()).sum();
        self.appended_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        // This may block while the log's queue is full. PROPOSAL_BYTES_IN_FLIGHT_MAX keeps this
        // node's proposals below the queue's capacity.
        let done: Ack = Box::new(move |result| callback.io_completed(result.map_err(io_error)));
        self.log.append(entries, done).map_err(io_error)
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf>) -> io::Result<()> {
        let index = last.map(|id| id.index);
        wait(|done| self.log.submit_truncate_after(index, done)).await
    }

    async fn purge(&mut self, upto: LogIdOf) -> io::Result<()> {
        let id = encoding::encode_log_id(upto);
        wait(|done| self.log.submit_purge(upto.index, id, done)).await
    }
}
