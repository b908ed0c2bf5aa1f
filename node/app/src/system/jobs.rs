//! Jobs: what the cluster works on for an account.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{JOBS_LOOKED_AT_MAX, JOBS_PAGE_DEFAULT, JOBS_PAGE_MAX};
use kedge_model::command::{Command, Response};
use kedge_model::job::{Job, JobKind, JobState, Task};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::JobId;
use kedge_state::job;

/// Which jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct JobFilter {
    /// Only in this state.
    pub state: Option<JobState>,
    /// Only of this kind.
    pub kind: Option<String>,
    /// Only about this subject.
    pub subject: Option<String>,
    /// Jobs on a page.
    pub limit: Option<u32>,
    /// `next` of the page before.
    pub after: Option<String>,
}

/// A page of jobs, newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JobPage {
    /// The jobs.
    pub jobs: Vec<Job>,
    /// What to pass as `after` for the next page.
    pub next: Option<String>,
}

/// What a job works on: a digest, or `vulnerabilities` for feeds.
pub(crate) fn subject(job: &Job) -> String {
    match &job.task {
        Task::Analyze { digest, .. } | Task::Evaluate { digest } => digest.to_string(),
        Task::SyncFeeds { .. } | Task::SyncDrivers { .. } | Task::Refresh { .. } => {
            "vulnerabilities".to_owned()
        }
    }
}

fn job_not_found() -> AppError {
    Rejection::new(RejectionCode::JobNotFound, "job not found").into()
}

fn read_id(text: &str) -> Result<JobId, AppError> {
    text.parse().map(JobId).map_err(|_| job_not_found())
}

/// A filter, read.
struct Wanted {
    state: Option<JobState>,
    kind: Option<String>,
    subject: Option<String>,
    limit: usize,
    before: Option<JobId>,
}

impl Wanted {
    fn read(filter: JobFilter) -> Result<Self, AppError> {
        if let Some(kind) = &filter.kind
            && !JobKind::ALL.iter().any(|known| known.as_str() == kind)
        {
            let words: Vec<&str> = JobKind::ALL.iter().map(|kind| kind.as_str()).collect();
            return Err(AppError::invalid(format!("kind must be one of {}", words.join(", "))));
        }
        let malformed = |_| AppError::invalid("after must be the 'next' value of an earlier page");
        let before = filter.after.map(|text| text.parse().map(JobId).map_err(malformed));
        let limit = filter.limit.map_or(JOBS_PAGE_DEFAULT, |limit| limit as usize);
        Ok(Self {
            state: filter.state,
            kind: filter.kind,
            subject: filter.subject,
            limit: limit.clamp(1, JOBS_PAGE_MAX),
            before: before.transpose()?,
        })
    }

    fn keeps(&self, job: &Job) -> bool {
        self.state.is_none_or(|state| job.state == state)
            && self.kind.as_ref().is_none_or(|kind| job.task.kind().as_str() == kind)
            && self.subject.as_ref().is_none_or(|wanted| subject(job) == *wanted)
    }

    /// Fills a page from rows that come newest first, `JOBS_PAGE_MAX` at a time.
    fn page<E>(
        self,
        mut older_than: impl FnMut(Option<JobId>) -> Result<Vec<Job>, E>,
    ) -> Result<JobPage, E> {
        let (mut jobs, mut before, mut looked_at) = (Vec::new(), self.before, 0);
        loop {
            let rows = older_than(before)?;
            let is_last = rows.len() < JOBS_PAGE_MAX;
            looked_at += rows.len();
            for job in rows {
                if jobs.len() == self.limit {
                    return Ok(JobPage { jobs, next: before.map(|id| id.to_string()) });
                }
                before = Some(job.id);
                if self.keeps(&job) {
                    jobs.push(job);
                }
            }
            if is_last {
                return Ok(JobPage { jobs, next: None });
            }
            if looked_at >= JOBS_LOOKED_AT_MAX {
                return Ok(JobPage { jobs, next: before.map(|id| id.to_string()) });
            }
        }
    }
}

fn job_of(response: Response) -> Result<Job, AppError> {
    let Response::Job(job) = response else { return Err(AppError::unexpected("a job")) };
    Ok(*job)
}

/// Jobs of the account, newest first.
///
/// # Errors
/// 400 for a malformed filter, 403.
pub(crate) async fn list_jobs(
    cx: &Context,
    caller: &Identity,
    filter: JobFilter,
) -> Result<JobPage, AppError> {
    cx.allow(caller, Permission::ListJobs)?;
    let account = caller.account.clone();
    let wanted = Wanted::read(filter)?;
    let page = cx.read_blocking(move |handle| {
        wanted.page(|before| {
            handle.read(|view| job::of_account(view, &account, before, JOBS_PAGE_MAX))
        })
    });
    page.await
}

async fn existing_job(cx: &Context, caller: &Identity, id: &str) -> Result<Job, AppError> {
    let id = read_id(id)?;
    let found = cx.handle().read(|view| job::get(view, id))?;
    // Another account's job is as good as none.
    found.filter(|job| job.account == caller.account).ok_or_else(job_not_found)
}

/// One job, and how many of its account are handed out before it when it waits in a queue.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_job(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(Job, Option<usize>), AppError> {
    cx.allow(caller, Permission::GetJob)?;
    let job = existing_job(cx, caller, id).await?;
    let ahead = cx.handle().read(|view| job::ahead(view, &job))?;
    Ok((job, ahead))
}

/// Tries a parked or cancelled job again.
///
/// # Errors
/// 403, 404, 409 when it is in another state.
pub(crate) async fn retry_job(cx: &Context, caller: &Identity, id: &str) -> Result<Job, AppError> {
    cx.allow(caller, Permission::UpdateJob)?;
    let job = existing_job(cx, caller, id).await?.id;
    job_of(cx.propose(caller.caller(), Command::RetryJob { job }).await?)
}

/// Withdraws a job that has not ended.
///
/// # Errors
/// 403, 404, 409 when it has ended.
pub(crate) async fn cancel_job(cx: &Context, caller: &Identity, id: &str) -> Result<Job, AppError> {
    cx.allow(caller, Permission::UpdateJob)?;
    let job = existing_job(cx, caller, id).await?.id;
    job_of(cx.propose(caller.caller(), Command::CancelJob { job }).await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_model::job::Priority;
    use kedge_model::tokens::Epoch;

    fn jobs(count: u64) -> Vec<Job> {
        let job = |number: u64| Job {
            id: JobId(number),
            account: "a".into(),
            task: Task::SyncFeeds { force: false },
            state: if number.is_multiple_of(2) { JobState::Done } else { JobState::Parked },
            priority: Priority::Background,
            attempts: 1,
            epoch: Epoch(1),
            not_before: Timestamp(0),
            lease: None,
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
            failure: None,
        };
        (1..=count).map(job).collect()
    }

    fn page(jobs: &[Job], filter: JobFilter) -> (Vec<u64>, Option<String>) {
        let rows = |before: Option<JobId>| {
            let older = jobs.iter().rev().filter(|job| before.is_none_or(|id| job.id < id));
            Ok::<_, AppError>(older.take(JOBS_PAGE_MAX).cloned().collect())
        };
        let page = Wanted::read(filter).unwrap().page(rows).unwrap();
        (page.jobs.iter().map(|job| job.id.0).collect(), page.next)
    }

    #[test]
    fn pages_follow_each_other() {
        let jobs = jobs(5);
        let first = JobFilter { limit: Some(2), ..Default::default() };
        assert_eq!(page(&jobs, first.clone()), (vec![5, 4], Some("4".into())));
        let second = JobFilter { after: Some("4".into()), ..first.clone() };
        assert_eq!(page(&jobs, second), (vec![3, 2], Some("2".into())));
        let third = JobFilter { after: Some("2".into()), ..first };
        assert_eq!(page(&jobs, third), (vec![1], None));
        let all = JobFilter { limit: Some(u32::MAX), ..Default::default() };
        assert_eq!(page(&jobs, all).0.len(), 5);
    }

    #[test]
    fn a_rare_job_is_found_far_back_and_the_search_is_bounded() {
        let count = JOBS_LOOKED_AT_MAX as u64 + 500;
        let mut jobs = jobs(count);
        for job in &mut jobs {
            job.state = JobState::Done;
        }
        jobs[400].state = JobState::Parked;
        let parked = JobFilter { state: Some(JobState::Parked), ..Default::default() };
        let (found, next) = page(&jobs, parked.clone());
        assert_eq!((found, next.clone()), (vec![], Some("501".into())));
        assert_eq!(page(&jobs, JobFilter { after: next, ..parked }), (vec![401], None));
    }

    #[test]
    fn filters() {
        let jobs = jobs(5);
        let parked = JobFilter { state: Some(JobState::Parked), ..Default::default() };
        assert_eq!(page(&jobs, parked).0, [5, 3, 1]);
        let kind = JobFilter { kind: Some("analyze".into()), ..Default::default() };
        assert!(page(&jobs, kind).0.is_empty());
        let unknown = JobFilter { kind: Some("dance".into()), ..Default::default() };
        assert!(Wanted::read(unknown).err().unwrap().to_string().contains("sync_feeds"));
        let after = JobFilter { after: Some("x".into()), ..Default::default() };
        assert_eq!(Wanted::read(after).err().unwrap().status(), 400);
    }
}
