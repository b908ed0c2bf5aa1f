//! A *read set* is the images and tags from which a result was derived, including the absent ones. The result
//! is valid until one of them is written.

use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::Arc;

use kedge_storage::kv::{KvError, Page, Value, View};
use parking_lot::Mutex;

use crate::consensus::row_log::{RowHash, RowLog};

/// Clones share their rows. A read of a range or of another keyspace counts as changed at once.
#[derive(Clone)]
pub struct ReadSet {
    log: Arc<Mutex<RowLog>>,
    /// `None` once a row may have changed.
    reads: Arc<Mutex<Option<Reads>>>,
}

struct Reads {
    rows: HashSet<RowHash>,
    /// No row was written between its read and this position of the log.
    position: u64,
}

impl ReadSet {
    pub(crate) fn new(log: Arc<Mutex<RowLog>>) -> Self {
        let reads = Reads { rows: HashSet::new(), position: log.lock().end() };
        Self { log, reads: Arc::new(Mutex::new(Some(reads))) }
    }

    /// Runs a query, and adds the rows that it reads.
    pub fn record<R>(&self, view: &dyn View, query: impl FnOnce(&dyn View) -> R) -> R {
        let mut reads = self.reads.lock();
        let recorder = Recorder { view, reads: RefCell::new(reads.take()) };

        let result = query(&recorder);
        *reads = recorder.reads.into_inner();
        result
    }

    /// Returns true if this node has applied no write to any of the rows since they were read.
    #[must_use]
    pub fn is_unchanged(&self) -> bool {
        let mut reads = self.reads.lock();
        let log = self.log.lock();

        let unchanged = reads.take().filter(|reads| log.is_unchanged(&reads.rows, reads.position));
        *reads = unchanged.map(|reads| Reads { position: log.end(), ..reads });
        reads.is_some()
    }
}

struct Recorder<'a> {
    view: &'a dyn View,
    reads: RefCell<Option<Reads>>,
}

impl View for Recorder<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
        match (&mut *self.reads.borrow_mut(), RowHash::of(key)) {
            (Some(reads), Some(row)) => _ = reads.rows.insert(row),
            (reads, _) => *reads = None,
        }
        self.view.get(key)
    }

    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError> {
        self.reads.take();
        self.view.range(start, end, reverse, limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_storage::keyspaces::Keyspace;
    use kedge_storage::memory::MemoryKv;

    const IMAGE: [u8; 2] = [Keyspace::Images as u8, 1];

    fn read_set(query: impl FnOnce(&dyn View)) -> ReadSet {
        let set = ReadSet::new(Arc::default());
        set.record(&MemoryKv::new(), query);
        set
    }

    #[test]
    fn adding_an_image_that_was_absent_is_a_lasting_change() {
        let set = read_set(|view| assert_eq!(view.get(&IMAGE), Ok(None)));
        assert!(set.is_unchanged());

        set.log.lock().record(Vec::from_iter(RowHash::of(&IMAGE)));
        assert_eq!([set.is_unchanged(), set.is_unchanged()], [false, false]);
    }

    #[test]
    fn a_read_that_the_log_does_not_cover_counts_as_changed() {
        assert!(!read_set(|view| drop(view.prefix(&IMAGE, 1))).is_unchanged());
        assert!(!read_set(|view| drop(view.get(&[Keyspace::Pins as u8]))).is_unchanged());
    }
}
