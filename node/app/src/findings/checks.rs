//! Policy evaluations of an image.

pub(crate) mod anchore;

use crate::Context;
use crate::assets::images;
use crate::assets::images::ancestors;
use crate::error::AppError;
use crate::identity::Identity;
use crate::text::untagged;
use kedge_actors::checks::history::changed_inputs;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::evaluation::Evaluation;
use kedge_model::image::{Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_state::{evaluation, policy};

/// One evaluation with its reasons and the document it applied.
pub(crate) type Verdict = kedge_actors::checks::evaluator::Verdict;

/// A finding of a rule.
pub(crate) type PolicyFinding = kedge_policy::evaluation::PolicyFinding;

/// Memory for the verdicts of one request, held until its answer is written.
pub(crate) type MemoryBudget = kedge_actors::checks::memory::MemoryBudget;

/// What to check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CheckInput {
    /// The active policy when absent.
    pub policy_id: Option<String>,
    /// The name to judge the image under.
    pub tag: String,
    /// Also earlier evaluations.
    pub history: bool,
    /// Evaluate now and store nothing. The image may then be judged under any name.
    pub interactive: bool,
    /// Digest of a base image to compare with, or `auto`.
    pub base: Option<String>,
}

/// Evaluations of an image, newest first.
pub(crate) struct Checked {
    /// The image.
    pub image: Image,
    /// The name it was judged under: `registry/repository:tag`.
    pub tag: String,
    /// The policy.
    pub policy_id: String,
    /// At least one.
    pub evaluations: Vec<Verdict>,
    /// The base image's evaluation by the same policy, when one was asked for.
    pub base: Option<Verdict>,
}

impl Checked {
    /// For each evaluation, the inputs in which it differs from the one before; `None` for the oldest.
    pub(crate) fn changes(&self) -> Vec<Option<Vec<String>>> {
        let changed = |(index, after): (usize, &Verdict)| -> Option<Vec<String>> {
            let before = self.evaluations.get(index + 1)?;
            let inputs = changed_inputs(&before.evaluation, &after.evaluation);
            Some(inputs.into_iter().map(str::to_owned).collect())
        };
        self.evaluations.iter().enumerate().map(changed).collect()
    }
}

pub(crate) fn full_tag(text: &str) -> Result<String, AppError> {
    let reference = read_tag(text)?;
    reference.full_tag().filter(|_| reference.digest.is_none()).ok_or_else(no_tag)
}

fn read_tag(text: &str) -> Result<Reference, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("tag: {error}")))
}

fn no_tag() -> AppError {
    AppError::invalid("tag must be of the form registry/repository:tag")
}

/// The name by which a policy judges an image: as it is written. Mappings and lists go by names, and
/// an image may have others that are judged less strictly.
pub(crate) fn name_to_judge(
    tags: &[ImageTag],
    digest: &Digest,
    written: Option<&Reference>,
) -> Option<String> {
    let Some(written) = written else { return tags.first().map(ImageTag::full_tag) };
    written.full_tag().or_else(|| {
        let is_there =
            |it: &&ImageTag| it.registry == written.registry && it.repository == written.repository;
        let known = tags.iter().find(is_there).map(ImageTag::full_tag);
        known.or_else(|| Some(format!("{}:{}", written.name(), untagged(digest))))
    })
}

/// Anchore's admission controller sends what a pod has: that may hold the image's digest, or its index's.
fn tag_to_check(image: &Image, written: &Reference) -> Result<String, AppError> {
    let is_other = |digest: Digest| digest != image.digest && digest != image.parent_digest;
    if written.digest.is_some_and(is_other) {
        return Err(AppError::invalid("tag contains the digest of a different image"));
    }
    name_to_judge(&image.tags, &image.digest, Some(written)).ok_or_else(no_tag)
}

fn no_evaluation() -> AppError {
    // The contract fixes this text.
    AppError::not_found("evaluation_not_found", "could not find any evaluations for input images")
}

/// Memory for [`Context::check_image`].
pub(crate) fn verdict_memory(cx: &Context) -> MemoryBudget {
    cx.system().evaluator().memory_budget()
}

/// Judges an analysed image: by what is stored when that was made of the SBOM, the policy, the
/// advisory data and the engine of today, otherwise anew.
///
/// # Errors
/// 400 for a malformed tag, 403, 404 when the image is not there, not analysed or never had
/// that tag, or there is no such policy.
pub(crate) async fn check_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    input: &CheckInput,
    memory: &MemoryBudget,
) -> Result<Checked, AppError> {
    let written = read_tag(&input.tag)?;
    let image = images::analyzed_image(cx, caller, digest, Permission::GetImageEvaluation).await?;
    let tag = tag_to_check(&image, &written)?;
    let policy_id = policy_to_use(cx, caller, input.policy_id.as_deref()).await?;
    let base = match ancestors::base_to_compare(cx, &image, input.base.as_deref()).await? {
        Some(base) => Some(evaluate_base(cx, caller, &base, &tag, &policy_id, memory).await?),
        None => None,
    };
    let checked = |image, evaluations| {
        Ok(Checked { image, tag: tag.clone(), policy_id: policy_id.clone(), evaluations, base })
    };
    if input.interactive {
        let judged =
            cx.system().evaluator().evaluate(&image, &tag, Some(&policy_id), false, memory).await?;
        return checked(image, vec![judged]);
    }
    if !image.tags.iter().any(|seen| seen.full_tag() == tag) {
        return Err(no_evaluation());
    }
    let stored = stored_evaluations(cx, &image, &tag, &policy_id).await?;
    let current = match stored.first() {
        Some(newest) => cx.system().evaluator().is_current(&image, newest).await?,
        None => false,
    };
    let mut evaluations = Vec::new();
    if !current {
        let judged =
            cx.system().evaluator().evaluate(&image, &tag, Some(&policy_id), true, memory).await?;
        evaluations.push(judged);
    }
    let wanted = if input.history { stored.len() } else { usize::from(current) };
    for evaluation in stored.iter().take(wanted) {
        evaluations.push(cx.system().evaluator().load_verdict(evaluation, memory).await?);
    }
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

pub(crate) async fn policy_to_use(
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
        None => Err(crate::findings::policies::policy_not_found("policy not found")),
    }
}

pub(crate) async fn stored_evaluations(
    cx: &Context,
    image: &Image,
    tag: &str,
    policy: &str,
) -> Result<Vec<Evaluation>, AppError> {
    let (account, digest) = (&image.account, &image.digest);
    let found = cx.handle().read(|view| evaluation::history(view, account, digest, tag, policy));
    Ok(found?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;

    #[test]
    fn an_image_is_judged_by_the_name_that_runs() {
        let seen = |registry: &str, tag: &str| ImageTag {
            registry: registry.to_owned(),
            repository: "app".to_owned(),
            tag: tag.to_owned(),
            detected_at: Timestamp(0),
        };
        let tags = [seen("sandbox.io", "1"), seen("prod.io", "2")];
        let digest = Digest::of(b"image");
        let name = |written: &str| {
            let written: Reference = written.parse().unwrap();
            name_to_judge(&tags, &digest, Some(&written)).unwrap()
        };
        assert_eq!(name("prod.io/app:1"), "prod.io/app:1");
        assert_eq!(name(&format!("prod.io/app@{digest}")), "prod.io/app:2");
        assert!(name(&format!("other.io/app@{digest}")).starts_with("other.io/app:sha256-"));
        assert_eq!(name_to_judge(&tags, &digest, None).unwrap(), "sandbox.io/app:1");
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
