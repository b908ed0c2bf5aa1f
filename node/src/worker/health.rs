//! The probes of a worker.

use crate::serve::{Listener, RequestHandler, serve};
use anyhow::{Context as _, Result};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use kedge_rest::{Body, Response, Source};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::TcpListener;

/// Whether a node accepted the latest request for a job. Clones share the value.
#[derive(Clone, Default)]
pub(super) struct Health(Arc<AtomicBool>);

impl Health {
    pub(super) fn is_ready(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn set_ready(&self, is_ready: bool) {
        self.0.store(is_ready, Ordering::Relaxed);
    }

    /// Serves the probes in the background until the process exits.
    pub(super) async fn listen(&self, address: SocketAddr) -> Result<()> {
        let port = TcpListener::bind(kedge_egress::bindable(address)).await;
        let port = port.with_context(|| format!("failed to listen on {address}"))?;
        let health = self.clone();
        kedge_task::spawn(async move {
            let (_running, stopped) = tokio::sync::watch::channel(false);
            serve(Listener { port, tls: None, own: None }, health, stopped).await;
        });
        Ok(())
    }
}

impl RequestHandler for Health {
    fn to(&self, _source: Source) -> Self {
        self.clone()
    }

    fn answer(&self, request: Request<Incoming>) -> BoxFuture<'static, Response> {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = match request.uri().path() {
            "/readyz" if !self.is_ready() => StatusCode::SERVICE_UNAVAILABLE,
            "/livez" | "/readyz" => StatusCode::OK,
            _ => StatusCode::NOT_FOUND,
        };
        std::future::ready(response).boxed()
    }
}
