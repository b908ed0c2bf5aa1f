//! A cluster of real nodes on loopback.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::join_all;
use serde_json::Value;
use tempfile::TempDir;

use crate::node::{Node, Program, StartMode};
use crate::proxy::{Line, Network, Proxy};
use crate::wait;

/// Timeout for an election, join or catch-up, allowing for a debug build on a loaded machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Dropping a cluster kills its nodes and removes their directories.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes, in the order in which they joined.
    pub nodes: Vec<Node>,
    pub program: Program,
    /// Links between the nodes. Effective only with proxies.
    pub network: Network,
    proxies: Vec<Proxy>,
    // Declared last, so that the directories are removed after the processes exit.
    dir: TempDir,
}

/// How nodes connect to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    Loopback,
    /// One proxy per node, so that links can be cut.
    Proxies,
}

impl Cluster {
    /// Creates a cluster without nodes.
    pub fn empty(program: Program) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("kedge-rig-").tempdir()?;
        let network = Network::default();
        Ok(Self { nodes: Vec::new(), program, network, proxies: Vec::new(), dir })
    }

    /// Starts a cluster of `count` voters and waits until it is ready.
    pub async fn form(program: Program, count: usize, between: Topology) -> Result<Self> {
        let mut cluster = Self::empty(program)?;
        for _ in 0..count {
            let index = cluster.add(between).await?;
            cluster.join(index).await?;
        }
        cluster.wait_voters(count).await?;
        Ok(cluster)
    }

    /// Adds a node without starting it, and returns its index.
    pub async fn add(&mut self, between: Topology) -> Result<usize> {
        let index = self.nodes.len();
        let mut node = Node::new(self.dir.path(), index)?;
        if between == Topology::Proxies {
            let proxy = Proxy::open(&self.network, index, node.peer).await?;
            node.advertised = proxy.address();
            self.proxies.push(proxy);
        }
        self.nodes.push(node);
        Ok(index)
    }

    /// Starts a new node. The first node creates the cluster, and the others join it.
    pub async fn join(&mut self, index: usize) -> Result<()> {
        if index == 0 {
            self.nodes[0].spawn(&self.program, StartMode::Up)?;
        } else {
            let leader = self.wait_leader().await?;
            let (token, at) =
                (self.nodes[leader].client.token().await?, self.nodes[leader].advertised);
            self.nodes[index].spawn(&self.program, StartMode::Join { at, token: &token })?;
        }
        self.is_node(index);
        self.nodes[index].ready().await.with_context(|| format!("node {index}"))
    }

    /// Restarts a node without waiting.
    pub fn spawn(&mut self, index: usize) -> Result<()> {
        self.nodes[index].spawn(&self.program, StartMode::Up)?;
        self.is_node(index);
        Ok(())
    }

    /// Restarts a node and waits until it is ready.
    pub async fn restart(&mut self, index: usize) -> Result<()> {
        self.spawn(index)?;
        self.nodes[index].ready().await
    }

    fn is_node(&mut self, index: usize) {
        let id = self.nodes[index].process().id();
        self.network.is_node(id, index);
    }

    /// Returns a directory that lives as long as the cluster.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the node that claims leadership in the highest term.
    pub async fn leader(&self) -> Option<usize> {
        let all = join_all(self.nodes.iter().map(Node::leads)).await;
        let terms = all.into_iter().enumerate().filter_map(|(at, term)| Some((term?, at)));
        terms.max().map(|(_, at)| at)
    }

    pub async fn wait_leader(&self) -> Result<usize> {
        wait::until("a leader", TIMEOUT, || self.leader()).await
    }

    pub async fn wait_leader_other_than(&self, old: usize) -> Result<usize> {
        let look = || async { self.leader().await.filter(|leader| *leader != old) };
        wait::until("another leader", TIMEOUT, look).await
    }

    /// Waits until the leader reports `count` voters, all reachable.
    pub async fn wait_voters(&self, count: usize) -> Result<()> {
        let look = || async {
            let status = self.nodes[self.leader().await?].client.status().await.ok()?;
            let number = |name: &str| status[name].as_u64() == Some(count as u64);
            (number("voters") && number("voters_reachable")).then_some(())
        };
        wait::until("all voters", TIMEOUT, look).await
    }

    /// Waits until all running nodes reach the leader's current applied index.
    pub async fn wait_caught_up(&self) -> Result<()> {
        let leader = self.wait_leader().await?;
        let wanted = applied(&self.nodes[leader].client.status().await?)
            .context("the leader's status has no applied index")?;
        let look = || async {
            let all = join_all(self.nodes.iter().map(|node| node.client.status())).await;
            let behind = all.into_iter().flatten().filter(|s| applied(s) < Some(wanted)).count();
            (behind == 0).then_some(())
        };
        wait::until("all nodes to catch up", TIMEOUT, look).await
    }

    /// Cuts these nodes off from all others, in both directions.
    pub fn isolate(&self, some: &[usize]) {
        let others: Vec<usize> = (0..self.nodes.len()).filter(|at| !some.contains(at)).collect();
        self.network.set_between(some, &others, Line::Cut);
    }
}

/// Returns the applied index of the node that reported `status`.
fn applied(status: &Value) -> Option<u64> {
    let nodes = status["nodes"].as_array()?;
    nodes.iter().find(|node| node["id"] == status["node"])?["applied_index"].as_u64()
}
