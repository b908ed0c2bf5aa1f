//! The request as a handler receives it, for operations that read headers or a raw body.

use super::form::Form;
use crate::access::credentials::LoginAttempt;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::POLICY_BODY_BYTES_MAX;
use crate::upload::DocumentUpload;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use http::header::{AsHeaderName, CONTENT_LENGTH};
use http::{HeaderMap, Uri};
use std::io;
use std::net::IpAddr;

/// A request body that is still arriving.
pub type Body = BoxStream<'static, io::Result<Bytes>>;

/// The connection on which a request arrived.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Client {
    pub address: Option<IpAddr>,
    /// Whether the client uses TLS, directly or through a trusted proxy.
    pub is_secure: bool,
}

pub struct Request {
    pub uri: Uri,
    pub headers: HeaderMap,
    pub body: Body,
    pub client: Client,
    /// The authenticated user, or `None` on an open route.
    pub caller: Option<Identity>,
    /// Reports a login to the server, which audits it if the request fails.
    pub record_login: fn(LoginAttempt),
}

impl Request {
    pub(crate) fn take_caller(&mut self) -> Result<Identity, AppError> {
        self.caller.take().ok_or(AppError::Unauthenticated)
    }

    /// Returns a header's value if it is present and visible ASCII.
    pub(crate) fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Reads the whole body. See [`read_body`].
    pub(crate) async fn read_body(
        &mut self,
        limit: usize,
        name: &'static str,
    ) -> Result<Bytes, AppError> {
        check_length(&self.headers, limit, name)?;
        read_body(&mut self.body, limit, name).await
    }

    pub(crate) async fn read_policy_body(&mut self) -> Result<Bytes, AppError> {
        self.read_body(POLICY_BODY_BYTES_MAX, "policies and other documents").await
    }

    /// Returns the next part of the body, or `None` at its end.
    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, AppError> {
        self.body.try_next().await.map_err(incomplete)
    }

    /// Streams the body into an upload.
    pub(crate) async fn receive_body(
        &mut self,
        upload: &mut DocumentUpload,
    ) -> Result<(), AppError> {
        while let Some(chunk) = self.chunk().await? {
            upload.write(&chunk).await?;
        }
        Ok(())
    }

    /// Starts to read the body as `multipart/form-data`.
    pub(crate) fn into_form(self) -> Result<Form, AppError> {
        Form::new(&self.headers, self.body)
    }
}

fn incomplete(_: io::Error) -> AppError {
    AppError::Malformed("failed to read the complete request body".to_owned())
}

/// Rejects a request whose `Content-Length` exceeds `limit`, before any of the body is read.
pub fn check_length(headers: &HeaderMap, limit: usize, name: &'static str) -> Result<(), AppError> {
    let announced = headers.get(CONTENT_LENGTH);
    let announced = announced.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    match announced.is_some_and(|bytes| bytes > limit as u64) {
        true => Err(AppError::TooLarge { limit, name }),
        false => Ok(()),
    }
}

/// Reads a body of at most `limit` bytes. The error calls bodies of this kind `name`.
pub async fn read_body(
    body: &mut Body,
    limit: usize,
    name: &'static str,
) -> Result<Bytes, AppError> {
    let (mut chunks, mut length) = (Vec::new(), 0);
    while let Some(chunk) = body.next().await {
        let chunk = chunk.map_err(incomplete)?;
        length += chunk.len();
        if length > limit {
            return Err(AppError::TooLarge { limit, name });
        }
        chunks.push(chunk);
    }
    // Most bodies arrive in one chunk, which needs no copy.
    Ok(if chunks.len() == 1 { chunks.swap_remove(0) } else { chunks.concat().into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(chunks: Vec<io::Result<&'static str>>) -> Result<Bytes, AppError> {
        read_body(&mut futures::stream::iter(chunks).map_ok(Bytes::from).boxed(), 4, "tests").await
    }

    #[tokio::test]
    async fn a_body_is_read_completely_or_not_at_all() {
        assert_eq!(read(vec![]).await.unwrap(), "");
        assert_eq!(read(vec![Ok("ab"), Ok("cd")]).await.unwrap(), "abcd");
        assert_eq!(read(vec![Ok("ab"), Ok("cde")]).await.unwrap_err().status(), 413);
        let broken = vec![Ok("ab"), Err(io::ErrorKind::UnexpectedEof.into())];
        assert_eq!(read(broken).await.unwrap_err().code(), "malformed_request");
    }
}
