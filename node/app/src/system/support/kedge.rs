//! Care of the nodes: doctor, support bundles, log levels.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use crate::system::diagnosis;
use crate::system::diagnosis::{Finding, Level};
use crate::system::logging;
use crate::system::logging::{LogChange, LogFilter};
use crate::system::support;
use crate::system::support::{Answered, Subject};
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION};
use kedge_api::kedge::support as api;
use kedge_api::kedge::support::{
    GetDiagnosis, GetLogFilters, GetSupportBundle, Operations, SetLogFilter,
};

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
    cx: &Context,
    caller: &Identity,
    _: GetDiagnosis,
) -> Result<api::Diagnosis, AppError> {
    let findings = diagnosis::diagnosis(cx, caller).await?;
    Ok(api::Diagnosis { findings: findings.into_iter().map(finding).collect() })
}

async fn get_support_bundle(
    cx: &Context,
    caller: &Identity,
    GetSupportBundle { query }: GetSupportBundle,
) -> Result<Response, AppError> {
    let api::SupportBundleQuery { scan, job } = query;
    let subject = Subject::read(scan.as_deref(), job.as_deref())?;
    let bundle = support::support_bundle(cx, caller, subject).await?;
    Ok(Response::bytes("application/zip", bundle)
        .with_header(CONTENT_DISPOSITION, "attachment; filename=\"kedge-support.zip\"")
        .with_header(CACHE_CONTROL, "no-store"))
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
    cx: &Context,
    caller: &Identity,
    _: GetLogFilters,
) -> Result<api::LogFilterList, AppError> {
    Ok(filters(logging::log_filters(cx, caller).await?))
}

async fn set_log_filter(
    cx: &Context,
    caller: &Identity,
    SetLogFilter { body }: SetLogFilter,
) -> Result<api::LogFilterList, AppError> {
    let api::LogFilterRequest { filter, minutes, node } = body;
    let change = LogChange { filter, minutes: minutes.unwrap_or_default() };
    Ok(filters(logging::set_log_filter(cx, caller, node.as_deref(), change).await?))
}
