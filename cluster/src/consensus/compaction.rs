//! Log compaction: schedules snapshots and purges the entries that two snapshots cover.
//!
//! A failed snapshot (usually caused by a full disk) is logged and retried after more entries. The
//! failure never stops the node. With openraft's built-in snapshot policy, the node would stop.

use std::sync::Arc;
use std::time::Duration;

use kedge_storage::log::Log;
use openraft::async_runtime::watch::WatchReceiver;

use super::snapshot::SnapshotError;
use super::{Consensus, MakeSnapshotError, Status};
use crate::lifecycle::Stop;

/// Maximum log size, in snapshot intervals: the log reaches back to the older of two snapshots, and
/// a third interval is being written.
const LOG_INTERVALS: u64 = 3;

/// The snapshot schedule.
#[derive(Debug, Clone)]
pub(crate) struct Compaction {
    /// Entries between snapshots.
    pub(crate) every_entries: u64,
    /// Log bytes between snapshots.
    pub(crate) every_bytes: u64,
    /// The granularity at which the log shrinks.
    pub(crate) segment_bytes: u64,
}

/// Minimum time between checks. The engine's metrics change with every heartbeat, and thousands of
/// times per second under load.
const PACE: Duration = Duration::from_millis(200);

/// Snapshots up to this size follow the schedule. A larger snapshot waits until the log has grown
/// by twice its size; otherwise a busy node would rewrite its entire state every few seconds.
const SNAPSHOT_CHEAP_BYTES: u64 = 8 << 20;
/// Cap on the log growth that a large state requires between snapshots.
const LOG_GROWTH_BYTES_MAX: u64 = 512 << 20;

/// Returns the minimum log growth before a snapshot of this size is written again.
fn worth_bytes(snapshot_bytes: u64) -> u64 {
    if snapshot_bytes <= SNAPSHOT_CHEAP_BYTES {
        0
    } else {
        (2 * snapshot_bytes).min(LOG_GROWTH_BYTES_MAX)
    }
}

struct Progress {
    appended_bytes: u64,
    not_before_index: u64,
}

impl Compaction {
    /// Runs until the node or the engine stops.
    pub(crate) async fn run(self, consensus: Arc<Consensus>, mut stop: Stop) {
        let mut progress = Progress { appended_bytes: 0, not_before_index: 0 };
        let mut metrics = consensus.raft.metrics();
        loop {
            let is_stopped = tokio::select! {
                biased;
                () = stop.requested() => true,
                changed = metrics.changed() => changed.is_err(),
            };
            if is_stopped || self.step(&consensus, &mut progress).await.is_err() {
                return;
            }
            tokio::time::sleep(PACE).await;
        }
    }

    async fn step(&self, consensus: &Consensus, progress: &mut Progress) -> Result<(), ()> {
        let status = consensus.status();
        if self.is_due(&status, consensus, progress) {
            let appended_bytes = consensus.appended_bytes();
            match consensus.make_snapshot().await {
                Ok(_) => progress.appended_bytes = appended_bytes,
                Err(MakeSnapshotError::Engine(_)) => return Err(()),
                Err(MakeSnapshotError::Write(SnapshotError::Stopping)) => return Err(()),
                Err(MakeSnapshotError::Write(error)) => {
                    tracing::error!(%error, "snapshot failed; will retry");
                    let wait = self.every_entries.div_ceil(8).max(1);
                    progress.not_before_index = status.applied_index.unwrap_or(0) + wait;
                }
            }
        }
        consensus.purge_covered().await.map_err(drop)
    }

    fn is_due(&self, status: &Status, consensus: &Consensus, progress: &Progress) -> bool {
        let Some(applied) = status.applied_index else { return false };
        let since = applied.saturating_sub(status.snapshot_index.unwrap_or(0));
        if since == 0 || applied < progress.not_before_index {
            return false;
        }
        let appended = consensus.appended_bytes() - progress.appended_bytes;
        let last_bytes = consensus.store.folder().newest().map_or(0, |snapshot| snapshot.bytes);
        let worth = worth_bytes(last_bytes);
        let is_due = since >= self.every_entries || appended >= self.every_bytes;
        (is_due && appended >= worth)
            // A log retained for a follower must not trigger back-to-back snapshots.
            || (since >= self.every_entries.div_ceil(8) && self.is_log_overlong(&consensus.log, worth))
    }

    // Includes the log written by earlier runs of the process.
    fn is_log_overlong(&self, log: &Log, worth: u64) -> bool {
        let bytes_max = LOG_INTERVALS * self.every_bytes.max(worth) + 2 * self.segment_bytes;
        log.disk_bytes() > bytes_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_is_written_when_the_log_has_grown_by_twice_as_much() {
        let sizes = [0, SNAPSHOT_CHEAP_BYTES, 100 << 20, 4 << 30];
        assert_eq!(sizes.map(worth_bytes), [0, 0, 200 << 20, LOG_GROWTH_BYTES_MAX]);
    }
}
