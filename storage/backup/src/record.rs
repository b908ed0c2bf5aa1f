//! The records inside the encrypted stream. Each is a kind byte, a big-endian `u64` length and that
//! many bytes. They appear in this order:
//!
//! - 1, listing: for every blob that the state references, in ascending order, its SHA-256 followed
//!   by 1 if it is in this file or 0 if it is in an earlier backup
//! - 2, keys: for every key, the length of its name (one byte), the name, a `u32` length and the
//!   key
//! - 3, snapshot: the snapshot file
//! - 4, blob (any number): its SHA-256, then its bytes
//! - 5, lost (in place of a blob): its SHA-256. A backup with such a record is *incomplete*
//! - 255, end: the `u64` count of preceding records and the SHA-256 of all preceding plaintext

/// SHA-256 of a blob.
pub type Digest = [u8; 32];

pub(crate) const LISTING: u8 = 1;
pub(crate) const KEYS: u8 = 2;
pub(crate) const SNAPSHOT: u8 = 3;
pub(crate) const BLOB: u8 = 4;
pub(crate) const LOST: u8 = 5;
pub(crate) const END: u8 = 255;

/// Size of a record header.
pub(crate) const HEAD_BYTES: usize = 9;
/// Size of one listing entry.
pub(crate) const LISTED_BYTES: usize = 33;
/// Size of the end record's content.
pub(crate) const END_BYTES: u64 = 40;

/// Returns true if a record of this kind may follow one of the kind `previous`.
pub(crate) const fn may_follow(previous: u8, kind: u8) -> bool {
    match kind {
        LISTING | KEYS | SNAPSHOT => kind - 1 == previous,
        BLOB | LOST | END => matches!(previous, SNAPSHOT | BLOB | LOST),
        _ => false,
    }
}

/// Encodes a record header.
pub(crate) fn head(kind: u8, bytes: u64) -> [u8; HEAD_BYTES] {
    let mut head = [kind; HEAD_BYTES];
    head[1..].copy_from_slice(&bytes.to_be_bytes());
    head
}
