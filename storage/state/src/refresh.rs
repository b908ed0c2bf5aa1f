//! Records how a new generation affects the stored images. One cluster-wide job computes the
//! changes and reports them in batches, so a worker that resumes the job repeats nothing.

use crate::apply::{Result, Work, reject};
use crate::notification::{self, EventContext};
use crate::row::{self, Kind, at};
use crate::subscription::events;
use crate::{evaluation, event, job, tag, usage};
use kedge_artifact::digest::Digest;
use kedge_model::command::{ChangedVulnerabilities, ImageChange, RecordChanges, Response};
use kedge_model::evaluation::Evaluation;
use kedge_model::event::{EventLevel, EventRecord};
use kedge_model::feed::Generation;
use kedge_model::image::{Image, ImageTag};
use kedge_model::job::{JobState, Priority, Task};
use kedge_model::limits::{
    CHANGES_MAX, CHANGES_NAMED_MAX, GATHER_MS, IMAGE_TAGS_MAX, JOBS_WAITING_MAX, REFRESH_GATHER_MS,
};
use kedge_model::message;
use kedge_model::notification::{CHANGES_LEVEL, Endpoint, ImageImpact, VULNERABILITIES_EVENT};
use kedge_model::refresh::{Answer, Change, VerdictUpdate};
use kedge_model::rejection::RejectionCode;
use kedge_model::subscription::SubscriptionKind;
use kedge_model::tokens::AccountName;

/// A refresh has no rows of its own.
pub(crate) const KINDS: &[Kind] = &[];

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::UpdateVerdicts(updates) => {
            if updates.len() > IMAGE_TAGS_MAX {
                let text = message::evaluation_batch_too_large(&IMAGE_TAGS_MAX);
                return reject(RejectionCode::Limit, text);
            }
            updates.iter().try_for_each(|update| update_verdict(work, update))?;
        }
        Change::Announce { changes, news } => {
            record(work, changes, news, Verdicts::Updated)?;
        }
    }
    Ok(Answer::Done)
}

fn update_verdict(work: &mut Work<'_, '_>, update: &VerdictUpdate) -> Result<()> {
    let Evaluation { account, digest, tag, policy, .. } = &update.evaluation;
    let image = row::get::<Image>(&work.txn, at::image(account, digest))?;
    // The image was deleted, or a new analysis has queued its own evaluation.
    if image.is_none_or(|image| image.analyzed_at != update.analyzed_at) {
        return Ok(());
    }
    let latest = evaluation::latest(&work.txn, account, digest, tag, policy)?;
    if latest.map(|latest| latest.at) != update.replaces {
        return queue_reevaluation(work, account, digest);
    }
    evaluation::record(work, &update.evaluation).map(drop)
}

/// The state of the verdicts of changed images.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdicts {
    /// Each image needs an evaluation job.
    Outdated,
    Updated,
}

/// Queues the refresh job for a newly activated generation.
pub(crate) fn begin(
    work: &mut Work<'_, '_>,
    before: Option<&Generation>,
    after: &Generation,
) -> Result<()> {
    if !work.has_version() {
        return Ok(());
    }
    let admin = AccountName::from(AccountName::ADMIN);
    let before = before.map(|before| before.blob);
    let task = Task::Refresh { before, after: after.blob, done: None };
    job::enqueue(work, &admin, task, Priority::Background)?;
    Ok(())
}

/// Records the images whose vulnerabilities changed. `news` lists the new findings of each image,
/// and is empty below cluster version 8.
pub(crate) fn record(
    work: &mut Work<'_, '_>,
    command: &RecordChanges,
    news: &[ImageImpact],
    verdicts: Verdicts,
) -> Result<Response> {
    let held = job::still_held(work, command.job, command.epoch)?;
    let Task::Refresh { before, after, done: known } = held.task.clone() else {
        return reject(RejectionCode::JobState, message::job_not_refresh(&held.id));
    };
    if command.changes.len() > CHANGES_MAX {
        return reject(RejectionCode::Limit, message::refresh_batch_too_large(&CHANGES_MAX));
    }
    if command.done.is_some() && command.done <= known {
        return reject(RejectionCode::JobState, message::refresh_already_recorded());
    }
    let cause = notification::refresh_cause(&held);
    for (index, change) in command.changes.iter().enumerate() {
        let found = news.get(index).map(|news| EventContext {
            cause: &cause,
            gather_ms: REFRESH_GATHER_MS,
            news,
        });
        record_change(work, change, found.as_ref())?;
        if verdicts == Verdicts::Outdated {
            queue_reevaluation(work, &change.account, &change.digest)?;
        }
    }
    match &command.done {
        Some(done) => {
            let task = Task::Refresh { before, after, done: Some(done.clone()) };
            job::proceed(work, held, task)?;
        }
        None => {
            job::done(work, held)?;
            notification::release(work, &cause)?;
        }
    }
    Ok(Response::Done)
}

fn record_change(
    work: &mut Work<'_, '_>,
    change: &ImageChange,
    found: Option<&EventContext<'_>>,
) -> Result<()> {
    let ImageChange { account, digest, .. } = change;
    // The image has since been deleted.
    let Some(image) = row::get::<Image>(&work.txn, at::image(account, digest))? else {
        return Ok(());
    };
    // If all counts are zero, the change only affects policies.
    let is_news = [&change.added, &change.updated, &change.removed].iter().any(|c| c.count > 0);
    if is_news {
        record_tag_events(work, change, &image, found)?;
    }
    Ok(())
}

/// Sends a notification about a new image to the endpoints that receive new vulnerabilities. No
/// event is added to the event list, because in the contract this event type means that the feed
/// data changed.
pub(crate) fn notify_new_image(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
    news: &ImageImpact,
    known_ids: &[String],
) -> Result<()> {
    let Some(image) = row::get::<Image>(&work.txn, at::image(account, digest))? else {
        return Ok(());
    };
    let name = image.tags.first().map_or_else(|| digest.to_string(), ImageTag::full_tag);
    let mut details = vec![("image_digest".to_owned(), digest.to_string())];
    events::mark(work, account, (SubscriptionKind::VulnUpdate, &name), &mut details)?;
    let draft = event::Draft {
        kind: VULNERABILITIES_EVENT,
        level: EventLevel::Info,
        resource: ("image_tag", &name),
        message: message::new_image_exploited(),
        details,
        service: "policy_engine",
    };
    let (_, record) = event::complete(work, account, draft);
    let found = EventContext { cause: "new images", gather_ms: GATHER_MS, news };
    if known_ids.is_empty() {
        return notification::route_event(work, &record, Some(&found));
    }
    notification::route_event_to(work, &record, Some(&found), &|it| !it.is_for_people())?;

    // People know the other vulnerabilities from the previous build of the line.
    let mut unknown = news.clone();
    unknown.facts.retain(|fact| !known_ids.contains(&fact.id));
    if unknown.facts.is_empty() {
        return Ok(());
    }
    let found = EventContext { news: &unknown, ..found };
    notification::route_event_to(work, &record, Some(&found), &|it| it.is_for_people())
}

/// Queues a re-evaluation of an image if the image exists and none is queued.
pub(crate) fn queue_reevaluation(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
) -> Result<()> {
    if row::get::<Image>(&work.txn, at::image(account, digest))?.is_none() {
        return Ok(());
    }
    let waits = job::of_image(&work.txn, account, digest)?
        .iter()
        .any(|job| matches!(job.task, Task::Evaluate { .. }) && job.state == JobState::Ready);
    let open = row::counter(&work.txn, at::counter("jobs_open", account))?;
    // If the queue is full, the verdict is recomputed on the next request instead.
    if !waits && open < JOBS_WAITING_MAX {
        job::enqueue(work, account, Task::Evaluate { digest: *digest }, Priority::Background)?;
    }
    Ok(())
}

/// Records one event per tag, as the contract requires. Tags that now point to another image are
/// skipped. An image with hundreds of tags must not push everything else out of the event list, so
/// only the newest tags get events. Those events include the number of remaining tags.
fn record_tag_events(
    work: &mut Work<'_, '_>,
    change: &ImageChange,
    image: &Image,
    found: Option<&EventContext<'_>>,
) -> Result<()> {
    let more = tag::older_tag_count(&work.txn, image)?;
    let mut current = current_tags(work, image, &image.tags)?;
    // Older tags are not stored below cluster version 6.
    if more > 0 && current.len() < IMAGE_TAGS_MAX {
        let older = tag::older_tags(&work.txn, image)?;
        current.extend(current_tags(work, image, &older)?);
        current.truncate(IMAGE_TAGS_MAX);
    }
    if current.is_empty() {
        return found.map_or(Ok(()), |found| notify_untagged_image(work, image, found));
    }

    let mut events = Vec::new();
    for tag in current {
        events.push(announce(work, change, &tag, more)?);
    }
    // Notify once per image, however many tags it has. Prefer a tag with a subscription.
    let chosen = events.iter().find(|(_, is_subscribed)| *is_subscribed).or(events.first());
    chosen.map_or(Ok(()), |(event, _)| notification::route_event(work, event, found))
}

/// Sends people the new findings of an image in use that no tag points to. There is no event, because
/// the contract's event would say that the tag's present image has changed.
fn notify_untagged_image(
    work: &mut Work<'_, '_>,
    image: &Image,
    found: &EventContext<'_>,
) -> Result<()> {
    if !work.knows(CHANGES_LEVEL)
        || found.news.facts.is_empty()
        || usage::reason(&work.txn, &image.account, &image.digest)?.is_none()
    {
        return Ok(());
    }

    let digest = image.digest.to_string();
    let draft = event::Draft {
        kind: VULNERABILITIES_EVENT,
        level: EventLevel::Info,
        // Selectors for this event type may require the resource type.
        resource: ("image_tag", &digest),
        message: message::vulnerabilities_changed(),
        details: vec![("image_digest".to_owned(), digest.clone())],
        service: "policy_engine",
    };
    let (_, record) = event::complete(work, &image.account, draft);
    notification::route_event_to(work, &record, Some(found), &Endpoint::is_for_people)
}

/// Returns the tags that currently point to the image.
fn current_tags(work: &Work<'_, '_>, image: &Image, tags: &[ImageTag]) -> Result<Vec<String>> {
    let mut current = Vec::new();
    for seen in tags {
        let (registry, repository, tag) = (&seen.registry, &seen.repository, &seen.tag);
        let tag = tag::tag(&work.txn, &image.account, registry, repository, tag)?;
        let newest = tag.and_then(|tag| tag.history.first().copied());
        if newest.is_some_and(|(newest, _)| newest == image.digest) {
            current.push(seen.full_tag());
        }
    }
    Ok(current)
}

/// Adds the event for one tag to the event list. Returns the event and whether the tag's
/// subscription is active.
fn announce(
    work: &mut Work<'_, '_>,
    change: &ImageChange,
    tag: &str,
    more: u64,
) -> Result<(EventRecord, bool)> {
    let mut details = vec![("image_digest".to_owned(), change.digest.to_string())];
    if more > 0 {
        details.push(("more_tags".to_owned(), more.to_string()));
    }
    let kinds =
        [("added", &change.added), ("removed", &change.removed), ("updated", &change.updated)];
    for (word, ChangedVulnerabilities { count, ids }) in kinds {
        details.push((word.to_owned(), count.to_string()));
        if !ids.is_empty() {
            let named: Vec<&str> = ids.iter().take(CHANGES_NAMED_MAX).map(String::as_str).collect();
            details.push((format!("{word}_ids"), named.join(", ")));
        }
    }
    let subscription = (SubscriptionKind::VulnUpdate, tag);
    let is_subscribed = events::mark(work, &change.account, subscription, &mut details)?;
    let record = event::append(
        work,
        &change.account,
        event::Draft {
            kind: VULNERABILITIES_EVENT,
            level: EventLevel::Info,
            resource: ("image_tag", tag),
            message: message::vulnerabilities_changed(),
            details,
            service: "policy_engine",
        },
    )?;
    Ok((record, is_subscribed))
}
