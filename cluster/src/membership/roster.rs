//! This node's view of its peers: their rows and their last pulses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kedge_model::cluster::{Node, NodeRole, NodeState};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::Pulse;
use parking_lot::RwLock;
use tokio::time::Instant;

/// A node with a pulse this recent is reachable.
pub(crate) const FRESH: Duration = Duration::from_secs(4);

/// After this long without a pulse, a process is considered gone and another may use its node ID.
/// Pulses arrive every second.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(2_500);
/// The run ID that announces a clean stop.
pub(crate) const STOPPED: [u8; 16] = [0; 16];
/// Peers report a killed process as a duplicate for [`DUPLICATE_WINDOW`], or slightly longer if a
/// pulse was in flight. If peers reject this node for longer than this time, a duplicate process is
/// still running.
const DUPLICATE_CERTAIN: Duration = Duration::from_millis(4_000);

#[derive(Debug, Clone)]
pub(crate) struct LastPulse {
    pub(crate) pulse: Pulse,
    pub(crate) at: Instant,
    /// The sender's clock minus the local clock.
    pub(crate) ahead_ms: i64,
}

impl LastPulse {
    pub(crate) fn is_fresh(&self) -> bool {
        self.at.elapsed() < FRESH
    }
}

/// The node rows as of `applied_index`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rows {
    pub(crate) applied_index: u64,
    /// All nodes ever admitted.
    pub(crate) nodes: BTreeMap<NodeId, Node>,
}

#[derive(Debug)]
pub(crate) struct Roster {
    own: NodeId,
    rows: RwLock<Arc<Rows>>,
    pulses: RwLock<BTreeMap<NodeId, LastPulse>>,
    // Peers that report another process with this node's ID, and since when.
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

    pub(crate) fn set_rows(&self, rows: Rows) {
        let mut pulses = self.pulses.write();
        pulses.retain(|node, _| {
            rows.nodes.get(node).is_none_or(|node| node.state != NodeState::Removed)
        });
        drop(pulses);
        *self.rows.write() = Arc::new(rows);
    }

    pub(crate) fn rows(&self) -> Arc<Rows> {
        Arc::clone(&self.rows.read())
    }

    /// Returns true if a node with a valid certificate is a member.
    ///
    /// A lagging node must not reject nodes whose admission it has not applied yet. A node ID is
    /// the log index of the node's admission, so this node cannot yet have a row for an ID beyond
    /// its applied index.
    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        let rows = self.rows();
        match rows.nodes.get(&node) {
            Some(known) => known.state != NodeState::Removed,
            None => rows.nodes.is_empty() || node.0 > rows.applied_index,
        }
    }

    /// Records a pulse. `ahead_ms` is the sender's clock minus the local clock.
    pub(crate) fn record(&self, from: NodeId, pulse: Pulse, ahead_ms: i64) {
        if from == self.own {
            return;
        }
        let mut pulses = self.pulses.write();
        pulses.insert(from, LastPulse { pulse, at: Instant::now(), ahead_ms });
    }

    /// Records a node's clean stop, so that its next process is not treated as a duplicate.
    pub(crate) fn record_stop(&self, node: NodeId) {
        let mut pulses = self.pulses.write();
        if let Some(last) = pulses.get_mut(&node) {
            last.pulse.run = STOPPED;
        }
    }

    /// Returns true if a process other than `run` recently sent a pulse with this node ID, as when
    /// a copy of a data directory runs alongside the original.
    pub(crate) fn is_duplicate(&self, node: NodeId, run: &[u8; 16]) -> bool {
        let pulses = self.pulses.read();
        pulses.get(&node).is_some_and(|last| {
            ![*run, STOPPED].contains(&last.pulse.run) && last.at.elapsed() < DUPLICATE_WINDOW
        })
    }

    /// Records whether a peer reports another process with this node's ID. Returns true if the
    /// reports have lasted longer than a restart can explain.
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

    /// Returns true if a peer reported this node's removal.
    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    pub(crate) fn last_pulse(&self, node: NodeId) -> Option<LastPulse> {
        self.pulses.read().get(&node).cloned()
    }

    pub(crate) fn last_pulses(&self) -> BTreeMap<NodeId, LastPulse> {
        self.pulses.read().clone()
    }

    /// Returns how far a node's clock is ahead of the local clock; 0 for this node and for nodes
    /// without a recent pulse.
    pub(crate) fn ahead_ms(&self, node: NodeId) -> i64 {
        if node == self.own {
            return 0;
        }
        let pulses = self.pulses.read();
        pulses.get(&node).filter(|last| last.is_fresh()).map_or(0, |last| last.ahead_ms)
    }

    /// Returns the members that store blobs: all except workers.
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
    fn removed_and_unknown_nodes_are_not_members() {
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
    async fn a_restart_is_not_a_duplicate() {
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
    async fn an_unreachable_peer_has_no_clock_offset() {
        let roster = roster();
        roster.record(NodeId(9), Pulse::default(), 3_600_000);
        assert_eq!(roster.ahead_ms(NodeId(9)), 3_600_000);
        tokio::time::advance(FRESH).await;
        assert_eq!(roster.ahead_ms(NodeId(9)), 0);
        assert_eq!(roster.ahead_ms(NodeId(1)), 0);
    }
}
