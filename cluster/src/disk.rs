//! Monitors free space on the data directory's disk.

use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kedge_storage::log::Log;
use tokio::time::MissedTickBehavior;

use crate::blocking::blocking;
use crate::holds::{Hold, Holds};
use crate::lifecycle::Stop;

/// Interval between checks. The data written in one second is far less than any sensible reserve.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps a reserve of free space, so that a log write never fails because the disk is full.
#[derive(Debug)]
pub(crate) struct Disk {
    root: PathBuf,
    reserve_bytes: u64,
    holds: Arc<Holds>,
}

impl Disk {
    pub(crate) fn new(root: PathBuf, reserve_bytes: u64, holds: Arc<Holds>) -> Arc<Self> {
        Arc::new(Self { root, reserve_bytes, holds })
    }

    pub(crate) fn reserve_bytes(&self) -> u64 {
        self.reserve_bytes
    }

    /// Bytes that may be written before free space falls below the reserve.
    pub(crate) fn free_bytes(&self) -> u64 {
        let free = fs4::available_space(&self.root);
        // If free space is unknown, rely on the file system to reject writes.
        free.map_or(u64::MAX, |free| free.saturating_sub(self.reserve_bytes))
    }

    /// Checks free space and blocks or unblocks writes. Blocks on disk I/O.
    pub(crate) fn check(&self) {
        let path = self.root.display();
        let is_low = match fs4::available_space(&self.root) {
            Ok(free_bytes) => free_bytes < self.reserve_bytes,
            Err(error) => {
                tracing::warn!(%error, %path, "failed to read free disk space");
                return;
            }
        };
        let was_low = self.holds.set(Hold::DiskLow, is_low);
        if is_low && !was_low {
            tracing::error!(%path, "disk nearly full; rejecting writes");
        } else if was_low && !is_low {
            tracing::info!(%path, "disk space available again");
        }
    }

    /// Checks periodically until the node stops. Releases the log's spare files when space is low.
    pub(crate) async fn watch(self: Arc<Self>, log: Weak<Log>, mut stop: Stop) {
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = stop.requested() => return,
                _ = ticks.tick() => {}
            }
            let disk = Arc::clone(&self);
            // A hung disk must not block a runtime thread.
            if blocking(move || disk.check()).await.is_err() {
                return;
            }
            if self.holds.has(Hold::DiskLow)
                && let Some(log) = log.upgrade()
            {
                log.give_up_spares();
            }
        }
    }
}
