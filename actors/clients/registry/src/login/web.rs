//! Requests to the cloud providers' services. The operator chooses these services, so they may use
//! addresses that are blocked for registries.

use crate::error::Error;
use crate::limits::TOKEN_RESPONSE_BYTES_MAX;
use crate::options::Options;
use crate::retry::parse_retry_after;
use crate::session::read_body;
use crate::transport::failed;
use http::header::{CONTENT_TYPE, DATE, HeaderValue, RETRY_AFTER};
use http::{HeaderMap, Method};
use kedge_artifact::time::Timestamp;
use kedge_egress::{Client, Fault, FaultKind, Proxy, Reach, Rules, SetupError, Trust, label};
use std::path::Path;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::Instant;
use url::Url;
use zeroize::Zeroizing;

/// A short timeout, because metadata addresses do not respond at all outside the cloud.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// The HTTP client for provider services.
pub(crate) struct ProviderClient {
    client: Client,
    options: Options,
}

pub(super) struct ProviderRequest<'a> {
    pub(super) method: Method,
    pub(super) url: &'a Url,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

pub(super) struct ProviderResponse {
    pub(super) status: u16,
    /// The server's time, from the `Date` header.
    pub(super) date: Option<Timestamp>,
    /// May contain secrets.
    pub(super) body: Zeroizing<Vec<u8>>,
    pub(super) host: String,
}

impl ProviderResponse {
    pub(super) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap_or("")
    }

    /// Parses a successful response.
    pub(super) fn json<T: serde::de::DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.body)
            .map_err(|_| self.auth_error("the response contains no credentials"))
    }

    pub(super) fn auth_error(&self, what: impl Into<String>) -> Error {
        Error::AuthFailed { host: self.host.clone(), what: what.into() }
    }
}

impl<'a> ProviderRequest<'a> {
    pub(super) fn get(url: &'a Url, headers: &[(&'static str, &str)]) -> Self {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            if let Ok(mut value) = HeaderValue::from_str(value) {
                value.set_sensitive(true);
                map.insert(*name, value);
            }
        }
        Self { method: Method::GET, url, headers: map, body: Vec::new() }
    }

    pub(super) fn form(url: &'a Url, fields: &[(&str, &str)]) -> Self {
        let mut headers = HeaderMap::new();
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded; charset=utf-8");
        headers.insert(CONTENT_TYPE, kind);
        let body = form(fields);
        Self { method: Method::POST, url, headers, body }
    }
}

/// Encodes fields as a URL-encoded form.
pub(crate) fn form(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut text = url::form_urlencoded::Serializer::new(String::new());
    text.extend_pairs(fields).finish().into_bytes()
}

impl ProviderClient {
    pub(crate) fn new(options: &Options) -> Result<Self, SetupError> {
        let client = client(options, Reach::Direct)?;
        Ok(Self { client, options: options.clone() })
    }

    /// Sends one request without a proxy, as metadata services require. Redirects are not followed,
    /// and 429 and 5xx responses become transient errors.
    pub(super) async fn send_request(
        &self,
        question: ProviderRequest<'_>,
        deadline: Instant,
    ) -> Result<ProviderResponse, Error> {
        send_request(&self.client, question, deadline).await
    }

    /// Sends a request to a provider's service through the registry's proxy. If the operator
    /// configured the service without TLS, the service is on the local network. The request then
    /// bypasses the proxy, because the proxy could read the traffic.
    pub(super) async fn call_service(
        &self,
        proxy: Option<&Proxy>,
        question: ProviderRequest<'_>,
        deadline: Instant,
    ) -> Result<ProviderResponse, Error> {
        if question.url.scheme() != "https" {
            return self.send_request(question, deadline).await;
        }
        // The operator chose the service, so private addresses are allowed.
        let networks = self.options.allowed_networks.clone().into();
        let rules = Rules { networks, explicit: true, is_for_tenant: false };
        let reach = match proxy {
            Some(proxy) => Reach::Through(rules, proxy.clone()),
            None => Reach::Anywhere { proxy: None },
        };
        // The client is not cached, because tokens are requested only a few times a day.
        let client = client(&self.options, reach)?;
        send_request(&client, question, deadline).await
    }
}

fn client(options: &Options, reach: Reach) -> Result<Client, SetupError> {
    Client::new(&kedge_egress::Options {
        user_agent: options.user_agent.clone(),
        reach,
        trust: Trust::Roots(options.extra_roots.clone()),
        connect_timeout: options.connect_timeout.min(CONNECT_MAX),
        read_timeout: options.read_timeout,
    })
}

async fn send_request(
    client: &Client,
    question: ProviderRequest<'_>,
    deadline: Instant,
) -> Result<ProviderResponse, Error> {
    let url = question.url;
    let sent = async {
        let request = client.request(question.method, url).await?;
        let request = request.headers(question.headers).body(question.body);
        match tokio::time::timeout_at(deadline, request.send()).await {
            Ok(sent) => sent.map_err(|error| client.fault(url, &error)),
            Err(_) => {
                Err(Fault::new(FaultKind::Timeout, "the operation exceeded its deadline".into()))
            }
        }
    };
    let response = sent.await.map_err(|fault| failed(fault, url))?;
    read(response, url, deadline).await
}

/// Reads a whole response.
pub(super) async fn read(
    response: reqwest::Response,
    url: &Url,
    deadline: Instant,
) -> Result<ProviderResponse, Error> {
    let (status, host) = (response.status().as_u16(), label(url));
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    let retry_after = header(RETRY_AFTER).and_then(parse_retry_after);
    let date = header(DATE).and_then(|text| jiff::fmt::rfc2822::parse(text).ok());
    let date = date.map(|date| Timestamp(date.timestamp().as_millisecond()));
    match status {
        429 => return Err(Error::RateLimited { host, retry_after }),
        500..=599 => return Err(Error::Unavailable { host, status, retry_after }),
        _ => {}
    }
    let limit = (TOKEN_RESPONSE_BYTES_MAX, "bytes");
    let body = Zeroizing::new(read_body(response, url, limit, deadline).await?.to_vec());
    Ok(ProviderResponse { status, date, body, host })
}

/// Reads a token from a file that the platform rotates.
pub(super) async fn token_file(path: &Path) -> Result<Zeroizing<String>, Error> {
    let failed = |what: String| {
        Error::Setup(format!("cannot read the token file {}: {what}", path.display()))
    };
    let file = tokio::fs::File::open(path).await.map_err(|error| failed(error.to_string()))?;
    let mut text = Zeroizing::new(String::new());
    let read = file.take(TOKEN_RESPONSE_BYTES_MAX).read_to_string(&mut text).await;
    read.map_err(|error| failed(error.to_string()))?;
    let trimmed = Zeroizing::new(text.trim().to_owned());
    if trimmed.is_empty() { Err(failed("the file is empty".into())) } else { Ok(trimmed) }
}
