//! Replicated blobs: objects too large for the log. A blob is stored on enough nodes before an
//! entry references it, and its replicas are maintained afterward.
//!
//! A blob is addressed by its SHA-256, so replicas cannot differ and every receiver verifies it.
//! The node that creates a blob stores it and sends it to the nodes chosen by [`placement`].
//! [`PeerBlobs::put`] returns once the number of durable replicas equals a quorum of the voters.
//! Each node then maintains its own replicas: it fetches missing blobs (`repair.rs`), verifies
//! stored blobs (`scrub.rs`), and removes blobs that are unreferenced or *surplus* (placed on other
//! nodes). `recovery.rs` does the same on request, and finds the blobs that no node has.
//! A node that leaves the cluster first copies its blobs to the others (`handover.rs`).
//!
//! Blob contents are opaque here. Only [`References`] determines which blobs are needed.

pub mod limits;
pub mod placement;

mod batch;
mod derived;
mod difference;
mod fetch;
mod handover;
mod pace;
mod packing;
mod peers;
mod recovery;
mod references;
mod repair;
mod scrub;
mod send;
mod serve;
mod status;
mod tasks;
mod uploads;

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Transport;
use kedge_storage::blobs::{BlobDigest, BlobError, BlobWriter, Blobs};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

use crate::blocking::{Stopped, blocking};
use crate::errors::{GetBlobError, PutBlobError};
use crate::limits::PIECE_BYTES_MAX;
use crate::options::Clock;

pub use derived::Derived;
pub use difference::Differences;
pub use handover::HandoverError;
pub use recovery::Recovery;
pub use references::{ReferencedBlobs, References, referenced_blobs};
pub use repair::{CollectError, RepairReport};
pub use status::BlobStatus;

use fetch::{Download, Urgency};
use limits::{BYTES_PER_S_MIN, DOWNLOADS_MAX, LINGERING_MAX, MEMORY_DOWNLOADS_MAX, TIMEOUT};
use pace::ByteRateLimiter;
use peers::Peers;
use scrub::Condition;
use send::{OutgoingBlob, Source};
use serve::RecentlyVerified;
use status::Counters;
use tasks::Tasks;
use uploads::Uploads;

/// The cluster version from which nodes write packs and send batches.
pub const PACKS_LEVEL: u32 = 15;

/// The nodes that store blobs and the nodes that vote. Both lists include this node if it
/// qualifies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Members {
    /// Nodes that store blobs: voters and learners.
    pub keepers: Vec<NodeId>,
    /// The voters. Their quorum determines the number of replicas.
    pub voters: Vec<NodeId>,
}

#[derive(Clone)]
pub struct BlobOptions {
    /// Timeout for replicating or fetching a blob. Extended for large blobs according to
    /// [`limits::BYTES_PER_S_MIN`].
    pub timeout: Duration,
    /// Rate limit for repair downloads.
    pub repair_bytes_per_s: u64,
    /// Timestamps the end of repairs and scrubs, for display only.
    pub clock: Clock,
}

impl BlobOptions {
    #[must_use]
    pub fn new(clock: Clock) -> Self {
        Self { timeout: TIMEOUT, repair_bytes_per_s: limits::REPAIR_BYTES_PER_S, clock }
    }
}

/// The blob store of a node and its peers. Cheap to clone.
#[derive(Clone)]
pub struct PeerBlobs {
    inner: Arc<Inner>,
}

struct Inner {
    local: Blobs,
    node: NodeId,
    peers: Peers,
    options: BlobOptions,
    // None until the membership is known.
    members: watch::Sender<Option<Arc<Members>>>,
    downloads: Mutex<HashMap<BlobDigest, Download>>,
    download_places: Semaphore,
    memory_places: Semaphore,
    lingering: Arc<Semaphore>,
    uploads: Uploads,
    served: Arc<Semaphore>,
    derived: OnceLock<Arc<dyn Derived>>,
    differences: OnceLock<Arc<dyn Differences>>,
    // One rebuild at a time: each reads one large blob and writes another.
    rebuilding: Arc<Semaphore>,
    checked: RecentlyVerified,
    // Local blobs whose file could not be read. Unlike corrupt blobs, they are not quarantined.
    unreadable: Mutex<BTreeSet<BlobDigest>>,
    repair_pace: Arc<ByteRateLimiter>,
    repair_soon: Notify,
    counters: Counters,
    tasks: Tasks,
}

impl PeerBlobs {
    /// Creates the store. Until [`PeerBlobs::set_members`] is called, reads are local only and
    /// writes wait.
    #[must_use]
    pub fn new(
        local: Blobs,
        node: NodeId,
        transport: Arc<dyn Transport>,
        options: BlobOptions,
    ) -> Self {
        let inner = Inner {
            local,
            node,
            peers: Peers::new(transport),
            members: watch::Sender::new(None),
            downloads: Mutex::new(HashMap::new()),
            download_places: Semaphore::new(DOWNLOADS_MAX),
            memory_places: Semaphore::new(MEMORY_DOWNLOADS_MAX),
            lingering: Arc::new(Semaphore::new(LINGERING_MAX)),
            uploads: Uploads::new(),
            served: Arc::new(Semaphore::new(limits::SERVED_AT_ONCE_MAX)),
            derived: OnceLock::new(),
            differences: OnceLock::new(),
            rebuilding: Arc::new(Semaphore::new(1)),
            checked: RecentlyVerified::default(),
            unreadable: Mutex::default(),
            repair_pace: Arc::new(ByteRateLimiter::new(options.repair_bytes_per_s)),
            repair_soon: Notify::new(),
            counters: Counters::default(),
            tasks: Tasks::new(),
            options,
        };
        Self { inner: Arc::new(inner) }
    }

    pub fn set_members(&self, members: Members) {
        let members = Arc::new(members);
        self.inner
            .peers
            .keep(|node| members.keepers.contains(&node) || members.voters.contains(&node));
        self.inner.members.send_if_modified(|known| {
            let changed = known.as_ref() != Some(&members);
            *known = Some(members);
            changed
        });
    }

    /// Returns the local, unreplicated store.
    #[must_use]
    pub fn local(&self) -> &Blobs {
        &self.inner.local
    }

    /// Stores bytes and returns once they are durable on as many nodes as a quorum of the voters.
    ///
    /// # Errors
    /// After a [`PutBlobError`], the blob must not be referenced.
    pub async fn put(&self, bytes: Vec<u8>) -> Result<BlobDigest, PutBlobError> {
        let local = self.inner.local.clone();
        let bytes = Arc::new(bytes);
        let kept = Arc::clone(&bytes);
        let digest = blocking(move || local.put(&bytes)).await??;
        let total_bytes = kept.len() as u64;
        let source = match kept.len() <= PIECE_BYTES_MAX {
            true => Source::Memory(kept),
            // A large blob is still in the page cache, so avoid holding a second copy in memory.
            false => Source::File(self.open(digest).await?),
        };
        self.replicate(OutgoingBlob { digest, total_bytes, source, difference: None }).await?;
        Ok(digest)
    }

    /// Like [`PeerBlobs::put`], for a blob that was streamed to a file.
    pub async fn store(&self, writer: BlobWriter) -> Result<BlobDigest, PutBlobError> {
        let parcel = self.commit(writer).await?;
        let digest = parcel.digest;
        self.replicate(parcel).await?;
        Ok(digest)
    }

    async fn commit(&self, writer: BlobWriter) -> Result<OutgoingBlob, PutBlobError> {
        let total_bytes = writer.size_bytes();
        let digest = blocking(move || writer.commit()).await??;
        let source = match total_bytes <= PIECE_BYTES_MAX as u64 {
            true => Source::Memory(Arc::new(self.get_local(digest).await??)),
            false => Source::File(self.open(digest).await?),
        };
        Ok(OutgoingBlob { digest, total_bytes, source, difference: None })
    }

    /// Opens a blob that is larger than a piece, and therefore never packed.
    async fn open(&self, digest: BlobDigest) -> Result<Arc<File>, PutBlobError> {
        let path = self.inner.local.path(&digest);
        let opened = blocking(move || File::open(path)).await?;
        // The file was just written.
        Ok(Arc::new(opened.map_err(|_| BlobError::Missing { digest })?))
    }

    /// Reads and verifies a whole blob. Fetches it from a peer if the local replica is missing or
    /// corrupt.
    pub async fn get(&self, digest: &BlobDigest) -> Result<Vec<u8>, GetBlobError> {
        let error = match self.get_local(*digest).await? {
            Ok(bytes) => return Ok(bytes),
            Err(error @ BlobError::TooLarge { .. }) => return Err(error.into()),
            Err(error) => error,
        };
        if self.others().is_empty() {
            return Err(error.into());
        }
        if self.inner.local.is_disk_low() {
            return self.get_in_memory(*digest).await;
        }
        match self.download(*digest, Urgency::Now).await {
            Ok(()) => Ok(self.get_local(*digest).await??),
            Err(GetBlobError::Local(BlobError::DiskFull { .. })) => {
                self.get_in_memory(*digest).await
            }
            Err(error) => Err(error),
        }
    }

    async fn get_local(&self, digest: BlobDigest) -> Result<Result<Vec<u8>, BlobError>, Stopped> {
        let local = self.inner.local.clone();
        let keep = !self.is_placed_here(&digest);
        let read = blocking(move || {
            let bytes = local.get(&digest)?;
            // Mark the blob as in use so that it is not removed as surplus. A failure must not fail
            // the read.
            if keep && let Err(error) = local.touch(&digest) {
                tracing::warn!(%digest, %error, "cannot touch blob");
            }
            Ok(bytes)
        });
        let read = read.await?;
        if let Err(BlobError::Corrupt { .. }) = &read {
            self.inner.counters.corrupt.add(1);
        }
        Ok(read)
    }

    /// Ensures that a blob is in a local file of its own and returns its path. The bytes were
    /// verified on arrival; a caller that still finds them corrupt should call [`PeerBlobs::heal`].
    /// If the state references the blob, the file stays for at least [`limits::SURPLUS_AGE_MIN`].
    pub async fn ensure(&self, digest: &BlobDigest) -> Result<PathBuf, GetBlobError> {
        self.ensure_stored(digest).await?;
        match self.pin_file(*digest).await? {
            Err(BlobError::Corrupt { .. }) => self.inner.counters.corrupt.add(1),
            Err(BlobError::Missing { .. }) => {}
            pinned => return Ok(pinned?),
        }
        self.heal(digest).await
    }

    async fn pin_file(&self, digest: BlobDigest) -> Result<Result<PathBuf, BlobError>, Stopped> {
        let local = self.inner.local.clone();
        blocking(move || local.pin_file(&digest)).await
    }

    /// Ensures that a blob is in the local store, where it may be packed.
    pub(crate) async fn ensure_stored(&self, digest: &BlobDigest) -> Result<(), GetBlobError> {
        let (local, digest) = (self.inner.local.clone(), *digest);
        let keep = !self.is_placed_here(&digest);
        let found = blocking(move || match keep {
            true => local.touch(&digest),
            false => local.contains(&digest),
        });
        if !found.await?? {
            self.download(digest, Urgency::Now).await?;
        }
        Ok(())
    }

    /// Verifies a blob, fetches it from a peer if it is corrupt or missing, and returns its path.
    pub async fn heal(&self, digest: &BlobDigest) -> Result<PathBuf, GetBlobError> {
        match self.check(*digest, None).await? {
            Condition::Good => {}
            Condition::Damaged | Condition::Missing => {
                self.download(*digest, Urgency::Now).await?;
            }
        }
        Ok(self.pin_file(*digest).await??)
    }

    #[must_use]
    pub fn status(&self) -> BlobStatus {
        let inner = &*self.inner;
        BlobStatus {
            blobs_count: inner.local.total_count(),
            blobs_bytes: inner.local.total_bytes(),
            is_disk_low: inner.local.is_disk_low(),
            uploads_count: inner.uploads.count(),
            ..inner.counters.status()
        }
    }

    /// Stops all background tasks and waits for them.
    pub async fn stop(&self) {
        self.inner.tasks.end().await;
        self.inner.uploads.clear();
    }

    fn members_now(&self) -> Option<Arc<Members>> {
        self.inner.members.borrow().clone()
    }

    /// Returns all other nodes that may have blobs.
    fn others(&self) -> Vec<NodeId> {
        let Some(members) = self.members_now() else { return Vec::new() };
        let mut others: Vec<NodeId> = members.keepers.clone();
        others.extend(members.voters.iter().filter(|voter| !members.keepers.contains(voter)));
        others.retain(|node| *node != self.inner.node);
        others
    }

    /// Returns the nodes that should store a blob, best first. Empty until the membership is known.
    fn placed(&self, digest: &BlobDigest) -> Vec<NodeId> {
        let Some(members) = self.members_now() else { return Vec::new() };
        placement::placed(digest, &members.keepers, placement::copies(members.voters.len()))
    }

    fn is_placed_here(&self, digest: &BlobDigest) -> bool {
        self.placed(digest).contains(&self.inner.node)
    }

    /// Returns the deadline for transferring a blob of this size.
    fn deadline(&self, bytes: u64) -> Instant {
        Instant::now() + self.inner.options.timeout + Duration::from_secs(bytes / BYTES_PER_S_MIN)
    }

    fn downloads(&self) -> MutexGuard<'_, HashMap<BlobDigest, Download>> {
        self.inner.downloads.lock()
    }

    fn now_ms(&self) -> i64 {
        (self.inner.options.clock)()
    }
}

impl fmt::Debug for PeerBlobs {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("PeerBlobs").field("node", &self.inner.node).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
