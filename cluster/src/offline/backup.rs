//! Backs up a running node: its state at one log index, and every blob that the state references.
//!
//! The snapshot file is held open, so it stays readable if a newer snapshot replaces it. Blobs are
//! touched before the snapshot and while they are queued, so that garbage collection skips them.
//! Blobs that this node does not store are fetched first. Each blob is verified before it is written,
//! so that a peer's copy can replace it.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};
use std::time::{Duration, Instant};

pub use kedge_backup::{
    BackupId, Digest, Extractor, INCREMENT_MARK, Passphrase, PassphraseError, contents,
};
use kedge_backup::{BackupMetadata, Writer};
use kedge_state::{blobs, loss};
use kedge_storage::blobs::{BlobDigest, Blobs};
use kedge_storage::private_files;
use kedge_storage::secrets::NodeKey;

use super::errors::BackupError;
use super::restore::NODE_KEY;
use crate::blobs::Recovery;
use crate::blocking::blocking;
use crate::consensus::snapshot::{SnapshotFile, SnapshotReader};
use crate::errors::GetBlobError;
use crate::handle::Handle;

/// How often queued blobs are touched. Far shorter than any garbage collection delay.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum size of the node key file.
const KEY_BYTES_MAX: u64 = 4 * 1024;

/// Backup options.
#[derive(Debug)]
pub struct Backup {
    /// Encrypts the backup.
    pub passphrase: Passphrase,
    /// An earlier backup of this cluster, whose blobs are omitted.
    pub base: Option<Base>,
    /// Continues without the blobs that no reachable node has. Otherwise, such a blob is an error.
    pub may_be_incomplete: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Base {
    pub backup: BackupId,
    /// Every blob in that backup and its predecessors.
    pub blobs: HashSet<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSummary {
    pub backup: BackupId,
    /// The last log index in the backup.
    pub index: u64,
    pub snapshot_bytes: u64,
    pub blobs_count: u64,
    pub blob_bytes: u64,
    /// Blobs omitted because an earlier backup has them.
    pub earlier_count: u64,
    /// The blobs that make the backup incomplete.
    pub lost: Vec<Digest>,
}

/// Writes a backup. After a failure, the partial output is rejected by any reader.
pub async fn backup<W: Write + Send + 'static>(
    handle: &Handle,
    what: Backup,
    out: W,
) -> Result<BackupSummary, BackupError> {
    let early = handle.clone();
    // Touch the blobs before the snapshot, because they may become unreferenced right afterward.
    blocking(move || -> Result<(), BackupError> {
        let referenced = early.read(blobs::referenced)?;
        for digest in referenced {
            early.blobs().touch(&BlobDigest::new(*digest.as_bytes()))?;
        }
        Ok(())
    })
    .await??;
    handle.snapshot_now().await?;
    let handle = handle.clone();
    blocking(move || {
        let newest = handle.inner().storage.state.folder().newest();
        let snapshot = newest.ok_or_else(|| {
            BackupError::Stopped("the snapshot that was just created is missing".to_owned())
        })?;
        write(&handle, &what, &snapshot, out)
    })
    .await?
}

/// Runs on a blocking thread.
fn write<W: Write>(
    handle: &Handle,
    what: &Backup,
    snapshot: &SnapshotFile,
    out: W,
) -> Result<BackupSummary, BackupError> {
    let key = handle.data_dir().keys().join(NODE_KEY);
    let path = key;
    let key = private_files::read(&path, KEY_BYTES_MAX)?.ok_or(BackupError::NoKey)?;
    // Validate the key. If the key file was corrupted while the node ran, the backup would be
    // useless.
    NodeKey::open(&path)?;
    let named = referenced(handle, snapshot)?;
    let is_earlier =
        |digest: &Digest| what.base.as_ref().is_some_and(|base| base.blobs.contains(digest));
    let listing: BTreeMap<Digest, bool> =
        named.into_iter().map(|digest| (digest, !is_earlier(&digest))).collect();
    let here: Vec<BlobDigest> = listing
        .iter()
        .filter(|(_, is_here)| **is_here)
        .map(|(digest, _)| BlobDigest::new(*digest))
        .collect();
    let mut source = Source {
        handle,
        blobs: handle.blobs(),
        refreshed: Instant::now(),
        may_be_incomplete: what.may_be_incomplete,
    };
    if let Some(digest) = source.refresh(&here)?.filter(|_| !what.may_be_incomplete) {
        return Err(BackupError::Lost { digest: digest.to_string() });
    }

    let about = BackupMetadata {
        base: what.base.as_ref().map(|base| base.backup),
        cluster: snapshot.header.cluster,
        index: snapshot.index().unwrap_or(0),
        created_ms: handle.now_ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let mut writer = Writer::begin(out, about, &what.passphrase)?;
    writer.listing(&listing)?;
    writer.keys(&[(NODE_KEY, key.expose())])?;
    writer.snapshot(snapshot.bytes, &mut snapshot.content())?;
    let mut blob_bytes = 0;
    let mut lost = Vec::new();
    for (position, digest) in here.iter().enumerate() {
        source.refresh_when_due(&here[position..])?;
        if source.recover(digest)? == Recovery::Lost {
            if !what.may_be_incomplete {
                return Err(BackupError::Lost { digest: digest.to_string() });
            }
            writer.lost(digest.as_bytes())?;
            lost.push(*digest.as_bytes());
            continue;
        }

        let mut blob = source.blobs.open_blob(digest)?;
        let bytes = blob.size_bytes();
        writer.blob(digest.as_bytes(), bytes, &mut blob)?;
        blob_bytes += bytes;
    }
    let (backup, index) = (writer.header().backup, writer.header().index);
    writer.finish()?;
    Ok(BackupSummary {
        backup,
        index,
        snapshot_bytes: snapshot.bytes,
        blobs_count: (here.len() - lost.len()) as u64,
        blob_bytes,
        earlier_count: (listing.len() - here.len()) as u64,
        lost,
    })
}

/// Returns every blob that a snapshot references, except dropped blobs that are still missing.
/// Streams the rows instead of loading them all.
fn referenced(handle: &Handle, snapshot: &SnapshotFile) -> Result<HashSet<Digest>, BackupError> {
    let mut reader = SnapshotReader::open(snapshot)?;
    let mut named = HashSet::new();
    let mut dropped = Vec::new();
    while let Some((key, value)) = reader.next_record()? {
        let found = blobs::of_row(&key, &value)?;
        named.extend(found.into_iter().map(|digest| *digest.as_bytes()));
        dropped.extend(loss::dropped_in(&key));
    }

    for digest in dropped.iter().map(|digest| *digest.as_bytes()) {
        if !block_on(handle.peer_blobs().is_intact(BlobDigest::new(digest))) {
            named.remove(&digest);
        }
    }
    Ok(named)
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(future)
}

struct Source<'a> {
    handle: &'a Handle,
    blobs: &'a Blobs,
    refreshed: Instant,
    may_be_incomplete: bool,
}

impl Source<'_> {
    /// Touches each blob, fetching it if it is missing. Returns the first blob that no node has.
    fn refresh(&mut self, digests: &[BlobDigest]) -> Result<Option<BlobDigest>, BackupError> {
        let mut first_lost = None;
        for digest in digests {
            if !self.blobs.touch(digest)? && self.recover(digest)? == Recovery::Lost {
                first_lost.get_or_insert(*digest);
            }
        }
        self.refreshed = Instant::now();
        Ok(first_lost)
    }

    fn refresh_when_due(&mut self, digests: &[BlobDigest]) -> Result<(), BackupError> {
        if self.refreshed.elapsed() >= REFRESH_INTERVAL {
            self.refresh(digests)?;
        }
        Ok(())
    }

    fn recover(&self, digest: &BlobDigest) -> Result<Recovery, BackupError> {
        let recovered = block_on(self.handle.peer_blobs().recover(*digest));
        match recovered {
            // Only a node that is down may have the blob.
            Err(GetBlobError::Unavailable { .. }) if self.may_be_incomplete => Ok(Recovery::Lost),
            result => {
                result.map_err(|source| BackupError::Blob { digest: digest.to_string(), source })
            }
        }
    }
}

/// Passes written chunks to an async reader, with backpressure.
#[derive(Debug)]
pub struct PieceWriter(tokio::sync::mpsc::Sender<Vec<u8>>);

/// Returns a writer for [`backup`] and the receiver of its chunks. Dropping the receiver aborts the
/// backup.
#[must_use]
pub fn pieces(count: usize) -> (PieceWriter, tokio::sync::mpsc::Receiver<Vec<u8>>) {
    let (sender, receiver) = tokio::sync::mpsc::channel(count);
    (PieceWriter(sender), receiver)
}

impl Write for PieceWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(bytes.to_vec());
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
