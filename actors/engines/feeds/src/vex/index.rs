//! An index of a parsed VEX document, which finds the statements about one vulnerability without
//! reading the rest. It is about a twentieth of the document's size.
//!
//! ```text
//! header   magic, version
//! blocks   statements grouped by vulnerability, as JSON in zstd; each block has a
//!          string table, to which its statements refer by position
//! table    sorted (key, offset, length) for each vulnerability ID and each block with it
//! summary  JSON
//! tail     length of the table, length of the summary
//! ```
//!
//! Numbers are little-endian. The index is derived data and may be deleted. The code that stores it
//! is responsible for checking its integrity.

use super::blocks::{Block, BlockCache, Row};
use super::summary::{NameKind, Summary, UnusableReason, UnusableStatementGroup, short_name};
use super::{Error, Links, Statement, read_each};
use crate::limits::{VEX_STATEMENTS, VEX_STATEMENTS_PER_VULNERABILITY};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{StatementError, StatementSource};
use kedge_sha256::Sha256;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// Version of the parser and the index format. Increment it when either changes, so that documents
/// are indexed again.
pub const INDEX_VERSION: u32 = 4;

const MAGIC: [u8; 8] = *b"KEDGEVEX";
const HEADER_BYTES: usize = 12;
const ROW_BYTES: usize = 20;
const TAIL_BYTES: usize = 16;
const LEVEL: i32 = 3;

/// A block is closed at this many statements, unless more follow for the same vulnerability.
const BLOCK_STATEMENTS: usize = 64;
/// Hard limits on a block's statements and string bytes, because a block is decompressed as a
/// whole.
const BLOCK_STATEMENTS_MAX: usize = 4_096;
const BLOCK_BYTES_MAX: usize = 1 << 20;

/// A table of interned strings.
#[derive(Default)]
struct Texts {
    numbers: HashMap<Arc<str>, u32>,
    all: Vec<Arc<str>>,
}

impl Texts {
    fn number(&mut self, text: String) -> u32 {
        if let Some(number) = self.numbers.get(text.as_str()) {
            return *number;
        }
        let number = u32::try_from(self.all.len()).unwrap_or(u32::MAX);
        let text: Arc<str> = text.into();
        self.all.push(Arc::clone(&text));
        self.numbers.insert(text, number);
        number
    }

    fn numbers(&mut self, texts: Vec<String>) -> Vec<u32> {
        texts.into_iter().map(|text| self.number(text)).collect()
    }
}

/// Collects the statements of a document.
#[derive(Default)]
struct Builder {
    texts: Texts,
    rows: Vec<Row>,
    summary: Summary,
    misfits: BTreeMap<UnusableReason, (u64, u32)>,
    fits: HashMap<u32, NameKind>,
    first_image: Option<String>,
}

impl Builder {
    fn add(&mut self, statement: Statement, statements_max: usize) -> Result<(), Error> {
        self.summary.statement_count += 1;
        if self.summary.statement_count > statements_max as u64 {
            return Err(Error::Limit { name: "number of statements", limit: statements_max });
        }
        if self.summary.author.is_empty() {
            self.summary.author.clone_from(&statement.author);
        }
        if !self.summary.names_several_images {
            let mut images = statement.products.iter().filter_map(|product| short_name(product));
            self.summary.names_several_images =
                images.any(|name| *self.first_image.get_or_insert_with(|| name.clone()) != name);
        }
        let Statement { justification, text, author, document, at, .. } = statement;
        let row = Row {
            vulnerabilities: self.texts.numbers(statement.vulnerabilities),
            products: self.texts.numbers(statement.products),
            subcomponents: self.texts.numbers(statement.subcomponents),
            status: statement.status,
            texts: [justification, text, author, document].map(|text| self.texts.number(text)),
            at: at.map(|at| at.0),
        };
        match self.unusable_reason(&row) {
            None => {
                self.summary.usable_count += 1;
                self.rows.push(row);
            }
            // The statement can never apply, so it is counted but not stored.
            Some((misfit, name)) => self.misfits.entry(misfit).or_insert((0, name)).0 += 1,
        }
        Ok(())
    }

    /// If a statement can never apply, returns the reason and the offending name.
    fn unusable_reason(&mut self, row: &Row) -> Option<(UnusableReason, u32)> {
        let (texts, fits) = (&self.texts, &mut self.fits);
        let mut fit = |name: u32| {
            *fits.entry(name).or_insert_with(|| NameKind::of(&texts.all[name as usize]))
        };
        let mut unusable = |names: &[u32], is_part: bool| {
            let mut first = None;
            for name in names {
                match fit(*name) {
                    NameKind::None(misfit) => first = first.or(Some((misfit, *name))),
                    // A subcomponent must be a package. Digests are only compared with images.
                    NameKind::Digest if is_part => {
                        first = first.or(Some((UnusableReason::NoPackageUrl, *name)));
                    }
                    NameKind::Repository => {
                        self.summary.names_repositories |= !is_part;
                        return None;
                    }
                    NameKind::Package | NameKind::Digest => return None,
                }
            }
            first
        };
        unusable(&row.products, false).or_else(|| unusable(&row.subcomponents, true))
    }

    fn finish(mut self) -> Result<(Vec<u8>, Summary), Error> {
        let texts = std::mem::take(&mut self.texts.all);
        let example = |name: u32| texts[name as usize].chars().take(200).collect();
        let unusable = std::mem::take(&mut self.misfits).into_iter();
        self.summary.unusable = unusable
            .map(|(reason, (count, name))| UnusableStatementGroup {
                reason,
                count,
                example: example(name),
            })
            .collect();
        self.rows.sort_by(|a, b| a.vulnerabilities.cmp(&b.vulnerabilities));
        let mut writer = Writer::new(&texts);
        let mut rows = self.rows.into_iter().peekable();
        while let Some(row) = rows.next() {
            let same = rows.peek().is_some_and(|next| next.vulnerabilities == row.vulnerabilities);
            writer.add(row);
            if writer.is_full(same) {
                writer.close()?;
            }
        }
        writer.close()?;
        let bytes = writer.finish(&self.summary)?;
        Ok((bytes, self.summary))
    }
}

struct Writer<'a> {
    all: &'a [Arc<str>],
    bytes: Vec<u8>,
    table: Vec<(u64, u64, u32)>,
    block: Block,
    /// Maps indexes in the document's string table to indexes in the block's.
    places: HashMap<u32, u32>,
    text_bytes: usize,
}

impl<'a> Writer<'a> {
    fn new(all: &'a [Arc<str>]) -> Self {
        let bytes = [&MAGIC[..], &INDEX_VERSION.to_le_bytes()].concat();
        let (table, block, places) = Default::default();
        Self { all, bytes, table, block, places, text_bytes: 0 }
    }

    fn place(&mut self, number: u32) -> u32 {
        let (texts, all, bytes) = (&mut self.block.texts, self.all, &mut self.text_bytes);
        *self.places.entry(number).or_insert_with(|| {
            let text = &all[number as usize];
            *bytes += text.len();
            texts.push((**text).to_owned());
            texts.len() as u32 - 1
        })
    }

    fn add(&mut self, mut row: Row) {
        for names in [&mut row.vulnerabilities, &mut row.products, &mut row.subcomponents] {
            names.iter_mut().for_each(|name| *name = self.place(*name));
        }
        row.texts = row.texts.map(|text| self.place(text));
        self.block.rows.push(row);
    }

    fn is_full(&self, same_follows: bool) -> bool {
        let rows = self.block.rows.len();
        (rows >= BLOCK_STATEMENTS && !same_follows)
            || rows >= BLOCK_STATEMENTS_MAX
            || self.text_bytes >= BLOCK_BYTES_MAX
    }

    fn close(&mut self) -> Result<(), Error> {
        let block = std::mem::take(&mut self.block);
        self.places.clear();
        self.text_bytes = 0;
        if block.rows.is_empty() {
            return Ok(());
        }
        let packed = zstd::bulk::compress(&serde_json::to_vec(&block)?, LEVEL)?;
        let (offset, length) = (self.bytes.len() as u64, packed.len() as u32);
        let ids = block.rows.iter().flat_map(|row| &row.vulnerabilities);
        let mut keys: Vec<u64> = ids.map(|id| key(&block.texts[*id as usize])).collect();
        keys.sort_unstable();
        keys.dedup();
        self.table.extend(keys.into_iter().map(|key| (key, offset, length)));
        self.bytes.extend(packed);
        Ok(())
    }

    fn finish(mut self, summary: &Summary) -> Result<Vec<u8>, Error> {
        self.table.sort_unstable();
        let table_bytes = (self.table.len() * ROW_BYTES) as u64;
        for (key, offset, length) in self.table {
            self.bytes.extend(key.to_le_bytes());
            self.bytes.extend(offset.to_le_bytes());
            self.bytes.extend(length.to_le_bytes());
        }
        let summary = serde_json::to_vec(summary)?;
        self.bytes.extend(&summary);
        self.bytes.extend(table_bytes.to_le_bytes());
        self.bytes.extend((summary.len() as u64).to_le_bytes());
        self.bytes.shrink_to_fit();
        Ok(self.bytes)
    }
}

/// Hashes a vulnerability ID, ignoring case. Keys can collide, so lookups compare the IDs in the
/// block.
fn key(id: &str) -> u64 {
    let digest = Sha256::digest(id.to_ascii_uppercase().as_bytes());
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&digest[..8]);
    u64::from_le_bytes(bytes)
}

/// An indexed VEX document.
#[derive(Clone)]
pub struct Index {
    bytes: Vec<u8>,
    decoded: Arc<BlockCache>,
    table: Range<usize>,
    summary: Summary,
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index").field("summary", &self.summary).finish_non_exhaustive()
    }
}

impl Index {
    /// Parses and indexes a document. See [`super::read`] for errors.
    pub fn build(document: &[u8]) -> Result<Self, Error> {
        Self::build_within(document, VEX_STATEMENTS)
    }

    /// Like `build`, with a custom limit instead of [`VEX_STATEMENTS`].
    pub fn build_within(document: &[u8], statements_max: usize) -> Result<Self, Error> {
        Self::build_with(document, &Links::default(), statements_max)
    }

    /// Like `build`, resolving BOM-Links against the SBOM in `links`.
    pub fn build_linked(document: &[u8], links: &Links) -> Result<Self, Error> {
        Self::build_with(document, links, VEX_STATEMENTS)
    }

    fn build_with(document: &[u8], links: &Links, statements_max: usize) -> Result<Self, Error> {
        let mut builder = Builder::default();
        read_each(document, &[], links, &mut |statement| builder.add(statement, statements_max))?;
        Self::of(builder)
    }

    /// Indexes the VEX documents among attestations, which are given as predicate type, subject
    /// digests and predicate.
    pub fn build_attested<'a>(
        attestations: impl IntoIterator<Item = (&'a str, &'a [String], &'a [u8])>,
        links: &Links,
    ) -> Result<Self, Error> {
        let mut builder = Builder::default();
        for (predicate_type, subjects, content) in attestations {
            let is_declared = ["vex", "csaf"].iter().any(|word| predicate_type.contains(word));
            if !is_declared && !content.trim_ascii_start().starts_with(b"{") {
                continue;
            }
            match read_each(content, subjects, links, &mut |it| builder.add(it, VEX_STATEMENTS)) {
                Ok(()) => builder.summary.is_attested = true,
                Err(Error::Unknown) if !is_declared => {}
                Err(error) => return Err(error),
            }
        }
        if builder.summary.is_attested { Self::of(builder) } else { Err(Error::NotAttested) }
    }

    /// Indexes a document that is attached to the image or index `subject`. Fails if it has
    /// statements, and none is usable.
    pub fn build_attached(document: &[u8], subject: Digest) -> Result<Self, Error> {
        let subjects = [subject.to_string()];
        let index = Self::build_attested([("vex", &subjects[..], document)], &Links::default())?;
        match index.summary.unusable.first().filter(|_| index.summary.usable_count == 0) {
            Some(group) => {
                Err(Error::Statement(format!("no statement can apply: {}", group.text())))
            }
            None => Ok(index),
        }
    }

    fn of(builder: Builder) -> Result<Self, Error> {
        let (bytes, summary) = builder.finish()?;
        let end = bytes.len() - TAIL_BYTES;
        let table_bytes = number(&bytes, end).unwrap_or_default() as usize;
        let summary_bytes = number(&bytes, end + 8).unwrap_or_default() as usize;
        let table = end - summary_bytes - table_bytes..end - summary_bytes;
        Ok(Self { bytes, decoded: Arc::default(), table, summary })
    }

    /// Opens the output of [`Index::bytes`]. Returns `None` if it has another version or is
    /// truncated.
    #[must_use]
    pub fn open(bytes: Vec<u8>) -> Option<Self> {
        let header = [&MAGIC[..], &INDEX_VERSION.to_le_bytes()].concat();
        if !bytes.starts_with(&header) {
            return None;
        }
        let end = bytes.len().checked_sub(TAIL_BYTES)?;
        let table_bytes = usize::try_from(number(&bytes, end)?).ok()?;
        let summary_bytes = usize::try_from(number(&bytes, end + 8)?).ok()?;
        let table_end = end.checked_sub(summary_bytes)?;
        let table = table_end.checked_sub(table_bytes).filter(|start| *start >= HEADER_BYTES)?;
        let summary = serde_json::from_slice(&bytes[table_end..end]).ok()?;
        Some(Self { bytes, decoded: Arc::default(), table: table..table_end, summary })
    }

    /// Returns the serialized index.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    #[must_use]
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    fn table_rows(&self, key: u64) -> impl Iterator<Item = &[u8; ROW_BYTES]> {
        let (rows, _) = self.bytes[self.table.clone()].as_chunks::<ROW_BYTES>();
        let first = rows.partition_point(|row| number(row, 0) < Some(key));
        rows[first..].iter().take_while(move |row| number(*row, 0) == Some(key))
    }

    /// Returns the blocks with statements about a vulnerability.
    fn blocks(&self, key: u64) -> impl Iterator<Item = Option<Arc<Block>>> {
        self.table_rows(key).map(|row| {
            let offset = usize::try_from(number(row, 8)?).ok()?;
            let length = u32::from_le_bytes([row[16], row[17], row[18], row[19]]) as usize;
            let packed = self.bytes.get(offset..offset.checked_add(length)?)?;
            self.decoded.get(offset, packed)
        })
    }
}

fn number(bytes: &[u8], offset: usize) -> Option<u64> {
    let bytes = bytes.get(offset..)?.first_chunk()?;
    Some(u64::from_le_bytes(*bytes))
}

/// A block's strings, with the cached result of `is_known` for each.
struct NameFilter<'a> {
    texts: &'a [String],
    known: Vec<Option<bool>>,
    is_known: &'a dyn Fn(&str) -> bool,
}

impl NameFilter<'_> {
    fn text(&self, place: u32) -> String {
        self.texts.get(place as usize).cloned().unwrap_or_default()
    }

    fn filter(&mut self, places: &[u32]) -> Vec<u32> {
        let mut is_known = |place: usize| match (self.texts.get(place), self.known.get_mut(place)) {
            (Some(text), Some(known)) => *known.get_or_insert_with(|| (self.is_known)(text)),
            _ => false,
        };
        places.iter().copied().filter(|place| is_known(*place as usize)).collect()
    }
}

impl StatementSource for Index {
    fn may_be_about(&self, vulnerability: &str) -> bool {
        self.table_rows(key(vulnerability)).next().is_some()
    }

    fn about(
        &self,
        vulnerability: &str,
        is_known: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<Statement>, StatementError> {
        let mut found = Vec::new();
        for block in self.blocks(key(vulnerability)) {
            let damaged = || StatementError("the index of a VEX document is damaged".to_owned());
            let block = block.ok_or_else(damaged)?;
            let Block { texts, rows } = &*block;
            let named = |text: &String| text.eq_ignore_ascii_case(vulnerability);
            let own: Vec<bool> = texts.iter().map(named).collect();
            let known = vec![None; texts.len()];
            let mut texts = NameFilter { texts, known, is_known };
            let about = |row: &&Row| {
                row.vulnerabilities.iter().any(|id| own.get(*id as usize).is_some_and(|own| *own))
            };
            for row in rows.iter().filter(about) {
                let products = texts.filter(&row.products);
                let parts = texts.filter(&row.subcomponents);
                if products.is_empty() || (parts.is_empty() && !row.subcomponents.is_empty()) {
                    continue;
                }
                if found.len() == VEX_STATEMENTS_PER_VULNERABILITY {
                    let text = format!(
                        "too many statements may apply to one vulnerability (limit: \
                         {VEX_STATEMENTS_PER_VULNERABILITY})"
                    );
                    return Err(StatementError(text));
                }
                let all = |places: &[u32]| places.iter().map(|place| texts.text(*place)).collect();
                let [justification, text, author, document] = row.texts.map(|t| texts.text(t));
                found.push(Statement {
                    vulnerabilities: all(&row.vulnerabilities),
                    products: all(&products),
                    subcomponents: all(&parts),
                    status: row.status,
                    justification,
                    text,
                    author,
                    document,
                    at: row.at.map(Timestamp),
                });
            }
        }
        Ok(found)
    }
}
