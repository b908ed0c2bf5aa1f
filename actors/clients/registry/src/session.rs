//! Sends one account's requests to one registry: scheme detection, redirects, authentication and
//! response handling.

use crate::auth::TokenCache;
use crate::budget::{Budget, quota_key};
use crate::challenge;
use crate::discovery::IndexProof;
use crate::endpoint::{EgressRule, Endpoint, PlainHttp};
use crate::error::Error;
use crate::limits::{
    ERROR_BODY_BYTES_MAX, INDEX_PROOFS_MAX, MIRRORS_MAX, REDIRECTS_MAX, SCHEME_CACHE_TTL,
    SCHEMES_MAX,
};
use crate::login::ProviderClient;
use crate::login::role_hint;
use crate::manifest::ACCEPT_MANIFESTS;
use crate::options::Options;
use crate::request::RegistryRequest;
use crate::retry::{Backoff, parse_retry_after};
use crate::transport::{ConnectionProfile, Route, Transport, failed};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION, RANGE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use kedge_artifact::digest::Digest;
use kedge_egress::{Fault, FaultKind, label};
use quick_cache::sync::Cache;
use std::sync::Arc;
use tokio::time::Instant;
use url::{Host, Url};

/// State that all sessions share.
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) transport: Transport,
    pub(crate) tokens: TokenCache,
    /// Whether each registry uses plain HTTP, and when the entry expires.
    schemes: Cache<(String, Route), (bool, Instant)>,
    /// Failed mirrors, and when their cooldown ends.
    pub(crate) failed_mirrors: Cache<String, Instant>,
    /// The client for the cloud providers' credential services.
    pub(crate) web: ProviderClient,
    /// The last reported pull quota, by host and credentials. `None` means no limit.
    pub(crate) budgets: Cache<(String, [u8; 32]), Option<Budget>>,
    /// By a hash of the repository, the index and the image.
    pub(crate) index_proofs: Cache<Digest, IndexProof>,
}

impl Shared {
    pub(crate) fn new(options: Options) -> Result<Self, Error> {
        let transport = Transport::new(&options)?;
        let (tokens, schemes) = (TokenCache::default(), Cache::new(SCHEMES_MAX));
        let (failed_mirrors, web) = (Cache::new(MIRRORS_MAX), ProviderClient::new(&options)?);
        let (budgets, index_proofs) = (Cache::new(SCHEMES_MAX), Cache::new(INDEX_PROOFS_MAX));
        Ok(Self { options, transport, tokens, schemes, failed_mirrors, web, budgets, index_proofs })
    }
}

/// One account's access to a registry, with the URL scheme determined.
#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) shared: Arc<Shared>,
    pub(crate) endpoint: Arc<Endpoint>,
    /// `scheme://host[:port]/`.
    pub(crate) base: Url,
}

/// Maps Docker Hub to its API host; `docker.io` itself serves a website.
fn api_host(host: &str) -> &str {
    match host {
        "docker.io" | "index.docker.io" => "registry-1.docker.io",
        other => other,
    }
}

/// Returns the URL of the API of the registry at `host[:port]`.
pub fn base_url(scheme: &str, host: &str) -> Result<Url, Error> {
    let fail = || Error::HostInvalid(host.chars().take(100).collect());
    if host.is_empty() || host.contains(['/', '\\', '@', '?', '#', '%', ' ', '\t', '\r', '\n']) {
        return Err(fail());
    }
    let url = Url::parse(&format!("{scheme}://{}/", api_host(host))).map_err(|_| fail())?;
    if url.host().is_none() { Err(fail()) } else { Ok(url) }
}

/// Returns true if `url` is at `host[:port]`. A missing port means the scheme's default.
pub(crate) fn is_at(url: &Url, host: &str) -> bool {
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.contains(']'));
    base_url(url.scheme(), host).is_ok_and(|named| {
        named.host() == url.host()
            && named.port_or_known_default() == url.port_or_known_default()
            && (has_port || url.port().is_none())
    })
}

pub(crate) fn same_origin(a: &Url, b: &Url) -> bool {
    a.scheme() == b.scheme()
        && a.host() == b.host()
        && a.port_or_known_default() == b.port_or_known_default()
}

fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}

impl Session {
    /// Opens a session and determines whether it uses HTTPS or HTTP.
    pub(crate) fn open<'a>(
        shared: &'a Arc<Shared>,
        endpoint: &'a Endpoint,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let base = base_url("https", &endpoint.host)?;
            let mut session =
                Self { shared: shared.clone(), endpoint: Arc::new(endpoint.clone()), base };
            let insecure = is_loopback(&session.base)
                || (!endpoint.tls_verify && session.route(&session.base).explicit);
            // A proxy could read plain HTTP traffic.
            if endpoint.plain_http == PlainHttp::Never || !insecure || endpoint.proxy.is_some() {
                return Ok(session);
            }
            let mut backoff = Backoff::new(&shared.options, shared.options.retries_max, deadline);
            loop {
                match session.probe(deadline).await {
                    Ok(true) => {
                        session.base = base_url("http", &endpoint.host)?;
                        return Ok(session);
                    }
                    Ok(false) => return Ok(session),
                    Err(fault) => backoff.wait(failed(fault, &session.base)).await?,
                }
            }
        })
    }

    /// Returns true if the registry supports only plain HTTP.
    async fn probe(&self, deadline: Instant) -> Result<bool, Fault> {
        let key = (self.endpoint.host.clone(), self.route(&self.base));
        if let Some((plain, until)) = self.shared.schemes.get(&key)
            && until > Instant::now()
        {
            return Ok(plain);
        }
        let plain = match self.probe_url(&self.base, deadline).await {
            Ok(()) => false,
            Err(fault) => match fault.kind {
                FaultKind::Tls | FaultKind::Connection => {
                    let Ok(plain) = base_url("http", &self.endpoint.host) else {
                        return Err(fault);
                    };
                    self.probe_url(&plain, deadline).await.map_err(|second| match second.kind {
                        FaultKind::Malformed | FaultKind::Timeout | FaultKind::Egress => second,
                        // Neither scheme works; the first error is more informative.
                        FaultKind::Connection | FaultKind::Tls | FaultKind::Certificate => fault,
                    })?;
                    true
                }
                FaultKind::Egress
                | FaultKind::Certificate
                | FaultKind::Timeout
                | FaultKind::Malformed => return Err(fault),
            },
        };
        self.shared.schemes.insert(key, (plain, Instant::now() + SCHEME_CACHE_TTL));
        Ok(plain)
    }

    async fn probe_url(&self, base: &Url, deadline: Instant) -> Result<(), Fault> {
        let mut url = base.clone();
        url.set_path("/v2/");
        self.send(Method::GET, &url, HeaderMap::new(), deadline).await.map(drop)
    }

    /// Sends one request with this session's connection settings.
    pub(crate) async fn send(
        &self,
        method: Method,
        url: &Url,
        headers: HeaderMap,
        deadline: Instant,
    ) -> Result<reqwest::Response, Fault> {
        let connection_profile = self.connection_profile(url);
        self.shared
            .transport
            .send(connection_profile, (method, url), headers, Vec::new(), deadline)
            .await
    }

    /// Posts a form that may contain a secret. `url` must be the registry or a trusted token
    /// server.
    pub(crate) async fn post_form(
        &self,
        url: &Url,
        form: Vec<u8>,
        deadline: Instant,
    ) -> Result<reqwest::Response, Error> {
        let mut headers = HeaderMap::new();
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded");
        headers.insert(CONTENT_TYPE, kind);
        let connection_profile = self.connection_profile(url);
        let sent = self.shared.transport.send(
            connection_profile,
            (Method::POST, url),
            headers,
            form,
            deadline,
        );
        sent.await.map_err(|fault| failed(fault, url))
    }

    /// Returns the connection settings for `url`.
    pub(crate) fn connection_profile(&self, url: &Url) -> ConnectionProfile<'_> {
        let Endpoint { roots, proxy, .. } = &*self.endpoint;
        ConnectionProfile { route: self.route(url), roots, proxy: proxy.as_ref() }
    }

    /// Selects the client for `url`. The exception for an explicitly added host and disabled
    /// certificate verification apply only to the configured host and port, regardless of where
    /// `url` came from.
    pub(crate) fn route(&self, url: &Url) -> Route {
        let explicit = match &self.endpoint.egress {
            // The user who added the registry also configured its token servers.
            EgressRule::ExplicitHost(host) | EgressRule::TenantHost(host) => {
                is_at(url, host) || self.endpoint.token_hosts.iter().any(|host| is_at(url, host))
            }
            EgressRule::PublicOnly => false,
        };
        let is_for_tenant = matches!(self.endpoint.egress, EgressRule::TenantHost(_));
        Route {
            explicit,
            is_for_tenant,
            verify: self.endpoint.tls_verify || !is_at(url, &self.endpoint.host),
        }
    }

    /// Returns the URL for a path on the registry.
    pub(crate) fn url(&self, path: &str) -> Url {
        let mut url = self.base.clone();
        url.set_path(path);
        url
    }

    pub(crate) fn host(&self) -> String {
        label(&self.base)
    }

    /// Retries until there is a response, a permanent error or a timeout.
    pub(crate) async fn fetch(
        &self,
        request: &RegistryRequest,
        deadline: Instant,
    ) -> Result<reqwest::Response, Error> {
        let options = &self.shared.options;
        let mut backoff = Backoff::new(options, options.retries_max, deadline);
        loop {
            match self.fetch_once(request, deadline).await {
                Ok(response) => return Ok(response),
                Err(error) => backoff.wait(error).await?,
            }
        }
    }

    /// Like `fetch`, but also reads the body, up to `limit` bytes.
    pub(crate) async fn fetch_body(
        &self,
        request: &RegistryRequest,
        limit: (u64, &'static str),
        deadline: Instant,
    ) -> Result<(HeaderMap, Bytes), Error> {
        let options = &self.shared.options;
        let mut backoff = Backoff::new(options, options.retries_max, deadline);
        loop {
            let whole = async {
                let mut response = self.fetch_once(request, deadline).await?;
                let headers = std::mem::take(response.headers_mut());
                let body = read_body(response, &self.base, limit, deadline).await?;
                Ok((headers, body))
            };
            match whole.await {
                Ok(done) => return Ok(done),
                Err(error) => backoff.wait(error).await?,
            }
        }
    }

    /// Makes one attempt with the cached token, and a second attempt if the registry responds with
    /// a challenge.
    pub(crate) fn fetch_once<'a>(
        &'a self,
        request: &'a RegistryRequest,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<reqwest::Response, Error>> {
        // Boxed so that it is not compiled again for every caller.
        Box::pin(async move {
            if !self.endpoint.covers(request.url.path()) {
                let what = format!("the credentials apply only to {}", self.endpoint.repositories);
                return Err(Error::AuthFailed { host: self.host(), what });
            }
            let key = self.token_key(&request.scope);
            let mut authorization = self.shared.tokens.get(&key);
            for last in [false, true] {
                let (response, is_registry) =
                    self.follow(request, authorization.as_ref(), deadline).await?;
                if response.status() != StatusCode::UNAUTHORIZED || !is_registry {
                    let response = self.answer_other_registry(response, request, deadline).await?;
                    return self.check_response(response, request, deadline).await;
                }
                self.shared.tokens.forget(&key);
                if last {
                    break;
                }
                let lines = response.headers().get_all(http::header::WWW_AUTHENTICATE);
                let challenges =
                    challenge::parse(lines.iter().filter_map(|line| line.to_str().ok()));
                let (header, until) = self.authorize(&challenges, &request.scope, deadline).await?;
                self.shared.tokens.remember(key.clone(), header.clone(), until);
                authorization = Some(header);
            }
            let what = self.rejection_message() + role_hint(&self.endpoint, &request.scope);
            Err(Error::AuthFailed { host: self.host(), what })
        })
    }

    /// Follows redirects. The flag is true if the response came from the registry itself.
    pub(crate) async fn follow(
        &self,
        request: &RegistryRequest,
        authorization: Option<&HeaderValue>,
        deadline: Instant,
    ) -> Result<(reqwest::Response, bool), Error> {
        let mut url = request.url.clone();
        let mut is_registry = true;
        for _ in 0..=REDIRECTS_MAX {
            let mut headers = HeaderMap::new();
            headers.insert(ACCEPT, HeaderValue::from_static(request.accept));
            if request.offset > 0 || request.end.is_some() {
                let last = request.end.map_or_else(String::new, |end| (end - 1).to_string());
                let range = HeaderValue::try_from(format!("bytes={}-{last}", request.offset));
                headers.insert(RANGE, range.expect("a byte range is a valid header value"));
            }
            // After a redirect leaves the registry, credentials are never sent again, because a
            // third party could control a redirect back to the registry.
            if let Some(authorization) = authorization.filter(|_| is_registry) {
                headers.insert(AUTHORIZATION, authorization.clone());
            }
            let method = if request.head { Method::HEAD } else { Method::GET };
            let sent = self.send(method, &url, headers, deadline).await;
            let response = sent.map_err(|fault| failed(fault, &url))?;
            if !is_redirect(response.status()) {
                return Ok((response, is_registry));
            }
            let next = redirect_target(&url, response.headers())?;
            // Another team's repository on the same host is treated like another host.
            if !same_origin(&next, &self.base) || !self.endpoint.covers(next.path()) {
                if request.head && !request.may_leave_host {
                    // The blob is in external storage. The registry's redirect is enough to confirm
                    // that the blob exists.
                    return Ok((response, is_registry));
                }
                if !request.may_leave_host {
                    let what = format!("the target at {} is outside the registry", label(&next));
                    return Err(Error::RedirectRefused { host: label(&url), what });
                }
                is_registry = false;
            }
            url = next;
        }
        let what = format!("the request exceeds the limit of {REDIRECTS_MAX} redirects");
        Err(Error::RedirectRefused { host: self.host(), what })
    }

    /// Converts error statuses to errors, and records the pull quota.
    async fn check_response(
        &self,
        response: reqwest::Response,
        request: &RegistryRequest,
        deadline: Instant,
    ) -> Result<reqwest::Response, Error> {
        let host = label(response.url());
        let status = response.status();
        let budget = Budget::read(response.headers());
        // Only manifest requests count as pulls, so missing headers on other responses mean
        // nothing.
        if budget.is_some() || (status.is_success() && request.accept == ACCEPT_MANIFESTS) {
            self.shared.budgets.insert(quota_key(&self.endpoint), budget);
        }
        let retry_after = || {
            let value = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
            parse_retry_after(value)
        };
        match status.as_u16() {
            200 | 206 if is_html(response.headers()) => {
                Err(Error::NotARegistry { host, what: "received an HTML page".into() })
            }
            200 | 206 => Ok(response),
            300..=399 if request.head => Ok(response),
            401 | 403 => {
                let code = error_code(response, &self.base, deadline).await;
                let code = code.map(|code| format!(" ({code})")).unwrap_or_default();
                let hint = role_hint(&self.endpoint, &request.scope);
                let what = format!("{}{code}{hint}", self.rejection_message());
                Err(Error::AuthFailed { host, what })
            }
            404 => Err(Error::NotFound { host, reference: request.subject.clone() }),
            429 => Err(Error::RateLimited { host, retry_after: retry_after() }),
            408 | 500..=599 => {
                let retry_after = retry_after();
                Err(Error::Unavailable { host, status: status.as_u16(), retry_after })
            }
            other => Err(Error::NotARegistry { host, what: format!("status {other}") }),
        }
    }
}

fn is_redirect(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308)
}

pub(crate) fn is_html(headers: &HeaderMap) -> bool {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    value.is_some_and(|value| value.trim_start().to_ascii_lowercase().starts_with("text/html"))
}

fn redirect_target(from: &Url, headers: &HeaderMap) -> Result<Url, Error> {
    let fail = |what: &str| Error::RedirectRefused { host: label(from), what: what.into() };
    let location = headers.get(LOCATION).and_then(|value| value.to_str().ok());
    let location = location.ok_or_else(|| fail("the Location header is missing"))?;
    let mut next = from.join(location).map_err(|_| fail("the target URL is malformed"))?;
    next.set_fragment(None);
    match (from.scheme(), next.scheme()) {
        ("https", "https") | ("http", "http" | "https") => {}
        ("https", "http") => return Err(fail("the target downgrades from HTTPS to HTTP")),
        _ => return Err(fail("the target is not an HTTP or HTTPS URL")),
    }
    if !next.username().is_empty() || next.password().is_some() {
        return Err(fail("the target URL contains credentials"));
    }
    Ok(next)
}

/// Reads a body up to a limit, regardless of its `Content-Length`.
pub(crate) async fn read_body(
    mut response: reqwest::Response,
    url: &Url,
    (limit, name): (u64, &'static str),
    deadline: Instant,
) -> Result<Bytes, Error> {
    let over = || Error::TooLarge { host: label(url), what: "a response".into(), limit, name };
    if response.content_length().is_some_and(|length| length > limit) {
        return Err(over());
    }
    let mut body = Vec::new();
    loop {
        let chunk = tokio::time::timeout_at(deadline, response.chunk()).await.map_err(|_| {
            Error::Timeout { host: label(url), what: "the operation exceeded its deadline".into() }
        })?;
        match chunk.map_err(|error| failed(Fault::of(&error), url))? {
            Some(chunk) if (body.len() + chunk.len()) as u64 > limit => return Err(over()),
            Some(chunk) => body.extend_from_slice(&chunk),
            None => return Ok(body.into()),
        }
    }
}

/// Returns the first code of an OCI error body, if it is a known code. Messages are never repeated,
/// because a registry could echo the password in them.
async fn error_code(response: reqwest::Response, url: &Url, deadline: Instant) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct Body {
        errors: Vec<Entry>,
    }
    #[derive(serde::Deserialize)]
    struct Entry {
        code: String,
    }
    let limit = (ERROR_BODY_BYTES_MAX, "bytes");
    let body = read_body(response, url, limit, deadline).await.ok()?;
    let body: Body = serde_json::from_slice(&body).ok()?;
    let code = body.errors.into_iter().next()?.code;
    const KNOWN: [&str; 5] =
        ["UNAUTHORIZED", "DENIED", "NAME_UNKNOWN", "TOOMANYREQUESTS", "UNSUPPORTED"];
    KNOWN.contains(&code.as_str()).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_hosts() {
        let check = |host: &str, expect: &str| {
            assert_eq!(base_url("https", host).unwrap().as_str(), expect, "{host}");
        };
        check("docker.io", "https://registry-1.docker.io/");
        check("q.io:5000", "https://q.io:5000/");
        check("[::1]:5000", "https://[::1]:5000/");
        // Numeric host forms are normalized to the address that is checked.
        check("2130706433", "https://127.0.0.1/");
        check("0177.0.0.1", "https://127.0.0.1/");
        for host in ["", "a/b", "u@h", "a b", "h:99999", "a?b", "a#b", "http://x", "a%2fb", "a\\b"]
        {
            assert!(matches!(base_url("https", host), Err(Error::HostInvalid(_))), "{host}");
        }
    }

    #[test]
    fn an_allowance_is_for_one_host_and_port() {
        let at = |url: &str, host: &str| is_at(&Url::parse(url).unwrap(), host);
        assert!(at("https://q.io/v2/", "q.io"));
        assert!(at("http://q.io/v2/", "q.io"));
        assert!(at("https://q.io/v2/", "q.io:443"));
        assert!(at("http://q.io:5000/", "q.io:5000"));
        assert!(at("https://registry-1.docker.io/v2/", "docker.io"));
        assert!(!at("https://q.io:5000/", "q.io"));
        assert!(!at("https://q.io/", "q.io:5000"));
        assert!(!at("https://q.io.evil.example/", "q.io"));
        assert!(!at("http://127.0.0.1:1/", "127.0.0.1:2"));
    }
}
