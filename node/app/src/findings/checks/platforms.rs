//! The check of an image index, whose worst platform decides, as in admission.

use super::{CheckInput, ImageEvaluations, MemoryBudget, check_image};
use crate::Context;
use crate::assets::images::tag_images::current_images;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::problem::Problem;
use kedge_policy::evaluation::Outcome;

/// Like [`check_image`], but covers every platform if `digest` names an index.
pub(super) async fn check_platforms(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    input: &CheckInput,
    memory: &MemoryBudget,
) -> Result<ImageEvaluations, AppError> {
    let first = check_image(cx, caller, digest, input, memory).await?;
    let index = first.image.parent_digest;
    let is_index = index != first.image.digest && digest == index.to_string();
    let Some(name) = first.image.tags.first().filter(|_| is_index) else { return Ok(first) };

    let name = name.full_tag();
    let (images, gap) = current_images(cx, &first.image, &name, Some(index)).await?;
    let (analyzed, missing): (Vec<_>, Vec<_>) = images.into_iter().partition(|it| it.is_analyzed);
    let not_added = missing.into_iter().map(|image| {
        let what = format!(
            "the image was not added; run 'kedgectl image add {name}@{index} --platform all --wait'"
        );
        Problem::error("platform_not_checked", image.platform, what)
    });
    let gaps: Vec<Problem> = not_added.chain(gap).collect();

    // Another platform may have been added under another name.
    let of_others = CheckInput { tag: first.tag.clone(), interactive: true, ..input.clone() };
    let first_digest = first.image.digest.to_string();
    let mut worst = (outcome(first), first_digest.as_str(), input);
    for image in analyzed.iter().filter(|image| image.digest != first_digest) {
        memory.release().await;
        let outcome = outcome(check_image(cx, caller, &image.digest, &of_others, memory).await?);
        if outcome > worst.0 {
            worst = (outcome, &image.digest, &of_others);
        }
    }

    // The memory that is reserved holds only one verdict.
    memory.release().await;
    let (_, digest, input) = worst;
    let mut checked = check_image(cx, caller, digest, input, memory).await?;
    checked.evaluations[0].detail.add_gaps(gaps);
    Ok(checked)
}

fn outcome(checked: ImageEvaluations) -> Outcome {
    checked.evaluations[0].detail.outcome()
}
