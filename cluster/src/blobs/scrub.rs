//! Verifies stored blobs in the background, to detect corruption before they are needed.

use std::io::{self, Read};

use kedge_storage::blobs::{BlobDigest, BlobEntry, BlobError, BlobReader};
use tokio::time::Instant;

use super::PeerBlobs;
use super::fetch::Urgency;
use super::limits::{
    SCRUB_AFTER_START, SCRUB_BLOB_BYTES, SCRUB_BYTES_PER_S_MIN, SCRUB_DURATION, SCRUB_INTERVAL,
};
use super::pace::ByteRateLimiter;
use crate::blocking::{Stopped, blocking};
use crate::limits::PIECE_BYTES_MAX;

/// The result of verifying a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Good,
    Damaged,
    Missing,
}

impl PeerBlobs {
    /// Runs scrubs until the future is dropped.
    pub async fn scrub_loop(self) {
        // Start at a random digest, so that a node that never completes a pass still covers every
        // blob eventually.
        let mut random = [0; 32];
        if let Err(error) = getrandom::fill(&mut random) {
            tracing::warn!(%error, "scrub starts at the first blob (random source unavailable)");
        }
        let start = BlobDigest::new(random);
        tokio::time::sleep(SCRUB_AFTER_START).await;
        loop {
            let next = Instant::now() + SCRUB_INTERVAL;
            if let Err(error) = self.scrub(start).await {
                tracing::error!(%error, "blob scrub failed");
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// Verifies every local blob, starting at `start` and wrapping around, and replaces corrupt
    /// blobs. Rate limited, so it can take hours.
    ///
    /// # Errors
    /// Fails if the blob directory cannot be listed.
    pub async fn scrub(&self, start: BlobDigest) -> Result<(), BlobError> {
        let local = self.inner.local.clone();
        let Ok(entries) = blocking(move || local.list()).await else { return Ok(()) };
        let mut entries = entries?;
        let first = entries.partition_point(|entry| entry.digest < start);
        entries.rotate_left(first);
        let weight = |entry: &BlobEntry| entry.bytes.saturating_add(SCRUB_BLOB_BYTES);
        let total = entries.iter().map(weight).fold(0, u64::saturating_add);
        let pace =
            ByteRateLimiter::new((total / SCRUB_DURATION.as_secs()).max(SCRUB_BYTES_PER_S_MIN));
        for entry in entries {
            pace.take(SCRUB_BLOB_BYTES).await;
            match self.check(entry.digest, Some(&pace)).await {
                Ok(Condition::Good) => {
                    self.inner.counters.scrubbed.add(1);
                    self.inner.counters.scrubbed_bytes.add(entry.bytes);
                }
                Ok(Condition::Damaged) => self.replace(entry.digest).await,
                // Deliberately removed since the listing.
                Ok(Condition::Missing) => {}
                Err(Stopped) => return Ok(()),
            }
        }
        self.inner.counters.last_scrub.set(self.now_ms());
        Ok(())
    }

    async fn replace(&self, digest: BlobDigest) {
        if self.others().is_empty() {
            return;
        }
        match self.download(digest, Urgency::Repair).await {
            Ok(()) => tracing::info!(%digest, "corrupt blob replaced"),
            Err(error) => {
                tracing::error!(%digest, %error, "failed to replace corrupt blob");
                self.inner.repair_soon.notify_one();
            }
        }
    }

    /// Verifies a blob. A corrupt replica is either quarantined or left to be overwritten by a
    /// download.
    pub(super) async fn check(
        &self,
        digest: BlobDigest,
        pace: Option<&ByteRateLimiter>,
    ) -> Result<Condition, Stopped> {
        let local = self.inner.local.clone();
        let mut reader = match blocking(move || local.open_blob(&digest)).await? {
            Ok(reader) => reader,
            Err(BlobError::Missing { .. }) => return Ok(Condition::Missing),
            Err(error) => {
                // An error such as too many open files does not mean that the blob is corrupt.
                tracing::warn!(%digest, %error, "failed to verify blob");
                return Ok(Condition::Good);
            }
        };
        loop {
            let (after, read) = blocking(move || read_some(reader)).await?;
            reader = after;
            match read {
                Ok(0) => return Ok(Condition::Good),
                Ok(bytes) => {
                    if let Some(pace) = pace {
                        pace.take(bytes as u64).await;
                    }
                }
                Err(error) => {
                    // Treat an unreadable sector as corruption.
                    self.inner.counters.corrupt.add(1);
                    tracing::error!(%digest, %error, "corrupt blob found");
                    if error.kind() != io::ErrorKind::InvalidData {
                        self.inner.unreadable.lock().insert(digest);
                    }
                    return Ok(Condition::Damaged);
                }
            }
        }
    }
}

/// Reads a piece. Returns 0 at the end if the digest matched.
fn read_some(mut reader: BlobReader) -> (BlobReader, io::Result<usize>) {
    // A read into an empty buffer would not verify the digest.
    let bytes = usize::try_from(reader.size_bytes()).unwrap_or(usize::MAX);
    let mut buffer = vec![0; bytes.clamp(1, PIECE_BYTES_MAX)];
    let read = reader.read(&mut buffer);
    (reader, read)
}
