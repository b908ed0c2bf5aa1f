//! Staggers the nodes' lease requests, so that usually only one node sends a request.
//!
//! All nodes see a waiting job at about the same time. If all nodes requested it at once, all but
//! one would write a useless log entry. The order of the nodes differs per job and attempt. Every
//! node computes the same order, and the order does not depend on any node being alive.

use crate::limits::{TURN, TURNS_MAX};
use kedge_model::job::Job;
use kedge_model::tokens::NodeId;
use std::time::Duration;

/// Returns how long `node` leaves the job to nodes with an earlier turn.
pub(super) fn wait(job: &Job, node: NodeId, workers: impl Iterator<Item = NodeId>) -> Duration {
    let own = weight(job, node);
    let before = workers.filter(|other| weight(job, *other) > own).count();
    TURN * u32::try_from(before).unwrap_or(u32::MAX).min(TURNS_MAX)
}

/// Returns a node's weight for a job. The highest goes first, and the node ID breaks ties.
fn weight(job: &Job, node: NodeId) -> (u64, u64) {
    let key = job.id.0.rotate_left(32) ^ u64::from(job.attempts).rotate_left(56);
    (mix(key ^ mix(node.0)), node.0)
}

/// Mixes the bits of a number (the SplitMix64 finalizer).
const fn mix(mut x: u64) -> u64 {
    x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_model::job::{JobState, Priority, Task};
    use kedge_model::tokens::{Epoch, JobId};

    fn job(id: u64, attempts: u32) -> Job {
        Job {
            id: JobId(id),
            account: "admin".into(),
            task: Task::SyncFeeds { force: false },
            state: JobState::Ready,
            priority: Priority::Interactive,
            attempts,
            epoch: Epoch(0),
            not_before: Timestamp(0),
            lease: None,
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
            failure: None,
        }
    }

    fn first(job: &Job, nodes: &[NodeId]) -> NodeId {
        let mut waits: Vec<(Duration, NodeId)> =
            nodes.iter().map(|node| (wait(job, *node, nodes.iter().copied()), *node)).collect();
        waits.sort();
        let turns: Vec<Duration> = waits.iter().map(|(wait, _)| *wait).collect();
        assert_eq!(turns, [Duration::ZERO, TURN, TURN * 2], "everybody has a turn of its own");
        waits[0].1
    }

    #[test]
    fn the_first_turn_goes_round() {
        let nodes = [1, 17, 23].map(NodeId);
        let mut firsts = [0_u32; 3];
        for id in 0..300 {
            let node = first(&job(id << 12 | 1, 0), &nodes);
            firsts[nodes.iter().position(|known| *known == node).unwrap()] += 1;
        }
        assert!(firsts.iter().all(|count| (70..=130).contains(count)), "{firsts:?}");
    }

    #[test]
    fn another_try_may_begin_elsewhere() {
        let nodes = [1, 17, 23].map(NodeId);
        let moved =
            (0..100).filter(|id| first(&job(*id, 0), &nodes) != first(&job(*id, 1), &nodes));
        assert!(moved.count() > 40);
    }

    #[test]
    fn a_single_node_does_not_wait_and_waits_are_bounded() {
        assert_eq!(wait(&job(1, 0), NodeId(1), [NodeId(1)].into_iter()), Duration::ZERO);
        let many = (1..=64).map(NodeId);
        let longest = (1..=64).map(|n| wait(&job(1, 0), NodeId(n), many.clone())).max();
        assert_eq!(longest, Some(TURN * TURNS_MAX));
    }
}
