//! The cluster: status, members, join tokens, and what an operator does to it.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::cluster;
use crate::system::cluster::{ClusterStatus, NewToken, NodeStatus, hex, token_id};
use kedge_api::kedge::cluster as api;
use kedge_api::kedge::cluster::{
    CreateJoinToken, DrainMember, FinalizeUpgrade, GetClusterStatus, GetMember, ListJoinTokens,
    ListMembers, MakeSnapshot, Operations, RemoveMember, RevokeJoinToken, RotateAuthority,
    SetMemberRole, TransferLeadership, UndrainMember,
};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::{JoinToken, Node, NodeRole, NodeState};
use kedge_model::tokens::NodeId;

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

const fn role_word(role: NodeRole) -> api::NodeRole {
    match role {
        NodeRole::Voter => api::NodeRole::Voter,
        NodeRole::Learner => api::NodeRole::Learner,
        NodeRole::Worker => api::NodeRole::Worker,
    }
}

const fn wanted_role(role: api::NodeRole) -> NodeRole {
    match role {
        api::NodeRole::Voter => NodeRole::Voter,
        api::NodeRole::Learner => NodeRole::Learner,
        api::NodeRole::Worker => NodeRole::Worker,
    }
}

const fn state_word(state: NodeState) -> api::NodeState {
    match state {
        NodeState::Active => api::NodeState::Active,
        NodeState::Draining => api::NodeState::Draining,
        NodeState::Removed => api::NodeState::Removed,
    }
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn node_status(node: NodeStatus) -> api::NodeStatus {
    api::NodeStatus {
        id: node.id.to_string(),
        name: node.name,
        address: node.address,
        api_url: Some(node.api_url).filter(|url| !url.is_empty()),
        role: role_word(node.role),
        state: state_word(node.state),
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

fn status(status: ClusterStatus) -> api::ClusterStatus {
    let to_spare = status.voters_to_spare();
    api::ClusterStatus {
        cluster_id: status.cluster.to_string(),
        node: status.node.to_string(),
        leader: status.leader.map(|leader| leader.to_string()),
        term: status.term,
        level: status.level,
        level_available: status.level_available,
        voters: count(status.voters_count),
        quorum: count(status.quorum),
        voters_reachable: count(status.voters_reachable_count),
        writable: to_spare.is_some() && status.leader.is_some(),
        voters_to_spare: count(to_spare.unwrap_or(0)),
        nodes: status.nodes.into_iter().map(node_status).collect(),
        problems: status.problems,
    }
}

fn member(node: Node) -> api::Member {
    api::Member {
        id: node.id.to_string(),
        name: node.name,
        address: node.address,
        role: role_word(node.role),
        state: state_word(node.state),
        public_key: hex(&node.public_key),
        version: node.version,
        level: node.level,
        replaces: node.replaces.map(|id| id.to_string()),
        added_at: node.added_at,
        removed_at: node.removed_at,
    }
}

fn join_token(token: &JoinToken) -> api::JoinToken {
    api::JoinToken {
        id: token_id(token),
        role: role_word(token.role),
        replaces: token.replaces.map(|id| id.to_string()),
        expires_at: token.expires_at,
        created_at: token.created_at,
        created_by: token.created_by.clone(),
        used_by: token.used_by.map(|id| id.to_string()),
    }
}

async fn get_cluster_status(
    cx: &Context,
    caller: &Identity,
    _: GetClusterStatus,
) -> Result<api::ClusterStatus, AppError> {
    Ok(status(cluster::cluster_status(cx, caller)?))
}

async fn list_members(
    cx: &Context,
    caller: &Identity,
    _: ListMembers,
) -> Result<api::MemberList, AppError> {
    let members = cluster::members(cx, caller)?.into_iter().map(member).collect();
    Ok(api::MemberList { members })
}

async fn get_member(
    cx: &Context,
    caller: &Identity,
    GetMember { node }: GetMember,
) -> Result<api::Member, AppError> {
    Ok(member(cluster::member(cx, caller, &node)?))
}

async fn set_member_role(
    cx: &Context,
    caller: &Identity,
    SetMemberRole { node, body }: SetMemberRole,
) -> Result<api::Member, AppError> {
    let api::RoleRequest { role } = body;
    let changed = cluster::set_node_role(cx, caller, &node, wanted_role(role)).await?;
    Ok(member(changed))
}

async fn drain_member(
    cx: &Context,
    caller: &Identity,
    DrainMember { node }: DrainMember,
) -> Result<api::Member, AppError> {
    Ok(member(cluster::drain_node(cx, caller, &node, true).await?))
}

async fn undrain_member(
    cx: &Context,
    caller: &Identity,
    UndrainMember { node }: UndrainMember,
) -> Result<api::Member, AppError> {
    Ok(member(cluster::drain_node(cx, caller, &node, false).await?))
}

async fn remove_member(
    cx: &Context,
    caller: &Identity,
    RemoveMember { node, query }: RemoveMember,
) -> Result<api::Member, AppError> {
    let api::RemoveMemberQuery { force } = query;
    let force = force.unwrap_or(false);
    Ok(member(cluster::remove_node(cx, caller, &node, force).await?))
}

async fn list_join_tokens(
    cx: &Context,
    caller: &Identity,
    _: ListJoinTokens,
) -> Result<api::JoinTokenList, AppError> {
    let tokens = cluster::join_tokens(cx, caller)?.iter().map(join_token).collect();
    Ok(api::JoinTokenList { tokens })
}

async fn create_join_token(
    cx: &Context,
    caller: &Identity,
    CreateJoinToken { body }: CreateJoinToken,
) -> Result<api::NewJoinToken, AppError> {
    let api::JoinTokenRequest { role, replaces, valid_minutes } = body;
    let new = NewToken {
        role: role.map_or(NodeRole::Voter, wanted_role),
        replaces,
        valid_minutes: valid_minutes.unwrap_or(api::TOKEN_MINUTES_DEFAULT),
    };
    let (token, about) = cluster::create_join_token(cx, caller, &new).await?;
    Ok(api::NewJoinToken { token, about: join_token(&about) })
}

async fn revoke_join_token(
    cx: &Context,
    caller: &Identity,
    RevokeJoinToken { token_id: id }: RevokeJoinToken,
) -> Result<(), AppError> {
    cluster::revoke_join_token(cx, caller, &id).await?;
    Ok(())
}

async fn transfer_leadership(
    cx: &Context,
    caller: &Identity,
    TransferLeadership { body }: TransferLeadership,
) -> Result<api::Leader, AppError> {
    let api::TransferRequest { to } = body;
    let (leader, term) = cluster::transfer_leadership(cx, caller, to.as_deref()).await?;
    Ok(api::Leader { leader: leader.map(|leader: NodeId| leader.to_string()), term })
}

async fn finalize_upgrade(
    cx: &Context,
    caller: &Identity,
    _: FinalizeUpgrade,
) -> Result<api::ClusterLevel, AppError> {
    Ok(api::ClusterLevel { level: cluster::finalize_upgrade(cx, caller).await? })
}

async fn rotate_authority(
    cx: &Context,
    caller: &Identity,
    _: RotateAuthority,
) -> Result<api::Accepted, AppError> {
    Ok(api::Accepted { message: cluster::rotate_authority(cx, caller).await? })
}

async fn make_snapshot(
    cx: &Context,
    caller: &Identity,
    _: MakeSnapshot,
) -> Result<api::Snapshot, AppError> {
    let (node, index) = cluster::make_snapshot(cx, caller).await?;
    Ok(api::Snapshot { node: node.to_string(), index })
}
