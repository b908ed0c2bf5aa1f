//! Reads a Go binary's function table, which names every function that the linker kept. Stripped
//! binaries have this table too.
//!
//! Source: Go, src/debug/gosym/pclntab.go (the layouts) and src/cmd/link/internal/ld/pcln.go (their
//! content). Since Go 1.16 the names have their own region. In older versions, the names are
//! interleaved with the function descriptors, and on little-endian targets each name follows a
//! non-text byte. Both layouts include functions that were inlined everywhere.

use super::{RangeCapture, part};
use crate::binary::limits::{
    GO_FUNCTION_BYTES_MAX, GO_FUNCTION_TABLE_BYTES_MAX, GO_FUNCTION_TABLES_MAX,
};
use crate::binary::names::Names;
use crate::octets::{Order, u32_at, u64_at};
use std::ops::Range;

/// Alignment of the table.
const ALIGN: u64 = 8;
/// Bytes that are searched at once.
const BLOCK_BYTES: usize = 1024;

/// Collects the names from all function tables of a binary. There are several if it embeds another
/// binary.
pub(super) struct Functions {
    order: Order,
    tables: Vec<Table>,
    names: Names,
    error: Option<&'static str>,
}

/// The location of a table's names.
enum Table {
    /// The names end at an offset that is stored at the end of the index (Go 1.2 to 1.15).
    Index { start: u64, end: RangeCapture },
    /// `left` is the unread file range. `mixed` is true if the names are interleaved with other
    /// data.
    Names { left: Range<u64>, name: Vec<u8>, mixed: bool },
}

/// The first magic byte of each layout, in little-endian order.
const GO_1_2: u8 = 0xfb;
const GO_1_16: u8 = 0xfa;
const GO_1_18: u8 = 0xf0;
const GO_1_20: u8 = 0xf1;

impl Functions {
    pub(super) fn new(order: Order) -> Self {
        Self { order, tables: Vec::new(), names: Names::default(), error: None }
    }

    /// Consumes bytes at file offset `base`.
    pub(super) fn offer(&mut self, base: u64, bytes: &[u8]) {
        for table in &mut self.tables {
            table.offer(base, bytes, self.order, &mut self.names);
        }
    }

    /// Searches for tables that start in the first `search_len` bytes of `window`.
    pub(super) fn search(&mut self, base: u64, window: &[u8], search_len: usize) {
        // The magic is followed by zero padding, so layouts differ in only one byte of the header
        // word.
        let (mask, start) = match self.order {
            Order::Little => (0x0000_ffff_ffff_fff4u64, 0x0000_0000_ffff_fff0u64),
            Order::Big => (0x0000_ffff_f4ff_ffff, 0x0000_0000_f0ff_ffff),
        };
        let begins = |word: &[u8; 8]| u64::from_le_bytes(*word) & mask == start;
        let first = (base.next_multiple_of(ALIGN) - base) as usize;
        let (words, _) = window.get(first..search_len).unwrap_or_default().as_chunks::<8>();
        for (number, block) in words.chunks(BLOCK_BYTES / 8).enumerate() {
            // Without an early exit, the compiler can vectorize the comparison.
            if !block.iter().fold(false, |any, word| any | begins(word)) {
                continue;
            }
            for (index, _) in block.iter().enumerate().filter(|(_, word)| begins(word)) {
                let at = first + number * BLOCK_BYTES + index * 8;
                if let Some(table) = self.table(base + at as u64, &window[at..]) {
                    self.begin(table, base, window);
                }
            }
        }
    }

    fn begin(&mut self, mut table: Table, base: u64, window: &[u8]) {
        if self.tables.len() == GO_FUNCTION_TABLES_MAX {
            self.error = Some("more than 8 function tables");
            return;
        }
        table.offer(base, window, self.order, &mut self.names);
        self.tables.push(table);
    }

    /// Parses the table header at the start of `bytes`, which is at file offset `at`.
    fn table(&mut self, at: u64, bytes: &[u8]) -> Option<Table> {
        let (layout, quantum, pointer_bytes) = match self.order {
            Order::Little => (*bytes.first()?, *bytes.get(6)?, *bytes.get(7)?),
            Order::Big => (*bytes.get(3)?, *bytes.get(6)?, *bytes.get(7)?),
        };
        if !matches!(quantum, 1 | 2 | 4) || !matches!(pointer_bytes, 4 | 8) {
            return None;
        }
        let width = usize::from(pointer_bytes);
        let word = |index: usize| match pointer_bytes {
            8 => u64_at(bytes, 8 + index * width, self.order),
            _ => u32_at(bytes, 8 + index * width, self.order).map(u64::from),
        };
        // The header has the function and file counts, the text address (since Go 1.18), and then
        // the offsets of the names and of the next region.
        let names_index = match layout {
            GO_1_2 if self.order == Order::Little => {
                let index_bytes =
                    word(0)?.checked_mul(2)?.checked_add(2)?.checked_mul(width as u64)?;
                let end = at.checked_add(8)?.checked_add(index_bytes)?;
                let end = RangeCapture::new(end..end.checked_add(4)?);
                return self.fits(index_bytes).then_some(Table::Index { start: at, end });
            }
            GO_1_2 => {
                self.error = Some("big-endian binaries older than Go 1.16 are not supported");
                return None;
            }
            GO_1_16 => 2,
            GO_1_18 | GO_1_20 => 3,
            _ => return None,
        };
        let (start, end) = (word(names_index)?, word(names_index + 1)?);
        if start >= end || start < 8 || !self.fits(end) {
            return None;
        }
        Some(Table::names(at.checked_add(start)?..at.checked_add(end)?, false))
    }

    fn fits(&mut self, bytes: u64) -> bool {
        let fits = bytes <= GO_FUNCTION_TABLE_BYTES_MAX;
        if !fits {
            self.error = Some("the table exceeds 256 MiB");
        }
        fits
    }

    /// Returns the names, `None` if there are none, or an error if some may be missing.
    pub(super) fn finish(self) -> Result<Option<Names>, &'static str> {
        let is_cut = self.tables.iter().any(|table| !table.is_complete());
        match self
            .error
            .or(self.names.incomplete_reason())
            .or(is_cut.then_some("the table is truncated"))
        {
            Some(error) => Err(error),
            None => Ok(Some(self.names).filter(Names::is_of_program)),
        }
    }
}

impl Table {
    const fn names(left: Range<u64>, mixed: bool) -> Self {
        Self::Names { left, name: Vec::new(), mixed }
    }

    fn offer(&mut self, base: u64, bytes: &[u8], order: Order, names: &mut Names) {
        if let Self::Index { start, end } = self {
            end.offer(base, bytes);
            if (end.bytes.len() as u64) < end.range.end - end.range.start {
                return;
            }
            let last = u32_at(&end.bytes, 0, order).map_or(0, u64::from);
            let last = last.min(GO_FUNCTION_TABLE_BYTES_MAX).saturating_add(*start);
            *self = Self::names(end.range.end..last.max(end.range.end), true);
        }
        let Self::Names { left, name, mixed } = self else { return };
        let Some(new) = part(base, bytes, left.start) else { return };
        let wanted = usize::try_from(left.end - left.start).unwrap_or(usize::MAX);
        let new = &new[..new.len().min(wanted)];
        left.start += new.len() as u64;
        let mut rest = new;
        while let Some(end) = memchr::memchr(0, rest) {
            let mut whole = &rest[..end];
            if !name.is_empty() {
                extend(name, whole);
                whole = name;
            }
            // A name starts after the last non-text byte.
            let start = whole.iter().rposition(|byte| *mixed && *byte < b' ');
            names.add(&whole[start.map_or(0, |at| at + 1)..]);
            name.clear();
            rest = &rest[end + 1..];
        }
        extend(name, rest);
    }

    fn is_complete(&self) -> bool {
        match self {
            Self::Index { .. } => false,
            Self::Names { left, .. } => left.is_empty(),
        }
    }
}

/// Appends to a name, up to the length limit. Truncation is harmless, because the package and the
/// function are at the start of the name.
fn extend(name: &mut Vec<u8>, more: &[u8]) {
    let room = GO_FUNCTION_BYTES_MAX.saturating_sub(name.len());
    name.extend_from_slice(&more[..more.len().min(room)]);
}
