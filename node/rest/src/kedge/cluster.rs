//! The cluster: status, members, join tokens, and what an operator does to it.

use crate::frame::Server;
use crate::frame::answer::Answer;
use crate::frame::errors::Failure;
use crate::frame::extract::{Caller, JsonBody, PathParams, QueryParams};
use crate::frame::table::{Handler, handler};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use kedge_api::kedge::cluster as api;
use kedge_api::kedge::cluster::Handlers;
use kedge_app::cluster::{ClusterStatus, NewToken, NodeStatus, hex, token_id};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::{JoinToken, Node, NodeRole, NodeState};
use kedge_model::tokens::NodeId;

pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers {
        get_cluster_status: handler(get_cluster_status),
        list_members: handler(list_members),
        get_member: handler(get_member),
        set_member_role: handler(set_member_role),
        drain_member: handler(drain_member),
        undrain_member: handler(undrain_member),
        remove_member: handler(remove_member),
        list_join_tokens: handler(list_join_tokens),
        create_join_token: handler(create_join_token),
        revoke_join_token: handler(revoke_join_token),
        transfer_leadership: handler(transfer_leadership),
        finalize_upgrade: handler(finalize_upgrade),
        rotate_authority: handler(rotate_authority),
        make_snapshot: handler(make_snapshot),
    }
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
        added_at: node.added_at.to_string(),
        removed_at: node.removed_at.map(|at| at.to_string()),
    }
}

fn join_token(token: &JoinToken) -> api::JoinToken {
    api::JoinToken {
        id: token_id(token),
        role: role_word(token.role),
        replaces: token.replaces.map(|id| id.to_string()),
        expires_at: token.expires_at.to_string(),
        created_at: token.created_at.to_string(),
        created_by: token.created_by.clone(),
        used_by: token.used_by.map(|id| id.to_string()),
    }
}

async fn get_cluster_status(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<api::ClusterStatus> {
    Ok(Json(status(server.app.cluster_status(&caller)?)))
}

async fn list_members(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<api::MemberList> {
    let members = server.app.members(&caller)?.into_iter().map(member).collect();
    Ok(Json(api::MemberList { members }))
}

async fn get_member(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(node): PathParams<String>,
) -> Answer<api::Member> {
    Ok(Json(member(server.app.member(&caller, &node)?)))
}

async fn set_member_role(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(node): PathParams<String>,
    JsonBody(body): JsonBody<api::RoleRequest>,
) -> Answer<api::Member> {
    let changed = server.app.set_node_role(&caller, &node, wanted_role(body.role)).await?;
    Ok(Json(member(changed)))
}

async fn drain_member(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(node): PathParams<String>,
) -> Answer<api::Member> {
    Ok(Json(member(server.app.drain_node(&caller, &node, true).await?)))
}

async fn undrain_member(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(node): PathParams<String>,
) -> Answer<api::Member> {
    Ok(Json(member(server.app.drain_node(&caller, &node, false).await?)))
}

async fn remove_member(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(node): PathParams<String>,
    QueryParams(query): QueryParams<api::RemoveMemberQuery>,
) -> Answer<api::Member> {
    let force = query.force.unwrap_or(false);
    Ok(Json(member(server.app.remove_node(&caller, &node, force).await?)))
}

async fn list_join_tokens(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<api::JoinTokenList> {
    let tokens = server.app.join_tokens(&caller)?.iter().map(join_token).collect();
    Ok(Json(api::JoinTokenList { tokens }))
}

async fn create_join_token(
    State(server): State<Server>,
    Caller(caller): Caller,
    JsonBody(body): JsonBody<api::JoinTokenRequest>,
) -> Result<(StatusCode, Json<api::NewJoinToken>), Failure> {
    let new = NewToken {
        role: body.role.map_or(NodeRole::Voter, wanted_role),
        replaces: body.replaces,
        valid_minutes: body.valid_minutes.unwrap_or(api::TOKEN_MINUTES_DEFAULT),
    };
    let (token, about) = server.app.create_join_token(&caller, &new).await?;
    let made = api::NewJoinToken { token, about: join_token(&about) };
    Ok((StatusCode::CREATED, Json(made)))
}

async fn revoke_join_token(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(id): PathParams<String>,
) -> Result<StatusCode, Failure> {
    server.app.revoke_join_token(&caller, &id).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn transfer_leadership(
    State(server): State<Server>,
    Caller(caller): Caller,
    JsonBody(body): JsonBody<api::TransferRequest>,
) -> Answer<api::Leader> {
    let (leader, term) = server.app.transfer_leadership(&caller, body.to.as_deref()).await?;
    Ok(Json(api::Leader { leader: leader.map(|leader: NodeId| leader.to_string()), term }))
}

async fn finalize_upgrade(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<api::ClusterLevel> {
    Ok(Json(api::ClusterLevel { level: server.app.finalize_upgrade(&caller).await? }))
}

async fn rotate_authority(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<api::Accepted> {
    Ok(Json(api::Accepted { message: server.app.rotate_authority(&caller).await? }))
}

async fn make_snapshot(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Answer<api::Snapshot> {
    let (node, index) = server.app.make_snapshot(&caller).await?;
    Ok(Json(api::Snapshot { node: node.to_string(), index }))
}
