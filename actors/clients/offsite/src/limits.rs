//! The limits of this crate and their rationale.

use std::time::Duration;

/// The size of one upload part, which is held in memory for signing. With at most 10,000 parts, a
/// file can be 160 GB.
pub const PART_BYTES: usize = 16 << 20;

/// Maximum size of a response other than a download. A listing page has 1,000 names.
pub const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// Maximum pages in a listing, at 1,000 names each.
pub const PAGES_MAX: usize = 100;

/// The age after which an incomplete upload counts as abandoned. No upload takes this long.
pub const UPLOAD_AGE_MAX: Duration = Duration::from_secs(2 * 24 * 3_600);

/// Maximum abandoned uploads that are deleted before a new upload. The new upload waits for these
/// deletions.
pub const UPLOADS_DELETED_MAX: usize = 20;

/// Maximum attempts per request.
pub const ATTEMPTS_MAX: u32 = 4;

/// Delay before the first retry. It doubles each time.
pub const RETRY_FIRST: Duration = Duration::from_millis(500);

/// Timeout for opening a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for each read of a response.
pub const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum size of a credentials file.
pub const CREDENTIALS_BYTES_MAX: u64 = 64 * 1024;
