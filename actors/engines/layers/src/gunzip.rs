//! Decodes gzip streams (RFC 1952) with one or more members. The caller reads directly from the
//! inflate window, which avoids a copy.
//!
//! This module handles the gzip framing. Inflating dominates the cost of a scan and is done by
//! `kedge-inflate`; see `docs/decisions/008-inflate.md`.

use crate::limits::{CHUNK_BYTES, GZIP_HEADER_BYTES_MAX};
use crate::source::Source;
use kedge_inflate::Inflater;
use kedge_sha256::Sha256;
use std::io::{BufRead as _, Read};

/// Maximum match distance (RFC 1951, 3.2.5).
const REACH_BYTES: usize = 32 * 1024;

/// CRC-32 and length.
const TRAILER_BYTES: usize = 8;

/// The first bytes of every member.
const MAGIC: [u8; 2] = [0x1f, 0x8b];

#[derive(Debug)]
pub(crate) enum GunzipError {
    /// Reading from the source failed. The source stores the error.
    Source,
    Truncated,
    Corrupt(String),
}

impl GunzipError {
    fn corrupt(what: &str) -> Self {
        Self::Corrupt(what.to_owned())
    }
}

/// A streaming gzip decoder.
pub(crate) struct Gunzip<R> {
    pub(crate) source: Source<R>,
    /// `None` between two members.
    member: Option<Box<Member>>,
    members: u64,
    /// The latest output, preceded by up to [`REACH_BYTES`] of history.
    window: Box<[u8]>,
    end: usize,
}

/// The state of the current member.
struct Member {
    inflater: Inflater,
    checksum: crc32fast::Hasher,
    /// Modulo 2^32, as in the trailer.
    size: u32,
}

impl<R: Read> Gunzip<R> {
    pub(crate) fn new(source: Source<R>) -> Self {
        Self {
            source,
            member: None,
            members: 0,
            window: vec![0; REACH_BYTES + CHUNK_BYTES].into_boxed_slice(),
            end: 0,
        }
    }

    /// Returns the next decompressed bytes, or an empty slice at the end of the stream.
    pub(crate) fn next(&mut self) -> Result<&[u8], GunzipError> {
        loop {
            if self.member.is_none() && !self.begin()? {
                return Ok(&[]);
            }
            let start = self.inflate()?;
            if start < self.end {
                return Ok(&self.window[start..self.end]);
            }
        }
    }

    /// Returns the last `count` bytes that [`Gunzip::next`] produced.
    pub(crate) fn last(&self, count: usize) -> &[u8] {
        &self.window[self.end.saturating_sub(count)..self.end]
    }

    /// Adds the last `count` bytes to `tar`, and the pending compressed bytes to the blob hash.
    pub(crate) fn hash_last(&mut self, count: usize, tar: &mut Sha256) {
        let last = &self.window[self.end.saturating_sub(count)..self.end];
        self.source.hash_with(tar, last);
    }

    /// Inflates one chunk and returns its offset in the window.
    fn inflate(&mut self) -> Result<usize, GunzipError> {
        if self.end > REACH_BYTES {
            self.window.copy_within(self.end - REACH_BYTES..self.end, 0);
            self.end = REACH_BYTES;
        }
        let start = self.end;
        let member = self.member.as_mut().expect("begun by `next`");
        let input = self.source.fill(1).map_err(|()| GunzipError::Source)?;
        if input.is_empty() {
            return Err(GunzipError::Truncated);
        }
        let read = member.inflater.read(input, &mut self.window, start);
        let (taken, made) =
            read.map_err(|error| GunzipError::Corrupt(format!("invalid deflate data: {error}")))?;
        self.source.consume(taken);
        self.end = start + made;
        let new = &self.window[start..self.end];
        member.checksum.update(new);
        member.size = member.size.wrapping_add(new.len() as u32);
        if member.inflater.is_done() {
            self.finish()?;
        }
        Ok(start)
    }

    /// Checks the trailer of the member.
    fn finish(&mut self) -> Result<(), GunzipError> {
        let Some(member) = self.member.take() else { return Ok(()) };
        let trailer = self.source.fill(TRAILER_BYTES).map_err(|()| GunzipError::Source)?;
        let (checksum, size) = (member.checksum.finalize(), member.size);
        let expected = u64::from(checksum) | u64::from(size) << 32;
        let Some(trailer) = trailer.first_chunk() else { return Err(GunzipError::Truncated) };
        if u64::from_le_bytes(*trailer) != expected {
            return Err(GunzipError::corrupt("checksum or length mismatch in the gzip trailer"));
        }
        self.source.consume(TRAILER_BYTES);
        Ok(())
    }

    /// Reads a member's header. Returns false at the end of the stream.
    fn begin(&mut self) -> Result<bool, GunzipError> {
        let head = self.source.fill(1).map_err(|()| GunzipError::Source)?;
        if head.is_empty() && self.members > 0 {
            return Ok(false);
        }
        self.header()?;
        // Matches cannot refer to an earlier member.
        self.end = 0;
        self.members += 1;
        self.member = Some(Box::new(Member {
            inflater: Inflater::new(),
            checksum: crc32fast::Hasher::new(),
            size: 0,
        }));
        Ok(true)
    }

    /// RFC 1952, 2.3. The header checksum is not verified, because the blob has a digest.
    fn header(&mut self) -> Result<(), GunzipError> {
        const EXTRA: u8 = 4;
        const NAME: u8 = 8;
        const COMMENT: u8 = 16;
        const CHECKSUM: u8 = 2;
        let mut left = GZIP_HEADER_BYTES_MAX;
        let mut fixed = [0; 10];
        for byte in &mut fixed {
            *byte = self.byte(&mut left)?;
        }
        if fixed[..2] != MAGIC || fixed[2] != 8 {
            return Err(GunzipError::corrupt("invalid gzip header"));
        }
        let flags = fixed[3];
        if flags & EXTRA != 0 {
            let bytes = u16::from_le_bytes([self.byte(&mut left)?, self.byte(&mut left)?]);
            for _ in 0..bytes {
                self.byte(&mut left)?;
            }
        }
        for text in [NAME, COMMENT] {
            while flags & text != 0 && self.byte(&mut left)? != 0 {}
        }
        if flags & CHECKSUM != 0 {
            self.byte(&mut left)?;
            self.byte(&mut left)?;
        }
        Ok(())
    }

    fn byte(&mut self, left: &mut usize) -> Result<u8, GunzipError> {
        *left = left
            .checked_sub(1)
            .ok_or_else(|| GunzipError::corrupt("gzip header is too long (limit: 1 MiB)"))?;
        let ahead = self.source.fill(1).map_err(|()| GunzipError::Source)?;
        let byte = *ahead.first().ok_or(GunzipError::Truncated)?;
        self.source.consume(1);
        Ok(byte)
    }
}

#[cfg(test)]
mod tests;
