//! Accepts HTTP connections within limits, so that a flood of idle sockets cannot exhaust the file
//! descriptors that the Raft log needs.

use crate::own_certificate::SelfSignedCertificate;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use kedge_gather::Gather;
use kedge_rest::{Body, Interface, Response, Source, Starting};
use kedge_web::Console;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Maximum concurrent connections. The usual limit is 1,024 open files, and the stores need about
/// 100.
const CONNECTIONS_MAX: usize = 600;
/// Maximum concurrent connections per address, so that one client cannot take the connections that
/// other clients and health probes need.
const CONNECTIONS_PER_SOURCE_MAX: usize = 500;
/// Response to connections above the per-address limit.
const TOO_MANY: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 1\r\nconnection: close\r\n\
    content-length: 0\r\n\r\n";
/// Timeout for sending that response.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for receiving a request's headers, on a new or idle connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a request's headers.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Delay after a failed `accept`, for example when file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Grace period for open connections at shutdown.
const GRACE: Duration = Duration::from_secs(10);

/// Handles HTTP requests.
pub(crate) trait RequestHandler: Clone + Send + Sync + 'static {
    /// Returns a handler for a connection from `source`.
    fn to(&self, source: Source) -> Self;

    fn answer(&self, request: Request<Incoming>) -> BoxFuture<'static, Response>;
}

/// The handlers of a running node: the REST API and the console.
#[derive(Clone)]
pub(crate) struct Frontends {
    interface: Interface,
    console: Console,
}

impl Frontends {
    pub(crate) fn new(interface: Interface, is_demo: bool) -> Self {
        Self { console: Console::new(interface.clone(), is_demo), interface }
    }
}

impl RequestHandler for Frontends {
    fn to(&self, source: Source) -> Self {
        Self { interface: self.interface.to(source), console: self.console.to(source) }
    }

    fn answer(&self, request: Request<Incoming>) -> BoxFuture<'static, Response> {
        if Console::takes(&request) {
            let console = self.console.clone();
            return async move { console.answer(request.map(Body::new)).await }.boxed();
        }
        self.interface.answer(request)
    }
}

impl RequestHandler for Starting {
    fn to(&self, _source: Source) -> Self {
        self.clone()
    }

    fn answer(&self, request: Request<Incoming>) -> BoxFuture<'static, Response> {
        std::future::ready(Self::answer(self, &request)).boxed()
    }
}

/// The REST API's listener.
pub(crate) struct Listener {
    pub(crate) port: TcpListener,
    /// `None` for plain HTTP.
    pub(crate) tls: Option<TlsAcceptor>,
    /// The self-signed certificate, if one is used.
    pub(crate) own: Option<SelfSignedCertificate>,
}

/// Serves until stopped, then gives open connections a grace period.
pub(crate) async fn serve(
    listener: Listener,
    faces: impl RequestHandler,
    stopped: watch::Receiver<bool>,
) {
    let graceful = accept_all(&listener, &faces, stopped).await;
    drop(listener);
    if tokio::time::timeout(GRACE, graceful.shutdown()).await.is_err() {
        tracing::warn!("connections are still open, closing them");
    }
}

/// Serves the port during startup. Dropping it closes the port.
pub(crate) struct StartupServer {
    stop: watch::Sender<bool>,
    serving: JoinHandle<Listener>,
}

impl StartupServer {
    pub(crate) fn begin(listener: Listener, starting: Starting) -> Self {
        let (stop, stopped) = watch::channel(false);
        let serving = kedge_task::spawn(async move {
            let graceful = accept_all(&listener, &starting, stopped).await;
            // These connections close after their pending response. The running node accepts new
            // ones.
            kedge_task::spawn(tokio::time::timeout(GRACE, graceful.shutdown()));
            listener
        });
        Self { stop, serving }
    }

    /// Stops serving and hands the listener to the running node.
    pub(crate) async fn end(mut self) -> anyhow::Result<Listener> {
        self.stop.send_replace(true);
        Ok((&mut self.serving).await?)
    }
}

impl Drop for StartupServer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn accept_all<A: RequestHandler>(
    listener: &Listener,
    answers: &A,
    mut stopped: watch::Receiver<bool>,
) -> GracefulShutdown {
    let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let graceful = GracefulShutdown::new();
    let sources = Sources::default();
    loop {
        let next = tokio::select! {
            next = accept(&listener.port, &room) => next,
            // The sender is dropped only with the node.
            _ = stopped.wait_for(|stop| *stop) => break,
        };
        match next {
            Ok((stream, peer, place)) => {
                let Some(own) = sources.enter(peer.ip()) else {
                    let is_plain = listener.tls.is_none();
                    kedge_task::spawn(async move {
                        if is_plain {
                            let _ = tokio::time::timeout(REFUSAL_TIMEOUT, refuse(stream)).await;
                        }
                        drop(place);
                    });
                    continue;
                };
                let source = Source { address: Some(peer.ip()), is_secure: listener.tls.is_some() };
                let (answers, watcher) = (answers.to(source), graceful.watcher());
                let tls = listener.tls.clone();
                kedge_task::spawn(async move {
                    // Client disconnects are not server errors.
                    if let Err(error) = serve_connection(watcher, answers, stream, tls).await {
                        tracing::debug!(%peer, error, "connection ended");
                    }
                    drop((place, own));
                });
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    graceful
}

/// Connection counts by address.
#[derive(Debug, Clone, Default)]
struct Sources(Arc<Mutex<HashMap<IpAddr, usize>>>);

/// Counts a connection until it is dropped.
#[derive(Debug)]
struct ConnectionGuard(Sources, IpAddr);

impl Sources {
    /// Counts a new connection, or returns `None` if the address has reached its limit.
    fn enter(&self, source: IpAddr) -> Option<ConnectionGuard> {
        let mut counts = self.0.lock();
        let count = counts.entry(source).or_default();
        if *count >= CONNECTIONS_PER_SOURCE_MAX {
            return None;
        }
        *count += 1;
        Some(ConnectionGuard(self.clone(), source))
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let mut counts = self.0.0.lock();
        if let Some(count) = counts.get_mut(&self.1) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.1);
            }
        }
    }
}

/// Sends a 503 response. The request must be read first, or the client may not receive the
/// response.
async fn refuse(mut stream: TcpStream) {
    let mut request = [0; 1 << 10];
    if stream.read(&mut request).await.is_ok() && stream.write_all(TOO_MANY).await.is_ok() {
        let _ = stream.shutdown().await;
    }
}

async fn accept(
    listener: &TcpListener,
    room: &Arc<Semaphore>,
) -> std::io::Result<(TcpStream, SocketAddr, OwnedSemaphorePermit)> {
    // While this waits, further clients remain in the kernel's accept queue.
    let place = Arc::clone(room).acquire_owned().await.map_err(std::io::Error::other)?;
    let (stream, mut peer) = listener.accept().await?;
    // An IPv6 listener reports an IPv4 client as `::ffff:192.0.2.1`, which matches no IPv4 network.
    peer.set_ip(peer.ip().to_canonical());
    // Send small responses immediately.
    stream.set_nodelay(true)?;
    Ok((stream, peer, place))
}

/// Serves one connection, with or without TLS.
async fn serve_connection<A: RequestHandler>(
    watcher: Watcher,
    answers: A,
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
) -> Result<(), BoxError> {
    let Some(tls) = tls else { return serve_http(watcher, answers, stream).await };
    let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await??;
    Box::pin(serve_http(watcher, answers, stream)).await
}

async fn serve_http<A: RequestHandler, S>(
    watcher: Watcher,
    answers: A,
    stream: S,
) -> Result<(), BoxError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_BYTES_MAX);
    builder.http2().timer(TokioTimer::new()).keep_alive_interval(HEAD_TIMEOUT);
    let connection = builder
        .serve_connection_with_upgrades(
            TokioIo::new(Gather::new(stream)),
            service_fn(move |request| answers.answer(request).map(Ok::<_, !>)),
        )
        .into_owned();
    watcher.watch(connection).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_leaves_connections_to_others() {
        let sources = Sources::default();
        let [one, two]: [IpAddr; 2] = [[10, 0, 0, 1].into(), [10, 0, 0, 2].into()];
        let mut held: Vec<_> =
            (0..CONNECTIONS_PER_SOURCE_MAX).map(|_| sources.enter(one)).collect();
        assert!(held.iter().all(Option::is_some) && sources.enter(one).is_none());
        assert!(sources.enter(two).is_some());
        held.pop();
        assert!(sources.enter(one).is_some());
        drop(held);
        assert!(sources.0.lock().is_empty(), "addresses without connections take no memory");
    }
}
