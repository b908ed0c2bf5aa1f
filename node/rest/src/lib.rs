//! The REST API, built on the use cases of `kedge-app`. Each API family has a directory: `anchore`
//! for `/v2` as the contract defines it, `kedge` for the native `/kedge/v1`, and `harbor` for Harbor's
//! scanner adapter API. `v1` translates Anchore Engine requests to `/v2`, and `frame` contains the
//! code that all families share.
//!
//! A request passes through these stages, in order:
//!
//! 1. `observe` assigns the request ID, opens the span, records metrics and catches panics.
//! 2. `table` selects the route from the operations that `kedge-api` declares.
//! 3. `guard` checks the concurrency limit, state freshness, credentials, permission and media type.
//! 4. `dispatch` decodes the path, query and JSON body into the operation's type, calls the handler,
//!    and encodes the result with the route's status.
//!
//! Each operation has exactly one handler; a missing handler is a compile error. A handler only
//! converts between API types and application types. It destructures its operation, query and body
//! without `..`, so the compiler reports a parameter that the handler ignores.
//!
//! Only this crate uses axum. It must not access stores, the cluster or actors directly.

pub mod limits;
mod options;

pub use axum::body::Body;
pub use axum::response::Response;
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

/// How the errors of a face are written.
fn error_body(face: ApiFamily) -> ErrorBody {
    match face {
        ApiFamily::Anchore => frame::anchore_errors::error_body,
        ApiFamily::Kedge => problem_body,
        ApiFamily::Harbor => frame::harbor::error_body,
    }
}

/// The interface: what answers requests. Cheap to clone.
#[derive(Clone)]
pub struct Interface {
    server: Server,
    router: Router,
    source: Source,
}

impl Interface {
    /// Over these use cases. `registry` holds the metrics of the other parts of the node and should
    /// have the prefix `kedge`.
    #[must_use]
    pub fn new(app: Context, registry: Registry, options: &Options) -> Self {
        let metrics = Metrics::new(registry);
        let told = metrics.clone();
        support::set_metrics(
            &app,
            Box::new(move |app| {
                let metrics = told.clone();
                Box::pin(async move { metrics.scrape(&app).await })
            }),
        );
        let server = Server::new(app, metrics, options.clone());
        let router = v1::beside(router(&server, kedge_app::handlers(), error_body));
        Self { server, router, source: Source::default() }
    }

    /// The same for requests that come from there: guessing of passwords is slowed down by its
    /// source, and cookies are protected as far as the way there allows.
    #[must_use]
    pub fn to(&self, source: Source) -> Self {
        Self { source, ..self.clone() }
    }

    /// Answers a request.
    pub fn answer<B>(&self, request: Request<B>) -> BoxFuture<'static, Response>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BoxError>,
    {
        Box::pin(observe(self.clone(), request.map(Body::new)))
    }
}
