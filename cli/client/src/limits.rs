//! The client's limits and their rationale.

use std::time::Duration;

/// Maximum size of a buffered response. The file list of a very large image has about a million
/// entries of 200 bytes.
pub(crate) const RESPONSE_BYTES_MAX: usize = 512 << 20;

/// Maximum size of an error response, which is more than any kedge node sends.
pub(crate) const ERROR_BYTES_MAX: usize = 1 << 20;

/// Maximum characters kept from a header of an error response. IDs have about 40.
pub(crate) const HEADER_CHARS_MAX: usize = 100;

/// Timeout for opening a connection.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Read timeout. A feed sync responds only when it finishes, which can take many minutes.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(3600);

/// The longest `Retry-After` delay that the client waits for.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);

/// The initial and maximum delay of the exponential backoff between rounds.
pub(crate) const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(4));

/// How long to wait for a node to start responding to a read before trying the next node.
pub(crate) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// An access token is replaced this long before it expires, so that it outlasts a request's retries.
pub(crate) const TOKEN_RENEWAL_MARGIN: Duration = Duration::from_secs(300);
