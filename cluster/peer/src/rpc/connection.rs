//! Establishes and represents one connection to a peer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use kedge_model::tokens::NodeId;
use rustls_pki_types::ServerName;
use tarpc::client;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_util::codec::Framed;
use tokio_util::sync::CancellationToken;

use super::frame::{Ask, ClientCodec, FrameError, Outcome, PEER_LIMIT, ToClient};
use super::metrics::{Counter, LaneCalls, PerLane};
use super::stream::{ByteCounters, Counted, Messages, Traffic};
use super::tls::{Configs, alpn};
use super::wire::{Lane, Refusal};
use crate::limits::{
    BULK_CALLS_IN_FLIGHT_MAX, CALLS_IN_FLIGHT_MAX, CONNECT_MS, CONNECTION_AGE_S,
    CONNECTION_SILENT_MS, CONSENSUS_CALLS_IN_FLIGHT_MAX, HANDSHAKE_S,
};
use crate::pki::names;

/// Resolved addresses tried per host name.
const ADDRESSES_TRIED_MAX: usize = 4;

/// Returns a lane's limit of requests in flight per connection.
pub(super) const fn in_flight_max(lane: Lane) -> usize {
    match lane {
        Lane::Consensus => CONSENSUS_CALLS_IN_FLIGHT_MAX,
        Lane::Work => CALLS_IN_FLIGHT_MAX,
        Lane::Bulk => BULK_CALLS_IN_FLIGHT_MAX,
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NoConnection {
    /// The peer is unreachable, with a reason for display.
    Unreachable(String),
    /// The peer accepted the certificate but refused the connection.
    Refused(Refusal),
}

/// One lane's client-side counters.
#[derive(Clone)]
pub(super) struct CallCounters {
    pub(super) lanes: Arc<PerLane<LaneCalls>>,
    pub(super) lane: Lane,
}

impl CallCounters {
    pub(super) fn get(&self) -> &LaneCalls {
        self.lanes.get(self.lane)
    }
}

impl ByteCounters for CallCounters {
    fn sent(&self) -> &Counter {
        &self.get().sent_bytes
    }

    fn received(&self) -> &Counter {
        &self.get().received_bytes
    }
}

/// A connection. Stays open while it is held or a call is in flight.
pub(super) struct Connection {
    pub(super) calls: client::Channel<Ask, Outcome>,
    pub(super) traffic: Arc<Traffic>,
    generation: u64,
    is_over: Arc<AtomicBool>,
    /// Canceled when the peer announces that it is closing, or the connection ends.
    pub(super) closing: CancellationToken,
    /// True once a call has received a response.
    pub(super) is_proven: AtomicBool,
    driver: AbortHandle,
}

impl Connection {
    pub(super) fn is_open(&self) -> bool {
        !self.is_over.load(Ordering::Acquire)
    }

    /// Returns true if the peer announced that it is closing.
    pub(super) fn is_closing(&self) -> bool {
        self.closing.is_cancelled()
    }

    /// Returns true if the connection should be replaced, because of its age or new credentials.
    pub(super) fn is_stale(&self, generation: u64) -> bool {
        self.generation != generation || self.traffic.age() > Duration::from_secs(CONNECTION_AGE_S)
    }

    /// Returns true if no data has arrived for so long that a timeout indicates a dead connection.
    pub(super) fn is_silent(&self) -> bool {
        self.traffic.silence() > Duration::from_millis(CONNECTION_SILENT_MS)
    }

    /// Closes immediately. Calls in flight get no response.
    pub(super) fn close(&self) {
        self.is_over.store(true, Ordering::Release);
        self.driver.abort();
    }
}

/// Marks a connection as closed when its driver ends for any reason.
struct OverOnDrop {
    is_over: Arc<AtomicBool>,
    closing: CancellationToken,
}

impl Drop for OverOnDrop {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Release);
        self.closing.cancel();
    }
}

/// Connects to a node, trying each address in order.
pub(super) async fn connect(
    node: NodeId,
    candidates: Vec<String>,
    configs: Arc<Configs>,
    counters: CallCounters,
) -> Result<Connection, NoConnection> {
    // Report the failure at the most likely address. The seeds that are tried after that address
    // usually belong to other nodes.
    let mut first: Option<String> = None;
    for candidate in candidates {
        match connect_to(node, &candidate, &configs, counters.clone()).await {
            Ok(connection) => return Ok(connection),
            Err(NoConnection::Unreachable(reason)) => {
                first = first.or_else(|| Some(format!("{candidate}: {reason}")));
            }
            Err(refused @ NoConnection::Refused(_)) => return Err(refused),
        }
    }
    Err(NoConnection::Unreachable(first.unwrap_or_else(|| "no address is known".to_owned())))
}

async fn connect_to(
    node: NodeId,
    address: &str,
    configs: &Configs,
    counters: CallCounters,
) -> Result<Connection, NoConnection> {
    let unreachable = NoConnection::Unreachable;
    let tcp = dial(address).await.map_err(unreachable)?;
    let name = names::of_node(node, configs.credentials.cluster());
    let name = ServerName::try_from(name).expect("digits, hex and dots are a DNS name");
    let until = Instant::now() + Duration::from_secs(HANDSHAKE_S);
    let lane = counters.lane;
    let connector = TlsConnector::from(Arc::clone(configs.clients.get(lane)));
    let tls = timeout_at(until, connector.connect(name, tcp))
        .await
        .map_err(|_| unreachable("TLS handshake timed out".to_owned()))?
        .map_err(|error| unreachable(explain(&error)))?;
    if tls.get_ref().1.alpn_protocol() != Some(alpn(lane)) {
        return Err(unreachable("the server does not support the kedge protocol".to_owned()));
    }
    let traffic = Traffic::new();
    let stream = Counted::new(tls, Arc::clone(&traffic), counters);
    let mut greeted = Framed::new(stream, GreetingCodec);
    let greeting = timeout_at(until, greeted.next())
        .await
        .map_err(|_| unreachable("timed out waiting for the greeting".to_owned()))?;
    match greeting {
        Some(Ok(Ok(()))) => {}
        Some(Ok(Err(refusal))) => return Err(NoConnection::Refused(refusal)),
        Some(Err(error)) => return Err(unreachable(error.to_string())),
        None => {
            return Err(unreachable(
                "connection closed by the peer, which rejected this node's certificate".to_owned(),
            ));
        }
    }
    let closing = CancellationToken::new();
    let codec = ClientCodec { closing: closing.clone() };
    let messages = Messages::new(greeted.map_codec(|_| codec));
    Ok(drive(node, lane, messages, traffic, configs.generation, closing))
}

/// Describes a handshake failure, with a hint if a node of another cluster has the address.
fn explain(error: &std::io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    let unknown = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
    match inner {
        Some(inner) if *inner == unknown => format!(
            "a node of another cluster has this address ({error}); check whether that node's \
             disk is not mounted or the node was reinstalled"
        ),
        Some(_) | None => error.to_string(),
    }
}

fn drive<S>(
    node: NodeId,
    lane: Lane,
    messages: Messages<S, ClientCodec>,
    traffic: Arc<Traffic>,
    generation: u64,
    closing: CancellationToken,
) -> Connection
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
{
    let mut config = client::Config::default();
    config.max_in_flight_requests = in_flight_max(lane);
    config.pending_request_buffer = CALLS_IN_FLIGHT_MAX;
    let client::NewClient { client, dispatch } = client::new(config, messages);
    let is_over = Arc::new(AtomicBool::new(false));
    let over = OverOnDrop { is_over: Arc::clone(&is_over), closing: closing.clone() };
    let driver = kedge_task::spawn(async move {
        let _over = over;
        if let Err(error) = dispatch.await {
            tracing::debug!(peer = node.0, lane = lane.as_str(), %error, "peer connection lost");
        }
    });
    Connection {
        calls: client,
        traffic,
        generation,
        is_over,
        closing,
        is_proven: AtomicBool::new(false),
        driver: driver.abort_handle(),
    }
}

/// Connects to `host:port`. Resolves the name each time, because its address may change.
pub(super) async fn dial(address: &str) -> Result<TcpStream, String> {
    let limit = Duration::from_millis(CONNECT_MS);
    let found = timeout(limit, tokio::net::lookup_host(address))
        .await
        .map_err(|_| "DNS lookup timed out".to_owned())?
        .map_err(|error| error.to_string())?;
    let found: Vec<SocketAddr> = found.take(ADDRESSES_TRIED_MAX).collect();
    let mut failed = "the host name has no address".to_owned();
    for address in found {
        match timeout(limit, TcpStream::connect(address)).await {
            Ok(Ok(tcp)) => {
                tcp.set_nodelay(true).map_err(|error| error.to_string())?;
                return Ok(tcp);
            }
            Ok(Err(error)) => failed = error.to_string(),
            Err(_) => failed = "connection timed out".to_owned(),
        }
    }
    Err(failed)
}

/// Reads the first frame of a connection.
struct GreetingCodec;

impl tokio_util::codec::Decoder for GreetingCodec {
    type Item = Result<(), Refusal>;
    type Error = FrameError;

    fn decode(&mut self, from: &mut bytes::BytesMut) -> Result<Option<Self::Item>, FrameError> {
        match super::frame::read(from, PEER_LIMIT)? {
            Some(ToClient::Greeting(greeting)) => Ok(Some(greeting)),
            Some(ToClient::Closing) => Ok(Some(Err(Refusal::Failed("stopping".to_owned())))),
            Some(ToClient::Answer { .. }) | None => Ok(None),
        }
    }

    fn decode_eof(&mut self, from: &mut bytes::BytesMut) -> Result<Option<Self::Item>, FrameError> {
        self.decode(from)
    }
}
