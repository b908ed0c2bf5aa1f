//! Blob requests to peers, limited per peer so that a hung peer does not block the others.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Transport;
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, Refusal, Request};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::limits::{REQUESTS_PER_PEER_MAX, SUSPECT_FOR};

pub(super) struct Peers {
    transport: Arc<dyn Transport>,
    notes: Mutex<HashMap<NodeId, PeerState>>,
}

struct PeerState {
    room: Arc<Semaphore>,
    /// Time of the last unanswered request. Cleared by a response.
    silent_at: Option<Instant>,
}

/// A permit for one request to a peer.
pub(super) struct RequestPermit<'a> {
    peers: &'a Peers,
    to: NodeId,
    _place: OwnedSemaphorePermit,
}

impl Peers {
    pub(super) fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport, notes: Mutex::new(HashMap::new()) }
    }

    /// Drops the state of peers for which `is_known` returns false.
    pub(super) fn keep(&self, is_known: impl Fn(NodeId) -> bool) {
        self.notes.lock().retain(|node, _| is_known(*node));
    }

    fn note<R>(&self, node: NodeId, change: impl FnOnce(&mut PeerState) -> R) -> R {
        let mut notes = self.notes.lock();
        let fresh =
            || PeerState { room: Arc::new(Semaphore::new(REQUESTS_PER_PEER_MAX)), silent_at: None };
        change(notes.entry(node).or_insert_with(fresh))
    }

    /// Waits for a request permit. Allocate the piece's buffer only after this returns.
    pub(super) async fn turn(&self, to: NodeId) -> RequestPermit<'_> {
        let room = self.note(to, |note| Arc::clone(&note.room));
        let place = room.acquire_owned().await.expect("the semaphore is never closed");
        RequestPermit { peers: self, to, _place: place }
    }

    /// Returns true if the peer recently failed to respond.
    pub(super) fn is_suspect(&self, node: NodeId) -> bool {
        let silent_at = self.note(node, |note| note.silent_at);
        silent_at.is_some_and(|at| at.elapsed() < SUSPECT_FOR)
    }

    /// Moves recently unresponsive peers to the end.
    pub(super) fn suspects_last(&self, peers: &mut [NodeId]) {
        peers.sort_by_key(|peer| self.is_suspect(*peer));
    }
}

impl RequestPermit<'_> {
    pub(super) async fn call(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<Answer, PeerError> {
        let answer = self.peers.transport.call(self.to, Lane::Bulk, request, timeout).await;
        let is_silent = match &answer {
            Ok(_) | Err(PeerError::Refused { .. }) => false,
            Err(PeerError::Unreachable { .. } | PeerError::NoAnswer { .. }) => true,
        };
        self.peers.note(self.to, |note| note.silent_at = is_silent.then(Instant::now));
        answer
    }
}

/// Returns true if a prompt retry may succeed.
pub(super) fn is_transient(error: &PeerError) -> bool {
    match error {
        PeerError::Unreachable { .. } | PeerError::NoAnswer { .. } => true,
        PeerError::Refused { refusal, .. } => match refusal {
            // A peer that has not yet learned of this node's admission treats this node as a
            // non-member.
            Refusal::Overloaded
            | Refusal::Failed(_)
            | Refusal::NotMember
            | Refusal::DuplicateNode => true,
            Refusal::NotLeader { .. }
            | Refusal::NoQuorum
            | Refusal::OutcomeUnknown
            | Refusal::DiskFull
            | Refusal::Bad(_)
            | Refusal::Missing(_) => false,
        },
    }
}
