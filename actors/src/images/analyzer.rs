//! The analysis job: pulls an image, generates its SBOM and stores it.

use crate::analyzers::stalls::{Activity, Origin, Stalls};
use crate::images::layers::Layers;
use crate::images::pipeline::{Pipeline, admission, unusable};
use crate::images::progress;
use crate::images::results::Results;
use crate::images::stacks::{self, Stacks};
use crate::images::store::store;
use crate::limits::{ANALYZE_DEADLINE, POLICIES_KEPT_MAX, STALL_SEARCH_JOBS_MAX};
use crate::options::Options;
use crate::registries::scans;
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, Work};
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::command::Command;
use kedge_model::image::{AnalysisResult, Image};
use kedge_model::job::{Job, JobKind, Task};
use kedge_model::limits::JOB_ATTEMPTS_MAX;
use kedge_model::tokens::AccountName;
use kedge_policy::PolicyDocument;
use kedge_source::isolate::Sandbox;
use kedge_source::{PreparedTarget, RegistrySource};
use kedge_state::{account, image, policy, schedule};
use std::sync::Arc;
use std::time::Duration;

/// The first cluster version in which nodes share cached layer data.
const PEER_CACHE_SINCE: u32 = 3;

/// The hidden subcommand that runs the node's binary as a layer-reading child process.
pub const CHILD_COMMAND: &str = "analyze-child";

/// Entry point of that child process.
pub fn run_child() -> std::process::ExitCode {
    kedge_source::isolate::child::run()
}

/// Logs how this process is isolated from malicious layers, and its memory limit.
pub(crate) async fn log_isolation(options: Options) {
    if let Some(bytes) = options.isolation.container.limit_bytes() {
        tracing::info!(limit_mib = bytes >> 20, "work is queued to stay within the memory limit");
    }

    if !options.analyze {
        tracing::info!("this node neither analyzes nor re-analyzes images: work.analyze is false");
        return;
    }
    let Some(isolation) = options.isolation.isolation() else {
        tracing::warn!("layers are read in the node process because isolation is disabled");
        return;
    };
    if !options.analyzers.malware.clamd.is_empty() {
        tracing::warn!(
            "layers are read in the node process because a malware scanner is configured"
        );
        return;
    }
    match isolation.probe().await {
        Ok(Sandbox { rlimits: true, seccomp: true }) => {
            tracing::info!(
                "layers are read in sandboxed child processes without file or network access"
            );
        }
        Ok(Sandbox { rlimits, seccomp }) => tracing::warn!(
            rlimits,
            seccomp,
            "layers are read in child processes, but the kernel does not fully sandbox them"
        ),
        Err(error) => tracing::error!(%error, "images cannot be analyzed on this node"),
    }
}

/// Analyzes images.
pub struct Analyzer {
    shared: Arc<Shared>,
    results: Arc<Results>,
    pipeline: Result<Pipeline, Fault>,
    stacks: Stacks,
    stalls: Stalls,
    /// Whether a policy needs the checksums of all files, by policy document digest.
    checksums: RecentCache<Digest, bool>,
}

impl Analyzer {
    #[must_use]
    pub fn new(shared: Arc<Shared>, results: Arc<Results>) -> Self {
        let admission = admission(&shared.options);
        let classifiers = shared.options.analyzers.classifiers.read().map_err(unusable);
        let pipeline = classifiers.and_then(|it| Pipeline::new(&shared.options, it, admission));
        Self {
            shared,
            results,
            pipeline,
            stacks: Stacks::default(),
            stalls: Stalls::default(),
            checksums: RecentCache::new(POLICIES_KEPT_MAX, POLICIES_KEPT_MAX),
        }
    }
}

impl Work for Analyzer {
    const KIND: JobKind = JobKind::Analyze;
    const DEADLINE: Duration = ANALYZE_DEADLINE;
    const RESERVES_PERMIT: bool = true;

    fn exempt_count(&self) -> usize {
        self.stalls.exempt_count()
    }

    async fn run(&self, job: Job) -> Result<Command, JobError> {
        let (image, reference) = self.subject(&job)?;
        let origin = (job.account.clone(), reference.registry.clone());
        let activity = Arc::new(Activity::default());

        let pull = self.pull(&image, reference, job.attempts, Arc::clone(&activity));
        let are_others_waiting = || self.are_others_waiting(&origin);
        let result = self.stalls.run(&origin, &activity, are_others_waiting, pull).await?;
        Ok(Command::FinishAnalysis { job: job.id, epoch: job.epoch, result: Box::new(result) })
    }
}

fn is_from(job: &Job, (account, registry): &Origin) -> bool {
    let Task::Analyze { digest, source } = &job.task else { return false };
    let reference = format!("{source}@{digest}").parse::<Reference>();
    job.account == *account && reference.is_ok_and(|reference| reference.registry == *registry)
}

impl Analyzer {
    /// Returns true if a job of another account or registry is waiting.
    pub(crate) async fn are_others_waiting(&self, origin: &Origin) -> bool {
        let handle = self.shared.handle.clone();
        let now = self.shared.now();
        let origin = origin.clone();

        let search = move || {
            let jobs = handle
                .read(|view| schedule::next(view, JobKind::Analyze, now, STALL_SEARCH_JOBS_MAX));
            Ok(jobs.is_ok_and(|jobs| jobs.iter().any(|job| !is_from(job, &origin))))
        };
        blocking(search).await.unwrap_or(false)
    }

    /// Analyzes an image and stores its documents. `attempts` includes this one.
    pub(super) async fn pull(
        &self,
        image: &Image,
        reference: Reference,
        attempts: u32,
        activity: Arc<Activity>,
    ) -> Result<AnalysisResult, Fault> {
        let (shared, account) = (&self.shared, &image.account);
        let (endpoint, reference) =
            scans::pull_target(shared, account, &image.digest, reference).await?;
        let (cache, metrics) = (shared.cache.clone(), shared.metrics.clone());
        let level = shared.handle.read(kedge_state::version::level)?;
        let peers = (level >= PEER_CACHE_SINCE).then(|| shared.handle.peer_blobs().clone());
        let layers = Layers::new(cache, metrics, (account, self.created_at(account)?), &endpoint);
        let layers = layers.with_deltas(level >= kedge_model::image::family::LEVEL);
        let layers = Arc::new(layers.with_peers(peers));
        let source = Arc::new(RegistrySource::new(shared.registry.clone(), endpoint, reference));
        let needs_checksums = self.needs_checksums(account, attempts).await?;
        let options = self.pipeline()?.options(image.platform.clone(), needs_checksums).await?;
        let (progress, _reporter) = progress::start_reporting(shared, image, activity);
        let prepared = PreparedTarget::read(source, layers.clone(), options, progress).await?;
        let stack = prepared.stack();
        if let Some(stack) = stack.clone()
            && let Some(first) = self.stacks.find(&stack.name)
            && blocking(move || Ok(layers.holds(&stack))).await?
            && let Some(known) = stacks::renewed(shared, image, first, &prepared).await?
        {
            return Ok(known);
        }
        let analyzed = prepared.analyze().await?;
        let stack = stack.filter(|_| analyzed.is_cacheable);
        let result = store(shared, &self.results, image, analyzed.try_into()?).await?;
        if let Some(stack) = stack {
            self.stacks.keep(stack.name, result.clone());
        }
        Ok(result)
    }

    /// Returns the image of an analysis job, and the reference to pull.
    pub(crate) fn subject(&self, job: &Job) -> Result<(Image, Reference), Fault> {
        let Task::Analyze { digest, source } = &job.task else {
            return Err(Fault::permanent("internal", 500, "the job is not an analysis"));
        };
        let known = self.shared.handle.read(|view| image::get(view, &job.account, digest))?;
        let Some(image) = known else {
            return Err(Fault::permanent(
                "image_not_found",
                404,
                "the image was deleted before it was analyzed",
            ));
        };
        let reference: Reference = format!("{source}@{digest}")
            .parse()
            .map_err(|error| Fault::permanent("invalid", 400, format!("{source}: {error}")))?;
        Ok((image, reference))
    }

    /// Returns an account's creation time, which is part of its identity in the layer cache.
    pub(crate) fn created_at(&self, account: &AccountName) -> Result<Timestamp, Fault> {
        let Some(owner) = self.shared.handle.read(|view| account::get(view, account))? else {
            return Err(Fault::permanent(
                "image_not_found",
                404,
                "the account was deleted before the image was analyzed",
            ));
        };
        Ok(owner.created_at)
    }

    pub(crate) fn pipeline(&self) -> Result<&Pipeline, Fault> {
        self.pipeline.as_ref().map_err(Fault::clone)
    }

    /// Returns true if the settings or the account's active policy need the checksums of all files.
    pub(crate) async fn needs_checksums(
        &self,
        account: &AccountName,
        attempts: u32,
    ) -> Result<bool, Fault> {
        if self.shared.options.analyzers.package_files {
            return Ok(true);
        }
        let active = self.shared.handle.read(|view| policy::active(view, account))?;
        let Some(blob) = active.map(|row| row.document) else { return Ok(false) };
        if let Some(known) = self.checksums.get(&blob) {
            return Ok(*known);
        }
        let bytes = match self.shared.get_blob(blob).await {
            Ok(bytes) => bytes,
            Err(error) => return without_policy(error.into(), attempts),
        };
        let read = move || {
            let document = serde_json::from_slice::<PolicyDocument>(&bytes);
            Ok(document.is_ok_and(|document| document.needs_checksums()))
        };
        let needs = blocking(read).await?;
        drop(self.checksums.insert(blob, 1, &Arc::new(needs)));
        Ok(needs)
    }
}

/// Decides whether to compute checksums when the policy is unreadable. As long as a retry may
/// succeed, the attempt fails. After that, checksums are computed as a precaution. A lost policy
/// must not block analyses, and if the policy is recovered, its rules may need the checksums.
fn without_policy(fault: Fault, attempts: u32) -> Result<bool, Fault> {
    if fault.transient && attempts < JOB_ATTEMPTS_MAX {
        return Err(fault);
    }
    tracing::warn!(error = %fault, "failed to read the active policy, hashing all files");
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_that_cannot_be_read_is_waited_for_and_blocks_no_analysis() {
        let away = Fault::transient("document_unavailable", 503, "no node answers");
        assert_eq!(without_policy(away.clone(), JOB_ATTEMPTS_MAX - 1), Err(away.clone()));
        assert_eq!(without_policy(away, JOB_ATTEMPTS_MAX), Ok(true));
        let lost = Fault::permanent("document_unreadable", 500, "it is missing");
        assert_eq!(without_policy(lost, 1), Ok(true));
    }
}
