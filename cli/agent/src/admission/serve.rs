//! The webhook server. It serves only HTTPS, as Kubernetes requires.

use super::{AdmissionHandler, Reply};
use crate::Logger;
use crate::limits::{
    CONNECTIONS_MAX, DRAIN_WAIT, HANDSHAKE_TIMEOUT, REVIEW_BYTES_MAX, REVIEW_TIMEOUT,
    REVIEW_TIMEOUT_MARGIN, REVIEW_TIMEOUT_MAX,
};
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use rustls::ServerConfig;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsAcceptor;

/// How often the certificate is reloaded.
const CERTIFICATE_RELOAD_INTERVAL: Duration = Duration::from_secs(30);
/// Delay after a failed `accept`.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An error starting the server.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The address cannot be bound.
    #[error("{address}: {source}")]
    Port { address: SocketAddr, source: std::io::Error },
    /// The certificate or its key cannot be used.
    #[error("{path}: {what}")]
    Certificate { path: PathBuf, what: String },
}

/// A bound HTTPS listener.
#[derive(Debug)]
pub struct Server {
    port: TcpListener,
    files: (PathBuf, PathBuf),
    tls: Arc<ServerConfig>,
}

impl Server {
    /// Binds `address` and loads the certificate and key from PEM files.
    pub async fn open(
        address: SocketAddr,
        certificate: PathBuf,
        key: PathBuf,
    ) -> Result<Self, ServerError> {
        let tls = config(&certificate, &key)?;
        let port = TcpListener::bind(kedge_egress::bindable(address)).await;
        let port = port.map_err(|source| ServerError::Port { address, source })?;
        Ok(Self { port, files: (certificate, key), tls })
    }

    /// Returns the local address.
    pub fn address(&self) -> std::io::Result<SocketAddr> {
        self.port.local_addr()
    }

    /// Serves until a few seconds after `stop`, in which Kubernetes removes the pod from its Service. Then
    /// finishes the running reviews.
    pub async fn run(
        self,
        handler: AdmissionHandler,
        logger: Logger,
        stop: impl Future<Output = ()>,
    ) {
        let connections = GracefulShutdown::new();
        let drained = async {
            stop.await;
            tokio::time::sleep(DRAIN_WAIT).await;
        };

        tokio::select! {
            () = self.accept(handler, logger, &connections) => {}
            () = drained => {}
        }
        let _ = tokio::time::timeout(REVIEW_TIMEOUT, connections.shutdown()).await;
    }

    /// Accepts connections until dropped. A changed certificate takes effect within 30 seconds.
    async fn accept(
        mut self,
        handler: AdmissionHandler,
        logger: Logger,
        connections: &GracefulShutdown,
    ) {
        let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let mut reload = tokio::time::interval(CERTIFICATE_RELOAD_INTERVAL);
        loop {
            let accepted = tokio::select! {
                accepted = self.port.accept() => accepted,
                _ = reload.tick() => {
                    match config(&self.files.0, &self.files.1) {
                        Ok(tls) => self.tls = tls,
                        Err(error) => logger.warn(&format!("failed to reload the certificate; keeping the previous one: {error}")),
                    }
                    continue;
                }
            };
            let Ok((stream, _)) = accepted else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            // Close connections over the limit; the API server reconnects.
            let Ok(place) = Arc::clone(&room).try_acquire_owned() else { continue };
            let (tls, handler) = (TlsAcceptor::from(Arc::clone(&self.tls)), handler.clone());
            let watcher = connections.watcher();
            tokio::spawn(async move {
                handle_connection(stream, tls, handler, watcher).await;
                drop(place);
            });
        }
    }
}

fn config(certificate: &Path, key: &Path) -> Result<Arc<ServerConfig>, ServerError> {
    let bad = |path: &Path, what: String| ServerError::Certificate { path: path.to_owned(), what };
    let chain = CertificateDer::pem_file_iter(certificate)
        .and_then(|all| all.collect::<Result<Vec<_>, _>>())
        .map_err(|error| bad(certificate, error.to_string()))?;
    let own = PrivateKeyDer::from_pem_file(key).map_err(|error| bad(key, error.to_string()))?;
    let provider = Arc::new(kedge_egress::tls_provider());
    let builder =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder
        .map_err(|error| bad(certificate, error.to_string()))?
        .with_no_client_auth()
        .with_single_cert(chain, own)
        .map_err(|error| bad(certificate, error.to_string()))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

async fn handle_connection(
    stream: TcpStream,
    tls: TlsAcceptor,
    handler: AdmissionHandler,
    watcher: Watcher,
) {
    let _ = stream.set_nodelay(true);
    let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await else {
        return;
    };
    let service = service_fn(move |request| {
        let handler = handler.clone();
        async move { Ok::<_, !>(answer(&handler, request).await) }
    });
    let builder = Builder::new(TokioExecutor::new());

    // Errors from client disconnects are ignored.
    let _ = watcher.watch(builder.serve_connection(TokioIo::new(stream), service)).await;
}

async fn answer(handler: &AdmissionHandler, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let (status, text) = match (request.method(), request.uri().path()) {
        (&Method::GET, "/health") => (StatusCode::OK, String::new()),
        (&Method::POST, _) => handler.answer(request).await,
        (_, _) => (StatusCode::METHOD_NOT_ALLOWED, "admission reviews must use POST".to_owned()),
    };
    response(status, text)
}

/// Returns the response deadline from the `timeout=10s` parameter that Kubernetes sends.
fn deadline(query: &str) -> Instant {
    let timeout = query.split('&').find_map(|pair| pair.strip_prefix("timeout="));
    let seconds = timeout.and_then(|text| text.strip_suffix('s')?.parse::<u64>().ok());
    let time_limit = seconds.map_or(REVIEW_TIMEOUT, Duration::from_secs).min(REVIEW_TIMEOUT_MAX);
    Instant::now() + time_limit.saturating_sub(REVIEW_TIMEOUT_MARGIN)
}

fn too_large() -> Reply {
    let text = format!("the review exceeds the limit of {REVIEW_BYTES_MAX} bytes");
    (StatusCode::PAYLOAD_TOO_LARGE, text)
}

impl AdmissionHandler {
    /// Authorizes a request, then reads and answers its review.
    pub(super) async fn answer<B>(&self, request: Request<B>) -> Reply
    where
        B: Body<Data = Bytes>,
        B::Error: std::error::Error + Send + Sync + 'static,
    {
        let (head, body) = request.into_parts();
        let deadline = deadline(head.uri.query().unwrap_or_default());
        let [authorization, length] =
            [AUTHORIZATION, CONTENT_LENGTH].map(|name| head.headers.get(name)?.to_str().ok());
        let target = match self.authorize(head.uri.path(), authorization, deadline).await {
            Ok(target) => target,
            Err(reply) => return reply,
        };
        let length = length.and_then(|text| text.parse().ok()).unwrap_or(REVIEW_BYTES_MAX);
        if length > REVIEW_BYTES_MAX {
            return too_large();
        }
        // Reserve three times the length: for the body, the strings that are copied from it, and
        // the request to the nodes.
        let _memory = match self.reserve(&target, 3 * length) {
            Ok(permit) => permit,
            Err(reply) => return reply,
        };
        let body = match timeout_at(deadline, Limited::new(body, length).collect()).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) if error.is::<LengthLimitError>() => return too_large(),
            Ok(Err(_)) | Err(_) => {
                return (StatusCode::BAD_REQUEST, "the body could not be read in time".to_owned());
            }
        };
        self.review(&target, &body, deadline).await
    }
}

/// Builds the response. The API server shows an error message only if it is a Kubernetes `Status`.
fn response(status: StatusCode, text: String) -> Response<Full<Bytes>> {
    let body = if status == StatusCode::OK {
        text
    } else {
        let failure = json!({"apiVersion": "v1", "kind": "Status", "status": "Failure",
            "code": status.as_u16(), "message": text});
        failure.to_string()
    };
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, http::HeaderValue::from_static("application/json"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    async fn body(status: StatusCode, text: &str) -> Value {
        let made = response(status, text.to_owned());
        assert_eq!(made.status(), status);
        assert_eq!(made.headers()[CONTENT_TYPE], "application/json");
        serde_json::from_slice(&made.into_body().collect().await.unwrap().to_bytes()).unwrap()
    }

    #[tokio::test]
    async fn a_failure_is_a_status_of_kubernetes() {
        let expected = json!({"apiVersion": "v1", "kind": "Status", "status": "Failure",
            "code": 503, "message": "the nodes are away"});
        assert_eq!(body(StatusCode::SERVICE_UNAVAILABLE, "the nodes are away").await, expected);
        assert_eq!(body(StatusCode::OK, "[1]").await, json!([1]), "an answer stays as it is");
    }
}
