//! What people need who look for a fault: questions to all nodes, and everything they answer in one file.
//!
//! A node writes its answer as text and takes out what looks like a secret (`redact`) before it leaves the
//! process. Settings, logs and metrics hold none; this is for what a library may log when it is asked to.

mod bundle;
pub(crate) mod kedge;
mod page;
mod redact;
mod report;
mod subject;

pub(crate) use subject::Subject;

use crate::Context;
use crate::context::WeakContext;
use crate::error::AppError;
use crate::identity::Identity;
use crate::system::diagnosis;
use crate::system::logging::{self, LogChange};
use futures::future::BoxFuture;
use kedge_cluster::{NodeId, NodeQueryHandler};
use kedge_model::permission::Permission;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// What one node asks another for an operator. As JSON, so that programs of two versions understand each
/// other.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Question {
    /// What is its log filter?
    LogFilter,
    /// Use this one.
    SetLogFilter(LogChange),
    /// Everything for a support bundle.
    Report,
    /// When does the certificate of its REST API expire?
    ApiCertificate,
}

/// What one node answered, or why it did not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Answered<T> {
    /// The node.
    pub node: NodeId,
    /// Its name.
    pub name: String,
    /// The answer.
    pub result: Result<T, String>,
}

/// Files with their names.
pub(crate) type Files = Vec<(String, String)>;

/// Makes the metrics as text; set by whoever counts requests.
pub type MetricsText = Box<dyn Fn(Context) -> BoxFuture<'static, String> + Send + Sync>;

/// Answers other nodes as long as the use cases are there.
struct Peers(WeakContext);

impl NodeQueryHandler for Peers {
    fn answer(&self, question: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let cx = self.0.upgrade();
        Box::pin(async move {
            let cx = cx.ok_or("the node is stopping")?;
            let question = serde_json::from_slice(&question);
            let question =
                question.map_err(|_| "the node's release does not support this request")?;
            answer(&cx, &question).await
        })
    }
}

/// Lets other nodes ask this one.
pub(crate) fn start(cx: &Context) {
    cx.system().handle().set_answers(Box::new(Peers(cx.downgrade())));
}

fn encoded(answer: &impl Serialize) -> Result<Vec<u8>, String> {
    serde_json::to_vec(answer).map_err(|error| error.to_string())
}

/// Gives support bundles the metrics. The first call counts.
pub fn set_metrics(cx: &Context, metrics: MetricsText) {
    let _ = cx.monitoring.metrics.set(metrics);
}

/// Scrapes this node's metrics. The text is empty until [`Context::set_metrics`] is called.
pub(crate) async fn metrics_text(cx: &Context) -> String {
    match cx.monitoring.metrics.get() {
        Some(metrics) => metrics(cx.clone()).await,
        None => String::new(),
    }
}

async fn answer(cx: &Context, question: &Question) -> Result<Vec<u8>, String> {
    match question {
        Question::LogFilter => encoded(&logging::current()),
        Question::SetLogFilter(change) => encoded(&logging::change(change)?),
        Question::ApiCertificate => encoded(&cx.options().api_certificate.expires_ms()),
        Question::Report => encoded(&report::own_files(cx).await),
    }
}

/// Asks every node, or one, this one with them.
pub(crate) async fn ask<T: DeserializeOwned>(
    cx: &Context,
    question: &Question,
    only: Option<NodeId>,
) -> Vec<Answered<T>> {
    let own = cx.system().node();
    let nodes = cx.handle().cluster_status().nodes;
    let wanted = nodes.into_iter().filter(|node| only.is_none_or(|only| only == node.id));
    let asked = wanted.map(|node| async move {
        let answer = match (node.id == own, encoded(question)) {
            (true, _) => answer(cx, question).await,
            (false, Ok(question)) => cx.handle().query_node(node.id, question).await,
            (false, Err(error)) => Err(error),
        };
        let read = |bytes: Vec<u8>| {
            serde_json::from_slice(&bytes)
                .map_err(|_| "the node returned an unexpected response".to_owned())
        };
        Answered { node: node.id, name: node.name, result: answer.and_then(read) }
    });
    futures::future::join_all(asked).await
}

/// A ZIP archive for whoever helps: all nodes' settings, logs, metrics and states, with a page that shows
/// them without a network. Nodes that do not answer are named in it. With a subject, it also has that
/// one's records and lines of log.
///
/// # Errors
/// 403, 404 for a job that is not there.
pub(crate) async fn support_bundle(
    cx: &Context,
    caller: &Identity,
    subject: Option<Subject>,
) -> Result<Vec<u8>, AppError> {
    cx.allow_system(caller, Permission::ManageCluster)?;
    let records = match subject {
        Some(subject) => Some(subject::subject_records(cx, subject).await?),
        None => None,
    };
    let findings = diagnosis::diagnosis(cx, caller).await?;
    let mut shared = report::shared_files(cx, &findings);
    let mut nodes = ask::<Files>(cx, &Question::Report, None).await;
    tracing::info!(user = caller.user, nodes = nodes.len(), "support bundle created");
    let made_at = cx.system().now();
    let written = crate::blocking(move || {
        let about = records.map(|records| {
            records.add_logs(&mut nodes);
            records.text()
        });
        let page = page::write(made_at, about.as_deref(), &findings, &nodes);
        shared.extend(about.map(|text| (subject::RECORDS_FILE.to_owned(), text)));
        bundle::write(&page, &shared, &nodes)
    });
    written.await?
}
