//! Connects operations to their handlers.
//!
//! A *handler* is an async function that takes one operation of `kedge-api` and returns that
//! operation's response. It destructures the operation, so the compiler reports a parameter that it
//! does not use. Only decoding and encoding are compiled for each operation; everything else in the
//! server works on a boxed [`Handler`].

mod decode;
mod form;
mod parse_errors;
mod request;
mod response;

pub use decode::PathParameters;
pub(crate) use decode::{parse_json, read_query, time, unknown};
pub(crate) use form::Part;
pub use parse_errors::cut;
pub use request::{Body, Client, Request, check_length, read_body};
pub(crate) use response::{BINARY, JSON, Serialized, convert, large, unserializable};
pub use response::{Payload, Response};

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use decode::Received;
use futures::future::BoxFuture;
use kedge_api::operation::Operation;
use kedge_api::routes::{self, Route};
use serde::Serialize;
use std::marker::PhantomData;

type Run = dyn for<'a> Fn(&'a Context, Received, Request) -> BoxFuture<'a, Result<Response, AppError>>
    + Send
    + Sync;

/// A handler whose operation type has been erased.
pub struct Handler {
    pub route: &'static Route,
    run: Box<Run>,
}

impl Handler {
    /// Decodes the operation from a request that matched the route, and runs the handler.
    pub fn call<'a>(
        &'a self,
        cx: &'a Context,
        path: PathParameters,
        mut request: Request,
    ) -> BoxFuture<'a, Result<Response, AppError>> {
        Box::pin(async move {
            let input = Received::read(self.route, path, &mut request).await?;
            (self.run)(cx, input, request).await
        })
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
    /// Adds `async fn(&Context, &Identity, Operation)`, the usual kind of handler. It runs only if
    /// the caller has the permission that the route declares as `InAccount` or `InSystem`.
    pub(crate) fn add<O, F, R, Kind>(self, function: F) -> Handlers<(List, O)>
    where
        O: Operation,
        F: for<'a, 'b> Function<&'a Context, &'b Identity, O, Reply = R>,
        R: Reply<O::Response, Kind>,
    {
        self.push(
            O::ROUTE,
            Box::new(move |cx, input, mut request| {
                Box::pin(async move {
                    let caller = request.take_caller()?;
                    let operation = O::decode(&input)?;
                    drop((input, request));
                    cx.allow_route(&caller, O::ROUTE)?;
                    function.call(cx, &caller, operation).await?.encode(O::ROUTE)
                })
            }),
        )
    }

    /// Adds `async fn(&Context, Request, Operation)`, for a handler that reads headers or a raw body, or
    /// whose route is open. [`Request::take_caller`] returns the authenticated user.
    pub(crate) fn add_http<O, F, R, Kind>(self, function: F) -> Handlers<(List, O)>
    where
        O: Operation,
        F: for<'a> Function<&'a Context, Request, O, Reply = R>,
        R: Reply<O::Response, Kind>,
    {
        self.push(
            O::ROUTE,
            Box::new(move |cx, input, request| {
                Box::pin(async move {
                    let operation = O::decode(&input)?;
                    drop(input);
                    function.call(cx, request, operation).await?.encode(O::ROUTE)
                })
            }),
        )
    }

    #[inline(always)]
    fn push<Next>(mut self, route: &'static Route, run: Box<Run>) -> Handlers<Next> {
        self.rows.push(Handler { route, run });
        Handlers { rows: self.rows, list: PhantomData }
    }

    pub(crate) fn into_vec(self) -> Vec<Handler> {
        self.rows
    }
}

/// An async function of three arguments. Unlike `AsyncFn`, it can require that the future is `Send`.
pub(crate) trait Function<A, B, O>: Copy + Send + Sync + 'static {
    type Reply;
    type Future: Future<Output = Result<Self::Reply, AppError>> + Send;

    fn call(self, cx: A, source: B, operation: O) -> Self::Future;
}

impl<F, A, B, O, Fut, R> Function<A, B, O> for F
where
    F: Fn(A, B, O) -> Fut + Copy + Send + Sync + 'static,
    Fut: Future<Output = Result<R, AppError>> + Send,
{
    type Reply = R;
    type Future = Fut;

    fn call(self, cx: A, source: B, operation: O) -> Fut {
        self(cx, source, operation)
    }
}

/// A handler's result for an operation whose response type is `T`. `Kind` only keeps the
/// implementations from overlapping.
pub(crate) trait Reply<T, Kind> {
    fn encode(self, route: &Route) -> Result<Response, AppError>;
}

/// The response itself, which is sent with the route's status.
impl<T: Serialize> Reply<T, ()> for T {
    fn encode(self, route: &Route) -> Result<Response, AppError> {
        match route.response == routes::Body::Empty {
            true => Ok(Response::empty(route.status)),
            false => Ok(Response::json(&self)?.with_status(route.status)),
        }
    }
}

/// A large response that was serialized on a blocking thread.
impl<T> Reply<T, Serialized<()>> for Serialized<T> {
    fn encode(self, route: &Route) -> Result<Response, AppError> {
        Ok(Response::from(self).with_status(route.status))
    }
}

/// A response with its own headers, status or media type.
impl<T> Reply<T, Response> for Response {
    fn encode(self, _: &Route) -> Result<Response, AppError> {
        Ok(self)
    }
}
