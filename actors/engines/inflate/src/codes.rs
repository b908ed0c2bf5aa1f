//! Huffman decoding tables, indexed by the next bits of the stream (RFC 1951, 3.2.2).
//!
//! The primary table has an entry for each value of the first bits. For a longer code, the entry
//! points to a subtable.

use crate::InflateError;
use crate::bit_reader::low;

/// Bits of the longest code.
const CODE_BITS_MAX: u32 = 15;
/// Size of the largest alphabet, literals and lengths. Two of its symbols are never used.
const SYMBOLS_MAX: usize = 288;
const DISTANCES_MAX: usize = 32;
/// The symbol that ends a block.
pub(crate) const END_SYMBOL: usize = 256;

/// A table entry. From the lowest bit: six bits for the number of bits to consume, including extra
/// bits; two flags; four bits for the code length (or a subtable's index width); the other flags;
/// and sixteen bits for the literal, the base length or distance, or the subtable offset.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Entry(u32);

const LITERAL: u32 = 1 << 7;
const END: u32 = 1 << 13;
const SUBTABLE: u32 = 1 << 14;
/// Neither literal, length nor distance.
const EXCEPTION: u32 = 1 << 15;

impl Entry {
    const fn literal(byte: u8) -> Self {
        Self(LITERAL | (byte as u32) << 16)
    }

    const fn with_extra(least: usize, extra_bits: usize) -> Self {
        Self((least as u32) << 16 | extra_bits as u32)
    }

    /// Adds the code length to a symbol's entry.
    const fn coded(self, bits: u32) -> Self {
        Self(self.0 + (bits << 8 | bits))
    }

    #[inline(always)]
    pub(crate) const fn is_literal(self) -> bool {
        self.0 & LITERAL != 0
    }

    #[inline(always)]
    pub(crate) const fn is_exception(self) -> bool {
        self.0 & EXCEPTION != 0
    }

    #[inline(always)]
    pub(crate) const fn is_end(self) -> bool {
        self.0 & END != 0
    }

    #[inline(always)]
    pub(crate) const fn is_subtable(self) -> bool {
        self.0 & SUBTABLE != 0
    }

    /// Returns the number of bits to consume, in the lowest six bits.
    #[inline(always)]
    pub(crate) const fn taken(self) -> u32 {
        self.0
    }

    /// Returns the literal or the base value.
    #[inline(always)]
    pub(crate) const fn least(self) -> u32 {
        self.0 >> 16
    }

    /// Decodes the length or distance whose code starts at the lowest bit of `bits`.
    #[inline(always)]
    pub(crate) const fn value(self, bits: u64) -> usize {
        self.least() as usize + (low(bits, self.0) >> (self.0 >> 8 & 15)) as usize
    }
}

/// RFC 1951, 3.2.5. Symbols 286 and 287 have codes but are invalid.
const LITERAL_ENTRIES: [Entry; SYMBOLS_MAX] = {
    let mut all = [Entry(EXCEPTION); SYMBOLS_MAX];
    let mut symbol = 0;
    while symbol < SYMBOLS_MAX {
        all[symbol] = match symbol {
            0..END_SYMBOL => Entry::literal(symbol as u8),
            END_SYMBOL => Entry(EXCEPTION | END),
            257..=264 => Entry::with_extra(symbol - 254, 0),
            265..=284 => {
                let (step, extra_bits) = ((symbol - 261) % 4, (symbol - 261) / 4);
                Entry::with_extra(3 + ((4 + step) << extra_bits), extra_bits)
            }
            285 => Entry::with_extra(258, 0),
            _ => Entry(EXCEPTION),
        };
        symbol += 1;
    }
    all
};

/// RFC 1951, 3.2.5. Symbols 30 and 31 have codes but are invalid.
const DISTANCE_ENTRIES: [Entry; DISTANCES_MAX] = {
    let mut all = [Entry(EXCEPTION); DISTANCES_MAX];
    let mut symbol = 0;
    while symbol < 30 {
        all[symbol] = match symbol {
            0..4 => Entry::with_extra(1 + symbol, 0),
            _ => {
                let (step, extra_bits) = (symbol % 2, symbol / 2 - 1);
                Entry::with_extra(1 + ((2 + step) << extra_bits), extra_bits)
            }
        };
        symbol += 1;
    }
    all
};

/// `BITS` is the index width of the primary table. `SIZE` is a power of two that fits the subtables
/// of any code.
pub(crate) struct Table<const BITS: u32, const SIZE: usize>([Entry; SIZE]);

impl<const BITS: u32, const SIZE: usize> Default for Table<BITS, SIZE> {
    fn default() -> Self {
        Self([Entry::default(); SIZE])
    }
}

impl<const BITS: u32, const SIZE: usize> Table<BITS, SIZE> {
    /// Returns the primary table's entry for the next bits.
    #[inline(always)]
    pub(crate) const fn look(&self, bits: u64) -> Entry {
        self.0[bits as usize % (1 << BITS)]
    }

    /// Returns the subtable's entry, after `BITS` bits were consumed.
    #[inline(always)]
    pub(crate) const fn look_further(&self, subtable: Entry, bits: u64) -> Entry {
        let at = subtable.least() as usize + low(bits, subtable.0 >> 8 & 15) as usize;
        self.0[at % SIZE]
    }

    /// Builds the table from code lengths. `entries` has the entry of each symbol.
    ///
    /// # Errors
    /// The code is oversubscribed or incomplete. With `may_leave_room`, an empty code or a single
    /// one-bit code is allowed.
    pub(crate) fn build(
        &mut self,
        lengths: &[u8],
        entries: &[Entry],
        may_leave_room: bool,
    ) -> Result<(), InflateError> {
        let mut counts = [0_u32; CODE_BITS_MAX as usize + 1];
        for length in lengths {
            counts[usize::from(*length)] += 1;
        }
        counts[0] = 0;
        let used: u32 = counts.iter().sum();
        let space = (1..=CODE_BITS_MAX).fold(0, |sum, bits| sum * 2 + counts[bits as usize]);
        if space == 1 << CODE_BITS_MAX {
            self.fill(&sorted(lengths, &counts), &counts, entries);
            return Ok(());
        }
        if !may_leave_room || used != counts[1] || used > 1 {
            return Err(InflateError::Codes);
        }
        self.0[..1 << BITS].fill(Entry(EXCEPTION).coded(1));
        if let Some(symbol) = lengths.iter().position(|length| *length == 1) {
            // The code is a zero bit.
            let even = self.0[..1 << BITS].iter_mut().step_by(2);
            even.for_each(|entry| *entry = entries[symbol].coded(1));
        }
        Ok(())
    }

    /// Fills the table in canonical code order. Codes are bit-reversed, as in the stream.
    fn fill(&mut self, symbols: &[u16], counts: &[u32; 16], entries: &[Entry]) {
        let mut symbols = symbols.iter().map(|symbol| entries[usize::from(*symbol)]);
        let mut code = 0;
        let mut filled = 1;
        let mut subtables = Subtables { prefix: usize::MAX, start: 0, end: 1 << BITS };
        for bits in 1..=CODE_BITS_MAX {
            if bits <= BITS {
                // Double the table: shorter codes do not depend on the next bit.
                self.0.copy_within(..filled, filled);
                filled *= 2;
            }
            for left in (1..=counts[bits as usize]).rev() {
                let Some(entry) = symbols.next() else { return };
                if bits <= BITS {
                    self.0[code] = entry.coded(bits);
                } else {
                    subtables.put(self, code, bits, left, counts, entry);
                }
                code = next(code, bits);
            }
        }
    }
}

/// Increments a bit-reversed code, carrying toward the low bits.
const fn next(code: usize, bits: u32) -> usize {
    let zeros = !code & ((1 << bits) - 1);
    if zeros == 0 {
        return 0;
    }
    let highest = 1 << zeros.ilog2();
    code & (highest - 1) | highest
}

/// Returns the symbols that have codes, sorted by length and then by value.
fn sorted(lengths: &[u8], counts: &[u32; 16]) -> [u16; SYMBOLS_MAX] {
    let mut places = [0; 16];
    for bits in 1..16 {
        places[bits] = places[bits - 1] + counts[bits - 1] as usize;
    }
    let mut sorted = [0; SYMBOLS_MAX];
    for (symbol, length) in lengths.iter().enumerate().filter(|(_, length)| **length > 0) {
        let place = &mut places[usize::from(*length)];
        sorted[*place] = symbol as u16;
        *place += 1;
    }
    sorted
}

/// The prefix and range of the most recent subtable.
struct Subtables {
    prefix: usize,
    start: usize,
    end: usize,
}

impl Subtables {
    /// Inserts a long code. `left` is the number of remaining codes of this length, including this
    /// one.
    fn put<const BITS: u32, const SIZE: usize>(
        &mut self,
        table: &mut Table<BITS, SIZE>,
        code: usize,
        bits: u32,
        left: u32,
        counts: &[u32; 16],
        entry: Entry,
    ) {
        let prefix = code % (1 << BITS);
        if self.prefix != prefix {
            // Size the subtable for the longest code with this prefix; the following codes fill it.
            let (mut wide, mut codes) = (bits - BITS, left);
            while codes < 1 << wide {
                wide += 1;
                codes = codes * 2 + counts[(BITS + wide) as usize];
            }
            *self = Self { prefix, start: self.end, end: self.end + (1 << wide) };
            let place = Entry(EXCEPTION | SUBTABLE | (self.start as u32) << 16);
            table.0[prefix] = Entry(place.0 | wide << 8 | BITS);
        }
        let further = bits - BITS;
        let all = &mut table.0[self.start..self.end];
        all.iter_mut().skip(code >> BITS).step_by(1 << further).for_each(|place| {
            *place = entry.coded(further);
        });
    }
}

/// Both tables of a block. With 10 primary bits, 288 symbols need at most 1,334 entries (see zlib's
/// `examples/enough.c`). With 9 bits, 32 symbols need at most 864.
#[derive(Default)]
pub(crate) struct Codes {
    pub(crate) literals: Table<10, 2048>,
    pub(crate) distances: Table<9, 1024>,
    is_fixed: bool,
}

impl Codes {
    /// Builds the tables of a block with dynamic codes.
    pub(crate) fn build(&mut self, literals: &[u8], distances: &[u8]) -> Result<(), InflateError> {
        self.is_fixed = false;
        if literals[END_SYMBOL] == 0 {
            return Err(InflateError::Codes);
        }
        self.literals.build(literals, &LITERAL_ENTRIES, true)?;
        self.distances.build(distances, &DISTANCE_ENTRIES, true)
    }

    /// Builds the tables for the fixed codes (RFC 1951, 3.2.6).
    pub(crate) fn fixed(&mut self) {
        if self.is_fixed {
            return;
        }
        let mut lengths = [8; SYMBOLS_MAX];
        lengths[144..256].fill(9);
        lengths[256..280].fill(7);
        let built = self.build(&lengths, &[5; DISTANCES_MAX]);
        debug_assert!(built.is_ok(), "these codes are complete");
        self.is_fixed = true;
    }
}

/// The table of the code length alphabet.
pub(crate) type LengthTable = Table<7, 128>;

impl LengthTable {
    pub(crate) fn build_lengths(&mut self, lengths: &[u8; 19]) -> Result<(), InflateError> {
        let numbers: [Entry; 19] = std::array::from_fn(|symbol| Entry::with_extra(symbol, 0));
        self.build(lengths, &numbers, false)
    }
}
