//! Evaluates one image: selects the rule, resolves the current digest and applies the rule.

use crate::Context;
use crate::assets::images::is_single_manifest;
use crate::error::AppError;
use crate::findings::checks::evaluation_tag;
use crate::limits::{ADMISSION_LOCK_COUNT, ADMISSION_NAMES_MAX, SIGNATURE_WAIT, TAG_CACHE_TTL};
use crate::runtime::admission::images;
use kedge_actors::signatures::Location;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::admission::{Mode, Outcome, Pin, Rule, Webhook};
use kedge_model::evaluation::Evaluation;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_policy::Action;
use kedge_state::account::AccountKey;
use kedge_state::{image, signature};
use quick_cache::sync::Cache;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use super::advice::StoppedImage;
use super::denylist::Denylist;
use super::images::Members;
use super::rules::{find_rule, rule_policy};
use super::skipped::SkippedImages;
use super::summary::{VerdictSummary, summarize};
use super::workload::Workload;

/// The inputs that all images of one review share.
pub(super) struct ReviewContext<'a> {
    pub(super) webhook: &'a Webhook,
    pub(super) workload: &'a Workload,
    /// The time by which the response must be sent.
    pub(super) deadline: Instant,
    pub(super) is_dry_run: bool,
}

impl ReviewContext<'_> {
    /// Leaves time to evaluate the policy, so that an unsigned image fails instead of timing out.
    pub(super) fn signature_wait(&self) -> Duration {
        SIGNATURE_WAIT.min(self.deadline.saturating_duration_since(Instant::now()) / 2)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ImageResult {
    /// The image reference as written in the object.
    pub(super) image: String,
    pub(super) outcome: Outcome,
    /// A human-readable explanation.
    pub(super) reason: String,
    /// The digest that was evaluated.
    pub(super) digest: Option<Digest>,
    /// The tag's current digest, if the rule pins the tag.
    pub(super) pin: Option<(Pin, Digest)>,
    /// The name of the matching rule, or empty if no rule matched.
    pub(super) rule: String,
    /// Set if the image is blocked because of its verdict.
    pub(super) stopped: Option<StoppedImage>,
    /// The verdict of each evaluated platform.
    pub(super) verdicts: Vec<Evaluation>,
}

/// The partial results for an image, which remain available after a timeout.
#[derive(Default)]
struct Progress {
    /// The reference's current digest, which may be that of an image index.
    resolved: Option<Digest>,
    evaluated: Option<Digest>,
    /// The repository and the digest that the workload pulls.
    location: Option<Location>,
    /// Set if the image denylist selects the reference or one of its images.
    denial: Option<String>,
    /// The results for the platforms that have been evaluated.
    results: Vec<PlatformResult>,
    stopped: Option<StoppedImage>,
    verdicts: Vec<Evaluation>,
}

pub(super) struct Caches {
    /// The digest of each tag, and the time when it was resolved.
    tags: Cache<(AccountKey, String), (Digest, Instant)>,
    /// Keyed by the digest of the verdict's document.
    summaries: Cache<Digest, Arc<VerdictSummary>>,
    /// Held during a policy evaluation, because the reviews of all replicas arrive at once.
    locks: Vec<Mutex<()>>,
}

impl Caches {
    fn lock_for(&self, image: &Digest, tag: &str, policy: &str) -> &Mutex<()> {
        let mut hasher = DefaultHasher::new();
        (image.as_bytes(), tag, policy).hash(&mut hasher);
        &self.locks[hasher.finish() as usize % self.locks.len()]
    }
}

impl Default for Caches {
    fn default() -> Self {
        Self {
            tags: Cache::new(ADMISSION_NAMES_MAX),
            summaries: Cache::new(ADMISSION_NAMES_MAX),
            locks: (0..ADMISSION_LOCK_COUNT).map(|_| Mutex::default()).collect(),
        }
    }
}

pub(super) enum PlatformResult {
    /// The image passed, possibly with a warning.
    Passed(Option<String>),
    Failed(String),
    /// The result cannot be determined at this time.
    Unknown(String),
}

impl PlatformResult {
    /// Prefixes the reason with the image's platform.
    fn with_platform(self, image: &Image) -> Self {
        let prefix = |reason: String| format!("{}: {reason}", image.platform);
        match self {
            Self::Passed(reason) => Self::Passed(reason.map(prefix)),
            Self::Failed(reason) => Self::Failed(prefix(reason)),
            Self::Unknown(reason) => Self::Unknown(prefix(reason)),
        }
    }
}

/// Returns the worst outcome of any platform under this rule, and its reason.
fn worst_outcome(rule: &Rule, results: Vec<PlatformResult>) -> (Outcome, String) {
    // Among equal outcomes, the weight selects the most informative reason.
    let outcomes = results.into_iter().map(|result| match result {
        PlatformResult::Passed(None) => (Outcome::Allow, 0, "the image passed".to_owned()),
        PlatformResult::Passed(Some(reason)) => (Outcome::Warn, 1, reason),
        PlatformResult::Unknown(reason) => (rule.unknown, 2, reason),
        PlatformResult::Failed(reason) => (rule.failed, 3, reason),
    });
    let worst = outcomes.max_by_key(|(outcome, weight, _)| (*outcome, *weight));
    let (outcome, _, reason) =
        worst.unwrap_or_else(|| (rule.unknown, 0, "the reference resolves to no image".to_owned()));
    if rule.mode == Mode::Audit && outcome != Outcome::Allow {
        return (Outcome::Allow, format!("audit, would {}: {reason}", outcome.as_str()));
    }
    (outcome, reason)
}

pub(super) async fn evaluate_image(
    cx: &Context,
    review: &ReviewContext<'_>,
    image: &str,
) -> ImageResult {
    let result = |outcome, reason: String, rule: &str| ImageResult {
        image: image.to_owned(),
        outcome,
        reason,
        digest: None,
        pin: None,
        rule: rule.to_owned(),
        stopped: None,
        verdicts: Vec::new(),
    };
    let Some(rule) = find_rule(review.webhook, review.workload, image) else {
        return result(review.webhook.unmatched, "no rule matches".to_owned(), "");
    };
    if rule.mode == Mode::Breakglass {
        let reason = format!("rule {} lets everything pass", rule.name);
        return result(Outcome::Allow, reason, &rule.name);
    }
    let mut progress = Progress::default();
    let evaluation = evaluate_platforms(cx, review, rule, image, &mut progress);
    let unknown = match timeout_at(review.deadline, evaluation).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some("the image is being analyzed; try again later".to_owned()),
    };
    progress.results.extend(unknown.map(PlatformResult::Unknown));
    if let Some(reason) = progress.denial.take() {
        // The last of equal results is reported. No fix plan removes an image from the denylist.
        progress.results.push(PlatformResult::Failed(reason));
        progress.stopped = None;
    }
    let (outcome, reason) = worst_outcome(rule, std::mem::take(&mut progress.results));
    let is_pinned = rule.pin != Pin::Off && outcome < Outcome::Block && !image.contains('@');
    let pin = progress.resolved.filter(|_| is_pinned).map(|digest| (rule.pin, digest));
    let stopped = progress.stopped.filter(|_| outcome == Outcome::Block && rule.failed == outcome);
    let Progress { evaluated: digest, verdicts, .. } = progress;
    ImageResult { digest, pin, stopped, verdicts, ..result(outcome, reason, &rule.name) }
}

/// Records each result in `progress`, because the deadline may pass before the last platform.
async fn evaluate_platforms(
    cx: &Context,
    review: &ReviewContext<'_>,
    rule: &Rule,
    image: &str,
    progress: &mut Progress,
) -> Result<(), AppError> {
    let account = &review.webhook.account;
    let (mut members, reference) = resolve_image(cx, review, rule, image, progress).await?;
    progress.results.extend(members.missing.map(PlatformResult::Unknown));
    let is_failure_final = rule.failed >= rule.unknown.max(Outcome::Warn);
    let mut name: Option<String> = None;
    for digest in members.digests {
        if !members.is_index {
            progress.evaluated = Some(digest);
        }
        let stored = cx.handle().read(|view| image::get(view, account, &digest))?;
        let analyzed = match stored.filter(|stored| stored.result.is_some()) {
            Some(stored) => Ok(stored),
            None if progress.denial.is_some() && is_failure_final => break,
            None if review.is_dry_run => {
                let reason = "the image is not analyzed, and a dry run does not add images";
                progress.results.push(PlatformResult::Unknown(reason.to_owned()));
                continue;
            }
            None => images::wait_for_analysis(cx, account, digest).await?,
        };
        let result = match analyzed {
            Ok(image) => {
                // All platforms are evaluated under the same name.
                name = name.or_else(|| evaluation_tag(&image.tags, &digest, reference.as_ref()));
                let result =
                    apply_rule(cx, review, rule, &image, name.as_deref(), progress).await?;
                if let (PlatformResult::Failed(reason), Some(tag)) = (&result, &name) {
                    let (tag, policy, reason) = (tag.clone(), rule.policy.clone(), reason.clone());
                    progress.stopped = Some(StoppedImage { digest, tag, policy, reason });
                }
                if let (PlatformResult::Passed(_) | PlatformResult::Unknown(_), Some(tag)) =
                    (&result, &name)
                {
                    let images =
                        members.listed.take().map(|it| it.skipped.clone()).unwrap_or_default();
                    let skipped = SkippedImages { images, sibling: &image, tag, rule };
                    progress
                        .results
                        .extend(skipped.check(cx, review, progress.location.as_ref()).await);
                }
                if members.is_index { result.with_platform(&image) } else { result }
            }
            Err(failure) => PlatformResult::Failed(failure),
        };
        let is_decided = matches!(result, PlatformResult::Failed(_)) && is_failure_final;
        progress.results.push(result);
        if is_decided {
            break;
        }
    }
    Ok(())
}

/// Returns the images that `image` refers to, and the parsed reference unless it is an image ID.
async fn resolve_image(
    cx: &Context,
    review: &ReviewContext<'_>,
    rule: &Rule,
    image: &str,
    progress: &mut Progress,
) -> Result<(Members, Option<Reference>), AppError> {
    let account = &review.webhook.account;
    // An image ID exists only on the machine that runs the image, so no registry can resolve it.
    if let Ok(id) = image.parse::<Digest>() {
        let found = cx.handle().read(|view| image::by_id(view, account, &id))?;
        let members = match found.first() {
            // A signature covers the manifest, and only the manifest proves the image ID.
            Some(stored)
                if !is_single_manifest(stored)
                    && cx.handle().read(|view| signature::has_signers(view, account))? =>
            {
                let missing =
                    "the SBOM was imported without a manifest; refer to the image by name";
                Members { missing: Some(missing.to_owned()), ..Members::one(stored.digest) }
            }
            Some(stored) => Members::one(stored.digest),
            None => {
                let missing = Some("no image with this ID was found".to_owned());
                Members { missing, ..Members::default() }
            }
        };
        return Ok((members, None));
    }
    let reference: Reference =
        image.parse().map_err(|error| AppError::invalid(format!("{error}")))?;
    let digest = resolve_digest(cx, account, &reference).await?;
    (progress.resolved, progress.evaluated) = (Some(digest), Some(digest));
    let denylist = Denylist::load(cx, account, rule, &reference).await?;
    // This check comes first, because it needs no registry.
    progress.denial = denylist.as_ref().and_then(|list| list.check(&digest, None));
    let members =
        images::resolve_members(cx, account, &reference, digest, review.is_dry_run).await?;
    if let (Some(list), None) = (denylist, &progress.denial) {
        progress.denial = list.check_members(cx, &members)?;
    }
    progress.location = Some(Location {
        registry: reference.registry.clone(),
        repository: reference.repository.clone(),
        index: Some(digest).filter(|digest| !members.digests.contains(digest)),
    });
    Ok((members, Some(reference)))
}

async fn apply_rule(
    cx: &Context,
    review: &ReviewContext<'_>,
    rule: &Rule,
    image: &Image,
    name: Option<&str>,
    progress: &mut Progress,
) -> Result<PlatformResult, AppError> {
    match (rule.mode, name) {
        (Mode::Analysis | Mode::Breakglass, _) => Ok(PlatformResult::Passed(None)),
        (Mode::Policy | Mode::Audit, Some(name)) => {
            apply_policy(cx, review, image, name, &rule.policy, progress).await
        }
        (Mode::Policy | Mode::Audit, None) => Ok(PlatformResult::Unknown(
            "the image has no name to evaluate the policy against".to_owned(),
        )),
    }
}

/// Resolves a reference to its current digest in the registry, because tags are mutable.
pub(super) async fn resolve_digest(
    cx: &Context,
    account: &AccountName,
    reference: &Reference,
) -> Result<Digest, AppError> {
    if let Some(digest) = reference.digest {
        return Ok(digest);
    }
    let tags = &cx.runtime.admission.caches.tags;
    let key = (cx.account_key(account)?, reference.to_string());
    if let Some((digest, at)) = tags.get(&key)
        && at.elapsed() < TAG_CACHE_TTL
    {
        return Ok(digest);
    }
    let digest = cx.system().registries().digest(account, reference).await?;
    tags.insert(key, (digest, Instant::now()));
    Ok(digest)
}

async fn apply_policy(
    cx: &Context,
    review: &ReviewContext<'_>,
    image: &Image,
    tag: &str,
    policy: &str,
    progress: &mut Progress,
) -> Result<PlatformResult, AppError> {
    let account = &image.account;
    let Some(policy) = rule_policy(cx, account, policy)? else {
        return Ok(PlatformResult::Unknown(match policy {
            "" => format!("account {account} has no active policy"),
            id => format!("the admission rule uses policy {id}, which does not exist"),
        }));
    };
    let compiled = cx.system().evaluator().compiled(policy.document).await?;
    // Reviews otherwise use this node's state as it is, which may still have a deleted signer.
    let is_confirmed = !compiled.required_context().attestations
        || matches!(timeout(review.signature_wait(), cx.confirm()).await, Ok(Ok(())));
    let (is_read_only, signatures) = (review.is_dry_run || !is_confirmed, cx.system().signatures());
    if !is_read_only {
        signatures.ensure_looked_up(image, review.signature_wait()).await;
    }
    let evaluate = || verdict_summary(cx, image, tag, &policy.id, is_read_only);
    let (mut summary, mut verdict) = evaluate().await?;
    if summary.lacks_signature && !is_read_only {
        signatures.retry(image, progress.location.clone(), review.signature_wait()).await;
        // The image has failed, and an error must not turn that into an unknown result.
        if let Ok(Ok(newer)) = timeout(review.signature_wait(), evaluate()).await {
            (summary, verdict) = newer;
        }
    }
    progress.verdicts.push(verdict);
    let reason = format!("policy {}: {}", policy.name, summary.reason);
    Ok(match summary.action {
        Some(Action::Go | Action::Warn) if !is_confirmed => PlatformResult::Unknown(
            "the node has no quorum, so it cannot confirm that the signers are current".to_owned(),
        ),
        Some(Action::Go) => PlatformResult::Passed(None),
        Some(Action::Warn) => PlatformResult::Passed(Some(reason)),
        Some(Action::Stop) => PlatformResult::Failed(reason),
        None => PlatformResult::Unknown(reason),
    })
}

/// Summarizes the stored verdict if it is current, and otherwise evaluates the policy.
async fn verdict_summary(
    cx: &Context,
    image: &Image,
    tag: &str,
    policy: &str,
    is_dry_run: bool,
) -> Result<(Arc<VerdictSummary>, Evaluation), AppError> {
    let (evaluator, caches) = (cx.system().evaluator(), &cx.runtime.admission.caches);
    let mut guard = None;
    loop {
        let newest = evaluator.current(image, tag, policy).await?;
        let cached = newest.as_ref().and_then(|newest| caches.summaries.get(&newest.details));
        match (cached, newest, &guard) {
            (Some(cached), Some(newest), _) => return Ok((cached, newest)),
            (None, Some(newest), Some(_)) => return Ok((load_summary(cx, &newest).await?, newest)),
            (_, None, Some(_)) => {
                let memory = evaluator.memory_budget();
                let verdict =
                    evaluator.evaluate(image, tag, Some(policy), !is_dry_run, &memory).await?;
                return Ok((Arc::new(summarize(&verdict.detail)), verdict.evaluation));
            }
            // Check again after locking, because the previous holder may have stored a verdict.
            (_, _, None) => {
                guard = Some(caches.lock_for(&image.digest, tag, policy).lock().await);
            }
        }
    }
}

async fn load_summary(
    cx: &Context,
    evaluation: &Evaluation,
) -> Result<Arc<VerdictSummary>, AppError> {
    let summaries = &cx.runtime.admission.caches.summaries;
    if let Some(cached) = summaries.get(&evaluation.details) {
        return Ok(cached);
    }
    let evaluator = cx.system().evaluator();
    let verdict = evaluator.load_verdict(evaluation, &evaluator.memory_budget()).await?;
    let summary = Arc::new(summarize(&verdict.detail));
    summaries.insert(evaluation.details, Arc::clone(&summary));
    Ok(summary)
}
