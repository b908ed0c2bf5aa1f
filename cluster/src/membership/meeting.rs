//! Automatically issues join tokens to nodes that have the cluster secret.
//!
//! A node that lost its data directory returns as a new node. The new node replaces the member that
//! had the same address, once that member has been unreachable for long enough. Otherwise every
//! lost disk would leave a dead voter.

use std::sync::Arc;
use std::time::Duration;

use kedge_model::cluster::{Node, NodeRole, NodeState};
use kedge_model::command::Command;
use kedge_model::tokens::NodeId;
use kedge_peer::pki::JoinToken;
use kedge_peer::rpc::Boxed;
use kedge_peer::rpc::meet::{Meeting, Question, ServeMeet, Standing, TokenText};

use super::peered::PeerNetwork;
use crate::inner::Inner;

/// Token lifetime. Short, because the node requests the token just before it joins.
const TOKEN_MS: i64 = 60_000;

/// Handles requests from nodes that have the cluster secret.
struct MeetService {
    inner: Arc<Inner>,
    /// See [`PeerOptions::replace_after`](crate::PeerOptions::replace_after).
    replace_after: Duration,
}

impl ServeMeet for MeetService {
    fn meet(&self, question: Question) -> Boxed<'_, Standing> {
        let inner = &self.inner;
        Box::pin(async move {
            if !question.wants_token {
                return Standing::Member { token: None };
            }
            match inner.invite(&question.address, self.replace_after).await {
                Ok(token) => Standing::Member { token: Some(token) },
                Err(reason) => Standing::NotNow { reason },
            }
        })
    }
}

impl Inner {
    /// Returns the discovery service, or `None` if the cluster has no secret.
    pub(super) fn meeting(self: &Arc<Self>, peered: &PeerNetwork) -> Option<Meeting> {
        let secret = peered.options.secret.clone()?;
        let replace_after = peered.options.replace_after;
        Some(Meeting {
            secret,
            serve: Arc::new(MeetService { inner: Arc::clone(self), replace_after }),
        })
    }

    /// Returns the time since a node's last pulse, or since this node started if none has arrived.
    pub(super) fn silence(&self, node: NodeId) -> Duration {
        let last = self.roster.last_pulse(node).map(|pulse| pulse.at);
        last.unwrap_or(self.lifecycle.started).elapsed()
    }

    /// Creates a join token for the node at this address.
    async fn invite(&self, address: &str, replace_after: Duration) -> Result<TokenText, String> {
        let rows = self.roster.rows();
        let is_silent =
            |node: NodeId| node != self.identity.node && self.silence(node) >= replace_after;
        let before = predecessors(rows.nodes.values(), address);
        if let Some(living) = before.iter().find(|node| !is_silent(**node)) {
            let seconds = replace_after.as_secs();
            return Err(format!(
                "{living} has this address and can be replaced after it has been unreachable \
                 for {seconds} s"
            ));
        }
        let (replaces, unfinished) = match before.split_first() {
            Some((first, rest)) => (Some(*first), rest),
            None => (None, &[][..]),
        };
        let failed = |error: &dyn std::fmt::Display| error.to_string();
        for node in unfinished {
            let command = Command::RemoveNode { node: *node, force: false };
            self.propose_own(command).await.map_err(|error| failed(&error))?;
        }
        let mut secret = [0; 16];
        crate::simulation::fill(&mut secret).map_err(|error| failed(&error))?;
        let text = self.join_token(secret).map_err(|error| failed(&error))?;
        let (hash, role) = (JoinToken::hash_of(&secret), NodeRole::Voter);
        let command = Command::CreateJoinToken { hash, role, replaces, valid_ms: TOKEN_MS };
        self.propose_own(command).await.map_err(|error| failed(&error))?;
        tracing::info!(address, ?replaces, "join token issued to a node with the cluster secret");
        Ok(TokenText(text.to_text().to_string()))
    }
}

/// Returns the members with this address, oldest first. The oldest member is the one to replace.
/// Any later members were admitted but never started.
fn predecessors<'a>(nodes: impl Iterator<Item = &'a Node>, address: &str) -> Vec<NodeId> {
    let had = nodes.filter(|node| node.state != NodeState::Removed && node.address == address);
    let mut found: Vec<NodeId> = had.map(|node| node.id).collect();
    found.sort_unstable();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, address: &str, state: NodeState) -> Node {
        Node {
            id: NodeId(id),
            name: format!("node-{id}"),
            address: address.to_owned(),
            role: NodeRole::Voter,
            state,
            public_key: [0; 32],
            level: 2,
            version: String::new(),
            replaces: None,
            added_at: Default::default(),
            removed_at: None,
        }
    }

    #[test]
    fn the_oldest_member_at_an_address_is_replaced() {
        let nodes = [
            node(12, "b:1", NodeState::Active),
            node(1, "a:1", NodeState::Active),
            node(5, "b:1", NodeState::Removed),
            node(9, "b:1", NodeState::Draining),
        ];
        assert_eq!(predecessors(nodes.iter(), "b:1"), [NodeId(9), NodeId(12)]);
        assert_eq!(predecessors(nodes.iter(), "c:1"), []);
    }
}
