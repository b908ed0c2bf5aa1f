//! Events for jobs that have failed permanently.

use crate::apply::{Result, Work};
use crate::event;
use kedge_model::event::EventLevel;
use kedge_model::image::Failure;
use kedge_model::job::{Job, Task};
use kedge_model::message;

/// Records that a job was parked, with the cause.
pub(super) fn record(work: &mut Work<'_, '_>, job: &Job, failure: &Failure) -> Result<()> {
    let (kind, resource_kind, resource, service) = match &job.task {
        Task::Analyze { digest, .. } => {
            ("user.image.analysis.failed", "image_digest", digest.to_string(), "analyzer")
        }
        Task::Evaluate { digest } => (
            "system.image_analysis.policy_engine_load_failed",
            "image_digest",
            digest.to_string(),
            "policy_engine",
        ),
        Task::SyncFeeds { .. } | Task::SyncDrivers { .. } => {
            ("system.feeds.sync.failed", "feeds", "vulnerabilities".to_owned(), "policy_engine")
        }
        Task::Refresh { .. } => {
            ("system.feeds.refresh.failed", "feeds", "vulnerabilities".to_owned(), "policy_engine")
        }
    };
    let details = vec![
        ("attempts".to_owned(), job.attempts.to_string()),
        ("code".to_owned(), failure.code.clone()),
        ("job".to_owned(), job.id.to_string()),
    ];
    event::record_for(
        work,
        &job.account,
        event::Draft {
            kind,
            level: EventLevel::Error,
            resource: (resource_kind, &resource),
            message: message::verbatim(&failure.message),
            details,
            service,
        },
    )
}
