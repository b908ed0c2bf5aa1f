//! Reads a remote generation by downloading its summary and the needed indexes and blocks into memory.
//!
//! Matching does no network I/O. A read of a missing block fails and is recorded. The caller
//! fetches the recorded blocks together and matches again, until nothing is missing.

use super::{SharedCopy, SharedError, download, failed, mismatch, read};
use crate::limits::{PARALLEL_RANGES, RANGE_GAP_BYTES, REMOTE_WHOLE_BYTES};
use futures::{StreamExt, TryStreamExt};
use kedge_artifact::advisory::Scope;
use kedge_artifact::digest::Digest;
use kedge_feeds::Source;
use kedge_feeds::dataset::{
    Dataset, DeferredEntry, Entry, InputManifest, Manifest, MissingInput, Part, ReadAt, Segment,
    SegmentFile, Summary, header,
};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

const NO_SEGMENT: &str = "the manifest has a document without a segment";

/// The known bytes of a segment.
#[derive(Default)]
struct Pieces {
    /// By offset.
    known: BTreeMap<u64, Vec<u8>>,
    missed: BTreeSet<u64>,
}

impl Pieces {
    /// Returns the known bytes from `offset` to the end of their piece.
    fn from(&self, offset: u64) -> Option<&[u8]> {
        let (start, bytes) = self.known.range(..=offset).next_back()?;
        bytes.get((offset - start) as usize..).filter(|rest| !rest.is_empty())
    }
}

#[derive(Clone)]
struct SparseFile {
    file: SegmentFile,
    pieces: Arc<Mutex<Pieces>>,
}

impl ReadAt for SparseFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut pieces = self.pieces.lock();
        if let Some(bytes) = pieces.from(offset).and_then(|rest| rest.get(..buffer.len())) {
            buffer.copy_from_slice(bytes);
        } else if !buffer.is_empty() {
            pieces.missed.insert(offset);
            return Err(io::Error::other("the block has not been downloaded"));
        }
        Ok(())
    }

    fn will_read(&self, offset: u64) {
        let mut pieces = self.pieces.lock();
        if pieces.from(offset).is_none() {
            pieces.missed.insert(offset);
        }
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.bytes)
    }
}

/// Neighboring blocks of a segment, each with its digest.
struct Run<'a> {
    sparse: &'a SparseFile,
    range: Range<u64>,
    blocks: Vec<(Range<u64>, Digest)>,
}

/// Returns true if a document can affect the result of any scan, unlike that of a distribution.
pub(super) fn is_common(driver: &str, document: &str) -> bool {
    Source::named(driver).is_some_and(Source::is_table) || is_summarized(driver, document)
}

/// Returns true for the common documents that have advisories.
pub(super) fn is_summarized(driver: &str, document: &str) -> bool {
    Source::named(driver).is_some_and(|source| {
        source.name == "ghsa"
            || source.ecosystems().next().is_some()
            || source.is_used_for(document, &Scope::Cpe)
    })
}

fn is_needed(driver: &str, document: &str, scopes: &BTreeSet<Scope>) -> bool {
    let is_used = |source: &Source| scopes.iter().any(|it| source.is_used_for(document, it));
    is_common(driver, document) || Source::named(driver).is_some_and(is_used)
}

/// Returns the bytes with which a segment is opened.
pub(super) const fn index_range(file: &SegmentFile) -> Range<u64> {
    let start = if file.bytes <= REMOTE_WHOLE_BYTES { 0 } else { file.index_offset };
    start..file.bytes
}

type OpenFile = (SparseFile, Arc<Segment>);

/// The part of a shared copy that some scopes need.
pub struct RemoteDataset<'a> {
    copy: &'a dyn SharedCopy,
    dataset: Arc<Dataset>,
    /// A node has no summary, and neither has a copy from an earlier release.
    summary: Option<Arc<Summary>>,
    summary_bytes: u64,
    deferred: Vec<Arc<DeferredEntry>>,
    files: Mutex<Vec<OpenFile>>,
}

impl<'a> RemoteDataset<'a> {
    /// Opens every document that can affect a result in `scopes`: all except those of other
    /// distributions. The indexes of a summarized segment are downloaded only if it has rows in
    /// `scopes`, or later if a lookup needs them. Fails if the copy cannot be read.
    pub async fn open(
        copy: &'a dyn SharedCopy,
        manifest: &Manifest,
        scopes: &BTreeSet<Scope>,
    ) -> Result<Self, SharedError> {
        let summary = read_summary(copy, manifest).await.map_err(|cause| failed(copy, cause))?;
        let part =
            |driver: &str, input: &InputManifest| summary.as_ref()?.part(driver, &input.document);
        let has_rows = |part: &Part| part.scopes.iter().any(|it| scopes.contains(&it.scope));

        let needed: Vec<_> = manifest
            .inputs()
            .filter(|(driver, it)| is_needed(driver, &it.document, scopes))
            .collect();
        let inputs =
            needed.iter().filter(|(driver, input)| part(driver, input).is_none_or(has_rows));
        let files = open_all(copy, inputs.map(|(_, input)| *input).collect()).await?;

        let mut entries = Vec::new();
        let mut deferred = Vec::new();
        for (driver, input) in needed {
            if let Some(part) = part(driver, input) {
                deferred.push(Arc::new(DeferredEntry::new(input.clone(), part.clone())));
            } else {
                let segment = segment_of(&files, input).ok_or_else(|| failed(copy, NO_SEGMENT))?;
                entries.push(Entry { driver: driver.into(), input: input.clone(), segment });
            }
        }

        let missing = manifest.missing.clone();
        let dataset =
            Dataset::with_summary(entries, &deferred, summary.clone(), missing, manifest.built);
        let remote = Self {
            copy,
            dataset: Arc::new(dataset.map_err(|error| failed(copy, error))?),
            summary,
            summary_bytes: manifest.summary.map_or(0, |file| file.bytes),
            deferred,
            files: Mutex::default(),
        };
        remote.register(files)?;
        Ok(remote)
    }

    /// Makes newly opened segments available to lookups.
    fn register(&self, files: Vec<OpenFile>) -> Result<(), SharedError> {
        for entry in &self.deferred {
            let Some(segment) = segment_of(&files, &entry.input) else { continue };
            entry.supply(segment).map_err(|error| failed(self.copy, error))?;
        }

        self.files.lock().extend(files);
        Ok(())
    }

    /// Adds feeds that the copy does not have. Those in `pending` could not be fetched.
    pub fn add(
        &mut self,
        feeds: Option<&Dataset>,
        pending: impl Iterator<Item = &'static str>,
    ) -> Result<(), SharedError> {
        let manifest = self.dataset.manifest();
        let added: Vec<Entry> = feeds.iter().flat_map(|feeds| feeds.entries()).collect();

        let mut missing = manifest.missing.clone();
        missing.retain(|missing| added.iter().all(|entry| entry.driver != missing.driver));
        missing.extend(
            pending.map(|feed| MissingInput { driver: feed.into(), document: String::new() }),
        );

        let dataset = Dataset::with_summary(
            self.dataset.entries().chain(added).collect(),
            &self.deferred,
            self.summary.clone(),
            missing,
            manifest.built,
        );
        self.dataset = Arc::new(dataset.map_err(|error| failed(self.copy, error))?);
        Ok(())
    }

    /// Returns the dataset. A result from it is complete once [`RemoteDataset::fetch_missed`] returns false.
    #[must_use]
    pub const fn dataset(&self) -> &Arc<Dataset> {
        &self.dataset
    }

    /// Returns the number of segment bytes that are in memory.
    #[must_use]
    pub fn downloaded_bytes(&self) -> u64 {
        let bytes =
            |file: &SparseFile| file.pieces.lock().known.values().map(Vec::len).sum::<usize>();
        self.summary_bytes
            + self.files.lock().iter().map(|(file, _)| bytes(file) as u64).sum::<u64>()
    }

    /// Downloads and verifies the indexes that lookups have missed, or else the missed blocks.
    /// Returns false if there were none.
    pub async fn fetch_missed(&self) -> Result<bool, SharedError> {
        let missed = self.deferred.iter().filter(|entry| entry.is_missed());
        let files = open_all(self.copy, missed.map(|entry| &entry.input).collect()).await?;
        if files.is_empty() {
            return self.fetch_blocks().await;
        }

        // The new indexes lead to further blocks. Fetching all blocks together saves a full match.
        self.register(files)?;
        Ok(true)
    }

    async fn fetch_blocks(&self) -> Result<bool, SharedError> {
        let files = self.files.lock().clone();
        let mut runs: Vec<Run<'_>> = Vec::new();
        for (sparse, segment) in &files {
            let missed = std::mem::take(&mut sparse.pieces.lock().missed);
            let first_run = runs.len();
            for offset in missed {
                let (range, digest) =
                    segment.block_at(offset).map_err(|it| failed(self.copy, it))?;
                if !range.contains(&offset) || sparse.pieces.lock().known.contains_key(&range.start)
                {
                    return Err(failed(self.copy, mismatch(&sparse.file)));
                }
                match runs[first_run..].last_mut() {
                    Some(run) if run.range.end == range.end => {}
                    Some(run) if range.start <= run.range.end + RANGE_GAP_BYTES => {
                        run.range.end = range.end;
                        run.blocks.push((range, digest));
                    }
                    Some(_) | None => {
                        runs.push(Run {
                            sparse,
                            range: range.clone(),
                            blocks: vec![(range, digest)],
                        });
                    }
                }
            }
        }
        let fetches: Vec<_> = runs.iter().map(|run| self.fetch(run)).collect();
        let fetched = futures::stream::iter(fetches).buffer_unordered(PARALLEL_RANGES);
        fetched.try_collect::<()>().await.map_err(|cause| failed(self.copy, cause))?;
        Ok(!runs.is_empty())
    }

    async fn fetch(&self, run: &Run<'_>) -> Result<(), String> {
        let bytes = read(self.copy, run.sparse.file, run.range.clone()).await?;
        for (range, digest) in &run.blocks {
            let [start, end] = [range.start, range.end].map(|at| (at - run.range.start) as usize);
            if Digest::of(&bytes[start..end]) != *digest {
                return Err(mismatch(&run.sparse.file));
            }
            run.sparse.pieces.lock().known.insert(range.start, bytes[start..end].to_vec());
        }
        Ok(())
    }
}

async fn read_summary(
    copy: &dyn SharedCopy,
    manifest: &Manifest,
) -> Result<Option<Arc<Summary>>, String> {
    let Some(file) = manifest.summary else { return Ok(None) };

    let summary = Summary::decode(&download(copy, file).await?);
    Ok(Some(Arc::new(summary.map_err(|error| error.to_string())?)))
}

fn segment_of(files: &[OpenFile], input: &InputManifest) -> Option<Arc<Segment>> {
    let (_, segment) = files.iter().find(|(sparse, _)| Some(sparse.file) == input.segment)?;
    Some(Arc::clone(segment))
}

async fn open_all(
    copy: &dyn SharedCopy,
    mut inputs: Vec<&InputManifest>,
) -> Result<Vec<OpenFile>, SharedError> {
    // The large indexes keep the link busy while the small ones wait for their round trips.
    inputs.sort_by_key(|input| {
        Reverse(input.segment.map(|it| it.bytes.saturating_sub(it.index_offset)))
    });

    let opening: Vec<_> = inputs.into_iter().map(|input| open(copy, input)).collect();
    let opened = futures::stream::iter(opening).buffer_unordered(PARALLEL_RANGES);
    opened.try_collect().await.map_err(|cause| failed(copy, cause))
}

async fn open(copy: &dyn SharedCopy, input: &InputManifest) -> Result<OpenFile, String> {
    let file = input.segment.ok_or(NO_SEGMENT)?;
    let range = index_range(&file);
    let known = if range.start == 0 {
        [(0, download(copy, file).await?)].into()
    } else {
        [(0, header().to_vec()), (range.start, read(copy, file, range).await?)].into()
    };

    let sparse =
        SparseFile { file, pieces: Arc::new(Mutex::new(Pieces { known, ..Pieces::default() })) };
    let segment = Segment::open(Box::new(sparse.clone())).ok();
    let segment = segment.filter(|segment| segment.describe(file.digest, file.bytes) == file);
    let segment = Arc::new(segment.ok_or_else(|| mismatch(&file))?);
    Ok((sparse, segment))
}
