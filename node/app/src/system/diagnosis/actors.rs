//! Reports failing tasks and actors that restart repeatedly, on all nodes.

use super::{Facts, Level, Report};
use crate::limits::REPEATED_RESTARTS_MIN;
use crate::system::support::NodeResponse;
use kedge_api::kedge::actors::{Actor, ActorError};

pub(super) fn failures(facts: &Facts, report: Report<'_>) {
    let advice = "the task is retried automatically; check the log if the failure persists";

    for NodeResponse { name, result, .. } in &facts.actors {
        let Ok(actors) = result else { continue };

        // A task's workers follow it. A slow worker can delay the task's own result.
        for family in actors.chunk_by(|_, next| next.is_worker()) {
            let Some(actor) = family.iter().find(|actor| actor.is_down()) else { continue };
            let actor_name = actor.path.last().map_or("", String::as_str);
            let cause = message(actor.last_error.as_ref());
            let text = match actor.path.as_slice() {
                [_, task, subject] => format!("{task} failed: {subject}: {cause} (node {name})"),
                _ => format!("{actor_name} failed: {cause} (node {name})"),
            };
            report(Level::Warn, text, advice);
        }
    }
}

pub(super) fn restarts(facts: &Facts, report: Report<'_>) {
    let nodes = facts.cluster.nodes.iter();
    let unqueried = nodes.filter(|node| facts.actors.iter().all(|it| it.node != node.id));
    let names: Vec<&str> = unqueried.map(|node| node.name.as_str()).collect();
    if !names.is_empty() {
        let text = format!("actors and tasks were not checked on: {}", names.join(", "));
        report(Level::Warn, text, "start the unreachable nodes");
    }

    for NodeResponse { name, result, .. } in &facts.actors {
        let actors = match result {
            Ok(actors) => actors,
            Err(error) => {
                let advice =
                    "upgrade the node if it runs an older release; otherwise check its log";
                report(
                    Level::Warn,
                    format!("the actors of node {name} were not checked: {error}"),
                    advice,
                );
                continue;
            }
        };

        // A task's count includes its workers.
        let is_unstable =
            |actor: &&Actor| !actor.is_worker() && actor.recent_restarts >= REPEATED_RESTARTS_MIN;
        for actor in actors.iter().filter(is_unstable) {
            let text = format!(
                "{} on node {name} restarted {} times in the last hour; last error: {}",
                actor.path.join("/"),
                actor.recent_restarts,
                message(actor.last_restart.as_ref()),
            );
            let advice = "see 'kedgectl cluster actors'; this is probably a bug, so report it with the \
                 output of 'kedgectl system support-bundle'";
            report(Level::Warn, text, advice);
        }
    }
}

fn message(error: Option<&ActorError>) -> &str {
    error.map_or("", |error| &error.message)
}

#[cfg(test)]
mod tests {
    use super::super::tests::most_severe;
    use super::*;
    use crate::system::diagnosis::Finding;
    use kedge_artifact::time::Timestamp;
    use kedge_cluster::NodeId;

    fn diagnose(result: Result<Vec<Actor>, String>) -> Finding {
        most_severe(|facts| {
            facts.actors.push(NodeResponse { node: NodeId(2), name: "b".into(), result })
        })
    }

    fn actor(path: &[&str], kind: &str, state: &str) -> Actor {
        let error = ActorError { at: Timestamp(0), message: "out of range".into() };
        Actor {
            path: path.iter().map(|name| (*name).to_owned()).collect(),
            kind: kind.into(),
            state: state.into(),
            last_restart: Some(error.clone()),
            last_error: Some(error),
            ..Actor::default()
        }
    }

    #[test]
    fn only_repeated_recent_restarts_are_reported() {
        let pool = |recent_restarts| Actor {
            restarts: 9,
            recent_restarts,
            ..actor(&["analyzers", "analyzer"], "pool", "running")
        };

        assert_eq!(diagnose(Ok(vec![pool(2)])).level, Level::Ok);
        assert_eq!(
            diagnose(Ok(vec![pool(3)])).message,
            "analyzers/analyzer on node b restarted 3 times in the last hour; last error: out of range"
        );
    }

    #[test]
    fn a_failing_worker_is_reported_while_its_task_is_still_running() {
        let task = actor(&["accounts", "settle_alerts"], "task", "running");
        let worker = actor(&["accounts", "settle_alerts", "shop"], "worker", "failing");

        let finding = diagnose(Ok(vec![task, worker]));

        assert_eq!(finding.message, "settle_alerts failed: shop: out of range (node b)");
    }

    #[test]
    fn a_node_that_does_not_respond_is_not_reported_as_healthy() {
        let finding = diagnose(Err("timed out".into()));

        assert_eq!(finding.message, "the actors of node b were not checked: timed out");
    }
}
