//! Limits of the agents, with their reasons.

use std::time::Duration;

/// Pods on a page of the API server's list: some kilobytes each, and only one page is in memory.
pub const PAGE_ITEMS: usize = 250;
/// Bytes of such a page; the API server stores objects of at most 1.5 MiB.
pub const PAGE_BYTES_MAX: usize = 256 << 20;
/// Bytes of one change that the API server tells of.
pub const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Bytes of an error answer.
pub const ERROR_BYTES_MAX: usize = 64 << 10;
/// Characters of an answer's text that people are shown.
pub const REASON_CHARS_MAX: usize = 300;
/// Time for a connection to come about.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest silence: the API server marks its place about once a minute.
pub const SILENCE_MAX: Duration = Duration::from_secs(150);
/// How long one watch lasts, in seconds; the next one goes on where it ended.
pub const WATCH_S: u32 = 300;
/// First and longest pause after something failed; it doubles.
pub const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// How often it is looked at what is to be reported: a container shows within five seconds.
pub const REPORT_LOOK: Duration = Duration::from_millis(500);
/// A namespace that changes all the time is reported this long after its last report, and a second later
/// for each thousand of its pods.
pub const REPORT_GAP: Duration = Duration::from_secs(2);
/// Pods in one report, unless a single namespace has more: some hundred bytes each.
pub const REPORT_PODS: usize = 2_000;
/// Namespaces in one report: what the node stores at a time.
pub const REPORT_NAMESPACES: usize = 100;

/// How long the nodes may take for a report: they answer when a majority has it.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(120);

/// Seconds between two reports of how the agent is.
pub const HEALTH_INTERVAL_S: u32 = 60;
/// Problems that such a report tells of.
pub const PROBLEMS_MAX: usize = 10;

/// Bytes of a question of Kubernetes: objects of 1.5 MiB, twice, and what is around them.
pub const REVIEW_BYTES_MAX: usize = 8 << 20;
/// Memory for reviews in progress: 1,000 usual ones, or two of the largest. The pod has 256 MiB.
pub const REVIEWS_BYTES_MAX: usize = 64 << 20;
/// The same for callers whose key cannot be checked during an outage, if there are open namespaces.
pub const UNVERIFIED_REVIEWS_BYTES_MAX: usize = 16 << 20;
/// Webhook keys that are remembered as valid: a cluster has a few.
pub const KEYS_KEPT_MAX: usize = 1_000;
/// Shortest time between two listings of webhook configurations, which any caller can trigger.
pub const WEBHOOK_LIST_INTERVAL: Duration = Duration::from_millis(500);
/// Default for how long a cached "allowed" is repeated, in seconds. It covers an upgrade or a failover,
/// and bounds how long a changed policy or a moved tag is ignored.
pub const CACHE_TTL_S: u64 = 3_600;
/// Bytes of an answer to a review.
pub const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Answers that are remembered, about a kilobyte each.
pub const ANSWERS_KEPT_MAX: usize = 20_000;
/// Connections at a time: an API server opens some dozens.
pub const CONNECTIONS_MAX: usize = 500;
/// How long a client may take for its TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long Kubernetes waits when it does not say: its own default.
pub const PATIENCE: Duration = Duration::from_secs(10);
/// The longest timeout that Kubernetes allows for a webhook.
pub const PATIENCE_MAX: Duration = Duration::from_secs(30);
/// How much earlier it is answered.
pub const PATIENCE_MARGIN: Duration = Duration::from_millis(500);
/// After the nodes were away they are asked again this much later; until then memory answers.
pub const AWAY: Duration = Duration::from_secs(2);

/// Things that one question to ECS is about, by its own rule.
pub const ECS_DESCRIBED_MAX: usize = 100;
/// Services that one question to ECS is about, by its own rule.
pub const ECS_SERVICES_MAX: usize = 10;
/// Pages of one list of ECS: 100 things on each.
pub const ECS_PAGES_MAX: usize = 1_000;
/// Bytes of an answer of ECS: a hundred tasks with some containers each.
pub const ECS_BYTES_MAX: usize = 32 << 20;
