//! Runs CPU-bound futures on a few threads, together with the blocking work that they start.
//!
//! An evaluation has half a dozen blocking steps. If each runs on another thread of the pool, its data
//! is never in the processor's cache, and is freed by another thread than the one that allocated it.

use crate::limits::BACKGROUND_NICE;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use std::cell::Cell;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

thread_local! {
    static IS_PINNED: Cell<bool> = const { Cell::new(false) };
}

/// Returns true if the current future has its thread to itself, and may therefore block.
pub(super) fn is_current() -> bool {
    IS_PINNED.get()
}

/// The pool reuses the thread afterward, also after a panic.
struct PinGuard;

impl PinGuard {
    fn new() -> Self {
        IS_PINNED.set(true);
        Self
    }
}

impl Drop for PinGuard {
    fn drop(&mut self) {
        IS_PINNED.set(false);
    }
}

/// Whether the threads compete with requests for the processors.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Priority {
    /// For work that requests wait for.
    Normal,
    Background,
}

impl Priority {
    /// Blocks until `work` has run with this priority.
    pub(crate) fn run<R: Send>(self, work: impl FnOnce() -> R + Send) -> R {
        match self {
            Self::Normal => work(),
            Self::Background => in_background(work),
        }
    }
}

/// Starts the futures in order, and returns their results as they finish. The threads pause while
/// `buffered_max` results are unread, and stop when the stream is dropped. A panic is passed on
/// after the last result.
pub(crate) fn run<R: Send + 'static>(
    futures: impl Iterator<Item = BoxFuture<'static, R>> + Send + 'static,
    thread_count: usize,
    buffered_max: usize,
    priority: Priority,
) -> impl Stream<Item = R> + Send {
    let queue = Arc::new(Mutex::new(futures));
    let (sender, mut receiver) = mpsc::channel(buffered_max);

    let start = |_| {
        let queue = Arc::clone(&queue);
        let sender = sender.clone();
        let work = move || run_queue(|| queue.lock().next(), &sender);
        kedge_task::spawn_blocking(move || priority.run(work))
    };
    let threads: Vec<_> = (0..thread_count).map(start).collect();

    let panics = stream::iter(threads).filter_map(|thread| async {
        match thread.await {
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Ok(()) | Err(_) => None,
        }
    });
    stream::poll_fn(move |context| receiver.poll_recv(context)).chain(panics)
}

/// Runs `work` on a new thread with a low priority, and waits for it. A thread of the pool could not
/// raise its priority again.
fn in_background<R: Send>(work: impl FnOnce() -> R + Send) -> R {
    let runtime = Handle::current();
    let work = Mutex::new(Some(work));
    let run = || {
        let work = work.lock().take();
        work.expect("only one thread runs the work")()
    };
    let lowered = || {
        lower_priority();

        let _runtime = runtime.enter();
        run()
    };

    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().name("kedge-background".to_owned());
        match builder.spawn_scoped(scope, lowered) {
            Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_) => run(),
        }
    })
}

/// Only Linux has a nice value for each thread. Elsewhere, the call would affect the whole node.
fn lower_priority() {
    if !cfg!(target_os = "linux") {
        return;
    }

    let lowered = rustix::process::getpriority_process(None)
        .and_then(|nice| rustix::process::setpriority_process(None, nice + BACKGROUND_NICE));
    if let Err(error) = lowered {
        tracing::debug!(%error, "failed to lower the priority of a thread");
    }
}

fn run_queue<R>(next: impl Fn() -> Option<BoxFuture<'static, R>>, results: &mpsc::Sender<R>) {
    let _guard = PinGuard::new();
    let work = async {
        while let Some(future) = next() {
            if results.send(future.await).await.is_err() {
                break;
            }
        }
    };

    Handle::current().block_on(async {
        tokio::select! {
            biased;
            () = results.closed() => {}
            () = work => {}
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::shared::blocking;
    use futures::FutureExt;
    use std::panic::AssertUnwindSafe;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn blocking_work_stays_on_the_thread_of_its_future() {
        let thread = || std::thread::current().id();
        let compare = move |_| {
            async move { blocking(move || Ok(thread())).await.unwrap() == thread() }.boxed()
        };

        let results: Vec<bool> = run((0..20).map(compare), 2, 1, Priority::Normal).collect().await;
        assert_eq!(results, [true; 20]);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_background_work_has_a_lower_priority() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let nice_of = async |priority| {
            let read = async move { nice() }.boxed();
            run([read].into_iter(), 1, 1, priority).collect::<Vec<_>>().await
        };

        assert_eq!(nice_of(Priority::Background).await, [(nice() + BACKGROUND_NICE).min(19)]);
        assert_eq!(nice_of(Priority::Normal).await, [nice()]);
    }

    #[tokio::test]
    async fn dropping_the_stream_cancels_a_waiting_future() {
        let (started, has_started) = oneshot::channel();
        let (held, is_dropped) = oneshot::channel::<()>();
        let wait = async move {
            let _held = held;
            started.send(()).unwrap();
            std::future::pending::<()>().await;
        };

        let results = run([wait.boxed()].into_iter(), 1, 1, Priority::Background);
        has_started.await.unwrap();
        drop(results);
        assert!(is_dropped.await.is_err());
    }

    #[tokio::test]
    async fn a_panic_reaches_the_reader() {
        let fail: BoxFuture<'_, ()> = async { panic!("on purpose") }.boxed();
        let read = run([fail].into_iter(), 1, 1, Priority::Background).collect::<Vec<_>>();

        let panic = AssertUnwindSafe(read).catch_unwind().await.unwrap_err();
        assert_eq!(panic.downcast_ref(), Some(&"on purpose"));
    }
}
