//! Builds segment files. All functions in this module block.

use super::SyncError;
use crate::cache::{DriverCache, digest_of};
use crate::content::{Base, Content, id_of};
use crate::early::ParsedArchive;
use crate::file::{open_segment, segment_name};
use crate::guard::{check_copy, check_shrinkage, guarded};
use crate::options::Options;
use crate::outcome::DocumentState;
use crate::threads::SpareCores;
use kedge_artifact::advisory::Scope;
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{
    BuildError, Dataset, DatasetError, Entry, GenerationBuilder, InputManifest, NORMALIZER_VERSION,
    Origin, PartBuilder, RETIRED,
};
use kedge_feeds::source::{Format, NVD_LOOKUPS};
use kedge_feeds::{Item, Report, Source, parse, parse_changes, parse_on};
use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tempfile::NamedTempFile;

type Out<'a> = BufWriter<&'a mut File>;

/// The work of turning one document into a segment.
pub(super) struct Job {
    pub(super) source: &'static Source,
    pub(super) document: String,
    pub(super) location: String,
    pub(super) content: Content,
    pub(super) old: Option<Entry>,
    pub(super) cache: DriverCache,
    pub(super) options: Options,
    pub(super) is_stopped: Arc<AtomicBool>,
}

/// A document that is ready for the generation.
pub(super) struct BuiltSegment {
    pub(super) entry: Entry,
    pub(super) state: DocumentState,
    pub(super) problems: Vec<Problem>,
}

/// The parsed records of a job.
struct ParsedDocument {
    part: PartBuilder,
    /// Uppercase IDs of the outdated records in the base.
    removed: HashSet<String>,
    report: Report,
}

impl Job {
    /// Returns the old entry if the document needs no parsing.
    pub(super) fn unchanged(&self) -> Option<&Entry> {
        let Content { base, digest, changes, removed, .. } = &self.content;
        self.old.as_ref().filter(|old| match base {
            Base::Body => old.input.digest == *digest && old.input.normalizer == NORMALIZER_VERSION,
            Base::Segment => changes.is_none() && removed.is_empty(),
            Base::Download { .. } | Base::Copied(_) | Base::Empty => false,
        })
    }

    /// Builds the segment, or returns why the document is unusable.
    pub(super) fn run(mut self) -> Result<Result<BuiltSegment, String>, SyncError> {
        if let Some(old) = self.unchanged() {
            let (entry, state) = (self.refreshed(old), DocumentState::Unchanged);
            return Ok(Ok(BuiltSegment { entry, state, problems: Vec::new() }));
        }

        let early = self.content.parsed.take();
        let built = match guarded(|| self.parse(early)).flatten() {
            Ok(parsed) => self.build(parsed)?,
            Err(reason) => Err(reason),
        };
        let cleaned = match &self.content.base {
            // Keep the download, so that the next sync can continue with it.
            _ if self.is_stopped.load(Ordering::Relaxed) => Ok(()),
            Base::Download { key, .. } => self.cache.end_partial(key),
            Base::Copied(files) => {
                files.iter().try_for_each(|file| self.cache.end_partial(&file.key))
            }
            // Force an unconditional download next time, because a truncated response can have a
            // valid `ETag` or `Last-Modified` header.
            Base::Body if built.is_err() => self.cache.invalidate(&self.content.digest),
            Base::Body | Base::Segment | Base::Empty => Ok(()),
        };
        if let Err(error) = cleaned {
            tracing::warn!(%error, feed = self.source.name, "failed to delete a cached document");
        }
        Ok(built)
    }

    fn origin(&self) -> Origin {
        Origin {
            location: self.location.clone(),
            fetched: self.content.current_at.unwrap_or(self.options.now).min(self.options.now),
            bytes: self.content.bytes,
            digest: self.content.digest.clone(),
            changed_until: self.content.changed_until,
            ..Origin::of_segment(self.source.name, &self.document)
        }
    }

    /// Returns the old segment with this fetch as its origin.
    fn refreshed(&self, old: &Entry) -> Entry {
        let Origin { location, fetched, bytes, digest, changed_until, .. } = self.origin();
        let modified = old.input.modified.or(Some(self.modified()));
        let input = InputManifest {
            location,
            fetched,
            bytes,
            digest,
            changed_until,
            modified,
            ..old.input.clone()
        };
        Entry { input, ..old.clone() }
    }

    /// Returns when the content changed. Parsing it again after an upgrade is not a change.
    fn modified(&self) -> Timestamp {
        let same = self.old.as_ref().filter(|old| old.input.digest == self.content.digest);
        let known =
            same.filter(|_| self.content.base == Base::Body).and_then(|old| old.input.modified);

        known.or(self.content.modified).or(self.content.changed_until).unwrap_or(self.options.now)
    }

    fn input(&self, file: io::Result<File>) -> Result<BufReader<StoppableFile<'_>>, String> {
        let file = file.map_err(|error| error.to_string())?;
        Ok(BufReader::with_capacity(64 << 10, StoppableFile { file, is_stopped: &self.is_stopped }))
    }

    fn parse(&self, early: Option<Box<ParsedArchive>>) -> Result<ParsedDocument, String> {
        let (source, content) = (self.source, &self.content);
        let (mut part, early_report) = match early {
            Some(archive) => (archive.part, Some(archive.report)),
            None => (PartBuilder::new(Origin::of_segment(source.name, &self.document)), None),
        };

        let mut removed: HashSet<String> = content.removed.iter().cloned().collect();
        let mut report = Report::default();
        if let Some(changes) = &content.changes {
            // NVD's changes are an archive of API responses, not a feed file.
            let document = if source.format == Format::Nvd { "" } else { &self.document };
            let mut add = |item: Item| {
                removed.extend(id_of(&item));
                part.add(item);
            };
            let parsed =
                parse_changes(source, document, &mut self.input(File::open(changes))?, &mut add);
            report = parsed.map_err(|error| error.to_string())?;
        }

        if let Some(whole) = early_report {
            add_report(&mut report, whole);
            return Ok(ParsedDocument { part, removed, report });
        }

        let files = match &content.base {
            Base::Body => vec![(self.cache.open_body(&content.digest), None)],
            Base::Download { path, .. } => vec![(File::open(path), None)],
            Base::Copied(files) => {
                files.iter().map(|it| (File::open(&it.path), Some(&*it.sha256))).collect()
            }
            Base::Segment | Base::Empty => Vec::new(),
        };
        let mut add = |item: Item| {
            if removed.is_empty() || id_of(&item).is_none_or(|id| !removed.contains(&id)) {
                part.add(item);
            }
        };

        for (file, checksum) in files {
            // A full sync keeps the cores busy with other documents, but a scan waits for this one.
            let mut input = self.input(file)?;
            let parsed = if self.options.scopes.is_some() {
                parse_on(&SpareCores, source, &self.document, &mut input, &mut add)
            } else {
                parse(source, &self.document, &mut input, &mut add)
            };

            let whole = parsed.map_err(|error| error.to_string())?;
            if let Some(checksum) = checksum {
                check_copy(whole.copy.as_ref(), checksum, content.changed_until)?;
            }

            add_report(&mut report, whole);
        }
        Ok(ParsedDocument { part, removed, report })
    }

    fn build(&self, parsed: ParsedDocument) -> Result<Result<BuiltSegment, String>, SyncError> {
        let ParsedDocument { part, removed, report } = parsed;
        let base = self.old.clone().filter(|_| self.content.base == Base::Segment);
        let base = base.map(|old| Dataset::assemble(vec![old], Vec::new(), Timestamp(0)));
        let (base, skipped) = (base.transpose()?, report.skipped as u64);
        let written = write(&self.options.output, |out| {
            let mut builder = GenerationBuilder::new(out)?;
            if self.options.is_for_scan() {
                builder.compress_quickly();
            }

            match &base {
                Some(base) => builder.commit_update(base, part, &removed, skipped)?,
                None => builder.commit(part, skipped)?,
            };
            builder.finish_segment()
        });
        let (file, entry) = match written {
            Ok(file) => open(file, &self.origin())?,
            Err(SyncError::Build(error @ (BuildError::Record { .. } | BuildError::Encode(_)))) => {
                return Ok(Err(error.to_string()));
            }
            Err(error) => return Err(error),
        };
        let (before, after) = self.sizes(&entry);
        if let Some(reason) = check_shrinkage(before, after, self.options.force_shrink) {
            return Ok(Err(reason));
        }
        let (mut entry, state) = match &self.old {
            Some(old) if old.input.segment == entry.input.segment => {
                (self.refreshed(old), DocumentState::Unchanged)
            }
            Some(_) | None => (keep(file, entry, &self.options.output)?, DocumentState::Updated),
        };

        entry.input.modified.get_or_insert_with(|| self.modified());

        let earlier = self.old.as_ref().filter(|old| old.input.normalizer == NORMALIZER_VERSION);
        let earlier = earlier.map(|old| old.input.statements.clone()).unwrap_or_default();
        entry.input.statements = match base {
            Some(_) => earlier.extended_by(&report.statements, self.options.now),
            None => earlier.replaced_by(report.statements, self.options.now),
        };
        Ok(Ok(BuiltSegment { entry, state, problems: report.problems }))
    }

    /// Returns the document's old and new size, in records. For Fedora, it counts only the rows of
    /// the current releases, because a full download contains only those releases. The rows of
    /// ended releases are kept separately as retired rows.
    fn sizes(&self, new: &Entry) -> (u64, u64) {
        // Lookups start over after an upgrade.
        let old = self.old.as_ref().filter(|_| self.document != NVD_LOOKUPS);
        let Some(old) = old else { return (0, new.input.records) };
        let parts = old.segment.part().zip(new.segment.part());
        match parts.filter(|_| self.source.format == Format::Bodhi && new.input.records > 0) {
            Some((old, new)) => {
                let kept = old.scopes.iter();
                let kept = kept.filter(|old| new.scopes.iter().any(|new| new.scope == old.scope));
                (kept.map(|count| count.rows).sum(), new.rows)
            }
            None => (old.input.records, new.input.records),
        }
    }
}

fn add_report(sum: &mut Report, mut report: Report) {
    sum.skipped += report.skipped;
    sum.statements.add(&report.statements);
    sum.problems.append(&mut report.problems);
}

/// A file that fails to read once the sync has stopped. A parser may otherwise run for minutes.
struct StoppableFile<'a> {
    file: File,
    is_stopped: &'a AtomicBool,
}

impl Read for StoppableFile<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.is_stopped.load(Ordering::Relaxed) {
            true => Err(io::Error::other("the sync was stopped")),
            false => self.file.read(buffer),
        }
    }
}

impl Seek for StoppableFile<'_> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> SyncError + '_ {
    move |source| SyncError::Output { path: path.to_owned(), source }
}

/// Writes a temporary file in `directory`.
fn write(
    directory: &Path,
    fill: impl for<'a> FnOnce(Out<'a>) -> Result<Out<'a>, BuildError>,
) -> Result<NamedTempFile, SyncError> {
    std::fs::create_dir_all(directory).map_err(at(directory))?;
    let file = crate::draft::builder(crate::Draft::READABLE).tempfile_in(directory);
    let mut file = file.map_err(at(directory))?;
    fill(BufWriter::with_capacity(256 << 10, file.as_file_mut()))?;
    Ok(file)
}

fn open(file: NamedTempFile, origin: &Origin) -> Result<(NamedTempFile, Entry), SyncError> {
    let (digest, bytes) = digest_of(file.path()).map_err(at(file.path()))?;
    let digest = format!("sha256:{digest}").parse().map_err(io::Error::other);
    let digest = digest.map_err(at(file.path()))?;
    let segment = Arc::new(open_segment(file.path())?);
    let part = segment.part().ok_or(DatasetError::NotADataset)?;
    let input =
        InputManifest { segment: Some(segment.describe(digest, bytes)), ..origin.input(part) };
    Ok((file, Entry { driver: origin.driver.clone(), input, segment }))
}

/// Syncs the file to disk and names it by its digest.
fn keep(file: NamedTempFile, entry: Entry, directory: &Path) -> Result<Entry, SyncError> {
    let name = entry.input.segment.as_ref().map(segment_name).unwrap_or_default();
    file.as_file().sync_all().map_err(at(directory))?;
    file.persist(directory.join(name)).map_err(|error| at(directory)(error.error))?;
    Ok(entry)
}

/// Returns the segments of a generation. A single-file generation is verified and split.
pub(crate) fn of_generation(
    dataset: &Dataset,
    directory: &Path,
) -> Result<Result<Vec<Entry>, DatasetError>, SyncError> {
    if dataset.manifest().has_segments() {
        return Ok(Ok(dataset.entries().collect()));
    }
    if let Err(damage) = dataset.verify() {
        return Ok(Err(damage));
    }
    let mut entries = Vec::new();
    for (driver, input) in dataset.manifest().inputs() {
        let Some(part) = dataset.part(driver, &input.document) else { continue };
        let file = write(directory, |out| dataset.write_segment(part, out))?;
        let (file, entry) = open(file, &Origin::of(driver, input))?;
        entries.push(keep(file, entry, directory)?);
    }
    Ok(Ok(entries))
}

/// Adds to a feed's entries the rows of releases that its documents have dropped.
pub(super) fn with_retired(
    mut entries: Vec<Entry>,
    old: Vec<Entry>,
    directory: &Path,
) -> Result<Vec<Entry>, SyncError> {
    let scopes = |entry: &Entry| -> Vec<Scope> {
        let counts = entry.segment.part().into_iter().flat_map(|part| &part.scopes);
        counts.map(|count| count.scope.clone()).collect()
    };
    let is_retired = |entry: &Entry| entry.input.document.ends_with(RETIRED);
    let current = entries.iter().filter(|entry| !is_retired(entry)).flat_map(scopes);
    let current: BTreeSet<Scope> = current.collect();
    // Detects that a document has dropped a release, or that a retired release has returned.
    let has_moved =
        |entry: &&Entry| scopes(entry).iter().any(|it| current.contains(it) == is_retired(entry));
    let moved = old.iter().filter(has_moved).map(|entry| {
        (entry.driver.clone(), entry.input.document.trim_end_matches(RETIRED).to_owned())
    });
    let moved: BTreeSet<(String, String)> = moved.collect();
    let previous = Dataset::assemble(old, Vec::new(), Timestamp(0))?;
    for (driver, document) in moved {
        entries.retain(|entry| entry.input.document != format!("{document}{RETIRED}"));
        let Some((rows, origin)) = previous.retired_rows(&driver, &document, &current)? else {
            continue;
        };
        let file = write(directory, |out| {
            let mut builder = GenerationBuilder::new(out)?;
            builder.commit(rows, 0)?;
            builder.finish_segment()
        })?;
        let (file, entry) = open(file, &origin)?;
        entries.push(keep(file, entry, directory)?);
    }
    Ok(entries)
}
