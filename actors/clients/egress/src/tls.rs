//! TLS configuration and trusted CA certificates.

use crate::client::SetupError;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::sync::{Arc, LazyLock, OnceLock};

/// The server certificates that a client accepts.
#[derive(Debug, Clone)]
pub enum Trust {
    /// The public roots and these CA certificates (DER).
    Roots(Vec<Vec<u8>>),
    /// Only these CA certificates (DER).
    Only(Vec<Vec<u8>>),
    /// Any certificate: verification is disabled for this host.
    AnyCertificate,
}

/// Parses the certificates in PEM text to DER.
pub fn certificates(pem: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let read = CertificateDer::pem_slice_iter(pem);
    read.map(|one| one.map(|der| der.to_vec()).map_err(|error| error.to_string())).collect()
}

/// See [`trust_everywhere`].
static EVERYWHERE: OnceLock<Vec<Vec<u8>>> = OnceLock::new();

/// Makes every client in this process trust the CA certificates in `pem` in addition to the public
/// roots, for TLS-inspecting proxies and registries with a private CA. Call it once, before
/// creating a client.
///
/// # Errors
/// The PEM text is malformed or contains no certificate.
pub fn trust_everywhere(pem: &[u8]) -> Result<usize, String> {
    let found = certificates(pem)?;
    let mut roots = RootCertStore::empty();
    for der in &found {
        roots.add(CertificateDer::from(der.clone())).map_err(|error| error.to_string())?;
    }
    if found.is_empty() {
        return Err("no PEM certificate found".to_owned());
    }
    let count = found.len();
    // Later callers, such as a second node in the same process, have the same settings.
    let _ = EVERYWHERE.set(found);
    Ok(count)
}

/// The system CA bundles of Debian and Alpine, Red Hat, SUSE and others.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The system's CA certificates. Unusable certificates are skipped, because the operator did not
/// configure them for kedge.
static SYSTEM: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let pem = SYSTEM_BUNDLES.into_iter().find_map(|place| std::fs::read(place).ok());
    let read = CertificateDer::pem_slice_iter(pem.as_deref().unwrap_or_default());
    let is_usable = |der: &CertificateDer<'_>| RootCertStore::empty().add(der.clone()).is_ok();
    read.flatten().filter(is_usable).map(|der| der.to_vec()).collect()
});

/// Returns the certificates given to [`trust_everywhere`]. If there are none, returns the system's
/// CA certificates, which include any corporate CA.
pub fn trusted_everywhere() -> &'static [Vec<u8>] {
    EVERYWHERE.get().unwrap_or(&SYSTEM)
}

/// Returns the cryptography for TLS clients and servers.
#[expect(deprecated, reason = "ring has no post-quantum algorithms; see SECURITY.md")]
#[must_use]
pub fn tls_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Returns this crate's TLS configuration for protocols other than HTTP.
pub fn tls_config(trust: &Trust) -> Result<ClientConfig, SetupError> {
    let mut config = config(trust)?;
    config.alpn_protocols.clear();
    Ok(config)
}

pub(crate) fn config(trust: &Trust) -> Result<ClientConfig, SetupError> {
    let provider = Arc::new(tls_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| SetupError::Client(error.to_string()))?;
    let mut config = match trust {
        Trust::Roots(more) => {
            let public = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
            let roots = with_roots(public, trusted_everywhere().iter().chain(more))?;
            builder.with_root_certificates(roots).with_no_client_auth()
        }
        Trust::Only(certificates) => {
            let roots = with_roots(RootCertStore::empty(), certificates)?;
            builder.with_root_certificates(roots).with_no_client_auth()
        }
        Trust::AnyCertificate => builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)))
            .with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

fn with_roots<'a>(
    mut store: RootCertStore,
    certificates: impl IntoIterator<Item = &'a Vec<u8>>,
) -> Result<RootCertStore, SetupError> {
    for der in certificates {
        let added = store.add(CertificateDer::from(der.clone()));
        added.map_err(|error| SetupError::Root(error.to_string()))?;
    }
    Ok(store)
}

/// Accepts any certificate, but still verifies the handshake signature.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
