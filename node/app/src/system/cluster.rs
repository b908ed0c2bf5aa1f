//! Cluster status, membership, join tokens and maintenance operations.

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::status;
use kedge_api::kedge::cluster as api;
use kedge_api::kedge::cluster::{
    CreateJoinToken, DrainMember, FinalizeUpgrade, GetClusterStatus, GetMember, ListJoinTokens,
    ListMembers, MakeSnapshot, Operations, RemoveMember, RevokeJoinToken, RotateAuthority,
    SetMemberRole, TransferLeadership, UndrainMember,
};
use kedge_artifact::time::Timestamp;
use kedge_cluster::status::{ClusterStatus, NodeStatus};
use kedge_cluster::{AdmissionError, ProposeError, SnapshotNowError, TransferError, Unavailable};
use kedge_model::cluster::{JoinToken, Node, NodeRole, NodeState};
use kedge_model::command::{Command, Response};
use kedge_model::limits::JOIN_TOKEN_MS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::NodeId;
use kedge_sha256::Sha256;
use kedge_state::{node, token, version};

const TOKEN_SECRET_BYTES: usize = 16;
/// The shortest ID prefix that can select a join token.
const TOKEN_ID_DIGITS_MIN: usize = 6;
const TOKEN_ID_DIGITS: usize = 16;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_cluster_status)
        .add(list_members)
        .add(get_member)
        .add(set_member_role)
        .add(drain_member)
        .add(undrain_member)
        .add(remove_member)
        .add(list_join_tokens)
        .add(create_join_token)
        .add(revoke_join_token)
        .add(transfer_leadership)
        .add(finalize_upgrade)
        .add(rotate_authority)
        .add(make_snapshot)
}

const fn api_role(role: NodeRole) -> api::NodeRole {
    match role {
        NodeRole::Voter => api::NodeRole::Voter,
        NodeRole::Learner => api::NodeRole::Learner,
        NodeRole::Worker => api::NodeRole::Worker,
    }
}

const fn model_role(role: api::NodeRole) -> NodeRole {
    match role {
        api::NodeRole::Voter => NodeRole::Voter,
        api::NodeRole::Learner => NodeRole::Learner,
        api::NodeRole::Worker => NodeRole::Worker,
    }
}

const fn api_state(state: NodeState) -> api::NodeState {
    match state {
        NodeState::Active => api::NodeState::Active,
        NodeState::Draining => api::NodeState::Draining,
        NodeState::Removed => api::NodeState::Removed,
    }
}

fn saturating_u32(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn api_node_status(node: NodeStatus) -> api::NodeStatus {
    api::NodeStatus {
        id: node.id.to_string(),
        name: node.name,
        address: node.address,
        api_url: Some(node.api_url).filter(|url| !url.is_empty()),
        role: api_role(node.role),
        state: api_state(node.state),
        reachable: node.reachable,
        silent_ms: node.silent_ms,
        leader: node.is_leader,
        term: node.term,
        committed_index: node.committed_index,
        applied_index: node.applied_index,
        lag_entries: node.lag_entries,
        store_bytes: node.store_bytes,
        jobs: node.jobs_count,
        uptime_ms: node.uptime_ms,
        version: node.version,
        level: node.level,
        clock_skew_ms: node.clock_skew_ms,
        certificate_expires_at: node.certificate_expires_ms.map(|ms| Timestamp(ms).to_string()),
        problems: node.problems,
    }
}

fn api_cluster_status(status: ClusterStatus) -> api::ClusterStatus {
    let to_spare = status.voters_to_spare();
    api::ClusterStatus {
        cluster_id: status.cluster.to_string(),
        node: status.node.to_string(),
        leader: status.leader.map(|leader| leader.to_string()),
        term: status.term,
        level: status.level,
        level_available: status.level_available,
        voters: saturating_u32(status.voters_count),
        quorum: saturating_u32(status.quorum),
        voters_reachable: saturating_u32(status.voters_reachable_count),
        writable: to_spare.is_some() && status.leader.is_some(),
        voters_to_spare: saturating_u32(to_spare.unwrap_or(0)),
        nodes: status.nodes.into_iter().map(api_node_status).collect(),
        problems: status.problems,
    }
}

fn api_member(node: Node) -> api::Member {
    api::Member {
        id: node.id.to_string(),
        name: node.name,
        address: node.address,
        role: api_role(node.role),
        state: api_state(node.state),
        public_key: hex(&node.public_key),
        version: node.version,
        level: node.level,
        replaces: node.replaces.map(|id| id.to_string()),
        added_at: node.added_at,
        removed_at: node.removed_at,
    }
}

fn api_join_token(token: &JoinToken) -> api::JoinToken {
    api::JoinToken {
        id: token_id(token),
        role: api_role(token.role),
        replaces: token.replaces.map(|id| id.to_string()),
        expires_at: token.expires_at,
        created_at: token.created_at,
        created_by: token.created_by.clone(),
        used_by: token.used_by.map(|id| id.to_string()),
    }
}

/// Returns a prefix of the hash of the token's secret, which reveals nothing about the secret.
fn token_id(token: &JoinToken) -> String {
    hex(&token.hash)[..TOKEN_ID_DIGITS].to_owned()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn node_not_found() -> AppError {
    Rejection::new(RejectionCode::NodeNotFound, "node not found").into()
}

/// Returns a conflict if the cluster has no peers or CA yet, which is normal for a single node.
/// Other failures are internal errors, whose details go to the log.
fn admission_error(error: AdmissionError) -> AppError {
    match error {
        AdmissionError::Propose(error) => error.into(),
        AdmissionError::NoPeers | AdmissionError::NoAuthority => {
            AppError::refused(409, "no_peers", error.to_string())
        }
        AdmissionError::Pki(_)
        | AdmissionError::Credentials(_)
        | AdmissionError::Secret(_)
        | AdmissionError::Tls(_)
        | AdmissionError::Failed(_) => AppError::internal(error.to_string()),
    }
}

/// Selects a node by ID (`node-3` or `3`) or name. Prefers a current member to a removed node.
fn select_node(nodes: Vec<Node>, text: &str) -> Option<Node> {
    let number = text.strip_prefix("node-").unwrap_or(text).parse::<u64>().ok();
    let is_match = |node: &Node| number == Some(node.id.0) || node.name == text;
    let mut found: Vec<Node> = nodes.into_iter().filter(is_match).collect();
    found.sort_by_key(|node| (node.state == NodeState::Removed, number != Some(node.id.0)));
    found.into_iter().next()
}

pub(crate) fn find_node(cx: &Context, name: &str) -> Result<Node, AppError> {
    let nodes = cx.handle().read(node::nodes)?;
    select_node(nodes, name).ok_or_else(node_not_found)
}

async fn change_node(
    cx: &Context,
    caller: &Identity,
    name: &str,
    command: impl FnOnce(NodeId) -> Command,
) -> Result<api::Member, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let node = find_node(cx, name)?.id;
    let Response::Node(node) = cx.propose(caller.caller(), command(node)).await? else {
        return Err(AppError::unexpected("a node"));
    };
    Ok(api_member(*node))
}

/// Fails if the quorum depends on the vote of this reachable node. The state machine cannot check
/// this, because reachability is not part of the replicated state.
fn check_quorum_without(cx: &Context, caller: &Identity, name: &str) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let id = find_node(cx, name)?.id;
    let mut voters = cx.handle().cluster_status().nodes;
    voters.retain(|node| node.role == NodeRole::Voter && node.state != NodeState::Removed);
    let (leaving, remaining): (Vec<_>, Vec<_>) = voters.iter().partition(|node| node.id == id);
    let down: Vec<String> =
        remaining.iter().filter(|node| !node.reachable).map(|node| node.id.to_string()).collect();
    let has_majority = down.is_empty() || 2 * down.len() < remaining.len();
    if has_majority || !leaving.iter().any(|node| node.reachable) {
        return Ok(());
    }
    let text = format!(
        "without {id}, too few voters are reachable for a quorum and writes would stop; \
         first start or remove the unreachable nodes: {}",
        down.join(", ")
    );
    Err(Rejection::new(RejectionCode::QuorumAtRisk, text).into())
}

async fn get_cluster_status(
    cx: &Context,
    _: &Identity,
    _: GetClusterStatus,
) -> Result<api::ClusterStatus, AppError> {
    Ok(api_cluster_status(cx.handle().cluster_status()))
}

async fn list_members(
    cx: &Context,
    _: &Identity,
    _: ListMembers,
) -> Result<api::MemberList, AppError> {
    let mut nodes = cx.handle().read(node::nodes)?;
    nodes.sort_by_key(|node| (node.state == NodeState::Removed, node.id));
    Ok(api::MemberList { members: nodes.into_iter().map(api_member).collect() })
}

async fn get_member(
    cx: &Context,
    _: &Identity,
    GetMember { node }: GetMember,
) -> Result<api::Member, AppError> {
    Ok(api_member(find_node(cx, &node)?))
}

async fn set_member_role(
    cx: &Context,
    caller: &Identity,
    SetMemberRole { node, body }: SetMemberRole,
) -> Result<api::Member, AppError> {
    let api::RoleRequest { role } = body;
    let role = model_role(role);
    if role != NodeRole::Voter {
        check_quorum_without(cx, caller, &node)?;
    }
    change_node(cx, caller, &node, |node| Command::SetNodeRole { node, role }).await
}

async fn drain_member(
    cx: &Context,
    caller: &Identity,
    DrainMember { node }: DrainMember,
) -> Result<api::Member, AppError> {
    change_node(cx, caller, &node, |node| Command::DrainNode { node, drain: true }).await
}

async fn undrain_member(
    cx: &Context,
    caller: &Identity,
    UndrainMember { node }: UndrainMember,
) -> Result<api::Member, AppError> {
    change_node(cx, caller, &node, |node| Command::DrainNode { node, drain: false }).await
}

async fn remove_member(
    cx: &Context,
    caller: &Identity,
    RemoveMember { node, query }: RemoveMember,
) -> Result<api::Member, AppError> {
    let api::RemoveMemberQuery { force } = query;
    let force = force.unwrap_or(false);
    if !force {
        check_quorum_without(cx, caller, &node)?;
    }
    change_node(cx, caller, &node, |node| Command::RemoveNode { node, force }).await
}

/// Returns the join tokens, newest first.
fn join_tokens(cx: &Context, caller: &Identity) -> Result<Vec<JoinToken>, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let mut tokens = cx.handle().read(token::tokens)?;
    tokens.sort_by_key(|token| std::cmp::Reverse(token.created_at));
    Ok(tokens)
}

async fn list_join_tokens(
    cx: &Context,
    caller: &Identity,
    _: ListJoinTokens,
) -> Result<api::JoinTokenList, AppError> {
    let tokens = join_tokens(cx, caller)?.iter().map(api_join_token).collect();
    Ok(api::JoinTokenList { tokens })
}

/// Creates a single-use token. Only the hash of its secret is stored.
async fn create_join_token(
    cx: &Context,
    caller: &Identity,
    CreateJoinToken { body }: CreateJoinToken,
) -> Result<api::NewJoinToken, AppError> {
    let api::JoinTokenRequest { role, replaces, valid_minutes } = body;
    let role = role.map_or(NodeRole::Voter, model_role);
    let valid_ms = i64::from(valid_minutes.unwrap_or(api::TOKEN_MINUTES_DEFAULT)) * 60_000;
    if !(1..=JOIN_TOKEN_MS_MAX).contains(&valid_ms) {
        let minutes_max = JOIN_TOKEN_MS_MAX / 60_000;
        let text = format!("valid_minutes must be 1 to {minutes_max}");
        return Err(AppError::invalid(text));
    }
    let replaces = match &replaces {
        Some(name) => Some(find_node(cx, name)?.id),
        None => None,
    };
    let mut secret = [0; TOKEN_SECRET_BYTES];
    getrandom::fill(&mut secret)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    // Encode the token before the proposal, so that a failure does not leave an unusable token.
    let text = cx.handle().join_token_text(secret).map_err(admission_error)?;
    let text = text.expose_text().ok_or_else(|| AppError::unexpected("a token"))?.to_owned();
    let hash = Sha256::digest(secret);
    let command = Command::CreateJoinToken { hash, role, replaces, valid_ms };
    let Response::JoinToken(token) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("a join token"));
    };
    if token.hash != hash {
        // A retried request returns the token of the first attempt, whose secret was not stored.
        let id = token_id(&token);
        let text = format!(
            "an earlier attempt of this request created join token {id}, and its value is \
             returned only once"
        );
        return Err(AppError::refused(409, "token_shown_before", text));
    }
    Ok(api::NewJoinToken { token: text, about: api_join_token(&token) })
}

async fn revoke_join_token(
    cx: &Context,
    caller: &Identity,
    RevokeJoinToken { token_id: id }: RevokeJoinToken,
) -> Result<(), AppError> {
    let tokens = join_tokens(cx, caller)?;
    let is_match = |token: &&JoinToken| hex(&token.hash).starts_with(&id);
    let mut found = tokens.iter().filter(is_match).filter(|_| id.len() >= TOKEN_ID_DIGITS_MIN);
    let (Some(token), None) = (found.next(), found.next()) else {
        return Err(AppError::not_found("join_token_not_found", "join token not found"));
    };
    let command = Command::RevokeJoinToken { hash: token.hash };
    cx.propose(caller.caller(), command).await?;
    Ok(())
}

async fn transfer_leadership(
    cx: &Context,
    _: &Identity,
    TransferLeadership { body }: TransferLeadership,
) -> Result<api::Leader, AppError> {
    let api::TransferRequest { to } = body;
    let to = to.map(|name| find_node(cx, &name)).transpose()?;
    if let Some(node) = &to
        && (node.role != NodeRole::Voter || node.state != NodeState::Active)
    {
        let text = format!("{} is not an active voter and cannot become the leader", node.id);
        return Err(Rejection::new(RejectionCode::NodeState, text).into());
    }
    let transferred = cx.handle().transfer_leadership(to.map(|node| node.id)).await;
    transferred.map_err(|error| match error {
        TransferError::NoLeader => ProposeError::from(Unavailable::NoLeader).into(),
        TransferError::Refused { .. } => {
            AppError::refused(409, "transfer_refused", error.to_string())
        }
    })?;
    let metrics = status::consensus(cx);
    Ok(api::Leader { leader: metrics.leader.map(|leader| leader.to_string()), term: metrics.term })
}

async fn finalize_upgrade(
    cx: &Context,
    caller: &Identity,
    _: FinalizeUpgrade,
) -> Result<api::ClusterLevel, AppError> {
    let mut level = cx.handle().read(version::level)?;
    while let Some(next) = cx.handle().next_level(level).await.map_err(admission_error)? {
        cx.propose(caller.caller(), Command::SetClusterLevel { level: next }).await?;
        level = next;
    }
    Ok(api::ClusterLevel { level })
}

async fn rotate_authority(
    cx: &Context,
    caller: &Identity,
    _: RotateAuthority,
) -> Result<api::Accepted, AppError> {
    let unreachable = cx.handle().rotate_authority().await.map_err(admission_error)?;
    audit::record_action(cx, caller, "rotation of the cluster CA").await;
    let message = match unreachable.join(", ").as_str() {
        "" => "CA rotation started: the old CA is retired when all nodes have renewed their \
             certificates, which takes about a minute if all are running"
            .to_owned(),
        names => format!(
            "CA rotation started, but it is waiting for unreachable nodes: {names}; the old CA \
             stays in use and trusted until you start them or remove them with `kedgectl \
             cluster remove`"
        ),
    };
    Ok(api::Accepted { message })
}

async fn make_snapshot(
    cx: &Context,
    _: &Identity,
    _: MakeSnapshot,
) -> Result<api::Snapshot, AppError> {
    let index = cx.handle().snapshot_now().await.map_err(|error| snapshot_error(&error))?;
    Ok(api::Snapshot { node: cx.system().node().to_string(), index })
}

fn snapshot_error(error: &SnapshotNowError) -> AppError {
    match error {
        SnapshotNowError::Write(error) if error.is_disk_full() => {
            AppError::refused(507, "disk_full", "no space is left for the snapshot")
        }
        SnapshotNowError::Write(_) | SnapshotNowError::Stopped(_) => {
            AppError::internal(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_cluster::SnapshotError;

    #[test]
    fn a_full_disk_has_its_own_snapshot_error() {
        let failed = |kind: std::io::ErrorKind| {
            let (operation, path) = ("writing", "/snapshots/1".into());
            let error = SnapshotError::Io { operation, path, source: kind.into() };
            snapshot_error(&error.into()).status()
        };
        assert_eq!(failed(std::io::ErrorKind::StorageFull), 507);
        assert_eq!(failed(std::io::ErrorKind::PermissionDenied), 500);
    }

    fn node(id: u64, name: &str, state: NodeState) -> Node {
        Node {
            id: NodeId(id),
            name: name.to_owned(),
            address: String::new(),
            role: NodeRole::Voter,
            state,
            public_key: [0; 32],
            level: 1,
            version: String::new(),
            replaces: None,
            added_at: Timestamp(0),
            removed_at: None,
        }
    }

    #[test]
    fn nodes_are_selected_by_id_or_name() {
        let nodes = vec![
            node(1, "a", NodeState::Active),
            node(2, "b", NodeState::Removed),
            node(9, "b", NodeState::Active),
            node(12, "1", NodeState::Active),
        ];
        let check = |text: &str, expect: Option<u64>| {
            assert_eq!(select_node(nodes.clone(), text).map(|node| node.id.0), expect, "{text}");
        };
        check("node-1", Some(1));
        check("1", Some(1));
        check("a", Some(1));
        check("b", Some(9));
        check("2", Some(2));
        check("node-12", Some(12));
        check("", None);
        check("node-", None);
        check("c", None);
    }
}
