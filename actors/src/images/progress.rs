//! Reports the progress of an analysis to the cluster. Most analyses finish within the first
//! interval and report nothing.

use crate::analyzers::stalls::Activity;
use crate::limits::PROGRESS_INTERVAL;
use crate::runtime::shared::Shared;
use crate::runtime::task::AbortOnDrop;
use kedge_model::command::{Command, entities};
use kedge_model::image::Image;
use kedge_model::limits::PROGRESS_LAYERS_MAX;
use kedge_model::progress::{Change, Layer, Progress};
use kedge_source::ProgressSink;
use kedge_source::progress::Progress as Step;
use kedge_state::version;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;

/// The read progress of an image's layers.
#[derive(Default)]
struct Layers {
    all: Mutex<Vec<Layer>>,
    changed: Notify,
}

impl Layers {
    fn take(&self, step: Step) {
        let mut all = self.all.lock();
        if let Step::Resolved { layers, .. } = step {
            *all = vec![Layer::default(); layers.min(PROGRESS_LAYERS_MAX)];
        }
        let place = match step {
            Step::Resolved { .. } | Step::LookedUp | Step::Squashing => None,
            Step::LayerCached { index }
            | Step::LayerStarted { index, .. }
            | Step::LayerRead { index, .. }
            | Step::LayerDone { index } => all.get_mut(index),
        };
        if let Some(layer) = place {
            match step {
                Step::LayerStarted { bytes, .. } => layer.size_bytes = bytes,
                Step::LayerRead { bytes, .. } => layer.read_bytes = bytes,
                Step::LayerCached { .. } | Step::LayerDone { .. } => {
                    layer.read_bytes = layer.size_bytes;
                    layer.is_done = true;
                }
                Step::Resolved { .. } | Step::LookedUp | Step::Squashing => {}
            }
        }
        drop(all);
        self.changed.notify_one();
    }
}

/// Returns a sink for progress steps, and a task that reports them until it is dropped.
pub(crate) fn start_reporting(
    shared: &Arc<Shared>,
    image: &Image,
    activity: Arc<Activity>,
) -> (ProgressSink, AbortOnDrop<()>) {
    let layers = Arc::new(Layers::default());
    let (taken, shared) = (Arc::clone(&layers), Arc::clone(shared));
    let (account, digest) = (image.account.clone(), image.digest);
    let reporter = kedge_task::spawn(async move {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            layers.changed.notified().await;
            let layers = layers.all.lock().clone();
            let progress = Progress { account: account.clone(), digest, layers };
            let change = entities::Change::Progress(Change::Tell(progress));
            let command = Command::Entity(Box::new(change));
            // The command is not accepted until the upgrade is finalized.
            let level = shared.handle.read(version::level).unwrap_or_default();
            if level < command.level() {
                return;
            }
            // The next report supersedes this one.
            if let Err(error) = shared.propose(command).await {
                tracing::debug!(%error, "failed to report analysis progress");
            }
        }
    });

    let sink = move |step| {
        activity.record(&step);
        taken.take(step);
    };
    (Arc::new(sink), AbortOnDrop(reporter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_go_on_one_by_one() {
        let layers = Layers::default();
        layers.take(Step::Resolved { layers: 2, bytes: 30 });
        layers.take(Step::LayerCached { index: 0 });
        layers.take(Step::LayerStarted { index: 1, bytes: 20 });
        layers.take(Step::LayerRead { index: 1, bytes: 5 });
        layers.take(Step::LayerRead { index: 9, bytes: 5 });
        let cached = Layer { is_done: true, ..Layer::default() };
        let begun = Layer { size_bytes: 20, read_bytes: 5, is_done: false };
        assert_eq!(*layers.all.lock(), [cached, begun]);
        layers.take(Step::LayerDone { index: 1 });
        layers.take(Step::Squashing);
        let done = Layer { size_bytes: 20, read_bytes: 20, is_done: true };
        assert_eq!(*layers.all.lock(), [cached, done]);
    }
}
