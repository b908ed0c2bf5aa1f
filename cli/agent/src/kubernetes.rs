//! What runs in Kubernetes: the API server tells of each change, and the nodes hear of it within seconds.
//!
//! A report is about whole namespaces. Those that changed are reported soon, the others from time to time:
//! that is how the nodes know that nothing has changed. While the API server is away nothing is reported,
//! because nobody knows what runs then.

mod api;
mod cluster;
mod follow;
mod objects;
mod report;
mod webhooks;

pub use api::{Access, Error, Token};
pub(crate) use webhooks::AGENT_ROOT;
pub use webhooks::{PATH_ANNOTATION, Webhooks, agent_path};

use crate::health::{self, About};
use crate::{Nodes, Voice};
use api::Api;
use cluster::Cluster;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// How an agent for Kubernetes works.
#[derive(Debug, Clone)]
pub struct Options {
    /// How the API server is reached.
    pub access: Access,
    /// Name of the cluster in reports.
    pub cluster: String,
    /// This instance: the name of its pod or machine.
    pub instance: String,
    /// The namespace in which it runs; may be empty.
    pub namespace: String,
    /// Version of the program.
    pub version: String,
    /// Also tell of the labels of pods: the nodes list them.
    pub labels: bool,
    /// How often a namespace is reported in which nothing changes.
    pub interval: Duration,
}

/// Reports what runs until it is dropped.
///
/// # Errors
/// When the API server cannot be talked to at all: no TLS, or a token that cannot be read.
pub async fn run(options: Options, nodes: Nodes, voice: Voice) -> Result<(), Error> {
    let api = Arc::new(Api::new(options.access)?);
    let cluster = Arc::new(Mutex::new(Cluster::new(nodes.route.clone(), options.labels)));
    let about = About {
        kind: "k8s_inventory_agent",
        cluster: options.cluster.clone(),
        instance: options.instance,
        version: options.version,
        namespace: options.namespace,
    };
    // They never end by themselves.
    tokio::join!(
        follow::follow::<objects::Namespace>(&api, &cluster, &voice),
        follow::follow::<objects::Node>(&api, &cluster, &voice),
        follow::follow::<objects::Pod>(&api, &cluster, &voice),
        report::run(&cluster, (&options.cluster, options.interval), &nodes, &voice),
        health::run(nodes.clone(), about, voice.clone()),
    );
    Ok(())
}
