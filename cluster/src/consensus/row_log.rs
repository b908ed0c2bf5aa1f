//! Remembers the latest writes to images and tags. Their keyspaces change too often for a reader to cache by
//! their revisions.

use std::collections::{HashSet, VecDeque};
use std::hash::{DefaultHasher, Hasher};

use kedge_storage::keyspaces::Keyspace;

use crate::limits::ROW_WRITES_KEPT;

/// A hash of a key. A collision only makes a reader read again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct RowHash(u64);

impl RowHash {
    /// Returns `None` if writes to the key are not logged.
    pub(crate) fn of(key: &[u8]) -> Option<Self> {
        let is_logged = [Keyspace::Images as u8, Keyspace::Tags as u8].contains(key.first()?);

        is_logged.then(|| {
            let mut hasher = DefaultHasher::new();
            hasher.write(key);
            Self(hasher.finish())
        })
    }
}

#[derive(Default)]
pub(crate) struct RowLog {
    latest: VecDeque<RowHash>,
    end: u64,
}

impl RowLog {
    /// The rows must already be readable, or a reader could start after this call and still see the old ones.
    pub(crate) fn record(&mut self, rows: Vec<RowHash>) {
        self.end += rows.len() as u64;
        self.latest.extend(rows);
        self.latest.drain(..self.latest.len().saturating_sub(ROW_WRITES_KEPT));
    }

    /// Records that any row may have changed.
    pub(super) fn reset(&mut self) {
        self.end += 1;
        self.latest.clear();
    }

    pub(crate) const fn end(&self) -> u64 {
        self.end
    }

    /// Returns true if none of the rows was written after `position`, and false if that is unknown.
    pub(crate) fn is_unchanged(&self, rows: &HashSet<RowHash>, position: u64) -> bool {
        let new_count = usize::try_from(self.end - position).unwrap_or(usize::MAX);
        let start = self.latest.len().checked_sub(new_count);

        start.is_some_and(|start| self.latest.range(start..).all(|row| !rows.contains(row)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_write_to_the_same_row_is_a_change() {
        let rows = HashSet::from([RowHash(1)]);
        let mut log = RowLog::default();
        log.record(vec![RowHash(1)]);
        let position = log.end();

        log.record(vec![RowHash(2)]);
        assert!(log.is_unchanged(&rows, position));

        log.record(vec![RowHash(1), RowHash(3)]);
        assert!(!log.is_unchanged(&rows, position));
    }

    #[test]
    fn a_forgotten_write_or_a_reset_is_a_change() {
        let rows = HashSet::from([RowHash(1)]);
        let mut log = RowLog::default();

        log.record(vec![RowHash(2); ROW_WRITES_KEPT + 1]);
        assert!(log.is_unchanged(&rows, 1));
        assert!(!log.is_unchanged(&rows, 0));

        let position = log.end();
        log.reset();
        log.record(vec![RowHash(2)]);
        assert!(!log.is_unchanged(&rows, position));
    }
}
