//! Envelope encryption for secrets that must never be readable in a store, log or backup, such as
//! registry passwords and tokens and the keys of notification endpoints. To *seal* is to encrypt
//! and authenticate; to *open* is the reverse.
//!
//! A [`NodeKey`] is stored in its own file, outside all replicated or backed-up data. Every account
//! has an [`AccountKey`], which is stored wrapped by the node key and encrypts the account's
//! secrets. Rotating the node key therefore rewraps one small key per account, and deleting an
//! account's key makes every copy of its secrets unreadable.
//!
//! The cipher is XChaCha20-Poly1305 with a random 24-byte nonce for each encryption. Associated
//! data binds a value to its context (account, registry), so it cannot be decrypted elsewhere.
//!
//! Nothing here logs, and no error contains a secret.

use std::fmt;
use std::io;
use std::path::PathBuf;

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{Key, XChaCha20Poly1305, XNonce};
use kedge_sha256::Sha256;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::limits::SECRET_BYTES_MAX;
use crate::private_files::EXPOSED_FIX;

mod node_key;

pub use node_key::NodeKey;

/// XChaCha20-Poly1305.
const VERSION: u8 = 1;
const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;
/// Recovery hint for an unusable node key.
pub const WAY_OUT: &str = "copy the key from another node of the cluster (all nodes have the same key) or from your \
     secure copy";

#[derive(Debug, Error)]
pub enum SecretError {
    /// The value was encrypted with a different key.
    #[error("value is encrypted with key {found}, but this is key {expected}")]
    OtherKey { expected: KeyId, found: KeyId },
    /// The value was modified or belongs to another context.
    #[error("cannot decrypt value: it was modified or moved from another record")]
    Rejected,
    /// The bytes are too short to be an encrypted value.
    #[error("encrypted value is truncated")]
    Truncated,
    /// A newer version of kedge encrypted the value.
    #[error("value is encrypted with version {found}, but this binary supports up to {known}")]
    NewerVersion { found: u8, known: u8 },
    /// The secret is over [`SECRET_BYTES_MAX`].
    #[error("secret is too large: {bytes} bytes (limit: {limit})")]
    TooLarge { bytes: usize, limit: usize },
    #[error("failed to get random bytes: {0}")]
    Random(getrandom::Error),
    #[error("node key {path} is missing; {WAY_OUT}")]
    MissingKey { path: PathBuf },
    /// Users other than the owner can access the node key.
    #[error("node key {path} has mode {mode:04o} and is accessible to other users; {EXPOSED_FIX}")]
    Exposed { path: PathBuf, mode: u32 },
    #[error("node key {path} must have {KEY_BYTES} bytes; {WAY_OUT}")]
    MalformedKey { path: PathBuf },
    /// The key differs from the key that was written.
    #[error(
        "node key {path} is damaged: its ID is {found}, but {check} records {expected}; \
         {WAY_OUT} (if the key is correct, delete the check file)"
    )]
    DamagedKey {
        path: PathBuf,
        /// The check file next to the key.
        check: PathBuf,
        /// ID of the key in the file.
        found: KeyId,
        /// ID of the key that was written.
        expected: String,
    },
    #[error("{operation} {path}: {source}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// A secret in memory. It is zeroed on drop and never printed. It cannot be serialized:
///
/// ```compile_fail
/// fn needs_serialize<T: serde::Serialize>(_: T) {}
/// needs_serialize(kedge_storage::secrets::Secret::from("password".to_owned()));
/// ```
#[derive(Clone)]
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Returns the bytes. Avoid unnecessary copies.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Returns the bytes as text; `None` if they are not UTF-8.
    #[must_use]
    pub fn expose_text(&self) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self::new(text.into_bytes())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[secret]")
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[secret]")
    }
}

/// Identifies a key without revealing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyId([u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&hex::encode(self.0))
    }
}

/// An encrypted value. Safe to store and replicate.
///
/// The layout of [`Sealed::to_bytes`] is: version (1 byte), key ID (8), nonce (24), ciphertext.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed {
    /// Version of the encryption scheme.
    pub version: u8,
    /// ID of the key that decrypts the value.
    pub key_id: KeyId,
    /// Random, never used twice.
    pub nonce: [u8; NONCE_BYTES],
    /// The encrypted bytes and their authentication tag.
    pub ciphertext: Vec<u8>,
}

impl fmt::Debug for Sealed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Sealed(key {}, {} bytes)", self.key_id, self.ciphertext.len())
    }
}

impl Sealed {
    /// Serializes the value to plain bytes.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [&[self.version][..], &self.key_id.0, &self.nonce, &self.ciphertext].concat()
    }

    /// Parses the output of `to_bytes`. Fails if it is truncated.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SecretError> {
        let (&version, rest) = bytes.split_first().ok_or(SecretError::Truncated)?;
        let (&key_id, rest) = rest.split_first_chunk().ok_or(SecretError::Truncated)?;
        let (&nonce, ciphertext) = rest.split_first_chunk().ok_or(SecretError::Truncated)?;
        Ok(Self { version, key_id: KeyId(key_id), nonce, ciphertext: ciphertext.to_vec() })
    }
}

/// An account key encrypted with a node key. Safe to store and replicate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey(Sealed);

impl WrappedKey {
    /// Returns the ID of the node key that unwraps this key.
    #[must_use]
    pub fn key_id(&self) -> KeyId {
        self.0.key_id
    }
}

/// A 32-byte encryption key, the common part of node and account keys.
struct SealingKey {
    bytes: Zeroizing<[u8; KEY_BYTES]>,
    id: KeyId,
    /// Domain separation, so that values of one kind of key are not accepted by another.
    purpose: &'static [u8],
}

impl SealingKey {
    fn derive(&self, purpose: &str) -> Zeroizing<[u8; KEY_BYTES]> {
        let mut hasher = Sha256::new();
        hasher.update(b"kedge derived key 1\0");
        hasher.update(purpose.as_bytes());
        hasher.update(b"\0");
        hasher.update(&self.bytes[..]);
        Zeroizing::new(hasher.finalize())
    }

    fn new(bytes: Zeroizing<[u8; KEY_BYTES]>, purpose: &'static [u8]) -> Self {
        let mut hasher = Sha256::new();
        hasher.update(b"kedge key id 1\0");
        hasher.update(&bytes[..]);
        let hash: [u8; 32] = hasher.finalize();
        let mut id = [0; 8];
        id.copy_from_slice(&hash[..8]);
        Self { bytes, id: KeyId(id), purpose }
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new(&Key::from(*self.bytes))
    }

    /// Builds the associated data from the purpose, the version and the caller's data.
    fn bound(&self, version: u8, aad: &[u8]) -> Vec<u8> {
        [self.purpose, &[0, version], aad].concat()
    }

    fn seal(&self, aad: &[u8], plaintext: &[u8]) -> Result<Sealed, SecretError> {
        if plaintext.len() > SECRET_BYTES_MAX {
            let (bytes, limit) = (plaintext.len(), SECRET_BYTES_MAX);
            return Err(SecretError::TooLarge { bytes, limit });
        }
        let mut nonce = [0; NONCE_BYTES];
        getrandom::fill(&mut nonce).map_err(SecretError::Random)?;
        let payload = Payload { msg: plaintext, aad: &self.bound(VERSION, aad) };
        let ciphertext = self
            .cipher()
            .encrypt(&XNonce::from(nonce), payload)
            .expect("far below the cipher's limit of 256 GiB");
        Ok(Sealed { version: VERSION, key_id: self.id, nonce, ciphertext })
    }

    fn open(&self, aad: &[u8], sealed: &Sealed) -> Result<Secret, SecretError> {
        if sealed.version > VERSION {
            return Err(SecretError::NewerVersion { found: sealed.version, known: VERSION });
        }
        if sealed.key_id != self.id {
            return Err(SecretError::OtherKey { expected: self.id, found: sealed.key_id });
        }
        if sealed.ciphertext.len() < TAG_BYTES {
            return Err(SecretError::Truncated);
        }
        let bytes = sealed.ciphertext.len() - TAG_BYTES;
        if bytes > SECRET_BYTES_MAX {
            return Err(SecretError::TooLarge { bytes, limit: SECRET_BYTES_MAX });
        }
        let aad = self.bound(sealed.version, aad);
        let payload = Payload { msg: &sealed.ciphertext, aad: &aad };
        self.cipher()
            .decrypt(&XNonce::from(sealed.nonce), payload)
            .map(Secret::new)
            .map_err(|_| SecretError::Rejected)
    }
}

fn random_key() -> Result<Zeroizing<[u8; KEY_BYTES]>, SecretError> {
    let mut bytes = Zeroizing::new([0; KEY_BYTES]);
    getrandom::fill(&mut bytes[..]).map_err(SecretError::Random)?;
    Ok(bytes)
}

/// An account's key. Only ever stored as a [`WrappedKey`].
pub struct AccountKey(SealingKey);

impl AccountKey {
    const PURPOSE: &'static [u8] = b"kedge secret";

    pub fn generate() -> Result<Self, SecretError> {
        Ok(Self(SealingKey::new(random_key()?, Self::PURPOSE)))
    }

    #[must_use]
    pub fn id(&self) -> KeyId {
        self.0.id
    }

    /// Derives 32 secret bytes for `purpose`. They reveal nothing about this key or other purposes.
    #[must_use]
    pub fn derive(&self, purpose: &str) -> Zeroizing<[u8; KEY_BYTES]> {
        self.0.derive(purpose)
    }
}

impl fmt::Debug for AccountKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "AccountKey({})", self.0.id)
    }
}

/// Encrypts an account's secret. `aad` identifies its context and is required to decrypt it. Fails
/// if the secret exceeds [`SECRET_BYTES_MAX`] or no randomness is available.
pub fn seal(key: &AccountKey, aad: &[u8], plaintext: &[u8]) -> Result<Sealed, SecretError> {
    key.0.seal(aad, plaintext)
}

/// Decrypts a secret. Fails on a different key or context, modified or truncated bytes, or a newer
/// version.
pub fn open(key: &AccountKey, aad: &[u8], sealed: &Sealed) -> Result<Secret, SecretError> {
    key.0.open(aad, sealed)
}

/// Rewraps an account key with a new node key. The account's secrets are unchanged. Fails like
/// [`NodeKey::unwrap`] with the old key.
pub fn rewrap(
    old: &NodeKey,
    new: &NodeKey,
    aad: &[u8],
    wrapped: &WrappedKey,
) -> Result<WrappedKey, SecretError> {
    new.wrap(aad, &old.unwrap(aad, wrapped)?)
}

#[cfg(test)]
mod tests;
