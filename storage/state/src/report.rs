//! Saved reports and their retained runs.

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::row::{self, StateError, rows};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    PAGE_ROWS_MAX, REPORT_DAYS_MAX, REPORT_NAME_BYTES_MAX, REPORT_RUNS_MAX, REPORT_TEXT_BYTES_MAX,
    REPORTS_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::report::{Answer, Change, Definition, Outcome, Report, Run};
use kedge_model::tokens::{AccountName, Caller};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Report => Reports, 1, "report", [];
    Run => ReportRuns, 1, "run of a report", [Run::blobs];
}

fn reports(account: &AccountName) -> Key {
    Key::new(Keyspace::Reports).text(&account.0)
}

fn runs_of(account: &AccountName) -> Key {
    Key::new(Keyspace::ReportRuns).text(&account.0)
}

/// Returns `None` if `id` is malformed.
fn run_key(account: &AccountName, id: &str) -> Option<Key> {
    let number = u64::from_str_radix(id, 16).ok().filter(|_| id.len() == 16)?;
    Some(runs_of(account).newest_first(number))
}

/// Returns an account's reports, sorted by name.
pub fn list(
    view: &dyn View,
    account: &AccountName,
) -> std::result::Result<Vec<Report>, StateError> {
    row::all(view, &reports(account))
}

pub fn get(
    view: &dyn View,
    account: &AccountName,
    name: &str,
) -> std::result::Result<Option<Report>, StateError> {
    row::get(view, reports(account).text(name))
}

/// Returns the runs of an account's reports, newest first.
pub fn runs(view: &dyn View, account: &AccountName) -> std::result::Result<Vec<Run>, StateError> {
    row::all(view, &runs_of(account))
}

pub fn run(
    view: &dyn View,
    account: &AccountName,
    id: &str,
) -> std::result::Result<Option<Run>, StateError> {
    run_key(account, id).map_or(Ok(None), |key| row::get(view, key))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { .. } => put(work, change),
        Change::Delete { account, name } => delete(work, account, name),
        Change::Begin { account, name, is_scheduled } => begin(work, account, name, *is_scheduled),
        Change::End { account, id, outcome } => end(work, account, id, outcome),
    }
}

fn put(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let Change::Put { account, name, definition, schedule, keep_days } = change else {
        return Ok(Answer::Done);
    };
    check(name, definition, schedule)?;
    if !(1..=REPORT_DAYS_MAX).contains(keep_days) {
        return reject(RejectionCode::Limit, message::report_retention_invalid(&REPORT_DAYS_MAX));
    }
    let is_new = get(&work.txn, account, name)?.is_none();
    if is_new && row::keys(&work.txn, &reports(account), REPORTS_MAX)?.len() >= REPORTS_MAX {
        return reject(RejectionCode::Limit, message::too_many_reports(&REPORTS_MAX));
    }
    let changed_by = match &work.entry.caller {
        Caller::User { user, .. } => user.clone(),
        Caller::Node(_) => String::new(),
    };
    let report = Report {
        account: account.clone(),
        name: name.clone(),
        definition: definition.clone(),
        schedule: schedule.clone(),
        keep_days: *keep_days,
        changed_at: work.at(),
        changed_by,
        begun_at: work.guarded_at()?,
    };
    row::put(&mut work.txn, reports(account).text(name), &report)?;
    Ok(Answer::Report(Box::new(report)))
}

fn check(name: &str, definition: &Definition, schedule: &str) -> Result<()> {
    if !(1..=REPORT_NAME_BYTES_MAX).contains(&name.trim().len()) {
        return reject(RejectionCode::Limit, message::report_name_length(&REPORT_NAME_BYTES_MAX));
    }
    let Definition { template, filters, columns } = definition;
    let filters = filters.iter().map(|(name, value)| name.len() + value.len());
    let columns = columns.iter().map(String::len);
    let bytes = template.len() + schedule.len() + filters.chain(columns).sum::<usize>();
    if bytes > REPORT_TEXT_BYTES_MAX {
        return reject(RejectionCode::Limit, message::report_too_large(&REPORT_TEXT_BYTES_MAX));
    }
    Ok(())
}

fn existing(work: &Work<'_, '_>, account: &AccountName, name: &str) -> Result<Report> {
    match get(&work.txn, account, name)? {
        Some(report) => Ok(report),
        None => reject(RejectionCode::ReportNotFound, message::report_not_found()),
    }
}

fn delete(work: &mut Work<'_, '_>, account: &AccountName, name: &str) -> Result<Answer> {
    existing(work, account, name)?;
    row::delete(&mut work.txn, reports(account).text(name))?;
    for run in runs(&work.txn, account)?.into_iter().filter(|run| run.report == name) {
        forget(work, &run)?;
    }
    Ok(Answer::Done)
}

fn forget(work: &mut Work<'_, '_>, run: &Run) -> Result<()> {
    match run_key(&run.account, &run.id) {
        Some(key) => Ok(row::delete(&mut work.txn, key)?),
        None => Ok(()),
    }
}

/// Starts a run. A report has one run at a time: an overlapping scheduled run is recorded as
/// skipped, and a manual run is rejected.
fn begin(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
    is_scheduled: bool,
) -> Result<Answer> {
    let mut report = existing(work, account, name)?;
    let all = runs(&work.txn, account)?;
    let last = all.iter().find(|run| run.report == name && run.outcome == Outcome::Running);
    let outcome = match last {
        None => Outcome::Running,
        Some(_) if !is_scheduled => {
            return reject(RejectionCode::ReportRunning, message::report_running());
        }
        Some(last) => {
            Outcome::Skipped(format!("the run that began at {} still goes on", last.begun_at))
        }
    };
    for old in all.iter().skip(REPORT_RUNS_MAX - 1).filter(|run| run.outcome != Outcome::Running) {
        forget(work, old)?;
    }
    let (now, number) = (work.at(), work.fresh());
    let run = Run {
        id: format!("{number:016x}"),
        account: account.clone(),
        report: name.to_owned(),
        is_scheduled,
        node: work.entry.proposer,
        begun_at: now,
        ended_at: (outcome != Outcome::Running).then_some(now),
        kept_until: now.plus_ms(i64::from(report.keep_days) * DAY_MS),
        outcome,
    };
    row::put(&mut work.txn, runs_of(account).newest_first(number), &run)?;
    if is_scheduled {
        report.begun_at = work.guarded_at()?;
        row::put(&mut work.txn, reports(account).text(name), &report)?;
    }
    if run.outcome != Outcome::Running {
        record_run_event(work, &run)?;
    }
    Ok(Answer::Run(Box::new(run)))
}

fn end(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    id: &str,
    outcome: &Outcome,
) -> Result<Answer> {
    let key = run_key(account, id);
    let known = run(&work.txn, account, id)?.filter(|run| run.outcome == Outcome::Running);
    let (Some(key), Some(mut run)) = (key, known) else {
        // The run has since been deleted or marked as interrupted.
        return reject(RejectionCode::ReportNotFound, message::report_run_not_active());
    };
    run.outcome = outcome.clone();
    run.ended_at = Some(work.at());
    row::put(&mut work.txn, key, &run)?;
    record_run_event(work, &run)?;
    Ok(Answer::Run(Box::new(run)))
}

/// Records an event for a finished run.
fn record_run_event(work: &mut Work<'_, '_>, run: &Run) -> Result<()> {
    let (kind, level, message) = match &run.outcome {
        Outcome::Running => return Ok(()),
        Outcome::Done { row_count, .. } => {
            ("user.report.completed", EventLevel::Info, message::report_completed(&row_count))
        }
        Outcome::Failed(why) => {
            ("user.report.failed", EventLevel::Error, message::report_failed(&why))
        }
        Outcome::Skipped(why) => {
            ("user.report.skipped", EventLevel::Error, message::report_skipped(&why))
        }
    };
    let details = vec![("run".to_owned(), run.id.clone())];
    let resource = ("report", run.report.as_str());
    let draft = Draft { kind, level, resource, message, details, service: "reports" };
    event::record_for(work, &run.account, draft)
}

/// Deletes the runs whose retention has expired.
pub(crate) fn prune(work: &mut Work<'_, '_>, account: &AccountName, now: Timestamp) -> Result<u64> {
    let mut count = 0;
    let all = row::page::<Run>(&work.txn, runs_of(account), None, PAGE_ROWS_MAX)?;
    for (_, run) in all.into_iter().filter(|(_, run)| run.kept_until <= now) {
        forget(work, &run)?;
        count += 1;
    }
    Ok(count)
}
