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
use kedge_model::audit::{AuditRecord, Checkpoint, hash};
use kedge_model::tokens::AccountName;
use kedge_state::audit as state;
use kedge_state::row::StateError;
use kedge_storage::kv::View;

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

struct Page {
    after: u64,
    records: Vec<AuditRecord>,
    is_end: bool,
}

/// The pages of a period have all records from its first to its last, so that the chain has no gaps.
fn read_page(view: &dyn View, mut after: u64, period: Period) -> Result<Page, StateError> {
    if after == 0 && period.since.is_some() {
        let newest = state::latest(view, 1)?.pop().map_or(0, |record| record.number);
        let first = state::first_after(view, 0, |time| period.has_begun(time))?;
        after = first.map_or(newest, |number| number - 1);
    }

    let mut records = state::after(view, after, AUDIT_PAGE_MAX + 1)?;
    let found_count = records.len();
    records.truncate(AUDIT_PAGE_MAX);

    let last = records.last().map_or(after, |record| record.number);
    if state::first_after(view, last, |time| period.has_not_ended(time))?.is_none() {
        while records.pop_if(|record| !period.has_not_ended(record.at)).is_some() {}
    }
    Ok(Page { after, is_end: records.len() == found_count, records })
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
            // In this order, `dropped_through` covers every gap even if pruning runs in between.
            let page = read_page(view, after.unwrap_or(0), period)?;
            Ok::<_, StateError>((page, state::dropped_through(view)?))
        })
    });
    let (Page { after, records, is_end }, dropped_through) = read.await?;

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
