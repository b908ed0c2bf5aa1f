//! Detects that no node will run a feed sync, for example because all nodes are offline.

use crate::Context;
use crate::error::AppError;
use crate::limits::{QUICK_QUERY_TIMEOUT, SYNC_WAIT_WARNING_MS};
use crate::system::support::{self, NodeQuery, NodeResponse};
use kedge_artifact::time::Timestamp;
use kedge_model::job::{Job, JobState};

/// Rejects a sync if every node reports that it runs none. A node that does not respond may still
/// run it later.
pub(super) async fn require_syncing_node(cx: &Context) -> Result<(), AppError> {
    if cx.system().runs_feed_syncs() {
        return Ok(());
    }

    let responses = support::query_nodes(cx, &NodeQuery::RunsFeedSyncs, None);
    let Ok(responses) = tokio::time::timeout(QUICK_QUERY_TIMEOUT, responses).await else {
        return Ok(());
    };
    if !is_disabled_everywhere(&responses) {
        return Ok(());
    }

    let text = if cx.handle().is_drill() {
        "a node restored with --drill does not sync feeds; use 'kedgectl feed import'"
    } else {
        "no node syncs feeds; set work.feeds.sync = true on a node that can reach them, or use \
         'kedgectl feed import'"
    };
    Err(AppError::refused(409, "feed_sync_disabled", text))
}

fn is_disabled_everywhere(responses: &[NodeResponse<bool>]) -> bool {
    responses.iter().all(|response| response.result == Ok(false))
}

/// Returns true if a sync is overdue and no node has started it.
pub(crate) fn is_unclaimed(sync: &Job, now: Timestamp) -> bool {
    let due_at = sync.not_before.max(sync.last_updated);
    sync.state == JobState::Ready && now > due_at.plus_ms(SYNC_WAIT_WARNING_MS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_cluster::NodeId;
    use kedge_model::job::{Priority, Task};
    use kedge_model::tokens::{Epoch, JobId};

    #[test]
    fn syncs_are_disabled_only_if_every_node_reports_it() {
        let with = |other: Result<bool, String>| {
            let response = |result| NodeResponse { node: NodeId(1), name: "a".into(), result };
            is_disabled_everywhere(&[response(Ok(false)), response(other)])
        };

        assert!(with(Ok(false)));
        assert!(!with(Ok(true)));
        assert!(!with(Err("the node is not reachable".into())));
    }

    #[test]
    fn a_sync_is_unclaimed_a_minute_after_it_is_due() {
        let queued = Job {
            id: JobId(1),
            account: "admin".into(),
            task: Task::SyncFeeds { force: false },
            state: JobState::Ready,
            priority: Priority::Interactive,
            attempts: 0,
            epoch: Epoch(0),
            not_before: Timestamp(0),
            lease: None,
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
            failure: None,
        };
        let running = Job { state: JobState::Leased, ..queued.clone() };
        let retried = Job { not_before: Timestamp(30_000), ..queued.clone() };

        assert!(!is_unclaimed(&queued, Timestamp(60_000)));
        assert!(is_unclaimed(&queued, Timestamp(60_001)));
        assert!(!is_unclaimed(&running, Timestamp(60_001)));
        assert!(!is_unclaimed(&retried, Timestamp(60_001)));
    }
}
