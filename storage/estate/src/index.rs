//! The index: immutable segment files plus an in-memory tail.

use crate::Error;
use crate::limits::{IDLE_SHARE, MERGE_FILES, TAIL_BYTES_MAX, TAIL_DOCUMENTS_MAX};
use crate::postings::Postings;
use crate::segment::{self, OpenedSegment, Segment, Writer};
use crate::tail::Tail;
use parking_lot::{Mutex, RwLock};
use roaring::RoaringBitmap;
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Identifies a document by the digest of its content.
pub type Key = [u8; 32];

/// A row of a document.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    /// The term under which the row is stored.
    pub term: String,
    /// Rows with equal bytes are stored once.
    pub row: Vec<u8>,
    /// Aliases that refer to `term`.
    pub also: Vec<String>,
}

/// An index in a directory, for use by a single process.
#[derive(Debug)]
pub struct Index {
    dir: PathBuf,
    state: RwLock<State>,
    /// Held while the tail is written.
    writing: Mutex<()>,
    /// Held while segments are merged, which is slow for large segments.
    merging: Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    segments: Vec<Arc<Segment>>,
    /// The tail that is currently being written.
    frozen: Option<Arc<Tail>>,
    tail: Tail,
    documents: HashMap<Key, u32>,
    next_document: u32,
    next_file: u64,
    losses: u64,
}

impl State {
    /// Removes documents from the index.
    fn lose(&mut self, lost: &RoaringBitmap) {
        self.documents.retain(|_, number| !lost.contains(*number));
        self.losses += 1;
    }
}

impl Index {
    /// Opens or creates the index in a directory. Removes damaged files.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or read.
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, Error> {
        let dir = dir.into();
        let failed = |source| Error::Io { path: dir.clone(), source };
        fs::create_dir_all(&dir).map_err(failed)?;
        let mut opened = Vec::new();
        for file in fs::read_dir(&dir).map_err(failed)? {
            let path = file.map_err(failed)?.path();
            match segment::number(&path).map(|_| Segment::open(&path)) {
                Some(Ok(file)) => opened.push(file),
                // Incomplete or damaged; its documents will be added again.
                Some(Err(_)) | None => drop(fs::remove_file(&path)),
            }
        }
        let (writing, merging) = Default::default();
        Ok(Self { dir, state: RwLock::new(collect(opened)), writing, merging })
    }

    /// Returns a document's number, or `None` if it is not indexed.
    #[must_use]
    pub fn number(&self, key: &Key) -> Option<u32> {
        self.state.read().documents.get(key).copied()
    }

    /// Returns the numbers of all documents.
    #[must_use]
    pub fn numbers(&self) -> RoaringBitmap {
        self.state.read().documents.values().copied().collect()
    }

    /// Returns a counter that changes whenever documents are removed from the index.
    #[must_use]
    pub fn losses(&self) -> u64 {
        self.state.read().losses
    }

    /// Adds a document and returns its number. An existing document is left unchanged.
    pub fn add(&self, key: Key, entries: Vec<Entry>) -> u32 {
        let mut state = self.state.write();
        if let Some(known) = state.documents.get(&key) {
            return *known;
        }
        let number = state.next_document;
        state.next_document += 1;
        state.documents.insert(key, number);
        state.tail.add(key, number, entries);
        number
    }

    /// Returns the postings of a term.
    ///
    /// # Errors
    /// Fails if a segment cannot be read. A damaged segment is dropped, so a retry returns the
    /// postings of the remaining segments.
    pub fn get(&self, term: &str) -> Result<Postings, Error> {
        let (segments, mut found) = {
            let state = self.state.read();
            let mut found = state.tail.get(term);
            if let Some(frozen) = &state.frozen {
                found.add(frozen.get(term));
            }
            (state.segments.clone(), found)
        };
        for segment in &segments {
            found.add(segment.get(term).inspect_err(|error| self.drop_damaged(error, segment))?);
        }
        Ok(found)
    }

    fn drop_damaged(&self, error: &Error, segment: &Arc<Segment>) {
        let Error::Damaged { path } = error else { return };
        let mut state = self.state.write();
        let count = state.segments.len();
        state.segments.retain(|other| other.number != segment.number);
        if state.segments.len() < count {
            state.lose(&segment.documents);
            // If removal fails, the damage is detected again later.
            let _ = fs::remove_file(path);
        }
    }

    /// Returns up to `limit` sorted terms that start with `prefix` and come after `after`.
    #[must_use]
    pub fn terms(&self, prefix: &str, after: &str, limit: usize) -> Vec<String> {
        let state = self.state.read();
        let mut terms = BTreeSet::new();
        for tail in [Some(&state.tail), state.frozen.as_deref()].into_iter().flatten() {
            terms.extend(tail.terms(prefix, after).take(limit).cloned());
        }
        for segment in &state.segments {
            terms.extend(segment.terms(prefix, after, limit));
        }
        terms.into_iter().take(limit).collect()
    }

    /// Calls `each` for every row in `documents`, passing its term, the row and the subset of
    /// `documents` that contains it. A row may be reported more than once, with different
    /// documents. Reads only segments, so call [`Index::flush`] first.
    ///
    /// # Errors
    /// Fails if a segment cannot be read. A damaged segment is dropped.
    pub fn rows_of(
        &self,
        documents: &RoaringBitmap,
        mut each: impl FnMut(&[u8], &[u8], RoaringBitmap),
    ) -> Result<(), Error> {
        let segments = self.state.read().segments.clone();
        for segment in segments.iter().filter(|file| !file.documents.is_disjoint(documents)) {
            let visit = |term: &[u8], row: &[u8], numbers: RoaringBitmap| {
                let numbers = numbers & documents;
                if !numbers.is_empty() {
                    each(term, row, numbers);
                }
            };
            segment::rows(segment, visit).inspect_err(|error| self.drop_damaged(error, segment))?;
        }
        Ok(())
    }

    /// Returns the numbers of the documents that are on disk.
    #[must_use]
    pub fn written(&self) -> RoaringBitmap {
        let state = self.state.read();
        state.segments.iter().fold(RoaringBitmap::new(), |all, file| all | &file.documents)
    }

    /// Writes the tail to a segment if it is large or `now` is set. Returns true if a segment was
    /// written.
    ///
    /// # Errors
    /// On an I/O error, the data stays in memory.
    pub fn flush(&self, now: bool) -> Result<bool, Error> {
        let _turn = self.writing.lock();
        let (tail, number) = {
            let mut state = self.state.write();
            let Tail { documents, bytes, .. } = &state.tail;
            let is_much = *bytes >= TAIL_BYTES_MAX || documents.len() >= TAIL_DOCUMENTS_MAX;
            // A frozen tail remains if the previous write failed.
            if state.frozen.is_none() {
                if documents.is_empty() || !(now || is_much) {
                    return Ok(false);
                }
                state.frozen = Some(Arc::new(std::mem::take(&mut state.tail)));
            }
            let Some(tail) = state.frozen.clone() else { return Ok(false) };
            state.next_file += 1;
            (tail, state.next_file)
        };
        let mut writer = Writer::create(&self.dir, number)?;
        tail.all().try_for_each(|(term, postings)| writer.add(term, postings))?;
        let segment = writer.finish(&tail.documents, &[])?;
        let mut state = self.state.write();
        state.segments.push(Arc::new(segment));
        state.frozen = None;
        Ok(true)
    }

    /// Merges segments if there are enough of similar size, omitting `dead` documents. Returns true
    /// if it merged any.
    ///
    /// # Errors
    /// Fails on an I/O error or a damaged segment, which is dropped.
    pub fn merge(&self, dead: &RoaringBitmap) -> Result<bool, Error> {
        self.join(dead, choose)
    }

    /// Merges more aggressively while the index is idle. A query reads every segment, so one
    /// dominant segment is best. Returns true if it merged any.
    ///
    /// # Errors
    /// As [`Index::merge`].
    pub fn condense(&self, dead: &RoaringBitmap) -> Result<bool, Error> {
        self.join(dead, |segments, _| choose_idle(segments))
    }

    fn join(&self, dead: &RoaringBitmap, choose: Choose) -> Result<bool, Error> {
        let _turn = self.merging.lock();
        let (chosen, number) = {
            let mut state = self.state.write();
            let chosen = choose(&state.segments, dead);
            if chosen.is_empty() {
                return Ok(false);
            }
            state.next_file += 1;
            (chosen, state.next_file)
        };
        let mut writer = Writer::create(&self.dir, number)?;
        let merged = segment::union(&chosen, |term, mut postings| {
            postings.forget(dead);
            writer.add(term, postings)
        });
        if let Err(error) = merged {
            chosen.iter().for_each(|segment| {
                if matches!(&error, Error::Damaged { path } if *path == segment.path) {
                    self.drop_damaged(&error, segment);
                }
            });
            return Err(error);
        }
        let old: RoaringBitmap = chosen.iter().fold(RoaringBitmap::new(), |a, b| a | &b.documents);
        let gone = &old & dead;
        let documents: Vec<(Key, u32)> = {
            let state = self.state.read();
            let kept = |number: &u32| old.contains(*number) && !gone.contains(*number);
            let documents = state.documents.iter().filter(|(_, number)| kept(number));
            documents.map(|(key, number)| (*key, *number)).collect()
        };
        let replaced: Vec<u64> = chosen.iter().map(|segment| segment.number).collect();
        let segment = writer.finish(&documents, &replaced)?;
        let mut state = self.state.write();
        state.segments.retain(|segment| !replaced.contains(&segment.number));
        state.segments.push(Arc::new(segment));
        if !gone.is_empty() {
            state.lose(&gone);
        }
        // Open readers are unaffected. If a file cannot be removed, the new segment still lists it
        // as replaced.
        chosen.iter().for_each(|segment| drop(fs::remove_file(&segment.path)));
        Ok(true)
    }

    /// Returns the total size in bytes and the number of segments.
    #[must_use]
    pub fn size(&self) -> (u64, usize) {
        let state = self.state.read();
        (state.segments.iter().map(|segment| segment.bytes).sum(), state.segments.len())
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

/// Builds the state from a directory's segments.
fn collect(opened: Vec<OpenedSegment>) -> State {
    let replaced: BTreeSet<u64> = opened.iter().flat_map(|file| file.replaces.clone()).collect();
    let mut state = State::default();
    for OpenedSegment { segment, documents, .. } in opened {
        state.next_file = state.next_file.max(segment.number);
        let highest = segment.documents.max().map_or(0, |number| number + 1);
        state.next_document = state.next_document.max(highest);
        if replaced.contains(&segment.number) {
            // The process exited before it removed the replaced file.
            let _ = fs::remove_file(&segment.path);
            continue;
        }
        state.documents.extend(documents);
        state.segments.push(Arc::new(segment));
    }
    state
}

/// Selects the segments to merge, if any.
type Choose = fn(&[Arc<Segment>], &RoaringBitmap) -> Vec<Arc<Segment>>;

/// Selects the largest segment that is not much larger than all smaller segments combined, and also
/// selects all of the smaller segments. Each document is therefore rewritten only a few times, even
/// if documents arrive one by one.
fn choose_idle(segments: &[Arc<Segment>]) -> Vec<Arc<Segment>> {
    let mut files = segments.to_vec();
    files.sort_by_key(|segment| segment.documents.len());
    let (mut smaller, mut count) = (0, 0);
    for (place, segment) in files.iter().enumerate() {
        let own = segment.documents.len();
        if place > 0 && smaller * IDLE_SHARE >= own {
            count = place + 1;
        }
        smaller += own;
    }
    files.truncate(count);
    files
}

/// Selects several segments of similar size, or one segment whose documents are mostly dead.
fn choose(segments: &[Arc<Segment>], dead: &RoaringBitmap) -> Vec<Arc<Segment>> {
    let mut sizes: HashMap<u32, Vec<Arc<Segment>>> = HashMap::new();
    for segment in segments {
        if segment.documents.intersection_len(dead) * 2 > segment.documents.len() {
            return vec![Arc::clone(segment)];
        }
        let size = segment.documents.len().max(1).ilog(MERGE_FILES as u64);
        sizes.entry(size).or_default().push(Arc::clone(segment));
    }
    sizes.into_values().find(|files| files.len() >= MERGE_FILES).unwrap_or_default()
}
