//! Fixed structures and encodings of the dataset file.

use kedge_sha256::Sha256;

/// Version of the file format. A reader accepts only its own version: datasets are rebuilt, not
/// migrated.
pub const FORMAT_VERSION: u32 = 3;

/// First bytes of the file.
const MAGIC: [u8; 8] = *b"KEDGEDB\0";

/// Marker that precedes the tail's own digest.
const END: [u8; 8] = *b"KEDGEEND";

/// Length of the header: magic, version, four zero bytes.
pub(super) const HEADER_BYTES: u64 = 16;

/// Number of sections.
pub(super) const SECTIONS: usize = 7;

/// Length of the directory: the offset and length of each section, and the digest of all sections.
pub(super) const DIRECTORY_BYTES: u64 = (SECTIONS as u64) * 16 + 32;

pub(super) const TAIL_BYTES: u64 = 8 + 8 + 8 + 32 + 32 + 32;

/// The sections of a dataset, in file order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    /// Lengths and digests of the blocks.
    Blocks,
    /// Index from package to rows.
    Packages,
    /// Index from ID to records.
    Ids,
    /// EPSS scores by CVE.
    Epss,
    /// The KEV catalog.
    Kev,
    EndOfLife,
    /// Summaries of the parts.
    Parts,
}

impl Section {
    pub(super) const fn index(self) -> usize {
        match self {
            Self::Blocks => 0,
            Self::Packages => 1,
            Self::Ids => 2,
            Self::Epss => 3,
            Self::Kev => 4,
            Self::EndOfLife => 5,
            Self::Parts => 6,
        }
    }
}

/// A byte range in the file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) offset: u64,
    pub(super) length: u64,
}

impl Span {
    /// Returns the exclusive end offset, or `None` on overflow.
    pub(super) fn end(self) -> Option<u64> {
        self.offset.checked_add(self.length)
    }
}

/// Odd numbers with as many 1 bits as 0 bits, taken from the digits of pi.
const FACTORS: [u64; 3] = [0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7345, 0xa409_3822_299f_31d1];

/// Hashes several strings to a 64-bit key. The hash is fast and platform-independent, but not
/// collision-resistant. A collision only costs an extra read, because lookups compare the strings.
pub(super) fn key(pieces: &[&[u8]]) -> u64 {
    let mix = |a: u64, b: u64| {
        let product = u128::from(a) * u128::from(b);
        product as u64 ^ (product >> 64) as u64
    };
    let mut state = FACTORS[0];
    for piece in pieces {
        let (words, rest) = piece.as_chunks::<8>();
        for word in words {
            state = mix(state ^ u64::from_le_bytes(*word), FACTORS[1]);
        }
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        state = mix(state ^ u64::from_le_bytes(last), FACTORS[2] ^ piece.len() as u64);
    }
    mix(state, FACTORS[1])
}

pub(super) fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(&bytes[offset..offset + 8]);
    u64::from_le_bytes(number)
}

pub(super) fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    let mut number = [0; 4];
    number.copy_from_slice(&bytes[offset..offset + 4]);
    u32::from_le_bytes(number)
}

/// Appends a varint: seven bits per byte, least significant first, with the high bit as the
/// continuation flag.
pub(super) fn push_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Consumes a varint. Returns `None` if it is truncated or too long.
pub(super) fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

/// Appends a length-prefixed byte string.
pub(super) fn push_piece(bytes: &mut Vec<u8>, piece: &[u8]) {
    push_number(bytes, piece.len() as u64);
    bytes.extend_from_slice(piece);
}

/// Consumes a length-prefixed byte string. Returns `None` if it is truncated.
pub(super) fn take_piece<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(bytes)?).ok()?;
    let (piece, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(piece)
}

/// zstd level for sections that are read into memory as a whole.
const LEVEL: i32 = 9;

/// Compresses a section and prefixes it with its uncompressed length.
pub(super) fn pack(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut packed = Vec::new();
    push_number(&mut packed, bytes.len() as u64);
    packed.extend(zstd::bulk::compress(bytes, LEVEL)?);
    Ok(packed)
}

/// Reverses [`pack`]. Returns `None` if the data is damaged or larger than `limit`.
pub(super) fn unpack(mut packed: &[u8], limit: u64) -> Option<Vec<u8>> {
    let length = take_number(&mut packed).filter(|length| *length <= limit)? as usize;
    let bytes = zstd::bulk::decompress(packed, length).ok()?;
    (bytes.len() == length).then_some(bytes)
}

/// Returns the first bytes of every dataset file.
#[must_use]
pub fn header() -> [u8; HEADER_BYTES as usize] {
    let mut bytes = [0; HEADER_BYTES as usize];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..12].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
    bytes
}

/// Returns the format version, or `None` if the bytes are not a dataset header.
pub(super) fn version_of(header: &[u8; HEADER_BYTES as usize]) -> Option<u32> {
    (header[..8] == MAGIC && header[12..] == [0; 4]).then(|| u32_at(header, 8))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Directory {
    pub(super) spans: [Span; SECTIONS],
    pub(super) digest: [u8; 32],
}

impl Directory {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(DIRECTORY_BYTES as usize);
        for span in self.spans {
            bytes.extend(span.offset.to_le_bytes());
            bytes.extend(span.length.to_le_bytes());
        }
        bytes.extend(self.digest);
        bytes
    }

    pub(super) fn decode(bytes: &[u8; DIRECTORY_BYTES as usize]) -> Self {
        let span = |index: usize| Span {
            offset: u64_at(bytes, index * 16),
            length: u64_at(bytes, index * 16 + 8),
        };
        let mut digest = [0; 32];
        digest.copy_from_slice(&bytes[SECTIONS * 16..]);
        Self { spans: std::array::from_fn(span), digest }
    }

    pub(super) fn span(&self, section: Section) -> Span {
        self.spans[section.index()]
    }

    /// Returns the generation ID. It covers all content: the directory contains the digest of the
    /// sections, which contain the digest of every block.
    pub(super) fn generation(&self) -> [u8; 32] {
        Sha256::new().chain_update(header()).chain_update(self.encode()).finalize()
    }
}

/// The tail without its own digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tail {
    pub(super) content_length: u64,
    pub(super) manifest_length: u64,
    pub(super) generation: [u8; 32],
    pub(super) manifest_digest: [u8; 32],
}

impl Tail {
    /// Encodes the tail, followed by its digest.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(TAIL_BYTES as usize);
        bytes.extend(self.content_length.to_le_bytes());
        bytes.extend(self.manifest_length.to_le_bytes());
        bytes.extend(self.generation);
        bytes.extend(self.manifest_digest);
        bytes.extend(END);
        bytes.extend(Sha256::digest(&bytes));
        bytes
    }

    /// Returns `None` if the bytes are not a valid tail.
    pub(super) fn decode(bytes: &[u8; TAIL_BYTES as usize]) -> Option<Self> {
        if bytes[80..88] != END || Sha256::digest(&bytes[..88])[..] != bytes[88..] {
            return None;
        }
        let digest = |offset: usize| {
            let mut digest = [0; 32];
            digest.copy_from_slice(&bytes[offset..offset + 32]);
            digest
        };
        Some(Self {
            content_length: u64_at(bytes, 0),
            manifest_length: u64_at(bytes, 8),
            generation: digest(16),
            manifest_digest: digest(48),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_pieces_round_trip_and_reject_truncation() {
        let mut bytes = Vec::new();
        for number in [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX] {
            push_number(&mut bytes, number);
        }
        push_piece(&mut bytes, b"abc");
        let mut rest = bytes.as_slice();
        for number in [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX] {
            assert_eq!(take_number(&mut rest), Some(number));
        }
        assert_eq!(take_piece(&mut &rest[..3]), None);
        assert_eq!((take_piece(&mut rest), rest.len()), (Some(&b"abc"[..]), 0));
        assert_eq!(take_number(&mut &[0xff; 11][..]), None);
    }

    #[test]
    fn keys_are_stable_and_position_dependent() {
        assert_eq!(key(&[b"npm", b"left-pad"]), 18_058_089_458_557_377_231);
        assert_ne!(key(&[b"ab", b"c"]), key(&[b"a", b"bc"]));
        assert_ne!(key(&[b"a\0"]), key(&[b"a"]));
    }
}
