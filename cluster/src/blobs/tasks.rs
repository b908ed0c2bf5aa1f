//! Background tasks that outlive their caller and must stop with the node.

use std::future::Future;

use parking_lot::Mutex;
use tokio::task::{JoinError, JoinSet};

#[derive(Debug)]
pub(super) struct Tasks {
    // `None` once the node is stopping.
    running: Mutex<Option<JoinSet<()>>>,
}

impl Tasks {
    pub(super) fn new() -> Self {
        Self { running: Mutex::new(Some(JoinSet::new())) }
    }

    /// Spawns a task that is aborted when the node stops. Does nothing if the node has already
    /// stopped.
    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let mut running = self.running.lock();
        let Some(tasks) = running.as_mut() else { return };
        while let Some(ended) = tasks.try_join_next() {
            report(ended);
        }
        tasks.spawn(kedge_task::boxed(work));
    }

    /// Aborts all tasks and waits for them.
    pub(super) async fn end(&self) {
        let running = self.running.lock().take();
        let Some(mut tasks) = running else { return };
        tasks.abort_all();
        while let Some(ended) = tasks.join_next().await {
            report(ended);
        }
    }
}

fn report(ended: Result<(), JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "blob task panicked");
    }
}
