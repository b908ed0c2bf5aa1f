//! Discovery between nodes that share a secret and know some addresses, but have no certificates
//! yet.
//!
//! Discovery is one request and one response, over TLS with an unverified certificate. Each side
//! proves that it has the secret with an HMAC over the connection's exported key (RFC 8446, section
//! 7.5). A man in the middle has two connections with different keys and cannot relay a proof. The
//! client sends its proof first, so that an outsider receives nothing from which to guess the
//! secret.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kedge_model::limits::NODE_ADDRESS_BYTES_MAX;
use kedge_sha256::Sha256;
use ring::hmac;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::ServerName;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::Boxed;
use super::book::is_address;
use super::connection::dial;
use super::join::{read_frame, write_frame};
use super::listen::Shared;
use super::sources::{Allowance, LogLimit, Source};
use super::tls::{MEET_ALPN, meet_client, meet_server};
use crate::limits::{
    HANDSHAKE_S, HANDSHAKES_PER_SOURCE_MAX, JOIN_FAILURES_MAX, JOIN_FAILURES_S, SECRET_BYTES_MIN,
};

/// The exporter `label` of RFC 8446, section 7.5, used by both sides' proofs.
const EXPORT_LABEL: &[u8] = b"EXPERIMENTAL kedge meet 1";
const PROOF_BYTES: usize = 32;
/// Response timeout. Issuing a token requires a cluster write.
const ANSWER: Duration = Duration::from_secs(15);

/// The secret shared by all nodes of a cluster.
#[derive(Clone)]
pub struct ClusterSecret(Arc<hmac::Key>);

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[secret]")
    }
}

/// The secret is short enough to be guessed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("must have at least {SECRET_BYTES_MIN} characters")]
pub struct ShortSecret;

/// The side that a proof belongs to.
#[derive(Debug, Clone, Copy)]
enum Side {
    Asking,
    Answering,
}

impl ClusterSecret {
    /// Parses a secret, ignoring surrounding whitespace. Fails if it is too short.
    pub fn new(text: &str) -> Result<Self, ShortSecret> {
        let text = text.trim();
        if text.len() < SECRET_BYTES_MIN {
            return Err(ShortSecret);
        }
        Ok(Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))))
    }

    fn proof(&self, side: Side, exported: &[u8; 32]) -> [u8; PROOF_BYTES] {
        let tag = hmac::sign(&self.0, &proof_input(side, exported));
        let mut proof = [0; PROOF_BYTES];
        proof.copy_from_slice(tag.as_ref());
        proof
    }

    fn is_proven(&self, side: Side, exported: &[u8; 32], proof: &[u8; PROOF_BYTES]) -> bool {
        hmac::verify(&self.0, &proof_input(side, exported), proof).is_ok()
    }
}

fn proof_input(side: Side, exported: &[u8; 32]) -> Vec<u8> {
    let name: &[u8] = match side {
        Side::Asking => b"asking\0",
        Side::Answering => b"answering\0",
    };
    [name, exported].concat()
}

/// A discovery request from a node without a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The `host:port` advertised to peers.
    pub address: String,
    /// True to request a join token.
    pub wants_token: bool,
}

/// A join token's text, which must never be logged.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, zeroize::ZeroizeOnDrop)]
pub struct TokenText(pub String);

impl fmt::Debug for TokenText {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[secret]")
    }
}

/// The responding node's cluster membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// The node has no cluster either.
    New {
        /// The digest of the addresses at which the node looks for peers ([`name_list`]).
        list: [u8; 32],
    },
    /// The node is a member of a cluster.
    Member {
        /// A join token, if one was requested.
        token: Option<TokenText>,
    },
    /// The node is a member of a cluster, but that cluster cannot admit the requesting node now.
    NotNow { reason: String },
}

#[derive(Serialize, Deserialize)]
struct MeetRequest {
    proof: [u8; PROOF_BYTES],
    question: Question,
}

#[derive(Serialize, Deserialize)]
struct MeetResponse {
    proof: [u8; PROOF_BYTES],
    standing: Standing,
}

/// Returns the digest of a list of addresses.
#[must_use]
pub fn name_list<'a>(addresses: impl IntoIterator<Item = &'a str>) -> [u8; 32] {
    let lines: Vec<&str> = addresses.into_iter().collect();
    Sha256::digest(lines.join("\n"))
}

/// Handles requests from nodes that have the secret.
pub trait ServeMeet: Send + Sync + 'static {
    /// Returns this node's membership, with a join token if requested.
    fn meet(&self, question: Question) -> Boxed<'_, Standing>;
}

/// The cluster secret and the handler for nodes that have it.
#[derive(Clone)]
pub struct Meeting {
    pub secret: ClusterSecret,
    pub serve: Arc<dyn ServeMeet>,
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MeetError {
    /// The address is unreachable or does not support this protocol.
    #[error("is unreachable ({0})")]
    Unreachable(String),
    /// The node has a different secret, or none.
    #[error("has a different cluster secret")]
    OtherSecret,
}

/// Queries the membership of the node at `address` (`host:port`).
pub async fn meet(
    address: &str,
    secret: &ClusterSecret,
    question: &Question,
) -> Result<Standing, MeetError> {
    let tcp = dial(address).await.map_err(MeetError::Unreachable)?;
    let failed = |error: &dyn fmt::Display| MeetError::Unreachable(error.to_string());
    let config: ClientConfig = meet_client().map_err(|error| failed(&error))?;
    let name = ServerName::try_from("meet.kedge").expect("it is a DNS name");
    let connecting = TlsConnector::from(Arc::new(config)).connect(name, tcp);
    let tls = timeout(Duration::from_secs(HANDSHAKE_S), connecting).await;
    let mut tls = tls.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
    if tls.get_ref().1.alpn_protocol() != Some(MEET_ALPN) {
        return Err(MeetError::Unreachable(
            "the server does not support the kedge protocol".to_owned(),
        ));
    }
    let exported = tls.get_ref().1.export_keying_material([0; 32], EXPORT_LABEL, None);
    let exported = exported.map_err(|error| failed(&error))?;
    let proof = secret.proof(Side::Asking, &exported);
    let exchange = async {
        write_frame(&mut tls, &MeetRequest { proof, question: question.clone() }).await?;
        read_frame::<Option<MeetResponse>>(&mut tls).await
    };
    let answer = timeout(2 * ANSWER, exchange).await.map_err(|error| failed(&error))?;
    let answer = answer.map_err(|error| failed(&error))?.ok_or(MeetError::OtherSecret)?;
    match secret.is_proven(Side::Answering, &exported, &answer.proof) {
        true => Ok(answer.standing),
        false => Err(MeetError::OtherSecret),
    }
}

/// Handles one discovery request on a member's port.
pub(super) async fn serve(
    shared: &Arc<Shared>,
    meeting: &Meeting,
    stream: TlsStream<TcpStream>,
    from: SocketAddr,
) {
    let source = Source::of(from.ip());
    if shared.join_failures.is_used_up(source) {
        return shared.refuse(from, "too many attempts with a wrong cluster secret");
    }
    match answer(meeting, stream).await {
        Ok(true) => {}
        Ok(false) => {
            shared.join_failures.count(source);
            shared.refuse(from, "the client has a different cluster secret");
        }
        Err(reason) => shared.refuse(from, &reason),
    }
}

/// Responds to one node. Returns true if that node had the secret.
async fn answer(meeting: &Meeting, mut stream: TlsStream<TcpStream>) -> Result<bool, String> {
    let limit = Duration::from_secs(HANDSHAKE_S);
    let exported = stream.get_ref().1.export_keying_material([0; 32], EXPORT_LABEL, None);
    let exported = exported.map_err(|error| error.to_string())?;
    let request = timeout(limit, read_frame::<MeetRequest>(&mut stream)).await;
    let request = request
        .map_err(|_| "timed out waiting for the request")?
        .map_err(|error| error.to_string())?;
    let is_known = meeting.secret.is_proven(Side::Asking, &exported, &request.proof);
    let answer = match is_known {
        // Send no proof to an unauthenticated client.
        false => None,
        true => {
            let address = &request.question.address;
            if address.len() > NODE_ADDRESS_BYTES_MAX || !is_address(address) {
                return Err("the client's address is not host:port".to_owned());
            }
            let standing = timeout(ANSWER, meeting.serve.meet(request.question)).await;
            let standing = standing.unwrap_or_else(|_| Standing::NotNow {
                reason: "timed out waiting for a quorum".to_owned(),
            });
            Some(MeetResponse { proof: meeting.secret.proof(Side::Answering, &exported), standing })
        }
    };
    let sent = async {
        write_frame(&mut stream, &answer).await.map_err(|error| error.to_string())?;
        stream.shutdown().await.map_err(|error| error.to_string())
    };
    timeout(limit, sent).await.map_err(|_| "timed out sending the response")??;
    Ok(is_known)
}

/// The peer port of a node without a cluster, which only serves [`meet()`]. Dropping it closes the
/// port.
#[derive(Debug)]
pub struct DiscoveryListener(Option<JoinHandle<()>>);

impl DiscoveryListener {
    /// Starts serving on a bound socket. Fails if the port's certificate cannot be generated.
    pub fn begin(tcp: TcpListener, meeting: Meeting) -> Result<Self, String> {
        let config: ServerConfig = meet_server()?;
        let acceptor = TlsAcceptor::from(Arc::new(config));
        Ok(Self(Some(kedge_task::spawn(accept_all(tcp, acceptor, meeting)))))
    }

    /// Closes the port, and returns once it can be bound again.
    pub async fn end(mut self) {
        if let Some(task) = self.0.take() {
            task.abort();
            // Once the task has ended, the socket is closed.
            let _ = task.await;
        }
    }
}

impl Drop for DiscoveryListener {
    fn drop(&mut self) {
        if let Some(task) = &self.0 {
            task.abort();
        }
    }
}

async fn accept_all(tcp: TcpListener, acceptor: TlsAcceptor, meeting: Meeting) {
    let room = Arc::new(Semaphore::new(HANDSHAKES_PER_SOURCE_MAX));
    let failures =
        Arc::new(Allowance::new(JOIN_FAILURES_MAX, Duration::from_secs(JOIN_FAILURES_S)));
    let log = Arc::new(LogLimit::default());
    let mut tasks = tokio::task::JoinSet::new();
    loop {
        while tasks.try_join_next().is_some() {}
        let Ok(place) = Arc::clone(&room).acquire_owned().await else { return };
        let Ok((stream, from)) = tcp.accept().await else {
            tokio::time::sleep(super::listen::ACCEPT_AGAIN).await;
            continue;
        };
        let source = Source::of(from.ip());
        if failures.is_used_up(source) {
            continue;
        }
        let (acceptor, meeting) = (acceptor.clone(), meeting.clone());
        let (failures, log) = (Arc::clone(&failures), Arc::clone(&log));
        tasks.spawn(async move {
            let limit = Duration::from_secs(HANDSHAKE_S);
            // Cluster members use another protocol and get no response here.
            let Ok(Ok(stream)) = timeout(limit, acceptor.accept(stream)).await else { return };
            if stream.get_ref().1.alpn_protocol() != Some(MEET_ALPN) {
                return;
            }
            if matches!(answer(&meeting, stream).await, Ok(false)) {
                failures.count(source);
                if let Some(kept_back) = log.admit() {
                    tracing::warn!(%from, kept_back, "rejected a node with a different cluster secret");
                }
            }
            drop(place);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    struct Fixed(Standing);

    impl ServeMeet for Fixed {
        fn meet(&self, _question: Question) -> Boxed<'_, Standing> {
            Box::pin(std::future::ready(self.0.clone()))
        }
    }

    async fn waiting(secret: &str) -> (DiscoveryListener, String) {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap().to_string();
        let serve = Arc::new(Fixed(Standing::New { list: [7; 32] }));
        let meeting = Meeting { secret: ClusterSecret::new(secret).unwrap(), serve };
        (DiscoveryListener::begin(tcp, meeting).unwrap(), address)
    }

    fn question() -> Question {
        Question { address: "kedge-1:8229".to_owned(), wants_token: false }
    }

    #[tokio::test]
    async fn a_node_with_the_secret_gets_a_response() {
        let (port, address) = waiting(&format!(" {SECRET}\n")).await;
        let secret = ClusterSecret::new(SECRET).unwrap();
        let met = meet(&address, &secret, &question()).await;
        assert_eq!(met, Ok(Standing::New { list: [7; 32] }));
        port.end().await;
        drop(TcpListener::bind(&address).await.expect("the port is free again"));
        let gone = meet(&address, &secret, &question()).await;
        assert!(matches!(gone, Err(MeetError::Unreachable(_))), "{gone:?}");
    }

    #[tokio::test]
    async fn others_learn_nothing() {
        let (_port, address) = waiting(SECRET).await;
        let other = ClusterSecret::new(&SECRET.replace('0', "1")).unwrap();
        for _ in 0..JOIN_FAILURES_MAX {
            assert_eq!(meet(&address, &other, &question()).await, Err(MeetError::OtherSecret));
        }
        let shut = meet(&address, &other, &question()).await;
        assert!(matches!(shut, Err(MeetError::Unreachable(_))), "{shut:?}");
        assert_eq!(format!("{other:?} {:?}", TokenText("kedge1.x".into())), "[secret] [secret]");
    }

    #[test]
    fn a_proof_counts_for_one_side_of_one_connection() {
        let secret = ClusterSecret::new(SECRET).unwrap();
        let proof = secret.proof(Side::Asking, &[1; 32]);
        assert!(secret.is_proven(Side::Asking, &[1; 32], &proof));
        assert!(!secret.is_proven(Side::Answering, &[1; 32], &proof));
        assert!(!secret.is_proven(Side::Asking, &[2; 32], &proof));
        assert_eq!(ClusterSecret::new("hunter2").unwrap_err(), ShortSecret);
    }
}
