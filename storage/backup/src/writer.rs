//! Writes a backup's records as a stream, in their required order.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read, Write};

use kedge_sha256::Sha256;
use thiserror::Error;

use crate::header::{BackupId, Cost, Header};
use crate::limits::{BLOBS_MAX, CHUNK_BYTES, KEYS_BYTES_MAX};
use crate::passphrase::Passphrase;
use crate::record::{self, Digest, END_BYTES, LISTED_BYTES};
use crate::sealing::{FileKey, SealWriter};

#[derive(Debug, Error)]
pub enum WriteError {
    #[error("failed to write the backup: {0}")]
    Output(#[source] io::Error),
    #[error("failed to read {what} for the backup: {source}")]
    Input {
        what: String,
        #[source]
        source: io::Error,
    },
    /// An input differs from its declared size.
    #[error("{what} does not have the expected size of {bytes} bytes")]
    Size { what: String, bytes: u64 },
    /// A blob does not match its digest.
    #[error("blob {digest} is damaged on this node")]
    Damaged { digest: String },
    #[error("the state references too many blobs: {found} (limit: {BLOBS_MAX})")]
    TooManyBlobs { found: usize },
    #[error("failed to prepare the backup key: {0}")]
    Key(String),
    /// The records were written in the wrong order, which is a bug.
    #[error("backup records were written in the wrong order: {0}")]
    Order(&'static str),
}

/// Metadata for a new backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupMetadata {
    /// The base backup, if incremental.
    pub base: Option<BackupId>,
    pub cluster: [u8; 16],
    /// The last log index in the backup.
    pub index: u64,
    /// Creation time in milliseconds since 1970.
    pub created_ms: i64,
    /// Version of kedge.
    pub version: String,
}

/// A backup being written. It is valid only after [`Writer::finish`]; readers reject an unfinished
/// backup.
pub struct Writer<W> {
    out: SealWriter<W>,
    header: Header,
    hash: Sha256,
    records_count: u64,
    // Listed blobs that have not been written yet.
    missing: BTreeMap<Digest, ()>,
    at: u8,
}

impl<W> fmt::Debug for Writer<W> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Writer").field("header", &self.header).finish_non_exhaustive()
    }
}

impl<W: Write> Writer<W> {
    /// Starts a backup. Fails if randomness or memory for key derivation is unavailable, or the
    /// header cannot be written.
    pub fn begin(
        out: W,
        about: BackupMetadata,
        passphrase: &Passphrase,
    ) -> Result<Self, WriteError> {
        Self::begin_at_cost(out, about, passphrase, Cost::STANDARD)
    }

    /// Like [`Writer::begin`], with a custom key derivation cost, for tests.
    pub fn begin_at_cost(
        out: W,
        about: BackupMetadata,
        passphrase: &Passphrase,
        cost: Cost,
    ) -> Result<Self, WriteError> {
        let (salt, nonce) = (random()?, random()?);
        let key = FileKey::derive(passphrase, &salt, cost).map_err(WriteError::Key)?;
        let header = Header {
            backup: BackupId(random()?),
            base: about.base,
            cluster: about.cluster,
            index: about.index,
            created_ms: about.created_ms,
            version: about.version,
            cost,
            salt,
            nonce,
            key_check: key.check(),
        };
        let out = SealWriter::new(out, key, nonce, &header.encode())?;
        let (hash, missing) = (Sha256::new(), BTreeMap::new());
        Ok(Self { out, header, hash, records_count: 0, missing, at: 0 })
    }

    #[must_use]
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Writes the first record: every blob that the state references, and whether it is in this
    /// file.
    pub fn listing(&mut self, blobs: &BTreeMap<Digest, bool>) -> Result<(), WriteError> {
        if blobs.len() > BLOBS_MAX {
            return Err(WriteError::TooManyBlobs { found: blobs.len() });
        }
        self.record(record::LISTING, (blobs.len() * LISTED_BYTES) as u64)?;
        for (digest, is_here) in blobs {
            self.write(digest)?;
            self.write(&[u8::from(*is_here)])?;
        }
        self.missing = blobs.iter().filter(|(_, here)| **here).map(|(d, _)| (*d, ())).collect();
        Ok(())
    }

    /// Writes the second record: the keys by name. Fails if they exceed `KEYS_BYTES_MAX`.
    pub fn keys(&mut self, keys: &[(&str, &[u8])]) -> Result<(), WriteError> {
        let size = |(name, key): &(&str, &[u8])| (1 + name.len() + 4 + key.len()) as u64;
        let bytes = keys.iter().map(size).sum();
        if bytes > KEYS_BYTES_MAX || keys.iter().any(|(name, _)| name.len() > 255) {
            return Err(WriteError::Key(
                "the keys exceed 64 KiB, or a key name exceeds 255 bytes".to_owned(),
            ));
        }
        self.record(record::KEYS, bytes)?;
        for (name, key) in keys {
            self.write(&[name.len() as u8])?;
            self.write(name.as_bytes())?;
            self.write(&(key.len() as u32).to_be_bytes())?;
            self.write(key)?;
        }
        Ok(())
    }

    /// Writes the third record: the snapshot, which must be exactly `bytes` long.
    pub fn snapshot(&mut self, bytes: u64, input: &mut dyn Read) -> Result<(), WriteError> {
        self.record(record::SNAPSHOT, bytes)?;
        self.copy("the snapshot", bytes, input).map(drop)
    }

    /// Writes a blob that was listed as being in this file. Fails if it was not listed, cannot be
    /// read or has the wrong size or digest. After a failure the backup cannot be finished.
    pub fn blob(
        &mut self,
        digest: &Digest,
        bytes: u64,
        input: &mut dyn Read,
    ) -> Result<(), WriteError> {
        if self.missing.remove(digest).is_none() {
            return Err(WriteError::Order("a blob that was not listed"));
        }
        self.record(record::BLOB, bytes.saturating_add(32))?;
        self.write(digest)?;
        let found = self.copy(&format!("blob {}", hex::encode(digest)), bytes, input)?;
        if found != *digest {
            return Err(WriteError::Damaged { digest: hex::encode(digest) });
        }
        Ok(())
    }

    /// Records that a listed blob is unavailable, which makes the backup incomplete.
    pub fn lost(&mut self, digest: &Digest) -> Result<(), WriteError> {
        if self.missing.remove(digest).is_none() {
            return Err(WriteError::Order("a lost blob that was not listed"));
        }
        self.record(record::LOST, digest.len() as u64)?;
        self.write(digest)
    }

    /// Writes the end record and returns the output. Fails if records are missing.
    pub fn finish(mut self) -> Result<W, WriteError> {
        if !self.missing.is_empty() {
            return Err(WriteError::Order("a listed blob was not written"));
        }
        let count = self.records_count;
        self.record(record::END, END_BYTES)?;
        // Neither the end record's header nor its content is counted or hashed.
        self.out.write(&count.to_be_bytes())?;
        let hash: [u8; 32] = self.hash.finalize();
        self.out.write(&hash)?;
        self.out.finish()
    }

    fn record(&mut self, kind: u8, bytes: u64) -> Result<(), WriteError> {
        if !record::may_follow(self.at, kind) {
            return Err(WriteError::Order("a record was written too early or twice"));
        }
        self.at = kind;
        let head = record::head(kind, bytes);
        if kind == record::END {
            return self.out.write(&head);
        }
        self.records_count += 1;
        self.write(&head)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        self.hash.update(bytes);
        self.out.write(bytes)
    }

    /// Copies exactly `bytes` bytes and returns their SHA-256.
    fn copy(&mut self, what: &str, bytes: u64, input: &mut dyn Read) -> Result<Digest, WriteError> {
        let mut hash = Sha256::new();
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut left = bytes;
        // Read one extra byte to detect oversized input.
        let mut input = input.take(bytes.saturating_add(1));
        loop {
            let count = match input.read(&mut buffer) {
                Ok(0) => break,
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(source) => return Err(WriteError::Input { what: what.to_owned(), source }),
            };
            left = left
                .checked_sub(count as u64)
                .ok_or_else(|| WriteError::Size { what: what.to_owned(), bytes })?;
            hash.update(&buffer[..count]);
            self.write(&buffer[..count])?;
        }
        match left {
            0 => Ok(hash.finalize()),
            _ => Err(WriteError::Size { what: what.to_owned(), bytes }),
        }
    }
}

fn random<const N: usize>() -> Result<[u8; N], WriteError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| WriteError::Key(error.to_string()))?;
    Ok(bytes)
}
