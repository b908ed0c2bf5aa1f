//! The state digest, which is equal on peers that applied the same entries.

use kedge_sha256::Sha256;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::Batch;

use crate::limits::{DIGEST_EVERY_ENTRIES, DIGESTS_KEPT};

/// Key prefix. The other metadata prefixes are in `store`.
const DIGESTS: u8 = 2;

/// An entry's input to the digest.
#[derive(Default)]
pub(super) struct Change {
    pub(super) writes: Batch,
    /// Additional bytes to hash.
    pub(super) added: Vec<u8>,
    /// The cluster version under which the entry was applied.
    pub(super) level: u32,
}

/// Starting with this cluster version, a long value contributes only its checksum to the digest.
/// Hashing long values dominated the cost of applying entries. A checksum is enough, because the
/// digest must detect faults but need not detect forgeries.
const CHECKSUMS_SINCE: u32 = 5;

/// Minimum size of a long value.
const LONG_VALUE_BYTES: usize = 128;

/// Returns the rolling digest after an entry.
pub(super) fn next_digest(previous: [u8; 32], index: u64, change: &Change) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(previous);
    hash.update(index.to_le_bytes());
    for (key, value) in change.writes.iter() {
        hash.update((key.len() as u64).to_le_bytes());
        hash.update(key);
        // A removal differs from an empty value.
        let length = value.map_or(u64::MAX, |value| value.len() as u64);
        hash.update(length.to_le_bytes());
        let value = value.unwrap_or_default();
        match value.len() >= LONG_VALUE_BYTES && change.level >= CHECKSUMS_SINCE {
            true => hash.update(crc32fast::hash(value).to_le_bytes()),
            false => hash.update(value),
        }
    }
    if !change.added.is_empty() {
        // This value is a separator, because no key has this length.
        hash.update(u64::MAX.to_le_bytes());
        hash.update(&change.added);
    }
    hash.finalize()
}

/// Returns the key of the digest checkpoint at `index`.
pub(super) fn digest_key(index: u64) -> Vec<u8> {
    Key::new(Keyspace::Consensus).byte(DIGESTS).number(index).build()
}

/// Periodically stores a digest checkpoint for peers to compare, and deletes the oldest.
pub(super) fn keep_digest(batch: &mut Batch, index: u64, digest: [u8; 32]) {
    if !index.is_multiple_of(DIGEST_EVERY_ENTRIES) {
        return;
    }
    batch.put(digest_key(index), digest.to_vec());
    if let Some(old) = index.checked_sub(DIGEST_EVERY_ENTRIES * DIGESTS_KEPT) {
        batch.delete(digest_key(old));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_write_gives_another_digest() {
        let digest = |previous, index, writes: &[(&str, Option<&str>)], added: &str, level| {
            let mut batch = Batch::new();
            for (key, value) in writes {
                match value {
                    Some(value) => batch.put(*key, value.to_string()),
                    None => batch.delete(*key),
                }
            }
            let change = Change { writes: batch, added: added.into(), level };
            next_digest([previous; 32], index, &change)
        };
        let (long, other) = ("v".repeat(200), format!("{}w", "v".repeat(199)));
        for level in [4, 5] {
            let mut digests = vec![
                digest(0, 1, &[("key", Some("value"))], "", level),
                digest(0, 1, &[("key", None)], "", level),
                digest(0, 1, &[("key", Some(""))], "", level),
                digest(0, 1, &[("keyv", Some("alue"))], "", level),
                digest(0, 1, &[], "", level),
                digest(0, 1, &[("key", Some("value"))], "added", level),
                digest(0, 2, &[("key", Some("value"))], "", level),
                digest(1, 1, &[("key", Some("value"))], "", level),
                digest(0, 1, &[("key", Some(&long))], "", level),
                digest(0, 1, &[("key", Some(&other))], "", level),
            ];
            digests.sort_unstable();
            digests.dedup();
            assert_eq!(digests.len(), 10, "version {level}");
        }
    }
}
