//! The plaintext header, which identifies a backup without the passphrase.
//!
//! The layout is `KEDGEBAK`, the format as `u32`, the header length as `u32` (both little-endian),
//! and the header as JSON. Every encrypted chunk authenticates all of these bytes, so no chunk can
//! be decrypted if the header is modified.

use std::fmt;
use std::io::{self, Read};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::limits::{HEADER_BYTES_MAX, KDF_LANES_MAX, KDF_MEMORY_KIB_MAX, KDF_PASSES_MAX};
use crate::reader::ReadError;

const MAGIC: &[u8; 8] = b"KEDGEBAK";

/// The format this version writes, and the newest it reads.
pub const FORMAT: u32 = 1;

/// A backup's random, unique ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackupId(pub [u8; 16]);

impl fmt::Display for BackupId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for BackupId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

impl FromStr for BackupId {
    type Err = hex::FromHexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes)?;
        Ok(Self(bytes))
    }
}

/// Parameters for deriving the key from the passphrase with Argon2id, version 0x13 (RFC 9106).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cost {
    /// Memory in KiB.
    pub memory_kib: u32,
    /// Number of passes over the memory.
    pub passes: u32,
    pub lanes: u32,
}

impl Cost {
    /// RFC 9106, section 4, the second recommended option: 64 MiB.
    pub const STANDARD: Self = Self { memory_kib: 64 * 1024, passes: 3, lanes: 4 };
}

/// Backup metadata, readable without the passphrase.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    pub backup: BackupId,
    /// The base backup; `None` for a full backup.
    pub base: Option<BackupId>,
    pub cluster: [u8; 16],
    /// The last log index in the backup.
    pub index: u64,
    /// Creation time in milliseconds since 1970.
    pub created_ms: i64,
    /// Version of kedge that created the backup.
    pub version: String,
    pub(crate) cost: Cost,
    pub(crate) salt: [u8; 16],
    pub(crate) nonce: [u8; 15],
    /// Distinguishes a wrong passphrase from a corrupt file.
    pub(crate) key_check: [u8; 16],
}

/// The header's JSON form.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderJson {
    backup: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    base: Option<String>,
    cluster: String,
    index: u64,
    created_ms: i64,
    version: String,
    kdf: String,
    cost: Cost,
    salt: String,
    cipher: String,
    nonce: String,
    key_check: String,
}

const KDF: &str = "argon2id";
const CIPHER: &str = "xchacha20poly1305-stream";

impl Header {
    /// Encodes the bytes at the start of the file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let written = HeaderJson {
            backup: self.backup.to_string(),
            base: self.base.map(|base| base.to_string()),
            cluster: hex::encode(self.cluster),
            index: self.index,
            created_ms: self.created_ms,
            version: self.version.clone(),
            kdf: KDF.to_owned(),
            cost: self.cost,
            salt: hex::encode(self.salt),
            cipher: CIPHER.to_owned(),
            nonce: hex::encode(self.nonce),
            key_check: hex::encode(self.key_check),
        };
        let json = serde_json::to_vec(&written).expect("texts and numbers are JSON");
        let length = u32::try_from(json.len()).expect("a dozen short fields");
        [&MAGIC[..], &FORMAT.to_le_bytes(), &length.to_le_bytes(), &json].concat()
    }

    /// Reads a header and returns it with its raw bytes.
    pub(crate) fn read(input: &mut dyn Read) -> Result<(Self, Vec<u8>), ReadError> {
        let mut start = [0; 16];
        fill(input, &mut start, ReadError::NotABackup)?;
        let [magic, rest] = [&start[..8], &start[8..]];
        if magic != MAGIC {
            return Err(ReadError::NotABackup);
        }
        let number =
            |at: usize| u32::from_le_bytes([rest[at], rest[at + 1], rest[at + 2], rest[at + 3]]);
        let format = number(0);
        if format > FORMAT {
            return Err(ReadError::NewerFormat { found: format, known: FORMAT });
        }
        let length = number(4) as usize;
        if format == 0 || length > HEADER_BYTES_MAX {
            return Err(ReadError::Header(
                "the format number is invalid, or the header is longer than 16 KiB".to_owned(),
            ));
        }
        let mut json = vec![0; length];
        fill(input, &mut json, ReadError::Cut)?;
        let written: HeaderJson =
            serde_json::from_slice(&json).map_err(|error| ReadError::Header(error.to_string()))?;
        let header = written.check()?;
        Ok((header, [&start[..], &json].concat()))
    }
}

impl HeaderJson {
    fn check(self) -> Result<Header, ReadError> {
        if self.kdf != KDF || self.cipher != CIPHER {
            return Err(ReadError::Header("unknown KDF or cipher".to_owned()));
        }
        let Cost { memory_kib, passes, lanes } = self.cost;
        let cheap = (1..=KDF_LANES_MAX).contains(&lanes)
            && (8 * lanes..=KDF_MEMORY_KIB_MAX).contains(&memory_kib)
            && (1..=KDF_PASSES_MAX).contains(&passes);
        if !cheap {
            return Err(ReadError::Header(
                "key derivation cost is out of range (limits: 256 MiB, 16 passes, 16 lanes)"
                    .to_owned(),
            ));
        }
        Ok(Header {
            backup: BackupId(fixed(&self.backup)?),
            base: self.base.as_deref().map(fixed).transpose()?.map(BackupId),
            cluster: fixed(&self.cluster)?,
            index: self.index,
            created_ms: self.created_ms,
            version: self.version,
            cost: self.cost,
            salt: fixed(&self.salt)?,
            nonce: fixed(&self.nonce)?,
            key_check: fixed(&self.key_check)?,
        })
    }
}

fn fixed<const N: usize>(text: &str) -> Result<[u8; N], ReadError> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes)
        .map_err(|_| ReadError::Header(format!("a field must have {} hex digits", 2 * N)))?;
    Ok(bytes)
}

fn fill(input: &mut dyn Read, buffer: &mut [u8], ended: ReadError) -> Result<(), ReadError> {
    match input.read_exact(buffer) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(ended),
        Err(error) => Err(ReadError::Input(error)),
    }
}
