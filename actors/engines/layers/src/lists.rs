//! Deduplicates the lists of package-owned files in one layer.

use crate::entries::EntryTable;
use crate::layer::FileFacts;
use crate::links;
use kedge_artifact::package::PackageKind;
use kedge_catalogers::OwnedFiles;
use std::collections::HashMap;

/// Debian stores most file lists twice (`.list`, `.md5sums`). Keeps only the longest list per
/// package and directory.
pub(crate) fn drop_repeated_lists(found: &mut [FileFacts], entries: &EntryTable) {
    type Key<'a> = (&'a str, String, String);
    let key = |row: u32, owned: &OwnedFiles| -> Key<'_> {
        let (directory, _) = links::split(entries.get(row).path);
        (directory, owned.name.clone(), owned.architecture.clone())
    };
    let mut longest: HashMap<Key<'_>, usize> = HashMap::new();
    let debian = |owned: &&OwnedFiles| owned.kind == PackageKind::Deb;
    for facts in found.iter() {
        for owned in facts.found.owned.iter().filter(debian) {
            let longest = longest.entry(key(facts.row, owned)).or_default();
            *longest = owned.files.len().max(*longest);
        }
    }
    for facts in found {
        let row = facts.row;
        facts.found.owned.retain(|owned| {
            if owned.kind != PackageKind::Deb {
                return true;
            }
            // Keep the first list of maximum length. Then store `usize::MAX` as the length, so that
            // later lists of the same length do not match.
            match longest.get_mut(&key(row, owned)) {
                Some(files) if *files == owned.files.len() => {
                    *files = usize::MAX;
                    true
                }
                _ => false,
            }
        });
    }
}
