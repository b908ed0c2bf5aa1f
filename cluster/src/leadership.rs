//! Leader lookup and leadership transfer.

use std::time::Duration;

use kedge_model::cluster::NodeState;
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Lane, PeerError, Refusal, Request};

use crate::errors::TransferError;
use crate::holds::Hold;
use crate::inner::Inner;
use crate::membership::roster::LastPulse;

/// Timeout for a planned transfer, which takes about 30 ms in measurements.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

impl Inner {
    /// Returns the leader known to this node.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let known = self.consensus.leader();
        if known != Some(self.identity.node) || !self.holds.has(Hold::Silent) {
            return known;
        }
        // The local engine is blocked on the disk, so take the new leader from the peers' pulses.
        let last = self.roster.last_pulses().into_values().filter(LastPulse::is_fresh);
        let reported = last.map(|last| (last.pulse.term, last.pulse.leader));
        reported.max().and_then(|(_, leader)| leader).filter(|leader| *leader != self.identity.node)
    }

    /// Returns true if this node considers itself the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.consensus.leader() == Some(self.identity.node)
    }

    /// Transfers leadership, forwarding the request to the leader if necessary.
    pub(crate) async fn transfer(&self, to: Option<NodeId>) -> Result<(), TransferError> {
        let leader = self.consensus.leader().ok_or(TransferError::NoLeader)?;
        if leader == self.identity.node {
            return self
                .hand_over_leadership(to)
                .await
                .map_err(|refusal| TransferError::Refused { leader, reason: refusal.to_string() });
        }
        let request = Request::TransferLeadership { to };
        let response = self.transport.call(leader, Lane::Work, request, TRANSFER_TIMEOUT * 2).await;
        let refused =
            |error: PeerError| TransferError::Refused { leader, reason: error.to_string() };
        response.map_err(refused)?;

        // The transfer has succeeded even if this node does not learn the new leader in time.
        if to != Some(leader) {
            let elected =
                self.consensus.wait(|status| status.leader.is_some_and(|it| it != leader));
            drop(tokio::time::timeout(TRANSFER_TIMEOUT, elected).await);
        }
        Ok(())
    }

    /// On the leader, transfers leadership to a voter and waits until another node is the leader.
    pub(crate) async fn hand_over_leadership(&self, to: Option<NodeId>) -> Result<(), Refusal> {
        let own = self.identity.node;
        if !self.is_leader() {
            return Err(Refusal::NotLeader { leader: self.consensus.leader() });
        }
        let to = match to {
            Some(to) if to == own => return Ok(()),
            Some(to) if self.consensus.members().voters.contains(&to) => to,
            Some(to) => return Err(Refusal::Bad(format!("{to} is not a voter"))),
            None => self.successor().ok_or_else(|| {
                Refusal::Bad("no other voter is eligible to become leader".to_owned())
            })?,
        };
        self.consensus
            .transfer_leadership(to)
            .await
            .map_err(|error| Refusal::Failed(error.to_string()))?;
        let gone = self.consensus.wait(|status| status.leader.is_some_and(|leader| leader != own));
        match tokio::time::timeout(TRANSFER_TIMEOUT, gone).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(Refusal::Failed(error.to_string())),
            Err(_) => Err(Refusal::Failed(format!("{to} did not take over in time"))),
        }
    }

    /// Returns the eligible voter with the longest matching log.
    fn successor(&self) -> Option<NodeId> {
        let (members, matched) = (self.consensus.members(), self.consensus.matched());
        let rows = self.roster.rows();
        // A transfer to a node that is down would take longer than an election.
        let is_fit = |node: &NodeId| {
            let is_active = rows.nodes.get(node).is_none_or(|row| row.state == NodeState::Active);
            let is_there = self.roster.last_pulse(*node).is_some_and(|last| last.is_fresh());
            *node != self.identity.node && is_active && is_there
        };
        let others = members.voters.into_iter().filter(is_fit);
        others.max_by_key(|node| matched.get(node).copied())
    }
}
