//! Node shutdown, whether requested or caused by a fatal failure.

use futures::FutureExt as _;
use std::panic::AssertUnwindSafe;
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// One run of a node, from startup to shutdown.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    /// A random value generated at process start.
    pub(crate) run: [u8; 16],
    pub(crate) started: Instant,
    /// Taken by the first shutdown; later calls wait for it to finish.
    pub(crate) running: Mutex<Option<Running>>,
    stop: watch::Sender<bool>,
    failure: watch::Sender<Option<String>>,
}

/// The resources that a shutdown waits for.
#[derive(Debug)]
pub(crate) struct Running {
    /// Closes when the engine has released the files.
    pub(crate) released: mpsc::Receiver<()>,
    /// Background tasks such as compaction, pulses and reconciliation.
    pub(crate) tasks: Vec<JoinHandle<()>>,
}

impl Lifecycle {
    pub(crate) fn new(run: [u8; 16]) -> Self {
        let (stop, failure) = (watch::Sender::new(false), watch::Sender::new(None));
        Self { run, started: Instant::now(), running: Mutex::new(None), stop, failure }
    }

    /// Signals all tasks to stop.
    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    /// Returns a stop signal for a task.
    pub(crate) fn stopped(&self) -> Stop {
        Stop(self.stop.subscribe())
    }

    /// Records a fatal failure. Only the first is kept; returns true if this is the first.
    pub(crate) fn fail(&self, reason: String) -> bool {
        fail(&self.failure, reason)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    /// Fails the node if `failure` resolves to a reason.
    pub(crate) fn fail_with(&self, failure: impl Future<Output = Option<String>> + Send + 'static) {
        let sender = self.failure.clone();
        kedge_task::spawn(async move {
            if let Some(reason) = failure.await {
                tracing::error!(reason, "fatal failure, stopping the node");
                fail(&sender, reason);
            }
        });
    }

    /// Spawns one of the cluster's loops. If it panics, the node fails, because a member without
    /// that loop would look healthy.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<()> {
        let sender = self.failure.clone();
        kedge_task::spawn(async move {
            if AssertUnwindSafe(work).catch_unwind().await.is_err() {
                let reason = format!("the cluster's {name} task panicked");
                tracing::error!(reason, "fatal failure, stopping the node");
                fail(&sender, reason);
            }
        })
    }

    /// Waits for a fatal failure and returns its reason.
    pub(crate) async fn failure(&self) -> String {
        let mut failure = self.failure.subscribe();
        loop {
            if let Some(reason) = failure.borrow_and_update().clone() {
                return reason;
            }
            if failure.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

fn fail(failure: &watch::Sender<Option<String>>, reason: String) -> bool {
    failure.send_if_modified(|failure| {
        let is_first = failure.is_none();
        failure.get_or_insert(reason);
        is_first
    })
}

/// A task's stop signal.
#[derive(Debug, Clone)]
pub(crate) struct Stop(watch::Receiver<bool>);

impl Stop {
    /// Returns when the node stops.
    pub(crate) async fn requested(&mut self) {
        // An error means that the handle was dropped, which also counts as a stop.
        let _ = self.0.wait_for(|stop| *stop).await;
    }

    pub(crate) fn is_requested(&self) -> bool {
        *self.0.borrow()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_in_a_loop_fails_the_node() {
        let lifecycle = Lifecycle::new([0; 16]);

        lifecycle.spawn("pulse", async { panic!("on purpose") }).await.unwrap();

        assert_eq!(lifecycle.failure().await, "the cluster's pulse task panicked");
    }
}
