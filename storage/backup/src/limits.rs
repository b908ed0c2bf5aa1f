//! This crate's limits, each with its reason. Exceeding a limit is an error that reports the limit.

/// Plaintext bytes per encrypted chunk: small enough to buffer, and large enough that the tag and
/// call overhead are negligible.
pub const CHUNK_BYTES: usize = 64 * 1024;

/// Maximum size of the header, which has a dozen short fields.
pub const HEADER_BYTES_MAX: usize = 16 * 1024;

/// Maximum key derivation memory in KiB that a file may request. This is four times the value that
/// kedge writes, so a later version can use more memory. The limit prevents a malicious file from
/// making the reading machine swap.
pub const KDF_MEMORY_KIB_MAX: u32 = 256 * 1024;

/// Maximum passes that a file may request: about ten seconds on an old machine.
pub const KDF_PASSES_MAX: u32 = 16;

/// Maximum lanes that a file may request.
pub const KDF_LANES_MAX: u32 = 16;

/// Minimum passphrase length in characters. An attacker who has the file can try any number of
/// guesses. Each guess requires a key derivation, which makes twelve random characters too
/// expensive to guess.
pub const PASSPHRASE_CHARS_MIN: usize = 12;

/// Maximum passphrase size. A passphrase is one line of text.
pub const PASSPHRASE_BYTES_MAX: usize = 1024;

/// Maximum blobs in a backup and its bases. A reader keeps their digests in memory, which takes 128
/// MiB at this limit.
pub const BLOBS_MAX: usize = 4 * 1024 * 1024;

/// Maximum total size of the keys. A backup has a few keys of a few dozen bytes each.
pub const KEYS_BYTES_MAX: u64 = 64 * 1024;

/// Maximum length of a backup chain: one full backup and a month of hourly increments.
pub const CHAIN_FILES_MAX: usize = 1024;
