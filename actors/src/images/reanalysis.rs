//! Background re-analysis of images whose result is from an older analyzer.
//!
//! The leader pulls one image at a time and stores the new result with the command for imports, so
//! the image is unchanged until the new result is complete. An analysis job is not used, because it
//! would set the image to `not_analyzed` while the job waits, and to `analysis_failed` if the
//! registry no longer exists. See `docs/decisions/027-reanalysis.md`.

use crate::accounts;
use crate::archives::RunningImages;
use crate::images::analyzer::Analyzer;
use crate::images::version;
use crate::limits::{
    ANALYZE_DEADLINE, IMAGES_AT_A_TIME, INVENTORY_CURRENT_MS, REANALYSIS_ATTEMPTS_MAX,
    REANALYSIS_INTERVAL, REANALYSIS_RETRY_MIN_MS,
};
use crate::registries::credentials;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::usage::containers;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{AddImage, Command, Response, entities};
use kedge_model::image::{AnalysisResult, AnalysisState, Image, ImageTag, Tag};
use kedge_model::import::{self, ImageImport};
use kedge_model::tokens::AccountName;
use kedge_registry::Budget;
use kedge_state::row::StateError;
use kedge_state::{inventory, node, tag};
use kedge_storage::kv::View;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

/// The first cluster version with the command for imports.
const IMPORTS_SINCE: u32 = 8;

/// An image to analyze again. Candidates are processed in sort order, which follows the order of
/// the fields.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_idle: bool,
    analyzed_at: Option<Timestamp>,
    account: AccountName,
    digest: Digest,
}

/// The attempts of this analyzer version to replace one result. They are kept in the node's cache
/// directory, so that a restart does not reset them.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Attempts {
    count: u32,
    last_at: Timestamp,
}

impl Attempts {
    fn is_due(self, now: Timestamp) -> bool {
        let Some(failures) = self.count.checked_sub(1) else { return true };
        // An attempt in the future was recorded by a clock that was ahead.
        self.count < REANALYSIS_ATTEMPTS_MAX
            && (now.0 - self.last_at.0).abs() >= REANALYSIS_RETRY_MIN_MS << (2 * failures)
    }
}

/// Replaces outdated results. Cheap to share.
pub struct Reanalysis {
    shared: Arc<Shared>,
    analyzer: Arc<Analyzer>,
}

fn is_replaceable(image: &Image) -> bool {
    // An image that waits for an analysis job gets its result from the job.
    matches!(image.analysis, AnalysisState::Analyzed | AnalysisState::Failed)
        && image.result.as_ref().is_some_and(version::is_outdated)
}

fn tag_row(view: &dyn View, image: &Image, seen: &ImageTag) -> Result<Option<Tag>, StateError> {
    tag::tag(view, &image.account, &seen.registry, &seen.repository, &seen.tag)
}

/// Returns a tag that points to the image now.
fn current_tag(view: &dyn View, image: &Image) -> Result<Option<ImageTag>, StateError> {
    for seen in image.tags.iter().cloned().chain(tag::older_tags(view, image)?) {
        let tag = tag_row(view, image, &seen)?;
        if tag.is_some_and(|tag| tag.history.first().is_some_and(|(it, _)| *it == image.digest)) {
            return Ok(Some(seen));
        }
    }
    Ok(None)
}

fn candidates_of(
    view: &dyn View,
    images: &[Image],
    running: &RunningImages,
) -> Result<Vec<Candidate>, StateError> {
    let mut candidates = Vec::new();
    for image in images.iter().filter(|image| is_replaceable(image)) {
        let is_idle = !running.has(image);
        if !is_idle || current_tag(view, image)?.is_some() {
            let (account, digest) = (image.account.clone(), image.digest);
            candidates.push(Candidate { is_idle, analyzed_at: image.analyzed_at, account, digest });
        }
    }
    Ok(candidates)
}

/// Returns the image's reference for an attempt. Attempts rotate through its repositories.
fn reference(image: &Image, attempt_index: u32) -> Option<Reference> {
    let mut known = HashSet::new();
    let places = image.tags.iter().filter(|seen| known.insert((&seen.registry, &seen.repository)));
    let places: Vec<&ImageTag> = places.collect();
    let seen = places.iter().cycle().nth(attempt_index as usize)?;
    let (registry, repository) = (seen.registry.clone(), seen.repository.clone());
    Some(Reference { registry, repository, tag: None, digest: Some(image.digest) })
}

/// Storing a result points a tag at the image. A tag that now points to another image must not move
/// back.
fn placeholder_tag(image: &Image) -> Option<ImageTag> {
    let seen = image.tags.first().cloned()?;
    Some(ImageTag { tag: inventory::untagged(&image.digest), ..seen })
}

/// A submission that changes nothing but where the tag points.
fn submission(image: &Image, seen: &ImageTag, force: bool) -> AddImage {
    AddImage {
        account: image.account.clone(),
        digest: image.digest,
        parent_digest: image.parent_digest,
        image_id: image.image_id,
        registry: seen.registry.clone(),
        repository: seen.repository.clone(),
        tag: seen.tag.clone(),
        platform: image.platform.clone(),
        annotations: Vec::new(),
        dockerfile: None,
        force,
        created_at: None,
    }
}

impl Reanalysis {
    pub(crate) const fn new(shared: Arc<Shared>, analyzer: Arc<Analyzer>) -> Self {
        Self { shared, analyzer }
    }

    /// Runs the periodic task, which re-analyzes the part of `work.reanalysis.images_an_hour` that
    /// falls in one interval.
    pub(crate) async fn run_scheduled(&self) -> Result<u64, Fault> {
        let options = &self.shared.options.reanalysis;
        if !options.enabled || !self.shared.options.analyze {
            return Ok(0);
        }
        let share = u64::from(options.images_an_hour) * REANALYSIS_INTERVAL.as_secs();
        self.run(share.div_ceil(3_600)).await
    }

    /// Tries at most `images_max` outdated images: running images first, then the images with the
    /// oldest analysis. Returns the number of attempts, including failed attempts.
    pub async fn run(&self, images_max: u64) -> Result<u64, Fault> {
        let shared = &self.shared;
        if shared.handle.read(kedge_state::version::level)? < IMPORTS_SINCE {
            return Ok(0);
        }
        // Registries that are unavailable or low on pull budget are skipped until the next run.
        let (mut count, mut paused) = (0, BTreeSet::new());
        let (candidates, failure) = self.candidates().await?;
        for candidate in candidates {
            let is_active = shared.handle.read(|view| node::takes_work(view, shared.node))?;
            if count == images_max || !is_active || !shared.handle.is_leader() {
                break;
            }
            count += u64::from(self.attempt(&candidate, &mut paused).await?);
        }
        failure.map_or(Ok(count), Err)
    }

    /// Also returns the error of an account that could not be read, which must not stop the others.
    async fn candidates(&self) -> Result<(Vec<Candidate>, Option<Fault>), Fault> {
        let mut all = Vec::new();
        let mut failure = None;
        for account in accounts::enabled(&self.shared.handle)? {
            match self.candidates_in(account.clone()).await {
                Ok(candidates) => all.extend(candidates),
                Err(fault) => {
                    failure = Some(Fault { message: format!("{account}: {fault}"), ..fault })
                }
            }
        }

        all.sort_unstable();
        Ok((all, failure))
    }

    async fn candidates_in(&self, account: AccountName) -> Result<Vec<Candidate>, Fault> {
        let shared = Arc::clone(&self.shared);
        let owner = account.clone();
        let images = blocking(move || Ok(outdated_images(&shared, &owner))).await??;
        if images.is_empty() {
            return Ok(Vec::new());
        }

        let since = self.shared.now().plus_ms(-INVENTORY_CURRENT_MS);
        let containers = containers(&self.shared, &account, since).await?;

        let shared = Arc::clone(&self.shared);
        let choose = move || {
            let running =
                shared.handle.read(|view| RunningImages::read(view, &account, &containers))?;
            shared.handle.read(|view| candidates_of(view, &images, &running))
        };
        Ok(blocking(move || Ok(choose())).await??)
    }

    /// Returns false if the image was skipped.
    async fn attempt(
        &self,
        candidate: &Candidate,
        paused: &mut BTreeSet<String>,
    ) -> Result<bool, Fault> {
        let Candidate { account, digest, analyzed_at, .. } = candidate;
        let Some(image) = self.unchanged(candidate)? else { return Ok(false) };

        // A result that was held for approval before the upgrade was finalized needs a new attempt.
        let level = self.shared.handle.read(kedge_state::version::level)?;
        let version = version::current();
        let key = format!("reanalysis\0{account}\0{digest}\0{analyzed_at:?}\0{version}\0{level}");
        let earlier = self.attempts(&key).await?;
        let now = self.shared.now();
        let reference = reference(&image, earlier.count)
            .filter(|reference| earlier.is_due(now) && !paused.contains(&reference.registry));
        let Some(reference) = reference else { return Ok(false) };
        let (registry, attempt) = (reference.registry.clone(), earlier.count + 1);
        // Record the attempt first, so that an image that crashes the node is not retried at every
        // start.
        self.record(&key, Attempts { count: attempt, last_at: now }).await?;
        let Err(error) = self.replace(candidate, &image, reference).await else { return Ok(true) };
        if error.transient {
            paused.insert(registry);
        }
        if matches!(error.code.as_str(), "pull_budget_low" | "rate_limited") {
            tracing::info!(%error, "re-analysis deferred because of the registry's rate limit");
            self.record(&key, earlier).await?;
            return Ok(false);
        }
        tracing::warn!(
            %account,
            image = %digest,
            %error,
            attempt,
            attempts_max = REANALYSIS_ATTEMPTS_MAX,
            "re-analysis failed, the previous result stays in use"
        );
        Ok(true)
    }

    /// Returns the image, unless it was deleted, analyzed or imported since it became a candidate.
    fn unchanged(&self, candidate: &Candidate) -> Result<Option<Image>, Fault> {
        let Candidate { account, digest, analyzed_at, .. } = candidate;
        let image =
            self.shared.handle.read(|view| kedge_state::image::brief(view, account, digest))?;
        Ok(image.filter(|image| image.analyzed_at == *analyzed_at && is_replaceable(image)))
    }

    async fn attempts(&self, key: &str) -> Result<Attempts, Fault> {
        let (cache, key) = (self.shared.cache.clone(), key.to_owned());
        let bytes = blocking(move || Ok(cache.get(&key))).await?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default())
    }

    async fn record(&self, key: &str, attempts: Attempts) -> Result<(), Fault> {
        let (cache, key) = (self.shared.cache.clone(), key.to_owned());
        let put = move || {
            cache.put(&key, serde_json::json!(attempts).to_string().as_bytes());
            Ok(())
        };
        Ok(blocking(put).await?)
    }

    async fn replace(
        &self,
        candidate: &Candidate,
        image: &Image,
        reference: Reference,
    ) -> Result<(), Fault> {
        let result = self.pull(image, reference).await?;
        let Some(image) = self.unchanged(candidate)? else { return Ok(()) };

        let seen = self.shared.handle.read(|view| current_tag(view, &image))?;
        match seen.or_else(|| placeholder_tag(&image).filter(|_| !candidate.is_idle)) {
            Some(seen) => self.store(&image, &seen, result).await,
            None => Ok(()),
        }
    }

    /// Analyzes an image now, because a document of its result is lost.
    pub(crate) async fn recreate(&self, image: &Image) -> Result<(), Fault> {
        let failed = |text: &str| Fault::permanent("analysis_unavailable", 409, text);
        if !self.shared.options.analyze {
            return Err(failed(
                "this node does not analyze images; run 'kedgectl image add --force'",
            ));
        }

        let reference = reference(image, 0).ok_or_else(|| failed("the image has no repository"))?;
        let result = self.pull(image, reference).await?;

        let seen = self.shared.handle.read(|view| current_tag(view, image))?;
        match seen.or_else(|| placeholder_tag(image)) {
            Some(seen) => self.store(image, &seen, result).await,
            None => Ok(()),
        }
    }

    async fn pull(&self, image: &Image, reference: Reference) -> Result<AnalysisResult, Fault> {
        let (shared, registry) = (&self.shared, &reference.registry);
        let endpoint =
            credentials::for_repository(shared, &image.account, registry, &reference.repository)
                .await?;
        let budget = shared.registry.budget_now(&endpoint, &reference).await?;
        if let Some(budget) = budget.filter(Budget::is_low) {
            let text = format!("registry {registry}: {budget}");
            return Err(Fault::transient("pull_budget_low", 429, text));
        }
        // Pull as attempt 1, so that the analysis fails while the policy is unavailable. It is
        // retried later.
        let pull = tokio::time::timeout(
            ANALYZE_DEADLINE,
            self.analyzer.pull(image, reference, 1, Arc::default()),
        );
        pull.await.map_err(|_| {
            let seconds = ANALYZE_DEADLINE.as_secs();
            let text = format!("the analysis timed out after {seconds} s");
            Fault::transient("deadline", 504, text)
        })?
    }

    /// Replaces the result of an image. `seen` is a tag that pointed to the image when `image` was
    /// read.
    ///
    /// The command is unconditional, so it can undo a deletion of the image or a move of the tag
    /// that happened since then. Such a change is applied again afterward.
    pub async fn store(
        &self,
        image: &Image,
        seen: &ImageTag,
        result: AnalysisResult,
    ) -> Result<(), Fault> {
        let shared = &self.shared;
        let add = submission(image, seen, true);
        let change = ImageImport { add, result, import: None, vex: None };
        let change = entities::Change::Import(import::Change::Image(Box::new(change)));
        let response = shared.propose(Command::Entity(Box::new(change))).await?;
        let Some(stored) = imported_image(response) else {
            return Err(Fault::permanent("internal", 500, "the import returned no image"));
        };
        if stored.created_at != image.created_at {
            let (account, digest) = (stored.account, stored.digest);
            shared.propose(Command::DeleteImage { account, digest, force: false }).await?;
            return Ok(());
        }
        let displaced = shared.handle.read(|view| {
            let history = tag_row(view, image, seen)?.map(|tag| tag.history).unwrap_or_default();
            match history.as_slice() {
                [head, (other, _), ..] if *head == (image.digest, stored.last_updated) => {
                    kedge_state::image::brief(view, &image.account, other)
                }
                _ => Ok(None),
            }
        })?;
        if let Some(other) = displaced {
            shared.propose(Command::AddImage(Box::new(submission(&other, seen, false)))).await?;
        }
        Ok(())
    }
}

fn imported_image(response: Response) -> Option<Image> {
    let Response::Entity(answer) = response else { return None };
    let entities::Answer::Import(import::Answer::Image(image)) = *answer else { return None };
    Some(*image)
}

/// Reads the account's images page by page. Blocks.
fn outdated_images(shared: &Shared, account: &AccountName) -> Result<Vec<Image>, StateError> {
    let (mut outdated, mut after) = (Vec::new(), None);
    loop {
        let page = shared.handle.read(|view| {
            kedge_state::image::of_account(view, account, after.as_ref(), IMAGES_AT_A_TIME)
        })?;
        let Some(last) = page.last() else { return Ok(outdated) };
        after = Some(last.digest);
        outdated.extend(page.into_iter().filter(is_replaceable));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archives::running::tests::image;

    #[test]
    fn attempts_back_off_and_end() {
        let is_due = |count, hours: i64| {
            Attempts { count, last_at: Timestamp(0) }.is_due(Timestamp(hours * 3_600_000))
        };
        assert!(is_due(0, 0));
        for (count, hours) in [(1, 1), (2, 4), (3, 16), (4, 64)] {
            assert!(!is_due(count, hours - 1) && is_due(count, hours), "{count}");
        }
        assert!(!is_due(REANALYSIS_ATTEMPTS_MAX, 1_000_000));
    }

    #[test]
    fn attempts_rotate_through_the_repositories() {
        let mut image = image("a", "a", "linux/amd64", "1");
        let first = image.tags[0].clone();
        image.tags.push(ImageTag { tag: "2".into(), ..first.clone() });
        image.tags.push(ImageTag { repository: "copy".into(), ..first });
        let tried = [0, 1, 2].map(|index| reference(&image, index).unwrap().repository);
        assert_eq!(tried, ["app", "copy", "app"]);
        image.tags.clear();
        assert!(reference(&image, 0).is_none());
    }
}
