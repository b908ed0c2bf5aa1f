//! Converts between axum's requests and responses and those of the handlers in `kedge-app`.

use crate::frame::context;
use crate::frame::errors::{Failure, status};
use axum::RequestExt as _;
use axum::body::Body;
use axum::extract::{Path, Request};
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use kedge_app::Context;
use kedge_app::handler::{self, Handler, Payload, check_length, cut};

pub(super) async fn call(
    handler: &Handler,
    cx: &Context,
    mut request: Request,
) -> Result<Response, Failure> {
    let mut path = Vec::new();
    if handler.route.path.contains('{') {
        let parameters = request.extract_parts::<Path<_>>().await;
        Path(path) =
            parameters.map_err(|error| Failure::malformed(cut(&format!("path: {error}"))))?;
    }
    let (mut parts, body) = request.into_parts();
    let request = handler::Request {
        caller: parts.extensions.remove(),
        uri: parts.uri,
        headers: parts.headers,
        body: stream(body),
        client: context::client(),
        record_login: context::set_login,
    };
    Ok(respond(handler.call(cx, path, request).await?))
}

pub(super) fn respond(
    handler::Response { status: code, headers, payload }: handler::Response,
) -> Response {
    let mut response = Response::new(match payload {
        Payload::Bytes(bytes) => Body::from(bytes),
        Payload::Stream(chunks) => Body::from_stream(chunks),
    });
    *response.status_mut() = status(code);
    *response.headers_mut() = headers;
    response
}

fn stream(body: Body) -> handler::Body {
    body.into_data_stream().map_err(std::io::Error::other).boxed()
}

/// Reads a body of at most `limit` bytes. The error calls bodies of this kind `name`.
pub(crate) async fn read_body(
    request: Request,
    limit: usize,
    name: &'static str,
) -> Result<Bytes, Failure> {
    check_length(request.headers(), limit, name)?;
    Ok(handler::read_body(&mut stream(request.into_body()), limit, name).await?)
}
