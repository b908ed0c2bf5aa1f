//! The middleware around every handler.
//!
//! It knows only the route table of `kedge-api`. Anything that is specific to an operation is a field
//! of its route.

pub(crate) mod anchore_errors;
mod bodies;
pub(crate) mod concurrency;
pub(crate) mod context;
pub(crate) mod errors;
pub(crate) mod guard;
pub(crate) mod handler;
pub(crate) mod harbor;
mod load;
pub(crate) mod metrics;
pub(crate) mod observe;
pub(crate) mod pending;
pub(crate) mod proxy;
mod refusals;
pub(crate) mod repeat;
mod shares;
pub(crate) mod stale;
pub(crate) mod table;

use crate::Options;
use crate::frame::concurrency::Limits;
use crate::frame::load::Load;
use crate::frame::metrics::Metrics;
use crate::frame::pending::PendingReads;
use crate::frame::proxy::Proxies;
use crate::frame::refusals::Refusals;
use crate::limits::PENDING_LOGINS_MAX;
use axum::http::header::{AUTHORIZATION, COOKIE};
use axum::http::{HeaderMap, HeaderValue};
use kedge_app::Context;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Deref;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// The server's shared state. Cloned several times per request.
#[derive(Clone)]
pub(crate) struct Server(Arc<Parts>);

pub(crate) struct Parts {
    pub(crate) app: Context,
    pub(crate) metrics: Metrics,
    pub(crate) options: Options,
    pub(crate) limits: Limits,
    /// Hashes credentials for the concurrency limits, with a different key in each process.
    logins: RandomState,
    pub(crate) proxies: Proxies,
    refusals: Refusals,
    pending_logins: PendingReads,
}

impl Server {
    pub(crate) fn new(app: Context, metrics: Metrics, options: Options) -> Self {
        let load = Load::default();
        load.watch();
        let limits = Limits::new(options.requests_max, &load);
        let proxies = Proxies::new(&options.trusted_proxies);
        let logins = RandomState::new();
        let refusals = Refusals::new(Handle::current().metrics().num_workers(), Instant::now());
        let pending_logins = PendingReads::new(PENDING_LOGINS_MAX);
        Self(Arc::new(Parts {
            app,
            metrics,
            options,
            limits,
            logins,
            proxies,
            refusals,
            pending_logins,
        }))
    }

    /// Hashes a request's credentials and client address.
    fn login_hash(&self, headers: &HeaderMap) -> u64 {
        let credentials = headers.get(AUTHORIZATION).or_else(|| headers.get(COOKIE));
        self.logins.hash_one((credentials.map(HeaderValue::as_bytes), context::source()))
    }
}

impl Deref for Server {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}
