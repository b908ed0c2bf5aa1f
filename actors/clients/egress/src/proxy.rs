//! An HTTP proxy, and the name lookups that apply the address rules to its targets.

use crate::address::Rules;
use crate::fault::{Fault, FaultKind, label};
use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use url::Url;
use zeroize::Zeroizing;

/// Timeout for a local lookup, after which the proxy resolves the name. Networks that require a
/// proxy often have no DNS for external names.
const LOOKUP_MAX: Duration = Duration::from_secs(2);
/// How long the result of a lookup is cached.
const LOOKUP_LIFETIME: Duration = Duration::from_secs(60);
/// Maximum cached lookups.
const LOOKUPS_MAX: usize = 1_024;

#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    url: Url,
    /// The username and password for the proxy.
    login: Option<(String, Zeroizing<String>)>,
}

/// Omits the credentials.
impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({})", label(&self.url))
    }
}

impl Proxy {
    /// Parses `HOST:PORT`, `http://HOST:PORT` or `https://HOST:PORT`.
    ///
    /// # Errors
    /// Returns the reason. The reason does not quote `text`, which may contain a password.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let url = with_scheme(text).map_err(|_| "invalid URL; expected http://HOST:PORT")?;
        if !["http", "https"].contains(&url.scheme()) {
            return Err("the URL scheme must be http or https");
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(
                "the URL must not contain credentials; store them as registry credentials for \
                 HOST:PORT",
            );
        }
        let is_bare = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
        if url.host().is_none() || !is_bare {
            return Err("invalid URL; expected http://HOST:PORT");
        }
        Ok(Self { url, login: None })
    }

    /// Parses `[http[s]://][USER:PASSWORD@]HOST[:PORT]`, the format of the proxy variables. The
    /// credentials are percent-encoded, and a path is ignored.
    ///
    /// # Errors
    /// Returns the reason. The reason does not quote `text`, which may contain a password.
    pub fn parse_with_login(text: &str) -> Result<Self, &'static str> {
        const INVALID: &str = "invalid proxy URL; use http://[USER:PASSWORD@]HOST:PORT, and percent-encode the password";
        let url = with_scheme(text).map_err(|_| INVALID)?;
        if !["http", "https"].contains(&url.scheme()) {
            return Err("unsupported proxy scheme; use http:// or https://");
        }
        // An unencoded `/`, `?` or `#` in the password turns the credentials into the host.
        if url[url::Position::BeforePath..].contains('@') {
            return Err(INVALID);
        }
        let proxy = Self::parse(&url.origin().ascii_serialization()).map_err(|_| INVALID)?;
        if url.username().is_empty() && url.password().is_none() {
            return Ok(proxy);
        }
        let decode = |part| percent_decode_str(part).decode_utf8_lossy();
        Ok(proxy.with_login(&decode(url.username()), &decode(url.password().unwrap_or_default())))
    }

    /// Sets the credentials.
    #[must_use]
    pub fn with_login(self, username: &str, password: &str) -> Self {
        let login = (username.to_owned(), Zeroizing::new(password.to_owned()));
        Self { login: Some(login), ..self }
    }

    /// Returns `HOST[:PORT]`.
    #[must_use]
    pub fn host(&self) -> String {
        label(&self.url)
    }

    /// Returns the URL without credentials.
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.url.as_str().trim_end_matches('/')
    }

    /// Returns the username and password, so that callers can distinguish two proxies.
    #[must_use]
    pub fn login(&self) -> Option<(&str, &str)> {
        self.login.as_ref().map(|(username, password)| (username.as_str(), password.as_str()))
    }

    /// Checks the proxy's address if it is a literal. Names are checked when connecting.
    pub(crate) fn check(&self, rules: &Rules) -> Result<(), Fault> {
        let refused = |what: crate::BlockedAddress| Fault::new(FaultKind::Egress, what.to_string());
        rules.check_literal(&self.url).map_err(refused)
    }

    pub(crate) const fn url(&self) -> &Url {
        &self.url
    }

    /// Returns the URL including the credentials, for an HTTP client. It must not be displayed.
    #[must_use]
    pub fn url_with_login(&self) -> Url {
        let mut url = self.url.clone();
        if let Some((username, password)) = self.login() {
            let encode = |part| utf8_percent_encode(part, NON_ALPHANUMERIC).to_string();
            // These fail only for a URL without a host, which parsing rejects.
            let _ = url.set_username(&encode(username));
            let _ = url.set_password(Some(&encode(password)));
        }
        url
    }
}

fn with_scheme(text: &str) -> Result<Url, url::ParseError> {
    let text = text.trim();
    if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) }
}

/// The addresses of a name, and the time of the lookup.
type Lookup = (Vec<IpAddr>, Instant);

/// A cache of local lookups of the names that are requested through a proxy.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lookups(Arc<Mutex<HashMap<String, Lookup>>>);

impl Lookups {
    /// Checks all addresses of `name`, because the proxy may connect to any of them. Returns false
    /// if the name does not resolve on this machine.
    pub(crate) async fn check(&self, rules: &Rules, name: &str) -> Result<bool, Fault> {
        let addresses = self.resolve(name).await;
        for address in &addresses {
            rules
                .check_resolved(name, *address)
                .map_err(|what| Fault::new(FaultKind::Egress, what.to_string()))?;
        }
        Ok(!addresses.is_empty())
    }

    async fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let is_fresh = |(_, since): &Lookup| since.elapsed() < LOOKUP_LIFETIME;
        let cached = self.0.lock().get(name).filter(|lookup| is_fresh(lookup)).cloned();
        if let Some((addresses, _)) = cached {
            return addresses;
        }
        let found = tokio::time::timeout(LOOKUP_MAX, tokio::net::lookup_host((name, 0))).await;
        let addresses: Vec<IpAddr> = match found {
            Ok(Ok(found)) => found.map(|address| address.ip()).collect(),
            Ok(Err(_)) | Err(_) => Vec::new(),
        };
        let mut names = self.0.lock();
        if names.len() >= LOOKUPS_MAX {
            names.retain(|_, lookup| is_fresh(lookup));
        }
        if names.len() < LOOKUPS_MAX {
            names.insert(name.to_owned(), (addresses.clone(), Instant::now()));
        }
        addresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Lookups {
        /// Sets the result of a lookup, so that a test needs no DNS server.
        pub(crate) fn insert(&self, name: &str, addresses: &[&str]) {
            let addresses = addresses.iter().map(|text| text.parse().unwrap()).collect();
            let never_expires = Instant::now() + Duration::from_secs(86_400);
            self.0.lock().insert(name.to_owned(), (addresses, never_expires));
        }
    }

    #[test]
    fn a_proxy_is_a_host_and_a_port() {
        let read = |text: &str| Proxy::parse(text).map(|proxy| proxy.as_str().to_owned());
        assert_eq!(read("proxy.example:3128").unwrap(), "http://proxy.example:3128");
        assert_eq!(read(" https://proxy.example/ ").unwrap(), "https://proxy.example");
        for text in ["", "socks5://h:1", "http://h:1/path", "http://h:1/?a", "a b"] {
            assert!(read(text).is_err(), "{text}");
        }
        let refused = read("http://bob:canary@h:1").unwrap_err();
        assert!(!refused.contains("canary"), "{refused}");
        let proxy = Proxy::parse("h:1").unwrap().with_login("bob", "canary");
        assert_eq!(format!("{proxy:?}"), "Proxy(h:1)");
    }

    #[tokio::test]
    async fn names_are_looked_up_before_a_proxy_does() {
        let rules = |explicit| Rules { networks: Arc::new([]), explicit, is_for_tenant: false };
        let refused = Lookups::default().check(&rules(false), "localhost").await.unwrap_err();
        assert_eq!(refused.kind, FaultKind::Egress, "{refused:?}");
        assert!(Lookups::default().check(&rules(true), "localhost").await.unwrap());
    }
}
