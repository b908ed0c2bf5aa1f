//! An immutable segment file. It has three parts:
//!
//! - The postings of each term: length, CRC-32 and bytes.
//! - The footer: an FST from term to offset, the documents (key and number), and the segments that
//!   this segment replaces.
//! - A 40-byte trailer: the footer's offset, the lengths of its parts, its CRC-32, the version and
//!   a magic number.
//!
//! Files are not synced. Damage from a power failure is detected, and the data is rebuilt.

use crate::Error;
use crate::index::Key;
use crate::limits::BLOCK_BYTES_MAX;
use crate::postings::Postings;
use fst::{IntoStreamer, Map, MapBuilder, Streamer};
use roaring::RoaringBitmap;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MARK: &[u8; 8] = b"kedgeidx";
/// Increment on any format change. Older files are dropped and rebuilt.
const VERSION: u32 = 1;
const END_BYTES: usize = 40;
const DOCUMENT_BYTES: usize = 36;

/// An open segment. Only the terms and document numbers are held in memory.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    pub(crate) documents: RoaringBitmap,
    file: File,
    terms: Map<Vec<u8>>,
}

/// A segment with the metadata from its footer.
pub(crate) struct OpenedSegment {
    pub(crate) segment: Segment,
    pub(crate) documents: Vec<(Key, u32)>,
    pub(crate) replaces: Vec<u64>,
}

pub(crate) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:016x}.idx"))
}

/// Returns the segment number in a file name, or `None` for other files.
pub(crate) fn number(path: &Path) -> Option<u64> {
    let name = path.file_name()?.to_str()?.strip_suffix(".idx")?;
    u64::from_str_radix(name, 16).ok()
}

fn failed(path: &Path) -> impl Fn(std::io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { path: path.clone(), source }
}

/// Splits off the first `N` bytes.
fn split<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*taken)
}

impl Segment {
    pub(crate) fn open(path: &Path) -> Result<OpenedSegment, Error> {
        let damaged = || Error::Damaged { path: path.to_owned() };
        let number = number(path).ok_or_else(damaged)?;
        let file = File::open(path).map_err(failed(path))?;
        let bytes = file.metadata().map_err(failed(path))?.len();
        let end_at = bytes.checked_sub(END_BYTES as u64).ok_or_else(damaged)?;
        let mut end = [0; END_BYTES];
        file.read_exact_at(&mut end, end_at).map_err(failed(path))?;
        let end = Trailer::read(&end).ok_or_else(damaged)?;
        let length = end_at.checked_sub(end.foot_at).ok_or_else(damaged)?;
        let length = usize::try_from(length).ok().filter(|length| *length <= BLOCK_BYTES_MAX);
        let mut foot = vec![0; length.ok_or_else(damaged)?];
        file.read_exact_at(&mut foot, end.foot_at).map_err(failed(path))?;
        if crc32fast::hash(&foot) != end.crc {
            return Err(damaged());
        }
        let (terms, documents, replaces) = end.parts(&foot).ok_or_else(damaged)?;
        let terms = Map::new(terms).map_err(|_| damaged())?;
        let numbers = documents.iter().map(|(_, number)| *number).collect();
        let path = path.to_owned();
        let segment = Self { number, path, bytes, documents: numbers, file, terms };
        Ok(OpenedSegment { segment, documents, replaces })
    }

    /// Returns the postings of a term in this segment.
    pub(crate) fn get(&self, term: &str) -> Result<Postings, Error> {
        self.terms.get(term).map_or_else(|| Ok(Postings::default()), |place| self.read(place))
    }

    fn read(&self, place: u64) -> Result<Postings, Error> {
        let damaged = || Error::Damaged { path: self.path.clone() };
        let mut head = [0; 8];
        self.file.read_exact_at(&mut head, place).map_err(failed(&self.path))?;
        let mut rest = head.as_slice();
        let length = split(&mut rest).map(u32::from_le_bytes).ok_or_else(damaged)?;
        let crc = split(&mut rest).map(u32::from_le_bytes).ok_or_else(damaged)?;
        let is_inside = place.saturating_add(8 + u64::from(length)) <= self.bytes;
        let length = usize::try_from(length).ok().filter(|l| is_inside && *l <= BLOCK_BYTES_MAX);
        let mut bytes = vec![0; length.ok_or_else(damaged)?];
        self.file.read_exact_at(&mut bytes, place + 8).map_err(failed(&self.path))?;
        if crc32fast::hash(&bytes) != crc {
            return Err(damaged());
        }
        Postings::decode(&bytes).ok_or_else(damaged)
    }

    /// Returns up to `limit` terms that start with `prefix` and come after `after`.
    pub(crate) fn terms(&self, prefix: &str, after: &str, limit: usize) -> Vec<String> {
        let mut found = self.terms.range().ge(prefix.max(after)).into_stream();
        let mut terms = Vec::new();
        while let Some((term, _)) = found.next() {
            let Ok(term) = std::str::from_utf8(term) else { continue };
            if terms.len() == limit || !term.starts_with(prefix) {
                break;
            }
            if term > after {
                terms.push(term.to_owned());
            }
        }
        terms
    }
}

/// Calls `each` with every row of a segment and its documents.
pub(crate) fn rows(
    segment: &Segment,
    mut each: impl FnMut(&[u8], &[u8], RoaringBitmap),
) -> Result<(), Error> {
    let mut terms = segment.terms.stream();
    while let Some((term, place)) = terms.next() {
        for (row, documents) in segment.read(place)?.rows {
            each(term, &row, documents);
        }
    }
    Ok(())
}

/// Calls `each` with every term of the segments and its merged postings.
pub(crate) fn union(
    segments: &[Arc<Segment>],
    mut each: impl FnMut(&str, Postings) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut all = fst::map::OpBuilder::new();
    for segment in segments {
        all.push(&segment.terms);
    }
    let mut all = all.union();
    while let Some((term, places)) = all.next() {
        let mut postings = Postings::default();
        for place in places {
            postings.add(segments[place.index].read(place.value)?);
        }
        if let Ok(term) = std::str::from_utf8(term) {
            each(term, postings)?;
        }
    }
    Ok(())
}

/// The trailer of a segment.
struct Trailer {
    foot_at: u64,
    terms_bytes: u64,
    document_count: u32,
    replaced_count: u32,
    crc: u32,
}

type Parts = (Vec<u8>, Vec<(Key, u32)>, Vec<u64>);

impl Trailer {
    fn read(mut bytes: &[u8]) -> Option<Self> {
        let end = Self {
            foot_at: split(&mut bytes).map(u64::from_le_bytes)?,
            terms_bytes: split(&mut bytes).map(u64::from_le_bytes)?,
            document_count: split(&mut bytes).map(u32::from_le_bytes)?,
            replaced_count: split(&mut bytes).map(u32::from_le_bytes)?,
            crc: split(&mut bytes).map(u32::from_le_bytes)?,
        };
        let version = split(&mut bytes).map(u32::from_le_bytes)?;
        (version == VERSION && bytes == MARK).then_some(end)
    }

    fn write(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(END_BYTES);
        bytes.extend(self.foot_at.to_le_bytes());
        bytes.extend(self.terms_bytes.to_le_bytes());
        for number in [self.document_count, self.replaced_count, self.crc, VERSION] {
            bytes.extend(number.to_le_bytes());
        }
        bytes.extend(MARK);
        bytes
    }

    /// Parses the footer.
    fn parts(&self, foot: &[u8]) -> Option<Parts> {
        let (terms, mut rest) = foot.split_at_checked(usize::try_from(self.terms_bytes).ok()?)?;
        let count = self.document_count as usize;
        if rest.len() != count * DOCUMENT_BYTES + self.replaced_count as usize * 8 {
            return None;
        }
        let document =
            |_| Some((split::<32>(&mut rest)?, split(&mut rest).map(u32::from_le_bytes)?));
        let documents = (0..count).map(document).collect::<Option<Vec<_>>>()?;
        let replaces = (0..self.replaced_count).map(|_| split(&mut rest).map(u64::from_le_bytes));
        Some((terms.to_vec(), documents, replaces.collect::<Option<Vec<_>>>()?))
    }
}

/// Writes a segment. Add terms in sorted order, then call [`Writer::finish`].
pub(crate) struct Writer {
    dir: PathBuf,
    number: u64,
    temporary: PathBuf,
    file: BufWriter<File>,
    terms: MapBuilder<Vec<u8>>,
    at: u64,
}

impl Writer {
    pub(crate) fn create(dir: &Path, number: u64) -> Result<Self, Error> {
        let temporary = dir.join(format!("tmp-{number:016x}"));
        let file = BufWriter::new(File::create(&temporary).map_err(failed(&temporary))?);
        let terms = MapBuilder::memory();
        Ok(Self { dir: dir.to_owned(), number, temporary, file, terms, at: 0 })
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.at += bytes.len() as u64;
        self.file.write_all(bytes).map_err(failed(&self.temporary))
    }

    /// Writes the postings of a term, unless they are empty.
    pub(crate) fn add(&mut self, term: &str, mut postings: Postings) -> Result<(), Error> {
        if postings.is_empty() {
            return Ok(());
        }
        let place = self.at;
        let bytes = postings.encode().map_err(failed(&self.temporary))?;
        let length = u32::try_from(bytes.len()).ok().filter(|l| *l as usize <= BLOCK_BYTES_MAX);
        let large =
            || std::io::Error::other(format!("the postings of {term} exceed the limit of 512 MiB"));
        let length = length.ok_or_else(large).map_err(failed(&self.temporary))?;
        self.put(&length.to_le_bytes())?;
        self.put(&crc32fast::hash(&bytes).to_le_bytes())?;
        self.put(&bytes)?;
        let inserted = self.terms.insert(term, place);
        inserted.map_err(std::io::Error::other).map_err(failed(&self.temporary))
    }

    /// Renames the file into place and opens it.
    pub(crate) fn finish(
        mut self,
        documents: &[(Key, u32)],
        replaces: &[u64],
    ) -> Result<Segment, Error> {
        let terms = std::mem::replace(&mut self.terms, MapBuilder::memory()).into_inner();
        let mut foot = terms.map_err(std::io::Error::other).map_err(failed(&self.temporary))?;
        let terms_bytes = foot.len() as u64;
        for (key, number) in documents {
            foot.extend(key);
            foot.extend(number.to_le_bytes());
        }
        replaces.iter().for_each(|number| foot.extend(number.to_le_bytes()));
        let end = Trailer {
            foot_at: self.at,
            terms_bytes,
            document_count: u32::try_from(documents.len()).unwrap_or(u32::MAX),
            replaced_count: u32::try_from(replaces.len()).unwrap_or(u32::MAX),
            crc: crc32fast::hash(&foot),
        };
        self.put(&foot)?;
        self.put(&end.write())?;
        self.file.flush().map_err(failed(&self.temporary))?;
        let path = path(&self.dir, self.number);
        fs::rename(&self.temporary, &path).map_err(failed(&path))?;
        Ok(Segment::open(&path)?.segment)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // After a successful `finish`, the temporary file no longer exists.
        let _ = fs::remove_file(&self.temporary);
    }
}
