//! Limits on identity provider responses.

use std::time::Duration;

/// Maximum response size. A large company's key set is about 20 KiB, and a token with 200 groups
/// about 40 KiB.
pub const ANSWER_BYTES_MAX: usize = 256 << 10;
/// Maximum token size.
pub const TOKEN_BYTES_MAX: usize = 128 << 10;
/// Maximum number of keys per provider. Providers have one or two per algorithm, plus previous
/// keys.
pub const KEYS_MAX: usize = 64;
/// Maximum nesting depth of a SAML document. An assertion has about 10 levels.
pub const XML_DEPTH_MAX: u32 = 64;
/// Maximum number of groups that directory searches may return for one user. A login with more
/// groups is rejected.
pub const GROUPS_MAX: usize = 2_000;
/// Maximum number of group IDs in one Microsoft Graph membership check, which is Graph's limit.
pub const GRAPH_GROUPS_MAX: usize = 20;
/// Maximum size of a subject (OpenID Connect Core 2).
pub const SUBJECT_BYTES_MAX: usize = 255;
/// Maximum length of provider text shown to users.
pub const PROVIDER_MESSAGE_CHARS_MAX: usize = 200;
/// Timeout for one request, during which a user is waiting.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a provider's endpoints and keys are cached. A withdrawn key is rejected after this
/// time.
pub const DISCOVERY_TTL: Duration = Duration::from_secs(600);
/// Minimum interval between key refreshes that an unknown key ID triggers. Anyone can send a token
/// with a forged key ID.
pub const KEY_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// Allowed clock skew between kedge and the provider, in seconds.
pub const CLOCK_SKEW_S: i64 = 60;
/// Maximum age of an ID token at login, in seconds.
pub const TOKEN_AGE_MAX_S: i64 = 600;
/// Maximum number of directory entries read by one batch query.
pub const ENTRIES_MAX: usize = 200;
