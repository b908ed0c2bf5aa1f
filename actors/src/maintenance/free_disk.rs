//! Shrinks the cache before free space reaches the reserve, at which the node rejects writes.

use crate::limits::CACHE_ROOM_BYTES_MIN;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use crate::services::Services;

pub(super) async fn free(services: &Services) -> Result<u64, Fault> {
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
