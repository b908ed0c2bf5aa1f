//! Task utilities: abort on drop, timers, backoff and jitter.

use futures::FutureExt as _;
use ractor::ActorCell;
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::task::JoinHandle;

/// Aborts the task when dropped.
#[derive(Debug)]
pub(crate) struct AbortOnDrop<T>(pub(crate) JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Spawns work that belongs to an actor. If the work panics, the actor stops and is restarted.
pub(crate) fn spawn_linked(
    actor: &ActorCell,
    work: impl Future<Output = ()> + Send + 'static,
) -> JoinHandle<()> {
    let actor = actor.clone();
    kedge_task::spawn(async move {
        if let Err(message) = catch_panic(work).await {
            actor.stop(Some(message));
        }
    })
}

/// Runs one item of an actor's work, and returns the message if it panics. The item then fails
/// alone, and cannot keep the actor from processing the other items.
pub async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T, String> {
    let result = AssertUnwindSafe(work).catch_unwind().await;
    result.map_err(|panic| panic_text(panic.as_ref()).to_owned())
}

/// Calls `send` once per period until it returns false. Ractor's own timer makes up for missed
/// ticks, which floods the mailbox after a machine was paused.
pub(crate) fn every(period: Duration, send: impl Fn() -> bool + Send + 'static) -> JoinHandle<()> {
    kedge_task::spawn(async move {
        loop {
            tokio::time::sleep(period).await;
            if !send() {
                return;
            }
        }
    })
}

/// Returns the delay after `tries` attempts. It doubles from `min` to `max`, plus up to 50% jitter
/// so that callers that failed together do not retry together.
pub(crate) fn backoff(min: Duration, max: Duration, tries: usize) -> Duration {
    let doublings = u32::try_from(tries).unwrap_or(u32::MAX).min(16);
    jittered(min.saturating_mul(1 << doublings).min(max))
}

/// A sequence of [`backoff`] delays.
#[derive(Debug, Clone)]
pub(crate) struct Backoff {
    min: Duration,
    max: Duration,
    tries: usize,
}

impl Backoff {
    pub(crate) const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, tries: 0 }
    }

    /// Returns the next delay.
    pub(crate) fn wait(&mut self) -> Duration {
        let wait = backoff(self.min, self.max, self.tries);
        self.tries = self.tries.saturating_add(1);
        wait
    }

    /// Restarts the sequence after a success.
    pub(crate) const fn reset(&mut self) {
        self.tries = 0;
    }
}

/// Adds up to 50% jitter.
pub(crate) fn jittered(base: Duration) -> Duration {
    base + base.mul_f64(random_share() / 2.0)
}

/// Adds up to 10% jitter.
pub(crate) fn staggered(interval: Duration) -> Duration {
    interval + interval.mul_f64(random_share() / 10.0)
}

/// Returns a random number from 0 up to, but excluding, 1.
fn random_share() -> f64 {
    let mut byte = [0_u8; 1];
    // Without random bytes, continue without jitter.
    let _ = getrandom::fill(&mut byte);
    f64::from(byte[0]) / 256.0
}

/// Returns a panic's message.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn missed_ticks_are_dropped() {
        let (sender, mut ticks) = tokio::sync::mpsc::unbounded_channel();
        let period = Duration::from_secs(1);
        let timer = every(period, move || sender.send(tokio::time::Instant::now()).is_ok());
        ticks.recv().await;
        tokio::time::advance(100 * period).await;
        let resumed = ticks.recv().await.unwrap();
        assert_eq!(ticks.recv().await, Some(resumed + period));
        drop(ticks);
        timer.await.unwrap();
    }

    #[test]
    fn waits_double_up_to_the_limit_and_start_again() {
        let (min, max) = (Duration::from_millis(100), Duration::from_secs(1));
        let mut backoff = Backoff::new(min, max);
        let waits: Vec<Duration> = (0..40).map(|_| backoff.wait()).collect();
        for (n, wait) in waits.iter().enumerate() {
            let base = min.saturating_mul(1 << n.min(16)).min(max);
            assert!(*wait >= base && *wait <= base.mul_f64(1.5), "wait {n} is {wait:?}");
        }
        backoff.reset();
        assert!(backoff.wait() <= min.mul_f64(1.5));
    }
}
