//! Cluster status, membership, join tokens and maintenance operations.

use crate::query::flag;
use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, ConcurrencyLimit, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// Get this node's view of the cluster; does not require a quorum
    GetClusterStatus: GET "/kedge/v1/cluster/status", InSystem(Permission::GetClusterStatus)
        => ClusterStatus,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);

    /// List the cluster's configured members
    ListMembers: GET "/kedge/v1/cluster/members", InSystem(Permission::GetClusterStatus)
        => MemberList,
        .limit(ConcurrencyLimit::Cluster);

    /// Get a member by number or name
    GetMember: GET "/kedge/v1/cluster/members/{node}", InSystem(Permission::GetClusterStatus),
        path(node: String) => Member,
        .limit(ConcurrencyLimit::Cluster);

    /// Promote a node to voter or demote it to learner
    SetMemberRole: PUT "/kedge/v1/cluster/members/{node}/role", InSystem(Permission::ManageCluster),
        path(node: String), body: RoleRequest => Member,
        .limit(ConcurrencyLimit::Cluster);

    /// Drain a node, so that it gets no new jobs and is not the leader
    DrainMember: POST "/kedge/v1/cluster/members/{node}/drain", InSystem(Permission::ManageCluster),
        path(node: String) => Member,
        .limit(ConcurrencyLimit::Cluster);

    /// Return a drained node to service
    UndrainMember: POST "/kedge/v1/cluster/members/{node}/undrain",
        InSystem(Permission::ManageCluster),
        path(node: String) => Member,
        .limit(ConcurrencyLimit::Cluster);

    /// Permanently remove a node
    RemoveMember: DELETE "/kedge/v1/cluster/members/{node}", InSystem(Permission::ManageCluster),
        path(node: String), query: RemoveMemberQuery => Member,
        .limit(ConcurrencyLimit::Cluster);

    /// List join tokens, without secrets
    ListJoinTokens: GET "/kedge/v1/cluster/tokens", InSystem(Permission::ManageCluster)
        => JoinTokenList,
        .limit(ConcurrencyLimit::Cluster);

    /// Create a single-use join token; it is returned only in this response
    CreateJoinToken: POST "/kedge/v1/cluster/tokens", InSystem(Permission::ManageCluster),
        body: JoinTokenRequest => NewJoinToken,
        .status(201).limit(ConcurrencyLimit::Cluster);

    /// Revoke a join token
    RevokeJoinToken: DELETE "/kedge/v1/cluster/tokens/{token_id}",
        InSystem(Permission::ManageCluster),
        path(token_id: String),
        .status(204).limit(ConcurrencyLimit::Cluster);

    /// Transfer leadership
    TransferLeadership: POST "/kedge/v1/cluster/transfer", InSystem(Permission::ManageCluster),
        body: TransferRequest => Leader,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);

    /// Raise the cluster version to the highest that all nodes support; this cannot be undone
    FinalizeUpgrade: POST "/kedge/v1/cluster/finalize", InSystem(Permission::ManageCluster)
        => ClusterLevel,
        .limit(ConcurrencyLimit::Cluster);

    /// Rotate the cluster CA
    RotateAuthority: POST "/kedge/v1/cluster/rotate-authority", InSystem(Permission::ManageCluster)
        => Accepted,
        .limit(ConcurrencyLimit::Cluster);

    /// Take a snapshot of this node's state
    MakeSnapshot: POST "/kedge/v1/cluster/snapshot", InSystem(Permission::ManageCluster)
        => Snapshot,
        .reads(Reads::Node).limit(ConcurrencyLimit::Cluster);
}

/// Default lifetime of a join token, in minutes.
pub const TOKEN_MINUTES_DEFAULT: u32 = 15;

/// Role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    /// Votes, replicates all data and runs jobs.
    Voter,
    /// Replicates all data and runs jobs, but does not vote.
    Learner,
    /// Runs jobs, but never votes and stores no blob replicas.
    Worker,
}

/// Membership state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// A full member.
    Active,
    /// A member that gets no new jobs and is not the leader.
    Draining,
    /// Permanently removed.
    Removed,
}

/// One node's view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ClusterStatus {
    /// Cluster ID: 32 hexadecimal digits.
    pub cluster_id: String,
    /// The responding node.
    pub node: String,
    /// The leader, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Current Raft term.
    pub term: u64,
    /// Cluster version. Commands up to this version are accepted.
    pub level: u32,
    /// Cluster version that `finalize` would set.
    pub level_available: u32,
    /// Number of voters.
    pub voters: u32,
    /// Number of voters required for a quorum.
    pub quorum: u32,
    /// Number of reachable voters.
    pub voters_reachable: u32,
    /// Whether writes can succeed: a quorum is reachable and has a leader.
    pub writable: bool,
    /// Number of additional voters that can fail before writes stop.
    pub voters_to_spare: u32,
    /// All nodes except removed nodes.
    pub nodes: Vec<NodeStatus>,
    /// Detected cluster problems.
    pub problems: Vec<String>,
}

/// Status of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NodeStatus {
    /// Node ID, as `node-N`.
    pub id: String,
    /// Display name.
    pub name: String,
    /// Address for peer connections.
    pub address: String,
    /// API URL, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_url: Option<String>,
    pub role: NodeRole,
    pub state: NodeState,
    pub reachable: bool,
    /// Milliseconds since the last contact. Omitted if there has been none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_ms: Option<u64>,
    /// Whether the node is the leader.
    pub leader: bool,
    /// The node's Raft term.
    pub term: u64,
    /// Highest log index that the node knows to be committed.
    pub committed_index: u64,
    /// Highest log index applied to the node's state.
    pub applied_index: u64,
    /// Number of log entries by which the node trails the leader.
    pub lag_entries: u64,
    /// Size of the node's stored data, in bytes.
    pub store_bytes: u64,
    /// Number of running jobs.
    pub jobs: u32,
    pub uptime_ms: u64,
    /// kedge version.
    pub version: String,
    /// Highest cluster version that the node supports.
    pub level: u32,
    /// Milliseconds by which the node's clock is ahead of the leader's.
    pub clock_skew_ms: i64,
    /// Expiration time of the node's certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(format = DateTime))]
    pub certificate_expires_at: Option<String>,
    /// Detected node problems.
    pub problems: Vec<String>,
}

/// A node's entry in the cluster membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Member {
    /// Node ID, as `node-N`.
    pub id: String,
    /// Display name.
    pub name: String,
    /// Address for peer connections.
    pub address: String,
    pub role: NodeRole,
    pub state: NodeState,
    /// SHA-256 of the node's public key.
    pub public_key: String,
    /// kedge version.
    pub version: String,
    /// Highest cluster version that the node supports.
    pub level: u32,
    /// The old node that is replaced once this node becomes a voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    pub added_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_at: Option<Timestamp>,
}

/// Cluster members, with removed nodes last.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct MemberList {
    pub members: Vec<Member>,
}

/// Body of `PUT …/role`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, schema(as = MemberRoleRequest))]
pub struct RoleRequest {
    /// New role.
    pub role: NodeRole,
}

/// Query of `DELETE …/members/{node}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct RemoveMemberQuery {
    /// Remove the node even if the remaining voters could not form a quorum.
    #[serde(default, deserialize_with = "flag")]
    #[cfg_attr(test, param(inline))]
    pub force: Option<bool>,
}

/// Body of `POST …/tokens`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// Role of the joining node (default: voter).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<NodeRole>,
    /// Node to replace, by number or name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Lifetime in minutes (default: 15, maximum: 60).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_minutes: Option<u32>,
}

/// A newly created join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct NewJoinToken {
    /// The secret token, which lets one node join. Returned only once.
    pub token: String,
    #[serde(flatten)]
    pub about: JoinToken,
}

/// A join token without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct JoinToken {
    /// Token ID, used for revocation: the first digits of the secret's hash.
    pub id: String,
    /// Role of the joining node.
    pub role: NodeRole,
    /// Node to replace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    pub expires_at: Timestamp,
    pub created_at: Timestamp,
    pub created_by: String,
    /// Node that joined with this token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_by: Option<String>,
}

/// Join tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct JoinTokenList {
    pub tokens: Vec<JoinToken>,
}

/// Body of `POST …/transfer`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// New leader, by number or name. If omitted, the current leader chooses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// The cluster's leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Leader {
    /// The leader, if already known to this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Raft term.
    pub term: u64,
}

/// The cluster version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ClusterLevel {
    /// Commands up to this version are accepted.
    pub level: u32,
}

/// Confirms that an operation has started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Accepted {
    /// Human-readable description of what happens next.
    pub message: String,
}

/// A snapshot of a node's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Snapshot {
    /// Node that took the snapshot.
    pub node: String,
    /// Last log index included in the snapshot.
    pub index: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_strict_and_small() {
        let empty: JoinTokenRequest = serde_json::from_str("{}").unwrap();
        assert_eq!(empty, JoinTokenRequest::default());
        assert!(serde_json::from_str::<JoinTokenRequest>(r#"{"rolle":"voter"}"#).is_err());
        assert!(serde_json::from_str::<JoinTokenRequest>(r#"{"role":"leader"}"#).is_err());
        assert!(serde_json::from_str::<TransferRequest>(r#"{"too":"x"}"#).is_err());
    }

    #[test]
    fn a_new_token_reads_back_flat() {
        let text = r#"{"token":"kedge1.x","id":"ab","role":"worker","expires_at":"2030-01-01T01:00:00Z",
            "created_at":"2030-01-01T00:00:00Z","created_by":"admin"}"#;
        let new: NewJoinToken = serde_json::from_str(text).unwrap();
        assert_eq!((new.token.as_str(), new.about.role), ("kedge1.x", NodeRole::Worker));
        assert!(serde_json::to_value(&new).unwrap().get("about").is_none());
    }
}
