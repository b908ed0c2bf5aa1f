//! `cluster status` and `cluster leader`.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::cluster::{ClusterStatus, GetClusterStatus, NodeRole, NodeState, NodeStatus};
use kedge_artifact::time::Timestamp;

/// Show the health of each node and whether the cluster accepts writes
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    output: ListOutput,
}

const HELP: &str = "\
The status is the view of the connected node and does not require a quorum. LAG is the number of
log entries by which a node is behind the leader. The last line shows how many more voters can fail
before writes stop. JSON and wide output add clock skew, certificate expiry and node problems.

Exits with code 6 if the cluster does not accept writes.";

pub(crate) async fn status(session: &Session, args: &StatusArgs) -> Result<Exit, Failure> {
    let status = session.client()?.call(GetClusterStatus {}).await?;
    args.output.list_in(session.out, "ClusterStatus", &status, &status.nodes, &columns())?;
    session.ui.note(&quorum(&status));
    for problem in problems(&status) {
        session.ui.warn(&problem);
    }
    if status.level < status.level_available {
        session.ui.note(&format!(
            "the cluster version is {} but all nodes support {}; run 'kedgectl cluster \
             finalize' to complete the upgrade",
            status.level, status.level_available
        ));
    }
    if status.writable {
        return Ok(Exit::Ok);
    }
    Ok(Exit::Unavailable)
}

/// Returns the one-line quorum summary.
fn quorum(status: &ClusterStatus) -> String {
    let (reachable, voters) = (status.voters_reachable, status.voters);
    let begin = format!("quorum {} of {voters}", status.quorum);
    if reachable < status.quorum {
        return format!(
            "{begin}: only {reachable} of the voters reachable, WRITES STOPPED; read with --stale"
        );
    }
    if status.leader.is_none() {
        return format!("{begin}: no leader at the moment, WRITES WAIT for an election");
    }
    match status.voters_to_spare {
        0 if voters == 1 => format!("{begin}: writes OK, this is the only voter"),
        0 => format!("{begin}: writes OK, one more loss stops writes"),
        1 => format!("{begin}: writes OK, one voter may be lost"),
        more => format!("{begin}: writes OK, {more} voters may be lost"),
    }
}

/// Collects the problems of the cluster and of each node.
fn problems(status: &ClusterStatus) -> Vec<String> {
    let mut all = status.problems.clone();
    for node in &status.nodes {
        all.extend(node.problems.iter().map(|problem| format!("{}: {problem}", node.name)));
    }
    all
}

fn state(node: &NodeStatus) -> Cell {
    if !node.reachable {
        let since = node.silent_ms.map(|ms| i64::try_from(ms).unwrap_or(i64::MAX));
        let since = since.map(|ms| format!(" {}", text::span(ms))).unwrap_or_default();
        return Cell::toned(format!("DOWN{since}"), Tone::Bad);
    }
    match node.state {
        NodeState::Draining => Cell::toned("draining", Tone::Warn),
        NodeState::Removed => Cell::toned("removed", Tone::Dim),
        NodeState::Active if !node.problems.is_empty() => Cell::toned("degraded", Tone::Warn),
        NodeState::Active => Cell::toned("healthy", Tone::Good),
    }
}

fn role(node: &NodeStatus) -> &'static str {
    match node.role {
        NodeRole::Voter if node.leader => "leader",
        NodeRole::Voter => "follower",
        NodeRole::Learner => "learner",
        NodeRole::Worker => "worker",
    }
}

/// Formats a value that is available only for reachable nodes.
fn live(node: &NodeStatus, value: impl ToString) -> Cell {
    if node.reachable { value.to_string().into() } else { "–".into() }
}

fn uptime(node: &NodeStatus) -> Cell {
    live(node, text::span(i64::try_from(node.uptime_ms).unwrap_or(i64::MAX)))
}

fn certificate(node: &NodeStatus) -> Cell {
    let ends = node.certificate_expires_at.as_deref();
    let Some(ends) = ends.and_then(|text| text.parse::<Timestamp>().ok()) else {
        return "".into();
    };
    format!("{} left", text::span(ends.0.saturating_sub(text::now().0))).into()
}

fn columns() -> [Column<NodeStatus>; 16] {
    [
        column("NODE", |node| node.id.as_str().into()),
        whole("STATE", state),
        whole("ROLE", |node| role(node).into()),
        spare("TERM", |node| live(node, node.term)),
        spare("COMMIT", |node| live(node, node.committed_index)),
        spare("APPLIED", |node| node.applied_index.to_string().into()),
        whole("LAG", |node| node.lag_entries.to_string().into()),
        spare("STORE", |node| live(node, text::bytes(node.store_bytes))),
        spare("JOBS", |node| node.jobs.to_string().into()),
        whole("UPTIME", uptime),
        whole("VERSION", |node| node.version.as_str().into()),
        wide("NAME", |node| node.name.as_str().into()),
        wide("ADDRESS", |node| node.address.as_str().into()),
        wide("CLOCK", |node| live(node, format!("{:+} ms", node.clock_skew_ms))),
        wide("CERTIFICATE", certificate),
        wide("PROBLEMS", |node| node.problems.join("; ").into()),
    ]
}

pub(crate) async fn leader(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let status = session.client()?.call(GetClusterStatus {}).await?;
    let leader = status.nodes.iter().find(|node| Some(&node.id) == status.leader.as_ref());
    let Some(leader) = leader else {
        let what = "this node does not know of a current leader";
        return Err(Failure::new(Exit::Unavailable, what).code("no_leader"));
    };
    let facts = vec![
        ("leader", leader.id.as_str().into()),
        ("name", leader.name.as_str().into()),
        ("address", leader.address.as_str().into()),
        ("api", leader.api_url.clone().unwrap_or_default().into()),
        ("term", status.term.to_string().into()),
    ];
    output.object(session.out, "NodeStatus", leader, facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(voters: u32, reachable: u32, leader: bool) -> ClusterStatus {
        let quorum = voters / 2 + 1;
        ClusterStatus {
            cluster_id: String::new(),
            node: "node-1".into(),
            leader: leader.then(|| "node-1".to_owned()),
            term: 1,
            level: 1,
            level_available: 1,
            voters,
            quorum,
            voters_reachable: reachable,
            writable: leader && reachable >= quorum,
            voters_to_spare: reachable.saturating_sub(quorum),
            nodes: Vec::new(),
            problems: Vec::new(),
        }
    }

    #[test]
    fn the_sentence_about_the_quorum() {
        let check = |voters, reachable, leader, expect: &str| {
            assert_eq!(quorum(&status(voters, reachable, leader)), expect);
        };
        check(3, 3, true, "quorum 2 of 3: writes OK, one voter may be lost");
        check(3, 2, true, "quorum 2 of 3: writes OK, one more loss stops writes");
        check(5, 5, true, "quorum 3 of 5: writes OK, 2 voters may be lost");
        check(1, 1, true, "quorum 1 of 1: writes OK, this is the only voter");
        assert!(quorum(&status(3, 1, true)).contains("WRITES STOPPED"));
        assert!(quorum(&status(3, 3, false)).contains("election"));
    }
}
