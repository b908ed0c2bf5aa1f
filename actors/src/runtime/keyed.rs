//! A semaphore for each key, so that a tenant's queue delays only that tenant.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Gives each key the same number of permits. Idle keys use no memory.
#[derive(Debug)]
pub struct KeyedSemaphore<K> {
    permit_count: usize,
    semaphores: Mutex<HashMap<K, Weak<Semaphore>>>,
}

impl<K: Eq + Hash> KeyedSemaphore<K> {
    /// Creates a semaphore with `permit_count` permits for each key.
    #[must_use]
    pub fn new(permit_count: usize) -> Self {
        Self { permit_count, semaphores: Mutex::default() }
    }

    /// Waits for one of the permits of `key`.
    ///
    /// # Panics
    /// Never: the semaphores are not closed.
    pub async fn acquire(&self, key: K) -> OwnedSemaphorePermit {
        self.semaphore(key).acquire_owned().await.expect("the semaphore is never closed")
    }

    fn semaphore(&self, key: K) -> Arc<Semaphore> {
        let mut semaphores = self.semaphores.lock();
        if let Some(semaphore) = semaphores.get(&key).and_then(Weak::upgrade) {
            return semaphore;
        }
        semaphores.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(self.permit_count));
        semaphores.insert(key, Arc::downgrade(&semaphore));
        semaphore
    }
}
