//! Exports of the audit log: pages with a signed checkpoint each.

use crate::Context;
use crate::access::logins;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::AUDIT_PAGE_MAX;
use kedge_actors::runtime::vault::SigningKey;
use kedge_model::audit::{AuditRecord, Checkpoint, hash};
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::audit as state;
use kedge_state::row::StateError;

/// Selects the key among those that can be derived from the administrators' account key.
const KEY_PURPOSE: &str = "audit checkpoints";

/// A range of the audit log and the proof that it is complete.
#[derive(Debug)]
pub(crate) struct SignedPage {
    /// The records, oldest first.
    pub records: Vec<AuditRecord>,
    /// The statement about them.
    pub checkpoint: Checkpoint,
    /// ID of the signing key.
    pub key_id: String,
    /// Ed25519 signature of [`Checkpoint::signed_text`].
    pub signature: Vec<u8>,
}

fn audit_signing_key(cx: &Context) -> Result<SigningKey, AppError> {
    let vault = cx.system().vault();
    let key = vault.signing_key(AccountName::admin(), &logins::token_key(cx)?, KEY_PURPOSE);
    key.map_err(|error| AppError::internal(format!("audit signing key: {error}")))
}

/// Returns the ID and the PEM text of the public key that verifies checkpoints.
///
/// # Errors
/// 403 without the permission.
pub(crate) fn audit_public_key(
    cx: &Context,
    caller: &Identity,
) -> Result<(String, String), AppError> {
    cx.allow_system(caller, Permission::ListAuditRecords)?;
    let key = audit_signing_key(cx)?.public();
    Ok((key.id(), key.to_pem()))
}

/// Returns the next page of all retained records after number `after`.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn export_audit(
    cx: &Context,
    caller: &Identity,
    after: u64,
) -> Result<SignedPage, AppError> {
    cx.allow_system(caller, Permission::ListAuditRecords)?;
    // Before the read: the checkpoint must not claim a time at which more records existed.
    let at = cx.now().to_string();
    let read = cx.read_blocking(move |handle| {
        handle.read(|view| {
            // In this order, `dropped_through` covers every gap even if pruning runs in between.
            let records = state::after(view, after, AUDIT_PAGE_MAX + 1)?;
            Ok::<_, StateError>((records, state::dropped_through(view)?))
        })
    });
    let (mut records, dropped_through) = read.await?;
    let is_end = records.len() <= AUDIT_PAGE_MAX;
    records.truncate(AUDIT_PAGE_MAX);
    let hashes: Vec<String> = records.iter().map(|record| record.hash().to_string()).collect();
    let checkpoint = Checkpoint {
        cluster: cx.handle().identity().cluster.to_string(),
        at,
        after,
        last: records.last().map_or(after, |record| record.number),
        digest: hash(&hashes.iter().map(String::as_str).collect::<Vec<_>>()).to_string(),
        dropped_through,
        is_end,
    };
    let key = audit_signing_key(cx)?;
    let signature = key.sign_text(&checkpoint.signed_text());
    Ok(SignedPage { records, checkpoint, key_id: key.public().id(), signature })
}
