//! A deterministic wrapper of tokio for the engine. Only built with the `sim` feature.
//!
//! It supplies the random numbers for election timeouts. It also replaces tokio's watch channel.
//! That channel wakes receivers in a random order that cannot be seeded, and the order determines
//! which append is sent first. The replacement wakes receivers in the order in which they started
//! to wait.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::rt::{AsyncRuntime, OptionalSend, OptionalSync};
use rand::TryRng;
use tokio::sync::{Notify, watch};

// The engine deprecates this path in favor of a separate crate; the type is the same.
#[allow(deprecated, reason = "the engine's default runtime")]
type Inner = openraft::impls::TokioRuntime;

/// Tokio with the simulation's randomness.
#[derive(Debug)]
pub(crate) struct Runtime(Inner);

/// The engine's random number generator.
pub(crate) enum EngineRng {
    /// The simulation's generator.
    World,
    System(<Inner as AsyncRuntime>::ThreadLocalRng),
}

impl TryRng for EngineRng {
    type Error = !;

    fn try_next_u32(&mut self) -> Result<u32, !> {
        Ok(self.try_next_u64()? as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, !> {
        match self {
            Self::World => Ok(crate::simulation::random().unwrap_or_default()),
            Self::System(system) => system.try_next_u64(),
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), !> {
        for chunk in bytes.chunks_mut(8) {
            let number = self.try_next_u64()?.to_le_bytes();
            chunk.copy_from_slice(&number[..chunk.len()]);
        }
        Ok(())
    }
}

impl AsyncRuntime for Runtime {
    type JoinError = <Inner as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Inner as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Inner as AsyncRuntime>::Sleep;
    type Instant = <Inner as AsyncRuntime>::Instant;
    type TimeoutError = <Inner as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Inner as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = EngineRng;
    type Mpsc = <Inner as AsyncRuntime>::Mpsc;
    type Watch = OrderedWatch;
    type Oneshot = <Inner as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <Inner as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        Inner::spawn(kedge_task::boxed(future))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Inner::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Inner::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Inner::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Inner::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        Inner::is_panic(join_error)
    }

    fn thread_rng() -> EngineRng {
        if crate::simulation::is_on() {
            EngineRng::World
        } else {
            EngineRng::System(Inner::thread_rng())
        }
    }

    fn new(threads: usize) -> Self {
        Self(Inner::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

/// Watch channels that wake their receivers in the order in which they wait.
pub(crate) struct OrderedWatch;

/// Change notifications shared by a channel's senders and receivers.
#[derive(Default)]
struct Changes {
    count: AtomicU64,
    rung: Notify,
}

impl Changes {
    fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }

    fn note(&self) {
        self.count.fetch_add(1, Ordering::SeqCst);
        self.rung.notify_waiters();
    }
}

/// Wakes all receivers on drop, so that they notice when the channel closes.
#[derive(Clone)]
struct Bell(Arc<Changes>);

impl Drop for Bell {
    fn drop(&mut self) {
        self.0.rung.notify_waiters();
    }
}

pub(crate) struct OrderedSender<T> {
    // Must be dropped before `bell`.
    value: watch::Sender<T>,
    bell: Bell,
}

pub(crate) struct OrderedReceiver<T> {
    value: watch::Receiver<T>,
    changes: Arc<Changes>,
    seen_count: u64,
}

impl<T> Clone for OrderedSender<T> {
    fn clone(&self) -> Self {
        Self { value: self.value.clone(), bell: self.bell.clone() }
    }
}

impl<T> Clone for OrderedReceiver<T> {
    fn clone(&self) -> Self {
        let (value, changes) = (self.value.clone(), Arc::clone(&self.changes));
        Self { value, changes, seen_count: self.seen_count }
    }
}

impl Watch for OrderedWatch {
    type Sender<T: OptionalSend + OptionalSync> = OrderedSender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = OrderedReceiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let (sender, receiver) = watch::channel(init);
        let changes = Arc::new(Changes::default());
        let bell = Bell(Arc::clone(&changes));
        let receiver = OrderedReceiver { value: receiver, changes, seen_count: 0 };
        (OrderedSender { value: sender, bell }, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<OrderedWatch, T> for OrderedSender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.value.send(value).map_err(|error| SendError(error.0))?;
        self.bell.0.note();
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.bell.0.note();
        }
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn subscribe(&self) -> OrderedReceiver<T> {
        let changes = Arc::clone(&self.bell.0);
        let seen_count = changes.count();
        OrderedReceiver { value: self.value.subscribe(), changes, seen_count }
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<OrderedWatch, T> for OrderedReceiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            let mut rung = std::pin::pin!(self.changes.rung.notified());
            // Register now, so that no later send is missed.
            rung.as_mut().enable();
            let count = self.changes.count();
            // Deliver the last value before reporting closure.
            if count != self.seen_count {
                self.seen_count = count;
                return Ok(());
            }
            self.value.has_changed().map_err(|_| RecvError(()))?;
            rung.await;
        }
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.seen_count = self.changes.count();
        self.value.borrow_and_update()
    }
}
