//! Recognizes libraries by their classes, which survive both renaming and shading.
//! `libraries.tsv` lists them.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

/// A directory with fewer classes holds patches or stubs, and not the library.
const CLASSES_MIN: usize = 8;

/// Minimum number of components by which a relocated directory is recognized.
const RELOCATED_DEPTH_MIN: usize = 3;

static BY_DIRECTORY: LazyLock<HashMap<&[u8], Library>> = LazyLock::new(|| {
    let rows = include_str!("libraries.tsv").lines().filter(|line| !line.starts_with('#'));
    let rows = rows.filter_map(|line| line.split_once('\t'));
    rows.map(|(directory, names)| (directory.as_bytes(), Library { names })).collect()
});

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Library {
    /// The rest of its row.
    names: &'static str,
}

/// A name under which a library is published.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Name {
    pub(super) group: &'static str,
    pub(super) artifact: &'static str,
    since: &'static str,
}

impl Library {
    /// Returns the library that has this directory of classes.
    pub(super) fn at(directory: &str) -> Option<Self> {
        BY_DIRECTORY.get(directory.as_bytes()).copied()
    }

    /// Returns the libraries in an archive. `classes` has directories with a number of classes.
    pub(super) fn all_in(classes: &[(&[u8], usize)]) -> Vec<Self> {
        with_enough_classes(classes, |directory| BY_DIRECTORY.get(directory).copied())
    }

    /// Returns the libraries whose Java package a build has moved below another one.
    pub(super) fn relocated_in(classes: &[(&[u8], usize)]) -> Vec<Self> {
        with_enough_classes(classes, |directory| {
            // The end of an unrelated directory may equal a short one, such as `okio`.
            let starts = memchr::memrchr_iter(b'/', directory).skip(RELOCATED_DEPTH_MIN - 1);
            let mut endings = starts.map(|at| &directory[at + 1..]);
            let is_moved = !BY_DIRECTORY.contains_key(directory);
            endings.find_map(|ending| BY_DIRECTORY.get(ending).copied()).filter(|_| is_moved)
        })
    }

    pub(super) fn names(self) -> impl Iterator<Item = Name> {
        self.names.split('\t').filter_map(|text| {
            let (name, since) = text.split_once('@').unwrap_or((text, ""));
            let (group, artifact) = name.split_once(':')?;
            Some(Name { group, artifact, since })
        })
    }

    /// Returns the name that a version was published under.
    pub(super) fn name(self, version: &str) -> Name {
        let version = numbers(version);
        let names = self.names().filter(|name| name.since != "-" && numbers(name.since) <= version);
        names.last().unwrap_or_default()
    }

    pub(super) fn is_called(self, artifact: &str) -> bool {
        self.names().any(|name| name.artifact == artifact)
    }

    /// Returns true for a name that the version cannot confirm or correct.
    pub(super) fn is_edition(self, artifact: &str) -> bool {
        self.names().any(|name| name.artifact == artifact && name.since == "-")
    }
}

fn with_enough_classes(
    classes: &[(&[u8], usize)],
    library_of: impl Fn(&[u8]) -> Option<Library>,
) -> Vec<Library> {
    let mut counts: BTreeMap<Library, usize> = BTreeMap::new();
    for (directory, count) in classes {
        if let Some(library) = library_of(directory) {
            *counts.entry(library).or_default() += count;
        }
    }

    counts.into_iter().filter(|(_, count)| *count >= CLASSES_MIN).map(|(it, _)| it).collect()
}

/// Returns the leading numbers of a version.
fn numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-']).map_while(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_has_a_default_name_and_its_own_directory() {
        let rows = include_str!("libraries.tsv").lines().filter(|line| !line.starts_with('#'));
        assert_eq!(rows.count(), BY_DIRECTORY.len());

        for library in BY_DIRECTORY.values() {
            assert_eq!(library.names().count(), library.names.split('\t').count(), "{library:?}");
            assert!(!library.name("").artifact.is_empty(), "{library:?}");
        }
    }

    #[test]
    fn the_version_selects_the_name() {
        let driver = Library::at("com/mysql/cj/jdbc").unwrap();
        let artifacts = ["", "8.0.30", "8.0.31", "9.1.0"].map(|it| driver.name(it).artifact);

        let old = "mysql-connector-java";
        let new = "mysql-connector-j";
        assert_eq!(artifacts, [old, old, new, new]);
    }
}
