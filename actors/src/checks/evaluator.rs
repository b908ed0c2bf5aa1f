//! Evaluates images against policies.

use crate::checks::alerts::{AppliedPolicy, Reasons};
use crate::checks::cached_facts::CachedFacts;
use crate::checks::matcher::{Matcher, engine_with};
use crate::checks::memory::MemoryBudget;
use crate::checks::preview::Previews;
use crate::checks::source_history::EvaluatedSources;
use crate::checks::verdicts::{ConfirmedVerdicts, NewVerdict};
use crate::images::contents::Contents;
use crate::images::results::{Dockerfile, Results, result};
use crate::limits::{
    EVALUATE_DEADLINE, LARGE_VERDICT_BYTES, LARGE_VERDICTS_MIN, POLICIES_KEPT_BYTES_MAX,
    POLICIES_KEPT_MAX, REASONS_KEPT_MAX, REASONS_KEPT_STOPS_MAX,
};
use crate::notifications::new_image;
use crate::runtime::fault::Fault;
use crate::runtime::pool::{JobError, Work};
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{Shared, blocking, compress_sized, free};
use crate::signatures::Signatures;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::image::Platform;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_model::command::Command;
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::image::{AnalysisResult, Image, ImageTag};
use kedge_model::job::{Job, JobKind, Task};
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::tokens::AccountName;
use kedge_policy::facts::Previous;
use kedge_policy::{DockerfileMode, ImageFacts, Policy, Selection};
use kedge_state::{image, policy, version};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// A verdict with its details.
#[derive(Debug, Clone)]
pub struct Verdict {
    /// The stored row.
    pub evaluation: Evaluation,
    /// The policy engine's result.
    pub detail: kedge_policy::Evaluation,
    pub policy: Arc<Policy>,
    /// When the verdict first admitted a workload. Set only in a history.
    pub admitted_at: Option<Timestamp>,
}

/// An image's SBOM and its findings in the active generation.
#[derive(Clone)]
pub(crate) struct Matched {
    pub(crate) sbom: Arc<Sbom>,
    pub(crate) matches: Arc<Matches>,
    /// The version of the other inputs to `matches`.
    pub(crate) engine: String,
}

/// The evaluation inputs that do not depend on the tag. Gathered once for all tags of an image.
pub(super) struct Facts {
    analysis: AnalysisResult,
    sbom: Arc<Sbom>,
    contents: Contents,
    /// False if `contents` has only the results of the optional analyzers.
    has_files: bool,
    dockerfile: Dockerfile,
    pub(super) matches: Arc<Matches>,
    engine: String,
    digest: Digest,
    platform: Platform,
    /// Total size of all files, in bytes.
    size: u64,
    /// When the image was added.
    since: Timestamp,
}

impl Facts {
    pub(super) fn sbom(&self) -> &Sbom {
        &self.sbom
    }

    /// Returns the subset of the facts that is cached for previews.
    pub(super) fn to_cached(&self) -> CachedFacts {
        let found = (&*self.sbom, &*self.matches);
        CachedFacts::new(
            self.engine.clone(),
            found,
            (&self.contents.extras, self.size),
            &self.dockerfile,
        )
    }

    /// Returns the policy engine's input for one of the image's tags.
    pub(super) fn named<'a>(&'a self, seen: &'a ImageTag) -> ImageFacts<'a> {
        let mode = match self.dockerfile.actual {
            true => DockerfileMode::Actual,
            false => DockerfileMode::Guessed,
        };
        ImageFacts {
            registry: &seen.registry,
            repository: &seen.repository,
            tag: &seen.tag,
            digest: &self.digest,
            image_id: Some(&self.analysis.image_id),
            sbom: &self.sbom,
            files: self.has_files.then_some(&self.contents.files[..]),
            extras: Some(&self.contents.extras),
            altered: self.has_files.then_some(&self.contents.altered[..]),
            matches: Some(&self.matches),
            first_seen: None,
            since: Some(self.since),
            previous: Previous::Unknown,
            context: kedge_policy::PolicyContext::default(),
            dockerfile: Some(kedge_policy::Dockerfile {
                text: &self.dockerfile.text,
                mode,
                runs: &self.dockerfile.runs,
            }),
            size: Some(self.size),
            layer_count: Some(u64::from(self.analysis.layer_count)),
            architecture: &self.platform.architecture,
            os: &self.platform.os,
        }
    }
}

/// An account's policy, compiled for evaluation.
pub(crate) struct CompiledPolicy {
    pub(crate) id: String,
    pub(crate) document: Digest,
    pub(crate) policy: Arc<Policy>,
}

/// Evaluates images. Cheap to share.
pub struct Evaluator {
    pub(super) shared: Arc<Shared>,
    pub(super) results: Arc<Results>,
    pub(super) matcher: Arc<Matcher>,
    pub(crate) signatures: Arc<Signatures>,
    /// Compiled policies, keyed by the digest of their immutable document.
    policies: RecentCache<Digest, Policy>,
    large: Arc<Semaphore>,
    pub(crate) processors: usize,
    pub(super) previews: Previews,
    /// Failure reasons, keyed by the digest of the verdict's details blob.
    pub(super) reasons: RecentCache<Digest, Reasons>,
    /// For each account, the active policy for which evaluation of all images was requested.
    pub(super) applied: Mutex<BTreeMap<AccountName, AppliedPolicy>>,
    pub(super) evaluated_sources: EvaluatedSources,
    pub(super) confirmed: ConfirmedVerdicts,
}

impl Evaluator {
    #[must_use]
    pub fn new(shared: Arc<Shared>, results: Arc<Results>, matcher: Arc<Matcher>) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let large = Arc::new(Semaphore::new(processors.max(LARGE_VERDICTS_MIN)));
        let policies = RecentCache::new(POLICIES_KEPT_MAX, POLICIES_KEPT_BYTES_MAX);
        let previews = Previews::default();
        let reasons = RecentCache::new(REASONS_KEPT_MAX, REASONS_KEPT_STOPS_MAX);
        let (applied, evaluated_sources) = Default::default();
        Self {
            signatures: Arc::new(Signatures::new(Arc::clone(&shared), Arc::clone(&matcher))),
            shared,
            results,
            matcher,
            policies,
            large,
            processors,
            previews,
            reasons,
            applied,
            evaluated_sources,
            confirmed: ConfirmedVerdicts::default(),
        }
    }

    /// Returns the memory budget for the verdicts of one request; see [`MemoryBudget`].
    #[must_use]
    pub fn memory_budget(&self) -> MemoryBudget {
        MemoryBudget::new(Arc::clone(&self.large))
    }

    /// Evaluates an image under a tag (`registry/repository:tag`) against a policy (default: the
    /// active one). Stores a changed verdict if `store` is set.
    ///
    /// # Errors
    /// Fails if the image is not analyzed, the policy does not exist, or a document cannot be read.
    pub fn evaluate<'a>(
        &'a self,
        image: &'a Image,
        tag: &'a str,
        policy: Option<&'a str>,
        store: bool,
        memory: &'a MemoryBudget,
    ) -> BoxFuture<'a, Result<Verdict, Fault>> {
        Box::pin(async move {
            let applied = self.policy(&image.account, policy).await?;
            let facts = Arc::new(self.gather(image).await?);
            let (new, detail) = self.evaluate_tag(image, tag, &facts, &applied, memory).await?;
            let evaluation = new.row.clone();
            // A verdict from a replaced analysis would look current, because it is newer.
            let latest =
                self.shared.handle.read(|it| image::brief(it, &image.account, &image.digest))?;
            if store && latest.is_none_or(|latest| latest.analyzed_at == image.analyzed_at) {
                self.store_if_changed(new).await?;
            }
            Ok(Verdict { evaluation, detail, policy: applied.policy, admitted_at: None })
        })
    }

    pub(super) async fn record(&self, evaluation: Evaluation) -> Result<(), Fault> {
        let action = evaluation.action;
        self.shared.propose(Command::RecordEvaluation(Box::new(evaluation))).await?;
        self.shared.metrics.evaluated(action.as_str());
        Ok(())
    }

    /// Returns an account's policy by ID, or its active policy.
    pub(crate) async fn policy(
        &self,
        account: &AccountName,
        id: Option<&str>,
    ) -> Result<CompiledPolicy, Fault> {
        let row = self.shared.handle.read(|view| match id {
            Some(id) => policy::get(view, account, id),
            None => policy::active(view, account),
        })?;
        let row = row.ok_or_else(|| match id {
            Some(id) => Fault::permanent("policy_not_found", 404, format!("policy {id} not found")),
            None => Fault::permanent("policy_not_found", 404, "the account has no active policy"),
        })?;
        let policy = self.compiled(row.document).await?;
        Ok(CompiledPolicy { id: row.id, document: row.document, policy })
    }

    /// Returns the policy in a document. It is validated and compiled once, then cached.
    pub async fn compiled(&self, blob: Digest) -> Result<Arc<Policy>, Fault> {
        if let Some(known) = self.policies.get(&blob) {
            return Ok(known);
        }
        let bytes = self.shared.get_blob(blob).await?;
        let text_bytes = bytes.len();
        let read = blocking(move || Ok(serde_json::from_slice(&bytes).map(Policy::new))).await?;
        let policy = Arc::new(read.map_err(|error| {
            Fault::permanent(
                "document_unreadable",
                500,
                format!("failed to parse policy document {blob}: {error}"),
            )
        })?);
        let weight = text_bytes + policy.expression_bytes_max(self.processors);
        free(self.policies.insert(blob, weight, &policy));
        Ok(policy)
    }

    pub(super) async fn gather(&self, image: &Image) -> Result<Facts, Fault> {
        self.gather_with(image, self.match_image(image).await?, None).await
    }

    pub(crate) async fn match_image(&self, image: &Image) -> Result<Matched, Fault> {
        let (statements, content) =
            (self.matcher.statements(image).await?, result(image)?.sbom_content);
        let sbom = self.results.sbom_with(image, &statements.attached).await?;
        let (engine, dataset) = (engine_with(&statements), self.matcher.dataset().await?);
        let matches =
            self.matcher.matches_in(dataset, content, Arc::clone(&sbom), statements).await?;
        Ok(Matched { sbom, matches, engine })
    }

    /// Uses `cached` instead of the file list, which is the largest document of most images.
    pub(super) async fn gather_with(
        &self,
        image: &Image,
        Matched { sbom, matches, engine }: Matched,
        cached: Option<CachedFacts>,
    ) -> Result<Facts, Fault> {
        let (analysis, has_files) = (result(image)?.clone(), cached.is_none());
        let (contents, dockerfile, size) = match cached {
            Some(CachedFacts { extras, size, dockerfile, is_actual, runs, .. }) => {
                let dockerfile = Dockerfile { text: dockerfile, actual: is_actual, runs };
                (Contents { extras, ..Contents::default() }, dockerfile, size)
            }
            None => {
                let contents = self.results.contents(image).await?;
                let size = match contents.files.is_empty() {
                    // The file list is omitted when it would be too long.
                    true => analysis.size_bytes,
                    false => contents.files.iter().map(|file| file.size).sum(),
                };
                (contents, self.results.dockerfile(image).await?, size)
            }
        };
        Ok(Facts {
            analysis,
            sbom,
            dockerfile,
            matches,
            engine,
            digest: image.digest,
            platform: image.platform.clone(),
            size,
            since: image.created_at,
            contents,
            has_files,
        })
    }

    fn evaluate_tag<'a>(
        &'a self,
        image: &'a Image,
        tag: &'a str,
        facts: &'a Arc<Facts>,
        applied: &'a CompiledPolicy,
        memory: &'a MemoryBudget,
    ) -> BoxFuture<'a, Result<(NewVerdict, kedge_policy::Evaluation), Fault>> {
        Box::pin(async move {
            let now = self.shared.now();
            let is_new = memory.reserve().await;
            let (seen, gathered) = (parts(image, tag), Arc::clone(facts));
            let policy = Arc::clone(&applied.policy);
            let context = self.context_rows(image, &seen, &[&*policy]).await?;
            let mark = context.mark();
            let context = self.load_context(image, context).await?;
            let omits_time =
                self.shared.handle.read(version::level)? >= kedge_model::refresh::LEVEL;
            let (detail, packed) = blocking(move || {
                let facts = context.with(gathered.named(&seen));
                let mut detail = kedge_policy::evaluate(&policy, &facts, now);
                detail.evaluated_at = if omits_time { Timestamp(0) } else { now };
                let packed = serde_json::to_vec(&detail).map(|bytes| compress_sized(&bytes));
                detail.evaluated_at = now;
                Ok((detail, packed))
            })
            .await?;
            let packed =
                packed.map_err(|error| Fault::permanent("internal", 500, error.to_string()))?;
            if is_new && packed.len() < LARGE_VERDICT_BYTES {
                memory.release().await;
            }
            let row = Evaluation {
                account: image.account.clone(),
                digest: image.digest,
                tag: tag.to_owned(),
                policy: applied.id.clone(),
                document: applied.document,
                sbom: facts.analysis.sbom_content,
                generation: facts.matches.generation.clone(),
                engine: format!("{}{mark}", facts.engine),
                action: action(detail.final_action),
                at: now,
                details: Digest::of(&packed),
            };
            Ok((NewVerdict { row, packed }, detail))
        })
    }

    /// Evaluates a newly analyzed image against the active policy, for each tag.
    async fn evaluate_all_tags(&self, image: &Image) -> Result<Vec<Evaluation>, Fault> {
        if image.tags.is_empty() {
            return Ok(Vec::new());
        }
        let applied = self.policy(&image.account, None).await?;
        self.carry_annotations(image).await?;
        let facts = Arc::new(self.gather(image).await?);
        self.cache_facts(image, &facts).await?;
        let verdicts = self.evaluate_tags(image, &facts, &applied).await?;
        let (rows, details) = verdicts.into_iter().map(|it| (it.row, it.packed)).unzip();
        self.store_details(details).await?;
        Ok(rows)
    }

    pub(super) async fn evaluate_tags(
        &self,
        image: &Image,
        facts: &Arc<Facts>,
        applied: &CompiledPolicy,
    ) -> Result<Vec<NewVerdict>, Fault> {
        let tags = if image.tags.len() <= IMAGE_TAGS_MAX {
            image.tags.clone()
        } else {
            let (tags, policy) = (image.tags.clone(), Arc::clone(&applied.policy));
            let facts = Arc::clone(facts);
            let select = move |seen: &ImageTag| policy.select(&facts.named(seen));
            blocking(move || Ok(representative(&tags, select))).await?
        };
        let mut evaluations = Vec::new();
        for seen in tags {
            let (memory, tag) = (self.memory_budget(), seen.full_tag());
            let (verdict, detail) = self.evaluate_tag(image, &tag, facts, applied, &memory).await?;
            if verdict.packed.len() >= LARGE_VERDICT_BYTES {
                free(detail);
            }
            evaluations.push(verdict);
        }
        Ok(evaluations)
    }

    /// Returns the command that finishes an evaluation job with its verdicts.
    async fn finish(&self, job: &Job, evaluations: Vec<Evaluation>) -> Result<Command, Fault> {
        let (job, epoch) = (job.id, job.epoch);
        let actions: Vec<Action> = evaluations.iter().map(|row| row.action).collect();
        let finish = Command::FinishEvaluation { job, epoch, evaluations };
        if self.shared.handle.read(version::level)? >= finish.level() {
            actions.iter().for_each(|action| self.shared.metrics.evaluated(action.as_str()));
            return Ok(finish);
        }
        // The cluster version is too old for that command. The cluster is then a single node, so no
        // other node writes verdicts.
        if let Command::FinishEvaluation { evaluations, .. } = finish {
            for evaluation in evaluations {
                self.record(evaluation).await?;
            }
        }
        Ok(Command::FinishJob { job, epoch })
    }
}

#[must_use]
pub const fn action(action: kedge_policy::Action) -> Action {
    match action {
        kedge_policy::Action::Go => Action::Go,
        kedge_policy::Action::Warn => Action::Warn,
        kedge_policy::Action::Stop => Action::Stop,
    }
}

/// Splits a full tag, using the image's matching tag if there is one and parsing the text
/// otherwise.
pub(super) fn parts(image: &Image, tag: &str) -> ImageTag {
    if let Some(seen) = image.tags.iter().find(|seen| seen.full_tag() == tag) {
        return seen.clone();
    }
    let (registry, rest) = tag.split_once('/').unwrap_or(("", tag));
    let (repository, tag) = rest.rsplit_once(':').unwrap_or((rest, ""));
    ImageTag {
        registry: registry.to_owned(),
        repository: repository.to_owned(),
        tag: tag.to_owned(),
        detected_at: Timestamp(0),
    }
}

/// Selects the tags to evaluate in the background for an image with more than `IMAGE_TAGS_MAX`
/// tags. It first takes one tag for each distinct policy selection, so that no mapping is missed,
/// and then the newest tags. Other tags are evaluated on request.
fn representative(tags: &[ImageTag], select: impl Fn(&ImageTag) -> Selection) -> Vec<ImageTag> {
    let mut selections = HashSet::new();
    let (firsts, others): (Vec<&ImageTag>, Vec<&ImageTag>) =
        tags.iter().partition(|seen| selections.insert(select(seen)));
    firsts.into_iter().chain(others).take(IMAGE_TAGS_MAX).cloned().collect()
}

/// The job that evaluates a newly analyzed image against the active policy, for each tag.
pub struct EvaluateImage(pub Arc<Evaluator>);

impl Work for EvaluateImage {
    const KIND: JobKind = JobKind::Evaluate;
    const DEADLINE: Duration = EVALUATE_DEADLINE;

    async fn run(&self, job: Job) -> Result<Command, JobError> {
        let Task::Evaluate { digest } = &job.task else {
            return Err(Fault::permanent("internal", 500, "the job is not an evaluation").into());
        };
        let read = |view: &dyn kedge_storage::kv::View| image::get(view, &job.account, digest);
        let image = self.0.shared.handle.read(read).map_err(Fault::from)?;
        let evaluations = match image {
            Some(image) => {
                if image.last_updated >= job.created_at {
                    self.0.signatures.prepare_evaluation(&image).await;
                }
                let evaluations = self.0.evaluate_all_tags(&image).await?;
                // Finishing an analysis queues this job in the same log entry. Later jobs are not
                // for a new image.
                if image.analyzed_at == Some(job.created_at) {
                    new_image::notify_exploited(
                        &self.0.shared,
                        &self.0.results,
                        &self.0.matcher,
                        &image,
                    )
                    .await?;
                }
                evaluations
            }
            // The image was deleted in the meantime.
            None => Vec::new(),
        };
        Ok(self.0.finish(&job, evaluations).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::sbom::{Generator, SBOM_SCHEMA, Target, TargetKind};
    use serde_json::json;

    fn seen(repository: &str, tag: String) -> ImageTag {
        let (registry, repository) = ("q.io".to_owned(), repository.to_owned());
        ImageTag { registry, repository, tag, detected_at: Timestamp(0) }
    }

    fn sbom() -> Sbom {
        let kind = TargetKind::Image;
        Sbom {
            schema: SBOM_SCHEMA,
            generator: Generator { name: "kedge".into(), version: "1".into() },
            target: Target { kind, manifest: None, config: None, platform: None, layers: vec![] },
            distro: None,
            packages: Vec::new(),
            problems: Vec::new(),
            relationships: Vec::new(),
        }
    }

    /// The oldest tag is the only one in production, and the second oldest is the only denied one.
    #[test]
    fn no_mapping_is_left_out_of_an_image_with_many_tags() {
        let mapping = |id: &str, repository: &str| {
            json!({"id": id, "name": id, "registry": "*", "repository": repository,
                "image": {"type": "tag", "value": "*"}, "rule_set_ids": [], "allowlist_ids": []})
        };
        let denied = json!({"id": "d", "name": "d", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "bad"}});
        let policy = json!({"id": "p", "name": "p", "version": "2", "rule_sets": [],
            "mappings": [mapping("m1", "prod/*"), mapping("m2", "*")],
            "denylisted_images": [denied]});
        let policy = Policy::new(serde_json::from_value(policy).unwrap());
        let mut tags: Vec<ImageTag> =
            (0..1_000).rev().map(|number| seen("dev/app", number.to_string())).collect();
        tags.extend([seen("dev/app", "bad".into()), seen("prod/app", "1".into())]);
        let (digest, sbom) = (Digest::of(b"image"), sbom());
        let select = |seen: &ImageTag| {
            policy.select(&ImageFacts {
                registry: &seen.registry,
                repository: &seen.repository,
                tag: &seen.tag,
                digest: &digest,
                image_id: None,
                sbom: &sbom,
                files: None,
                extras: None,
                altered: None,
                matches: None,
                first_seen: None,
                since: None,
                previous: Previous::Unknown,
                context: kedge_policy::PolicyContext::default(),
                dockerfile: None,
                size: None,
                layer_count: None,
                architecture: "",
                os: "",
            })
        };
        let chosen = representative(&tags, select);
        let names: Vec<String> = chosen.iter().map(ImageTag::full_tag).collect();
        assert_eq!(names.len(), IMAGE_TAGS_MAX);
        assert_eq!(
            names[..4],
            ["q.io/dev/app:999", "q.io/dev/app:bad", "q.io/prod/app:1", "q.io/dev/app:998"]
        );
    }
}
