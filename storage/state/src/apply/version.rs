//! The cluster's version: which commands are taken, and what changes when it is raised.

use super::{Result, Work, event, queue, reject, tag};
use crate::query::cluster;
use crate::row::{self, StateError, at};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::{ClusterVersion, LEVEL_FIRST, NodeState};
use kedge_model::command::{Command, Response};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::Caller;
use kedge_storage::kv::View;

/// The first version that keeps the tags and histories that rows of images and tags have no room for.
pub(crate) const OLDER_TAGS_SINCE: u32 = 6;

/// The cluster's version; the first as long as it was never raised.
pub(super) fn now(view: &dyn View) -> std::result::Result<ClusterVersion, StateError> {
    let first = ClusterVersion { level: 1, since: Timestamp::default() };
    Ok(cluster::version(view)?.unwrap_or(first))
}

/// Refuses whatever a removed node still proposes. Its peers refuse its connections, but one of
/// them may not know of the removal yet. When it asks for work it hears that there is none.
pub(super) fn fence(work: &Work<'_, '_>, command: &Command) -> Result<()> {
    let Caller::Node(id) = work.entry.caller else { return Ok(()) };
    if !work.has_version() || matches!(command, Command::LeaseNext { .. }) {
        return Ok(());
    }
    match cluster::node(&work.txn, id)? {
        Some(node) if node.state == NodeState::Removed => {
            reject(RejectionCode::NodeState, message::proposer_removed(&node.name, &id))
        }
        Some(_) | None => Ok(()),
    }
}

/// Refuses a command that is newer than the cluster: a node with an older program could not
/// apply it.
///
/// The first authority is let through: it comes with the first node, which is the whole cluster
/// and raises the version to its own. No other command may do that by itself, and none may take
/// the version from the program that applies it: a later program that replays the same log would
/// come to another state.
pub(super) fn gate(work: &Work<'_, '_>, command: &Command) -> Result<()> {
    let needed = command.level();
    let is_first = matches!(command, Command::InstallAuthority(install) if install.first.is_some());
    if needed <= 1 || is_first {
        return Ok(());
    }
    Ok(kedge_model::cluster::check_level(work.level, needed)?)
}

/// Raises the cluster's version, step by step with what each one changes.
pub(super) fn raise(work: &mut Work<'_, '_>, level: u32) -> Result<()> {
    let before = work.level;
    if level <= before {
        return Ok(());
    }
    work.level = level;
    if before < LEVEL_FIRST && level >= LEVEL_FIRST {
        queue::build(work)?;
    }
    if before < OLDER_TAGS_SINCE && level >= OLDER_TAGS_SINCE {
        tag::build(work)?;
    }
    let version = ClusterVersion { level, since: work.at() };
    row::put(&mut work.txn, at::cluster_version(), &version)?;
    event::tell(
        work,
        event::Fact {
            kind: "system.cluster.version.raised",
            resource: ("cluster", "version"),
            message: message::upgrade_finalized(),
            details: vec![
                ("before".to_owned(), before.to_string()),
                ("version".to_owned(), level.to_string()),
            ],
        },
    )
}

pub(super) fn set(work: &mut Work<'_, '_>, level: u32) -> Result<Response> {
    let before = work.level;
    if level < before {
        return reject(
            RejectionCode::ClusterVersion,
            message::cluster_version_downgrade(&before, &level),
        );
    }
    let nodes = cluster::nodes(&work.txn)?;
    // A node that is the whole cluster vouches for its own program.
    let is_vouched = !nodes.is_empty() || matches!(work.entry.caller, Caller::Node(_));
    if !is_vouched && level > before {
        return reject(RejectionCode::ClusterVersion, message::cluster_version_unconfirmed(&level));
    }
    let older: Vec<String> = nodes
        .iter()
        .filter(|node| node.state != NodeState::Removed && node.level < level)
        .map(|node| {
            format!("{} ({}, program {}, version {})", node.name, node.id, node.version, node.level)
        })
        .collect();
    if !older.is_empty() {
        return reject(
            RejectionCode::ClusterVersion,
            message::nodes_too_old(&level, &older.join(", ")),
        );
    }
    raise(work, level)?;
    Ok(Response::Done)
}
