//! The audit log.

use crate::frame::Server;
use crate::frame::answer::Answer;
use crate::frame::extract::{Caller, JsonBody, QueryParams};
use crate::frame::table::{Handler, handler};
use axum::Json;
use axum::extract::State;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::kedge::audit::{
    AuditCheckpoint, AuditExportPage, AuditExportQuery, AuditKey, AuditPage, AuditQuery,
    AuditRecord, Handlers, Retention, RetentionUpdate,
};
use kedge_app::audit::SignedPage;
use kedge_artifact::digest::Digest;
use kedge_model::audit as row;

pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers {
        list_audit_records: handler(list_audit_records),
        export_audit_records: handler(export_audit_records),
        get_audit_key: handler(get_audit_key),
        get_retention: handler(get_retention),
        update_retention: handler(update_retention),
    }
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
    State(server): State<Server>,
    Caller(caller): Caller,
    QueryParams(query): QueryParams<AuditQuery>,
) -> Answer<AuditPage> {
    let records = server.app.audit_records(&caller, query.after, query.limit).await?;
    Ok(Json(AuditPage { records: records.into_iter().map(record).collect() }))
}

async fn export_audit_records(
    State(server): State<Server>,
    Caller(caller): Caller,
    QueryParams(query): QueryParams<AuditExportQuery>,
) -> Answer<AuditExportPage> {
    let SignedPage { records, checkpoint, key_id, signature } =
        server.app.export_audit(&caller, query.after.unwrap_or(0)).await?;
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
    Ok(Json(AuditExportPage { records: records.into_iter().map(record).collect(), checkpoint }))
}

async fn get_audit_key(State(server): State<Server>, Caller(caller): Caller) -> Answer<AuditKey> {
    let (id, public_key) = server.app.audit_public_key(&caller)?;
    Ok(Json(AuditKey { id, public_key }))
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

async fn get_retention(State(server): State<Server>, Caller(caller): Caller) -> Answer<Retention> {
    Ok(Json(retention(server.app.retention(&caller)?)))
}

async fn update_retention(
    State(server): State<Server>,
    Caller(caller): Caller,
    JsonBody(body): JsonBody<RetentionUpdate>,
) -> Answer<Retention> {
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
    Ok(Json(retention(server.app.set_retention(&caller, update).await?)))
}
