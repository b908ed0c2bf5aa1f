//! Policy evaluations of an image.
//!
//! This module selects the tag and the policy, and reuses or computes evaluations. `anchore`
//! contains the handler and the response conversions, which scans and sources share.

pub(crate) mod anchore;

use crate::Context;
use crate::assets::images;
use crate::assets::images::ancestors;
use crate::error::AppError;
use crate::findings::policies::policy_not_found;
use crate::findings::signatures::{failed_lookup, lacks_signature};
use crate::identity::Identity;
use crate::limits::SIGNATURE_WAIT;
use crate::text::untagged;
use kedge_actors::checks::history::changed_inputs;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::image::{Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_policy::evaluation::EvaluationProblem;
use kedge_state::policy;

/// An evaluation with its reasons and the policy document that was applied.
pub(crate) type Verdict = kedge_actors::checks::evaluator::Verdict;

pub(crate) type PolicyFinding = kedge_policy::evaluation::PolicyFinding;

/// Memory reserved for the verdicts of one request. Hold it until the response is serialized.
pub(crate) type MemoryBudget = kedge_actors::checks::memory::MemoryBudget;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CheckInput {
    /// Defaults to the active policy.
    pub policy_id: Option<String>,
    /// The tag to evaluate the image under.
    pub tag: String,
    /// Also return earlier evaluations.
    pub history: bool,
    /// Evaluate now without storing the result. The image does not need to have `tag`.
    pub interactive: bool,
    /// Digest of a base image to compare with, or `auto`.
    pub base: Option<String>,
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

fn parse_tag(text: &str) -> Result<Reference, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("tag: {error}")))
}

fn invalid_tag() -> AppError {
    AppError::invalid("tag must be of the form registry/repository:tag")
}

/// Returns the tag under which a policy evaluates an image, preferring the reference as written.
/// Mappings and lists match on names, and another tag of the image may have less strict rules.
pub(crate) fn evaluation_tag(
    tags: &[ImageTag],
    digest: &Digest,
    reference: Option<&Reference>,
) -> Option<String> {
    let Some(reference) = reference else { return tags.first().map(ImageTag::full_tag) };
    reference.full_tag().or_else(|| {
        let is_same_repository = |it: &&ImageTag| {
            it.registry == reference.registry && it.repository == reference.repository
        };
        let known = tags.iter().find(is_same_repository).map(ImageTag::full_tag);
        known.or_else(|| Some(format!("{}:{}", reference.name(), untagged(digest))))
    })
}

/// Anchore's admission controller sends the pod's image reference, which may contain the digest of
/// the image or of its image index.
fn tag_to_check(image: &Image, reference: &Reference) -> Result<String, AppError> {
    let is_other = |digest: Digest| digest != image.digest && digest != image.parent_digest;
    if reference.digest.is_some_and(is_other) {
        return Err(AppError::invalid("tag contains the digest of a different image"));
    }
    evaluation_tag(&image.tags, &image.digest, Some(reference)).ok_or_else(invalid_tag)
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
    let reference = parse_tag(&input.tag)?;
    let image = images::analyzed_image(cx, caller, digest, Permission::GetImageEvaluation).await?;
    let tag = tag_to_check(&image, &reference)?;
    let policy_id = resolve_policy_id(cx, caller, input.policy_id.as_deref()).await?;
    let base =
        match ancestors::resolve_base_digest(cx, caller, &image, input.base.as_deref()).await? {
            Some(base) => Some(evaluate_base(cx, caller, &base, &tag, &policy_id, memory).await?),
            None => None,
        };
    let checked = |image, evaluations| {
        Ok(ImageEvaluations {
            image,
            tag: tag.clone(),
            policy_id: policy_id.clone(),
            evaluations,
            base,
        })
    };
    if !input.interactive && !image.tags.iter().any(|seen| seen.full_tag() == tag) {
        return Err(evaluation_not_found());
    }
    let (evaluator, signatures) = (cx.system().evaluator(), cx.system().signatures());
    let evaluate = || match input.interactive {
        true => evaluator.evaluate(&image, &tag, Some(&policy_id), false, memory),
        false => Box::pin(evaluator.check(&image, &tag, &policy_id, memory)),
    };
    signatures.ensure_looked_up(&image, SIGNATURE_WAIT).await;
    let mut current = evaluate().await?;
    // A pipeline signs an image only seconds before it checks the image.
    if lacks_signature(&current.detail) {
        signatures.retry(&image, None, SIGNATURE_WAIT).await;
        current = evaluate().await?;
    }
    // The warning is not stored, because a registry outage would add a verdict for every image.
    let warning = failed_lookup(cx, &image)?
        .map(|it| EvaluationProblem::warn("AttachmentLookupWarning", it.message));
    current.detail.problems.extend(warning);
    let evaluations = match input.history && !input.interactive {
        true => evaluator.history(current, memory).await?,
        false => vec![current],
    };
    checked(image, evaluations)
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

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;

    #[test]
    fn evaluates_an_image_under_the_requested_name() {
        let seen = |registry: &str, tag: &str| ImageTag {
            registry: registry.to_owned(),
            repository: "app".to_owned(),
            tag: tag.to_owned(),
            detected_at: Timestamp(0),
        };
        let tags = [seen("sandbox.io", "1"), seen("prod.io", "2")];
        let digest = Digest::of(b"image");
        let name = |reference: &str| {
            let reference: Reference = reference.parse().unwrap();
            evaluation_tag(&tags, &digest, Some(&reference)).unwrap()
        };
        assert_eq!(name("prod.io/app:1"), "prod.io/app:1");
        assert_eq!(name(&format!("prod.io/app@{digest}")), "prod.io/app:2");
        assert!(name(&format!("other.io/app@{digest}")).starts_with("other.io/app:sha256-"));
        assert_eq!(evaluation_tag(&tags, &digest, None).unwrap(), "sandbox.io/app:1");
    }

    #[test]
    fn tags_are_completed_and_checked() {
        assert_eq!(full_tag("alpine:3").unwrap(), "docker.io/library/alpine:3");
        assert_eq!(full_tag("q.io:5000/a/b").unwrap(), "q.io:5000/a/b:latest");
        let digest = format!("q.io/a@sha256:{}", "0".repeat(64));
        for bad in ["", "https://q.io/a", "A:1", digest.as_str()] {
            assert_eq!(full_tag(bad).unwrap_err().status(), 400, "{bad}");
        }
    }
}
