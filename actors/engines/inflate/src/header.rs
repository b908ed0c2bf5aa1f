//! Parses block headers.

use crate::InflateError;
use crate::bit_reader::{BitReader, low};
use crate::codes::LengthTable;

/// Maximum numbers of literal/length codes and of distance codes in a block.
const LITERALS_MAX: usize = 286;
const DISTANCES_MAX: usize = 30;

/// Skips to the next byte boundary and reads the length of a stored block (RFC 1951, 3.2.4).
/// Returns `None` if more input is needed.
pub(crate) fn stored(ahead: &mut BitReader<'_>, head: u32) -> Result<Option<usize>, InflateError> {
    let left_out = head + (ahead.count() - head) % 8;
    if ahead.count() < left_out + 32 {
        return Ok(None);
    }
    ahead.take(left_out);
    let (length, complement) = (ahead.bits() as u16, (ahead.bits() >> 16) as u16);
    if length != !complement {
        return Err(InflateError::StoredLength);
    }
    ahead.take(32);
    Ok(Some(length.into()))
}

/// The code lengths of a dynamic block (RFC 1951, 3.2.7), parsed incrementally.
pub(crate) struct Header {
    literals: usize,
    distances: usize,
    /// The code lengths of the code length alphabet.
    first: [u8; 19],
    first_count: usize,
    first_read: usize,
    table: LengthTable,
    lengths: [u8; LITERALS_MAX + DISTANCES_MAX],
    read: usize,
}

impl Default for Header {
    fn default() -> Self {
        Self {
            literals: 0,
            distances: 0,
            first: [0; 19],
            first_count: 0,
            first_read: 0,
            table: LengthTable::default(),
            lengths: [0; LITERALS_MAX + DISTANCES_MAX],
            read: 0,
        }
    }
}

impl Header {
    /// Reads the numbers of codes. Returns `None` if more input is needed.
    pub(crate) fn begin(
        ahead: &mut BitReader<'_>,
        head: u32,
    ) -> Result<Option<Self>, InflateError> {
        if ahead.count() < head + 14 {
            return Ok(None);
        }
        ahead.take(head);
        let counts = ahead.bits() as usize;
        let (literals, distances) = (counts % 32 + 257, (counts >> 5) % 32 + 1);
        if literals > LITERALS_MAX || distances > DISTANCES_MAX {
            return Err(InflateError::Codes);
        }
        ahead.take(14);
        let first_count = (counts >> 10) % 16 + 4;
        Ok(Some(Self { literals, distances, first_count, ..Self::default() }))
    }

    /// Returns the literal/length and the distance code lengths.
    pub(crate) fn lengths(&self) -> (&[u8], &[u8]) {
        self.lengths[..self.literals + self.distances].split_at(self.literals)
    }

    /// Continues parsing. Returns false if more input is needed.
    pub(crate) fn read(&mut self, ahead: &mut BitReader<'_>) -> Result<bool, InflateError> {
        /// The order of the code length alphabet in the stream.
        const ORDER: [u8; 19] = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];
        while self.first_read < self.first_count {
            ahead.fill();
            if ahead.count() < 3 {
                return Ok(false);
            }
            self.first[usize::from(ORDER[self.first_read])] = ahead.bits() as u8 & 7;
            ahead.take(3);
            self.first_read += 1;
            if self.first_read == self.first_count {
                self.table.build_lengths(&self.first)?;
            }
        }
        while self.read < self.literals + self.distances {
            ahead.fill();
            if !self.next(ahead)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads one length or a run of equal lengths.
    fn next(&mut self, ahead: &mut BitReader<'_>) -> Result<bool, InflateError> {
        let entry = self.table.look(ahead.bits());
        let (symbol, code) = (entry.least(), entry.taken() & 63);
        // Missing bits read as zeros, which also form a valid code.
        if ahead.count() < code {
            return Ok(false);
        }
        let (extra, least, length) = match symbol {
            0..=15 => (0, 1, symbol as u8),
            16 => {
                let before = self.read.checked_sub(1).ok_or(InflateError::Codes)?;
                (2, 3, self.lengths[before])
            }
            17 => (3, 3, 0),
            _ => (7, 11, 0),
        };
        if ahead.count() < code + extra {
            return Ok(false);
        }
        let count = least + low(ahead.bits() >> code, extra) as usize;
        let end = self.read + count;
        if end > self.literals + self.distances {
            return Err(InflateError::Codes);
        }
        ahead.take(code + extra);
        self.lengths[self.read..end].fill(length);
        self.read = end;
        Ok(true)
    }
}
