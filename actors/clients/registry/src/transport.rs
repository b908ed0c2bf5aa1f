//! Selects the HTTP client for a request and converts its errors.
//!
//! There are six clients with separate connection pools. A connection to an explicitly added host,
//! or a connection without certificate verification, is therefore never reused for a request that
//! lacks that setting. A registry with its own CA certificates or proxy has its own clients.

use crate::error::Error;
use crate::limits::CLIENTS_MAX;
use crate::options::Options;
use http::{HeaderMap, Method};
use kedge_egress::{Client, Fault, FaultKind, Proxy, Reach, Rules, SetupError, Trust, label};
use kedge_sha256::Sha256;
use quick_cache::sync::Cache;
use std::sync::Arc;
use tokio::time::Instant;
use url::Url;

/// Selects one of the clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Route {
    /// The target is a host that was added explicitly.
    pub(crate) explicit: bool,
    pub(crate) is_for_tenant: bool,
    /// The certificate is verified.
    pub(crate) verify: bool,
}

/// The connection settings of a request.
#[derive(Clone, Copy)]
pub(crate) struct ConnectionProfile<'a> {
    pub(crate) route: Route,
    /// Additional trusted CA certificates.
    pub(crate) roots: &'a [Vec<u8>],
    pub(crate) proxy: Option<&'a Proxy>,
}

impl ConnectionProfile<'_> {
    /// Returns a hash of the certificates and proxy. Only requests with the same hash may share
    /// clients or tokens.
    pub(crate) fn fingerprint(&self) -> [u8; 32] {
        let mut hasher = Sha256::new();
        let mut add = |part: &[u8]| {
            hasher.update((part.len() as u64).to_le_bytes());
            hasher.update(part);
        };
        self.roots.iter().for_each(|der| add(der));
        if let Some(proxy) = self.proxy {
            let (username, password) = proxy.login().unwrap_or_default();
            // The empty part is a separator: no certificate is empty.
            [b"".as_slice(), proxy.as_str().as_bytes(), username.as_bytes(), password.as_bytes()]
                .into_iter()
                .for_each(add);
        }
        hasher.finalize()
    }
}

/// Converts a transport failure for `url` to a registry error.
pub(crate) fn failed(fault: Fault, url: &Url) -> Error {
    let (host, what) = (label(url), fault.what);
    match fault.kind {
        FaultKind::Egress => Error::EgressRefused { host, what },
        FaultKind::Certificate | FaultKind::Tls => Error::TlsFailed { host, what },
        FaultKind::Connection => Error::Unreachable { host, what },
        FaultKind::Timeout => Error::Timeout { host, what },
        FaultKind::Malformed => Error::NotARegistry { host, what },
    }
}

impl From<SetupError> for Error {
    fn from(error: SetupError) -> Self {
        Self::Setup(error.to_string())
    }
}

/// The clients for one set of certificates, indexed by [`Route::reach_index`] and `verify`.
type Clients = [[Client; 2]; 3];

impl Route {
    /// Distinguishes public hosts, a tenant's hosts and other explicit hosts.
    pub(crate) const fn reach_index(self) -> u8 {
        match (self.explicit, self.is_for_tenant) {
            (false, _) => 0,
            (true, true) => 1,
            (true, false) => 2,
        }
    }
}

pub(crate) struct Transport {
    usual: Clients,
    /// Clients for registries with their own certificates or proxy, by fingerprint.
    own: Cache<[u8; 32], Clients>,
    options: Options,
}

fn build(
    options: &Options,
    roots: &[Vec<u8>],
    proxy: Option<&Proxy>,
) -> Result<Clients, SetupError> {
    let networks: Arc<[_]> = options.allowed_networks.clone().into();
    let build = |explicit: bool, is_for_tenant: bool, trust: Trust| {
        let rules = Rules { networks: Arc::clone(&networks), explicit, is_for_tenant };
        Client::new(&kedge_egress::Options {
            user_agent: options.user_agent.clone(),
            reach: match proxy {
                Some(proxy) => Reach::Through(rules, proxy.clone()),
                None => Reach::Guarded(rules),
            },
            trust,
            connect_timeout: options.connect_timeout,
            read_timeout: options.read_timeout,
        })
    };
    let verified = [options.extra_roots.as_slice(), roots].concat();
    let pair = |explicit, is_for_tenant| -> Result<[Client; 2], SetupError> {
        Ok([
            build(explicit, is_for_tenant, Trust::AnyCertificate)?,
            build(explicit, is_for_tenant, Trust::Roots(verified.clone()))?,
        ])
    };
    Ok([pair(false, true)?, pair(true, true)?, pair(true, false)?])
}

impl Transport {
    pub(crate) fn new(options: &Options) -> Result<Self, Error> {
        let (usual, own) = (build(options, &[], None)?, Cache::new(CLIENTS_MAX));
        Ok(Self { usual, own, options: options.clone() })
    }

    fn client(&self, profile: ConnectionProfile<'_>) -> Result<Client, Fault> {
        let ConnectionProfile { route, roots, proxy } = profile;
        let choose = |clients: &Clients| {
            clients[usize::from(route.reach_index())][usize::from(route.verify)].clone()
        };
        if roots.is_empty() && proxy.is_none() {
            return Ok(choose(&self.usual));
        }
        let clients = self
            .own
            .get_or_insert_with(&profile.fingerprint(), || build(&self.options, roots, proxy));
        let failed = |error: SetupError| {
            let kind = match error {
                SetupError::Root(_) => FaultKind::Certificate,
                SetupError::Proxy | SetupError::Client(_) => FaultKind::Egress,
            };
            Fault::new(kind, error.to_string())
        };
        Ok(choose(&clients.map_err(failed)?))
    }

    /// Sends one request and returns when the response headers arrive. Redirects are not followed.
    pub(crate) async fn send(
        &self,
        profile: ConnectionProfile<'_>,
        (method, url): (Method, &Url),
        headers: HeaderMap,
        body: Vec<u8>,
        deadline: Instant,
    ) -> Result<reqwest::Response, Fault> {
        let client = self.client(profile)?;
        let mut request = client.request(method, url).await?.headers(headers);
        if !body.is_empty() {
            request = request.body(body);
        }
        match tokio::time::timeout_at(deadline, request.send()).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(client.fault(url, &error)),
            Err(_) => {
                Err(Fault::new(FaultKind::Timeout, "the operation exceeded its deadline".into()))
            }
        }
    }
}
