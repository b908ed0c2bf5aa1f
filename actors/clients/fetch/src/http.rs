//! The HTTP client for one feed: conditional, resumable and rate-limited downloads.
//!
//! Conditional requests use a document's *validators* (`ETag` and `Last-Modified`). `retry` adds
//! backoff and stall detection, `body` decodes and counts response bodies, `range` fetches byte
//! ranges, and `headers` has the header helpers.

mod body;
mod headers;
mod range;
mod retry;

use crate::cache::{DriverCache, Validators, remove_if_exists};
use crate::limits;
use crate::location::display_url;
use crate::options::{Connection, Options};
use crate::rate_limit::{ByteRate, Window};
use crate::token::Token;
use kedge_artifact::time::Timestamp;
use kedge_egress::{Client, Reach, SetupError, Trust, certificates};
use kedge_feeds::Source;
use kedge_feeds::source::{Documents, Paging};
use parking_lot::Mutex;
use reqwest::header::{self, HeaderMap, HeaderName};
use reqwest::{Method, Response, StatusCode};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::fs::OpenOptions;
use tokio::io::{AsyncWriteExt, BufWriter};
use url::Url;

use body::Body;
use headers::{
    absent, accept_gzip, conditions, header_of, range_of, resume_validator, set, text, validators,
};
pub(crate) use headers::{begins_as_page, http_date, is_page};

/// An error while fetching a document.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    /// The connection failed or closed early.
    #[error("{url}: {what}")]
    Network { url: String, what: String },
    /// The server returned an error status.
    #[error("{url}: server returned status {status}")]
    Status { url: String, status: u16, pause_ms: Option<u64> },
    /// The response is not the expected content.
    #[error("{place}: {what}")]
    Content { place: String, what: String },
    #[error("{url}: document size exceeds the limit of {limit} bytes")]
    TooLarge { url: String, limit: u64 },
    /// The download made no progress for too long.
    #[error("{url}: the download has stalled for {seconds} seconds")]
    TooSlow { url: String, seconds: u64 },
    /// Reading a local source or writing to the cache failed.
    #[error("{place}: {source}")]
    File { place: String, source: io::Error },
}

/// The result of a conditional request for a document.
pub(crate) enum FetchOutcome<T> {
    /// The document matches the known validators.
    Unchanged,
    /// The document does not exist.
    Absent,
    /// The document is new or has changed.
    Fresh(T, Validators),
}

/// Statistics about the requests to a source.
#[derive(Debug, Clone, Default)]
pub(crate) struct RequestStats {
    /// Bytes of response bodies received.
    pub(crate) received_bytes: u64,
    pub(crate) requests: u64,
    /// The most recent `Retry-After` delay.
    pub(crate) pause_ms: Option<u64>,
    /// The `Date` of the most recent response.
    pub(crate) clock: Option<Timestamp>,
}

impl RequestStats {
    /// Adds up the requests of a feed's clients. The other values are those of the last client.
    pub(crate) fn of(clients: &[Arc<Http>]) -> Self {
        clients.iter().map(|http| http.seen()).fold(Self::default(), |sum, seen| Self {
            received_bytes: sum.received_bytes + seen.received_bytes,
            requests: sum.requests + seen.requests,
            ..seen
        })
    }
}

/// The client for one feed during one sync.
pub(crate) struct Http {
    client: Client,
    pause_ms: u64,
    stall_timeout: Duration,
    /// For a feed that adds no findings, the time without progress after which retries end.
    retry_timeout: Option<Duration>,
    /// The origin that may receive the token, the header name, and the token.
    token: Option<(url::Origin, HeaderName, Token)>,
    /// NVD uses status 403 for rate limiting.
    throttles_with_403: bool,
    began: Instant,
    bytes: Option<Mutex<ByteRate>>,
    requests: Option<Mutex<Window>>,
    seen: Mutex<RequestStats>,
}

impl Http {
    /// Creates a client for `source` that trusts the built-in and the configured CA certificates.
    pub(crate) fn new(options: &Options, source: &Source) -> Result<Self, String> {
        let own = options.connections.get(source.name);
        let client = client(options, own)?;
        let nvd =
            matches!(source.documents, Documents::Nvd(_) | Documents::Pages(Paging::Nvd { .. }));
        let base = options.own_base(source);
        let token = own.and_then(|own| own.token.clone()).and_then(|token| {
            let header =
                if nvd { HeaderName::from_static("apikey") } else { header::AUTHORIZATION };
            Some((base?.origin(), header, token))
        });
        // <https://nvd.nist.gov/developers/start-here>, "Rate Limits".
        let most = if token.is_some() { limits::NVD_REQUESTS_TOKEN } else { limits::NVD_REQUESTS };
        let window = || Mutex::new(Window::new(most, limits::NVD_WINDOW));
        // A mirror that answers lookups forwards them to NVD.
        let is_limited = !options.is_mirrored(source) || options.nvd.is_query();

        let timeout = options.timeout_of(source);
        Ok(Self {
            client,
            pause_ms: options.pause_ms,
            stall_timeout: timeout
                .map_or(options.stall_timeout, |it| it.min(limits::OPTIONAL_STALL_MAX)),
            retry_timeout: timeout,
            token,
            throttles_with_403: nvd,
            began: Instant::now(),
            bytes: own.and_then(|own| own.bytes_per_second).map(|n| Mutex::new(ByteRate::new(n))),
            requests: (nvd && is_limited).then(window),
            seen: Mutex::default(),
        })
    }

    /// Makes the client give up after this time without progress, because another source has the data.
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        let stall_timeout = self.stall_timeout.min(timeout);
        Self { stall_timeout, retry_timeout: Some(timeout), throttles_with_403: false, ..self }
    }

    /// Returns the statistics so far.
    pub(crate) fn seen(&self) -> RequestStats {
        self.seen.lock().clone()
    }

    /// Fetches a document into memory, unless it matches the `known` validators.
    pub(crate) async fn bytes(
        &self,
        url: &Url,
        limit: u64,
        known: Option<&Validators>,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        self.retried(url, || async move {
            let response =
                self.send(Method::GET, url, accept_gzip(url, conditions(known)), None).await?;
            match response.status() {
                StatusCode::NOT_MODIFIED if known.is_some() => Ok(FetchOutcome::Unchanged),
                _ => self.body(url, response, limit).await,
            }
        })
        .await
    }

    /// Posts a JSON body and reads the response into memory.
    pub(crate) async fn post_json(
        &self,
        url: &Url,
        limit: u64,
        json_body: &str,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        self.retried(url, || async move {
            let mut headers = HeaderMap::new();
            set(&mut headers, header::CONTENT_TYPE, "application/json");
            let response = self.send(Method::POST, url, headers, Some(json_body)).await?;
            self.body(url, response, limit).await
        })
        .await
    }

    async fn body(
        &self,
        url: &Url,
        response: Response,
        limit: u64,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        if matches!(response.status(), StatusCode::NOT_FOUND | StatusCode::GONE) {
            return absent(url, &response);
        }
        let response = self.ok(url, response)?;
        let validators = validators(&response);
        let (mut body, mut bytes) = (Body::new(self, url, response), Vec::new());
        while let Some(chunk) = body.next().await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() as u64 > limit {
                return Err(FetchError::TooLarge { url: display_url(url), limit });
            }
        }
        Ok(FetchOutcome::Fresh(bytes, validators))
    }

    /// Returns a document's validators using a HEAD request, or `None` if it does not exist.
    pub(crate) async fn validators(&self, url: &Url) -> Result<Option<Validators>, FetchError> {
        self.retried(url, || async move {
            let response = self.send(Method::HEAD, url, HeaderMap::new(), None).await?;
            match response.status() {
                StatusCode::NOT_FOUND | StatusCode::GONE => Ok(None),
                _ => Ok(Some(validators(&self.ok(url, response)?))),
            }
        })
        .await
    }

    /// Fetches the first `length` bytes of a document and its total length. Returns `Absent` if the
    /// server does not support range requests.
    pub(crate) async fn fetch_prefix(
        &self,
        url: &Url,
        length: u64,
        known: &Validators,
    ) -> Result<FetchOutcome<(Vec<u8>, u64)>, FetchError> {
        let mut headers = conditions(Some(known));
        set(&mut headers, header::RANGE, &format!("bytes=0-{}", length - 1));
        let mut response = self.send(Method::GET, url, headers, None).await?;
        let total = match response.status() {
            StatusCode::NOT_MODIFIED => return Ok(FetchOutcome::Unchanged),
            StatusCode::PARTIAL_CONTENT if range_of(&response).0 == Some(0) => {
                range_of(&response).1
            }
            _ => None,
        };
        let Some(total) = total else { return Ok(FetchOutcome::Absent) };
        let validators = validators(&response);
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| network(url, &error))? {
            bytes.extend_from_slice(&chunk);
            self.record_bytes(chunk.len()).await;
            if bytes.len() as u64 > length {
                return Ok(FetchOutcome::Absent);
            }
        }
        Ok(FetchOutcome::Fresh((bytes, total), validators))
    }

    /// Downloads a document to the cache's `partial` directory, unless it matches the `known`
    /// validators. Resumes an earlier partial download.
    pub(crate) async fn download(
        &self,
        cache: &DriverCache,
        url: &Url,
        limit: u64,
        known: Option<&Validators>,
    ) -> Result<FetchOutcome<PathBuf>, FetchError> {
        let place = cache.partial(url.as_str());
        let stored = || std::fs::metadata(&place).map_or(0, |file| file.len());
        let result = self.resumed(url, stored, || self.attempt(cache, url, limit, known)).await;
        if let Err(FetchError::File { source, .. }) = &result
            && source.kind() == io::ErrorKind::StorageFull
        {
            // The disk is full, so freeing space matters more than resuming.
            let _ = remove_if_exists(&cache.partial(url.as_str()));
        }
        result
    }

    async fn attempt(
        &self,
        cache: &DriverCache,
        url: &Url,
        limit: u64,
        known: Option<&Validators>,
    ) -> Result<FetchOutcome<PathBuf>, FetchError> {
        let place = cache.partial(url.as_str());
        let file = |source: io::Error| FetchError::File { place: display_url(url), source };
        let have = std::fs::metadata(&place).map(|m| m.len()).unwrap_or_default();
        let begun = cache.partial_validators(url.as_str()).filter(|_| have > 0 && have < limit);
        let resume = begun.as_ref().and_then(resume_validator);
        let mut headers = HeaderMap::new();
        if let Some(validator) = resume {
            set(&mut headers, header::RANGE, &format!("bytes={have}-"));
            set(&mut headers, header::IF_RANGE, validator);
        } else {
            // Bytes are stored decoded, so a later attempt can resume the download without gzip.
            headers = accept_gzip(url, conditions(known));
        }
        let response = self.send(Method::GET, url, headers, None).await?;
        let (begin, total) = range_of(&response);
        let start = match response.status() {
            StatusCode::NOT_MODIFIED if known.is_some() => return Ok(FetchOutcome::Unchanged),
            StatusCode::NOT_FOUND | StatusCode::GONE => return Ok(FetchOutcome::Absent),
            StatusCode::PARTIAL_CONTENT if begin == Some(have) => have,
            // An earlier sync was killed after the last byte, so the download is complete.
            StatusCode::RANGE_NOT_SATISFIABLE if total == Some(have) && resume.is_some() => {
                return Ok(FetchOutcome::Fresh(place, begun.unwrap_or_default()));
            }
            StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE => {
                // The partial download no longer matches. The next attempt starts over.
                remove_if_exists(&place).map_err(file)?;
                let what = "server cannot resume the download".into();
                return Err(FetchError::Network { url: display_url(url), what });
            }
            _ => 0,
        };
        let response = self.ok(url, response)?;
        let validators = validators(&response);
        if start == 0 {
            remove_if_exists(&place).map_err(file)?;
            cache.begin_partial(url.as_str(), &validators).map_err(file)?;
        }
        self.write_body(response, url, &place, start, limit).await?;
        if begins_as_page(&place).map_err(file)? {
            remove_if_exists(&place).map_err(file)?;
            let what = "server returned a web page instead of the document".into();
            return Err(FetchError::Content { place: display_url(url), what });
        }
        Ok(FetchOutcome::Fresh(place, validators))
    }

    async fn write_body(
        &self,
        response: Response,
        url: &Url,
        place: &Path,
        start: u64,
        limit: u64,
    ) -> Result<(), FetchError> {
        let large = || FetchError::TooLarge { url: display_url(url), limit };
        let file = |source: io::Error| FetchError::File { place: display_url(url), source };
        if response.content_length().is_some_and(|length| start.saturating_add(length) > limit) {
            return Err(large());
        }
        let out = OpenOptions::new().create(true).append(true).open(place).await.map_err(file)?;
        let mut out = BufWriter::with_capacity(256 << 10, out);
        let (mut body, mut bytes) = (Body::new(self, url, response), start);
        loop {
            let chunk = match body.next().await {
                Ok(Some(chunk)) => chunk,
                Ok(None) => break,
                Err(error) => {
                    // Keep the received bytes for the next attempt.
                    out.flush().await.map_err(file)?;
                    return Err(error);
                }
            };
            bytes += chunk.len() as u64;
            if bytes > limit {
                drop(out);
                remove_if_exists(place).map_err(file)?;
                return Err(large());
            }
            out.write_all(&chunk).await.map_err(file)?;
        }
        out.flush().await.map_err(file)
    }

    /// Sends a request and follows redirects manually, to limit their number, reject downgrades
    /// from HTTPS, and send the token only to its own origin.
    async fn send(
        &self,
        method: Method,
        url: &Url,
        headers: HeaderMap,
        body: Option<&str>,
    ) -> Result<Response, FetchError> {
        let refused =
            |what: &str| FetchError::Content { place: display_url(url), what: what.into() };
        let mut next = url.clone();
        for _ in 0..=limits::REDIRECTS {
            let request = self.client.request(method.clone(), &next).await;
            let mut request = request.map_err(|fault| refused(&fault.what))?;
            request = request.headers(headers.clone());
            if let Some(body) = body {
                request = request.body(body.to_owned());
            }
            if let Some((origin, name, token)) = &self.token
                && *origin == next.origin()
            {
                request = request.header(name, header_of(name, token).map_err(refused)?);
            }
            let response =
                request.send().await.map_err(|error| match self.client.proxy_for(&next) {
                    Ok(Some(_)) => FetchError::Network {
                        url: display_url(url),
                        what: self.client.fault(&next, &error).what,
                    },
                    Ok(None) | Err(_) => network(url, &error),
                })?;
            self.record_response(&response);
            let target = match response.status().as_u16() {
                301 | 302 | 303 | 307 | 308 => response.headers().get(header::LOCATION),
                _ => None,
            };
            let Some(target) = target else { return Ok(response) };
            let target = target.to_str().ok().and_then(|target| next.join(target).ok());
            let target = target.ok_or_else(|| refused("redirect to an invalid URL"))?;
            if next.scheme() == "https" && target.scheme() != "https" {
                return Err(refused("redirect from https to another scheme"));
            }
            next = target;
        }
        Err(refused(&format!("too many redirects (limit: {})", limits::REDIRECTS)))
    }

    /// Waits until the request rate limit allows another request.
    async fn wait_for_rate_limit(&self, url: &Url) {
        let Some(window) = self.requests.as_ref().filter(|_| is_nvd_api(url)) else { return };
        let now = self.began.elapsed();
        let pause = window.lock().take(now);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    /// Counts received bytes and sleeps as needed to enforce the bandwidth limit.
    async fn record_bytes(&self, bytes: usize) {
        let bytes = bytes as u64;
        self.seen.lock().received_bytes += bytes;
        let Some(rate) = &self.bytes else { return };
        let now = self.began.elapsed();
        let pause = rate.lock().take(now, bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    fn record_response(&self, response: &Response) {
        let mut seen = self.seen.lock();
        seen.requests += 1;
        seen.clock = text(response, header::DATE).and_then(http_date).or(seen.clock);
    }

    /// Converts an unsuccessful response into an error.
    fn ok(&self, url: &Url, response: Response) -> Result<Response, FetchError> {
        if response.status().is_success() {
            return Ok(response);
        }
        // `Retry-After` is a number of seconds or a date (RFC 9110 §10.2.3). A date is compared
        // with the server's own clock.
        let retry_after = text(&response, header::RETRY_AFTER);
        let seconds = retry_after.and_then(|retry_after| retry_after.trim().parse::<u64>().ok());
        let date =
            retry_after.and_then(http_date).zip(text(&response, header::DATE).and_then(http_date));
        let until = date.and_then(|(until, now)| u64::try_from(until.0 - now.0).ok());
        let pause_ms = seconds.map(|seconds| seconds.saturating_mul(1000)).or(until);
        if pause_ms.is_some() {
            self.seen.lock().pause_ms = pause_ms;
        }
        Err(FetchError::Status {
            url: display_url(url),
            status: response.status().as_u16(),
            pause_ms,
        })
    }
}

/// Builds a client, with a feed's own connection settings if there are any.
pub(crate) fn client(options: &Options, own: Option<&Connection>) -> Result<Client, String> {
    let extra = own.map(|own| own.extra_roots_pem.as_slice()).unwrap_or_default();
    let mut roots = Vec::new();
    for pem in [&options.extra_roots_pem, extra] {
        roots.extend(
            certificates(pem).map_err(|error| format!("invalid extra CA certificates: {error}"))?,
        );
    }
    let proxy = own.and_then(|own| own.proxy.clone());
    let built = Client::new(&kedge_egress::Options {
        user_agent: concat!("kedge/", env!("CARGO_PKG_VERSION")).to_owned(),
        // The operator configures feed URLs, so any address is allowed.
        reach: Reach::Anywhere { proxy },
        trust: Trust::Roots(roots),
        connect_timeout: options.connect_timeout,
        read_timeout: options.read_timeout,
    });
    built.map_err(|error| match error {
        SetupError::Root(what) => format!("invalid extra CA certificates: {what}"),
        SetupError::Proxy | SetupError::Client(_) => error.to_string(),
    })
}

/// NVD limits requests to its API, but not to its feed files.
fn is_nvd_api(url: &Url) -> bool {
    url.path().contains("/rest/json/")
}

fn network(url: &Url, error: &reqwest::Error) -> FetchError {
    // reqwest's own message repeats the URL, including its query. Use only the underlying causes.
    let mut cause = std::error::Error::source(error);
    let mut words = Vec::new();
    while let Some(error) = cause {
        words.push(error.to_string());
        cause = error.source();
    }
    if words.is_empty() {
        words.push(if error.is_timeout() { "timed out" } else { "request failed" }.to_owned());
    }
    FetchError::Network { url: display_url(url), what: words.join(": ") }
}
