//! Policy evaluations of an image.
//!
//! This module selects the tag and the policy, and reuses or computes evaluations. `anchore`
//! contains the handler and the response conversions, which scans and sources share.

pub(crate) mod anchore;
mod platforms;
pub(crate) mod stale_feeds;
pub(crate) mod status;

use crate::Context;
use crate::assets::images;
use crate::assets::images::ancestors;
use crate::error::AppError;
use crate::findings::policies::policy_not_found;
use crate::findings::signatures::{failed_lookup, lacks_signature};
use crate::identity::Identity;
use crate::limits::SIGNATURE_WAIT;
use kedge_actors::checks::history::changed_inputs;
use kedge_actors::checks::names::ImageNames;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_policy::evaluation::EvaluationProblem;
use kedge_state::policy;
use stale_feeds::{OldData, Spared};

/// An evaluation with its reasons and the policy document that was applied.
pub(crate) type Verdict = kedge_actors::checks::evaluator::Verdict;

pub(crate) type PolicyFinding = kedge_policy::evaluation::PolicyFinding;

/// Memory reserved for the verdicts of one request. Hold it until the response is serialized.
pub(crate) type MemoryBudget = kedge_actors::checks::memory::MemoryBudget;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CheckInput {
    /// Defaults to the active policy.
    pub policy_id: Option<String>,
    /// The tag to evaluate the image under, or its digest for the worst verdict under any tag.
    pub tag: String,
    /// Whether the response lists the policy findings.
    pub detail: bool,
    /// Also return earlier evaluations.
    pub history: bool,
    /// Evaluate now without storing the result. The image does not need to have `tag`.
    pub interactive: bool,
    /// Digest of a base image to compare with, or `auto`.
    pub base: Option<String>,
    pub spared: Spared,
}

/// Evaluations of an image, newest first.
pub(crate) struct ImageEvaluations {
    pub image: Image,
    /// The evaluated tag: `registry/repository:tag`.
    pub tag: String,
    pub policy_id: String,
    /// Never empty.
    pub evaluations: Vec<Verdict>,
    /// The base image's evaluation under the same policy, if a comparison was requested.
    pub base: Option<Verdict>,
}

impl ImageEvaluations {
    /// Returns, for each evaluation, the inputs that changed since the previous evaluation. The
    /// oldest evaluation has `None`.
    fn changes(&self) -> Vec<Option<Vec<String>>> {
        let changed = |(index, after): (usize, &Verdict)| -> Option<Vec<String>> {
            let before = self.evaluations.get(index + 1)?;
            let inputs = changed_inputs(&before.evaluation, &after.evaluation);
            Some(inputs.into_iter().map(str::to_owned).collect())
        };
        self.evaluations.iter().enumerate().map(changed).collect()
    }
}

pub(crate) fn full_tag(text: &str) -> Result<String, AppError> {
    let reference = parse_tag(text)?;
    reference.full_tag().filter(|_| reference.digest.is_none()).ok_or_else(invalid_tag)
}

pub(crate) fn parse_tag(text: &str) -> Result<Reference, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("tag: {error}")))
}

fn invalid_tag() -> AppError {
    AppError::invalid("tag must be of the form registry/repository:tag")
}

pub(crate) fn image_names(cx: &Context, image: &Image) -> Result<ImageNames, AppError> {
    Ok(cx.system().evaluator().names(image)?)
}

/// Returns the tags that a check selects, of which the worst verdict counts. `reference` is `None`
/// if the check names only the digest.
///
/// Anchore's admission controller sends the pod's image reference, which may contain the digest of
/// the image or of its image index.
pub(crate) fn tags_to_check(
    cx: &Context,
    image: &Image,
    reference: Option<&Reference>,
) -> Result<Vec<String>, AppError> {
    let is_other = |digest: Digest| digest != image.digest && digest != image.parent_digest;
    if reference.and_then(|reference| reference.digest).is_some_and(is_other) {
        return Err(AppError::invalid("tag contains the digest of a different image"));
    }
    if let Some(tag) = reference.filter(|it| it.digest.is_none()).and_then(Reference::full_tag) {
        return Ok(vec![tag]);
    }

    let names = image_names(cx, image)?;
    Ok(match reference {
        Some(reference) => names.as_names().for_reference(reference, &image.digest),
        None => names.as_names().own().into_iter().map(str::to_owned).collect(),
    })
}

fn evaluation_not_found() -> AppError {
    // The contract fixes this text.
    AppError::not_found("evaluation_not_found", "could not find any evaluations for input images")
}

pub(crate) fn verdict_memory(cx: &Context) -> MemoryBudget {
    cx.system().evaluator().memory_budget()
}

/// Evaluates an analyzed image. Reuses the newest stored evaluation if its SBOM, policy, advisory
/// data and engine are still current.
///
/// # Errors
/// Fails with 404 if the image never had the tag, unless the check is interactive.
pub(crate) async fn check_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    input: &CheckInput,
    memory: &MemoryBudget,
) -> Result<ImageEvaluations, AppError> {
    let reference = (input.tag != digest).then(|| parse_tag(&input.tag)).transpose()?;
    let image = images::analyzed_image(cx, caller, digest, Permission::GetImageEvaluation).await?;
    let tags = tags_to_check(cx, &image, reference.as_ref())?;
    let policy_id = resolve_policy_id(cx, caller, input.policy_id.as_deref()).await?;
    let base = ancestors::resolve_base_digest(cx, caller, &image, input.base.as_deref()).await?;

    let has_had = |tag: &String| image.tags.iter().any(|seen| seen.full_tag() == *tag);
    if !input.interactive && !tags.first().is_some_and(has_had) {
        return Err(evaluation_not_found());
    }

    let (evaluator, signatures) = (cx.system().evaluator(), cx.system().signatures());
    signatures.ensure_looked_up(&image, SIGNATURE_WAIT).await;
    let check = || async {
        let tag = evaluator.worst_tag(&image, tags.clone(), &policy_id).await?;
        let tag = tag.ok_or_else(evaluation_not_found)?;
        let verdict = if input.interactive {
            evaluator.evaluate(&image, &tag, Some(&policy_id), false, memory).await?
        } else {
            evaluator.check(&image, &tag, &policy_id, memory).await?
        };
        Ok::<_, AppError>(verdict)
    };

    let mut current = check().await?;
    // A pipeline signs an image only seconds before it checks the image.
    if lacks_signature(&current.detail) {
        signatures.retry(&image, None, SIGNATURE_WAIT).await;
        // Comparing the tags needs a share of its own.
        memory.release().await;
        current = check().await?;
    }

    if input.detail {
        evaluator.add_cves(&image, &mut current).await?;
    }

    let tag = current.evaluation.tag.clone();
    let base = match base {
        Some(base) => Some(evaluate_base(cx, caller, &base, &tag, &policy_id, memory).await?),
        None => None,
    };

    // The warning is not stored, because a registry outage would add a verdict for every image.
    let warning = failed_lookup(cx, &image)?
        .map(|it| EvaluationProblem::warn("AttachmentLookupWarning", it.message));
    current.detail.problems.extend(warning);
    OldData::read(cx, &image, &current.policy, input.spared).await?.add_to(&mut current.detail);

    let evaluations = match input.history && !input.interactive {
        true => evaluator.history(current, memory).await?,
        false => vec![current],
    };
    Ok(ImageEvaluations { image, tag, policy_id, evaluations, base })
}

async fn evaluate_base(
    cx: &Context,
    caller: &Identity,
    base: &str,
    tag: &str,
    policy_id: &str,
    memory: &MemoryBudget,
) -> Result<Verdict, AppError> {
    let image = images::analyzed_image(cx, caller, base, Permission::GetImageEvaluation).await?;
    Ok(cx.system().evaluator().evaluate(&image, tag, Some(policy_id), false, memory).await?)
}

/// Returns the ID of the requested policy, or of the active policy if `id` is `None`.
pub(crate) async fn resolve_policy_id(
    cx: &Context,
    caller: &Identity,
    id: Option<&str>,
) -> Result<String, AppError> {
    let account = &caller.account;
    let found = cx.handle().read(|view| match id {
        Some(id) => policy::get(view, account, id),
        None => policy::active(view, account),
    });
    match found? {
        Some(policy) => Ok(policy.id),
        None => Err(policy_not_found("policy not found")),
    }
}
