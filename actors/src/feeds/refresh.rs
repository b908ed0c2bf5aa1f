//! The refresh job, which one node runs after a new generation is activated.
//!
//! `selection` uses the package index to find the current images that can be affected, and the
//! `changes` to their packages. If a statement may be about one of these (`waived`), the job compares
//! the image's own findings in both generations. It records the differences as events and
//! notifications. A cursor in the job keeps a retry from repeating an event. Verdicts are the
//! task of [`crate::reconcile`].

mod changes;
mod selection;
mod waived;

pub(crate) use changes::{FindingChange, changes};

use crate::checks::matcher::{Matcher, ensure_readable};
use crate::estate::Estate;
use crate::images::results::Results;
use crate::limits::{REFRESH_DEADLINE, REFRESHED_AT_A_TIME};
use crate::runtime::fault::Fault;
use crate::runtime::pinned;
use crate::runtime::pool::{JobError, Work};
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use changes::{Difference, difference};
use futures::{FutureExt, TryStreamExt};
use kedge_artifact::digest::Digest;
use kedge_model::command::{Command, ImageChange, RecordChanges};
use kedge_model::image::Image;
use kedge_model::job::{Job, JobKind, Task};
use kedge_model::limits::CHANGES_MAX;
use kedge_model::notification::{self, ImageImpact};
use kedge_model::refresh;
use kedge_model::tokens::AccountName;
use kedge_state::{image, version};
use selection::{Selection, Update};
use std::sync::Arc;
use std::time::Duration;
use waived::WaivedIds;

type ImageKey = (AccountName, Digest);

/// The refresh job.
#[derive(Clone)]
pub struct RefreshImages {
    shared: Arc<Shared>,
    results: Arc<Results>,
    matcher: Arc<Matcher>,
    estate: Arc<Estate>,
    processors: usize,
}

impl RefreshImages {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            shared: Arc::clone(&services.shared),
            results: Arc::clone(&services.results),
            matcher: Arc::clone(&services.matcher),
            estate: Arc::clone(&services.estate),
            processors: services.evaluator.processors,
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
        let run = Arc::new(Run {
            services: self.clone(),
            job,
            update,
            selection,
            level,
            waived: WaivedIds::default(),
        });
        let result = run.refresh(done).await;
        self.matcher.drop_inactive_caches().await;
        result?;
        Ok(run.record_command(&[], None))
    }
}

/// One attempt at a refresh.
struct Run {
    services: RefreshImages,
    job: Job,
    update: Arc<Update>,
    selection: Selection,
    /// The cluster version at the start.
    level: u32,
    waived: WaivedIds,
}

/// A changed image, with the details for notifications.
type ChangedImage = (ImageChange, ImageImpact);

impl Run {
    /// Records each batch while the next one is computed. `done` is the last image whose events an
    /// earlier attempt recorded.
    async fn refresh(self: &Arc<Self>, done: Option<ImageKey>) -> Result<(), Fault> {
        let images = &self.selection.images;
        let remaining = &images[images.partition_point(|key| Some(key) <= done.as_ref())..];

        let mut changed = Vec::new();
        for batch in remaining.chunks(REFRESHED_AT_A_TIME) {
            (changed, ()) = futures::try_join!(self.refresh_batch(batch), self.record(changed))?;
        }
        self.record(changed).await
    }

    /// The result has the order of `keys`, which the cursor depends on.
    async fn refresh_batch(
        self: &Arc<Self>,
        keys: &[ImageKey],
    ) -> Result<Vec<ChangedImage>, Fault> {
        let refresh = |key: &ImageKey| {
            let this = Arc::clone(self);
            let key = key.clone();
            async move { this.refresh_image(&key).await }.boxed()
        };
        let futures: Vec<_> = keys.iter().map(refresh).collect();
        let results = pinned::run(
            futures.into_iter(),
            self.services.processors,
            keys.len(),
            pinned::Priority::Background,
        );

        let results: Vec<Option<ChangedImage>> = results.try_collect().await?;
        let mut changed: Vec<ChangedImage> = results.into_iter().flatten().collect();
        changed.sort_by(|(a, _), (b, _)| (&a.account, a.digest).cmp(&(&b.account, b.digest)));
        Ok(changed)
    }

    async fn record(&self, changed: Vec<ChangedImage>) -> Result<(), Fault> {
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

    async fn refresh_image(&self, key: &ImageKey) -> Result<Option<ChangedImage>, Fault> {
        let (account, digest) = key;
        let image = self.services.shared.handle.read(|view| image::get(view, account, digest))?;
        let Some(image) = image else { return Ok(None) };
        let Some(Difference { added, updated, removed, facts }) = self.compare(&image).await?
        else {
            return Ok(None);
        };

        let change =
            ImageChange { account: account.clone(), digest: *digest, added, updated, removed };
        let is_running = self.selection.running.binary_search(key).is_ok();
        Ok(Some((change, ImageImpact { is_running, facts })))
    }

    /// Compares an image's findings in both generations. Returns `None` if there is nothing to
    /// report.
    async fn compare(&self, image: &Image) -> Result<Option<Difference>, Fault> {
        let RefreshImages { shared, results, matcher, .. } = &self.services;
        if let Some(changes) = shared.handle.read(|view| self.update.changes(view, image))
            && !self.waived.may_cover(shared, matcher, image, &changes).await?
        {
            return Ok(Difference::of(changes));
        }

        // Apply the statements, so that suppressed findings cause no notifications.
        let statements = matcher.statements(image, None).await?;
        let sbom = match results.sbom_with(image, &statements.attached).await {
            Ok(sbom) => sbom,
            Err(error) if error.transient => return Err(error),
            Err(error) => {
                tracing::warn!(image = %image.digest, %error, "skipping image in refresh");
                return Ok(None);
            }
        };
        results.evict(image);

        let _turn = matcher.memory_turn(&sbom).await;
        let before = matcher.with_inputs(self.update.before.clone(), Arc::clone(&statements));
        let after = matcher.with_inputs(Some(Arc::clone(&self.update.after)), statements);
        let compare = move || {
            let [before, after] = [before, after].map(|matcher| matcher.find(&sbom));
            let difference = difference(&before.findings, &after.findings);
            Ok((ensure_readable(&before.problems), ensure_readable(&after.problems), difference))
        };

        match blocking(compare).await? {
            (Ok(()), Ok(()), difference) => Ok(difference),
            (_, Err(damaged), _) => matcher.repair().await.and(Err(damaged)),
            // Old findings would be reported as new.
            (Err(error), Ok(()), _) => {
                tracing::warn!(image = %image.digest, %error, "skipping image in refresh");
                Ok(None)
            }
        }
    }
}
