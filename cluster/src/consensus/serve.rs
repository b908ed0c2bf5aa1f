//! Handlers for Raft requests from peers.

use std::fmt;
use std::sync::Arc;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Bytes, RaftCall, Refusal};
use openraft::async_runtime::watch::WatchReceiver;

use super::{Consensus, machine, message};
use crate::blocking::blocking;

fn failed(error: impl fmt::Display) -> Refusal {
    Refusal::Failed(error.to_string())
}

impl Consensus {
    /// Handles a peer's message. Rejects a message sent on behalf of another node.
    pub(crate) async fn serve(
        &self,
        from: NodeId,
        call: RaftCall,
        body: Bytes,
    ) -> Result<Bytes, Refusal> {
        let bad = |error: String| Refusal::Bad(error);
        let own = |node: u64| match node == from.0 {
            true => Ok(()),
            false => Err(Refusal::Bad(format!("{from} sent a message on behalf of node-{node}"))),
        };
        match call {
            RaftCall::Vote | RaftCall::PreVote => {
                let own_vote = self.raft.metrics().borrow_watched().vote;
                let request = message::decode_vote(&body, own_vote).map_err(bad)?;
                own(request.vote.leader_id.node_id)?;
                let answer = match call {
                    RaftCall::PreVote => self.raft.pre_vote(request).await,
                    RaftCall::Vote | RaftCall::Append | RaftCall::Transfer => {
                        self.raft.vote(request).await
                    }
                };
                answer.map(|answer| message::encode_voted(&answer)).map_err(failed)
            }
            RaftCall::Append => {
                let request = message::decode_append(body).map_err(bad)?;
                own(request.vote.leader_id.node_id)?;
                let range = message::AppendRange::of(&request);
                let answer = self.raft.append_entries(request).await.map_err(failed)?;
                Ok(message::encode_appended(&answer, range))
            }
            RaftCall::Transfer => {
                let request = message::decode_transfer(&body).map_err(bad)?;
                own(request.from_leader().leader_id.node_id)?;
                let answer = self.raft.handle_transfer_leader(request).await.map_err(failed)?;
                Ok(message::encode_transferred(answer.err().map(|error| error.to_string())))
            }
        }
    }

    /// Starts or resumes receiving a snapshot and returns the offset; see [`Incoming`].
    pub(crate) fn begin_snapshot(
        &self,
        digest: [u8; 32],
        bytes: u64,
        free_bytes: u64,
    ) -> Result<u64, Refusal> {
        self.incoming.begin(self.store.folder(), digest, bytes, free_bytes)
    }

    pub(crate) fn receive_piece(
        &self,
        digest: [u8; 32],
        offset: u64,
        bytes: &[u8],
    ) -> Result<u64, Refusal> {
        self.incoming.piece(digest, offset, bytes)
    }

    /// Verifies and installs a received snapshot.
    pub(crate) async fn install_snapshot(
        self: &Arc<Self>,
        from: NodeId,
        digest: [u8; 32],
        vote: &Bytes,
    ) -> Result<Bytes, Refusal> {
        let vote = message::decode_snapshot_vote(vote).map_err(Refusal::Bad)?;
        if vote.leader_id.node_id != from.0 || !vote.committed {
            return Err(Refusal::Bad("snapshot vote does not belong to its sender".into()));
        }
        let this = Arc::clone(self);
        let finish = move || this.incoming.finish(this.store.folder(), digest);
        let file = blocking(finish).await.map_err(failed)??;
        let snapshot = machine::to_snapshot(file).map_err(failed)?;
        let answer = self.raft.install_full_snapshot(vote, snapshot).await.map_err(failed)?;
        Ok(message::encode_installed(&answer))
    }
}
