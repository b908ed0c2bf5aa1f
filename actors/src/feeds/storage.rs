//! Generations in the blob store: a manifest and its segments, or a single file.

use super::{Feeds, transfer};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::{Dataset, DatasetError, Manifest, Segment};
use kedge_fetch::{Draft, open_file, open_segment, segment_name};
use kedge_model::command::{Command, entities};
use kedge_model::feed::Generation;
use kedge_model::feed_sync::{self, Segments};
use kedge_model::job::Job;
use kedge_state::{feed, version};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

/// The open segments, which generations share. The inode is part of the key, because a repair replaces
/// a damaged file.
#[derive(Default)]
pub(crate) struct OpenSegments(Mutex<HashMap<(Digest, u64), Weak<Segment>>>);

/// The contents of a generation's root blob.
enum Root {
    File(Box<Dataset>),
    Manifest(Manifest),
}

fn open_root(path: &Path) -> Result<Root, DatasetError> {
    let mut first = [0];
    File::open(path)?.read_exact(&mut first)?;
    match first {
        [b'{'] => Manifest::parse(&std::fs::read(path)?).map(Root::Manifest),
        _ => open_file(path).map(|dataset| Root::File(Box::new(dataset))),
    }
}

fn unreadable(blob: Digest, error: &DatasetError) -> Fault {
    let text = format!("failed to open the generation in {blob}: {error}");
    Fault::permanent("feed_generation_unreadable", 500, text)
}

fn unwritable(path: &Path, error: impl std::fmt::Display) -> Fault {
    Fault::transient("feed_generation_unwritable", 500, format!("{}: {error}", path.display()))
}

/// Opens a blob. Fetches a peer's copy if this node's copy is missing or corrupt.
async fn open_blob<T: Send + 'static>(
    shared: &Shared,
    blob: Digest,
    open: fn(&Path) -> Result<T, DatasetError>,
) -> Result<T, Fault> {
    let path = shared.fetch_blob(blob).await?;
    let error = match blocking(move || Ok(open(&path))).await? {
        Ok(opened) => return Ok(opened),
        Err(error) => error,
    };
    tracing::warn!(%blob, %error, "failed to open generation, verifying its blob");
    let path = shared.heal_blob(blob).await?;
    blocking(move || Ok(open(&path))).await?.map_err(|error| unreadable(blob, &error))
}

impl OpenSegments {
    /// Makes the next generation open its own files.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Opens the generation with this blob.
    pub(crate) async fn open(&self, shared: &Shared, blob: Digest) -> Result<Dataset, Fault> {
        let manifest = match open_blob(shared, blob, open_root).await? {
            Root::File(dataset) => return Ok(*dataset),
            Root::Manifest(manifest) => manifest,
        };
        self.0.lock().retain(|_, segment| segment.strong_count() > 0);
        let digests: Vec<Digest> = manifest.segments().map(|file| file.digest).collect();
        let mut segments = Vec::new();
        for digest in digests {
            let path = shared.fetch_blob(digest).await?;
            let key = (digest, std::fs::metadata(path).map_or(0, |file| file.ino()));
            let known = self.0.lock().get(&key).and_then(Weak::upgrade);
            let segment = match known {
                Some(segment) => segment,
                None => Arc::new(open_blob(shared, digest, open_segment).await?),
            };
            self.0.lock().insert(key, Arc::downgrade(&segment));
            segments.push(segment);
        }
        Dataset::of_segments(manifest, segments).map_err(|error| unreadable(blob, &error))
    }
}

fn generation(manifest: &Manifest, blob: Digest, bytes: u64, imported: bool) -> Generation {
    Generation {
        id: manifest.generation.clone(),
        blob,
        bytes,
        built_at: manifest.built,
        record_count: manifest.drivers.iter().map(|driver| driver.records).sum(),
        imported,
    }
}

/// Writes a generation as a single file.
async fn write_file(dataset: Arc<Dataset>, target: PathBuf) -> Result<(), Fault> {
    let path = target.clone();
    let write = move || -> io::Result<()> {
        let mut draft = Draft::next_to(&path, Draft::PRIVATE)?;
        dataset.write_file(&|_| true, BufWriter::new(draft.file())).map_err(io::Error::other)?;
        draft.publish()
    };
    blocking(move || Ok(write())).await?.map_err(|error| unwritable(&target, error))
}

impl Feeds {
    /// Copies a file to the blob stores of a quorum. Peers that have `older` receive only a delta.
    async fn store_blob(&self, file: &Path, older: Option<Digest>) -> Result<(Digest, u64), Fault> {
        let (blobs, path) = (self.shared.handle.blobs().clone(), file.to_owned());
        let copy = move || {
            let mut writer = blobs.writer()?;
            let copied =
                File::open(&path).and_then(|mut source| io::copy(&mut source, &mut writer));
            Ok(copied.map(|bytes| (writer, bytes)))
        };
        let (writer, bytes) = blocking(copy).await?.map_err(|error| unwritable(file, error))?;
        let level = self.shared.handle.read(version::level)?;
        let blob = match older.filter(|_| level >= transfer::DIFFERENCES_SINCE) {
            Some(older) => self.shared.store_blob_after(writer, older).await?,
            None => self.shared.store_blob(writer).await?,
        };
        Ok((blob, bytes))
    }

    /// Stores a generation that is a single file.
    pub(super) async fn store_file(
        &self,
        file: &Path,
        manifest: &Manifest,
        imported: bool,
    ) -> Result<Generation, Fault> {
        let active = self.shared.handle.read(feed::state)?.active;
        let (blob, bytes) = self.store_blob(file, active.map(|active| active.blob)).await?;
        Ok(generation(manifest, blob, bytes, imported))
    }

    /// Stores the generation that a sync built, and deletes the new segments from `incoming`.
    pub(super) async fn store_synced(
        &self,
        job: &Job,
        dataset: &Arc<Dataset>,
        incoming: &Path,
        previous: Option<&Dataset>,
    ) -> Result<Generation, Fault> {
        // Nodes of earlier releases read only single files.
        if self.shared.handle.read(version::level)? < feed_sync::LEVEL {
            std::fs::create_dir_all(incoming).map_err(|error| unwritable(incoming, error))?;
            let file = incoming.join("generation");
            write_file(Arc::clone(dataset), file.clone()).await?;
            let path = file.clone();
            let written = blocking(move || Ok(open_file(&path))).await?;
            let written = written.map_err(|error| unwritable(&file, error))?;
            return self.store_file(&file, written.manifest(), false).await;
        }
        let manifest = dataset.manifest();
        let inputs: Vec<_> = manifest.inputs().collect();
        for (driver, input) in inputs {
            let file = input.segment.map(|file| incoming.join(segment_name(&file)));
            let Some(file) = file.filter(|file| file.exists()) else { continue };
            let older =
                previous.and_then(|it| it.manifest().input(driver, &input.document)?.segment);
            self.store_blob(&file, older.map(|file| file.digest)).await?;
            std::fs::remove_file(&file).map_err(|error| unwritable(&file, error))?;
        }
        let blob = self.shared.persist(manifest.to_json()).await?;
        let blobs = manifest.segments().map(|file| file.digest).collect();
        let segments = Segments { manifest: blob, blobs };
        let change = feed_sync::Change::AddSegments { job: job.id, epoch: job.epoch, segments };
        self.shared.propose(Command::Entity(Box::new(entities::Change::FeedSync(change)))).await?;
        Ok(generation(manifest, blob, manifest.segments().map(|file| file.bytes).sum(), false))
    }

    /// Opens the active generation as a single file. The last export is cached for the next
    /// request.
    pub async fn export(&self) -> Result<Option<File>, Fault> {
        let _exporting = self.exporting.lock().await;
        let Some(active) = self.shared.handle.read(feed::state)?.active else {
            return Ok(None);
        };
        let dataset = self.matcher.generation(active.blob).await?;
        let directory = self.places.dir.join("export");
        let mut path = directory.join(active.blob.short());
        if dataset.file().is_some() {
            path = self.shared.fetch_blob(active.blob).await?;
        } else if !path.exists() {
            // The directory does not exist before the first export.
            let _ = std::fs::remove_dir_all(&directory);
            std::fs::create_dir_all(&directory).map_err(|error| unwritable(&directory, error))?;
            write_file(dataset, path.clone()).await?;
        }
        File::open(&path).map(Some).map_err(|error| unwritable(&path, error))
    }
}
