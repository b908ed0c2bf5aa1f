//! HTTP requests to a provider, with time and size limits.

use crate::limits::{ANSWER_BYTES_MAX, ANSWER_TIMEOUT};
use crate::{Error, plain};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Method, StatusCode};
use kedge_egress::{Client, Fault, label};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use url::Url;
use zeroize::Zeroizing;

/// A response with any status.
pub(crate) struct ProviderResponse {
    pub(crate) status: StatusCode,
    pub(crate) body: Zeroizing<Vec<u8>>,
}

pub(crate) struct Request<'a> {
    pub(crate) method: Method,
    pub(crate) url: &'a Url,
    /// Value of the `Authorization` header.
    pub(crate) authorization: Option<Zeroizing<String>>,
    pub(crate) body: Option<Body>,
}

pub(crate) enum Body {
    /// URL-encoded fields.
    Form(Zeroizing<String>),
    Json(serde_json::Value),
}

impl<'a> Request<'a> {
    pub(crate) const fn get(url: &'a Url) -> Self {
        Self { method: Method::GET, url, authorization: None, body: None }
    }

    pub(crate) fn with_bearer(self, token: &str) -> Self {
        Self { authorization: Some(Zeroizing::new(format!("Bearer {token}"))), ..self }
    }
}

/// Sends a request and reads the whole response.
pub(crate) async fn send(client: &Client, request: Request<'_>) -> Result<ProviderResponse, Error> {
    let host = label(request.url);
    let silent = || Error::Unreachable(format!("{host}: no response within {ANSWER_TIMEOUT:?}"));
    timeout(ANSWER_TIMEOUT, send_all(client, request)).await.map_err(|_| silent())?
}

async fn send_all(client: &Client, request: Request<'_>) -> Result<ProviderResponse, Error> {
    let Request { method, url, authorization, body } = request;
    let host = label(url);
    let unreachable = |fault: Fault| Error::Unreachable(format!("{host}: {}", fault.what));
    let mut builder = client.request(method, url).await.map_err(unreachable)?;
    builder = builder.header(ACCEPT, "application/json, */*;q=0.5");
    if let Some(value) = authorization {
        builder = builder.header(AUTHORIZATION, value.as_str());
    }
    if let Some(body) = body {
        let (media_type, text) = match body {
            Body::Form(form) => ("application/x-www-form-urlencoded", form.as_str().to_owned()),
            Body::Json(value) => ("application/json", value.to_string()),
        };
        builder = builder.header(CONTENT_TYPE, media_type).body(text);
    }
    let mut response =
        builder.send().await.map_err(|error| unreachable(client.fault(url, &error)))?;
    let mut body = Zeroizing::new(Vec::new());
    while let Some(part) = response.chunk().await.map_err(|error| unreachable(Fault::of(&error)))? {
        if body.len() + part.len() > ANSWER_BYTES_MAX {
            let text = format!("{host}: response exceeds the limit of {ANSWER_BYTES_MAX} bytes");
            return Err(Error::Malformed(text));
        }
        body.extend_from_slice(&part);
    }
    Ok(ProviderResponse { status: response.status(), body })
}

/// An OAuth error response (RFC 6749, 5.2).
#[derive(Debug, Default, Deserialize)]
pub(crate) struct OauthError {
    #[serde(default)]
    pub(crate) error: String,
    #[serde(default)]
    error_description: String,
    /// Entra ID's AADSTS numbers. Any type is accepted, because the field is not standard.
    #[serde(default)]
    pub(crate) error_codes: serde_json::Value,
}

impl OauthError {
    pub(crate) fn text(&self) -> String {
        match self.error_description.is_empty() {
            true => plain(&self.error),
            false => plain(&format!("{} ({})", self.error_description, self.error)),
        }
    }
}

impl ProviderResponse {
    /// Parses a successful JSON response, or converts an error response to an `Error`.
    pub(crate) fn read<T: DeserializeOwned>(&self, host: &str) -> Result<T, Error> {
        if !self.status.is_success() {
            let refusal = self.refusal();
            return Err(match refusal.error.is_empty() {
                true => Error::Unreachable(format!("{host}: status {}", self.status.as_u16())),
                false => Error::Refused(refusal.text()),
            });
        }
        // The parser's message could quote secrets from the response.
        let malformed =
            |_| Error::Malformed(format!("{host}: response is not the expected JSON document"));
        serde_json::from_slice(&self.body).map_err(malformed)
    }

    /// Parses an OAuth error. Its fields are empty if the body has another format.
    pub(crate) fn refusal(&self) -> OauthError {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}
