//! Client certificates for mTLS.

use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use std::sync::Arc;

/// A client certificate chain and its private key. Identities with the same chain are equal.
#[derive(Debug, Clone)]
pub struct ClientIdentity(pub(crate) Arc<CertifiedKey>);

impl PartialEq for ClientIdentity {
    fn eq(&self, other: &Self) -> bool {
        self.0.cert == other.0.cert
    }
}

impl ClientIdentity {
    /// # Errors
    /// A text is malformed, or the key belongs to another certificate. Errors never quote the key.
    pub fn from_pem(chain: &str, key: &str) -> Result<Self, String> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain.as_bytes()).collect();
        let chain = chain.ok().filter(|chain| !chain.is_empty());
        let chain = chain.ok_or("the client certificate is not a PEM certificate")?;
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
            .map_err(|_| "the client key is not an unencrypted PEM private key")?;
        let key = rustls::crypto::ring::sign::any_supported_type(&key).map_err(
            |_| "the client key must be RSA (2048 to 4096 bits), P-256, P-384 or Ed25519",
        )?;
        let certified = CertifiedKey::new(chain, key);
        // Other errors are left to the server. rustls cannot parse X.509 version 1 certificates,
        // which `openssl x509 -req` creates and Kubernetes accepts.
        if certified.keys_match() == Err(rustls::InconsistentKeys::KeyMismatch.into()) {
            return Err("the client key does not match the client certificate".to_owned());
        }
        Ok(Self(Arc::new(certified)))
    }
}
