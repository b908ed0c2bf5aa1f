//! Failover and retries. If a node is unavailable, the client tries the next node. If all nodes are
//! unavailable, it retries with backoff.
//!
//! Writes carry an `Idempotency-Key`, because a node may have applied a request even though the
//! connection was lost.

use crate::client::unreachable;
use crate::limits::{FAILOVER_TIMEOUT, PAUSE, RESPONSE_BYTES_MAX, WAIT_MAX};
use crate::{Client, Error, Request};
use reqwest::header::HeaderMap;
use reqwest::{Method, Response};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use url::Url;

/// The nodes of a cluster, and which one responded last.
#[derive(Debug, Clone)]
pub(crate) struct Nodes {
    urls: Vec<Url>,
    preferred: Arc<AtomicUsize>,
    answered: Arc<AtomicBool>,
}

impl Nodes {
    /// `urls` must not be empty. The preferred node comes first.
    pub(crate) fn new(urls: Vec<Url>) -> Self {
        debug_assert!(!urls.is_empty(), "an address list is never empty");
        Self { urls, preferred: Arc::default(), answered: Arc::default() }
    }

    /// Returns the node that responded last.
    pub(crate) fn preferred(&self) -> &Url {
        &self.urls[self.preferred.load(Ordering::Relaxed)]
    }

    /// Returns all indexes, starting with the preferred node.
    fn in_turn(&self) -> impl Iterator<Item = usize> {
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.urls.len());
        (0..count).map(move |step| (first + step) % count)
    }

    /// Returns all URLs, the preferred one first.
    pub(crate) fn urls_in_turn(&self) -> impl Iterator<Item = &Url> {
        self.in_turn().map(|at| &self.urls[at])
    }

    fn mark_responded(&self, index: usize) {
        self.preferred.store(index, Ordering::Relaxed);
        self.answered.store(true, Ordering::Relaxed);
    }
}

/// A boxed future, so that the retry loop is compiled once instead of in every caller.
pub(crate) type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// A fully read response.
#[derive(Debug)]
pub struct BufferedResponse {
    pub bytes: Vec<u8>,
    pub headers: HeaderMap,
}

/// The failure of one attempt.
enum AttemptError {
    /// The connection failed, so nothing was sent.
    Unreachable(Error),
    /// The connection was interrupted or timed out.
    Lost(Error),
    /// The node returned a transient error, with the delay before a retry.
    Transient(Error, Duration),
    /// The error is permanent.
    Refused(Error),
}

/// The outcome of a round in which no node succeeded.
enum RoundError {
    /// Do not retry.
    Permanent(Error),
    /// Retry after at least this delay.
    Retry(Error, Duration),
}

impl Client {
    /// Sends a request and reads the whole response. Adds an idempotency key unless the method is
    /// GET.
    pub fn fetch(&self, mut api_request: Request) -> Pending<'_, BufferedResponse> {
        Box::pin(async move {
            if api_request.method != Method::GET {
                api_request.headers.push(("idempotency-key", fresh_key()?));
            }
            self.fetch_without_key(api_request).await
        })
    }

    /// Like `fetch`, without an idempotency key. For requests that are safe to repeat, such as
    /// reports.
    pub fn fetch_without_key(&self, api_request: Request) -> Pending<'_, BufferedResponse> {
        self.fetch_accepted(api_request, Box::new(|_| true))
    }

    /// Like `fetch_without_key`, but tries the next node if `accepts` rejects a response.
    pub fn fetch_accepted(
        &self,
        api_request: Request,
        accepts: Box<dyn Fn(&BufferedResponse) -> bool + Send + Sync>,
    ) -> Pending<'_, BufferedResponse> {
        Box::pin(self.exchange(api_request, async move |client, base, response| {
            let headers = response.headers().clone();
            let bytes = client.body(base, response, RESPONSE_BYTES_MAX).await?;

            // A rejected response counts as no response.
            let response = Some(BufferedResponse { bytes, headers }).filter(&accepts);
            response.ok_or_else(|| Error::Timeout { node: base.to_string() })
        }))
    }

    /// Sends a read-only request and returns the response for streaming.
    pub fn open(&self, api_request: Request) -> Pending<'_, Response> {
        Box::pin(self.exchange(api_request, async |_, _, response| Ok(response)))
    }

    async fn exchange<T>(
        &self,
        api_request: Request,
        read: impl AsyncFn(&Self, &Url, Response) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if let Some(name) = api_request.invalid_name {
            return Err(Error::InvalidName { name });
        }
        self.log_in().await?;

        let (mut left, mut pause) = (self.retries, PAUSE.0);
        loop {
            let (error, wait) = match self.round(&api_request, &read).await {
                Ok(answer) => return Ok(answer),
                Err(RoundError::Permanent(error)) => return Err(error),
                Err(RoundError::Retry(error, wait)) => (error, wait),
            };
            if left == 0 {
                return Err(error);
            }
            left -= 1;
            tokio::time::sleep(pause.max(wait)).await;
            pause = (pause * 2).min(PAUSE.1);
        }
    }

    /// Tries each node once, until one succeeds.
    async fn round<T>(
        &self,
        api_request: &Request,
        read: &impl AsyncFn(&Self, &Url, Response) -> Result<T, Error>,
    ) -> Result<T, RoundError> {
        let (mut last, mut wait, mut all_absent) = (None, Duration::ZERO, true);
        for index in self.nodes.in_turn() {
            match self.attempt(&self.nodes.urls[index], api_request, read).await {
                Ok(answer) => {
                    self.nodes.mark_responded(index);
                    return Ok(answer);
                }
                Err(AttemptError::Refused(error)) => return Err(RoundError::Permanent(error)),
                Err(AttemptError::Unreachable(error)) => last = last.or(Some(error)),
                Err(AttemptError::Lost(error)) => (last, all_absent) = (Some(error), false),
                Err(AttemptError::Transient(error, more)) => {
                    (last, all_absent) = (Some(error), false);
                    wait = wait.max(more);
                }
            }
        }
        let error = last.unwrap_or(Error::NoNode);
        // No node has ever responded, so a wrong address is more likely than an outage.
        if all_absent && !self.nodes.answered.load(Ordering::Relaxed) {
            return Err(RoundError::Permanent(error));
        }
        Err(RoundError::Retry(error, wait))
    }

    async fn attempt<T>(
        &self,
        base: &Url,
        api_request: &Request,
        read: &impl AsyncFn(&Self, &Url, Response) -> Result<T, Error>,
    ) -> Result<T, AttemptError> {
        let sending = self.request(base, api_request).send();
        let sent = if api_request.method == Method::GET && self.nodes.urls.len() > 1 {
            let silent = |_| AttemptError::Lost(Error::Timeout { node: base.to_string() });
            tokio::time::timeout(FAILOVER_TIMEOUT, sending).await.map_err(silent)?
        } else {
            sending.await
        };
        let response = sent.map_err(|source| match source.is_connect() {
            true => AttemptError::Unreachable(unreachable(base, source)),
            false => AttemptError::Lost(unreachable(base, source)),
        })?;
        if response.status().is_success() {
            return read(self, base, response).await.map_err(|error| match error.is_transient() {
                true => AttemptError::Lost(error),
                false => AttemptError::Refused(error),
            });
        }
        let refusal = self.refused(base, response).await;
        let wait = refusal.retry_after.unwrap_or_default();
        let passes = refusal.is_transient() && wait <= WAIT_MAX;
        let error = Error::Refused(Box::new(refusal));
        Err(if passes {
            AttemptError::Transient(error, wait)
        } else {
            AttemptError::Refused(error)
        })
    }
}

/// Generates an idempotency key: 128 random bits in hex.
pub fn fresh_key() -> Result<String, Error> {
    let mut bytes = [0_u8; 16];
    getrandom::fill(&mut bytes).map_err(|source| Error::Random { source })?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_responding_node_is_tried_first() {
        let urls = ["http://a", "http://b", "http://c"].map(|url| url.parse().unwrap());
        let nodes = Nodes::new(urls.to_vec());
        assert_eq!(nodes.in_turn().collect::<Vec<_>>(), [0, 1, 2]);
        nodes.mark_responded(1);
        assert_eq!(nodes.in_turn().collect::<Vec<_>>(), [1, 2, 0]);
        assert_eq!(nodes.preferred().as_str(), "http://b/");
    }

    #[test]
    fn keys_differ() {
        assert_ne!(fresh_key().unwrap(), fresh_key().unwrap());
        assert_eq!(fresh_key().unwrap().len(), 32);
    }
}
