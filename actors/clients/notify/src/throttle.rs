//! Sends one request at a time to a rate-limited service, with a pause after each response.

use crate::limits::{REQUEST_INTERVAL, THROTTLE_PAUSE_MS_MAX, THROTTLE_TIMEOUT};
use crate::{DeliveryOutcome, fingerprint};
use kedge_artifact::digest::Digest;
use kedge_model::notification::SendResult;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Mutex as Queue, OwnedMutexGuard};
use tokio::time::{Instant, sleep_until, timeout};

/// The earliest time of the next request, by credentials, which several endpoints may share.
#[derive(Default)]
pub(crate) struct Throttle(Mutex<HashMap<Digest, Arc<Queue<Instant>>>>);

/// The exclusive right to send requests with some credentials.
pub(crate) struct Permit(OwnedMutexGuard<Instant>);

impl Throttle {
    fn queue(&self, credentials: &[&str]) -> Arc<Queue<Instant>> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        queues.retain(|_, it| Arc::strong_count(it) > 1 || it.try_lock().is_ok_and(|at| *at > now));
        let entry = queues.entry(fingerprint(credentials));
        Arc::clone(entry.or_insert_with(|| Arc::new(Queue::new(now))))
    }

    pub(crate) async fn acquire(&self, credentials: &[&str]) -> Result<Permit, DeliveryOutcome> {
        let guard = timeout(THROTTLE_TIMEOUT, self.queue(credentials).lock_owned()).await;
        guard.map(Permit).map_err(|_| rate_limited(THROTTLE_TIMEOUT))
    }
}

fn rate_limited(wait: Duration) -> DeliveryOutcome {
    let pause_ms = i64::try_from(wait.as_millis()).unwrap_or(THROTTLE_PAUSE_MS_MAX);
    let text =
        format!("not sent because of the service's rate limit; retry in {} s", wait.as_secs());
    DeliveryOutcome::new(SendResult::Failed { pause_ms }, text)
}

impl Permit {
    /// Waits until the next request is allowed. Fails instead of waiting for a rate limit to reset.
    pub(crate) async fn wait(&self) -> Result<(), DeliveryOutcome> {
        let wait = self.0.saturating_duration_since(Instant::now());
        if wait > REQUEST_INTERVAL {
            return Err(rate_limited(wait));
        }
        sleep_until(*self.0).await;
        Ok(())
    }

    /// Starts the pause after a response. `requested_ms` is the service's delay, or 0.
    pub(crate) fn pause(&mut self, requested_ms: i64) {
        let requested_ms = requested_ms.clamp(0, THROTTLE_PAUSE_MS_MAX).unsigned_abs();
        *self.0 = Instant::now() + Duration::from_millis(requested_ms).max(REQUEST_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_rate_limit_applies_only_to_its_credentials() {
        let throttle = Throttle::default();
        throttle.acquire(&["a"]).await.unwrap().pause(i64::MAX);
        throttle.acquire(&["b"]).await.unwrap().wait().await.unwrap();
        let outcome = throttle.acquire(&["a"]).await.unwrap().wait().await.unwrap_err();
        assert!(matches!(outcome.result, SendResult::Failed { pause_ms: 1.. }), "{outcome:?}");
    }
}
