//! Tests a registry connection step by step, for troubleshooting.

use crate::client::Client;
use crate::endpoint::{Credential, Endpoint};
use crate::error::Error;
use crate::session::Session;
use kedge_egress::ProxyConfig;
use tokio::time::Instant;
use url::{Host, Url};

/// The steps, in the order in which they run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepName {
    /// The host name resolves.
    Name,
    /// A registry responds.
    Connection,
    /// The certificate is trusted.
    Certificate,
    /// The credentials are accepted.
    Login,
    /// The credentials have permission to pull.
    Scope,
}

impl StepName {
    pub const ALL: [Self; 5] =
        [Self::Name, Self::Connection, Self::Certificate, Self::Login, Self::Scope];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Connection => "connection",
            Self::Certificate => "certificate",
            Self::Login => "login",
            Self::Scope => "scope",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepResult {
    Passed,
    /// Later steps are skipped.
    Failed,
    /// The step did not run or does not apply.
    Skipped,
}

impl StepResult {
    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        }
    }
}

/// The outcome of one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub name: StepName,
    pub result: StepResult,
    /// A user-facing description of the result.
    pub text: String,
}

impl Step {
    #[must_use]
    pub fn passed(name: StepName, text: impl Into<String>) -> Self {
        Self { name, result: StepResult::Passed, text: text.into() }
    }

    #[must_use]
    pub fn failed(name: StepName, text: impl Into<String>) -> Self {
        Self { name, result: StepResult::Failed, text: text.into() }
    }

    #[must_use]
    pub fn skipped(name: StepName, text: impl Into<String>) -> Self {
        Self { name, result: StepResult::Skipped, text: text.into() }
    }
}

impl Client {
    /// Returns true if requests to the registry use plain HTTP. After another request to the same
    /// registry, the result comes from the cache.
    pub async fn is_plain_http(&self, endpoint: &Endpoint) -> Result<bool, Error> {
        let session = Session::open(self.shared(), endpoint, self.deadline()).await?;
        Ok(session.base.scheme() == "http")
    }

    /// Tests DNS, the connection and the certificate, without credentials. Stops at the first
    /// failure.
    pub async fn try_connection(&self, endpoint: &Endpoint) -> Vec<Step> {
        let endpoint = Endpoint { credential: Credential::Anonymous, ..endpoint.clone() };
        let mut steps = Vec::new();
        let deadline = Instant::now() + self.shared().options.operation_deadline;
        let session = match Session::open(self.shared(), &endpoint, deadline).await {
            Ok(session) => Some(session),
            Err(Error::HostInvalid(host)) => {
                steps.push(Step::failed(StepName::Name, format!("'{host}' is not a valid host")));
                return steps;
            }
            // The matching step below reports this error.
            Err(_) => None,
        };
        let config = ProxyConfig::installed();
        let url = Url::parse(&format!("https://{}", endpoint.host)).ok();
        let general = url.and_then(|url| config.proxy_for(&url).ok().flatten());
        steps.push(match endpoint.proxy.as_ref().or(general) {
            Some(proxy) => {
                Step::skipped(StepName::Name, format!("resolved by the proxy {}", proxy.host()))
            }
            None => look_up(&endpoint.host).await,
        });
        if steps.iter().any(|step| step.result == StepResult::Failed) {
            return steps;
        }
        let is_plain = session.is_some_and(|session| session.base.scheme() == "http");
        let what = match self.ping(&endpoint).await {
            // An authentication challenge is enough to show that this is a registry.
            Ok(()) | Err(Error::AuthFailed { .. } | Error::RealmRefused { .. }) => None,
            Err(error) => Some(error),
        };
        let answers = || Step::passed(StepName::Connection, "the registry responded");
        match what {
            None if is_plain => {
                steps.extend([answers(), Step::skipped(StepName::Certificate, "plain HTTP")]);
            }
            None if endpoint.tls_verify => {
                steps.extend([answers(), Step::passed(StepName::Certificate, "trusted")]);
            }
            None => {
                let text = "verification is disabled for this registry";
                steps.extend([answers(), Step::skipped(StepName::Certificate, text)]);
            }
            Some(error @ Error::TlsFailed { .. }) => {
                steps.push(Step::passed(StepName::Connection, "the server responded"));
                steps.push(Step::failed(StepName::Certificate, error.to_string()));
            }
            Some(error) => steps.push(Step::failed(StepName::Connection, error.to_string())),
        }
        steps
    }
}

async fn look_up(host: &str) -> Step {
    let name = host.rsplit_once(':').map_or(host, |(name, port)| {
        if port.bytes().all(|b| b.is_ascii_digit()) { name } else { host }
    });
    if let Ok(Host::Ipv4(_) | Host::Ipv6(_)) = Host::parse(name) {
        return Step::skipped(StepName::Name, "the host is an IP address");
    }
    match tokio::net::lookup_host((name, 0)).await.map(|mut found| found.next()) {
        Ok(Some(address)) => Step::passed(StepName::Name, address.ip().to_string()),
        Ok(None) => Step::failed(StepName::Name, format!("{name} does not resolve")),
        Err(error) => Step::failed(StepName::Name, format!("{name} does not resolve: {error}")),
    }
}
