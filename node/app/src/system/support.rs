//! Troubleshooting: the diagnosis, log filters, support bundles and the node queries behind them.
//!
//! For a support bundle, `report` collects each node's files and `subject` adds the records of one
//! scan or job. `page` renders the index page, and `bundle` writes the ZIP archive.
//!
//! Each node passes its files through `redact` before they leave the process. kedge's own settings,
//! logs and metrics contain no secrets, but a library may log them at a verbose level.

mod bundle;
mod page;
mod redact;
mod report;
mod subject;

use crate::Context;
use crate::blocking;
use crate::context::WeakContext;
use crate::error::AppError;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use crate::system::diagnosis::{self, Finding, Level};
use crate::system::logging::{self, LogChange, LogFilter};
use futures::future::BoxFuture;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION};
use kedge_actors::disk_growth;
use kedge_api::kedge::support as api;
use kedge_api::kedge::support::{
    GetDiagnosis, GetLogFilters, GetSupportBundle, Operations, SetLogFilter,
};
use kedge_cluster::{NodeId, NodeQueryHandler};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use subject::Subject;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_diagnosis)
        .add(get_support_bundle)
        .add(get_log_filters)
        .add(set_log_filter)
}

/// A request from one node to another. It is encoded as JSON for compatibility between releases.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NodeQuery {
    LogFilter,
    SetLogFilter(LogChange),
    /// Requests the node's files for a support bundle.
    Report,
    /// Requests the expiry of the node's REST API certificate.
    ApiCertificate,
    DiskGrowth,
    Actors,
    RunsFeedSyncs,
}

/// One node's response to a query, or the reason why the query failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeResponse<T> {
    pub node: NodeId,
    pub name: String,
    pub result: Result<T, String>,
}

/// File names and contents.
pub(crate) type Files = Vec<(String, String)>;

/// Renders the metrics as text. The layer that counts requests provides this function.
pub type MetricsText = Box<dyn Fn(Context) -> BoxFuture<'static, String> + Send + Sync>;

/// Serves queries from other nodes until the context is dropped.
struct QueryHandler(WeakContext);

impl NodeQueryHandler for QueryHandler {
    fn answer(&self, query: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let cx = self.0.upgrade();
        Box::pin(async move {
            let cx = cx.ok_or("the node is stopping")?;
            let query = serde_json::from_slice(&query);
            let query = query.map_err(|_| "the node's release does not support this request")?;
            run_query(&cx, &query).await
        })
    }
}

/// Starts serving queries from other nodes.
pub(crate) fn start(cx: &Context) {
    cx.system().handle().set_answers(Box::new(QueryHandler(cx.downgrade())));
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>, String> {
    serde_json::to_vec(value).map_err(|error| error.to_string())
}

/// Sets the function that renders the metrics. Only the first call has an effect.
pub fn set_metrics(cx: &Context, metrics: MetricsText) {
    let _ = cx.monitoring.metrics.set(metrics);
}

/// Scrapes this node's metrics. The text is empty until `set_metrics` is called.
pub(crate) async fn metrics_text(cx: &Context) -> String {
    match cx.monitoring.metrics.get() {
        Some(metrics) => metrics(cx.clone()).await,
        None => String::new(),
    }
}

async fn run_query(cx: &Context, query: &NodeQuery) -> Result<Vec<u8>, String> {
    match query {
        NodeQuery::LogFilter => encode(&logging::current()),
        NodeQuery::SetLogFilter(change) => encode(&logging::apply(change)?),
        NodeQuery::ApiCertificate => encode(&cx.options().api_certificate.expires_ms()),
        NodeQuery::DiskGrowth => {
            let (handle, now) = (cx.handle().clone(), cx.system().now());
            let growth = blocking(move || disk_growth::current(&handle, now)).await;
            encode(&growth.map_err(|error| error.to_string())?)
        }
        NodeQuery::Actors => encode(&super::actors::local(cx)),
        NodeQuery::RunsFeedSyncs => encode(&cx.system().runs_feed_syncs()),
        NodeQuery::Report => encode(&report::node_files(cx).await),
    }
}

/// Sends a query to the node `only`, or to all nodes including this node.
pub(crate) async fn query_nodes<T: DeserializeOwned>(
    cx: &Context,
    query: &NodeQuery,
    only: Option<NodeId>,
) -> Vec<NodeResponse<T>> {
    let local_id = cx.system().node();
    let nodes = cx.handle().cluster_status().nodes;
    let selected = nodes.into_iter().filter(|node| only.is_none_or(|only| only == node.id));
    let queries = selected.map(|node| async move {
        let response = match (node.id == local_id, encode(query)) {
            (true, _) => run_query(cx, query).await,
            (false, Ok(query)) => cx.handle().query_node(node.id, query).await,
            (false, Err(error)) => Err(error),
        };
        let decode = |bytes: Vec<u8>| {
            serde_json::from_slice(&bytes)
                .map_err(|_| "the node returned an unexpected response".to_owned())
        };
        NodeResponse { node: node.id, name: node.name, result: response.and_then(decode) }
    });
    futures::future::join_all(queries).await
}

fn api_finding(finding: Finding) -> api::Finding {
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
    let findings = diagnosis::diagnose(cx, caller).await?;
    Ok(api::Diagnosis { findings: findings.into_iter().map(api_finding).collect() })
}

async fn get_support_bundle(
    cx: &Context,
    caller: &Identity,
    GetSupportBundle { query }: GetSupportBundle,
) -> Result<Response, AppError> {
    let api::SupportBundleQuery { scan, job } = query;
    let subject = Subject::parse(scan.as_deref(), job.as_deref())?;
    let records = match subject {
        Some(subject) => Some(subject::read_records(cx, subject).await?),
        None => None,
    };
    let findings = diagnosis::diagnose(cx, caller).await?;
    let mut shared = report::shared_files(cx, &findings);
    let mut nodes = query_nodes::<Files>(cx, &NodeQuery::Report, None).await;
    tracing::info!(user = caller.user, nodes = nodes.len(), "support bundle created");
    let created_at = cx.system().now();
    let written = blocking(move || {
        let about = records.map(|records| {
            records.add_logs(&mut nodes);
            records.text()
        });
        let page = page::write(created_at, about.as_deref(), &findings, &nodes);
        shared.extend(about.map(|text| (subject::RECORDS_FILE.to_owned(), text)));
        bundle::write(&page, &shared, &nodes)
    });
    let bundle = written.await??;
    Ok(Response::bytes("application/zip", bundle)
        .with_header(CONTENT_DISPOSITION, "attachment; filename=\"kedge-support.zip\"")
        .with_header(CACHE_CONTROL, "no-store"))
}

fn api_filters(responses: Vec<NodeResponse<LogFilter>>) -> api::LogFilterList {
    let node_filter = |response: NodeResponse<LogFilter>| {
        let (filter, error) = match response.result {
            Ok(log) => (Some(log.filter), None),
            Err(error) => (None, Some(error)),
        };
        api::NodeLogFilter { node: response.node.to_string(), name: response.name, filter, error }
    };
    api::LogFilterList { nodes: responses.into_iter().map(node_filter).collect() }
}

async fn get_log_filters(
    cx: &Context,
    _: &Identity,
    _: GetLogFilters,
) -> Result<api::LogFilterList, AppError> {
    Ok(api_filters(query_nodes(cx, &NodeQuery::LogFilter, None).await))
}

async fn set_log_filter(
    cx: &Context,
    caller: &Identity,
    SetLogFilter { body }: SetLogFilter,
) -> Result<api::LogFilterList, AppError> {
    let api::LogFilterRequest { filter, minutes, node } = body;
    let change = LogChange { filter, minutes: minutes.unwrap_or_default() };
    logging::set_log_filter(cx, caller, node.as_deref(), change).await.map(api_filters)
}
