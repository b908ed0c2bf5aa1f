//! Timeouts and size limits for notifications.

use std::time::Duration;

/// Timeout for one delivery. Standard Webhooks recommends 15 to 30 seconds.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for one email. Many servers scan a message before replying. The timeout must be shorter
/// than the delivery's lease, because another node sends the email again when the lease expires.
pub const MAIL_TIMEOUT: Duration = Duration::from_secs(50);
/// Timeout for closing a connection.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum size of a response body to read. GitHub returns the whole issue, and Jira the allowed
/// values of every field of a transition.
pub const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of an endpoint's response text shown to users.
pub const RESPONSE_CHARS_MAX: usize = 200;
/// Execution budget of one template: about 3 MB of output, far more than a message needs.
pub const TEMPLATE_FUEL: u64 = 50_000;
/// Maximum size of rendered text. GitHub and Jira accept about 32,000 characters, and mail servers
/// accept more.
pub const TEXT_BYTES_MAX: usize = 30_000;
/// Maximum title length. Jira accepts 255 characters and Slack 150.
pub const TITLE_CHARS_MAX: usize = 150;
/// Maximum number of findings listed for one asset. The link to the asset leads to the others.
pub const ASSET_FINDINGS_MAX: usize = 5;
/// Maximum number of failed rules listed for one asset.
pub const ASSET_RULES_MAX: usize = 5;
/// Maximum number of blocked images in one message for which a fix plan is computed.
pub const ASSET_PLANS_MAX: usize = 3;
/// Timeout for looking up the assets of one message. Together with [`MAIL_TIMEOUT`], it must be
/// shorter than the delivery's lease.
pub const ASSET_LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
/// Minimum time between two requests to Slack or GitHub, as both services require.
pub const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// How long a message waits for the preceding messages to Slack or GitHub. Together with
/// [`ASSET_LOOKUP_TIMEOUT`] and [`RESPONSE_TIMEOUT`], it must be shorter than the delivery's lease.
pub const THROTTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest rate limit that a node remembers. GitHub's limits reset every hour.
pub const THROTTLE_PAUSE_MS_MAX: i64 = 3_600_000;
/// Backoff that GitHub requires after a rate limit error without a reset time.
pub const GITHUB_BACKOFF_MS: i64 = 60_000;
/// Longest time for which an OAuth access token is cached.
pub const TOKEN_CACHE_SECONDS_MAX: i64 = 3_600;
/// Maximum size of an endpoint's Jira options or OAuth settings, which share its row.
pub const OPTIONS_BYTES_MAX: usize = 8 << 10;
/// Maximum length of Jira's list of field errors or transitions shown to users.
pub const JIRA_LIST_CHARS_MAX: usize = 1_000;
