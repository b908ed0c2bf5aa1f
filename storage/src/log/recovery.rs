//! Reads the segments back after a shutdown or crash.
//!
//! Only the last batch of the last segment can be torn (partly written). A batch starts only after
//! the previous batch was synced, and a segment starts only after the previous segment was synced.
//! If a record in the last segment is invalid, the rest of the file is therefore searched for valid
//! records:
//!
//! - A record from a later batch proves that the damaged bytes had been synced. That is corruption,
//!   and recovery fails.
//! - A record from the same batch proves nothing, because a disk may write a batch's pages in any
//!   order. That batch was never acknowledged, so it is truncated from the first invalid record.
//!
//! Damage to the last batch after it was acknowledged cannot be distinguished from a torn write.
//! The exception is a log that was closed cleanly, because closing appends another batch.
//!
//! The last record of the last segment may be followed by zeros that the writer preallocated, and
//! by the remains of the segment that previously used the file. Neither is valid as a record of
//! this segment.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{Disk, DiskFile};
use super::memory::{Content, Location, OpenSegment, Slot};
use super::segment::{
    FORMAT, HEADER_BYTES, Header, Kind, RECORD_HEADER_BYTES, Record, SegmentId, read_record,
};
use super::writer::create_segment;
use super::{LogError, Purged, SPARE, segment_path};
use crate::limits::{LOG_BATCH_BYTES_MAX, LOG_ENTRY_BYTES_MAX, LOG_SEGMENT_BYTES_MAX};

/// A segment is closed only after it exceeds the configured size, so it can be larger than that
/// size by one batch.
const SEGMENT_FILE_BYTES_MAX: u64 =
    LOG_SEGMENT_BYTES_MAX + 2 * (LOG_BATCH_BYTES_MAX + LOG_ENTRY_BYTES_MAX) as u64;

/// The result of recovery.
pub(super) struct Recovered {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    pub(super) content: Content,
    /// Sequence of the segment to write to.
    pub(super) active: u64,
    /// Highest entry index ever written to each segment.
    pub(super) last_index: BTreeMap<u64, u64>,
}

pub(super) fn recover(disk: Arc<dyn Disk>, dir: &Path, group: u32) -> Result<Recovered, LogError> {
    let fail = |operation, error: std::io::Error| LogError::from_io(operation, dir, &error);
    disk.create_dir(dir).map_err(|e| fail("creating directory", e))?;
    let names = disk.list(dir).map_err(|e| fail("listing", e))?;
    let mut sequences: Vec<u64> = names.iter().filter_map(|name| parse_name(name)).collect();
    sequences.sort_unstable();
    let (stale, run) = split_at_gap(&sequences);
    let mut replay =
        Replay { dir, group, content: Content::default(), last_index: BTreeMap::new() };
    let Some(active) = run.last().copied() else {
        let segment = create_segment(&*disk, dir, SegmentId { sequence: 1, group })?;
        replay.content.segments.insert(1, segment);
        let Replay { content, last_index, .. } = replay;
        return Ok(Recovered { disk, dir: dir.to_owned(), content, active: 1, last_index });
    };
    for sequence in run {
        replay.segment(&*disk, *sequence, *sequence == active)?;
    }
    replay.check_front(run[0], stale)?;
    let Replay { content, last_index, .. } = replay;
    // Deletions of purged segments are not synced individually, so a power failure may undo the
    // deletion of an older segment but not of a newer segment. The older segment's entries are
    // already purged.
    for sequence in stale {
        let path = segment_path(dir, *sequence);
        disk.remove(&path).map_err(|e| fail("deleting purged segment", e))?;
    }
    for name in names.iter().filter(|name| Path::new(name).extension().is_some_and(|e| e == SPARE))
    {
        disk.remove(&dir.join(name)).map_err(|e| fail("deleting spare segment", e))?;
    }
    // If only the process died, the data just read may exist only in the page cache. Callers rely
    // on it from now on, so make it durable first.
    let segment = &content.segments[&active];
    segment.file.sync().map_err(|e| LogError::from_io("syncing", &segment.path, &e))?;
    disk.sync_dir(dir).map_err(|e| fail("syncing directory", e))?;
    Ok(Recovered { disk, dir: dir.to_owned(), content, active, last_index })
}

fn parse_name(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".log")?;
    if digits.len() != 20 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

/// Splits the sequence numbers at the last gap, into the numbers before the gap and the contiguous
/// numbers after it.
fn split_at_gap(sequences: &[u64]) -> (&[u64], &[u64]) {
    let gap = sequences.windows(2).rposition(|pair| pair[1] != pair[0] + 1);
    sequences.split_at(gap.map_or(0, |at| at + 1))
}

struct Replay<'a> {
    dir: &'a Path,
    group: u32,
    content: Content,
    last_index: BTreeMap<u64, u64>,
}

impl Replay<'_> {
    fn segment(&mut self, disk: &dyn Disk, sequence: u64, is_last: bool) -> Result<(), LogError> {
        let id = SegmentId { sequence, group: self.group };
        let path = segment_path(self.dir, sequence);
        let fail = |operation, error: std::io::Error| LogError::from_io(operation, &path, &error);
        let file = disk.open(&path).map_err(|e| fail("opening segment", e))?;
        let size = file.size().map_err(|e| fail("reading size of segment", e))?;
        let corrupt = |offset, reason| {
            Err(LogError::Corrupt { segment: path.display().to_string(), offset, reason })
        };
        if size > SEGMENT_FILE_BYTES_MAX {
            return corrupt(0, "segment exceeds the maximum segment size");
        }
        let mut bytes = vec![0; usize::try_from(size).unwrap_or(usize::MAX)];
        file.read_at(&mut bytes, 0).map_err(|e| fail("reading segment", e))?;
        match id.check_header(&bytes) {
            Header::Good => {}
            // A header is synced before the first record is written.
            Header::Damaged if is_last && size <= HEADER_BYTES => {
                let segment = create_segment(disk, self.dir, id)?;
                self.content.segments.insert(sequence, segment);
                return Ok(());
            }
            Header::Damaged => return corrupt(0, "segment header is damaged"),
            Header::OtherSequence => return corrupt(0, "segment was renamed"),
            Header::Newer(found) => {
                let segment = path.display().to_string();
                return Err(LogError::NewerFormat { segment, found, known: FORMAT });
            }
            Header::OtherGroup(found) => {
                let (segment, expected) = (path.display().to_string(), self.group);
                return Err(LogError::WrongGroup { segment, found, expected });
            }
        }
        let (end, last_batch) = self.records(id, &bytes, &path)?;
        if end < size {
            let at = usize::try_from(end).unwrap_or(usize::MAX);
            // The writer preallocates zeros in the last segment.
            let is_torn = bytes[at.min(bytes.len())..].iter().any(|byte| *byte != 0);
            if !is_last || (is_torn && has_later_batch(id, &bytes, at)) {
                return corrupt(end, "record is damaged, valid records follow");
            }
            if is_torn {
                tracing::info!(segment = %path.display(), offset = end, cut_bytes = size - end,
                    "truncating data after the last log record (torn write or reused segment)");
            }
            file.set_size(end).map_err(|e| fail("truncating torn tail", e))?;
            file.sync().map_err(|e| fail("syncing truncated tail", e))?;
        }
        if is_last {
            refresh(&*file, &bytes, last_batch, end).map_err(|e| fail("rewriting tail", e))?;
        }
        self.content.segments.insert(sequence, OpenSegment { file, path, bytes: end });
        Ok(())
    }

    /// Replays records up to the first invalid record. Returns the offset of that record and the
    /// offset of the last batch.
    fn records(
        &mut self,
        id: SegmentId,
        bytes: &[u8],
        path: &Path,
    ) -> Result<(u64, u64), LogError> {
        let mut offset = HEADER_BYTES;
        let mut last_batch = HEADER_BYTES;
        while let Some(record) = usize::try_from(offset)
            .ok()
            .and_then(|at| bytes.get(at..))
            .and_then(|rest| read_record(id, offset, rest))
        {
            self.record(id.sequence, offset, &record).map_err(|reason| LogError::Corrupt {
                segment: path.display().to_string(),
                offset,
                reason,
            })?;
            offset += record.bytes();
            last_batch = record.batch_offset;
        }
        Ok((offset, last_batch))
    }

    fn record(
        &mut self,
        sequence: u64,
        offset: u64,
        record: &Record<'_>,
    ) -> Result<(), &'static str> {
        match record.kind {
            Kind::Entry => {
                let bytes = u32::try_from(record.bytes()).map_err(|_| "entry is too large")?;
                self.entry(record.index, Location { sequence, offset, bytes })
            }
            Kind::Vote => {
                self.content.vote = Some(record.payload.to_vec());
                Ok(())
            }
            Kind::TruncateAfter => {
                self.content.truncate_after(Some(record.index));
                Ok(())
            }
            Kind::TruncateAll => {
                self.content.truncate_after(None);
                Ok(())
            }
            Kind::Purge => {
                let is_forward =
                    self.content.purged.as_ref().is_none_or(|p| p.index < record.index);
                if is_forward {
                    let id = record.payload.to_vec();
                    self.content.purge(Purged { index: record.index, id });
                }
                Ok(())
            }
            Kind::Closed => Ok(()),
        }
    }

    fn entry(&mut self, index: u64, location: Location) -> Result<(), &'static str> {
        let content = &mut self.content;
        // If the log is empty, earlier entries may have been in a deleted segment. `check_front`
        // verifies that they were purged.
        if !content.slots.is_empty() && content.next_index() != Some(index) {
            return Err("entry index is not contiguous");
        }
        content.push(index, Slot::stored(location));
        let last = self.last_index.entry(location.sequence).or_insert(index);
        *last = (*last).max(index);
        Ok(())
    }

    /// Checks that no missing segment held entries that are still needed.
    fn check_front(&self, oldest: u64, stale: &[u64]) -> Result<(), LogError> {
        let content = &self.content;
        // Only a purge deletes segments, starting with the oldest.
        let is_whole = match (&content.purged, content.slots.is_empty()) {
            (_, _) if oldest == 1 && stale.is_empty() => true,
            (Some(purged), false) => content.first <= purged.index.saturating_add(1),
            (Some(_), true) => true,
            (None, _) => false,
        };
        if is_whole {
            return Ok(());
        }
        let path = self.dir.display().to_string();
        Err(LogError::MissingSegment { sequence: oldest.saturating_sub(1), path })
    }
}

/// Rewrites the header and the last batch with their current bytes. After a failed sync, the OS may
/// mark pages as clean although they are not on disk. Without the rewrite, the sync at the end of
/// recovery would skip those pages. Only data written after the last successful sync can be
/// affected: one batch, or a new segment's header.
fn refresh(file: &dyn DiskFile, bytes: &[u8], last_batch: u64, end: u64) -> std::io::Result<()> {
    let at = |offset: u64| usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
    file.write_at(&bytes[..at(HEADER_BYTES)], 0)?;
    file.write_at(&bytes[at(last_batch)..at(end)], last_batch)
}

/// Returns true if there is a valid record from a batch that starts after the offset `damage`.
fn has_later_batch(id: SegmentId, bytes: &[u8], damage: usize) -> bool {
    let last = bytes.len().saturating_sub(RECORD_HEADER_BYTES);
    (damage + 1..=last).any(|at| {
        read_record(id, at as u64, &bytes[at..])
            .is_some_and(|record| record.batch_offset > damage as u64)
    })
}
