//! Blob references in the replicated state.

use std::collections::BTreeSet;

use kedge_peer::rpc::Boxed;
use kedge_state::blobs;
use kedge_state::row::StateError;
use kedge_storage::blobs::BlobDigest;
use kedge_storage::kv::View;

use crate::handle::Handle;

/// The blobs that rows reference.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReferencedBlobs {
    pub all: BTreeSet<BlobDigest>,
    /// Blobs that every node uses. Every node stores them, regardless of placement.
    pub everywhere: BTreeSet<BlobDigest>,
    /// Lost blobs that an administrator has dropped. They do not count as missing.
    pub dropped: BTreeSet<BlobDigest>,
}

/// A source of blob references.
pub trait References: Send + Sync + 'static {
    /// Returns the blobs referenced by the local state, which may be stale. Called on a blocking
    /// thread.
    ///
    /// # Errors
    /// Fails if the state cannot be read. A partial result would cause data loss.
    fn named(&self) -> Result<ReferencedBlobs, String>;

    /// Returns once the local state includes every write acknowledged before the call.
    ///
    /// # Errors
    /// Fails if this cannot be confirmed. No blob is removed in that case.
    fn confirm(&self) -> Boxed<'_, Result<(), String>>;
}

/// Returns the blobs that a state references.
pub fn referenced_blobs(view: &dyn View) -> Result<ReferencedBlobs, StateError> {
    let blob = |digest: &[u8; 32]| BlobDigest::new(*digest);
    let all = blobs::referenced(view)?.iter().map(|d| blob(d.as_bytes())).collect();
    let feeds = kedge_state::feed_sync::active_blobs(view)?;
    let everywhere = feeds.iter().map(|digest| blob(digest.as_bytes())).collect();
    let dropped = kedge_state::loss::dropped(view)?.iter().map(|it| blob(it.as_bytes())).collect();
    Ok(ReferencedBlobs { all, everywhere, dropped })
}

impl References for Handle {
    fn named(&self) -> Result<ReferencedBlobs, String> {
        self.read(referenced_blobs).map_err(|error| error.to_string())
    }

    fn confirm(&self) -> Boxed<'_, Result<(), String>> {
        Box::pin(async { self.confirm_read().await.map_err(|error| error.to_string()) })
    }
}
