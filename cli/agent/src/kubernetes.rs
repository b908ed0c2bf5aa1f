//! Reports the containers that run in Kubernetes, within seconds of a change.
//!
//! `follow` lists and watches namespaces, nodes and pods through `api`, and keeps them in
//! `cluster`. `report` sends whole namespaces to kedge. A changed namespace is sent promptly. An
//! unchanged namespace is sent periodically, to confirm that it has not changed. Nothing is
//! reported while the API server is unavailable, because the inventory may be stale.
//! `controllers` adds the images of pod templates, as far as the agent can read them, and `routing`
//! the ways into the cluster.

mod api;
mod cluster;
mod controllers;
mod credentials;
mod discovery;
mod follow;
mod impersonation;
mod objects;
mod plugin;
mod report;
mod routing;
mod webhooks;

pub use api::{Access, Error};
pub use credentials::{ClientCertificate, Login, Secret};
pub use impersonation::Impersonation;
pub use plugin::{Plugin, PluginCommand};
pub use webhooks::Webhooks;

use crate::health::{self, AgentInfo};
use crate::{Logger, Nodes};
use api::Api;
use cluster::Cluster;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// Settings of the Kubernetes agent.
#[derive(Debug, Clone)]
pub struct Options {
    /// Connection settings for the API server.
    pub access: Access,
    /// Name of the cluster in reports.
    pub cluster: String,
    /// The name of this agent's pod or machine.
    pub instance: String,
    /// The agent's own namespace. May be empty.
    pub namespace: String,
    pub version: String,
    /// Whether to report all pod labels.
    pub labels: bool,
    /// How often an unchanged namespace is reported.
    pub interval: Duration,
}

/// Reports the inventory until dropped.
///
/// # Errors
/// The API server client cannot be created.
pub async fn run(options: Options, nodes: Nodes, logger: Logger) -> Result<(), Error> {
    let api = Arc::new(Api::new(options.access)?);
    let cluster = Arc::new(Mutex::new(Cluster::new(nodes.route.clone(), options.labels)));
    let about = AgentInfo {
        kind: "k8s_inventory_agent",
        cluster: options.cluster.clone(),
        instance: options.instance,
        version: options.version,
        namespace: options.namespace,
    };
    // These futures never complete.
    tokio::join!(
        follow::follow::<objects::Namespace>(&api, &cluster, &logger),
        follow::follow::<objects::Node>(&api, &cluster, &logger),
        follow::follow::<objects::Pod>(&api, &cluster, &logger),
        controllers::follow_all(&api, &cluster, &logger),
        routing::follow_all(&api, &cluster, &logger),
        report::run(&cluster, (&options.cluster, options.interval), &nodes, &logger),
        health::run(nodes.clone(), about, logger.clone()),
    );
    Ok(())
}
