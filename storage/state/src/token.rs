//! Single-use join tokens. Only the hash of a token's secret is stored.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::{event, node};
use kedge_artifact::digest::Digest;
use kedge_model::cluster::{JoinToken, NodeRole, NodeState};
use kedge_model::command::Response;
use kedge_model::limits::{JOIN_TOKEN_MS_MAX, JOIN_TOKENS_MAX};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{Caller, NodeId};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// The requested properties of a new token.
pub(crate) struct TokenRequest {
    pub(crate) hash: [u8; 32],
    pub(crate) role: NodeRole,
    pub(crate) replaces: Option<NodeId>,
    pub(crate) valid_ms: i64,
}

pub(crate) fn create(work: &mut Work<'_, '_>, request: &TokenRequest) -> Result<Response> {
    if !(1..=JOIN_TOKEN_MS_MAX).contains(&request.valid_ms) {
        return reject(
            RejectionCode::Limit,
            message::join_token_lifetime_invalid(&JOIN_TOKEN_MS_MAX),
        );
    }
    // An all-zero hash means "no token" when the first node is admitted.
    if request.hash == [0; 32] || token(&work.txn, &request.hash)?.is_some() {
        return reject(RejectionCode::Invalid, message::join_token_invalid());
    }
    if let Some(old) = request.replaces {
        let old = node::existing(work, old)?;
        if old.state == NodeState::Removed {
            return reject(RejectionCode::NodeState, message::replaced_node_removed(&old.name));
        }
    }
    forget_spent(work)?;
    let waiting = tokens(&work.txn)?.iter().filter(|known| known.used_by.is_none()).count();
    if waiting >= JOIN_TOKENS_MAX {
        return reject(RejectionCode::Limit, message::too_many_join_tokens(&JOIN_TOKENS_MAX));
    }
    let token = JoinToken {
        hash: request.hash,
        role: request.role,
        replaces: request.replaces,
        expires_at: work.at().plus_ms(request.valid_ms),
        created_at: work.at(),
        created_by: match &work.entry.caller {
            Caller::User { user, .. } => user.clone(),
            Caller::Node(id) => id.to_string(),
        },
        used_by: None,
    };
    row::put(&mut work.txn, at::join_token(&token.hash), &token)?;
    record_token_event(
        work,
        "system.cluster.token.created",
        &token,
        message::join_token_created(),
    )?;
    Ok(Response::JoinToken(Box::new(token)))
}

/// Deletes expired tokens, used or not. This is safe, because an unknown token is rejected just
/// like an expired token.
fn forget_spent(work: &mut Work<'_, '_>) -> Result<()> {
    for token in tokens(&work.txn)? {
        if token.expires_at <= work.at() {
            row::delete(&mut work.txn, at::join_token(&token.hash))?;
        }
    }
    Ok(())
}

pub(crate) fn revoke(work: &mut Work<'_, '_>, hash: &[u8; 32]) -> Result<Response> {
    let Some(token) = self::token(&work.txn, hash)? else {
        return reject(RejectionCode::JoinTokenRefused, message::join_token_not_found());
    };
    row::delete(&mut work.txn, at::join_token(hash))?;
    record_token_event(
        work,
        "system.cluster.token.revoked",
        &token,
        message::join_token_revoked(),
    )?;
    Ok(Response::Done)
}

/// Marks a token as used by the node `bearer`. A caller that presents a known hash holds the
/// secret, so it is safe to state the cause in a rejection.
pub(crate) fn spend(work: &mut Work<'_, '_>, hash: &[u8; 32], bearer: NodeId) -> Result<JoinToken> {
    let Some(mut token) = self::token(&work.txn, hash)? else {
        return reject(RejectionCode::JoinTokenRefused, message::join_token_not_found());
    };
    if let Some(by) = token.used_by {
        return reject(RejectionCode::JoinTokenRefused, message::join_token_used(&by));
    }
    if token.expires_at <= work.at() {
        return reject(
            RejectionCode::JoinTokenRefused,
            message::join_token_expired(&token.expires_at),
        );
    }
    token.used_by = Some(bearer);
    row::put(&mut work.txn, at::join_token(hash), &token)?;
    Ok(token)
}

fn record_token_event(
    work: &mut Work<'_, '_>,
    kind: &'static str,
    token: &JoinToken,
    message: Message,
) -> Result<()> {
    // The hash identifies the token and cannot be used to join.
    let name = Digest::from_bytes(token.hash).short();
    let mut details = vec![
        ("expires_at".to_owned(), token.expires_at.to_string()),
        ("role".to_owned(), token.role.as_str().to_owned()),
    ];
    details.extend(token.replaces.map(|old| ("replaces".to_owned(), old.to_string())));
    let resource = ("join_token", name.as_str());
    event::record_cluster_event(work, event::ClusterEvent { kind, resource, message, details })
}

/// Returns all unpruned join tokens sorted by hash, including used and expired tokens.
pub fn tokens(view: &dyn View) -> Read<Vec<JoinToken>> {
    row::all(view, &at::join_tokens())
}

/// Looks up a join token by the hash of its secret.
pub fn token(view: &dyn View, hash: &[u8; 32]) -> Read<Option<JoinToken>> {
    row::get(view, at::join_token(hash))
}
