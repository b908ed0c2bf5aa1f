//! The HTTP server for the handlers of `kedge-app`: the Anchore API (`/v2`), the native API
//! (`/kedge/v1`) and Harbor's scanner adapter API. `frame` contains the middleware, and `v1` translates
//! Anchore Engine requests to `/v2`.
//!
//! A request passes through these stages, in order:
//!
//! 1. `observe` assigns the request ID, opens the span, records metrics and catches panics.
//! 2. `table` selects the route from the operations that `kedge-api` declares.
//! 3. `guard` checks the concurrency limit, state freshness, credentials, permission and media type.
//! 4. `handler` passes the request to the operation's handler, and converts the response.
//!
//! This crate contains no feature code. It must not access stores, the cluster or actors directly.

pub mod limits;
mod options;

pub use axum::body::Body;
pub use axum::response::Response;
pub use frame::concurrency::Permits;
pub use frame::pending::PendingReads;
pub use kedge_app::handler::Client as Source;
pub use options::Options;
pub use starting::Starting;

mod frame;
mod starting;

mod v1;

use crate::frame::Server;
use crate::frame::errors::{ErrorBody, problem_body};
use crate::frame::metrics::Metrics;
use crate::frame::observe::observe;
use crate::frame::table::router;
use axum::Router;
use axum::body::HttpBody;
use axum::extract::Request;
use bytes::Bytes;
use futures::future::BoxFuture;
use kedge_api::routes::ApiFamily;
use kedge_app::Context;
use kedge_app::system::support;
use prometheus_client::registry::Registry;
use tower::BoxError;

/// Returns the error format of an API.
fn error_body(family: ApiFamily) -> ErrorBody {
    match family {
        ApiFamily::Anchore => frame::anchore_errors::error_body,
        ApiFamily::Kedge => problem_body,
        ApiFamily::Harbor => frame::harbor::error_body,
    }
}

/// The REST API as a service. Cheap to clone.
#[derive(Clone)]
pub struct Interface {
    server: Server,
    router: Router,
    source: Source,
}

impl Interface {
    /// `registry` holds the metrics of the node's other parts, and should have the prefix `kedge`.
    #[must_use]
    pub fn new(app: Context, registry: Registry, options: &Options) -> Self {
        let metrics = Metrics::new(registry);
        let scraped = metrics.clone();
        support::set_metrics(
            &app,
            Box::new(move |app| {
                let metrics = scraped.clone();
                Box::pin(async move { metrics.scrape(&app).await })
            }),
        );
        let server = Server::new(app, metrics, options.clone());
        let router = v1::beside(router(&server, kedge_app::handlers(), error_body));
        Self { server, router, source: Source::default() }
    }

    /// Returns the service for one connection. Its address is used to throttle password guessing, and its
    /// encryption determines the attributes of cookies.
    #[must_use]
    pub fn to(&self, source: Source) -> Self {
        Self { source, ..self.clone() }
    }

    pub fn answer<B>(&self, request: Request<B>) -> BoxFuture<'static, Response>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BoxError>,
    {
        Box::pin(observe(self.clone(), request.map(Body::new)))
    }
}
