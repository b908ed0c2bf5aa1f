//! TLS between nodes: version 1.3 only, with certificates on both sides. ALPN selects the lane and
//! the protocol version:
//!
//! - `kedge-consensus/1`, `kedge-work/1`, `kedge-bulk/1`: peers; a client certificate is required.
//! - `kedge-join/1`: a joining node; no client certificate.
//! - `kedge-meet/1`: discovery by cluster secret; no client certificate.
//!
//! Sessions are never resumed, because resumption would skip certificate verification.

use std::sync::Arc;

use parking_lot::RwLock;
use rustls::client::Resumption;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig,
    SignatureScheme,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use thiserror::Error;

use super::metrics::PerLane;
use super::wire::Lane;
use crate::pki::{self, Credentials};

pub(super) const JOIN_ALPN: &[u8] = b"kedge-join/1";

pub(super) const MEET_ALPN: &[u8] = b"kedge-meet/1";

pub(super) const fn alpn(lane: Lane) -> &'static [u8] {
    match lane {
        Lane::Consensus => b"kedge-consensus/1",
        Lane::Work => b"kedge-work/1",
        Lane::Bulk => b"kedge-bulk/1",
    }
}

pub(super) fn lane_of(protocol: &[u8]) -> Option<Lane> {
    Lane::ALL.into_iter().find(|&lane| alpn(lane) == protocol)
}

/// The credentials cannot be used for TLS.
#[derive(Debug, Error)]
pub enum TlsError {
    #[error("credentials cannot be used: {0}")]
    Credentials(#[from] rustls::Error),
    #[error("CA certificates cannot be used: {0}")]
    Authorities(#[from] rustls::client::VerifierBuilderError),
}

/// The configuration for new connections. Replacing it does not affect open connections. Peers
/// replace those connections gradually.
#[derive(Debug)]
pub struct TlsState {
    current: RwLock<Arc<Configs>>,
}

/// The TLS configurations for one set of credentials.
#[derive(Debug)]
pub(super) struct Configs {
    /// Incremented on each replacement.
    pub(super) generation: u64,
    pub(super) credentials: Arc<Credentials>,
    pub(super) clients: PerLane<Arc<ClientConfig>>,
    pub(super) peer_server: Arc<ServerConfig>,
    pub(super) join_server: Arc<ServerConfig>,
}

impl TlsState {
    pub fn new(credentials: Credentials) -> Result<Arc<Self>, TlsError> {
        let current = RwLock::new(Arc::new(Configs::new(Arc::new(credentials), 1)?));
        Ok(Arc::new(Self { current }))
    }

    /// Uses these credentials for all new connections. On error, the old credentials stay in use.
    pub fn replace(&self, credentials: Credentials) -> Result<(), TlsError> {
        let generation = self.configs().generation + 1;
        let configs = Arc::new(Configs::new(Arc::new(credentials), generation)?);
        *self.current.write() = configs;
        Ok(())
    }

    #[must_use]
    pub fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.configs().credentials)
    }

    pub(super) fn configs(&self) -> Arc<Configs> {
        Arc::clone(&self.current.read())
    }
}

impl Configs {
    fn new(credentials: Arc<Credentials>, generation: u64) -> Result<Self, TlsError> {
        let roots = Arc::new(roots(credentials.trust())?);
        let client = |lane| client(&credentials, &roots, lane).map(Arc::new);
        let clients =
            PerLane::new(client(Lane::Consensus)?, client(Lane::Work)?, client(Lane::Bulk)?);
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build()?;
        let mut peer_server = server(
            ServerConfig::builder_with_provider(provider())
                .with_protocol_versions(VERSIONS)?
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain(&credentials), key(&credentials))?,
        );
        peer_server.alpn_protocols = Lane::ALL.map(|lane| alpn(lane).to_vec()).into();
        let mut join_server = server(
            ServerConfig::builder_with_provider(provider())
                .with_protocol_versions(VERSIONS)?
                .with_no_client_auth()
                .with_single_cert(chain(&credentials), key(&credentials))?,
        );
        join_server.alpn_protocols = vec![JOIN_ALPN.to_vec(), MEET_ALPN.to_vec()];
        Ok(Self {
            generation,
            credentials,
            clients,
            peer_server: Arc::new(peer_server),
            join_server: Arc::new(join_server),
        })
    }
}

const VERSIONS: &[&rustls::SupportedProtocolVersion] = &[&rustls::version::TLS13];

#[expect(deprecated, reason = "ring has no post-quantum algorithms; see SECURITY.md")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn roots(trust: &[Vec<u8>]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in trust {
        roots.add(CertificateDer::from(authority.as_slice()))?;
    }
    Ok(roots)
}

fn client(
    credentials: &Credentials,
    roots: &Arc<RootCertStore>,
    lane: Lane,
) -> Result<ClientConfig, TlsError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(VERSIONS)?
        .with_root_certificates(Arc::clone(roots))
        .with_client_auth_cert(chain(credentials), key(credentials))?;
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![alpn(lane).to_vec()];
    Ok(config)
}

fn server(mut config: ServerConfig) -> ServerConfig {
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    config
}

/// Returns the certificate and its CA. The CA is included because a joining node knows only its
/// digest.
fn chain(credentials: &Credentials) -> Vec<CertificateDer<'static>> {
    [credentials.certificate(), credentials.authority()]
        .map(|der| CertificateDer::from(der.to_vec()))
        .into()
}

fn key(credentials: &Credentials) -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(credentials.key().to_der().to_vec()))
}

/// Returns the configuration of a joining node, which knows only the CA's digest. `None` skips
/// verification, to identify a node without sending it anything.
pub(super) fn join_client(authority: Option<[u8; 32]>) -> Result<ClientConfig, TlsError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(VERSIONS)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(PinnedAuthority { authority }))
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![JOIN_ALPN.to_vec()];
    Ok(config)
}

/// Returns the client configuration for discovery, which does not rely on certificates.
pub(super) fn meet_client() -> Result<ClientConfig, TlsError> {
    let mut config = join_client(None)?;
    config.alpn_protocols = vec![MEET_ALPN.to_vec()];
    Ok(config)
}

/// Returns the server configuration of a node that has no cluster certificate yet.
pub(super) fn meet_server() -> Result<ServerConfig, String> {
    let made = rcgen::generate_simple_self_signed(["meet.kedge".to_owned()]);
    let made = made.map_err(|error| error.to_string())?;
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(VERSIONS)
        .and_then(|builder| {
            let chain = vec![made.cert.der().clone()];
            builder.with_no_client_auth().with_single_cert(chain, PrivateKeyDer::Pkcs8(key))
        });
    let mut config = server(config.map_err(|error| error.to_string())?);
    config.alpn_protocols = vec![MEET_ALPN.to_vec()];
    Ok(config)
}

/// Trusts only the CA with this digest, which the server must include in its chain. `None` accepts
/// any certificate.
#[derive(Debug)]
struct PinnedAuthority {
    authority: Option<[u8; 32]>,
}

impl ServerCertVerifier for PinnedAuthority {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(authority) = self.authority else { return Ok(ServerCertVerified::assertion()) };
        let pinned = intermediates.iter().find(|certificate| pki::digest(certificate) == authority);
        let Some(pinned) = pinned else {
            return Err(CertificateError::ApplicationVerificationFailure.into());
        };
        let mut roots = RootCertStore::empty();
        roots.add(pinned.clone().into_owned())?;
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider())
            .build()
            .map_err(|error| rustls::Error::General(error.to_string()))?
            .verify_server_cert(end_entity, &[], server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.2 is not supported".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}
