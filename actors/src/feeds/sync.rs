//! The feed sync job. Only one runs at a time in the cluster.

use super::fitness::{Candidate, rejection_reason};
use super::{Feeds, driver};
use crate::estate::Estate;
use crate::limits::{SYNC_COOLDOWN, SYNC_DEADLINE, SYNC_MEMORY_BYTES, SYNC_REPORT_INTERVAL};
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, Work};
use crate::runtime::shared::blocking;
use kedge_artifact::advisory::Scope;
use kedge_artifact::time::Timestamp;
use kedge_feeds::Source;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::shared::{Fallback, WithTimeouts, pull};
use kedge_fetch::{
    DriverResult, DriverState, FeedSync, Options, PublicCopyUse, Stage, SyncError, SyncOutcome,
};
use kedge_model::command::{ActivateGeneration, Command, FinishSync, entities};
use kedge_model::feed::{DriverReport, DriverStatus, Generation};
use kedge_model::feed_sync::{self, FeedProgress, SyncProgress};
use kedge_model::job::{Job, JobKind, Task};
use kedge_state::{feed, version};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Prefix of the error reported for a driver whose data is missing from the mirror.
pub const ABSENT: &str = "nothing at ";

/// The first cluster version in which a sync reports each driver.
const REPORTS_SINCE: u32 = 3;

/// Fetches feeds and activates the resulting generation.
pub struct SyncFeeds(pub Arc<Feeds>, pub Arc<Estate>);

impl Work for SyncFeeds {
    const KIND: JobKind = JobKind::SyncFeeds;
    const DEADLINE: Duration = SYNC_DEADLINE;
    const COOLDOWN: Duration = SYNC_COOLDOWN;

    async fn run(&self, job: Job) -> Result<Command, JobError> {
        let (drivers, force) = match &job.task {
            Task::SyncFeeds { force } => (BTreeSet::new(), *force),
            Task::SyncDrivers { drivers, force } => (drivers.iter().cloned().collect(), *force),
            Task::Analyze { .. } | Task::Evaluate { .. } | Task::Refresh { .. } => {
                return Err(Fault::permanent("internal", 500, "the job is not a feed sync").into());
            }
        };

        // A sync can take hours, and analyses must not wait that long. They see its memory as used.
        let container = &self.0.shared.options.isolation.container;
        drop(container.reserve(SYNC_MEMORY_BYTES).await);

        Ok(self.0.sync(&job, drivers, force, &self.1).await?)
    }
}

impl Feeds {
    /// Fetches, builds, checks and stores a generation. Returns the command that activates it.
    async fn sync(
        &self,
        job: &Job,
        drivers: BTreeSet<String>,
        force: bool,
        estate: &Estate,
    ) -> Result<Command, Fault> {
        let output = self.places.dir.join("incoming");
        let previous = match self.matcher.dataset().await {
            Ok(previous) => previous,
            Err(error) => {
                // A sync is the way to replace a corrupt generation.
                tracing::warn!(%error, "failed to read the active generation, syncing from scratch");
                None
            }
        };
        let ways = self.driver_configs()?;
        let tokens = driver::tokens(&self.shared, &ways)?;
        let (places, now) = (&self.places, self.now());
        let mut options = driver::fetch_options(&ways, places, &output, now, &tokens);
        options.drivers = drivers;
        options.force_shrink = force;
        if force && options.cache_dir.exists() {
            let cache = options.cache_dir.clone();
            let removed = blocking(move || Ok(std::fs::remove_dir_all(cache))).await?;
            removed.map_err(|error| Fault::transient("feed_cache", 500, error.to_string()))?;
        }
        if !self.shared.options.feeds.third_parties {
            options.public_copy = PublicCopyUse::Never;
        }

        // Delete any output that a killed sync left behind.
        let _ = std::fs::remove_dir_all(&output);
        let outcome = self.fetch(job, &options, previous.clone(), estate).await;
        let finished = match outcome {
            Ok(outcome) => self.finish(job, &options, outcome, previous).await,
            Err(error) => {
                // Record the failure, or the scheduler would request another sync every minute.
                let text = error.to_string();
                self.record_failure(job, self.all_failed(&options, &text)).await?;
                Err(Fault::transient("feed_sync_failed", 502, text))
            }
        };
        // The directory does not exist if nothing changed.
        let _ = std::fs::remove_dir_all(&output);
        finished
    }

    /// Reads the shared copy if there is one, and the public sources as far as the settings allow.
    async fn fetch(
        &self,
        job: &Job,
        options: &kedge_fetch::Options,
        previous: Option<Arc<Dataset>>,
        estate: &Estate,
    ) -> Result<SyncOutcome, SyncError> {
        let from_public_sources = |options, previous| async move {
            let sync = FeedSync::new(options, previous).await?;
            let observe = || async {
                if let Err(error) = self.report(job, &sync, estate).await {
                    tracing::warn!(%error, "failed to publish the progress of the feed sync");
                }
            };
            sync.run_observed(SYNC_REPORT_INTERVAL, observe).await
        };
        let Some(publisher) = &self.publisher else {
            return from_public_sources(options.clone(), previous).await;
        };

        let copy = self.shared_copy(publisher, options).await?;
        if !self.shared.options.feeds.fallback {
            return pull(options, &*copy, previous).await;
        }

        let pulled = pull(options, &WithTimeouts::new(copy), previous.clone()).await;
        Fallback::after(pulled, options)?.run(options, previous, from_public_sources).await
    }

    /// Logs and stores the progress, and activates the feeds that have arrived for the first time.
    async fn report(&self, job: &Job, sync: &FeedSync, estate: &Estate) -> Result<(), Fault> {
        let feeds = sync.progress();
        let running = feeds.iter().filter(|it| !matches!(it.stage, Stage::Done | Stage::Failed));
        for it in running {
            let (feed, stage, received_bytes) = (it.feed, it.stage.as_str(), it.received_bytes);
            let documents = format!("{}/{}", it.documents_done, it.document_count);
            tracing::info!(feed, stage, received_bytes, documents, "syncing feed");
        }
        if self.shared.handle.read(version::level)? < feed_sync::LEVEL {
            return Ok(());
        }
        let failed = |error| Fault::transient("feed_sync_failed", 502, format!("{error}"));
        let mut partial = None;
        if let Some(dataset) = sync.take_partial().map_err(failed)? {
            let active = self.matcher.dataset().await.unwrap_or_default();
            let incoming = self.places.dir.join("incoming");
            partial = Some(self.store_synced(job, &dataset, &incoming, active.as_deref()).await?);
        }
        let stored = |it: &kedge_fetch::FeedProgress| FeedProgress {
            feed: it.feed.to_owned(),
            stage: it.stage.as_str().to_owned(),
            received_bytes: it.received_bytes,
            documents_done: it.documents_done as u64,
            document_count: it.document_count as u64,
            records: it.records,
        };
        let feeds = feeds.iter().map(stored).collect();
        let progress = SyncProgress { job: job.id, epoch: job.epoch, feeds };
        let change = entities::Change::FeedSync(feed_sync::Change::Report { progress, partial });
        self.shared.propose(Command::Entity(Box::new(change))).await?;
        let lacks_large_feed = |data: &Arc<Dataset>| {
            let mut missing = data.manifest().missing.iter();
            missing.any(|it| Source::named(&it.driver).is_some_and(Source::is_large))
        };
        if self.matcher.dataset().await?.as_ref().is_some_and(lacks_large_feed) {
            let labels = estate.needed_scopes(None).await?;
            sync.prioritize(labels.iter().map(|label| Scope::of_label(label)).collect());
        }
        Ok(())
    }

    fn all_failed(&self, options: &Options, error: &str) -> Vec<DriverReport> {
        let tried = kedge_feeds::SOURCES.iter().filter(|source| options.fetches(source));
        let known = self.shared.handle.read(kedge_state::driver::reports).unwrap_or_default();
        let report = |source: &kedge_feeds::Source| DriverReport {
            name: source.name.to_owned(),
            record_count: known
                .iter()
                .find(|report| report.name == source.name)
                .map_or(0, |report| report.record_count),
            last_attempt: Some(self.now()),
            error: error.to_owned(),
            ..DriverReport::default()
        };
        tried.map(report).collect()
    }

    async fn finish(
        &self,
        job: &Job,
        options: &Options,
        outcome: SyncOutcome,
        previous: Option<Arc<Dataset>>,
    ) -> Result<Command, Fault> {
        if let Some(damage) = &outcome.previous_damaged {
            tracing::warn!(damage, "ignoring corrupt previous generation");
        }
        let now = self.now();
        let reports: Vec<DriverReport> =
            outcome.drivers.iter().filter_map(|result| report(result, now)).collect();
        outcome.drivers.iter().for_each(log);
        for report in &reports {
            if let Some(at) = report.last_success {
                self.shared.metrics.feed(&report.name, at.0 / 1_000, report.record_count);
            }
        }
        let Some(dataset) = &outcome.dataset else {
            return self.without_generation(job, &outcome, reports).await;
        };
        let previous = previous.filter(|_| outcome.previous_damaged.is_none());
        if let Err(error) = check(Arc::clone(dataset), previous.clone(), options).await {
            self.record_failure(job, reports).await?;
            return Err(error);
        }
        let generation =
            self.store_synced(job, dataset, &options.output, previous.as_deref()).await?;
        self.result(job, Some(generation), reports)
    }

    /// Finishes a sync that built no generation. A mirror with no new data is not a failure, but an
    /// unreachable source is.
    async fn without_generation(
        &self,
        job: &Job,
        outcome: &SyncOutcome,
        reports: Vec<DriverReport>,
    ) -> Result<Command, Fault> {
        let failed = |result: &&DriverResult| matches!(result.state, DriverState::Failed { .. });
        let is_failure = outcome.drivers.iter().any(|result| failed(&result));
        let reasons: Vec<String> = reports
            .iter()
            .filter(|report| !report.error.is_empty())
            .map(|report| format!("{}: {}", report.name, report.error))
            .collect();
        self.record_failure(job, reports).await?;
        if !is_failure && self.shared.handle.read(feed::state)?.active.is_some() {
            return Ok(Command::FinishJob { job: job.id, epoch: job.epoch });
        }
        let text = format!("no feed could be fetched: {}", reasons.join("; "));
        Err(Fault::transient("feed_sync_failed", 502, text))
    }

    /// Records the drivers' errors without activating a generation. The command is tied to the
    /// lease, so a worker that lost it writes nothing.
    async fn record_failure(&self, job: &Job, reports: Vec<DriverReport>) -> Result<(), Fault> {
        self.shared.propose(self.result(job, None, reports)?).await?;
        Ok(())
    }

    fn result(
        &self,
        job: &Job,
        generation: Option<Generation>,
        reports: Vec<DriverReport>,
    ) -> Result<Command, Fault> {
        let level = self.shared.handle.read(version::level)?;
        let (id, epoch) = (job.id, job.epoch);
        if level >= REPORTS_SINCE {
            let finish = FinishSync { job: id, epoch, generation, reports };
            return Ok(Command::FinishSync(Box::new(finish)));
        }
        let known = self.shared.handle.read(feed::state)?.drivers;
        let drivers = statuses(&reports, known);
        // Before cluster version 2, a failure report that names the job would end the job. The job
        // can be omitted there, because no other node holds leases.
        let job = (level >= 2 || generation.is_some()).then_some((id, epoch));
        let activate = ActivateGeneration { job, generation, drivers };
        Ok(Command::ActivateGeneration(Box::new(activate)))
    }
}

/// Compares a new generation with the active one.
async fn check(
    new: Arc<Dataset>,
    previous: Option<Arc<Dataset>>,
    options: &Options,
) -> Result<(), Fault> {
    let is_other = |old: &Arc<Dataset>| old.manifest().generation != new.manifest().generation;
    let Some(old) = previous.filter(|old| !options.force_shrink && is_other(old)) else {
        return Ok(());
    };
    let disabled = options.disabled.clone();
    let found =
        blocking(move || Ok(rejection_reason(&candidate(&new), &candidate(&old), &disabled)))
            .await?;
    let Some(what) = found.unwrap_or_else(|error| Some(error.to_string())) else { return Ok(()) };
    let text = format!("the new generation was not activated: {what}");
    Err(Fault::permanent("feed_generation_unfit", 502, text))
}

fn log(result: &DriverResult) {
    for remark in &result.remarks {
        tracing::warn!(feed = result.driver, remark, "feed sync has a remark");
    }

    let (feed, records, received_bytes) = (result.driver, result.records, result.received_bytes);
    match &result.state {
        DriverState::Updated => tracing::info!(feed, records, received_bytes, "feed updated"),
        DriverState::Failed { reason } => {
            tracing::warn!(feed, error = reason, "failed to sync feed")
        }
        DriverState::Unchanged
        | DriverState::Absent { .. }
        | DriverState::NotRequested
        | DriverState::Disabled => {}
    }
    for document in &result.documents {
        let mut skipped = document.problems.iter().filter(|problem| problem.is_gap());
        if let Some(first) = skipped.next() {
            let (count, record, error) = (1 + skipped.count(), &first.place, &first.message);
            tracing::warn!(feed, count, record, error, "skipped unusable feed records");
        }
    }
}

fn candidate(dataset: &Dataset) -> Candidate<'_> {
    let drivers = dataset.manifest().drivers.iter();
    let records = drivers.map(|driver| (driver.name.as_str(), driver.records)).collect();
    Candidate { data: dataset, records }
}

/// Returns the report for one driver, or `None` if the sync skipped it.
fn report(result: &DriverResult, now: Timestamp) -> Option<DriverReport> {
    let (last_success, error) = match &result.state {
        DriverState::Updated | DriverState::Unchanged => {
            (result.fetched.or(Some(now)), String::new())
        }
        DriverState::Failed { reason } => (None, reason.chars().take(1_000).collect()),
        DriverState::Absent { .. } if Source::has_fallback(result.driver) => (None, String::new()),
        DriverState::Absent { location } => (None, format!("{ABSENT}{location}")),
        DriverState::Disabled => (None, String::new()),
        DriverState::NotRequested => return None,
    };
    Some(DriverReport {
        name: result.driver.to_owned(),
        record_count: result.records,
        last_attempt: (result.state != DriverState::Disabled).then_some(now),
        last_success,
        received_bytes: result.received_bytes,
        not_before: result.not_before,
        error,
        ..DriverReport::default()
    })
}

/// Converts reports to the short form used before cluster version 3, which lists every driver in
/// each command.
fn statuses(reports: &[DriverReport], mut known: Vec<DriverStatus>) -> Vec<DriverStatus> {
    for report in reports {
        let before = known.iter().position(|status| status.name == report.name);
        let before = before.map(|index| known.remove(index));
        known.push(DriverStatus {
            name: report.name.clone(),
            record_count: report.record_count,
            last_success: report.last_success.or(before.and_then(|status| status.last_success)),
            error: report.error.clone(),
        });
    }
    known
}
