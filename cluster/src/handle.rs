//! The node's interface to the cluster: the only way to change the replicated state, and the ways
//! to read it.

use futures::future::BoxFuture;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use kedge_model::cluster::{NodeRole, NodeState};
use kedge_model::command::{Command, Entry, Response};
use kedge_model::event::Event;
use kedge_model::tokens::{Caller, NodeId, RequestId};
use kedge_peer::Identity;
use kedge_peer::rpc::Serve;
use kedge_storage::blobs::{BlobDigest, BlobWriter, Blobs};
use kedge_storage::data_dir::DataDir;
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::{KvError, KvStats, View};
use tokio::sync::broadcast;

use crate::blobs::PeerBlobs;
use crate::errors::{
    GetBlobError, ProposeError, PutBlobError, ShutdownError, SnapshotNowError, StoppedError,
    TransferError,
};
use crate::events::Change;
use crate::inner::Inner;
use crate::lifecycle::Running;
use crate::membership::pulse;
use crate::read_set::ReadSet;
use crate::server::Server;
use crate::simulation::spawn_blocking;

/// A node's handle to the cluster. Cheap to clone; the node runs until [`Handle::shutdown`].
#[derive(Clone)]
pub struct Handle {
    inner: Arc<Inner>,
}

/// Status that the rest of the node reports to the cluster, for display.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// URL under which clients reach the node's API.
    pub api_url: String,
    /// Jobs that run on the node.
    pub jobs_count: u32,
    pub problems: Vec<String>,
}

/// The node's Raft and storage metrics. Indexes are log positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Metrics {
    pub node: NodeId,
    pub term: u64,
    pub leader: Option<NodeId>,
    pub is_leader: bool,
    pub voters: Vec<NodeId>,
    pub last_index: Option<u64>,
    pub committed_index: Option<u64>,
    pub applied_index: Option<u64>,
    pub snapshot_index: Option<u64>,
    pub purged_index: Option<u64>,
    /// Bytes of the log on disk.
    pub log_bytes: u64,
    pub snapshot_bytes: Option<u64>,
    pub snapshot_age_ms: Option<i64>,
    /// Commands waiting for their commit.
    pub proposals_in_flight_count: usize,
    /// True if writes are rejected because disk space is low.
    pub is_disk_low: bool,
    /// True if I/O on the log's disk neither completes nor fails. Another node then takes over as
    /// leader.
    pub is_disk_hung: bool,
}

impl Handle {
    pub(crate) fn new(inner: Inner) -> Self {
        Self { inner: Arc::new(inner) }
    }

    pub(crate) fn inner(&self) -> &Arc<Inner> {
        &self.inner
    }

    #[must_use]
    pub fn identity(&self) -> Identity {
        self.inner.identity
    }

    /// Returns the data directory, which stays locked until the last handle is dropped.
    #[must_use]
    pub fn data_dir(&self) -> &Arc<DataDir> {
        &self.inner.storage.data
    }

    /// The blob store of this node.
    #[must_use]
    pub fn blobs(&self) -> &Blobs {
        &self.inner.storage.blobs
    }

    /// Returns a short-lived request ID. The response is cached only long enough for immediate
    /// retries.
    #[must_use]
    pub fn fresh_request(&self) -> RequestId {
        self.inner.entries.fresh_request()
    }

    /// Proposes a command with a new request ID and waits until it is applied on this node.
    pub fn propose(
        &self,
        caller: Caller,
        command: Command,
    ) -> BoxFuture<'_, Result<Response, ProposeError>> {
        Box::pin(async move { self.propose_with(self.fresh_request(), caller, command).await })
    }

    /// Like [`Handle::propose`], with the caller's request ID. Repeating the ID returns the
    /// original response.
    pub async fn propose_with(
        &self,
        request: RequestId,
        caller: Caller,
        command: Command,
    ) -> Result<Response, ProposeError> {
        self.submit(&mut self.entry(request, caller, command)?).await
    }

    /// Builds the log entry for [`Handle::submit`].
    pub fn entry(
        &self,
        request: RequestId,
        caller: Caller,
        command: Command,
    ) -> Result<Entry, ProposeError> {
        self.inner.entries.new_entry(request, caller, command)
    }

    /// Like [`Handle::propose_with`], for an entry that may need to be retried.
    pub async fn submit(&self, entry: &mut Entry) -> Result<Response, ProposeError> {
        self.inner.submit(entry).await
    }

    /// Returns a counter that changes whenever a user or account may have changed in the local
    /// state. Data read after this call stays valid while the counter is unchanged.
    #[must_use]
    pub fn caller_changes(&self) -> u64 {
        self.inner.storage.state.caller_changes()
    }

    /// Returns a number that changes with every local write to a keyspace, or `None` during such a
    /// write. Rows that are read after this call stay valid while the number is unchanged.
    #[must_use]
    pub fn revision(&self, keyspace: Keyspace) -> Option<u64> {
        self.inner.storage.state.revision(keyspace)
    }

    /// Returns an empty read set, which is more precise than [`Self::revision`] for images and tags.
    #[must_use]
    pub fn read_set(&self) -> ReadSet {
        ReadSet::new(Arc::clone(&self.inner.storage.state.row_log))
    }

    /// Reads the local state, which may be stale. The closure runs immediately on this thread; it
    /// must be short and must not call the handle.
    ///
    /// Each lookup is consistent, but an entry may be applied between two lookups.
    pub fn read<R>(&self, query: impl FnOnce(&dyn View) -> R) -> R {
        self.inner.storage.state.read(query)
    }

    /// Like [`Handle::read`], but sees every write that any node acknowledged before the call.
    ///
    /// # Errors
    /// Fails if this node cannot confirm that it is up to date.
    pub async fn read_linearizable<R>(
        &self,
        query: impl FnOnce(&dyn View) -> R,
    ) -> Result<R, ProposeError> {
        self.confirm_read().await?;
        Ok(self.read(query))
    }

    /// Waits until this node has applied every write that any node acknowledged before the call. A
    /// subsequent [`Handle::read`] is linearizable.
    ///
    /// # Errors
    /// Fails if no quorum responds in time.
    pub async fn confirm_read(&self) -> Result<(), ProposeError> {
        Ok(self.inner.rounds.confirm(&self.inner).await?)
    }

    /// Returns the leader's time in Unix milliseconds. Row timestamps come from the leader, so
    /// compare them with this clock.
    #[must_use]
    pub fn now_ms(&self) -> i64 {
        let inner = &*self.inner;
        let ahead = inner.consensus.leader().map_or(0, |leader| inner.roster.ahead_ms(leader));
        (inner.clock)().saturating_add(ahead)
    }

    /// Returns the free disk space that can be used before writes are rejected.
    #[must_use]
    pub fn disk_room_bytes(&self) -> u64 {
        self.inner.disk.free_bytes()
    }

    /// Returns true if this node considers itself the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.inner.is_leader()
    }

    /// Returns the state in this node's row, or `None` if it has no row yet.
    #[must_use]
    pub fn node_state(&self) -> Option<NodeState> {
        let rows = self.inner.roster.rows();
        rows.nodes.get(&self.inner.identity.node).map(|node| node.state)
    }

    /// Returns the role in this node's row, or `None` if it has no row yet.
    #[must_use]
    pub fn node_role(&self) -> Option<NodeRole> {
        let rows = self.inner.roster.rows();
        rows.nodes.get(&self.inner.identity.node).map(|node| node.role)
    }

    /// Sets the status shown to peers and operators.
    pub fn set_report(&self, report: Report) {
        *self.inner.report.lock() = report;
    }

    /// Transfers leadership to `to`, or to the most suitable voter. Works on any node.
    ///
    /// # Errors
    /// Fails if there is no leader, or the target is not a voter or does not take over in time.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<(), TransferError> {
        self.inner.transfer(to).await
    }

    /// Returns the peer request handler, for transports other than sockets.
    #[must_use]
    pub fn serve(&self) -> Arc<dyn Serve> {
        Arc::new(Server(Arc::clone(&self.inner)))
    }

    /// Stores bytes and returns once they are durable on as many nodes as a quorum of the voters.
    ///
    /// # Errors
    /// After a [`PutBlobError`], the blob must not be referenced.
    pub async fn put_blob(&self, bytes: Vec<u8>) -> Result<BlobDigest, PutBlobError> {
        self.inner.peer_blobs.put(bytes).await
    }

    /// Like [`Handle::put_blob`] for each blob, with far fewer syncs and requests for small blobs.
    pub fn put_blobs(&self, contents: Vec<Vec<u8>>) -> BoxFuture<'_, Result<(), PutBlobError>> {
        Box::pin(self.inner.peer_blobs.put_all(contents))
    }

    /// Like [`Handle::put_blob`], for a blob that was streamed to a file.
    pub async fn store_blob(&self, writer: BlobWriter) -> Result<BlobDigest, PutBlobError> {
        self.inner.peer_blobs.store(writer).await
    }

    /// Like [`Handle::store_blob`], but peers that have the similar blob `older` receive only a
    /// delta. All peers must support deltas.
    pub async fn store_blob_after(
        &self,
        writer: BlobWriter,
        older: BlobDigest,
    ) -> Result<BlobDigest, PutBlobError> {
        self.inner.peer_blobs.store_after(writer, older).await
    }

    /// Reads and verifies a blob, fetching it from a peer if necessary.
    pub async fn get_blob(&self, digest: &BlobDigest) -> Result<Vec<u8>, GetBlobError> {
        self.inner.peer_blobs.get(digest).await
    }

    /// Ensures that a blob is in a local file of its own and returns its path. The bytes were
    /// verified on arrival. This keeps the blob out of packs, so prefer [`Handle::get_blob`].
    pub async fn fetch_blob(&self, digest: &BlobDigest) -> Result<PathBuf, GetBlobError> {
        self.inner.peer_blobs.ensure(digest).await
    }

    #[must_use]
    pub fn peer_blobs(&self) -> &PeerBlobs {
        &self.inner.peer_blobs
    }

    /// Subscribes to future events. A lagging receiver misses events and gets an error.
    #[must_use]
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.inner.events.subscribe()
    }

    /// Like `events`, but with log indexes. Also includes the live updates for users
    /// (`Event::LiveUpdate`).
    #[must_use]
    pub fn changes(&self) -> broadcast::Receiver<Change> {
        self.inner.events.changes()
    }

    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.inner.metrics()
    }

    /// Waits until the metrics meet a condition, checking on every engine update. Fails if the node
    /// stops first.
    pub async fn wait_for(&self, is_met: impl Fn(&Metrics) -> bool) -> Result<(), StoppedError> {
        Ok(self.inner.consensus.wait(|_| is_met(&self.metrics())).await?)
    }

    /// Returns the state store's sizes. Scans the whole store, so avoid it on hot paths.
    pub async fn state_stats(&self) -> Result<KvStats, KvError> {
        let kv = Arc::clone(self.inner.storage.state.kv());
        let stats = spawn_blocking(move || kv.stats());
        // The task is never canceled, so this is an unexpected panic.
        stats.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Returns the last applied index and the state digest. If two nodes have different digests at
    /// the same index, the state of one node has diverged.
    #[must_use]
    pub fn state_digest(&self) -> Option<(u64, [u8; 32])> {
        let applied = self.inner.storage.state.applied().0?;
        Some((applied.id.index, applied.digest))
    }

    /// Returns the digest checkpoint at `index`. A checkpoint is stored every
    /// `DIGEST_EVERY_ENTRIES` entries, and the latest `DIGESTS_KEPT` checkpoints are retained.
    pub fn state_digest_at(&self, index: u64) -> Result<Option<[u8; 32]>, KvError> {
        self.inner.storage.state.digest_at(index)
    }

    /// Writes a durable snapshot of the current state and returns its index. The log may then be
    /// purged up to the previous snapshot.
    pub async fn snapshot_now(&self) -> Result<u64, SnapshotNowError> {
        let consensus = &self.inner.consensus;
        let index = consensus.make_snapshot().await?;
        consensus.purge_covered().await?;
        Ok(index)
    }

    /// Waits for a storage or engine failure that requires a restart, and returns the reason. The
    /// caller must then exit the process: data that failed to sync may read back correctly and
    /// still be lost. Never returns while the node is healthy or after a deliberate stop.
    pub async fn fatal(&self) -> String {
        self.inner.lifecycle.failure().await
    }

    /// Stops the node: rejects further commands, flushes to disk and marks the state store clean.
    /// The data directory is released once all handles are dropped. Later calls do nothing.
    pub async fn shutdown(&self) -> Result<(), ShutdownError> {
        let inner = &*self.inner;
        inner.lifecycle.stop();
        inner.storage.state.stop_snapshots();
        let mut running = inner.lifecycle.running.lock().await;
        let Some(Running { mut released, tasks }) = running.take() else { return Ok(()) };
        for task in tasks {
            task.await?;
        }
        if let Some(peered) = &inner.peered {
            peered.close().await;
        }
        inner.peer_blobs.stop().await;
        inner.consensus.stop().await;
        // Nothing is ever sent: this returns when the last engine component is dropped.
        let _ = released.recv().await;
        // If this node stopped because another process uses its ID, that process keeps the ID, so
        // no stop is announced.
        if !inner.lifecycle.has_failed() {
            pulse::announce_stop(inner).await;
        }
        inner.storage.close().await
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Handle").field("identity", &self.inner.identity).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use crate::{Engine, Options};

    #[tokio::test]
    async fn a_panic_in_the_consensus_engine_fails_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let defaults = Options::new(dir.path());
        let options = Options { engine: Engine::Memory, disk_reserve_bytes: 0, ..defaults };
        let node = crate::start(options).await.unwrap();

        node.inner.consensus.request_panic().await;

        assert_eq!(node.fatal().await, "the consensus engine panicked");
    }
}
