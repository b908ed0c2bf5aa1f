//! Reports about all images of an account.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use crate::reporting::reports;
use crate::reporting::reports::{Download, Format, NewReport, Saved, TEMPLATES, Template};
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, X_CONTENT_TYPE_OPTIONS};
use kedge_api::kedge::reports as api;
use kedge_api::kedge::reports::{
    DeleteReport, GetReportResult, KeepReport, ListReportTemplates, ListReports, Operations,
    PutReport, RunReport, RunReportQuery, RunSavedReport,
};
use kedge_model::report::{Definition, Outcome, Report, Run};

/// How long results are kept when the request does not say.
const KEEP_DAYS: u32 = 30;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_report_templates)
        .add(run_report)
        .add(list_reports)
        .add(put_report)
        .add(delete_report)
        .add(run_saved_report)
        .add(keep_report)
        .add(get_report_result)
}

fn format(name: Option<String>) -> Result<Format, AppError> {
    let Some(name) = name else { return Ok(Format::default()) };
    Format::named(&name).ok_or_else(|| {
        let known = Format::ALL.map(Format::as_str).join(", ");
        AppError::Malformed(format!("format must be one of {known}"))
    })
}

/// Sends a report as it is made. An error in the middle breaks the connection off, so that nobody takes a part
/// for the whole.
fn send(download: Download) -> Response {
    let (media, name) = (download.format.media_type(), download.file_name.clone());
    let pieces = futures::stream::unfold(Some(download), |download| async move {
        let mut download = download?;
        match download.next().await? {
            Ok(piece) => Some((Ok(bytes::Bytes::from(piece)), Some(download))),
            Err(error) => Some((Err(std::io::Error::other(error)), None)),
        }
    });
    Response::stream(media, pieces)
        .with_header(CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\""))
        .with_header(CACHE_CONTROL, "no-store")
        .with_header(X_CONTENT_TYPE_OPTIONS, "nosniff")
}

fn template(template: &Template) -> api::ReportTemplate {
    let texts = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
    let preset = template.preset.iter();
    api::ReportTemplate {
        name: template.name.to_owned(),
        title: template.title.to_owned(),
        description: template.about.to_owned(),
        columns: texts(template.columns),
        all_columns: texts(&template.all_columns()),
        filters: texts(template.filters()),
        preset: preset.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
    }
}

async fn list_report_templates(
    _: &Context,
    _: &Identity,
    _: ListReportTemplates,
) -> Result<api::ReportTemplateList, AppError> {
    let templates = TEMPLATES.iter().map(template).collect();
    let formats = Format::ALL.map(|format| format.as_str().to_owned()).to_vec();
    Ok(api::ReportTemplateList { templates, formats })
}

async fn run_report(
    cx: &Context,
    caller: &Identity,
    RunReport { template, query }: RunReport,
) -> Result<Response, AppError> {
    let RunReportQuery {
        format: format_name,
        columns,
        limit,
        registry,
        repository,
        text,
        distribution,
        verdict,
        running,
        vulnerability,
        severity,
        package,
        licence,
        exploited,
        fixable,
        days,
    } = query;
    let format = format(format_name)?;
    let flag = |value: Option<bool>| value.map(|value| value.to_string());
    let all = [
        ("registry", registry),
        ("repository", repository),
        ("text", text),
        ("distribution", distribution),
        ("verdict", verdict),
        ("running", flag(running)),
        ("vulnerability", vulnerability),
        ("severity", severity),
        ("package", package),
        ("licence", licence),
        ("exploited", flag(exploited)),
        ("fixable", flag(fixable)),
        ("days", days.map(|days| days.to_string())),
    ];
    // Forms send what was left empty, too.
    let chosen = all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let filters = chosen.filter(|(_, value)| !value.is_empty()).collect();
    let definition = Definition { template, filters, columns };
    Ok(send(reports::run_report(cx, caller, definition, (format, limit)).await?))
}

fn run(run: Run) -> api::ReportRun {
    let (state, problem, row_count) = match run.outcome {
        Outcome::Running => (api::RunState::Running, None, None),
        Outcome::Done { row_count, .. } => (api::RunState::Done, None, Some(row_count)),
        Outcome::Failed(why) => (api::RunState::Failed, Some(why), None),
        Outcome::Skipped(why) => (api::RunState::Skipped, Some(why), None),
    };
    api::ReportRun {
        id: run.id,
        state,
        problem,
        scheduled: run.is_scheduled,
        started_at: run.begun_at,
        ended_at: run.ended_at,
        row_count,
        kept_until: run.kept_until,
    }
}

fn saved(saved: Saved) -> api::Report {
    let Saved { report, next_at, runs } = saved;
    let Report { name, definition, schedule, keep_days, changed_at, changed_by, .. } = report;
    api::Report {
        name,
        template: definition.template,
        filters: definition.filters.into_iter().collect(),
        columns: definition.columns,
        schedule: Some(schedule).filter(|schedule| !schedule.is_empty()),
        next_at,
        keep_days,
        changed_at,
        changed_by,
        runs: runs.into_iter().map(run).collect(),
    }
}

async fn list_reports(
    cx: &Context,
    caller: &Identity,
    _: ListReports,
) -> Result<api::ReportList, AppError> {
    let reports = reports::list_reports(cx, caller).await?;
    Ok(api::ReportList { reports: reports.into_iter().map(saved).collect() })
}

async fn put_report(
    cx: &Context,
    caller: &Identity,
    PutReport { body }: PutReport,
) -> Result<api::Report, AppError> {
    let api::ReportRequest { name, template, filters, columns, schedule, keep_days } = body;
    let filters = filters.into_iter().filter(|(_, value)| !value.is_empty()).collect();
    let definition = Definition { template, filters, columns };
    let new = NewReport {
        name,
        definition,
        schedule: schedule.unwrap_or_default(),
        keep_days: keep_days.unwrap_or(KEEP_DAYS),
    };
    Ok(saved(reports::put_report(cx, caller, new).await?))
}

async fn delete_report(
    cx: &Context,
    caller: &Identity,
    DeleteReport { name }: DeleteReport,
) -> Result<(), AppError> {
    reports::delete_report(cx, caller, &name).await?;
    Ok(())
}

async fn run_saved_report(
    cx: &Context,
    caller: &Identity,
    RunSavedReport { name, query }: RunSavedReport,
) -> Result<Response, AppError> {
    let api::SavedReportQuery { format: format_name } = query;
    let how = (format(format_name)?, None);
    Ok(send(reports::run_saved_report(cx, caller, &name, how).await?))
}

async fn keep_report(
    cx: &Context,
    caller: &Identity,
    KeepReport { name }: KeepReport,
) -> Result<api::ReportRun, AppError> {
    Ok(run(reports::keep_report(cx, caller, &name).await?))
}

async fn get_report_result(
    cx: &Context,
    caller: &Identity,
    GetReportResult { name, id, query }: GetReportResult,
) -> Result<Response, AppError> {
    let api::SavedReportQuery { format: format_name } = query;
    let format = format(format_name)?;
    Ok(send(reports::report_result(cx, caller, &name, &id, format).await?))
}
