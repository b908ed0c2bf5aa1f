//! Retention of sources, application versions and expired exceptions.

use crate::apply::{Result, Work};
use crate::audit;
use crate::row::{self, StateError, at, rows};
use crate::{application, exception, source};
use kedge_model::retention::{Answer, Basis, Change, Expired, LEVEL, Settings};
use kedge_model::source::SourceName;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

/// The first cluster version in which each deletion leaves an audit record.
const AUDITED_LEVEL: u32 = 20;

rows! {
    Settings => RetentionSettings, 1, "retention settings", [];
}

fn key() -> Key {
    Key::new(Keyspace::RetentionSettings)
}

pub fn settings(view: &dyn View) -> std::result::Result<Settings, StateError> {
    Ok(row::get(view, key())?.unwrap_or_default())
}

fn references(account: &AccountName) -> Key {
    at::counter("source_references", account)
}

/// Read this before selecting objects.
pub fn basis(view: &dyn View, account: &AccountName) -> std::result::Result<Basis, StateError> {
    Ok(Basis {
        settings: settings(view)?,
        reference_count: row::counter(view, references(account))?,
    })
}

/// Invalidates the current selection, because one of its objects may now be in use.
pub(crate) fn note_reference(work: &mut Work<'_, '_>, account: &AccountName) -> Result<()> {
    if work.knows(LEVEL) {
        let count = row::counter(&work.txn, references(account))?;
        row::set_counter(&mut work.txn, references(account), count + 1)?;
    }
    Ok(())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Set(settings) => row::put(&mut work.txn, key(), settings)?,
        Change::Delete { account, basis: used, object } => {
            if basis(&work.txn, account)? == *used {
                delete_if_unchanged(work, account.clone(), object.clone())?;
            }
        }
    }
    Ok(Answer::Done)
}

fn delete_if_unchanged(
    work: &mut Work<'_, '_>,
    account: AccountName,
    object: Expired,
) -> Result<()> {
    let owner = account.clone();
    let (operation, subject) = match object {
        Expired::Source { id, last_updated } => {
            let stored = source::get(&work.txn, &account, &id)?;
            let Some(stored) = stored.filter(|it| it.last_updated == last_updated) else {
                return Ok(());
            };

            source::apply(work, &kedge_model::source::Change::Delete { account, id })?;
            let SourceName { host, repository, revision } = stored.name;
            let name = format!("{host}/{repository}@{revision}");
            ("expire_source", name.trim_matches(['/', '@']).to_owned())
        }
        Expired::Version { application, id, last_updated } => {
            let versions = application::versions(&work.txn, &account, &application)?;
            let stored = versions.iter().find(|it| it.id == id && it.last_updated == last_updated);
            let Some(stored) = stored else { return Ok(()) };

            let parent =
                application::list(&work.txn, &account)?.into_iter().find(|it| it.id == application);
            let name = format!("{}@{}", parent.map(|it| it.name).unwrap_or_default(), stored.name);
            let delete =
                kedge_model::application::Change::DeleteVersion { account, application, id };
            application::apply(work, &delete)?;
            ("expire_application_version", name)
        }
        Expired::Exception { id, created_at } => {
            let stored = exception::get(&work.txn, &account, &id)?;
            let Some(stored) = stored.filter(|it| it.is_ended && it.created_at == created_at)
            else {
                return Ok(());
            };

            row::delete(&mut work.txn, at::exception(&account, &id))?;
            ("expire_exception", format!("{}/{id}", stored.subject.vulnerability))
        }
    };

    if work.knows(AUDITED_LEVEL) {
        audit::record_own(work, &owner, operation, subject)?;
    }
    Ok(())
}
