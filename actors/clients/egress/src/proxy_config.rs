//! The proxy configuration of the process. It selects the proxy, if any, for each URL.

use crate::address::is_local;
use crate::fault::{Fault, FaultKind};
use crate::proxy::Proxy;
use hyper_util::client::proxy::matcher::Matcher;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use url::{Host, Url};

/// The environment variables that [`ProxyVariables::read`] uses.
pub const PROXY_VARIABLES: [&str; 8] = [
    "HTTPS_PROXY",
    "https_proxy",
    "HTTP_PROXY",
    "http_proxy",
    "ALL_PROXY",
    "all_proxy",
    "NO_PROXY",
    "no_proxy",
];

/// Host names of the metadata services of Google Cloud and AWS.
const METADATA_NAMES: [&str; 5] = [
    "metadata",
    "metadata.goog",
    "metadata.google.internal",
    "instance-data",
    "instance-data.ec2.internal",
];

static INSTALLED: OnceLock<ProxyConfig> = OnceLock::new();

/// The values of the proxy variables. A variable that is not set is empty.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ProxyVariables {
    https: String,
    http: String,
    all: String,
    no_proxy: String,
}

/// Omits the URLs, which may contain passwords.
impl fmt::Debug for ProxyVariables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyVariables").field("no_proxy", &self.no_proxy).finish_non_exhaustive()
    }
}

impl ProxyVariables {
    /// Reads the variables with `get`. The uppercase name wins unless its value is empty.
    pub fn read(get: impl Fn(&str) -> Option<String>) -> Self {
        let value = |name: &str| {
            let mut values = [get(name), get(&name.to_ascii_lowercase())].into_iter().flatten();
            values.find(|value| !value.trim().is_empty()).unwrap_or_default()
        };
        Self {
            https: value("HTTPS_PROXY"),
            http: value("HTTP_PROXY"),
            all: value("ALL_PROXY"),
            no_proxy: value("NO_PROXY"),
        }
    }

    /// Returns true if HTTPS requests connect directly, although `ALL_PROXY` is set.
    #[must_use]
    pub fn ignores_all_proxy(&self) -> bool {
        self.https.is_empty() && !self.all.is_empty() && Proxy::parse_with_login(&self.all).is_err()
    }

    /// Returns the entries of `NO_PROXY`.
    pub fn no_proxy(&self) -> impl Iterator<Item = &str> {
        self.no_proxy.split([',', ' ', '\t', '\n']).filter(|entry| !entry.is_empty())
    }
}

/// The proxy for one URL scheme, or the error from parsing its variable. An invalid variable fails
/// only the requests that would use the proxy. No request bypasses the proxy, and commands that
/// need no network access still work.
type Choice = Option<Result<Proxy, String>>;

/// Selects the proxy for a URL. The default configuration uses no proxy.
#[derive(Debug, Clone, Default)]
pub struct ProxyConfig {
    https: Choice,
    http: Choice,
    /// The `NO_PROXY` entries, grouped by the port that they are limited to.
    bypass: Arc<[(Option<u16>, Matcher)]>,
    tunnels_loopback: bool,
}

impl ProxyConfig {
    /// Returns the configuration that the environment variables describe.
    #[must_use]
    pub fn from_variables(variables: &ProxyVariables) -> Self {
        // ALL_PROXY often names a SOCKS proxy for other programs, which is not an error.
        let fallback = Proxy::parse_with_login(&variables.all).ok();
        let choose = |name: &str, text: &str| {
            if text.is_empty() {
                return fallback.clone().map(Ok);
            }
            Some(Proxy::parse_with_login(text).map_err(|what| format!("{name}: {what}")))
        };
        let https = choose("HTTPS_PROXY", &variables.https);
        let http = choose("HTTP_PROXY", &variables.http);
        Self { https, http, ..Self::default() }.with_no_proxy(variables.no_proxy())
    }

    /// Replaces the proxy for both schemes. `None` disables it.
    #[must_use]
    pub fn with_proxy(self, proxy: Option<Proxy>) -> Self {
        Self { https: proxy.clone().map(Ok), http: proxy.map(Ok), ..self }
    }

    /// Replaces the hosts that bypass the proxy. The entries have the syntax of `NO_PROXY`.
    #[must_use]
    pub fn with_no_proxy<'a>(self, entries: impl IntoIterator<Item = &'a str>) -> Self {
        let mut by_port = BTreeMap::<Option<u16>, Vec<&str>>::new();
        for entry in entries {
            let (host, port) = split_port(entry.trim());
            // The matcher applies `*` only to names, and does not support the form `*.example.com`.
            let host = if host == "*" { "*,0.0.0.0/0,::/0" } else { host.trim_start_matches("*.") };
            by_port.entry(port).or_default().push(host.trim_end_matches('.'));
        }
        // The matcher only evaluates the list, so its proxy is a placeholder.
        let matcher =
            |hosts: &[&str]| Matcher::builder().all("proxy").no(hosts.join(",")).build_lossy();
        let bypass = by_port.iter().map(|(port, hosts)| (*port, matcher(hosts))).collect();
        Self { bypass, ..self }
    }

    /// Lets [`crate::Reach::Guarded`] clients use a proxy on loopback for `https://` URLs with a
    /// literal loopback address. Such a proxy is usually the local end of a tunnel to that server.
    #[must_use]
    pub fn with_loopback_tunnel(self) -> Self {
        Self { tunnels_loopback: true, ..self }
    }

    /// Applies the configuration to all clients that this process creates later. Only the first
    /// call has an effect.
    pub fn install(self) {
        let _ = INSTALLED.set(self);
    }

    /// Returns the configuration of this process.
    #[must_use]
    pub fn installed() -> Self {
        INSTALLED.get().cloned().unwrap_or_default()
    }

    /// Returns the proxy, or the error of its variable, for each URL scheme that has one.
    pub fn proxies(&self) -> impl Iterator<Item = (&'static str, &Result<Proxy, String>)> {
        let choices = [("https", &self.https), ("http", &self.http)];
        choices.into_iter().filter_map(|(scheme, choice)| Some((scheme, choice.as_ref()?)))
    }

    /// Returns the proxy for `url`, or `None` for a direct connection.
    ///
    /// # Errors
    /// The variable that applies to `url` is not a proxy URL.
    pub fn proxy_for(&self, url: &Url) -> Result<Option<&Proxy>, Fault> {
        let choice = self.proxies().find(|(scheme, _)| *scheme == url.scheme());
        match choice.filter(|_| !is_always_direct(url) && !self.is_bypassed(url)) {
            None => Ok(None),
            Some((_, Ok(proxy))) => Ok(Some(proxy)),
            Some((_, Err(what))) => Err(Fault::new(FaultKind::Connection, what.clone())),
        }
    }

    /// Returns the proxy that [`ProxyConfig::with_loopback_tunnel`] selects for `url`.
    pub(crate) fn loopback_tunnel(&self, url: &Url) -> Option<&Proxy> {
        let proxy = self.https.as_ref()?.as_ref().ok()?;
        let applies = self.tunnels_loopback
            && url.scheme() == "https"
            && is_loopback_address(url)
            && is_loopback_address(proxy.url())
            && !self.is_bypassed(url);
        applies.then_some(proxy)
    }

    fn is_bypassed(&self, url: &Url) -> bool {
        let host = url.host_str().unwrap_or_default().trim_end_matches('.');
        let Ok(uri) = format!("https://{host}/").parse::<http::Uri>() else { return false };
        self.bypass.iter().any(|(port, matcher)| {
            (port.is_none() || *port == url.port_or_known_default())
                && matcher.intercept(&uri).is_none()
        })
    }
}

/// Splits `HOST:PORT` and `[IPV6]:PORT`. Other entries have no port.
fn split_port(entry: &str) -> (&str, Option<u16>) {
    let split =
        entry.rsplit_once(':').filter(|(host, _)| host.ends_with(']') || !host.contains(':'));
    let split = split.and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
    let (host, port) = split.unwrap_or((entry, None));
    (host.trim_matches(['[', ']']), port)
}

fn address_of(url: &Url) -> Option<IpAddr> {
    match url.host()? {
        Host::Ipv4(address) => Some(address.into()),
        Host::Ipv6(address) => Some(address.into()),
        Host::Domain(_) => None,
    }
}

fn is_loopback_address(url: &Url) -> bool {
    address_of(url).is_some_and(|address| address.is_loopback())
}

/// Returns true for hosts, such as `localhost`, that refer to a different machine when a proxy
/// connects to them.
fn is_always_direct(url: &Url) -> bool {
    let name = url.domain().unwrap_or_default().trim_end_matches('.');
    address_of(url).is_some_and(is_local)
        || name == "localhost"
        || name.ends_with(".localhost")
        || METADATA_NAMES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(variables: &[(&str, &str)]) -> ProxyConfig {
        let get = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        ProxyConfig::from_variables(&ProxyVariables::read(get))
    }

    /// Only selects the proxy; no test of this module opens a connection.
    fn route(config: &ProxyConfig, url: &str) -> String {
        let proxy = config.proxy_for(&url.parse().unwrap()).unwrap();
        proxy.map_or_else(|| "direct".to_owned(), Proxy::host)
    }

    #[test]
    fn each_scheme_has_its_variable_and_uppercase_wins() {
        let routes = |variables: &[(&str, &str)]| {
            ["https://a.example", "http://a.example"].map(|url| route(&config(variables), url))
        };
        assert_eq!(routes(&[]), ["direct", "direct"]);
        assert_eq!(routes(&[("HTTPS_PROXY", "s:1"), ("https_proxy", "t:1")]), ["s:1", "direct"]);
        assert_eq!(routes(&[("HTTP_PROXY", ""), ("http_proxy", "p:1")]), ["direct", "p:1"]);
        assert_eq!(routes(&[("all_proxy", "a:1"), ("http_proxy", "p:1")]), ["a:1", "p:1"]);
        assert_eq!(routes(&[("ALL_PROXY", "socks5://a:1")]), ["direct", "direct"]);
    }

    #[test]
    fn no_proxy_matches_domains_addresses_networks_and_ports() {
        for (list, host, expected) in [
            ("corp.example", "corp.example", "direct"),
            ("corp.example", "a.b.corp.example.", "direct"),
            ("corp.example", "notcorp.example", "p:1"),
            ("x, .CORP.example", "a.corp.example", "direct"),
            ("x *.corp.example", "a.corp.example", "direct"),
            ("corp.example:5000", "corp.example:5000", "direct"),
            ("corp.example:5000", "corp.example", "p:1"),
            ("corp.example:443", "corp.example", "direct"),
            ("192.0.2.0/25", "192.0.2.7", "direct"),
            ("192.0.2.0/25", "192.0.2.200", "p:1"),
            ("2001:db8::/32", "[2001:db8::1]", "direct"),
            ("2001:db8::1", "[2001:db8::1]", "direct"),
            ("[2001:db8::1]:5000", "[2001:db8::1]:5000", "direct"),
            ("*", "a.example", "direct"),
            ("*", "192.0.2.7", "direct"),
            (",,", "a.example", "p:1"),
        ] {
            let config = config(&[("HTTPS_PROXY", "p:1"), ("no_proxy", list)]);
            assert_eq!(route(&config, &format!("https://{host}")), expected, "{list} {host}");
        }
    }

    #[test]
    fn loopback_and_metadata_are_direct() {
        let config = config(&[("ALL_PROXY", "127.0.0.1:1")]).with_loopback_tunnel();
        let loopback = ["localhost", "a.localhost.", "127.1.2.3", "[::1]", "[::ffff:127.0.0.1]"];
        let metadata = ["169.254.169.254", "[fd00:ec2::254]", "metadata.google.internal"];
        for host in loopback.into_iter().chain(metadata) {
            for scheme in ["http", "https"] {
                assert_eq!(route(&config, &format!("{scheme}://{host}")), "direct", "{host}");
            }
        }
        assert_eq!(route(&config, "https://10.0.0.1"), "127.0.0.1:1");
    }

    #[test]
    fn a_loopback_tunnel_needs_https_and_two_loopback_addresses() {
        let tunnels = |config: &ProxyConfig, url: &str| {
            config.loopback_tunnel(&url.parse().unwrap()).is_some()
        };
        let local = config(&[("ALL_PROXY", "127.0.0.1:1")]);
        assert!(!tunnels(&local, "https://127.0.0.1:2"));
        let local = local.with_loopback_tunnel();
        assert!(tunnels(&local, "https://127.0.0.1:2"));
        assert!(!tunnels(&local, "http://127.0.0.1:2") && !tunnels(&local, "https://localhost:2"));
        assert!(!tunnels(&local.with_no_proxy(["127.0.0.1"]), "https://127.0.0.1:2"));
        let remote = config(&[("ALL_PROXY", "p:1")]).with_loopback_tunnel();
        assert!(!tunnels(&remote, "https://127.0.0.1:2"));
    }

    #[test]
    fn an_invalid_variable_fails_only_its_requests_and_hides_the_password() {
        for text in ["socks5://bob:canary@p:1", "http://bob:canary/x@p:1", "http://bob:1#canary@p"]
        {
            let config = config(&[("HTTPS_PROXY", text), ("NO_PROXY", "corp.example")]);
            let fault = config.proxy_for(&"https://a.example".parse().unwrap()).unwrap_err();
            assert!(fault.what.starts_with("HTTPS_PROXY: "), "{fault:?}");
            assert!(!format!("{fault:?} {config:?}").contains("canary"), "{config:?}");
            assert_eq!(route(&config, "https://corp.example"), "direct");
        }
        let variables = ProxyVariables::read(|name| {
            (name == "HTTPS_PROXY").then(|| "http://bob:canary@p:1".to_owned())
        });
        let shown = format!("{variables:?} {:?}", ProxyConfig::from_variables(&variables));
        assert!(!shown.contains("canary"), "{shown}");
    }
}
