//! Job queries.

use crate::row::{self, StateError, at};
use crate::{schedule, version};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::LEVEL_FIRST;
use kedge_model::job::{Job, JobKind};
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::tokens::{AccountName, Epoch, JobId, NodeId};
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::{View, prefix_end};

pub fn get(view: &dyn View, id: JobId) -> Result<Option<Job>, StateError> {
    row::get(view, at::job(id))
}

/// Returns all jobs, oldest first.
pub fn list(view: &dyn View) -> Result<Vec<Job>, StateError> {
    row::all(view, &Key::new(Keyspace::Jobs))
}

/// Returns up to `limit` of an account's jobs that are older than `before`, newest first. `limit`
/// is capped at `PAGE_ROWS_MAX`. Pass the last job's ID as `before` to get the next page.
pub fn of_account(
    view: &dyn View,
    account: &AccountName,
    before: Option<JobId>,
    limit: usize,
) -> Result<Vec<Job>, StateError> {
    let limit = limit.min(PAGE_ROWS_MAX);
    if version::level(view)? < LEVEL_FIRST {
        let mut jobs = list(view)?;
        jobs.retain(|job| job.account == *account && before.is_none_or(|before| job.id < before));
        jobs.reverse();
        jobs.truncate(limit);
        return Ok(jobs);
    }
    let prefix = at::jobs_of_account(account);
    let end = match before {
        Some(before) => Some(prefix.clone().number(before.0).build()),
        None => prefix_end(&prefix.clone().build()),
    };
    let mut jobs = Vec::new();
    for (key, _) in view.range(&prefix.build(), end.as_deref(), true, limit)? {
        let mut reader = KeyReader::new(Keyspace::JobsByAccount, &key);
        let id = reader.as_mut().and_then(|r| {
            r.text()?;
            r.number()
        });
        if let Some(id) = id {
            jobs.extend(get(view, JobId(id))?);
        }
    }
    Ok(jobs)
}

/// A lease as the lease monitor tracks it. Job, epoch and expiry together identify one renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobLease {
    pub job: JobId,
    pub kind: JobKind,
    pub node: NodeId,
    pub epoch: Epoch,
    /// Expiry of the lease, unless it is renewed.
    pub until: Timestamp,
}

/// Returns up to `limit` leases, earliest expiry first.
pub fn held(view: &dyn View, limit: usize) -> Result<Vec<JobLease>, StateError> {
    let mut found = Vec::new();
    for id in schedule::leased(view, limit)? {
        let Some(job) = get(view, id)? else { continue };
        if let Some(lease) = &job.lease {
            let (kind, epoch) = (job.task.kind(), job.epoch);
            found.push(JobLease { job: id, kind, node: lease.node, epoch, until: lease.until });
        }
    }
    Ok(found)
}

/// Returns the number of the account's jobs ahead of this job, capped at `PAGE_ROWS_MAX`; `None` if
/// the job is not queued.
pub fn ahead(view: &dyn View, job: &Job) -> Result<Option<usize>, StateError> {
    let own = at::job_queued(job).build();
    if view.get(&own)?.is_none() {
        return Ok(None);
    }
    let prefix = at::jobs_queued(job.task.kind(), job.priority, &job.account).build();
    Ok(Some(view.range(&prefix, Some(&own), false, PAGE_ROWS_MAX)?.len()))
}

/// Number of an image's newest jobs to read.
const JOBS_OF_IMAGE: usize = 1_000;

/// Returns an image's most recent jobs, oldest first.
pub fn of_image(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
) -> Result<Vec<Job>, StateError> {
    let mut jobs = Vec::new();
    let prefix = at::jobs_of_image(account, digest).build();
    let newest = view.range(&prefix, prefix_end(&prefix).as_deref(), true, JOBS_OF_IMAGE)?;
    for (key, _) in newest.into_iter().rev() {
        let mut reader = KeyReader::new(Keyspace::JobsByImage, &key);
        let id = reader.as_mut().and_then(|r| {
            r.text()?;
            r.fixed::<32>()?;
            r.number()
        });
        if let Some(id) = id
            && let Some(job) = get(view, JobId(id))?
        {
            jobs.push(job);
        }
    }
    Ok(jobs)
}
