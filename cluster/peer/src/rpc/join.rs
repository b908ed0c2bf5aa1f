//! The join protocol, for a node that has an address and a token but no certificate yet.
//!
//! It is one request and one response, on a connection that authenticates only the cluster. The
//! token pins the CA that must have signed the server's certificate, so neither the secret nor the
//! response reaches a third party.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use kedge_model::limits::{NODE_ADDRESS_BYTES_MAX, NODE_NAME_BYTES_MAX};
use rustls_pki_types::ServerName;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::server::TlsStream;

use super::Boxed;
use super::book::is_address;
use super::connection::dial;
use super::frame::{self, FrameError, JOIN_LIMIT};
use super::listen::Shared;
use super::sources::Source;
use super::tls::{JOIN_ALPN, join_client};
use super::wire::{Bytes, IssuedCredentials, PROTOCOL, PROTOCOL_MIN};
use crate::identity::Identity;
use crate::limits::{CERTIFICATE_BYTES_MAX, HANDSHAKE_S};
use crate::pki::names::CertificateInfo;
use crate::pki::{JoinToken, names};

/// Timeout for admission, which is a write and may have to wait for an election.
const ADMIT: Duration = Duration::from_secs(30);
/// Maximum length of a version string.
const VERSION_BYTES_MAX: usize = 64;

/// A token's secret on the wire.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, zeroize::ZeroizeOnDrop)]
pub struct JoinSecret(pub [u8; 16]);

impl fmt::Debug for JoinSecret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[secret]")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    pub secret: JoinSecret,
    /// Certificate signing request, DER.
    pub request: Bytes,
    /// The display name.
    pub name: String,
    /// The `host:port` advertised to peers.
    pub address: String,
    /// The binary's version.
    pub version: String,
    /// The newest cluster version that the binary supports.
    pub level: u32,
    /// The newest protocol that the binary supports.
    pub protocol: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinAnswer {
    pub cluster: [u8; 16],
    /// The node's ID, certificate, trusted CAs and peer addresses.
    pub issued: IssuedCredentials,
    /// The shared cluster key, encrypted with the token's secret
    /// (`kedge_storage::secrets::NodeKey::export`).
    pub sealed_cluster_key: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum JoinRefusal {
    #[error("the join token is not known to this cluster")]
    UnknownToken,
    #[error("the join token has expired; create a new token")]
    Expired,
    #[error("the join token was already used; create a new token")]
    Used,
    #[error("too many attempts to join with an unknown token; wait a minute")]
    TooManyAttempts,
    /// The node's binary is too old or too new for the cluster.
    #[error("incompatible versions: {0}")]
    Version(String),
    /// The request is malformed or over a limit.
    #[error("bad request: {0}")]
    Bad(String),
    /// The cluster cannot write now: it has no leader or quorum, or is overloaded.
    #[error("the cluster cannot admit a node now: {0}")]
    Unavailable(String),
    /// The cluster rejects the node because the name is taken or there are too many nodes.
    #[error("not admitted: {0}")]
    NotAdmitted(String),
}

/// Admits nodes.
pub trait ServeJoin: Send + Sync + 'static {
    /// Admits a node that presents a token's secret. Callers are unauthenticated and rate limited.
    /// Look up the secret's hash; do not compare secrets.
    fn admit(
        &self,
        from: SocketAddr,
        request: JoinRequest,
    ) -> Boxed<'_, Result<JoinAnswer, JoinRefusal>>;
}

#[derive(Debug, Error)]
pub enum JoinError {
    #[error("{address} cannot be reached: {reason}")]
    Unreachable { address: String, reason: String },
    /// The server is not in the token's cluster. Nothing was sent to it.
    #[error(
        "{address} is not in the token's cluster, or the cluster's CA was rotated after the token \
         was created: {reason}"
    )]
    OtherCluster {
        address: String,
        /// The TLS error.
        reason: String,
    },
    /// The response is missing or invalid. The token may have been consumed.
    #[error(
        "{address} did not respond: {reason}; if the node was admitted, run the same command \
         again to resume"
    )]
    NoAnswer { address: String, reason: String },
    #[error("{address} refused: {refusal}")]
    Refused { address: String, refusal: JoinRefusal },
}

impl JoinRequest {
    /// Builds a request with this binary's versions.
    #[must_use]
    pub fn new(token: &JoinToken, csr: Vec<u8>, name: &str, address: &str) -> Self {
        Self {
            secret: JoinSecret(*token.secret()),
            request: Bytes(csr),
            name: name.to_owned(),
            address: address.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            level: kedge_model::cluster::LEVEL,
            protocol: PROTOCOL,
        }
    }

    fn check(&self) -> Result<(), JoinRefusal> {
        let bad = |what: &str| Err(JoinRefusal::Bad(what.to_owned()));
        if self.protocol < PROTOCOL_MIN {
            return Err(JoinRefusal::Version(format!(
                "the node uses protocol {}, but this cluster requires {PROTOCOL_MIN} or later",
                self.protocol
            )));
        }
        if self.name.is_empty() || self.name.len() > NODE_NAME_BYTES_MAX {
            return bad(&format!("the node name must have 1 to {NODE_NAME_BYTES_MAX} bytes"));
        }
        if self.address.len() > NODE_ADDRESS_BYTES_MAX || !is_address(&self.address) {
            return bad(&format!(
                "the address must be host:port, at most {NODE_ADDRESS_BYTES_MAX} bytes"
            ));
        }
        if self.request.0.len() > CERTIFICATE_BYTES_MAX {
            return bad(&format!("the signing request exceeds {CERTIFICATE_BYTES_MAX} bytes"));
        }
        if self.version.len() > VERSION_BYTES_MAX {
            return bad(&format!("the version exceeds {VERSION_BYTES_MAX} bytes"));
        }
        Ok(())
    }
}

/// Requests admission to the token's cluster from the node at `address` (`host:port`).
pub async fn join(
    address: &str,
    token: &JoinToken,
    request: &JoinRequest,
) -> Result<JoinAnswer, JoinError> {
    let at = || address.to_owned();
    let unreachable = |reason| JoinError::Unreachable { address: at(), reason };
    let tcp = dial(address).await.map_err(unreachable)?;
    let config =
        join_client(Some(token.authority)).map_err(|error| unreachable(error.to_string()))?;
    let name = ServerName::try_from(names::of_join(token.cluster))
        .expect("hex digits and dots are a DNS name");
    let connecting = TlsConnector::from(Arc::new(config)).connect(name, tcp);
    let mut tls = match timeout(Duration::from_secs(HANDSHAKE_S), connecting).await {
        Err(_) => return Err(unreachable("TLS handshake timed out".to_owned())),
        Ok(Err(error)) if is_certificate_error(&error) => {
            return Err(JoinError::OtherCluster { address: at(), reason: error.to_string() });
        }
        Ok(Err(error)) => return Err(unreachable(error.to_string())),
        Ok(Ok(tls)) => tls,
    };
    if tls.get_ref().1.alpn_protocol() != Some(JOIN_ALPN) {
        return Err(unreachable("the server does not support the kedge protocol".to_owned()));
    }
    let no_answer = |reason| JoinError::NoAnswer { address: at(), reason };
    let exchange = async {
        write_frame(&mut tls, request).await?;
        read_frame::<Result<JoinAnswer, JoinRefusal>>(&mut tls).await
    };
    // The server's own timeout is shorter.
    match timeout(2 * ADMIT, exchange).await {
        Err(_) => Err(no_answer("timed out".to_owned())),
        Ok(Err(error)) => Err(no_answer(error.to_string())),
        Ok(Ok(Err(refusal))) => Err(JoinError::Refused { address: at(), refusal }),
        Ok(Ok(Ok(answer))) if answer.cluster != token.cluster.0 => {
            Err(no_answer("the response is from another cluster".to_owned()))
        }
        Ok(Ok(Ok(answer))) => Ok(answer),
    }
}

/// Returns the unverified identity of the node that listens at `address` (`host:port`), or `None` if
/// no node responds. Sends nothing but the TLS handshake.
pub async fn identity_at(address: &str) -> Option<Identity> {
    let tcp = dial(address).await.ok()?;
    let config = join_client(None).ok()?;
    let name = ServerName::try_from("join.kedge").expect("it is a DNS name");
    let connecting = TlsConnector::from(Arc::new(config)).connect(name, tcp);
    let tls = timeout(Duration::from_secs(HANDSHAKE_S), connecting).await.ok()?.ok()?;
    let (_, session) = tls.get_ref();
    let certificate = session.peer_certificates()?.first()?;
    let facts = CertificateInfo::read(certificate).ok()?;
    Some(Identity { cluster: facts.cluster, node: facts.node })
}

fn is_certificate_error(error: &std::io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    matches!(inner, Some(rustls::Error::InvalidCertificate(_)))
}

/// Handles one join request.
pub(super) async fn serve(
    shared: &Arc<Shared>,
    mut stream: TlsStream<TcpStream>,
    from: SocketAddr,
) {
    let limit = Duration::from_secs(HANDSHAKE_S);
    let request = match timeout(limit, read_frame::<JoinRequest>(&mut stream)).await {
        Ok(Ok(request)) => request,
        Ok(Err(error)) => return shared.refuse(from, &error.to_string()),
        Err(_) => return shared.refuse(from, "timed out waiting for the join request"),
    };
    shared.served.joins.add(1);
    let answer = admit(shared, from, request).await;
    if let Err(refusal) = &answer {
        shared.served.joins_refused.add(1);
        if let Some(kept_back) = shared.log.admit() {
            tracing::warn!(%from, %refusal, kept_back, "join request rejected");
        }
    }
    let sent = async {
        write_frame(&mut stream, &answer).await?;
        stream.shutdown().await.map_err(FrameError::Io)
    };
    match timeout(limit, sent).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => shared.refuse(from, &format!("failed to send the response: {error}")),
        Err(_) => shared.refuse(from, "timed out sending the response"),
    }
}

async fn admit(
    shared: &Shared,
    from: SocketAddr,
    request: JoinRequest,
) -> Result<JoinAnswer, JoinRefusal> {
    let source = Source::of(from.ip());
    if shared.join_failures.is_used_up(source) {
        return Err(JoinRefusal::TooManyAttempts);
    }
    request.check()?;
    let unavailable = |why: &str| JoinRefusal::Unavailable(why.to_owned());
    let join = shared
        .services
        .join
        .as_ref()
        .ok_or_else(|| unavailable("this node does not accept joins"))?;
    let answer = timeout(ADMIT, join.admit(from, request)).await;
    let answer =
        answer.unwrap_or_else(|_| Err(unavailable("the admission was not committed in time")));
    if answer == Err(JoinRefusal::UnknownToken) {
        shared.join_failures.count(source);
    }
    answer
}

pub(super) async fn write_frame<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &T,
) -> Result<(), FrameError> {
    let mut bytes = BytesMut::new();
    frame::write(message, &mut bytes, JOIN_LIMIT)?;
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    Ok(())
}

pub(super) async fn read_frame<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<T, FrameError> {
    let mut bytes = BytesMut::new();
    loop {
        if let Some(message) = frame::read(&mut bytes, JOIN_LIMIT)? {
            return Ok(message);
        }
        if stream.read_buf(&mut bytes).await? == 0 {
            return Err(FrameError::Cut);
        }
    }
}
