//! An account's background jobs. This module filters and paginates them for the handlers in
//! `kedge`.

pub(crate) mod kedge;
pub(super) mod unfinished;

use crate::error::AppError;
use crate::limits::{JOBS_PAGE_DEFAULT, JOBS_PAGE_MAX, JOBS_SCANNED_MAX};
use kedge_api::kedge::jobs::{self as api, ListJobsQuery};
use kedge_model::job::{Job, JobKind, JobState, Task};
use kedge_model::tokens::JobId;

/// A page of jobs, newest first.
struct JobPage {
    jobs: Vec<Job>,
    /// The `after` cursor of the next page.
    next: Option<String>,
}

/// Returns the image digest of a job, or `vulnerabilities` for a feed job.
pub(crate) fn subject(job: &Job) -> String {
    match &job.task {
        Task::Analyze { digest, .. } | Task::Evaluate { digest } => digest.to_string(),
        Task::SyncFeeds { .. } | Task::SyncDrivers { .. } | Task::Refresh { .. } => {
            "vulnerabilities".to_owned()
        }
    }
}

const fn model_state(state: api::JobState) -> JobState {
    match state {
        api::JobState::Ready => JobState::Ready,
        api::JobState::Leased => JobState::Leased,
        api::JobState::Done => JobState::Done,
        api::JobState::Parked => JobState::Parked,
        api::JobState::Cancelled => JobState::Cancelled,
    }
}

struct JobFilter {
    state: Option<JobState>,
    kind: Option<String>,
    subject: Option<String>,
    limit: usize,
    before: Option<JobId>,
}

impl JobFilter {
    fn parse(query: ListJobsQuery) -> Result<Self, AppError> {
        let ListJobsQuery { state, kind, subject, limit, after } = query;
        if let Some(kind) = &kind
            && !JobKind::ALL.iter().any(|known| known.as_str() == kind)
        {
            let names: Vec<&str> = JobKind::ALL.iter().map(|kind| kind.as_str()).collect();
            return Err(AppError::invalid(format!("kind must be one of {}", names.join(", "))));
        }
        let malformed = |_| AppError::invalid("after must be the 'next' value of an earlier page");
        let before = after.map(|text| text.parse().map(JobId).map_err(malformed));
        let limit = limit.map_or(JOBS_PAGE_DEFAULT, |limit| limit as usize);
        Ok(Self {
            state: state.map(model_state),
            kind,
            subject,
            limit: limit.clamp(1, JOBS_PAGE_MAX),
            before: before.transpose()?,
        })
    }

    fn matches(&self, job: &Job) -> bool {
        self.state.is_none_or(|state| job.state == state)
            && self.kind.as_ref().is_none_or(|kind| job.task.kind().as_str() == kind)
            && self.subject.as_ref().is_none_or(|expected| subject(job) == *expected)
    }

    /// Fills a page from `older_than`, which returns up to `JOBS_PAGE_MAX` jobs, newest first. The
    /// scan is bounded, so a short or empty page can still have a cursor.
    fn page<E>(
        self,
        mut older_than: impl FnMut(Option<JobId>) -> Result<Vec<Job>, E>,
    ) -> Result<JobPage, E> {
        let (mut jobs, mut before, mut scanned_count) = (Vec::new(), self.before, 0);
        loop {
            let rows = older_than(before)?;
            let is_last = rows.len() < JOBS_PAGE_MAX;
            scanned_count += rows.len();
            for job in rows {
                if jobs.len() == self.limit {
                    return Ok(JobPage { jobs, next: before.map(|id| id.to_string()) });
                }
                before = Some(job.id);
                if self.matches(&job) {
                    jobs.push(job);
                }
            }
            if is_last {
                return Ok(JobPage { jobs, next: None });
            }
            if scanned_count >= JOBS_SCANNED_MAX {
                return Ok(JobPage { jobs, next: before.map(|id| id.to_string()) });
            }
        }
    }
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

    fn page(jobs: &[Job], query: ListJobsQuery) -> (Vec<u64>, Option<String>) {
        let rows = |before: Option<JobId>| {
            let older = jobs.iter().rev().filter(|job| before.is_none_or(|id| job.id < id));
            Ok::<_, AppError>(older.take(JOBS_PAGE_MAX).cloned().collect())
        };
        let page = JobFilter::parse(query).unwrap().page(rows).unwrap();
        (page.jobs.iter().map(|job| job.id.0).collect(), page.next)
    }

    #[test]
    fn cursors_lead_to_the_next_page() {
        let jobs = jobs(5);
        let first = ListJobsQuery { limit: Some(2), ..Default::default() };
        assert_eq!(page(&jobs, first.clone()), (vec![5, 4], Some("4".into())));
        let second = ListJobsQuery { after: Some("4".into()), ..first.clone() };
        assert_eq!(page(&jobs, second), (vec![3, 2], Some("2".into())));
        let third = ListJobsQuery { after: Some("2".into()), ..first };
        assert_eq!(page(&jobs, third), (vec![1], None));
        let all = ListJobsQuery { limit: Some(u32::MAX), ..Default::default() };
        assert_eq!(page(&jobs, all).0.len(), 5);
    }

    #[test]
    fn a_bounded_scan_continues_on_the_next_page() {
        let count = JOBS_SCANNED_MAX as u64 + 500;
        let mut jobs = jobs(count);
        for job in &mut jobs {
            job.state = JobState::Done;
        }
        jobs[400].state = JobState::Parked;
        let parked = ListJobsQuery { state: Some(api::JobState::Parked), ..Default::default() };
        let (found, next) = page(&jobs, parked.clone());
        assert_eq!((found, next.clone()), (vec![], Some("501".into())));
        assert_eq!(page(&jobs, ListJobsQuery { after: next, ..parked }), (vec![401], None));
    }

    #[test]
    fn filters() {
        let jobs = jobs(5);
        let parked = ListJobsQuery { state: Some(api::JobState::Parked), ..Default::default() };
        assert_eq!(page(&jobs, parked).0, [5, 3, 1]);
        let kind = ListJobsQuery { kind: Some("analyze".into()), ..Default::default() };
        assert!(page(&jobs, kind).0.is_empty());
        let unknown = ListJobsQuery { kind: Some("dance".into()), ..Default::default() };
        assert!(JobFilter::parse(unknown).err().unwrap().to_string().contains("sync_feeds"));
        let after = ListJobsQuery { after: Some("x".into()), ..Default::default() };
        assert_eq!(JobFilter::parse(after).err().unwrap().status(), 400);
    }
}
