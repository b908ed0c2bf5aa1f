//! The cluster version: which commands it allows, and the migrations that run when it is raised.

use crate::apply::{Result, Work, reject};
use crate::job::queue;
use crate::row::{self, StateError, at};
use crate::{administrator, alert, event, feed, node, own_role, tag, team};
use kedge_artifact::time::Timestamp;
use kedge_model::alert::SERIES_LEVEL;
use kedge_model::approval;
use kedge_model::cluster::{ClusterVersion, DATA_EXPIRY_LEVEL, LEVEL_FIRST, NodeState};
use kedge_model::command::{Command, Response};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::role::ADMINISTRATOR_LEVEL;
use kedge_model::tokens::Caller;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// The first cluster version that stores the tags and histories that overflow image and tag rows.
pub(crate) const OLDER_TAGS_SINCE: u32 = 6;

/// The first cluster version in which a new tag does not rename an image's exported SBOMs.
const STABLE_NAMES_SINCE: u32 = 18;

/// Returns the cluster version, which is 1 if it was never raised.
pub(crate) fn now(view: &dyn View) -> std::result::Result<ClusterVersion, StateError> {
    let first = ClusterVersion { level: 1, since: Timestamp::default() };
    Ok(version(view)?.unwrap_or(first))
}

/// Rejects proposals from a removed node. Peers refuse its connections, but a peer may not have
/// seen the removal yet. `LeaseNext` is not rejected; for a removed node it returns no job.
pub(crate) fn fence(work: &Work<'_, '_>, command: &Command) -> Result<()> {
    let Caller::Node(id) = work.entry.caller else { return Ok(()) };
    if !work.has_version() || matches!(command, Command::LeaseNext { .. }) {
        return Ok(());
    }
    match node::node(&work.txn, id)? {
        Some(node) if node.state == NodeState::Removed => {
            reject(RejectionCode::NodeState, message::proposer_removed(&node.name, &id))
        }
        Some(_) | None => Ok(()),
    }
}

/// Rejects a command that is newer than the cluster version, because a node with an older binary
/// could not apply it.
///
/// Installing the first CA is exempt. That command also adds the first node, which is then the
/// whole cluster, and raises the cluster version to the version of that node. No other command may
/// raise the version implicitly.
///
/// No command may take the version from the binary that applies it, because a later binary that
/// replays the same log would reach a different state.
pub(crate) fn gate(work: &Work<'_, '_>, command: &Command) -> Result<()> {
    let needed = command.level();
    let is_first = matches!(command, Command::InstallAuthority(install) if install.first.is_some());
    if needed <= 1 || is_first {
        return Ok(());
    }
    Ok(kedge_model::cluster::check_level(work.level, needed)?)
}

/// Raises the cluster version and runs each version's migration in order.
pub(crate) fn raise(work: &mut Work<'_, '_>, level: u32) -> Result<()> {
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
    if before < approval::LEVEL && level >= approval::LEVEL {
        own_role::add_approval(work)?;
    }
    if before < SERIES_LEVEL && level >= SERIES_LEVEL {
        alert::series::adopt_open_alerts(work)?;
    }
    if before < ADMINISTRATOR_LEVEL && level >= ADMINISTRATOR_LEVEL {
        administrator::migrate(work)?;
    }
    if before < team::OWN_ENDPOINTS_LEVEL && level >= team::OWN_ENDPOINTS_LEVEL {
        team::migrate_endpoints(work)?;
    }
    let version = ClusterVersion { level, since: work.at() };
    row::put(&mut work.txn, at::cluster_version(), &version)?;
    if before < STABLE_NAMES_SINCE && level >= STABLE_NAMES_SINCE {
        row::put(&mut work.txn, at::stable_names(), &version)?;
    }
    if before < DATA_EXPIRY_LEVEL
        && level >= DATA_EXPIRY_LEVEL
        && feed::state(&work.txn)?.active.is_some()
    {
        row::put(&mut work.txn, at::data_expiry(), &version)?;
    }
    event::record_cluster_event(
        work,
        event::ClusterEvent {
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

pub(crate) fn set(work: &mut Work<'_, '_>, level: u32) -> Result<Response> {
    let before = work.level;
    if level < before {
        return reject(
            RejectionCode::ClusterVersion,
            message::cluster_version_downgrade(&before, &level),
        );
    }
    let nodes = node::nodes(&work.txn)?;
    // If no nodes are registered, the proposing node is the whole cluster. Its proposal confirms
    // that its binary supports the version.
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

/// Returns the cluster version; `None` if it was never raised.
pub fn version(view: &dyn View) -> Read<Option<ClusterVersion>> {
    row::get(view, at::cluster_version())
}

/// Returns when the cluster reached version 18, or `None` if it has not yet.
pub fn stable_names_since(view: &dyn View) -> Read<Option<Timestamp>> {
    Ok(row::get::<ClusterVersion>(view, at::stable_names())?.map(|version| version.since))
}

/// Returns when the cluster reached version 28, if it had vulnerability data before that.
pub fn data_expiry_since(view: &dyn View) -> Read<Option<Timestamp>> {
    Ok(row::get::<ClusterVersion>(view, at::data_expiry())?.map(|version| version.since))
}

/// Returns the cluster version number; 1 if it was never raised.
pub fn level(view: &dyn View) -> Read<u32> {
    Ok(version(view)?.map_or(1, |version| version.level))
}
