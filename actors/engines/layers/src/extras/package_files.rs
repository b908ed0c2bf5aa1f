//! Verifies files against the checksums in package databases. Every file is hashed while its layer
//! is read, and compared during the squash.

use super::keep::BodyBuffer;
use super::limits::ALTERED_FILES_MAX;
use super::squash::{Place, SquashView, StateNotes};
use super::taps::LayerExtras;
use crate::budget::Budget;
use crate::layer::LayerError;
use kedge_artifact::digest::Digest;
use kedge_artifact::extras::{AlteredFile, FileChange};
use kedge_artifact::image::FileKind;
use kedge_catalogers::stated::{self, PackageChecksums, Sum};
use kedge_sha256::{Sha1, Sha256};
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// The checksums and package databases of one layer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PackageFiles {
    sums: Vec<Sums>,
    databases: Vec<Database>,
}

/// The checksums of a file, in every algorithm. Package managers use different algorithms, and the
/// algorithm that applies may be unknown until the last layer is read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Sums {
    row: u32,
    md5: [u8; 16],
    sha1: [u8; 20],
    sha256: [u8; 32],
}

/// The file checksums listed in a package database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Database {
    row: u32,
    packages: Vec<PackageChecksums>,
    is_cut: bool,
}

/// Hashes the body of one file.
pub(crate) struct Hashing {
    md5: Md5,
    sha1: Sha1,
    sha256: Sha256,
    /// The path and body, if the file is a package database.
    database: Option<(String, BodyBuffer)>,
}

impl Hashing {
    pub(crate) fn new(path: &str) -> Self {
        let database = stated::wants(path).map(|max| (path.to_owned(), BodyBuffer::new(max)));
        Self { md5: Md5::new(), sha1: Sha1::new(), sha256: Sha256::new(), database }
    }

    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        self.sha1.update(bytes);
        self.sha256.update(bytes);
        if let Some((_, keep)) = &mut self.database {
            keep.feed(bytes);
        }
    }
}

impl PackageFiles {
    /// Adds a completely hashed file.
    pub(crate) fn add(&mut self, row: u32, body: Hashing, held: &Budget) -> Result<(), LayerError> {
        let Hashing { md5, sha1, sha256, database } = body;
        held.hold(2 * size_of::<Sums>() as u64)?;
        let (md5, sha1, sha256) = (md5.finalize().into(), sha1.finalize(), sha256.finalize());
        self.sums.push(Sums { row, md5, sha1, sha256 });
        let Some((path, keep)) = database else { return Ok(()) };
        let read = keep.finish().map(|bytes| stated::read(&path, &bytes));
        let read = read.unwrap_or(stated::RecordedChecksums { packages: Vec::new(), is_cut: true });
        let database = Database { row, packages: read.packages, is_cut: read.is_cut };
        held.hold(2 * database.bytes() as u64)?;
        self.databases.push(database);
        Ok(())
    }

    /// Updates the rows after sorting, and drops files that were replaced later in the same layer.
    pub(crate) fn remap_rows(&mut self, moved: impl Fn(&mut u32) -> bool) {
        self.sums.retain_mut(|sums| moved(&mut sums.row));
        self.databases.retain_mut(|database| moved(&mut database.row));
    }

    /// Returns the row and SHA-256 of every file.
    pub(crate) fn checksums(&self) -> impl Iterator<Item = (u32, Digest)> {
        self.sums.iter().map(|sums| (sums.row, Digest::from_bytes(sums.sha256)))
    }

    /// Returns the rows of the package databases.
    pub(crate) fn rows(&self) -> impl Iterator<Item = u32> {
        self.databases.iter().map(|database| database.row)
    }

    /// Returns the estimated memory use.
    pub(crate) fn held_bytes(&self) -> usize {
        let databases: usize = self.databases.iter().map(Database::bytes).sum();
        self.sums.len() * size_of::<Sums>() + databases
    }
}

impl Database {
    fn bytes(&self) -> usize {
        let bytes = |it: &PackageChecksums| {
            let files: usize = it.files.iter().map(|file| 24 + file.len()).sum();
            64 + it.package.len() + files + it.sums.len() * size_of::<Sum>()
        };
        self.packages.iter().map(bytes).sum()
    }
}

impl Sums {
    fn fit(&self, stated: &Sum) -> bool {
        match stated {
            Sum::Md5(sum) => self.md5 == *sum,
            Sum::Sha1(sum) => self.sha1 == *sum,
            Sum::Sha256(sum) => self.sha256 == *sum,
        }
    }
}

/// Returns the files that differ from their packages, and notes on anything that could not be
/// compared.
pub(super) fn compare(
    seen: &SquashView<'_>,
    layers: &[(u16, &LayerExtras)],
) -> (Vec<AlteredFile>, StateNotes) {
    let mut sums: HashMap<Place, &Sums> = HashMap::new();
    for (index, extras) in layers {
        sums.extend(extras.package_files.sums.iter().map(|it| ((*index, it.row), it)));
    }
    let databases = layers.iter().flat_map(|(index, extras)| {
        extras.package_files.databases.iter().map(move |it| ((*index, it.row), it))
    });
    // Only databases that are visible in the container count.
    let databases: Vec<&Database> =
        databases.filter(|(place, _)| seen.shown.contains_key(place)).map(|(_, it)| it).collect();
    let (mut found, mut unread) = (Vec::new(), 0_usize);
    for (package, path, stated) in databases.iter().flat_map(|database| database.files()) {
        let change = match (seen.open)(path) {
            None => Some(FileChange::Missing),
            Some(place) => match (sums.get(&place), seen.kind(place)) {
                (Some(sums), _) if sums.fit(stated) => None,
                (Some(_), _) => Some(FileChange::Changed),
                (None, FileKind::File | FileKind::Hardlink) => {
                    unread += 1;
                    None
                }
                (None, FileKind::Directory | FileKind::Symlink | FileKind::Special) => {
                    Some(FileChange::Changed)
                }
            },
        };
        found.extend(change.map(|change| AlteredFile {
            package: package.to_owned(),
            path: format!("/{path}"),
            change,
        }));
    }
    found.sort();
    found.dedup();
    let mut notes = StateNotes::new();
    if found.len() > ALTERED_FILES_MAX {
        let more = found.len() - ALTERED_FILES_MAX;
        notes.push((
            format!("too many altered files (limit: 100000); files not listed: {more}"),
            true,
        ));
        found.truncate(ALTERED_FILES_MAX);
    }
    if unread > 0 {
        notes.push((format!("package files that were not read: {unread}"), true));
    }
    if databases.iter().any(|database| database.is_cut) {
        notes.push(("a package database was not read completely".to_owned(), true));
    }
    if databases.is_empty() {
        notes.push(("no package database has checksums".to_owned(), false));
    }
    (found, notes)
}

impl Database {
    fn files(&self) -> impl Iterator<Item = (&str, &str, &Sum)> {
        self.packages.iter().flat_map(|it| {
            let files = it.files.iter().zip(&it.sums);
            files.map(|(file, sum)| (it.package.as_str(), file.as_str(), sum))
        })
    }
}
