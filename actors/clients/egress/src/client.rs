//! The HTTP client for outbound requests.

use crate::address::{GuardedResolver, Rules};
use crate::fault::{Fault, FaultKind};
use crate::identity::ClientIdentity;
use crate::proxy::{Lookups, Proxy};
use crate::proxy_config::ProxyConfig;
use crate::tls::{self, Trust};
use http::Method;
use rustls::sign::SingleCertAndKey;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// Maximum header lines in a response. hyper also limits their total size to about 400 KiB.
pub const HEADERS_MAX: usize = 100;

/// The destinations that a client may connect to.
#[derive(Clone)]
pub enum Reach {
    /// Addresses that the egress rules allow, for user-supplied URLs. Uses the installed
    /// [`ProxyConfig`]; the rules then apply to the target, not to the proxy.
    Guarded(Rules),
    /// Like `Guarded`, but through a proxy that was set by a user who has permission to allow
    /// internal addresses. TLS is required. The rules apply to the proxy's target
    /// ([`Client::request`]).
    Through(Rules, Proxy),
    /// Any address, for URLs that the operator configured.
    Anywhere {
        /// URL of a proxy for all requests, in place of the installed [`ProxyConfig`].
        proxy: Option<String>,
    },
    /// Any address, never through a proxy. For metadata services.
    Direct,
}

/// Omits the proxy URL, which may contain a password.
impl std::fmt::Debug for Reach {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Guarded(rules) => f.debug_tuple("Guarded").field(rules).finish(),
            Self::Through(rules, proxy) => {
                f.debug_tuple("Through").field(rules).field(proxy).finish()
            }
            Self::Anywhere { proxy: Some(_) } => f.write_str("Anywhere through a proxy"),
            Self::Anywhere { proxy: None } => f.write_str("Anywhere"),
            Self::Direct => f.write_str("Direct"),
        }
    }
}

#[derive(Debug, Clone)]
pub struct Options {
    /// `User-Agent` of every request.
    pub user_agent: String,
    pub reach: Reach,
    pub trust: Trust,
    /// Timeout for the TCP connection and TLS handshake.
    pub connect_timeout: Duration,
    /// Timeout for each read of a response.
    pub read_timeout: Duration,
}

/// An error building a client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    #[error("invalid CA certificate: {0}")]
    Root(String),
    /// The proxy URL is invalid. It may contain a password, so the message omits it.
    #[error("invalid proxy URL")]
    Proxy,
    #[error("{0}")]
    Client(String),
}

/// An HTTP/1.1 client. Cheap to clone. Clones share a connection pool. Separately built clients
/// have separate pools, so a connection is never reused under different rules.
#[derive(Debug, Clone)]
pub struct Client {
    http: Connectors,
    rules: Option<Rules>,
    /// The proxy of one registry or feed. All requests use it, and `config` is ignored.
    own_proxy: Option<Proxy>,
    config: ProxyConfig,
    lookups: Lookups,
    verifies_certificates: bool,
}

/// One HTTP client for direct connections and one for proxied connections. They are separate
/// because the address rules apply to direct connections, but not to the address of the operator's
/// proxy.
#[derive(Clone)]
struct Connectors {
    direct: reqwest::Client,
    proxied: Option<reqwest::Client>,
}

/// Omits the clients, which contain the proxy credentials.
impl std::fmt::Debug for Connectors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connectors").finish_non_exhaustive()
    }
}

impl Client {
    /// Builds a client that uses the installed [`ProxyConfig`].
    pub fn new(options: &Options) -> Result<Self, SetupError> {
        Self::with_identity(options, None)
    }

    /// Like [`Client::new`], with a certificate for servers that request one.
    pub fn with_identity(
        options: &Options,
        identity: Option<&ClientIdentity>,
    ) -> Result<Self, SetupError> {
        Self::with_config(options, identity, ProxyConfig::installed())
    }

    fn with_config(
        options: &Options,
        identity: Option<&ClientIdentity>,
        mut config: ProxyConfig,
    ) -> Result<Self, SetupError> {
        let mut tls = tls::config(&options.trust)?;
        if let Some(ClientIdentity(key)) = identity {
            tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(Arc::clone(key)));
        }
        let (mut direct, mut proxied) = (builder(options, tls.clone()), builder(options, tls));
        let (rules, own_proxy) = match &options.reach {
            Reach::Guarded(rules) => (Some(rules.clone()), None),
            Reach::Through(rules, proxy) => {
                // A user supplied this proxy, so its address is checked like a registry's.
                let own = Rules { explicit: true, ..rules.clone() };
                proxy.check(&own).map_err(|fault| SetupError::Client(fault.what))?;
                proxied = proxied.dns_resolver(GuardedResolver(own));
                (Some(rules.clone()), Some(proxy.clone()))
            }
            Reach::Anywhere { proxy } => {
                let proxy = proxy.as_deref().map(Proxy::parse_with_login).transpose();
                (None, proxy.map_err(|_| SetupError::Proxy)?)
            }
            Reach::Direct => {
                config = ProxyConfig::default();
                (None, None)
            }
        };
        if let Some(rules) = &rules {
            direct = direct.dns_resolver(GuardedResolver(rules.clone()));
        }
        if own_proxy.is_some() {
            config = ProxyConfig::default().with_proxy(own_proxy.clone());
        }
        let mut has_proxy = false;
        for (scheme, proxy) in config.proxies() {
            let Ok(url) = proxy.as_ref().map(Proxy::url_with_login) else { continue };
            let proxy = if scheme == "https" {
                reqwest::Proxy::https(url)
            } else {
                reqwest::Proxy::http(url)
            };
            proxied = proxied.proxy(proxy.map_err(|_| SetupError::Proxy)?);
            has_proxy = true;
        }
        let build = |builder: reqwest::ClientBuilder| {
            builder.build().map_err(|error| SetupError::Client(error.to_string()))
        };
        let proxied = has_proxy.then(|| build(proxied)).transpose()?;
        Ok(Self {
            http: Connectors { direct: build(direct)?, proxied },
            rules,
            own_proxy,
            config,
            lookups: Lookups::default(),
            verifies_certificates: matches!(options.trust, Trust::Roots(_)),
        })
    }

    /// Returns the proxy that a request to `url` uses.
    ///
    /// # Errors
    /// See [`ProxyConfig::proxy_for`].
    pub fn proxy_for(&self, url: &Url) -> Result<Option<&Proxy>, Fault> {
        let tunnel = || self.rules.as_ref().and_then(|_| self.config.loopback_tunnel(url));
        match self.own_proxy.as_ref().or_else(tunnel) {
            Some(proxy) => Ok(Some(proxy)),
            None => self.config.proxy_for(url),
        }
    }

    /// Begins a request.
    ///
    /// # Errors
    /// The address rules reject the URL, or its proxy variable is invalid. Without a proxy, the
    /// addresses of a name are checked later, when the connection is opened.
    pub async fn request(
        &self,
        method: Method,
        url: &Url,
    ) -> Result<reqwest::RequestBuilder, Fault> {
        if let Some(rules) = &self.rules {
            let refused =
                |what: crate::BlockedAddress| Fault::new(FaultKind::Egress, what.to_string());
            rules.check_literal(url).map_err(refused)?;
        }
        let Some((proxy, http)) = self.proxy_for(url)?.zip(self.http.proxied.as_ref()) else {
            return Ok(self.http.direct.request(method, url.clone()));
        };
        if let Some(rules) = &self.rules {
            self.check_proxied(rules, proxy, url).await?;
        }
        Ok(http.request(method, url.clone()))
    }

    /// Applies the address rules to a name that the proxy resolves.
    async fn check_proxied(&self, rules: &Rules, proxy: &Proxy, url: &Url) -> Result<(), Fault> {
        let refuse = |what: String| Err(Fault::new(FaultKind::Egress, what));
        let (is_tls, is_own) = (url.scheme() == "https", self.own_proxy.is_some());
        if is_own && !is_tls {
            return refuse(format!("only HTTPS is allowed through the proxy {}", proxy.host()));
        }
        let Some(name) = url.domain() else { return Ok(()) };
        if self.lookups.check(rules, name).await? {
            return Ok(());
        }
        // The address is unknown. Metadata services do not support TLS, so TLS rules them out. A
        // verified certificate also rules out any other service that the name might resolve to.
        if is_tls && (self.verifies_certificates || rules.explicit || is_own) {
            return Ok(());
        }
        refuse(format!(
            "{name} does not resolve on this machine, so its address cannot be checked; use https \
             with certificate verification to let the proxy {} resolve it",
            proxy.host()
        ))
    }

    /// Describes a failed request to `url`. A connection error names the proxy, if there is one.
    #[must_use]
    pub fn fault(&self, url: &Url, error: &reqwest::Error) -> Fault {
        let mut fault = Fault::of(error);
        if matches!(fault.kind, FaultKind::Connection | FaultKind::Timeout)
            && let Ok(Some(proxy)) = self.proxy_for(url)
        {
            fault.what = format!("through the proxy {}: {}", proxy.host(), fault.what);
        }
        fault
    }
}

fn builder(options: &Options, tls: rustls::ClientConfig) -> reqwest::ClientBuilder {
    reqwest::Client::builder()
        .user_agent(&options.user_agent)
        .tls_backend_preconfigured(tls)
        // The library must not read the proxy variables itself.
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .referer(false)
        // Digests and ranges refer to the stored bytes, so responses must not be decompressed.
        .no_gzip()
        .http1_only()
        .http1_max_headers(HEADERS_MAX)
        .connect_timeout(options.connect_timeout)
        .read_timeout(options.read_timeout)
        .tcp_nodelay(true)
}

#[cfg(test)]
mod tests;
