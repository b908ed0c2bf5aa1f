//! Runs the local store's packing in the background.

use super::PeerBlobs;
use super::limits::{PACK_BLOB_BYTES, PACK_BYTES_PER_S, PACK_INTERVAL};
use super::pace::ByteRateLimiter;
use super::repair::CollectError;
use crate::blocking::blocking;

impl PeerBlobs {
    /// Runs packing until the future is dropped.
    pub async fn pack_loop(self) {
        loop {
            tokio::time::sleep(PACK_INTERVAL).await;
            if let Err(error) = self.pack().await {
                tracing::warn!(%error, "failed to pack blobs");
            }
        }
    }

    async fn pack(&self) -> Result<(), CollectError> {
        let (local, pace) = (self.inner.local.clone(), ByteRateLimiter::new(PACK_BYTES_PER_S));
        for step in blocking(move || local.plan_packs()).await?? {
            pace.take(step.blobs().iter().map(|blob| blob.bytes + PACK_BLOB_BYTES).sum()).await;
            let local = self.inner.local.clone();
            for digest in blocking(move || local.pack(&step)).await?? {
                self.inner.counters.corrupt.add(1);
                self.heal_soon(digest);
            }
        }
        Ok(())
    }
}
