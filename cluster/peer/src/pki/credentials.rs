//! This node's key, certificate and trusted CAs, stored in the data directory.
//!
//! - `keys/peer.key`: the private key (PKCS #8, DER), readable only by its owner.
//! - `keys/peer.pem`: this node's certificate, the issuing CA, and then all other trusted CAs.
//!
//! The certificates share one file because they change together: a crash between two writes could
//! leave a certificate whose CA is not trusted.

use std::fmt;
use std::path::{Path, PathBuf};

use kedge_model::tokens::NodeId;
use kedge_storage::private_files::{self, PrivateFileError};
use kedge_storage::secrets::Secret;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use thiserror::Error;

use super::names::{self, CertificateInfo};
use super::{Authority, NodeKeyPair, PkiError};
use crate::identity::{ClusterId, Identity};
use crate::limits::{AUTHORITIES_TRUSTED_MAX, CERTIFICATE_BYTES_MAX};

const KEY_FILE: &str = "peer.key";
const CERTIFICATES_FILE: &str = "peer.pem";
const KEY_FILE_BYTES_MAX: u64 = 4 * 1024;
/// PEM is a third larger than DER, plus its header and footer lines.
const CERTIFICATES_FILE_BYTES_MAX: u64 =
    (CERTIFICATE_BYTES_MAX * 2 * (AUTHORITIES_TRUSTED_MAX + 2)) as u64;

#[derive(Debug, Error)]
pub enum CredentialsError {
    #[error("{what}: {source}")]
    Bad {
        what: &'static str,
        #[source]
        source: PkiError,
    },
    #[error("the certificate belongs to {found}, not {expected}")]
    OtherNode { expected: NodeId, found: NodeId },
    #[error("the certificate is not signed by its CA")]
    NotSigned,
    /// There is no CA, or there are too many.
    #[error("found {count} trusted CAs; expected between 1 and {limit}")]
    Authorities { count: usize, limit: usize },
    #[error("{path} is missing; this node cannot authenticate without it")]
    Missing { path: PathBuf },
    #[error("{path} is corrupt: {reason}")]
    Damaged { path: PathBuf, reason: String },
    /// A file's permissions are too open, or I/O failed.
    #[error(transparent)]
    File(#[from] PrivateFileError),
}

impl CredentialsError {
    /// Returns true if issuing new credentials would fix the error.
    fn is_damage(&self) -> bool {
        match self {
            Self::Bad { .. }
            | Self::NotSigned
            | Self::Authorities { .. }
            | Self::Missing { .. }
            | Self::Damaged { .. } => true,
            Self::OtherNode { .. } | Self::File(_) => false,
        }
    }
}

/// Returns the identity in a `keys` directory's certificate, or `None` if there is no certificate
/// signed by its CA.
#[must_use]
pub fn identity_in(keys: &Path) -> Option<Identity> {
    let path = keys.join(CERTIFICATES_FILE);
    let pem = private_files::read_open(&path, CERTIFICATES_FILE_BYTES_MAX).ok()??;
    let mut certificates = CertificateDer::pem_slice_iter(&pem);
    let (certificate, authority) = (certificates.next()?.ok()?, certificates.next()?.ok()?);
    check_signature(&certificate, &authority).ok()?;
    let facts = CertificateInfo::read(&certificate).ok()?;
    Some(Identity { cluster: facts.cluster, node: facts.node })
}

/// This node's key, certificate and trusted CAs. Invariant: the key matches the certificate, and
/// the certificate names this node and is signed by the first CA.
pub struct Credentials {
    identity: Identity,
    key: NodeKeyPair,
    certificate: Vec<u8>,
    /// The first CA is the issuer.
    trust: Vec<Vec<u8>>,
    facts: CertificateInfo,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Credentials")
            .field("identity", &self.identity)
            .field("not_after_ms", &self.facts.not_after_ms)
            .field("trusted", &self.trust.len())
            .finish_non_exhaustive()
    }
}

impl Credentials {
    /// Validates that the parts match each other and this node. `authority` signed `certificate`
    /// and may also appear in `trust`.
    pub fn new(
        identity: Identity,
        key: NodeKeyPair,
        certificate: Vec<u8>,
        authority: Vec<u8>,
        trust: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<Self, CredentialsError> {
        let bad = |what| move |source| CredentialsError::Bad { what, source };
        let facts =
            CertificateInfo::read_of(&certificate, identity.cluster).map_err(bad("certificate"))?;
        if facts.node != identity.node {
            let (expected, found) = (identity.node, facts.node);
            return Err(CredentialsError::OtherNode { expected, found });
        }
        if facts.public_key != key.public_key() {
            return Err(bad("certificate")(PkiError::OtherKey));
        }
        check_signature(&certificate, &authority)?;
        let mut trusted = vec![authority];
        for other in trust {
            super::check_size("authority", &other).map_err(bad("authority"))?;
            names::parse(&other).map_err(bad("authority"))?;
            if !trusted.contains(&other) {
                trusted.push(other);
            }
        }
        if trusted.len() > AUTHORITIES_TRUSTED_MAX {
            let (count, limit) = (trusted.len(), AUTHORITIES_TRUSTED_MAX);
            return Err(CredentialsError::Authorities { count, limit });
        }
        Ok(Self { identity, key, certificate, trust: trusted, facts })
    }

    /// Issues credentials with the CA's key: for the first node, and on every renewal.
    pub fn issue(
        identity: Identity,
        key: NodeKeyPair,
        authority: &Authority,
        trust: impl IntoIterator<Item = Vec<u8>>,
        now_ms: i64,
    ) -> Result<Self, CredentialsError> {
        let bad = |source| CredentialsError::Bad { what: "certificate", source };
        let request = key.request().map_err(bad)?;
        let certificate =
            authority.sign(&request, identity.node, identity.cluster, now_ms).map_err(bad)?;
        Self::new(identity, key, certificate, authority.certificate().to_vec(), trust)
    }

    /// Issues a new certificate for the same key, with the given trusted CAs.
    pub fn renew(
        &self,
        authority: &Authority,
        trust: impl IntoIterator<Item = Vec<u8>>,
        now_ms: i64,
    ) -> Result<Self, CredentialsError> {
        Self::issue(self.identity, self.copy_of_key(), authority, trust, now_ms)
    }

    /// Returns the same key and certificate with different trusted CAs. The issuer stays trusted.
    pub fn trusting(
        &self,
        trust: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<Self, CredentialsError> {
        let authority = self.authority().to_vec();
        Self::new(self.identity, self.copy_of_key(), self.certificate.clone(), authority, trust)
    }

    fn copy_of_key(&self) -> NodeKeyPair {
        NodeKeyPair::from_der(&self.key.to_der()).expect("the key was already validated")
    }

    /// Loads the credentials from a `keys` directory, or returns `None` if there are none.
    ///
    /// # Errors
    /// Fails if a file is missing, corrupt or too permissive, or belongs to another node.
    pub fn load(keys: &Path, identity: Identity) -> Result<Option<Self>, CredentialsError> {
        let (key_path, path) = (keys.join(KEY_FILE), keys.join(CERTIFICATES_FILE));
        let key = private_files::read(&key_path, KEY_FILE_BYTES_MAX)?;
        let pem = private_files::read_open(&path, CERTIFICATES_FILE_BYTES_MAX)?;
        let (key, pem) = match (key, pem) {
            // A key without a certificate is left by an unfinished join.
            (_, None) => return Ok(None),
            (None, Some(_)) => return Err(CredentialsError::Missing { path: key_path }),
            (Some(key), Some(pem)) => (key, pem),
        };
        let key = NodeKeyPair::from_der(key.expose()).map_err(|error| {
            CredentialsError::Damaged { path: key_path, reason: error.to_string() }
        })?;
        let damaged = |reason: String| CredentialsError::Damaged { path: path.clone(), reason };
        let mut certificates = Vec::new();
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate = certificate.map_err(|error| damaged(error.to_string()))?;
            certificates.push(certificate.to_vec());
        }
        let mut certificates = certificates.into_iter();
        let (Some(certificate), Some(authority)) = (certificates.next(), certificates.next())
        else {
            return Err(damaged("expected at least two certificates".to_owned()));
        };
        Self::new(identity, key, certificate, authority, certificates).map(Some)
    }

    /// Like [`Credentials::load`], for a node that can issue its own credentials. Corrupt files are
    /// logged and renamed.
    ///
    /// # Errors
    /// Fails if a file is too permissive or cannot be read or renamed, or the certificate belongs
    /// to another node.
    pub fn load_or_set_aside(
        keys: &Path,
        identity: Identity,
    ) -> Result<Option<Self>, CredentialsError> {
        let error = match Self::load(keys, identity) {
            Err(error) if error.is_damage() => error,
            other => return other,
        };
        tracing::warn!(%error, "node certificate is corrupt, issuing a new one");
        let is_key =
            matches!(&error, CredentialsError::Damaged { path, .. } if path.ends_with(KEY_FILE));
        let names =
            if is_key { &[KEY_FILE, CERTIFICATES_FILE][..] } else { &[CERTIFICATES_FILE][..] };
        for name in names {
            let (path, aside) = (keys.join(name), keys.join(format!("{name}.damaged")));
            std::fs::rename(&path, aside).map_err(|source| {
                let operation = "cannot rename";
                CredentialsError::File(PrivateFileError::Io { operation, path, source })
            })?;
        }
        Ok(None)
    }

    /// Writes the credentials durably to a `keys` directory. Must not run on a runtime thread.
    pub fn save(&self, keys: &Path) -> Result<(), CredentialsError> {
        // Write the key first. A key without a certificate is ignored, but a certificate without a
        // key is an error.
        let key_path = keys.join(KEY_FILE);
        let key = self.key.to_der();
        let stored = private_files::read(&key_path, KEY_FILE_BYTES_MAX)?;
        if stored.is_none_or(|stored| stored.expose() != key.as_slice()) {
            private_files::write(&key_path, &Secret::new(key.to_vec()))?;
        }
        let pem: String =
            std::iter::once(&self.certificate).chain(&self.trust).map(|der| to_pem(der)).collect();
        private_files::write_open(&keys.join(CERTIFICATES_FILE), pem.as_bytes())?;
        Ok(())
    }

    #[must_use]
    pub fn identity(&self) -> Identity {
        self.identity
    }

    #[must_use]
    pub fn node(&self) -> NodeId {
        self.identity.node
    }

    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.identity.cluster
    }

    #[must_use]
    pub fn key(&self) -> &NodeKeyPair {
        &self.key
    }

    /// The certificate, DER.
    #[must_use]
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    /// Returns the issuing CA, in DER.
    #[must_use]
    pub fn authority(&self) -> &[u8] {
        &self.trust[0]
    }

    /// Returns the SHA-256 of the issuing CA's certificate.
    #[must_use]
    pub fn authority_digest(&self) -> [u8; 32] {
        super::digest(self.authority())
    }

    /// Returns all trusted CAs in DER, the issuer first.
    #[must_use]
    pub fn trust(&self) -> &[Vec<u8>] {
        &self.trust
    }

    /// Returns the expiry in Unix milliseconds.
    #[must_use]
    pub fn not_after_ms(&self) -> i64 {
        self.facts.not_after_ms
    }

    /// Returns true if half of the validity period has passed, which leaves the other half for
    /// renewal. Also returns true if the clock is before the start of the period.
    #[must_use]
    pub fn renew_due(&self, now_ms: i64) -> bool {
        let CertificateInfo { not_before_ms, not_after_ms, .. } = self.facts;
        let half = not_before_ms + (not_after_ms - not_before_ms) / 2;
        now_ms >= half || now_ms < not_before_ms
    }

    /// Returns true outside the validity period, when peers reject the certificate.
    #[must_use]
    pub fn is_expired(&self, now_ms: i64) -> bool {
        now_ms > self.facts.not_after_ms || now_ms < self.facts.not_before_ms
    }
}

/// Loads the key of an earlier join attempt, or generates and stores one. A retried join must use
/// the same key.
pub fn open_or_create_key(keys: &Path) -> Result<NodeKeyPair, CredentialsError> {
    let path = keys.join(KEY_FILE);
    if let Some(key) = private_files::read(&path, KEY_FILE_BYTES_MAX)? {
        return NodeKeyPair::from_der(key.expose())
            .map_err(|error| CredentialsError::Damaged { path, reason: error.to_string() });
    }
    let key =
        NodeKeyPair::generate().map_err(|source| CredentialsError::Bad { what: "key", source })?;
    private_files::write(&path, &Secret::new(key.to_der().to_vec()))?;
    Ok(key)
}

/// Deletes the key of an earlier join attempt, so that the next attempt generates a new one.
pub fn forget_key(keys: &Path) -> Result<(), CredentialsError> {
    let path = keys.join(KEY_FILE);
    match std::fs::remove_file(&path) {
        Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
            let operation = "cannot remove";
            Err(PrivateFileError::Io { operation, path, source }.into())
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn check_signature(certificate: &[u8], authority: &[u8]) -> Result<(), CredentialsError> {
    let bad = |what| move |source| CredentialsError::Bad { what, source };
    super::check_size("authority", authority).map_err(bad("authority"))?;
    let signed = names::parse(certificate).map_err(bad("certificate"))?;
    let signer = names::parse(authority).map_err(bad("authority"))?;
    if !signer.is_ca() {
        return Err(CredentialsError::NotSigned);
    }
    signed.verify_signature(Some(signer.public_key())).map_err(|_| CredentialsError::NotSigned)
}

fn to_pem(der: &[u8]) -> String {
    use base64::Engine;
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    let mut pem = String::from("-----BEGIN CERTIFICATE-----\n");
    // RFC 7468: lines of 64 characters.
    for line in text.as_bytes().chunks(64) {
        pem.push_str(std::str::from_utf8(line).expect("base64 is ASCII"));
        pem.push('\n');
    }
    pem.push_str("-----END CERTIFICATE-----\n");
    pem
}
