//! Source repositories.

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::import;
use crate::row::{self, StateError, rows};
use kedge_model::event::EventLevel;
use kedge_model::import::Subject;
use kedge_model::limits::{SOURCE_BUILDS_MAX, SOURCE_TEXT_BYTES_MAX, SOURCES_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::source::{Answer, Build, Change, Source, SourceImport, SourceName};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Source => Sources, 1, "source", [Source::blobs];
}

/// Name of the per-account counter of source repositories.
const COUNTER: &str = "sources";

fn all(account: &AccountName) -> Key {
    Key::new(Keyspace::Sources).text(&account.0)
}

fn at(account: &AccountName, id: &str) -> Key {
    all(account).text(id)
}

pub fn list(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<Source>, StateError> {
    row::all(view, &all(account))
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    id: &str,
) -> std::result::Result<Option<Source>, StateError> {
    row::get(view, at(account, id))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put(import) => put(work, import),
        Change::Delete { account, id } => {
            if get(&work.txn, account, id)?.is_none() {
                return reject(RejectionCode::SourceNotFound, message::source_not_found());
            }
            row::delete(&mut work.txn, at(account, id))?;
            count(work, account, |count| count.saturating_sub(1))?;
            Ok(Answer::Done)
        }
    }
}

fn count(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    change: impl FnOnce(u64) -> u64,
) -> Result<()> {
    let counter = row::at::counter(COUNTER, account);
    let count = change(row::counter(&work.txn, counter.clone())?);
    Ok(row::set_counter(&mut work.txn, counter, count)?)
}

fn check(name: &SourceName, build: Option<&Build>) -> Result<()> {
    let SourceName { host, repository, revision } = name;
    for (what, text) in [("repository_name", repository), ("revision", revision)] {
        if text.trim().is_empty() {
            return reject(RejectionCode::Invalid, message::source_field_empty(&what));
        }
    }
    let of_build = build.into_iter().flat_map(|it| [&it.workflow, &it.branch, &it.author]);
    let mut texts = [host, repository, revision].into_iter().chain(of_build);
    if texts.any(|text| text.len() > SOURCE_TEXT_BYTES_MAX) {
        return reject(RejectionCode::Limit, message::source_text_too_long(&SOURCE_TEXT_BYTES_MAX));
    }
    Ok(())
}

fn put(work: &mut Work<'_, '_>, import: &SourceImport) -> Result<Answer> {
    let SourceImport { account, name, result, build, import, vex } = import;
    check(name, build.as_ref())?;
    let id = name.id();
    let known = get(&work.txn, account, &id)?;
    if let Some(import) = import
        && !import::complete(work, (account, import), Subject::Source, id.clone())?
        && let Some(known) = known
    {
        return Ok(Answer::Source(Box::new(known)));
    }
    import::store_vex(work, vex.as_ref())?;
    let now = work.at();
    let mut source = match known {
        Some(known) => known,
        None => {
            let counter = row::at::counter(COUNTER, account);
            if row::counter(&work.txn, counter)? >= SOURCES_MAX {
                return reject(RejectionCode::Limit, message::too_many_sources(&SOURCES_MAX));
            }
            count(work, account, |count| count + 1)?;
            let (account, name, result) = (account.clone(), name.clone(), result.clone());
            let (builds, created_at) = (Vec::new(), now);
            Source { account, id, name, result, builds, created_at, last_updated: now }
        }
    };
    source.result = result.clone();
    source.last_updated = now;
    if let Some(build) = build
        && !source.builds.contains(build)
    {
        source.builds.insert(0, build.clone());
        source.builds.truncate(SOURCE_BUILDS_MAX);
    }
    row::put(&mut work.txn, at(account, &source.id), &source)?;
    record_import_event(work, &source)?;
    Ok(Answer::Source(Box::new(source)))
}

fn record_import_event(work: &mut Work<'_, '_>, source: &Source) -> Result<()> {
    let draft = Draft {
        kind: "user.source.import.completed",
        level: EventLevel::Info,
        resource: ("source_id", &source.id),
        message: message::source_imported(),
        details: vec![("source".to_owned(), source.name.to_string())],
        service: "catalog",
    };
    event::record_for(work, &source.account, draft)
}
