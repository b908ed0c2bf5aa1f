//! The remaining pull quota, as reported by the registry. Docker Hub counts pulls across all nodes
//! that share a login (or an IP address, for anonymous pulls), so a node cannot count them
//! accurately by itself. The headers are described at
//! <https://docs.docker.com/docker-hub/usage/pulls/>.

use crate::endpoint::{Credential, Endpoint};
use http::HeaderMap;
use kedge_sha256::Sha256;

/// A registry's pull quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// Pulls allowed per window.
    pub limit: u32,
    pub remaining: u32,
    /// Length of the window in seconds.
    pub window_s: u32,
}

impl Budget {
    /// Returns true if less than a quarter of the quota remains. That quarter is reserved for
    /// user-initiated pulls.
    #[must_use]
    pub const fn is_low(&self) -> bool {
        self.remaining < self.limit.div_ceil(4)
    }

    /// Parses the rate limit headers. Returns `None` if the registry has no pull limit.
    pub(crate) fn read(headers: &HeaderMap) -> Option<Self> {
        let value = |name: &str| {
            let text = headers.get(name)?.to_str().ok()?;
            let mut parts = text.split(';').map(str::trim);
            let count = parts.next()?.parse().ok()?;
            let window = parts.find_map(|part| part.strip_prefix("w=")?.parse().ok());
            Some((count, window))
        };
        let (limit, window_s) = value("ratelimit-limit")?;
        let (remaining, _) = value("ratelimit-remaining")?;
        Some(Self { limit, remaining, window_s: window_s.unwrap_or_default() })
    }
}

/// Returns the key that pulls are counted under: a login, or this machine for anonymous pulls. The
/// key includes the password. Otherwise an account could see another account's quota by storing the
/// same username.
pub(crate) fn quota_key(endpoint: &Endpoint) -> (String, [u8; 32]) {
    let (username, password) = match &endpoint.credential {
        Credential::Basic { username, password } => (username.as_str(), password.expose()),
        Credential::Anonymous | Credential::Identity { .. } | Credential::Token { .. } => ("", ""),
    };
    let mut hasher = Sha256::new();
    for part in [username, password] {
        hasher.update((part.len() as u64).to_le_bytes());
        hasher.update(part);
    }
    (endpoint.host.clone(), hasher.finalize())
}

impl std::fmt::Display for Budget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { limit, remaining, window_s } = self;
        write!(f, "{remaining} of {limit} pulls left")?;
        match window_s / 3_600 {
            0 => Ok(()),
            hours => write!(f, " in {hours} h"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    fn read(limit: &'static str, remaining: &'static str) -> Option<Budget> {
        let mut headers = HeaderMap::new();
        headers.insert("ratelimit-limit", HeaderValue::from_static(limit));
        headers.insert("ratelimit-remaining", HeaderValue::from_static(remaining));
        Budget::read(&headers)
    }

    #[test]
    fn the_headers_of_docker_hub() {
        let budget = read("100;w=21600", "24;w=21600").unwrap();
        assert_eq!(budget, Budget { limit: 100, remaining: 24, window_s: 21_600 });
        assert_eq!(budget.to_string(), "24 of 100 pulls left in 6 h");
        assert!(budget.is_low() && !read("100", "25").unwrap().is_low());
        for (limit, remaining) in [("", ""), ("many", "1"), ("100;w=1", "-1")] {
            assert_eq!(read(limit, remaining), None, "{limit} {remaining}");
        }
        assert_eq!(Budget::read(&HeaderMap::new()), None);
    }
}
