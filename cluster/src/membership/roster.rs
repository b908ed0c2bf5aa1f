//! What this node knows of the others: the rows that admit them, and the last pulse of each.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kedge_model::cluster::{Node, NodeRole, NodeState};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::Pulse;
use parking_lot::RwLock;
use tokio::time::Instant;

/// A node that was heard from within this time is there.
pub(crate) const FRESH: Duration = Duration::from_secs(4);

/// A process that was not heard from for this long is gone, and another one may run under its
/// number. Pulses come every second.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(2_500);
/// The run of a node that has stopped in order.
pub(crate) const STOPPED: [u8; 16] = [0; 16];
/// A process that was killed is heard of for [`DUPLICATE_WINDOW`], and a pulse of its that was under way for a
/// little longer. Who is refused for longer has a twin that lives.
const DUPLICATE_CERTAIN: Duration = Duration::from_millis(4_000);

/// The last pulse of a node.
#[derive(Debug, Clone)]
pub(crate) struct LastPulse {
    /// What it told.
    pub(crate) pulse: Pulse,
    /// When it came.
    pub(crate) at: Instant,
    /// How far its clock is ahead of ours, in milliseconds.
    pub(crate) ahead_ms: i64,
}

impl LastPulse {
    /// Whether it is recent.
    pub(crate) fn is_fresh(&self) -> bool {
        self.at.elapsed() < FRESH
    }
}

/// The rows of nodes as they were at some index.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rows {
    /// Up to where the state was.
    pub(crate) applied_index: u64,
    /// All nodes ever admitted.
    pub(crate) nodes: BTreeMap<NodeId, Node>,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Roster {
    own: NodeId,
    rows: RwLock<Arc<Rows>>,
    pulses: RwLock<BTreeMap<NodeId, LastPulse>>,
    // Peers that hear another process under our number, and since when.
    duplicates: RwLock<BTreeMap<NodeId, Instant>>,
    is_removed: AtomicBool,
}

impl Roster {
    pub(crate) fn new(own: NodeId) -> Self {
        Self {
            own,
            rows: RwLock::default(),
            pulses: RwLock::default(),
            duplicates: RwLock::default(),
            is_removed: AtomicBool::new(false),
        }
    }

    /// Takes newer rows.
    pub(crate) fn set_rows(&self, rows: Rows) {
        let mut pulses = self.pulses.write();
        pulses.retain(|node, _| {
            rows.nodes.get(node).is_none_or(|node| node.state != NodeState::Removed)
        });
        drop(pulses);
        *self.rows.write() = Arc::new(rows);
    }

    /// The rows.
    pub(crate) fn rows(&self) -> Arc<Rows> {
        Arc::clone(&self.rows.read())
    }

    /// Whether a node with a good certificate may speak here.
    ///
    /// A node that lags must not refuse those who were admitted since: numbers are the log indexes
    /// of admissions, so a number beyond the state is one that it cannot know yet.
    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        let rows = self.rows();
        match rows.nodes.get(&node) {
            Some(known) => known.state != NodeState::Removed,
            None => rows.nodes.is_empty() || node.0 > rows.applied_index,
        }
    }

    /// Notes a pulse. `ahead_ms` is how far the sender's clock is ahead of ours.
    pub(crate) fn record(&self, from: NodeId, pulse: Pulse, ahead_ms: i64) {
        if from == self.own {
            return;
        }
        let mut pulses = self.pulses.write();
        pulses.insert(from, LastPulse { pulse, at: Instant::now(), ahead_ms });
    }

    /// A node said that it has stopped: the next process under its number is no twin.
    pub(crate) fn record_stop(&self, node: NodeId) {
        let mut pulses = self.pulses.write();
        if let Some(last) = pulses.get_mut(&node) {
            last.pulse.run = STOPPED;
        }
    }

    /// Whether another process than `run` was heard from a moment ago under this number: a copied
    /// data folder that was started beside the one it was copied from.
    pub(crate) fn is_duplicate(&self, node: NodeId, run: &[u8; 16]) -> bool {
        let pulses = self.pulses.read();
        pulses.get(&node).is_some_and(|last| {
            ![*run, STOPPED].contains(&last.pulse.run) && last.at.elapsed() < DUPLICATE_WINDOW
        })
    }

    /// A peer said whether it hears another process under our number; answers whether that has
    /// been so for longer than the process that was there before a restart can explain.
    pub(crate) fn note_duplicate(&self, peer: NodeId, is_duplicate: bool) -> bool {
        let mut duplicates = self.duplicates.write();
        if !is_duplicate {
            duplicates.remove(&peer);
            return false;
        }
        duplicates.entry(peer).or_insert_with(Instant::now).elapsed() >= DUPLICATE_CERTAIN
    }

    /// Records that a peer reported this node's removal. Returns true if it was already known.
    pub(crate) fn note_removed(&self) -> bool {
        self.is_removed.swap(true, Ordering::Relaxed)
    }

    /// The last pulse of a node.
    pub(crate) fn last_pulse(&self, node: NodeId) -> Option<LastPulse> {
        self.pulses.read().get(&node).cloned()
    }

    /// The last pulses of all nodes.
    pub(crate) fn last_pulses(&self) -> BTreeMap<NodeId, LastPulse> {
        self.pulses.read().clone()
    }

    /// How far a node's clock is ahead of ours, in milliseconds; 0 for ourselves and for nodes
    /// that were not heard from lately.
    pub(crate) fn ahead_ms(&self, node: NodeId) -> i64 {
        if node == self.own {
            return 0;
        }
        let pulses = self.pulses.read();
        pulses.get(&node).filter(|last| last.is_fresh()).map_or(0, |last| last.ahead_ms)
    }

    /// Nodes that take part and keep blobs: everybody but the workers.
    pub(crate) fn keepers(&self) -> Vec<NodeId> {
        let rows = self.rows();
        let keeps =
            |node: &&Node| node.state != NodeState::Removed && node.role != NodeRole::Worker;
        rows.nodes.values().filter(keeps).map(|node| node.id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, state: NodeState, role: NodeRole) -> (NodeId, Node) {
        let node = Node {
            id: NodeId(id),
            name: format!("node-{id}"),
            address: String::new(),
            role,
            state,
            public_key: [0; 32],
            level: 2,
            version: String::new(),
            replaces: None,
            added_at: Default::default(),
            removed_at: None,
        };
        (NodeId(id), node)
    }

    fn roster() -> Roster {
        let roster = Roster::new(NodeId(1));
        let nodes = BTreeMap::from([
            node(1, NodeState::Active, NodeRole::Voter),
            node(5, NodeState::Removed, NodeRole::Voter),
            node(9, NodeState::Draining, NodeRole::Worker),
        ]);
        roster.set_rows(Rows { applied_index: 20, nodes });
        roster
    }

    #[test]
    fn removed_and_invented_nodes_are_strangers() {
        let roster = roster();
        for (id, expected) in [(1, true), (5, false), (9, true), (10, false), (21, true)] {
            assert_eq!(roster.is_member(NodeId(id)), expected, "node {id}");
        }
        assert!(Roster::new(NodeId(3)).is_member(NodeId(1)), "an empty node learns from any peer");
        assert_eq!(roster.keepers(), [NodeId(1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_process_under_one_number_waits_for_the_end_of_the_first() {
        let roster = roster();
        let pulse = |run| Pulse { run: [run; 16], ..Pulse::default() };
        assert!(!roster.is_duplicate(NodeId(9), &[1; 16]));
        roster.record(NodeId(9), pulse(1), 0);
        assert!(!roster.is_duplicate(NodeId(9), &[1; 16]));
        assert!(roster.is_duplicate(NodeId(9), &[2; 16]));
        tokio::time::advance(DUPLICATE_WINDOW).await;
        assert!(!roster.is_duplicate(NodeId(9), &[2; 16]));
        roster.record(NodeId(9), pulse(1), 0);
        roster.record_stop(NodeId(9));
        assert!(!roster.is_duplicate(NodeId(9), &[2; 16]), "the first has stopped in order");
    }

    #[tokio::test(start_paused = true)]
    async fn a_restart_is_no_twin() {
        let (roster, peer) = (roster(), NodeId(9));
        assert!(!roster.note_duplicate(peer, true));
        tokio::time::advance(DUPLICATE_WINDOW).await;
        assert!(!roster.note_duplicate(peer, true));
        assert!(!roster.note_duplicate(peer, false), "the process before is forgotten");
        assert!(!roster.note_duplicate(peer, true));
        tokio::time::advance(DUPLICATE_CERTAIN).await;
        assert!(roster.note_duplicate(peer, true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_peer_gives_no_time() {
        let roster = roster();
        roster.record(NodeId(9), Pulse::default(), 3_600_000);
        assert_eq!(roster.ahead_ms(NodeId(9)), 3_600_000);
        tokio::time::advance(FRESH).await;
        assert_eq!(roster.ahead_ms(NodeId(9)), 0);
        assert_eq!(roster.ahead_ms(NodeId(1)), 0);
    }
}
