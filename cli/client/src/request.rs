//! An encoded operation, with its body and headers.

use kedge_api::operation::{self, Operation};
use kedge_api::routes;
use reqwest::Method;
use serde::Serialize;

const JSON: &str = "application/json";

/// A request that can be sent more than once.
///
/// Most callers pass an operation to `Client::call`. Build a request to add headers or a raw body.
#[derive(Clone)]
pub struct Request {
    pub(crate) method: Method,
    pub(crate) path: Vec<String>,
    pub(crate) query: Vec<(String, String)>,
    /// Media type and bytes.
    pub(crate) body: Option<(String, Vec<u8>)>,
    pub(crate) headers: Vec<(&'static str, String)>,
    /// A path parameter that cannot be sent.
    pub(crate) invalid_name: Option<String>,
}

impl Request {
    #[must_use]
    pub fn new(operation: impl Operation) -> Self {
        operation.encode().into()
    }

    /// Sets the body of an operation that declares a `raw_body`.
    #[must_use]
    pub fn with_body(self, media_type: &str, bytes: Vec<u8>) -> Self {
        Self { body: Some((media_type.to_owned(), bytes)), ..self }
    }

    /// Like [`Request::with_body`], for a JSON document.
    pub fn with_json(self, body: &(impl Serialize + ?Sized)) -> Result<Self, crate::Error> {
        let bytes =
            serde_json::to_vec(body).map_err(|source| crate::Error::Serialize { source })?;
        Ok(self.with_body(JSON, bytes))
    }

    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: String) -> Self {
        self.headers.push((name, value));
        self
    }
}

impl From<operation::Request> for Request {
    fn from(operation::Request { route, mut path, query, body }: operation::Request) -> Self {
        let method = match route.method {
            routes::Method::Get => Method::GET,
            routes::Method::Post => Method::POST,
            routes::Method::Put => Method::PUT,
            routes::Method::Patch => Method::PATCH,
            routes::Method::Delete => Method::DELETE,
        };
        // Nodes ignore a trailing slash. Deleting the event with an empty ID would become a request
        // to delete all events.
        let invalid_name = path.iter().find(|value| value.is_empty()).cloned();

        // The last parameter of a `tail` route spans segments. Its slashes are escaped only if a URL
        // would lose a segment.
        let is_lost = |segment: &str| matches!(segment, "" | "." | "..");
        if route.tail
            && let Some(last) = path.pop_if(|last| !last.split('/').any(is_lost))
        {
            path.extend(last.split('/').map(str::to_owned));
        }
        for segment in &mut path {
            operation::escape_dots(segment);
        }
        let body = body.map(|bytes| (JSON.to_owned(), bytes));
        Self { method, path, query, body, headers: Vec::new(), invalid_name }
    }
}
