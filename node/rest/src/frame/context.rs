//! What every part of an answer may want to know of its request.

use crate::frame::errors::{ErrorBody, problem_body};
use kedge_api::routes::{ApiFamily, Route};
use kedge_app::access::credentials::LoginAttempt;
use kedge_app::handler::Client as Source;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::net::IpAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The request that is being answered.
#[derive(Debug, Clone, Default)]
pub(crate) struct RequestContext {
    /// `Anchore-Request-Id`, given by the client or made here.
    pub(crate) request_id: String,
}

/// The same, and what is learnt on the way.
struct Current {
    context: RequestContext,
    source: Source,
    /// The path of the row that answers, for the metrics.
    route: Cell<&'static str>,
    /// Whether that row is one of the contract, whose clients read errors in its form.
    is_contract: Cell<bool>,
    /// How the face of that row writes errors.
    error_body: Cell<ErrorBody>,
    login: RefCell<LoginAttempt>,
}

/// The route of paths outside the table: they are chosen by whoever asks.
const UNMATCHED: &str = "unmatched";

tokio::task_local! {
    static CURRENT: Current;
}

impl RequestContext {
    /// Runs `work` as the answer to this request, which comes from there; tells also which route
    /// answered.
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

    /// The request that is being answered; empty outside of one.
    pub(crate) fn current() -> Self {
        CURRENT.try_with(|current| current.context.clone()).unwrap_or_default()
    }
}

/// Where the request that is being answered comes from, when the server tells.
pub(crate) fn source() -> Option<IpAddr> {
    CURRENT.try_with(|current| current.source.address).ok().flatten()
}

/// The connection of the current request.
pub(crate) fn client() -> Source {
    CURRENT.try_with(|current| current.source).unwrap_or_default()
}

/// Takes notice of who logs in.
pub(crate) fn set_login(login: LoginAttempt) {
    // Outside of a request nobody asks.
    let _ = CURRENT.try_with(|current| current.login.replace(login));
}

/// Who logged in for the request that is being answered.
pub(crate) fn login() -> LoginAttempt {
    CURRENT.try_with(|current| current.login.borrow().clone()).unwrap_or_default()
}

/// Takes notice of the row that answers the request, and of how its face writes errors.
pub(crate) fn set_route(route: &Route, error_body: ErrorBody) {
    // Outside of a request nobody counts.
    let _ = CURRENT.try_with(|current| {
        current.route.set(route.path);
        current.is_contract.set(route.api_family == ApiFamily::Anchore);
        current.error_body.set(error_body);
    });
}

/// The path of the row that answers the request.
pub(crate) fn route() -> &'static str {
    CURRENT.try_with(|current| current.route.get()).unwrap_or(UNMATCHED)
}

/// Whether the row that answers the request is one of the contract.
pub(crate) fn is_contract() -> bool {
    CURRENT.try_with(|current| current.is_contract.get()).unwrap_or_default()
}

/// How errors of the request that is being answered are written.
pub(crate) fn error_body() -> ErrorBody {
    CURRENT.try_with(|current| current.error_body.get()).unwrap_or(problem_body)
}

/// Whether a client may choose this id: `^[a-z0-9-]{1,64}$`.
pub(crate) fn is_request_id(text: &str) -> bool {
    (1..=64).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// A fresh id: random for each run of the program, then counted.
pub(crate) fn new_request_id() -> String {
    static RUN: LazyLock<u64> = LazyLock::new(|| {
        // An id that is not random is still an id; there is nothing better to do without randomness.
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
