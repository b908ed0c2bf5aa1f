//! Copies the blobs of a node that leaves the cluster to the nodes that stay, its *heirs*.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kedge_model::tokens::NodeId;
use kedge_storage::blobs::{BlobDigest, BlobEntry, BlobError};
use thiserror::Error;

use super::limits::{HANDOVERS_AT_ONCE, SURPLUS_BATCH_SIZE};
use super::references::References;
use super::repair::CollectError;
use super::send::{OutgoingBlob, Source};
use super::{PeerBlobs, placement};
use crate::blocking::{Stopped, blocking};
use crate::limits::PIECE_BYTES_MAX;

#[derive(Debug, Error)]
pub enum HandoverError {
    #[error(transparent)]
    Survey(#[from] CollectError),
    #[error("{0} did not report which blobs it stores")]
    NoReport(NodeId),
    #[error("failed to send blob {digest} to {heir}: {reason}")]
    Send { digest: BlobDigest, heir: NodeId, reason: String },
    #[error(transparent)]
    Blob(#[from] BlobError),
}

impl From<Stopped> for HandoverError {
    fn from(stopped: Stopped) -> Self {
        CollectError::from(stopped).into()
    }
}

impl PeerBlobs {
    /// Returns once `copy_count` of the heirs store each referenced blob of this node. A repeated call sends
    /// only the blobs that are still missing.
    pub(crate) async fn hand_over(
        &self,
        references: &Arc<dyn References>,
        heirs: &[NodeId],
        copy_count: usize,
    ) -> Result<(), HandoverError> {
        self.confirm(references).await?;
        let referenced = self.named(references).await?.all;

        let local = self.inner.local.clone();
        let mut blobs = blocking(move || local.list()).await??;
        blobs.retain(|blob| referenced.contains(&blob.digest));

        let spare_count = heirs.len().saturating_sub(copy_count);
        for batch in blobs.chunks(SURPLUS_BATCH_SIZE) {
            let lacking = self.heirs_without(batch, heirs).await?;

            let mut sends = Vec::new();
            for blob in batch {
                let Some(heirs) = lacking.get(&blob.digest) else { continue };
                let needed_count = heirs.len().saturating_sub(spare_count);
                let chosen = placement::placed(&blob.digest, heirs, needed_count);
                sends.extend(chosen.into_iter().map(|heir| self.send_to_heir(blob, heir)));
            }
            stream::iter(sends).buffer_unordered(HANDOVERS_AT_ONCE).try_collect::<()>().await?;
        }
        Ok(())
    }

    /// Returns the heirs that lack each blob.
    async fn heirs_without(
        &self,
        blobs: &[BlobEntry],
        heirs: &[NodeId],
    ) -> Result<BTreeMap<BlobDigest, Vec<NodeId>>, HandoverError> {
        let digests: Vec<BlobDigest> = blobs.iter().map(|blob| blob.digest).collect();

        let mut lacking: BTreeMap<BlobDigest, Vec<NodeId>> = BTreeMap::new();
        for heir in heirs {
            // A node keeps a blob for `SURPLUS_AGE_MIN` after it has reported it as stored.
            let stored = self.query_stored(*heir, &digests).await;
            if stored.is_empty() {
                return Err(HandoverError::NoReport(*heir));
            }

            for (digest, _) in digests.iter().zip(stored).filter(|(_, is_stored)| !is_stored) {
                lacking.entry(*digest).or_default().push(*heir);
            }
        }
        Ok(lacking)
    }

    async fn send_to_heir(&self, blob: &BlobEntry, heir: NodeId) -> Result<(), HandoverError> {
        let digest = blob.digest;
        let failed = |reason: String| HandoverError::Send { digest, heir, reason };

        // A damaged replica is of no use to the heir, and must not keep this node in the cluster.
        if !self.is_intact(digest).await {
            tracing::warn!(%digest, "cannot hand over a damaged blob");
            return Ok(());
        }

        let source = if blob.bytes <= PIECE_BYTES_MAX as u64 {
            Source::Memory(Arc::new(self.get_local(digest).await??))
        } else {
            Source::File(self.open(digest).await.map_err(|error| failed(error.to_string()))?)
        };
        let outgoing = OutgoingBlob { digest, total_bytes: blob.bytes, source, difference: None };
        self.send(heir, &outgoing).await.map_err(|error| failed(error.to_string()))
    }
}
