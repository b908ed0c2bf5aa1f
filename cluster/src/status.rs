//! The cluster status as seen by one node, combining the rows (desired state) with the pulses
//! (observed state). Plain data for the user interfaces.

use std::collections::BTreeSet;
use std::time::Duration;

use kedge_model::cluster::{Node, NodeRole, NodeState};
use kedge_model::tokens::NodeId;
use kedge_peer::ClusterId;
use kedge_peer::rpc::wire::Lane;

use crate::consensus::Members;
use crate::errors::QUORUM_WAY_OUT;
use crate::handle::{Handle, Metrics};
use crate::holds::Hold;
use crate::inner::Inner;

/// The cluster as seen by one node. Needs no quorum; unknown values are marked as such.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    pub cluster: ClusterId,
    /// The reporting node.
    pub node: NodeId,
    pub leader: Option<NodeId>,
    pub term: u64,
    /// The cluster version.
    pub level: u32,
    /// The newest cluster version that all nodes support.
    pub level_available: u32,
    /// Voters, excluding nodes whose promotion is in progress.
    pub voters_count: usize,
    /// Voters that must agree.
    pub quorum: usize,
    /// Reachable voters, including this node.
    pub voters_reachable_count: usize,
    /// All nodes that are not removed, sorted by ID.
    pub nodes: Vec<NodeStatus>,
    pub problems: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeStatus {
    pub id: NodeId,
    pub name: String,
    /// `host:port` under which peers reach it.
    pub address: String,
    /// The node's API URL; empty if unknown.
    pub api_url: String,
    pub role: NodeRole,
    pub state: NodeState,
    /// Always true for the reporting node.
    pub reachable: bool,
    /// Time since the last pulse; `None` if there was none.
    pub silent_ms: Option<u64>,
    pub is_leader: bool,
    pub term: u64,
    /// The commit index known to the node.
    pub committed_index: u64,
    /// The applied index in the last pulse.
    pub applied_index: u64,
    /// Entries behind the leader.
    pub lag_entries: u64,
    /// Bytes of its log, snapshots, state and blobs.
    pub store_bytes: u64,
    pub jobs_count: u32,
    pub uptime_ms: u64,
    /// The binary's version.
    pub version: String,
    /// The newest cluster version that the binary supports.
    pub level: u32,
    /// How far its clock is ahead of the leader's; negative when behind.
    pub clock_skew_ms: i64,
    /// Certificate expiry in Unix milliseconds, if known.
    pub certificate_expires_ms: Option<i64>,
    pub problems: Vec<String>,
}

impl ClusterStatus {
    /// Returns how many more voters can fail before writes stop, or `None` if they have stopped.
    #[must_use]
    pub const fn voters_to_spare(&self) -> Option<usize> {
        self.voters_reachable_count.checked_sub(self.quorum)
    }

    /// Returns a message if a quorum is reachable but has no leader.
    #[must_use]
    pub fn leader_problem(&self) -> Option<&'static str> {
        let is_leaderless = self.voters_to_spare().is_some() && self.leader.is_none();
        is_leaderless.then_some("there is no leader: writes are blocked")
    }
}

impl NodeStatus {
    /// Returns a message if the node's clock differs noticeably from the leader's.
    #[must_use]
    pub fn clock_problem(&self) -> Option<String> {
        if !self.reachable || self.clock_skew_ms.abs() <= SKEW_MS_MAX {
            return None;
        }

        let seconds = self.clock_skew_ms.abs() / 1_000;
        let direction = if self.clock_skew_ms > 0 { "ahead of" } else { "behind" };
        Some(format!("the clock of {} is {seconds} s {direction} the leader's", self.name))
    }
}

/// Larger clock skew is reported, because displayed times will look wrong.
const SKEW_MS_MAX: i64 = 5_000;

impl Handle {
    #[must_use]
    pub fn cluster_status(&self) -> ClusterStatus {
        let inner = &**self.inner();
        let metrics = inner.metrics();
        let members = inner.consensus.members();
        let level = self.read(kedge_state::version::level).unwrap_or(1);
        let nodes = nodes(inner, &metrics, &members);
        let is_reachable = |id: &NodeId| nodes.iter().any(|node| node.id == *id && node.reachable);
        // Do not overstate fault tolerance during a promotion; see `settled_voters`.
        let voters = inner.consensus.settled_voters();
        let voters_count = voters.len();
        let mut status = ClusterStatus {
            cluster: inner.identity.cluster,
            node: inner.identity.node,
            leader: metrics.leader,
            term: metrics.term,
            level,
            level_available: nodes.iter().map(|node| node.level).min().unwrap_or(level).max(level),
            voters_count,
            quorum: voters_count / 2 + 1,
            voters_reachable_count: voters.iter().filter(|id| is_reachable(id)).count(),
            nodes,
            problems: Vec::new(),
        };
        status.problems = problems(&status);
        status
    }
}

/// One node's view of the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quorum {
    pub leader: Option<NodeId>,
    /// True if the leader is reachable and not cut off from the other voters.
    pub is_led: bool,
    /// True if the leader rejects writes because disk space is low.
    pub is_leader_disk_low: bool,
    pub voters_count: usize,
    /// Reachable voters, including this node.
    pub reachable_count: usize,
}

impl Quorum {
    /// Returns true if a majority of the voters is reachable.
    #[must_use]
    pub const fn is_there(&self) -> bool {
        self.reachable_count > self.voters_count / 2
    }

    /// Returns true if that majority also has a leader.
    #[must_use]
    pub const fn is_working(&self) -> bool {
        self.is_led && self.is_there()
    }
}

impl Handle {
    /// Returns the quorum status. Cheap enough for health probes.
    #[must_use]
    pub fn quorum(&self) -> Quorum {
        self.inner().quorum()
    }

    /// Returns the explanation if writes are blocked because another cluster claims this node.
    #[must_use]
    pub fn other_cluster(&self) -> Option<String> {
        let inner = &**self.inner();
        inner.claims.claim().map(|claim| inner.claimed(claim).to_string())
    }
}

impl Inner {
    /// See [`Handle::quorum`].
    pub(crate) fn quorum(&self) -> Quorum {
        let inner = self;
        let (own, leader) = (inner.identity.node, inner.leader());
        let is_reachable = |node: NodeId| {
            node == own || inner.roster.last_pulse(node).is_some_and(|last| last.is_fresh())
        };
        let voters = inner.consensus.settled_voters();
        let leader_pulse = leader.and_then(|leader| inner.roster.last_pulse(leader));
        Quorum {
            leader,
            is_led: leader.is_some_and(is_reachable) && !inner.consensus.is_cut_off(),
            is_leader_disk_low: match leader == Some(own) {
                true => inner.holds.has(Hold::DiskLow),
                false => leader_pulse.is_some_and(|last| last.pulse.is_disk_low),
            },
            voters_count: voters.len(),
            reachable_count: voters.into_iter().filter(|node| is_reachable(*node)).count(),
        }
    }
}

/// Returns every node in the rows or the Raft membership, sorted by ID.
fn nodes(inner: &Inner, metrics: &Metrics, members: &Members) -> Vec<NodeStatus> {
    let rows = inner.roster.rows();
    let taking_part = members.voters.iter().chain(&members.learners).copied();
    let wanted = rows.nodes.values().filter(|row| row.state != NodeState::Removed);
    let ids: BTreeSet<NodeId> =
        taking_part.chain(wanted.map(|row| row.id)).chain([inner.identity.node]).collect();
    let leader_ms = metrics.leader.map_or(0, |leader| inner.roster.ahead_ms(leader));
    let last_index = metrics.last_index.unwrap_or(0);
    let own = inner.own_pulse();
    let one = |id: NodeId| {
        let last = inner.roster.last_pulse(id);
        let is_own = id == inner.identity.node;
        let pulse = if is_own { Some(&own) } else { last.as_ref().map(|last| &last.pulse) };
        let silent = last.as_ref().map(|last| last.at.elapsed());
        let ahead_ms = last.as_ref().map_or(0, |last| last.ahead_ms);
        let row = rows.nodes.get(&id);
        let applied_index = pulse.map_or(0, |pulse| pulse.applied_index);
        NodeStatus {
            id,
            name: row.map_or_else(|| id.to_string(), |row| row.name.clone()),
            address: inner
                .address_of(id)
                .or(row.map(|row| row.address.clone()))
                .unwrap_or_default(),
            api_url: pulse.map(|pulse| pulse.api_url.clone()).unwrap_or_default(),
            role: role(row, members, id),
            state: row.map_or(NodeState::Active, |row| row.state),
            reachable: is_own || last.as_ref().is_some_and(|last| last.is_fresh()),
            silent_ms: if is_own { Some(0) } else { silent.map(millis) },
            is_leader: metrics.leader == Some(id),
            term: pulse.map_or(0, |pulse| pulse.term),
            committed_index: pulse.map_or(0, |pulse| pulse.committed_index),
            applied_index,
            lag_entries: last_index.saturating_sub(applied_index),
            store_bytes: pulse.map_or(0, |pulse| pulse.store_bytes),
            jobs_count: pulse.map_or(0, |pulse| pulse.jobs_count),
            uptime_ms: pulse.map_or(0, |pulse| pulse.uptime_ms),
            version: pulse.map(|pulse| pulse.version.clone()).unwrap_or_default(),
            level: row.map_or(inner.level, |row| inner.level_known_by(row)),
            clock_skew_ms: ahead_ms - leader_ms,
            certificate_expires_ms: pulse.and_then(|pulse| pulse.certificate_expires_ms),
            problems: pulse.map(|pulse| pulse.problems.clone()).unwrap_or_default(),
        }
    };
    ids.into_iter().map(one).collect()
}

/// Returns the role in the node's row, or else its role in the Raft membership.
fn role(row: Option<&Node>, members: &Members, id: NodeId) -> NodeRole {
    match row {
        Some(row) => row.role,
        None if members.learners.contains(&id) => NodeRole::Learner,
        None => NodeRole::Voter,
    }
}

fn problems(status: &ClusterStatus) -> Vec<String> {
    let mut problems = Vec::new();
    let (reachable, voters) = (status.voters_reachable_count, status.voters_count);
    if reachable < status.quorum {
        problems.push(format!("{reachable} of {voters} voters are reachable: {QUORUM_WAY_OUT}"));
    }
    problems.extend(status.leader_problem().map(str::to_owned));
    for node in &status.nodes {
        let name = &node.name;
        if !node.reachable {
            problems.push(format!("{name} is unreachable"));
        }
        problems.extend(node.clock_problem());
        problems.extend(node.problems.iter().map(|problem| format!("{name}: {problem}")));
    }
    problems
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// One lane's outgoing peer traffic since startup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LaneNumbers {
    pub calls: u64,
    pub answered: u64,
    pub refused: u64,
    /// Calls that had no connection.
    pub unreachable: u64,
    pub no_answer: u64,
    pub connections: u64,
    pub connection_failures: u64,
    pub sent_bytes: u64,
    pub received_bytes: u64,
}

impl Handle {
    /// Returns each lane's counters by name. Empty without peer connections.
    #[must_use]
    pub fn lanes(&self) -> Vec<(&'static str, LaneNumbers)> {
        let peers = self.inner().peered.as_ref().and_then(|peered| peered.transport.peers());
        let Some(peers) = peers else { return Vec::new() };
        let numbers = |lane: Lane| {
            let calls = peers.calls(lane);
            LaneNumbers {
                calls: calls.calls.get(),
                answered: calls.answered.get(),
                refused: calls.refused.get(),
                unreachable: calls.unreachable.get(),
                no_answer: calls.no_answer.get(),
                connections: calls.connections.get(),
                connection_failures: calls.connection_failures.get(),
                sent_bytes: calls.sent_bytes.get(),
                received_bytes: calls.received_bytes.get(),
            }
        };
        Lane::ALL.into_iter().map(|lane| (lane.as_str(), numbers(lane))).collect()
    }
}
