//! `cluster actors`: the supervision tree of each node.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, extra, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::actors::{Actor, ActorQuery, ListActors};
use serde::Serialize;

/// Show each node's background work as a tree, with restarts and last errors
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct ActorsArgs {
    /// ID or name of a node [default: all nodes]
    node: Option<String>,
    /// Also list the healthy workers of each task, up to 50 per task
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    output: ListOutput,
}

const HELP: &str = "\
A task has one worker for each account or registry. The state 'standby' means that another node runs
the task, and 'failing' means that the last run failed. RESTARTS counts since the node started. The
last error remains after an actor has recovered.

Exits with code 6 if a node does not respond.";

#[derive(Serialize)]
struct Row<'a> {
    node: &'a str,
    node_name: &'a str,
    #[serde(flatten)]
    actor: &'a Actor,
    /// The lines that connect the actor to its parent.
    #[serde(skip)]
    branches: &'static str,
}

pub(crate) async fn list(session: &Session, args: ActorsArgs) -> Result<Exit, Failure> {
    let list = session.client()?.call(ListActors { query: ActorQuery { node: args.node } }).await?;

    let mut rows = Vec::new();
    for node in &list.nodes {
        let actors: Vec<&Actor> =
            node.actors.iter().filter(|actor| args.all || actor.is_notable()).collect();
        for (index, actor) in actors.iter().enumerate() {
            rows.push(Row {
                node: &node.node,
                node_name: &node.name,
                actor,
                branches: branches(actor, &actors[index + 1..]),
            });
        }
    }
    args.output.list_in(session.out, "ActorList", &list, &rows, &columns())?;

    let worker_count: u64 = rows.iter().map(|row| row.actor.workers).sum();
    let listed_count = rows.iter().filter(|row| row.actor.is_worker()).count() as u64;
    if args.all && listed_count < worker_count {
        session.ui.note(&format!("{listed_count} of {worker_count} workers are listed"));
    }

    let mut exit = Exit::Ok;
    for node in &list.nodes {
        if let Some(error) = &node.error {
            session.ui.warn(&format!("the actors of {} are unknown: {error}", node.node));
            exit = Exit::Unavailable;
        }
    }
    Ok(exit)
}

fn branches(actor: &Actor, following: &[&Actor]) -> &'static str {
    let has_next_at = |depth: usize| {
        let next = following.iter().find(|next| next.path.len() <= depth);
        next.is_some_and(|next| next.path.len() == depth)
    };

    match (actor.path.len(), has_next_at(2), has_next_at(3)) {
        (0 | 1, ..) => "",
        (2, true, _) => "├─ ",
        (2, false, _) => "└─ ",
        (_, true, true) => "│  ├─ ",
        (_, true, false) => "│  └─ ",
        (_, false, true) => "   ├─ ",
        (_, false, false) => "   └─ ",
    }
}

fn state(actor: &Actor) -> Cell {
    let tone = match actor.state.as_str() {
        _ if actor.is_down() => Tone::Bad,
        "standby" => Tone::Dim,
        _ => Tone::Good,
    };
    Cell::toned(actor.state.as_str(), tone)
}

fn last_error(actor: &Actor) -> Cell {
    let Some(error) = &actor.last_error else { return "".into() };
    format!("{}: {}", text::ago(error.at, text::now()), error.message).into()
}

fn columns<'a>() -> [Column<Row<'a>>; 8] {
    let path = whole("ACTOR", |row: &Row<'_>| row.actor.path.join("/").into());
    let tree = path.for_people(|row| {
        format!("{}{}", row.branches, row.actor.path.last().map_or("", String::as_str)).into()
    });

    [
        tree,
        whole("NODE", |row| row.node.into()),
        whole("STATE", |row| state(row.actor)),
        extra("WORKERS", |row| match row.actor.workers {
            0 => "".into(),
            count => count.to_string().into(),
        }),
        whole("RESTARTS", |row| row.actor.restarts.to_string().into()),
        wraps("LAST ERROR", |row| last_error(row.actor)),
        wide("NODE NAME", |row| row.node_name.into()),
        wide("KIND", |row| row.actor.kind.as_str().into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branches_connect_each_actor_to_its_parent() {
        let paths = ["a", "a/t", "a/t/x", "a/t/y", "a/u", "a/u/x", "b", "b/t"];
        let actors = paths.map(|path| Actor {
            path: path.split('/').map(str::to_owned).collect(),
            ..Actor::default()
        });
        let actors: Vec<&Actor> = actors.iter().collect();

        let drawn: Vec<&str> =
            (0..actors.len()).map(|index| branches(actors[index], &actors[index + 1..])).collect();

        assert_eq!(drawn, ["", "├─ ", "│  ├─ ", "│  └─ ", "└─ ", "   └─ ", "", "└─ "]);
    }
}
