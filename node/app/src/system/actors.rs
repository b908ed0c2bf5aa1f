//! The supervision tree of each node.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::system::cluster::find_node;
use crate::system::support::{self, NodeQuery};
use kedge_actors::runtime::status::{ActorError, ActorKind, ActorState, ActorStatus};
use kedge_api::kedge::actors as api;
use kedge_api::kedge::actors::{ListActors, Operations};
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

    // A node without peers has no row in the membership.
    if let Some(name) = node {
        let is_named = |node: &NodeStatus| node.name == name || node.id.to_string() == name;
        let id = match nodes.iter().find(|node| is_named(node)) {
            Some(node) => node.id,
            None => find_node(cx, &name)?.id,
        };
        nodes.retain(|node| node.id == id);
    }

    let queries: Vec<_> = nodes.into_iter().map(|node| query_node(cx, node)).collect();
    Ok(api::ActorList { nodes: futures::future::join_all(queries).await })
}

async fn query_node(cx: &Context, node: NodeStatus) -> api::NodeActors {
    let mut result = Err("the node is not reachable".to_owned());
    if node.reachable || node.id == cx.system().node() {
        let responses = support::query_nodes(cx, &NodeQuery::Actors, Some(node.id)).await;
        result = responses.into_iter().next().map_or(result, |response| response.result);
    }

    api::NodeActors {
        node: node.id.to_string(),
        name: node.name,
        error: result.as_ref().err().cloned(),
        actors: result.unwrap_or_default(),
    }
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
