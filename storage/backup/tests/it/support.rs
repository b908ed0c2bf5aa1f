//! Helpers for small backups with cheap key derivation.

use std::collections::BTreeMap;
use std::io::Cursor;

use kedge_backup::header::Cost;
use kedge_backup::{
    BackupId, BackupMetadata, Digest, Passphrase, ReadError, Reader, Record, Writer,
};
use kedge_sha256::Sha256;

pub(crate) const CHEAP: Cost = Cost { memory_kib: 16, passes: 1, lanes: 1 };
pub(crate) const KEY: &[u8] = b"the key of the node, 32 bytes...";

pub(crate) fn passphrase() -> Passphrase {
    Passphrase::new(b"correct horse battery staple".to_vec()).unwrap()
}

pub(crate) fn about(base: Option<BackupId>) -> BackupMetadata {
    let (cluster, version) = ([7; 16], "0.1.0".to_owned());
    BackupMetadata { base, cluster, index: 42, created_ms: 1_700_000_000_000, version }
}

pub(crate) fn digest(bytes: &[u8]) -> Digest {
    Sha256::digest(bytes)
}

/// Returns varying bytes, so that a shift is detectable.
pub(crate) fn noise(count: usize) -> Vec<u8> {
    (0..count).map(|at| (at.wrapping_mul(2_654_435_761) >> 7) as u8).collect()
}

pub(crate) fn write(
    base: Option<BackupId>,
    snapshot: &[u8],
    blobs: &[&[u8]],
    earlier: &[Digest],
) -> Vec<u8> {
    let writer = Writer::begin_at_cost(Vec::new(), about(base), &passphrase(), CHEAP);
    let mut writer = writer.unwrap();
    let mut listing: BTreeMap<Digest, bool> =
        blobs.iter().map(|blob| (digest(blob), true)).collect();
    listing.extend(earlier.iter().map(|digest| (*digest, false)));
    writer.listing(&listing).unwrap();
    writer.keys(&[("node.key", KEY)]).unwrap();
    writer.snapshot(snapshot.len() as u64, &mut Cursor::new(snapshot)).unwrap();
    for blob in blobs {
        writer.blob(&digest(blob), blob.len() as u64, &mut Cursor::new(blob)).unwrap();
    }
    writer.finish().unwrap()
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) here: Vec<Digest>,
    pub(crate) earlier: Vec<Digest>,
    pub(crate) keys: Vec<(String, Vec<u8>)>,
    pub(crate) snapshot: Vec<u8>,
    pub(crate) blobs: Vec<Vec<u8>>,
}

pub(crate) fn read(bytes: &[u8], passphrase: &Passphrase) -> Result<Read, ReadError> {
    let mut reader = Reader::open(Cursor::new(bytes), passphrase)?;
    let mut found = Read::default();
    while let Some(record) = reader.next()? {
        match record {
            Record::Listing { here, earlier } => (found.here, found.earlier) = (here, earlier),
            Record::Keys(keys) => {
                found.keys = keys.into_iter().map(|(name, key)| (name, key.to_vec())).collect();
            }
            Record::Snapshot { .. } => reader.copy(&mut found.snapshot)?,
            Record::Blob { .. } => {
                let mut blob = Vec::new();
                reader.copy(&mut blob)?;
                found.blobs.push(blob);
            }
            Record::Lost(digest) => found.here.retain(|listed| *listed != digest),
        }
    }
    Ok(found)
}

/// Returns the number of bytes before the encrypted stream.
pub(crate) fn header_bytes(file: &[u8]) -> usize {
    16 + u32::from_le_bytes(file[12..16].try_into().unwrap()) as usize
}
