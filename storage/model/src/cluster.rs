//! Cluster rows: nodes, join tokens, CAs and the cluster version.

use crate::limits::{NODE_ADDRESS_BYTES_MAX, NODE_NAME_BYTES_MAX};
use crate::message;
use crate::rejection::{Rejection, RejectionCode};
use crate::tokens::NodeId;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The newest cluster version that this release supports. A command newer than the cluster's
/// version is rejected until every node supports it and an operator has finalized the upgrade.
pub const LEVEL: u32 = 28;

/// The cluster version of the first release. State that stores no version counts as version 1. This
/// applies to the first entries of every log. It also applies to the entire log of a released node
/// that did not listen for peers. No cluster ever had version 2, 3 or 4.
pub const LEVEL_FIRST: u32 = 5;

/// From this cluster version on, a node's re-analysis does not wait for approval as an import does.
pub const OWN_ANALYSIS_LEVEL: u32 = 22;

/// From this cluster version on, old vulnerability data is a gap.
pub const DATA_EXPIRY_LEVEL: u32 = 28;

/// From this cluster version on, VEX documents may be larger than older nodes can read.
pub const LARGE_VEX_LEVEL: u32 = 6;

/// How far the version that a node reports may exceed the cluster version. Binaries that are
/// already released enforce this limit. A newer node therefore reports a lower version than it
/// supports until the cluster version is raised.
pub const LEVEL_WINDOW: u32 = 1;

/// Fails with [`RejectionCode::ClusterVersion`] if `needed` is newer than `level`.
pub fn check_level(level: u32, needed: u32) -> Result<(), Rejection> {
    if needed <= level {
        return Ok(());
    }
    let text = message::cluster_version_too_old(&level, &needed);
    Err(Rejection::of(RejectionCode::ClusterVersion, text))
}

/// Maximum length of a DNS name (RFC 1035, section 2.3.4).
const HOST_BYTES_MAX: usize = 253;

/// Returns true if `address` is `host:port` or `[IPv6]:port` with a nonzero port.
#[must_use]
pub fn is_address(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    if address.len() > NODE_ADDRESS_BYTES_MAX || port.starts_with('+') {
        return false;
    }
    let host_is_good = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => {
            (1..=HOST_BYTES_MAX).contains(&host.len())
                && host
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_'))
        }
    };
    host_is_good && port.parse::<u16>().is_ok_and(|port| port != 0)
}

/// Returns true for a valid node name: nonempty, with only letters, digits, `-`, `_` and `.`.
#[must_use]
pub fn is_node_name(name: &str) -> bool {
    (1..=NODE_NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

/// Derives a node name from any text, such as a host name, replacing invalid characters with `-`.
#[must_use]
pub fn node_name_from(text: &str) -> String {
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let name = text.chars().map(|c| if fits(c) { c } else { '-' });
    let name: String = name.take(NODE_NAME_BYTES_MAX).collect();
    if name.is_empty() { "node".to_owned() } else { name }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NodeRole {
    /// Votes, stores all data and runs jobs.
    Voter,
    /// Stores all data and runs jobs, but does not vote.
    Learner,
    /// Runs jobs and replicates the state, but never votes or holds blob replicas.
    Worker,
}

impl NodeRole {
    pub const ALL: [Self; 3] = [Self::Voter, Self::Learner, Self::Worker];

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
            Self::Worker => "worker",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NodeState {
    Active,
    /// Still a member, but gets no new jobs and gives up leadership.
    Draining,
    /// Permanently removed. The ID is never reused.
    Removed,
}

impl NodeState {
    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Removed => "removed",
        }
    }
}

/// The desired configuration of a node. The leader reconciles the Raft membership with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// 1 for the first node; otherwise the log index of the node's admission.
    pub id: NodeId,
    /// Unique among nodes that are not removed.
    pub name: String,
    /// `host:port` at which peers reach the node.
    pub address: String,
    pub role: NodeRole,
    pub state: NodeState,
    /// SHA-256 of the public key (SubjectPublicKeyInfo, DER).
    pub public_key: [u8; 32],
    /// The newest cluster version that the node supports.
    pub level: u32,
    /// The node's kedge release.
    pub version: String,
    /// The node to replace once this node is a voter.
    pub replaces: Option<NodeId>,
    pub added_at: Timestamp,
    pub removed_at: Option<Timestamp>,
}

/// A single-use join token. Only its hash is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// SHA-256 of the token's secret.
    pub hash: [u8; 32],
    pub role: NodeRole,
    pub replaces: Option<NodeId>,
    pub expires_at: Timestamp,
    pub created_at: Timestamp,
    pub created_by: String,
    pub used_by: Option<NodeId>,
}

/// A cluster CA. The newest CA signs node certificates; all that are not retired are trusted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// SHA-256 of the certificate.
    pub digest: [u8; 32],
    /// DER.
    pub certificate: Vec<u8>,
    /// The private key, encrypted with the cluster key.
    pub sealed_key: Vec<u8>,
    pub created_at: Timestamp,
}

/// The time against which rows are pruned, guarded against clock jumps. It follows the time of the
/// log entries, which is the leader's clock. It moves backward immediately, but forward by at most
/// `PRUNE_STEP_MS` per round of pruning, so a clock jump deletes nothing.
///
/// After a day of uptime, everything written before that day counts as old. This lets a cluster
/// catch up after a long stop or after a restore from an old backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PruneTime {
    pub now: Timestamp,
    /// Entry time of the last update.
    pub moved_at: Timestamp,
    /// Entry time at which the current day of uptime began.
    pub day_began: Timestamp,
    /// Elapsed uptime of that day.
    pub day_ms: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterVersion {
    /// Commands up to this version are accepted.
    pub level: u32,
    pub since: Timestamp,
}

/// A small system-wide value with compare-and-swap updates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parameter {
    pub name: String,
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
    /// Log index of the last write, for conditional writes.
    pub version: u64,
    pub last_updated: Timestamp,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_can_be_dialled() {
        for good in ["127.0.0.1:8229", "node-1.example:1", "[::1]:8229", "a_b:65535"] {
            assert!(is_address(good), "{good}");
        }
        let long = format!("{}:1", "a".repeat(254));
        for bad in [
            "",
            ":1",
            "host",
            "host:",
            "host:0",
            "host:65536",
            "host:+1",
            "host:-1",
            "a b:1",
            "::1:8229",
            "[::1:8229",
            "[x]:1",
            "http://host:1",
            "host:1/",
            "h\0st:1",
            &long,
        ] {
            assert!(!is_address(bad), "{bad}");
        }
    }

    #[test]
    fn names_are_plain_words() {
        assert!(is_node_name("rack-1.node_2"));
        assert_eq!(node_name_from("rack-1.node_2"), "rack-1.node_2");
        for bad in ["", "a b", "a/b", "ä", "a\n", &"a".repeat(65)] {
            assert!(!is_node_name(bad), "{bad}");
            assert!(is_node_name(&node_name_from(bad)), "{bad}");
        }
    }
}
