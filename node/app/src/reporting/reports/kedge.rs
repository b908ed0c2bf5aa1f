//! kedge API handlers for report templates, on-demand reports and saved reports.

use super::download::{self, Window};
use super::{not_found, open_report, open_result, schedule, view};
use crate::Context;
use crate::access::team_limits::intersect;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use crate::reporting::weekly;
use kedge_actors::reports::{self, Format, Source, TEMPLATES, Template};
use kedge_api::kedge::reports as api;
use kedge_api::kedge::reports::{
    DeleteReport, GetReportResult, KeepReport, ListReportTemplates, ListReports, Operations,
    PutReport, RunReport, RunReportQuery, RunSavedReport,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::report::{Answer, Change, Definition, Outcome, Report, Run};
use kedge_model::triage;
use kedge_state::report as state;
use kedge_state::row::StateError;
use kedge_state::version;

/// The default retention of stored results.
const DEFAULT_KEEP_DAYS: u32 = 30;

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

fn parse_format(name: Option<String>) -> Result<Format, AppError> {
    let Some(name) = name else { return Ok(Format::default()) };
    Format::named(&name).ok_or_else(|| {
        let known = Format::ALL.map(Format::as_str).join(", ");
        AppError::Malformed(format!("format must be one of {known}"))
    })
}

/// Generates a report and streams it without storing the result.
async fn stream_report(
    cx: &Context,
    caller: &Identity,
    definition: Definition,
    format: Format,
    window: Window,
) -> Result<Response, AppError> {
    // The permission in the account covers all assets, also without that to list images.
    let teams = cx.team_limit(caller, Permission::ViewReports)?;
    let team_route = caller.team_route.filter(|_| teams.is_some());
    let caller = &Identity { team_route, ..caller.clone() };
    if reports::check(&definition)?.source == Source::View {
        cx.team_limit(caller, Permission::ListImages)?;
    }

    let mut reader = Reader::of_caller(cx, caller).await?;
    reader.assets.visible_teams = intersect(reader.assets.visible_teams.take(), teams);

    let include_runtime_data = reader.sees_workloads(cx);
    let limit = window.rows_needed();
    let table = open_report(cx, reader, definition, include_runtime_data, limit).await?;
    download::stream(table, format, window).await
}

fn template_to_api(template: &Template) -> api::ReportTemplate {
    let to_strings = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
    let preset = template.preset.iter();
    api::ReportTemplate {
        name: template.name.to_owned(),
        title: template.title.to_owned(),
        description: template.about.to_owned(),
        columns: to_strings(template.columns),
        all_columns: to_strings(&template.all_columns()),
        filters: to_strings(template.filters()),
        preset: preset.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
    }
}

async fn list_report_templates(
    _: &Context,
    _: &Identity,
    _: ListReportTemplates,
) -> Result<api::ReportTemplateList, AppError> {
    let templates = TEMPLATES.iter().map(template_to_api).collect();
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
        offset,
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
        team,
        view,
        group,
    } = query;
    let format = parse_format(format_name)?;
    let flag = |value: Option<bool>| value.map(|value| value.to_string());
    let filters = [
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
        ("team", team),
        ("view", view),
        ("group", group),
    ];
    // HTML forms also submit empty fields.
    let filters = filters.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let filters = filters.filter(|(_, value)| !value.is_empty()).collect();
    let definition = Definition { template, filters, columns };
    stream_report(cx, caller, definition, format, Window { offset, limit }).await
}

pub(crate) fn run_to_api(run: Run) -> api::ReportRun {
    let (state, problem, row_count) = match run.outcome {
        Outcome::Running => (api::RunState::Running, None, None),
        Outcome::Done { row_count, .. } => (api::RunState::Done, None, Some(row_count)),
        Outcome::Failed(reason) => (api::RunState::Failed, Some(reason), None),
        Outcome::Skipped(reason) => (api::RunState::Skipped, Some(reason), None),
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

fn report_to_api(report: Report, runs: Vec<Run>) -> api::Report {
    let next_at = reports::next_run(&report);
    let Report { name, definition, schedule, keep_days, changed_at, changed_by, .. } = report;
    api::Report {
        name,
        template: definition.template,
        filters: definition.filters.into_iter().collect(),
        columns: definition.columns,
        schedule_text: (!schedule.is_empty()).then(|| reports::schedule_in_words(&schedule)),
        schedule: Some(schedule).filter(|schedule| !schedule.is_empty()),
        next_at,
        keep_days,
        changed_at,
        changed_by,
        runs: runs.into_iter().map(run_to_api).collect(),
    }
}

async fn list_reports(
    cx: &Context,
    caller: &Identity,
    _: ListReports,
) -> Result<api::ReportList, AppError> {
    // Saved reports and their results cover all teams.
    if cx.team_limit(caller, Permission::ViewReports)?.is_some() {
        return Ok(api::ReportList { reports: Vec::new() });
    }

    let account = caller.account.clone();
    let (reports, runs) = cx
        .read_blocking(move |handle| {
            handle.read(|view| {
                Ok::<_, StateError>((state::list(view, &account)?, state::runs(view, &account)?))
            })
        })
        .await?;
    let reports = reports.into_iter().filter(|report| report.name != weekly::email::NAME);
    let reports = reports.map(|report| {
        let runs = runs.iter().filter(|run| run.report == report.name).cloned().collect();
        report_to_api(report, runs)
    });
    Ok(api::ReportList { reports: reports.collect() })
}

/// Rejects the filters that older nodes do not know, because any node may run a saved report.
fn check_cluster_version(definition: &Definition, level: u32) -> Result<(), AppError> {
    let mut names = definition.filters.iter().map(|(name, _)| name.as_str());
    let newer = names.find(|name| ["view", "team"].contains(name));
    let Some(name) = newer.filter(|_| level < triage::LEVEL) else { return Ok(()) };
    let text = format!(
        "a saved report with the filter '{name}' requires cluster version {}, but the cluster has \
         version {level}; finalize the upgrade first",
        triage::LEVEL
    );
    Err(Rejection::new(RejectionCode::ClusterVersion, text).into())
}

async fn put_report(
    cx: &Context,
    caller: &Identity,
    PutReport { body }: PutReport,
) -> Result<api::Report, AppError> {
    let api::ReportRequest { name, template, filters, columns, schedule, keep_days } = body;
    let filters = filters.into_iter().filter(|(_, value)| !value.is_empty()).collect();
    let definition = Definition { template, filters, columns };
    reports::check(&definition)?;
    check_cluster_version(&definition, cx.handle().read(version::level)?)?;
    let reader = Reader::of_caller(cx, caller).await?;
    if let Some(view) = view::resolve(cx, &reader, &definition).await? {
        view::allow_result(cx, caller, &view.filter)?;
    }
    if reports::has_runtime_data(&definition) {
        cx.allow(caller, Permission::ListRuntimeInventories)?;
    }
    let schedule = reports::schedule(&schedule.unwrap_or_default())?;
    let schedule = schedule.map_or_else(String::new, |schedule| schedule.to_string());
    if name.contains(['/', '\\']) || name.chars().any(char::is_control) {
        return Err(AppError::invalid("name must not contain slashes or control characters"));
    }
    let (account, name) = (caller.account.clone(), name.trim().to_owned());

    // Saved reports may have had this name before the template existed.
    if Template::named(&name).is_some() && name != "licenses" {
        return Err(AppError::invalid("name is reserved for a report template"));
    }
    let keep_days = keep_days.unwrap_or(DEFAULT_KEEP_DAYS);
    let change = Change::Put { account, name, definition, schedule, keep_days };
    match cx.change(caller.caller(), change).await? {
        Answer::Report(report) => Ok(report_to_api(*report, Vec::new())),
        Answer::Run(_) | Answer::Done => Err(AppError::unexpected("a report")),
    }
}

async fn delete_report(
    cx: &Context,
    caller: &Identity,
    DeleteReport { name }: DeleteReport,
) -> Result<(), AppError> {
    cx.change(caller.caller(), Change::Delete { account: caller.account.clone(), name }).await?;
    Ok(())
}

async fn run_saved_report(
    cx: &Context,
    caller: &Identity,
    RunSavedReport { name, query }: RunSavedReport,
) -> Result<Response, AppError> {
    let api::SavedReportQuery { format: format_name } = query;
    let format = parse_format(format_name)?;
    let report = cx.handle().read(|view| state::get(view, &caller.account, &name))?;
    let report = report.ok_or_else(not_found)?;
    stream_report(cx, caller, report.definition, format, Window::default()).await
}

async fn keep_report(
    cx: &Context,
    caller: &Identity,
    KeepReport { name }: KeepReport,
) -> Result<api::ReportRun, AppError> {
    let begin = Change::Begin { account: caller.account.clone(), name, is_scheduled: false };
    schedule::begin_run(cx, caller.caller(), begin).await.map(run_to_api)
}

async fn get_report_result(
    cx: &Context,
    caller: &Identity,
    GetReportResult { name, id, query }: GetReportResult,
) -> Result<Response, AppError> {
    let api::SavedReportQuery { format: format_name } = query;
    let format = parse_format(format_name)?;
    let run = cx.handle().read(|view| state::run(view, &caller.account, &id))?;
    let run = run.filter(|run| run.report == name).ok_or_else(not_found)?;
    let table = open_result(cx, caller, &run).await?;
    download::stream(table, format, Window::default()).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_filters_need_a_newer_cluster_version() {
        for (name, is_known) in [("view", false), ("team", false), ("severity", true)] {
            let filters = vec![(name.to_owned(), "low".to_owned())];
            let definition = Definition { filters, ..Definition::default() };
            assert_eq!(check_cluster_version(&definition, 11).is_ok(), is_known, "{name}");
            assert!(check_cluster_version(&definition, 12).is_ok(), "{name}");
        }
    }
}
