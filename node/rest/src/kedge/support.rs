//! Care of the nodes: doctor, support bundles, log levels.

use crate::frame::Server;
use crate::frame::errors::Failure;
use crate::frame::extract::{Caller, JsonBody, QueryParams};
use crate::frame::table::{Handler, handler};
use axum::Json;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use kedge_api::kedge::support as api;
use kedge_api::kedge::support::Handlers;
use kedge_app::diagnosis::{Finding, Level};
use kedge_app::logging::{LogChange, LogFilter};
use kedge_app::support::{Answered, Subject};

pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers {
        get_diagnosis: handler(get_diagnosis),
        get_support_bundle: handler(get_support_bundle),
        get_log_filters: handler(get_log_filters),
        set_log_filter: handler(set_log_filter),
    }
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
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Result<Json<api::Diagnosis>, Failure> {
    let findings = server.app.diagnosis(&caller).await?;
    Ok(Json(api::Diagnosis { findings: findings.into_iter().map(finding).collect() }))
}

async fn get_support_bundle(
    State(server): State<Server>,
    Caller(caller): Caller,
    QueryParams(query): QueryParams<api::SupportBundleQuery>,
) -> Result<Response, Failure> {
    let subject = Subject::read(query.scan.as_deref(), query.job.as_deref())?;
    let bundle = server.app.support_bundle(&caller, subject).await?;
    let headers = [
        (CONTENT_TYPE, "application/zip"),
        (CONTENT_DISPOSITION, "attachment; filename=\"kedge-support.zip\""),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, bundle).into_response())
}

fn filters(answers: Vec<Answered<LogFilter>>) -> Json<api::LogFilterList> {
    let of_node = |answer: Answered<LogFilter>| {
        let (filter, error) = match answer.result {
            Ok(log) => (Some(log.filter), None),
            Err(error) => (None, Some(error)),
        };
        api::NodeLogFilter { node: answer.node.to_string(), name: answer.name, filter, error }
    };
    Json(api::LogFilterList { nodes: answers.into_iter().map(of_node).collect() })
}

async fn get_log_filters(
    State(server): State<Server>,
    Caller(caller): Caller,
) -> Result<Json<api::LogFilterList>, Failure> {
    Ok(filters(server.app.log_filters(&caller).await?))
}

async fn set_log_filter(
    State(server): State<Server>,
    Caller(caller): Caller,
    JsonBody(body): JsonBody<api::LogFilterRequest>,
) -> Result<Json<api::LogFilterList>, Failure> {
    let change = LogChange { filter: body.filter, minutes: body.minutes.unwrap_or_default() };
    Ok(filters(server.app.set_log_filter(&caller, body.node.as_deref(), change).await?))
}
