//! Limits the memory used by large verdicts: only a few requests hold them at a time, and the
//! others wait.

use std::sync::Arc;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

/// One request's share of the budget. It is reserved when the request first creates or reads a
/// large verdict, and released on drop. Hold it with the verdict until the response is written.
#[derive(Debug)]
pub struct MemoryBudget {
    shares: Arc<Semaphore>,
    reserved: Mutex<Option<OwnedSemaphorePermit>>,
}

impl MemoryBudget {
    pub(crate) fn new(shares: Arc<Semaphore>) -> Self {
        Self { shares, reserved: Mutex::default() }
    }

    /// Waits for a share unless the request already has one. Returns true if the share is new. The
    /// caller may release a new share if it turns out to be unnecessary.
    pub(crate) async fn reserve(&self) -> bool {
        let mut reserved = self.reserved.lock().await;
        let is_new = reserved.is_none();
        if is_new {
            // The semaphore is never closed.
            *reserved = Arc::clone(&self.shares).acquire_owned().await.ok();
        }
        is_new
    }

    pub async fn release(&self) {
        *self.reserved.lock().await = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_request_takes_one_share_and_gives_it_back() {
        let shares = Arc::new(Semaphore::new(1));
        let [first, second] = [(); 2].map(|()| MemoryBudget::new(Arc::clone(&shares)));
        assert!(first.reserve().await);
        assert!(!first.reserve().await, "a second verdict of the same request does not wait");
        assert_eq!(shares.available_permits(), 0);
        first.release().await;
        assert!(second.reserve().await);
        drop(second);
        assert_eq!(shares.available_permits(), 1);
    }
}
