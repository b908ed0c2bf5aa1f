//! The node's side of a remote analysis. It keeps nothing between requests.

use crate::images::analyzer::Analyzer;
use crate::images::results::Results;
use crate::images::store::store;
use crate::images::version;
use crate::registries::scans;
use crate::remote::assignment::{Assignment, Settings};
use crate::remote::{access, upload};
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, hold};
use crate::runtime::shared::{Shared, blocking};
use futures::future::BoxFuture;
use kedge_artifact::extras::{State, analyzer};
use kedge_artifact::time::Timestamp;
use kedge_catalogers::Selection;
use kedge_model::command::Command;
use kedge_model::job::Job;
use serde_json::Value;
use std::sync::Arc;

/// Prepares jobs for remote workers and stores their results.
pub struct Dispatcher {
    shared: Arc<Shared>,
    analyzer: Arc<Analyzer>,
    results: Arc<Results>,
}

fn incompatible(text: impl Into<String>) -> Fault {
    Fault::permanent("worker_incompatible", 409, text)
}

/// Fails unless a worker has the same analyzer as this node.
pub fn check_version(worker: &str) -> Result<(), Fault> {
    let own = version::current();
    if worker == own {
        return Ok(());
    }
    Err(incompatible(format!(
        "the worker has analyzer version {worker:.64}, and the node has {own}; run the same \
         kedge release on both"
    )))
}

impl Dispatcher {
    pub(crate) const fn new(
        shared: Arc<Shared>,
        analyzer: Arc<Analyzer>,
        results: Arc<Results>,
    ) -> Self {
        Self { shared, analyzer, results }
    }

    #[must_use]
    pub fn analyzes_locally(&self) -> bool {
        self.shared.options.analyze
    }

    /// Fails if this node's settings require a malware scan that the worker cannot run.
    pub fn check_malware_scanner(&self, has_scanner: bool) -> Result<(), Fault> {
        if has_scanner || self.shared.options.analyzers.malware.clamd.is_empty() {
            return Ok(());
        }
        Err(incompatible(
            "the node requires a malware scan, and the worker cannot reach a scanner; start clamd \
             and set work.analyzers.malware.clamd on the worker",
        ))
    }

    /// Returns the expiry of a lease that is granted or renewed now.
    #[must_use]
    pub fn lease_end(&self) -> Timestamp {
        self.shared.now().plus_ms(self.shared.pace.lease.as_millis() as i64)
    }

    /// Returns the registry's host and the assignment, which contains credentials in plaintext.
    pub fn assign<'a>(&'a self, job: &'a Job) -> BoxFuture<'a, Result<(String, Value), Fault>> {
        Box::pin(async move {
            let (shared, account) = (&self.shared, &job.account);
            let (image, named) = self.analyzer.subject(job)?;
            let (endpoint, reference) =
                scans::pull_target(shared, account, &image.digest, named).await?;
            let endpoint =
                access::without_cloud_keys(&shared.registry, endpoint, &reference.repository);
            let assignment = Assignment {
                account: account.clone(),
                account_created_at: self.analyzer.created_at(account)?,
                reference: reference.to_string(),
                platform: image.platform,
                needs_checksums: self.analyzer.needs_checksums(account, job.attempts).await?,
                access: endpoint.await?.into(),
                allowed_networks: shared.options.allowed_networks.clone(),
                settings: Settings {
                    analyzers: shared.options.analyzers.clone(),
                    classifiers: self.analyzer.pipeline()?.classifiers().text().to_owned(),
                    isolation: shared.options.isolation.clone(),
                },
            };
            Ok((reference.registry, serde_json::json!(assignment)))
        })
    }

    /// Returns true if an analysis of another account or registry than the job's is waiting.
    pub fn are_others_waiting<'a>(&'a self, job: &'a Job) -> BoxFuture<'a, Result<bool, Fault>> {
        Box::pin(async move {
            let (_, reference) = self.analyzer.subject(job)?;
            let origin = (job.account.clone(), reference.registry);
            Ok(self.analyzer.are_others_waiting(&origin).await)
        })
    }

    /// Verifies and stores an upload, and returns the command that finishes the job. The result is
    /// not reused for other images with the same layers, which may belong to other accounts.
    pub fn accept(&self, job: Job, bytes: Vec<u8>) -> BoxFuture<'_, Result<Command, Fault>> {
        Box::pin(async move {
            let (image, _) = self.analyzer.subject(&job)?;
            let digest = image.digest;
            let analyzed = blocking(move || Ok(upload::decode(&bytes, digest))).await??;
            let analysis = &analyzed.analysis;
            let classifiers = self.analyzer.pipeline()?.classifiers().version();
            if analysis.sbom.generator.version != Selection::installed().version() + &classifiers {
                return Err(upload::invalid(
                    "its catalogers or classifiers differ from the node's",
                ));
            }
            self.check_malware_scanner(analysis.extras.state(analyzer::MALWARE) != State::Off)?;
            let result = Box::new(store(&self.shared, &self.results, &image, analyzed).await?);
            Ok(Command::FinishAnalysis { job: job.id, epoch: job.epoch, result })
        })
    }

    /// Returns the command that reports a failed attempt.
    #[must_use]
    pub fn fail(&self, job: &Job, error: JobError) -> Command {
        hold::after_failure(&self.shared, job, error).0
    }
}
