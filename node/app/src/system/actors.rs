//! The supervision tree of each node.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::QUICK_QUERY_TIMEOUT;
use crate::system::support::{self, NodeQuery};
use kedge_actors::runtime::status::{ActorError, ActorKind, ActorState, ActorStatus};
use kedge_api::kedge::actors as api;
use kedge_api::kedge::actors::{ListActors, Operations};
use kedge_cluster::NodeId;
use kedge_cluster::status::NodeStatus;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_actors)
}

async fn list_actors(
    cx: &Context,
    _: &Identity,
    ListActors { query }: ListActors,
) -> Result<api::ActorList, AppError> {
    let api::ActorQuery { node } = query;
    let mut nodes = cx.handle().cluster_status().nodes;

    if let Some(name) = node {
        // As in the other operations, an ID takes precedence over a name.
        let number = name.strip_prefix("node-").unwrap_or(&name).parse::<u64>().ok();
        let by_id = nodes.iter().position(|node| Some(node.id.0) == number);
        let Some(position) = by_id.or_else(|| nodes.iter().position(|node| node.name == name))
        else {
            let text = format!(
                "the cluster has no node '{name}'; list its nodes with 'kedgectl cluster status'"
            );
            return Err(AppError::not_found("node_not_found", text));
        };
        nodes = vec![nodes.swap_remove(position)];
    }

    let queries: Vec<_> = nodes.into_iter().map(|node| query_node(cx, node)).collect();
    Ok(api::ActorList { nodes: futures::future::join_all(queries).await })
}

async fn query_node(cx: &Context, node: NodeStatus) -> api::NodeActors {
    let is_reachable = node.reachable || node.id == cx.system().node();
    let result = if is_reachable {
        request(cx, node.id).await
    } else {
        Err("the node is not reachable".to_owned())
    };

    api::NodeActors {
        node: node.id.to_string(),
        name: node.name,
        error: result.as_ref().err().cloned(),
        actors: result.unwrap_or_default(),
    }
}

async fn request(cx: &Context, node: NodeId) -> Result<Vec<api::Actor>, String> {
    let responses = support::query_nodes(cx, &NodeQuery::Actors, Some(node));
    let Ok(responses) = tokio::time::timeout(QUICK_QUERY_TIMEOUT, responses).await else {
        return Err(format!("the node did not respond within {} s", QUICK_QUERY_TIMEOUT.as_secs()));
    };
    responses.into_iter().next().ok_or("the node has left the cluster")?.result
}

/// Returns the actors of this node.
pub(super) fn local(cx: &Context) -> Vec<api::Actor> {
    cx.system().tree().status().into_iter().map(api_actor).collect()
}

fn api_actor(status: ActorStatus) -> api::Actor {
    let kind = match status.kind {
        ActorKind::Supervisor => "supervisor",
        ActorKind::Pool => "pool",
        ActorKind::Monitor => "monitor",
        ActorKind::Task => "task",
        ActorKind::Worker => "worker",
    };
    let state = match status.state {
        ActorState::Running => "running",
        ActorState::Idle => "idle",
        ActorState::Standby => "standby",
        ActorState::Failing => "failing",
        ActorState::Restarting => "restarting",
    };
    let api_error = |ActorError { at, message }| api::ActorError { at, message };

    api::Actor {
        path: status.path,
        kind: kind.to_owned(),
        state: state.to_owned(),
        restarts: status.restart_count,
        recent_restarts: status.recent_restart_count as u64,
        last_restart: status.last_restart.map(api_error),
        last_error: status.last_error.map(api_error),
        workers: status.worker_count as u64,
    }
}
