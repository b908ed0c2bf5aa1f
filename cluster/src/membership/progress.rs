//! Detects a node that is reachable but does not catch up with the log.
//!
//! A leader never resends entries that a follower has acknowledged. A follower that was started
//! from an older copy of its data directory therefore stays behind, although it responds to every
//! request.

use std::time::Duration;

use tokio::time::Instant;

/// Longer than an election or the slowest batch of entries.
const STUCK_AFTER: Duration = Duration::from_secs(15);

/// Tracks how long the applied index has stayed behind the commit index without moving.
#[derive(Debug, Default)]
pub(crate) struct Progress(Option<Behind>);

#[derive(Debug)]
struct Behind {
    applied_index: u64,
    committed_index: u64,
    since: Instant,
}

impl Progress {
    /// Records this node's applied index and the highest commit index among its peers.
    pub(crate) fn observe(&mut self, applied_index: u64, committed_index: u64) {
        let unchanged = self.0.take().filter(|behind| behind.applied_index == applied_index);
        let since = unchanged.map_or_else(Instant::now, |behind| behind.since);
        self.0 = (applied_index < committed_index).then_some(Behind {
            applied_index,
            committed_index,
            since,
        });
    }

    /// Describes the problem if the node is stuck.
    pub(crate) fn problem(&self) -> Option<String> {
        let behind = self.0.as_ref().filter(|behind| behind.since.elapsed() >= STUCK_AFTER)?;
        Some(format!(
            "not catching up: the node has been at log index {} for {} s, but the cluster is at \
             index {}; unless the node is receiving a snapshot, replace it with `kedgectl \
             cluster replace`",
            behind.applied_index,
            behind.since.elapsed().as_secs(),
            behind.committed_index
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_node_that_is_behind_and_not_moving_is_stuck() {
        let mut progress = Progress::default();
        progress.observe(10, 10);
        tokio::time::advance(10 * STUCK_AFTER).await;
        progress.observe(10, 11);
        assert_eq!(progress.problem(), None, "the first write after an idle period");
        for applied_index in 11..14 {
            tokio::time::advance(STUCK_AFTER).await;
            progress.observe(applied_index, 500);
            assert_eq!(progress.problem(), None, "slow, but moving");
        }
        tokio::time::advance(STUCK_AFTER).await;
        progress.observe(13, 600);
        let problem = progress.problem().unwrap();
        assert!(problem.contains("index 13 for 15 s, but the cluster is at index 600"));
        progress.observe(600, 600);
        assert_eq!(progress.problem(), None);
    }
}
