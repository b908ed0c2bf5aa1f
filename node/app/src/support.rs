//! What people need who look for a fault: questions to all nodes, and everything they answer in one file.
//!
//! A node writes its answer as text and takes out what looks like a secret (`redact`) before it leaves the
//! process. Settings, logs and metrics hold none; this is for what a library may log when it is asked to.

mod bundle;
mod page;
mod redact;
mod report;
mod subject;

pub use subject::Subject;

use crate::error::AppError;
use crate::identity::Identity;
use crate::logging::{self, LogChange};
use crate::{App, Inner};
use futures::future::BoxFuture;
use kedge_cluster::{NodeId, NodeQueryHandler};
use kedge_model::permission::Permission;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Weak};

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
pub struct Answered<T> {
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
pub type MetricsText = Box<dyn Fn(App) -> BoxFuture<'static, String> + Send + Sync>;

/// Answers other nodes as long as the use cases are there.
struct Peers(Weak<Inner>);

impl NodeQueryHandler for Peers {
    fn answer(&self, question: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let inner = self.0.upgrade();
        Box::pin(async move {
            let app = App { inner: inner.ok_or("the node is stopping")? };
            let question = serde_json::from_slice(&question);
            let question =
                question.map_err(|_| "the node's release does not support this request")?;
            app.answer(&question).await
        })
    }
}

/// Lets other nodes ask this one.
pub(crate) fn run(inner: &Arc<Inner>) {
    inner.system.handle().set_answers(Box::new(Peers(Arc::downgrade(inner))));
}

fn encoded(answer: &impl Serialize) -> Result<Vec<u8>, String> {
    serde_json::to_vec(answer).map_err(|error| error.to_string())
}

impl App {
    /// Gives support bundles the metrics. The first call counts.
    pub fn set_metrics(&self, metrics: MetricsText) {
        let _ = self.inner.metrics.set(metrics);
    }

    /// Scrapes this node's metrics. The text is empty until [`Self::set_metrics`] is called.
    pub async fn metrics_text(&self) -> String {
        match self.inner.metrics.get() {
            Some(metrics) => metrics(self.clone()).await,
            None => String::new(),
        }
    }

    async fn answer(&self, question: &Question) -> Result<Vec<u8>, String> {
        match question {
            Question::LogFilter => encoded(&logging::current()),
            Question::SetLogFilter(change) => encoded(&logging::change(change)?),
            Question::ApiCertificate => encoded(&self.options().api_certificate.expires_ms()),
            Question::Report => encoded(&self.own_files().await),
        }
    }

    /// Asks every node, or one, this one with them.
    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        question: &Question,
        only: Option<NodeId>,
    ) -> Vec<Answered<T>> {
        let own = self.system().node();
        let nodes = self.handle().cluster_status().nodes;
        let wanted = nodes.into_iter().filter(|node| only.is_none_or(|only| only == node.id));
        let asked = wanted.map(|node| async move {
            let answer = match (node.id == own, encoded(question)) {
                (true, _) => self.answer(question).await,
                (false, Ok(question)) => self.handle().query_node(node.id, question).await,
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
    pub async fn support_bundle(
        &self,
        identity: &Identity,
        subject: Option<Subject>,
    ) -> Result<Vec<u8>, AppError> {
        self.allow_system(identity, Permission::ManageCluster)?;
        let records = match subject {
            Some(subject) => Some(self.subject_records(subject).await?),
            None => None,
        };
        let findings = self.diagnosis(identity).await?;
        let mut shared = self.shared_files(&findings);
        let mut nodes = self.ask::<Files>(&Question::Report, None).await;
        tracing::info!(user = identity.user, nodes = nodes.len(), "support bundle created");
        let made_at = self.system().now();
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
}
