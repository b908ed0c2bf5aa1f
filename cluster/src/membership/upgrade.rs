//! Advertises the supported cluster version and finalizes upgrades.
//!
//! The cluster rejects a node that advertises a version more than [`LEVEL_WINDOW`] above the
//! cluster version. Released binaries enforce this rule too, and they can no longer be changed. A
//! node therefore caps the version it advertises. Finalizing raises the cluster version step by
//! step, up to the newest version that all nodes support. No intermediate release needs to be
//! installed.

use std::time::Duration;

use kedge_model::cluster::{LEVEL_WINDOW, Node, NodeState};
use kedge_model::command::Command;
use kedge_state::{node, version};
use tokio::time::Instant;

use super::admission::{AdmissionError, failed};
use crate::handle::Handle;
use crate::inner::Inner;

/// How long to wait for the other nodes to advertise the next version. They do so immediately or at
/// their next check of the rows.
const ADVERTISE_TIMEOUT: Duration = Duration::from_secs(15);
/// Polling interval for the other nodes' rows.
const ADVERTISE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the version that a binary supporting `known` advertises in a cluster at `level`.
pub(crate) const fn advertised_level(known: u32, level: u32) -> u32 {
    let newest = level.saturating_add(LEVEL_WINDOW);
    if known < newest { known } else { newest }
}

impl Inner {
    pub(crate) fn cluster_level(&self) -> Result<u32, AdmissionError> {
        self.storage.state.read(version::level).map_err(failed)
    }

    /// Returns the newest version that a node is known to support.
    pub(crate) fn level_known_by(&self, node: &Node) -> u32 {
        if node.id == self.identity.node {
            return self.level;
        }
        let last = self.roster.last_pulse(node.id).filter(|last| last.is_fresh());
        last.map_or(node.level, |last| last.pulse.level.max(node.level))
    }

    /// Raises the cluster version of a sole voter, which has no other voter to wait for.
    pub(super) async fn raise_alone(&self) -> Result<(), AdmissionError> {
        loop {
            let level = self.cluster_level()?;
            if level >= self.level {
                return Ok(());
            }
            if let Some(peered) = &self.peered {
                self.update_own_row(peered).await?;
                self.refresh_roster();
            }
            // Without rows, use this binary's version. A learner may run an older binary.
            let next = advertised_by_all(self.roster.rows().nodes.values()).unwrap_or(self.level);
            if next <= level {
                return Ok(());
            }
            self.propose_own(Command::SetClusterLevel { level: next }).await?;
        }
    }
}

/// Returns the newest version that all members advertise.
fn advertised_by_all<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<u32> {
    let living = nodes.into_iter().filter(|node| node.state != NodeState::Removed);
    living.map(|node| node.level).min()
}

impl Handle {
    /// Returns the next cluster version after `reached`, or `None` once the cluster has the newest
    /// version that all nodes support. Waits for nodes that have yet to advertise it.
    pub async fn next_level(&self, reached: u32) -> Result<Option<u32>, AdmissionError> {
        let inner = self.inner();
        let deadline = Instant::now() + ADVERTISE_TIMEOUT;
        loop {
            let level = inner.cluster_level()?;
            let mut nodes = self.read(node::nodes).map_err(failed)?;
            nodes.retain(|node| node.state != NodeState::Removed);
            let advertised_level =
                advertised_by_all(&nodes).filter(|advertised_level| *advertised_level > level);
            if advertised_level.is_some() && level >= reached {
                return Ok(advertised_level);
            }
            let known = nodes.iter().map(|node| inner.level_known_by(node)).min();
            if known.is_none_or(|known| known <= level) || Instant::now() >= deadline {
                return Ok(None);
            }
            tokio::time::sleep(ADVERTISE_POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_node_advertises_more_than_the_next_version() {
        assert_eq!(advertised_level(5, 5), 5);
        assert_eq!(advertised_level(8, 5), 6);
        assert_eq!(advertised_level(8, 7), 8);
        assert_eq!(advertised_level(8, 8), 8);
    }
}
