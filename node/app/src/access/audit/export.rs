//! Exports the audit log in pages, each with a signed checkpoint that proves its completeness.

use crate::Context;
use crate::access::audit::{Period, record_to_api};
use crate::access::logins;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::AUDIT_PAGE_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_actors::runtime::vault::SigningKey;
use kedge_api::kedge::audit::{
    AuditCheckpoint, AuditExportPage, AuditExportQuery, AuditKey, ExportAuditRecords, GetAuditKey,
};
use kedge_model::audit::{Checkpoint, hash};
use kedge_model::tokens::AccountName;
use kedge_state::audit as state;
use kedge_state::row::StateError;

/// The purpose for which the signing key is derived from the data key of the account `admin`.
const KEY_PURPOSE: &str = "audit checkpoints";

fn audit_signing_key(cx: &Context) -> Result<SigningKey, AppError> {
    let vault = cx.system().vault();
    let key = vault.signing_key(AccountName::admin(), &logins::admin_data_key(cx)?, KEY_PURPOSE);
    key.map_err(|error| AppError::internal(format!("audit signing key: {error}")))
}

pub(super) async fn get_audit_key(
    cx: &Context,
    _: &Identity,
    _: GetAuditKey,
) -> Result<AuditKey, AppError> {
    let key = audit_signing_key(cx)?.public();
    Ok(AuditKey { id: key.id(), public_key: key.to_pem() })
}

pub(super) async fn export_audit_records(
    cx: &Context,
    _: &Identity,
    ExportAuditRecords { query }: ExportAuditRecords,
) -> Result<AuditExportPage, AppError> {
    let AuditExportQuery { after, since, until } = query;
    let period = Period::parse(since, until)?;

    // The time is taken before the read, so that no record older than the checkpoint is missing.
    let at = cx.now().to_string();
    let read = cx.read_blocking(move |handle| {
        handle.read(|view| {
            let (first, last) = period.numbers(view)?;
            let after = after.unwrap_or(0).max(first);

            // In this order, `dropped_through` covers every gap even if pruning runs in between.
            let records = state::after(view, after, AUDIT_PAGE_MAX + 1)?;
            Ok::<_, StateError>((records, after, last, state::dropped_through(view)?))
        })
    });
    let (mut records, after, last, dropped_through) = read.await?;
    let is_end = records.len() <= AUDIT_PAGE_MAX && records.iter().all(|it| it.number <= last);
    records.retain(|record| record.number <= last);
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
    let signature = STANDARD.encode(key.sign_text(&checkpoint.signed_text()));
    let key_id = key.public().id();
    let Checkpoint { cluster, at, after, last, digest, dropped_through, is_end } = checkpoint;
    let checkpoint = AuditCheckpoint {
        cluster,
        at,
        after,
        last,
        digest,
        dropped_through,
        is_end,
        key_id,
        signature,
    };
    Ok(AuditExportPage { records: records.into_iter().map(record_to_api).collect(), checkpoint })
}
