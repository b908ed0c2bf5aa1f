//! The audit log.

use crate::Context;
use crate::access::audit;
use crate::access::audit::SignedPage;
use crate::access::audit::export;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::kedge::audit::{
    AuditCheckpoint, AuditExportPage, AuditExportQuery, AuditKey, AuditPage, AuditQuery,
    AuditRecord, ExportAuditRecords, GetAuditKey, GetRetention, ListAuditRecords, Operations,
    Retention, RetentionUpdate, UpdateRetention,
};
use kedge_artifact::digest::Digest;
use kedge_model::audit as row;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_audit_records)
        .add(export_audit_records)
        .add(get_audit_key)
        .add(get_retention)
        .add(update_retention)
}

fn record(row: row::AuditRecord) -> AuditRecord {
    AuditRecord {
        hash: row.hash().to_string(),
        number: row.number,
        at: row.at.to_string(),
        user: row.user,
        account: row.account.0,
        address: row.origin.address,
        request_id: row.origin.request_id,
        operation: row.origin.operation,
        path: row.origin.path,
        subject: row.subject,
        outcome: row.outcome,
        previous: Digest::from_bytes(row.previous).to_string(),
    }
}

async fn list_audit_records(
    cx: &Context,
    caller: &Identity,
    ListAuditRecords { query }: ListAuditRecords,
) -> Result<AuditPage, AppError> {
    let AuditQuery { after, limit } = query;
    let records = audit::audit_records(cx, caller, after, limit).await?;
    Ok(AuditPage { records: records.into_iter().map(record).collect() })
}

async fn export_audit_records(
    cx: &Context,
    caller: &Identity,
    ExportAuditRecords { query }: ExportAuditRecords,
) -> Result<AuditExportPage, AppError> {
    let AuditExportQuery { after } = query;
    let SignedPage { records, checkpoint, key_id, signature } =
        export::export_audit(cx, caller, after.unwrap_or(0)).await?;
    let row::Checkpoint { cluster, at, after, last, digest, dropped_through, is_end } = checkpoint;
    let signature = STANDARD.encode(signature);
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
    Ok(AuditExportPage { records: records.into_iter().map(record).collect(), checkpoint })
}

async fn get_audit_key(
    cx: &Context,
    caller: &Identity,
    _: GetAuditKey,
) -> Result<AuditKey, AppError> {
    let (id, public_key) = export::audit_public_key(cx, caller)?;
    Ok(AuditKey { id, public_key })
}

const fn retention(stored: row::Retention) -> Retention {
    let row::Retention {
        audit_records,
        access_changes,
        events,
        admission_decisions,
        breakglass_decisions,
    } = stored;
    Retention { audit_records, access_changes, events, admission_decisions, breakglass_decisions }
}

async fn get_retention(
    cx: &Context,
    caller: &Identity,
    _: GetRetention,
) -> Result<Retention, AppError> {
    Ok(retention(audit::retention(cx, caller)?))
}

async fn update_retention(
    cx: &Context,
    caller: &Identity,
    UpdateRetention { body }: UpdateRetention,
) -> Result<Retention, AppError> {
    let RetentionUpdate {
        audit_records,
        access_changes,
        events,
        admission_decisions,
        breakglass_decisions,
    } = body;
    let update = row::RetentionUpdate {
        audit_records,
        access_changes,
        events,
        admission_decisions,
        breakglass_decisions,
    };
    Ok(retention(audit::set_retention(cx, caller, update).await?))
}
