//! Job queues, which order waiting jobs for leasing.
//!
//! Workers are shared fairly among accounts, not among jobs. Each account has its own queue in
//! every priority class. The next job of a class is the first job of the account with the fewest
//! running jobs; ties go to the account that was served longest ago. An account with ten thousand
//! jobs therefore delays other accounts no more than an account with two. An index keeps the
//! accounts with due jobs in that order, so a choice takes a few lookups regardless of the number
//! of accounts and jobs. Jobs that are not yet due are stored separately, or they would block the
//! jobs behind them.
//!
//! A cluster without a version has a single queue, ordered by class and time. [`build`] migrates it
//! to these queues.

use crate::apply::{Result, Work};
use crate::row::{self, Share, StateError, at};
use crate::schedule;
use kedge_model::job::{Job, JobKind, JobState, Priority};
use kedge_model::limits::JOBS_WOKEN_MAX;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

/// Adds a new job to its account's job list.
pub(crate) fn list(work: &mut Work<'_, '_>, job: &Job) -> Result<()> {
    if work.has_version() {
        row::mark(&mut work.txn, at::jobs_of_account(&job.account).number(job.id.0))?;
    }
    Ok(())
}

/// Adds a waiting job to its queue.
pub(crate) fn insert(work: &mut Work<'_, '_>, job: &Job) -> Result<()> {
    if !work.has_version() {
        return Ok(row::mark(&mut work.txn, at::job_ready(job))?);
    }
    if !schedule::is_due(job, work.at()) {
        return Ok(row::mark(&mut work.txn, at::job_delayed(job))?);
    }
    row::mark(&mut work.txn, at::job_queued(job))?;
    let kind = job.task.kind();
    let share = share_of(work, kind, &job.account)?;
    row::mark(&mut work.txn, at::job_by_share(kind, job.priority, share, &job.account))?;
    Ok(())
}

/// Removes a waiting job from its queue.
pub(crate) fn remove(work: &mut Work<'_, '_>, job: &Job) -> Result<()> {
    if !work.has_version() {
        return Ok(row::delete(&mut work.txn, at::job_ready(job))?);
    }
    row::delete(&mut work.txn, at::job_delayed(job))?;
    row::delete(&mut work.txn, at::job_queued(job))?;
    let kind = job.task.kind();
    if is_empty(work, at::jobs_queued(kind, job.priority, &job.account))? {
        let share = share_of(work, kind, &job.account)?;
        row::delete(&mut work.txn, at::job_by_share(kind, job.priority, share, &job.account))?;
    }
    Ok(())
}

fn is_empty(work: &Work<'_, '_>, prefix: Key) -> Result<bool> {
    Ok(row::keys(&work.txn, &prefix, 1)?.is_empty())
}

fn share_of(work: &Work<'_, '_>, kind: JobKind, account: &AccountName) -> Result<Share> {
    Ok(row::get(&work.txn, at::job_share(kind, account))?.unwrap_or_default())
}

/// Increments the account's count of running jobs.
pub(crate) fn started(work: &mut Work<'_, '_>, job: &Job) -> Result<()> {
    let served = work.index;
    change_share(work, job, |share| Share { running: share.running + 1, served })
}

/// Decrements the account's count of running jobs.
pub(crate) fn ended(work: &mut Work<'_, '_>, job: &Job) -> Result<()> {
    change_share(work, job, |share| Share { running: share.running.saturating_sub(1), ..share })
}

/// Updates an account's share, and its position in every class in which it has due jobs.
fn change_share(
    work: &mut Work<'_, '_>,
    job: &Job,
    change: impl FnOnce(Share) -> Share,
) -> Result<()> {
    if !work.has_version() {
        return Ok(());
    }
    let (kind, account) = (job.task.kind(), &job.account);
    let old = share_of(work, kind, account)?;
    let new = change(old);
    for class in Priority::BY_RANK {
        let place = at::job_by_share(kind, class, old, account);
        if work.txn.get(&place.clone().build()).map_err(StateError::from)?.is_some() {
            row::delete(&mut work.txn, place)?;
            row::mark(&mut work.txn, at::job_by_share(kind, class, new, account))?;
        }
    }
    row::put(&mut work.txn, at::job_share(kind, account), &new)?;
    Ok(())
}

/// Returns the next job to lease.
pub(crate) fn choose(work: &mut Work<'_, '_>, kind: JobKind) -> Result<Option<Job>> {
    wake(work, kind)?;
    let turns = row::counter(&work.txn, at::job_turns(kind))?;
    let chosen = schedule::choose(&work.txn, kind, turns)?;
    if chosen.is_some() {
        row::set_counter(&mut work.txn, at::job_turns(kind), turns + 1)?;
    }
    Ok(chosen)
}

/// Moves delayed jobs that are now due to their queues.
fn wake(work: &mut Work<'_, '_>, kind: JobKind) -> Result<()> {
    for id in schedule::woken(&work.txn, kind, work.at(), JOBS_WOKEN_MAX)? {
        let Some(job) = row::get::<Job>(&work.txn, at::job(id))? else { continue };
        row::delete(&mut work.txn, at::job_delayed(&job))?;
        insert(work, &job)?;
    }
    Ok(())
}

/// Builds the queues from the single queue of a cluster without a version. Runs once per cluster,
/// in one entry. The cost is proportional to the number of job rows, which is bounded by pruning
/// and `JOBS_WAITING_MAX`. The alternative is to maintain the old and the new queues together for a
/// while, but then every command would have to update both correctly.
pub(crate) fn build(work: &mut Work<'_, '_>) -> Result<()> {
    for key in row::keys(&work.txn, &Key::new(Keyspace::JobsReady), usize::MAX)? {
        work.txn.delete(key).map_err(StateError::from)?;
    }
    for job in row::all::<Job>(&work.txn, &Key::new(Keyspace::Jobs))? {
        list(work, &job)?;
        match job.state {
            JobState::Ready => insert(work, &job)?,
            JobState::Leased => started(work, &job)?,
            JobState::Done | JobState::Parked | JobState::Cancelled => {}
        }
    }
    Ok(())
}

/// Deletes a deleted account's shares for the job kinds in which it has no waiting or running jobs.
pub(crate) fn forget(work: &mut Work<'_, '_>, account: &AccountName) -> Result<u64> {
    let mut count = 0;
    for kind in JobKind::ALL {
        let key = at::job_share(kind, account);
        let Some(share) = row::get::<Share>(&work.txn, key.clone())? else { continue };
        let mut idle = share.running == 0;
        for class in Priority::BY_RANK {
            idle &= is_empty(work, at::jobs_queued(kind, class, account))?;
        }
        if idle {
            row::delete(&mut work.txn, key)?;
            count += 1;
        }
    }
    Ok(count)
}
