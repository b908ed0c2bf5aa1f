//! Verifies and replaces blobs on request, and finds the blobs that are *lost*: no node has them.

use std::collections::BTreeSet;
use std::sync::Arc;

use kedge_storage::blobs::{BlobDigest, BlobError, BlobWriter};

use super::PeerBlobs;
use super::fetch::Urgency;
use super::limits::SURPLUS_BATCH_SIZE;
use super::references::References;
use super::repair::CollectError;
use super::scrub::Condition;
use crate::blocking::blocking;
use crate::errors::{GetBlobError, PutBlobError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    Intact,
    /// The local replica was corrupt or missing, and is now a peer's copy.
    Fetched,
    Lost,
}

impl PeerBlobs {
    /// Verifies the local replica, and replaces it if necessary.
    ///
    /// # Errors
    /// Fails if a peer that may have the blob is unavailable.
    pub async fn recover(&self, digest: BlobDigest) -> Result<Recovery, GetBlobError> {
        if self.is_intact(digest).await {
            return Ok(Recovery::Intact);
        }

        let wrong_count = self.inner.counters.wrong_bytes.get();
        let mut fetched = self.download(digest, Urgency::Now).await;
        if fetched.is_err() && self.inner.counters.wrong_bytes.get() > wrong_count {
            // A peer verifies a blob when it is requested again, and then reports it as missing.
            fetched = self.download(digest, Urgency::Now).await;
        }

        match fetched {
            Ok(()) => Ok(Recovery::Fetched),
            Err(GetBlobError::Lost { .. }) => {
                self.inner.repair_soon.notify_one();
                Ok(Recovery::Lost)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns true if this node has a blob and its content is correct.
    pub async fn is_intact(&self, digest: BlobDigest) -> bool {
        matches!(self.check(digest, None).await, Ok(Condition::Good))
    }

    /// Returns the referenced blobs that this node stores or should store.
    pub async fn expected(
        &self,
        references: &Arc<dyn References>,
    ) -> Result<Vec<BlobDigest>, CollectError> {
        let named = self.named(references).await?;
        let stored = self.local_digests().await?;

        let is_expected = |digest: &&BlobDigest| {
            stored.contains(digest)
                || named.everywhere.contains(digest)
                || self.is_placed_here(digest)
        };
        Ok(named.all.difference(&named.dropped).filter(is_expected).copied().collect())
    }

    /// Returns the referenced blobs that no node has, except dropped blobs. While a peer is
    /// unavailable, no blob counts as lost. Corruption counts only after a read has found it.
    pub async fn lost(
        &self,
        references: &Arc<dyn References>,
    ) -> Result<Vec<BlobDigest>, CollectError> {
        let named = self.named(references).await?;
        let stored = self.local_digests().await?;

        let unreadable = std::mem::take(&mut *self.inner.unreadable.lock());
        let is_suspect =
            |digest: &&BlobDigest| !stored.contains(digest) || unreadable.contains(digest);
        let mut absent: Vec<BlobDigest> =
            named.all.difference(&named.dropped).filter(is_suspect).copied().collect();

        for node in self.others() {
            let mut remaining = Vec::new();
            for batch in absent.chunks(SURPLUS_BATCH_SIZE) {
                let answers = self.query_stored(node, batch).await;
                if answers.is_empty() {
                    remaining.clear();
                    break;
                }
                let pairs = batch.iter().zip(answers);
                remaining.extend(pairs.filter(|(_, is_stored)| !is_stored).map(|(it, _)| *it));
            }
            absent = remaining;
        }

        // A blob may have arrived or moved since the listing.
        let mut lost = Vec::new();
        for digest in absent {
            if !self.is_intact(digest).await {
                lost.push(digest);
            }
        }
        Ok(lost)
    }

    /// Stores and replicates another copy of a lost blob.
    pub async fn restore(&self, writer: BlobWriter) -> Result<BlobDigest, PutBlobError> {
        let digest = self.store(writer).await?;

        let local = self.inner.local.clone();
        blocking(move || local.drop_quarantined(&digest)).await??;
        self.inner.repair_soon.notify_one();
        Ok(digest)
    }

    async fn local_digests(&self) -> Result<BTreeSet<BlobDigest>, CollectError> {
        let local = self.inner.local.clone();
        let list = move || Ok::<_, BlobError>(local.list()?.iter().map(|it| it.digest).collect());
        Ok(blocking(list).await??)
    }
}
