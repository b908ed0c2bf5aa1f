//! Remembers which jobs are not done. Nearly all jobs are, and the state has no index for the others.
//! A job that is done never changes again, so it is read only once.

use crate::limits::{ACCOUNTS_COUNTED_MAX, JOBS_PAGE_DEFAULT, JOBS_PAGE_MAX};
use kedge_cluster::Handle;
use kedge_model::job::{Job, JobState};
use kedge_model::tokens::{AccountName, JobId};
use kedge_state::account::AccountKey;
use kedge_state::job;
use kedge_state::row::StateError;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

pub(in crate::system) struct Accounts(Cache<AccountKey, Arc<Mutex<UnfinishedJobs>>>);

impl Default for Accounts {
    fn default() -> Self {
        Self(Cache::new(ACCOUNTS_COUNTED_MAX))
    }
}

impl Accounts {
    pub(super) fn of(&self, account: &AccountKey) -> Arc<Mutex<UnfinishedJobs>> {
        let Ok(jobs) = self.0.get_or_insert_with(account, || Ok::<_, !>(Arc::default()));
        jobs
    }
}

/// The jobs of one account. Its methods block.
#[derive(Default)]
pub(super) struct UnfinishedJobs {
    /// The newest job that was read.
    newest: Option<JobId>,
    /// May include jobs that have been done or deleted since they were read.
    ids: BTreeSet<JobId>,
}

impl UnfinishedJobs {
    /// Reads the jobs that were added since the last call.
    pub(super) fn update(
        &mut self,
        handle: &Handle,
        account: &AccountName,
    ) -> Result<(), StateError> {
        let mut newest = self.newest;
        let mut before = None;
        loop {
            let mut jobs =
                handle.read(|view| job::of_account(view, account, before, JOBS_PAGE_DEFAULT))?;
            jobs.retain(|job| Some(job.id) > self.newest);
            let Some(oldest) = jobs.last() else { break };

            before = Some(oldest.id);
            newest = newest.max(jobs.first().map(|job| job.id));
            self.ids
                .extend(jobs.iter().filter(|job| job.state != JobState::Done).map(|job| job.id));
        }

        self.newest = newest;
        Ok(())
    }

    /// Returns up to `JOBS_PAGE_MAX` jobs, newest first.
    pub(super) fn older_than(
        &mut self,
        handle: &Handle,
        before: Option<JobId>,
    ) -> Result<Vec<Job>, StateError> {
        let end = before.map_or(Bound::Unbounded, Bound::Excluded);

        let mut jobs = Vec::new();
        let mut finished = Vec::new();
        for id in self.ids.range((Bound::Unbounded, end)).rev() {
            match handle.read(|view| job::get(view, *id))? {
                Some(job) if job.state != JobState::Done => jobs.push(job),
                Some(_) | None => finished.push(*id),
            }
            if jobs.len() == JOBS_PAGE_MAX {
                break;
            }
        }

        for id in finished {
            self.ids.remove(&id);
        }
        Ok(jobs)
    }
}
