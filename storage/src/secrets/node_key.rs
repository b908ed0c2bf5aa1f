//! The node key file and its check file.

use std::fmt;
use std::path::Path;

use kedge_sha256::Sha256;
use zeroize::Zeroizing;

use super::{
    AccountKey, KEY_BYTES, KeyId, Sealed, SealingKey, Secret, SecretError, WrappedKey, random_key,
};
use crate::files;
use crate::private_files::{self, PrivateFileError};

/// Suffix of the check file, which holds the key's ID.
const CHECK_SUFFIX: &str = ".check";

/// One-step key derivation with SHA-256 (NIST SP 800-56C rev. 2, section 4.1). The input is
/// uniformly random, so no randomness extraction step is needed.
fn export_key(shared: &Secret) -> SealingKey {
    let mut hasher = Sha256::new();
    hasher.update(1_u32.to_be_bytes());
    hasher.update(shared.expose());
    hasher.update(b"kedge node key export 1");
    let bytes = Zeroizing::new(hasher.finalize());
    SealingKey::new(bytes, NodeKey::EXPORT_PURPOSE)
}

/// This node's key, stored in a file that only its owner can read.
pub struct NodeKey(SealingKey);

impl fmt::Debug for NodeKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "NodeKey({})", self.0.id)
    }
}

impl NodeKey {
    const PURPOSE: &'static [u8] = b"kedge account key";
    const CLUSTER_PURPOSE: &'static [u8] = b"kedge cluster secret";
    const EXPORT_PURPOSE: &'static [u8] = b"kedge node key";

    /// See [`AccountKey::derive`].
    #[must_use]
    pub fn derive(&self, purpose: &str) -> Zeroizing<[u8; KEY_BYTES]> {
        self.0.derive(purpose)
    }

    /// Reads the key. Fails if it is missing, has the wrong size or cannot be made private.
    pub fn open(path: &Path) -> Result<Self, SecretError> {
        let exposed = |mode| SecretError::Exposed { path: path.to_owned(), mode };
        let secret = match private_files::read(path, KEY_BYTES as u64) {
            Ok(Some(secret)) => secret,
            Ok(None) => return Err(SecretError::MissingKey { path: path.to_owned() }),
            Err(PrivateFileError::Exposed { mode, .. }) => return Err(exposed(mode)),
            Err(PrivateFileError::TooLarge { path, .. }) => {
                return Err(SecretError::MalformedKey { path });
            }
            Err(PrivateFileError::Io { path, source, .. }) => {
                let operation = "cannot read node key";
                return Err(SecretError::Io { operation, path, source });
            }
        };
        let Ok(bytes) = <[u8; KEY_BYTES]>::try_from(secret.expose()) else {
            return Err(SecretError::MalformedKey { path: path.to_owned() });
        };
        let key = Self(SealingKey::new(Zeroizing::new(bytes), Self::PURPOSE));
        let check = files::with_suffix(path, CHECK_SUFFIX);
        let expected = files::read_small(&check).ok().flatten();
        match expected.as_deref().map(str::trim) {
            Some(expected) if expected != key.id().to_string() => Err(SecretError::DamagedKey {
                path: path.to_owned(),
                check,
                found: key.id(),
                expected: expected.to_owned(),
            }),
            Some(_) | None => Ok(key),
        }
    }

    /// Writes the key's ID to the check file, so that later reads detect corruption. Call only for
    /// a key that has been verified as correct.
    pub fn write_check(&self, path: &Path) -> Result<(), SecretError> {
        let check = files::with_suffix(path, CHECK_SUFFIX);
        let text = format!("{}\n", self.id());
        if files::read_small(&check).ok().flatten().is_some_and(|known| known == text) {
            return Ok(());
        }
        files::replace_durably(&check, text.as_bytes(), 0o600).map_err(|source| SecretError::Io {
            operation: "cannot write",
            path: check,
            source,
        })
    }

    /// Reads the key, or creates one if it is missing. The caller holds the data directory's lock,
    /// so two processes cannot create different keys.
    pub fn open_or_create(path: &Path) -> Result<Self, SecretError> {
        match Self::open(path) {
            Err(SecretError::MissingKey { .. }) => Self::create(path),
            other => other,
        }
    }

    /// Writes a new random key, replacing any existing key. Used at first start and for rotation
    /// (see [`rewrap`](super::rewrap)).
    pub fn create(path: &Path) -> Result<Self, SecretError> {
        Self::store(path, random_key()?)
    }

    fn store(path: &Path, bytes: Zeroizing<[u8; KEY_BYTES]>) -> Result<Self, SecretError> {
        let io = |source| SecretError::Io {
            operation: "cannot write node key",
            path: path.to_owned(),
            source,
        };
        // The previous key's ID must be removed before the new key appears.
        files::remove_if_present(&files::with_suffix(path, CHECK_SUFFIX)).map_err(io)?;
        files::replace_durably(path, &bytes[..], 0o600).map_err(io)?;
        let key = Self(SealingKey::new(bytes, Self::PURPOSE));
        key.write_check(path)?;
        Ok(key)
    }

    /// Encrypts a small cluster secret, such as the CA's private key. `aad` identifies the secret
    /// and is required to decrypt it. Fails if it exceeds `SECRET_BYTES_MAX` or no randomness is
    /// available.
    pub fn seal(&self, aad: &[u8], plaintext: &[u8]) -> Result<Sealed, SecretError> {
        self.for_purpose(Self::CLUSTER_PURPOSE).seal(aad, plaintext)
    }

    /// Decrypts the output of [`NodeKey::seal`]. Fails on a different key or `aad`, modified or
    /// truncated bytes, or a newer version.
    pub fn open_sealed(&self, aad: &[u8], sealed: &Sealed) -> Result<Secret, SecretError> {
        self.for_purpose(Self::CLUSTER_PURPOSE).open(aad, sealed)
    }

    /// Returns this key for another purpose. Values encrypted for one purpose cannot be decrypted
    /// for another.
    fn for_purpose(&self, purpose: &'static [u8]) -> SealingKey {
        SealingKey { bytes: self.0.bytes.clone(), id: self.0.id, purpose }
    }

    /// Encrypts this key under `shared`, a secret with at least 128 random bits. `aad` identifies
    /// the recipient. This is how a joining node receives the cluster's key.
    pub fn export(&self, shared: &Secret, aad: &[u8]) -> Result<Sealed, SecretError> {
        export_key(shared).seal(aad, &self.0.bytes[..])
    }

    /// Decrypts the output of [`NodeKey::export`] and stores it as this node's key, replacing the
    /// file. Fails on a different secret or `aad`, modified or truncated bytes, a newer version or
    /// an I/O error.
    pub fn import(
        path: &Path,
        shared: &Secret,
        aad: &[u8],
        sealed: &Sealed,
    ) -> Result<Self, SecretError> {
        let secret = export_key(shared).open(aad, sealed)?;
        let bytes = secret.expose().try_into().map_err(|_| SecretError::Truncated)?;
        Self::store(path, Zeroizing::new(bytes))
    }

    #[must_use]
    pub fn id(&self) -> KeyId {
        self.0.id
    }

    /// Wraps an account key. `aad` identifies the account.
    pub fn wrap(&self, aad: &[u8], key: &AccountKey) -> Result<WrappedKey, SecretError> {
        self.0.seal(aad, &key.0.bytes[..]).map(WrappedKey)
    }

    /// Unwraps an account key. Fails on a different node key or account, modified bytes or a newer
    /// version.
    pub fn unwrap(&self, aad: &[u8], wrapped: &WrappedKey) -> Result<AccountKey, SecretError> {
        let secret = self.0.open(aad, &wrapped.0)?;
        let exposed = secret.expose().try_into().map_err(|_| SecretError::Truncated)?;
        Ok(AccountKey(SealingKey::new(Zeroizing::new(exposed), AccountKey::PURPOSE)))
    }
}
