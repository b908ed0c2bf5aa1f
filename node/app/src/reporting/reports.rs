//! Reports about all images of an account: run at once, or saved, scheduled and kept.

pub(crate) mod anchore;
pub(crate) mod kedge;
mod schedule;

pub(crate) use kedge_actors::reports::{Cell, Format, Head, TEMPLATES, Template};
pub(crate) use schedule::{Runs, start};

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::runtime::inventory::running;
use kedge_actors::reports::{self, ReportPart, ReportRequest, Table, Writer};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, Response, entities};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::report::{Answer, Change, Definition, Outcome, Report, Run};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{account, report as state};
use std::sync::Arc;

/// Bytes that are written before they are sent.
const PIECE_BYTES: usize = 64 << 10;

/// Rows on a page of a result, which the contract has.
const RESULT_PAGE: u64 = 1_000;

/// A report to be saved.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NewReport {
    /// Its name; one of that name is replaced.
    pub name: String,
    /// What is in it.
    pub definition: Definition,
    /// When it runs: a cron pattern in UTC or `6h`; empty for when somebody asks.
    pub schedule: String,
    /// How long its results are kept.
    pub keep_days: u32,
}

/// A saved report as it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Saved {
    /// The report.
    pub report: Report,
    /// When it runs next.
    pub next_at: Option<Timestamp>,
    /// Its runs, the last one first.
    pub runs: Vec<Run>,
}

/// A report on its way.
pub(crate) struct Download {
    /// What its file is called.
    pub file_name: String,
    /// Its format.
    pub format: Format,
    table: Table,
    writer: Option<Writer>,
    first: Option<ReportPart>,
}

/// A page of a result.
#[derive(Debug)]
pub(crate) struct ResultPage {
    /// The run.
    pub run: Run,
    /// What its columns are called.
    pub head: Head,
    /// The rows.
    pub rows: Vec<Vec<Cell>>,
    /// Whether more follow.
    pub is_more: bool,
}

impl Download {
    /// What fails before the first rows is answered as a refusal.
    async fn begin(mut table: Table, format: Format) -> Result<Self, AppError> {
        let first = Some(table.next().await?);
        let letters =
            table.head.title.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' });
        let name: String = letters.collect::<String>().to_ascii_lowercase();
        let file_name = format!("{name}.{}", format.as_str());
        let writer = Some(Writer::new(format, &table.head));
        Ok(Self { file_name, format, table, writer, first })
    }

    /// The next bytes; `None` after the last.
    ///
    /// # Errors
    /// When the report broke off: what came before is not all.
    pub(crate) async fn next(&mut self) -> Option<Result<Vec<u8>, AppError>> {
        let mut writer = self.writer.take()?;
        loop {
            let next = match self.first.take() {
                Some(next) => Ok(next),
                None => self.table.next().await,
            };
            match next {
                Ok(ReportPart::Rows(rows)) => rows.iter().for_each(|row| writer.row(row)),
                Ok(ReportPart::End(notes)) => return Some(Ok(writer.end(&notes))),
                Err(fault) => return Some(Err(fault.into())),
            }
            if writer.waiting() >= PIECE_BYTES {
                let bytes = writer.take();
                self.writer = Some(writer);
                return Some(Ok(bytes));
            }
        }
    }
}

fn not_found() -> AppError {
    Rejection::new(RejectionCode::ReportNotFound, "report not found").into()
}

/// Begins a report.
///
/// # Errors
/// 400 for what cannot be chosen, 403, 503 when too many reports are being made.
pub(crate) async fn run_report(
    cx: &Context,
    caller: &Identity,
    definition: Definition,
    (format, limit): (Format, Option<u64>),
) -> Result<Download, AppError> {
    cx.allow(caller, Permission::ViewReports)?;
    let may_see = cx.allow(caller, Permission::ListRuntimeInventories).is_ok();
    let table = open_report(cx, &caller.account, definition, may_see, limit).await?;
    Download::begin(table, format).await
}

async fn open_report(
    cx: &Context,
    account: &AccountName,
    definition: Definition,
    may_see_running: bool,
    limit: Option<u64>,
) -> Result<Table, AppError> {
    let (containers, not_added) = match may_see_running {
        true => {
            let (counts, not_added) = running::running_counts_of(cx, account).await?;
            (Some(Arc::new(counts)), not_added)
        }
        false => (None, Vec::new()),
    };
    let wanted =
        ReportRequest { account: account.clone(), definition, containers, not_added, limit };
    Ok(cx.system().reports().open(wanted).await?)
}

/// Runs a saved report now; nothing is kept.
///
/// # Errors
/// See [`Context::run_report`]; 404.
pub(crate) async fn run_saved_report(
    cx: &Context,
    caller: &Identity,
    name: &str,
    how: (Format, Option<u64>),
) -> Result<Download, AppError> {
    cx.allow(caller, Permission::ViewReports)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, name))?;
    let report = found.ok_or_else(not_found)?;
    run_report(cx, caller, report.definition, how).await
}

/// The saved reports of the account, by name.
///
/// # Errors
/// 403.
pub(crate) async fn list_reports(cx: &Context, caller: &Identity) -> Result<Vec<Saved>, AppError> {
    cx.allow(caller, Permission::ViewReports)?;
    let account = caller.account.clone();
    let (reports, runs) = cx
        .read_blocking(move |handle| {
            handle.read(|view| {
                Ok::<_, kedge_state::row::StateError>((
                    state::list(view, &account)?,
                    state::runs(view, &account)?,
                ))
            })
        })
        .await?;
    let saved = reports.into_iter().map(|report| Saved {
        next_at: reports::next_run(&report),
        runs: runs.iter().filter(|run| run.report == report.name).cloned().collect(),
        report,
    });
    Ok(saved.collect())
}

/// Saves a report, or replaces the one of its name.
///
/// # Errors
/// 400 for what cannot be chosen, for a malformed schedule and over a limit, 403.
pub(crate) async fn put_report(
    cx: &Context,
    caller: &Identity,
    new: NewReport,
) -> Result<Saved, AppError> {
    cx.allow(caller, Permission::UpdateReports)?;
    let NewReport { name, definition, schedule, keep_days } = new;
    reports::check(&definition)?;
    if reports::has_runtime_data(&definition) {
        cx.allow(caller, Permission::ListRuntimeInventories)?;
    }
    let schedule = reports::schedule(&schedule)?.map_or_else(String::new, |it| it.to_string());
    if name.contains(['/', '\\']) || name.chars().any(char::is_control) {
        return Err(AppError::invalid("name must not contain slashes or control characters"));
    }
    let (account, name) = (caller.account.clone(), name.trim().to_owned());
    if Template::named(&name).is_some() {
        return Err(AppError::invalid("name is reserved for a report template"));
    }
    let put = Change::Put { account, name, definition, schedule, keep_days };
    match change_report(cx, caller.caller(), put).await? {
        Answer::Report(report) => {
            let next_at = reports::next_run(&report);
            Ok(Saved { report: *report, next_at, runs: Vec::new() })
        }
        Answer::Run(_) | Answer::Done => Err(AppError::unexpected("a report")),
    }
}

/// Deletes a saved report with its results.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_report(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::UpdateReports)?;
    let (account, name) = (caller.account.clone(), name.to_owned());
    let delete = Change::Delete { account, name };
    change_report(cx, caller.caller(), delete).await.map(drop)
}

/// Starts a saved report whose result is kept; it goes on when this returns.
///
/// # Errors
/// 403, 404, 409 when it runs already.
pub(crate) async fn keep_report(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Run, AppError> {
    cx.allow(caller, Permission::UpdateReports)?;
    let (account, name) = (caller.account.clone(), name.to_owned());
    let begin = Change::Begin { account, name, is_scheduled: false };
    schedule::begin_run(cx, caller.caller(), begin).await
}

/// Opens a result that was kept.
///
/// # Errors
/// 403, 404 when there is none, 409 while it is being made.
pub(crate) async fn report_result(
    cx: &Context,
    caller: &Identity,
    name: &str,
    id: &str,
    format: Format,
) -> Result<Download, AppError> {
    cx.allow(caller, Permission::ViewReports)?;
    let run = cx.handle().read(|view| state::run(view, &caller.account, id))?;
    let run = run.filter(|run| run.report == name);
    let (_, table) = open_result(cx, caller, run).await?;
    Download::begin(table, format).await
}

async fn open_result(
    cx: &Context,
    caller: &Identity,
    run: Option<Run>,
) -> Result<(Run, Table), AppError> {
    let run = run.ok_or_else(not_found)?;
    let document = match &run.outcome {
        Outcome::Done { document, .. } => *document,
        Outcome::Running => {
            let text = "the report is still running; try again shortly";
            return Err(Rejection::new(RejectionCode::ReportRunning, text).into());
        }
        Outcome::Failed(why) | Outcome::Skipped(why) => {
            let text = format!("this run has no result: {why}");
            return Err(AppError::not_found("report_not_found", text));
        }
    };
    let table = cx.system().reports().open_stored(document).await?;
    if reports::result_has_runtime_data(&table.head) {
        cx.allow(caller, Permission::ListRuntimeInventories)?;
    }
    Ok((run, table))
}

/// A page of a result, from 1. With `is_global` of any account, for administrators.
///
/// # Errors
/// 400 for page 0, 403, 404.
pub(crate) async fn report_page(
    cx: &Context,
    caller: &Identity,
    id: &str,
    is_global: bool,
    page: u64,
) -> Result<ResultPage, AppError> {
    let accounts = match is_global {
        false => {
            cx.allow(caller, Permission::ViewReports)?;
            vec![caller.account.clone()]
        }
        true => {
            cx.authorize(caller, &Need::System(Permission::ViewReports))?;
            let all = cx.handle().read(account::list)?;
            all.into_iter().map(|account| account.name).collect()
        }
    };
    let before = page.checked_sub(1).ok_or_else(|| AppError::invalid("page must be at least 1"))?;
    let mut skip = before.saturating_mul(RESULT_PAGE);
    let find = |account| cx.handle().read(|view| state::run(view, account, id)).transpose();
    let run = accounts.iter().find_map(find).transpose()?;
    let (run, mut table) = open_result(cx, caller, run).await?;
    let (mut rows, mut is_more) = (Vec::new(), false);
    while let ReportPart::Rows(next) = table.next().await? {
        for row in next {
            if skip > 0 {
                skip -= 1;
            } else if rows.len() as u64 == RESULT_PAGE {
                is_more = true;
            } else {
                rows.push(row);
            }
        }
        if is_more {
            break;
        }
    }
    Ok(ResultPage { run, head: table.head, rows, is_more })
}

async fn change_report(cx: &Context, caller: Caller, change: Change) -> Result<Answer, AppError> {
    let command = Command::Entity(Box::new(entities::Change::Report(change)));
    if let Response::Entity(answer) = cx.propose(caller, command).await?
        && let entities::Answer::Report(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a report"))
}
