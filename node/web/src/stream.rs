//! Proxies the event stream for page scripts, because a browser cannot add the account header to an
//! event stream request.

use crate::client::Client;
use crate::page::PageError;
use crate::response::with_headers;
use kedge_rest::Response;

/// Path below `/console`.
pub(crate) const PATH: &str = "/stream";

pub(crate) async fn answer(client: &Client, query: Option<&str>) -> Result<Response, PageError> {
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    client.open(&format!("/kedge/v1/events/stream{query}")).await.map(with_headers)
}
