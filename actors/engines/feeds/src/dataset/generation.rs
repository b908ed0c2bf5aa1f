//! A generation: a set of segments that are read as one dataset.
//!
//! Blocks are numbered consecutively across all segments in manifest order, so lookups, differences
//! and copies work as they do on a single file.

use super::block::{self, BlockEntry, Half};
use super::cache::{BlockCache, HalfKey, RowCache};
use super::deferred::{DeferredEntry, Member};
use super::index::Place;
use super::manifest::{InputManifest, Manifest, MissingInput};
use super::scores::Scores;
use super::segment::{DatasetError, Segment};
use super::short_names::ShortNames;
use super::{Part, ReadAt, Summary, damaged};
use crate::trusted_root::VerifiedRoot;
use kedge_artifact::advisory::{AdvisorySource, EndOfLife, Kev, Scope};
use kedge_artifact::time::Timestamp;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// One document of a generation, with the segment that contains its records.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Name of the feed.
    pub driver: String,
    /// The document's origin and the digest of its segment.
    pub input: InputManifest,
    pub segment: Arc<Segment>,
}

/// A segment and the number of its first block in the generation.
struct PlacedSegment {
    member: Member,
    first_block: u32,
}

/// One generation, open for reading. Lookups may run from several threads.
pub struct Dataset {
    manifest: Manifest,
    segments: Vec<PlacedSegment>,
    parts: Vec<Part>,
    /// Indexes of the segments that have rows for each scope.
    by_scope: HashMap<Scope, Vec<usize>>,
    /// Indexes of the segments with the EPSS, KEV and end-of-life tables.
    tables: [Option<usize>; 3],
    coverage: BTreeMap<Scope, Timestamp>,
    pub(super) summary: Option<Arc<Summary>>,
    pub(super) short_names: OnceLock<ShortNames>,
    pub(crate) root: OnceLock<VerifiedRoot>,
    pub(super) rows: RowCache,
    unpacked: BlockCache,
    /// A pool with one decompressor per concurrent thread, because creating one is slow.
    unpackers: Mutex<Vec<zstd::bulk::Decompressor<'static>>>,
}

impl std::fmt::Debug for Dataset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dataset").field("generation", &self.manifest.generation).finish()
    }
}

impl Dataset {
    /// Opens a generation that is a single file. See [`Segment::open`] for the checks.
    pub fn open(reader: Box<dyn ReadAt>) -> Result<Self, DatasetError> {
        let segment = Arc::new(Segment::open(reader)?);
        if segment.manifest.segments().next().is_some() {
            return Err(damaged("the manifest of a single-file dataset lists segments"));
        }
        Self::new(segment.manifest.clone(), vec![Member::Open(segment)])
    }

    /// Opens a generation from its manifest and the segments of [`Manifest::segments`], in that
    /// order. Fails if the segments do not match the manifest's documents.
    pub fn of_segments(
        manifest: Manifest,
        segments: Vec<Arc<Segment>>,
    ) -> Result<Self, DatasetError> {
        Self::of_members(manifest, segments.into_iter().map(Member::Open).collect())
    }

    fn of_members(manifest: Manifest, members: Vec<Member>) -> Result<Self, DatasetError> {
        let fits = |((driver, input), member): ((&str, &InputManifest), &Member)| {
            let [part] = member.parts() else { return false };
            part.driver == driver && part.document == input.document
        };
        if manifest.inputs().count() != members.len() || !manifest.inputs().zip(&members).all(fits)
        {
            return Err(damaged("a segment does not match the manifest"));
        }
        Self::new(manifest, members)
    }

    /// Creates a generation from segments. Its ID does not depend on their order or on any
    /// timestamp. Fails if a segment does not match its document.
    pub fn assemble(
        entries: Vec<Entry>,
        missing: Vec<MissingInput>,
        built: Timestamp,
    ) -> Result<Self, DatasetError> {
        Self::with_summary(entries, &[], None, missing, built)
    }

    /// Like [`Dataset::assemble`], with further documents that `summary` stands in for. The result
    /// is only for matching: [`AdvisorySource::by_id`] returns their CVE records in abridged form.
    pub fn with_summary(
        entries: Vec<Entry>,
        deferred: &[Arc<DeferredEntry>],
        summary: Option<Arc<Summary>>,
        missing: Vec<MissingInput>,
        built: Timestamp,
    ) -> Result<Self, DatasetError> {
        let open = entries.into_iter().map(|it| ((it.driver, it.input), Member::Open(it.segment)));
        let deferred = deferred.iter().map(|it| {
            ((it.part.driver.clone(), it.input.clone()), Member::Deferred(Arc::clone(it)))
        });
        let mut documents: Vec<_> = open.chain(deferred).collect();
        documents.sort_by_cached_key(|((driver, input), _)| super::manifest::order(driver, input));

        let (inputs, members): (Vec<_>, Vec<_>) = documents.into_iter().unzip();
        let manifest = Manifest::of_segments(inputs.into_iter(), missing, built);
        Ok(Self { summary, ..Self::of_members(manifest, members)? })
    }

    fn new(manifest: Manifest, members: Vec<Member>) -> Result<Self, DatasetError> {
        let (mut segments, mut parts) = (Vec::new(), Vec::new());
        let mut by_scope: HashMap<Scope, Vec<usize>> = HashMap::new();
        let mut first_block: u32 = 0;
        for (index, member) in members.into_iter().enumerate() {
            for part in member.parts() {
                for count in &part.scopes {
                    let indexes = by_scope.entry(count.scope.clone()).or_default();
                    indexes.extend((indexes.last() != Some(&index)).then_some(index));
                }
                let mut part = part.clone();
                part.first_block = part.first_block.saturating_add(first_block);
                if let Some(input) = manifest.input(&part.driver, &part.document) {
                    part.input_digest.clone_from(&input.digest);
                }
                parts.push(part);
            }
            let next = first_block.checked_add(member.block_count());
            segments.push(PlacedSegment { member, first_block });
            first_block = next.ok_or_else(|| damaged("too many blocks"))?;
        }
        let table = |has: fn(&Segment) -> bool| {
            segments.iter().position(|placed| placed.member.available().is_some_and(|it| has(it)))
        };
        Ok(Self {
            tables: [
                table(|segment| segment.scores.len() > 0),
                table(|segment| !segment.kev.is_empty()),
                table(|segment| !segment.ends.is_empty()),
            ],
            coverage: coverage(&parts, &manifest),
            summary: None,
            short_names: OnceLock::new(),
            root: OnceLock::new(),
            rows: RowCache::default(),
            unpacked: BlockCache::default(),
            unpackers: Mutex::default(),
            manifest,
            segments,
            parts,
            by_scope,
        })
    }

    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns the reader of a single-file generation, or `None` if the generation has segments.
    #[must_use]
    pub fn file(&self) -> Option<&dyn ReadAt> {
        let first = self.segments.first().filter(|_| !self.manifest.has_segments())?;
        Some(&*first.member.available()?.reader)
    }

    /// Returns the documents with their segments, except deferred ones. A single file has none.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        self.manifest.inputs().zip(&self.segments).filter_map(|((driver, input), placed)| {
            let Member::Open(segment) = &placed.member else { return None };
            let segment = input.segment.map(|_| Arc::clone(segment))?;
            Some(Entry { driver: driver.to_owned(), input: input.clone(), segment })
        })
    }

    /// Returns the parts, one for each document.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    #[must_use]
    pub fn part(&self, driver: &str, document: &str) -> Option<&Part> {
        self.parts.iter().find(|part| part.driver == driver && part.document == document)
    }

    /// Verifies every byte of every segment.
    pub fn verify(&self) -> Result<(), DatasetError> {
        self.segments.iter().try_for_each(|placed| placed.member.require()?.verify())
    }

    /// Returns the segment of a block, and the block's number in it.
    fn locate(&self, number: u32) -> Result<(&Segment, u32), DatasetError> {
        let after = self.segments.partition_point(|placed| placed.first_block <= number);
        let placed = self.segments[..after].last().ok_or_else(|| damaged("block not found"))?;
        Ok((placed.member.require()?, number - placed.first_block))
    }

    /// See [`ReadAt::will_read`].
    pub(super) fn will_read(&self, blocks: impl Iterator<Item = u32>) {
        blocks.flat_map(|number| self.locate(number)).for_each(|(it, number)| it.will_read(number));
    }

    /// Returns the digests of a part's blocks.
    pub(super) fn digests(&self, part: &Part) -> Result<Vec<[u8; 32]>, DatasetError> {
        if part.blocks == 0 {
            return Ok(Vec::new());
        }
        let (segment, first) = self.locate(part.first_block)?;
        segment.digests(first, part.blocks)
    }

    /// Returns a block in compressed form, for copying.
    pub(super) fn packed_block(&self, number: u32) -> Result<(BlockEntry, Vec<u8>), DatasetError> {
        let (segment, number) = self.locate(number)?;
        segment.packed_block(number)
    }

    /// Decompresses one half of a block.
    pub(super) fn unpacked(&self, half: Half, packed: &[u8]) -> Result<Vec<u8>, DatasetError> {
        let pool = || self.unpackers.lock().unwrap_or_else(PoisonError::into_inner);
        let free = pool().pop();
        let mut unpacker = match free {
            Some(unpacker) => unpacker,
            None => zstd::bulk::Decompressor::new()?,
        };
        let bytes = block::unpack(half, packed, &mut unpacker);
        pool().push(unpacker);
        bytes
    }

    /// Returns the heads or texts of a block, from the cache if possible.
    pub(super) fn half(&self, key: HalfKey) -> Result<Arc<Vec<u8>>, DatasetError> {
        if let Some(bytes) = self.unpacked.get(key) {
            return Ok(bytes);
        }
        let (segment, number) = self.locate(key.0)?;
        let (half, packed) = segment.packed_half(number, key.1)?;
        let bytes = Arc::new(self.unpacked(half, &packed)?);
        self.unpacked.put(key, &bytes);
        Ok(bytes)
    }

    fn of_scope(&self, scope: &Scope) -> impl Iterator<Item = &PlacedSegment> {
        self.by_scope.get(scope).into_iter().flatten().map(|index| &self.segments[*index])
    }

    /// Returns false if no row has the package key. Does no I/O.
    pub(super) fn may_have_package(&self, scope: &Scope, key: u64) -> bool {
        self.of_scope(scope)
            .any(|placed| placed.member.available().is_none_or(|it| it.packages.may_have(key)))
    }

    /// Returns the sorted locations of the rows with a package key.
    pub(super) fn package_places(
        &self,
        scope: &Scope,
        key: u64,
    ) -> Result<Vec<Place>, DatasetError> {
        places(self.of_scope(scope), |segment| segment.packages.places(&*segment.reader, key))
    }

    /// Returns the sorted locations of the records with an ID key, in the selected segments.
    pub(super) fn id_places(
        &self,
        key: u64,
        is_selected: impl Fn(&Member) -> bool,
    ) -> Result<Vec<Place>, DatasetError> {
        let segments = self.segments.iter().filter(|placed| is_selected(&placed.member));
        places(segments, |segment| segment.ids.places(&*segment.reader, key))
    }

    fn table(&self, index: usize) -> Option<&Segment> {
        Some(self.segments[self.tables[index]?].member.available()?)
    }

    pub(super) fn scores(&self) -> &Scores {
        static EMPTY: Scores = Scores::EMPTY;
        self.table(0).map_or(&EMPTY, |segment| &segment.scores)
    }

    /// Returns the KEV catalog.
    #[must_use]
    pub fn kev_entries(&self) -> &BTreeMap<String, Kev> {
        static EMPTY: BTreeMap<String, Kev> = BTreeMap::new();
        self.table(1).map_or(&EMPTY, |segment| &segment.kev)
    }

    /// Returns the end-of-life dates, sorted by product and release. The built-in dates apply while
    /// the feed is pending, but not if it is disabled.
    #[must_use]
    pub fn ends_of_life(&self) -> &[EndOfLife] {
        match self.downloaded_ends_of_life() {
            [] if self.is_pending("eol") => crate::eol::built_in(),
            ends => ends,
        }
    }

    pub(super) fn downloaded_ends_of_life(&self) -> &[EndOfLife] {
        self.table(2).map_or(&[], |segment| &segment.ends)
    }

    /// Returns the number of EPSS scores.
    #[must_use]
    pub fn epss_len(&self) -> u64 {
        self.scores().len()
    }

    /// Returns the covered scopes, each with the fetch time of its oldest document.
    #[must_use]
    pub const fn coverage_all(&self) -> &BTreeMap<Scope, Timestamp> {
        &self.coverage
    }
}

fn places<'a>(
    mut segments: impl Iterator<Item = &'a PlacedSegment>,
    find: impl Fn(&Segment) -> Result<Vec<Place>, DatasetError>,
) -> Result<Vec<Place>, DatasetError> {
    let mut all = Vec::new();
    while let Some(PlacedSegment { member, first_block }) = segments.next() {
        // The remaining segments are needed too, and can be downloaded at the same time.
        let require_rest = |_: &_| segments.by_ref().for_each(|it| _ = it.member.require());
        let segment = member.require().inspect_err(require_rest)?;

        for place in find(segment)? {
            if place.block >= segment.block_count() {
                return Err(damaged("block number is out of range"));
            }
            all.push(Place { block: place.block + first_block, ..place });
        }
    }
    Ok(all)
}

/// Returns the oldest fetch time for each covered scope. A scope is not covered while one of its
/// documents is missing, because the remaining documents alone would make a vulnerable package look
/// clean.
fn coverage(parts: &[Part], manifest: &Manifest) -> BTreeMap<Scope, Timestamp> {
    let mut coverage: BTreeMap<Scope, Timestamp> = BTreeMap::new();
    for part in parts {
        let Some(input) = manifest.input(&part.driver, &part.document) else { continue };
        for count in part.scopes.iter().filter(|count| count.covered) {
            let time = coverage.entry(count.scope.clone()).or_insert(input.fetched);
            *time = input.fetched.min(*time);
        }
    }
    coverage.retain(|scope, _| manifest.pending_feed(scope).is_none());
    coverage
}
