//! Reads a backup as untrusted input.

use std::collections::HashSet;
use std::fmt;
use std::io::{self, Read, Write};

use kedge_sha256::Sha256;
use thiserror::Error;
use zeroize::Zeroizing;

use crate::header::Header;
use crate::limits::{BLOBS_MAX, CHUNK_BYTES, KEYS_BYTES_MAX};
use crate::passphrase::Passphrase;
use crate::record::{self, Digest, END_BYTES, HEAD_BYTES, LISTED_BYTES};
use crate::sealing::{FileKey, OpenReader};

#[derive(Debug, Error)]
pub enum ReadError {
    #[error("failed to read the backup: {0}")]
    Input(#[source] io::Error),
    /// The extracted content cannot be written.
    #[error("failed to write the backup's contents: {0}")]
    Output(#[source] io::Error),
    /// The file does not start with the backup magic.
    #[error("not a kedge backup")]
    NotABackup,
    /// A newer version of kedge wrote the backup.
    #[error("the backup has format {found}, but this version supports up to {known}")]
    NewerFormat { found: u32, known: u32 },
    /// The header is corrupt or exceeds a limit.
    #[error("the header of the backup is damaged: {0}")]
    Header(String),
    #[error("wrong passphrase for this backup (or its header was modified)")]
    WrongPassphrase,
    /// The passphrase is correct, but the header or the first chunk was modified.
    #[error("the header or the first chunk of the backup was modified")]
    HeaderChanged,
    #[error("failed to derive the backup key: {0}")]
    Key(String),
    #[error("the backup is truncated")]
    Cut,
    /// A chunk was moved or modified, or is the last chunk of a truncated file.
    #[error("the backup is truncated or was modified at chunk {chunk}")]
    CutOrChanged {
        /// Zero-based chunk number.
        chunk: u64,
    },
    /// A chunk was moved or modified.
    #[error("the backup was modified at chunk {chunk}")]
    Changed {
        /// Zero-based chunk number.
        chunk: u64,
    },
    /// Data was appended to the backup.
    #[error("unexpected data after the end of the backup")]
    Trailing,
    /// The backup decrypts but its content is invalid, which is a bug in the program that wrote it.
    #[error("the backup is malformed: {0}")]
    Malformed(&'static str),
    /// A blob does not match its digest.
    #[error("blob {digest} in the backup is damaged")]
    Blob { digest: String },
}

/// The next record of a backup. Read the bytes of a snapshot or blob with [`Reader::copy`].
#[derive(Debug, PartialEq, Eq)]
pub enum Record {
    /// Every blob that the state references.
    Listing {
        /// Blobs in this file.
        here: Vec<Digest>,
        /// Blobs in an earlier backup.
        earlier: Vec<Digest>,
    },
    /// Keys by name, zeroed on drop.
    Keys(Vec<(String, Zeroizing<Vec<u8>>)>),
    Snapshot {
        bytes: u64,
    },
    Blob {
        digest: Digest,
        bytes: u64,
    },
    /// A listed blob that no node had when the backup was created.
    Lost(Digest),
}

/// A backup being read. It is known to be complete only after [`Reader::next`] returns `None`.
pub struct Reader<R> {
    input: OpenReader<R>,
    header: Header,
    hash: Sha256,
    records_count: u64,
    at: u8,
    // Listed blobs that have not been read yet.
    missing: HashSet<Digest>,
    // Unread bytes of the current snapshot or blob.
    left: u64,
    blob: Option<(Digest, Sha256)>,
    ended: bool,
}

impl<R> fmt::Debug for Reader<R> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Reader").field("header", &self.header).finish_non_exhaustive()
    }
}

/// Reads only the header, without authenticating it.
pub fn read_header(mut input: impl Read) -> Result<Header, ReadError> {
    Header::read(&mut input).map(|(header, _)| header)
}

impl<R: Read> Reader<R> {
    /// Opens a backup and verifies the header and passphrase.
    pub fn open(mut input: R, passphrase: &Passphrase) -> Result<Self, ReadError> {
        let (header, bytes) = Header::read(&mut input)?;
        let key = FileKey::derive(passphrase, &header.salt, header.cost).map_err(ReadError::Key)?;
        if !key.is_of(&header) {
            return Err(ReadError::WrongPassphrase);
        }
        let input = OpenReader::new(input, key, header.nonce, &bytes)?;
        Ok(Self {
            input,
            header,
            hash: Sha256::new(),
            records_count: 0,
            at: 0,
            missing: HashSet::new(),
            left: 0,
            blob: None,
            ended: false,
        })
    }

    /// Returns the authenticated header.
    #[must_use]
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the next record, or `None` after a valid end record. Skips and verifies any snapshot
    /// or blob bytes that were not copied. Nothing more can be read after an error.
    #[expect(clippy::should_implement_trait, reason = "lending and fallible, so not an iterator")]
    pub fn next(&mut self) -> Result<Option<Record>, ReadError> {
        if self.left > 0 || self.blob.is_some() {
            self.copy(&mut io::sink())?;
        }
        if self.ended {
            return Ok(None);
        }
        let mut head = [0; HEAD_BYTES];
        self.input.read(&mut head)?;
        let (kind, length) = (head[0], &head[1..]);
        let bytes = u64::from_be_bytes(length.try_into().expect("eight bytes of nine"));
        if !record::may_follow(self.at, kind) {
            return Err(ReadError::Malformed("a record is unknown, out of order or duplicated"));
        }
        self.at = kind;
        if kind == record::END {
            return self.end(bytes).map(|()| None);
        }
        self.records_count += 1;
        self.hash.update(head);
        match kind {
            record::LISTING => self.listing(bytes).map(Some),
            record::KEYS => self.keys(bytes).map(Some),
            record::SNAPSHOT => {
                self.left = bytes;
                Ok(Some(Record::Snapshot { bytes }))
            }
            record::LOST => self.lost(bytes).map(Some),
            _ => self.blob(bytes).map(Some),
        }
    }

    /// Copies the current snapshot or blob and verifies a blob's digest. After an error, the output
    /// must not be used.
    pub fn copy(&mut self, out: &mut dyn Write) -> Result<(), ReadError> {
        while self.left > 0 {
            let bytes_max = usize::try_from(self.left).unwrap_or(usize::MAX).min(CHUNK_BYTES);
            let piece = self.input.some(bytes_max)?;
            self.left -= piece.len() as u64;
            self.hash.update(piece);
            if let Some((_, hash)) = &mut self.blob {
                hash.update(piece);
            }
            out.write_all(piece).map_err(ReadError::Output)?;
        }
        let Some((digest, hash)) = self.blob.take() else { return Ok(()) };
        let found: Digest = hash.finalize();
        if found != digest {
            return Err(ReadError::Blob { digest: hex::encode(digest) });
        }
        Ok(())
    }

    fn listing(&mut self, bytes: u64) -> Result<Record, ReadError> {
        let line = LISTED_BYTES as u64;
        if !bytes.is_multiple_of(line) || bytes / line > BLOBS_MAX as u64 {
            return Err(ReadError::Malformed(
                "the blob list is truncated or has more than 4,194,304 entries",
            ));
        }
        let (mut here, mut earlier) = (Vec::new(), Vec::new());
        let mut last: Option<Digest> = None;
        for _ in 0..bytes / line {
            let mut listed = [0; LISTED_BYTES];
            self.read(&mut listed)?;
            let mut digest = [0; 32];
            digest.copy_from_slice(&listed[..32]);
            if last.is_some_and(|last| last >= digest) {
                return Err(ReadError::Malformed("the blob list is not sorted"));
            }
            last = Some(digest);
            match listed[32] {
                1 => here.push(digest),
                0 => earlier.push(digest),
                _ => return Err(ReadError::Malformed("the blob list has an invalid flag")),
            }
        }
        if !earlier.is_empty() && self.header.base.is_none() {
            return Err(ReadError::Malformed("a full backup lists blobs that it does not contain"));
        }
        self.missing = here.iter().copied().collect();
        Ok(Record::Listing { here, earlier })
    }

    fn keys(&mut self, bytes: u64) -> Result<Record, ReadError> {
        if bytes > KEYS_BYTES_MAX {
            return Err(ReadError::Malformed("the keys exceed 64 KiB"));
        }
        let mut content = Zeroizing::new(vec![0; usize::try_from(bytes).unwrap_or(0)]);
        self.read(&mut content)?;
        parse_keys(&content)
            .map(Record::Keys)
            .ok_or(ReadError::Malformed("the key record is invalid"))
    }

    fn blob(&mut self, bytes: u64) -> Result<Record, ReadError> {
        let Some(bytes) = bytes.checked_sub(32) else {
            return Err(ReadError::Malformed("a blob is too short"));
        };
        let mut digest = [0; 32];
        self.read(&mut digest)?;
        if !self.missing.remove(&digest) {
            return Err(ReadError::Malformed("a blob is unlisted or duplicated"));
        }
        (self.left, self.blob) = (bytes, Some((digest, Sha256::new())));
        Ok(Record::Blob { digest, bytes })
    }

    fn lost(&mut self, bytes: u64) -> Result<Record, ReadError> {
        let mut digest = [0; 32];
        if bytes != digest.len() as u64 {
            return Err(ReadError::Malformed("the record of a lost blob has the wrong size"));
        }

        self.read(&mut digest)?;
        if !self.missing.remove(&digest) {
            return Err(ReadError::Malformed("a blob is unlisted or duplicated"));
        }
        Ok(Record::Lost(digest))
    }

    fn end(&mut self, bytes: u64) -> Result<(), ReadError> {
        let mut content = [0; END_BYTES as usize];
        if bytes != END_BYTES {
            return Err(ReadError::Malformed("the end record has the wrong size"));
        }
        self.input.read(&mut content)?;
        let (count, hash) = content.split_at(8);
        let expected: [u8; 32] = self.hash.clone().finalize();
        if count != self.records_count.to_be_bytes() || hash != expected {
            return Err(ReadError::Malformed("the record count or checksum is wrong"));
        }
        if !self.missing.is_empty() {
            return Err(ReadError::Malformed("a listed blob is missing"));
        }
        if !self.input.is_at_end() {
            return Err(ReadError::Malformed("data follows the end record"));
        }
        self.ended = true;
        Ok(())
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<(), ReadError> {
        self.input.read(buffer)?;
        self.hash.update(&*buffer);
        Ok(())
    }
}

type Keys = Vec<(String, Zeroizing<Vec<u8>>)>;

fn parse_keys(mut content: &[u8]) -> Option<Keys> {
    let mut keys = Vec::new();
    while let Some((&name_bytes, rest)) = content.split_first() {
        let (name, rest) = rest.split_at_checked(name_bytes as usize)?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (key, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        let name = std::str::from_utf8(name).ok()?.to_owned();
        keys.push((name, Zeroizing::new(key.to_vec())));
        content = rest;
    }
    Some(keys)
}
