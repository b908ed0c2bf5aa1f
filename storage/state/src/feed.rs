//! Feed syncs and generations. Only one sync runs at a time, and a generation is activated at a
//! single log index.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::{driver, event, job, refresh, schedule};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{ActivateGeneration, FinishSync, Response};
use kedge_model::event::{Event, EventLevel};
use kedge_model::feed::{FeedState, Generation, Hold};
use kedge_model::job::{Job, JobKind, JobState, Priority, Task};
use kedge_model::limits::DRIVERS_MAX;
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller, Epoch, JobId};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

fn admin() -> AccountName {
    AccountName::from(AccountName::ADMIN)
}

/// Queues a sync unless one is already queued or running.
pub(crate) fn sync(work: &mut Work<'_, '_>, task: Task) -> Result<Response> {
    if let Task::SyncDrivers { drivers, .. } = &task
        && drivers.len() > DRIVERS_MAX
    {
        return reject(RejectionCode::Limit, message::driver_batch_too_large(&DRIVERS_MAX));
    }
    if open_sync(&work.txn)?.is_some() {
        return reject(RejectionCode::FeedSyncRunning, message::feed_sync_running());
    }
    let job = job::enqueue(work, &admin(), task, Priority::Interactive)?;
    Ok(Response::Job(Box::new(job)))
}

pub(crate) fn held_sync(work: &Work<'_, '_>, id: JobId, epoch: Epoch) -> Result<Job> {
    let held = job::still_held(work, id, epoch)?;
    debug_assert_eq!(held.state, JobState::Leased);
    if held.task.kind() != JobKind::SyncFeeds {
        return reject(RejectionCode::JobState, message::job_not_feed_sync(&id));
    }
    Ok(held)
}

/// Handles an import, or a sync in a cluster without a version.
pub(crate) fn activate(work: &mut Work<'_, '_>, command: &ActivateGeneration) -> Result<Response> {
    if let Some((id, epoch)) = command.job {
        let held = held_sync(work, id, epoch)?;
        // If there is no generation, the sync has failed. The job stays leased, because its worker
        // next reports the cause and whether to retry. In a cluster without a version, the worker
        // sends no such report.
        if command.generation.is_some() || !work.has_version() {
            job::done(work, held)?;
        }
    }
    let mut feeds = state(&work.txn)?;
    if let Some(generation) = &command.generation {
        activate_generation(work, &mut feeds, generation)?;
        if hold(&work.txn)?.is_some() {
            // This generation was chosen explicitly, so the hold ends.
            row::delete(&mut work.txn, at::feed_hold())?;
        }
    }
    if !command.drivers.is_empty() {
        if !work.has_version() {
            feeds.drivers.clone_from(&command.drivers);
            feeds.drivers.sort_by(|a, b| a.name.cmp(&b.name));
        } else {
            driver::imported(work, &command.drivers)?;
        }
    }
    feeds.last_sync = Some(work.at());
    row::put(&mut work.txn, at::feeds(), &feeds)?;
    Ok(Response::Feeds(Box::new(feeds)))
}

/// Stores the result of a sync. While the feeds are on hold, the new generation waits.
pub(crate) fn finish(work: &mut Work<'_, '_>, command: &FinishSync) -> Result<Response> {
    let held = held_sync(work, command.job, command.epoch)?;
    driver::report(work, &command.reports)?;
    let mut feeds = state(&work.txn)?;
    if let Some(generation) = &command.generation {
        job::done(work, held)?;
        offer(work, &mut feeds, generation)?;
    }
    feeds.last_sync = Some(work.at());
    row::put(&mut work.txn, at::feeds(), &feeds)?;
    Ok(Response::Feeds(Box::new(feeds)))
}

/// Activates the generation of a sync that is still running.
pub(crate) fn activate_partial(work: &mut Work<'_, '_>, generation: &Generation) -> Result<()> {
    let mut feeds = state(&work.txn)?;
    offer(work, &mut feeds, generation)?;
    Ok(row::put(&mut work.txn, at::feeds(), &feeds)?)
}

/// Activates a synced generation. After a rollback, stores it as the waiting generation instead.
fn offer(work: &mut Work<'_, '_>, feeds: &mut FeedState, generation: &Generation) -> Result<()> {
    let Some(mut hold) = self::hold(&work.txn)? else {
        return activate_generation(work, feeds, generation);
    };
    hold.waiting = generation.clone();
    Ok(row::put(&mut work.txn, at::feed_hold(), &hold)?)
}

/// The only place where a generation replaces another.
fn activate_generation(
    work: &mut Work<'_, '_>,
    feeds: &mut FeedState,
    generation: &Generation,
) -> Result<()> {
    work.announce(Event::GenerationActivated);
    if let Some(active) = &mut feeds.active
        && active.id == generation.id
    {
        // The same content was fetched again; the file has newer timestamps.
        active.blob = generation.blob;
        active.bytes = generation.bytes;
        active.built_at = generation.built_at;
        return Ok(());
    }
    feeds.previous = feeds.active.replace(generation.clone());
    let change =
        Change { kind: "system.feeds.sync.completed", message: message::generation_activated() };
    record_feed_event(work, &change, generation)?;
    refresh::begin(work, feeds.previous.as_ref(), generation)
}

/// Replaces the active generation with the previous generation.
pub(crate) fn roll_back(work: &mut Work<'_, '_>, from: &str) -> Result<Response> {
    let mut feeds = state(&work.txn)?;
    let Some(refused) = feeds.active.take().filter(|active| active.id == from) else {
        return reject(RejectionCode::GenerationNotFound, message::generation_not_active(&from));
    };
    let Some(previous) = feeds.previous.take() else {
        return reject(RejectionCode::GenerationNotFound, message::no_previous_generation());
    };
    let by = match &work.entry.caller {
        Caller::User { user, .. } => user.clone(),
        Caller::Node(node) => node.to_string(),
    };
    let hold = Hold { refused: refused.id.clone(), waiting: refused, since: work.at(), by };
    row::put(&mut work.txn, at::feed_hold(), &hold)?;
    let change =
        Change { kind: "system.feeds.rolled_back", message: message::generation_rolled_back() };
    record_feed_event(work, &change, &previous)?;
    refresh::begin(work, Some(&hold.waiting), &previous)?;
    feeds.active = Some(previous);
    row::put(&mut work.txn, at::feeds(), &feeds)?;
    work.announce(Event::GenerationActivated);
    Ok(Response::Feeds(Box::new(feeds)))
}

/// Ends the hold that [`roll_back`] started.
pub(crate) fn release(work: &mut Work<'_, '_>) -> Result<Response> {
    let Some(hold) = self::hold(&work.txn)? else {
        return reject(RejectionCode::GenerationNotFound, message::no_held_generation());
    };
    row::delete(&mut work.txn, at::feed_hold())?;
    let mut feeds = state(&work.txn)?;
    activate_generation(work, &mut feeds, &hold.waiting)?;
    row::put(&mut work.txn, at::feeds(), &feeds)?;
    Ok(Response::Feeds(Box::new(feeds)))
}

struct Change {
    kind: &'static str,
    message: Message,
}

fn record_feed_event(
    work: &mut Work<'_, '_>,
    change: &Change,
    generation: &Generation,
) -> Result<()> {
    event::record_for(
        work,
        &admin(),
        event::Draft {
            kind: change.kind,
            level: EventLevel::Info,
            resource: ("feeds", "vulnerabilities"),
            message: change.message.clone(),
            details: vec![
                ("generation".to_owned(), generation.id.clone()),
                ("imported".to_owned(), generation.imported.to_string()),
                ("records".to_owned(), generation.record_count.to_string()),
            ],
            service: "policy_engine",
        },
    )
}

/// Returns the feed state, which is empty before the first sync.
pub fn state(view: &dyn View) -> Read<FeedState> {
    Ok(row::get(view, at::feeds())?.unwrap_or_default())
}

/// Returns the hold that prevents new generations from being activated, if any.
pub fn hold(view: &dyn View) -> Read<Option<Hold>> {
    row::get(view, at::feed_hold())
}

/// Returns the queued or running feed sync.
pub fn open_sync(view: &dyn View) -> Read<Option<Job>> {
    Ok(open(view, JobKind::SyncFeeds, 1)?.into_iter().next())
}

/// Returns the blobs of the generations that refresh jobs are still comparing.
pub fn compared(view: &dyn View) -> Read<Vec<Digest>> {
    Ok(open(view, JobKind::Refresh, usize::MAX)?.iter().flat_map(Job::blobs).collect())
}

/// Returns up to `limit` queued or running jobs of a kind. Only a few jobs of these kinds are open
/// at a time.
fn open(view: &dyn View, kind: JobKind, limit: usize) -> Read<Vec<Job>> {
    // Waiting jobs are in the queues. Running jobs are found through the leases, which are few.
    let mut jobs = schedule::next(view, kind, Timestamp(i64::MAX), limit)?;
    if jobs.len() >= limit {
        return Ok(jobs);
    }
    for id in schedule::leased(view, usize::MAX)? {
        let job = row::get::<Job>(view, at::job(id))?;
        jobs.extend(job.filter(|job| job.task.kind() == kind && job.state == JobState::Leased));
    }
    Ok(jobs)
}
