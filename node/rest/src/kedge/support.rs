//! Care of the nodes: doctor, support bundles, log levels.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use axum::http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use kedge_api::kedge::support as api;
use kedge_api::kedge::support::{
    GetDiagnosis, GetLogFilters, GetSupportBundle, Operations, SetLogFilter,
};
use kedge_app::App;
use kedge_app::diagnosis::{Finding, Level};
use kedge_app::identity::Identity;
use kedge_app::logging::{LogChange, LogFilter};
use kedge_app::support::{Answered, Subject};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_diagnosis)
        .add(get_support_bundle)
        .add(get_log_filters)
        .add(set_log_filter)
}

fn finding(finding: Finding) -> api::Finding {
    let level = match finding.level {
        Level::Fail => api::FindingLevel::Fail,
        Level::Warn => api::FindingLevel::Warn,
        Level::Ok => api::FindingLevel::Ok,
    };
    let Finding { check, message, advice, .. } = finding;
    api::Finding { level, check: check.to_owned(), message, advice }
}

async fn get_diagnosis(
    app: &App,
    caller: &Identity,
    _: GetDiagnosis,
) -> Result<api::Diagnosis, Failure> {
    let findings = app.diagnosis(caller).await?;
    Ok(api::Diagnosis { findings: findings.into_iter().map(finding).collect() })
}

async fn get_support_bundle(
    app: &App,
    caller: &Identity,
    GetSupportBundle { query }: GetSupportBundle,
) -> Result<Response, Failure> {
    let api::SupportBundleQuery { scan, job } = query;
    let subject = Subject::read(scan.as_deref(), job.as_deref())?;
    let bundle = app.support_bundle(caller, subject).await?;
    let headers = [
        (CONTENT_TYPE, "application/zip"),
        (CONTENT_DISPOSITION, "attachment; filename=\"kedge-support.zip\""),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, bundle).into_response())
}

fn filters(answers: Vec<Answered<LogFilter>>) -> api::LogFilterList {
    let of_node = |answer: Answered<LogFilter>| {
        let (filter, error) = match answer.result {
            Ok(log) => (Some(log.filter), None),
            Err(error) => (None, Some(error)),
        };
        api::NodeLogFilter { node: answer.node.to_string(), name: answer.name, filter, error }
    };
    api::LogFilterList { nodes: answers.into_iter().map(of_node).collect() }
}

async fn get_log_filters(
    app: &App,
    caller: &Identity,
    _: GetLogFilters,
) -> Result<api::LogFilterList, Failure> {
    Ok(filters(app.log_filters(caller).await?))
}

async fn set_log_filter(
    app: &App,
    caller: &Identity,
    SetLogFilter { body }: SetLogFilter,
) -> Result<api::LogFilterList, Failure> {
    let api::LogFilterRequest { filter, minutes, node } = body;
    let change = LogChange { filter, minutes: minutes.unwrap_or_default() };
    Ok(filters(app.set_log_filter(caller, node.as_deref(), change).await?))
}
