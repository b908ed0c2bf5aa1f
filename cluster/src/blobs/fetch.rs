//! Fetches blobs from peers. Received data is not used until its digest is verified.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, FuturesUnordered};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, PeerError, Request};
use kedge_storage::blobs::{BlobDigest, BlobError, BlobWriter};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::Instant;

use super::limits::{
    BLOB_BYTES_MAX, BYTES_PER_S_MIN, DOWNLOAD_PIECES_IN_FLIGHT, HEDGE_AFTER,
    MEMORY_DOWNLOAD_BYTES_MAX, PIECE_TIMEOUT, RETRY,
};
use super::peers::is_transient;
use super::{PeerBlobs, placement};
use crate::blocking::{Stopped, blocking};
use crate::errors::GetBlobError;
use crate::limits::PIECE_BYTES_MAX;

/// A download in progress, shared by all callers that need the blob.
pub(super) type Download = watch::Receiver<Option<Result<(), FetchError>>>;

/// The priority of a download.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// A caller is waiting.
    Now,
    /// A single attempt, subject to the repair rate limit.
    Repair,
}

#[derive(Debug, Clone, Error)]
pub(super) enum FetchError {
    #[error(transparent)]
    Local(#[from] BlobError),
    /// No peer provided the blob. `is_lost` is true if every peer reported it missing.
    #[error("{reason}")]
    Unavailable { reason: String, is_lost: bool },
    #[error("the node is stopping")]
    Stopped,
}

impl FetchError {
    fn into_public(self, digest: BlobDigest) -> GetBlobError {
        match self {
            Self::Local(error) => error.into(),
            Self::Unavailable { is_lost: true, .. } => GetBlobError::Lost { digest },
            Self::Unavailable { reason, is_lost: false } => {
                GetBlobError::Unavailable { digest, reason }
            }
            Self::Stopped => Stopped.into(),
        }
    }
}

/// A failure to fetch a blob from one peer.
#[derive(Debug, Error)]
enum PieceError {
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error("blob is {bytes} bytes ({name}: {limit})")]
    TooLarge { bytes: u64, name: &'static str, limit: u64 },
    /// An invalid response. The peer is excluded from the search.
    #[error("response is not a piece of the requested blob")]
    Answer,
    #[error("received data does not match the digest")]
    DigestMismatch,
    #[error("download timed out")]
    Slow,
    #[error("{0}")]
    Local(#[from] BlobError),
    #[error("the node is stopping")]
    Stopped,
}

/// The destination of a download.
enum Sink {
    File(BlobWriter),
    Memory(Vec<u8>),
}

impl Sink {
    fn append(&mut self, bytes: &[u8]) -> Result<(), BlobError> {
        match self {
            Self::File(writer) => writer.append(bytes),
            Self::Memory(memory) => {
                memory.extend_from_slice(bytes);
                Ok(())
            }
        }
    }

    fn finish(self, digest: &BlobDigest) -> Result<Vec<u8>, BlobError> {
        match self {
            Self::File(writer) => writer.commit_as(digest).map(|()| Vec::new()),
            Self::Memory(memory) => {
                let found = BlobDigest::of(&memory);
                if found == *digest {
                    return Ok(memory);
                }
                Err(BlobError::Mismatch { expected: *digest, found })
            }
        }
    }
}

struct Search<'a> {
    blobs: &'a PeerBlobs,
    digest: BlobDigest,
    urgency: Urgency,
    in_memory: bool,
    /// Peers that must not be queried again.
    excluded: BTreeSet<NodeId>,
    /// The errors of the current round.
    failures: Vec<String>,
    /// True if another round may succeed.
    is_transient: bool,
    /// True while every failure was a report that the blob is missing.
    is_lost: bool,
}

struct FirstPiece {
    from: NodeId,
    total_bytes: u64,
    bytes: Vec<u8>,
}

impl PeerBlobs {
    /// Downloads a blob to the local disk, replacing any existing replica. Concurrent callers share
    /// one download.
    pub(super) async fn download(
        &self,
        digest: BlobDigest,
        urgency: Urgency,
    ) -> Result<(), GetBlobError> {
        self.download_shared(digest, urgency).await.map_err(|error| error.into_public(digest))
    }

    pub(super) async fn download_shared(
        &self,
        digest: BlobDigest,
        urgency: Urgency,
    ) -> Result<(), FetchError> {
        let mut download = self.join_download(digest, urgency);
        match download.wait_for(Option::is_some).await {
            Ok(ended) => ended.clone().unwrap_or(Err(FetchError::Stopped)),
            Err(_) => Err(FetchError::Stopped),
        }
    }

    fn join_download(&self, digest: BlobDigest, urgency: Urgency) -> Download {
        let mut downloads = self.downloads();
        // A download without a sender was dropped along with the node's tasks.
        if let Some(download) = downloads.get(&digest)
            && download.has_changed().is_ok()
        {
            return download.clone();
        }
        let (ended, download) = watch::channel(None);
        downloads.insert(digest, download.clone());
        drop(downloads);
        let blobs = self.clone();
        // Use a separate task, so that the download continues for later callers if the current
        // callers cancel.
        self.inner.tasks.spawn(async move {
            let result = blobs.search(digest, urgency, false).await.map(|_| ());
            blobs.downloads().remove(&digest);
            ended.send_replace(Some(result));
        });
        download
    }

    /// Reads a blob from peers without storing it. Used when free disk space is down to the
    /// reserve.
    pub(super) async fn get_in_memory(&self, digest: BlobDigest) -> Result<Vec<u8>, GetBlobError> {
        let _place = self.inner.memory_places.acquire().await.map_err(|_| Stopped)?;
        let found = self.search(digest, Urgency::Now, true).await;
        found.map_err(|error| error.into_public(digest))
    }

    fn search(
        &self,
        digest: BlobDigest,
        urgency: Urgency,
        in_memory: bool,
    ) -> BoxFuture<'_, Result<Vec<u8>, FetchError>> {
        // Boxed to avoid compiling this future again at every call site that reads a blob.
        Box::pin(async move {
            let places = &self.inner.download_places;
            let _place = places.acquire().await.map_err(|_| FetchError::Stopped)?;
            let search = Search {
                blobs: self,
                digest,
                urgency,
                in_memory,
                excluded: BTreeSet::new(),
                failures: Vec::new(),
                is_transient: false,
                is_lost: true,
            };
            let bytes = search.run().await?;
            if !in_memory {
                // Remove the quarantined corrupt replica, if any.
                let local = self.inner.local.clone();
                let dropped = blocking(move || local.drop_quarantined(&digest)).await;
                if let Ok(Err(error)) = dropped {
                    tracing::warn!(%digest, %error, "failed to remove corrupt blob");
                }
            }
            Ok(bytes)
        })
    }
}

impl Search<'_> {
    async fn run(mut self) -> Result<Vec<u8>, FetchError> {
        let deadline = Instant::now() + self.blobs.inner.options.timeout;
        let mut rounds = 0;
        loop {
            if let Some(bytes) = self.round().await? {
                return Ok(bytes);
            }
            rounds += 1;
            let next = Instant::now() + RETRY.after(rounds);
            let is_over = !self.is_transient || next > deadline;
            if is_over || self.urgency == Urgency::Repair {
                break;
            }
            tokio::time::sleep_until(next).await;
            self.failures.clear();
            (self.is_transient, self.is_lost) = (false, true);
        }
        let mut reason = self.failures.join("; ");
        if reason.is_empty() {
            "no other node is available".clone_into(&mut reason);
        }
        Err(FetchError::Unavailable { reason, is_lost: self.is_lost })
    }

    /// Tries each peer once.
    async fn round(&mut self) -> Result<Option<Vec<u8>>, FetchError> {
        let mut candidates = placement::ranked(&self.digest, &self.blobs.others());
        candidates.retain(|node| !self.excluded.contains(node));
        let placed = self.blobs.placed(&self.digest);
        candidates.sort_by_key(|node| !placed.contains(node));
        self.blobs.inner.peers.suspects_last(&mut candidates);
        let mut candidates: VecDeque<NodeId> = candidates.into();
        while let Some(first) = self.first_piece(&mut candidates).await {
            let from = first.from;
            match self.rest(first).await {
                Ok(bytes) => return Ok(Some(bytes)),
                Err(PieceError::Local(error)) => return Err(error.into()),
                Err(PieceError::Stopped) => return Err(FetchError::Stopped),
                Err(error) => self.note(from, &error),
            }
        }
        Ok(None)
    }

    fn note(&mut self, from: NodeId, error: &PieceError) {
        let digest = self.digest;
        let mut is_missing = false;
        match error {
            PieceError::Peer(error) => {
                self.is_transient |= is_transient(error);
                is_missing = matches!(
                    error,
                    PeerError::Refused { refusal: kedge_peer::rpc::wire::Refusal::Missing(_), .. }
                );
            }
            PieceError::Slow => self.is_transient = true,
            PieceError::DigestMismatch | PieceError::Answer => {
                self.blobs.inner.counters.wrong_bytes.add(1);
                self.excluded.insert(from);
                tracing::error!(%digest, node = %from, %error, "corrupt blob received from peer");
            }
            PieceError::TooLarge { .. } => {
                self.excluded.insert(from);
            }
            PieceError::Local(_) | PieceError::Stopped => {}
        }
        self.is_lost &= is_missing;
        let error = error.to_string();
        let name = from.to_string();
        // A peer error already starts with the peer's name.
        let is_named = error.starts_with(&name);
        self.failures.push(if is_named { error } else { format!("{name}: {error}") });
    }

    /// Tries peers in order until one returns the first piece. If a peer is slow, also tries the
    /// next peer.
    async fn first_piece(&mut self, candidates: &mut VecDeque<NodeId>) -> Option<FirstPiece> {
        let (blobs, digest) = (self.blobs, self.digest);
        let mut requests = FuturesUnordered::new();
        let mut waiting: Vec<NodeId> = Vec::new();
        let mut is_next = true;
        loop {
            if is_next && let Some(node) = candidates.pop_front() {
                waiting.push(node);
                requests.push(async move { (node, blobs.piece_of(node, digest, 0).await) });
            }
            is_next = tokio::select! {
                Some((from, answer)) = requests.next() => {
                    waiting.retain(|node| *node != from);
                    match answer {
                        Ok((total_bytes, bytes)) => {
                            // Keep the pending peers as fallbacks in case this peer fails later.
                            candidates.extend(waiting);
                            return Some(FirstPiece { from, total_bytes, bytes });
                        }
                        Err(error) => self.note(from, &error),
                    }
                    true
                }
                () = tokio::time::sleep(HEDGE_AFTER), if !candidates.is_empty() => true,
                else => return None,
            };
        }
    }

    /// Fetches the remaining pieces from the peer that sent the first piece, and verifies the blob.
    async fn rest(&self, first: FirstPiece) -> Result<Vec<u8>, PieceError> {
        let FirstPiece { from, total_bytes, bytes } = first;
        let (name, limit) = match self.in_memory {
            true => ("in-memory download limit", MEMORY_DOWNLOAD_BYTES_MAX),
            false => ("limit", BLOB_BYTES_MAX),
        };
        if total_bytes > limit {
            return Err(PieceError::TooLarge { bytes: total_bytes, name, limit });
        }
        let allowed = PIECE_TIMEOUT + Duration::from_secs(total_bytes / BYTES_PER_S_MIN);
        let taken = self.take(from, total_bytes, bytes);
        let sink = match self.urgency {
            // No timeout: repair is rate limited.
            Urgency::Repair => taken.await?,
            Urgency::Now => {
                tokio::time::timeout(allowed, taken).await.map_err(|_| PieceError::Slow)??
            }
        };
        let digest = self.digest;
        let finished = blocking(move || sink.finish(&digest)).await;
        let bytes = match finished.map_err(|_| PieceError::Stopped)? {
            Ok(bytes) => bytes,
            Err(BlobError::Mismatch { .. }) => return Err(PieceError::DigestMismatch),
            Err(error) => return Err(error.into()),
        };
        self.blobs.inner.counters.fetched.add(1);
        self.blobs.inner.counters.fetched_bytes.add(total_bytes);
        Ok(bytes)
    }

    async fn take(
        &self,
        from: NodeId,
        total_bytes: u64,
        first: Vec<u8>,
    ) -> Result<Sink, PieceError> {
        let piece_bytes = PIECE_BYTES_MAX as u64;
        let length_at = |offset: u64| (total_bytes - offset).min(piece_bytes);
        if first.len() as u64 != length_at(0) {
            return Err(PieceError::Answer);
        }
        let local = self.blobs.inner.local.clone();
        let sink = match self.in_memory {
            true => Sink::Memory(Vec::new()),
            false => Sink::File(work(move || local.writer()).await?),
        };
        if self.urgency == Urgency::Repair {
            self.blobs.inner.repair_pace.take(first.len() as u64).await;
        }
        let mut sink = append(sink, first).await?;
        let offsets = (1..total_bytes.div_ceil(piece_bytes)).map(|number| number * piece_bytes);
        let pieces = stream::iter(offsets).map(|offset| async move {
            if self.urgency == Urgency::Repair {
                self.blobs.inner.repair_pace.take(length_at(offset)).await;
            }
            let (total, bytes) = self.blobs.piece_of(from, self.digest, offset).await?;
            if total != total_bytes || bytes.len() as u64 != length_at(offset) {
                return Err(PieceError::Answer);
            }
            Ok(bytes)
        });
        let mut pieces = std::pin::pin!(pieces.buffered(DOWNLOAD_PIECES_IN_FLIGHT));
        while let Some(piece) = pieces.next().await {
            sink = append(sink, piece?).await?;
        }
        Ok(sink)
    }
}

impl PeerBlobs {
    /// Requests a piece from a peer. Returns the blob's total size and the piece.
    async fn piece_of(
        &self,
        node: NodeId,
        digest: BlobDigest,
        offset: u64,
    ) -> Result<(u64, Vec<u8>), PieceError> {
        let bytes_max = u32::try_from(PIECE_BYTES_MAX).expect("a piece is small");
        let request = Request::BlobRead { digest: *digest.as_bytes(), offset, bytes_max };
        let turn = self.inner.peers.turn(node).await;
        let Answer::Piece { total_bytes, bytes } = turn.call(request, PIECE_TIMEOUT).await? else {
            return Err(PieceError::Answer);
        };
        if bytes.0.len() > PIECE_BYTES_MAX {
            return Err(PieceError::Answer);
        }
        Ok((total_bytes, bytes.0))
    }
}

async fn append(mut sink: Sink, bytes: Vec<u8>) -> Result<Sink, PieceError> {
    work(move || sink.append(&bytes).map(|()| sink)).await
}

async fn work<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, BlobError> + Send + 'static,
) -> Result<R, PieceError> {
    Ok(blocking(work).await.map_err(|_| PieceError::Stopped)??)
}
