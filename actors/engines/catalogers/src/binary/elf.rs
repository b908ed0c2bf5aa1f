//! Parses the few ELF fields needed to find build info.
//!
//! Source: System V ABI, chapters 4 and 5 (ELF header, section header, program header).

use super::limits::{
    NOTE_SEGMENTS_MAX, NOTES_BYTES_MAX, PROGRAM_TABLE_BYTES_MAX, SECTION_TABLE_BYTES_MAX,
};
use super::memory::Part;
use crate::octets::{Order, slice, u16_at, u32_at, u64_at};
use std::ops::Range;

const MAGIC: &[u8] = b"\x7fELF";
const TYPE_EXECUTABLE: u16 = 2;
const TYPE_SHARED: u16 = 3;
pub(super) const SEGMENT_LOAD: u32 = 1;
pub(super) const SEGMENT_INTERPRETER: u32 = 3;
pub(super) const SEGMENT_NOTE: u32 = 4;
/// Flag of a writable segment (`PF_W`).
const FLAG_WRITE: u32 = 2;
/// Section without bytes in the file (`SHT_NOBITS`).
const SECTION_NO_BITS: u32 = 8;

/// The parsed ELF header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Elf {
    pub(super) order: Order,
    /// 64-bit layout.
    pub(super) wide: bool,
    file_type: u16,
    has_entry: bool,
    /// Index of the section name string table.
    names_index: u16,
    /// File offset, entry size and count of the section headers; all zero if stripped.
    section_table: Table,
    program_table: Table,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Table {
    offset: u64,
    entry_bytes: u16,
    count: u16,
}

/// A section that has bytes in the file.
pub(super) struct Section<'a> {
    pub(super) name: &'a [u8],
    pub(super) bytes: u64,
}

impl Elf {
    /// Parses the header at the start of `head`. Returns `None` if it is not an ELF header.
    pub(crate) fn parse(head: &[u8]) -> Option<Self> {
        if !head.starts_with(MAGIC) {
            return None;
        }
        let wide = match head.get(4)? {
            1 => false,
            2 => true,
            _ => return None,
        };
        let order = match head.get(5)? {
            1 => Order::Little,
            2 => Order::Big,
            _ => return None,
        };
        let (program_at, section_at, counts_at) = if wide { (32, 40, 54) } else { (28, 32, 42) };
        let half = |index: usize| u16_at(head, counts_at + index * 2, order);
        let program_table = Table {
            offset: word(head, program_at, order, wide)?,
            entry_bytes: half(0)?,
            count: half(1)?,
        };
        let section_table = Table {
            offset: word(head, section_at, order, wide)?,
            entry_bytes: half(2)?,
            count: half(3)?,
        };
        let names_index = half(4)?;
        let file_type = u16_at(head, 16, order)?;
        let has_entry = word(head, 24, order, wide)? != 0;
        Some(Self { order, wide, file_type, has_entry, names_index, section_table, program_table })
    }

    pub(super) fn is_fixed_executable(&self) -> bool {
        self.file_type == TYPE_EXECUTABLE
    }

    /// Returns true for a position-independent executable, and for some shared libraries.
    pub(super) fn is_shared_with_entry(&self) -> bool {
        self.file_type == TYPE_SHARED && self.has_entry
    }

    /// Returns the sections in `table`, if their names are in `window`, which is at offset `base`.
    pub(super) fn sections<'a>(
        &self,
        table: &[u8],
        base: u64,
        window: &'a [u8],
    ) -> Option<Vec<Section<'a>>> {
        let entries = table.chunks_exact(usize::from(self.section_table.entry_bytes).max(1));
        let (offset, bytes) = self.extent(entries.clone().nth(self.names_index.into())?)?;
        let names = slice(window, offset.checked_sub(base)?, bytes)?;

        let section = |entry: &[u8]| {
            let rest = names.get(u32_at(entry, 0, self.order)? as usize..)?;
            Some(Section { name: &rest[..memchr::memchr(0, rest)?], bytes: self.extent(entry)?.1 })
        };
        Some(entries.filter_map(section).collect())
    }

    /// Returns the content of the first section called `name`. `file` is the whole file.
    pub(crate) fn section<'a>(&self, file: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
        let (at, bytes) = self.section_table()?;
        let table = slice(file, at, bytes)?;
        let entry_bytes = usize::from(self.section_table.entry_bytes);
        let names =
            self.body(file, table.chunks_exact(entry_bytes).nth(self.names_index.into())?)?;
        let is_named = |entry: &&[u8]| {
            let start = u32_at(entry, 0, self.order).and_then(|start| usize::try_from(start).ok());
            let rest = start.and_then(|start| names.get(start..)).unwrap_or_default();
            rest.strip_prefix(name).is_some_and(|rest| rest.first() == Some(&0))
        };
        self.body(file, table.chunks_exact(entry_bytes).find(is_named)?)
    }

    /// Returns the content of the section with the header `entry`.
    fn body<'a>(&self, file: &'a [u8], entry: &[u8]) -> Option<&'a [u8]> {
        let (offset, bytes) = self.extent(entry)?;
        slice(file, offset, bytes)
    }

    /// Returns the file offset and size of the section with the header `entry`.
    fn extent(&self, entry: &[u8]) -> Option<(u64, u64)> {
        let (offset_at, size_at) = if self.wide { (24, 32) } else { (16, 20) };
        let has_bytes = u32_at(entry, 4, self.order)? != SECTION_NO_BITS;
        let field = |at| word(entry, at, self.order, self.wide);
        if has_bytes { Some((field(offset_at)?, field(size_at)?)) } else { None }
    }

    /// Returns the file ranges of the note segments, limited in number and size.
    pub(super) fn notes(&self, head: &[u8]) -> Vec<Range<u64>> {
        let notes = self.segments_in_head(head, SEGMENT_NOTE);
        let notes = notes.filter(|note| note.bytes <= NOTES_BYTES_MAX);
        notes.map(|note| note.offset..note.end()).take(NOTE_SEGMENTS_MAX).collect()
    }

    /// Returns the offset and size of the section headers, or `None` if there are none or too many.
    pub(super) fn section_table(&self) -> Option<(u64, u64)> {
        let Table { offset, entry_bytes, count } = self.section_table;
        let bytes = u64::from(entry_bytes) * u64::from(count);
        let least = if self.wide { 64 } else { 40 };
        let good = offset > 0 && bytes > 0 && entry_bytes >= least;
        (good && bytes <= SECTION_TABLE_BYTES_MAX).then_some((offset, bytes))
    }

    /// Returns true if `table` has a section with exactly this file offset and length.
    pub(super) fn has_section(&self, table: &[u8], offset: u64, length: u64) -> bool {
        let (offset_at, size_at) = if self.wide { (24, 32) } else { (16, 20) };
        table.chunks_exact(usize::from(self.section_table.entry_bytes).max(1)).any(|entry| {
            u32_at(entry, 4, self.order).is_some_and(|kind| kind != SECTION_NO_BITS)
                && word(entry, offset_at, self.order, self.wide) == Some(offset)
                && word(entry, size_at, self.order, self.wide) == Some(length)
        })
    }

    /// Returns the loadable segments, given the first bytes of the file.
    pub(super) fn parts(&self, head: &[u8]) -> Vec<Part> {
        self.segments_in_head(head, SEGMENT_LOAD).collect()
    }

    fn segments_in_head(&self, head: &[u8], wanted: u32) -> impl Iterator<Item = Part> {
        let start = usize::try_from(self.program_table.offset).unwrap_or(usize::MAX);
        let segments = self.segments(head.get(start..).unwrap_or_default());
        segments.filter_map(move |(kind, part)| (kind == wanted).then_some(part))
    }

    /// Returns the file range of the program headers, limited in size.
    pub(super) fn program_table(&self) -> Option<Range<u64>> {
        let Table { offset, entry_bytes, count } = self.program_table;
        let bytes = (u64::from(entry_bytes) * u64::from(count)).min(PROGRAM_TABLE_BYTES_MAX);
        Some(offset..offset.checked_add(bytes)?)
    }

    /// Yields the type and location of each segment. `table` starts with the program headers.
    pub(super) fn segments(&self, table: &[u8]) -> impl Iterator<Item = (u32, Part)> {
        let (flags_at, offset_at, address_at, size_at) =
            if self.wide { (4, 8, 16, 32) } else { (24, 4, 8, 16) };
        let entries = table.chunks_exact(usize::from(self.program_table.entry_bytes).max(1));

        entries.take(self.program_table.count.into()).filter_map(move |entry| {
            let field = |at| word(entry, at, self.order, self.wide);
            let part = Part {
                address: field(address_at)?,
                offset: field(offset_at)?,
                bytes: field(size_at)?,
                is_data: u32_at(entry, flags_at, self.order)? & FLAG_WRITE != 0,
            };
            Some((u32_at(entry, 0, self.order)?, part))
        })
    }
}

/// Reads a pointer-sized integer at `offset`.
pub(super) fn word(bytes: &[u8], offset: usize, order: Order, wide: bool) -> Option<u64> {
    match wide {
        true => u64_at(bytes, offset, order),
        false => u32_at(bytes, offset, order).map(u64::from),
    }
}
