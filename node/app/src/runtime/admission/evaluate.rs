//! Evaluates one image: selects the rule, resolves the current digest and applies the rule.

use super::policy::{PolicyNames, apply_rule};
use crate::Context;
use crate::assets::images::is_single_manifest;
use crate::error::AppError;
use crate::limits::{ADMISSION_LOCK_COUNT, ADMISSION_NAMES_MAX, SIGNATURE_WAIT, TAG_CACHE_TTL};
use crate::runtime::admission::images;
use kedge_actors::signatures::Location;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::admission::{Mode, Outcome, Pin, Rule, Webhook};
use kedge_model::evaluation::Evaluation;
use kedge_model::tokens::AccountName;
use kedge_state::account::AccountKey;
use kedge_state::{image, signature};
use quick_cache::sync::Cache;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::advice::StoppedImage;
use super::denylist::Denylist;
use super::images::Members;
use super::rules::find_rule;
use super::skipped::SkippedImages;
use super::summary::VerdictSummary;
use super::workload::Workload;
use super::written_tag::WrittenTag;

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
    /// The name and digest of the first analyzed platform, also if the rule needs no verdict.
    pub(super) analyzed: Option<(String, Digest)>,
    /// The verdict of each evaluated platform.
    pub(super) verdicts: Vec<Evaluation>,
}

/// The partial results for an image, which remain available after a timeout.
#[derive(Default)]
pub(super) struct Progress {
    /// The reference's current digest, which may be that of an image index.
    resolved: Option<Digest>,
    evaluated: Option<Digest>,
    analyzed: Option<(String, Digest)>,
    /// The repository and the digest that the workload pulls.
    pub(super) location: Option<Location>,
    /// Set if the image denylist selects the reference or one of its images.
    denial: Option<String>,
    /// The results for the platforms that have been evaluated.
    results: Vec<PlatformResult>,
    pub(super) stopped: Option<StoppedImage>,
    pub(super) verdicts: Vec<Evaluation>,
}

pub(super) struct Caches {
    /// The digest of each tag, and the time when it was resolved.
    tags: Cache<(AccountKey, String), (Digest, Instant)>,
    /// Keyed by the digest of the verdict's document.
    pub(super) summaries: Cache<Digest, Arc<VerdictSummary>>,
    /// Held during a policy evaluation, because the reviews of all replicas arrive at once.
    locks: Vec<Mutex<()>>,
}

impl Caches {
    pub(super) fn lock_for(&self, image: &Digest, tag: &str, policy: &str) -> &Mutex<()> {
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
    /// The image failed, and some or all of it was not checked. The stricter response applies.
    FailedAndUnknown(String),
}

impl PlatformResult {
    /// A greater rank is a worse result. Among equal outcomes, it selects the most informative reason.
    pub(super) fn rank(&self, rule: &Rule) -> (Outcome, u8) {
        match self {
            Self::Passed(None) => (Outcome::Allow, 0),
            Self::Passed(Some(_)) => (Outcome::Warn, 1),
            Self::Unknown(_) => (rule.unknown, 2),
            Self::Failed(_) => (rule.failed, 3),
            Self::FailedAndUnknown(_) => (rule.failed.max(rule.unknown), 3),
        }
    }

    /// Returns the reason if the image failed.
    pub(super) fn failure(&self) -> Option<&str> {
        match self {
            Self::Failed(reason) | Self::FailedAndUnknown(reason) => Some(reason),
            Self::Passed(_) | Self::Unknown(_) => None,
        }
    }

    /// Returns true if no other result can be worse.
    pub(super) fn is_final(&self, rule: &Rule) -> bool {
        self.failure().is_some() && is_failure_final(rule)
    }

    /// Prefixes the reason with the platform or tag that it applies to.
    pub(super) fn for_subject(self, subject: &str) -> Self {
        let prefix = |reason: String| format!("{subject}: {reason}");
        match self {
            Self::Passed(reason) => Self::Passed(reason.map(prefix)),
            Self::Failed(reason) => Self::Failed(prefix(reason)),
            Self::Unknown(reason) => Self::Unknown(prefix(reason)),
            Self::FailedAndUnknown(reason) => Self::FailedAndUnknown(prefix(reason)),
        }
    }
}

fn is_failure_final(rule: &Rule) -> bool {
    rule.failed >= rule.unknown.max(Outcome::Warn)
}

/// Returns the worst outcome of any platform under this rule, and its reason.
fn worst_outcome(rule: &Rule, results: Vec<PlatformResult>) -> (Outcome, String) {
    let worst = results.into_iter().max_by_key(|result| result.rank(rule));
    let no_image = || PlatformResult::Unknown("the reference resolves to no image".to_owned());
    let worst = worst.unwrap_or_else(no_image);

    let (outcome, _) = worst.rank(rule);
    let reason = match worst {
        PlatformResult::Passed(None) => "the image passed".to_owned(),
        PlatformResult::Passed(Some(reason))
        | PlatformResult::Unknown(reason)
        | PlatformResult::Failed(reason)
        | PlatformResult::FailedAndUnknown(reason) => reason,
    };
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
    let rule = find_rule(review.webhook, review.workload, image);
    let result = evaluate_under_rule(cx, review, rule, image).await;

    // A tag selects a more lenient rule only if it has pointed to the digest that follows it.
    let reference = image.parse::<Reference>().ok();
    let Some(written) = reference.as_ref().and_then(WrittenTag::of) else { return result };
    let other = find_rule(review.webhook, review.workload, &written.with_placeholder());
    if other == rule || result.outcome == Outcome::Block || written.is_true(cx, review).await {
        return result;
    }

    let mut without_tag = evaluate_under_rule(cx, review, other, image).await;
    if without_tag.outcome <= result.outcome {
        return result;
    }
    without_tag.reason =
        format!("the tag is not known to have this digest: {}", without_tag.reason);
    without_tag
}

async fn evaluate_under_rule(
    cx: &Context,
    review: &ReviewContext<'_>,
    rule: Option<&Rule>,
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
        analyzed: None,
        verdicts: Vec::new(),
    };
    let Some(rule) = rule else {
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
    let Progress { evaluated: digest, analyzed, verdicts, .. } = progress;
    ImageResult { digest, pin, stopped, analyzed, verdicts, ..result(outcome, reason, &rule.name) }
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
    let skipped = members.listed.as_ref().and_then(|listed| listed.skipped.first());
    if let Some(skipped) = skipped.filter(|_| review.workload.is_for_windows) {
        let platform = &skipped.platform;
        let reason =
            format!("the pod runs on Windows, and the image for {platform} is not analyzed");
        progress.results.push(PlatformResult::Unknown(reason));
    }

    let mut names: Option<PolicyNames> = None;
    for digest in members.digests {
        if !members.is_index {
            progress.evaluated = Some(digest);
        }
        let stored = cx.handle().read(|view| image::get(view, account, &digest))?;
        let analyzed = match stored.filter(|stored| stored.result.is_some()) {
            Some(stored) => Ok(stored),
            None if progress.denial.is_some() && is_failure_final(rule) => break,
            None if review.is_dry_run => {
                let reason = "the image is not analyzed, and a dry run does not add images";
                progress.results.push(PlatformResult::Unknown(reason.to_owned()));
                continue;
            }
            None => images::wait_for_analysis(cx, account, digest).await?,
        };
        let result = match analyzed {
            Ok(image) => {
                // All platforms are evaluated under the same names.
                let names = match &mut names {
                    Some(names) => names,
                    None => names.insert(PolicyNames::new(cx, &image, reference.as_ref())?),
                };
                if progress.analyzed.is_none() {
                    progress.analyzed = names.tags.first().map(|name| (name.clone(), digest));
                }

                let result = apply_rule(cx, review, rule, &image, names, progress).await?;

                if result.failure().is_none() {
                    let images =
                        members.listed.take().map(|it| it.skipped.clone()).unwrap_or_default();
                    for tag in &names.tags {
                        let images = images.clone();
                        let skipped = SkippedImages { images, sibling: &image, tag, rule };
                        let location = progress.location.as_ref();
                        progress.results.extend(skipped.check(cx, review, location).await);
                    }
                }
                if members.is_index {
                    result.for_subject(&image.platform.to_string())
                } else {
                    result
                }
            }
            Err(failure) => PlatformResult::FailedAndUnknown(failure),
        };
        let is_decided = result.is_final(rule);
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
