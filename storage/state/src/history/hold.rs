//! The assets whose events no endpoint receives, because a migration is importing them.
//!
//! A hold ends by itself unless it is renewed. Its assets stay listed until it is released, so that a
//! resumed migration holds them again.

use crate::apply::{Result, Work};
use crate::row::{self, StateError};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::event::EventRecord;
use kedge_model::history::AssetId;
use kedge_model::limits::{IMPORT_HOLD_MS, PAGE_ROWS_MAX};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

/// The details and kinds of resource with which events name their asset.
const ASSET_FIELDS: [&str; 2] = ["image_digest", "source_id"];

fn rows_of(account: &AccountName) -> Key {
    Key::new(Keyspace::ImportHolds).text(&account.0)
}

/// Sorts first, so the first page of a release deletes it.
fn end_key(account: &AccountName) -> Key {
    rows_of(account).byte(0)
}

fn asset_key(account: &AccountName, asset: &Digest) -> Key {
    rows_of(account).byte(1).fixed(asset.as_bytes())
}

pub fn covers(
    view: &dyn View,
    account: &AccountName,
    asset: &Digest,
    now: Timestamp,
) -> Read<bool> {
    let end_ms = row::counter(view, end_key(account))?;
    Ok(now.0.unsigned_abs() < end_ms && view.get(&asset_key(account, asset).build())?.is_some())
}

pub fn is_released(view: &dyn View, account: &AccountName) -> Read<bool> {
    Ok(row::keys(view, &rows_of(account), 1)?.is_empty())
}

pub(crate) fn withholds(work: &Work<'_, '_>, event: &EventRecord) -> Read<bool> {
    let details = event.details.iter().map(|(field, value)| (field, value));
    let mut fields = details.chain([(&event.resource_kind, &event.resource_id)]);
    let name = fields.find(|(field, _)| ASSET_FIELDS.contains(&field.as_str()));

    match name.and_then(|(_, name)| name.parse::<AssetId>().ok()) {
        Some(asset) => covers(&work.txn, &event.account, &asset.digest(), work.at()),
        None => Ok(false),
    }
}

pub(super) fn extend(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    asset: Option<&AssetId>,
) -> Result<()> {
    crate::triage::check_account(work, account)?;

    let end = work.at().plus_ms(IMPORT_HOLD_MS);
    row::set_counter(&mut work.txn, end_key(account), end.0.unsigned_abs())?;

    if let Some(asset) = asset {
        row::mark(&mut work.txn, asset_key(account, &asset.digest()))?;
    }
    Ok(())
}

pub(super) fn release(work: &mut Work<'_, '_>, account: &AccountName) -> Result<()> {
    for key in row::keys(&work.txn, &rows_of(account), PAGE_ROWS_MAX)? {
        work.txn.delete(key).map_err(StateError::from)?;
    }
    Ok(())
}
