//! Settings of the REST interface.

use crate::frame::proxy::parse;
use crate::limits::{REQUEST_TIMEOUT, REQUESTS_MAX};
use serde::{Deserialize, Serialize};

/// Field names are keys of the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Limit for concurrent reads, and separately for writes. Further requests get 503, and an account
    /// with more than half gets 429. Verdicts have their own limit of a quarter of this value. Health,
    /// metrics and cluster requests do not count.
    pub requests_max: usize,
    pub request_timeout_s: u64,
    /// Addresses and networks (`address/prefix`) of the proxies whose `X-Forwarded-For` and
    /// `X-Forwarded-Proto` headers are trusted.
    pub trusted_proxies: Vec<String>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            requests_max: REQUESTS_MAX,
            request_timeout_s: REQUEST_TIMEOUT.as_secs(),
            trusted_proxies: Vec::new(),
        }
    }
}

impl Options {
    /// The first trusted proxy that is neither an address nor a network.
    #[must_use]
    pub fn malformed_proxy(&self) -> Option<&str> {
        self.trusted_proxies.iter().map(String::as_str).find(|text| parse(text).is_none())
    }
}
