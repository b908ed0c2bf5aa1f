//! Removes unreferenced blobs and shrinks the cache. Both are local to each node.

use crate::limits::{COLLECT_AGE_MIN, COLLECT_INTERVAL};
use crate::repairs;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use kedge_cluster::blobs::References;
use std::sync::Arc;

pub(super) async fn collect(services: &Services) -> Result<u64, Fault> {
    let shared = &services.shared;
    keep_generation(shared).await;
    let collected = collect_blobs(shared).await;
    if let Err(error) = repairs::forget_restored(shared).await {
        tracing::warn!(%error, "failed to check dropped blobs");
    }

    let cache = shared.cache.clone();
    // Walking the cache directory blocks.
    let shrunk = blocking(move || Ok(cache.shrink())).await?;
    shrunk.map_err(|error| Fault::transient("cache_unreadable", 500, error.to_string()))?;
    Ok(collected)
}

/// Blobs are removed only when the local state includes every acknowledged write, so all existing
/// references are known. Recent blobs are exempt, because the rows that reference them may not be
/// committed yet.
async fn collect_blobs(shared: &Shared) -> u64 {
    let blobs = shared.handle.peer_blobs();
    if !blobs.is_collection_due(COLLECT_INTERVAL) {
        return 0;
    }

    let references: Arc<dyn References> = Arc::new(shared.handle.clone());
    match blobs.collect_unreferenced(&references, COLLECT_AGE_MIN).await {
        Ok(count) => {
            shared.metrics.blobs_collected(count);
            if count > 0 {
                tracing::info!(count, "collected unreferenced blobs");
            }
            count
        }
        // Happens while there is no quorum. The next run retries.
        Err(error) => {
            tracing::debug!(%error, "skipping blob collection");
            0
        }
    }
}

/// Marks the active generation as used, because every node uses it for matching and for building
/// the next generation.
async fn keep_generation(shared: &Shared) {
    let keep = async {
        for blob in shared.handle.read(kedge_state::feed_sync::active_blobs)? {
            shared.touch_blob(blob).await?;
        }
        Ok::<(), Fault>(())
    };
    if let Err(error) = keep.await {
        tracing::warn!(%error, "failed to mark the active generation as used");
    }
}
