//! Limits on the work that a registry can cause, and their rationale.

use std::time::Duration;

/// Maximum size of a manifest or index. The distribution specification requires registries to
/// accept 4 MiB; nothing larger is portable.
pub const MANIFEST_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Maximum size of a token response. Real responses are under 16 KiB.
pub const TOKEN_RESPONSE_BYTES_MAX: u64 = 256 * 1024;

/// Maximum length of a token in a request header. Servers reject longer header lines anyway.
pub const TOKEN_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes read from an error response to find its error code.
pub const ERROR_BODY_BYTES_MAX: u64 = 64 * 1024;

/// Maximum size of one page of a tag list.
pub const TAG_PAGE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Maximum pages in a tag list. This also ends a list that links to itself.
pub const TAG_PAGES_MAX: usize = 200;

/// Maximum tags per repository. Busy repositories have tens of thousands.
pub const TAGS_MAX: usize = 200_000;

/// Tags requested per page.
pub const TAG_PAGE_COUNT: usize = 1000;

/// Maximum repositories in a catalog, which is read in pages like a tag list. Large companies have
/// tens of thousands.
pub const REPOSITORIES_MAX: usize = 100_000;

/// Maximum redirects per request. A registry needs one redirect, or two if it is behind a mirror.
pub const REDIRECTS_MAX: usize = 5;

/// Maximum total length of the `WWW-Authenticate` lines that are parsed.
pub const CHALLENGE_BYTES_MAX: usize = 16 * 1024;

/// Maximum number of times that an interrupted blob download is resumed.
pub const BLOB_RESUMES_MAX: u32 = 10;

/// Chunks in flight between the network and a reading thread; a chunk is at most about 400 KiB.
pub const READER_CHUNKS: usize = 8;

/// Cap on the `Retry-After` delay. Docker Hub's quota window is six hours.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 3600);

/// The longest delay that the client waits before a retry. If the delay is longer, the client
/// returns the error to its caller.
pub const RETRY_WAIT_MAX: Duration = Duration::from_secs(10);

/// Lifetime of temporary credentials if the provider specifies no expiry. Azure's refresh tokens
/// last three hours.
pub const TEMPORARY_CREDENTIALS_TTL_DEFAULT: Duration = Duration::from_secs(3 * 3600);

/// Clock skew above which a rejected AWS request is signed again with the server's time. AWS allows
/// five minutes; less than one minute is normal.
pub const CLOCK_SKEW_MS: u64 = 60_000;

/// Maximum length of a permission name that is quoted from an AWS error.
pub const ACTION_BYTES_MAX: usize = 100;

/// How long to wait for a mirror's response before trying the next source.
pub const MIRROR_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a failed mirror is skipped.
pub const MIRROR_COOLDOWN: Duration = Duration::from_secs(60);

/// Maximum number of failed mirrors that are tracked.
pub const MIRRORS_MAX: usize = 1024;

/// Maximum cached sets of HTTP clients. A registry with its own CA certificates or proxy needs its
/// own set.
pub const CLIENTS_MAX: usize = 64;

/// Maximum time that a token is cached, regardless of `expires_in`.
pub const TOKEN_LIFE_MAX: Duration = Duration::from_secs(3600);

/// Lifetime of a token without `expires_in` (distribution specification, "Token Authentication").
pub const TOKEN_LIFE_DEFAULT: Duration = Duration::from_secs(60);

/// Safety margin before a token's expiry, so that it does not expire in transit.
pub const TOKEN_LEEWAY: Duration = Duration::from_secs(10);

/// Maximum cached tokens. Unused entries are evicted first.
pub const TOKENS_MAX: usize = 4096;

/// How long a registry's detected URL scheme is cached.
pub const SCHEME_CACHE_TTL: Duration = Duration::from_secs(600);

/// Maximum registries with a cached URL scheme.
pub const SCHEMES_MAX: usize = 1024;

/// Maximum signatures and documents of an image and its index. Three attestations a day reach this
/// after more than four years.
pub const ATTACHMENTS_MAX: usize = 5000;

/// Maximum size of one attachment. An SBOM with a file list can have tens of megabytes, and the
/// envelope's base64 adds a third.
pub const ATTACHMENT_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Maximum total size of an image's attachments, which are held in memory. It allows more than a
/// year of daily 500 KiB scan results.
pub const DISCOVERY_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Maximum time for reading an image's attachments: two requests of 200 ms for each.
pub const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(300);

/// Concurrent requests for the attachments of one image.
pub const ATTACHMENT_REQUESTS_MAX: usize = 8;

/// Maximum pages in a referrers list. This also ends a list that links to itself.
pub const REFERRER_PAGES_MAX: usize = 500;

/// Maximum nested indexes that are searched for an image. Nearly all images need one.
pub const INDEXES_MAX: usize = 16;

/// Maximum cached proofs that an index lists an image. Each takes about 250 bytes and saves a pull.
pub const INDEX_PROOFS_MAX: usize = 200_000;

/// Maximum attestation manifests in a cached proof. BuildKit writes one per image.
pub const PROOF_ATTESTATIONS_MAX: usize = 8;

/// Maximum layers that are written to a cosign tag. cosign rejects a tag with more layers.
pub const COSIGN_LAYERS_MAX: usize = 1000;

/// Maximum writes to an attachment tag that other clients update at the same time.
pub const TAG_UPDATES_MAX: usize = 10;
