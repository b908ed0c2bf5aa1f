//! Builds requests and parses responses.

use crate::exchange::{Nodes, Pending};
use crate::job_login::Exchange;
use crate::limits::{
    CONNECT_TIMEOUT, ERROR_BYTES_MAX, HEADER_CHARS_MAX, READ_TIMEOUT, RESPONSE_BYTES_MAX,
};
use crate::{Error, Options, ProxySelector, Refusal, Request};
use kedge_api::anchore::users::Secret;
use kedge_api::operation::Operation;
use reqwest::{Body, Method, RequestBuilder, Response};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// A client for one node, or for any available node of a cluster.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    pub(crate) nodes: Nodes,
    login: Option<(String, Secret)>,
    exchange: Option<Arc<Exchange>>,
    account: Option<String>,
    pub(crate) retries: u32,
    stale: bool,
}

impl Client {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// No URLs are given, or a certificate is invalid.
    pub fn new(options: Options) -> Result<Self, Error> {
        if options.urls.is_empty() {
            return Err(Error::NoNode);
        }

        let http = http_client(&options, options.insecure)?;
        let exchange = match options.job_login.clone().filter(|_| options.login.is_none()) {
            Some(login) => Some(Exchange::new(login, http_client(&options, false)?)),
            None => None,
        };

        let Options { urls, login, account, retries, stale, .. } = options;
        Ok(Self { http, nodes: Nodes::new(urls), login, exchange, account, retries, stale })
    }

    pub(crate) fn without_login(&self) -> Self {
        Self { login: None, exchange: None, account: None, ..self.clone() }
    }

    /// Must precede [`Self::request`].
    pub(crate) fn log_in(&self) -> Pending<'_, ()> {
        Box::pin(async move {
            match &self.exchange {
                Some(exchange) => exchange.renew(self).await,
                None => Ok(()),
            }
        })
    }

    /// Fetches a node's certificate (DER) without verifying it or sending secrets. Returns `None`
    /// for plain HTTP.
    pub async fn certificate_of(url: &Url, proxy: ProxySelector) -> Result<Option<Vec<u8>>, Error> {
        let builder = reqwest::Client::builder()
            .proxy(reqwest::Proxy::custom(proxy))
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .tls_danger_accept_invalid_certs(true)
            .tls_info(true);
        let http = builder.build().map_err(|source| Error::Setup { source })?;
        let answer =
            http.get(url.clone()).send().await.map_err(|source| unreachable(url, source))?;
        let shown = answer.extensions().get::<reqwest::tls::TlsInfo>();
        Ok(shown.and_then(|info| info.peer_certificate()).map(<[u8]>::to_vec))
    }

    /// Returns a copy of the client that does not retry.
    #[must_use]
    pub fn without_retries(&self) -> Self {
        Self { retries: 0, ..self.clone() }
    }

    /// Returns a copy of the client that retries at least this often.
    #[must_use]
    pub fn with_retries(&self, retries: u32) -> Self {
        Self { retries: self.retries.max(retries), ..self.clone() }
    }

    /// Returns a copy of the client that acts in an account, or in the user's own for an empty name.
    #[must_use]
    pub fn in_account(&self, account: &str) -> Self {
        Self { account: (!account.is_empty()).then(|| account.to_owned()), ..self.clone() }
    }

    /// Returns the address of the node that responded last, for messages.
    #[must_use]
    pub fn node(&self) -> &str {
        shown(self.nodes.preferred())
    }

    /// Sends an operation and parses its response.
    pub async fn call<O>(&self, operation: O) -> Result<O::Response, Error>
    where
        O: Operation<Response: DeserializeOwned>,
    {
        self.json(&self.bytes(operation).await?)
    }

    /// Sends an operation and ignores the body of its response.
    pub async fn send(&self, operation: impl Operation) -> Result<(), Error> {
        self.bytes(operation).await.map(drop)
    }

    /// Sends an operation and returns the body of its response without parsing it.
    pub async fn bytes(&self, operation: impl Operation) -> Result<Vec<u8>, Error> {
        Ok(self.fetch(Request::new(operation)).await?.bytes)
    }

    /// Sends an operation with a streaming body. The body cannot be replayed, so there is one
    /// attempt, at one node.
    pub async fn upload<O>(
        &self,
        operation: O,
        media_type: &str,
        body: Body,
    ) -> Result<O::Response, Error>
    where
        O: Operation<Response: DeserializeOwned>,
    {
        self.log_in().await?;

        let base = self.nodes.preferred();
        let request = self.request(base, &Request::new(operation));
        let response = self.send_once(base, request.header("content-type", media_type).body(body));
        self.json(&self.body(base, response.await?, RESPONSE_BYTES_MAX).await?)
    }

    /// Sends a request and returns the response for streaming. The request goes to the first node
    /// that accepts a connection and is not retried.
    pub async fn download(&self, request: Request) -> Result<Response, Error> {
        self.log_in().await?;

        let mut untried = self.nodes.urls_in_turn().skip(1);
        let mut base = self.nodes.preferred();
        loop {
            let sent = self.send_once(base, self.request(base, &request)).await;
            let is_down =
                matches!(&sent, Err(Error::Unreachable { source, .. }) if source.is_connect());
            match untried.next() {
                Some(next) if is_down => base = next,
                Some(_) | None => return sent,
            }
        }
    }

    async fn send_once(&self, base: &Url, request: RequestBuilder) -> Result<Response, Error> {
        let response = request.send().await.map_err(|source| unreachable(base, source))?;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(Error::Refused(Box::new(self.refused(base, response).await)))
    }

    /// Parses a response body from [`Client::fetch`] or [`Client::bytes`].
    pub fn json<T: DeserializeOwned>(&self, bytes: &[u8]) -> Result<T, Error> {
        serde_json::from_slice(bytes)
            .map_err(|source| Error::InvalidResponse { node: self.node().to_owned(), source })
    }

    /// Builds the HTTP request for one node.
    pub(crate) fn request(&self, base: &Url, api_request: &Request) -> RequestBuilder {
        let mut url = base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(&api_request.path);
        }
        if !api_request.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&api_request.query);
        }
        if api_request.method == Method::GET && self.stale {
            url.query_pairs_mut().append_pair("stale", "ok");
        }
        let mut request = self.http.request(api_request.method.clone(), url);
        if let Some((username, password)) = &self.login {
            request = request.basic_auth(username, Some(password.expose()));
        }
        if let Some(token) = self.exchange.as_ref().and_then(|exchange| exchange.access_token()) {
            request = request.bearer_auth(token.expose());
        }
        if let Some(account) = &self.account {
            request = request.header("x-anchore-account", account);
        }
        for (name, value) in &api_request.headers {
            request = request.header(*name, value);
        }
        if let Some((media_type, bytes)) = &api_request.body {
            request = request.header("content-type", media_type).body(bytes.clone());
        }
        request
    }

    /// Reads a whole response body, up to `limit` bytes.
    pub(crate) async fn body(
        &self,
        base: &Url,
        mut response: Response,
        limit: usize,
    ) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while let Some(chunk) =
            response.chunk().await.map_err(|source| unreachable(base, source))?
        {
            if bytes.len() + chunk.len() > limit {
                return Err(Error::TooLarge { node: shown(base).to_owned(), limit });
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// Parses an error response.
    pub(crate) async fn refused(&self, base: &Url, response: Response) -> Refusal {
        let status = response.status();
        let header = |name: &str| {
            let value = response.headers().get(name)?.to_str().ok()?;
            Some(value.chars().take(HEADER_CHARS_MAX).collect::<String>())
        };
        let request_id = header("anchore-request-id").or_else(|| header("x-request-id"));
        let retry_after = header("retry-after").and_then(|text| text.parse().ok());
        let bytes = self.body(base, response, ERROR_BYTES_MAX).await.unwrap_or_default();
        let mut refusal = Refusal::read(status.as_u16(), &bytes);
        refusal.retry_after = retry_after.map(Duration::from_secs);
        refusal.request_id = refusal.request_id.or(request_id);
        refusal.logged_in = self.login.is_some() || self.exchange.is_some();
        if let Some(exchange) = self.exchange.as_ref().filter(|_| refusal.status == 401) {
            // The trust rule may have been replaced.
            exchange.forget();
        }
        if refusal.message.is_empty() {
            refusal.message = format!("{} returned status {status}", shown(base));
        }
        refusal
    }
}

fn http_client(options: &Options, is_insecure: bool) -> Result<reqwest::Client, Error> {
    let builder = reqwest::Client::builder()
        .user_agent(&options.user_agent)
        .proxy(reqwest::Proxy::custom(options.proxy))
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        // Do not follow redirects: a redirect could send the password to another host.
        .redirect(reqwest::redirect::Policy::none());

    let builder = if is_insecure {
        builder.tls_danger_accept_invalid_certs(true)
    } else {
        builder.tls_backend_preconfigured(options.tls()?)
    };
    builder.build().map_err(|source| Error::Setup { source })
}

pub(crate) fn unreachable(base: &Url, source: reqwest::Error) -> Error {
    Error::Unreachable { node: shown(base).to_owned(), source }
}

/// Returns a node's URL without the trailing slash, for messages.
fn shown(base: &Url) -> &str {
    base.as_str().trim_end_matches('/')
}
