//! Imports of externally generated SBOMs, stored as parts until the import is completed.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::{image, vex};
use kedge_artifact::time::Timestamp;
use kedge_model::command::PutVex;
use kedge_model::image::Image;
use kedge_model::import::{Answer, Change, ImageImport, Import, Outcome, Part, Subject};
use kedge_model::limits::{
    IMPORT_KEPT_MS, IMPORT_OPEN_MS, IMPORT_PARTS_MAX, IMPORTS_MAX, PAGE_ROWS_MAX,
};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_model::uuid;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Import => Imports, 1, "import", [Import::blobs];
}

/// Name of the per-account import counter.
const COUNTER: &str = "imports";

fn all(account: &AccountName) -> Key {
    Key::new(Keyspace::Imports).text(&account.0)
}

fn at(account: &AccountName, id: &str) -> Key {
    all(account).text(id)
}

/// Returns an account's imports that have not been pruned.
pub fn list(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<Import>, StateError> {
    row::all(view, &all(account))
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    id: &str,
) -> std::result::Result<Option<Import>, StateError> {
    row::get(view, at(account, id))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Begin { account, subject } => begin(work, account, *subject),
        Change::AddPart { account, id, part } => {
            let import = existing(work, account, id)?;
            work.allow(account, import.subject.permission())?;
            add_part(work, import, *part)
        }
        Change::Cancel { account, id } => {
            let mut import = existing(work, account, id)?;
            work.allow(account, import.subject.permission())?;
            if import.outcome.is_none() {
                import.outcome = Some(Outcome::Cancelled);
                import.last_updated = work.at();
                row::put(&mut work.txn, at(account, id), &import)?;
            }
            Ok(Answer::Import(Box::new(import)))
        }
        Change::Image(import) => image(work, import),
    }
}

fn existing(work: &Work<'_, '_>, account: &AccountName, id: &str) -> Result<Import> {
    match get(&work.txn, account, id)? {
        Some(import) => Ok(import),
        None => reject(RejectionCode::ImportNotFound, message::import_not_found()),
    }
}

fn begin(work: &mut Work<'_, '_>, account: &AccountName, subject: Subject) -> Result<Answer> {
    let counter = row::at::counter(COUNTER, account);
    let count = row::counter(&work.txn, counter.clone())?;
    if count >= IMPORTS_MAX {
        return reject(RejectionCode::Limit, message::too_many_imports(&IMPORTS_MAX));
    }
    row::set_counter(&mut work.txn, counter, count + 1)?;
    let import = Import {
        account: account.clone(),
        id: uuid::of(work.fresh(), work.at()),
        subject,
        parts: Vec::new(),
        outcome: None,
        created_at: work.at(),
        last_updated: work.at(),
        expires_at: work.at().plus_ms(IMPORT_OPEN_MS),
    };
    row::put(&mut work.txn, at(account, &import.id), &import)?;
    Ok(Answer::Import(Box::new(import)))
}

fn add_part(work: &mut Work<'_, '_>, mut import: Import, part: Part) -> Result<Answer> {
    check_open(work, &import)?;
    if import.part(part.kind, &part.digest).is_none() {
        if import.parts.len() >= IMPORT_PARTS_MAX {
            return reject(
                RejectionCode::Limit,
                message::too_many_import_documents(&IMPORT_PARTS_MAX),
            );
        }
        import.parts.push(part);
        import.last_updated = work.at();
        row::put(&mut work.txn, at(&import.account, &import.id), &import)?;
    }
    Ok(Answer::Import(Box::new(import)))
}

fn check_open(work: &Work<'_, '_>, import: &Import) -> Result<()> {
    if import.is_open_at(work.at()) {
        return Ok(());
    }
    reject(RejectionCode::ImportState, message::import_closed())
}

/// Completes an import with the ID of its result. Returns false if it was already completed with
/// the same result.
pub(crate) fn complete(
    work: &mut Work<'_, '_>,
    (account, id): (&AccountName, &str),
    subject: Subject,
    made: String,
) -> Result<bool> {
    let mut import = existing(work, account, id)?;
    if import.subject != subject {
        return reject(RejectionCode::ImportState, message::import_kind_mismatch());
    }
    let outcome = Some(Outcome::Complete(made));
    if import.outcome == outcome {
        return Ok(false);
    }
    check_open(work, &import)?;
    import.outcome = outcome;
    import.last_updated = work.at();
    row::put(&mut work.txn, at(account, id), &import)?;
    Ok(true)
}

/// Stores the VEX document that came with an import.
pub(crate) fn store_vex(work: &mut Work<'_, '_>, vex: Option<&PutVex>) -> Result<()> {
    let Some(vex) = vex else { return Ok(()) };
    work.allow(&vex.account, Permission::CreateVulnAnnotation)?;
    vex::put(work, vex)?;
    Ok(())
}

fn image(work: &mut Work<'_, '_>, import: &ImageImport) -> Result<Answer> {
    let ImageImport { add, result, import, vex } = import;
    if let Some(id) = import
        && !complete(work, (&add.account, id), Subject::Image, add.digest.to_string())?
        && let Some(known) =
            row::get::<Image>(&work.txn, row::at::image(&add.account, &add.digest))?
    {
        return Ok(Answer::Image(Box::new(known)));
    }
    store_vex(work, vex.as_ref())?;
    let from = import.clone().unwrap_or_default();
    Ok(Answer::Image(Box::new(image::import(work, add, result, from)?)))
}

/// Deletes imports some time after they expire.
pub(crate) fn prune(work: &mut Work<'_, '_>, account: &AccountName, now: Timestamp) -> Result<u64> {
    let counter = row::at::counter(COUNTER, account);
    let count = row::counter(&work.txn, counter.clone())?;
    if count == 0 {
        return Ok(0);
    }
    let horizon = Timestamp(now.0.saturating_sub(IMPORT_KEPT_MS));
    let mut old = list(&work.txn, account)?;
    old.retain(|import| import.expires_at <= horizon);
    old.truncate(PAGE_ROWS_MAX);
    for import in &old {
        row::delete(&mut work.txn, at(account, &import.id))?;
    }
    let deleted = old.len() as u64;
    if deleted > 0 {
        row::set_counter(&mut work.txn, counter, count.saturating_sub(deleted))?;
    }
    Ok(deleted)
}
