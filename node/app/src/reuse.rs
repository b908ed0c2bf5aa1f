//! Results that are too expensive to compute for each request. Concurrent requests for an account share one
//! computation, and a result that is getting old is replaced in the background.

use crate::error::AppError;
use crate::limits::{
    ACCOUNTS_COUNTED_MAX, APPROXIMATE_AGE_MAX, APPROXIMATE_AGE_MIN, APPROXIMATE_FIRST_WAIT,
    APPROXIMATE_FURTHER_WAIT, APPROXIMATE_PAUSE_FACTOR,
};
use futures::future::BoxFuture;
use kedge_state::account::AccountKey;
use quick_cache::sync::Cache;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    Current,
    /// The result is returned, and is computed again in the background.
    Due,
    Expired,
}

#[derive(Clone)]
pub(crate) struct Computed<V> {
    pub(crate) value: V,
    finished_at: Instant,
    cost: Duration,
}

impl<V> Computed<V> {
    pub(crate) fn age(&self) -> Duration {
        self.finished_at.elapsed()
    }

    /// For a caller that accepts an approximate result. An expensive one is replaced less often.
    pub(crate) fn approximate_freshness(&self) -> Freshness {
        // A result that is in use must be replaced before it expires, or a request would wait for it.
        let pause = self.cost * APPROXIMATE_PAUSE_FACTOR;
        let due_age = pause.clamp(APPROXIMATE_AGE_MIN, APPROXIMATE_AGE_MAX / 2);

        if self.age() >= APPROXIMATE_AGE_MAX {
            Freshness::Expired
        } else if self.age() >= due_age {
            Freshness::Due
        } else {
            Freshness::Current
        }
    }
}

type Computation<V> = BoxFuture<'static, Result<V, AppError>>;

struct Slot<V> {
    last: parking_lot::Mutex<Option<Computed<V>>>,
    /// Held during a computation.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl<V: Clone + Send + 'static> Slot<V> {
    fn new() -> Self {
        Self { last: parking_lot::Mutex::new(None), turn: Arc::default() }
    }

    fn usable(&self, freshness: impl Fn(&Computed<V>) -> Freshness) -> Option<(V, Freshness)> {
        let last = self.last.lock();
        let result = last.as_ref().map(|last| (last.value.clone(), freshness(last)));

        result.filter(|(_, freshness)| *freshness != Freshness::Expired)
    }

    /// Returns `None` if the computation that it waited for has failed. The next one may fail as slowly, and
    /// the waiting requests must not each wait for all others.
    async fn wait_for_turn(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        if let Ok(turn) = self.turn.try_lock() {
            return Some(turn);
        }

        let turn = self.turn.lock().await;
        self.last.lock().is_some().then_some(turn)
    }

    async fn compute(&self, computation: Computation<V>) -> Result<V, AppError> {
        let started = Instant::now();
        let value = computation.await;

        // After a failure, the next request must get the error instead of an earlier result.
        *self.last.lock() = value.as_ref().ok().map(|value| Computed {
            value: value.clone(),
            finished_at: Instant::now(),
            cost: started.elapsed(),
        });
        value
    }

    /// Returns `None` if another computation is running.
    fn compute_in_background(
        self: Arc<Self>,
        computation: Computation<V>,
    ) -> Option<JoinHandle<Result<V, AppError>>> {
        let turn = Arc::clone(&self.turn).try_lock_owned().ok()?;

        Some(kedge_task::spawn(async move {
            let _turn = turn;
            self.compute(computation).await
        }))
    }
}

/// One result for each account.
pub(crate) struct Reused<V, K = AccountKey>(Cache<K, Arc<Slot<V>>>);

impl<V, K: Eq + std::hash::Hash> Default for Reused<V, K> {
    fn default() -> Self {
        Self(Cache::new(ACCOUNTS_COUNTED_MAX))
    }
}

impl<V: Clone + Send + 'static, K: Clone + Eq + std::hash::Hash> Reused<V, K> {
    /// Returns the account's last result, however old it is.
    pub(crate) fn last(&self, account: &K) -> Option<V> {
        self.0.peek(account)?.last.lock().as_ref().map(|last| last.value.clone())
    }

    /// Returns the account's last result unless it has expired. The computation must not depend on the
    /// caller's permissions.
    pub(crate) async fn get(
        &self,
        account: &K,
        freshness: impl Fn(&Computed<V>) -> Freshness,
        computation: Computation<V>,
    ) -> Result<V, AppError> {
        let slot = self.slot(account);
        if let Some((value, freshness)) = slot.usable(&freshness) {
            if freshness == Freshness::Due {
                slot.compute_in_background(computation);
            }
            return Ok(value);
        }

        // Another request may compute a usable result meanwhile.
        let _turn = slot.wait_for_turn().await;
        match slot.usable(&freshness) {
            Some((value, _)) => Ok(value),
            None => slot.compute(computation).await,
        }
    }

    /// Like [`Self::get`], for a result that a page can omit. Returns `None` if it is not ready in time, and
    /// continues to compute it. Only the request that starts a computation waits long, so that a lone visitor
    /// gets the result and a crowd is not delayed.
    pub(crate) async fn get_if_ready(
        &self,
        account: &K,
        freshness: impl Fn(&Computed<V>) -> Freshness,
        computation: Computation<V>,
    ) -> Result<Option<V>, AppError> {
        let slot = self.slot(account);
        let last = slot.usable(&freshness);
        if let Some((value, Freshness::Current)) = last {
            return Ok(Some(value));
        }

        match (last, Arc::clone(&slot).compute_in_background(computation)) {
            (Some((value, _)), _) => Ok(Some(value)),
            (None, Some(task)) => {
                let result = timeout(APPROXIMATE_FIRST_WAIT, task).await;
                result.ok().and_then(Result::ok).transpose()
            }
            (None, None) => {
                drop(timeout(APPROXIMATE_FURTHER_WAIT, slot.turn.lock()).await);
                Ok(slot.usable(&freshness).map(|(value, _)| value))
            }
        }
    }

    fn slot(&self, account: &K) -> Arc<Slot<V>> {
        let Ok(slot) = self.0.get_or_insert_with(account, || Ok::<_, !>(Arc::new(Slot::new())));
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use tokio::sync::oneshot;

    fn result(value: u32) -> Computation<u32> {
        std::future::ready(Ok(value)).boxed()
    }

    #[tokio::test]
    async fn concurrent_requests_for_an_account_share_one_computation() {
        let reused = Reused::<u32, &str>::default();
        let (finish, finished) = oneshot::channel();
        let slow = async move { Ok(finished.await.unwrap()) }.boxed();

        let other_account = async {
            let value = reused.get(&"b", |_| Freshness::Current, result(3)).await;
            finish.send(1).unwrap();
            value
        };
        let values = futures::try_join!(
            reused.get(&"a", |_| Freshness::Current, slow),
            reused.get(&"a", |_| Freshness::Current, result(2)),
            other_account,
        );
        assert_eq!(values.unwrap(), (1, 1, 3));
    }

    #[tokio::test]
    async fn a_due_result_is_returned_and_then_replaced() {
        let reused = Reused::<u32, &str>::default();
        reused.get(&"a", |_| Freshness::Current, result(1)).await.unwrap();
        assert_eq!(reused.get(&"a", |_| Freshness::Due, result(2)).await.unwrap(), 1);

        let only_the_second = |last: &Computed<u32>| {
            if last.value == 2 { Freshness::Current } else { Freshness::Expired }
        };
        assert_eq!(reused.get(&"a", only_the_second, result(3)).await.unwrap(), 2);
    }

    #[tokio::test]
    async fn requests_that_waited_for_a_failure_do_not_wait_for_each_other() {
        let reused = Reused::<u32, &str>::default();
        let get = |computation| reused.get(&"a", |_| Freshness::Current, computation);

        let failure = async {
            tokio::task::yield_now().await;
            Err(AppError::invalid("on purpose"))
        };
        let (finish, finished) = oneshot::channel();
        let needs_third = async move { Ok(finished.await.unwrap()) };
        let third = async move {
            finish.send(2).unwrap();
            Ok(3)
        };

        let results =
            futures::join!(get(failure.boxed()), get(needs_third.boxed()), get(third.boxed()));
        assert_eq!((results.0.ok(), results.1.ok(), results.2.ok()), (None, Some(2), Some(3)));
    }

    #[tokio::test(start_paused = true)]
    async fn an_expensive_result_is_due_before_it_expires() {
        let last = Computed { value: (), finished_at: Instant::now(), cost: APPROXIMATE_AGE_MAX };
        assert_eq!(last.approximate_freshness(), Freshness::Current);

        tokio::time::advance(APPROXIMATE_AGE_MAX / 2).await;
        assert_eq!(last.approximate_freshness(), Freshness::Due);

        tokio::time::advance(APPROXIMATE_AGE_MAX / 2).await;
        assert_eq!(last.approximate_freshness(), Freshness::Expired);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_optional_result_is_omitted_until_it_is_ready() {
        let reused = Reused::<u32, &str>::default();
        let get = |computation| reused.get_if_ready(&"a", |_| Freshness::Current, computation);
        let (finish, finished) = oneshot::channel();
        let slow = async move { Ok(finished.await.unwrap()) }.boxed();

        assert_eq!(get(slow).await.unwrap(), None);
        assert_eq!(get(result(2)).await.unwrap(), None);

        finish.send(1).unwrap();
        assert_eq!(get(result(3)).await.unwrap(), Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_request_for_an_optional_result_outwaits_the_others() {
        let reused = Reused::<u32, &str>::default();
        let get = |computation| reused.get_if_ready(&"a", |_| Freshness::Current, computation);
        let (finish, finished) = oneshot::channel();
        let slow = async move { Ok(finished.await.unwrap()) }.boxed();

        let second = get(result(2)).inspect(|_| finish.send(1).unwrap());
        assert_eq!(futures::try_join!(get(slow), second).unwrap(), (Some(1), None));
    }

    #[tokio::test]
    async fn a_failure_discards_the_earlier_result() {
        let reused = Reused::<u32, &str>::default();
        reused.get(&"a", |_| Freshness::Current, result(1)).await.unwrap();

        let failure = std::future::ready(Err(AppError::invalid("on purpose"))).boxed();
        assert!(reused.get(&"a", |_| Freshness::Expired, failure).await.is_err());
        assert_eq!(reused.get(&"a", |_| Freshness::Current, result(2)).await.unwrap(), 2);
    }
}
