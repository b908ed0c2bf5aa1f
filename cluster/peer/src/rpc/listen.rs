//! The server side: the peer port.
//!
//! A connection counts as a peer connection only if its certificate is valid and names a member of
//! this cluster. Membership is rechecked on every request and once per second. Rejections are
//! logged with their source address at a limited rate, and the client learns only what TLS reveals.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use kedge_model::tokens::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{MissedTickBehavior, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Serve;
use super::join::{self, ServeJoin};
use super::meet::{self, Meeting};
use super::metrics::ServerCounters;
use super::serving;
use super::sources::{Allowance, InFlight, LogLimit, Source};
use super::tls::{JOIN_ALPN, MEET_ALPN, TlsState, lane_of};
use super::wire::Lane;
use crate::identity::ClusterId;
use crate::limits::{
    CONNECTIONS_MAX, CONNECTIONS_PER_LANE_MAX, HANDSHAKE_S, HANDSHAKES_MAX,
    HANDSHAKES_PER_SOURCE_MAX, JOIN_FAILURES_MAX, JOIN_FAILURES_S, MEMBERSHIP_CHECK_MS, STOP_MS,
};
use crate::pki::names::{self, CertificateInfo};

/// Delay after `accept` fails, typically because file descriptors ran out.
pub(super) const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

/// The services on the peer port.
#[derive(Clone)]
pub struct Services {
    pub tls: Arc<TlsState>,
    pub serve: Arc<dyn Serve>,
    /// Admits new nodes. If `None`, joins are rejected.
    pub join: Option<Arc<dyn ServeJoin>>,
    /// Handles discovery by cluster secret. If `None`, discovery is disabled.
    pub meeting: Option<Meeting>,
    /// Returns true if a node is currently a member. Called for every request, so it must be fast.
    pub is_member: Arc<dyn Fn(NodeId) -> bool + Send + Sync>,
    /// Called when an unauthenticated client expects a node of another cluster at this address.
    pub stranger: Arc<dyn Fn(IpAddr, NodeId, ClusterId) + Send + Sync>,
}

impl std::fmt::Debug for Services {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Services")
    }
}

/// An open peer port. Dropping it closes the port and all connections at once.
#[derive(Debug)]
pub struct Listener {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) services: Services,
    pub(super) served: ServerCounters,
    /// Stops new connections and requests.
    pub(super) stop: CancellationToken,
    /// Aborts everything.
    pub(super) kill: CancellationToken,
    pub(super) tasks: TaskTracker,
    pub(super) log: LogLimit,
    pub(super) join_failures: Allowance,
    handshakes: InFlight,
    room: Arc<Semaphore>,
    connections: Mutex<Connections>,
}

#[derive(Debug, Default)]
struct Connections {
    next: u64,
    of: HashMap<(NodeId, Lane), VecDeque<(u64, CancellationToken)>>,
}

/// Accepts connections on a bound socket until the listener is stopped or dropped.
pub fn listen_on(tcp: TcpListener, services: Services) -> io::Result<Listener> {
    let address = tcp.local_addr()?;
    let shared = Arc::new(Shared {
        services,
        served: ServerCounters::default(),
        stop: CancellationToken::new(),
        kill: CancellationToken::new(),
        tasks: TaskTracker::new(),
        log: LogLimit::default(),
        join_failures: Allowance::new(JOIN_FAILURES_MAX, Duration::from_secs(JOIN_FAILURES_S)),
        handshakes: InFlight::default(),
        room: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
        connections: Mutex::default(),
    });
    shared.tasks.spawn(Arc::clone(&shared).accept_all(tcp));
    shared.tasks.spawn(Arc::clone(&shared).watch_members());
    Ok(Listener { address, shared })
}

impl Listener {
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the server counters.
    #[must_use]
    pub fn served(&self) -> &ServerCounters {
        &self.shared.served
    }

    /// Returns the number of open peer connections.
    #[must_use]
    pub fn connection_count(&self) -> usize {
        self.shared.connections().of.values().map(VecDeque::len).sum()
    }

    /// Stops accepting connections, notifies peers, serves requests in flight for up to
    /// [`STOP_MS`], and closes everything.
    pub async fn stop(self) {
        self.shared.stop.cancel();
        self.shared.tasks.close();
        // The connections close on their own within this time.
        let patience = Duration::from_millis(2 * STOP_MS);
        if timeout(patience, self.shared.tasks.wait()).await.is_err() {
            self.shared.kill.cancel();
            self.shared.tasks.wait().await;
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.shared.stop.cancel();
        self.shared.kill.cancel();
    }
}

/// The kind of client, as determined by the handshake.
enum ClientKind {
    Peer(NodeId, Lane),
    Joiner,
    Seeker(Meeting),
}

impl Shared {
    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock()
    }

    async fn accept_all(self: Arc<Self>, tcp: TcpListener) {
        loop {
            let accepted = tokio::select! {
                () = self.stop.cancelled() => return,
                accepted = tcp.accept() => accepted,
            };
            match accepted {
                Ok((stream, from)) => self.take(stream, from),
                Err(error) => {
                    if let Some(kept_back) = self.log.admit() {
                        tracing::warn!(%error, kept_back, "failed to accept a connection on the peer port");
                    }
                    tokio::time::sleep(ACCEPT_AGAIN).await;
                }
            }
        }
    }

    /// Closes the connections of removed nodes.
    async fn watch_members(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(Duration::from_millis(MEMBERSHIP_CHECK_MS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return,
                _ = ticks.tick() => {}
            }
            let mut nodes: Vec<_> = self.connections().of.keys().map(|&(node, _)| node).collect();
            nodes.sort_unstable();
            nodes.dedup();
            nodes.retain(|&node| !(self.services.is_member)(node));
            let connections = self.connections();
            let of_removed = connections.of.iter().filter(|((node, _), _)| nodes.contains(node));
            of_removed.flat_map(|(_, all)| all).for_each(|(_, cancel)| cancel.cancel());
        }
    }

    fn take(self: &Arc<Self>, stream: TcpStream, from: SocketAddr) {
        let source = Source::of(from.ip());
        let Ok(room) = Arc::clone(&self.room).try_acquire_owned() else {
            return self.refuse(from, "too many open connections");
        };
        if !self.handshakes.begin(source, HANDSHAKES_MAX, HANDSHAKES_PER_SOURCE_MAX) {
            return self
                .refuse(from, "too many concurrent handshakes, in total or from this source");
        }
        let handshake = Handshake { shared: Arc::clone(self), source };
        let shared = Arc::clone(self);
        self.tasks.spawn(async move {
            tokio::select! {
                () = shared.kill.cancelled() => {}
                () = shared.admit(stream, from, handshake, room) => {}
            }
        });
    }

    async fn admit(
        self: &Arc<Self>,
        stream: TcpStream,
        from: SocketAddr,
        handshake: Handshake,
        room: OwnedSemaphorePermit,
    ) {
        let limit = Duration::from_secs(HANDSHAKE_S);
        let (stream, whose) = match timeout(limit, self.handshake(stream, from.ip())).await {
            Ok(Ok(shaken)) => shaken,
            Ok(Err(reason)) => return self.refuse(from, &reason),
            Err(_) => return self.refuse(from, "TLS handshake timed out"),
        };
        match whose {
            ClientKind::Peer(node, lane) => {
                drop(handshake);
                serving::serve_peer(self, stream, from, node, lane).await;
            }
            // Clients without a certificate keep counting toward the handshake limits.
            ClientKind::Joiner => join::serve(self, stream, from).await,
            ClientKind::Seeker(meeting) => meet::serve(self, &meeting, stream, from).await,
        }
        drop(room);
    }

    async fn handshake(
        &self,
        stream: TcpStream,
        from: IpAddr,
    ) -> Result<(TlsStream<TcpStream>, ClientKind), String> {
        let io = |error: io::Error| error.to_string();
        stream.set_nodelay(true).map_err(io)?;
        let acceptor = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream);
        let hello = acceptor.await.map_err(io)?;
        let configs = self.services.tls.configs();
        let own = configs.credentials.cluster();
        let mut protocols = hello.client_hello().alpn().into_iter().flatten();
        let has_no_certificate = protocols.any(|protocol| match protocol {
            JOIN_ALPN => self.services.join.is_some(),
            MEET_ALPN => self.services.meeting.is_some(),
            _ => false,
        });
        drop(protocols);
        let wanted = hello.client_hello().server_name().and_then(names::parse_node);
        if let Some((node, cluster)) = wanted.filter(|(_, cluster)| *cluster != own) {
            (self.services.stranger)(from, node, cluster);
        }
        let config = match has_no_certificate {
            true => &configs.join_server,
            false => &configs.peer_server,
        };
        let stream = hello.into_stream(Arc::clone(config)).await.map_err(io)?;
        let (_, session) = stream.get_ref();
        let protocol = session.alpn_protocol().ok_or("the client requested no protocol")?;
        if protocol == JOIN_ALPN {
            return Ok((stream, ClientKind::Joiner));
        }
        if protocol == MEET_ALPN {
            let meeting = self
                .services
                .meeting
                .clone()
                .ok_or("the client uses a cluster secret, but this node has none")?;
            return Ok((stream, ClientKind::Seeker(meeting)));
        }
        let lane = lane_of(protocol).ok_or("the client requested an unknown protocol")?;
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.ok_or("the client presented no certificate")?;
        let facts = CertificateInfo::read_of(certificate, configs.credentials.cluster())
            .map_err(|error| error.to_string())?;
        if facts.node == configs.credentials.node() {
            return Err(
                "the client presented this node's certificate: two processes share one identity"
                    .into(),
            );
        }
        Ok((stream, ClientKind::Peer(facts.node, lane)))
    }

    /// Counts and logs a rejected connection.
    pub(super) fn refuse(&self, from: SocketAddr, reason: &str) {
        self.served.connections_refused.add(1);
        if let Some(kept_back) = self.log.admit() {
            tracing::warn!(%from, reason, kept_back, "connection to the peer port rejected");
        }
    }

    /// Registers a peer connection, closing the oldest if there are too many.
    pub(super) fn enter(self: &Arc<Self>, node: NodeId, lane: Lane) -> RegisteredConnection {
        let cancel = self.kill.child_token();
        let mut connections = self.connections();
        let id = connections.next;
        connections.next += 1;
        let all = connections.of.entry((node, lane)).or_default();
        all.push_back((id, cancel.clone()));
        if all.len() > CONNECTIONS_PER_LANE_MAX
            && let Some((_, oldest)) = all.pop_front()
        {
            oldest.cancel();
        }
        drop(connections);
        RegisteredConnection { shared: Arc::clone(self), key: (node, lane), id, cancel }
    }
}

/// A guard for a handshake in progress.
struct Handshake {
    shared: Arc<Shared>,
    source: Source,
}

impl Drop for Handshake {
    fn drop(&mut self) {
        self.shared.handshakes.end(self.source);
    }
}

/// A registered connection.
pub(super) struct RegisteredConnection {
    shared: Arc<Shared>,
    key: (NodeId, Lane),
    id: u64,
    /// Canceled when the connection must close immediately.
    pub(super) cancel: CancellationToken,
}

impl Drop for RegisteredConnection {
    fn drop(&mut self) {
        let mut connections = self.shared.connections();
        if let Some(all) = connections.of.get_mut(&self.key) {
            all.retain(|(id, _)| *id != self.id);
            if all.is_empty() {
                connections.of.remove(&self.key);
            }
        }
    }
}
