//! Starts the cluster layer. If the node's old ID cannot be used, gets a new node ID first.
//!
//! A node that lost its log proves its old ID to a peer. A node that was replaced while it was down
//! joins again if it has the cluster secret. In both cases, the node waits without voting until the
//! cluster has a quorum.

use crate::config::Config;
use crate::{boot, discovery};
use anyhow::{Result, anyhow};
use kedge_cluster::{Handle, JoinClusterError, PeerOptions, Peering, Removal, StartError};
use kedge_rest::Starting;
use std::time::Duration;
use tokio::time::{Interval, MissedTickBehavior};

const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Failed attempts between two log lines.
const ATTEMPTS_PER_LOG_LINE: u32 = 30;

/// Starts the node's cluster layer. Fails if the data directory cannot be opened, or if getting a
/// new ID requires an operator.
pub(crate) async fn start(config: &Config, starting: &Starting) -> Result<Handle> {
    let options = boot::cluster_options(config)?;
    let error = match kedge_cluster::start(options.clone()).await {
        Ok(handle) => return Ok(handle),
        Err(error) => error,
    };
    match (&options.peering, error) {
        (Peering::Listen(peers), StartError::Removed(removal)) => {
            join_with_secret(config, peers, removal, starting).await?;
        }
        (Peering::Listen(peers), error) if error.is_history_lost() => {
            rejoin(config, peers, error, starting).await?;
        }
        (_, error) => return Err(boot::start_failed(config, error)),
    }
    kedge_cluster::start(options).await.map_err(|error| boot::start_failed(config, error))
}

async fn rejoin(
    config: &Config,
    peers: &PeerOptions,
    cause: StartError,
    starting: &Starting,
) -> Result<()> {
    tracing::warn!(error = %cause, "log or state lost, requesting a new node ID from the peers");
    let mut retries = Retries::new(starting, "lost its log and is waiting for a new node ID");
    loop {
        match kedge_cluster::rejoin(&config.data_dir, peers).await {
            Ok(identity) => {
                tracing::warn!(node = identity.node.0, "rejoined under a new node ID");
                return Ok(());
            }
            Err(JoinClusterError::NotReadmitted { reason }) => retries.wait(&reason).await,
            Err(JoinClusterError::Removed(removal)) => {
                return join_with_secret(config, peers, removal, starting).await;
            }
            Err(error) => {
                tracing::error!(%error, "failed to rejoin");
                return Err(boot::start_failed(config, cause));
            }
        }
    }
}

/// Joins again after a removal that may have been automatic. If an operator removed the node while
/// it was running, it does not join again, even if its service manager restarts it. Every pod of a
/// StatefulSet joins again, because its replicas define the membership.
async fn join_with_secret(
    config: &Config,
    peers: &PeerOptions,
    removal: Removal,
    starting: &Starting,
) -> Result<()> {
    let is_wanted = !removal.was_running || config.stateful_set.is_some();
    let Some(secret) = peers.secret.as_ref().filter(|_| is_wanted) else {
        return Err(anyhow!("{removal}"));
    };
    let own = boot::advertised(config)?;
    let seeds: Vec<&String> = peers.seeds.iter().filter(|seed| **seed != own).collect();
    tracing::warn!(node = removal.node.0, "this node was removed or replaced, joining again");
    let mut retries = Retries::new(starting, "was replaced and is waiting to join again");
    for seed in seeds.into_iter().cycle() {
        match discovery::join(config, secret, &own, seed).await {
            Ok(_) => return Ok(()),
            Err(error) => retries.wait(&format!("{seed}: {error:#}")).await,
        }
    }
    Err(anyhow!("{removal}"))
}

/// Paces failed attempts, and reports them in the log and to API clients.
struct Retries<'a> {
    starting: &'a Starting,
    state: &'static str,
    ticks: Interval,
    count: u32,
}

impl<'a> Retries<'a> {
    fn new(starting: &'a Starting, state: &'static str) -> Self {
        let mut ticks = tokio::time::interval(RETRY_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { starting, state, ticks, count: 0 }
    }

    async fn wait(&mut self, reason: &str) {
        let state = self.state;
        self.starting.say(format!("the node {state}: {reason}"));
        if self.count.is_multiple_of(ATTEMPTS_PER_LOG_LINE) {
            let hint = "a majority of the other voters must be running";
            tracing::warn!(state, reason, hint, "cannot join yet, retrying");
        }
        self.count = self.count.wrapping_add(1);
        self.ticks.tick().await;
    }
}
