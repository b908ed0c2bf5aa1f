//! Previews the effect of a policy on all images in an account. Each image is evaluated against
//! both the candidate and the baseline policy, and no verdict is stored. Its findings are cached for
//! the next preview. `totals` adds up the outcomes, and `sources` previews sources and uploaded SBOMs.

mod sources;
mod totals;

use crate::checks::cached_facts::{self, CachedFindings};
use crate::checks::evaluator::Evaluator;
use crate::checks::facts::Facts;
use crate::checks::names;
use crate::checks::policy_context::PolicyContext;
use crate::images::contents::Contents;
use crate::limits::{PREVIEW_CHANGES_MAX, PREVIEW_TIMEOUT, PREVIEWED_AT_A_TIME, PREVIEWS_KEPT_MAX};
use crate::runtime::cache::Cache;
use crate::runtime::fault::Fault;
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{blocking, free};
use futures::{StreamExt, TryStreamExt};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Action;
use kedge_model::image::{Image, ImageTag};
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::tokens::AccountName;
use kedge_policy::compare::{Comparison, ComparisonResult};
use kedge_policy::{ImageName, Policy, RequiredContext};
use kedge_state::account::{self, AccountKey};
use kedge_state::{image, listing};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;
use totals::PreviewTotals;

pub use kedge_policy::compare::{Cause, GapChange};
pub use sources::{SourceChange, SourcePreview};

/// The changes that a policy would cause.
#[derive(Debug, Clone, Default)]
pub struct Preview {
    /// ID of the baseline policy.
    pub compared_with: String,
    /// Number of images that a tag points to.
    pub image_count: u64,
    /// Number of images that were evaluated, or that both policies treat the same.
    pub looked_at_count: u64,
    /// Number of evaluated images that the policy cannot evaluate completely.
    pub incomplete_count: u64,
    /// Skipped images, by reason.
    pub left_out: BTreeMap<Reason, LeftOut>,
    /// Number of images whose verdict would change to go, warn and stop, in that order.
    pub newly: [u64; 3],
    /// The rules that cause changes, sorted by the number of affected images, descending.
    pub rules: Vec<(Rule, u64)>,
    /// Images whose verdict would change, strictest first; at most `PREVIEW_CHANGES_MAX`.
    pub changes: Vec<ImageChange>,
    /// Images that are incomplete with either policy, by tag; at most `PREVIEW_CHANGES_MAX`.
    pub gaps: Vec<(String, Digest, GapChange)>,
}

/// Why an image was skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// The preview's deadline passed.
    Time,
    NotAnalyzed,
    /// The image's documents cannot be read.
    Unreadable,
}

/// The images skipped for one reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftOut {
    pub count: u64,
    /// The tag of one such image.
    pub example: String,
}

/// Identifies a rule by rule set, rule, gate and trigger.
pub type Rule = [String; 4];

/// An image whose verdict would change.
#[derive(Debug, Clone)]
pub struct ImageChange {
    pub digest: Digest,
    /// The evaluated tag. If several tags were evaluated, the tag with the strictest new verdict.
    pub tag: String,
    /// The verdict of the baseline policy.
    pub before: Action,
    pub after: Action,
    /// The parts of the policy that cause the stricter of the two verdicts, or that waive it.
    pub causes: Vec<Cause>,
    pub gap_change: Option<GapChange>,
}

/// Recent previews for pagination, and a lock for one preview at a time, as each uses all CPUs.
pub(super) struct Previews {
    recent: RecentCache<Key, Preview>,
    turn: Mutex<()>,
}

/// The account and both policy documents.
type Key = (AccountKey, Digest, Digest);

impl Default for Previews {
    fn default() -> Self {
        let recent = RecentCache::new(PREVIEWS_KEPT_MAX, PREVIEW_CHANGES_MAX);
        Self { recent, turn: Mutex::default() }
    }
}

/// State shared by all images in one preview.
struct Run {
    account: AccountName,
    before: Arc<Policy>,
    after: Arc<Policy>,
    /// Empty without feed data.
    generation: String,
    now: Timestamp,
    deadline: Instant,
    /// Cursor for the next batch of images; `None` after the last batch.
    next: Mutex<Option<Option<Digest>>>,
}

/// An image's policy contexts, by tag index.
type PolicyContexts = BTreeMap<usize, PolicyContext>;

/// An image with the tags that point to it.
struct Subject {
    image: Image,
    tags: Vec<ImageTag>,
}

enum Outcome {
    /// Both policies treat the image the same.
    Unchanged,
    Evaluated {
        compared: ComparisonResult,
        tag: String,
    },
    /// The image's facts are not cached and must be gathered.
    Unknown,
    Skipped(Reason),
}

impl Evaluator {
    /// Compares the verdicts of a policy with those of the policy `with` (default: the active one)
    /// for all images that a tag points to. `document` is the digest of the policy's text. Later
    /// pages reuse the result of the first page while it is cached.
    pub async fn preview(
        &self,
        account: &AccountName,
        (after, document): (Arc<Policy>, Digest),
        with: Option<&str>,
        is_further: bool,
    ) -> Result<Arc<Preview>, Fault> {
        let before = self.policy(account, with).await?;
        let owner = self.shared.handle.read(|view| account::key(view, account))?;
        let key = (owner, before.document, document);
        let known = self.previews.recent.get(&key).filter(|_| is_further);
        if let Some(known) = known {
            return Ok(known);
        }
        let _turn = self.previews.turn.lock().await;
        let data = self.matcher.dataset().await?;
        let run = Arc::new(Run {
            account: account.clone(),
            before: before.policy,
            after,
            generation: data.iter().map(|data| data.manifest().generation.as_str()).collect(),
            now: self.shared.now(),
            deadline: Instant::now() + PREVIEW_TIMEOUT,
            next: Mutex::new(Some(None)),
        });
        let mut preview = self.run(&run).await?;
        preview.compared_with = before.id;
        let preview = Arc::new(preview);
        free(self.previews.recent.insert(
            key,
            preview.changes.len().max(preview.gaps.len()),
            &preview,
        ));
        Ok(preview)
    }

    async fn run(&self, run: &Arc<Run>) -> Result<Preview, Fault> {
        let workers = (0..self.processors).map(|_| self.work(run));
        let mut found = PreviewTotals::default();
        for part in futures::future::try_join_all(workers).await? {
            found.join(part);
        }
        // The images with cached facts are evaluated. Gather the facts of the remaining images
        // until the deadline.
        let unknown = std::mem::take(&mut found.unknown).into_iter();
        let gathered = unknown.map(|(digest, tag)| async move {
            match Instant::now() < run.deadline {
                true => self.gather_and_evaluate(run, digest, tag).await,
                false => Ok((digest, tag, Outcome::Skipped(Reason::Time))),
            }
        });
        let mut gathered = futures::stream::iter(gathered).buffer_unordered(self.processors);
        while let Some((digest, tag, outcome)) = gathered.try_next().await? {
            found.add(digest, tag, outcome);
        }
        Ok(found.preview())
    }

    /// Evaluates batches of images until none are left.
    async fn work(&self, run: &Arc<Run>) -> Result<PreviewTotals, Fault> {
        let mut found = PreviewTotals::default();
        while let Some(subjects) = self.next(run).await? {
            if run.reads_files() || run.reads_packages() || run.required_context().is_any() {
                for subject in subjects {
                    let (digest, tag) = (subject.image.digest, subject.name());
                    let outcome = self.evaluate_with_context(run, subject).await?;
                    found.add(digest, tag, outcome);
                }
                continue;
            }
            let mut engines = Vec::with_capacity(subjects.len());
            for subject in &subjects {
                engines.push(self.matcher.engine(&subject.image, None).await?);
            }
            let (cache, run) = (self.shared.cache.clone(), Arc::clone(run));
            let evaluate = move || {
                let comparison = Comparison::new(&run.before, &run.after);
                let outcomes = subjects.into_iter().zip(engines).map(|(subject, engine)| {
                    let read = || run.cached(&cache, &subject.image, &engine, None);
                    let outcome =
                        run.evaluate(&comparison, &subject, read, None, &PolicyContexts::new());
                    (subject.image.digest, subject.name(), outcome)
                });
                Ok(outcomes.collect::<Vec<_>>())
            };
            for (digest, tag, outcome) in blocking(evaluate).await? {
                found.add(digest, tag, outcome);
            }
        }
        Ok(found)
    }

    /// Returns the next batch of images that a tag points to.
    async fn next(&self, run: &Arc<Run>) -> Result<Option<Vec<Subject>>, Fault> {
        let mut next = run.next.lock().await;
        let Some(after) = *next else { return Ok(None) };
        let (handle, own) = (self.shared.handle.clone(), Arc::clone(run));
        let read = move || {
            let read = |view: &dyn View| {
                let images =
                    image::of_account(view, &own.account, after.as_ref(), PREVIEWED_AT_A_TIME)?;
                listing::with_current_tags(view, images)
            };
            Ok(handle.read(read))
        };
        let listed = blocking(read).await??;
        let last = listed.last().map(|listed| listed.image.digest);
        *next = last.filter(|_| listed.len() == PREVIEWED_AT_A_TIME).map(Some);
        let subjects = listed.into_iter().filter(|listed| !listed.tags.is_empty());
        Ok(Some(subjects.map(|row| Subject { image: row.image, tags: row.tags }).collect()))
    }

    /// Evaluates an image against rules that read its files, its packages or its policy context.
    async fn evaluate_with_context(
        &self,
        run: &Arc<Run>,
        subject: Subject,
    ) -> Result<Outcome, Fault> {
        let tag_indexes = run.tags_to_evaluate(&subject);
        if tag_indexes.is_empty() {
            return Ok(Outcome::Unchanged);
        }
        if subject.image.result.is_none() {
            return Ok(Outcome::Skipped(Reason::NotAnalyzed));
        }
        if Instant::now() >= run.deadline {
            return Ok(Outcome::Skipped(Reason::Time));
        }
        let sbom = match run.reads_packages() {
            true => self.results.sbom(&subject.image).await.map(Some),
            false => Ok(None),
        };
        let contents = match run.reads_files() {
            true => self.results.contents(&subject.image).await.map(Some),
            false => Ok(None),
        };
        let (Ok(sbom), Ok(contents), Ok(contexts)) =
            (sbom, contents, self.contexts(run, &subject, tag_indexes).await)
        else {
            return Ok(Outcome::Skipped(Reason::Unreadable));
        };
        let engine = self.matcher.engine(&subject.image, None).await?;
        let (cache, run) = (self.shared.cache.clone(), Arc::clone(run));
        let evaluate = move || {
            let comparison = Comparison::new(&run.before, &run.after);
            let read = || run.cached(&cache, &subject.image, &engine, contents);
            Ok(run.evaluate(&comparison, &subject, read, sbom.as_deref(), &contexts))
        };
        Ok(blocking(evaluate).await?)
    }

    /// Loads the policy context for each evaluated tag, by tag index.
    async fn contexts(
        &self,
        run: &Run,
        subject: &Subject,
        tag_indexes: Vec<usize>,
    ) -> Result<PolicyContexts, Fault> {
        let mut contexts = PolicyContexts::new();
        if run.required_context().is_any() {
            for index in tag_indexes {
                let policies = [&*run.before, &*run.after];
                let name = names::of_tag(&subject.tags[index]);
                let found = self.context_rows(&subject.image, &name, &policies).await?;
                contexts.insert(index, self.load_context(&subject.image, found).await?);
            }
        }
        Ok(contexts)
    }

    /// Gathers and caches the facts of an uncached image, then evaluates it.
    async fn gather_and_evaluate(
        &self,
        run: &Arc<Run>,
        digest: Digest,
        tag: String,
    ) -> Result<(Digest, String, Outcome), Fault> {
        let read = |view: &dyn View| {
            let image = image::brief(view, &run.account, &digest)?;
            listing::with_current_tags(view, image.into_iter().collect())
        };
        let listed = self.shared.handle.read(read)?.pop();
        let Some(subject) = listed.map(|row| Subject { image: row.image, tags: row.tags }) else {
            // The image was just deleted.
            return Ok((digest, tag, Outcome::Unchanged));
        };
        let outcome = self.evaluate_uncached(run, subject).await.unwrap_or_else(|error| {
            tracing::warn!(image = %digest, %error, "skipping image in policy preview");
            Outcome::Skipped(Reason::Unreadable)
        });
        Ok((digest, tag, outcome))
    }

    async fn evaluate_uncached(&self, run: &Arc<Run>, subject: Subject) -> Result<Outcome, Fault> {
        let image = &subject.image;
        let tag_indexes = run.tags_to_evaluate(&subject);
        let facts = self.cached_facts(image, run.reads_files()).await?;

        let mut matched = BTreeMap::new();
        for index in &tag_indexes {
            matched
                .insert(*index, self.matched(image, &names::of_tag(&subject.tags[*index])).await?);
        }

        let contexts = self.contexts(run, &subject, tag_indexes).await?;
        let run = Arc::clone(run);
        let cache = self.shared.cache.clone();
        let evaluate = move || {
            if let Some(first) = matched.values().next() {
                cached_facts::store(&cache, &subject.image, &CachedFindings::new(first));
            }

            let comparison = Comparison::new(&run.before, &run.after);
            let findings = |index| (&*matched[&index].sbom, &*matched[&index].matches);
            Ok(run.evaluate_facts(&comparison, (&subject, &facts), &contexts, findings))
        };
        Ok(blocking(evaluate).await?)
    }
}

impl Subject {
    fn name(&self) -> String {
        super::names::display(&self.tags).unwrap_or_default()
    }
}

fn name<'a>(image: &'a Image, seen: &'a ImageTag) -> ImageName<'a> {
    ImageName {
        registry: &seen.registry,
        repository: &seen.repository,
        tag: &seen.tag,
        digest: &image.digest,
        image_id: image.result.as_ref().map(|result| &result.image_id),
    }
}

impl Run {
    fn reads_packages(&self) -> bool {
        self.before.reads_packages() || self.after.reads_packages()
    }

    /// Returns the context that either policy needs.
    fn required_context(&self) -> RequiredContext {
        self.before.required_context().or(self.after.required_context())
    }

    fn reads_files(&self) -> bool {
        self.before.reads_files() || self.after.reads_files()
    }

    /// Returns `None` if the findings were cached with other feed data or waivers, or if the image's
    /// names have different waivers. Blocks.
    fn cached(
        &self,
        cache: &Cache,
        image: &Image,
        engine: &str,
        contents: Option<Contents>,
    ) -> Option<(Facts, CachedFindings)> {
        let findings: CachedFindings = cached_facts::read(cache, image)?;
        if findings.engine != engine || findings.matches.generation != self.generation {
            return None;
        }

        let facts = cached_facts::read(cache, image)?;
        Some((Facts::of_cached(image, image.result.as_ref()?, facts, contents), findings))
    }

    /// Evaluates an image from its cached facts. `sbom` is set if a rule reads its packages.
    fn evaluate(
        &self,
        comparison: &Comparison<'_>,
        subject: &Subject,
        cached: impl FnOnce() -> Option<(Facts, CachedFindings)>,
        sbom: Option<&Sbom>,
        contexts: &PolicyContexts,
    ) -> Outcome {
        let Subject { image, tags } = subject;
        if tags.iter().all(|seen| comparison.differs(&name(image, seen)).is_none()) {
            return Outcome::Unchanged;
        }
        if image.result.is_none() {
            return Outcome::Skipped(Reason::NotAnalyzed);
        }
        if Instant::now() >= self.deadline {
            return Outcome::Skipped(Reason::Time);
        }

        let Some((facts, findings)) = cached() else { return Outcome::Unknown };
        let sbom = sbom.unwrap_or(&findings.sbom);
        self.evaluate_facts(comparison, (subject, &facts), contexts, |_| (sbom, &findings.matches))
    }

    /// Returns the indexes of the tags to evaluate, one per distinct policy selection and
    /// repository. Empty if both policies treat all tags the same.
    fn tags_to_evaluate(&self, subject: &Subject) -> Vec<usize> {
        let comparison = Comparison::new(&self.before, &self.after);
        let mut selections = HashSet::new();
        let mut is_new = |seen: &ImageTag| {
            let differs = comparison.differs(&name(&subject.image, seen));
            let repository = names::of_tag(seen).full_repository();
            // The previous image differs per tag, so policies that read it need every tag
            // evaluated.
            differs.is_some_and(|both| {
                selections.insert((both, repository)) || self.required_context().previous
            })
        };
        let tags = subject.tags.iter().enumerate();
        tags.filter(|(_, seen)| is_new(seen)).map(|(index, _)| index).take(IMAGE_TAGS_MAX).collect()
    }

    /// Evaluates an image under each tag to evaluate and returns the strictest outcome.
    fn evaluate_facts<'a>(
        &self,
        comparison: &Comparison<'_>,
        (subject, facts): (&Subject, &Facts),
        contexts: &PolicyContexts,
        findings: impl Fn(usize) -> (&'a Sbom, &'a Matches),
    ) -> Outcome {
        let mut worst = None::<(ComparisonResult, &ImageTag)>;
        for index in self.tags_to_evaluate(subject) {
            let seen = &subject.tags[index];
            let name = names::of_tag(seen);
            let (sbom, matches) = findings(index);
            let assessment = facts.assessment(&name, sbom, matches, contexts.get(&index));
            let compared = assessment.compare(comparison, self.now);

            let new = |it: &ComparisonResult| {
                let is_incomplete = it.gap_change.as_ref().is_some_and(|it| it.gap.is_some());
                (it.change.as_ref().map(|change| change.after), is_incomplete)
            };
            if worst.as_ref().is_none_or(|(known, _)| new(&compared) > new(known)) {
                worst = Some((compared, seen));
            }
        }
        match worst {
            Some((compared, seen)) => Outcome::Evaluated { compared, tag: seen.full_tag() },
            None => Outcome::Unchanged,
        }
    }
}
