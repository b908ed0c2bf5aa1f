//! Limits for the use and repair of a node's disk.

use std::time::Duration;

/// Size of the disk cache for layers and matches. The least recently used entries are evicted
/// first.
pub const CACHE_BYTES_MAX: u64 = 2 << 30;
/// Free space above the reserve below which the cache shrinks: more than a node writes between two
/// checks.
pub const CACHE_ROOM_BYTES_MIN: u64 = 128 << 20;
/// How often a node compares its free space with [`CACHE_ROOM_BYTES_MIN`].
pub const FREE_DISK_INTERVAL: Duration = Duration::from_secs(5);
/// Images that one repair request analyzes again. The client repeats the request for more.
pub const REPAIR_ANALYSES_MAX: usize = 20;
/// The disk forecast extrapolates the growth of this many days.
pub const DISK_HISTORY_DAYS: i64 = 30;
/// Daily samples that the disk forecast needs. A week includes working days and a weekend.
pub const DISK_SAMPLES_MIN: usize = 7;
/// Size of the file with these samples, which take about 40 bytes each.
pub const DISK_HISTORY_BYTES_MAX: u64 = 16 * 1024;
