//! Requests a node's admission to an existing cluster.

use super::{install_crypto, listen, peer_port_taken};
use crate::cluster_id;
use crate::config::Config;
use anyhow::{Result, bail};
use kedge_cluster::{ClusterId, Identity, NodeId};
use std::path::PathBuf;
use tokio::net::TcpListener;

/// Joins an existing cluster and prepares the data directory for `Node::start`. A directory that
/// already belongs to that cluster is left unchanged, so an interrupted join can be repeated.
///
/// # Errors
///
/// Fails if the token is rejected, the directory belongs to another cluster, or the node would be
/// unable to start. The token is then not consumed.
pub async fn join(config: &Config, addresses: Vec<String>, token: String) -> Result<JoinOutcome> {
    install_crypto();
    let cluster = kedge_cluster::cluster_of(&token)?;
    if let Some(given) = config.source.cluster_id
        && config.cluster.id != cluster.to_string()
    {
        bail!(
            "{given} specifies cluster {}, but the token is for cluster {cluster}",
            config.cluster.id
        );
    }
    if let Some(known) = kedge_cluster::identity_of(&config.data_dir)? {
        if known.cluster != cluster {
            let (folder, node, other) = (config.data_dir.display(), known.node, known.cluster);
            bail!(
                "{folder} belongs to {node} of cluster {other}; pass an empty directory with \
                 --data-dir"
            );
        }
        if kedge_cluster::removal_of(&config.data_dir).is_none() {
            let remembered = cluster_id::remember(config, cluster).ok();
            return Ok(JoinOutcome { cluster, node: known.node, remembered, is_new: false });
        }
    }
    // Hold the port until the token is used. If the cluster admitted a node that then cannot start,
    // it would have a dead member.
    let _api = listen(config).await?;
    admit(config, addresses, Token { text: token, is_new: false }).await
}

/// A join token.
pub(crate) struct Token {
    pub(crate) text: String,
    /// Whether the token was issued for this attempt. If so, the node generates a new key, because
    /// an earlier token may already have been used with the existing key.
    pub(crate) is_new: bool,
}

/// Returns the address at which peers reach this node.
pub(crate) fn advertised(config: &Config) -> Result<String> {
    let Some(listen) = config.peer_listen_address()? else {
        bail!("a node that joins needs a peer address: set cluster.listen (--peer-listen)");
    };
    match config.cluster.advertise.as_str() {
        "" if listen.port() == 0 => {
            bail!("a node that joins needs a fixed peer port: set cluster.listen (--peer-listen)")
        }
        "" => Ok(listen.to_string()),
        advertise => Ok(advertise.to_owned()),
    }
}

/// Checks the node's prerequisites, other than the API port, and requests admission to the cluster.
pub(crate) async fn admit(
    config: &Config,
    addresses: Vec<String>,
    token: Token,
) -> Result<JoinOutcome> {
    let advertise = advertised(config)?;
    let options = kedge_cluster::JoinOptions {
        data_dir: config.data_dir.clone(),
        addresses,
        token: token.text,
        name: config.cluster.name.clone(),
        advertise,
        version: crate::VERSION.to_owned(),
        disk_reserve_bytes: config.store.disk_reserve_mib << 20,
        is_key_new: token.is_new,
    };
    // Hold the port until the token is used, like the API port.
    let _peers = match config.peer_listen_address()? {
        Some(listen) => {
            let bound = TcpListener::bind(listen).await;
            Some(bound.map_err(|source| peer_port_taken(listen.to_string(), source))?)
        }
        None => None,
    };
    let Identity { cluster, node } = kedge_cluster::join(options).await?;
    let remembered = cluster_id::remember(config, cluster);
    if let Err(error) = &remembered {
        tracing::warn!(error = format!("{error:#}"), "failed to record the cluster ID");
    }
    Ok(JoinOutcome { cluster, node, remembered: remembered.ok(), is_new: true })
}

/// The result of [`join`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinOutcome {
    pub cluster: ClusterId,
    pub node: NodeId,
    /// File in which the cluster ID was recorded, outside the data directory.
    pub remembered: Option<PathBuf>,
    /// Whether this call admitted the node.
    pub is_new: bool,
}
