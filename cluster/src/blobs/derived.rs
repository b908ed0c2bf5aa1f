//! Derived results: data that a node computed from content and cached locally. A node queries its
//! peers before it repeats the work.
//!
//! A result is addressed by its input instead of its digest, so this module cannot verify a peer's
//! response. Only members, authenticated by certificate, are queried. The cache's owner stores a
//! checksum with each result and checks that the result matches the requested input. Lookups are
//! only an optimization, so the timeout is short.

use std::io;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, Bytes, Refusal, Request};

use super::PeerBlobs;
use super::limits::{DERIVED_BYTES_MAX, DERIVED_FIRST_BYTES, DERIVED_TIMEOUT};
use crate::blocking::blocking;
use crate::limits::PIECE_BYTES_MAX;

/// This node's cache of derived results.
pub trait Derived: Send + Sync {
    /// Returns the size of the named result and up to `bytes_max` bytes from `offset`, or `None` if
    /// it is not cached. Blocks on disk I/O.
    fn read(
        &self,
        name: &[u8; 32],
        offset: u64,
        bytes_max: usize,
    ) -> io::Result<Option<(u64, Vec<u8>)>>;
}

impl PeerBlobs {
    /// Serves this node's derived results to peers. Call once. No results are served before this
    /// call.
    pub fn set_derived(&self, derived: Arc<dyn Derived>) {
        if self.inner.derived.set(derived).is_err() {
            tracing::error!("derived result cache is already set");
        }
    }

    /// Fetches the named result from a peer. Returns `None` if no peer provides it in time.
    pub async fn derived(&self, name: [u8; 32]) -> Option<Vec<u8>> {
        let mut others = self.others();
        others.retain(|node| !self.inner.peers.is_suspect(*node));
        if others.is_empty() {
            return None;
        }
        let found = tokio::time::timeout(DERIVED_TIMEOUT, self.derived_by(&others, name)).await;
        let bytes = found.ok().flatten()?;
        self.inner.counters.derived.add(1);
        Some(bytes)
    }

    async fn derived_by(&self, others: &[NodeId], name: [u8; 32]) -> Option<Vec<u8>> {
        let _place = self.inner.memory_places.acquire().await.ok()?;
        let mut requests: FuturesUnordered<_> = others
            .iter()
            .map(|node| async move {
                (*node, self.derived_piece(*node, name, 0, DERIVED_FIRST_BYTES).await)
            })
            .collect();
        while let Some((from, first)) = requests.next().await {
            if let Some((total_bytes, mut bytes)) = first {
                while (bytes.len() as u64) < total_bytes {
                    let offset = bytes.len() as u64;
                    let (total, more) =
                        self.derived_piece(from, name, offset, PIECE_BYTES_MAX).await?;
                    // The result was regenerated during the transfer.
                    if total != total_bytes || more.is_empty() {
                        return None;
                    }
                    bytes.extend(more);
                }
                return Some(bytes);
            }
        }
        None
    }

    async fn derived_piece(
        &self,
        from: NodeId,
        name: [u8; 32],
        offset: u64,
        bytes_max: usize,
    ) -> Option<(u64, Vec<u8>)> {
        let turn = self.inner.peers.turn(from).await;
        let bytes_max = u32::try_from(bytes_max).expect("a piece is small");
        let request = Request::DerivedRead { name, offset, bytes_max };
        match turn.call(request, DERIVED_TIMEOUT).await {
            Ok(Answer::Piece { total_bytes, bytes: Bytes(bytes) }) => {
                let is_sound = total_bytes <= DERIVED_BYTES_MAX
                    && bytes.len() <= bytes_max as usize
                    && offset + bytes.len() as u64 <= total_bytes;
                is_sound.then_some((total_bytes, bytes))
            }
            _ => None,
        }
    }

    /// Handles `Request::DerivedRead`.
    ///
    /// # Errors
    /// Fails if the result is not cached, the node is overloaded or the disk fails.
    pub async fn read_derived(
        &self,
        name: [u8; 32],
        offset: u64,
        bytes_max: u32,
    ) -> Result<Answer, Refusal> {
        let missing = || Refusal::Missing("derived result".to_owned());
        let derived = self.inner.derived.get().map(Arc::clone).ok_or_else(missing)?;
        let place = self.place()?;
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX).min(PIECE_BYTES_MAX);
        let read = blocking(move || {
            let _place = place;
            derived.read(&name, offset, bytes_max)
        });
        match read.await? {
            Ok(Some((total_bytes, bytes))) => {
                Ok(Answer::Piece { total_bytes, bytes: Bytes(bytes) })
            }
            Ok(None) => Err(missing()),
            Err(error) => Err(Refusal::Failed(error.to_string())),
        }
    }
}
