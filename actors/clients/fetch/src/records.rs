//! Writes records in a canonical archive format: zstd-compressed tar, sorted by name, without
//! timestamps or owners. Equal records produce equal bytes, parsers see a single document, and an
//! archive can be updated in one pass.
//!
//! Memory is bounded: records that do not fit are sorted in *runs* in the scratch directory.

use crate::cache::DriverCache;
use crate::limits::{RECORDS_BYTES, RUNS, SORT_BYTES};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

/// zstd level for archives. Level 3 is three times as fast as level 9, and compresses about a tenth
/// less.
const LEVEL: i32 = 3;

/// zstd level for runs, which exist only for minutes.
const RUN_LEVEL: i32 = 1;

/// Name and bytes of a record.
type Record = (String, Vec<u8>);

/// Writes an archive. Records must be added in name order.
pub(crate) struct Writer(tar::Builder<zstd::Encoder<'static, BufWriter<File>>>);

impl Writer {
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let mut out = zstd::Encoder::new(BufWriter::new(File::create(path)?), LEVEL)?;
        out.include_checksum(true)?;
        Ok(Self(tar::Builder::new(out)))
    }

    pub(crate) fn add(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(0);
        self.0.append_data(&mut header, name, bytes)
    }

    pub(crate) fn finish(self) -> io::Result<()> {
        self.0.into_inner()?.finish()?.flush()
    }
}

/// Sanitizes an untrusted record name by removing control characters and empty, `.` and `..`
/// segments.
pub(crate) fn record_name(raw: &str) -> String {
    let parts: Vec<&str> =
        raw.split(['/', '\\']).filter(|part| !matches!(*part, "" | "." | "..")).collect();
    parts.join("/").chars().filter(|c| !c.is_control()).collect()
}

/// Sorts records by name. For duplicate names, the later record wins.
pub(crate) struct Sorter {
    cache: DriverCache,
    waiting: BTreeMap<String, Vec<u8>>,
    waiting_bytes: usize,
    bytes: u64,
    runs: Vec<Run>,
}

impl Sorter {
    /// Creates a sorter that stores its runs in the scratch directory of `cache`.
    pub(crate) fn new(cache: &DriverCache) -> Self {
        let (waiting, runs) = (BTreeMap::new(), Vec::new());
        Self { cache: cache.clone(), waiting, waiting_bytes: 0, bytes: 0, runs }
    }

    pub(crate) fn add(&mut self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        let name = record_name(name);
        if name.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a record has no name"));
        }
        self.bytes += bytes.len() as u64;
        if self.bytes > RECORDS_BYTES {
            let what =
                format!("total size of the records exceeds the limit of {RECORDS_BYTES} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        self.waiting_bytes += name.len() + bytes.len();
        self.waiting.insert(name, bytes);
        if self.waiting_bytes > SORT_BYTES {
            self.spill()?;
        }
        Ok(())
    }

    /// Returns all records in order.
    pub(crate) fn finish(self) -> io::Result<SortedRecords> {
        let waiting = self.waiting.into_iter().map(Ok);
        SortedRecords::new(self.runs, Some(Box::new(waiting)))
    }

    /// Writes the buffered records to a run. They are appended to the last run if they sort after
    /// it, so already sorted input produces a single run.
    fn spill(&mut self) -> io::Result<()> {
        self.waiting_bytes = 0;
        let waiting = std::mem::take(&mut self.waiting);
        let Some(first) = waiting.keys().next() else { return Ok(()) };
        if self.runs.last().is_none_or(|run| run.last >= *first) {
            if self.runs.len() >= RUNS {
                let mut joined = Run::create(self.cache.scratch())?;
                let mut sorted = SortedRecords::new(std::mem::take(&mut self.runs), None)?;
                while let Some((name, bytes)) = sorted.next()? {
                    joined.add(name, &bytes)?;
                }
                self.runs.push(joined);
            }
            self.runs.push(Run::create(self.cache.scratch())?);
        }
        if let Some(run) = self.runs.last_mut() {
            for (name, bytes) in waiting {
                run.add(name, &bytes)?;
            }
        }
        Ok(())
    }
}

/// A file of sorted records, each stored as a length-prefixed name and length-prefixed content.
struct Run {
    path: PathBuf,
    out: zstd::Encoder<'static, BufWriter<File>>,
    last: String,
}

impl Run {
    fn create(path: PathBuf) -> io::Result<Self> {
        let out = zstd::Encoder::new(BufWriter::new(File::create(&path)?), RUN_LEVEL)?;
        Ok(Self { path, out, last: String::new() })
    }

    fn add(&mut self, name: String, bytes: &[u8]) -> io::Result<()> {
        for piece in [name.as_bytes(), bytes] {
            let length = u32::try_from(piece.len()).map_err(io::Error::other)?;
            self.out.write_all(&length.to_le_bytes())?;
            self.out.write_all(piece)?;
        }
        self.last = name;
        Ok(())
    }

    /// Opens the run for reading and unlinks its file.
    fn read(self) -> io::Result<impl Iterator<Item = io::Result<Record>> + Send> {
        self.out.finish()?.flush()?;
        let file = File::open(&self.path)?;
        std::fs::remove_file(&self.path)?;
        let mut input = zstd::Decoder::new(file)?;
        Ok(std::iter::from_fn(move || {
            let name = match piece(&mut input) {
                Ok(Some(name)) => name,
                Ok(None) => return None,
                Err(error) => return Some(Err(error)),
            };
            let cut = || io::Error::from(io::ErrorKind::UnexpectedEof);
            let bytes = piece(&mut input).and_then(|bytes| bytes.ok_or_else(cut));
            Some(bytes.map(|bytes| (String::from_utf8_lossy(&name).into_owned(), bytes)))
        }))
    }
}

/// Reads a length-prefixed byte string. Returns `None` at the end.
fn piece(input: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 4];
    match input.read_exact(&mut length) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    }
    let length = u64::from(u32::from_le_bytes(length));
    let mut bytes = Vec::new();
    if input.take(length).read_to_end(&mut bytes)? as u64 != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(bytes))
}

type Source = Box<dyn Iterator<Item = io::Result<Record>> + Send>;

/// Merges runs into a sequence of records with unique, sorted names.
pub(crate) struct SortedRecords {
    /// Later sources contain more recently added records.
    sources: Vec<(Option<Record>, Source)>,
}

impl SortedRecords {
    fn new(runs: Vec<Run>, last: Option<Source>) -> io::Result<Self> {
        let mut sources = Vec::new();
        for run in runs {
            let source: Source = Box::new(run.read()?);
            sources.push(source);
        }
        sources.extend(last);
        let begin = |mut source: Source| Ok((source.next().transpose()?, source));
        Ok(Self { sources: sources.into_iter().map(begin).collect::<io::Result<_>>()? })
    }

    pub(crate) fn next(&mut self) -> io::Result<Option<Record>> {
        let names = self.sources.iter().filter_map(|(head, _)| head.as_ref());
        let Some(first) = names.map(|(name, _)| name).min().cloned() else { return Ok(None) };
        let mut found = None;
        for (head, source) in &mut self.sources {
            if head.as_ref().is_some_and(|(name, _)| *name == first) {
                found = std::mem::replace(head, source.next().transpose()?);
            }
        }
        Ok(found)
    }
}

/// Merges the `old` archive with `fresh` records, which replace old records of the same name.
pub(crate) fn merge(old: Option<File>, mut fresh: SortedRecords, out: &Path) -> io::Result<()> {
    let mut writer = Writer::create(out)?;
    let mut add = |(name, bytes): Record| writer.add(&name, &bytes);
    let mut waiting = fresh.next()?;
    if let Some(old) = old {
        let mut archive = tar::Archive::new(zstd::Decoder::new(old)?);
        for entry in archive.entries()? {
            let mut entry = entry?;
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            while let Some(record) = waiting.take_if(|(fresh, _)| *fresh < name) {
                add(record)?;
                waiting = fresh.next()?;
            }
            if waiting.as_ref().is_none_or(|(fresh, _)| *fresh != name) {
                let mut bytes = Vec::new();
                entry.read_to_end(&mut bytes)?;
                add((name, bytes))?;
            }
        }
    }
    while let Some(record) = waiting {
        add(record)?;
        waiting = fresh.next()?;
    }
    writer.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::RawCache;
    use crate::fetcher_tests::records as names;

    #[test]
    fn any_order_gives_the_same_archive_and_later_records_win() {
        let dir = tempfile::tempdir().unwrap();
        let cache = RawCache::open(dir.path()).unwrap().driver("osv").unwrap();
        let record = |n: usize| (format!("{n:05}.json"), format!("{{\"n\":{n}}}").into_bytes());
        let write = |order: &mut dyn Iterator<Item = usize>, out: &str| {
            let mut sorter = Sorter::new(&cache);
            for n in order {
                let (name, bytes) = record(n);
                sorter.add(&name, b"old".to_vec()).unwrap();
                // Spill often, so that runs are created, extended and merged.
                if n % 3 == 0 {
                    sorter.spill().unwrap();
                }
                sorter.add(&name, bytes).unwrap();
            }
            let out = dir.path().join(out);
            merge(None, sorter.finish().unwrap(), &out).unwrap();
            std::fs::read(out).unwrap()
        };
        let sorted = write(&mut (0..1000), "a");
        assert_eq!(sorted, write(&mut (0..1000).rev(), "b"));
        assert_eq!(sorted, write(&mut (0..1000).map(|n| n * 379 % 1000), "c"));
        assert_eq!(names(&dir.path().join("a")).len(), 1000);
    }

    #[test]
    fn an_archive_is_brought_up_to_date() {
        let dir = tempfile::tempdir().unwrap();
        let cache = RawCache::open(dir.path()).unwrap().driver("osv").unwrap();
        let sorted = |records: &[(&str, &str)]| {
            let mut sorter = Sorter::new(&cache);
            for (name, text) in records {
                sorter.add(name, text.as_bytes().to_vec()).unwrap();
            }
            sorter.finish().unwrap()
        };
        let (one, two) = (dir.path().join("one"), dir.path().join("two"));
        merge(None, sorted(&[("b.json", "1"), ("../d.json", "1"), ("f.json", "1")]), &one).unwrap();
        let fresh = sorted(&[("a.json", "2"), ("d.json", "2"), ("g.json", "2")]);
        merge(Some(File::open(&one).unwrap()), fresh, &two).unwrap();
        let found = names(&two);
        let found: Vec<(&str, &str)> = found.iter().map(|(n, t)| (&**n, &**t)).collect();
        assert_eq!(
            found,
            [("a.json", "2"), ("b.json", "1"), ("d.json", "2"), ("f.json", "1"), ("g.json", "2")]
        );
    }
}
