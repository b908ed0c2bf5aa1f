//! The agents' limits and their rationale.

use std::time::Duration;

/// Objects per page of an API server list. A pod takes a few kilobytes, and only one page is in
/// memory.
pub const PAGE_ITEMS: usize = 250;
/// Maximum size of a page. The API server stores objects of up to 1.5 MiB.
pub const PAGE_BYTES_MAX: usize = 256 << 20;
/// Maximum size of a watch event.
pub const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum size of an error response.
pub const ERROR_BYTES_MAX: usize = 64 << 10;
/// Maximum characters quoted from an error response.
pub const REASON_CHARS_MAX: usize = 300;
/// Timeout for opening a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Read timeout. The API server sends a bookmark about once a minute.
pub const READ_TIMEOUT: Duration = Duration::from_secs(150);
/// The duration of one watch, in seconds. The next watch resumes where it ended. It is below
/// [`READ_TIMEOUT`], because some API servers send no bookmarks.
pub const WATCH_S: u32 = 120;
/// The initial and maximum delay of the exponential backoff.
pub const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// How long the last known routes of a kind count as complete while its watch fails. Watches expire
/// regularly, and that must not change any due date.
pub const ROUTING_OUTAGE_MAX: Duration = Duration::from_secs(30);
/// How often to look for an API that was not installed.
pub const DISCOVERY_INTERVAL: Duration = Duration::from_secs(20);
/// Maximum `ExternalName` Services between a route and its pods. It also ends a loop of them.
pub const SERVICE_ALIASES_MAX: usize = 8;

/// Maximum size of a credential file or of a credential plugin's output. A certificate chain takes
/// a few kilobytes.
pub const CREDENTIAL_BYTES_MAX: u64 = 1 << 20;
/// Timeout for a kubeconfig's credential plugin. It leaves time for a login in a browser.
pub const PLUGIN_TIMEOUT: Duration = Duration::from_secs(120);
/// How often to check whether a credential plugin has exited after closing its output.
pub const PLUGIN_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How often to check for due reports, so that a container appears within five seconds.
pub const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The minimum interval between reports of a changing namespace, plus one second per 1,000 pods.
pub const REPORT_GAP: Duration = Duration::from_secs(2);
/// Maximum pods and templates per report, unless one namespace has more. Each takes a few hundred
/// bytes.
pub const REPORT_PODS: usize = 2_000;
/// Maximum namespaces per report, which is the number that a node stores at once.
pub const REPORT_NAMESPACES: usize = 100;

/// Timeout for sending a report. The nodes respond once a quorum has stored it.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(120);

/// Seconds between health reports.
pub const HEALTH_INTERVAL_S: u32 = 60;
/// Maximum problems per health report.
pub const PROBLEMS_MAX: usize = 10;

/// Maximum size of an admission review: two 1.5 MiB objects plus overhead.
pub const REVIEW_BYTES_MAX: usize = 8 << 20;
/// Memory for reviews in progress: enough for 1,000 typical reviews, or two of the maximum size.
/// The pod has 256 MiB.
pub const REVIEWS_BYTES_MAX: usize = 64 << 20;
/// Memory for reviews whose key cannot be checked during an outage. Used only if there are open
/// namespaces.
pub const UNVERIFIED_REVIEWS_BYTES_MAX: usize = 16 << 20;
/// Maximum webhook keys cached as valid. A cluster has only a few.
pub const CACHED_KEYS_MAX: usize = 1_000;
/// Shortest time between two listings of webhook configurations, which any caller can trigger.
pub const WEBHOOK_LIST_INTERVAL: Duration = Duration::from_millis(500);
/// How long the token of a replaced webhook configuration is still resolved. API servers reload
/// their configurations within seconds.
pub const REPLACED_WEBHOOK_TTL: Duration = Duration::from_secs(600);
/// Default time for which a cached "allowed" response is repeated, in seconds. It is long enough
/// for an upgrade or a failover. It also limits how long a changed policy or a moved tag is
/// ignored.
pub const CACHE_TTL_S: u64 = 3_600;
/// Maximum size of a response to a review.
pub const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Maximum cached responses, about a kilobyte each.
pub const CACHED_RESPONSES_MAX: usize = 20_000;
/// Maximum concurrent connections. An API server opens a few dozen.
pub const CONNECTIONS_MAX: usize = 500;
/// How long a stopping agent keeps serving, while Kubernetes removes it from its Service.
pub const DRAIN_WAIT: Duration = Duration::from_secs(5);
/// How long a client may take for its TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a review that specifies none. This is the Kubernetes default.
pub const REVIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest timeout that Kubernetes allows for a webhook.
pub const REVIEW_TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// How long before the timeout the agent responds.
pub const REVIEW_TIMEOUT_MARGIN: Duration = Duration::from_millis(500);
/// How long after a failure the nodes are skipped and reviews are answered from the cache.
pub const OUTAGE_COOLDOWN: Duration = Duration::from_secs(2);

/// Maximum tasks per describe request, as set by the ECS API.
pub const ECS_DESCRIBED_MAX: usize = 100;
/// Maximum services per describe request, as set by the ECS API.
pub const ECS_SERVICES_MAX: usize = 10;
/// Maximum pages in an ECS list, at 100 items each.
pub const ECS_PAGES_MAX: usize = 1_000;
/// Maximum size of an ECS response: 100 tasks with several containers each.
pub const ECS_BYTES_MAX: usize = 32 << 20;
