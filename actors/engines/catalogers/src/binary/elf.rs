//! Parses the few ELF fields needed to find build info.
//!
//! Source: System V ABI, chapters 4 and 5 (ELF header, section header, program header).

use super::limits::{NOTE_SEGMENTS_MAX, NOTES_BYTES_MAX, SECTION_TABLE_BYTES_MAX};
use super::memory::Part;
use crate::octets::{Order, slice, u16_at, u32_at, u64_at};
use std::ops::Range;

const MAGIC: &[u8] = b"\x7fELF";
const SEGMENT_LOAD: u32 = 1;
const SEGMENT_NOTE: u32 = 4;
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
        Some(Self { order, wide, names_index, section_table, program_table })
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
        let (offset_at, size_at) = if self.wide { (24, 32) } else { (16, 20) };
        let has_bytes = u32_at(entry, 4, self.order)? != SECTION_NO_BITS;
        let field = |at| word(entry, at, self.order, self.wide);
        if has_bytes { slice(file, field(offset_at)?, field(size_at)?) } else { None }
    }

    /// Returns the file ranges of the note segments, limited in number and size.
    pub(super) fn notes(&self, head: &[u8]) -> Vec<Range<u64>> {
        let Table { offset, entry_bytes, count } = self.program_table;
        let fields = if self.wide { (8, 32) } else { (4, 16) };
        let range = |index: u64| {
            let at = offset.checked_add(index.checked_mul(entry_bytes.into())?)?;
            let entry = slice(head, at, entry_bytes.into())?;
            let field = |at| word(entry, at, self.order, self.wide);
            let (start, bytes) = (field(fields.0)?, field(fields.1)?);
            let wanted = u32_at(entry, 0, self.order)? == SEGMENT_NOTE && bytes <= NOTES_BYTES_MAX;
            wanted.then_some(start..start.checked_add(bytes)?)
        };
        (0..count.into()).filter_map(range).take(NOTE_SEGMENTS_MAX).collect()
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
        let flags_at = if self.wide { 4 } else { 24 };
        let part = |(entry, offset, address, bytes): (&[u8], u64, u64, u64)| {
            let flags = u32_at(entry, flags_at, self.order).unwrap_or(0);
            Part { address, offset, bytes, is_data: flags & FLAG_WRITE != 0 }
        };
        self.loads(head).map(part).collect()
    }

    /// Yields the header, file offset, address and file size of each loadable segment.
    fn loads<'a>(&'a self, head: &'a [u8]) -> impl Iterator<Item = (&'a [u8], u64, u64, u64)> + 'a {
        let Table { offset, entry_bytes, count } = self.program_table;
        let fields = if self.wide { (8, 16, 32) } else { (4, 8, 16) };
        (0..u64::from(count)).filter_map(move |index| {
            let at = offset.checked_add(index * u64::from(entry_bytes))?;
            let entry = slice(head, at, u64::from(entry_bytes))?;
            let field = |at| word(entry, at, self.order, self.wide);
            let is_loaded = u32_at(entry, 0, self.order) == Some(SEGMENT_LOAD);
            is_loaded.then_some((entry, field(fields.0)?, field(fields.1)?, field(fields.2)?))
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
