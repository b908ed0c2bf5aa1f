//! Deletes expired rows, a bounded number per entry.

use crate::apply::{Result, Work};
use crate::clock::{self, GUARDED_SINCE, PRUNE_TIME_SINCE};
use crate::row::{self, StateError, at};
use crate::{
    account, audit, event, import, inventory, notification, report, request, revocation, scan,
};
use kedge_artifact::time::Timestamp;
use kedge_model::account::AccountState;
use kedge_model::cluster::PruneTime;
use kedge_model::command::Response;
use kedge_model::job::{Job, Task};
use kedge_model::limits::{
    JOB_KEPT_MS, PAGE_ROWS_MAX, PRUNE_ROUND_MS, PRUNE_STEP_MS, REQUEST_KEPT_MS,
};
use kedge_model::tokens::JobId;
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};

pub(crate) fn prune(work: &mut Work<'_, '_>) -> Result<Response> {
    let now = time(work)?;
    let answers = request::prune(&mut work.txn, work.level, now)?;
    let mut count = requests(work, now)? + answers + jobs(work, now)? + audit::prune(work)?;
    count += scan::prune(work, now)?;
    count += revocation::prune(work, now)?;
    if work.knows(GUARDED_SINCE) {
        count += notification::reschedule(work)?;
    }
    for known in account::list(&work.txn)? {
        count += event::retention::prune(work, &known.name)?;
        count += inventory::prune(work, &known.name, now)?;
        count += notification::prune(work, &known.name)?;
        count += report::prune(work, &known.name, now)?;
        count += import::prune(work, &known.name, now)?;
        if known.state == AccountState::Deleting {
            count += match account::sweep(work, &known.name, PAGE_ROWS_MAX)? {
                0 => account::release(work, &known.name)?,
                swept => swept,
            };
        }
    }
    Ok(Response::Count(count))
}

impl Work<'_, '_> {
    /// The entry's time for deletions and schedules; see [`clock`].
    pub(crate) fn guarded_at(&self) -> Result<Timestamp> {
        match self.knows(GUARDED_SINCE) {
            true => Ok(clock::guarded(&self.txn, self.at())?),
            false => Ok(self.at()),
        }
    }
}

/// Returns the time against which the age of rows is measured.
fn time(work: &mut Work<'_, '_>) -> Result<Timestamp> {
    let at = work.at();
    if !work.knows(PRUNE_TIME_SINCE) {
        return Ok(at);
    }
    // Older cluster versions accept any time in the first round of pruning.
    let known: Option<PruneTime> = match work.knows(GUARDED_SINCE) {
        true => clock::prune_time(&work.txn)?,
        false => row::get(&work.txn, at::prune_time())?,
    };
    let next = match known {
        Some(known) if at > known.now => {
            if at.0.abs_diff(known.moved_at.0) < PRUNE_ROUND_MS.unsigned_abs() {
                return Ok(known.now);
            }
            moved(&known, at)
        }
        Some(_) | None => PruneTime { now: at, moved_at: at, day_began: at, day_ms: 0 },
    };
    row::put(&mut work.txn, at::prune_time(), &next)?;
    Ok(next.now)
}

/// Advances the prune time by one step toward the entry's time.
fn moved(known: &PruneTime, at: Timestamp) -> PruneTime {
    let ran_ms = at.0.saturating_sub(known.moved_at.0);
    // If the clock went backward, the elapsed time is unknown, so the day of uptime starts again.
    let (mut day_began, mut day_ms) = match ran_ms > 0 {
        true => (known.day_began, known.day_ms + ran_ms.min(PRUNE_STEP_MS)),
        false => (at, 0),
    };
    let mut now = known.now.plus_ms(PRUNE_STEP_MS);
    if day_ms >= REQUEST_KEPT_MS {
        now = now.max(day_began.plus_ms(REQUEST_KEPT_MS));
        (day_began, day_ms) = (at, 0);
    }
    PruneTime { now: at.min(now), moved_at: at, day_began, day_ms }
}

fn requests(work: &mut Work<'_, '_>, now: Timestamp) -> Result<u64> {
    let horizon = Timestamp(now.0.saturating_sub(REQUEST_KEPT_MS));
    let mut count = 0;
    for key in row::keys(&work.txn, &Key::new(Keyspace::RequestsByTime), PAGE_ROWS_MAX)? {
        let mut reader = KeyReader::new(Keyspace::RequestsByTime, &key);
        let parts = reader.as_mut().and_then(|r| Some((r.signed()?, r.fixed::<16>()?)));
        let Some((at, request)) = parts else { break };
        if Timestamp(at) > horizon {
            break;
        }
        row::delete(&mut work.txn, Key::new(Keyspace::Requests).fixed(&request))?;
        work.txn.delete(key).map_err(StateError::from)?;
        count += 1;
    }
    Ok(count)
}

/// Deletes old finished jobs, including parked jobs. The failure of a deleted job remains visible
/// in the events.
fn jobs(work: &mut Work<'_, '_>, now: Timestamp) -> Result<u64> {
    let horizon = Timestamp(now.0.saturating_sub(JOB_KEPT_MS));
    let mut count = 0;
    for key in row::keys(&work.txn, &Key::new(Keyspace::JobsEnded), PAGE_ROWS_MAX)? {
        let mut reader = KeyReader::new(Keyspace::JobsEnded, &key);
        let parts = reader.as_mut().and_then(|r| Some((r.signed()?, r.number()?)));
        let Some((at, id)) = parts else { break };
        if Timestamp(at) > horizon {
            break;
        }
        if let Some(job) = row::get::<Job>(&work.txn, at::job(JobId(id)))? {
            if let Task::Analyze { digest, .. } | Task::Evaluate { digest } = &job.task {
                let index = at::jobs_of_image(&job.account, digest).number(id);
                row::delete(&mut work.txn, index)?;
            }
            row::delete(&mut work.txn, at::jobs_of_account(&job.account).number(id))?;
            row::delete(&mut work.txn, at::job(job.id))?;
        }
        work.txn.delete(key).map_err(StateError::from)?;
        count += 1;
    }
    Ok(count)
}
