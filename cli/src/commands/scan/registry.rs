//! The flags for connections to registries.

use crate::exit::Failure;
use crate::node::certificates;
use crate::{credentials, foreign};
use clap::Args;
use kedge_artifact::reference::Reference;
use kedge_egress::Network;
use kedge_registry::{Client, Endpoint, Options};
use std::net::IpAddr;
use std::path::PathBuf;

/// Registry connection options
#[derive(Debug, Clone, Args)]
pub(crate) struct RegistryFlags {
    /// PEM file with CA certificates to trust for the registry
    #[arg(long, value_name = "FILE")]
    pub(crate) registry_cacert: Option<PathBuf>,
    /// Skip verification of the registry's TLS certificate, and allow plain HTTP
    #[arg(long)]
    pub(crate) registry_insecure: bool,
    /// Allow the registry to redirect to token servers and storage in private networks
    #[arg(long)]
    pub(crate) allow_private_networks: bool,
    /// Whether the registry differs from that of the command's target; set for a base image
    #[arg(skip)]
    pub(crate) is_other_registry: bool,
}

impl RegistryFlags {
    pub(crate) const DEFAULT: Self = Self {
        registry_cacert: None,
        registry_insecure: false,
        allow_private_networks: false,
        is_other_registry: false,
    };

    /// Returns a client for the reference's registry, with the local credentials.
    pub(crate) fn connect(&self, reference: &Reference) -> Result<(Client, Endpoint), Failure> {
        foreign::warn_about_connections();
        foreign::registries_conf::warn_about_redirection(reference);

        let endpoint =
            credentials::endpoint(reference, !self.registry_insecure, self.is_other_registry)?;
        let extra_roots =
            self.registry_cacert.as_deref().map(certificates).transpose()?.unwrap_or_default();
        let mut allowed_networks = loopback_networks(&reference.registry);
        if self.allow_private_networks {
            let private = PRIVATE_NETWORKS.iter().map(|text| text.parse::<Network>());
            allowed_networks
                .extend(private.map(|network| network.expect("the network constant is valid")));
        }
        let client = Client::new(Options { extra_roots, allowed_networks, ..Options::default() })
            .map_err(kedge_source::TargetError::from)?;
        Ok((client, endpoint))
    }
}

/// Private networks (RFC 1918, 6598 and 4193).
const PRIVATE_NETWORKS: [&str; 5] =
    ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];

/// Returns the loopback networks if the registry is local, so that it may redirect within this
/// machine.
fn loopback_networks(registry: &str) -> Vec<Network> {
    let host = registry.rsplit_once(':').map_or(registry, |(host, _)| host);
    let is_own = host == "localhost"
        || host
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback());
    let networks = ["127.0.0.0/8", "::1/128"].iter().filter(|_| is_own);
    networks.map(|text| text.parse().expect("the network constant is valid")).collect()
}
