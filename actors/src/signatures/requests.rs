//! Lookups that a request or a job waits for. Concurrent callers share one lookup, which continues
//! if they stop waiting.

use super::lookup::LookupOptions;
use super::{Location, Signatures, key};
use crate::limits::{SIGNATURE_JOB_WAIT, SIGNATURE_RETRY_BURST, SIGNATURE_RETRY_MS};
use crate::runtime::fault::Fault;
use futures::future::BoxFuture;
use kedge_artifact::time::Timestamp;
use kedge_model::image::Image;
use kedge_model::signature::Lookup;
use kedge_state::signature;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// This node's recent lookups of one image.
#[derive(Clone)]
pub(super) struct History {
    started_at: Timestamp,
    hint: Option<Box<Location>>,
    /// When the rate limit's token bucket is full again.
    refilled_at: Timestamp,
}

impl History {
    fn next(before: Option<&Self>, now: Timestamp, hint: Option<Location>) -> Self {
        let refilled_at = before.map_or(now, |it| it.refilled_at.max(now));
        let empty = now.plus_ms(SIGNATURE_RETRY_BURST * SIGNATURE_RETRY_MS);
        let refilled_at = refilled_at.plus_ms(SIGNATURE_RETRY_MS).min(empty);
        Self { started_at: now, hint: hint.map(Box::new), refilled_at }
    }

    fn is_limited(&self, now: Timestamp) -> bool {
        self.refilled_at > now.plus_ms((SIGNATURE_RETRY_BURST - 1) * SIGNATURE_RETRY_MS)
    }
}

struct LookupRequest {
    /// A lookup that started after this time makes another one unnecessary.
    since: Timestamp,
    is_rate_limited: bool,
    options: LookupOptions,
}

impl Signatures {
    /// Looks up an image now, even if the account has no signers.
    pub async fn refresh(self: &Arc<Self>, image: &Image) -> Result<(), Fault> {
        let (since, options) = (self.shared.now(), LookupOptions::default());
        self.request(image, LookupRequest { since, is_rate_limited: false, options }).await
    }

    /// Waits for the first lookup of an image, if the account has signers.
    pub async fn ensure_looked_up(self: &Arc<Self>, image: &Image, wait: Duration) {
        if matches!(self.stored(image), Ok(None)) {
            let (since, options) = (Timestamp(0), LookupOptions::default());
            let request = LookupRequest { since, is_rate_limited: true, options };
            self.request_within(image, request, wait).await;
        }
    }

    /// Looks again for an image that fails a signature rule, unless that is rate limited.
    pub async fn retry(self: &Arc<Self>, image: &Image, hint: Option<Location>, wait: Duration) {
        let options = LookupOptions { hint, ..LookupOptions::default() };
        let request = LookupRequest { since: self.shared.now(), is_rate_limited: true, options };
        self.request_within(image, request, wait).await;
    }

    /// Looks up an image that was just analyzed or added again.
    pub(crate) async fn prepare_evaluation(self: &Arc<Self>, image: &Image) {
        // The other half of the time is for storing the result.
        let awaited_until = Some(Instant::now() + SIGNATURE_JOB_WAIT / 2);
        let options = LookupOptions { awaited_until, ..LookupOptions::default() };
        let request = LookupRequest { since: image.last_updated, is_rate_limited: false, options };
        self.request_within(image, request, SIGNATURE_JOB_WAIT).await;
    }

    /// After a failure or a timeout, the caller continues with the stored attachments, so an
    /// unsigned image still fails its policy.
    async fn request_within(
        self: &Arc<Self>,
        image: &Image,
        request: LookupRequest,
        wait: Duration,
    ) {
        let has_signers = self.shared.handle.read(|it| signature::has_signers(it, &image.account));
        if matches!(has_signers, Ok(true)) && !self.shared.handle.is_drill() {
            let _ = timeout(wait, self.request(image, request)).await;
        }
    }

    fn request<'a>(
        self: &'a Arc<Self>,
        image: &'a Image,
        LookupRequest { since, is_rate_limited, options }: LookupRequest,
    ) -> BoxFuture<'a, Result<(), Fault>> {
        Box::pin(async move {
            let history = || self.histories.get(&key(image));
            let is_limited =
                || is_rate_limited && history().is_some_and(|it| it.is_limited(self.shared.now()));
            if is_limited() {
                return Ok(());
            }
            let lock = self.image_locks.acquire(key(image)).await;
            let is_covered = history().is_some_and(|last| {
                last.started_at > since
                    && options.hint.as_ref().is_none_or(|it| last.hint.as_deref() == Some(it))
            });
            if is_limited() || (is_covered && self.stored(image)?.is_some()) {
                return Ok(());
            }
            let (this, image) = (Arc::clone(self), image.clone());
            let task = kedge_task::spawn(async move {
                let _lock = lock;
                this.run(&image, &options).await.map(drop)
            });
            task.await.map_err(|error| Fault::permanent("internal", 500, error.to_string()))?
        })
    }

    /// Like [`Signatures::look_up`], and counts the lookup toward the rate limit.
    pub(super) async fn run(
        &self,
        image: &Image,
        options: &LookupOptions,
    ) -> Result<Option<Fault>, Fault> {
        let before = self.histories.get(&key(image));
        let history = History::next(before.as_ref(), self.shared.now(), options.hint.clone());
        self.histories.insert(key(image), history);
        self.look_up(image, options).await.inspect_err(|error| {
            let Image { account, digest, .. } = image;
            tracing::warn!(%account, image = %digest, %error, "failed to store signature lookup");
        })
    }

    pub(super) fn checked_at(&self, image: &Image, stored: &Lookup) -> Timestamp {
        self.histories.get(&key(image)).map_or(stored.at, |it| it.started_at.max(stored.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_burst_lookups_are_spaced() {
        let (mut history, mut seconds) = (None::<History>, Vec::new());
        for second in [0; 50].into_iter().chain(1..=25) {
            let now = Timestamp(second * 1_000);
            if history.as_ref().is_none_or(|it| !it.is_limited(now)) {
                history = Some(History::next(history.as_ref(), now, None));
                seconds.push(second);
            }
        }
        assert_eq!(seconds, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 10, 20]);
    }
}
