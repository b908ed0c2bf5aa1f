//! Saved reports.

use super::Filters;
use super::run::{ReportOutput, write};
use crate::Session;
use crate::exit::Failure;
use crate::output::Spec;
use crate::output::list::{Column, ListOutput, column, spare, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::reports::{
    DeleteReport, GetReportResult, KeepReport, ListReports, PutReport, Report, ReportRequest,
    ReportRun, SavedReportQuery,
};
use kedge_client::Request;

#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    /// Report name; an existing report with this name is replaced
    name: String,
    /// Template to base the report on
    #[arg(long, value_name = "NAME")]
    template: String,
    #[command(flatten)]
    filters: Filters,
    /// Words ('Every Monday at 08:00'), cron expression or interval (6h), in UTC (default: on
    /// demand only)
    #[arg(long, value_name = "SCHEDULE")]
    schedule: Option<String>,
    /// Number of days to keep results
    #[arg(long, value_name = "COUNT", default_value_t = 30)]
    keep_days: u32,
}

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Report name
    name: String,
    /// Words ('Every Monday at 08:00'), cron expression or interval (6h), in UTC; 'never'; or 'now'
    /// to run the report once and store the result
    when: String,
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Report name
    name: String,
    /// Run to download (default: the latest)
    #[arg(long, value_name = "ID", requires = "output")]
    run: Option<String>,
    /// Download a result as csv, json, ndjson, html or pdf; FORMAT=FILE writes to a file
    #[arg(short = 'o', long = "output", value_name = "FORMAT[=FILE]")]
    output: Option<Spec<super::run::ReportFormat>>,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Report name
    name: String,
}

async fn reports(session: &Session) -> Result<Vec<Report>, Failure> {
    Ok(session.client()?.call(ListReports {}).await?.reports)
}

async fn report(session: &Session, name: &str) -> Result<Report, Failure> {
    let found = reports(session).await?.into_iter().find(|report| report.name == name);
    found.ok_or_else(|| {
        Failure::not_found(format!("saved report '{name}' not found"))
            .hint("list saved reports with 'kedgectl report list'")
    })
}

pub(super) async fn list(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let reports = reports(session).await?;
    let columns: [Column<Report>; 7] = [
        column("NAME", |row| row.name.as_str().into()),
        column("TEMPLATE", |row| row.template.as_str().into()),
        column("SCHEDULE", |row| {
            row.schedule_text.as_deref().or(row.schedule.as_deref()).unwrap_or("never").into()
        }),
        column("NEXT", |row| text::time_or(row.next_at, "").into()),
        wraps("LAST RUN", |row| row.runs.first().map_or_else(|| "".into(), run_summary)),
        wide("FILTERS", |row| {
            let filters = row.filters.iter().map(|(name, value)| format!("{name}={value}"));
            filters.collect::<Vec<String>>().join(" ").into()
        }),
        wide("KEPT", |row| text::count(row.keep_days as usize, "day").into()),
    ];
    output.list(session.out, "ReportList", &reports, &columns)
}

pub(super) fn run_summary(run: &ReportRun) -> Cell {
    let when = text::age(run.started_at);
    match (run.row_count, &run.problem) {
        (Some(count), _) => {
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            format!("{}, {when}", text::count(count, "row")).into()
        }
        (None, Some(problem)) => {
            Cell::toned(format!("{} {when}: {problem}", run.state.as_str()), Tone::Bad)
        }
        (None, None) => format!("{}, {when}", run.state.as_str()).into(),
    }
}

pub(super) async fn show(session: &Session, args: ShowArgs) -> Result<(), Failure> {
    let found = report(session, &args.name).await?;
    let Some(output) = args.output else {
        let columns: [Column<ReportRun>; 5] = [
            column("RUN", |row| row.id.as_str().into()),
            column("STARTED", |row| row.started_at.to_string().into()),
            column("TRIGGER", |row| if row.scheduled { "schedule" } else { "manual" }.into()),
            wraps("RESULT", run_summary),
            spare("KEPT UNTIL", |row| row.kept_until.to_string().into()),
        ];
        let output = ListOutput::default();
        output.list(session.out, "ReportRunList", &found.runs, &columns)?;
        if found.runs.is_empty() {
            let name = text::shell(&args.name);
            let message =
                format!("no results yet; start a run with: kedgectl report schedule {name} now");
            session.ui.note(&message);
        }
        return Ok(());
    };
    let newest = found.runs.iter().find(|run| run.row_count.is_some()).map(|run| run.id.clone());
    let run = args.run.or(newest).ok_or_else(|| {
        let text = format!("'{}' has no result yet", args.name);
        let name = text::shell(&args.name);
        Failure::not_found(text)
            .hint(format!("start a run with: kedgectl report schedule {name} now"))
    })?;
    let query = SavedReportQuery { format: Some(output.format.0.to_owned()) };
    let request = Request::new(GetReportResult { name: args.name, id: run, query });
    write(session, request, &ReportOutput { output }).await
}

async fn put(session: &Session, body: ReportRequest) -> Result<(), Failure> {
    let saved = session.client()?.call(PutReport { body }).await?;
    let when = saved
        .next_at
        .map_or_else(|| "it runs on demand".to_owned(), |next| format!("it runs next at {next}"));
    session.ui.note(&format!("saved report '{}'; {when}", saved.name));
    Ok(())
}

pub(super) async fn save(session: &Session, args: SaveArgs) -> Result<(), Failure> {
    let (filters, columns) = args.filters.chosen();
    let SaveArgs { name, template, schedule, keep_days, .. } = args;
    let keep_days = Some(keep_days);
    let request = ReportRequest { name, template, filters, columns, schedule, keep_days };
    put(session, request).await
}

pub(super) async fn schedule(session: &Session, args: ScheduleArgs) -> Result<(), Failure> {
    let found = report(session, &args.name).await?;
    if args.when == "now" {
        let run = session.client()?.call(KeepReport { name: args.name.clone() }).await?;
        let name = text::shell(&args.name);
        let message =
            format!("run {} has started; see it with: kedgectl report get {name}", run.id);
        session.ui.note(&message);
        return Ok(());
    }
    let Report { name, template, filters, columns, keep_days, .. } = found;
    let (schedule, keep_days) = (Some(args.when).filter(|when| when != "never"), Some(keep_days));
    let request = ReportRequest { name, template, filters, columns, schedule, keep_days };
    put(session, request).await
}

pub(super) async fn delete(session: &Session, args: &DeleteArgs) -> Result<(), Failure> {
    session.client()?.send(DeleteReport { name: args.name.clone() }).await?;
    session.ui.note(&format!("deleted report '{}' and its results", args.name));
    Ok(())
}
