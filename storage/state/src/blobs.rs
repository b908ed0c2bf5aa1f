//! Finds the blobs that the state references, using the `rows!` tables. All other blobs may be
//! garbage collected.

use crate::row::{self, Blobs, Kind, StateError};
use kedge_artifact::digest::Digest;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{View, prefix_end};
use std::collections::BTreeSet;

/// Rows per read.
const PAGE: usize = 512;

/// Returns every blob that a row references.
///
/// # Errors
///
/// Fails if the store fails. Garbage collection based on a partial result would lose data.
pub fn referenced(view: &dyn View) -> Result<BTreeSet<Digest>, StateError> {
    of_kinds(view, row::kinds())
}

/// Returns the blobs that a complete state requires: all blobs that are referenced by rows other
/// than jobs. Jobs are excluded because a job whose blob is missing just fails, and the next job
/// does the same work.
pub fn referenced_permanently(view: &dyn View) -> Result<BTreeSet<Digest>, StateError> {
    of_kinds(view, row::kinds().filter(|kind| kind.keyspace != Keyspace::Jobs))
}

fn of_kinds(
    view: &dyn View,
    kinds: impl Iterator<Item = &'static Kind>,
) -> Result<BTreeSet<Digest>, StateError> {
    let mut digests = BTreeSet::new();
    for kind in kinds {
        match kind.blobs {
            Some(Blobs { of_all: Some(of_all), .. }) => digests.extend(of_all(view)?),
            Some(Blobs { of_row, of_all: None }) => each_row(view, kind.keyspace, |_, value| {
                digests.extend(of_row(value)?);
                Ok(())
            })?,
            None => {}
        }
    }
    Ok(digests)
}

/// Passes the key and value of each row in a keyspace to `visit`.
pub(crate) fn each_row(
    view: &dyn View,
    keyspace: Keyspace,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StateError>,
) -> Result<(), StateError> {
    let mut start = Key::new(keyspace).build();
    let end = prefix_end(&start);
    loop {
        let page = view.range(&start, end.as_deref(), false, PAGE)?;
        for (key, value) in &page {
            visit(key, value)?;
        }

        let Some((last, _)) = page.last().filter(|_| page.len() == PAGE) else { return Ok(()) };
        // The smallest key after `last`.
        start = [&last[..], &[0]].concat();
    }
}

/// Returns the blobs that one stored row references, for callers that read rows without a store.
pub fn of_row(key: &[u8], value: &[u8]) -> Result<Vec<Digest>, StateError> {
    let is_there = |kind: &&Kind| key.first() == Some(&(kind.keyspace as u8));
    match row::kinds().filter(is_there).find_map(|kind| kind.blobs) {
        Some(blobs) => (blobs.of_row)(value),
        None => Ok(Vec::new()),
    }
}
