//! Builds the router from the handlers and their routes.

use crate::frame::Server;
use crate::frame::bodies;
use crate::frame::errors::{ErrorBody, Failure};
use crate::frame::guard::Endpoint;
use axum::Router;
use axum::extract::Request;
use axum::routing::{MethodFilter, on};
use kedge_api::contract;
use kedge_api::routes::{ApiFamily, Method};
use kedge_app::handler::Handler;
use std::sync::Arc;

const fn filter(method: Method) -> MethodFilter {
    match method {
        Method::Get => MethodFilter::GET,
        Method::Post => MethodFilter::POST,
        Method::Put => MethodFilter::PUT,
        Method::Patch => MethodFilter::PATCH,
        Method::Delete => MethodFilter::DELETE,
    }
}

/// Explains why no route matches: the operation may be deliberately unsupported.
fn unserved(request: &Request, otherwise: Failure) -> Failure {
    let left_out = contract::find(request.method().as_str(), request.uri().path());
    left_out.map_or(otherwise, |row| Failure::LeftOut(row.reason))
}

/// Routes each operation to its handler. `error_body` selects an API's error format.
pub(crate) fn router(
    server: &Server,
    handlers: impl Iterator<Item = Handler>,
    error_body: fn(ApiFamily) -> ErrorBody,
) -> Router {
    let mut router = Router::new();
    for handler in handlers {
        let route = handler.route;
        let endpoint = Endpoint::new(server.clone(), route, handler, error_body(route.api_family));
        let endpoint = Arc::new(endpoint);
        let answer = move |request: Request| bodies::watch(Arc::clone(&endpoint), route, request);
        let paths = std::iter::once(route.pattern()).chain(route.alias.map(str::to_owned));
        for path in paths {
            // The guard runs after method matching, so a wrong method is a 405 even without credentials.
            router = router.route(&path, on(filter(route.method), answer.clone()));
        }
    }
    router
        .fallback(|request: Request| async move { unserved(&request, Failure::UnknownRoute) })
        .method_not_allowed_fallback(|request: Request| async move {
            unserved(&request, Failure::UnknownMethod)
        })
}
