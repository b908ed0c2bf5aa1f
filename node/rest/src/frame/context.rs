//! Task-local information about the current request.

use crate::frame::errors::{ErrorBody, problem_body};
use kedge_api::routes::{ApiFamily, Route};
use kedge_app::access::credentials::LoginAttempt;
use kedge_app::handler::Client as Source;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::net::IpAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Clone, Default)]
pub(crate) struct RequestContext {
    /// `Anchore-Request-Id`, from the client or generated.
    pub(crate) request_id: String,
}

/// The request, and what the server has learned about it so far.
struct Current {
    context: RequestContext,
    source: Source,
    /// The path pattern of the matched route, for metrics.
    route: Cell<&'static str>,
    /// Whether the route belongs to the Anchore API, whose clients expect its error format.
    is_contract: Cell<bool>,
    /// The error format of the route's API.
    error_body: Cell<ErrorBody>,
    login: RefCell<LoginAttempt>,
}

/// The metric label for an unknown path. The path itself is chosen by the client.
const UNMATCHED: &str = "unmatched";

tokio::task_local! {
    static CURRENT: Current;
}

impl RequestContext {
    /// Runs `work` as this request. Also returns the path pattern of the route that matched.
    pub(crate) fn scope<F: Future>(
        self,
        source: Source,
        work: F,
    ) -> impl Future<Output = (F::Output, &'static str)> {
        let (route, error_body) = (Cell::new(UNMATCHED), Cell::new(problem_body as ErrorBody));
        let login = RefCell::default();
        let is_contract = Cell::new(false);
        let current = Current { context: self, source, route, is_contract, error_body, login };
        CURRENT.scope(current, async { (work.await, CURRENT.with(|current| current.route.get())) })
    }

    pub(crate) fn current() -> Self {
        CURRENT.try_with(|current| current.context.clone()).unwrap_or_default()
    }
}

/// Returns the client's address, if it is known.
pub(crate) fn source() -> Option<IpAddr> {
    CURRENT.try_with(|current| current.source.address).ok().flatten()
}

/// The connection of the current request.
pub(crate) fn client() -> Source {
    CURRENT.try_with(|current| current.source).unwrap_or_default()
}

/// Records the result of authentication for the audit log.
pub(crate) fn set_login(login: LoginAttempt) {
    // Has no effect outside a request.
    let _ = CURRENT.try_with(|current| current.login.replace(login));
}

pub(crate) fn login() -> LoginAttempt {
    CURRENT.try_with(|current| current.login.borrow().clone()).unwrap_or_default()
}

/// Records the matched route and its error format.
pub(crate) fn set_route(route: &Route, error_body: ErrorBody) {
    // Has no effect outside a request.
    let _ = CURRENT.try_with(|current| {
        current.route.set(route.path);
        current.is_contract.set(route.api_family == ApiFamily::Anchore);
        current.error_body.set(error_body);
    });
}

/// Returns the path pattern of the matched route.
pub(crate) fn route() -> &'static str {
    CURRENT.try_with(|current| current.route.get()).unwrap_or(UNMATCHED)
}

/// Returns true if the matched route belongs to the Anchore API.
pub(crate) fn is_contract() -> bool {
    CURRENT.try_with(|current| current.is_contract.get()).unwrap_or_default()
}

pub(crate) fn error_body() -> ErrorBody {
    CURRENT.try_with(|current| current.error_body.get()).unwrap_or(problem_body)
}

/// Returns true if a client may choose this ID: `^[a-z0-9-]{1,64}$`.
pub(crate) fn is_request_id(text: &str) -> bool {
    (1..=64).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// Returns a new ID: a random prefix for the process, followed by a counter.
pub(crate) fn new_request_id() -> String {
    static RUN: LazyLock<u64> = LazyLock::new(|| {
        // Without random bytes, IDs are still unique within the process.
        getrandom::u64().unwrap_or_default()
    });
    static COUNT: AtomicU64 = AtomicU64::new(0);
    format!("{:016x}{:016x}", *RUN, COUNT.fetch_add(1, Ordering::Relaxed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids() {
        assert!(is_request_id("a-1") && is_request_id(&new_request_id()));
        for bad in ["", "A", "a b", "a\n", "a_b", &"a".repeat(65)] {
            assert!(!is_request_id(bad), "{bad}");
        }
        assert_ne!(new_request_id(), new_request_id());
    }
}
