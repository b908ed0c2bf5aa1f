//! Blob statistics of a node.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Blob statistics. Counters reset when the node starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlobStatus {
    pub blobs_count: u64,
    pub blobs_bytes: u64,
    /// True if blobs are rejected because disk space is low.
    pub is_disk_low: bool,
    /// Blobs still missing locally after the last repair round.
    pub missing_count: u64,
    /// Missing blobs that every peer also reported missing.
    pub lost_count: u64,
    /// Local blobs placed on other nodes, as of the last repair round.
    pub surplus_count: u64,
    /// End of the last repair round, in Unix milliseconds.
    pub last_repair_ms: Option<i64>,
    /// End of the last complete scrub, in Unix milliseconds.
    pub last_scrub_ms: Option<i64>,
    /// Blobs that did not reach enough nodes in time.
    pub unplaced_total: u64,
    /// Replicas sent to peers.
    pub sent_total: u64,
    pub sent_bytes_total: u64,
    /// Blobs fetched from peers, for any reason.
    pub fetched_total: u64,
    pub fetched_bytes_total: u64,
    /// Replicas received from peers.
    pub received_total: u64,
    /// Received replicas that were rebuilt from a delta.
    pub rebuilt_total: u64,
    /// Derived results fetched from peers.
    pub derived_total: u64,
    pub pieces_served_total: u64,
    /// Missing blobs fetched by repair.
    pub repaired_total: u64,
    /// Blobs removed because other nodes store them.
    pub surplus_removed_total: u64,
    /// Blobs removed because they were unreferenced.
    pub collected_total: u64,
    /// Blobs verified by scrubs.
    pub scrubbed_total: u64,
    pub scrubbed_bytes_total: u64,
    /// Corrupt local replicas found by any reader.
    pub corrupt_total: u64,
    /// Downloads in which a peer sent incorrect data.
    pub wrong_bytes_total: u64,
    /// Incoming uploads in progress.
    pub uploads_count: usize,
}

/// The counters behind [`BlobStatus`].
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) missing: Gauge,
    pub(super) lost: Gauge,
    pub(super) surplus: Gauge,
    pub(super) last_repair: Moment,
    pub(super) last_scrub: Moment,
    pub(super) last_collection: Moment,
    /// The number of referenced blobs at the last scan.
    pub(super) referenced: Gauge,
    pub(super) unplaced: Gauge,
    pub(super) sent: Gauge,
    pub(super) sent_bytes: Gauge,
    pub(super) fetched: Gauge,
    pub(super) fetched_bytes: Gauge,
    pub(super) received: Gauge,
    pub(super) rebuilt: Gauge,
    pub(super) derived: Gauge,
    pub(super) pieces_served: Gauge,
    pub(super) repaired: Gauge,
    pub(super) surplus_removed: Gauge,
    pub(super) collected: Gauge,
    pub(super) scrubbed: Gauge,
    pub(super) scrubbed_bytes: Gauge,
    pub(super) corrupt: Gauge,
    pub(super) wrong_bytes: Gauge,
}

#[derive(Debug, Default)]
pub(super) struct Gauge(AtomicU64);

impl Gauge {
    pub(super) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub(super) fn set(&self, count: u64) {
        self.0.store(count, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A timestamp in Unix milliseconds; 0 means never.
#[derive(Debug, Default)]
pub(super) struct Moment(AtomicI64);

impl Moment {
    pub(super) fn set(&self, at_ms: i64) {
        self.0.store(at_ms, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> Option<i64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|at_ms| *at_ms != 0)
    }
}

impl Counters {
    /// Returns the counters. Other fields have their default values.
    pub(super) fn status(&self) -> BlobStatus {
        BlobStatus {
            missing_count: self.missing.get(),
            lost_count: self.lost.get(),
            surplus_count: self.surplus.get(),
            last_repair_ms: self.last_repair.get(),
            last_scrub_ms: self.last_scrub.get(),
            unplaced_total: self.unplaced.get(),
            sent_total: self.sent.get(),
            sent_bytes_total: self.sent_bytes.get(),
            fetched_total: self.fetched.get(),
            fetched_bytes_total: self.fetched_bytes.get(),
            received_total: self.received.get(),
            rebuilt_total: self.rebuilt.get(),
            derived_total: self.derived.get(),
            pieces_served_total: self.pieces_served.get(),
            repaired_total: self.repaired.get(),
            surplus_removed_total: self.surplus_removed.get(),
            collected_total: self.collected.get(),
            scrubbed_total: self.scrubbed.get(),
            scrubbed_bytes_total: self.scrubbed_bytes.get(),
            corrupt_total: self.corrupt.get(),
            wrong_bytes_total: self.wrong_bytes.get(),
            ..BlobStatus::default()
        }
    }
}
