//! Reads a directory or file of a commit from Git's objects, without a checkout.
//!
//! The result mirrors the working directory: it has the submodules that are checked out, and lacks what a sparse
//! checkout lacks.

use super::checkout::{Checkout, slashed};
use super::directory::{collector_of_tree, end_file, image_of_tree, lists_packages};
use crate::error::TargetError;
use crate::limits::{INCLUDE_DEPTH_MAX, SUBMODULE_DEPTH_MAX};
use crate::source::{Cancel, Image, ImageSource, LayerInput, LayerSource};
use crate::sources::MavenRepository;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kedge_artifact::image::{FileKind, Platform};
use kedge_catalogers::java::pom::LocalRepository;
use kedge_catalogers::limits::PATH_BYTES_MAX;
use kedge_layers::entries::NewEntry;
use kedge_layers::layer::{LayerFacts, Limits};
use kedge_layers::limits::CHUNK_BYTES;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::path::{Component, Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::sync::Arc;

/// Git's modes, from `gitformat-index`.
const DIRECTORY: u32 = 0o040_000;
const SYMLINK: u32 = 0o120_000;
const SUBMODULE: u32 = 0o160_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revision {
    pub checkout: Checkout,
    pub commit: String,
    /// The directory or file to read, relative to the repository. If the commit lacks it, the result is empty.
    pub path: PathBuf,
}

struct Entry {
    /// Relative to the revision's path.
    path: String,
    mode: u32,
    id: String,
    size: u64,
    /// Index into [`Tree::readers`].
    reader_index: usize,
}

impl Entry {
    const fn kind(&self) -> FileKind {
        match self.mode {
            DIRECTORY | SUBMODULE => FileKind::Directory,
            SYMLINK => FileKind::Symlink,
            _ => FileKind::File,
        }
    }
}

/// The entries of a revision and its submodules, and a reader for each of their repositories.
#[derive(Default)]
struct Tree {
    entries: Vec<Entry>,
    readers: Vec<BlobReader>,
}

impl Revision {
    pub(super) fn open(self, maven: Option<MavenRepository>) -> Arc<dyn ImageSource> {
        Arc::new(RevisionSource { revision: self, maven })
    }

    /// Writes the files into an empty directory. Links are omitted, so that nothing is written outside it.
    pub fn write_to(&self, directory: &Path) -> Result<(), TargetError> {
        let Tree { entries, mut readers } = self.tree()?;
        let is_plain = |path: &str| {
            Path::new(path)
                .components()
                .all(|it| matches!(it, Component::Normal(name) if name != ".git"))
        };

        for entry in
            entries.iter().filter(|entry| entry.kind() == FileKind::File && is_plain(&entry.path))
        {
            let path = directory.join(&entry.path);
            let written = fs::create_dir_all(path.parent().unwrap_or(directory))
                .and_then(|()| crate::os::create_file(&path, entry.mode & 0o777))
                .and_then(|mut file| {
                    readers[entry.reader_index].read(&entry.id, |body| io::copy(body, &mut file))
                });
            written.map_err(TargetError::file(&path))?;
        }
        Ok(())
    }

    fn tree(&self) -> Result<Tree, TargetError> {
        let mut tree = Tree::default();
        self.add_to(&mut tree, "", 0)?;
        Ok(tree)
    }

    fn add_to(&self, tree: &mut Tree, prefix: &str, depth: usize) -> Result<(), TargetError> {
        let checkout = &self.checkout;
        let mut entries = self.list(tree.readers.len())?;
        self.add_sizes(&mut entries)?;
        tree.readers
            .push(BlobReader::start(checkout).map_err(|error| checkout.failed(error.to_string()))?);

        for entry in entries {
            let path = format!("{prefix}{}", entry.path);
            let root = checkout.root.join(&self.path).join(&entry.path);
            let submodule =
                (entry.mode == SUBMODULE && root.join(".git").exists()).then(|| entry.id.clone());
            tree.entries.push(Entry { path: path.clone(), ..entry });

            let Some(id) = submodule else { continue };
            let checkout = Checkout { root, may_fetch: checkout.may_fetch };
            if depth == SUBMODULE_DEPTH_MAX {
                return Err(checkout.failed(format!(
                    "submodules are nested more than {SUBMODULE_DEPTH_MAX} levels deep"
                )));
            }

            let missing = || {
                checkout.failed(format!(
                    "the submodule lacks commit {id}; run: git fetch --depth=1 origin {id}"
                ))
            };
            let commit = checkout.commit(&id)?.ok_or_else(missing)?;
            Self { checkout, commit, path: PathBuf::new() }.add_to(
                tree,
                &format!("{path}/"),
                depth + 1,
            )?;
        }
        Ok(())
    }

    fn list(&self, reader_index: usize) -> Result<Vec<Entry>, TargetError> {
        let scanned = slashed(&self.path);
        let pathspec = format!("./{scanned}");
        let list = || {
            self.checkout.output(&["ls-tree", "-r", "-t", "-z", &self.commit, "--", &pathspec], b"")
        };
        let listing = list().or_else(|_| self.fetch_directories().and_then(|()| list()))?;
        let absent: BTreeSet<PathBuf> = self.checkout.sparse(&self.path)?;

        // A record is `MODE TYPE ID<tab>PATH`.
        let entry = |record: &[u8]| {
            let record = String::from_utf8_lossy(record);
            let (fields, path) = record.split_once('\t')?;
            let mode = u32::from_str_radix(fields.split(' ').next()?, 8).ok()?;
            if Path::new(path).ancestors().any(|it| absent.contains(it)) {
                return None;
            }

            let path = match path.strip_prefix(&scanned)? {
                "" if matches!(mode, DIRECTORY | SUBMODULE) => return None,
                "" => path.rsplit('/').next()?,
                inside => inside.trim_start_matches('/'),
            };
            let id = fields.rsplit(' ').next()?.to_owned();
            Some(Entry { path: path.to_owned(), mode, id, size: 0, reader_index })
        };
        Ok(listing.split(|byte| *byte == 0).filter_map(entry).collect())
    }

    /// For a partial clone without the directories of earlier commits.
    fn fetch_directories(&self) -> Result<(), TargetError> {
        let Self { checkout, commit, .. } = self;
        if !checkout.may_fetch {
            return Err(checkout.failed(format!(
                "the clone lacks directories of the commit; run: git diff --stat {commit}"
            )));
        }

        let object = checkout.output(&["cat-file", "commit", commit], b"")?;
        let object = String::from_utf8_lossy(&object);
        checkout.fetch_files(&[object.split_whitespace().nth(1).unwrap_or_default()])
    }

    /// Also fetches the files that a partial clone lacks, or drops them if they cannot list packages.
    fn add_sizes(&self, entries: &mut Vec<Entry>) -> Result<(), TargetError> {
        let checkout = &self.checkout;
        let is_blob = |entry: &&Entry| entry.kind() != FileKind::Directory;

        let objects = checkout.output(
            &["rev-list", "--objects", "--missing=print", "--no-walk", "--quiet", &self.commit],
            b"",
        )?;
        let objects = String::from_utf8_lossy(&objects);
        let missing: HashSet<&str> =
            objects.lines().filter_map(|line| line.strip_prefix('?')).collect();

        let lacking: Vec<&Entry> =
            entries.iter().filter(is_blob).filter(|it| missing.contains(&*it.id)).collect();
        if checkout.may_fetch && !lacking.is_empty() {
            checkout
                .fetch_files(&lacking.iter().map(|entry| entry.id.as_str()).collect::<Vec<_>>())?;
        } else if let Some(entry) = lacking.iter().find(|entry| lists_packages(&entry.path, 1)) {
            let what = format!(
                "the partial clone lacks {}; run: git diff --stat {}",
                entry.path, self.commit
            );
            return Err(checkout.failed(what));
        } else {
            entries.retain(|entry| !missing.contains(&*entry.id));
        }

        let ids: String =
            entries.iter().filter(is_blob).flat_map(|entry| [&entry.id, "\n"]).collect();
        let sizes =
            checkout.output(&["cat-file", "--batch-check=%(objectsize)"], ids.as_bytes())?;
        let sizes = String::from_utf8_lossy(&sizes);

        let blobs = entries.iter_mut().filter(|entry| entry.kind() != FileKind::Directory);
        for (entry, size) in blobs.zip(sizes.lines()) {
            entry.size = size
                .parse()
                .map_err(|_| checkout.failed(format!("the object of {} is missing", entry.path)))?;
        }
        Ok(())
    }
}

/// A running `git cat-file --batch`.
struct BlobReader {
    child: Child,
    requests: ChildStdin,
    responses: BufReader<ChildStdout>,
}

impl BlobReader {
    fn start(checkout: &Checkout) -> io::Result<Self> {
        let mut command = checkout.command(false);
        command.args(["cat-file", "--batch=%(objectsize)"]);

        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let requests = child.stdin.take().expect("the input is piped");
        let responses = BufReader::new(child.stdout.take().expect("the output is piped"));
        Ok(Self { child, requests, responses })
    }

    fn read<T>(
        &mut self,
        id: &str,
        consume: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> io::Result<T> {
        writeln!(self.requests, "{id}")?;

        let mut header = String::new();
        self.responses.read_line(&mut header)?;
        let size = header
            .trim()
            .parse()
            .map_err(|_| io::Error::other(format!("cannot read object {id}")))?;

        let mut body = (&mut self.responses).take(size);
        let result = consume(&mut body)?;

        // A newline follows the content.
        io::copy(&mut body, &mut io::sink())?;
        self.responses.read_exact(&mut [0])?;
        Ok(result)
    }

    fn bytes(&mut self, id: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.read(id, |body| body.take(bytes_max).read_to_end(&mut bytes))?;
        Ok(bytes)
    }
}

impl Drop for BlobReader {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[derive(Clone)]
struct RevisionSource {
    revision: Revision,
    maven: Option<MavenRepository>,
}

impl ImageSource for RevisionSource {
    fn image<'a>(
        &'a self,
        _platform: Option<&'a Platform>,
    ) -> BoxFuture<'a, Result<Image, TargetError>> {
        async { Ok(image_of_tree(self.revision.commit.clone())) }.boxed()
    }

    fn open_layer<'a>(
        &'a self,
        _layer: &'a LayerSource,
    ) -> BoxFuture<'a, Result<LayerInput, TargetError>> {
        let source = self.clone();
        let walk = move |cancel: &Cancel, limits: &Limits| source.walk(cancel, limits);
        async { Ok(LayerInput::Walk(Box::new(walk))) }.boxed()
    }
}

impl RevisionSource {
    fn walk(&self, cancel: &Cancel, limits: &Limits) -> Result<LayerFacts, TargetError> {
        let Tree { entries, mut readers } = self.revision.tree()?;
        let unreadable = |error: io::Error| self.revision.checkout.failed(error.to_string());
        let exceeded = |error| TargetError::layer(0, &self.revision.commit, error);

        let mut collector = collector_of_tree(limits);
        let mut buffer = Vec::with_capacity(CHUNK_BYTES);
        for entry in &entries {
            if cancel.is_set() {
                return Err(TargetError::Cancelled);
            }

            let reader = &mut readers[entry.reader_index];
            let link = match entry.kind() {
                FileKind::Symlink => {
                    reader.bytes(&entry.id, PATH_BYTES_MAX as u64 + 1).map_err(unreadable)?
                }
                FileKind::File | FileKind::Directory | FileKind::Hardlink | FileKind::Special => {
                    Vec::new()
                }
            };
            let new = NewEntry {
                path: entry.path.as_bytes(),
                link: &link,
                kind: entry.kind(),
                mode: if cfg!(windows) || entry.kind() != FileKind::File {
                    0o755
                } else {
                    entry.mode & 0o777
                },
                uid: 0,
                gid: 0,
                size: entry.size,
                sparse: false,
            };
            if !collector.entry(&new).map_err(exceeded)? {
                continue;
            }

            let feed = |body: &mut dyn Read| loop {
                buffer.clear();
                let count = body.take(CHUNK_BYTES as u64).read_to_end(&mut buffer)?;
                collector.body(&buffer);
                if count < CHUNK_BYTES {
                    return Ok(());
                }
            };
            reader.read(&entry.id, feed).map_err(unreadable)?;
            end_file(&mut collector, &entry.path, entry.size, &buffer);
        }

        let by_path: HashMap<&str, &Entry> =
            entries.iter().map(|entry| (entry.path.as_str(), entry)).collect();
        for _ in 0..INCLUDE_DEPTH_MAX {
            for include in collector.includes() {
                let Some(entry) = by_path.get(include.path.as_str()) else { continue };
                let bytes = readers[entry.reader_index]
                    .bytes(&entry.id, include.size)
                    .map_err(unreadable)?;
                collector.include(&include, bytes);
            }
        }

        collector.check().map_err(exceeded)?;
        Ok(collector.finish_with(self.maven.as_ref().map(|it| it as &dyn LocalRepository)))
    }
}
