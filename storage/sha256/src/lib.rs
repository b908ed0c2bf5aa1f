//! SHA-256 for all content addressing and verification.
//!
//! Each layer is hashed twice: compressed and uncompressed. On CPUs without SHA instructions, this
//! takes most of the time of an analysis. For those CPUs this crate uses `ring`, whose hand-written
//! assembly is more than twice as fast as compiled code (see `docs/decisions/008-inflate.md`).
//!
//! With SHA instructions, one message leaves the CPU half idle, so [`Sha256::update_both`] hashes
//! two messages at once. Each message is a *lane*; see the `lanes` module.

mod lanes;

use lanes::{BLOCK_BYTES, State};
use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA256_OUTPUT_LEN, digest};

/// SHA-1, for the checksums in some package databases. Never used for addressing or trust.
#[derive(Clone)]
pub struct Sha1(Context);

impl Sha1 {
    #[must_use]
    pub fn new() -> Self {
        Self(Context::new(&SHA1_FOR_LEGACY_USE_ONLY))
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    #[must_use]
    pub fn finalize(self) -> [u8; 20] {
        self.0.finish().as_ref().try_into().expect("a SHA-1 has 20 bytes")
    }
}

impl Default for Sha1 {
    fn default() -> Self {
        Self::new()
    }
}

/// An incremental hasher. Input may arrive in chunks of any size.
#[derive(Clone)]
pub struct Sha256(Kind);

#[derive(Clone)]
enum Kind {
    Instructions(Blocks),
    // Boxed because it is about 200 bytes and callers move the hasher.
    Ring(Box<Context>),
}

impl Sha256 {
    #[must_use]
    pub fn new() -> Self {
        if lanes::is_supported() {
            return Self(Kind::Instructions(Blocks::new()));
        }
        Self(Kind::Ring(Box::new(Context::new(&SHA256))))
    }

    #[must_use]
    pub fn digest(bytes: impl AsRef<[u8]>) -> [u8; SHA256_OUTPUT_LEN] {
        plain(digest(&SHA256, bytes.as_ref()))
    }

    pub fn update(&mut self, bytes: impl AsRef<[u8]>) {
        match &mut self.0 {
            Kind::Instructions(blocks) => blocks.update(bytes.as_ref()),
            Kind::Ring(context) => context.update(bytes.as_ref()),
        }
    }

    /// Updates two hashers at once. This can be almost as fast as hashing only the longer input.
    pub fn update_both(&mut self, bytes: &[u8], other: &mut Self, others: &[u8]) {
        if let (Kind::Instructions(one), Kind::Instructions(two)) = (&mut self.0, &mut other.0) {
            return one.update_both(bytes, two, others);
        }
        self.update(bytes);
        other.update(others);
    }

    #[must_use]
    pub fn chain_update(mut self, bytes: impl AsRef<[u8]>) -> Self {
        self.update(bytes);
        self
    }

    #[must_use]
    pub fn finalize(self) -> [u8; SHA256_OUTPUT_LEN] {
        match self.0 {
            Kind::Instructions(blocks) => blocks.finalize(),
            Kind::Ring(context) => plain(context.finish()),
        }
    }
}

impl Default for Sha256 {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for Sha256 {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The input may be secret.
        out.debug_struct("Sha256").finish_non_exhaustive()
    }
}

fn plain(digest: ring::digest::Digest) -> [u8; SHA256_OUTPUT_LEN] {
    digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
}

/// The state that [`lanes`] needs between calls.
#[derive(Clone)]
struct Blocks {
    state: State,
    /// Total input bytes.
    length: u64,
    /// The incomplete last block: `length` modulo [`BLOCK_BYTES`] bytes.
    rest: [u8; BLOCK_BYTES],
}

impl Blocks {
    const fn new() -> Self {
        Self { state: lanes::INITIAL_STATE, length: 0, rest: [0; BLOCK_BYTES] }
    }

    fn update(&mut self, bytes: &[u8]) {
        let (blocks, rest) = self.begin(bytes).as_chunks();
        self.compress(blocks);
        self.keep(rest);
    }

    fn update_both(&mut self, bytes: &[u8], other: &mut Self, others: &[u8]) {
        let (blocks, rest) = self.begin(bytes).as_chunks();
        let (other_blocks, other_rest) = other.begin(others).as_chunks();
        let both = blocks.len().min(other_blocks.len());
        let ((now, later), (other_now, other_later)) =
            (blocks.split_at(both), other_blocks.split_at(both));
        lanes::compress([&mut self.state, &mut other.state], [now, other_now]);
        self.compress(later);
        other.compress(other_later);
        self.keep(rest);
        other.keep(other_rest);
    }

    /// Counts `bytes` and fills the pending block. Returns the remainder, which starts at a block
    /// boundary.
    fn begin<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let kept = self.kept();
        self.length += bytes.len() as u64;
        if kept == 0 {
            return bytes;
        }
        let (now, later) = bytes.split_at(bytes.len().min(BLOCK_BYTES - kept));
        self.rest[kept..kept + now.len()].copy_from_slice(now);
        if kept + now.len() == BLOCK_BYTES {
            let block = self.rest;
            self.compress(&[block]);
        }
        later
    }

    fn kept(&self) -> usize {
        (self.length % BLOCK_BYTES as u64) as usize
    }

    /// Buffers the trailing bytes. If there are none, the bytes buffered by [`Blocks::begin`] stay
    /// in place.
    fn keep(&mut self, rest: &[u8]) {
        self.rest[..rest.len()].copy_from_slice(rest);
    }

    fn compress(&mut self, blocks: &[[u8; BLOCK_BYTES]]) {
        lanes::compress([&mut self.state], [blocks]);
    }

    /// Pads with a one bit, zeros and the bit length (FIPS 180-4, 5.1.1).
    fn finalize(mut self) -> [u8; SHA256_OUTPUT_LEN] {
        let bits = self.length * 8;
        let zeros = (2 * BLOCK_BYTES - 1 - 8 - self.kept()) % BLOCK_BYTES;
        let mut end = [0; BLOCK_BYTES + 8];
        end[0] = 0x80;
        end[1 + zeros..][..8].copy_from_slice(&bits.to_be_bytes());
        self.update(&end[..1 + zeros + 8]);
        let mut out = [0; SHA256_OUTPUT_LEN];
        for (out, word) in out.as_chunks_mut().0.iter_mut().zip(self.state) {
            *out = word.to_be_bytes();
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::Digest as _;

    #[test]
    fn chunking_does_not_change_the_hash() {
        let bytes: Vec<u8> = (0..1_000_u32).map(|number| (number * 7) as u8).collect();
        for length in [0, 1, 55, 56, 63, 64, 65, 1_000] {
            let bytes = &bytes[..length];
            let expected: [u8; 32] = sha2::Sha256::digest(bytes).into();
            assert_eq!(Sha256::digest(bytes), expected);
            let (first, second) = bytes.split_at(length / 3);
            assert_eq!(Sha256::new().chain_update(first).chain_update(second).finalize(), expected);
        }
    }

    /// The fallback for CPUs without SHA instructions.
    fn ring() -> Sha256 {
        Sha256(Kind::Ring(Box::new(Context::new(&SHA256))))
    }

    #[test]
    fn two_at_once_are_the_same_hashes() {
        let bytes: Vec<u8> = (0..2_000_u32).map(|number| (number * 11) as u8).collect();
        let lengths = [0_usize, 1, 63, 64, 65, 130, 640, 1_001];
        for (one, two, before) in lengths.into_iter().flat_map(|one| {
            lengths.into_iter().flat_map(move |two| [0, 5, 64].map(|before| (one, two, before)))
        }) {
            let mut first = if one.is_multiple_of(2) { ring() } else { Sha256::new() };
            let mut second = if before == 5 { ring() } else { Sha256::new() };
            first.update(&bytes[..before]);
            first.update_both(&bytes[before..before + one], &mut second, &bytes[..two]);
            first.update_both(b"", &mut second, b"more");
            assert_eq!(first.finalize(), Sha256::digest(&bytes[..before + one]), "{one} {two}");
            let expected = Sha256::digest([&bytes[..two], b"more"].concat());
            assert_eq!(second.finalize(), expected, "{one} {two}");
        }
    }
}
