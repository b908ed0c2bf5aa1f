//! The refresh job. After a new generation is activated, one worker in the cluster compares each
//! image's findings under the old and new generation (`changes`) and records the images that
//! changed.

mod changes;

use crate::checks::corrections;
use crate::checks::matcher::Matcher;
use crate::estate::{AffectedDocuments, Estate};
use crate::images::results::Results;
use crate::limits::{IMAGES_AT_A_TIME, REFRESH_DEADLINE, REFRESHED_AT_A_TIME};
use crate::notifications::running::Running;
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, Work};
use crate::runtime::shared::{Shared, blocking};
use changes::{Difference, difference};
use futures::{StreamExt, TryStreamExt};
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{ChangedPackages, Dataset, touched};
use kedge_model::command::{Command, ImageChange, RecordChanges, entities};
use kedge_model::image::Image;
use kedge_model::job::{Job, JobKind, Task};
use kedge_model::limits::CHANGES_MAX;
use kedge_model::notification::{self, ImageImpact, VulnerabilityFact};
use kedge_model::tokens::AccountName;
use kedge_state::{image, version};
use std::sync::Arc;
use std::time::Duration;

/// The refresh job.
pub struct RefreshImages {
    shared: Arc<Shared>,
    results: Arc<Results>,
    matcher: Arc<Matcher>,
    estate: Arc<Estate>,
}

/// The two generations that a refresh compares.
struct GenerationPair {
    before: Option<Arc<Dataset>>,
    after: Arc<Dataset>,
    /// The differences between them.
    touched: Arc<ChangedPackages>,
    /// The affected documents, if the index can determine them.
    affected: Option<AffectedDocuments>,
    /// When the newer generation was activated.
    since: Timestamp,
}

impl GenerationPair {
    /// Returns true if only one of the generations has KEV or EPSS data, which affects every
    /// finding.
    fn has_new_kind(&self) -> bool {
        self.before.as_ref().is_some_and(|before| before.enrichment() != self.after.enrichment())
    }
}

type RefreshCursor = Option<(AccountName, Digest)>;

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
        let touched = Arc::new(compare(before.clone(), Arc::clone(&after)).await?);
        let affected = match &before {
            Some(before) => self.affected(before, &after, &touched).await,
            None => None,
        };
        let pair = GenerationPair { before, after, touched, affected, since: job.created_at };
        let changes = self.refresh(&job, &pair, done).await;
        self.matcher.drop_inactive_caches().await;
        Ok(self.record_command(&job, changes?, None)?)
    }
}

/// Returns the changes that the new generation may cause. Without a previous generation, everything
/// may change.
async fn compare(
    before: Option<Arc<Dataset>>,
    after: Arc<Dataset>,
) -> Result<ChangedPackages, Fault> {
    let Some(before) = before else { return Ok(ChangedPackages::default()) };
    let compared = blocking(move || Ok(touched(&before, &after))).await?;
    compared.map_err(|error| Fault::permanent("feed_generation_unreadable", 500, error.to_string()))
}

/// A changed image, with the details for notifications.
type ChangedImage = (ImageChange, ImageImpact);

impl RefreshImages {
    /// Builds the command that records the changes. Older cluster versions do not use the
    /// notification details.
    fn record_command(
        &self,
        job: &Job,
        changed: Vec<ChangedImage>,
        done: RefreshCursor,
    ) -> Result<Command, Fault> {
        let (job, epoch) = (job.id, job.epoch);
        let (changes, news) = changed.into_iter().unzip();
        let changes = Box::new(RecordChanges { job, epoch, changes, done });
        if self.shared.handle.read(version::level)? < notification::LEVEL {
            return Ok(Command::RecordChanges(changes));
        }
        let change = notification::Change::Refreshed { changes, news };
        Ok(Command::Entity(Box::new(entities::Change::Notification(change))))
    }

    #[must_use]
    pub fn new(
        shared: Arc<Shared>,
        results: Arc<Results>,
        matcher: Arc<Matcher>,
        estate: Arc<Estate>,
    ) -> Self {
        Self { shared, results, matcher, estate }
    }

    /// Returns `None` if the index fails, in which case every image is compared.
    async fn affected(
        &self,
        before: &Arc<Dataset>,
        after: &Arc<Dataset>,
        touched: &Arc<ChangedPackages>,
    ) -> Option<AffectedDocuments> {
        let (before, after, touched) = (Arc::clone(before), Arc::clone(after), Arc::clone(touched));
        let found = self.estate.affected_documents(before, after, touched).await;
        found.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to find affected images in the index, refreshing all images");
            None
        })
    }

    /// Compares all images after `done` and records the changes in batches. The last batch is
    /// returned instead of recorded.
    async fn refresh(
        &self,
        job: &Job,
        pair: &GenerationPair,
        mut done: RefreshCursor,
    ) -> Result<Vec<ChangedImage>, Fault> {
        let (mut changes, mut running) = (Vec::new(), Running::default());
        loop {
            let read = |view: &dyn kedge_storage::kv::View| {
                image::page(view, done.as_ref(), IMAGES_AT_A_TIME)
            };
            let images = self.shared.handle.read(read)?;
            let is_last = images.len() < IMAGES_AT_A_TIME;
            let compared = images.into_iter().map(|image| async move {
                let change = self.compare(pair, &image).await?;
                Ok::<_, Fault>((image, change))
            });
            let compared = futures::stream::iter(compared).buffered(REFRESHED_AT_A_TIME);
            futures::pin_mut!(compared);
            while let Some((image, change)) = compared.try_next().await? {
                if let Some((change, facts)) = change {
                    let is_running = running.has(&self.shared, &image).await;
                    changes.push((change, ImageImpact { is_running, facts }));
                }
                done = Some((image.account, image.digest));
                if changes.len() == CHANGES_MAX {
                    let piece = std::mem::take(&mut changes);
                    self.shared.propose(self.record_command(job, piece, done.clone())?).await?;
                }
            }
            if is_last {
                return Ok(changes);
            }
        }
    }

    /// Returns the changes for one image, if any.
    async fn compare(
        &self,
        pair: &GenerationPair,
        image: &Image,
    ) -> Result<Option<(ImageChange, Vec<VulnerabilityFact>)>, Fault> {
        let Some(result) = &image.result else { return Ok(None) };
        if image.analyzed_at.is_some_and(|at| at >= pair.since) {
            // The image was first evaluated with the newer generation.
            return Ok(None);
        }
        let content = result.sbom_content;
        if pair.has_new_kind() || self.is_corrected(image).await? {
            // The index and the lookup keys cover only uncorrected packages and advisories.
            return self.difference(pair, image, content).await;
        }
        if pair.affected.as_ref().and_then(|affected| affected.has(&content)) == Some(false) {
            return Ok(None);
        }
        let (touched, after) = (Arc::clone(&pair.touched), Arc::clone(&pair.after));
        let is_touched = self.matcher.is_touched(touched, after, content).await?;
        if is_touched == Some(false) {
            return Ok(None);
        }
        if is_touched.is_none()
            && let Some(sbom) = self.sbom(image).await?
        {
            self.matcher.record_lookups(Arc::clone(&pair.after), content, sbom).await?;
        }
        self.difference(pair, image, content).await
    }

    /// Returns true if a correction applies to any of the image's packages.
    async fn is_corrected(&self, image: &Image) -> Result<bool, Fault> {
        let rules = corrections::of_account(&self.shared, &image.account)?;
        if rules.is_empty() {
            return Ok(false);
        }
        let Some(sbom) = self.sbom(image).await? else { return Ok(false) };
        let rules: Vec<_> = rules.iter().map(|it| corrections::rule(&it.rule)).collect();
        let fits =
            move || Ok(rules.iter().any(|rule| sbom.packages.iter().any(|it| rule.fits(it))));
        Ok(blocking(fits).await?)
    }

    /// Returns `None` for a corrupt SBOM, so that it does not block the refresh of other images.
    async fn sbom(&self, image: &Image) -> Result<Option<Arc<Sbom>>, Fault> {
        match self.results.sbom(image).await {
            Ok(sbom) => Ok(Some(sbom)),
            Err(error) if error.transient => Err(error),
            Err(error) => {
                tracing::warn!(image = %image.digest, %error, "skipping image in refresh");
                Ok(None)
            }
        }
    }

    /// Compares an image's findings under both generations.
    async fn difference(
        &self,
        pair: &GenerationPair,
        image: &Image,
        content: Digest,
    ) -> Result<Option<(ImageChange, Vec<VulnerabilityFact>)>, Fault> {
        let Some(sbom) = self.sbom(image).await? else { return Ok(None) };
        let after = Some(Arc::clone(&pair.after));
        // Apply the statements, so that suppressed findings cause no notifications.
        let statements = self.matcher.statements(image).await?;
        let (matcher, before) = (&self.matcher, pair.before.clone());
        let before =
            matcher.matches_in(before, content, Arc::clone(&sbom), Arc::clone(&statements)).await?;
        let after = matcher.matches_in(after, content, sbom, statements).await?;
        Ok(difference(&before, &after).map(|Difference { added, updated, removed, facts }| {
            let (account, digest) = (image.account.clone(), image.digest);
            (ImageChange { account, digest, added, updated, removed }, facts)
        }))
    }
}

/// Returns true if two results for one package are equivalent for users and policies.
pub(crate) fn is_same(before: &[Finding], after: &[Finding]) -> bool {
    let matches =
        |findings: &[Finding]| Matches { findings: findings.to_vec(), ..Matches::default() };
    difference(&matches(before), &matches(after)).is_none()
}
