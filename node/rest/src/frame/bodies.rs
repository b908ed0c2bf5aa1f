//! Limits on request bodies that apply to every route: a body must keep arriving, large bodies are
//! limited for each user and account, and an unfinished login holds no permit that others need.

use crate::frame::Server;
use crate::frame::context::{self};
use crate::frame::errors::Failure;
use crate::frame::guard::{Endpoint, guard};
use crate::frame::handler::read_body;
use crate::limits::{BODY_IDLE_TIMEOUT, LARGE_BODY_BYTES_MIN};
use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _};
use kedge_api::routes::{ConcurrencyLimit, Route};
use kedge_app::access::credentials::LoginAttempt;
use kedge_app::handler::check_length;
use kedge_app::limits::JSON_BODY_BYTES_MAX;
use kedge_app::upload::LargeRequestPermit;
use kedge_app::upload::document;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::time::timeout;

/// Outlives the body, so that the permit is held until the handler has processed the bytes.
#[derive(Default)]
struct Status {
    is_stalled: AtomicBool,
    permit: OnceLock<LargeRequestPermit>,
}

struct Reader {
    server: Server,
    pieces: BodyDataStream,
    bytes: usize,
    status: Arc<Status>,
}

impl Reader {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, axum::Error> {
        if self.bytes > LARGE_BODY_BYTES_MIN
            && self.status.permit.get().is_none()
            && let LoginAttempt::Known(user, account) = context::login()
        {
            let permit = document::admit_large_request(&self.server.app, user, account).await;
            self.status.permit.get_or_init(|| permit);
        }
        let piece = timeout(BODY_IDLE_TIMEOUT, self.pieces.next()).await.map_err(|elapsed| {
            self.status.is_stalled.store(true, Ordering::Relaxed);
            axum::Error::new(elapsed)
        })?;
        let Some(piece) = piece.transpose()? else { return Ok(None) };
        self.bytes = self.bytes.saturating_add(piece.len());
        Ok(Some((piece, self)))
    }
}

/// Answers a request through the guard and enforces the limits on its body.
pub(super) async fn watch(
    endpoint: Arc<Endpoint>,
    route: &'static Route,
    mut request: Request,
) -> Response {
    let (mut status, mut buffered) = (None, Ok(()));
    if !request.body().is_end_stream() {
        let server = endpoint.server.clone();
        let status = Arc::clone(status.insert(Arc::<Status>::default()));
        request = request.map(|body| {
            let reader = Reader { server, pieces: body.into_data_stream(), bytes: 0, status };
            Body::from_stream(futures::stream::try_unfold(reader, Reader::next))
        });
        if route.limit == ConcurrencyLimit::Logins {
            buffered = buffer_login(&endpoint.server, &mut request).boxed().await;
        }
    }
    let response = match buffered {
        Ok(()) => guard(endpoint, request).await,
        Err(failure) => {
            context::set_route(route, crate::error_body(route.api_family));
            failure.into_response()
        }
    };
    match status.is_some_and(|status| status.is_stalled.load(Ordering::Relaxed)) {
        true => Failure::BodyStalled.into_response(),
        false => response,
    }
}

/// Reads the body of a login before the request counts against `LOGIN_REQUESTS_MAX`.
async fn buffer_login(server: &Server, request: &mut Request) -> Result<(), Failure> {
    check_length(request.headers(), JSON_BODY_BYTES_MAX, "JSON requests")?;
    let body = Request::new(std::mem::take(request.body_mut()));
    let read = read_body(body, JSON_BODY_BYTES_MAX, "JSON requests");
    let bytes = server.pending_logins.run(read).await;
    let bytes = bytes.ok_or(Failure::Overloaded { limit: "pending logins" })??;
    *request.body_mut() = Body::from(bytes);
    Ok(())
}
