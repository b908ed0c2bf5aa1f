//! Reads and changes the Raft membership.

use std::collections::{BTreeMap, BTreeSet};

use kedge_model::tokens::NodeId;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};

use super::{Consensus, EngineError, PeerAddress, TypeConfig, leader_of};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Members {
    /// The voters. During a membership change, this is the union of the old and new voters.
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
    /// True during joint consensus.
    pub(crate) is_changing: bool,
}

impl Members {
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

type Changed<T> = Result<T, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>;

impl Consensus {
    /// Returns the membership known to this node.
    pub(crate) fn members(&self) -> Members {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        Members {
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.non_write_voter_ids().map(NodeId).collect(),
            is_changing: membership.get_joint_config().len() > 1,
        }
    }

    /// Returns the nodes that are voters regardless of which node fails next. Until a membership
    /// change is complete and committed, an election also needs a majority of the old voters. A
    /// node that is being promoted therefore does not count yet.
    pub(crate) fn settled_voters(&self) -> BTreeSet<NodeId> {
        let (_, applied) = self.store.applied();
        let settled = in_every(applied.membership().get_joint_config());
        // A node without state has not applied any change.
        if settled.is_empty() { self.members().voters } else { settled }
    }

    /// Whether the other voters can elect a leader without this node.
    pub(crate) fn is_replaceable(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        can_elect_without(
            metrics.membership_config.membership().get_joint_config(),
            *self.raft.node_id(),
        )
    }

    /// Returns the matched log index of each follower that was reached. Empty unless this node is
    /// the leader.
    pub(crate) fn matched(&self) -> BTreeMap<NodeId, u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replication = metrics.replication.iter().flatten();
        // A follower that was never reached has no matched index, which differs from index 0.
        replication
            .filter_map(|(node, matched)| Some((NodeId(*node), matched.as_ref()?.index)))
            .collect()
    }

    pub(crate) async fn add_learner(&self, node: NodeId, address: &str) -> Result<(), EngineError> {
        let peer = PeerAddress { address: address.to_owned() };
        answer(self.raft.add_learner(node.0, peer, false).await)
    }

    /// Promotes learners and demotes voters in one change. Demoted voters remain learners.
    pub(crate) async fn change_voters(
        &self,
        add: &BTreeSet<NodeId>,
        remove: &BTreeSet<NodeId>,
    ) -> Result<(), EngineError> {
        let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect();
        let mut changes = Vec::new();
        if !add.is_empty() {
            changes.push(ChangeMembers::AddVoterIds(ids(add)));
        }
        if !remove.is_empty() {
            changes.push(ChangeMembers::RemoveVoters(ids(remove)));
        }
        answer(self.raft.change_membership(ChangeMembers::Batch(changes), true).await)
    }

    /// Completes a membership change that a previous leader left unfinished.
    pub(crate) async fn finish_change(&self) -> Result<(), EngineError> {
        let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
        answer(self.raft.change_membership(nothing, true).await)
    }

    pub(crate) async fn remove_learners(
        &self,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<(), EngineError> {
        let ids = nodes.iter().map(|node| node.0).collect();
        answer(self.raft.change_membership(ChangeMembers::RemoveNodes(ids), true).await)
    }

    /// Requests a leadership transfer to a voter. The transfer is asynchronous and may not happen.
    pub(crate) async fn transfer_leadership(&self, to: NodeId) -> Result<(), EngineError> {
        Ok(self.raft.trigger().transfer_leader(to.0).await?)
    }
}

/// Returns the intersection of the sets.
fn in_every(sets: &[BTreeSet<u64>]) -> BTreeSet<NodeId> {
    let Some((first, rest)) = sets.split_first() else { return BTreeSet::new() };
    let is_in_rest = |node: &&u64| rest.iter().all(|set| set.contains(node));
    first.iter().filter(is_in_rest).copied().map(NodeId).collect()
}

/// Returns true if every set has a majority without `node`.
fn can_elect_without(sets: &[BTreeSet<u64>], node: u64) -> bool {
    let has_majority = |voters: &BTreeSet<u64>| {
        voters.iter().filter(|voter| **voter != node).count() > voters.len() / 2
    };
    !sets.is_empty() && sets.iter().all(has_majority)
}

fn answer<T>(changed: Changed<T>) -> Result<(), EngineError> {
    match changed {
        Ok(_) => Ok(()),
        Err(RaftError::Fatal(fatal)) => Err(fatal.into()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
            Err(EngineError::NotLeader { leader: leader_of(&forward) })
        }
        Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(forward))) => {
            Err(EngineError::Unknown { leader: leader_of(&forward) })
        }
        Err(RaftError::APIError(
            error @ (ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_)),
        )) => Err(EngineError::Refused(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sets(sets: &[&[u64]]) -> Vec<BTreeSet<u64>> {
        sets.iter().map(|set| set.iter().copied().collect()).collect()
    }

    #[test]
    fn one_of_two_voters_cannot_elect_a_leader() {
        for (config, expected) in [
            (&[&[1, 2, 3][..]][..], true),
            (&[&[1, 2]], false),
            (&[&[1]], false),
            (&[&[1, 2], &[1, 2, 3]], false),
            (&[&[2, 3]], true),
            (&[], false),
        ] {
            assert_eq!(can_elect_without(&sets(config), 1), expected, "{config:?}");
        }
    }

    #[test]
    fn a_pending_promotion_does_not_count() {
        let settled = |config: &[&[u64]]| {
            in_every(&sets(config)).into_iter().map(|node| node.0).collect::<Vec<_>>()
        };
        assert_eq!(settled(&[&[1, 2], &[1, 2, 3]]), [1, 2]);
        assert_eq!(settled(&[&[1, 2, 3], &[1, 2, 4]]), [1, 2]);
        assert_eq!(settled(&[&[1, 2, 3]]), [1, 2, 3]);
        assert!(settled(&[]).is_empty());
    }
}
