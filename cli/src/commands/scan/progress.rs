//! The progress messages for reading a target.

use crate::text;
use crate::ui::Stage;
use kedge_artifact::sbom::Sbom;
use kedge_layers::manifest::ImageConfig;
use kedge_source::{Progress, ProgressSink, TargetAnalysis};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::mpsc::Sender;

pub(super) fn layers(analysis: &TargetAnalysis) -> String {
    if analysis.analysis.sbom.target.layers.is_empty() {
        return match analysis.analysis.files.len() {
            1 => "1 file or directory".to_owned(),
            count => format!("{count} files and directories"),
        };
    }
    let layers = text::count(analysis.analysis.sbom.target.layers.len(), "layer");
    let mut line = format!("{layers}, {}", text::bytes(analysis.compressed_bytes));
    if analysis.layers_cached > 0 {
        line.push_str(&format!(", {} from the cache", analysis.layers_cached));
    }
    if let Some(manifest) = &analysis.manifest {
        line.push_str(&format!(", {}", manifest.digest));
    }
    if let Some(platform) = &analysis.analysis.sbom.target.platform {
        line.push_str(&format!(" ({platform})"));
    }
    line
}

/// `412 packages [deb 96, npm 301]`.
pub(crate) fn packages(sbom: &Sbom) -> String {
    let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
    for package in &sbom.packages {
        *kinds.entry(package.kind.as_str()).or_default() += 1;
    }
    let total = text::count(sbom.packages.len(), "package");
    if kinds.is_empty() {
        return total;
    }
    let kinds: Vec<String> = kinds.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    format!("{total} [{}]", kinds.join(", "))
}

/// Returns a progress sink that sums the bytes read from all layers.
pub(super) fn sink(stage: &Arc<Stage>) -> ProgressSink {
    let stage = Arc::downgrade(stage);
    let total = AtomicU64::new(0);
    let per_layer = std::sync::Mutex::new(BTreeMap::<usize, u64>::new());
    Arc::new(move |progress| {
        let Some(stage) = stage.upgrade() else { return };
        match progress {
            Progress::Resolved { bytes, .. } => stage.total(bytes),
            Progress::LayerRead { index, bytes } => {
                let Ok(mut layers) = per_layer.lock() else { return };
                let before = layers.insert(index, bytes).unwrap_or(0);
                let more = bytes.saturating_sub(before);
                stage.position(total.fetch_add(more, Ordering::Relaxed) + more);
            }
            Progress::Squashing => stage.detail("merging layers"),
            Progress::LayerCached { .. }
            | Progress::LookedUp
            | Progress::LayerStarted { .. }
            | Progress::LayerDone { .. } => {}
        }
    })
}

/// Extends a sink, so that it sends the image's configuration once a layer is not in the cache.
pub(super) fn notifying(
    sink: ProgressSink,
    listener: Arc<OnceLock<(Sender<ImageConfig>, ImageConfig)>>,
) -> ProgressSink {
    Arc::new(move |progress| {
        if let Progress::LayerStarted { .. } = progress
            && let Some((sender, config)) = listener.get()
            && let Ok(permit) = sender.try_reserve()
        {
            permit.send(config.clone());
        }
        sink(progress);
    })
}
