//! Records what earlier runs wrote, so that a run can tell a change in Anchore from a user's change.

use crate::exit::Failure;
use kedge_artifact::digest::Digest;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

/// `config apply` skips hidden directories.
const DIRECTORY: &str = ".migration";

/// The version of an object whose copy has started.
pub(super) const STARTED: &str = "started";

/// The version of each object, in a file that only grows.
pub(super) struct Journal {
    path: PathBuf,
    file: File,
    versions: RefCell<BTreeMap<String, String>>,
}

impl Journal {
    pub(super) fn open(root: &Path, name: &str) -> Result<Self, Failure> {
        let directory = root.join(DIRECTORY);
        let path = directory.join(format!("{name}.jsonl"));
        let failed = |error| Failure::file(&path, &error);

        std::fs::create_dir_all(&directory).map_err(failed)?;
        let mut file =
            File::options().read(true).append(true).create(true).open(&path).map_err(failed)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(failed)?;

        // An interrupted run can leave a partial line.
        let lines = bytes.split(|byte| *byte == b'\n');
        let mut versions: BTreeMap<String, String> = lines
            .filter_map(|line| serde_json::from_slice::<(String, String)>(line).ok())
            .collect();
        versions.retain(|_, version| !version.is_empty());

        Ok(Self { path, file, versions: RefCell::new(versions) })
    }

    pub(super) fn version(&self, key: &str) -> Option<String> {
        self.versions.borrow().get(key).cloned()
    }

    pub(super) fn has(&self, key: &str, version: &str) -> bool {
        self.version(key).is_some_and(|known| known == version)
    }

    pub(super) fn keys_after(&self, prefix: &str) -> Vec<String> {
        let versions = self.versions.borrow();
        let keys = versions.range(prefix.to_owned()..).map(|(key, _)| key);
        keys.take_while(|key| key.starts_with(prefix)).cloned().collect()
    }

    pub(super) fn record(&self, key: &str, version: &str) -> Result<(), Failure> {
        if !self.has(key, version) {
            self.append(key, version)?;
            self.versions.borrow_mut().insert(key.to_owned(), version.to_owned());
        }
        Ok(())
    }

    pub(super) fn forget(&self, key: &str) -> Result<(), Failure> {
        self.versions.borrow_mut().remove(key);
        self.append(key, "")
    }

    fn append(&self, key: &str, version: &str) -> Result<(), Failure> {
        let line = format!("\n{}", json!([key, version]));
        (&self.file).write_all(line.as_bytes()).map_err(|error| Failure::file(&self.path, &error))
    }
}

pub(super) fn version_of(object: &Value) -> String {
    let mut sorted = object.clone();
    sorted.sort_all_objects();
    Digest::of(sorted.to_string().as_bytes()).hex()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_line_loses_no_other_entry() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Journal::open(directory.path(), "test").unwrap();

        let journal = open();
        journal.record("a", "1").unwrap();
        journal.record("ab", "1").unwrap();
        (&journal.file).write_all(b"\n[\"cut").unwrap();

        let journal = open();
        journal.record("a", "2").unwrap();
        journal.forget("ab").unwrap();

        assert!(open().has("a", "2"));
        assert_eq!(open().keys_after("a"), ["a"]);
    }
}
