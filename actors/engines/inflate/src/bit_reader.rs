//! Reads the input as bits, least significant first (RFC 1951, 3.1.1).

/// A bit buffer and the remaining input.
#[derive(Clone, Copy)]
pub(crate) struct BitReader<'a> {
    /// The buffered bits. The positions above the valid bits may contain part of the following
    /// bytes.
    bits: u64,
    /// Number of valid bits. Only the lowest six bits are significant, so that a whole
    /// [`crate::codes::Entry`] can be subtracted.
    count: u32,
    pub(crate) rest: &'a [u8],
}

/// The lowest `count` bits.
#[inline(always)]
pub(crate) const fn low(bits: u64, count: u32) -> u64 {
    bits & !(u64::MAX << (count & 63))
}

impl<'a> BitReader<'a> {
    pub(crate) const fn new((bits, count): (u64, u32), rest: &'a [u8]) -> Self {
        Self { bits, count, rest }
    }

    /// Returns the buffered bits and their count.
    pub(crate) const fn kept(&self) -> (u64, u32) {
        (low(self.bits, self.count()), self.count())
    }

    #[inline(always)]
    pub(crate) const fn bits(&self) -> u64 {
        self.bits
    }

    #[inline(always)]
    pub(crate) const fn count(&self) -> u32 {
        self.count & 63
    }

    /// Refills the buffer to at least 56 bits. Does nothing if fewer than eight input bytes remain.
    #[inline(always)]
    pub(crate) fn fill_fast(&mut self) {
        let Some(bytes) = self.rest.first_chunk() else { return };
        self.bits |= u64::from_le_bytes(*bytes) << self.count();
        // Consume as many whole bytes as fit. The partial next byte is loaded again by the next
        // refill.
        self.rest = &self.rest[7 - (self.count() >> 3) as usize..];
        self.count |= 56;
    }

    /// Refills the buffer to at least 56 bits, or with all remaining input. Sets the bits above the
    /// valid bits to zero.
    pub(crate) fn fill(&mut self) {
        (self.bits, self.count) = self.kept();
        while self.count < 56 {
            let Some((byte, rest)) = self.rest.split_first() else { break };
            self.bits |= u64::from(*byte) << self.count;
            self.count += 8;
            self.rest = rest;
        }
    }

    /// Consumes bits. Only the lowest six bits of `count` are significant.
    #[inline(always)]
    pub(crate) const fn take(&mut self, count: u32) {
        self.bits >>= count & 63;
        self.count = self.count.wrapping_sub(count);
    }

    /// Consumes one buffered byte. The buffer must be byte-aligned.
    pub(crate) fn byte(&mut self) -> Option<u8> {
        let byte = self.bits as u8;
        (self.count() >= 8).then(|| {
            self.take(8);
            byte
        })
    }

    /// Returns unused whole bytes to `input`, if they came from it.
    pub(crate) fn give_back(&mut self, input: &'a [u8]) {
        let taken = input.len() - self.rest.len();
        let back = (self.count() as usize / 8).min(taken);
        self.rest = &input[taken - back..];
        self.count = self.count() - 8 * back as u32;
        self.bits = low(self.bits, self.count);
    }
}
