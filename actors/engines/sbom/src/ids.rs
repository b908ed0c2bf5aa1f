//! The IDs in a document that are not packages. Nearly all are files, and there may be millions, so
//! only their hashes are stored.

use crate::gather::DocumentBuilder;
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::collections::HashSet;
use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// Prefixes of SPDX IDs. Relationships are read without them.
const PREFIXES: [&str; 2] = ["SPDXRef-Package-", "SPDXRef-"];

/// A set of ID hashes. A collision only causes a dangling reference to go unreported.
#[derive(Debug, Default)]
pub(super) struct Ids(HashSet<u64>);

fn hash(id: &str) -> u64 {
    let short = PREFIXES.iter().find_map(|prefix| id.strip_prefix(prefix));
    let mut hasher = DefaultHasher::new();
    short.unwrap_or(id).hash(&mut hasher);
    hasher.finish()
}

impl Ids {
    pub(super) fn insert(&mut self, id: impl AsRef<str>) {
        self.0.insert(hash(id.as_ref()));
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.0.contains(&hash(id))
    }

    /// Merges `other` into this set.
    pub(super) fn take(&mut self, other: Self) {
        match self.0.len() < other.0.len() {
            true => {
                let own = std::mem::replace(&mut self.0, other.0);
                self.0.extend(own);
            }
            false => self.0.extend(other.0),
        }
    }
}

impl<T: AsRef<str>> Extend<T> for Ids {
    fn extend<I: IntoIterator<Item = T>>(&mut self, ids: I) {
        ids.into_iter().for_each(|id| self.insert(id));
    }
}

/// The files that a document lists.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub(super) count: usize,
    pub(super) ids: Ids,
}

impl Files {
    /// Counts the files as a loss and registers their IDs as valid in relationships.
    pub(super) fn gather(self, gathered: &mut DocumentBuilder) {
        if self.count > 0 {
            gathered.count_losses("files", self.count);
        }
        gathered.others.take(self.ids);
    }
}

impl<'de> Deserialize<'de> for Files {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(List)
    }
}

struct List;

impl<'de> Visitor<'de> for List {
    type Value = Files;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of files or null")
    }

    fn visit_unit<E>(self) -> Result<Files, E> {
        Ok(Files::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Files, A::Error> {
        let mut files = Files::default();
        while let Some(File(id)) = seq.next_element()? {
            files.ids.insert(id);
            files.count += 1;
        }
        Ok(files)
    }
}

/// A file's ID, from either a file object or the string that [`crate::Sieve`] reduced it to.
struct File(String);

impl<'de> Deserialize<'de> for File {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FileIdVisitor).map(Self)
    }
}

struct FileIdVisitor;

impl<'de> Visitor<'de> for FileIdVisitor {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a file")
    }

    fn visit_str<E>(self, id: &str) -> Result<String, E> {
        Ok(id.to_owned())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<String, A::Error> {
        let mut id = String::new();
        while let Some(key) = map.next_key::<String>()? {
            match key.as_str() {
                "id" | "SPDXID" => id = map.next_value()?,
                _ => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_whole_and_sieved() {
        for text in
            [r#"[{"size":1,"id":"a"},{"SPDXID":"SPDXRef-b"},{}]"#, r#"["a","SPDXRef-b",""]"#]
        {
            let files: Files = serde_json::from_str(text).unwrap();
            assert_eq!(files.count, 3);
            assert!(files.ids.contains("a") && files.ids.contains("b") && !files.ids.contains("c"));
        }
        assert_eq!(serde_json::from_str::<Files>("null").unwrap().count, 0);
        for bad in ["{}", "[1]", r#"[{"id":1}]"#] {
            assert!(serde_json::from_str::<Files>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sets_are_joined_from_both_sides() {
        let set = |ids: &[&str]| {
            let mut set = Ids::default();
            set.extend(ids);
            set
        };
        for (mut one, other) in [(set(&["a"]), set(&["b", "c"])), (set(&["b", "c"]), set(&["a"]))] {
            one.take(other);
            assert!(["a", "b", "c"].iter().all(|id| one.contains(id)));
        }
    }
}
