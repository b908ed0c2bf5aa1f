//! Connects operations to their handlers.
//!
//! A *handler* is an async function that takes one operation of `kedge-api` and returns that
//! operation's response. It destructures the operation, so the compiler reports a parameter that it
//! does not use. Only decoding and encoding are compiled for each operation; everything else in the
//! server works on a boxed [`Handler`].

use crate::frame::answer::{Serialized, json};
use crate::frame::errors::{Failure, status};
use crate::frame::extract::{Received, take_caller};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use futures::future::BoxFuture;
use kedge_api::operation::Operation;
use kedge_api::routes::{Body, Route};
use kedge_app::App;
use kedge_app::identity::Identity;
use serde::Serialize;
use std::marker::PhantomData;

type Run = dyn for<'a> Fn(&'a App, Received, Request) -> BoxFuture<'a, Result<Response, Failure>>
    + Send
    + Sync;

/// A handler whose operation type has been erased.
pub(crate) struct Handler {
    pub(crate) route: &'static Route,
    run: Box<Run>,
}

impl Handler {
    pub(crate) async fn call(&self, app: &App, mut request: Request) -> Response {
        let result = match Received::read(self.route, &mut request).await {
            Ok(input) => (self.run)(app, input, request).await,
            Err(failure) => Err(failure),
        };
        result.unwrap_or_else(|failure| failure.into_response())
    }
}

/// The handlers of a list of operations.
///
/// Each `add` appends an operation to the type `List`. A module declares that it returns the handlers
/// for its API module's `Operations`, so a missing handler is a type error. Handlers must be added in
/// the order in which the operations are declared.
pub(crate) struct Handlers<List> {
    rows: Vec<Handler>,
    list: PhantomData<List>,
}

impl Handlers<()> {
    pub(crate) const fn new() -> Self {
        Self { rows: Vec::new(), list: PhantomData }
    }
}

impl<List> Handlers<List> {
    /// Adds `async fn(&App, &Identity, Operation)`, the usual kind of handler.
    pub(crate) fn add<O, F, R, Kind>(self, function: F) -> Handlers<(List, O)>
    where
        O: Operation,
        F: for<'a, 'b> Function<&'a App, &'b Identity, O, Reply = R>,
        R: Reply<O::Response, Kind>,
    {
        self.push(
            O::ROUTE,
            Box::new(move |app, input, mut request| {
                Box::pin(async move {
                    let caller = take_caller(&mut request)?;
                    let operation = O::decode(&input)?;
                    drop((input, request));
                    function.call(app, &caller, operation).await?.encode(O::ROUTE)
                })
            }),
        )
    }

    /// Adds `async fn(&App, Request, Operation)`, for a handler that reads headers or a raw body, or
    /// whose route is open. `take_caller` returns the authenticated user.
    pub(crate) fn add_http<O, F, R, Kind>(self, function: F) -> Handlers<(List, O)>
    where
        O: Operation,
        F: for<'a> Function<&'a App, Request, O, Reply = R>,
        R: Reply<O::Response, Kind>,
    {
        self.push(
            O::ROUTE,
            Box::new(move |app, input, request| {
                Box::pin(async move {
                    let operation = O::decode(&input)?;
                    drop(input);
                    function.call(app, request, operation).await?.encode(O::ROUTE)
                })
            }),
        )
    }

    /// Adds the handlers of a submodule.
    pub(crate) fn join<Other>(mut self, other: Handlers<Other>) -> Handlers<(List, Other)> {
        self.rows.extend(other.rows);
        Handlers { rows: self.rows, list: PhantomData }
    }

    #[inline(always)]
    fn push<Next>(mut self, route: &'static Route, run: Box<Run>) -> Handlers<Next> {
        self.rows.push(Handler { route, run });
        Handlers { rows: self.rows, list: PhantomData }
    }

    pub(crate) fn into_rows(self) -> Vec<Handler> {
        self.rows
    }
}

/// An async function of three arguments. Unlike `AsyncFn`, it can require that the future is `Send`.
pub(crate) trait Function<A, B, O>: Copy + Send + Sync + 'static {
    type Reply;
    type Future: Future<Output = Result<Self::Reply, Failure>> + Send;

    fn call(self, app: A, source: B, operation: O) -> Self::Future;
}

impl<F, A, B, O, Fut, R> Function<A, B, O> for F
where
    F: Fn(A, B, O) -> Fut + Copy + Send + Sync + 'static,
    Fut: Future<Output = Result<R, Failure>> + Send,
{
    type Reply = R;
    type Future = Fut;

    fn call(self, app: A, source: B, operation: O) -> Fut {
        self(app, source, operation)
    }
}

/// A handler's result for an operation whose response type is `T`. `Kind` only keeps the
/// implementations from overlapping.
pub(crate) trait Reply<T, Kind> {
    fn encode(self, route: &Route) -> Result<Response, Failure>;
}

/// The response itself, which is sent with the route's status.
impl<T: Serialize> Reply<T, ()> for T {
    fn encode(self, route: &Route) -> Result<Response, Failure> {
        match route.response == Body::Empty {
            true => Ok(status(route.status).into_response()),
            false => Ok(json(route.status, Serialized::of(&self)?.into_bytes())),
        }
    }
}

/// A large response that was serialized on a blocking thread.
impl<T> Reply<T, Serialized<()>> for Serialized<T> {
    fn encode(self, route: &Route) -> Result<Response, Failure> {
        Ok(json(route.status, self.into_bytes()))
    }
}

/// A response with its own headers, status or media type.
impl<T> Reply<T, Response> for Response {
    fn encode(self, _: &Route) -> Result<Response, Failure> {
        Ok(self)
    }
}
