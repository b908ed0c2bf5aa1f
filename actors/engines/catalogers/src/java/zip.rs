//! Reads ZIP archives from memory, only through their central directory. Members are never found by
//! scanning, and names are never used as paths.
//!
//! Source: PKWARE APPNOTE.TXT 6.3.10, sections 4.3.7 (local header), 4.3.12 (central directory),
//! 4.3.14 to 4.3.16 (end records, zip64). This is a custom reader because the archives are
//! untrusted, and every mismatch between local headers and the central directory must be reported
//! rather than silently resolved.

use super::limits::MEMBER_NAME_BYTES_MAX;
use crate::octets::{Order, slice, u16_at, u32_at, u64_at};
use flate2::{Decompress, FlushDecompress, Status};
use std::borrow::Cow;

const END_MAGIC: &[u8] = b"PK\x05\x06";
const END_BYTES: usize = 22;
const COMMENT_BYTES_MAX: usize = 0xffff;
const ZIP64_LOCATOR_BYTES: usize = 20;
const CENTRAL_BYTES: usize = 46;
const LOCAL_BYTES: u64 = 30;
const ZIP64_EXTRA: u16 = 1;

/// The output buffer grows in steps of this size, so memory use follows the actual output.
const INFLATE_STEP_BYTES: usize = 64 << 10;

/// An error reading an archive or a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ZipError {
    /// No end record: the file is truncated or is not a ZIP archive.
    #[error("not a ZIP archive, or truncated: no end of central directory record")]
    NoEnd,
    /// The end record points outside the file.
    #[error("ZIP end record does not point to the central directory")]
    Directory,
    #[error("entry {0} of the ZIP central directory is corrupt")]
    Entry(usize),
    /// The local header is missing or names another member.
    #[error("ZIP local header does not match the central directory")]
    Mismatch,
    #[error("archive member is truncated or corrupt")]
    Data,
    /// Encrypted, or a method other than stored and deflate.
    #[error("archive member is encrypted or uses unsupported compression method {0}")]
    Method(u16),
    #[error("archive member exceeds {0} bytes when decompressed")]
    TooLarge(usize),
}

/// One entry of the central directory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    /// Raw name. Never used as a path.
    pub(crate) name: &'a [u8],
    pub(super) method: u16,
    pub(super) encrypted: bool,
    compressed: u64,
    /// Offset of the local header, excluding any data prepended to the archive.
    pub(super) local: u64,
}

/// An archive in memory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Archive<'a> {
    bytes: &'a [u8],
    directory: &'a [u8],
    /// Length of the data prepended to the archive, such as a launch script. Added to every offset.
    pub(super) shift: u64,
    /// The member count in the end record.
    pub(crate) declared_count: u64,
}

impl<'a> Archive<'a> {
    /// Locates the central directory. Fails if it is missing or out of bounds.
    pub(crate) fn open(bytes: &'a [u8]) -> Result<Self, ZipError> {
        Self::open_end(bytes, 0)
    }

    /// Like [`Archive::open`], given only the bytes from offset `from` on, which must include the
    /// central directory. The members' content cannot be read.
    pub(super) fn open_end(bytes: &'a [u8], from: u64) -> Result<Self, ZipError> {
        let end = end_record(bytes).ok_or(ZipError::NoEnd)?;
        let short = |at: usize| u16_at(bytes, end + at, Order::Little).map(u64::from);
        let long = |at: usize| u32_at(bytes, end + at, Order::Little).map(u64::from);
        let fields = (short(10), long(12), long(16));
        let (Some(mut declared_count), Some(mut length), Some(mut offset)) = fields else {
            return Err(ZipError::NoEnd);
        };
        let mut directory_end = end as u64;
        if (declared_count == 0xffff || length == 0xffff_ffff || offset == 0xffff_ffff)
            && let Some(record) = zip64_record(bytes, end, from)
        {
            let field = |at: usize| u64_at(bytes, record + at, Order::Little);
            let fields = (field(32), field(40), field(48));
            let (Some(count), Some(size), Some(start)) = fields else {
                return Err(ZipError::Directory);
            };
            (declared_count, length, offset, directory_end) = (count, size, start, record as u64);
        }
        // The directory ends where the end record starts. Any difference from its declared offset
        // is prepended data.
        let start = directory_end.checked_sub(length).ok_or(ZipError::Directory)?;
        let shift = (from + start).checked_sub(offset).ok_or(ZipError::Directory)?;
        let directory = slice(bytes, start, length).ok_or(ZipError::Directory)?;
        Ok(Self { bytes, directory, shift, declared_count })
    }

    /// Returns true if the file begins with this member.
    pub(crate) fn begins_with(&self, member: &Member<'_>) -> bool {
        member.local.checked_add(self.shift) == Some(0)
    }

    /// The members in the order of the central directory.
    pub(crate) fn members(&self) -> Members<'a> {
        Members { rest: self.directory, index: 0 }
    }

    /// Returns up to `bytes_max` bytes of a member. A longer member is truncated if `cut_ok` is
    /// set, and is an error otherwise. Stored members are not copied.
    ///
    /// # Errors
    /// Fails if the local header does not match, or the data is corrupt, encrypted or too long.
    pub(crate) fn read(
        &self,
        member: &Member<'a>,
        bytes_max: usize,
        cut_ok: bool,
    ) -> Result<Cow<'a, [u8]>, ZipError> {
        let local = member.local.checked_add(self.shift).ok_or(ZipError::Mismatch)?;
        let header = slice(self.bytes, local, LOCAL_BYTES).ok_or(ZipError::Mismatch)?;
        let short = |at: usize| u64::from(u16_at(header, at, Order::Little).unwrap_or(0));
        let (name_bytes, extra_bytes) = (short(26), short(28));
        let name = slice(self.bytes, local + LOCAL_BYTES, name_bytes);
        if !header.starts_with(b"PK\x03\x04") || name != Some(member.name) {
            return Err(ZipError::Mismatch);
        }
        let start = local + LOCAL_BYTES + name_bytes + extra_bytes;
        let data = slice(self.bytes, start, member.compressed).ok_or(ZipError::Data)?;
        match member.method {
            _ if member.encrypted => Err(ZipError::Method(member.method)),
            0 if data.len() <= bytes_max => Ok(Cow::Borrowed(data)),
            0 if cut_ok => Ok(Cow::Borrowed(&data[..bytes_max])),
            0 => Err(ZipError::TooLarge(bytes_max)),
            8 => inflate(data, bytes_max, cut_ok).map(Cow::Owned),
            method => Err(ZipError::Method(method)),
        }
    }
}

/// Returns the offset of the end record. Prefers the last record whose comment length is
/// consistent, so that text in a comment is not mistaken for an end record. Falls back to the last
/// record.
fn end_record(bytes: &[u8]) -> Option<usize> {
    let from = bytes.len().saturating_sub(END_BYTES + COMMENT_BYTES_MAX);
    let tail = &bytes[from..];
    let mut last = None;
    for at in memchr::memmem::rfind_iter(tail, END_MAGIC) {
        let Some(comment) = u16_at(tail, at + 20, Order::Little) else { continue };
        if at + END_BYTES + usize::from(comment) == tail.len() {
            return Some(from + at);
        }
        last = last.or(Some(from + at));
    }
    last
}

/// Returns the offset of the zip64 end record, from the locator before the end record.
fn zip64_record(bytes: &[u8], end: usize, from: u64) -> Option<usize> {
    let locator = end.checked_sub(ZIP64_LOCATOR_BYTES)?;
    if bytes.get(locator..locator + 4)? != b"PK\x06\x07" {
        return None;
    }
    let record = u64_at(bytes, locator + 8, Order::Little)?.checked_sub(from);
    let record = record.and_then(|record| usize::try_from(record).ok()).unwrap_or(usize::MAX);
    let is_record = |at: usize| bytes.get(at..).is_some_and(|rest| rest.starts_with(b"PK\x06\x06"));
    // Prepended data makes the offset too small. In that case, assume a 56-byte record.
    [record, locator.checked_sub(56)?].into_iter().find(|at| *at < locator && is_record(*at))
}

/// Iterates over the central directory, and stops after the first corrupt entry.
pub(crate) struct Members<'a> {
    rest: &'a [u8],
    index: usize,
}

impl<'a> Iterator for Members<'a> {
    type Item = Result<Member<'a>, ZipError>;

    fn next(&mut self) -> Option<Self::Item> {
        // A digital signature record may follow the entries.
        if self.rest.is_empty() || self.rest.starts_with(b"PK\x05\x05") {
            return None;
        }
        let entry = parse_member(self.rest);
        let answer = entry.map(|(member, length)| {
            self.rest = &self.rest[length..];
            member
        });
        if answer.is_none() {
            self.rest = &[];
        }
        self.index += 1;
        Some(answer.ok_or(ZipError::Entry(self.index)))
    }
}

fn parse_member(bytes: &[u8]) -> Option<(Member<'_>, usize)> {
    let header = bytes.get(..CENTRAL_BYTES)?;
    let short = |at: usize| u16_at(header, at, Order::Little).map(usize::from);
    let long = |at: usize| u32_at(header, at, Order::Little).map(u64::from);
    let (name_bytes, extra_bytes, comment_bytes) = (short(28)?, short(30)?, short(32)?);
    let name = bytes.get(CENTRAL_BYTES..CENTRAL_BYTES + name_bytes)?;
    if !header.starts_with(b"PK\x01\x02") || name.len() > MEMBER_NAME_BYTES_MAX {
        return None;
    }
    let extra_start = CENTRAL_BYTES + name_bytes;
    let extra = bytes.get(extra_start..extra_start + extra_bytes)?;
    let (mut compressed, size, mut local) = (long(20)?, long(24)?, long(42)?);
    if [compressed, size, local].contains(&0xffff_ffff) {
        // The extra field holds only the values that overflowed, in this order.
        let mut wide = zip64_extra(extra).unwrap_or_default().as_chunks().0.iter();
        let mut take = |value: u64| -> Option<u64> {
            if value == 0xffff_ffff {
                wide.next().copied().map(u64::from_le_bytes)
            } else {
                Some(value)
            }
        };
        let _size = take(size)?;
        compressed = take(compressed)?;
        local = take(local)?;
    }
    let encrypted = short(8)? & 1 != 0;
    let method = u16_at(header, 10, Order::Little)?;
    let length = extra_start + extra_bytes + comment_bytes;
    (length <= bytes.len())
        .then_some((Member { name, method, encrypted, compressed, local }, length))
}

pub(super) fn zip64_extra(mut extra: &[u8]) -> Option<&[u8]> {
    loop {
        let kind = u16_at(extra, 0, Order::Little)?;
        let length = usize::from(u16_at(extra, 2, Order::Little)?);
        let body = extra.get(4..4 + length)?;
        if kind == ZIP64_EXTRA {
            return Some(body);
        }
        extra = &extra[4 + length..];
    }
}

fn inflate(data: &[u8], bytes_max: usize, cut_ok: bool) -> Result<Vec<u8>, ZipError> {
    let mut engine = Decompress::new(false);
    let mut out = Vec::new();
    let mut rest = data;
    loop {
        let left = bytes_max - out.len();
        if left == 0 {
            // The buffer is full: the member either ends exactly here or is too long.
            let mut one = [0u8];
            let more = engine.decompress(rest, &mut one, FlushDecompress::None);
            let ended =
                matches!(more, Ok(Status::StreamEnd)) && engine.total_out() == out.len() as u64;
            return if ended || cut_ok { Ok(out) } else { Err(ZipError::TooLarge(bytes_max)) };
        }
        let step = INFLATE_STEP_BYTES.max(out.len()).min(left);
        out.reserve_exact(step);
        let before = (engine.total_in(), out.len());
        // `decompress_vec` fills the spare capacity, which may be more than was reserved.
        let status = engine.decompress_vec(rest, &mut out, FlushDecompress::None);
        rest = &rest[((engine.total_in() - before.0) as usize).min(rest.len())..];
        match status {
            Ok(Status::StreamEnd) if out.len() <= bytes_max => return Ok(out),
            Ok(Status::StreamEnd) if cut_ok => {
                out.truncate(bytes_max);
                return Ok(out);
            }
            Ok(Status::StreamEnd) => return Err(ZipError::TooLarge(bytes_max)),
            Ok(Status::Ok | Status::BufError) => {
                if engine.total_in() == before.0 && out.len() == before.1 {
                    return Err(ZipError::Data);
                }
                if out.len() > bytes_max {
                    out.truncate(bytes_max);
                    return if cut_ok { Ok(out) } else { Err(ZipError::TooLarge(bytes_max)) };
                }
            }
            Err(_) => return Err(ZipError::Data),
        }
    }
}
