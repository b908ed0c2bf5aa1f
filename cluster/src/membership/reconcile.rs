//! Changes the Raft membership to match the rows. Runs on every node, but acts only on the leader.
//!
//! It takes one small step at a time and then re-evaluates, so after a leader change the next
//! leader simply continues.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kedge_model::cluster::{Node, NodeRole, NodeState};
use kedge_model::command::Command;
use kedge_model::event::Event;
use kedge_model::tokens::{Caller, NodeId};
use tokio::sync::broadcast::error::RecvError;

use super::roster::Rows;
use crate::consensus::{EngineError, Members};
use crate::inner::Inner;
use crate::limits::PROPOSALS_IN_FLIGHT_MAX;

/// Interval between checks when no event triggers one.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum lag at which a learner is promoted. With a larger lag, the new voter would delay commits
/// until it catches up. Under load, even a healthy follower lags by the number of pending
/// proposals.
const CAUGHT_UP_ENTRIES: u64 = 2 * PROPOSALS_IN_FLIGHT_MAX as u64;
/// A change that takes longer than this has no quorum. The next check retries the change.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    /// Complete a change that an earlier leader started.
    FinishChange,
    /// Transfer leadership, because this node is draining or about to be demoted.
    HandOverLeadership {
        to: NodeId,
    },
    AddLearner {
        node: NodeId,
        address: String,
    },
    ChangeVoters {
        add: BTreeSet<NodeId>,
        remove: BTreeSet<NodeId>,
    },
    /// Remove learners that are no longer members.
    RemoveLearners(BTreeSet<NodeId>),
    /// Mark a replaced node as removed.
    Retire(NodeId),
}

/// The inputs of the leader's decision.
struct View<'a> {
    own: NodeId,
    rows: &'a Rows,
    members: &'a Members,
    last_index: u64,
    matched: &'a dyn Fn(NodeId) -> Option<u64>,
    is_reachable: &'a dyn Fn(NodeId) -> bool,
}

impl View<'_> {
    fn wanted(&self) -> impl Iterator<Item = &Node> {
        self.rows.nodes.values().filter(|node| node.state != NodeState::Removed)
    }

    fn is_caught_up(&self, node: NodeId) -> bool {
        let matched = (self.matched)(node);
        matched.is_some_and(|matched| matched + CAUGHT_UP_ENTRIES >= self.last_index)
    }

    fn row(&self, node: NodeId) -> Option<&Node> {
        self.rows.nodes.get(&node)
    }

    fn next(&self) -> Option<Step> {
        // Leave a cluster without rows unchanged (a simulation, or no CA yet).
        if self.rows.nodes.is_empty() {
            return None;
        }
        if self.members.is_changing {
            return Some(Step::FinishChange);
        }
        self.hand_over_leadership()
            .or_else(|| self.lose_votes())
            .or_else(|| self.drop_learners())
            // Must precede promotion: a replaced node must not become a voter again.
            .or_else(|| self.retire())
            .or_else(|| self.add_learner())
            .or_else(|| self.give_votes())
    }

    fn keeps_vote(&self, node: NodeId) -> bool {
        self.row(node)
            .is_some_and(|row| row.state != NodeState::Removed && row.role == NodeRole::Voter)
    }

    fn hand_over_leadership(&self) -> Option<Step> {
        let is_replaced = self
            .wanted()
            .any(|node| node.replaces == Some(self.own) && self.members.voters.contains(&node.id));
        let may_lead = self.keeps_vote(self.own)
            && !is_replaced
            && self.row(self.own).is_some_and(|row| row.state == NodeState::Active);
        if may_lead {
            return None;
        }
        let fit = |node: &&NodeId| {
            **node != self.own
                && self.keeps_vote(**node)
                && self.row(**node).is_some_and(|row| row.state == NodeState::Active)
                && (self.is_reachable)(**node)
                && self.is_caught_up(**node)
        };
        // The most up-to-date voter takes over fastest.
        let to = self.members.voters.iter().filter(fit).max_by_key(|node| (self.matched)(**node));
        to.map(|to| Step::HandOverLeadership { to: *to })
    }

    fn lose_votes(&self) -> Option<Step> {
        let remove: BTreeSet<NodeId> =
            self.members.voters.iter().copied().filter(|node| !self.keeps_vote(*node)).collect();
        // Never demote the last voter. The leader is demoted only after it has stepped down.
        let is_safe = remove.len() < self.members.voters.len() && !remove.contains(&self.own);
        (!remove.is_empty() && is_safe).then(|| Step::ChangeVoters { add: BTreeSet::new(), remove })
    }

    fn drop_learners(&self) -> Option<Step> {
        let unwanted =
            |node: &NodeId| self.row(*node).is_none_or(|row| row.state == NodeState::Removed);
        let drop: BTreeSet<NodeId> =
            self.members.learners.iter().copied().filter(unwanted).collect();
        (!drop.is_empty()).then_some(Step::RemoveLearners(drop))
    }

    fn add_learner(&self) -> Option<Step> {
        let is_new = |node: &&Node| {
            let known =
                self.members.voters.contains(&node.id) || self.members.learners.contains(&node.id);
            // A node without a pulse may have used its token and never started.
            !known && (self.is_reachable)(node.id)
        };
        let node = self.wanted().find(is_new)?;
        Some(Step::AddLearner { node: node.id, address: node.address.clone() })
    }

    fn give_votes(&self) -> Option<Step> {
        let is_ready = |node: &&Node| {
            node.role == NodeRole::Voter
                && self.members.learners.contains(&node.id)
                && (self.is_reachable)(node.id)
                && self.is_caught_up(node.id)
        };
        let node = self.wanted().find(is_ready)?;
        let replaced =
            node.replaces.filter(|old| self.members.voters.contains(old) && *old != self.own);
        Some(Step::ChangeVoters {
            add: BTreeSet::from([node.id]),
            remove: replaced.into_iter().collect(),
        })
    }

    fn retire(&self) -> Option<Step> {
        let has_taken_over = |node: &&Node| match node.role {
            NodeRole::Voter => self.members.voters.contains(&node.id),
            NodeRole::Learner | NodeRole::Worker => {
                self.is_caught_up(node.id)
                    && node.replaces.is_some_and(|old| !self.members.voters.contains(&old))
            }
        };
        let mut replaced = self.wanted().filter(has_taken_over).filter_map(|node| node.replaces);
        let old = replaced
            .find(|old| self.row(*old).is_some_and(|row| row.state != NodeState::Removed))?;
        Some(Step::Retire(old))
    }
}

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut stop = inner.lifecycle.stopped();
    let mut events = inner.events.subscribe();
    loop {
        tokio::select! {
            biased;
            () = stop.requested() => return,
            event = events.recv() => match event {
                Ok(Event::ClusterChanged) | Err(RecvError::Lagged(_)) => inner.refresh_roster(),
                Ok(_) => continue,
                Err(RecvError::Closed) => return,
            },
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
        // The Raft membership changes without a state event.
        inner.refresh_blob_members();
        while inner.is_leader() && !stop.is_requested() {
            let Some(step) = decide(&inner) else { break };
            tracing::info!(?step, "changing membership");
            let done = tokio::select! {
                biased;
                () = stop.requested() => return,
                done = tokio::time::timeout(STEP_TIMEOUT, carry_out(&inner, step)) => done,
            };
            let trouble = match done {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some("not committed in time".to_owned()),
            };
            if let Some(reason) = trouble {
                tracing::warn!(reason, "membership change failed, retrying");
                break;
            }
            inner.refresh_roster();
        }
    }
}

fn decide(inner: &Inner) -> Option<Step> {
    let (rows, members) = (inner.roster.rows(), inner.consensus.members());
    let matched = inner.consensus.matched();
    let view = View {
        own: inner.identity.node,
        rows: &rows,
        members: &members,
        last_index: inner.consensus.status().last_index.unwrap_or(0),
        matched: &|node| matched.get(&node).copied(),
        is_reachable: &|node| inner.roster.last_pulse(node).is_some_and(|last| last.is_fresh()),
    };
    view.next()
}

async fn carry_out(inner: &Arc<Inner>, step: Step) -> Result<(), EngineError> {
    match step {
        Step::HandOverLeadership { to } => {
            inner.consensus.transfer_leadership(to).await?;
            let own = inner.identity.node;
            let gone =
                inner.consensus.wait(|status| status.leader.is_some_and(|leader| leader != own));
            // If the transfer fails, the next check retries it.
            let _ = tokio::time::timeout(Duration::from_secs(2), gone).await;
            Ok(())
        }
        Step::FinishChange => inner.consensus.finish_change().await,
        Step::AddLearner { node, address } => inner.consensus.add_learner(node, &address).await,
        Step::ChangeVoters { add, remove } => inner.consensus.change_voters(&add, &remove).await,
        Step::RemoveLearners(nodes) => inner.consensus.remove_learners(&nodes).await,
        Step::Retire(old) => {
            let command = Command::RemoveNode { node: old, force: true };
            let caller = Caller::Node(inner.identity.node);
            let done = inner.propose(caller, command).await;
            done.map(drop).map_err(|error| EngineError::Refused(error.to_string()))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn node(id: u64, role: NodeRole, state: NodeState, replaces: Option<u64>) -> Node {
        Node {
            id: NodeId(id),
            name: format!("node-{id}"),
            address: format!("h:{id}"),
            role,
            state,
            public_key: [0; 32],
            level: 2,
            version: String::new(),
            replaces: replaces.map(NodeId),
            added_at: Default::default(),
            removed_at: None,
        }
    }

    fn active(id: u64) -> Node {
        node(id, NodeRole::Voter, NodeState::Active, None)
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    struct Case {
        rows: Vec<Node>,
        voters: Vec<u64>,
        learners: Vec<u64>,
        silent: Vec<u64>,
        behind: Vec<u64>,
        is_changing: bool,
    }

    impl Case {
        fn new(rows: Vec<Node>, voters: &[u64], learners: &[u64]) -> Self {
            let (voters, learners) = (voters.to_vec(), learners.to_vec());
            Self {
                rows,
                voters,
                learners,
                silent: Vec::new(),
                behind: Vec::new(),
                is_changing: false,
            }
        }

        fn next(&self) -> Option<Step> {
            let nodes: BTreeMap<_, _> =
                self.rows.iter().map(|node| (node.id, node.clone())).collect();
            let rows = Rows { applied_index: 1_000, nodes };
            let members = Members {
                voters: ids(&self.voters),
                learners: ids(&self.learners),
                is_changing: self.is_changing,
            };
            let view = View {
                own: NodeId(1),
                rows: &rows,
                members: &members,
                last_index: 1_000,
                matched: &|node| match self.behind.contains(&node.0) {
                    true => None,
                    false => Some(990),
                },
                is_reachable: &|node| !self.silent.contains(&node.0),
            };
            view.next()
        }
    }

    #[test]
    fn a_cluster_that_matches_the_rows_is_unchanged() {
        assert_eq!(Case::new(vec![active(1), active(2), active(3)], &[1, 2, 3], &[]).next(), None);
        assert_eq!(Case::new(Vec::new(), &[1, 2, 3], &[]).next(), None);
    }

    #[test]
    fn a_new_node_follows_first_and_votes_when_it_has_caught_up() {
        let rows = vec![active(1), active(7)];
        let mut case = Case::new(rows.clone(), &[1], &[]);
        let learner = Step::AddLearner { node: NodeId(7), address: "h:7".into() };
        assert_eq!(case.next(), Some(learner));
        case.silent = vec![7];
        assert_eq!(case.next(), None, "whoever never came up is not waited for");
        let mut case = Case::new(rows, &[1], &[7]);
        case.behind = vec![7];
        assert_eq!(case.next(), None);
        case.behind.clear();
        let vote = Step::ChangeVoters { add: ids(&[7]), remove: ids(&[]) };
        assert_eq!(case.next(), Some(vote));
    }

    #[test]
    fn a_change_of_a_leader_that_died_is_ended_first() {
        let mut case = Case::new(vec![active(1), active(2), active(3)], &[1, 2, 3], &[]);
        case.is_changing = true;
        assert_eq!(case.next(), Some(Step::FinishChange));
    }

    #[test]
    fn workers_never_vote() {
        let worker = node(7, NodeRole::Worker, NodeState::Active, None);
        assert_eq!(Case::new(vec![active(1), worker], &[1], &[7]).next(), None);
    }

    #[test]
    fn a_replacement_takes_the_vote_in_one_step() {
        let replacement = node(9, NodeRole::Voter, NodeState::Active, Some(3));
        let rows = vec![active(1), active(2), active(3), replacement];
        let step = Case::new(rows.clone(), &[1, 2, 3], &[9]).next();
        assert_eq!(step, Some(Step::ChangeVoters { add: ids(&[9]), remove: ids(&[3]) }));
        let step = Case::new(rows, &[1, 2, 9], &[3]).next();
        assert_eq!(step, Some(Step::Retire(NodeId(3))));
    }

    #[test]
    fn a_worker_that_lost_its_log_is_retired_once_its_successor_follows() {
        let worker = |id, state, replaces| node(id, NodeRole::Worker, state, replaces);
        let (old, new) =
            (worker(3, NodeState::Draining, None), worker(9, NodeState::Active, Some(3)));
        let mut case = Case::new(vec![active(1), old, new], &[1], &[3, 9]);
        assert_eq!(case.next(), Some(Step::Retire(NodeId(3))));
        case.behind = vec![9];
        assert_eq!(case.next(), None);
    }

    #[test]
    fn a_removed_node_loses_its_vote_and_then_its_place() {
        let gone = node(3, NodeRole::Voter, NodeState::Removed, None);
        let rows = vec![active(1), active(2), gone];
        let step = Case::new(rows.clone(), &[1, 2, 3], &[]).next();
        assert_eq!(step, Some(Step::ChangeVoters { add: ids(&[]), remove: ids(&[3]) }));
        let step = Case::new(rows, &[1, 2], &[3]).next();
        assert_eq!(step, Some(Step::RemoveLearners(ids(&[3]))));
    }

    #[test]
    fn a_draining_or_removed_leader_hands_over_first() {
        for state in [NodeState::Draining, NodeState::Removed] {
            let own = node(1, NodeRole::Voter, state, None);
            let mut case = Case::new(vec![own, active(2), active(3)], &[1, 2, 3], &[]);
            case.silent = vec![2];
            assert_eq!(case.next(), Some(Step::HandOverLeadership { to: NodeId(3) }));
            case.silent = vec![2, 3];
            // With no successor, the node remains the leader and a voter.
            assert_eq!(case.next(), None);
        }
    }
}
