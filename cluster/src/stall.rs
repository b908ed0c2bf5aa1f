//! Detects a hung disk, on which log I/O neither completes nor fails.
//!
//! A leader with a hung disk keeps sending heartbeats, so it is not replaced and no write succeeds.
//! Each node therefore monitors its log's progress. While the log is stalled, the node sends
//! nothing to its followers (`consensus::network`). The followers then elect another leader in the
//! usual time. The node resumes when the disk responds.
//!
//! Sometimes the other voters cannot elect a leader, for example in a cluster with two voters.
//! Stopping the heartbeats would then only add an election to the wait, so the node remains the
//! leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior};

use crate::holds::Hold;
use crate::inner::Inner;

/// Interval between checks. The node counts checks instead of elapsed time, so that a suspended
/// process is not mistaken for a hung disk.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Checks without progress that count as a hang. These checks take longer than a write to a busy
/// disk. Together with the following election, they take less than the five seconds that are
/// guaranteed to clients.
const CHECKS_MAX: u32 = 10;

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut stop = inner.lifecycle.stopped();
    let mut ticks = tokio::time::interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut last, mut checks, mut since) = (inner.storage.log.progress(), 0_u32, Instant::now());
    loop {
        tokio::select! {
            biased;
            () = stop.requested() => return,
            _ = ticks.tick() => {}
        }
        let now = inner.storage.log.progress();
        if !now.is_waiting || now.batches_count != last.batches_count {
            inner.holds.set(Hold::Silent, false);
            if inner.holds.set(Hold::DiskHung, false) {
                let hung_ms = since.elapsed().as_millis() as u64;
                tracing::info!(hung_ms, "log disk is responding again");
            }
            (last, checks, since) = (now, 0, Instant::now());
            continue;
        }
        checks += 1;
        if checks < CHECKS_MAX {
            continue;
        }
        let is_replaceable = inner.consensus.is_replaceable();
        inner.holds.set(Hold::Silent, is_replaceable);
        if !inner.holds.set(Hold::DiskHung, true) {
            let log = inner.storage.data.log();
            let (path, leads) = (log.display(), inner.is_leader());
            match is_replaceable {
                true => tracing::error!(
                    %path,
                    leads,
                    "log disk is hung; the node will not act as leader until it responds"
                ),
                false => tracing::error!(%path, leads, "log disk is hung; writes are blocked"),
            }
        }
    }
}
