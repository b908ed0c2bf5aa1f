//! Chooses the next job for a worker, as a pure function of a view.

use crate::row::{self, StateError, at};
use crate::version;
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::LEVEL_FIRST;
use kedge_model::job::{Job, JobKind, JobState, Priority};
use kedge_model::limits::{CLASS_TURN, JOB_WAIT_MS_MAX, LEASE_MS_MAX};
use kedge_model::tokens::{AccountName, JobId};
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::{View, prefix_end};

/// Maximum number of waiting jobs per priority, or accounts per class, to read for a listing.
const LOOK_MAX: usize = 64;

/// Returns true if a waiting job may run: its start time has passed, or was set by a clock that has
/// since gone backward.
#[must_use]
pub fn is_due(job: &Job, now: Timestamp) -> bool {
    job.not_before <= now || is_left_behind(job, now)
}

/// Returns true if a job is delayed for longer than usual and its last update time is in the
/// future. This indicates that a wrong clock set the delay. A job with a long registry backoff does
/// not match, because its last update time is in the past.
fn is_left_behind(job: &Job, now: Timestamp) -> bool {
    job.not_before > now.plus_ms(JOB_WAIT_MS_MAX) && job.last_updated > now
}

/// Returns the next job of `kind` to lease. `turns`, the number of earlier leases, determines the
/// priority class. The job is the first job of the first account in that class.
pub fn choose(view: &dyn View, kind: JobKind, turns: u64) -> Result<Option<Job>, StateError> {
    let mut classes = Vec::new();
    for class in Priority::BY_RANK {
        if let Some(account) = accounts_by_share(view, kind, class, 1)?.into_iter().next() {
            classes.push((class, account));
        }
    }
    let Some((class, account)) = whose_turn(&classes, turns) else { return Ok(None) };
    let first = row::keys(view, &at::jobs_queued(kind, *class, account), 1)?;
    let Some(id) = first.first().and_then(|key| read_queued(key)) else { return Ok(None) };
    row::get(view, at::job(id.1))
}

/// Picks the first of `classes`, which are sorted by rank. Once every [`CLASS_TURN`] turns, picks
/// one of the other classes instead, in rotation. This prevents many jobs in one class from
/// starving the classes below it.
fn whose_turn<T>(classes: &[T], turns: u64) -> Option<&T> {
    let (first, others) = classes.split_first()?;
    let turn = turns + 1;
    if others.is_empty() || !turn.is_multiple_of(CLASS_TURN) {
        return Some(first);
    }
    let others_count = others.len() as u64;
    Some(&others[((turn / CLASS_TURN) % others_count) as usize])
}

/// Returns up to `limit` accounts with due jobs in a class, in the order in which they are served.
fn accounts_by_share(
    view: &dyn View,
    kind: JobKind,
    class: Priority,
    limit: usize,
) -> Result<Vec<AccountName>, StateError> {
    let keys = row::keys(view, &at::jobs_by_share(kind, class), limit)?;
    Ok(keys.iter().filter_map(|key| read_by_share(key)).collect())
}

/// Returns up to `limit` jobs of `kind` that may be leased at `now`, most urgent first. This is
/// only a preview, because the order changes with every lease. Reads a bounded number of accounts
/// per class.
pub fn next(
    view: &dyn View,
    kind: JobKind,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<Job>, StateError> {
    if version::level(view)? < LEVEL_FIRST {
        return next_of_one_queue(view, kind, now, limit);
    }
    let mut jobs = Vec::new();
    for class in Priority::BY_RANK {
        let left = limit.saturating_sub(jobs.len());
        for id in in_turns(view, kind, class, left)? {
            jobs.extend(row::get::<Job>(view, at::job(id))?);
        }
    }
    for id in woken(view, kind, now, limit.saturating_sub(jobs.len()))? {
        jobs.extend(row::get::<Job>(view, at::job(id))?);
    }
    Ok(jobs)
}

/// Returns the first job of every account in a class, then the second job of each, and so on.
fn in_turns(
    view: &dyn View,
    kind: JobKind,
    class: Priority,
    limit: usize,
) -> Result<Vec<JobId>, StateError> {
    let mut ranked: Vec<(usize, usize, JobId)> = Vec::new();
    let accounts = accounts_by_share(view, kind, class, LOOK_MAX.min(limit))?;
    for (place, account) in accounts.iter().enumerate() {
        let keys = row::keys(view, &at::jobs_queued(kind, class, account), limit)?;
        let ids = keys.iter().filter_map(|key| read_queued(key));
        ranked.extend(ids.enumerate().map(|(turn, (_, id))| (turn, place, id)));
    }
    ranked.sort_unstable();
    ranked.truncate(limit);
    Ok(ranked.into_iter().map(|(_, _, id)| id).collect())
}

/// Returns up to `limit` delayed jobs that are due at `now`. Includes jobs whose due time is
/// further away than the longest possible delay, which happens if the clock has gone backward.
pub(crate) fn woken(
    view: &dyn View,
    kind: JobKind,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<JobId>, StateError> {
    let mut jobs = Vec::new();
    let prefix = at::jobs_delayed(kind).build();
    for reverse in [false, true] {
        let left = limit.saturating_sub(jobs.len());
        for (key, _) in view.range(&prefix, prefix_end(&prefix).as_deref(), reverse, left)? {
            let Some((not_before, id)) = read_delayed(&key) else { break };
            let is_due =
                if reverse { not_before > now.plus_ms(JOB_WAIT_MS_MAX) } else { not_before <= now };
            if !is_due {
                break;
            }
            if reverse {
                let job = row::get::<Job>(view, at::job(id))?;
                if !job.is_some_and(|job| is_left_behind(&job, now)) {
                    continue;
                }
            }
            jobs.push(id);
        }
    }
    Ok(jobs)
}

/// Returns up to `limit` jobs of `kind` that wait for a retry, earliest first.
pub fn delayed(view: &dyn View, kind: JobKind, limit: usize) -> Result<Vec<Job>, StateError> {
    let keys = row::keys(view, &at::jobs_delayed(kind), limit)?;

    let mut jobs = Vec::new();
    for (_, id) in keys.iter().filter_map(|key| read_delayed(key)) {
        jobs.extend(row::get::<Job>(view, at::job(id))?);
    }
    Ok(jobs)
}

/// [`next`] for a cluster without a version. Within a priority, jobs that are not yet due sort
/// after due jobs, so reading a few jobs per priority is enough and bounds the work.
fn next_of_one_queue(
    view: &dyn View,
    kind: JobKind,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<Job>, StateError> {
    let mut jobs = Vec::new();
    for priority in [Priority::Interactive, Priority::Background] {
        let prefix = at::jobs_ready(kind).byte(priority.key_byte());
        for key in row::keys(view, &prefix, LOOK_MAX)? {
            if jobs.len() >= limit {
                return Ok(jobs);
            }
            let Some((_, id)) = read_ready(&key) else { continue };
            if let Some(job) = row::get::<Job>(view, at::job(id))?
                && job.state == JobState::Ready
                && is_due(&job, now)
            {
                jobs.push(job);
            }
        }
    }
    Ok(jobs)
}

/// Returns the earliest time at which a currently waiting job of `kind` may be leased. The time is
/// in the past if a job is due.
pub fn earliest(view: &dyn View, kind: JobKind) -> Result<Option<Timestamp>, StateError> {
    let mut firsts = Vec::new();
    if version::level(view)? < LEVEL_FIRST {
        for priority in [Priority::Interactive, Priority::Background] {
            let prefix = at::jobs_ready(kind).byte(priority.key_byte());
            firsts.extend(row::keys(view, &prefix, 1)?.first().and_then(|key| read_ready(key)));
        }
    } else {
        for class in Priority::BY_RANK {
            for account in accounts_by_share(view, kind, class, 1)? {
                let prefix = at::jobs_queued(kind, class, &account);
                let first = row::keys(view, &prefix, 1)?;
                firsts.extend(first.first().and_then(|key| read_queued(key)));
            }
        }
        let delayed = row::keys(view, &at::jobs_delayed(kind), 1)?;
        firsts.extend(delayed.first().and_then(|key| read_delayed(key)));
    }
    Ok(firsts.into_iter().map(|(not_before, _)| not_before).min())
}

/// Returns up to `limit` leases that have expired at `now`, oldest first. Includes leases whose
/// expiry is further away than the longest possible lease, which happens if the clock has gone
/// backward.
pub fn expired(view: &dyn View, now: Timestamp, limit: usize) -> Result<Vec<JobId>, StateError> {
    let mut jobs = Vec::new();
    let latest = now.plus_ms(LEASE_MS_MAX);
    for reverse in [false, true] {
        let prefix = Key::new(Keyspace::JobsLeased).build();
        let left = limit.saturating_sub(jobs.len());
        for (key, _) in view.range(&prefix, prefix_end(&prefix).as_deref(), reverse, left)? {
            let Some((until, id)) = read_leased(&key) else { break };
            let over = if reverse { until > latest } else { until <= now };
            if !over {
                break;
            }
            jobs.push(id);
        }
    }
    Ok(jobs)
}

/// Returns up to `limit` leased jobs, earliest expiry first.
pub fn leased(view: &dyn View, limit: usize) -> Result<Vec<JobId>, StateError> {
    let keys = row::keys(view, &Key::new(Keyspace::JobsLeased), limit)?;
    Ok(keys.iter().filter_map(|key| read_leased(key)).map(|(_, id)| id).collect())
}

fn read_leased(key: &[u8]) -> Option<(Timestamp, JobId)> {
    read_timed(KeyReader::new(Keyspace::JobsLeased, key)?)
}

fn read_delayed(key: &[u8]) -> Option<(Timestamp, JobId)> {
    let mut reader = KeyReader::new(Keyspace::JobsDelayed, key)?;
    let _kind: [u8; 1] = reader.fixed()?;
    read_timed(reader)
}

fn read_ready(key: &[u8]) -> Option<(Timestamp, JobId)> {
    let mut reader = KeyReader::new(Keyspace::JobsReady, key)?;
    let _kind_and_priority: [u8; 2] = reader.fixed()?;
    read_timed(reader)
}

fn read_queued(key: &[u8]) -> Option<(Timestamp, JobId)> {
    let mut reader = KeyReader::new(Keyspace::JobsQueued, key)?;
    let _kind_and_class: [u8; 2] = reader.fixed()?;
    reader.bytes()?;
    read_timed(reader)
}

fn read_timed(mut reader: KeyReader<'_>) -> Option<(Timestamp, JobId)> {
    Some((Timestamp(reader.signed()?), JobId(reader.number()?)))
}

fn read_by_share(key: &[u8]) -> Option<AccountName> {
    let mut reader = KeyReader::new(Keyspace::JobsByShare, key)?;
    let _kind_and_class: [u8; 2] = reader.fixed()?;
    let _running_and_served: [u8; 16] = reader.fixed()?;
    reader.text().map(AccountName)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_has_its_turn() {
        let mut counts = [0; 5];
        for turns in 0..320 {
            counts[*whose_turn(&[0_usize, 1, 2, 3, 4], turns).unwrap()] += 1;
        }
        assert_eq!(counts, [280, 10, 10, 10, 10]);
        let mut counts = [0; 2];
        for turns in 0..320 {
            counts[*whose_turn(&[0_usize, 1], turns).unwrap()] += 1;
        }
        assert_eq!(counts, [280, 40]);
        assert_eq!(whose_turn(&[7], 7), Some(&7), "alone, it has every turn");
        assert_eq!(whose_turn::<u8>(&[], 7), None);
    }
}
