//! Encrypts account secrets before they enter the state, and decrypts them only where they are
//! used.

use kedge_fetch::bundle::KeyError;
use kedge_model::tokens::AccountName;
use kedge_storage::codec::{self, CodecError, Stored};
use kedge_storage::secrets::{self, AccountKey, NodeKey, Sealed, Secret, SecretError, WrappedKey};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;

pub use kedge_fetch::bundle::SigningKey;

/// Why a secret could not be encrypted or decrypted. Never contains the secret.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// The key or the ciphertext is invalid.
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error(transparent)]
    Signing(#[from] KeyError),
}

#[derive(Serialize, Deserialize)]
struct StoredKey(WrappedKey);

impl Stored for StoredKey {
    const VERSION: u8 = 1;
    const NAME: &'static str = "account key";
}

#[derive(Serialize, Deserialize)]
struct StoredSecret(Sealed);

impl Stored for StoredSecret {
    const VERSION: u8 = 1;
    const NAME: &'static str = "sealed secret";
}

/// Encrypts and decrypts with the node's key. Cheap to clone.
#[derive(Clone)]
pub struct Vault {
    key: Arc<NodeKey>,
}

fn key_place(account: &AccountName) -> Vec<u8> {
    format!("account-key\0{account}").into_bytes()
}

impl Vault {
    #[must_use]
    pub fn new(key: NodeKey) -> Self {
        Self { key: Arc::new(key) }
    }

    /// Derives secret bytes from the node's key. They are the same on all nodes.
    #[must_use]
    pub fn derive(&self, purpose: &str) -> Secret {
        Secret::new(self.key.derive(purpose).to_vec())
    }

    /// Generates a data key for an account, wrapped so that it can be stored and replicated.
    pub fn new_account_key(&self, account: &AccountName) -> Result<Vec<u8>, VaultError> {
        let wrapped = self.key.wrap(&key_place(account), &AccountKey::generate()?)?;
        Ok(codec::encode(&StoredKey(wrapped))?)
    }

    /// Verifies that the node's key can unwrap this account's key.
    pub fn check(&self, account: &AccountName, wrapped: &[u8]) -> Result<(), VaultError> {
        self.account_key(account, wrapped).map(drop)
    }

    /// Writes the check file that identifies this key. Call it only after the key has been
    /// verified.
    pub fn write_check(&self, path: &Path) -> Result<(), VaultError> {
        Ok(self.key.write_check(path)?)
    }

    fn account_key(&self, account: &AccountName, wrapped: &[u8]) -> Result<AccountKey, VaultError> {
        let stored = codec::decode::<StoredKey>(wrapped)?;
        Ok(self.key.unwrap(&key_place(account), &stored.0)?)
    }

    /// Derives a signing key from an account's key. It is the same on all nodes and after a
    /// restore.
    pub fn signing_key(
        &self,
        account: &AccountName,
        wrapped: &[u8],
        purpose: &str,
    ) -> Result<SigningKey, VaultError> {
        Ok(SigningKey::from_seed(&self.account_key(account, wrapped)?.derive(purpose))?)
    }

    /// Encrypts a secret, bound to the context `place` (such as `registry\0h.io/team`). Fails if
    /// the key cannot be unwrapped or the secret is too long.
    pub fn seal(
        &self,
        account: &AccountName,
        wrapped: &[u8],
        place: &str,
        plaintext: &[u8],
    ) -> Result<Vec<u8>, VaultError> {
        let key = self.account_key(account, wrapped)?;
        let sealed = secrets::seal(&key, place.as_bytes(), plaintext)?;
        Ok(codec::encode(&StoredSecret(sealed))?)
    }

    /// Decrypts the output of [`Vault::seal`]. Fails if it was modified or belongs to another
    /// context or account.
    pub fn open(
        &self,
        account: &AccountName,
        wrapped: &[u8],
        place: &str,
        sealed: &[u8],
    ) -> Result<Secret, VaultError> {
        let key = self.account_key(account, wrapped)?;
        let stored = codec::decode::<StoredSecret>(sealed)?;
        Ok(secrets::open(&key, place.as_bytes(), &stored.0)?)
    }
}

/// Returns the encryption context for a registry's password.
#[must_use]
pub fn registry_place(registry: &str) -> String {
    format!("registry\0{registry}")
}

/// Returns the encryption context for a registry's short-lived token.
#[must_use]
pub fn pass_place(registry: &str) -> String {
    format!("registry pass\0{registry}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_opens_only_for_its_account_and_place() {
        let dir = tempfile::tempdir().unwrap();
        let vault = Vault::new(NodeKey::create(&dir.path().join("node.key")).unwrap());
        let (a, b) = (AccountName::from("a"), AccountName::from("b"));
        let (key_a, key_b) =
            (vault.new_account_key(&a).unwrap(), vault.new_account_key(&b).unwrap());
        let sealed = vault.seal(&a, &key_a, "registry\0h.io", b"hunter2").unwrap();
        assert!(!sealed.windows(7).any(|window| window == b"hunter2"));
        let opened = vault.open(&a, &key_a, "registry\0h.io", &sealed).unwrap();
        assert_eq!(opened.expose(), b"hunter2");
        assert!(vault.open(&a, &key_a, "registry\0evil.io", &sealed).is_err());
        assert!(vault.open(&b, &key_b, "registry\0h.io", &sealed).is_err());
        assert!(
            vault.open(&a, &key_b, "registry\0h.io", &sealed).is_err(),
            "another account's key"
        );
    }
}
