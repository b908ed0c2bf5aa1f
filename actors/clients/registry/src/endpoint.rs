//! Connection settings for one registry: host, credentials, TLS and egress rules.

use kedge_egress::Proxy;
use std::fmt;
use std::sync::Arc;
use zeroize::Zeroizing;

/// A password that is zeroed on drop and never printed.
#[derive(Clone)]
pub struct Password(Zeroizing<String>);

impl Password {
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(Zeroizing::new(text))
    }

    /// Returns the plaintext. Use it only to encrypt the password or to send it to a trusted host.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

impl From<String> for Password {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

/// Credentials for a registry. AWS, Azure and Google keys and identities are first exchanged for a
/// username and password ([`crate::login`]).
#[derive(Debug, Clone)]
pub enum Credential {
    /// No credentials. An anonymous token is fetched if the registry requires one.
    Anonymous,
    /// A username and password, sent as basic authentication or exchanged for a bearer token.
    Basic { username: String, password: Password },
    /// An identity token, as stored by `docker login`. It is sent only to the registry's token
    /// server in exchange for a bearer token (distribution specification, "OAuth2 Token
    /// Authentication").
    Identity { token: Password },
    /// A pre-issued bearer token. It is sent unchanged, and only to the registry.
    Token { token: Password },
}

/// A registry that holds copies of another registry's images.
#[derive(Debug, Clone)]
pub struct Mirror {
    pub endpoint: Endpoint,
    /// The repository prefix, such as `hub` if `library/alpine` is stored as `hub/library/alpine`.
    /// May be empty.
    pub prefix: String,
}

/// The addresses that a request may connect to, in addition to public addresses and the configured
/// networks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EgressRule {
    /// No additional addresses.
    PublicOnly,
    /// An authorized user added this `host[:port]`, so it may resolve to a loopback, link-local,
    /// private or unique-local address. The exception applies to exactly this host and port;
    /// redirects and token servers do not inherit it. Metadata, multicast and unspecified addresses
    /// stay blocked.
    ExplicitHost(String),
    /// Like `ExplicitHost`, for a host that a tenant added. See [`kedge_egress::Rules::is_for_tenant`].
    TenantHost(String),
}

/// Whether a registry may be accessed without TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PlainHttp {
    /// Like Docker's `insecure-registries`: HTTPS is tried first. Plain HTTP is used only if the
    /// server does not support TLS, and the host is loopback or was added explicitly with
    /// verification disabled. An invalid certificate never causes a fallback to HTTP.
    #[default]
    WhenInsecure,
    Never,
}

/// One account's settings for one registry.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// Host with optional port, as in the reference (`docker.io`, `registry.example.com:5000`).
    pub host: String,
    pub credential: Credential,
    /// Whether the registry's certificate is verified. Applies only to the registry's own host and
    /// port; other token servers and redirect targets are always verified.
    pub tls_verify: bool,
    pub egress: EgressRule,
    pub plain_http: PlainHttp,
    /// CA certificates (DER) trusted for all requests made for this registry.
    pub roots: Arc<[Vec<u8>]>,
    /// The proxy for all requests made for this registry. Using it requires TLS.
    pub proxy: Option<Proxy>,
    /// Token server hosts that may receive the credentials, in addition to the registry itself.
    pub token_hosts: Vec<String>,
    /// The repositories that the credentials apply to, such as `team/*`. Empty means all.
    pub repositories: String,
    /// Mirrors that are tried first for pulls.
    pub mirrors: Vec<Mirror>,
}

impl Endpoint {
    /// Returns an endpoint for a public registry without credentials.
    #[must_use]
    pub fn anonymous(host: impl Into<String>) -> Self {
        Self {
            host: host.into(),
            credential: Credential::Anonymous,
            tls_verify: true,
            egress: EgressRule::PublicOnly,
            plain_http: PlainHttp::WhenInsecure,
            roots: Arc::default(),
            proxy: None,
            token_hosts: Vec::new(),
            repositories: String::new(),
            mirrors: Vec::new(),
        }
    }

    /// Returns true if the credentials apply to a URL path. They always apply to `/v2/`, the
    /// catalog, the token servers of Google (`/v2/token`) and Quay (`/v2/auth`), and paths outside
    /// `/v2/`.
    pub(crate) fn covers(&self, path: &str) -> bool {
        let requested = path.strip_prefix("/v2/").unwrap_or("");
        if self.repositories.is_empty() || matches!(requested, "" | "_catalog" | "token" | "auth") {
            return true;
        }
        let named = self.repositories.split('/').take_while(|segment| *segment != "*");
        let mut requested = requested.split('/');
        named.into_iter().all(|segment| requested.next() == Some(segment))
    }

    /// Returns an anonymous endpoint with the host allowed explicitly
    /// ([`EgressRule::ExplicitHost`]).
    #[must_use]
    pub fn explicit(host: impl Into<String>) -> Self {
        let host = host.into();
        Self { egress: EgressRule::ExplicitHost(host.clone()), ..Self::anonymous(host) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_cover_only_their_repositories() {
        let covers = |record: &str, path: &str| {
            let repositories = record.to_owned();
            Endpoint { repositories, ..Endpoint::anonymous("q.io") }.covers(path)
        };
        assert!(covers("", "/v2/any/manifests/1"));
        for record in ["team", "team/*"] {
            assert!(covers(record, "/v2/"), "the login itself");
            assert!(covers(record, "/v2/team/app/manifests/1"), "{record}");
            assert!(!covers(record, "/v2/team-b/app/manifests/1"), "{record}");
            assert!(!covers(record, "/v2/other/team/manifests/1"), "{record}");
        }
        assert!(!covers("team", "/v2/token/manifests/1"));
        assert!(!covers("team/app", "/v2/team/other/blobs/x"));
    }

    #[test]
    fn a_password_is_not_printed() {
        let password = Password::new("hunter2-canary".into());
        let endpoint = Endpoint {
            credential: Credential::Basic { username: "bob".into(), password },
            ..Endpoint::anonymous("q.io")
        };
        let text = format!("{endpoint:?} {endpoint:#?}");
        assert!(!text.contains("canary"));
        assert!(text.contains("[secret]"));
    }
}
