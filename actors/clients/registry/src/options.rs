//! Process-wide settings of the registry client.

use crate::login::{Addresses, IdentityEnvironment};
use kedge_egress::Network;
use std::time::Duration;

/// Settings that apply to every registry.
#[derive(Debug, Clone)]
pub struct Options {
    /// `User-Agent` of every request.
    pub user_agent: String,
    /// Non-public networks that may be contacted, for air-gapped installations. Loopback,
    /// link-local and metadata addresses are also allowed if listed.
    pub allowed_networks: Vec<Network>,
    /// The URLs of the services that issue credentials.
    pub addresses: Addresses,
    /// The environment variables that describe this machine's identity.
    pub environment: IdentityEnvironment,
    /// Registries that may receive credentials for this machine's identity, in addition to the
    /// cloud providers' own registries.
    pub identity_hosts: Vec<String>,
    /// CA certificates (DER) trusted in addition to the public roots.
    pub extra_roots: Vec<Vec<u8>>,
    /// Timeout for the TCP connection and TLS handshake.
    pub connect_timeout: Duration,
    /// Timeout for each read of a response.
    pub read_timeout: Duration,
    /// Time limit for one manifest, tag or token operation, including retries.
    pub operation_deadline: Duration,
    /// Time limit for one blob, including resumed downloads.
    pub blob_deadline: Duration,
    /// Maximum retries after a transient failure.
    pub retries_max: u32,
    /// Delay before the first retry. It doubles each time, with jitter.
    pub retry_base: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            user_agent: concat!("kedge/", env!("CARGO_PKG_VERSION")).to_owned(),
            allowed_networks: Vec::new(),
            addresses: Addresses::default(),
            environment: IdentityEnvironment::default(),
            identity_hosts: Vec::new(),
            extra_roots: Vec::new(),
            connect_timeout: Duration::from_secs(10),
            read_timeout: Duration::from_secs(30),
            operation_deadline: Duration::from_secs(45),
            blob_deadline: Duration::from_secs(1800),
            retries_max: 6,
            retry_base: Duration::from_millis(250),
        }
    }
}
