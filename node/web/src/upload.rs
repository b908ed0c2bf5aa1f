//! Uploads that are too large for a form. A page's script sends the raw file.

use crate::client::{Client, target};
use crate::form::is_same_origin;
use crate::page::PageError;
use crate::response::with_headers;
use http::{HeaderValue, Method, Request, StatusCode};
use kedge_api::kedge::feeds::{ImportFeeds, ImportFeedsQuery};
use kedge_api::operation::Operation as _;
use kedge_rest::{Body, Response};

/// Prefix that precedes the upload's API path.
pub(crate) const PATH: &str = "/upload";

/// Returns the only operation that accepts uploads from a page.
fn operation() -> ImportFeeds {
    ImportFeeds { query: ImportFeedsQuery::default() }
}

/// Returns the console link to which a page uploads a feed bundle.
pub(crate) fn link() -> String {
    format!("{}{PATH}{}", crate::BASE, target(&operation().encode()))
}

pub(crate) async fn answer(
    client: &Client,
    path: &str,
    request: &Request<()>,
    body: Body,
) -> Result<Response, PageError> {
    if path != ImportFeeds::ROUTE.path || request.method() != Method::POST {
        return Err(PageError::not_found());
    }
    if !is_same_origin(request.headers()) {
        let text = "The request came from another site and was rejected. Nothing was changed.";
        return Err(PageError::new(StatusCode::FORBIDDEN, text));
    }
    client.upload(operation(), HeaderValue::from_static("application/octet-stream"), body).await?;
    Ok(with_headers(Response::new(Body::empty())))
}
