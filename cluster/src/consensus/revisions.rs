//! Counts the writes to each keyspace, so that readers can cache what they derive from its rows.

use std::sync::atomic::{AtomicU64, Ordering};

/// One counter for each first byte of a key. A counter is odd during a write.
pub(super) struct Revisions([AtomicU64; 256]);

impl Default for Revisions {
    fn default() -> Self {
        Self([const { AtomicU64::new(0) }; 256])
    }
}

impl Revisions {
    /// Returns `None` during a write to the keyspace.
    pub(super) fn get(&self, keyspace: u8) -> Option<u64> {
        let revision = self.0[usize::from(keyspace)].load(Ordering::SeqCst);
        revision.is_multiple_of(2).then_some(revision)
    }

    /// Marks keyspaces as being written until the result is dropped. Writes must not overlap.
    pub(super) fn write(&self, keyspaces: impl Iterator<Item = u8>) -> Write<'_> {
        let mut keyspaces: Vec<u8> = keyspaces.collect();
        keyspaces.sort_unstable();
        keyspaces.dedup();

        let write = Write { revisions: self, keyspaces };
        write.increment();
        write
    }
}

#[must_use]
pub(super) struct Write<'a> {
    revisions: &'a Revisions,
    keyspaces: Vec<u8>,
}

impl Write<'_> {
    fn increment(&self) {
        for keyspace in &self.keyspaces {
            self.revisions.0[usize::from(*keyspace)].fetch_add(1, Ordering::SeqCst);
        }
    }
}

impl Drop for Write<'_> {
    fn drop(&mut self) {
        self.increment();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_hides_and_then_changes_only_the_revisions_of_its_keyspaces() {
        let revisions = Revisions::default();

        let write = revisions.write([7, 9, 7].into_iter());
        assert_eq!([7, 8, 9].map(|it| revisions.get(it)), [None, Some(0), None]);

        drop(write);
        assert_eq!([7, 8, 9].map(|it| revisions.get(it)), [Some(2), Some(0), Some(2)]);
    }
}
