//! Hooks for `kedge-sim`. In a simulation, a node has no threads, randomness or disk timing of its
//! own (docs/decisions/007-simulation.md).
//!
//! A simulation runs all its nodes on one thread, so [`enter`] affects only the calling thread.
//! Nodes on other threads, and nodes built without the `sim` feature, run normally: dedicated
//! threads write the log and apply entries, and the system supplies random bytes.

use kedge_task::Blocking;
use std::path::Path;
use std::sync::Arc;

use kedge_storage::log::{Log, Writing};
use tokio::sync::Notify;

#[cfg(feature = "sim")]
pub use inside::{Applied, Entered, World, enter};

#[cfg(feature = "sim")]
mod inside {
    use std::cell::RefCell;
    use std::path::Path;
    use std::rc::Rc;
    use std::time::Duration;

    use kedge_model::command::Outcome;
    use kedge_model::tokens::NodeId;
    use kedge_storage::kv::View;

    /// An entry that a node has just applied.
    pub struct Applied<'a> {
        pub index: u64,
        /// Term of the leader that wrote it.
        pub term: u64,
        /// That leader.
        pub leader: NodeId,
        /// The encoded `kedge_model::command::Entry`; the engine's own entries have none.
        pub command: Option<&'a [u8]>,
        pub outcome: Option<&'a Outcome>,
        /// The rolling digest after the entry.
        pub digest: [u8; 32],
        /// The state after the entry.
        pub view: &'a dyn View,
    }

    /// The environment of simulated nodes. Called on the simulation's thread while a node runs, so
    /// the implementation can identify the node.
    pub trait World {
        fn random(&self) -> u64;

        /// Returns how long the log in this directory takes to write and sync a batch.
        fn sync_delay(&self, log: &Path) -> Duration;

        /// A node applied an entry.
        fn applied(&self, applied: &Applied<'_>);

        /// Called when a node has loaded a snapshot at this index.
        fn installed(&self, index: Option<u64>, digest: Option<[u8; 32]>);
    }

    thread_local! {
        static WORLD: RefCell<Option<Rc<dyn World>>> = const { RefCell::new(None) };
    }

    /// A guard that keeps the calling thread in the simulation.
    #[derive(Debug)]
    pub struct Entered(());

    /// Runs this thread's nodes in `world`.
    #[must_use]
    pub fn enter(world: Rc<dyn World>) -> Entered {
        WORLD.set(Some(world));
        Entered(())
    }

    impl Drop for Entered {
        fn drop(&mut self) {
            WORLD.set(None);
        }
    }

    pub(super) fn world() -> Option<Rc<dyn World>> {
        // Other thread-local destructors may run node code after `WORLD` is destroyed.
        WORLD.try_with(|world| world.borrow().clone()).ok().flatten()
    }
}

/// Returns true if the calling thread is in a simulation.
#[cfg(feature = "sim")]
pub(crate) fn is_on() -> bool {
    inside::world().is_some()
}

/// Returns true if the calling thread is in a simulation.
#[cfg(not(feature = "sim"))]
pub(crate) const fn is_on() -> bool {
    false
}

/// Returns true if the calling thread may use `block_in_place`.
pub(crate) fn may_block_in_place() -> bool {
    use tokio::runtime::{Handle, RuntimeFlavor};
    let flavor = Handle::try_current().map(|runtime| runtime.runtime_flavor());
    !is_on() && matches!(flavor, Ok(RuntimeFlavor::MultiThread))
}

/// Fills `bytes` from the system's or the simulation's random source.
pub(crate) fn fill(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    #[cfg(feature = "sim")]
    if let Some(world) = inside::world() {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&world.random().to_le_bytes()[..chunk.len()]);
        }
        return Ok(());
    }
    getrandom::fill(bytes)
}

/// Returns the simulation's next random number, or `None` outside a simulation.
#[cfg(feature = "sim")]
pub(crate) fn random() -> Option<u64> {
    inside::world().map(|world| world.random())
}

/// Runs work on a blocking thread, or on the current thread in a simulation.
pub(crate) fn spawn_blocking<R: Send + 'static>(
    work: impl FnOnce() -> R + Send + 'static,
) -> Blocking<R> {
    Blocking::start(work, |work| match is_on() {
        true => kedge_task::spawn(async move { work() }),
        false => kedge_task::on_blocking_thread(work),
    })
}

/// Drives a node's log: with the log's own thread, or with a task that takes simulated time.
pub(crate) struct LogWriting(Option<Arc<Notify>>);

impl LogWriting {
    pub(crate) fn new() -> Self {
        Self(is_on().then(Arc::default))
    }

    pub(crate) fn option(&self) -> Writing {
        let Some(work) = self.0.clone() else { return Writing::Thread };
        Writing::Stepped(Arc::new(move || work.notify_one()))
    }

    /// Starts the simulated writer, which ends when the log is dropped.
    pub(crate) fn begin(self, log: &Arc<Log>, dir: &Path) {
        let Some(work) = self.0 else { return };
        let (log, dir) = (Arc::downgrade(log), dir.to_owned());
        kedge_task::spawn(async move {
            loop {
                work.notified().await;
                tokio::time::sleep(sync_delay(&dir)).await;
                let Some(log) = log.upgrade() else { return };
                // All writes queued in the meantime share the sync.
                while log.step() {}
            }
        });
    }
}

#[cfg(feature = "sim")]
fn sync_delay(log: &Path) -> std::time::Duration {
    inside::world().map_or(std::time::Duration::ZERO, |world| world.sync_delay(log))
}

#[cfg(not(feature = "sim"))]
const fn sync_delay(_log: &Path) -> std::time::Duration {
    std::time::Duration::ZERO
}

#[cfg(feature = "sim")]
pub(crate) fn applied(applied: &Applied<'_>) {
    if let Some(world) = inside::world() {
        world.applied(applied);
    }
}

#[cfg(feature = "sim")]
pub(crate) fn installed(index: Option<u64>, digest: Option<[u8; 32]>) {
    if let Some(world) = inside::world() {
        world.installed(index, digest);
    }
}
