//! Streaming scanner for executables. It finds Go build info, cargo-auditable dependency lists,
//! package notes and version patterns (*classifiers*).
//!
//! The layer walk feeds [`BinaryScanner`] every file that [`wants`] accepts. A file that does not
//! start like an ELF, PE or Mach-O binary is dropped immediately, unless it is a script that a
//! classifier reads. `scan` drives the search, `golang`, `rust` and `notes` parse its matches, and
//! `classify` and `product` search the same stream independently. `embedded` finds bundled
//! applications.
//!
//! No file is buffered whole:
//!
//! - Since Go 1.18, build info starts with a marker at an aligned offset, followed by its strings.
//! - Older build info points to other parts of the binary, so the possible targets are buffered.
//! - For Go's function table, only hashes of the names are kept.
//! - A dependency list is a zlib stream whose content has a fixed prefix, so each possible start is
//!   tested by inflating a few bytes. The ELF section table, which comes last, confirms which
//!   candidate is the `.dep-v0` section.

mod classify;
pub(super) mod elf;
mod embedded;
mod golang;
mod limits;
mod memory;
mod names;
mod notes;
mod platform;
mod product;
mod rust;
mod scan;
mod sections;
#[cfg(test)]
mod tests;

pub use self::classify::{ClassifierError, Classifiers, UserClassifiers, built_in};
pub use self::embedded::{NATIVE_IMAGE_NOT_READ, PACKED_NOT_READ, PYINSTALLER};
pub use self::golang::set_go_release;

use self::classify::ClassifierScan;
use self::limits::{FILE_BYTES_MIN, HEAD_BYTES};
use self::product::Product;
use self::scan::{Format, Scan};
use super::CatalogResult;
use std::sync::Arc;

/// Problem code for a known program without a readable version. The message starts with the name
/// of its package.
pub const PROGRAM_VERSION_UNKNOWN: &str = "program_version_unknown";

/// Incremented when a classifier changes, or when the output for the same input changes.
pub const VERSION: u32 = 17;

/// The `evidence` value of a binary identified by a package note.
pub const ELF_NOTE: &str = "elf-note";

/// Returns true if a file may be a binary, based on its tar header alone. The file must be a
/// script that a classifier reads, or else be executable or named like a library, and not tiny.
#[must_use]
pub fn wants(path: &str, mode: u32, size: u64) -> bool {
    if built_in().wants_text(path, size) {
        return true;
    }
    if size < FILE_BYTES_MIN {
        return false;
    }
    if mode & 0o111 != 0 {
        return true;
    }
    let name = path.rsplit('/').next().unwrap_or(path);
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    extension.eq_ignore_ascii_case("exe") || is_library(name)
}

fn is_library(name: &str) -> bool {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    ["so", "dll", "dylib", "node", "pyd"].iter().any(|known| extension.eq_ignore_ascii_case(known))
        || name.contains(".so.")
}

/// Scans one executable as a stream.
pub struct BinaryScanner {
    path: String,
    state: State,
    /// The classifiers that match the file name.
    classify: Option<Box<ClassifierScan>>,
    /// The search for a Windows version resource.
    product: Option<Box<Product>>,
}

enum State {
    /// Buffers the first bytes until the headers are complete.
    Head(Vec<u8>),
    Program(Box<Scan>),
    /// A script that a classifier reads.
    Script,
    /// Neither a binary nor a known script; the remaining bytes are ignored.
    Dropped,
}

impl BinaryScanner {
    /// Creates a scanner for the file at `path` (without a leading slash).
    #[must_use]
    pub fn new(path: &str) -> Self {
        Self::with_classifiers(path, built_in())
    }

    /// Like [`Self::new`], with a custom set of classifiers.
    #[must_use]
    pub fn with_classifiers(path: &str, set: &Arc<Classifiers>) -> Self {
        let classify = ClassifierScan::of(set, path);
        Self { path: path.to_owned(), state: State::Head(Vec::new()), classify, product: None }
    }

    /// Consumes the next chunk of the file.
    pub fn feed(&mut self, chunk: &[u8]) {
        match &mut self.state {
            State::Dropped => {}
            State::Script => self.classify(chunk),
            State::Program(scan) => {
                scan.feed(chunk);
                self.classify(chunk);
            }
            State::Head(head) => {
                let (first, rest) = chunk.split_at(chunk.len().min(HEAD_BYTES - head.len()));
                head.extend_from_slice(first);
                if head.len() >= 4 && !Format::is_magic([head[0], head[1], head[2], head[3]]) {
                    let head = std::mem::take(head);
                    self.no_program(&head);
                    self.feed(rest);
                } else if head.len() == HEAD_BYTES {
                    let head = std::mem::take(head);
                    self.begin(&head);
                    self.feed(rest);
                }
            }
        }
    }

    fn classify(&mut self, bytes: &[u8]) {
        if let Some(product) = &mut self.product {
            product.feed(bytes);
        }
        if let Some(classify) = &mut self.classify {
            classify.feed(bytes);
        }
    }

    /// Handles a file whose first bytes match no executable format.
    fn no_program(&mut self, head: &[u8]) {
        let is_script = self.classify.as_mut().is_some_and(|classify| classify.is_text());
        self.state = if is_script { State::Script } else { State::Dropped };
        if is_script {
            self.classify(head);
        }
    }

    fn begin(&mut self, head: &[u8]) {
        match Format::of(head) {
            Some(format) => {
                let mut scan = Box::new(Scan::new(format, head));
                scan.feed(head);
                self.state = State::Program(scan);
                self.product = Product::of(head);
                self.classify(head);
            }
            None => self.no_program(head),
        }
    }

    /// Returns the results after the last chunk.
    #[must_use]
    pub fn finish(mut self) -> CatalogResult {
        if let State::Head(head) = &mut self.state {
            let head = std::mem::take(head);
            self.begin(&head);
        }
        let mut found = match self.state {
            State::Program(scan) => scan.finish(&self.path),
            State::Script => CatalogResult::default(),
            State::Head(_) | State::Dropped => return CatalogResult::default(),
        };
        if let Some(classify) = self.classify {
            classify.finish(&mut found);
        }
        // The version resource is a fallback: other sources give a better name and CPE.
        if let Some(product) = self.product.filter(|_| found.packages.is_empty()) {
            product.finish(&self.path, &mut found);
        }
        found
    }
}
