//! Catalogs files that are recognizable only by the name of a link.
//!
//! A hard link has no content: its target comes earlier in the same layer. Content stores (pnpm,
//! ostree, Nix) name a file by its hash and link it to where it is used, and busybox is installed
//! as `[`. No cataloger selects a file by such an *opaque* name.
//!
//! If the links are known in advance ([`LinkNames`], from a table of contents or an earlier pass),
//! each file is read under all of its names. Otherwise, files with opaque names are buffered in a
//! [`Reserve`] that all layers share. A file that may be package metadata is buffered until the
//! layer ends. Any other file is buffered only until the next file starts, because ostree puts a
//! file's links directly after the file.
//!
//! The squash finds the files that did not fit in the reserve
//! ([`unread_links`](super::tree::unread_links)), and their layers are read again. Layers are also
//! read again for files that only a symbolic link in any layer identifies, as in model caches. For
//! a layer without opaque names, the only cost is a check of each name.

use crate::budget::{Gate, Permit, Reservation, Reserve, append};
use crate::captured::{Capture, PendingBody};
use crate::entries::{Entry, EntryTable, NewEntry};
use crate::layer::Limits;
use crate::limits::{
    ASIDE_BODY_BYTES_MAX, FILE_HASH_BYTES_MAX, LINK_NAMES_BYTES_MAX, LINKED_BYTES_MAX,
};
use crate::links::{normalize_path, split};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::FileKind;
use kedge_artifact::problem::Problem;
use kedge_catalogers::binary::{BinaryScanner, UserClassifiers};
use kedge_catalogers::{CatalogResult, Cataloger, SelectedReader, Selection, may_be_metadata};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// Problem code for a link whose name selects a cataloger that did not read the target.
pub const LINK_NOT_READ: &str = "link_target_not_read";

/// Minimum length of a hash in a file name: 128 bits in hexadecimal.
const HASH_CHARS_MIN: usize = 32;

/// Minimum bytes charged for reading a file under a link name.
const READING_BYTES_MIN: u64 = 4096;

/// Overhead of a buffered file, excluding its path and content.
const ASIDE_OVERHEAD_BYTES: u64 = 256;

/// The link names of a layer's files, keyed by file path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkNames {
    names: BTreeMap<String, BTreeSet<String>>,
    bytes: usize,
    is_of_image: bool,
}

static NO_NAMES: BTreeSet<String> = BTreeSet::new();

impl LinkNames {
    /// Collects the hard links whose names select a cataloger that the name of the link target does
    /// not select.
    #[must_use]
    pub fn among<'a>(entries: impl Iterator<Item = NewEntry<'a>> + Clone, limits: &Limits) -> Self {
        let mut links = Vec::new();
        for link in entries.clone().filter(|entry| entry.kind == FileKind::Hardlink) {
            if let (Ok(name), Ok(target)) = (normalize_path(link.path), normalize_path(link.link)) {
                links.push((target, name, link.mode));
            }
        }
        let mut names = Self::default();
        if links.is_empty() {
            return names;
        }
        let mut files: HashMap<_, (u32, u64)> = HashMap::new();
        for file in entries.filter(|entry| entry.kind == FileKind::File) {
            if let Ok(path) = normalize_path(file.path) {
                files.insert(path, (file.mode, file.size));
            }
        }
        for (target, name, mode) in links {
            let Some((target_mode, size)) = files.get(&target) else { continue };
            let selector =
                NameSelector { catalogers: limits.catalogers, classifiers: &limits.classifiers };
            if selector.more((&name, mode), (&target, *target_mode), *size) {
                names.add(&target, &name);
            }
        }
        names
    }

    /// Adds a name. A name over the size limit is dropped, and the file is not read under it.
    pub(crate) fn add(&mut self, file: &str, name: &str) {
        let bytes = file.len() + name.len();
        if self.bytes + bytes <= LINK_NAMES_BYTES_MAX {
            self.bytes += bytes;
            self.names.entry(file.to_owned()).or_default().insert(name.to_owned());
        }
    }

    /// Adds a name that depends on other layers.
    pub(crate) fn add_of_image(&mut self, file: &str, name: &str) {
        self.is_of_image = true;
        self.add(file, name);
    }

    /// Returns true if some names depend on other layers, so that the results are valid only for
    /// this image.
    #[must_use]
    pub const fn is_of_image(&self) -> bool {
        self.is_of_image
    }

    pub fn extend(&mut self, other: &Self) {
        for (file, names) in &other.names {
            for name in names {
                if !self.of(file).contains(name) {
                    self.add(file, name);
                }
            }
        }
        self.is_of_image |= other.is_of_image;
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    fn of(&self, file: &str) -> &BTreeSet<String> {
        self.names.get(file).unwrap_or(&NO_NAMES)
    }
}

/// Returns true if a file name does not indicate its content: a hash as in content stores
/// (`files/0c/6d…`, `objects/ab/cd….file`), or only punctuation (`[`).
pub(crate) fn is_opaque_name(path: &str) -> bool {
    let (_, name) = split(path);
    let name = name.as_bytes();
    if name.len() < HASH_CHARS_MIN {
        return !name.iter().any(|byte| byte.is_ascii_alphanumeric() || !byte.is_ascii());
    }
    let plain = |byte: &&u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let hash = name.iter().take_while(plain).count();
    hash >= HASH_CHARS_MIN && matches!(name.get(hash), None | Some(b'.' | b'-'))
}

/// A path and its mode.
type Name<'a> = (&'a str, u32);

/// Determines which cataloger a file name selects.
#[derive(Clone, Copy)]
pub(crate) struct NameSelector<'a> {
    pub(crate) catalogers: Selection,
    pub(crate) classifiers: &'a UserClassifiers,
}

impl NameSelector<'_> {
    /// Returns true if the file must also be cataloged under the link's name, because cataloging it
    /// under the target's name is not enough.
    pub(crate) fn more(&self, link: Name<'_>, target: Name<'_>, size: u64) -> bool {
        let select = |(path, mode): Name<'_>| self.catalogers.select(path, mode, size);
        if size == 0 {
            return false;
        }
        match (select(link), select(target)) {
            (None, _)
            | (
                Some(_),
                Some(
                    SelectedReader::Whole { .. }
                    | SelectedReader::Skimmed { .. }
                    | SelectedReader::Head { .. },
                ),
            ) => false,
            (Some(SelectedReader::Binary), Some(SelectedReader::Binary)) => {
                self.classifiers.all().has_more_for(split(link.0).1, split(target.0).1)
            }
            (Some(_), None | Some(SelectedReader::Binary)) => true,
        }
    }
}

/// A file that is buffered until a link identifies it.
struct BufferedFile {
    row: u32,
    path: String,
    mode: u32,
    size: u64,
    /// The first `most` bytes, or fewer.
    bytes: Vec<u8>,
    most: u64,
    _room: BodyReservation,
}

/// The memory reservation for a buffered body.
enum BodyReservation {
    /// Held until a link identifies the file.
    Room { _room: Reservation },
    /// Held while the file is read under known names.
    Leave { _leave: Permit },
}

/// The results of cataloging a file under a link's name.
pub(crate) struct LinkResult {
    pub(crate) sha256: Option<Digest>,
    pub(crate) found: CatalogResult,
    pub(crate) kept: Option<PendingBody>,
}

/// Catalogs the files of one layer under their link names.
pub(crate) struct LinkReader {
    names: Option<Arc<LinkNames>>,
    catalogers: Selection,
    classifiers: UserClassifiers,
    reserve: Reserve,
    bodies: Gate,
    /// Remaining bytes that may be read under link names.
    left: u64,
    coming: Option<BufferedFile>,
    /// Possible package metadata, by path.
    metadata: HashMap<String, BufferedFile>,
    /// The most recent file that is not package metadata.
    last: Option<BufferedFile>,
    /// The target's row and results for each known link that has not been reached yet, by link
    /// path.
    ready: BTreeMap<String, (u32, Option<LinkResult>)>,
}

impl LinkReader {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            names: limits.links.clone(),
            catalogers: limits.catalogers,
            classifiers: limits.classifiers.clone(),
            reserve: limits.reserve.clone(),
            bodies: limits.bodies.clone(),
            left: LINKED_BYTES_MAX,
            coming: None,
            metadata: HashMap::new(),
            last: None,
            ready: BTreeMap::new(),
        }
    }

    /// Returns true if the body is needed for a link. Called for files that are not buffered under
    /// their own name. If true, call `body` and then `end` or [`LinkReader::abandon`].
    pub(crate) fn begin(&mut self, row: u32, path: &str, new: &NewEntry<'_>) -> bool {
        self.coming = None;
        let most = match self.names.clone() {
            Some(names) => {
                let names = names.of(path);
                self.ready.extend(names.iter().map(|name| (name.clone(), (row, None))));
                names.iter().map(|name| self.wanted(name, new)).max().unwrap_or(0)
            }
            None if is_opaque_name(path) && new.size <= ASIDE_BODY_BYTES_MAX => new.size,
            None => 0,
        };
        if most == 0 || new.sparse {
            return false;
        }
        if let Some(room) = self.room(path, most) {
            let bytes = Vec::new();
            let (path, mode, size) = (path.to_owned(), new.mode, new.size);
            self.coming = Some(BufferedFile { row, path, mode, size, bytes, most, _room: room });
        }
        self.coming.is_some()
    }

    /// Returns how many bytes of the file the cataloger for `name` needs, or 0 if that exceeds the
    /// limit.
    fn wanted(&self, name: &str, file: &NewEntry<'_>) -> u64 {
        let most = match self.catalogers.select(name, file.mode, file.size) {
            Some(SelectedReader::Head { bytes, .. }) => bytes.min(file.size),
            Some(SelectedReader::Whole { .. } | SelectedReader::Binary) => file.size,
            Some(SelectedReader::Skimmed { .. }) | None => 0,
        };
        if most <= ASIDE_BODY_BYTES_MAX { most } else { 0 }
    }

    fn room(&mut self, path: &str, size: u64) -> Option<BodyReservation> {
        if self.names.is_some() {
            let leave = self.bodies.pass(size.saturating_mul(2));
            return Some(BodyReservation::Leave { _leave: leave });
        }
        // A later file replaces an earlier one with the same path.
        self.metadata.remove(path);
        let bytes = size + path.len() as u64 + ASIDE_OVERHEAD_BYTES;
        let room = self.reserve.take(bytes).or_else(|| {
            self.last = None;
            self.reserve.take(bytes)
        });
        room.map(|room| BodyReservation::Room { _room: room })
    }

    /// Adds the next chunk of the current body.
    pub(crate) fn body(&mut self, chunk: &[u8]) {
        if let Some(coming) = &mut self.coming {
            let left = coming.most as usize - coming.bytes.len();
            append(&mut coming.bytes, &chunk[..left.min(chunk.len())], coming.most as usize);
        }
    }

    /// Finishes the current body.
    pub(crate) fn end(&mut self, capture: &mut Option<Box<Capture>>) {
        let Some(file) = self.coming.take() else { return };
        let Some(names) = self.names.clone() else {
            match may_be_metadata(&file.bytes) {
                true => self.metadata.insert(file.path.clone(), file),
                false => self.last.replace(file),
            };
            return;
        };
        for name in names.of(&file.path) {
            let reading = self.read(&file, (name, file.mode), capture);
            self.ready.insert(name.clone(), (file.row, reading));
        }
    }

    /// Discards the current body.
    pub(crate) fn abandon(&mut self) {
        self.coming = None;
    }

    /// Returns the additional results of cataloging a hard link's target under the link's name.
    pub(crate) fn follow(
        &mut self,
        row: u32,
        link: &Entry<'_>,
        capture: &mut Option<Box<Capture>>,
    ) -> Option<(Option<Digest>, CatalogResult)> {
        let reading = match &self.names {
            Some(names) if names.of(link.link).contains(link.path) => {
                let ready = self.ready.remove(link.path).and_then(|(_, reading)| reading);
                ready.unwrap_or_else(|| unread(link.path, link.link))
            }
            Some(_) => return None,
            None => self.read_aside(link, capture)?,
        };
        if let (Some(capture), Some(kept)) = (capture, reading.kept) {
            capture.place(row, kept);
        }
        Some((reading.sha256, reading.found))
    }

    /// Returns the results read under symbolic link names, one per file row.
    pub(crate) fn rest(&mut self, entries: &EntryTable) -> Vec<(u32, LinkResult)> {
        let mut rest: Vec<(u32, LinkResult)> = std::mem::take(&mut self.ready)
            .into_iter()
            .map(|(name, (row, reading))| {
                (row, reading.unwrap_or_else(|| unread(&name, entries.get(row).path)))
            })
            .collect();
        rest.sort_by_key(|(row, _)| *row);
        rest.dedup_by_key(|(row, _)| *row);
        rest
    }

    fn read_aside(
        &mut self,
        link: &Entry<'_>,
        capture: &mut Option<Box<Capture>>,
    ) -> Option<LinkResult> {
        if self.last.as_ref().is_some_and(|last| last.path == link.link) {
            let file = self.last.take()?;
            let reading = self.read(&file, (link.path, link.mode), capture);
            self.last = Some(file);
            return reading;
        }
        let file = self.metadata.remove(link.link)?;
        let reading = self.read(&file, (link.path, link.mode), capture);
        self.metadata.insert(file.path.clone(), file);
        reading
    }

    /// Catalogs a file under another name. Returns `None` if the name selects nothing new or a
    /// limit is reached.
    fn read(
        &mut self,
        file: &BufferedFile,
        name: Name<'_>,
        capture: &mut Option<Box<Capture>>,
    ) -> Option<LinkResult> {
        let selector = NameSelector { catalogers: self.catalogers, classifiers: &self.classifiers };
        if !selector.more(name, (&file.path, file.mode), file.size) {
            return None;
        }
        let (path, bytes) = (name.0, &file.bytes);
        let is_whole = bytes.len() as u64 == file.size;
        self.left = self.left.checked_sub((bytes.len() as u64).max(READING_BYTES_MIN))?;
        match self.catalogers.select(path, name.1, file.size)? {
            SelectedReader::Whole { cataloger, bytes_max }
                if is_whole && file.size <= bytes_max =>
            {
                Some(catalog(cataloger, path, bytes, true, capture))
            }
            // The file was not buffered whole, or is too large for the cataloger.
            SelectedReader::Whole { .. } | SelectedReader::Skimmed { .. } => None,
            SelectedReader::Head { cataloger, bytes: wanted } => {
                let end = bytes.len().min(usize::try_from(wanted).unwrap_or(usize::MAX));
                Some(catalog(cataloger, path, &bytes[..end], false, capture))
            }
            SelectedReader::Binary if !is_whole => None,
            SelectedReader::Binary => {
                let set = self.classifiers.all();
                let mut scanner = BinaryScanner::with_classifiers(path, set);
                scanner.feed(bytes);
                let kept = capture.as_mut().map(|capture| capture.scanned());
                Some(LinkResult { sha256: None, found: scanner.finish(), kept })
            }
        }
    }
}

fn catalog(
    cataloger: &Cataloger,
    path: &str,
    bytes: &[u8],
    is_whole: bool,
    capture: &mut Option<Box<Capture>>,
) -> LinkResult {
    let found = cataloger.read(path, bytes);
    let sha256 = (is_whole && bytes.len() <= FILE_HASH_BYTES_MAX).then(|| Digest::of(bytes));
    let reader = (cataloger.name, cataloger.version);
    let kept = capture.as_mut().map(|capture| capture.keep(reader, bytes, sha256));
    LinkResult { sha256, found, kept }
}

/// Returns the problem for a link whose target could not be read in either pass.
fn unread(link: &str, file: &str) -> LinkResult {
    let what = format!(
        "link target /{file} was not read: it is sparse, is empty, comes after the link or exceeds \
         a size limit"
    );
    let problem = Problem::degraded(LINK_NOT_READ, format!("/{link}"), what);
    let found = CatalogResult { problems: vec![problem], ..CatalogResult::default() };
    LinkResult { sha256: None, found, kept: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opaque_names_are_recognized() {
        for path in [
            "bin/[",
            "[[",
            "root/.local/share/pnpm/store/v10/files/0c/6d1f0e5b2a9c48d7b3f6e1a2c4d5e6f708192a3b4c5d6e7f",
            "store/files/0c/6d1f0e5b2a9c48d7b3f6e1a2c4d5e6f7-exec",
            "ostree/repo/objects/ab/cdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789.file",
            "nix/store/.links/0a1b2c3d4f5g6h7i8j9k0l1m2n3p4q5r6s7v8w9x0y1z2a3b4c5d",
        ] {
            assert!(is_opaque_name(path), "{path}");
        }
        for path in [
            "",
            "bin/a",
            "app/package.json",
            "lib/é",
            "usr/lib/x86_64-linux-gnu/libthisnameisreallyverylongindeed_and_plain.so.1",
            "usr/share/doc/a-package-with-a-very-long-name-indeed/copyright",
        ] {
            assert_eq!(is_opaque_name(path), path.is_empty(), "{path}");
        }
    }

    #[test]
    fn names_of_links_are_bounded() {
        let mut names = LinkNames::default();
        let long = "n".repeat(4000);
        for index in 0..1000 {
            names.add(&format!("{index}"), &long);
        }
        assert!(names.bytes <= LINK_NAMES_BYTES_MAX && names.names.len() < 1000);
        assert_eq!((names.of("0").len(), names.of("x").len()), (1, 0));
    }
}
