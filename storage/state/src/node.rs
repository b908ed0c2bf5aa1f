//! Cluster nodes. A node joins with a token and is identified by a numeric ID. Removal is
//! permanent.
//!
//! These rows hold the desired membership. The leader reconciles the Raft group with them.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::{event, job, token};
use kedge_model::cluster::{
    LEVEL_FIRST, LEVEL_WINDOW, Node, NodeRole, NodeState, is_address, is_node_name,
};
use kedge_model::command::{AdmitNode, ReadmitNode, Response};
use kedge_model::limits::{
    NODE_NAME_BYTES_MAX, NODE_VERSION_BYTES_MAX, NODES_MAX, NODES_REMOVED_KEPT_MAX, VOTERS_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::NodeId;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// The details that a node reports at startup.
pub(crate) struct NodeReport<'a> {
    pub(crate) address: &'a str,
    pub(crate) level: u32,
    pub(crate) version: &'a str,
}

pub(crate) fn existing(work: &Work<'_, '_>, id: NodeId) -> Result<Node> {
    match node(&work.txn, id)? {
        Some(node) => Ok(node),
        None => reject(RejectionCode::NodeNotFound, message::node_not_found(&id)),
    }
}

fn present(work: &Work<'_, '_>, id: NodeId) -> Result<Node> {
    let node = existing(work, id)?;
    if node.state == NodeState::Removed {
        return reject(RejectionCode::NodeState, message::node_removed(&node.name, &id));
    }
    Ok(node)
}

fn check_report(report: &NodeReport<'_>) -> Result<()> {
    if !is_address(report.address) {
        return reject(RejectionCode::Invalid, message::node_address_invalid());
    }
    if !(1..=NODE_VERSION_BYTES_MAX).contains(&report.version.len()) {
        return reject(RejectionCode::Limit, message::node_version_length(&NODE_VERSION_BYTES_MAX));
    }
    Ok(())
}

/// A binary older than the cluster version cannot apply the log. A binary that is too new cannot
/// interoperate with the old binaries.
fn check_level(work: &Work<'_, '_>, report: &NodeReport<'_>) -> Result<()> {
    let level = work.level;
    let newest = level + LEVEL_WINDOW;
    if (level..=newest).contains(&report.level) {
        return Ok(());
    }
    let program = report.version;
    let known = report.level;
    let text = if known < level {
        message::program_too_old(&program, &known, &level)
    } else {
        message::program_too_new(&program, &known, &level, &newest)
    };
    reject(RejectionCode::ClusterVersion, text)
}

/// Two nodes with the same key could be mistaken for each other.
fn check_key(nodes: &[Node], key: &[u8; 32], except: Option<NodeId>) -> Result<()> {
    let same = nodes.iter().find(|node| {
        node.state != NodeState::Removed && node.public_key == *key && Some(node.id) != except
    });
    match same {
        Some(node) => {
            reject(RejectionCode::NodeState, message::node_key_in_use(&node.name, &node.id))
        }
        None => Ok(()),
    }
}

fn present_count(nodes: &[Node]) -> usize {
    nodes.iter().filter(|node| node.state != NodeState::Removed).count()
}

/// Returns the IDs of the voters. A voter and its replacement count once, as the replacement.
fn voters(nodes: &[Node]) -> Vec<NodeId> {
    let vote = |node: &&Node| node.role == NodeRole::Voter && node.state != NodeState::Removed;
    let replaced = |node: &&Node| !nodes.iter().filter(vote).any(|n| n.replaces == Some(node.id));
    nodes.iter().filter(vote).filter(replaced).map(|node| node.id).collect()
}

/// Returns `name`, with a numeric suffix if another current member has that name.
fn unique_name(nodes: &[Node], name: &str) -> String {
    let taken = |name: &str| nodes.iter().any(|n| n.state != NodeState::Removed && n.name == name);
    if !taken(name) {
        return name.to_owned();
    }
    (2..=nodes.len() + 2)
        .map(|number| {
            let suffix = format!("-{number}");
            let kept = name.len().min(NODE_NAME_BYTES_MAX - suffix.len());
            format!("{}{suffix}", &name[..kept])
        })
        .find(|name| !taken(name))
        .expect("there are more numbers than nodes")
}

/// Adds the first node of a cluster: the proposer itself, with ID 1.
pub(crate) fn first(work: &mut Work<'_, '_>, command: &AdmitNode) -> Result<Node> {
    if !nodes(&work.txn)?.is_empty() {
        return reject(RejectionCode::Initialised, message::first_node_exists());
    }
    let id = NodeId(1);
    work.only(id)?;
    let report =
        NodeReport { address: &command.address, level: command.level, version: &command.version };
    check_report(&report)?;
    if command.level < LEVEL_FIRST.max(work.level) {
        return reject(RejectionCode::ClusterVersion, message::first_node_too_old());
    }
    let node = new_node(work, id, command, NodeRole::Voter);
    check_name(&command.name)?;
    add(work, &node, message::first_node_added())?;
    Ok(node)
}

fn check_name(name: &str) -> Result<()> {
    if is_node_name(name) {
        return Ok(());
    }
    reject(RejectionCode::Invalid, message::node_name_invalid(&NODE_NAME_BYTES_MAX))
}

fn new_node(work: &Work<'_, '_>, id: NodeId, command: &AdmitNode, role: NodeRole) -> Node {
    Node {
        id,
        name: command.name.clone(),
        address: command.address.clone(),
        role,
        state: NodeState::Active,
        public_key: command.public_key,
        level: command.level,
        version: command.version.clone(),
        replaces: None,
        added_at: work.at(),
        removed_at: None,
    }
}

fn add(work: &mut Work<'_, '_>, node: &Node, message: Message) -> Result<()> {
    write(work, node)?;
    let mut details = vec![
        ("address".to_owned(), node.address.clone()),
        ("role".to_owned(), node.role.as_str().to_owned()),
        ("version".to_owned(), node.version.clone()),
    ];
    details.extend(node.replaces.map(|old| ("replaces".to_owned(), old.to_string())));
    record_node_event(work, "system.cluster.node.added", node, message, details)
}

fn write(work: &mut Work<'_, '_>, node: &Node) -> Result<()> {
    row::put(&mut work.txn, at::node(node.id), node)?;
    work.announce(kedge_model::event::Event::ClusterChanged);
    Ok(())
}

fn record_node_event(
    work: &mut Work<'_, '_>,
    kind: &'static str,
    node: &Node,
    message: Message,
    mut details: Vec<(String, String)>,
) -> Result<()> {
    details.push(("name".to_owned(), node.name.clone()));
    details.sort();
    let id = node.id.to_string();
    let resource = ("node", id.as_str());
    event::record_cluster_event(work, event::ClusterEvent { kind, resource, message, details })
}

pub(crate) fn admit(work: &mut Work<'_, '_>, command: &AdmitNode) -> Result<Response> {
    let id = NodeId(work.index);
    if let Some(known) = admitted_before(work, command)? {
        return Ok(Response::Node(Box::new(known)));
    }
    // Check the token first, so that a caller without a valid token learns nothing else.
    let token = token::spend(work, &command.token, id)?;
    let report =
        NodeReport { address: &command.address, level: command.level, version: &command.version };
    check_report(&report)?;
    check_name(&command.name)?;
    check_level(work, &report)?;
    let nodes = nodes(&work.txn)?;
    check_key(&nodes, &command.public_key, None)?;
    let mut node = new_node(work, id, command, token.role);
    node.replaces = token.replaces;
    node.name = unique_name(&nodes, &command.name);
    check_room(&nodes, &node)?;
    add(work, &node, message::node_joined())?;
    Ok(Response::Node(Box::new(node)))
}

/// Returns the node that already joined with this token and key, if any. That node is retrying
/// because it did not receive the response.
fn admitted_before(work: &Work<'_, '_>, command: &AdmitNode) -> Result<Option<Node>> {
    let token = token::token(&work.txn, &command.token)?;
    let Some(by) = token.and_then(|token| token.used_by) else { return Ok(None) };
    let node = node(&work.txn, by)?;
    Ok(node
        .filter(|node| node.state != NodeState::Removed && node.public_key == command.public_key))
}

/// Rejects a node or a new voter that would exceed the limits.
fn check_room(nodes: &[Node], node: &Node) -> Result<()> {
    let known = nodes.iter().any(|known| known.id == node.id);
    if !known && present_count(nodes) >= NODES_MAX {
        return reject(RejectionCode::Limit, message::too_many_nodes(&NODES_MAX));
    }
    let voters = voters(nodes).into_iter().filter(|id| Some(*id) != node.replaces).count();
    if node.role == NodeRole::Voter && voters >= VOTERS_MAX {
        return reject(RejectionCode::Limit, message::too_many_voters(&VOTERS_MAX));
    }
    Ok(())
}

/// A node that lost its log must not rejoin under its old ID. It may have cast votes and
/// acknowledged entries that it no longer has a record of.
pub(crate) fn readmit(work: &mut Work<'_, '_>, command: &ReadmitNode) -> Result<Response> {
    let mut old = present(work, command.old)?;
    let nodes = nodes(&work.txn)?;
    let replaces = |node: &&Node| node.state != NodeState::Removed && node.replaces == Some(old.id);
    if let Some(known) = nodes.iter().find(replaces) {
        // The node is retrying after a lost response.
        if known.public_key == command.public_key {
            return Ok(Response::Node(Box::new(known.clone())));
        }
        return reject(
            RejectionCode::NodeState,
            message::node_already_replaced(&known.name, &known.id, &old.id),
        );
    }
    check_key(&nodes, &command.public_key, Some(old.id))?;
    let mut node = old.clone();
    node.id = NodeId(work.index);
    node.public_key = command.public_key;
    node.replaces = Some(old.id);
    node.state = NodeState::Active;
    node.added_at = work.at();
    check_room(&nodes, &node)?;
    // The new node takes over the name. The old node is permanently gone: it gets no work, and its
    // jobs are released.
    old.name = unique_name(&nodes, &lost_name(&old.name));
    old.state = NodeState::Draining;
    write(work, &old)?;
    job::release_all_of(work, old.id)?;
    add(work, &node, message::node_rejoined())?;
    Ok(Response::Node(Box::new(node)))
}

fn lost_name(name: &str) -> String {
    const SUFFIX: &str = "-lost";
    format!("{}{SUFFIX}", &name[..name.len().min(NODE_NAME_BYTES_MAX - SUFFIX.len())])
}

pub(crate) fn update(
    work: &mut Work<'_, '_>,
    id: NodeId,
    report: &NodeReport<'_>,
) -> Result<Response> {
    let mut node = present(work, id)?;
    check_report(report)?;
    check_level(work, report)?;
    let same = node.address == report.address
        && node.level == report.level
        && node.version == report.version;
    if !same {
        report.address.clone_into(&mut node.address);
        report.version.clone_into(&mut node.version);
        node.level = report.level;
        write(work, &node)?;
        let details = vec![
            ("address".to_owned(), node.address.clone()),
            ("version".to_owned(), node.version.clone()),
        ];
        let message = message::node_updated();
        record_node_event(work, "system.cluster.node.changed", &node, message, details)?;
    }
    Ok(Response::Node(Box::new(node)))
}

pub(crate) fn set_role(work: &mut Work<'_, '_>, id: NodeId, role: NodeRole) -> Result<Response> {
    let mut node = present(work, id)?;
    if node.role == role {
        return Ok(Response::Node(Box::new(node)));
    }
    let nodes = nodes(&work.txn)?;
    let before = node.role;
    let (kind, message) = match (before, role) {
        // A worker stores no blobs, so it must become a learner (a full replica) before it can
        // vote. A voter must hand over its blobs before it stops storing them.
        (NodeRole::Worker, NodeRole::Voter) | (NodeRole::Voter, NodeRole::Worker) => {
            return reject(
                RejectionCode::NodeState,
                message::role_change_needs_learner(&node.name, &id, &before.as_str()),
            );
        }
        (_, NodeRole::Voter) => ("system.cluster.node.promoted", message::node_became_voter()),
        (NodeRole::Voter, NodeRole::Learner) => {
            check_last_voter(&nodes, &node)?;
            ("system.cluster.node.demoted", message::voter_became_learner())
        }
        (_, NodeRole::Learner) => {
            ("system.cluster.node.promoted", message::worker_became_learner())
        }
        (_, NodeRole::Worker) => ("system.cluster.node.demoted", message::node_became_worker()),
    };
    node.role = role;
    if role == NodeRole::Voter {
        check_room(&nodes, &node)?;
    }
    write(work, &node)?;
    let details = vec![
        ("before".to_owned(), before.as_str().to_owned()),
        ("role".to_owned(), role.as_str().to_owned()),
    ];
    record_node_event(work, kind, &node, message, details)?;
    Ok(Response::Node(Box::new(node)))
}

/// Returns the number of voters that would remain without `node`.
fn voters_left(nodes: &[Node], node: &Node) -> usize {
    let mut others = nodes.to_vec();
    others.retain(|other| other.id != node.id);
    voters(&others).len()
}

fn check_last_voter(nodes: &[Node], node: &Node) -> Result<()> {
    if voters_left(nodes, node) == 0 {
        return reject(RejectionCode::QuorumAtRisk, message::last_voter(&node.name, &node.id));
    }
    Ok(())
}

pub(crate) fn drain(work: &mut Work<'_, '_>, id: NodeId, drain: bool) -> Result<Response> {
    let mut node = present(work, id)?;
    let state = if drain { NodeState::Draining } else { NodeState::Active };
    if node.state == state {
        return Ok(Response::Node(Box::new(node)));
    }
    node.state = state;
    write(work, &node)?;
    if !drain {
        wake_workers(work);
    }
    let (kind, message) = if drain {
        ("system.cluster.node.draining", message::node_draining())
    } else {
        ("system.cluster.node.returned", message::node_undrained())
    };
    record_node_event(work, kind, &node, message, Vec::new())?;
    Ok(Response::Node(Box::new(node)))
}

/// Jobs that were queued while the node was draining may now run on it.
fn wake_workers(work: &mut Work<'_, '_>) {
    for kind in kedge_model::job::JobKind::ALL {
        work.announce_ready(kind);
    }
}

/// Removes a node permanently.
///
/// Voters are counted in the desired membership. The last voter is never removed. If two voters
/// remain, one of them is removed only with `force` or when another voter replaces it. The reason
/// is that the remaining voter would be the whole quorum, and its failure would stop the cluster.
/// With three or more voters, any removal leaves at least two voters. The caller must check that
/// they are alive.
pub(crate) fn remove(work: &mut Work<'_, '_>, id: NodeId, force: bool) -> Result<Response> {
    let mut node = present(work, id)?;
    let nodes = nodes(&work.txn)?;
    if node.role == NodeRole::Voter {
        check_last_voter(&nodes, &node)?;
        let is_replaced = !voters(&nodes).contains(&id);
        if voters_left(&nodes, &node) == 1 && !force && !is_replaced {
            return reject(
                RejectionCode::QuorumAtRisk,
                message::removal_leaves_one_voter(&node.name, &id),
            );
        }
    }
    node.state = NodeState::Removed;
    node.removed_at = Some(work.at());
    write(work, &node)?;
    forget_long_removed(work)?;
    let released = job::release_all_of(work, id)?;
    let details = vec![
        ("address".to_owned(), node.address.clone()),
        ("released_jobs".to_owned(), released.to_string()),
    ];
    record_node_event(work, "system.cluster.node.removed", &node, message::node_left(), details)?;
    Ok(Response::Node(Box::new(node)))
}

/// Node IDs are log indexes, so the ID of a deleted row is never reused.
fn forget_long_removed(work: &mut Work<'_, '_>) -> Result<()> {
    let mut removed = nodes(&work.txn)?;
    removed.retain(|node| node.state == NodeState::Removed);
    removed.sort_by_key(|node| (node.removed_at, node.id));
    let excess = removed.len().saturating_sub(NODES_REMOVED_KEPT_MAX);
    for node in &removed[..excess] {
        row::delete(&mut work.txn, at::node(node.id))?;
    }
    Ok(())
}

/// Returns all nodes sorted by ID, including removed nodes.
pub fn nodes(view: &dyn View) -> Read<Vec<Node>> {
    row::all(view, &at::nodes())
}

pub fn node(view: &dyn View, id: NodeId) -> Read<Option<Node>> {
    row::get(view, at::node(id))
}

/// Returns true if a node may lease jobs: it is active, or the cluster has no registered nodes yet.
pub fn takes_work(view: &dyn View, id: NodeId) -> Read<bool> {
    match node(view, id)? {
        Some(node) => Ok(node.state == NodeState::Active),
        None => Ok(row::keys(view, &at::nodes(), 1)?.is_empty()),
    }
}
