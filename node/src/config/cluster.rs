//! Cluster settings.

use super::{Config, ConfigError, error};
use crate::environment::{self, Environment};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Default peer address: the port after the API port.
pub(super) const DEFAULT_LISTEN: &str = "127.0.0.1:8229";

/// How this node connects to its peers. Peers always authenticate with mTLS; there is no setting
/// for plaintext connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterConfig {
    /// `ADDR:PORT` for peer connections. Empty disables peering.
    pub listen: String,
    /// `HOST:PORT` at which peers reach this node. Empty for the listening address.
    pub advertise: String,
    /// Display name of this node. Empty to derive it from the node's number.
    pub name: String,
    /// Peer addresses to try if no known peer responds, for example after all addresses have
    /// changed. With `secret_file`, the addresses at which the nodes discover each other.
    pub seeds: Vec<String>,
    /// File with a secret shared by all nodes. Nodes that know it admit each other without a token,
    /// and the first of them creates the cluster.
    pub secret_file: PathBuf,
    /// Seconds for which a member must be unreachable before a new node with the secret replaces it
    /// at the same address. A shorter outage does not indicate a lost disk.
    pub replace_after_s: u64,
    /// ID of this node's cluster (32 hex digits), written by `kedge join`. If set, the node never
    /// creates a cluster in an empty data directory.
    pub id: String,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            listen: DEFAULT_LISTEN.into(),
            advertise: String::new(),
            name: String::new(),
            seeds: Vec::new(),
            secret_file: PathBuf::new(),
            replace_after_s: 60,
            id: String::new(),
        }
    }
}

/// Applies the variables on top of the file's settings.
pub(super) fn overlay(config: &mut Config, environment: &Environment) {
    let get = |name: &str| environment.get(name).cloned();
    let cluster = &mut config.cluster;
    if let Some(value) = get(environment::PEER_LISTEN) {
        cluster.listen = value;
    }
    if let Some(value) = get(environment::PEER_ADVERTISE) {
        cluster.advertise = value;
    }
    if let Some(value) = get(environment::PEER_SEEDS) {
        cluster.seeds = value.split(',').map(|seed| seed.trim().to_owned()).collect();
    }
    if let Some(value) = get(environment::CLUSTER_SECRET_FILE) {
        cluster.secret_file = value.into();
    } else if let Some(folder) = get(environment::CREDENTIALS_DIRECTORY) {
        use_service_credential(&mut cluster.secret_file, Path::new(&folder));
    }
    if let Some(value) = get(environment::NODE_NAME) {
        cluster.name = value;
    }
    if let Some(value) = get(environment::CLUSTER_ID) {
        cluster.id = value;
        config.source.cluster_id = Some(environment::CLUSTER_ID);
    }
}

/// Uses the service manager's `cluster-secret` credential if no secret file is configured. A
/// systemd unit cannot omit a credential, so a file with only a newline means that there is no
/// secret.
fn use_service_credential(secret_file: &mut PathBuf, folder: &Path) {
    let path = folder.join("cluster-secret");
    let is_there = std::fs::metadata(&path).is_ok_and(|file| file.len() > 1);
    if secret_file.as_os_str().is_empty() && is_there {
        *secret_file = path;
    }
}

pub(super) fn check(config: &Config) -> Result<(), ConfigError> {
    let cluster = &config.cluster;
    if !cluster.id.is_empty() && cluster.id.parse::<kedge_cluster::ClusterId>().is_err() {
        let what = format!("'{}' is not a cluster ID (expected 32 hex digits)", cluster.id);
        return Err(error(config.source.of_cluster_id(), what, "omit it to create a new cluster"));
    }
    let Some(listen) = config.peer_listen_address()? else {
        if !cluster.secret_file.as_os_str().is_empty() {
            let what = "peers cannot discover this node because cluster.listen is empty";
            return Err(error(
                "cluster.secret_file",
                what,
                "set cluster.listen, or remove cluster.secret_file",
            ));
        }
        return Ok(());
    };
    if cluster.advertise.is_empty() && listen.ip().is_unspecified() {
        let what = "must be set when cluster.listen is a wildcard address";
        let hint = "set cluster.advertise to the host name and port that other nodes can reach";
        return Err(error("cluster.advertise", what, hint));
    }
    let named = [("cluster.advertise", &cluster.advertise)];
    let seeds = cluster.seeds.iter().map(|seed| ("cluster.seeds", seed));
    for (key, address) in named.into_iter().filter(|(_, text)| !text.is_empty()).chain(seeds) {
        if !kedge_cluster::is_address(address) {
            let what = format!("'{address}' is not HOST:PORT");
            return Err(error(key, what, "for example: node-2.example.com:8229"));
        }
    }
    if !cluster.name.is_empty() && !kedge_cluster::is_node_name(&cluster.name) {
        let what = "must be 1 to 64 letters, digits, '.', '-' or '_'";
        return Err(error("cluster.name", what, "for example: rack-1"));
    }
    Ok(())
}
