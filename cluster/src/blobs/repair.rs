//! Blob repair. Each node independently fetches its missing blobs and removes surplus and
//! unreferenced blobs.
//!
//! A node removes blobs only after confirming that its state is up to date. It never removes a blob
//! that it recently stored, or that it recently reported to a peer as stored. A blob whose entry is
//! still in flight is therefore retained. Also, if two nodes query each other about a surplus blob,
//! at most one of them removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream;
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, Request};
use kedge_storage::blobs::{BlobDigest, BlobError};
use thiserror::Error;

use super::PeerBlobs;
use super::fetch::{FetchError, Urgency};
use super::limits::{
    CONFIRM_TIMEOUT, PIECE_TIMEOUT, REPAIR_FAILURES_MAX, REPAIR_INTERVAL, REPAIR_INTERVAL_MISSING,
    REPAIR_SETTLE, REPAIRS_AT_ONCE, SCAN_BLOBS_PER_INTERVAL, SCAN_INTERVAL_FACTOR_MAX,
    SURPLUS_AGE_MIN, SURPLUS_BATCH_SIZE,
};
use super::references::{ReferencedBlobs, References};
use crate::blocking::{Stopped, blocking};

/// The result of a repair round.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RepairReport {
    /// True if the state was confirmed to be up to date.
    pub is_current: bool,
    /// Blobs that should be stored locally but were missing.
    pub missing_count: u64,
    /// Missing blobs that were fetched from peers.
    pub repaired_count: u64,
    /// Missing blobs that every peer also reported missing.
    pub lost_count: u64,
    /// Local blobs that are placed on other nodes.
    pub surplus_count: u64,
    /// Surplus blobs that were removed locally after their assigned nodes confirmed that they store
    /// them.
    pub removed_count: u64,
}

/// A failure of blob repair, packing or garbage collection.
#[derive(Debug, Error)]
pub enum CollectError {
    /// The referenced blobs are unknown, so nothing is removed.
    #[error("cannot determine which blobs are referenced: {0}")]
    References(String),
    /// The local state may be stale, so nothing is removed.
    #[error("cannot confirm that the state is up to date: {0}")]
    NotCurrent(String),
    #[error(transparent)]
    Blob(#[from] BlobError),
    #[error("the node is stopping")]
    Stopped,
}

impl From<Stopped> for CollectError {
    fn from(_: Stopped) -> Self {
        Self::Stopped
    }
}

/// The difference between the stored blobs and the required blobs.
#[derive(Default)]
struct Survey {
    missing: Vec<BlobDigest>,
    /// Each surplus blob with the nodes that should store it.
    surplus: Vec<(BlobDigest, Vec<NodeId>)>,
}

impl PeerBlobs {
    /// Runs repair until the future is dropped.
    pub async fn repair_loop(self, references: Arc<dyn References>) {
        let mut members = self.inner.members.subscribe();
        loop {
            let pause = match self.repair(&references).await {
                Ok(report) if report.is_current && self.inner.counters.missing.get() == 0 => {
                    self.scan_interval(REPAIR_INTERVAL)
                }
                Ok(_) => REPAIR_INTERVAL_MISSING,
                Err(error) => {
                    tracing::warn!(%error, "blob repair failed");
                    REPAIR_INTERVAL_MISSING
                }
            };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.inner.repair_soon.notified() => {}
                // Cannot fail: `self` holds the sender.
                _ = members.changed() => {}
            }
            tokio::time::sleep(REPAIR_SETTLE).await;
            members.mark_unchanged();
        }
    }

    /// Runs one round: fetches missing blobs, and removes each surplus blob that is stored on its
    /// assigned nodes. Does nothing until the membership is known.
    pub async fn repair(
        &self,
        references: &Arc<dyn References>,
    ) -> Result<RepairReport, CollectError> {
        let mut report = RepairReport::default();
        if self.members_now().is_none() {
            return Ok(report);
        }
        report.is_current = match self.confirm(references).await {
            Ok(()) => true,
            Err(error) => {
                tracing::debug!(%error, "blob repair uses a stale state");
                false
            }
        };
        let survey = self.survey(self.named(references).await?).await?;
        report.missing_count = survey.missing.len() as u64;
        report.surplus_count = survey.surplus.len() as u64;
        self.inner.counters.missing.set(report.missing_count);
        self.inner.counters.surplus.set(report.surplus_count);
        let got = self.get_missing(survey.missing, &mut report).await;
        self.inner.counters.lost.set(report.lost_count);
        got?;
        if report.is_current {
            self.remove_surplus(survey.surplus, &mut report).await?;
        }
        self.inner.counters.last_repair.set(self.now_ms());
        Ok(report)
    }

    pub(super) async fn confirm(
        &self,
        references: &Arc<dyn References>,
    ) -> Result<(), CollectError> {
        let confirmed = tokio::time::timeout(CONFIRM_TIMEOUT, references.confirm()).await;
        let confirmed = confirmed.unwrap_or_else(|_| Err("timed out".to_owned()));
        confirmed.map_err(CollectError::NotCurrent)
    }

    async fn survey(&self, named: ReferencedBlobs) -> Result<Survey, CollectError> {
        let blobs = self.clone();
        blocking(move || {
            let entries = blobs.inner.local.list()?;
            let here: BTreeSet<BlobDigest> = entries.iter().map(|entry| entry.digest).collect();
            let is_wanted =
                |digest| named.everywhere.contains(digest) || blobs.is_placed_here(digest);
            let all = named.all.union(&named.everywhere);
            let missing = all.filter(|digest| !here.contains(digest) && is_wanted(digest));
            let missing = missing.filter(|digest| !named.dropped.contains(digest));
            // The listing may have left out a blob that was being extracted from a pack.
            let missing = missing.filter(|digest| blobs.inner.local.contains(digest) != Ok(true));
            let missing = missing.copied().collect();
            let surplus = here.intersection(&named.all).filter(|digest| !is_wanted(digest));
            let surplus = surplus.map(|digest| (*digest, blobs.placed(digest))).collect();
            Ok(Survey { missing, surplus })
        })
        .await?
    }

    async fn get_missing(
        &self,
        missing: Vec<BlobDigest>,
        report: &mut RepairReport,
    ) -> Result<(), CollectError> {
        if missing.is_empty() || self.inner.local.is_disk_low() {
            return Ok(());
        }
        tracing::info!(count = missing.len(), "fetching missing blobs from peers");
        let missing = self.fetch_batches(missing, report).await?;
        let downloads = stream::iter(missing).map(|digest| async move {
            (digest, self.download_shared(digest, Urgency::Repair).await)
        });
        let mut downloads = pin!(downloads.buffer_unordered(REPAIRS_AT_ONCE));
        let mut failures = 0;
        while let Some((digest, result)) = downloads.next().await {
            match result {
                Ok(()) => self.note_repaired(report),
                Err(FetchError::Unavailable { is_lost: true, reason }) => {
                    report.lost_count += 1;
                    tracing::error!(%digest, reason, "blob lost: no node has it");
                }
                Err(FetchError::Unavailable { is_lost: false, reason }) => {
                    failures += 1;
                    tracing::warn!(%digest, reason, "failed to fetch missing blob");
                }
                Err(FetchError::Local(error)) => return Err(error.into()),
                Err(FetchError::Stopped) => return Err(CollectError::Stopped),
            }
            if failures >= REPAIR_FAILURES_MAX {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn note_repaired(&self, report: &mut RepairReport) {
        report.repaired_count += 1;
        self.inner.counters.repaired.add(1);
        self.inner.counters.missing.set(report.missing_count.saturating_sub(report.repaired_count));
    }

    async fn remove_surplus(
        &self,
        surplus: Vec<(BlobDigest, Vec<NodeId>)>,
        report: &mut RepairReport,
    ) -> Result<(), CollectError> {
        let local = self.inner.local.clone();
        let old = blocking(move || {
            let mut old = surplus;
            let mut failed = None;
            old.retain(|(digest, _)| {
                let is_old = local.is_older(digest, SURPLUS_AGE_MIN);
                is_old.unwrap_or_else(|error| {
                    failed = Some(error);
                    false
                })
            });
            failed.map_or(Ok(old), Err)
        });
        for some in old.await??.chunks(SURPLUS_BATCH_SIZE) {
            let kept = self.kept_elsewhere(some).await;
            let removed = self.remove_old(kept, SURPLUS_AGE_MIN).await?;
            report.removed_count += removed;
            self.inner.counters.surplus_removed.add(removed);
        }
        let left = report.surplus_count.saturating_sub(report.removed_count);
        self.inner.counters.surplus.set(left);
        Ok(())
    }

    /// Returns each blob for which all assigned nodes confirm that they store it.
    async fn kept_elsewhere(&self, surplus: &[(BlobDigest, Vec<NodeId>)]) -> Vec<BlobDigest> {
        let mut by_node: BTreeMap<NodeId, Vec<BlobDigest>> = BTreeMap::new();
        for (digest, placed) in surplus {
            for node in placed {
                by_node.entry(*node).or_default().push(*digest);
            }
        }
        let requests = by_node.into_iter().map(|(node, digests)| async move {
            let stored = self.query_stored(node, &digests).await;
            digests.into_iter().zip(stored).filter(|(_, stored)| *stored).map(|(digest, _)| digest)
        });
        let mut confirmed: BTreeMap<BlobDigest, usize> = BTreeMap::new();
        for digest in futures::future::join_all(requests).await.into_iter().flatten() {
            *confirmed.entry(digest).or_default() += 1;
        }
        let is_kept = |(digest, placed): &&(BlobDigest, Vec<NodeId>)| {
            !placed.is_empty() && confirmed.get(digest) == Some(&placed.len())
        };
        surplus.iter().filter(is_kept).map(|(digest, _)| *digest).collect()
    }

    /// Returns whether `node` stores each digest, in order. Empty if the request fails.
    pub(super) async fn query_stored(&self, node: NodeId, digests: &[BlobDigest]) -> Vec<bool> {
        let raw_digests = digests.iter().map(|digest| *digest.as_bytes()).collect();
        let request = Request::BlobsStored { digests: raw_digests };
        match self.inner.peers.turn(node).await.call(request, PIECE_TIMEOUT).await {
            Ok(Answer::Stored(stored)) if stored.len() == digests.len() => stored,
            Ok(answer) => {
                tracing::warn!(%node, ?answer, "unexpected response to stored blobs request");
                Vec::new()
            }
            Err(error) => {
                tracing::debug!(%node, %error, "failed to list a peer's stored blobs");
                Vec::new()
            }
        }
    }

    /// Removes unreferenced blobs that were last stored more than `age` ago, and returns their
    /// count. Removes nothing unless the local state is confirmed to be up to date.
    pub async fn collect_unreferenced(
        &self,
        references: &Arc<dyn References>,
        age: Duration,
    ) -> Result<u64, CollectError> {
        self.confirm(references).await?;
        let named = self.named(references).await?;
        let local = self.inner.local.clone();
        let unnamed = blocking(move || {
            let entries = local.list()?.into_iter().map(|entry| entry.digest);
            let is_named = |digest: &BlobDigest| {
                named.all.contains(digest) || named.everywhere.contains(digest)
            };
            Ok::<Vec<BlobDigest>, BlobError>(entries.filter(|digest| !is_named(digest)).collect())
        });
        let removed = self.remove_old(unnamed.await??, age).await?;
        self.inner.counters.collected.add(removed);
        self.inner.counters.last_collection.set(self.now_ms());
        Ok(removed)
    }

    /// Returns true if a caller that asks every `interval` should collect unreferenced blobs now.
    #[must_use]
    pub fn is_collection_due(&self, interval: Duration) -> bool {
        let Some(last) = self.inner.counters.last_collection.get() else { return true };

        // The clock may have been set back.
        let elapsed = Duration::from_millis(self.now_ms().abs_diff(last));
        elapsed + interval >= self.scan_interval(interval) || self.inner.local.is_disk_low()
    }

    /// Lengthens the interval between scans of a large state, so that scanning takes a small share
    /// of the node's time.
    fn scan_interval(&self, shortest: Duration) -> Duration {
        let steps = self.inner.counters.referenced.get() / SCAN_BLOBS_PER_INTERVAL;
        let factor = u32::try_from(steps + 1).unwrap_or(u32::MAX);
        shortest * factor.min(SCAN_INTERVAL_FACTOR_MAX)
    }

    pub(super) async fn named(
        &self,
        references: &Arc<dyn References>,
    ) -> Result<ReferencedBlobs, CollectError> {
        let references = Arc::clone(references);
        let named = blocking(move || references.named()).await?;
        let named = named.map_err(CollectError::References)?;

        self.inner.counters.referenced.set(named.all.len() as u64);
        Ok(named)
    }

    async fn remove_old(
        &self,
        digests: Vec<BlobDigest>,
        age: Duration,
    ) -> Result<u64, CollectError> {
        let local = self.inner.local.clone();
        let removed = blocking(move || {
            let mut removed = 0;
            for digest in digests {
                removed += u64::from(local.collect(&digest, age)?);
            }
            Ok::<u64, BlobError>(removed)
        });
        Ok(removed.await??)
    }
}
