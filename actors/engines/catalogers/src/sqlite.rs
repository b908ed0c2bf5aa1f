//! Reads one table of an in-memory SQLite file: schema lookup, table b-tree and overflow chains.
//! This is enough to list the rows of package databases.
//!
//! Source: sqlite.org/fileformat2.html. Pages that exist only in a write-ahead log
//! (`rpmdb.sqlite-wal`) left by a build step are not visible here. The caller reports a non-empty
//! log when it encounters that file.

use super::octets::{Order, u16_at, u32_at};
use std::borrow::Cow;

/// First bytes of every SQLite database.
pub(super) const MAGIC: &[u8; 16] = b"SQLite format 3\0";

/// Depth of a b-tree. With 512-byte pages eight levels hold more pages than a file may have.
const TREE_DEPTH_MAX: u8 = 20;

const HEADER_BYTES: usize = 100;
const INTERIOR_TABLE: u8 = 0x05;
const LEAF_TABLE: u8 = 0x0d;

/// An error that makes all or part of a table unreadable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum SqliteError {
    #[error("SQLite header is corrupt: {0}")]
    Header(&'static str),
    #[error("SQLite database has no table {0}")]
    NoTable(&'static str),
    /// A page is missing or invalid.
    #[error("SQLite page {page} {reason}")]
    Page { page: u32, reason: &'static str },
}

/// Calls `each` with the row ID and record of every readable row of the table, and returns the
/// errors.
pub(super) fn rows(
    bytes: &[u8],
    table: &'static str,
    each: &mut dyn FnMut(i64, &[u8]),
) -> Vec<SqliteError> {
    let database = match Database::open(bytes) {
        Ok(database) => database,
        Err(error) => return vec![error],
    };
    let mut root = None;
    let mut damage = Vec::new();
    database.rows(1, &mut damage, &mut |_, row| {
        let Some([Value::Text(kind), Value::Text(name), _, Value::Integer(page)]) = columns(row)
        else {
            return;
        };
        if database.is_text(kind, "table") && database.is_text(name, table) {
            root = u32::try_from(page).ok();
        }
    });
    match root {
        Some(root) => database.rows(root, &mut damage, each),
        None => damage.push(SqliteError::NoTable(table)),
    }
    damage
}

struct Database<'a> {
    bytes: &'a [u8],
    page_bytes: usize,
    /// Page bytes without the reserved area at the end of each page.
    usable: usize,
    encoding: u32,
}

impl<'a> Database<'a> {
    fn open(bytes: &'a [u8]) -> Result<Self, SqliteError> {
        if bytes.len() < HEADER_BYTES || !bytes.starts_with(MAGIC) {
            return Err(SqliteError::Header("file is truncated or has no magic number"));
        }
        let page_bytes = match u16_at(bytes, 16, Order::Big) {
            Some(1) => 65_536,
            Some(size) if size >= 512 && size.is_power_of_two() => usize::from(size),
            _ => {
                return Err(SqliteError::Header(
                    "page size is not a power of two from 512 to 65536",
                ));
            }
        };
        let usable = page_bytes - usize::from(bytes[20]);
        if usable < 480 {
            return Err(SqliteError::Header("reserved area leaves less than 480 bytes per page"));
        }
        let encoding = u32_at(bytes, 56, Order::Big).unwrap_or(1);
        Ok(Self { bytes, page_bytes, usable, encoding })
    }

    fn page(&self, number: u32) -> Option<&'a [u8]> {
        let start = usize::try_from(number.checked_sub(1)?).ok()?.checked_mul(self.page_bytes)?;
        self.bytes.get(start..start.checked_add(self.page_bytes)?).map(|page| &page[..self.usable])
    }

    fn is_text(&self, raw: &[u8], ascii: &str) -> bool {
        match self.encoding {
            2 => raw.iter().copied().eq(ascii.bytes().flat_map(|byte| [byte, 0])),
            3 => raw.iter().copied().eq(ascii.bytes().flat_map(|byte| [0, byte])),
            _ => raw == ascii.as_bytes(),
        }
    }

    /// Walks the table at page `root` from left to right. Corrupt pages are recorded and skipped.
    fn rows(&self, root: u32, damage: &mut Vec<SqliteError>, each: &mut dyn FnMut(i64, &[u8])) {
        let mut walk = Walk {
            database: self,
            seen: vec![false; self.bytes.len() / self.page_bytes + 1],
            // Rows never share bytes, so together they cannot be larger than the file.
            bytes_left: self.bytes.len(),
        };
        let mut stack = vec![(root, 0u8)];
        while let Some((number, depth)) = stack.pop() {
            let result = walk.page(number, depth, &mut stack, each);
            if let Err(reason) = result {
                damage.push(SqliteError::Page { page: number, reason });
            }
            if walk.bytes_left == 0 {
                break;
            }
        }
    }
}

struct Walk<'d, 'a> {
    database: &'d Database<'a>,
    seen: Vec<bool>,
    bytes_left: usize,
}

impl<'a> Walk<'_, 'a> {
    fn visit(&mut self, number: u32) -> Result<&'a [u8], &'static str> {
        let page = self.database.page(number).ok_or("is outside the file")?;
        let seen = self.seen.get_mut(number as usize).ok_or("is outside the file")?;
        if std::mem::replace(seen, true) {
            return Err("is reached twice");
        }
        Ok(page)
    }

    fn page(
        &mut self,
        number: u32,
        depth: u8,
        stack: &mut Vec<(u32, u8)>,
        each: &mut dyn FnMut(i64, &[u8]),
    ) -> Result<(), &'static str> {
        if depth > TREE_DEPTH_MAX {
            return Err("is more than 20 levels deep");
        }
        let page = self.visit(number)?;
        let start = if number == 1 { HEADER_BYTES } else { 0 };
        let kind = page[start];
        let count = usize::from(u16_at(page, start + 3, Order::Big).ok_or("has no cell count")?);
        let pointers = match kind {
            INTERIOR_TABLE => start + 12,
            LEAF_TABLE => start + 8,
            _ => return Err("is not a table page"),
        };
        let pointers = page.get(pointers..pointers + count * 2).ok_or("has too many cells")?;
        let cells = pointers.as_chunks().0.iter().map(|raw| usize::from(u16::from_be_bytes(*raw)));
        if kind == LEAF_TABLE {
            // Continue after a corrupt cell, and report the last error.
            let mut result = Ok(());
            for cell in cells {
                match self.row(page, cell) {
                    Ok((id, row)) => each(id, &row),
                    Err(reason) => result = Err(reason),
                }
            }
            return result;
        }
        let last = u32_at(page, start + 8, Order::Big).ok_or("has no right child")?;
        stack.push((last, depth + 1));
        for cell in cells.rev() {
            let child = u32_at(page, cell, Order::Big).ok_or("has a cell outside the page")?;
            stack.push((child, depth + 1));
        }
        Ok(())
    }

    /// Row id and record of the leaf cell at `at`, joined with its overflow pages.
    fn row(&mut self, page: &'a [u8], at: usize) -> Result<(i64, Cow<'a, [u8]>), &'static str> {
        const OUTSIDE: &str = "has a cell outside the page";
        let cell = page.get(at..).ok_or(OUTSIDE)?;
        let (length, after_length) = varint(cell).ok_or(OUTSIDE)?;
        let (row_id, after_id) = varint(&cell[after_length..]).ok_or(OUTSIDE)?;
        let body = &cell[after_length + after_id..];
        let length = usize::try_from(length).map_err(|_| "has a row larger than the file")?;
        self.bytes_left =
            self.bytes_left.checked_sub(length).ok_or("has rows larger than the file")?;
        let local = self.local_bytes(length);
        let first = body.get(..local).ok_or(OUTSIDE)?;
        let row_id = row_id.cast_signed();
        if local == length {
            return Ok((row_id, Cow::Borrowed(first)));
        }
        let mut row = Vec::with_capacity(length);
        row.extend_from_slice(first);
        let mut next = u32_at(body, local, Order::Big).ok_or(OUTSIDE)?;
        while row.len() < length {
            let page = self.visit(next).map_err(|_| "has a broken overflow chain")?;
            next = u32_at(page, 0, Order::Big).unwrap_or(0);
            let take = (length - row.len()).min(page.len() - 4);
            row.extend_from_slice(&page[4..4 + take]);
        }
        Ok((row_id, Cow::Owned(row)))
    }

    /// How many bytes of a row stay on its leaf page (fileformat2, section 1.6).
    fn local_bytes(&self, length: usize) -> usize {
        let usable = self.database.usable;
        if length <= usable - 35 {
            return length;
        }
        let least = (usable - 12) * 32 / 255 - 23;
        let wished = least + (length - least) % (usable - 4);
        if wished <= usable - 35 { wished } else { least }
    }
}

/// Reads a big-endian base-128 integer of one to nine bytes. Returns the value and its length.
fn varint(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0u64;
    for (index, byte) in bytes.iter().take(9).enumerate() {
        if index == 8 {
            return Some((value << 8 | u64::from(*byte), 9));
        }
        value = value << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            return Some((value, index + 1));
        }
    }
    None
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Value<'a> {
    Null,
    Integer(i64),
    /// Floating point. No column that is read has this type.
    Real,
    Blob(&'a [u8]),
    Text(&'a [u8]),
}

/// Returns the first `N` columns of a record, or `None` if it is corrupt or has fewer.
pub(super) fn columns<const N: usize>(record: &[u8]) -> Option<[Value<'_>; N]> {
    let (header_bytes, mut at) = varint(record)?;
    let header = record.get(..usize::try_from(header_bytes).ok()?)?;
    let mut body = record.get(header.len()..)?;
    let mut values = [Value::Null; N];
    for value in &mut values {
        let (serial, taken) = varint(header.get(at..)?)?;
        at += taken;
        let width = match serial {
            0 | 8 | 9 => 0,
            1..=4 => serial,
            5 => 6,
            6 | 7 => 8,
            10 | 11 => return None,
            _ => (serial - 12) / 2,
        };
        let raw = body.get(..usize::try_from(width).ok()?)?;
        body = &body[raw.len()..];
        *value = match serial {
            0 => Value::Null,
            7 => Value::Real,
            8 => Value::Integer(0),
            9 => Value::Integer(1),
            1..=6 => Value::Integer(integer(raw)),
            _ if serial % 2 == 0 => Value::Blob(raw),
            _ => Value::Text(raw),
        };
    }
    Some(values)
}

fn integer(raw: &[u8]) -> i64 {
    let negative = raw.first().is_some_and(|byte| byte & 0x80 != 0);
    raw.iter().fold(if negative { -1 } else { 0 }, |value, byte| value << 8 | i64::from(*byte))
}
