//! The refresh job, which one node runs after a new generation is activated.
//!
//! `selection` uses the package index to find the images that can be affected. The job compares
//! their findings in both generations (`changes`), re-evaluates those that differ, and commits the
//! changed verdicts in batches. Running images come first, then tagged images, then older ones.
//!
//! Storing verdicts is idempotent. Events are not, so they advance a cursor in the job.

mod changes;
mod selection;

pub(crate) use changes::is_same;

use crate::checks::evaluator::{Evaluator, Matched};
use crate::checks::matcher::{Matcher, engine_with};
use crate::checks::verdicts::ChangedVerdict;
use crate::estate::Estate;
use crate::images::results::Results;
use crate::limits::{REFRESH_DEADLINE, REFRESHED_AT_A_TIME};
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, Work};
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use changes::{Difference, difference};
use futures::{StreamExt, TryStreamExt};
use kedge_artifact::digest::Digest;
use kedge_model::command::{Command, ImageChange, RecordChanges};
use kedge_model::image::Image;
use kedge_model::job::{Job, JobKind, Task};
use kedge_model::limits::CHANGES_MAX;
use kedge_model::notification::{self, ImageImpact};
use kedge_model::tokens::AccountName;
use kedge_model::{alert, refresh};
use kedge_state::{image, version};
use parking_lot::Mutex;
use selection::{Selection, Update};
use std::sync::Arc;
use std::time::Duration;

type ImageKey = (AccountName, Digest);

/// The refresh job.
pub struct RefreshImages {
    shared: Arc<Shared>,
    results: Arc<Results>,
    matcher: Arc<Matcher>,
    evaluator: Arc<Evaluator>,
    estate: Arc<Estate>,
    /// The day of the last refresh on this node. Deadlines in policies are checked once a day.
    last_day: Mutex<Option<i64>>,
}

impl RefreshImages {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            shared: Arc::clone(&services.shared),
            results: Arc::clone(&services.results),
            matcher: Arc::clone(&services.matcher),
            evaluator: Arc::clone(&services.evaluator),
            estate: Arc::clone(&services.estate),
            last_day: Mutex::default(),
        }
    }
}

impl Work for RefreshImages {
    const KIND: JobKind = JobKind::Refresh;
    const DEADLINE: Duration = REFRESH_DEADLINE;

    async fn run(&self, job: Job) -> Result<Command, JobError> {
        let Task::Refresh { before, after, done } = job.task.clone() else {
            return Err(Fault::permanent("internal", 500, "the job is not a refresh").into());
        };
        let before = match before {
            Some(blob) => Some(self.matcher.generation(blob).await?),
            None => None,
        };
        let after = self.matcher.generation(after).await?;
        let update = Arc::new(self.compare_generations(before, after).await?);
        let selection = self.select(&update, job.created_at).await?;
        let level = self.shared.handle.read(version::level).map_err(Fault::from)?;
        let run = Run { services: self, job, update, selection, level };
        let result = run.refresh_all(done).await;
        self.matcher.drop_inactive_caches().await;
        result?;
        *self.last_day.lock() = Some(run.update.day);
        Ok(run.record_command(&[], None))
    }
}

/// One attempt at a refresh.
struct Run<'a> {
    services: &'a RefreshImages,
    job: Job,
    update: Arc<Update>,
    selection: Selection,
    /// The cluster version at the start.
    level: u32,
}

/// A changed image, with the details for notifications.
type ChangedImage = (ImageChange, ImageImpact);

/// The result for one image.
type Outcome = (Option<ChangedImage>, Vec<ChangedVerdict>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Events {
    Record,
    Skip,
}

impl Run<'_> {
    /// `done` is the last image whose events an earlier attempt recorded.
    async fn refresh_all(&self, done: Option<ImageKey>) -> Result<(), Fault> {
        let Selection { running, current, older } = &self.selection;
        let is_done = |key: &ImageKey| Some(key) <= done.as_ref();
        if self.level < refresh::LEVEL {
            // Recording a change queues an evaluation job.
            let mut all = [&current[..], older].concat();
            all.sort();
            return self.refresh(&all[all.partition_point(is_done)..], Events::Record).await;
        }
        self.refresh(running, Events::Skip).await?;
        self.refresh(&current[current.partition_point(is_done)..], Events::Record).await?;
        // Events are only about current tags.
        self.refresh(older, Events::Skip).await
    }

    /// Commits each batch while the next one is computed.
    async fn refresh(&self, images: &[ImageKey], events: Events) -> Result<(), Fault> {
        let mut outcomes = Vec::new();
        for batch in images.chunks(REFRESHED_AT_A_TIME) {
            let next: Vec<_> = batch.iter().map(|key| self.refresh_image(key)).collect();
            let next = futures::stream::iter(next).buffered(self.services.evaluator.processors + 1);
            (outcomes, ()) = futures::try_join!(next.try_collect(), self.commit(outcomes, events))?;
        }
        self.commit(outcomes, events).await
    }

    async fn commit(&self, outcomes: Vec<Outcome>, events: Events) -> Result<(), Fault> {
        let (changed, verdicts): (Vec<_>, Vec<_>) = outcomes.into_iter().unzip();
        let verdicts = verdicts.into_iter().flatten().collect();
        self.services.evaluator.commit(verdicts).await?;
        if events == Events::Skip {
            return Ok(());
        }
        let changed: Vec<ChangedImage> = changed.into_iter().flatten().collect();
        for changed in changed.chunks(CHANGES_MAX) {
            let done = changed.last().map(|(it, _)| (it.account.clone(), it.digest));
            self.services.shared.propose(self.record_command(changed, done)).await?;
        }
        Ok(())
    }

    /// Builds the command that records changes up to `done`, or finishes the job.
    fn record_command(&self, changed: &[ChangedImage], done: Option<ImageKey>) -> Command {
        let (job, epoch) = (self.job.id, self.job.epoch);
        let (changes, news) = changed.iter().cloned().unzip();
        let changes = Box::new(RecordChanges { job, epoch, changes, done });
        if self.level >= refresh::LEVEL {
            refresh::Change::Announce { changes, news }.into()
        } else if self.level >= notification::LEVEL {
            notification::Change::Refreshed { changes, news }.into()
        } else {
            Command::RecordChanges(changes)
        }
    }

    async fn refresh_image(&self, key: &ImageKey) -> Result<Outcome, Fault> {
        let (RefreshImages { shared, evaluator, .. }, (account, digest)) = (self.services, key);
        let image = shared.handle.read(|view| image::get(view, account, digest))?;
        let Some(image) = image else { return Ok(Outcome::default()) };
        let baseline = evaluator.baseline(&image).await;
        let Some((difference, matched)) = self.compare(&image).await? else {
            return Ok(Outcome::default());
        };
        let is_news = difference != Difference::default();
        let Difference { added, updated, removed, facts } = difference;
        let change =
            ImageChange { account: account.clone(), digest: *digest, added, updated, removed };
        let is_running = self.selection.running.binary_search(key).is_ok();
        let changed = (change, ImageImpact { is_running, facts });
        if self.level < refresh::LEVEL {
            return Ok((Some(changed), Vec::new()));
        }
        let verdicts = async { evaluator.reevaluate(&image, matched, baseline?).await }.await;
        if verdicts.is_err() {
            // An evaluation job retries and reports the failure, without blocking other images.
            let (account, tags, images) = (account.clone(), Vec::new(), vec![*digest]);
            shared.propose(alert::Change::Settle { account, tags, images }.into()).await?;
        }
        Ok((is_news.then_some(changed), verdicts.unwrap_or_default()))
    }

    /// Compares an image's findings in both generations. Returns `None` if its verdicts cannot
    /// have changed.
    async fn compare(&self, image: &Image) -> Result<Option<(Difference, Matched)>, Fault> {
        let RefreshImages { results, matcher, .. } = self.services;
        // Apply the statements, so that suppressed findings cause no notifications.
        let statements = matcher.statements(image).await?;
        let sbom = match results.sbom_with(image, &statements.attached).await {
            Ok(sbom) => sbom,
            Err(error) if error.transient => return Err(error),
            Err(error) => {
                tracing::warn!(image = %image.digest, %error, "skipping image in refresh");
                return Ok(None);
            }
        };
        let with = |dataset| matcher.with_inputs(dataset, Arc::clone(&statements));
        let Update { before, after, epss, aged, .. } = &*self.update;
        // Another generation may have been activated since the job started.
        let newer = matcher.dataset().await?.filter(|active| !Arc::ptr_eq(active, after));
        let newer = newer.map(|newer| with(Some(newer)));
        let (before, after) = (with(before.clone()), with(Some(Arc::clone(after))));
        let (engine, epss) = (engine_with(&statements), Arc::clone(epss));
        let is_aged = aged.contains(&image.account);
        let compare = move || {
            let matches = after.find(&sbom);
            let found = difference(&before.find(&sbom), &matches, &epss);
            Ok(found.or_else(|| is_aged.then(Difference::default)).map(|found| {
                let matches = Arc::new(newer.map_or(matches, |newer| newer.find(&sbom)));
                (found, Matched { sbom, matches, engine })
            }))
        };
        Ok(blocking(compare).await?)
    }
}
