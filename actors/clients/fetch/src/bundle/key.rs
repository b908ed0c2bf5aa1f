//! Ed25519 keys for bundles, stored as PEM files that are compatible with `openssl genpkey
//! -algorithm ed25519`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kedge_sha256::Sha256;
use ring::rand::SystemRandom;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{PrivatePkcs8KeyDer, SubjectPublicKeyInfoDer};
use zeroize::Zeroizing;

/// Length of a key ID.
pub(super) const ID_BYTES: usize = 8;

/// Prefix of every signed message, so that a signature cannot be reused for another purpose.
const CONTEXT: &[u8] = b"kedge feed bundle 1\0";

/// The bytes that precede the 32-byte Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410 §4).
const SPKI: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// An error while parsing or generating a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The input has no PEM block with this label.
    #[error("no '{0}' PEM block found")]
    Pem(&'static str),
    #[error("not an Ed25519 key")]
    Kind,
    #[error("failed to generate a key: the system random number generator is unavailable")]
    Random,
}

/// The key that signs bundles.
pub struct SigningKey(Ed25519KeyPair);

impl SigningKey {
    /// Parses a PKCS#8 `PRIVATE KEY` block, which must contain an Ed25519 key.
    pub fn from_pem(pem: &[u8]) -> Result<Self, KeyError> {
        let der = PrivatePkcs8KeyDer::from_pem_slice(pem);
        let der = der.map_err(|_| KeyError::Pem("PRIVATE KEY"))?;
        // OpenSSL omits the public key, so the pair cannot be checked for consistency.
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der.secret_pkcs8_der());
        pair.map(Self).map_err(|_| KeyError::Kind)
    }

    /// Generates a key and returns it with its PEM encoding.
    pub fn generate() -> Result<(Self, Zeroizing<String>), KeyError> {
        let der = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new());
        let der = der.map_err(|_| KeyError::Random)?;
        let text = Zeroizing::new(pem("PRIVATE KEY", der.as_ref()));
        Ok((Self::from_pem(text.as_bytes())?, text))
    }

    /// Derives the key from a private seed (RFC 8032, section 5.1.5).
    pub fn from_seed(seed: &[u8; 32]) -> Result<Self, KeyError> {
        Ed25519KeyPair::from_seed_unchecked(seed).map(Self).map_err(|_| KeyError::Kind)
    }

    #[must_use]
    pub fn public(&self) -> PublicKey {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(self.0.public_key().as_ref());
        PublicKey(bytes)
    }

    /// Signs a text file so that users can verify it with `openssl pkeyutl -verify -rawin`. The
    /// signature is never valid for a bundle manifest.
    #[must_use]
    pub fn sign_text(&self, text: &str) -> Vec<u8> {
        self.0.sign(text.as_bytes()).as_ref().to_vec()
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.0.sign(&[CONTEXT, message].concat()).as_ref().to_vec()
    }
}

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SigningKey({})", self.public().id())
    }
}

/// A key that verifies bundles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// Parses every `PUBLIC KEY` block in a file. During key rotation, the file has two blocks.
    /// Fails if there is no block or if a key is not Ed25519.
    pub fn all_from_pem(pem: &[u8]) -> Result<Vec<Self>, KeyError> {
        let mut keys = Vec::new();
        for der in SubjectPublicKeyInfoDer::pem_slice_iter(pem) {
            let der = der.map_err(|_| KeyError::Pem("PUBLIC KEY"))?;
            let key = der.as_ref().strip_prefix(&SPKI).and_then(|key| key.try_into().ok());
            keys.push(Self(key.ok_or(KeyError::Kind)?));
        }
        if keys.is_empty() { Err(KeyError::Pem("PUBLIC KEY")) } else { Ok(keys) }
    }

    #[must_use]
    pub fn to_pem(&self) -> String {
        pem("PUBLIC KEY", &[SPKI.as_slice(), &self.0].concat())
    }

    /// Returns the key ID: the first 16 hex digits of the key's SHA-256.
    #[must_use]
    pub fn id(&self) -> String {
        hex::encode(self.id_bytes())
    }

    /// Returns true if `signature` is the result of [`SigningKey::sign_text`] for `text`.
    #[must_use]
    pub fn verifies_text(&self, text: &str, signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.0).verify(text.as_bytes(), signature).is_ok()
    }

    pub(super) fn id_bytes(&self) -> [u8; ID_BYTES] {
        let digest: [u8; 32] = Sha256::digest(self.0);
        std::array::from_fn(|index| digest[index])
    }

    pub(super) fn is_signature(&self, message: &[u8], signature: &[u8]) -> bool {
        let key = UnparsedPublicKey::new(&ED25519, &self.0);
        key.verify(&[CONTEXT, message].concat(), signature).is_ok()
    }
}

/// Encodes short DER data as a PEM block (RFC 7468).
fn pem(label: &str, der: &[u8]) -> String {
    let text = Zeroizing::new(STANDARD.encode(der));
    let mut out = format!("-----BEGIN {label}-----\n");
    for line in text.as_bytes().chunks(64) {
        out.extend(line.iter().map(|byte| char::from(*byte)));
        out.push('\n');
    }
    out + "-----END " + label + "-----\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 8410 §10.3 and §10.1.
    const PRIVATE: &str = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
        -----END PRIVATE KEY-----\n";
    const PUBLIC: &str = "-----BEGIN PUBLIC KEY-----\n\
        MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n\
        -----END PUBLIC KEY-----\n";

    #[test]
    fn keys_of_openssl_and_our_own() {
        let key = SigningKey::from_pem(PRIVATE.as_bytes()).unwrap();
        assert_eq!(key.public().to_pem(), PUBLIC);
        assert_eq!(PublicKey::all_from_pem(PUBLIC.as_bytes()), Ok(vec![key.public()]));
        let (new, text) = SigningKey::generate().unwrap();
        assert_eq!(SigningKey::from_pem(text.as_bytes()).unwrap().public(), new.public());
        let both = [PUBLIC.to_owned(), new.public().to_pem()].concat();
        assert_eq!(PublicKey::all_from_pem(both.as_bytes()).unwrap().len(), 2);
    }

    #[test]
    fn rejects_invalid_keys() {
        assert_eq!(SigningKey::from_pem(b"x").unwrap_err(), KeyError::Pem("PRIVATE KEY"));
        assert_eq!(
            SigningKey::from_pem(PUBLIC.as_bytes()).unwrap_err(),
            KeyError::Pem("PRIVATE KEY")
        );
        assert!(PublicKey::all_from_pem(PRIVATE.as_bytes()).is_err());
        // An X25519 key.
        let other = PUBLIC.replace("MCowBQYDK2Vw", "MCowBQYDK2Vu");
        assert_eq!(PublicKey::all_from_pem(other.as_bytes()), Err(KeyError::Kind));
    }

    #[test]
    fn a_signature_is_valid_for_one_message_and_one_key() {
        let (key, _) = SigningKey::generate().unwrap();
        let signature = key.sign(b"one");
        assert!(key.public().is_signature(b"one", &signature));
        assert!(!key.public().is_signature(b"two", &signature));
        let (other, _) = SigningKey::generate().unwrap();
        assert!(!other.public().is_signature(b"one", &signature));
    }
}
