//! Loads signed classifier files.
//!
//! A classifier determines a binary's name and therefore its vulnerabilities, so a classifier file
//! is effectively code. It is accepted only with a detached Ed25519 signature (RFC 8032) by a key
//! that the operator has configured.
//!
//! ```text
//! openssl genpkey -algorithm ed25519 -out key.pem
//! openssl pkey -in key.pem -pubout                       # the middle line is the public key
//! openssl pkeyutl -sign -rawin -inkey key.pem -in my.toml | base64 -w0 > my.toml.sig
//! ```

use crate::limits::CLASSIFIER_FILE_BYTES_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_catalogers::binary::{ClassifierError, UserClassifiers};
use ring::signature::{ED25519, UnparsedPublicKey};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// The prefix of an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410, section 4).
const KEY_INFO: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0];

const KEY_BYTES: usize = 32;
const SIGNATURE_BYTES: usize = 64;

/// Size of a signature file: 64 bytes in base64, plus a margin.
const SIGNATURE_FILE_BYTES_MAX: u64 = 1024;

/// The public key that verifies classifier files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SigningKey([u8; KEY_BYTES]);

/// An error loading a signed classifier file.
#[derive(Debug, thiserror::Error)]
pub enum SignedError {
    #[error(
        "invalid Ed25519 public key: expected 32 bytes in base64, or the middle line of a PEM \
         file"
    )]
    Key,
    #[error("{path}: {source}")]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{0} is not signed by the configured key")]
    Signature(PathBuf),
    #[error("{path}: {source}")]
    Classifiers {
        path: PathBuf,
        #[source]
        source: ClassifierError,
    },
}

impl FromStr for SigningKey {
    type Err = SignedError;

    fn from_str(text: &str) -> Result<Self, SignedError> {
        let bytes = STANDARD.decode(text.trim()).map_err(|_| SignedError::Key)?;
        let key = bytes.strip_prefix(&KEY_INFO).unwrap_or(&bytes);
        key.try_into().map(Self).map_err(|_| SignedError::Key)
    }
}

/// Reads a classifier file and verifies its signature, which is at the same path with `.sig`
/// appended. The content is parsed only after verification. Blocks.
pub fn signed_classifiers(path: &Path, key: &SigningKey) -> Result<UserClassifiers, SignedError> {
    let mut signature_path = path.as_os_str().to_owned();
    signature_path.push(".sig");
    let signature_path = PathBuf::from(signature_path);
    let bytes = read(path, CLASSIFIER_FILE_BYTES_MAX)?;
    let signature = read(&signature_path, SIGNATURE_FILE_BYTES_MAX)?;
    let signature = match signature.len() {
        SIGNATURE_BYTES => signature,
        _ => STANDARD.decode(signature.trim_ascii()).unwrap_or_default(),
    };
    let verified = UnparsedPublicKey::new(&ED25519, key.0).verify(&bytes, &signature);
    verified.map_err(|_| SignedError::Signature(path.to_owned()))?;
    let malformed = |source| SignedError::Classifiers { path: path.to_owned(), source };
    UserClassifiers::parse(&bytes).map_err(malformed)
}

fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, SignedError> {
    let failed = |source| SignedError::File { path: path.to_owned(), source };
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(failed)?;
    file.take(bytes_max + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > bytes_max {
        return Err(failed(io::Error::other(format!("file is larger than {bytes_max} bytes"))));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};
    use std::fs;

    const FILE: &str = r#"
format = 1
[[classifier]]
name = "acmed"
files = ["acmed"]
versions = ['acmed (?P<version>[0-9.]+)']
package = "acmed"
purl = "pkg:generic/acmed"
"#;

    #[test]
    fn only_files_signed_by_the_configured_key_are_read() {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let raw = pair.public_key().as_ref();
        let key: SigningKey = STANDARD.encode(raw).parse().unwrap();
        let of_pem: SigningKey = STANDARD.encode([&KEY_INFO[..], raw].concat()).parse().unwrap();
        assert_eq!(key, of_pem);
        for bad in ["", "?", "AAAA", &STANDARD.encode([0; 44])] {
            assert!(bad.parse::<SigningKey>().is_err(), "{bad}");
        }
        let dir = tempfile::tempdir().unwrap();
        let (path, beside) = (dir.path().join("my.toml"), dir.path().join("my.toml.sig"));
        fs::write(&path, FILE).unwrap();
        let reported = |key: &SigningKey| signed_classifiers(&path, key).map_err(|e| e.to_string());
        assert!(reported(&key).unwrap_err().contains("my.toml.sig"));
        let signature = pair.sign(FILE.as_bytes());
        for form in
            [signature.as_ref().to_vec(), format!("{}\n", STANDARD.encode(signature)).into()]
        {
            fs::write(&beside, form).unwrap();
            let read = reported(&key).unwrap();
            assert_eq!(read.own(), ["acmed"]);
            assert!(read.all().names().count() > 50 && !read.version().is_empty());
        }
        let other = Ed25519KeyPair::from_seed_unchecked(&[8; 32]).unwrap();
        let other = SigningKey(other.public_key().as_ref().try_into().unwrap());
        assert!(reported(&other).unwrap_err().contains("is not signed by"));
        fs::write(&path, FILE.replace("acmed", "curl")).unwrap();
        assert!(reported(&key).unwrap_err().contains("is not signed by"));
        fs::write(&path, "format = 2").unwrap();
        fs::write(&beside, pair.sign(b"format = 2")).unwrap();
        assert!(reported(&key).unwrap_err().contains("unsupported format 2"));
    }
}
