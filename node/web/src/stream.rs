//! Proxies the event stream for page scripts, because a browser cannot add the account header to an
//! event stream request.

use crate::client::{Client, forward_query};
use crate::page::PageError;
use crate::response::with_headers;
use kedge_api::kedge::stream::{StreamEvents, StreamQuery};
use kedge_api::operation::Operation as _;
use kedge_rest::Response;

/// Path below `/console`.
pub(crate) const PATH: &str = "/stream";

pub(crate) async fn answer(client: &Client, query: Option<&str>) -> Result<Response, PageError> {
    let request = StreamEvents { query: StreamQuery::default() }.encode();
    client.open(forward_query(request, query)).await.map(with_headers)
}
