//! Decodes the content of a block. [`many`] is the hot loop, and [`few`] handles the ends of the
//! input and the window.

use crate::InflateError;
use crate::bit_reader::BitReader;
use crate::codes::{Codes, Entry, Table};

/// Input that [`many`] needs per iteration, in which it refills the bit buffer twice.
const INPUT_BYTES: usize = 16;
/// Output space that [`many`] needs per iteration: three literals and the longest match, copied in
/// chunks.
const OUTPUT_BYTES: usize = 3 + 258 + COPIED_BYTES;
/// Bytes that are copied at a time.
const COPIED_BYTES: usize = 16;

/// The caller's window, and the offset at which the written output ends.
pub(crate) struct Output<'a> {
    pub(crate) window: &'a mut [u8],
    pub(crate) end: usize,
}

/// A back-reference.
#[derive(Clone, Copy, Default)]
pub(crate) struct Match {
    distance: usize,
    length: usize,
}

impl Output<'_> {
    pub(crate) const fn is_full(&self) -> bool {
        self.end == self.window.len()
    }

    /// Copies up to `most` bytes of a stored block and returns the count.
    pub(crate) fn store(&mut self, ahead: &mut BitReader<'_>, most: usize) -> usize {
        let begin = self.end;
        let room = (self.window.len() - begin).min(most);
        while self.end - begin < room
            && let Some(byte) = ahead.byte()
        {
            self.window[self.end] = byte;
            self.end += 1;
        }
        let (now, later) = ahead.rest.split_at(ahead.rest.len().min(room - (self.end - begin)));
        self.window[self.end..self.end + now.len()].copy_from_slice(now);
        ahead.rest = later;
        self.end += now.len();
        self.end - begin
    }

    /// Copies as much of a match as fits. Returns false if some is left.
    pub(crate) fn copy(&mut self, found: &mut Match) -> bool {
        let count = found.length.min(self.window.len() - self.end);
        for at in self.end..self.end + count {
            self.window[at] = self.window[at - found.distance];
        }
        self.end += count;
        found.length -= count;
        found.length == 0
    }

    #[inline(always)]
    fn push(&mut self, literal: Entry) {
        self.window[self.end] = literal.least() as u8;
        self.end += 1;
    }

    #[inline(always)]
    fn copy_piece(&mut self, from: usize, to: usize) {
        self.window.copy_within(from..from + COPIED_BYTES, to);
    }

    /// Copies a whole match. May write past its end: up to [`COPIED_BYTES`], or 32 bytes in total.
    #[inline(always)]
    fn copy_fast(&mut self, Match { mut distance, length }: Match) {
        let (mut to, from) = (self.end, self.end - distance);
        self.end += length;
        if distance == 1 {
            let same = [self.window[from]; COPIED_BYTES];
            while to < self.end {
                self.window[to..to + COPIED_BYTES].copy_from_slice(&same);
                to += COPIED_BYTES;
            }
            return;
        }
        // The pattern is shorter than a chunk, so double it with each copy.
        while distance < COPIED_BYTES {
            self.copy_piece(from, to);
            to += distance;
            distance *= 2;
        }
        while to < self.end {
            self.copy_piece(to - distance, to);
            to += COPIED_BYTES;
        }
    }
}

/// Returns true if there is enough input and output space for [`many`].
#[inline(always)]
fn is_ample(ahead: &BitReader<'_>, out: &Output<'_>) -> bool {
    ahead.rest.len() >= INPUT_BYTES && out.window.len() >= out.end + OUTPUT_BYTES
}

/// Decodes while there is enough input and output space. Returns true at the end of the block.
///
/// Each table lookup depends on the previous one. Other work, especially refilling the bit buffer,
/// is placed after a lookup that does not depend on it, so that the two overlap.
pub(crate) fn many(
    codes: &Codes,
    input: &mut BitReader<'_>,
    out: &mut Output<'_>,
) -> Result<bool, InflateError> {
    if !is_ample(input, out) {
        return Ok(false);
    }
    // A local copy lets the compiler keep the state in registers.
    let mut ahead = *input;
    ahead.fill_fast();
    let mut entry = codes.literals.look(ahead.bits());
    let mut is_end = false;
    while is_ample(&ahead, out) {
        ahead.fill_fast();
        // 56 bits cover two 10-bit literals, a 20-bit length and the primary distance lookup.
        if entry.is_literal() {
            entry = after(codes, &mut ahead, out, entry);
            if entry.is_literal() {
                entry = after(codes, &mut ahead, out, entry);
                if entry.is_literal() {
                    entry = after(codes, &mut ahead, out, entry);
                    continue;
                }
            }
        }
        if entry.is_exception() {
            entry = further(&codes.literals, &mut ahead, entry);
            if entry.is_literal() {
                entry = after(codes, &mut ahead, out, entry);
                continue;
            }
            if entry.is_exception() {
                ahead.take(entry.taken());
                is_end = entry.is_end();
                if is_end {
                    break;
                }
                return Err(InflateError::Symbol);
            }
        }
        let length = entry.value(ahead.bits());
        ahead.take(entry.taken());
        entry = codes.distances.look(ahead.bits());
        ahead.fill_fast();
        if entry.is_exception() {
            entry = further(&codes.distances, &mut ahead, entry);
            if entry.is_exception() {
                return Err(InflateError::Symbol);
            }
        }
        let distance = entry.value(ahead.bits());
        ahead.take(entry.taken());
        entry = codes.literals.look(ahead.bits());
        if distance > out.end {
            return Err(InflateError::Distance);
        }
        out.copy_fast(Match { distance, length });
    }
    *input = ahead;
    Ok(is_end)
}

/// Writes a literal and returns the next entry.
#[inline(always)]
fn after(codes: &Codes, ahead: &mut BitReader<'_>, out: &mut Output<'_>, literal: Entry) -> Entry {
    ahead.take(literal.taken());
    out.push(literal);
    codes.literals.look(ahead.bits())
}

/// Follows the entry into its subtable, if it has one.
#[inline(always)]
fn further<const BITS: u32, const SIZE: usize>(
    table: &Table<BITS, SIZE>,
    ahead: &mut BitReader<'_>,
    entry: Entry,
) -> Entry {
    if !entry.is_subtable() {
        return entry;
    }
    ahead.take(BITS);
    table.look_further(entry, ahead.bits())
}

/// Decodes one symbol at a time until the input or the window ends. Returns true at the end of the
/// block.
pub(crate) fn few(
    codes: &Codes,
    input: &mut BitReader<'_>,
    out: &mut Output<'_>,
    pending: &mut Match,
) -> Result<bool, InflateError> {
    loop {
        input.fill();
        // Consume input only once the whole symbol is available.
        let mut ahead = *input;
        let Some(entry) = whole(&codes.literals, &mut ahead) else { return Ok(false) };
        let bits = ahead.bits();
        if !take(&mut ahead, entry) {
            return Ok(false);
        }
        if entry.is_end() {
            *input = ahead;
            return Ok(true);
        }
        if out.is_full() {
            return Ok(false);
        }
        if entry.is_literal() {
            out.push(entry);
        } else if entry.is_exception() {
            return Err(InflateError::Symbol);
        } else {
            let Some(far) = whole(&codes.distances, &mut ahead) else { return Ok(false) };
            let found = Match { distance: far.value(ahead.bits()), length: entry.value(bits) };
            if !take(&mut ahead, far) {
                return Ok(false);
            }
            if far.is_exception() {
                return Err(InflateError::Symbol);
            }
            if found.distance > out.end {
                return Err(InflateError::Distance);
            }
            *pending = found;
        }
        *input = ahead;
        if !out.copy(pending) {
            return Ok(false);
        }
    }
}

/// Returns the entry of the next code, or `None` if more input is needed.
fn whole<const BITS: u32, const SIZE: usize>(
    table: &Table<BITS, SIZE>,
    ahead: &mut BitReader<'_>,
) -> Option<Entry> {
    let entry = table.look(ahead.bits());
    if entry.is_subtable() && ahead.count() < BITS {
        return None;
    }
    Some(further(table, ahead, entry))
}

/// Consumes the code and its extra bits. Returns false if they are not all available.
fn take(ahead: &mut BitReader<'_>, entry: Entry) -> bool {
    let is_there = ahead.count() >= entry.taken() & 63;
    if is_there {
        ahead.take(entry.taken());
    }
    is_there
}
