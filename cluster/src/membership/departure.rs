//! Shrinks the cluster when an orchestrator stops several nodes at once.
//!
//! The caller selects the *departing* nodes by their peer address. They are removed one at a time, and each
//! first copies its blobs to the nodes that stay. A departing node that has already stopped is removed by
//! another node. No other node is ever removed.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kedge_model::cluster::{NodeRole, NodeState};
use kedge_model::command::Command;
use kedge_model::tokens::NodeId;
use thiserror::Error;
use tokio::time::Instant;

use crate::blobs::placement::quorum;
use crate::blobs::{HandoverError, References};
use crate::errors::{ProposeError, TransferError};
use crate::handle::Handle;
use crate::inner::Inner;

/// A departing node counts as stopped after this long without a pulse. Until then, it may still hand over
/// its blobs.
const STOPPED_AFTER: Duration = Duration::from_secs(10);

/// Returns true for the peer address of a departing node.
pub type IsDeparting<'a> = &'a (dyn Fn(&str) -> bool + Sync);

/// Why a node has not left yet. A later attempt may succeed.
#[derive(Debug, Error)]
pub enum DepartureError {
    #[error("a membership change is in progress")]
    Changing,
    #[error("{0} leaves first")]
    Behind(NodeId),
    #[error("too few of the remaining voters are reachable for a quorum")]
    QuorumAtRisk,
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error(transparent)]
    Handover(#[from] HandoverError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// In the order of removal. A stopped voter goes first, because it counts toward the quorum and never votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Contact {
    Stopped,
    Unreachable,
    Reachable,
}

#[derive(Debug)]
struct Member {
    id: NodeId,
    is_departing: bool,
    is_voter: bool,
    stores_blobs: bool,
    contact: Contact,
}

fn has_quorum<'a>(members: impl Iterator<Item = &'a Member>) -> bool {
    let voters: Vec<&Member> = members.filter(|member| member.is_voter).collect();
    let reachable = voters.iter().filter(|voter| voter.contact == Contact::Reachable);
    reachable.count() >= quorum(voters.len())
}

/// Returns the departing member to remove next, if there is one.
fn next_removal(members: &[Member]) -> Result<Option<&Member>, DepartureError> {
    let departing = members.iter().filter(|member| member.is_departing);
    let Some(next) = departing.min_by_key(|member| (member.contact, member.id)) else {
        return Ok(None);
    };

    let has_quorum_next = has_quorum(members.iter().filter(|member| member.id != next.id));
    let has_quorum_finally = has_quorum(members.iter().filter(|member| !member.is_departing));
    if has_quorum_next && has_quorum_finally {
        Ok(Some(next))
    } else {
        Err(DepartureError::QuorumAtRisk)
    }
}

impl Inner {
    /// Returns the members, and whether each responds now. A recent pulse is not enough, because a removal
    /// that counts on a node that has just stopped cannot commit, and blocks all writes.
    ///
    /// Fails until the Raft membership reflects the last removal.
    async fn survey(&self, is_departing: IsDeparting<'_>) -> Result<Vec<Member>, DepartureError> {
        let started = Instant::now();
        let pulse = self.own_pulse();
        join_all(self.peers().into_iter().map(|peer| self.exchange_pulse(peer, pulse.clone())))
            .await;

        let rows = self.roster.rows();
        let raft = self.consensus.members();
        if raft.is_changing || raft.voters.iter().any(|voter| !self.roster.is_member(*voter)) {
            return Err(DepartureError::Changing);
        }

        let present = rows.nodes.values().filter(|row| row.state != NodeState::Removed);
        let members = present.map(|row| Member {
            id: row.id,
            is_departing: is_departing(&row.address),
            is_voter: raft.voters.contains(&row.id),
            stores_blobs: row.role != NodeRole::Worker,
            contact: self.contact(row.id, started),
        });
        Ok(members.collect())
    }

    fn contact(&self, node: NodeId, since: Instant) -> Contact {
        let has_pulse = self.roster.last_pulse(node).is_some_and(|last| last.at >= since);

        if has_pulse || node == self.identity.node {
            Contact::Reachable
        } else if self.silence(node) < STOPPED_AFTER {
            Contact::Unreachable
        } else {
            Contact::Stopped
        }
    }

    async fn remove(&self, node: NodeId) -> Result<(), ProposeError> {
        // `force` permits a cluster of one voter.
        self.propose_own(Command::RemoveNode { node, force: true }).await?;
        self.refresh_roster();

        tracing::info!(node = node.0, "removed a node after scaling down");
        Ok(())
    }
}

impl Handle {
    /// Removes one departing node that has stopped without leaving. Returns true if there was one.
    pub async fn remove_stopped(
        &self,
        is_departing: IsDeparting<'_>,
    ) -> Result<bool, DepartureError> {
        let members = match self.inner().survey(is_departing).await {
            Err(DepartureError::Changing) => return Ok(false),
            members => members?,
        };

        let next = next_removal(&members)?.filter(|member| member.contact == Contact::Stopped);
        let Some(stopped) = next else { return Ok(false) };
        self.inner().remove(stopped.id).await?;
        Ok(true)
    }

    /// Takes the next step of this node's departure. Call it until it succeeds, which means that the node
    /// can stop. The node must no longer store new blobs.
    pub async fn leave(&self, is_departing: IsDeparting<'_>) -> Result<(), DepartureError> {
        let inner = self.inner();

        // The removal needs this node's vote until its peers report that it is no longer a member.
        if inner.roster.is_removed() {
            return Ok(());
        }

        let members = inner.survey(is_departing).await?;
        let next = next_removal(&members)?.ok_or(DepartureError::Changing)?;
        if next.contact == Contact::Stopped {
            inner.remove(next.id).await?;
            return Err(DepartureError::Changing);
        }

        let staying = || members.iter().filter(|member| !member.is_departing);
        let heirs: Vec<&Member> = staying()
            .filter(|member| member.stores_blobs && member.contact == Contact::Reachable)
            .collect();

        // A stopping node runs none of the leader's tasks.
        if inner.is_leader()
            && let Some(voter) = heirs.iter().find(|heir| heir.is_voter)
        {
            inner.transfer(Some(voter.id)).await?;
        }
        if next.id != inner.identity.node {
            return Err(DepartureError::Behind(next.id));
        }

        let references: Arc<dyn References> = Arc::new(self.clone());
        let heirs: Vec<NodeId> = heirs.iter().map(|heir| heir.id).collect();
        let copy_count = quorum(staying().filter(|member| member.is_voter).count());
        inner.peer_blobs.hand_over(&references, &heirs, copy_count).await?;

        // The handover can take minutes, in which another node may have failed.
        let members = inner.survey(is_departing).await?;
        if next_removal(&members)?.is_some_and(|member| member.id == next.id) {
            inner.remove(next.id).await?;
        }
        Err(DepartureError::Changing)
    }
}

#[cfg(test)]
mod tests {
    use super::Contact::{Reachable, Stopped, Unreachable};
    use super::*;

    /// The first `staying_count` voters stay. Returns the index of the next voter to remove.
    fn next(contacts: &[Contact], staying_count: u64) -> Result<Option<u64>, String> {
        let member = |(index, contact): (u64, &Contact)| Member {
            id: NodeId(index),
            is_departing: index >= staying_count,
            is_voter: true,
            stores_blobs: true,
            contact: *contact,
        };
        let members: Vec<Member> = (0..).zip(contacts).map(member).collect();

        let next = next_removal(&members).map_err(|error| error.to_string())?;
        Ok(next.map(|member| member.id.0))
    }

    #[test]
    fn a_stopped_node_that_stays_is_not_removed() {
        assert_eq!(next(&[Reachable, Stopped, Reachable], 3), Ok(None));
        assert_eq!(next(&[Reachable, Stopped, Reachable, Reachable, Reachable], 3), Ok(Some(3)));
    }

    #[test]
    fn a_silent_node_is_removed_before_the_nodes_whose_votes_are_needed() {
        assert_eq!(next(&[Reachable, Reachable, Stopped], 1), Ok(Some(2)));
        assert_eq!(next(&[Reachable, Reachable, Unreachable], 1), Ok(Some(2)));
    }

    #[test]
    fn no_node_is_removed_if_the_remaining_voters_have_no_quorum() {
        let at_risk = Err(DepartureError::QuorumAtRisk.to_string());

        assert_eq!(next(&[Stopped, Reachable, Reachable], 1), at_risk);
        assert_eq!(next(&[Stopped, Reachable, Reachable, Reachable, Reachable], 1), at_risk);
        assert_eq!(next(&[Reachable; 3], 0), at_risk);
    }
}
