//! The engine's network, implemented over a [`Transport`].
//!
//! Appends are pipelined, so that a follower can make several appends durable with one sync. The
//! transport's consensus lane usually preserves their order, but not when a connection is replaced
//! or a busy task yields. An append that overtakes its predecessor is rejected, and sent again.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, Stream, StreamExt};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Transport;
use kedge_peer::rpc::wire::{Answer, Bytes, Lane, PeerError, RaftCall, Refusal, Request};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use super::held::{AwaitedCommits, DelayedCommits, Wait};
use super::message::AppendRange;
use super::snapshot::SnapshotFile;
use super::{PeerAddress, SnapshotOf, TypeConfig, VoteOf, message};
use crate::holds::{Hold, Holds};
use crate::limits::{APPENDS_IN_FLIGHT_MAX, PIECE_BYTES_MAX, SNAPSHOT_PIECES_IN_FLIGHT_MAX};

/// Long enough for a follower with a slow disk. The engine's own deadline is one heartbeat
/// interval. That deadline would abort and resend the append, which would add to the disk's load.
const APPEND_TIMEOUT: Duration = Duration::from_secs(4);
/// Allows for one snapshot piece on a slow link.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);
/// The slowest rate at which a follower is expected to load a snapshot: a tenth of the measured rate.
const INSTALL_BYTES_PER_S_MIN: u64 = 2_500_000;

type Rpc = RPCError<TypeConfig>;

#[derive(Clone)]
pub(crate) struct Network {
    transport: Arc<dyn Transport>,
    awaited: Arc<AwaitedCommits>,
    holds: Arc<Holds>,
}

impl Network {
    pub(super) fn new(
        transport: Arc<dyn Transport>,
        awaited: Arc<AwaitedCommits>,
        holds: Arc<Holds>,
    ) -> Self {
        Self { transport, awaited, holds }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    // The address in the membership is for display only. The transport has the current address.
    async fn new_client(&mut self, target: u64, _node: &PeerAddress) -> Peer {
        let target = NodeId(target);
        let (transport, awaited) = (Arc::clone(&self.transport), self.awaited.of(target));
        Peer { target, transport, awaited, holds: Arc::clone(&self.holds) }
    }
}

#[derive(Clone)]
pub(crate) struct Peer {
    target: NodeId,
    transport: Arc<dyn Transport>,
    awaited: Arc<Wait>,
    holds: Arc<Holds>,
}

impl Peer {
    async fn raft(
        &self,
        call: RaftCall,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        let request = Request::Raft { call, body };
        let answer = self.transport.call(self.target, Lane::Consensus, request, timeout).await?;
        let Answer::Raft(body) = answer else { return Err(self.unexpected(&answer)) };
        Ok(body)
    }

    async fn bulk(&self, request: Request, timeout: Duration) -> Result<Answer, PeerError> {
        self.transport.call(self.target, Lane::Bulk, request, timeout).await
    }

    fn unexpected(&self, answer: &Answer) -> PeerError {
        self.malformed(&format!("unexpected response: {}", kind_of(answer)))
    }

    fn malformed(&self, reason: &str) -> PeerError {
        PeerError::NoAnswer { node: self.target, reason: reason.to_owned() }
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<AppendResult<TypeConfig>, Rpc> {
        if self.holds.has(Hold::Silent) {
            // Send nothing, so that the followers elect another leader.
            let (node, reason) = (
                self.target,
                "this node's disk is hung, so it has stopped acting as leader".to_owned(),
            );
            return Err(to_rpc(PeerError::Unreachable { node, reason }));
        }
        let range = AppendRange::of(&request);
        let body = message::encode_append(&request);
        let answer = self.raft(RaftCall::Append, body, timeout).await.map_err(to_rpc)?;
        message::decode_appended(&answer, range).map_err(|error| to_rpc(self.malformed(&error)))
    }

    async fn send_snapshot(
        &self,
        vote: VoteOf,
        file: &SnapshotFile,
    ) -> Result<SnapshotResponse<TypeConfig>, PeerError> {
        let (digest, total) = (file.digest, file.bytes);
        let begin = Request::SnapshotBegin { digest, bytes: total };
        let Answer::Offset(start) = self.bulk(begin, PIECE_TIMEOUT).await? else {
            return Err(self.malformed("snapshot response has no offset"));
        };
        if start > 0 {
            tracing::info!(peer = self.target.0, start, total, "snapshot resumed");
        }
        let offsets = (start.min(total)..total).step_by(PIECE_BYTES_MAX);
        let pieces = futures::stream::iter(offsets).map(|offset| self.send_piece(file, offset));
        let mut pieces = pieces.buffered(SNAPSHOT_PIECES_IN_FLIGHT_MAX);
        while let Some(sent) = pieces.next().await {
            sent?;
        }
        let install =
            Request::SnapshotInstall { digest, vote: message::encode_snapshot_vote(vote) };
        let answer = self.bulk(install, install_timeout(total)).await?;
        let Answer::Raft(body) = answer else { return Err(self.unexpected(&answer)) };
        message::decode_installed(&body).map_err(|error| self.malformed(&error))
    }

    async fn send_piece(&self, file: &SnapshotFile, offset: u64) -> Result<(), PeerError> {
        let piece = file.read_piece(offset, PIECE_BYTES_MAX);
        let bytes = piece.await.map_err(|error| self.malformed(&error.to_string()))?;
        let end = offset + bytes.len() as u64;
        let request = Request::SnapshotPiece { digest: file.digest, offset, bytes: Bytes(bytes) };
        let answer = self.bulk(request, PIECE_TIMEOUT).await?;
        let Answer::Offset(reached) = answer else { return Err(self.unexpected(&answer)) };
        if reached >= end {
            return Ok(());
        }
        Err(self.malformed(&format!(
            "snapshot piece ends at {end}, but the peer acknowledged only {reached}"
        )))
    }
}

/// Returns how long to wait for a follower to load a snapshot.
///
/// A follower that loses power meanwhile never responds, and receives no entries until this time has
/// passed. A follower that is only slower keeps loading, and acknowledges the next attempt.
fn install_timeout(snapshot_bytes: u64) -> Duration {
    PIECE_TIMEOUT + Duration::from_secs(snapshot_bytes / INSTALL_BYTES_PER_S_MIN)
}

fn kind_of(answer: &Answer) -> &'static str {
    match answer {
        Answer::Raft(_) => "raft",
        Answer::Proposed { .. } => "proposed",
        Answer::ReadIndex(_) => "read index",
        Answer::Pulse(_) => "pulse",
        Answer::Done => "done",
        Answer::Offset(_) => "offset",
        Answer::Stored(_) => "stored",
        Answer::Piece { .. } => "piece",
        Answer::Certificate(_) => "certificate",
        Answer::QueryResult(_) => "query result",
        Answer::Blobs(_) => "blobs",
    }
}

/// Maps errors so that the engine backs off from an unreachable peer, but retries without backoff
/// after a single lost response.
fn to_rpc(error: PeerError) -> Rpc {
    match error {
        PeerError::Unreachable { .. }
        | PeerError::Refused { refusal: Refusal::NotMember | Refusal::Failed(_), .. } => {
            Unreachable::new(&error).into()
        }
        PeerError::NoAnswer { .. } | PeerError::Refused { .. } => {
            RPCError::Network(NetworkError::new(&error))
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Rpc> {
        self.append(request, option.soft_ttl()).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, Rpc>>, Rpc>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let peer = &*self;
        let answers = DelayedCommits::new(input, Arc::clone(&peer.awaited)).map(move |request| {
            let last = AppendRange::of(&request).last;
            async move {
                let answer = peer.append(request, APPEND_TIMEOUT).await?;
                let partial = answer.as_ref().is_ok_and(|matching| *matching != last);
                Ok((answer, partial))
            }
        });
        let answers = answers.buffered(APPENDS_IN_FLIGHT_MAX);

        // The engine would conclude from such a rejection that the follower has lost its log.
        let mut acknowledged = None;
        let answers = answers.map(move |item: Result<(AppendResult<TypeConfig>, _), Rpc>| {
            match &item {
                Ok((Ok(matching), _)) => acknowledged = *matching,
                Ok((Err(AppendError::Conflict { log_id: previous, .. }), _))
                    if Some(*previous) <= acknowledged =>
                {
                    return Err(to_rpc(peer.malformed("an append overtook its predecessor")));
                }
                Ok((Err(_), _)) | Err(_) => {}
            }
            item
        });

        // End the stream at the first response that requires the engine to reassess the follower.
        let until_end = answers.scan(false, |ended, item: Result<(_, bool), Rpc>| {
            if *ended {
                return futures::future::ready(None);
            }
            let item = match item {
                Ok((result, partial)) => {
                    *ended = partial || result.is_err();
                    Ok(result)
                }
                Err(error) => {
                    *ended = true;
                    Err(error)
                }
            };
            futures::future::ready(Some(item))
        });
        let boxed: BoxStream<'s, _> = Box::pin(until_end);
        async move { Ok(boxed) }.boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let body = message::encode_vote(&request);
        let answer = self.raft(RaftCall::Vote, body, option.soft_ttl()).await.map_err(to_rpc)?;
        message::decode_voted(&answer).map_err(|error| to_rpc(self.malformed(&error)))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let body = message::encode_vote(&request);
        let answer = self.raft(RaftCall::PreVote, body, option.soft_ttl()).await.map_err(to_rpc)?;
        message::decode_voted(&answer).map_err(|error| to_rpc(self.malformed(&error)))
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf,
        snapshot: SnapshotOf,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sending = self.send_snapshot(vote, &snapshot.snapshot);
        futures::pin_mut!(sending, cancel);
        match futures::future::select(sending, cancel).await {
            futures::future::Either::Left((Ok(answer), _)) => Ok(answer),
            futures::future::Either::Left((Err(error), _)) => match to_rpc(error) {
                RPCError::Unreachable(error) => Err(error.into()),
                RPCError::Network(error) => Err(error.into()),
                RPCError::Timeout(error) => Err(error.into()),
                RPCError::RemoteError(error) => Err(NetworkError::new(&error).into()),
            },
            futures::future::Either::Right((closed, _)) => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
        let body = message::encode_transfer(&request);
        let answer = self.raft(RaftCall::Transfer, body, option.soft_ttl()).await;
        let answer = answer.map_err(to_rpc)?;
        let refused = message::decode_transferred(&answer);
        match refused.map_err(|error| to_rpc(self.malformed(&error)))? {
            None => Ok(Ok(())),
            // The engine only logs the reason and remains the leader.
            Some(reason) => Err(to_rpc(self.malformed(&reason))),
        }
    }
}
