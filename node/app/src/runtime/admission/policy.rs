//! Applies a rule's policy to one analyzed image, under each name that its reference selects.

use super::advice::StoppedImage;
use super::evaluate::{PlatformResult, Progress, ReviewContext};
use super::rules::rule_policy;
use super::summary::{VerdictSummary, summarize, truncate};
use super::written_tag::WrittenTag;
use crate::Context;
use crate::error::AppError;
use crate::findings::checks::image_names;
use crate::findings::checks::stale_feeds::{OldData, Spared};
use kedge_actors::signatures::Location;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::reference::Reference;
use kedge_assess::{Gate, GateResult};
use kedge_model::admission::{Mode, Rule};
use kedge_model::evaluation::Evaluation;
use kedge_model::image::Image;
use kedge_policy::Action;
use std::sync::Arc;
use tokio::time::timeout;

/// The names under which the images of a reference must pass.
pub(super) struct PolicyNames {
    pub(super) tags: Vec<String>,
    /// The first tag, if it is not known to have pointed to the digest that it is written with.
    unverified: Option<WrittenTag>,
}

impl PolicyNames {
    /// `reference` is `None` for an image ID.
    pub(super) fn new(
        cx: &Context,
        image: &Image,
        reference: Option<&Reference>,
    ) -> Result<Self, AppError> {
        // This tag was just resolved to the image.
        if let Some(tag) = reference.filter(|it| it.digest.is_none()).and_then(Reference::full_tag)
        {
            return Ok(Self { tags: vec![tag], unverified: None });
        }

        let names = image_names(cx, image)?;
        let Some(reference) = reference else {
            let tags = names.as_names().own().into_iter().map(str::to_owned).collect();
            return Ok(Self { tags, unverified: None });
        };

        let tags = names.as_names().for_reference(reference, &image.digest);
        let unverified = WrittenTag::of(reference).filter(|_| tags.len() > 1);
        Ok(Self { tags, unverified })
    }

    /// Drops the other names if the registry confirms the first tag.
    async fn verify(&mut self, cx: &Context, review: &ReviewContext<'_>) -> bool {
        let Some(written) = self.unverified.take() else { return false };

        let is_verified = written.is_true(cx, review).await;
        if is_verified {
            self.tags.truncate(1);
        }
        is_verified
    }
}

/// Returns the worst result under any of the names.
pub(super) async fn apply_rule(
    cx: &Context,
    review: &ReviewContext<'_>,
    rule: &Rule,
    image: &Image,
    names: &mut PolicyNames,
    progress: &mut Progress,
) -> Result<PlatformResult, AppError> {
    match rule.mode {
        Mode::Analysis | Mode::Breakglass => return Ok(PlatformResult::Passed(None)),
        Mode::Policy | Mode::Audit => {}
    }
    if names.tags.len() > 1
        && let Some(policy) = rule_policy(cx, &image.account, &rule.policy)?
    {
        let tags = std::mem::take(&mut names.tags);
        names.tags = cx.system().evaluator().tags_to_check(image, tags, &policy.id).await?;
    }

    let mut worst: Option<(PlatformResult, Option<Evaluation>, String)> = None;
    for tag in names.tags.clone() {
        let location = progress.location.as_ref();
        let (mut result, verdict) = apply_policy(cx, review, image, &tag, rule, location).await?;

        if let Some((known, _, _)) = &worst {
            if result.rank(rule) <= known.rank(rule) {
                continue;
            }
            // The registry is needed only if the written tag makes a difference.
            if names.verify(cx, review).await {
                break;
            }
            result = result.for_subject(&format!("as {tag}"));
        }

        let is_final = result.is_final(rule);
        worst = Some((result, verdict, tag));
        if is_final {
            break;
        }
    }

    let Some((result, verdict, tag)) = worst else {
        let reason = "the image has no name to evaluate the policy against";
        return Ok(PlatformResult::Unknown(reason.to_owned()));
    };
    progress.verdicts.extend(verdict);
    if let Some(reason) = result.failure() {
        let policy = rule.policy.clone();
        let reason = reason.to_owned();
        progress.stopped = Some(StoppedImage { digest: image.digest, tag, policy, reason });
    }
    Ok(result)
}

async fn apply_policy(
    cx: &Context,
    review: &ReviewContext<'_>,
    image: &Image,
    tag: &str,
    rule: &Rule,
    location: Option<&Location>,
) -> Result<(PlatformResult, Option<Evaluation>), AppError> {
    let account = &image.account;
    let policy = rule.policy.as_str();
    let Some(policy) = rule_policy(cx, account, policy)? else {
        let reason = match policy {
            "" => format!("account {account} has no active policy"),
            id => format!("the admission rule uses policy {id}, which does not exist"),
        };
        return Ok((PlatformResult::Unknown(reason), None));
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
        signatures.retry(image, location.cloned(), review.signature_wait()).await;
        // The image has failed, and an error must not turn that into an unknown result.
        if let Ok(Ok(newer)) = timeout(review.signature_wait(), evaluate()).await {
            (summary, verdict) = newer;
        }
    }

    let old_data = OldData::read(cx, image, &compiled, Spared::Deployed).await?;
    let mut result = platform_result(&summary, old_data, &policy.name, rule);

    if !is_confirmed && matches!(result, PlatformResult::Passed(_)) {
        let reason = "the node has no quorum, so it cannot confirm that the signers are current";
        result = PlatformResult::Unknown(reason.to_owned());
    }
    Ok((result, Some(verdict)))
}

fn platform_result(
    summary: &VerdictSummary,
    old_data: OldData,
    policy: &str,
    rule: &Rule,
) -> PlatformResult {
    let mut evidence = summary.evidence.clone();
    evidence.verdict_gaps.extend(not_checked(&old_data.gap.filter(|_| !summary.is_listed)));

    let reason = format!("policy {policy}: {}", summary.reason);
    let describe = |gap: &NotChecked| truncate(&format!("not checked: {gap}"));

    match Gate::of_policy().decide(&[evidence]) {
        GateResult::Passed if summary.evidence.action == Some(Action::Warn) => {
            // Kubernetes truncates a warning, so the old data comes first.
            let parts: Vec<String> = old_data.warning.into_iter().chain([reason]).collect();
            PlatformResult::Passed(Some(parts.join("; ")))
        }
        GateResult::Passed => PlatformResult::Passed(old_data.warning),
        GateResult::Failed { gaps, .. } => match gaps.first() {
            Some(gap) if rule.unknown > rule.failed => {
                PlatformResult::FailedAndUnknown(format!("{reason}; {}", describe(gap)))
            }
            Some(_) | None => PlatformResult::Failed(reason),
        },
        GateResult::Incomplete { gaps } => {
            PlatformResult::Unknown(format!("policy {policy}: {}", describe(&gaps[0])))
        }
    }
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
            (_, newest, Some(_)) => {
                if let Some(newest) = newest {
                    match load_summary(cx, image, &newest).await {
                        Err(AppError::Fault(fault)) if fault.is_lost_document() => {}
                        summary => return Ok((summary?, newest)),
                    }
                }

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
    image: &Image,
    evaluation: &Evaluation,
) -> Result<Arc<VerdictSummary>, AppError> {
    let summaries = &cx.runtime.admission.caches.summaries;
    if let Some(cached) = summaries.get(&evaluation.details) {
        return Ok(cached);
    }
    let evaluator = cx.system().evaluator();
    let mut verdict = evaluator.load_verdict(evaluation, &evaluator.memory_budget()).await?;
    evaluator.add_cves(image, &mut verdict).await?;

    let summary = Arc::new(summarize(&verdict.detail));
    summaries.insert(evaluation.details, Arc::clone(&summary));
    Ok(summary)
}
