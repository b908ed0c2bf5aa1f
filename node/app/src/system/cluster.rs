//! The cluster: how it is, who is in it, and what an operator does to it.

pub(crate) mod kedge;

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::identity::Identity;
use crate::system::status;
use kedge_artifact::time::Timestamp;
use kedge_cluster::{AdmissionError, ProposeError, SnapshotNowError, TransferError, Unavailable};
use kedge_model::cluster::{JoinToken, Node, NodeRole, NodeState};
use kedge_model::command::{Command, Response};
use kedge_model::limits::JOIN_TOKEN_MS_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::NodeId;
use kedge_sha256::Sha256;
use kedge_state::{node, token, version};

pub(crate) use kedge_cluster::status::{ClusterStatus, NodeStatus};

/// Bytes of the secret of a join token.
const SECRET_BYTES: usize = 16;
/// Fewest digits of a join token's id that name it.
const TOKEN_ID_DIGITS_MIN: usize = 6;
/// Digits of a join token's id as it is shown.
const TOKEN_ID_DIGITS: usize = 16;

/// A join token to be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewToken {
    /// What the node will be.
    pub role: NodeRole,
    /// The node it will replace, by number or name.
    pub replaces: Option<String>,
    /// Valid for so many minutes.
    pub valid_minutes: u32,
}

/// The id of a join token: the first digits of the hash of its secret, which tell nothing of it.
pub(crate) fn token_id(token: &JoinToken) -> String {
    hex(&token.hash)[..TOKEN_ID_DIGITS].to_owned()
}

/// Lower-case hex.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn node_not_found() -> AppError {
    Rejection::new(RejectionCode::NodeNotFound, "node not found").into()
}

/// What is not there yet comes with the first peers; what is broken is for the log.
fn admission(error: AdmissionError) -> AppError {
    match error {
        AdmissionError::Propose(error) => error.into(),
        AdmissionError::NoPeers | AdmissionError::NoAuthority => {
            AppError::refused(409, "no_peers", error.to_string())
        }
        AdmissionError::Pki(_)
        | AdmissionError::Credentials(_)
        | AdmissionError::Secret(_)
        | AdmissionError::Tls(_)
        | AdmissionError::Failed(_) => AppError::internal(error.to_string()),
    }
}

fn node_of(response: Response) -> Result<Node, AppError> {
    let Response::Node(node) = response else { return Err(AppError::unexpected("a node")) };
    Ok(*node)
}

/// The node that a person means by `node-3`, `3` or its name; a living one before a removed one.
fn named(nodes: Vec<Node>, text: &str) -> Option<Node> {
    let number = text.strip_prefix("node-").unwrap_or(text).parse::<u64>().ok();
    let fits = |node: &Node| number == Some(node.id.0) || node.name == text;
    let mut found: Vec<Node> = nodes.into_iter().filter(fits).collect();
    found.sort_by_key(|node| (node.state == NodeState::Removed, number != Some(node.id.0)));
    found.into_iter().next()
}

/// The cluster as this node sees it; needs no quorum.
///
/// # Errors
/// 403.
pub(crate) fn cluster_status(cx: &Context, caller: &Identity) -> Result<ClusterStatus, AppError> {
    cx.allow_system(caller, Permission::GetClusterStatus)?;
    Ok(cx.handle().cluster_status())
}

/// The nodes as they are wanted, removed ones last.
///
/// # Errors
/// 403.
pub(crate) fn members(cx: &Context, caller: &Identity) -> Result<Vec<Node>, AppError> {
    cx.allow_system(caller, Permission::GetClusterStatus)?;
    let mut nodes = cx.handle().read(node::nodes)?;
    nodes.sort_by_key(|node| (node.state == NodeState::Removed, node.id));
    Ok(nodes)
}

/// One node, by number or name.
///
/// # Errors
/// 403, 404.
pub(crate) fn member(cx: &Context, caller: &Identity, name: &str) -> Result<Node, AppError> {
    cx.allow_system(caller, Permission::GetClusterStatus)?;
    existing_node(cx, name)
}

pub(crate) fn existing_node(cx: &Context, name: &str) -> Result<Node, AppError> {
    let nodes = cx.handle().read(node::nodes)?;
    named(nodes, name).ok_or_else(node_not_found)
}

async fn change_node(
    cx: &Context,
    caller: &Identity,
    name: &str,
    command: impl FnOnce(NodeId) -> Command,
) -> Result<Node, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let node = existing_node(cx, name)?.id;
    node_of(cx.propose(caller.caller(), command(node)).await?)
}

/// Refuses to take the vote of a reachable node that the quorum depends on. The state machine
/// cannot check this: it does not know which nodes are reachable.
fn check_quorum_without(cx: &Context, caller: &Identity, name: &str) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let id = existing_node(cx, name)?.id;
    let mut voters = cx.handle().cluster_status().nodes;
    voters.retain(|node| node.role == NodeRole::Voter && node.state != NodeState::Removed);
    let (leaving, left): (Vec<_>, Vec<_>) = voters.iter().partition(|node| node.id == id);
    let down: Vec<String> =
        left.iter().filter(|node| !node.reachable).map(|node| node.id.to_string()).collect();
    let has_majority = down.is_empty() || 2 * down.len() < left.len();
    if has_majority || !leaving.iter().any(|node| node.reachable) {
        return Ok(());
    }
    let text = format!(
        "without {id}, too few voters are reachable for a quorum and writes would stop; \
         first start or remove the unreachable nodes: {}",
        down.join(", ")
    );
    Err(Rejection::new(RejectionCode::QuorumAtRisk, text).into())
}

/// Makes a node a voter, a learner or a worker; the leader carries it out.
///
/// # Errors
/// 403, 404, 409 when the node's state does not allow it or the rest could not agree.
pub(crate) async fn set_node_role(
    cx: &Context,
    caller: &Identity,
    name: &str,
    role: NodeRole,
) -> Result<Node, AppError> {
    if role != NodeRole::Voter {
        check_quorum_without(cx, caller, name)?;
    }
    change_node(cx, caller, name, |node| Command::SetNodeRole { node, role }).await
}

/// Gives a node no new work and no leadership, or gives it both again.
///
/// # Errors
/// 403, 404, 409 for a removed node.
pub(crate) async fn drain_node(
    cx: &Context,
    caller: &Identity,
    name: &str,
    drain: bool,
) -> Result<Node, AppError> {
    change_node(cx, caller, name, |node| Command::DrainNode { node, drain }).await
}

/// Takes a node out for ever.
///
/// # Errors
/// 403, 404, 409 when the voters that are left could not agree and `force` is not given.
pub(crate) async fn remove_node(
    cx: &Context,
    caller: &Identity,
    name: &str,
    force: bool,
) -> Result<Node, AppError> {
    if !force {
        check_quorum_without(cx, caller, name)?;
    }
    change_node(cx, caller, name, |node| Command::RemoveNode { node, force }).await
}

/// Makes the right to join once. Answers the token's text, which is kept nowhere.
///
/// # Errors
/// 400 for a time out of bounds, 403, 404 for an unknown node to replace.
pub(crate) async fn create_join_token(
    cx: &Context,
    caller: &Identity,
    new: &NewToken,
) -> Result<(String, JoinToken), AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let valid_ms = i64::from(new.valid_minutes) * 60_000;
    if !(1..=JOIN_TOKEN_MS_MAX).contains(&valid_ms) {
        let most = JOIN_TOKEN_MS_MAX / 60_000;
        let text = format!("valid_minutes must be 1 to {most}");
        return Err(AppError::invalid(text));
    }
    let replaces = match &new.replaces {
        Some(name) => Some(existing_node(cx, name)?.id),
        None => None,
    };
    let mut secret = [0; SECRET_BYTES];
    getrandom::fill(&mut secret)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    // Before the proposal: a right to join that nobody can be told of helps nobody.
    let text = cx.handle().join_token_text(secret).map_err(admission)?;
    let text = text.expose_text().ok_or_else(|| AppError::unexpected("a token"))?.to_owned();
    let hash = Sha256::digest(secret);
    let command = Command::CreateJoinToken { hash, role: new.role, replaces, valid_ms };
    let Response::JoinToken(token) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("a join token"));
    };
    if token.hash != hash {
        // A repetition of an earlier request answers that one's token, whose secret is gone.
        let id = token_id(&token);
        let text = format!(
            "an earlier attempt of this request created join token {id}, and its value is \
             returned only once"
        );
        return Err(AppError::refused(409, "token_shown_before", text));
    }
    Ok((text, *token))
}

/// The join tokens, newest first; their secrets are nowhere.
///
/// # Errors
/// 403.
pub(crate) fn join_tokens(cx: &Context, caller: &Identity) -> Result<Vec<JoinToken>, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let mut tokens = cx.handle().read(token::tokens)?;
    tokens.sort_by_key(|token| std::cmp::Reverse(token.created_at));
    Ok(tokens)
}

/// Withdraws the right to join.
///
/// # Errors
/// 403, 404.
pub(crate) async fn revoke_join_token(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    let tokens = join_tokens(cx, caller)?;
    let fits = |token: &&JoinToken| hex(&token.hash).starts_with(id);
    let mut found = tokens.iter().filter(fits).filter(|_| id.len() >= TOKEN_ID_DIGITS_MIN);
    let (Some(token), None) = (found.next(), found.next()) else {
        return Err(AppError::not_found("join_token_not_found", "join token not found"));
    };
    let command = Command::RevokeJoinToken { hash: token.hash };
    cx.propose(caller.caller(), command).await?;
    Ok(())
}

/// Hands leadership over. Answers who leads then, as far as known.
///
/// # Errors
/// 403, 404 for an unknown node, 409 for one that cannot lead, 503 without another voter.
pub(crate) async fn transfer_leadership(
    cx: &Context,
    caller: &Identity,
    to: Option<&str>,
) -> Result<(Option<NodeId>, u64), AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let to = to.map(|name| existing_node(cx, name)).transpose()?;
    if let Some(node) = &to
        && (node.role != NodeRole::Voter || node.state != NodeState::Active)
    {
        let text = format!("{} is not an active voter and cannot become the leader", node.id);
        return Err(Rejection::new(RejectionCode::NodeState, text).into());
    }
    let transferred = cx.handle().transfer_leadership(to.map(|node| node.id)).await;
    transferred.map_err(|error| match error {
        TransferError::NoLeader => ProposeError::from(Unavailable::NoLeader).into(),
        TransferError::Refused { .. } => {
            AppError::refused(409, "transfer_refused", error.to_string())
        }
    })?;
    let metrics = status::consensus(cx);
    Ok((metrics.leader, metrics.term))
}

/// Raises the cluster's version to the newest that every node knows. Answers it.
///
/// # Errors
/// 403, 409 while a node runs an older program.
pub(crate) async fn finalize_upgrade(cx: &Context, caller: &Identity) -> Result<u32, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let mut level = cx.handle().read(version::level)?;
    while let Some(next) = cx.handle().next_level(level).await.map_err(admission)? {
        cx.propose(caller.caller(), Command::SetClusterLevel { level: next }).await?;
        level = next;
    }
    Ok(level)
}

/// Starts a rotation of the CA that signs node certificates. Returns a message for the operator.
///
/// # Errors
/// 403, or when the cluster takes no commands.
pub(crate) async fn rotate_authority(cx: &Context, caller: &Identity) -> Result<String, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let unreachable = cx.handle().rotate_authority().await.map_err(admission)?;
    audit::record_action(cx, caller, "rotation of the cluster CA").await;
    Ok(match unreachable.join(", ").as_str() {
        "" => "CA rotation started: the old CA is retired when all nodes have renewed their \
             certificates, which takes about a minute if all are running"
            .to_owned(),
        names => format!(
            "CA rotation started, but it is waiting for unreachable nodes: {names}; the old CA \
             stays in use and trusted until you start them or remove them with `kedgectl \
             cluster remove`"
        ),
    })
}

/// Makes a snapshot of this node's state. Answers the node and the index it covers.
///
/// # Errors
/// 403, 507 when the disk is full.
pub(crate) async fn make_snapshot(
    cx: &Context,
    caller: &Identity,
) -> Result<(NodeId, u64), AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let made = cx.handle().snapshot_now().await;
    let index = made.map_err(|error| snapshot_failed(&error))?;
    Ok((cx.system().node(), index))
}

/// The cluster's time.
pub(crate) fn cluster_now(cx: &Context) -> Timestamp {
    Timestamp(cx.handle().now_ms())
}

fn snapshot_failed(error: &SnapshotNowError) -> AppError {
    match error {
        SnapshotNowError::Write(error) if error.is_disk_full() => {
            AppError::refused(507, "disk_full", "no space is left for the snapshot")
        }
        SnapshotNowError::Write(_) | SnapshotNowError::Stopped(_) => {
            AppError::internal(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_cluster::SnapshotError;

    #[test]
    fn a_snapshot_without_room_is_told_apart() {
        let failed = |kind: std::io::ErrorKind| {
            let (operation, path) = ("writing", "/snapshots/1".into());
            let error = SnapshotError::Io { operation, path, source: kind.into() };
            snapshot_failed(&error.into()).status()
        };
        assert_eq!(failed(std::io::ErrorKind::StorageFull), 507);
        assert_eq!(failed(std::io::ErrorKind::PermissionDenied), 500);
    }

    fn node(id: u64, name: &str, state: NodeState) -> Node {
        Node {
            id: NodeId(id),
            name: name.to_owned(),
            address: String::new(),
            role: NodeRole::Voter,
            state,
            public_key: [0; 32],
            level: 1,
            version: String::new(),
            replaces: None,
            added_at: Timestamp(0),
            removed_at: None,
        }
    }

    #[test]
    fn nodes_are_named_by_number_or_name() {
        let nodes = vec![
            node(1, "a", NodeState::Active),
            node(2, "b", NodeState::Removed),
            node(9, "b", NodeState::Active),
            node(12, "1", NodeState::Active),
        ];
        let check = |text: &str, expect: Option<u64>| {
            assert_eq!(named(nodes.clone(), text).map(|node| node.id.0), expect, "{text}");
        };
        check("node-1", Some(1));
        check("1", Some(1));
        check("a", Some(1));
        check("b", Some(9));
        check("2", Some(2));
        check("node-12", Some(12));
        check("", None);
        check("node-", None);
        check("c", None);
    }
}
