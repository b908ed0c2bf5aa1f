//! Sends a blob to the nodes that should store it.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, Bytes, PeerError, Request};
use kedge_storage::blobs::BlobDigest;
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::batch::Batch;
use super::difference::Difference;
use super::limits::{
    DIFFERENCE_TIMEOUT, HEDGE_AFTER, LAST_PIECE_TIMEOUT, PIECE_TIMEOUT, RESTARTS_MAX, RETRY,
};
use super::peers::{RequestPermit, is_transient};
use super::placement;
use super::{Members, PeerBlobs};
use crate::blocking::blocking;
use crate::errors::PutBlobError;
use crate::limits::PIECE_BYTES_MAX;

#[derive(Debug, Clone)]
pub(super) struct OutgoingBlob {
    pub(super) digest: BlobDigest,
    pub(super) total_bytes: u64,
    pub(super) source: Source,
    /// A delta for peers that have the previous blob.
    pub(super) difference: Option<Arc<Difference>>,
}

#[derive(Debug, Clone)]
pub(super) enum Source {
    /// At most one piece.
    Memory(Arc<Vec<u8>>),
    File(Arc<File>),
    /// Several blobs with the same placement, sent in one request. The digest is the first blob's.
    Batch(Arc<Batch>),
}

#[derive(Debug, Error)]
pub(super) enum SendError {
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error("cannot read the local blob: {0}")]
    Read(#[from] io::Error),
    #[error("upload exceeded the limit of {RESTARTS_MAX} restarts")]
    Restarts,
    #[error("unexpected response type")]
    Answer,
    #[error("the node is stopping")]
    Stopped,
}

impl SendError {
    fn is_transient(&self) -> bool {
        match self {
            Self::Peer(error) => is_transient(error),
            Self::Read(_) | Self::Restarts | Self::Answer | Self::Stopped => false,
        }
    }
}

impl OutgoingBlob {
    /// Returns the piece at `offset`. Only the last piece may be short.
    async fn piece(&self, offset: u64) -> Result<Vec<u8>, SendError> {
        let left = self.total_bytes - offset;
        let length = usize::try_from(left).unwrap_or(usize::MAX).min(PIECE_BYTES_MAX);
        let file = match &self.source {
            Source::Memory(bytes) => {
                // The blob is a single piece, so the offset is in range.
                let start = usize::try_from(offset).unwrap_or(0);
                return Ok(bytes[start..start + length].to_vec());
            }
            Source::File(file) => Arc::clone(file),
            Source::Batch(_) => unreachable!("a batch is not sent in pieces"),
        };
        let read = blocking(move || {
            let mut bytes = vec![0; length];
            file.read_exact_at(&mut bytes, offset).map(|()| bytes)
        });
        Ok(read.await.map_err(|_| SendError::Stopped)??)
    }
}

/// The recipients of a blob and the number of replicas required.
struct Plan {
    /// Nodes to send to immediately.
    first: Vec<NodeId>,
    /// Fallbacks for nodes in `first` that fail or are slow.
    then: VecDeque<NodeId>,
    /// Replicas that already count toward `needed`.
    own: usize,
    needed: usize,
}

impl PeerBlobs {
    /// Replicates a local blob. Returns once enough nodes have it, and continues sending to the
    /// remaining nodes in the background.
    pub(super) async fn replicate(&self, parcel: OutgoingBlob) -> Result<(), PutBlobError> {
        let mut deadline = self.deadline(parcel.total_bytes);
        if parcel.difference.is_some() {
            // A peer that cannot use the delta receives the whole blob afterward.
            deadline += DIFFERENCE_TIMEOUT;
        }
        let mut members = self.inner.members.subscribe();
        let known = tokio::time::timeout_at(deadline, members.wait_for(Option::is_some)).await;
        let members = known.ok().and_then(Result::ok).and_then(|known| (*known).clone());
        let Some(members) = members else {
            return Err(PutBlobError::NoQuorum { copies: 1, needed: 2 });
        };
        let mut plan = self.plan(&parcel.digest, &members);
        if parcel.difference.is_some() {
            // The delta is small, so send it to every node to save full downloads later.
            plan.first.extend(plan.then.drain(..));
        }
        let (copies, needed) = (plan.own, plan.needed);
        let is_enough = copies >= needed;
        if is_enough && plan.first.is_empty() {
            return Ok(());
        }
        let (reply, receiver) = oneshot::channel();
        // Use a separate task, so that a canceled caller does not abort the transfers.
        let work = Replication {
            blobs: self.clone(),
            parcel,
            deadline,
            copies,
            needed,
            sends: JoinSet::new(),
            reply: (!is_enough).then_some(reply),
        };
        self.inner.tasks.spawn(work.run(plan));
        if is_enough {
            return Ok(());
        }
        match receiver.await {
            Ok(copies) if copies >= needed => Ok(()),
            Ok(copies) => {
                self.inner.counters.unplaced.add(1);
                Err(PutBlobError::NoQuorum { copies, needed })
            }
            Err(_) => Err(super::Stopped.into()),
        }
    }

    fn plan(&self, digest: &BlobDigest, members: &Members) -> Plan {
        let me = self.inner.node;
        let voters_count = members.voters.len();
        let copies = placement::copies(voters_count);
        let mut first = placement::placed(digest, &members.keepers, copies);
        let mut then: Vec<NodeId> = Vec::new();
        for nodes in [&members.voters, &members.keepers] {
            for node in placement::ranked(digest, nodes) {
                if !first.contains(&node) && !then.contains(&node) && node != me {
                    then.push(node);
                }
            }
        }
        first.retain(|node| *node != me);
        self.inner.peers.suspects_last(&mut then);
        let own = usize::from(members.keepers.contains(&me));
        Plan { first, then: then.into(), own, needed: placement::quorum(voters_count) }
    }

    pub(super) async fn send(&self, to: NodeId, parcel: &OutgoingBlob) -> Result<(), SendError> {
        if let Source::Batch(batch) = &parcel.source {
            return self.send_batch(to, batch).await;
        }
        if let Some(difference) = &parcel.difference
            && self.send_difference(to, parcel, difference).await?
        {
            return Ok(());
        }
        let total_bytes = parcel.total_bytes;
        let (mut offset, mut restarts) = (0, 0);
        loop {
            let turn = self.inner.peers.turn(to).await;
            let at = send_piece(&turn, parcel, offset).await?;
            drop(turn);
            if at == total_bytes {
                self.inner.counters.sent.add(1);
                self.inner.counters.sent_bytes.add(total_bytes);
                return Ok(());
            }
            if at > total_bytes {
                return Err(SendError::Answer);
            }
            if at <= offset {
                restarts += 1;
                if restarts > RESTARTS_MAX {
                    return Err(SendError::Restarts);
                }
            }
            offset = at;
        }
    }
}

async fn send_piece(
    turn: &RequestPermit<'_>,
    parcel: &OutgoingBlob,
    offset: u64,
) -> Result<u64, SendError> {
    let bytes = parcel.piece(offset).await?;
    let total_bytes = parcel.total_bytes;
    let is_last = offset + bytes.len() as u64 == total_bytes;
    let request = Request::BlobPiece {
        digest: *parcel.digest.as_bytes(),
        total_bytes,
        offset,
        bytes: Bytes(bytes),
    };
    let timeout = if is_last { LAST_PIECE_TIMEOUT } else { PIECE_TIMEOUT };
    let Answer::Offset(at) = turn.call(request, timeout).await? else {
        return Err(SendError::Answer);
    };
    Ok(at)
}

/// The replication of one blob to several nodes.
struct Replication {
    blobs: PeerBlobs,
    parcel: OutgoingBlob,
    deadline: Instant,
    copies: usize,
    needed: usize,
    sends: JoinSet<(NodeId, u32, Result<(), SendError>)>,
    // `None` once the caller has been notified.
    reply: Option<oneshot::Sender<usize>>,
}

impl Replication {
    async fn run(mut self, plan: Plan) {
        let mut then = plan.then;
        let suspects = plan.first.iter().filter(|node| self.blobs.inner.peers.is_suspect(**node));
        let at_once = suspects.count().min(then.len());
        for to in plan.first.into_iter().chain(then.drain(..at_once)) {
            self.begin(to, 0);
        }
        let mut lingering = None;
        let mut hedge_at = Instant::now() + HEDGE_AFTER;
        loop {
            if self.copies >= self.needed && lingering.is_none() {
                self.reply();
                lingering = Arc::clone(&self.blobs.inner.lingering).try_acquire_owned().ok();
                // There are too many background transfers, so leave the remaining replicas to
                // repair.
                if lingering.is_none() {
                    return;
                }
            }
            let is_short = self.copies < self.needed;
            let is_over = !is_short || then.is_empty();
            if is_over && self.sends.is_empty() {
                break;
            }
            // With no transfer in flight, there is nothing to wait for.
            let help = self.sends.is_empty()
                || tokio::select! {
                    Some(sent) = self.sends.join_next() => self.note(sent),
                    () = tokio::time::sleep_until(hedge_at), if is_short && !then.is_empty() => true,
                    () = tokio::time::sleep_until(self.deadline) => break,
                };
            if help && let Some(to) = then.pop_front() {
                self.begin(to, 0);
                hedge_at = Instant::now() + HEDGE_AFTER;
            }
        }
        self.reply();
    }

    /// Reports the replica count to the waiting caller.
    fn reply(&mut self) {
        if let Some(reply) = self.reply.take() {
            // Fails only if the caller canceled.
            let _ = reply.send(self.copies);
        }
    }

    /// Starts a transfer, after a backoff that depends on `failures`.
    fn begin(&mut self, to: NodeId, failures: u32) {
        let (blobs, parcel) = (self.blobs.clone(), self.parcel.clone());
        self.sends.spawn(async move {
            if failures > 0 {
                tokio::time::sleep(RETRY.after(failures)).await;
            }
            let sent = blobs.send(to, &parcel).await;
            (to, failures, sent)
        });
    }

    /// Records a transfer's result. Returns true if a fallback node is needed.
    fn note(
        &mut self,
        sent: Result<(NodeId, u32, Result<(), SendError>), tokio::task::JoinError>,
    ) -> bool {
        let (to, failures, sent) = match sent {
            Ok(sent) => sent,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        };
        let Err(error) = sent else {
            self.copies += 1;
            return false;
        };
        let is_short = self.copies < self.needed;
        if failures == 0 {
            tracing::warn!(digest = %self.parcel.digest, node = %to, %error, "failed to send blob");
        }
        // Once there are enough replicas, failures are left to repair.
        if is_short && error.is_transient() {
            self.begin(to, failures + 1);
        }
        is_short && failures == 0
    }
}
