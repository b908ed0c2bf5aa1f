//! Detects *claims*: connections from another cluster that treats this node as its member.
//!
//! A member whose disk is not mounted finds an empty directory and creates a new cluster. Anything
//! written there disappears when the disk is mounted again. The node's real peers keep connecting
//! with its node ID and their cluster ID, which reveals the problem.
//!
//! A claim is unauthenticated. The caller does not recognize this node and aborts the handshake
//! before presenting a certificate. This node also no longer has the keys to verify a certificate.
//! Anyone who can reach the peer port can make a claim. A claim is therefore accepted only if it
//! can do no harm, which requires all of these conditions:
//!
//! - This node's cluster was created minutes ago ([`YOUNG_MS`]) in an empty directory.
//! - The cluster has never had a second node.
//! - The cluster's ID is not in the settings.
//!
//! A claim expires when the connections stop ([`SILENT`]).

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use kedge_model::cluster::NodeState;
use kedge_model::tokens::NodeId;
use kedge_peer::ClusterId;
use kedge_storage::private_files;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::holds::Hold;
use crate::identity::FIRST_NODE;
use crate::inner::Inner;
use crate::simulation::spawn_blocking;

/// A cluster that is older than this accepts no new claim. Members retry a missing peer every two
/// seconds.
const YOUNG_MS: i64 = 10 * 60_000;
/// A claim expires after this long without a connection.
const SILENT: Duration = Duration::from_secs(12);
/// The file that stores the claim across a restart. After the restart, the disk may still be
/// missing while the cluster is already too old to accept a new claim.
const FILE: &str = "claimed.json";
const FILE_BYTES_MAX: u64 = 4 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Claim {
    /// The callers' cluster.
    pub(crate) cluster: ClusterId,
    /// This node's ID in that cluster.
    pub(crate) node: NodeId,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    cluster: String,
    node: u64,
}

#[derive(Debug)]
pub(crate) struct Claims {
    /// Ignore all claims: the settings name this cluster, or it was restored.
    is_settled: bool,
    path: PathBuf,
    current: Mutex<Option<(Claim, Instant)>>,
}

impl Claims {
    /// Loads the claim persisted by the previous process. Blocks on disk I/O.
    pub(crate) fn open(root: &std::path::Path, is_settled: bool) -> Self {
        let path = root.join(FILE);
        let known = match is_settled {
            true => None,
            false => read(&path).map(|claim| (claim, Instant::now())),
        };
        Self { is_settled, path, current: Mutex::new(known) }
    }

    fn current(&self) -> MutexGuard<'_, Option<(Claim, Instant)>> {
        self.current.lock()
    }

    pub(crate) fn claim(&self) -> Option<Claim> {
        self.current().as_ref().map(|(claim, _)| *claim)
    }

    /// Records a claim and returns true if it is newly accepted. A different claim neither replaces
    /// nor extends the current claim.
    fn record(&self, claim: Claim, may_begin: bool) -> bool {
        let mut current = self.current();
        match current.as_mut() {
            Some((known, last)) if *known == claim => {
                *last = Instant::now();
                false
            }
            Some(_) => false,
            None if self.is_settled || !may_begin => false,
            None => {
                *current = Some((claim, Instant::now()));
                true
            }
        }
    }

    /// Ends the claim if its connections stopped or the cluster has gained a second node.
    fn expire(&self, is_alone: bool) -> Option<Claim> {
        let is_over = |(_, last): &mut (Claim, Instant)| last.elapsed() > SILENT || !is_alone;
        self.current().take_if(is_over).map(|(claim, _)| claim)
    }
}

fn read(path: &std::path::Path) -> Option<Claim> {
    let bytes = private_files::read_open(path, FILE_BYTES_MAX).ok()??;
    let stored: Stored = serde_json::from_slice(&bytes).ok()?;
    Some(Claim { cluster: stored.cluster.parse().ok()?, node: NodeId(stored.node) })
}

impl Inner {
    /// Returns true if no other node was ever admitted.
    fn is_alone(&self) -> bool {
        let rows = self.roster.rows();
        self.identity.node == FIRST_NODE && rows.nodes.keys().all(|node| *node == FIRST_NODE)
    }

    fn is_young(&self) -> bool {
        let rows = self.roster.rows();
        // The row is written with the cluster's first CA. No peer can connect before that.
        let Some(own) = rows.nodes.get(&self.identity.node) else { return true };
        let age_ms = (self.clock)().saturating_sub(own.added_at.0);
        own.state != NodeState::Removed && (0..YOUNG_MS).contains(&age_ms)
    }

    /// Handles a connection that expects a node of another cluster at this address.
    pub(crate) fn receive_claim(&self, from: IpAddr, node: NodeId, cluster: ClusterId) {
        let claim = Claim { cluster, node };
        if !self.claims.record(claim, self.is_alone() && self.is_young()) {
            return;
        }
        self.holds.set(Hold::Claimed, true);
        tracing::error!(
            %from,
            cluster = %cluster,
            node = node.0,
            own_cluster = %self.identity.cluster,
            hint = "mount this node's disk and restart it, remove the node from that cluster (kedgectl cluster \
                    remove), or confirm the new cluster by setting --cluster-id to own_cluster",
            "another cluster claims this node as its member; rejecting writes"
        );
        let stored = Stored { cluster: cluster.to_string(), node: node.0 };
        let text = serde_json::to_vec(&stored).expect("a string and a number serialize to JSON");
        let path = self.claims.path.clone();
        spawn_blocking(move || {
            if let Err(error) = private_files::write_open(&path, &text) {
                tracing::warn!(%error, "failed to save the other cluster's claim");
            }
        });
    }

    /// Expires a stale claim. Called once per second.
    pub(crate) fn expire_claims(&self) {
        let Some(ended) = self.claims.expire(self.is_alone()) else { return };
        self.holds.set(Hold::Claimed, false);
        tracing::info!(cluster = %ended.cluster, "the other cluster's claim expired; accepting writes");
        let path = self.claims.path.clone();
        spawn_blocking(move || drop(std::fs::remove_file(path)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLAIM: Claim = Claim { cluster: ClusterId([7; 16]), node: NodeId(9) };

    #[tokio::test(start_paused = true)]
    async fn a_claim_ends_with_its_calls() {
        let dir = tempfile::tempdir().unwrap();
        let claims = Claims::open(dir.path(), false);
        assert!(!claims.record(CLAIM, false), "an established cluster believes nobody");
        assert!(claims.record(CLAIM, true));
        let other = Claim { node: NodeId(8), ..CLAIM };
        for _ in 0..3 {
            tokio::time::advance(SILENT / 2).await;
            assert!(!claims.record(CLAIM, false), "it is known");
            assert!(!claims.record(other, true));
            assert_eq!(claims.expire(true), None);
        }
        tokio::time::advance(SILENT / 2).await;
        assert!(!claims.record(other, true), "somebody else prolongs nothing");
        tokio::time::advance(SILENT).await;
        assert_eq!(claims.expire(true), Some(CLAIM));
        assert_eq!(claims.claim(), None);
        assert!(claims.record(CLAIM, true));
        assert_eq!(claims.expire(false), Some(CLAIM), "a second node was admitted");
    }

    #[tokio::test(start_paused = true)]
    async fn a_claim_survives_a_restart_unless_the_cluster_is_confirmed() {
        let dir = tempfile::tempdir().unwrap();
        let text = serde_json::to_vec(&Stored { cluster: CLAIM.cluster.to_string(), node: 9 });
        std::fs::write(dir.path().join(FILE), text.unwrap()).unwrap();
        assert_eq!(Claims::open(dir.path(), false).claim(), Some(CLAIM));
        let settled = Claims::open(dir.path(), true);
        assert_eq!(settled.claim(), None);
        assert!(!settled.record(CLAIM, true));
        std::fs::write(dir.path().join(FILE), "{}").unwrap();
        assert_eq!(Claims::open(dir.path(), false).claim(), None);
    }
}
