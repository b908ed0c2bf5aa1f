//! Evaluation history, stored newest first and limited in length.

pub mod retention;

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::subscription::events;
use crate::{alert, event, feed, job, notification, refresh, verdict};
use kedge_artifact::digest::Digest;
use kedge_model::command::Response;
use kedge_model::evaluation::Evaluation;
use kedge_model::event::{Event, EventLevel};
use kedge_model::image::Image;
use kedge_model::job::Task;
use kedge_model::limits::{EVALUATIONS_KEPT_MAX, GATHER_MS_MAX, IMAGE_TAGS_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::subscription::SubscriptionKind;
use kedge_model::tokens::{AccountName, Epoch, JobId};
use kedge_model::verdict::VerdictStatus;
use kedge_storage::kv::{View, prefix_end};

type Read<T> = std::result::Result<T, StateError>;

pub(crate) fn record(work: &mut Work<'_, '_>, evaluation: &Evaluation) -> Result<Response> {
    record_with_status(work, evaluation, None)
}

pub(crate) fn record_with_status(
    work: &mut Work<'_, '_>,
    evaluation: &Evaluation,
    status: Option<&VerdictStatus>,
) -> Result<Response> {
    let account = &evaluation.account;
    let Some(image) = row::get::<Image>(&work.txn, at::image(account, &evaluation.digest))? else {
        return reject(RejectionCode::ImageNotFound, message::image_deleted_during_job());
    };
    let prefix = at::evaluations(account, &evaluation.digest, &evaluation.tag, &evaluation.policy);
    let before =
        latest(&work.txn, account, &evaluation.digest, &evaluation.tag, &evaluation.policy)?;
    let number = work.fresh();
    row::put(&mut work.txn, prefix.clone().newest_first(number), evaluation)?;
    retention::prune(work, &prefix)?;
    verdict::forget(work, evaluation)?;
    if let Some(status) = status {
        verdict::put_for_alerts(work, evaluation, status)?;
    }

    let changed = Event::ImageChanged { account: account.clone(), digest: evaluation.digest };
    work.announce(changed);
    alert::on_evaluation(work, evaluation)?;
    if before.is_none() {
        events::on_first_verdict(work, &image, evaluation)?;
    }
    if let Some(before) = before
        && before.action.status() != evaluation.action.status()
        && !is_policy_edit_for_former_image(work, evaluation, &before)?
    {
        announce_change(work, evaluation, &before)?;
    }
    // The refresh for a newer generation may already have passed this image. Later cluster versions
    // detect that from the verdict's status.
    if work.knows(kedge_model::refresh::LEVEL)
        && !work.knows(kedge_model::verdict::LEVEL)
        && feed::state(&work.txn)?.active.is_some_and(|active| active.id != evaluation.generation)
    {
        refresh::queue_reevaluation(work, account, &evaluation.digest)?;
    }
    Ok(Response::Done)
}

/// An edit changes the verdicts of all earlier builds at once. Their events would name a tag whose
/// own image may be unaffected.
fn is_policy_edit_for_former_image(
    work: &Work<'_, '_>,
    new: &Evaluation,
    before: &Evaluation,
) -> Read<bool> {
    Ok(work.knows(kedge_model::refresh::LEVEL)
        && new.document != before.document
        && !alert::newest_push(&work.txn, &new.account, &new.tag)?.contains(&new.digest))
}

/// Stores the results of an evaluation job and finishes the job.
pub(crate) fn finish(
    work: &mut Work<'_, '_>,
    id: JobId,
    epoch: Epoch,
    evaluations: &[Evaluation],
) -> Result<Response> {
    let held = job::still_held(work, id, epoch)?;
    if evaluations.len() > IMAGE_TAGS_MAX {
        return reject(RejectionCode::Limit, message::evaluation_batch_too_large(&IMAGE_TAGS_MAX));
    }
    let Task::Evaluate { digest } = held.task else {
        return reject(RejectionCode::JobState, message::job_not_evaluation(&id));
    };
    for evaluation in evaluations {
        if evaluation.account != held.account || evaluation.digest != digest {
            return reject(
                RejectionCode::JobState,
                message::job_evaluates_other_image(&id, &evaluation.digest),
            );
        }
        record(work, evaluation)?;
    }
    job::done(work, held)?;
    Ok(Response::Done)
}

fn announce_change(
    work: &mut Work<'_, '_>,
    evaluation: &Evaluation,
    before: &Evaluation,
) -> Result<()> {
    let mut details = vec![
        ("current".to_owned(), evaluation.action.status().to_owned()),
        ("image_digest".to_owned(), evaluation.digest.to_string()),
        ("last".to_owned(), before.action.status().to_owned()),
        ("policy_id".to_owned(), evaluation.policy.clone()),
    ];
    let subscription = (SubscriptionKind::PolicyEval, evaluation.tag.as_str());
    let is_subscribed = events::mark(work, &evaluation.account, subscription, &mut details)?;
    let record = event::append(
        work,
        &evaluation.account,
        event::Draft {
            kind: "user.checks.tag.policy_evaluation.update",
            level: EventLevel::Info,
            resource: ("image_tag", &evaluation.tag),
            message: message::evaluation_changed(),
            details,
            service: "policy_engine",
        },
    )?;
    // The contract requires an event for each tag, but one message is enough for the image.
    if work.knows(alert::ONE_PER_IMAGE_LEVEL)
        && !is_subscribed
        && has_changed_under_other_tag(&work.txn, evaluation, before)?
    {
        return Ok(());
    }
    notification::route_event(work, &record, None)
}

/// Returns true if the verdict has just changed in the same way under another of the image's tags,
/// with the same policy document and feed data.
fn has_changed_under_other_tag(
    view: &dyn View,
    current: &Evaluation,
    before: &Evaluation,
) -> Read<bool> {
    let Evaluation { account, digest, policy, .. } = current;
    let since = before.at.max(current.at.plus_ms(-GATHER_MS_MAX));
    let is_same_change = |pair: &[Evaluation]| {
        let [new, old] = pair else { return false };
        new.at > since
            && (new.document, &new.generation) == (current.document, &current.generation)
            && new.action.status() == current.action.status()
            && old.action.status() == before.action.status()
    };
    for tag in alert::other_tags(view, account, digest, &current.tag)? {
        if history(view, account, digest, &tag, policy)?.windows(2).any(is_same_change) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true if the image's latest analysis repeated an earlier one: the same SBOM was evaluated
/// before that analysis finished.
pub fn is_analysis_repeated(view: &dyn View, image: &Image) -> Read<bool> {
    let (Some(result), Some(analyzed_at)) = (&image.result, image.analyzed_at) else {
        return Ok(false);
    };
    let evaluations = of_image(view, &image.account, &image.digest)?;
    Ok(evaluations.iter().any(|it| it.sbom == result.sbom_content && it.at < analyzed_at))
}

/// Returns an image's evaluations under all tags and policies. Of very many, it returns only some.
pub fn of_image(view: &dyn View, account: &AccountName, digest: &Digest) -> Read<Vec<Evaluation>> {
    let page =
        row::page(view, at::evaluations_of(account, digest), None, EVALUATIONS_KEPT_MAX * 2)?;
    Ok(page.into_iter().map(|(_, evaluation)| evaluation).collect())
}

/// Returns an image's evaluations for a tag and policy, newest first.
pub fn history(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
    tag: &str,
    policy: &str,
) -> Read<Vec<Evaluation>> {
    let prefix = at::evaluations(account, digest, tag, policy);
    row::all(view, &prefix)
}

/// Returns an image's oldest evaluation for a tag and policy. It is deleted only with the image, so
/// the details of later evaluations can be deltas of its details.
pub fn first(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
    tag: &str,
    policy: &str,
) -> Read<Option<Evaluation>> {
    let prefix = at::evaluations(account, digest, tag, policy).build();
    let oldest = view.range(&prefix, prefix_end(&prefix).as_deref(), true, 1)?;
    oldest.first().map(|(_, value)| row::decode(value)).transpose()
}

/// Returns an image's newest evaluation for a tag and policy.
pub fn latest(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
    tag: &str,
    policy: &str,
) -> Read<Option<Evaluation>> {
    let prefix = at::evaluations(account, digest, tag, policy);
    let page = row::page::<Evaluation>(view, prefix, None, 1)?;
    Ok(page.into_iter().next().map(|(_, evaluation)| evaluation))
}
