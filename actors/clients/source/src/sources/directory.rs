//! Reads a directory tree or a single file as one layer.
//!
//! Links are recorded but never followed, so nothing outside the tree is read, except POMs in a
//! [`MavenRepository`] that the caller passes. The virtual file systems of a running system are
//! skipped.

use super::submodules::is_submodule;
use crate::error::TargetError;
use crate::limits::{DIRECTORY_DEPTH_MAX, INCLUDE_DEPTH_MAX};
use crate::os;
use crate::source::{Cancel, Image, ImageSource, LayerInput, LayerSource};
use crate::sources::MavenRepository;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kedge_artifact::image::{FileKind, Platform};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::TargetKind;
use kedge_catalogers::java::pom::LocalRepository;
use kedge_catalogers::{SelectedReader, Selection};
use kedge_layers::collect::Collector;
use kedge_layers::decode::Encoding;
use kedge_layers::entries::NewEntry;
use kedge_layers::excluded::Excluded;
use kedge_layers::layer::{LayerError, LayerFacts, Limits};
use kedge_layers::limits::CHUNK_BYTES;
use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Virtual file systems, whose files can be endless and contain no packages.
const NOT_FILES: [&str; 3] = ["/proc", "/sys", "/dev"];

/// A directory tree or a single file.
#[derive(Clone)]
pub struct DirectorySource {
    path: PathBuf,
    excluded: Excluded,
    /// Relative paths that are skipped without a remark.
    omitted: Arc<BTreeSet<PathBuf>>,
    maven: Option<MavenRepository>,
}

impl DirectorySource {
    /// Creates a source for a directory or file without reading it.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { path, excluded: Excluded::default(), omitted: Arc::default(), maven: None }
    }

    /// Skips the excluded paths during the walk.
    #[must_use]
    pub fn without(self, excluded: Excluded) -> Self {
        Self { excluded, ..self }
    }

    /// Skips these relative paths, as if they did not exist.
    #[must_use]
    pub fn omitting(self, omitted: Arc<BTreeSet<PathBuf>>) -> Self {
        Self { omitted, ..self }
    }

    /// Resolves the indirect dependencies of Maven projects from a local repository.
    #[must_use]
    pub fn with_maven(self, maven: Option<MavenRepository>) -> Self {
        Self { maven, ..self }
    }
}

impl ImageSource for DirectorySource {
    fn image<'a>(
        &'a self,
        _platform: Option<&'a Platform>,
    ) -> BoxFuture<'a, Result<Image, TargetError>> {
        let found = std::fs::metadata(&self.path).map_err(TargetError::file(&self.path));
        let image = found.map(|_| image_of_tree(self.path.display().to_string()));
        async { image }.boxed()
    }

    fn open_layer<'a>(
        &'a self,
        _layer: &'a LayerSource,
    ) -> BoxFuture<'a, Result<LayerInput, TargetError>> {
        let source = self.clone();
        let walk = move |cancel: &Cancel, limits: &Limits| walk(&source, cancel, limits);
        async { Ok(LayerInput::Walk(Box::new(walk))) }.boxed()
    }
}

/// Returns the image of a tree of files, which has one layer.
pub(super) fn image_of_tree(place: String) -> Image {
    let layer =
        LayerSource { place, blob: None, size: 0, encoding: Encoding::Plain, diff_id: None };

    Image {
        kind: TargetKind::Directory,
        manifest: None,
        index: None,
        config: None,
        image_config: None,
        platform: None,
        layers: vec![layer],
        notes: Vec::new(),
    }
}

/// Returns a collector for a tree of files, in which each hard link is read as a separate file.
pub(super) fn collector_of_tree(limits: &Limits) -> Collector {
    let links = limits.links.clone().unwrap_or_default();
    Collector::new(&Limits { links: Some(links), ..limits.clone() })
}

/// Ends a file. `buffer` has its content if the file is small.
pub(super) fn end_file(collector: &mut Collector, path: &str, size: u64, buffer: &[u8]) {
    let content = usize::try_from(size).ok().and_then(|size| buffer.get(..size));
    let is_pointer = content.is_some_and(|content| content.starts_with(LFS_POINTER_START));

    if is_pointer && lists_packages(path, size) {
        collector.abandon_body("the file is a Git LFS pointer; run 'git lfs pull'");
    } else {
        collector.end_body();
    }
}

/// Returns true if a file's name shows that it lists or contains packages.
pub(super) fn lists_packages(path: &str, size: u64) -> bool {
    let reader = Selection::directory().select(path, 0o644, size);
    reader.is_some_and(|reader| !matches!(reader, SelectedReader::Binary))
}

/// Source: `docs/spec.md` in Git LFS.
const LFS_POINTER_START: &[u8] = b"version https://git-lfs.github.com/spec/v1\n";

struct Walker<'a> {
    root: &'a Path,
    excluded: &'a Excluded,
    omitted: &'a BTreeSet<PathBuf>,
    cancel: &'a Cancel,
    collector: Collector,
    buffer: Vec<u8>,
}

fn walk(
    source: &DirectorySource,
    cancel: &Cancel,
    limits: &Limits,
) -> Result<LayerFacts, TargetError> {
    let DirectorySource { path: root, excluded, omitted, maven } = source;
    let found = std::fs::metadata(root).map_err(TargetError::file(root))?;

    let mut walker = Walker {
        root: if found.is_dir() { root } else { root.parent().unwrap_or(root) },
        excluded,
        omitted,
        cancel,
        collector: collector_of_tree(limits),
        buffer: vec![0; CHUNK_BYTES],
    };
    if found.is_dir() {
        walker.tree()?;
        walker.includes();
    } else {
        // If the target is a link to a single file, follow it.
        walker.entry(root, &found)?;
    }
    let over = |error| TargetError::layer(0, &root.display().to_string(), error);
    walker.collector.check().map_err(over)?;
    Ok(walker.collector.finish_with(maven.as_ref().map(|it| it as &dyn LocalRepository)))
}

impl Walker<'_> {
    /// Walks the tree in sorted order, so that truncation at a limit is deterministic.
    fn tree(&mut self) -> Result<(), TargetError> {
        let mut open = vec![(self.root.to_owned(), 0)];
        while let Some((directory, depth)) = open.pop() {
            let mut children = match self.children(&directory) {
                Ok(children) => children,
                Err(error) if depth == 0 => return Err(TargetError::file(&directory)(error)),
                Err(error) => {
                    self.unreadable(&directory, &error);
                    continue;
                }
            };
            if children.is_empty() && is_submodule(&directory, self.root) {
                let what = "the Git submodule is not checked out; check it out, or exclude it";
                let place = self.shown(&directory);
                self.collector.problem(Problem::degraded("directory_skipped", place, what));
            }

            children.sort();
            for child in children {
                let inside = self.relative(&child);
                let is_made_up = NOT_FILES.iter().any(|made_up| child == Path::new(made_up));
                if is_made_up
                    || self.excluded.matches(&inside)
                    || self.omitted.contains(Path::new(&inside))
                {
                    continue;
                }
                let is_directory = self.child(&child)?;
                if is_directory && depth >= DIRECTORY_DEPTH_MAX {
                    let what =
                        format!("directory is nested more than {DIRECTORY_DEPTH_MAX} levels deep");
                    let place = self.shown(&child);
                    self.collector.problem(Problem::degraded("directory_skipped", place, what));
                } else if is_directory {
                    open.push((child, depth + 1));
                }
            }
        }
        Ok(())
    }

    /// Reads the files that other files include. The collector reports any that are missing.
    fn includes(&mut self) {
        for _ in 0..INCLUDE_DEPTH_MAX {
            for include in self.collector.includes() {
                let path = self.root.join(&include.path);
                let file = std::fs::symlink_metadata(&path).and_then(|found| open(&path, &found));
                let mut bytes = Vec::new();
                if file.and_then(|file| file.take(include.size).read_to_end(&mut bytes)).is_ok() {
                    self.collector.include(&include, bytes);
                }
            }
        }
    }

    fn children(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        std::fs::read_dir(directory)?.map(|child| child.map(|child| child.path())).collect()
    }

    /// Adds one directory entry and returns true if it is a directory.
    fn child(&mut self, path: &Path) -> Result<bool, TargetError> {
        if self.cancel.is_set() {
            return Err(TargetError::Cancelled);
        }
        match std::fs::symlink_metadata(path) {
            Ok(found) => {
                self.entry(path, &found)?;
                Ok(found.is_dir())
            }
            Err(error) => {
                self.unreadable(path, &error);
                Ok(false)
            }
        }
    }

    fn entry(&mut self, path: &Path, found: &Metadata) -> Result<(), TargetError> {
        let inside = path.strip_prefix(self.root).unwrap_or(path);
        let link = if found.is_symlink() {
            std::fs::read_link(path).unwrap_or_default()
        } else {
            PathBuf::new()
        };
        let (mode, uid, gid) = os::access(found);
        let wanted = self.collector.entry(&NewEntry {
            path: &os::layer_path(inside),
            link: &os::layer_path(&link),
            kind: kind(found),
            mode,
            uid,
            gid,
            size: found.len(),
            sparse: false,
        });
        let fail = |source: LayerError| TargetError::layer(0, &path.display().to_string(), source);
        if wanted.map_err(fail)? {
            match self.body(path, found) {
                Ok(()) => {
                    let inside = self.relative(path);
                    end_file(&mut self.collector, &inside, found.len(), &self.buffer);
                }
                Err(_) if self.cancel.is_set() => return Err(TargetError::Cancelled),
                Err(error) => self.collector.abandon_body(&error.to_string()),
            }
        }
        Ok(())
    }

    fn body(&mut self, path: &Path, found: &Metadata) -> io::Result<()> {
        let mut left = open(path, found)?.take(found.len());
        loop {
            if self.cancel.is_set() {
                return Err(io::Error::other("cancelled"));
            }
            match left.read(&mut self.buffer)? {
                0 if left.limit() > 0 => {
                    return Err(io::Error::other("the file was truncated while it was read"));
                }
                0 => return Ok(()),
                count => self.collector.body(&self.buffer[..count]),
            }
        }
    }

    fn relative(&self, path: &Path) -> String {
        let inside = path.strip_prefix(self.root).unwrap_or(path);
        String::from_utf8_lossy(&os::layer_path(inside)).into_owned()
    }

    fn shown(&self, path: &Path) -> String {
        format!("/{}", self.relative(path)).escape_debug().collect()
    }

    fn unreadable(&mut self, path: &Path, error: &io::Error) {
        let place = self.shown(path);
        self.collector.problem(Problem::degraded("file_not_read", place, error.to_string()));
    }
}

/// Opens a file, unless a link has replaced it since `found` was read.
fn open(path: &Path, found: &Metadata) -> io::Result<File> {
    let file = File::open(path)?;
    if !os::is_same_file(&file.metadata()?, found) {
        return Err(io::Error::other("the file changed while it was read"));
    }
    Ok(file)
}

fn kind(found: &Metadata) -> FileKind {
    let kind = found.file_type();
    if kind.is_file() {
        FileKind::File
    } else if kind.is_dir() {
        FileKind::Directory
    } else if kind.is_symlink() {
        FileKind::Symlink
    } else {
        FileKind::Special
    }
}
