//! Background jobs.

use crate::kedge::findings::Problem;
use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Kedge;

    /// List jobs, newest first
    ListJobs: GET "/kedge/v1/jobs", InAccount(Permission::ListJobs),
        query: ListJobsQuery => JobList;

    /// Get a job
    GetJob: GET "/kedge/v1/jobs/{job_id}", InAccount(Permission::GetJob),
        path(job_id: String) => Job;

    /// Requeue a parked or canceled job
    RetryJob: POST "/kedge/v1/jobs/{job_id}/retry", InAccount(Permission::UpdateJob),
        path(job_id: String) => Job;

    /// Cancel a job
    CancelJob: POST "/kedge/v1/jobs/{job_id}/cancel", InAccount(Permission::UpdateJob),
        path(job_id: String) => Job;
}

/// Default page size for jobs.
pub const JOBS_PAGE_DEFAULT: u32 = 100;

/// Maximum page size for jobs. Keeps a response well below one megabyte.
pub const JOBS_PAGE_MAX: u32 = 1000;

/// Lifecycle state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// Waiting for a worker, possibly after a failed attempt.
    Ready,
    /// Running on a node that holds the lease.
    Leased,
    /// Finished.
    Done,
    /// Failed after all retries. Requires manual action.
    Parked,
    /// Canceled by a user.
    Cancelled,
}

/// Query of `GET /kedge/v1/jobs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListJobsQuery {
    /// Filter by state.
    #[cfg_attr(test, param(inline))]
    pub state: Option<JobState>,
    /// Filter by job type.
    pub kind: Option<String>,
    /// Filter by subject, such as an image or feed.
    pub subject: Option<String>,
    /// Page size (default: 100, maximum: 1,000).
    pub limit: Option<u32>,
    /// Pagination cursor: `next` from the previous page.
    pub after: Option<String>,
}

/// A page of jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct JobList {
    pub jobs: Vec<Job>,
    /// Cursor to pass as `after` for the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A unit of background work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Job {
    /// Job ID.
    pub id: String,
    /// Job type, such as `analyze`, `match`, `evaluate` or `sync`.
    pub kind: String,
    pub account_name: String,
    /// The job's subject, such as an image digest or a driver.
    pub subject: String,
    pub state: JobState,
    /// Number of the account's jobs ahead in the queue. Present only when a single waiting job is
    /// requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queued_before: Option<u32>,
    /// Number of attempts so far.
    pub attempts: u32,
    /// Maximum number of attempts.
    pub attempts_max: u32,
    /// Node that holds the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Fencing epoch of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Expiration time of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_until: Option<Timestamp>,
    /// Earliest time of the next attempt after a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Timestamp>,
    /// Error of the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// Problems with parts of the input.
    #[serde(default)]
    pub problems: Vec<Problem>,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
}
