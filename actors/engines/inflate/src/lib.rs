//! A streaming deflate decoder (RFC 1951) that writes into the caller's window, a buffer that also
//! holds the recent output.
//!
//! Inflating dominates the cost of an analysis, and no maintained library was as fast
//! (`docs/decisions/008-inflate.md`). The caller handles gzip or zlib framing and checksums.
//!
//! `bit_reader` buffers the input, `header` parses block headers, `codes` builds the Huffman
//! tables, and `symbols` has the two decoding loops.

mod bit_reader;
mod codes;
mod header;
mod symbols;

use bit_reader::BitReader;
use codes::Codes;
use header::Header;
use symbols::{Match, Output};

/// An invalid deflate stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InflateError {
    /// RFC 1951, 3.2.3: only three block types are defined.
    #[error("invalid block type")]
    BlockType,
    /// RFC 1951, 3.2.4: the length of a stored block does not match its complement.
    #[error("invalid stored block length")]
    StoredLength,
    /// RFC 1951, 3.2.7: the lengths do not form a valid code, or there are too many.
    #[error("invalid code lengths")]
    Codes,
    /// A code that maps to no valid symbol.
    #[error("invalid Huffman code")]
    Symbol,
    /// A match that begins before the stream.
    #[error("match distance is too far back")]
    Distance,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Before a block.
    Block,
    /// The number of bytes left in a stored block.
    Stored(usize),
    /// Within the lengths of a block's codes.
    Lengths,
    /// Within the symbols of a block.
    Symbols,
    Done,
}

/// A streaming decoder. It must not be used after an error.
pub struct Inflater {
    state: State,
    is_last: bool,
    /// Buffered input bits and their count.
    kept: (u64, u32),
    /// The rest of a match that did not fit in the window.
    pending: Match,
    header: Header,
    codes: Box<Codes>,
}

impl Default for Inflater {
    fn default() -> Self {
        Self::new()
    }
}

impl Inflater {
    #[must_use]
    pub fn new() -> Self {
        Self {
            state: State::Block,
            is_last: false,
            kept: (0, 0),
            pending: Match::default(),
            header: Header::default(),
            codes: Box::default(),
        }
    }

    /// Returns true once the final block has ended.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Decodes `input` into `window` at `start`, and returns the numbers of bytes consumed and
    /// written. The bytes before `start` must be the most recent output: at least 32 KiB, or all
    /// output so far if there is less. Bytes after the written range may be overwritten.
    ///
    /// Stops when the input is exhausted, the window is full or the stream ends. If the window is
    /// full, call again even if no input is left. Input after the end of the stream is not
    /// consumed.
    pub fn read(
        &mut self,
        input: &[u8],
        window: &mut [u8],
        start: usize,
    ) -> Result<(usize, usize), InflateError> {
        let mut ahead = BitReader::new(self.kept, input);
        let mut out = Output { window, end: start };
        while self.step(&mut ahead, &mut out)? {}
        if self.is_done() || out.is_full() {
            ahead.give_back(input);
        }
        self.kept = ahead.kept();
        Ok((input.len() - ahead.rest.len(), out.end - start))
    }

    /// Advances the state machine. Returns false if more input or output space is needed.
    fn step(
        &mut self,
        ahead: &mut BitReader<'_>,
        out: &mut Output<'_>,
    ) -> Result<bool, InflateError> {
        match self.state {
            State::Block => self.begin(ahead),
            State::Stored(left) => {
                let left = left - out.store(ahead, left);
                self.state = if left == 0 { self.next_block() } else { State::Stored(left) };
                Ok(left == 0)
            }
            State::Lengths => {
                if !self.header.read(ahead)? {
                    return Ok(false);
                }
                let (literals, distances) = self.header.lengths();
                self.codes.build(literals, distances)?;
                self.state = State::Symbols;
                Ok(true)
            }
            State::Symbols => {
                if !out.copy(&mut self.pending) {
                    return Ok(false);
                }
                let is_block_done = symbols::many(&self.codes, ahead, out)?
                    || symbols::few(&self.codes, ahead, out, &mut self.pending)?;
                if is_block_done {
                    self.state = self.next_block();
                }
                Ok(is_block_done)
            }
            State::Done => Ok(false),
        }
    }

    fn next_block(&self) -> State {
        if self.is_last { State::Done } else { State::Block }
    }

    /// Reads a block header (RFC 1951, 3.2.3).
    fn begin(&mut self, ahead: &mut BitReader<'_>) -> Result<bool, InflateError> {
        const HEAD_BITS: u32 = 3;
        ahead.fill();
        if ahead.count() < HEAD_BITS {
            return Ok(false);
        }
        let head = ahead.bits();
        let state = match head >> 1 & 3 {
            0 => {
                let Some(length) = header::stored(ahead, HEAD_BITS)? else { return Ok(false) };
                State::Stored(length)
            }
            1 => {
                ahead.take(HEAD_BITS);
                self.codes.fixed();
                State::Symbols
            }
            2 => {
                let Some(header) = Header::begin(ahead, HEAD_BITS)? else { return Ok(false) };
                self.header = header;
                State::Lengths
            }
            _ => return Err(InflateError::BlockType),
        };
        self.is_last = head & 1 == 1;
        self.state = state;
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
