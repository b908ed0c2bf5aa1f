//! Retention settings, and pruning of the audit log.
//!
//! The log consists of a gapless window of recent records, preceded by older access changes.
//! Routine records are dropped when they leave the window. Access changes are displaced only by
//! newer access changes.

use super::{RecordDraft, append, newest};
use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use kedge_model::audit::class::AuditClass;
use kedge_model::audit::{AuditRecord, Origin, RETENTION_SINCE, Retention, RetentionUpdate};
use kedge_model::limits::{AUDIT_KEPT_MAX, PAGE_ROWS_MAX};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

/// Counter: the number of the last record that has left the recent window.
const AGED_THROUGH: &str = "audit_aged_through";
/// Counter: the number of access changes retained outside the recent window.
const ACCESS_COUNT: &str = "audit_access_changes";

/// Operation of the record that reports dropped routine records.
const DROP_ROUTINE: &str = "drop_audit_records";
/// Operation of the record that reports dropped access changes.
const DROP_ACCESS: &str = "drop_access_changes";

/// Classifies the operations that have no [`AuditClass`], which is all of them before cluster
/// version 21. Requests at or below these paths are access changes. Never change this list.
const ACCESS_PATHS: [&str; 21] = [
    "/kedge/v1/admission",
    "/kedge/v1/api-keys",
    "/kedge/v1/audit",
    "/kedge/v1/backup",
    "/kedge/v1/cluster",
    "/kedge/v1/identity-providers",
    "/kedge/v1/registry-hook",
    "/kedge/v1/role-members",
    "/kedge/v1/roles",
    "/kedge/v1/sessions",
    "/kedge/v1/system/backups",
    "/kedge/v1/system/logging",
    "/v2/accounts",
    "/v2/events",
    "/v2/rbac-manager/roles",
    "/v2/rbac-manager/saml/idps",
    "/v2/registries",
    "/v2/system/configurations",
    "/v2/system/logging",
    "/v2/system/user-groups",
    "/v2/user",
];

fn is_access_change(record: &AuditRecord, level: u32) -> bool {
    let is_below = |prefix: &&str| {
        let rest = record.origin.path.strip_prefix(*prefix);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let changes_access = match AuditClass::of(&record.origin.operation, level) {
        Some(class) => class == AuditClass::AccessChange,
        None => ACCESS_PATHS.iter().any(is_below),
    };

    record.origin.operation == DROP_ACCESS || (record.outcome == "done" && changes_access)
}

pub(super) fn key() -> Key {
    Key::new(Keyspace::System).text("retention")
}

pub fn retention(view: &dyn View) -> std::result::Result<Retention, StateError> {
    Ok(row::get(view, key())?.unwrap_or_default())
}

/// Records up to this number may have been dropped; all later ones exist.
///
/// # Errors
/// When the store fails.
pub fn dropped_through(view: &dyn View) -> std::result::Result<u64, StateError> {
    let oldest = super::after(view, 0, 1)?.pop().map_or(1, |record| record.number);
    Ok(row::counter(view, at::system_counter(AGED_THROUGH))?.max(oldest - 1))
}

pub(super) fn subject(update: &RetentionUpdate) -> String {
    update
        .settings()
        .map(|(name, value, _)| format!("{name}={value}"))
        .collect::<Vec<_>>()
        .join(" ")
}

pub(super) fn set(work: &mut Work<'_, '_>, update: &RetentionUpdate) -> Result<Retention> {
    if let Err(text) = update.check() {
        return reject(RejectionCode::Invalid, text);
    }

    let old = retention(&work.txn)?;
    let new = Retention {
        audit_records: update.audit_records.unwrap_or(old.audit_records),
        access_changes: update.access_changes.unwrap_or(old.access_changes),
        events: update.events.unwrap_or(old.events),
        admission_decisions: update.admission_decisions.unwrap_or(old.admission_decisions),
        breakglass_decisions: update.breakglass_decisions.unwrap_or(old.breakglass_decisions),
    };
    row::put(&mut work.txn, key(), &new)?;
    Ok(new)
}

/// Applies retention to a bounded number of records. Returns how many records were dropped or were
/// retained outside the recent window.
pub(crate) fn prune(work: &mut Work<'_, '_>) -> Result<u64> {
    let Some(newest) = newest(&work.txn)? else { return Ok(0) };
    if !work.knows(RETENTION_SINCE) {
        return prune_oldest(work, newest.number);
    }
    let retention = retention(&work.txn)?;
    let aged = drop_routine(work, newest.number, retention.audit_records)?;
    Ok(aged + drop_access_changes(work, retention.access_changes)?)
}

/// Returns the number of records to remove in one entry. Dropping records adds a new record that
/// reports the drop. To keep that record from causing the next drop, nothing is dropped until the
/// limit is exceeded by one percent.
fn excess(count: u64, limit: u64) -> usize {
    let excess = count.saturating_sub(limit);
    if excess < limit / 100 { 0 } else { excess.min(PAGE_ROWS_MAX as u64) as usize }
}

fn drop_routine(work: &mut Work<'_, '_>, newest: u64, limit: u64) -> Result<u64> {
    let through = dropped_through(&work.txn)?;
    let count = excess(newest.saturating_sub(through), limit);
    if count == 0 {
        return Ok(0);
    }
    let aged = super::after(&work.txn, through, count)?;
    let Some(last) = aged.last() else { return Ok(0) };
    row::set_counter(&mut work.txn, at::system_counter(AGED_THROUGH), last.number)?;
    let (kept, routine): (Vec<_>, Vec<_>) =
        aged.into_iter().partition(|record| is_access_change(record, work.level));
    let access_count = row::counter(&work.txn, at::system_counter(ACCESS_COUNT))?;
    let access_count = access_count + kept.len() as u64;
    row::set_counter(&mut work.txn, at::system_counter(ACCESS_COUNT), access_count)?;
    drop_records(work, &routine, DROP_ROUTINE)?;
    Ok(count as u64)
}

fn drop_access_changes(work: &mut Work<'_, '_>, limit: u64) -> Result<u64> {
    let kept = row::counter(&work.txn, at::system_counter(ACCESS_COUNT))?;
    let count = excess(kept, limit);
    if count == 0 {
        return Ok(0);
    }
    let oldest = super::after(&work.txn, 0, count)?;
    row::set_counter(&mut work.txn, at::system_counter(ACCESS_COUNT), kept - count as u64)?;
    drop_records(work, &oldest, DROP_ACCESS)?;
    Ok(count as u64)
}

/// Deletes records and appends a record that reports the deletion.
fn drop_records(work: &mut Work<'_, '_>, records: &[AuditRecord], operation: &str) -> Result<()> {
    let (Some(first), Some(last)) = (records.first(), records.last()) else { return Ok(()) };
    for record in records {
        row::delete(&mut work.txn, at::audit_record(record.number))?;
    }
    let fact = RecordDraft {
        at: work.at(),
        user: "",
        account: &AccountName(String::new()),
        origin: &Origin { operation: operation.to_owned(), ..Origin::default() },
        subject: format!(
            "{} records from {} ({}) to {} ({})",
            records.len(),
            first.number,
            first.at,
            last.number,
            last.at
        ),
        outcome: "dropped",
        changes: Vec::new(),
        api_key: "",
    };
    append(work, fact)
}

/// Before [`RETENTION_SINCE`]: deletes the oldest records of any kind beyond a fixed limit.
fn prune_oldest(work: &mut Work<'_, '_>, newest: u64) -> Result<u64> {
    let oldest = row::keys(&work.txn, &at::audit(), 1)?;
    let end = at::audit_record(newest.saturating_sub(AUDIT_KEPT_MAX) + 1).build();
    if oldest.first().is_none_or(|oldest| *oldest >= end) {
        return Ok(0);
    }
    let start = at::audit().build();
    let old = work.txn.range(&start, Some(&end), false, PAGE_ROWS_MAX).map_err(StateError::from)?;
    let count = old.len() as u64;
    for (key, _) in old {
        work.txn.delete(key).map_err(StateError::from)?;
    }
    Ok(count)
}
