//! Verifies a whole backup and summarizes its contents.

use std::collections::HashSet;
use std::io::Read;

use crate::header::Header;
use crate::passphrase::Passphrase;
use crate::reader::{ReadError, Reader, Record};
use crate::record::Digest;

/// The contents of a verified backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    pub header: Header,
    /// Blobs in this file.
    pub here: HashSet<Digest>,
    /// Blobs that the state needs from earlier backups.
    pub earlier: HashSet<Digest>,
    /// Blobs that the state needs, but that no node had. The backup is incomplete unless this is
    /// empty.
    pub lost: HashSet<Digest>,
    /// Names of the keys.
    pub keys: Vec<String>,
    /// Bytes of the snapshot.
    pub snapshot_bytes: u64,
    /// Bytes of the blobs in this file.
    pub blob_bytes: u64,
}

impl Contents {
    /// Returns every blob that a restore would have. An incremental backup based on this one can
    /// omit them all.
    #[must_use]
    pub fn blobs(&self) -> HashSet<Digest> {
        self.here.union(&self.earlier).copied().collect()
    }
}

/// Reads and verifies a whole backup without keeping its data.
pub fn contents(input: impl Read, passphrase: &Passphrase) -> Result<Contents, ReadError> {
    let mut reader = Reader::open(input, passphrase)?;
    let mut contents = Contents {
        header: reader.header().clone(),
        here: HashSet::new(),
        earlier: HashSet::new(),
        lost: HashSet::new(),
        keys: Vec::new(),
        snapshot_bytes: 0,
        blob_bytes: 0,
    };
    while let Some(record) = reader.next()? {
        match record {
            Record::Listing { here, earlier } => {
                contents.here = here.into_iter().collect();
                contents.earlier = earlier.into_iter().collect();
            }
            Record::Keys(keys) => contents.keys = keys.into_iter().map(|(name, _)| name).collect(),
            Record::Snapshot { bytes } => contents.snapshot_bytes = bytes,
            Record::Blob { bytes, .. } => contents.blob_bytes += bytes,
            Record::Lost(digest) => {
                contents.here.remove(&digest);
                contents.lost.insert(digest);
            }
        }
    }
    Ok(contents)
}
