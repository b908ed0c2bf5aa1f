//! Spawns Tokio tasks without compiling a new task type for each caller.
//!
//! Tokio's spawn functions are generic over the future or closure, and each use compiles several
//! copies of the task machinery. The functions here box their argument first. The box costs one
//! allocation per task (`docs/decisions/029-build.md`).

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::task::{JoinError, JoinHandle};

/// Erases a future's type, for spawning it in another way, such as in a `JoinSet`.
pub fn boxed<T>(
    future: impl Future<Output = T> + Send + 'static,
) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(future)
}

/// Like `tokio::spawn`. All futures with the same output type share one task type.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(future))
}

/// Like `tokio::task::spawn_blocking`. The work starts immediately, and it continues if the result
/// is dropped.
pub fn spawn_blocking<R: Send + 'static>(work: impl FnOnce() -> R + Send + 'static) -> Blocking<R> {
    Blocking::start(work, on_blocking_thread)
}

/// Runs fallible work on a blocking thread, and waits for its result.
///
/// # Errors
/// Returns the work's error. If the work panics or is canceled, returns the result of `on_abort`.
pub async fn try_blocking<T: Send + 'static, E: Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
    on_abort: impl FnOnce(JoinError) -> E,
) -> Result<T, E> {
    spawn_blocking(work).await.map_err(on_abort)?
}

/// Blocking work whose closure and result types are erased.
pub type Work = Box<dyn FnOnce() -> Output + Send>;

/// The result of [`Work`].
pub type Output = Box<dyn Any + Send>;

/// Runs work on Tokio's blocking thread pool.
pub fn on_blocking_thread(work: Work) -> JoinHandle<Output> {
    tokio::task::spawn_blocking(work)
}

/// A future for the result of blocking work.
#[derive(Debug)]
pub struct Blocking<R>(JoinHandle<Output>, PhantomData<fn() -> R>);

impl<R: Send + 'static> Blocking<R> {
    /// Starts `work` with a custom spawn function, which must return the work's own output.
    pub fn start(
        work: impl FnOnce() -> R + Send + 'static,
        spawn: fn(Work) -> JoinHandle<Output>,
    ) -> Self {
        Self(spawn(Box::new(move || Box::new(work()))), PhantomData)
    }
}

impl<R: 'static> Future for Blocking<R> {
    type Output = Result<R, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let restore = |output: Output| *output.downcast().expect("the work returned this type");
        Pin::new(&mut self.0).poll(context).map_ok(restore)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn results_and_panics_reach_the_caller() {
        assert_eq!(spawn(async { 1 }).await.unwrap(), 1);
        assert_eq!(spawn_blocking(|| "done".to_owned()).await.unwrap(), "done");
        let error = spawn_blocking(|| -> u8 { panic!("on purpose") }).await.unwrap_err();
        assert_eq!(error.into_panic().downcast_ref(), Some(&"on purpose"));
    }

    #[tokio::test]
    async fn try_blocking_returns_the_error_of_the_work() {
        let result = try_blocking(|| Err::<(), _>("failed"), |_| "aborted").await;

        assert_eq!(result, Err("failed"));
    }

    #[tokio::test]
    async fn try_blocking_converts_a_panic_to_an_error() {
        let result: Result<(), _> = try_blocking(|| panic!("on purpose"), |_| "aborted").await;

        assert_eq!(result, Err("aborted"));
    }

    #[tokio::test]
    async fn blocking_work_runs_even_if_its_result_is_dropped() {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        drop(spawn_blocking(move || sender.send(7)));
        assert_eq!(receiver.await, Ok(7));
    }
}
