//! Limits the memory of attachments. Any user who can push to a repository controls their size.

use super::Signatures;
use crate::limits::{SIGNATURE_CHUNK_BYTES, SIGNATURE_LARGE_BYTES};
use kedge_model::signature::Attachments;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Held while an image's attachments are in memory.
pub(super) struct Reservation {
    large: Arc<Semaphore>,
    large_permit: Option<OwnedSemaphorePermit>,
    registry_permit: Option<OwnedSemaphorePermit>,
}

impl Signatures {
    pub(super) fn reserve(&self, registry_permit: Option<OwnedSemaphorePermit>) -> Reservation {
        Reservation { large: Arc::clone(&self.large), large_permit: None, registry_permit }
    }
}

impl Reservation {
    pub(super) const fn is_large(&self) -> bool {
        self.large_permit.is_some()
    }

    /// Waits until no other large collection is in memory.
    pub(super) async fn enlarge(&mut self) {
        if !self.is_large() {
            // Small lookups must not wait for large ones.
            drop(self.registry_permit.take());
            let permit = Arc::clone(&self.large).acquire_owned().await;
            self.large_permit = Some(permit.expect("the semaphore is never closed"));
        }
    }

    /// Makes room for stored attachments, whose number of chunks shows their size.
    pub(super) async fn fit(&mut self, stored: &Attachments) {
        if stored.contents.len() * SIGNATURE_CHUNK_BYTES > SIGNATURE_LARGE_BYTES {
            self.enlarge().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use kedge_artifact::digest::Digest;

    #[test]
    fn only_large_collections_wait_for_each_other() {
        let [large, registry] = [1, 2].map(|count| Arc::new(Semaphore::new(count)));
        let [mut first, mut second] = [(); 2].map(|()| Reservation {
            large: Arc::clone(&large),
            large_permit: None,
            registry_permit: Arc::clone(&registry).try_acquire_owned().ok(),
        });
        let fits = |memory: &mut Reservation, chunk_count| {
            let blob = Digest::of(b"blob");
            let contents = vec![blob; chunk_count];
            let stored =
                Attachments { listing: blob, contents, verification: blob, trust_id: blob };
            memory.fit(&stored).now_or_never().is_some()
        };
        assert!(fits(&mut first, 32) && fits(&mut second, 16));
        assert!(!fits(&mut second, 32));
        assert_eq!(registry.available_permits(), 2);
        drop(first);
        assert!(fits(&mut second, 32));
    }
}
