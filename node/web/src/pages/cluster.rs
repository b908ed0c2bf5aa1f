//! Cluster and node status, and the supervision tree of one node.

use crate::page::{Content, Visit};
use kedge_api::kedge::actors::{Actor, ActorQuery, ListActors, NodeActors};
use kedge_api::kedge::cluster::GetClusterStatus;
use minijinja::context;
use minijinja::value::Serde;
use serde::Serialize;

/// A node's tab above the tree.
#[derive(Serialize)]
struct Tab<'a> {
    id: &'a str,
    name: &'a str,
    /// The actors that are down or have restarted in the last hour.
    problems: Vec<&'a str>,
    is_unknown: bool,
}

impl<'a> Tab<'a> {
    fn of(node: &'a NodeActors) -> Self {
        let has_problem =
            |actor: &&Actor| !actor.is_worker() && (actor.is_down() || actor.recent_restarts > 0);
        let paths = node.actors.iter().filter(has_problem).map(|actor| &actor.path);
        let problems = paths.filter_map(|path| path.last()).map(String::as_str).collect();

        Self { id: &node.node, name: &node.name, problems, is_unknown: node.error.is_some() }
    }
}

pub(crate) async fn show(visit: Visit) -> Content {
    let status = visit.client.call(GetClusterStatus {}).await?;
    let list = visit.client.call(ListActors { query: ActorQuery::default() }).await?;

    // The leader runs the most tasks.
    let find = |id: &str| list.nodes.iter().find(|node| node.node == id);
    let candidates = [visit.query("node"), status.leader.as_deref(), Some(&status.node)];
    let selected = candidates.into_iter().flatten().find_map(find);

    let actors = selected.into_iter().flat_map(|node| &node.actors);
    let actors: Vec<&Actor> = actors.filter(|actor| actor.is_notable()).collect();
    let tabs: Vec<Tab<'_>> = list.nodes.iter().map(Tab::of).collect();

    Ok(context! {
        selected => selected.map(|node| node.node.as_str()),
        tree_error => selected.and_then(|node| node.error.as_deref()),
        actors => Serde(&actors),
        tabs => Serde(&tabs),
        status => Serde(&status),
    })
}
