//! Adds, imports and deletes images.

use super::{Result, Work, analysis, event, job, reject, tag};
use crate::row::{self, archive_keys, at};
use crate::subscription::events;
use crate::{annotation, archive, query, stig};
use kedge_artifact::digest::Digest;
use kedge_model::archive::LastRun;
use kedge_model::command::{AddImage, Response};
use kedge_model::event::{Event, EventLevel};
use kedge_model::image::{AnalysisResult, AnalysisState, Image};
use kedge_model::job::{Job, JobState, Priority, Task};
use kedge_model::limits::{
    ANNOTATION_BYTES_MAX, ANNOTATIONS_BYTES_MAX, ANNOTATIONS_MAX, PAGE_ROWS_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;

/// From this cluster version on, an image belongs to the image index in which it was last seen.
const LEVEL_NEWEST_INDEX: u32 = 8;

pub(super) fn add(work: &mut Work<'_, '_>, command: &AddImage) -> Result<Response> {
    add_as(work, command, Priority::Interactive)
}

/// Adds an image and queues its analysis with the given priority.
pub(crate) fn add_as(
    work: &mut Work<'_, '_>,
    command: &AddImage,
    priority: Priority,
) -> Result<Response> {
    let account = &command.account;
    let (mut image, fresh) = record(work, command)?;
    let active = active_analysis(work, account, &image.digest)?;
    let again = command.force || image.analysis == AnalysisState::Failed;
    if active.is_none() && (fresh || again) {
        image.analysis = AnalysisState::NotAnalyzed;
        image.failure = None;
        let source = format!("{}/{}", command.registry, command.repository);
        let task = Task::Analyze { digest: image.digest, source };
        job::enqueue(work, account, task, priority)?;
    }
    write(work, &image)?;
    Ok(Response::Image(Box::new(image)))
}

/// Adds an image that was analyzed elsewhere. An existing result is kept unless the command has
/// `force`.
pub(crate) fn import(
    work: &mut Work<'_, '_>,
    command: &AddImage,
    result: &AnalysisResult,
    from: String,
) -> Result<Image> {
    let known = row::get::<Image>(&work.txn, at::image(&command.account, &command.digest))?;
    let mut command = command.clone();
    if let Some(known) = &known {
        command.force |= known.result.is_none();
        // Resending the same Dockerfile is not a change.
        command.dockerfile = command.dockerfile.filter(|blob| known.dockerfile != Some(*blob));
    }
    let (mut image, fresh) = record(work, &command)?;
    if !fresh && !command.force {
        write(work, &image)?;
        return Ok(image);
    }
    analysis::store(work, &mut image, result, ("import", from))?;
    let task = Task::Evaluate { digest: image.digest };
    job::enqueue(work, &command.account, task, Priority::Interactive)?;
    Ok(image)
}

/// Applies the command to the image without writing the row. Returns the image and whether it is
/// new.
fn record(work: &mut Work<'_, '_>, command: &AddImage) -> Result<(Image, bool)> {
    let account = &command.account;
    let known = match row::get::<Image>(&work.txn, at::image(account, &command.digest))? {
        // Restoring an archived image avoids analyzing it again.
        None => archive::restore(work, account, &command.digest)?,
        known => known,
    };
    let fresh = known.is_none();
    if !fresh && command.dockerfile.is_some() && !command.force {
        // The contract fixes this text.
        return reject(RejectionCode::ImageExists, message::dockerfile_requires_force());
    }
    let mut image = known.unwrap_or_else(|| new_image(work, command));
    // A rebuilt image index may contain unchanged images.
    if work.level >= LEVEL_NEWEST_INDEX && command.parent_digest != command.digest {
        image.parent_digest = command.parent_digest;
    }
    merge_annotations(&mut image, &command.annotations)?;
    tag::see(work, &mut image, command)?;
    if command.dockerfile.is_some() {
        image.dockerfile = command.dockerfile;
    }
    image.last_updated = work.at();
    if tag::point(work, command)? {
        let name = format!("{}/{}:{}", command.registry, command.repository, command.tag);
        events::moved(work, &image, &name)?;
    }
    if let Some(id) = image.image_id {
        row::mark(&mut work.txn, at::image_by_id(account, &id, &image.digest))?;
    }
    Ok((image, fresh))
}

pub(super) fn write(work: &mut Work<'_, '_>, image: &Image) -> Result<()> {
    row::put(&mut work.txn, at::image(&image.account, &image.digest), image)?;
    work.announce(Event::ImageChanged { account: image.account.clone(), digest: image.digest });
    Ok(())
}

fn new_image(work: &Work<'_, '_>, command: &AddImage) -> Image {
    Image {
        account: command.account.clone(),
        digest: command.digest,
        parent_digest: command.parent_digest,
        image_id: command.image_id,
        tags: Vec::new(),
        analysis: AnalysisState::NotAnalyzed,
        created_at: command.created_at.unwrap_or_else(|| work.at()),
        last_updated: work.at(),
        analyzed_at: None,
        annotations: Vec::new(),
        dockerfile: None,
        platform: command.platform.clone(),
        result: None,
        failure: None,
    }
}

fn merge_annotations(image: &mut Image, changes: &[(String, String)]) -> Result<()> {
    for (key, value) in changes {
        if key.len().max(value.len()) > ANNOTATION_BYTES_MAX {
            return reject(
                RejectionCode::Limit,
                message::image_annotation_too_long(&ANNOTATION_BYTES_MAX),
            );
        }
        image.annotations.retain(|(known, _)| known != key);
        // In the contract, the value "null" removes a key.
        if value != "null" {
            image.annotations.push((key.clone(), value.clone()));
        }
    }
    if image.annotations.len() > ANNOTATIONS_MAX {
        return reject(RejectionCode::Limit, message::too_many_image_annotations(&ANNOTATIONS_MAX));
    }
    let bytes: usize = image.annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    if bytes > ANNOTATIONS_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::image_annotations_too_large(&ANNOTATIONS_BYTES_MAX),
        );
    }
    image.annotations.sort();
    Ok(())
}

/// Returns the image's queued or running analysis job.
pub(super) fn active_analysis(
    work: &Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
) -> Result<Option<Job>> {
    let jobs = query::job::of_image(&work.txn, account, digest)?;
    Ok(jobs.into_iter().find(|job| {
        matches!(job.task, Task::Analyze { .. })
            && matches!(job.state, JobState::Ready | JobState::Leased)
    }))
}

pub(super) fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
    force: bool,
) -> Result<Response> {
    let Some(image) = row::get::<Image>(&work.txn, at::image(account, digest))? else {
        return reject(RejectionCode::ImageNotFound, message::image_not_found());
    };
    let active = active_analysis(work, account, digest)?;
    if active.is_some() && !force {
        // The contract fixes this text.
        return reject(RejectionCode::ImageBusy, message::image_being_analyzed());
    }
    for job in query::job::of_image(&work.txn, account, digest)? {
        if !job.state.is_final() {
            job::withdraw(work, job)?;
        }
    }
    remove_rows(work, &image)?;
    event::record_for(
        work,
        account,
        event::Draft {
            kind: "user.image.deleted",
            level: EventLevel::Info,
            resource: ("image_digest", &digest.to_string()),
            message: message::image_deleted(),
            details: Vec::new(),
            service: "catalog",
        },
    )?;
    Ok(Response::Image(Box::new(image)))
}

/// Removes an image and all its related rows, so that the same digest can be added again.
pub(super) fn remove_rows(work: &mut Work<'_, '_>, image: &Image) -> Result<()> {
    let account = &image.account;
    annotation::forget_image(work, account, &image.digest)?;
    stig::forget_image(work, account, &image.digest)?;
    row::delete(&mut work.txn, at::image(account, &image.digest))?;
    if let Some(id) = image.image_id {
        row::delete(&mut work.txn, at::image_by_id(account, &id, &image.digest))?;
    }
    tag::forget_all(work, image)?;
    let last_run = archive_keys::last_run(account, &image.digest);
    if row::get::<LastRun>(&work.txn, last_run.clone())?.is_some() {
        row::delete(&mut work.txn, last_run)?;
    }
    work.announce(Event::ImageChanged { account: account.clone(), digest: image.digest });
    let evaluations = at::evaluations_of(account, &image.digest);
    // Delete in pages, because there is a row for each combination of tag, policy and history
    // entry.
    loop {
        let keys = row::keys(&work.txn, &evaluations, PAGE_ROWS_MAX)?;
        if keys.is_empty() {
            return Ok(());
        }
        for key in keys {
            work.txn.delete(key).map_err(row::StateError::from)?;
        }
    }
}
