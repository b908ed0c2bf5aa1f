//! Shrinks the cache before free space reaches the reserve, at which the node rejects writes.

use crate::limits::{CACHE_ROOM_BYTES_MIN, FREE_DISK_INTERVAL};
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::runtime::shared::blocking;
use crate::services::Services;
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "free_disk",
    interval: FREE_DISK_INTERVAL,
    runs_on: RunsOn::AllNodes,
    is_eager: true,
    failure: "failed to shrink the cache",
    run: |services| Box::pin(free(services)),
};

async fn free(services: Arc<Services>) -> Result<u64, Fault> {
    let handle = services.shared.handle.clone();
    let cache = services.shared.cache.clone();

    let free = move || {
        let room_bytes = handle.disk_room_bytes();
        if room_bytes >= CACHE_ROOM_BYTES_MIN {
            return Ok(Ok(0));
        }
        // Free more than is missing, so that the next write does not start another pass.
        Ok(cache.free(2 * CACHE_ROOM_BYTES_MIN - room_bytes))
    };
    let removed = blocking(free).await?;
    removed.map_err(|error| Fault::transient("cache_unreadable", 500, error.to_string()))
}
