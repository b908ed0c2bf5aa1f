//! Limits the memory of concurrent analyses. Each one reserves its share before reading layers, and
//! waits if too little is free.

use crate::limits::{ANALYSIS_BYTES_MAX, ANALYSIS_BYTES_MIN, ANALYSIS_LAYER_FACTOR};
use crate::memory::{ContainerMemory, Reservation};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A memory pool for analyses, shared by all clones.
#[derive(Debug, Clone)]
pub struct Admission {
    room: Arc<Semaphore>,
    total_mib: u32,
    container: ContainerMemory,
}

/// An analysis's memory reservation, released on drop.
#[derive(Debug)]
pub struct AdmissionPermit {
    _in_pool: Option<OwnedSemaphorePermit>,
    _in_container: Reservation,
}

impl Admission {
    /// Creates a pool of `bytes`. An analysis that needs more than the whole pool runs alone.
    #[must_use]
    pub fn new(bytes: u64, container: ContainerMemory) -> Self {
        let total_mib = u32::try_from(bytes >> 20).unwrap_or(u32::MAX >> 4).clamp(1, u32::MAX >> 4);
        Self { room: Arc::new(Semaphore::new(total_mib as usize)), total_mib, container }
    }

    /// Waits, in FIFO order, for the memory needed to read `layer_bytes` of compressed layers.
    pub async fn enter(&self, layer_bytes: u64) -> AdmissionPermit {
        let bytes = needed(layer_bytes);
        let mib = u32::try_from(bytes >> 20).unwrap_or(u32::MAX).min(self.total_mib);

        AdmissionPermit {
            // The semaphore is never closed.
            _in_pool: self.room.clone().acquire_many_owned(mib).await.ok(),
            _in_container: self.container.reserve(bytes).await,
        }
    }
}

/// Estimates the peak memory for file bodies and facts. Both are bounded by the layers' content.
fn needed(layer_bytes: u64) -> u64 {
    let grows = layer_bytes.saturating_mul(ANALYSIS_LAYER_FACTOR);
    ANALYSIS_BYTES_MIN.saturating_add(grows).min(ANALYSIS_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[tokio::test]
    async fn large_images_wait_and_small_ones_fit_beside() {
        let room = Admission::new(1 << 30, ContainerMemory::default());
        let large = || room.enter(1 << 30).now_or_never();
        let mut inside: Vec<AdmissionPermit> = (0..4).map(|_| large().unwrap()).collect();
        assert!(large().is_none(), "the fifth waits");
        inside.pop();
        let small: Vec<_> = (0..3).map(|_| room.enter(1 << 20).now_or_never()).collect();
        assert!(small.iter().all(Option::is_some));
        assert!(large().is_none());
        drop((inside, small));
        // An analysis larger than the pool runs alone.
        let narrow = Admission::new(1 << 20, ContainerMemory::default());
        let _alone = narrow.enter(1 << 30).now_or_never().unwrap();
        assert!(narrow.enter(0).now_or_never().is_none());
    }
}
