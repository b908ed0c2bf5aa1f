//! Responses. Those with thousands of findings, packages or files are serialized on a blocking thread.

use crate::error::AppError;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::marker::PhantomData;

pub(crate) const BINARY: &str = "application/octet-stream";
pub(crate) const JSON: &str = "application/json";

/// A response with its own status, headers or media type.
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub payload: Payload,
}

pub enum Payload {
    Bytes(Bytes),
    /// An error closes the connection, so that a client cannot mistake a part for the whole.
    Stream(BoxStream<'static, io::Result<Bytes>>),
}

impl Response {
    pub(crate) fn empty(status: u16) -> Self {
        Self { status, headers: HeaderMap::new(), payload: Payload::Bytes(Bytes::new()) }
    }

    fn new(media_type: &'static str, payload: Payload) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        Self { status: 200, headers, payload }
    }

    pub(crate) fn bytes(media_type: &'static str, bytes: impl Into<Bytes>) -> Self {
        Self::new(media_type, Payload::Bytes(bytes.into()))
    }

    pub(crate) fn text(text: impl Into<Bytes>) -> Self {
        Self::bytes("text/plain; charset=utf-8", text)
    }

    pub(crate) fn json<T: Serialize>(value: &T) -> Result<Self, AppError> {
        Serialized::of(value).map(Self::from)
    }

    pub(crate) fn stream(
        media_type: &'static str,
        chunks: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Self {
        Self::new(media_type, Payload::Stream(chunks.boxed()))
    }

    pub(crate) fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Sets a header. If the value contains control characters, the response becomes an empty 500.
    pub(crate) fn with_header(
        mut self,
        name: HeaderName,
        value: impl TryInto<HeaderValue>,
    ) -> Self {
        let Ok(value) = value.try_into() else {
            tracing::error!(header = %name, "invalid response header");
            return Self::empty(500);
        };
        self.headers.insert(name, value);
        self
    }
}

/// A value of type `T` as JSON.
pub(crate) struct Serialized<T>(Vec<u8>, PhantomData<fn() -> T>);

impl<T: Serialize> Serialized<T> {
    pub(crate) fn of(value: &T) -> Result<Self, AppError> {
        Ok(Self(serde_json::to_vec(value).map_err(unserializable)?, PhantomData))
    }
}

impl<T> From<Serialized<T>> for Response {
    fn from(value: Serialized<T>) -> Self {
        Self::bytes(JSON, value.0)
    }
}

/// Builds a response and serializes it on a blocking thread.
pub(crate) async fn large<T: Serialize + 'static>(
    build: impl FnOnce() -> Result<T, AppError> + Send + 'static,
) -> Result<Serialized<T>, AppError> {
    let span = tracing::Span::current();
    crate::blocking(move || span.in_scope(|| Serialized::of(&build()?))).await?
}

pub(crate) fn unserializable(error: serde_json::Error) -> AppError {
    AppError::internal(format!("failed to serialize response: {error}"))
}

/// Converts an engine's type to an API type that has the same JSON form.
pub(crate) fn convert<A: Serialize, B: DeserializeOwned>(value: &A) -> Result<B, AppError> {
    serde_json::to_value(value).and_then(serde_json::from_value).map_err(unserializable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_large_response_returns_its_body_or_its_error() {
        let response = Response::from(large(|| Ok(["a"])).await.unwrap());
        assert_eq!(response.headers[CONTENT_TYPE], JSON);
        assert!(matches!(response.payload, Payload::Bytes(bytes) if bytes == r#"["a"]"#));
        let failed = large(|| Err::<(), _>(AppError::Malformed("bad".to_owned()))).await;
        assert!(matches!(failed, Err(AppError::Malformed(_))));
        let panicked = large(|| -> Result<(), AppError> { panic!("on purpose") }).await;
        assert_eq!(panicked.err().unwrap().status(), 500);
    }

    #[test]
    fn a_header_cannot_contain_a_line_break() {
        let response = Response::text("ok").with_header(http::header::LOCATION, "/\r\nX: y");
        assert_eq!((response.status, response.headers.len()), (500, 0));
    }
}
