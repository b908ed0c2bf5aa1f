//! The segments of generations, and the progress of the running feed sync.

use crate::apply::{Result, Work, reject};
use crate::feed;
use crate::row::{self, StateError, rows};
use kedge_artifact::digest::Digest;
use kedge_model::feed_sync::{Answer, Change, FeedProgress, Segments, SyncProgress};
use kedge_model::job::JobState;
use kedge_model::limits::{DRIVERS_MAX, SEGMENTS_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Segments => FeedSegments, 1, "feed segments", [Segments::blobs];
    SyncProgress => FeedProgress, 1, "feed sync progress", [];
}

fn segments_key(manifest: &Digest) -> Key {
    Key::new(Keyspace::FeedSegments).fixed(manifest.as_bytes())
}

/// Returns the blobs of the active generation: its manifest and segments, or its single file.
pub fn active_blobs(view: &dyn View) -> std::result::Result<Vec<Digest>, StateError> {
    let Some(active) = feed::state(view)?.active else { return Ok(Vec::new()) };
    Ok([vec![active.blob], segments(view, &active.blob)?].concat())
}

/// Returns the segments of the generation with this manifest; empty for a single file.
pub fn segments(
    view: &dyn View,
    manifest: &Digest,
) -> std::result::Result<Vec<Digest>, StateError> {
    Ok(row::get::<Segments>(view, segments_key(manifest))?.map(|it| it.blobs).unwrap_or_default())
}

/// Returns the progress of the running sync; empty until the sync first reports.
pub fn progress(view: &dyn View) -> std::result::Result<Vec<FeedProgress>, StateError> {
    let running = feed::open_sync(view)?.filter(|job| job.state == JobState::Leased);
    let stored = row::get::<SyncProgress>(view, Key::new(Keyspace::FeedProgress))?;
    let current =
        stored.filter(|it| running.is_some_and(|job| (job.id, job.epoch) == (it.job, it.epoch)));
    Ok(current.map(|progress| progress.feeds).unwrap_or_default())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::AddSegments { job, epoch, segments } => {
            feed::held_sync(work, *job, *epoch)?;
            if segments.blobs.len() > SEGMENTS_MAX {
                return reject(RejectionCode::Limit, message::too_many_segments(&SEGMENTS_MAX));
            }
            delete_unused(work)?;
            row::put(&mut work.txn, segments_key(&segments.manifest), segments)?;
        }
        Change::Report { progress, partial } => {
            feed::held_sync(work, progress.job, progress.epoch)?;
            if progress.feeds.len() > DRIVERS_MAX {
                return reject(RejectionCode::Limit, message::driver_batch_too_large(&DRIVERS_MAX));
            }
            row::put(&mut work.txn, Key::new(Keyspace::FeedProgress), progress)?;
            if let Some(generation) = partial {
                feed::activate_partial(work, generation)?;
            }
        }
    }
    Ok(Answer::Done)
}

fn delete_unused(work: &mut Work<'_, '_>) -> Result<()> {
    let mut used = feed::state(&work.txn)?.blobs();
    used.extend(feed::hold(&work.txn)?.map(|hold| hold.waiting.blob));
    used.extend(feed::compared(&work.txn)?);
    for list in row::all::<Segments>(&work.txn, &Key::new(Keyspace::FeedSegments))? {
        if !used.contains(&list.manifest) {
            row::delete(&mut work.txn, segments_key(&list.manifest))?;
        }
    }
    Ok(())
}
