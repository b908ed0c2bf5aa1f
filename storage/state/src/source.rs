//! Source repositories and their verdict history.

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::image::family;
use crate::import;
use crate::row::{self, StateError, rows};
use kedge_model::event::EventLevel;
use kedge_model::history::{AssetHistory, backdate};
use kedge_model::import::Subject;
use kedge_model::limits::{
    EVALUATIONS_KEPT_MAX, SOURCE_BUILDS_MAX, SOURCE_TEXT_BYTES_MAX, SOURCES_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::source::{
    Answer, Build, Change, RecordedVerdict, Source, SourceImport, SourceName, VERDICT_EVENT,
};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Source => Sources, 1, "source", [Source::blobs];
    RecordedVerdict => SourceVerdicts, 1, "verdict of a source", [RecordedVerdict::blobs];
}

/// Name of the per-account counter of source repositories.
const COUNTER: &str = "sources";
/// Name of the per-account counter of recorded verdicts.
const VERDICT_COUNTER: &str = "source_verdicts";

fn all(account: &AccountName) -> Key {
    Key::new(Keyspace::Sources).text(&account.0)
}

fn at(account: &AccountName, id: &str) -> Key {
    all(account).text(id)
}

fn verdicts_of(account: &AccountName, id: &str) -> Key {
    Key::new(Keyspace::SourceVerdicts).text(&account.0).text(id)
}

/// Returns up to `limit` verdicts of a source, newest first.
pub fn verdicts(
    view: &dyn View,
    account: &AccountName,
    id: &str,
    limit: usize,
) -> std::result::Result<Vec<RecordedVerdict>, StateError> {
    let page = row::page(view, verdicts_of(account, id), None, limit)?;
    Ok(page.into_iter().map(|(_, verdict)| verdict).collect())
}

/// Returns a number that increases with each verdict that is recorded in the account.
pub fn verdict_revision(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<u64, StateError> {
    row::counter(view, row::at::counter(VERDICT_COUNTER, account))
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
        Change::Replace { upload, checked } => {
            let known = get(&work.txn, &upload.account, &upload.name.id())?;
            let stored = known.map(|source| source.result.sbom_content);

            let is_expected = stored.is_none()
                || stored == *checked
                || stored == Some(upload.result.sbom_content);
            if is_expected { put(work, upload) } else { Ok(Answer::Done) }
        }
        Change::Delete { account, id } => {
            let Some(source) = get(&work.txn, account, id)? else {
                return reject(RejectionCode::SourceNotFound, message::source_not_found());
            };
            family::replace(work, account, Some(&source.result), None)?;
            row::delete(&mut work.txn, at(account, id))?;
            crate::verdict::forget_asset(work, &source)?;
            for key in row::keys(&work.txn, &verdicts_of(account, id), usize::MAX)? {
                work.txn.delete(key).map_err(StateError::from)?;
            }
            count(work, account, |count| count.saturating_sub(1))?;
            Ok(Answer::Done)
        }
        Change::RecordVerdict { account, id, verdict } => {
            if let Some(source) = evaluated(&work.txn, account, id, verdict)? {
                record_verdict(work, &source, verdict)?;
            }
            Ok(Answer::Done)
        }
    }
}

/// Returns the source of a verdict, unless it was deleted or replaced during the evaluation.
pub(crate) fn evaluated(
    view: &dyn View,
    account: &AccountName,
    id: &str,
    verdict: &RecordedVerdict,
) -> std::result::Result<Option<Source>, StateError> {
    Ok(get(view, account, id)?.filter(|it| it.result.sbom_content == verdict.sbom_content))
}

pub(crate) fn raise_verdict_revision(work: &mut Work<'_, '_>, account: &AccountName) -> Result<()> {
    let revision = verdict_revision(&work.txn, account)? + 1;
    Ok(row::set_counter(&mut work.txn, row::at::counter(VERDICT_COUNTER, account), revision)?)
}

pub(crate) fn record_verdict(
    work: &mut Work<'_, '_>,
    source: &Source,
    new: &RecordedVerdict,
) -> Result<()> {
    let Source { account, id, .. } = source;
    let before = verdicts(&work.txn, account, id, 1)?.pop();
    if before.as_ref().is_some_and(|before| before.outcome == new.outcome) {
        return Ok(());
    }
    let (prefix, number) = (verdicts_of(account, id), work.fresh());
    row::put(&mut work.txn, prefix.clone().newest_first(number), new)?;
    // The first verdict stays, because the source was released with it.
    let keys = row::keys(&work.txn, &prefix, usize::MAX)?;
    if keys.len() > EVALUATIONS_KEPT_MAX {
        work.txn.delete(keys[keys.len() - 2].clone()).map_err(StateError::from)?;
    }
    raise_verdict_revision(work, account)?;
    let current = new.outcome.action.status();
    let last = before.map(|before| before.outcome.action.status());
    let Some(last) = last.filter(|last| *last != current) else { return Ok(()) };
    let details = [
        ("current", current),
        ("last", last),
        ("policy_id", &new.outcome.policy),
        ("source_id", id),
        ("blocked_by", &new.outcome.stops.join(", ")),
    ];
    let details = details.into_iter().filter(|(_, value)| !value.is_empty());
    let draft = Draft {
        kind: VERDICT_EVENT,
        level: EventLevel::Info,
        resource: ("source", &source.name.to_string()),
        message: message::evaluation_changed(),
        details: details.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        service: "policy_engine",
    };
    event::record_for(work, account, draft)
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
    family::replace(work, account, known.as_ref().map(|it| &it.result), Some(result))?;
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

pub(crate) fn backdate_source(
    work: &mut Work<'_, '_>,
    id: &str,
    history: &AssetHistory,
) -> Result<()> {
    let Some(mut source) = get(&work.txn, &history.account, id)? else {
        return reject(RejectionCode::SourceNotFound, message::source_not_found());
    };

    backdate(&mut source.created_at, history.added_at);
    backdate(&mut source.last_updated, history.analyzed_at);
    Ok(row::put(&mut work.txn, at(&history.account, id), &source)?)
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
