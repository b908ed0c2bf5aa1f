//! A published copy in a directory, which any web server can serve.
//!
//! ```text
//! index.json               the signed index
//! segments/<sha256>.kdb    the segments and summary of this index and of the one before
//! ```

use super::{ManifestError, Publication, SharedCopy, SharedError, index};
use crate::bundle::PublicKey;
use crate::cache::digest_of;
use crate::draft::Draft;
use crate::file::{FileReader, segment_name};
use crate::http::{FetchOutcome, Http};
use crate::limits::INDEX_BYTES;
use crate::location::Location;
use crate::options::Options;
use futures::future::BoxFuture;
use kedge_feeds::dataset::{Manifest, ReadAt, SegmentFile};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;

const INDEX: &str = "index.json";

/// A directory on this machine or behind a URL.
pub struct Directory {
    base: Location,
    keys: Vec<PublicKey>,
    http: Http,
}

impl Directory {
    /// Opens a copy that is signed by one of `keys`. `options` provides the proxy and CA
    /// certificates.
    pub fn new(
        base: Location,
        keys: Vec<PublicKey>,
        options: &Options,
    ) -> Result<Self, SharedError> {
        match Http::new(options, &kedge_feeds::source::GIVEN) {
            Ok(http) => Ok(Self { base, keys, http }),
            Err(cause) => Err(SharedError::new(base, cause)),
        }
    }

    /// Writes the new segments, then the index, and returns the size of the new segments. On
    /// failure, the previous index remains in place.
    pub fn publish(path: &Path, publication: &Publication) -> Result<u64, SharedError> {
        publish(path, publication).map_err(|error| SharedError::new(path.display(), error))
    }

    /// Reads a file, or a range of it.
    async fn get(
        &self,
        name: &str,
        limit: u64,
        part: Option<Range<u64>>,
    ) -> Result<Vec<u8>, String> {
        let missing = || format!("{name} was not found; create it with 'kedgectl db publish'");
        let url = match self.base.join(name) {
            Location::Web(url) => url,
            Location::Directory(path) => {
                return read_file(&path, limit, part).map_err(|error| {
                    let is_missing = error.kind() == io::ErrorKind::NotFound;
                    if is_missing { missing() } else { format!("{name}: {error}") }
                });
            }
        };
        let got = match part {
            Some(range) => self.http.range(&url, &range).await,
            None => self.http.bytes(&url, limit, None).await,
        };
        match got.map_err(|error| error.to_string())? {
            FetchOutcome::Fresh(bytes, _) => Ok(bytes),
            FetchOutcome::Absent | FetchOutcome::Unchanged => Err(missing()),
        }
    }
}

impl SharedCopy for Directory {
    fn place(&self) -> String {
        self.base.to_string()
    }

    fn manifest(&self) -> BoxFuture<'_, Result<Manifest, ManifestError>> {
        Box::pin(async { index::verified(&self.get(INDEX, INDEX_BYTES, None).await?, &self.keys) })
    }

    fn read(&self, file: SegmentFile, range: Range<u64>) -> BoxFuture<'_, Result<Vec<u8>, String>> {
        let part = (range != (0..file.bytes)).then_some(range);
        let name = format!("segments/{}", segment_name(&file));
        Box::pin(async move { self.get(&name, file.bytes, part).await })
    }
}

fn read_file(path: &Path, limit: u64, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
    let reader = FileReader::open(path)?;
    let range = part.unwrap_or(0..reader.len()?.min(limit));
    let mut bytes = vec![0; (range.end - range.start) as usize];
    reader.read_at(range.start, &mut bytes).map(|()| bytes)
}

fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut draft = Draft::next_to(path, Draft::READABLE)?;
    draft.file().write_all(bytes)?;
    draft.publish()
}

fn publish(path: &Path, publication: &Publication) -> io::Result<u64> {
    let segments = path.join("segments");
    fs::create_dir_all(&segments)?;
    let before = read_file(&path.join(INDEX), INDEX_BYTES, None).ok();
    let before = before.and_then(|bytes| index::unverified(&bytes));

    let is_intact = |target: &Path, file: &SegmentFile| {
        digest_of(target).is_ok_and(|(digest, _)| digest == file.digest.hex())
    };
    let mut written = 0;
    for entry in publication.dataset.entries() {
        let Some(file) = entry.input.segment else { continue };
        let target = segments.join(segment_name(&file));
        if !is_intact(&target, &file) {
            write(&target, &entry.segment.to_bytes().map_err(io::Error::other)?)?;
            written += file.bytes;
        }
    }

    let summary = publication.summary_file;
    let target = segments.join(segment_name(&summary));
    if !is_intact(&target, &summary) {
        write(&target, &publication.summary)?;
        written += summary.bytes;
    }
    write(&path.join(INDEX), &publication.index)?;

    // A consumer may still be reading the previous index.
    let manifests = before.iter().chain([publication.dataset.manifest()]);
    let files = manifests.flat_map(|it| it.segments().chain(it.summary)).chain([summary]);
    let used: BTreeSet<String> = files.map(|file| segment_name(&file)).collect();
    for entry in fs::read_dir(&segments)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_ours = name.strip_suffix(".kdb").is_some_and(|it| it.len() == 64);
        let is_abandoned = name.starts_with(".kedge-") && name.ends_with(".part");
        if is_abandoned || is_ours && !used.contains(&name) {
            fs::remove_file(segments.join(name))?;
        }
    }
    Ok(written)
}
