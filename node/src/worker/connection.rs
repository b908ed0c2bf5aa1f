//! A worker's requests. Each has a timeout, and after a failure the next URL is used.

use super::Arguments;
use anyhow::{Context as _, bail};
use kedge_actors::images::version;
use kedge_actors::limits::WORKER_POLL;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::leases::{
    AnalysisLease, AnalysisQueue, FailAnalysis, FinishAnalysis, GetAnalysisQueue, LeaseAnalysis,
    LeaseFailure, LeaseRequest, LeaseResponse, RESULT_MEDIA_TYPE, ReleaseAnalyses, RenewAnalysis,
    WorkerQuery,
};
use kedge_client::{Client, Options, Request};
use kedge_egress::{Proxy, ProxyConfig};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use url::{Host, Url};

pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Leaves time to renew a lease at another node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Enough for the largest result at 1 MB/s.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct Error {
    /// `None` if there was no valid response.
    pub(super) status: Option<u16>,
    pub(super) code: String,
    pub(super) message: String,
}

impl Error {
    pub(super) const fn hint(&self) -> Option<&'static str> {
        match self.status {
            None => Some("check the scheme and port of --url, and pass --cacert for a private CA"),
            Some(404) => Some("--url must be the address of kedge 0.15 or later, without /v2"),
            Some(_) => None,
        }
    }

    /// Includes the responses of a load balancer that cannot reach a node.
    pub(super) const fn is_transient(&self) -> bool {
        matches!(self.status, None | Some(408 | 429 | 502..))
    }
}

impl From<kedge_client::Error> for Error {
    fn from(error: kedge_client::Error) -> Self {
        let message = error.to_string();
        let kedge_client::Error::Refused(refusal) = error else {
            return Self { message, ..Self::default() };
        };
        Self { status: Some(refusal.status), code: refusal.kedge_code.unwrap_or_default(), message }
    }
}

pub(super) struct Connection {
    clients: Vec<Client>,
    current_index: AtomicUsize,
    query: WorkerQuery,
}

fn check_url(url: &Url, allow_http: bool) -> anyhow::Result<()> {
    if !url.username().is_empty() || url.password().is_some() {
        bail!("--url must not contain credentials; use KEDGE_WORKER_KEY");
    }
    let is_loopback = url.host().is_some_and(|host| match host {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    });
    match url.scheme() {
        "https" => Ok(()),
        "http" if is_loopback || allow_http => Ok(()),
        "http" => bail!(
            "--url {url} would expose registry credentials; use https:// or pass --allow-http"
        ),
        _ => bail!("--url {url} must start with https://"),
    }
}

impl Connection {
    pub(super) fn new(arguments: &Arguments, name: String, key: &str) -> anyhow::Result<Self> {
        let mut options = Options::new(format!("kedge-worker/{}", crate::VERSION), Vec::new());
        options.login = Some((kedge_client::fresh_key()?, Secret::new(key)));
        options.retries = 0;
        options.proxy =
            |url| ProxyConfig::installed().proxy_for(url).ok()?.map(Proxy::url_with_login);
        options.certificates = kedge_egress::trusted_everywhere().to_vec();
        if let Some(path) = &arguments.cacert {
            let place = || format!("--cacert {}", path.display());
            let found = kedge_egress::certificates(&std::fs::read(path).with_context(place)?);
            let found = found.ok().filter(|found| !found.is_empty());
            options.certificates = found.context("no PEM certificate found").with_context(place)?;
        }
        let mut clients = Vec::new();
        for url in &arguments.urls {
            check_url(url, arguments.allow_http)?;
            if ProxyConfig::installed().proxy_for(url).is_err() {
                bail!("the proxy for {url} is invalid; check HTTPS_PROXY and HTTP_PROXY");
            }
            clients.push(Client::new(Options { urls: vec![url.clone()], ..options.clone() })?);
        }
        let query = WorkerQuery { name, version: version::current().to_owned() };
        Ok(Self { clients, current_index: AtomicUsize::new(0), query })
    }

    async fn send(&self, request: Request, limit: Duration) -> Result<Vec<u8>, Error> {
        let index = self.current_index.load(Ordering::Relaxed);
        let client = &self.clients[index];
        let error = match tokio::time::timeout(limit, client.fetch_without_key(request)).await {
            Ok(Ok(response)) => return Ok(response.bytes),
            Ok(Err(error)) => error.into(),
            Err(_) => Error { message: format!("{} timed out", client.node()), ..Error::default() },
        };
        self.current_index.store((index + 1) % self.clients.len(), Ordering::Relaxed);
        Err(error)
    }

    /// Sends a request until a node accepts or rejects it.
    async fn retry(&self, request: Request, limit: Duration) -> Result<(), Error> {
        loop {
            match self.send(request.clone(), limit).await {
                Err(error) if error.is_transient() => {
                    tracing::warn!(error = error.message, "request failed, retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                result => return result.map(drop),
            }
        }
    }

    pub(super) async fn lease(&self, body: &LeaseRequest) -> Result<Option<AnalysisLease>, Error> {
        let request = Request::new(LeaseAnalysis { query: self.query.clone() }).with_json(body)?;
        // The node may also have to log in to a cloud registry.
        let bytes = self.send(request, 3 * WORKER_POLL).await?;
        let message = "the response is not a lease; check --url".to_owned();
        let response = serde_json::from_slice::<LeaseResponse>(&bytes);
        Ok(response.map_err(|_| Error { message, ..Error::default() })?.lease)
    }

    pub(super) async fn renew(&self, job: u64, epoch: u64) -> Result<(), Error> {
        let request = Request::new(RenewAnalysis { job, epoch, query: self.query.clone() });
        self.retry(request, REQUEST_TIMEOUT).await
    }

    /// Returns false if no node answers, so that the pull continues.
    pub(super) async fn are_others_waiting(&self, job: u64, epoch: u64) -> bool {
        let request = Request::new(GetAnalysisQueue { job, epoch, query: self.query.clone() });
        let Ok(bytes) = self.send(request, REQUEST_TIMEOUT).await else { return false };

        let queue = serde_json::from_slice::<AnalysisQueue>(&bytes);
        queue.is_ok_and(|queue| queue.are_others_waiting)
    }

    pub(super) async fn finish(&self, job: u64, epoch: u64, result: Vec<u8>) -> Result<(), Error> {
        let request = Request::new(FinishAnalysis { job, epoch, query: self.query.clone() });
        self.retry(request.with_body(RESULT_MEDIA_TYPE, result), UPLOAD_TIMEOUT).await
    }

    pub(super) async fn fail(
        &self,
        job: u64,
        epoch: u64,
        body: &LeaseFailure,
    ) -> Result<(), Error> {
        let request = Request::new(FailAnalysis { job, epoch, query: self.query.clone() });
        self.retry(request.with_json(body)?, REQUEST_TIMEOUT).await
    }

    pub(super) async fn release(&self) -> Result<(), Error> {
        let request = Request::new(ReleaseAnalyses { query: self.query.clone() });
        self.retry(request, REQUEST_TIMEOUT).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_needs_loopback_or_the_flag() {
        let accepts = |url: &str, flag| check_url(&url.parse().unwrap(), flag).is_ok();
        for url in ["https://k.test", "http://127.0.0.1:1", "http://[::1]", "http://localhost"] {
            assert!(accepts(url, false), "{url}");
        }
        assert!(!accepts("http://localhost.test", false) && accepts("http://k.test", true));
        assert!(!accepts("k.test:8228", true) && !accepts("https://a:b@k.test", true));
    }
}
